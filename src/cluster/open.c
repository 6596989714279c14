/* SPDX-License-Identifier: MIT */
/* Opens and closes a machine, and opens the clients that run beside it. */
#include <errno.h>

#include "base/abi.h"
#include "base/errors.h"
#include "base/host_port.h"
#include "cluster/internal.h"
#include "disk/files/creation.h"
#include "disk/files/names.h"
#include "mesh/peers/keyed.h"
#include "os/entropy.h"
#include "os/file.h"
#include "os/fork.h"
#include "os/fs.h"
#include "os/program.h"

/* Below the ephemeral ports, from which a client could connect to itself. */
#define RANDOM_PORT_MIN 10000
#define RANDOM_PORTS_N 10000
#define PORT_TRIES 100

struct opening {
    struct zn_cluster *cluster;
    struct zmqnet_cluster_options options;
    struct zmqnet_options node;
    struct zmqnet_diag *diag;
    bool has_file; /* the state was loaded, and has at most been changed in ways that can wait */
    bool had_unjoined_file;
    char listen_host[ZN_HOST_MAX + 1]; /* from the option; "": it is not set */
    uint16_t listen_port;              /* 0: the option names none */
};

/* ---- the functions of struct zn_manager ---- */

static bool has_used_a_token(const struct zn_machine_state *state)
{
    static const uint8_t never[ZN_KEY_BYTES];
    return memcmp(state->used_invitation, never, ZN_KEY_BYTES) != 0;
}

/* `host` may be "". A name counts, because it is not looked up. */
static bool is_beyond_loopback(const char *host)
{
    union zn_address found[ZN_ADDRESSES_MAX];
    return host[0] && strcmp(host, "localhost") != 0 &&
           (zn_address_find(host, 1, true, found) == 0 || !zn_address_is_loopback(found));
}

static struct zn_opening_plan plan_opening(struct zn_cluster *cluster, const char *log)
{
    const struct zn_machine_state *state = &cluster->state;
    const struct zn_document *document = &state->document;
    const struct zn_catalog_row *row = zn_catalog_find(&state->catalog, log);
    const int self = zn_document_find(document, state->name);
    struct zn_host_port advertised = {};
    (void)zn_host_port_parse(cluster->advertised, ZMQNET_CLUSTER_PORT, &advertised);
    return zn_catalog_plan_opening((struct zn_opening_facts){
        .life = zn_state_life(state),
        .data = row ? row->data : ZN_DATA_NONE,
        .has_backup = row && row->has_backup,
        .was_replaced = has_used_a_token(state) || document->lineage.epochs_n > 1,
        .has_role = self >= 0 && zn_document_role(document, (size_t)self) != ZMQNET_ROLE_NONE,
        .is_listed = zn_listed_logs_find(&document->logs, log) >= 0,
        .is_networked =
            is_beyond_loopback(state->listen_host) || is_beyond_loopback(advertised.host),
        .is_requested = cluster->creates,
    });
}

static int prepare_log(void *arg, struct zmqnet_raft_options *options, enum zn_log_past *past,
                       struct zmqnet_diag *diag)
{
    struct zn_cluster *cluster = arg;
    const char *name = options->name ? options->name : "";
    const struct zn_path expected = zn_path_in(cluster->dir, ZN_MACHINE_LOGS);
    char given[PATH_MAX];
    if (options->data_dir &&
        (zn_file_absolute(options->data_dir, given) != 0 || strcmp(given, expected.text) != 0))
        return zn_error_set_for_path(diag, ZMQNET_EINVAL, expected.text,
                                     " is the data directory of every log of this machine. Leave "
                                     "the log's own `data_dir` unset");
    if (options->create_shard)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "a managed cluster does not support sharded logs. Use a peers file");
    options->data_dir = cluster->log_dir.text;
    /* The thread, which may change the state, starts with the node. */
    if (zn_node_runs(cluster->node))
        return 0;
    const struct zn_opening_plan plan = plan_opening(cluster, name);
    if (options->restore && plan.restore == ZN_RESTORE_NOTHING) {
        zn_cluster_log(
            cluster, ZMQNET_LEVEL_WARN, "cluster.restore_ignored",
            "the option `restore` is ignored, because this machine has joined a cluster, "
            "has recovered, or has lost data. To return to a backup, run: zmqnet cluster recover");
        options->restore = NULL;
    }
    switch (plan.start) {
    case ZN_START_NEVER: options->replace = true; break;
    case ZN_START_ON_REQUEST: *past = ZN_PAST_EXISTED; break;
    case ZN_START_AS_FIRST: *past = ZN_PAST_UNKNOWN; break;
    case ZN_START_AS_ADDED: *past = ZN_PAST_ADDED; break;
    case ZN_START_NOW: options->create = true; break;
    }
    if (plan.restore == ZN_RESTORE_RECOVERY) {
        options->restore = cluster->recovery_dir.text;
        options->replace = false;
        options->restore_as_copy |= cluster->state.restores_as_copy;
    }
    return 0;
}

static bool is_fenced(void *arg)
{
    return ((const struct zn_cluster *)arg)->shown.life == ZN_LIFE_FENCED;
}

static bool awaits_key(void *arg)
{
    const enum zn_life life = ((const struct zn_cluster *)arg)->shown.life;
    return life == ZN_LIFE_APPLYING || life == ZN_LIFE_MOVING || life == ZN_LIFE_SWITCH_DUE ||
           life == ZN_LIFE_ENDED;
}

static int prepare_start(void *arg)
{
    struct zn_cluster *cluster = arg;
    struct zmqnet_diag diag = {0};
    int rc = zn_inventory_add_open_logs(cluster, &diag);
    /* The operations need a local socket, and only a log has one. */
    if (rc == 0 && !cluster->system_log && !zn_logs_of(cluster->node))
        rc = zn_system_log_open(cluster, &diag);
    if (rc != 0) {
        zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.disk_error", "%s", diag.text);
        return rc;
    }
    zn_creation_begin(cluster);
    cluster->shown.catalog = cluster->state.catalog;
    return 0;
}

static void begin(void *arg)
{
    struct zn_cluster *cluster = arg;
    struct zmqnet_diag why;
    zn_fd_set_clofork(cluster->dir_fd, true);
    zn_cluster_apply_suspension(cluster);
    /* Otherwise only a request gives the thread something to do. */
    if (!cluster->system_log && !cluster->first_join.token && cluster->life != ZN_LIFE_RESTORING &&
        cluster->is_stored)
        return;
    zn_cluster_start_thread(cluster);
    zn_error_set(&why, ZMQNET_ECLOSED,
                 "the machine cannot start a thread. Raise the limit on threads");
    if (!cluster->has_thread)
        zn_cluster_end(cluster, &why);
}

static void stop(void *arg)
{
    struct zn_cluster *cluster = arg;
    zn_mutex_lock(&cluster->shared.lock);
    cluster->shared.is_closing = true;
    zn_cluster_wake(cluster);
    zn_mutex_unlock(&cluster->shared.lock);
    if (cluster->has_thread)
        zn_thread_join(cluster->thread);
}

static void free_cluster(void *arg)
{
    struct zn_cluster *cluster = arg;
    zn_system_log_close(cluster);
    for (size_t i = 0; i < cluster->shared.requests_n; i++)
        json_decref(cluster->shared.requests[i].json);
    if (cluster->first_join.token)
        zn_secret_wipe(cluster->first_join.token, sizeof *cluster->first_join.token);
    free(cluster->first_join.token);
    free(cluster->shown.document);
    zn_state_clear(&cluster->state);
    zn_fs_close(&cluster->dir_fd);
    pthread_cond_destroy(&cluster->shared.changed);
    pthread_mutex_destroy(&cluster->shared.lock);
    free(cluster);
}

static int reload_nothing(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg)
{
    (void)node;
    (void)force;
    (void)diag;
    (void)arg;
    return 0;
}

/* ---- the options ---- */

static int read_listen(struct opening *o)
{
    struct zn_host_port address;
    if (!o->node.listen)
        return 0;
    if (zn_host_port_read_option("listen", o->node.listen, ZN_HOST_LISTEN, &address, o->diag) != 0)
        return o->diag->code;
    o->listen_port = address.port;
    /* "localhost" means several addresses, and a machine has one. */
    union zn_address found[ZN_ADDRESSES_MAX];
    const char *host = strcmp(address.host, "localhost") == 0 ? "127.0.0.1" : address.host;
    if (zn_address_find(host, 1, true, found) == 0)
        return zn_error_set(o->diag, ZMQNET_EINVAL,
                            "%.80s: not a valid IP address. Set the option `listen` to an "
                            "IP address of this machine, such as 0.0.0.0 or 0.0.0.0:3264",
                            o->node.listen);
    /* The host is compared as text, so it is stored in the system's spelling. */
    char text[ZN_ADDRESS_TEXT_MAX];
    host = zn_address_text(found, text);
    bool has_brackets = host[0] == '[';
    snprintf(o->listen_host, sizeof o->listen_host, "%.*s",
             (int)(strrchr(host, ':') - host) - 2 * has_brackets, host + has_brackets);
    return 0;
}

static int read_options(struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    const struct zmqnet_cluster_options *options = &o->options;
    const char *name = o->node.name ? o->node.name : "";
    struct zn_host_port address;
    if (!options->dir || !options->dir[0] || zn_file_absolute(options->dir, cluster->dir) != 0)
        return zn_error_set(o->diag, ZMQNET_EINVAL,
                            "a machine of a managed cluster requires a valid directory");
    if (!zn_name_is_valid(name))
        return zn_error_set(o->diag, ZMQNET_EINVAL,
                            "the name \"%.80s\" is not valid. Use 1 to %d characters from A-Z a-z "
                            "0-9 . _ -",
                            name, ZN_NAME_MAX);
    if (options->advertise && options->advertise[0]) {
        if (zn_host_port_read_option("advertise", options->advertise, ZN_HOST_DIALLED, &address,
                                     o->diag) != 0)
            return o->diag->code;
        zn_host_port_write(&address, cluster->advertised);
    }
    stpcpy(cluster->given_name, name);
    cluster->log_dir = zn_path_in(cluster->dir, ZN_MACHINE_LOGS);
    cluster->recovery_dir = zn_path_in(cluster->dir, ZN_RECOVERY_DIR);
    cluster->on_end = options->on_end;
    cluster->arg = options->arg;
    cluster->creates = options->create;
    o->options.await_set_up |= zn_creation_is_requested(cluster->dir);
    cluster->first_join.sets_aside = options->set_aside;
    if (options->join && options->join[0]) {
        cluster->first_join.token = malloc(sizeof *cluster->first_join.token);
        if (!cluster->first_join.token)
            return zn_error_set(o->diag, ZMQNET_ENOMEM, "out of memory");
        if (zn_token_parse(options->join, cluster->first_join.token, o->diag) != 0)
            return o->diag->code;
    }
    return read_listen(o);
}

/* ---- the directory ---- */

static int fail_in_directory(const struct opening *o, int error)
{
    return zn_error_set_for_path(o->diag, ZMQNET_ESYSTEM, o->cluster->dir, ": %s", strerror(error));
}

static int lock_directory(const struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    bool is_explicit = o->options.create || cluster->first_join.token;
    bool may_make = is_explicit || o->options.await_set_up;
    if (may_make && !is_explicit && zn_creation_check_parent(o->options.dir, o->diag) != 0)
        return o->diag->code;
    if (zn_machine_check_owner(cluster->dir, o->diag) != 0)
        return o->diag->code;
    if (!may_make || zn_machine_make_directory(cluster->dir) == 0)
        cluster->dir_fd = zn_fs_open(AT_FDCWD, cluster->dir, O_RDONLY | O_DIRECTORY);
    if (cluster->dir_fd < 0 && errno == ENOENT && !may_make)
        return zn_error_set_for_path(o->diag, ZMQNET_ECONFIG, cluster->dir,
                                     ": there is no such directory. To start a new cluster there, "
                                     "set the option `create`. To join a cluster, pass a token");
    if (cluster->dir_fd >= 0 && zn_fs_lock(cluster->dir_fd) == 0) {
        zn_fd_set_clofork(cluster->dir_fd, false); /* the program may yet become a daemon */
        int error = zn_aside_resume_delete(cluster->dir_fd, ZN_MACHINE_LOGS);
        if (error == 0)
            error = zn_aside_resume_delete(cluster->dir_fd, ZN_MACHINE_SYSTEM_LOG);
        return error == 0 ? 0 : fail_in_directory(o, error);
    }
    if (errno != EWOULDBLOCK)
        return fail_in_directory(o, errno);
    return zn_error_set_for_path(o->diag, ZMQNET_ECONFIG, cluster->dir,
                                 " is in use by another process. Stop that process, or choose "
                                 "another directory with ZMQNET_DATA");
}

/* Does what a join, a recovery or a rename has left for the next open. The state is stored before
 * any log is opened, because the new logs must not be set aside too. */
static int finish_moves(const struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    struct zn_machine_state *state = &cluster->state;
    if (state->aside_id == 0 && !state->resets_system_log)
        return 0;
    int error = 0;
    assert((state->aside_id != 0) == (cluster->life == ZN_LIFE_SWITCH_DUE));
    if (state->aside_id != 0)
        error =
            zn_aside_move(cluster->dir_fd, ZN_MACHINE_LOGS, zn_aside_name(state->aside_id).text);
    if (error == 0)
        error = zn_aside_delete(cluster->dir_fd, ZN_MACHINE_SYSTEM_LOG);
    if (error == 0)
        error = zn_aside_delete(cluster->dir_fd, ZN_STAND_IN_DIR);
    if (error != 0)
        return fail_in_directory(o, error);
    if (state->aside_id != 0)
        zn_logger_write(zn_node_logger(cluster->node), ZMQNET_LEVEL_INFO, "cluster.set_aside",
                        "directory=%s", zn_aside_name(state->aside_id).text);
    state->aside_id = 0;
    state->resets_system_log = false;
    zn_cluster_settle(cluster);
    return zn_cluster_commit(cluster, o->diag);
}

/* ---- the machine's identity ---- */

static void default_name(char name[ZN_NAME_MAX + 1])
{
    char host[ZN_HOST_MAX + 1];
    size_t n = 0;
    zn_program_host_name(host, sizeof host);
    for (; n < ZN_NAME_MAX && host[n] && host[n] != '.'; n++)
        name[n] = zn_name_allows(host[n]) ? host[n] : '-';
    stpcpy(name + n, n > 0 ? "" : "machine");
}

static int refuse_foreign_logs(const struct opening *o)
{
    return zn_error_set_for_path(o->diag, ZMQNET_ECONFIG, o->cluster->dir,
                                 " belongs to a replica that has other members, but no peers file "
                                 "was given. Nothing was changed. Pass the replica's name and its "
                                 "peers file, or join a cluster with the option `set_aside`");
}

/* For a directory that belongs to no cluster. A replica that has run alone keeps its data. */
static int begin_state(struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    struct zn_machine_state *state = &cluster->state;
    bool joins = cluster->first_join.token != NULL;
    enum zn_logs_found found;
    o->has_file = false;
    state->catalog.n = 0;
    if (zn_fs_access(zn_path_in(cluster->dir, ZN_MANIFEST_NAME).text) == 0)
        return zn_error_set_for_path(o->diag, ZMQNET_ECONFIG, cluster->dir,
                                     " is the data directory of a replica of a peers file. Nothing "
                                     "was changed. Choose another directory. To keep the data, "
                                     "restore a backup there");
    if (zn_machine_find_logs(cluster->dir, &found, o->diag) != 0)
        return o->diag->code;
    if (found == ZN_FOUND_SHARED_LOGS && !(joins && o->options.set_aside))
        return refuse_foreign_logs(o);
    if (!joins && !o->options.create && !o->options.await_set_up)
        return zn_error_set_for_path(
            o->diag, ZMQNET_ECONFIG, cluster->dir,
            " belongs to no cluster. To start a new cluster there, set the "
            "option `create`. To join a cluster, pass a token");
    if (!state->keys && !(state->keys = zn_key_pair_new()))
        return zn_error_set(o->diag, ZMQNET_ENOMEM, "out of memory");
    zn_key_pair_generate(state->keys->public_key, state->keys->secret_key);
    if (cluster->given_name[0])
        stpcpy(state->name, cluster->given_name);
    else if (!state->name[0])
        default_name(state->name);
    state->resets_system_log = true;
    /* Empty logs remember the name of an earlier attempt to join, so they must go. */
    if (found == ZN_FOUND_NO_LOG && o->had_unjoined_file) {
        int error = zn_aside_delete(cluster->dir_fd, ZN_MACHINE_LOGS);
        if (error != 0)
            return fail_in_directory(o, error);
    }
    /* Logs that have other members must neither run nor be set aside before the join commits. An
     * earlier attempt to join has found either such logs or none, even if they are unreadable now.
     * Any other damaged log is left to the replica, which explains it. */
    cluster->has_stand_in_logs = found == ZN_FOUND_SHARED_LOGS ||
                                 (found == ZN_FOUND_UNREADABLE && joins && o->had_unjoined_file);
    if (cluster->has_stand_in_logs)
        cluster->log_dir = zn_path_in(cluster->dir, ZN_STAND_IN_DIR);
    if (joins && (found == ZN_FOUND_NO_LOG || cluster->has_stand_in_logs))
        return 0;
    struct zn_machine self = {.keys.n = 1};
    stpcpy(self.name, state->name);
    memcpy(self.keys.bytes[0], state->keys->public_key, ZN_KEY_BYTES);
    zn_edit_create(&state->document, &self, zn_rand_incarnation(), zn_rand_incarnation());
    state->standing = ZN_JOINED;
    state->awaits_set_up = !cluster->creates && found == ZN_FOUND_NO_LOG;
    return 0;
}

static int follow_name(struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    struct zn_machine_state *state = &cluster->state;
    const char *name = cluster->given_name;
    if (!name[0] || strcmp(name, state->name) == 0 || strcmp(name, state->given_name) == 0)
        return 0;
    if (state->standing != ZN_JOINED && cluster->first_join.token) {
        stpcpy(cluster->first_join.name, name);
        return 0;
    }
    if (state->standing != ZN_JOINED || state->document.machines_n > 1 ||
        zn_document_find_client(&state->document, name) >= 0)
        return zn_error_set_for_path(o->diag, ZMQNET_ECONFIG, cluster->dir,
                                     " belongs to the machine %s, which cannot be renamed to %s. "
                                     "Use that name, or none",
                                     state->name, name);
    /* No other machine can have seen a later version, so the system log may start again. */
    stpcpy(zn_state_self(state)->name, name);
    stpcpy(state->name, name);
    if (state->document.lineage.version < ZN_DOCUMENT_VERSION_MAX)
        state->document.lineage.version++;
    state->resets_system_log = true;
    o->has_file = false;
    return 0;
}

static void drop_token_if_ignored(struct zn_cluster *cluster)
{
    const struct zn_machine_state *state = &cluster->state;
    struct zn_token *token = cluster->first_join.token;
    uint8_t invitation[ZN_KEY_BYTES];
    if (!token || state->standing == ZN_UNJOINED)
        return;
    zn_key_derive(invitation, token->secret_key);
    /* The first machine may share its configuration with the machines that it has invited. A copy
     * of that machine's directory does not know the invitation, and must join. */
    const struct zn_document *document = &state->document;
    bool has_invited =
        document->lineage.cluster_id == token->cluster_id &&
        (document->retired_n > 0 || zn_document_find_invitation(document, invitation) >= 0);
    bool has_joined = has_used_a_token(state) || document->machines_n > 1 || has_invited;
    if (state->standing == ZN_JOINED
            ? !has_joined
            : memcmp(state->used_invitation, invitation, ZN_KEY_BYTES) != 0)
        return;
    zn_secret_wipe(token, sizeof *token);
    free(token);
    cluster->first_join.token = NULL;
}

static int find_state(struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    struct zn_machine_state *state = &cluster->state;
    int rc = zn_state_load(state, cluster->dir, o->diag);
    if (rc < 0)
        return rc;
    o->has_file = rc == 0;
    /* The previous process may have died between renaming the file and syncing the directory. */
    cluster->is_stored = o->has_file && zn_fs_fsync(cluster->dir_fd) == 0;
    cluster->is_stored &= !zn_state_needs_repair(cluster->dir);
    o->had_unjoined_file = rc == 0 && state->standing == ZN_UNJOINED;
    const bool is_new = state->standing == ZN_UNJOINED;
    if (is_new && begin_state(o) != 0)
        return o->diag->code;
    cluster->shown.life = cluster->life = zn_state_life(state);
    if (is_new)
        return 0;
    /* The others may have removed this machine, or recovered without it, while it was down. */
    if (state->standing == ZN_JOINED && state->document.machines_n > 1)
        (void)zn_sync(cluster, ZN_SYNC_ALL);
    drop_token_if_ignored(cluster);
    return follow_name(o);
}

/* ---- the node ---- */

static void set_address(struct zn_cluster *cluster, const char *listen_host, uint16_t port)
{
    struct zn_machine_state *state = &cluster->state;
    char address[ZN_ENDPOINT_MAX + 1];
    zn_join_own_address(listen_host, port, address);
    cluster->is_stored &= strcmp(state->address, address) == 0;
    stpcpy(state->address, address);
    if (state->standing == ZN_UNJOINED)
        return;
    struct zn_machine *self = zn_state_self(state);
    stpcpy(self->address, address);
    if (!self->first_address[0])
        stpcpy(self->first_address, address);
}

static int open_node_at(struct opening *o, const char *listen_host, uint16_t port)
{
    struct zn_cluster *cluster = o->cluster;
    struct zmqnet_options options = o->node;
    struct zn_host_port at = {.port = port};
    char listen[ZN_ENDPOINT_MAX + 1];
    zmqnet_peers *peers = NULL;
    stpcpy(at.host, listen_host);
    zn_host_port_write(&at, listen);
    set_address(cluster, listen_host, port);
    options.name = cluster->state.name;
    options.listen = listen;
    options.key = NULL;
    options.on_reload = reload_nothing;
    *o->diag = (struct zmqnet_diag){0};
    int rc = zn_state_peers(&cluster->state, &peers);
    if (rc == 0)
        rc = zn_node_open_with_keys(&cluster->node, peers, cluster->state.keys, &options, o->diag);
    zmqnet_peers_free(&peers);
    return rc;
}

/* The other machines find a new port by themselves, as they find a new address. */
static int open_node(struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    struct zn_machine_state *state = &cluster->state;
    struct zn_host_port last = {0};
    (void)zn_host_port_parse(state->address, 0, &last);
    if (cluster->is_reachable && !state->listen_host[0]) {
        last.port = ZMQNET_CLUSTER_PORT;
        stpcpy(state->listen_host, zn_join_default_host(cluster->first_join.token));
        cluster->is_stored = false;
    }
    if (o->listen_host[0] && strcmp(state->listen_host, o->listen_host) != 0) {
        stpcpy(state->listen_host, o->listen_host);
        cluster->is_stored = false;
    }
    const char *host = cluster->is_reachable ? state->listen_host : "127.0.0.1";
    if (o->listen_port != 0)
        return open_node_at(o, host, o->listen_port);
    int rc = last.port != 0 ? open_node_at(o, host, last.port) : ZMQNET_EADDRINUSE;
    for (int i = 0; i < PORT_TRIES && rc == ZMQNET_EADDRINUSE; i++)
        rc = open_node_at(o, host,
                          (uint16_t)(RANDOM_PORT_MIN + zn_rand_incarnation() / 2 % RANDOM_PORTS_N));
    return rc;
}

static int attach(struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    const struct zn_machine_state *state = &cluster->state;
    struct zn_host_port own, advertised;
    zn_node_set_manager(cluster->node, &cluster->manager);
    /* A join chooses the port of a machine that does not listen yet. */
    if (cluster->is_reachable && cluster->advertised[0] &&
        zn_host_port_parse(state->address, 0, &own) &&
        zn_host_port_parse(cluster->advertised, own.port, &advertised))
        zn_host_port_write(&advertised, cluster->advertised);
    int rc = finish_moves(o);
    if (rc == 0)
        rc = zn_damage_set_aside(cluster, o->diag);
    if (rc == 0)
        rc = zn_inventory_take(cluster, o->diag);
    /* A full disk must not keep a machine from starting just because its port has changed. */
    if (rc == 0 && zn_cluster_install(cluster, o->diag) != 0 && !o->has_file)
        rc = o->diag->code;
    if (rc != 0)
        return rc;
    *o->diag = (struct zmqnet_diag){0};
    if (state->standing == ZN_JOINED) {
        cluster->shown.document = malloc(sizeof *cluster->shown.document);
        if (!cluster->shown.document)
            return ZMQNET_ENOMEM;
        *cluster->shown.document = state->document;
        cluster->shown.rejected = state->rejected;
    }
    if (cluster->first_join.token)
        zn_cluster_move(cluster,
                        state->standing == ZN_JOINED ? ZN_LIFE_INSPECTING : ZN_LIFE_APPLYING);
    else
        zn_cluster_settle(cluster); /* the first sync may have brought another document */
    if (cluster->life == ZN_LIFE_FENCED)
        zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.fenced",
                       "this machine no longer belongs to its cluster. %s",
                       cluster->shared.problem);
    return cluster->is_reachable ? zn_system_log_open(cluster, o->diag) : 0;
}

static int open_machine(struct opening *o)
{
    struct zn_cluster *cluster = o->cluster;
    int rc = read_options(o);
    if (rc == 0)
        rc = lock_directory(o);
    if (rc == 0)
        rc = find_state(o);
    if (rc != 0)
        return rc;
    cluster->is_stored &= o->has_file;
    cluster->is_reachable = o->listen_host[0] || !zn_state_is_new_cluster(&cluster->state);
    rc = open_node(o);
    return rc == 0 ? attach(o) : rc;
}

int zmqnet_cluster_open(zmqnet_node **node, const struct zmqnet_cluster_options *given,
                        const struct zmqnet_options *options, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    struct opening o = {.diag = diag ? diag : &unread};
    *o.diag = (struct zmqnet_diag){0};
    *node = NULL;
    if (zn_abi_copy_in(&o.options, sizeof o.options, given) != 0 ||
        zn_abi_copy_in(&o.node, sizeof o.node, options) != 0)
        return zn_error_set(o.diag, ZMQNET_EINVAL, "zmqnet_cluster_open: " ZN_ABI_PROBLEM);
    struct zn_cluster *cluster = o.cluster = calloc(1, sizeof *cluster);
    if (!cluster)
        return zn_error_set(o.diag, ZMQNET_ENOMEM, "out of memory");
    cluster->dir_fd = -1;
    pthread_mutex_init(&cluster->shared.lock, NULL);
    zn_cond_init(&cluster->shared.changed);
    cluster->manager = (struct zn_manager){
        .arg = cluster,
        .message = zn_cluster_on_message,
        .peers_changed = zn_cluster_on_peers_changed,
        .describe = zn_cluster_describe,
        .is_fenced = is_fenced,
        .awaits_key = awaits_key,
        .prepare_log = prepare_log,
        .prepare_start = prepare_start,
        .begin = begin,
        .stop = stop,
        .free = free_cluster,
    };
    int rc = open_machine(&o);
    zmqnet_node *opened = cluster->node;
    if (rc == 0) {
        *node = opened;
        return 0;
    }
    if (o.diag->code != rc)
        zn_error_set(o.diag, rc, "%s", zmqnet_error_text(rc));
    if (opened)
        zmqnet_close(&opened); /* which frees the cluster */
    else
        free_cluster(cluster);
    return rc;
}

int zmqnet_cluster_check(zmqnet_node *node, enum zmqnet_cluster_state *state,
                         struct zmqnet_diag *diag)
{
    const struct zn_manager *manager = zn_node_manager(node);
    struct zmqnet_diag end = {0};
    enum zmqnet_cluster_state found = ZMQNET_CLUSTER_UNMANAGED;
    if (manager && zn_node_is_inherited(node)) {
        zn_error_set(&end, ZMQNET_ESTATE, "the machine belongs to the parent process");
    } else if (manager) {
        struct zn_cluster_shared *shared = &((struct zn_cluster *)manager->arg)->shared;
        zn_mutex_lock(&shared->lock);
        end = shared->end;
        found = shared->state;
        zn_mutex_unlock(&shared->lock);
    }
    if (state)
        *state = found;
    if (diag)
        *diag = end;
    return end.code;
}

/* ---- a client beside a machine ---- */

/* Stands in for the file of a machine that has never started. Nobody listens at this port. */
static int make_placeholder(const char *path, zmqnet_peers **peers)
{
    static const char text[] =
        "{\"replicas\": [{\"name\": \"localhost\", \"address\": \"127.0.0.1:1\"}], "
        "\"" ZN_MANAGED_MEMBER "\": {\"id\": \"0000000000000000\", \"version\": 0, \"machine\": "
        "\"localhost\"}}";
    int rc = zmqnet_peers_parse(text, sizeof text - 1, peers, NULL, 0, NULL);
    if (rc == 0)
        snprintf((*peers)->managed.path, sizeof(*peers)->managed.path, "%.*s", PATH_MAX - 1, path);
    return rc == 0 ? 0 : ZMQNET_ENOMEM;
}

int zmqnet_cluster_connect(zmqnet_node **client, const char *dir,
                           const struct zmqnet_options *given, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    struct zmqnet_options options;
    char absolute[PATH_MAX];
    zmqnet_peers *peers = NULL;
    if (!diag)
        diag = &unread;
    *client = NULL;
    if (zn_abi_copy_in(&options, sizeof options, given) != 0)
        return zn_error_set(diag, ZMQNET_EINVAL, "zmqnet_cluster_connect: " ZN_ABI_PROBLEM);
    if (options.name || options.via || options.key || options.data_dir || options.local_replica ||
        !dir || !dir[0] || zn_file_absolute(dir, absolute) != 0)
        return zn_error_set(
            diag, ZMQNET_EINVAL,
            "a client beside a machine requires that machine's directory, and takes "
            "no name, key or replica");
    const struct zn_path path = zn_path_in(absolute, ZN_MACHINE_FILE);
    uint8_t secret_key[ZN_KEY_BYTES];
    json_t *root;
    int rc = zn_keyed_peers_read(path.text, &root, secret_key, diag);
    int error = errno;
    json_decref(root);
    zn_secret_wipe(secret_key, sizeof secret_key);
    options.size = sizeof options;
    options.data_dir = absolute;
    /* Root cannot trust another user's file, and other users cannot read it. They may be allowed to
     * use the socket, and the machine then relays all calls. */
    uid_t owner;
    if ((rc == ZMQNET_ESYSTEM && error == EACCES) ||
        (rc != 0 && zn_machine_is_foreign(absolute, &owner)))
        return zmqnet_open(client, NULL, &options, diag);
    /* The machine writes its file at its first start, and repairs a damaged one. */
    if (rc == ZMQNET_ECONFIG || (rc == ZMQNET_ESYSTEM && error == ENOENT))
        rc = make_placeholder(path.text, &peers) == 0
                 ? 0
                 : zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    else if (rc == 0)
        rc = zmqnet_peers_load(path.text, &peers, diag, 1, NULL);
    if (rc != 0)
        return rc;
    options.local_replica = peers->managed.machine;
    rc = zmqnet_open(client, peers, &options, diag);
    zmqnet_peers_free(&peers);
    return rc;
}
