/* SPDX-License-Identifier: MIT */
#include "mesh/loop/follow.h"

#include <string.h>

#include "base/units.h"
#include "mesh/loop/node.h"
#include "mesh/peers/keyed.h"
#include "os/fork.h"
#include "os/thread.h"
#include "os/worker.h"

/* These are the shortest intervals. A client does not wake up for them, unless its machine has
 * never started. */
#define STAT_US (20 * ZN_MS)
#define ASK_US (200 * ZN_MS)
#define ASK_ADDRESSES_US (5 * ZN_SECOND)
#define SAVE_AGAIN_US (5 * ZN_SECOND)

static bool is_beside_machine(const zmqnet_node *node) { return node->file->managed.machine[0]; }

int zn_follow_read_key(const char *path, struct zn_key_pair **keys, struct zmqnet_diag *diag)
{
    json_t *root = NULL;
    *keys = zn_key_pair_new();
    int rc = *keys ? zn_keyed_peers_read(path, &root, (*keys)->secret_key, diag) : ZMQNET_ENOMEM;
    json_decref(root);
    if (rc == 0) {
        zn_key_derive((*keys)->public_key, (*keys)->secret_key);
        return 0;
    }
    zn_key_pair_free(keys);
    return diag->code = rc == ZMQNET_ENOMEM ? rc : ZMQNET_ESECURITY;
}

/* Takes over `keys`, which may be NULL. */
static int install(zmqnet_node *node, const zmqnet_peers *file, struct zn_key_pair *keys)
{
    struct zmqnet_diag unread;
    struct zn_update_request request = {.file = file, .keys = keys, .force = true, .diag = &unread};
    enum zn_kinship kinship =
        zn_lineage_compare(&file->managed.lineage, &node->file->managed.lineage);
    int rc = zn_node_update(node, &request);
    if (rc != 0) {
        zn_key_pair_free(&keys);
        return rc;
    }
    zn_mutex_lock(&node->lock);
    if (node->local_replica[0] && file->managed.machine[0])
        stpcpy(node->local_replica, file->managed.machine);
    /* After a join or a recovery, the logs are other logs of the same names. */
    for (uint32_t i = 0; kinship > ZN_KIN_NEWER && i < node->heard_n; i++)
        node->heard[i].hint = (struct zn_log_hint){.leader = -1};
    zn_mutex_unlock(&node->lock);
    return 0;
}

/* ---- beside a machine ---- */

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_ino == b->st_ino && a->st_size == b->st_size &&
           a->st_mtim.tv_sec == b->st_mtim.tv_sec && a->st_mtim.tv_nsec == b->st_mtim.tv_nsec;
}

/* The machine replaces its file atomically. If it does so while we read, the stamp is out of date,
 * and we read again. */
static void reread(zmqnet_node *node)
{
    struct zn_follow *follow = &node->follow;
    const char *path = node->file->managed.path;
    struct zmqnet_diag unread;
    struct stat stamp;
    follow->checked_us = node->now_us;
    if (zn_fs_lstat(AT_FDCWD, path, &stamp) != 0 || is_same_file(&stamp, &follow->stamp))
        return;
    zmqnet_peers *file = NULL;
    struct zn_key_pair *keys = NULL;
    if (zmqnet_peers_load(path, &file, NULL, 0, NULL) == 0 && file->managed.machine[0] &&
        zn_follow_read_key(path, &keys, &unread) == 0 && install(node, file, keys) == 0)
        follow->stamp = stamp;
    zmqnet_peers_free(&file);
}

/* ---- with a file of its own ---- */

static bool misses_machine(const zmqnet_node *node)
{
    for (size_t i = 0; i < node->peers->n; i++)
        if (node->peers->replicas[i].shown.name && !zn_mesh_is_up(node->mesh, (int)i))
            return true;
    return false;
}

/* Addresses change without a new version. They matter only while a machine cannot be reached. */
static bool is_wanted(const zmqnet_node *node, const zmqnet_peers *offered)
{
    const zmqnet_peers *best = node->follow.offered ? node->follow.offered : node->file;
    enum zn_kinship kinship = zn_lineage_compare(&offered->managed.lineage, &best->managed.lineage);
    if (offered->managed.machine[0] || offered->security != ZMQNET_SECURITY_REQUIRED)
        return false;
    for (size_t i = 0; kinship == ZN_KIN_SAME && i < offered->n && i < best->n; i++) {
        const struct zn_peers_replica *replica = &offered->replicas[i];
        int peer = zmqnet_peers_find(node->peers, replica->owner.name);
        if (peer >= 0 && !zn_mesh_is_up(node->mesh, peer) &&
            strcmp(replica->endpoint, best->replicas[i].endpoint) != 0)
            return true;
    }
    return kinship == ZN_KIN_NEWER || kinship == ZN_KIN_DESCENDANT;
}

static void take_offer(zmqnet_node *node, const struct zn_blob *text)
{
    zmqnet_peers *offered = NULL;
    if (text &&
        zmqnet_peers_parse((const char *)text->data, text->bytes, &offered, NULL, 0, NULL) == 0 &&
        is_wanted(node, offered)) {
        stpcpy(offered->managed.path, node->file->managed.path);
        zmqnet_peers_free(&node->follow.offered);
        node->follow.offered = offered;
    } else {
        zmqnet_peers_free(&offered);
    }
}

void zn_follow_receive(zmqnet_node *node, zn_return_address from, const struct zn_msg *msg)
{
    struct zn_follow *follow = &node->follow;
    if (is_beside_machine(node))
        return;
    if (msg->kind == ZN_CLUSTER)
        take_offer(node, msg->body);
    if (msg->peers_hash == 0 || node->now_us < follow->checked_us + ASK_US)
        return;
    if (msg->peers_hash == node->file->hash &&
        (node->now_us < follow->checked_us + ASK_ADDRESSES_US || !misses_machine(node)))
        return;
    struct zn_blob body = {
        .refs = 1, .data = (uint8_t *)ZN_FOLLOW_REQUEST, .bytes = sizeof ZN_FOLLOW_REQUEST - 1};
    follow->checked_us = node->now_us;
    (void)!zn_transport_send(node->transport, from,
                             &(struct zn_msg){.kind = ZN_CLUSTER, .body = &body});
}

/* ---- writing that file ---- */

/* A thread writes the file, because the client's calls must not wait for a sync of its disk. */
struct zn_follow_saver {
    unsigned fork_generation;
    struct zn_worker worker;
    struct zn_job job;
    const zmqnet_peers *file; /* the file that the job writes; NULL if there is no job */
    uint8_t secret_key[ZN_KEY_BYTES];
    int error;
    uint64_t retry_us;
};

static void save(void *arg)
{
    struct zn_follow_saver *saver = arg;
    saver->error = zn_keyed_peers_update(saver->file, saver->secret_key);
    zn_secret_wipe(saver->secret_key, sizeof saver->secret_key);
}

static void wake_loop(void *node) { zn_commands_wake(((zmqnet_node *)node)->commands.wake_fd); }

/* The child of a fork abandons its parent's saver, whose thread it does not have. */
static struct zn_follow_saver *own_saver(struct zn_follow *follow)
{
    if (follow->saver && follow->saver->fork_generation != zn_fork_generation())
        follow->saver = NULL;
    return follow->saver;
}

/* While the file cannot be written, a new process starts from the old file, and asks again. */
static void continue_saving(zmqnet_node *node)
{
    struct zn_follow *follow = &node->follow;
    struct zn_follow_saver *saver = own_saver(follow);
    if (saver && saver->file && zn_worker_take(&saver->worker)) {
        zn_peers_drop(&saver->file);
        follow->is_unsaved |= saver->error != 0;
        saver->retry_us = saver->error != 0 ? node->now_us + SAVE_AGAIN_US : 0;
    }
    if (!follow->is_unsaved)
        return;
    if (!saver && (saver = follow->saver = calloc(1, sizeof *saver))) {
        saver->fork_generation = zn_fork_generation();
        zn_worker_open(&saver->worker, NULL, wake_loop, node);
    }
    if (!saver || saver->file || node->now_us < saver->retry_us)
        return;
    follow->is_unsaved = false;
    saver->file = zn_peers_ref(node->file);
    memcpy(saver->secret_key, node->keys->secret_key, ZN_KEY_BYTES);
    zn_worker_submit(&saver->worker, &saver->job, save, saver);
}

void zn_follow_close(zmqnet_node *node)
{
    struct zn_follow_saver *saver = own_saver(&node->follow);
    zmqnet_peers_free(&node->follow.offered);
    if (!saver)
        return;
    zn_worker_join(&saver->worker);
    (void)zn_worker_take(&saver->worker);
    zn_worker_close(&saver->worker);
    zn_peers_drop(&saver->file);
    free(saver);
}

/* ---- turns ---- */

void zn_follow_turn(zmqnet_node *node)
{
    struct zn_follow *follow = &node->follow;
    if (is_beside_machine(node) && node->now_us >= follow->checked_us + STAT_US)
        reread(node);
    if (follow->offered && install(node, follow->offered, NULL) == 0 && node->keys)
        follow->is_unsaved = true;
    zmqnet_peers_free(&follow->offered);
    continue_saving(node);
}

uint64_t zn_follow_next_us(const zmqnet_node *node)
{
    bool awaits_file = node->follow.is_on && node->file->security == ZMQNET_SECURITY_NONE;
    return awaits_file ? node->follow.checked_us + STAT_US : UINT64_MAX;
}
