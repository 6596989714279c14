/* SPDX-License-Identifier: MIT */
/*
 * Opens and frees a node. The order of acquiring: commands, decoder, the transport, which listens,
 * and the mesh. epoll, timer and eventfds follow when the node begins to run, because these
 * descriptors belong to the process that made them. The order of releasing is the reverse.
 *
 * A child of fork() has a copy of the memory, but neither the descriptors (os/fork.h) nor a thread
 * that runs the loop, and another thread may have been in the middle of a change. So a client in a
 * child reopens all components, and leaks the memory of the old ones. Only a replica that has yet
 * to run leaves its descriptors to a child, which may be the daemon that runs it.
 */
#include "mesh/loop/node.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "base/errors.h"
#include "base/id.h"
#include "base/units.h"
#include "mesh/core/crashes.h"
#include "mesh/core/limits.h"
#include "mesh/curve/pair.h"
#include "mesh/peers/keyed.h"
#include "mesh/transport/limits.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/environment.h"
#include "os/fork.h"
#include "os/fs.h"
#include "os/memory.h"
#include "os/poller.h"
#include "os/program.h"
#include "os/thread.h"

/* Held while a client is reopened, and during fork(), so that a grandchild never inherits a
 * half-opened client. */
static pthread_mutex_t reopen_lock = PTHREAD_MUTEX_INITIALIZER;

static void before_fork(void) { zn_mutex_lock(&reopen_lock); }

static void after_fork(void) { zn_mutex_unlock(&reopen_lock); }

/* A child never returns from the callback that has forked it, so it is in none. */
static void after_fork_in_child(void)
{
    zn_this_thread.node = NULL;
    zn_this_thread.log = NULL;
    after_fork();
}

static void register_fork_handlers(void)
{
    pthread_atfork(before_fork, after_fork, after_fork_in_child);
}

/* Clients get half of the descriptors and unauthenticated connections a quarter. Replicas and the
 * program itself share the rest. */
static uint32_t connections_max(uint64_t divisor, uint32_t max)
{
    uint64_t quota = zn_fd_limit() / divisor + 1;
    return quota < max ? (uint32_t)quota : max;
}

/* Connections with all peers, the loop's own descriptors, and some for the program. */
static int check_fd_limit(const zmqnet_node *node, struct zmqnet_diag *diag)
{
    uint64_t needed = (node->self < 0 ? 1 : 2) * node->peers->n + 16;
    if (zn_fd_limit() >= needed)
        return 0;
    return zn_error_set(diag, ZMQNET_ENOFILE,
                        "the process is limited to %llu file descriptors, but needs at least %llu. "
                        "Raise the limit (ulimit -n)",
                        (unsigned long long)zn_fd_limit(), (unsigned long long)needed);
}

int zn_node_read_keys(const zmqnet_node *node, const zmqnet_peers *peers, const char *path,
                      struct zn_key_pair **keys, struct zmqnet_diag *diag)
{
    int self = zmqnet_peers_find(peers, node->name);
    *keys = NULL;
    if (node->data_dir && !*node->local_replica) /* it never uses the network */
        return 0;
    if (peers->managed.path[0] && peers->security == ZMQNET_SECURITY_REQUIRED)
        return zn_follow_read_key(peers->managed.path, keys, diag);
    if (!path && peers->security != ZMQNET_SECURITY_REQUIRED)
        return 0;
    if (!path)
        return zn_error_set(diag, ZMQNET_ESECURITY,
                            "the peers file requires keys, but no key file was given. Specify the "
                            "key file of this replica or client");
    *keys = zn_key_pair_new();
    int rc = *keys ? zn_key_file_read(path, *keys, diag) : ZMQNET_ENOMEM;
    if (rc == 0 && self >= 0 &&
        !zn_keys_have(&peers->replicas[self].owner.keys, (*keys)->public_key))
        rc = zn_error_set(
            diag, ZMQNET_ESECURITY,
            "%s: the peers file does not list this key for %s. Use the right key file, or correct "
            "the peers file. To see the listed keys, run `zmqnet keys show`",
            path, node->name);
    if (rc != 0)
        zn_key_pair_free(keys);
    return rc;
}

/* A majority of the voters has stored every change of a managed cluster. */
static bool may_be_behind(void *arg)
{
    const zmqnet_node *node = arg;
    unsigned voters_n = 0;
    unsigned agreeing_n = 0;
    for (int peer = 0; peer < (int)node->peers->n; peer++) {
        const struct zmqnet_replica *replica = &node->peers->replicas[peer].shown;
        if (!replica->name || zn_set_has(&node->peers->unlisted, peer))
            continue;
        const bool agrees = peer == node->self || zn_mesh_agrees(node->mesh, peer);
        if (!agrees && zn_mesh_is_up(node->mesh, peer))
            return true;
        const bool votes =
            replica->role == ZMQNET_ROLE_MEMBER || replica->role == ZMQNET_ROLE_WITNESS;
        voters_n += votes;
        agreeing_n += votes && agrees;
    }
    return 2 * agreeing_n <= voters_n;
}

static int transport_open(zmqnet_node *node, const char *listen, struct zmqnet_diag *diag)
{
    struct zn_transport_config config = {
        .peers = node->peers,
        .keys = node->keys,
        .self = node->self,
        .listen = listen,
        .admits_all = node->admits_all,
        .data_dir = node->data_dir,
        .local_replica = *node->local_replica ? node->local_replica : NULL,
        /* The mesh answers a message above message_max with an error. */
        .frame_max = ZN_CLIENT_MESSAGE_MAX_MAX + ZN_BODY_OVERHEAD,
        .clients_max = connections_max(2, ZN_CLIENTS_MAX),
        .unauthenticated_max = connections_max(4, ZN_UNAUTHENTICATED_MAX),
        .seed = zn_rand_incarnation(),
        .sink = zn_node_sink(node),
        .may_be_behind = may_be_behind,
    };
    return zn_transport_open(&config, &node->transport, diag);
}

static int mesh_open(zmqnet_node *node)
{
    bool client = node->self < 0;
    struct zn_mesh_config config = {
        .peers = node->peers,
        .self = node->self,
        .via = node->via,
        .is_relayed = node->data_dir && !*node->local_replica,
        /* Never the origin of a client with proof. */
        .incarnation = zn_id_unproved(0, zn_rand_incarnation()),
        .seed = zn_rand_incarnation(),
        .message_max = node->message_max,
        .served_max = client ? 1 : 0, /* nothing arrives at a client */
        .origins_max = client ? 1 : 0,
    };
    for (int i = 0; i < ZN_REPLICAS_MAX; i++)
        config.secrets[i] = zn_rand_incarnation();
    if (client)
        config.incarnation = zn_id_proved(config.secrets[0]);
    node->incarnation = config.incarnation;
    zn_node_reset_confirmations(node); /* a child of fork() counts anew */
    int rc = zn_mesh_open(&config, zn_clock_us(), &node->mesh);
    if (rc != 0)
        return rc;
    node->out.at = malloc(zn_mesh_actions_max(node->mesh) * sizeof *node->out.at);
    return node->out.at ? 0 : ZMQNET_ENOMEM;
}

uint64_t zn_node_memory_bytes(const zmqnet_node *node) { return node->memory_bytes; }

void zn_node_set_scale(zmqnet_node *node, struct zn_scale scale)
{
    node->scale = scale;
    node->commands.bytes_max = zn_scaled_bytes(scale, ZN_SIZE_COMMANDS);
    zn_transport_set_scale(node->transport, scale, node->message_max);
    zn_mesh_set_scale(node->mesh, scale);
}

static int components_open(zmqnet_node *node, const char *listen, struct zmqnet_diag *diag)
{
    int rc = check_fd_limit(node, diag);
    if (rc == 0)
        rc = zn_commands_open(&node->commands);
    if (rc == 0)
        rc = zn_decoder_new(node->message_max, &node->decoder);
    if (rc == 0)
        rc = transport_open(node, listen, diag);
    if (rc == 0)
        rc = mesh_open(node);
    if (rc == 0)
        zn_node_set_scale(node, zn_scale_for(node->memory_bytes));
    if (rc != 0 && diag->code == 0)
        zn_error_set(diag, rc, "cannot open the node: %s", zmqnet_error_text(rc));
    return rc;
}

static void components_close(zmqnet_node *node)
{
    zn_long_polls_close(&node->long_polls);
    zn_mesh_close(&node->mesh);
    free(node->out.at);
    node->out.at = NULL;
    zn_transport_close(&node->transport);
    free(node->relays.at);
    node->relays = (struct zn_relays){0};
    free(node->decoder);
    zn_commands_close(&node->commands);
}

static int find_name(const zmqnet_peers *peers, const char *option, const char *name, int *out,
                     struct zmqnet_diag *diag)
{
    *out = name ? zmqnet_peers_find(peers, name) : -1;
    if (!name || *out >= 0)
        return 0;
    return zn_error_set(
        diag, ZMQNET_ENOPEER,
        "the peers file has no replica \"%.64s\". Set the option `%s` to a listed name, such as %s",
        name, option, zmqnet_peers_get(peers, 0)->name);
}

/* The program may change its working directory, and the data directory may not exist yet. */
static int read_data_dir(zmqnet_node *node, const struct zmqnet_options *o,
                         struct zmqnet_diag *diag)
{
    char here[PATH_MAX] = "";
    if (!o->data_dir && !o->local_replica)
        return 0;
    if (o->name || !o->data_dir || !*o->data_dir)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the local socket is only for clients, and requires the path of a data "
                            "directory");
    if (o->local_replica && (!*o->local_replica || strlen(o->local_replica) > ZN_NAME_MAX))
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the name of the local replica must have 1 to %d characters",
                            ZN_NAME_MAX);
    if (*o->data_dir != '/' && !zn_fs_realpath(".", here))
        return zn_error_set_for_path(
            diag, ZMQNET_ESYSTEM, o->data_dir,
            ": the working directory is unknown (%s). Use an absolute path", strerror(errno));
    if (asprintf(&node->data_dir, "%s%s%s", here, *here ? "/" : "", o->data_dir) < 0) {
        node->data_dir = NULL;
        return zn_error_set(diag, ZMQNET_ENOMEM, "cannot open the node: out of memory");
    }
    if (o->local_replica)
        stpcpy(node->local_replica, o->local_replica);
    return 0;
}

static int options_read(zmqnet_node *node, const struct zmqnet_options *o, struct zmqnet_diag *diag)
{
    int rc = find_name(node->peers, "name", o->name, &node->self, diag);
    if (rc == 0)
        rc = find_name(node->peers, "via", o->via, &node->via, diag);
    if (rc == 0)
        rc = read_data_dir(node, o, diag);
    if (rc != 0)
        return rc;
    snprintf(node->name, sizeof node->name, "%s", o->name ? o->name : "");
    snprintf(node->via_name, sizeof node->via_name, "%s", o->via ? o->via : "");
    if (o->name && o->via)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the option `via` is only for clients, so it cannot be combined with "
                            "the option `name`");
    if (o->message_max > ZN_MESSAGE_MAX_MAX)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the option `message_max` is %zu bytes, but the limit is 1 GiB",
                            (size_t)o->message_max);
    if (!o->name && o->message_max > ZN_CLIENT_MESSAGE_MAX_MAX)
        return zn_error_set(
            diag, ZMQNET_EINVAL,
            "the option `message_max` is %zu bytes, but the limit for a client is 64 MiB",
            (size_t)o->message_max);
    node->message_max = o->message_max ? o->message_max : ZMQNET_MESSAGE_MAX;
    uint32_t snapshot_ms = o->stop_snapshot_ms ? o->stop_snapshot_ms : ZMQNET_STOP_SNAPSHOT_MS;
    node->stop_snapshot_us = snapshot_ms == ZMQNET_NO_SNAPSHOT ? 0 : snapshot_ms * ZN_MS;
    node->options = *o;
    node->logger = (struct zn_logger){o->logger, o->logger_arg, o->log_level, NULL};
    if (o->queued && !o->handler)
        node->options.handler = zn_queue_message;
    if (o->queued && !o->logger)
        node->logger = (struct zn_logger){zn_queue_log_line, &node->queues[ZMQNET_QUEUE_MESSAGES],
                                          o->log_level, NULL};
    return 0;
}

/* Clients ignore the variable, so that a program can have one environment for a replica without
 * keys and for a client of a mesh with keys. */
static int read_security_variable(zmqnet_node *node, struct zmqnet_diag *diag)
{
    struct zn_environment environment = {.entries = zn_program_environment()};
    char value[PATH_MAX];
    if (node->self < 0)
        return 0;
    if (!zn_environment_text(&environment, "ZMQNET_SECURITY", value)) {
        if (environment.error.code != 0)
            *diag = environment.error;
        return environment.error.code;
    }
    if (strcasecmp(value, "none") != 0)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "the only value of ZMQNET_SECURITY is none, which admits every client. "
                            "Correct the variable or unset it. Keys are set up in the peers file");
    node->admits_all = true;
    return zn_node_check_security(node, node->file, diag);
}

/* What the loop shares with other threads. */
static void shared_open(zmqnet_node *node)
{
    pthread_mutex_init(&node->lock, NULL);
    zn_cond_init(&node->released);
    node->holds_n = 0;
    node->left = (struct zn_latch)ZN_LATCH_INITIALIZER;
    node->drained = (struct zn_latch)ZN_LATCH_INITIALIZER;
    for (int i = 0; i < ZN_QUEUES; i++)
        zn_queue_open(&node->queues[i]);
}

/* Places this replica behind those of the file, as an unlisted member. */
static int pin_self(zmqnet_node *node, const struct zn_contact *contact, struct zmqnet_diag *diag)
{
    const zmqnet_peers *file = node->file;
    if (file->n == ZN_REPLICAS_MAX)
        return 0; /* no slot is free, so the name stays unknown */
    node->pinned = zn_contacts_to_peers(contact, 1);
    if (!node->pinned)
        return zn_error_set(diag, ZMQNET_ENOMEM, "cannot open the node: out of memory");

    uint8_t slots[ZN_REPLICAS_MAX];
    for (size_t i = 0; i <= file->n; i++)
        slots[i] = (uint8_t)i;
    zn_peers_drop(&node->peers);
    node->peers = zn_peers_place(file, node->pinned, slots);
    return node->peers ? 0
                       : zn_error_set(diag, ZMQNET_ENOMEM, "cannot open the node: out of memory");
}

/* contact NULL: a client, or a replica of the file. Takes over `keys`; NULL: those of o->key. */
static int open_node(zmqnet_node **out, const zmqnet_peers *peers, const struct zn_contact *contact,
                     struct zn_key_pair *keys, const struct zmqnet_options *o,
                     struct zmqnet_diag *diag)
{
    zmqnet_node *node = zn_seat_take(&zn_this_thread.node_seat, sizeof *node);
    if (!node) {
        zn_key_pair_free(&keys);
        return zn_error_set(diag, ZMQNET_ENOMEM, "cannot open the node: out of memory");
    }
    node->keys = keys;
    node->memory_bytes = zn_memory_limit_bytes();
    node->epoll_fd = -1;
    node->timer_fd = -1;
    node->commands.wake_fd = -1;
    node->module_us = UINT64_MAX;
    zn_signals_get_mask(&node->signal_mask); /* for callbacks of a node that never starts */
    shared_open(node);
    node->peers = zn_peers_ref(peers);
    node->file = zn_peers_ref(peers);
    node->follow.is_on = peers->managed.path[0] && (!o->data_dir || o->local_replica);
    int rc = contact ? pin_self(node, contact, diag) : 0;
    if (rc == 0)
        rc = options_read(node, o, diag);
    if (rc == 0)
        rc = read_security_variable(node, diag);
    if (rc == 0 && !keys)
        rc = zn_node_read_keys(node, node->file, o->key, &node->keys, diag);
    if (rc == 0)
        rc = components_open(node, o->listen, diag);
    if (rc != 0) {
        zn_node_free(&node);
        return rc;
    }
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, register_fork_handlers);
    atomic_store(&node->opened, zn_fork_generation());
    zn_node_warn_if_open(node);
    *out = node;
    return 0;
}

int zn_node_open(zmqnet_node **out, const zmqnet_peers *peers, const struct zmqnet_options *o,
                 struct zmqnet_diag *diag)
{
    if (o->name && peers->managed.is_on)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "this file was written by a managed cluster, and only clients can use "
                            "it as their peers file. Start the replica without a peers file");
    return open_node(out, peers, NULL, NULL, o, diag);
}

int zn_node_open_with_keys(zmqnet_node **out, const zmqnet_peers *peers,
                           const struct zn_key_pair *keys, const struct zmqnet_options *o,
                           struct zmqnet_diag *diag)
{
    struct zn_key_pair *copy = zn_key_pair_new();
    if (!copy)
        return zn_error_set(diag, ZMQNET_ENOMEM, "cannot open the node: out of memory");
    *copy = *keys;
    return open_node(out, peers, NULL, copy, o, diag);
}

void zn_node_set_manager(zmqnet_node *node, const struct zn_manager *manager)
{
    node->manager = manager;
}

const struct zn_manager *zn_node_manager(const zmqnet_node *node) { return node->manager; }

bool zn_node_is_managed(const zmqnet_node *node) { return node->manager != NULL; }

bool zn_node_is_fenced(const zmqnet_node *node)
{
    return node->manager && node->manager->is_fenced(node->manager->arg);
}

void zn_node_suspend(zmqnet_node *node, bool is_suspended) { node->is_suspended = is_suspended; }

void zn_node_note_log(zmqnet_node *node)
{
    node->has_logs = true;
    node->was_used = true;
}

bool zn_node_take_use(zmqnet_node *node) { return atomic_exchange(&node->was_used, false); }

zmqnet_peers *zn_node_latest_peers(zmqnet_node *node)
{
    zmqnet_peers *latest = NULL;
    zn_mutex_lock(&node->lock);
    const zmqnet_peers *file = zn_peers_ref(node->file);
    zn_mutex_unlock(&node->lock);
    const struct zn_managed *managed = &file->managed;
    if (node->follow.is_on && zmqnet_peers_load(managed->path, &latest, NULL, 0, NULL) == 0) {
        /* A client may be unable to update a file of its own. */
        enum zn_kinship kinship = zn_lineage_compare(&latest->managed.lineage, &managed->lineage);
        if (managed->machine[0] || kinship == ZN_KIN_NEWER || kinship == ZN_KIN_DESCENDANT) {
            zn_peers_drop(&file);
            return latest;
        }
    }
    zmqnet_peers_free(&latest);
    return (zmqnet_peers *)(uintptr_t)file; /* only the number of references may change */
}

bool zn_node_has_via(const zmqnet_node *client) { return client->via_name[0] != '\0'; }

int zn_node_open_sibling(zmqnet_node **out, zmqnet_node *client, struct zmqnet_options options,
                         struct zmqnet_diag *diag)
{
    assert(!options.name);
    if (!options.via && client->via >= 0)
        options.via = client->via_name;
    options.data_dir = client->data_dir;
    const zmqnet_peers *file = zn_node_latest_peers(client);
    char local_replica[ZN_NAME_MAX + 1];
    zn_mutex_lock(&client->lock);
    bool is_beside_machine = client->follow.is_on && file->managed.machine[0];
    stpcpy(local_replica, client->local_replica);
    if (local_replica[0])
        options.local_replica = is_beside_machine ? file->managed.machine : local_replica;
    bool has_keys = client->keys && !is_beside_machine; /* whose key may have changed, too */
    struct zn_key_pair *keys = has_keys ? zn_key_pair_new() : NULL;
    if (keys)
        *keys = *client->keys;
    zn_mutex_unlock(&client->lock);
    int rc;
    if (has_keys && !keys)
        rc = zn_error_set(diag, ZMQNET_ENOMEM, "cannot open the node: out of memory");
    else
        rc = open_node(out, file, NULL, keys, &options, diag);
    zn_peers_drop(&file);
    return rc;
}

int zn_node_open_unlisted(zmqnet_node **out, const zmqnet_peers *peers,
                          const struct zn_contact *contact, const struct zmqnet_options *o,
                          struct zmqnet_diag *diag)
{
    int rc = open_node(out, peers, contact, NULL, o, diag);
    if (rc == 0)
        zn_logger_write(&(*out)->logger, ZMQNET_LEVEL_INFO, "peers.removed", "hash=%08x",
                        (unsigned)(peers->hash >> 32));
    return rc;
}

struct zn_contact zn_node_contact(const zmqnet_node *node, int peer)
{
    assert(peer >= 0);
    return zn_contact_from_peers(node->peers, peer);
}

void zn_node_add_local_socket(zmqnet_node *node, int fd)
{
    zn_transport_add_local_socket(node->transport, fd);
}

void zn_node_replace_local_socket(zmqnet_node *node, int old_fd, int fd)
{
    zn_transport_replace_local_socket(node->transport, old_fd, fd);
}

const struct zn_module **zn_node_module(zmqnet_node *node) { return &node->module; }

int zn_node_find(const zmqnet_node *node, const char *name)
{
    return zmqnet_peers_find(node->peers, name);
}

bool zn_node_is_up(const zmqnet_node *node, int peer)
{
    return peer >= 0 && zn_mesh_is_up(node->mesh, peer);
}

uint64_t zn_node_process_of(const zmqnet_node *node, int peer)
{
    return peer >= 0 && peer != node->self ? zn_mesh_peer_incarnation(node->mesh, peer) : 0;
}

bool zn_node_presumes_crash(const zmqnet_node *node, uint64_t process)
{
    return zn_crashes_is_presumed(node->mesh, process);
}

void zn_node_remember_exposure(zmqnet_node *node, uint64_t key, struct zn_exposure exposure)
{
    zn_crashes_remember(node->mesh, key, exposure);
}

struct zn_exposure zn_node_recall_exposure(const zmqnet_node *node, uint64_t key)
{
    return zn_crashes_recall(node->mesh, key);
}

bool zn_node_config_matches(const zmqnet_node *node, int peer)
{
    return peer >= 0 && zn_mesh_agrees(node->mesh, peer);
}

bool zn_node_awaits_config(const zmqnet_node *node, int peer)
{
    return peer >= 0 && zn_mesh_awaits_config(node->mesh, peer);
}

uint32_t zn_node_quota_bucket(zmqnet_node *node, uint64_t token)
{
    return zn_mesh_share(node->mesh, token);
}

uint64_t zn_node_budget_us(zmqnet_node *node, uint64_t token)
{
    return zn_mesh_budget_us(node->mesh, token);
}

bool zn_node_admit_query(zmqnet_node *node, uint64_t token)
{
    return zn_mesh_admit_query(node->mesh, token);
}

bool zn_node_may_operate(zmqnet_node *node, uint64_t token)
{
    return zn_mesh_may_operate(node->mesh, token);
}

struct zn_caller zn_node_peer_caller(const zmqnet_node *node, int peer)
{
    zn_connection link = zn_mesh_peer_connection(node->mesh, peer);
    return (struct zn_caller){.owner = zn_mesh_peer_incarnation(node->mesh, peer),
                              .key = zn_transport_principal(node->transport, link).key};
}

struct zn_caller zn_node_caller(zmqnet_node *node, uint64_t token)
{
    int bucket = (int)zn_mesh_share(node->mesh, token);
    bool is_of_peer = bucket < ZN_REPLICAS_MAX && bucket != node->self;
    return is_of_peer ? zn_node_peer_caller(node, bucket) : zn_mesh_client(node->mesh, token);
}

uint32_t zn_node_owner_bucket(const zmqnet_node *node, uint64_t owner)
{
    return zn_mesh_owner_bucket(node->mesh, owner);
}

bool zn_node_is_revoked(const zmqnet_node *node, struct zn_caller caller, enum zmqnet_right needed)
{
    return zn_revoked_has(&node->revoked, caller.key, needed);
}

uint64_t zn_node_now_us(const zmqnet_node *node) { return node->now_us; }

const struct zn_logger *zn_node_logger(const zmqnet_node *node) { return &node->logger; }

const sigset_t *zn_node_signal_mask(const zmqnet_node *node) { return &node->signal_mask; }

int zn_node_watch(zmqnet_node *node, int fd)
{
    /* The transport skips events with data of 1 << 32 and above. */
    struct epoll_event ev = {.events = EPOLLIN | EPOLLET, .data.u64 = (1ull << 32) | (uint32_t)fd};
    return zn_poller_control(node->epoll_fd, EPOLL_CTL_ADD, fd, &ev) == 0 ? 0 : ZMQNET_ESYSTEM;
}

static void loop_close(zmqnet_node *node)
{
    zn_fd_close(&node->timer_fd);
    zn_fd_close(&node->epoll_fd);
    zn_fd_close(&node->commands.wake_fd);
    for (int i = 0; i < ZN_QUEUES; i++)
        zn_queue_close_pipe(&node->queues[i]);
}

int zn_node_reserve_completion(zmqnet_node *node, void *arg, struct zn_completion **completion)
{
    *completion = NULL;
    if (!node->options.queued)
        return ZMQNET_EINVAL;
    *completion = zn_completion_new(&node->queues[ZMQNET_QUEUE_RESULTS], arg);
    return *completion ? 0 : ZMQNET_ENOMEM;
}

int zn_node_index_of(zmqnet_node *node, const char *name)
{
    zn_mutex_lock(&node->lock);
    int index = *name ? zmqnet_peers_find(node->peers, name) : -1;
    zn_mutex_unlock(&node->lock);
    return index;
}

uint64_t zn_node_origin(zmqnet_node *node)
{
    return zn_node_enter(node) == 0 ? node->incarnation : 0;
}

static int loop_open(zmqnet_node *node)
{
    zn_signals_get_mask(&node->signal_mask);
    int rc = zn_commands_begin(&node->commands);
    for (int i = 0; i < ZN_QUEUES && rc == 0 && node->options.queued; i++)
        rc = zn_queue_begin(&node->queues[i]);
    node->epoll_fd = zn_poller_open();
    node->timer_fd = zn_timerfd_open();
    node->armed_us = UINT64_MAX;
    if (rc == 0 && (node->epoll_fd < 0 || node->timer_fd < 0))
        rc = ZMQNET_ESYSTEM;
    if (rc == 0)
        rc = zn_node_watch(node, node->timer_fd);
    if (rc == 0)
        rc = zn_node_watch(node, node->commands.wake_fd);
    if (rc == 0)
        rc = zn_transport_begin(node->transport, node->epoll_fd);
    if (rc == 0)
        return 0;
    if (errno == EMFILE || errno == ENFILE)
        rc = ZMQNET_ENOFILE;
    loop_close(node);
    return rc;
}

/* From now on the node belongs to this process, and a child gets nothing of it. */
static void take_ownership(zmqnet_node *node)
{
    atomic_store(&node->owner, zn_fork_generation());
    zn_transport_close_on_fork(node->transport);
    if (node->module)
        node->module->close_on_fork(node->module->arg);
    if (node->manager)
        node->manager->begin(node->manager->arg);
}

int zn_node_begin(zmqnet_node *node, bool thread)
{
    bool is_first = atomic_load(&node->owner) == 0;
    int rc = is_first && node->manager ? node->manager->prepare_start(node->manager->arg) : 0;
    if (rc != 0)
        return rc;
    zn_mutex_lock(&node->lock);
    if (atomic_load(&node->owner) == 0) {
        rc = loop_open(node);
        if (rc == 0)
            take_ownership(node);
    }
    if (rc == 0 && thread)
        rc = atomic_load(&node->threaded) ? ZMQNET_ESTATE : zn_node_start(node);
    zn_mutex_unlock(&node->lock);
    return rc;
}

/* With new ids and secrets, since the parent goes on with the old ones. Other threads of the child
 * wait until `opened` says that the node belongs to this process. */
static int reopen_after_fork(zmqnet_node *node)
{
    struct zmqnet_diag diag = {0};
    bool threaded = atomic_load(&node->threaded);
    assert(node->self < 0);
    if (node->commands.stopping)
        return ZMQNET_ECLOSED;
    /* fork() has closed the descriptors. */
    node->transport = NULL;
    node->epoll_fd = -1;
    node->timer_fd = -1;
    node->commands = (struct zn_commands){.wake_fd = -1};
    shared_open(node);
    atomic_store(&node->in_turn, false);
    node->reloading = false;
    node->flush_due = false;
    node->out = (struct zn_actions){0};
    node->long_polls = (struct zn_long_polls){0};
    node->follow.offered = NULL;
    node->mesh = NULL;
    node->decoder = NULL;
    int rc = components_open(node, NULL, &diag);
    if (rc == 0 && atomic_load(&node->owner) != 0)
        rc = loop_open(node);
    if (rc == 0 && threaded)
        rc = zn_node_start(node);
    if (rc != 0) {
        atomic_store(&node->threaded, threaded);
        loop_close(node);
        components_close(node);
        return rc;
    }
    atomic_store(&node->opened, zn_fork_generation());
    return 0;
}

int zn_node_enter(zmqnet_node *node)
{
    if (!atomic_load_explicit(&node->was_used, memory_order_relaxed))
        node->was_used = true;
    if (!zn_node_is_inherited(node))
        return 0;
    if (node->self >= 0)
        return ZMQNET_ESTATE;
    zn_mutex_lock(&reopen_lock);
    int rc = zn_node_is_inherited(node) ? reopen_after_fork(node) : 0;
    zn_mutex_unlock(&reopen_lock);
    return rc;
}

/* A daemon lacks the threads that waited for the node before fork(). The caller holds the lock. */
static void drop_inherited_holds(zmqnet_node *node)
{
    if (node->holds_generation != zn_fork_generation())
        node->holds_n = 0;
    node->holds_generation = zn_fork_generation();
}

int zn_node_hold(zmqnet_node *node)
{
    int rc = zn_node_enter(node);
    if (rc != 0)
        return rc;
    zn_mutex_lock(&node->lock);
    drop_inherited_holds(node);
    node->holds_n++;
    zn_mutex_unlock(&node->lock);
    return 0;
}

void zn_node_release(zmqnet_node *node)
{
    zn_mutex_lock(&node->lock);
    assert(node->holds_n > 0);
    node->holds_n--;
    zn_cond_broadcast(&node->released);
    zn_mutex_unlock(&node->lock);
}

bool zn_node_is_stopping(zmqnet_node *node) { return zn_commands_stopping(&node->commands); }

void zn_node_free(zmqnet_node **handle)
{
    zmqnet_node *node = *handle;
    zn_mutex_lock(&node->lock);
    drop_inherited_holds(node);
    while (node->holds_n > 0)
        zn_cond_wait(&node->released, &node->lock);
    zn_mutex_unlock(&node->lock);
    if (atomic_load(&node->threaded))
        zn_thread_join(node->thread);
    zn_follow_close(node);
    components_close(node);
    loop_close(node);
    for (int i = 0; i < ZN_QUEUES; i++)
        zn_queue_close(&node->queues[i]);
    zn_key_pair_free(&node->keys);
    zn_peers_drop(&node->peers);
    zn_peers_drop(&node->file);
    zn_index_free(&node->heard_by_key);
    free(node->heard);
    free(node->data_dir);
    zn_peers_drop(&node->pinned);
    pthread_cond_destroy(&node->released);
    pthread_mutex_destroy(&node->lock);
    zn_seat_leave(&zn_this_thread.node_seat, node);
    *handle = NULL;
}
