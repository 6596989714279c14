/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "rsm/group.h"

#define GRACE_MS 100             /* for answers on their way */
#define MESSAGE_LEAST (4u << 20) /* else the others would drop the longest messages of a leader */
#define NAME_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

/* ---- open ---- */

static int refuse(const struct zmqnet_raft *r, struct zmqnet_diag *diag, int code, const char *why)
{
    return zn_error_set(diag, code, "%.200s: %s", r->options.folder, why);
}

/* If a state on disk has entries, there is a log, and no new one may begin. */
static int open_state(struct zmqnet_raft *r, struct zmqnet_diag *diag)
{
    uint64_t *index = &r->callbacks.on_disk;
    if (r->options.sync && r->options.sync(index, r->options.arg) != 0)
        return refuse(r, diag, ZMQNET_ECONFIG, "the program cannot use its state");
    if (r->origin.backup_id != 0 && r->log_id == 0 && *index > 0)
        return refuse(r, diag, ZMQNET_ECONFIG,
                      "the program has a state already: move it aside, so that the backup can take "
                      "its place");
    if (r->log_id == 0 && *index > 0) {
        r->options.replace = true;
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                       "the folder is new, but the program's state is not: waiting for the log of "
                       "the others; to begin a new log, move the state aside");
    }
    return 0;
}

/* With an unknown name, the log would have fewer members than the user wants. */
static bool knows_members(const struct zmqnet_raft *r)
{
    int unknown = 0;
    for (const char *at = r->options.members; at && at[1]; at++)
        unknown += *at == ',';
    for (int i = 0; i < r->n && r->options.members; i++)
        unknown -= r->peers[i].wanted == ZMQNET_ROLE_MEMBER;
    return unknown == 0;
}

static int open_folder(struct zmqnet_raft *r, struct zmqnet_diag *diag)
{
    zn_ordered_take_file(r);
    if (!knows_members(r))
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "members: the peers file lacks one of %.*s: correct the name",
                            (int)strlen(r->options.members) - 2, r->options.members + 1);
    r->self = zn_ordered_find_name(r, zmqnet_node_name(r->node));
    int rc = zn_recover_open(r, diag);
    if (rc != 0)
        return rc;
    return open_state(r, diag);
}

/* After an error, no channel is open. */
static int open_channels(struct zmqnet_raft *r)
{
    int rc = zn_ordered_open_clients(r);
    if (rc == 0 && (rc = zn_logs_add(r)) != 0 && r->options.clients)
        (void)!zmqnet_open_channel(r->node, r->options.clients, NULL);
    return rc;
}

static int parts_open(struct zmqnet_raft *r, struct zmqnet_diag *diag)
{
    int rc = open_folder(r, diag);
    if (rc != 0)
        return rc;
    /* With `replace` the folder is not reported, so that no new log begins with it. */
    r->peers[r->self].folder = r->options.replace ? 0 : r->storage_id;
    r->peers[r->self].copy = r->origin.backup_id;
    rc = zn_appends_open(&r->appends);
    if (rc == 0)
        rc = zn_callbacks_open(r);
    if (rc == 0)
        rc = open_channels(r);
    const char *why =
        rc == ZMQNET_ESTATE
            ? "open each log before zmqnet_start(), with a name and a channel of clients of its own"
            : zmqnet_error_text(rc);
    return rc == 0 ? 0 : refuse(r, diag, rc, why);
}

/* After the end of the loop, which the threads wake, or before the loop knows the log. */
static void end_threads(struct zmqnet_raft *r)
{
    zn_callbacks_close(r);
    zn_save_close(r);
    zn_worker_close(&r->files);
    zn_write_close(r);
}

static void free_log(struct zmqnet_raft *r)
{
    zn_appends_close(&r->appends);
    zn_old_forget(r);
    zn_raft_close(&r->core);
    zn_recover_close(r);
    zn_raft_command_drop(&r->list);
    zmqnet_peers_free(&r->file);
    pthread_mutex_destroy(&r->view.lock);
    free(r->texts);
    free(r);
}

/* What is wrong with the options; NULL: nothing. */
static const char *check(const zmqnet_node *node, const struct zmqnet_raft_options *o)
{
    static_assert(ZMQNET_CHANNEL_REPLICAS == 128 && ZN_NAME_MAX == 64, "the sentences");
    if (!o->folder || !o->apply || !o->save || !o->load || zmqnet_node_name(node)[0] == '\0')
        return "zmqnet_raft_open: a replica, folder, apply, save and load are needed";
    if (zn_node_message_max(node) < MESSAGE_LEAST)
        return "zmqnet_raft_open: the node's options.message_max has to be 4 MiB at least";
    if (o->replace && o->restore)
        return "`replace` prevents a new log, and `restore` begins one: leave one of them out";
    if (o->sync && !o->save_begin)
        return "zmqnet_raft_open: sync needs save_begin";
    if (o->clients >= ZMQNET_CHANNEL_REPLICAS)
        return "zmqnet_raft_open: the channel of clients is one of 1..127";
    if (o->name &&
        (strspn(o->name, NAME_LETTERS) != strlen(o->name) || strlen(o->name) > ZN_NAME_MAX))
        return "zmqnet_raft_open: the name of a log has at most 64 of A-Z a-z 0-9 . _ -";
    return NULL;
}

/* The copies end with the log. */
static bool take_options(struct zmqnet_raft *r, const struct zmqnet_raft_options *o)
{
    const char *name = o->name ? o->name : "", *members = o->members ? o->members : "";
    if (asprintf(&r->texts, "%s%c%s%c,%s,", o->folder, 0, name, 0, members) < 0)
        return false;
    r->options = *o;
    r->options.folder = r->texts;
    r->options.name = r->texts + strlen(o->folder) + 1;
    r->options.members = *members ? r->options.name + strlen(name) + 1 : NULL;
    return true;
}

int zmqnet_raft_open(zmqnet_raft **out, zmqnet_node *node, const struct zmqnet_raft_options *o,
                     struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    diag = diag ? diag : &unread;
    *out = NULL;
    *diag = (struct zmqnet_diag){0};
    if (check(node, o))
        return zn_error_set(diag, ZMQNET_EINVAL, "%s", check(node, o));
    struct zmqnet_raft *r = calloc(1, sizeof *r);
    if (!r || !take_options(r, o)) {
        free(r);
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    }
    r->node = node;
    r->dir = ZN_DATADIR_CLOSED;
    r->wal = ZN_WAL_CLOSED;
    r->reporter = -1;
    r->catch_up.index = UINT64_MAX;
    r->save_retry_us = r->install_retry_us = UINT64_MAX;
    r->view.status.name = r->options.name;
    r->view.status.leader = r->view.status.changing = "";
    pthread_mutex_init(&r->view.lock, NULL);
    zn_worker_open(&r->files);
    zn_worker_open(&r->writer.worker);
    zn_worker_open(&r->callbacks_thread);
    zn_worker_open(&r->save.thread);
    int rc = parts_open(r, diag);
    if (rc == 0) {
        *out = r;
        return 0;
    }
    end_threads(r);
    free_log(r);
    return rc;
}

/* ---- close ---- */

/* The last log is closed. */
static void end_node(struct zn_logs *logs, zmqnet_node *node)
{
    zmqnet_stop(node, GRACE_MS);
    zn_node_finish(node);
    for (int i = 0; i < logs->n; i++)
        end_threads(logs->at[i]);
    zn_ring_close(&logs->ring);
    zmqnet_close(&node);
    for (int i = 0; i < logs->n; i++)
        free_log(logs->at[i]);
    free(logs->kept);
    free(logs);
}

/* In a child of fork(), the copy of the memory stays: another thread may have been changing the memory meanwhile. */
static void forget_node(struct zn_logs *logs, zmqnet_node *node)
{
    zn_ring_close(&logs->ring);
    zmqnet_close(&node);
}

void zmqnet_raft_close(zmqnet_raft **raft)
{
    struct zmqnet_raft *r = *raft;
    if (!r)
        return;
    struct zn_logs *logs = r->logs;
    zmqnet_node *node = r->node;
    bool is_inherited = zn_node_is_inherited(node);
    if (is_inherited) {
        zn_wal_forget(&r->wal);
        zn_datadir_forget(&r->dir);
    } else {
        zmqnet_raft_hand_over(r);
        atomic_store(&r->closed, true);
        zn_wait_for_end(r); /* so that clients get the results */
    }
    if (atomic_fetch_sub(&logs->open_n, 1) == 1)
        (is_inherited ? forget_node : end_node)(logs, node);
    *raft = NULL; /* the last callbacks may have used the variable */
}
