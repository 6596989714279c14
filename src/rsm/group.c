/* SPDX-License-Identifier: MIT */
#include "rsm/group.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "rsm/groups.h"

#define GRACE_MS 100 /* for replies in flight, when the node closes */

/* ---- open ---- */

static int refuse(const struct zmqnet_raft *group, struct zmqnet_diag *diag, int code,
                  const char *why)
{
    return zn_error_set(diag, code, "%.200s: %s", group->options.folder, why);
}

static bool copy_options(struct zmqnet_raft *group, const struct zmqnet_raft_options *options)
{
    const char *name = options->name ? options->name : "";
    if (asprintf(&group->option_strings, "%s%c%s", options->folder, 0, name) < 0)
        return false;
    group->options = *options;
    group->options.folder = group->option_strings;
    group->options.name = group->options.folder + strlen(options->folder) + 1;
    group->roster.log_name = group->options.name;
    if (*name)
        group->name_hash = zn_name_hash(name, 0);
    return true;
}

/* In a worker's thread. */
static void on_job_ended(void *arg)
{
    struct zmqnet_raft *group = arg;
    if (!atomic_exchange(&group->shared.jobs_ended, true))
        zn_node_wake(group->node);
}

/* Cannot fail. From here on, the group can be freed. */
static void init(struct zmqnet_raft *group, zmqnet_node *node)
{
    group->state = ZN_GROUP_STARTING;
    group->leader = ZN_NO_SLOT;
    group->node = node;
    group->dir = ZN_DATADIR_CLOSED;
    group->wal = ZN_WAL_CLOSED;
    group->snapshot_take.retry_us = UINT64_MAX;
    group->snapshot_transfer.retry_us = UINT64_MAX;
    pthread_mutex_init(&group->shared.lock, NULL);
    zn_status_init(group);
    zn_worker_open(&group->file_worker, on_job_ended, group);
    zn_worker_open(&group->wal_writer.worker, on_job_ended, group);
    zn_worker_open(&group->applier.worker, on_job_ended, group);
    zn_worker_open(&group->snapshot_take.worker, on_job_ended, group);
}

/* A state on disk that has entries proves that there is a log: then no other may be founded. */
static int open_state_on_disk(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    struct zmqnet_raft_options *options = &group->options;
    const struct zn_origin *origin = &group->recover.origin;
    uint64_t *index = &group->state_machine.on_disk_index;
    if (options->sync && options->sync(index, options->arg) != 0)
        return refuse(group, diag, ZMQNET_ECONFIG, "the program cannot use its state");
    if (origin->log_id != 0 || *index == 0)
        return 0;
    if (origin->backup_id != 0)
        return refuse(group, diag, ZMQNET_ECONFIG,
                      "the program has a state already: move it aside, so that the backup can take "
                      "its place");
    options->replace = true;
    zn_events_report(group, ZN_CONTINUE, ZMQNET_ECONFIG,
                     "the data directory is new, but the program's state is not: waiting for the "
                     "log of the others; to begin a new log, move the state aside");
    return 0;
}

static int open_modules(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    zn_membership_file_changed(group);
    int rc = zn_recover_open(group, diag);
    if (rc == 0)
        rc = open_state_on_disk(group, diag);
    if (rc != 0)
        return rc;
    zn_discovery_init(group);
    zn_checksums_init(group);
    rc = zn_proposals_open(&group->proposals);
    if (rc == 0)
        rc = zn_state_machine_open(&group->state_machine);
    return rc == 0 ? 0 : refuse(group, diag, rc, zmqnet_error_text(rc));
}

int zn_group_open(struct zmqnet_raft **out, zmqnet_node *node,
                  const struct zmqnet_raft_options *options, struct zmqnet_diag *diag)
{
    struct zmqnet_raft *group = calloc(1, sizeof *group);
    if (!group || !copy_options(group, options)) {
        free(group);
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    }
    init(group, node);
    int rc = open_modules(group, diag);
    if (rc != 0) {
        zn_group_discard(group);
        return rc;
    }
    *out = group;
    return 0;
}

/* ---- close ---- */

/* After the end of the loop, which the threads wake, or before the loop knows the group. */
static void join_threads(struct zmqnet_raft *group)
{
    zn_applier_close(group);
    zn_state_machine_close(&group->state_machine);
    zn_snapshot_take_close(group);
    zn_worker_close(&group->file_worker);
    zn_wal_writer_close(&group->wal_writer);
}

static void free_group(struct zmqnet_raft *group)
{
    zn_diff_close(&group->diff);
    zn_proposals_close(&group->proposals);
    zn_catchup_release(group);
    zn_raft_close(&group->raft);
    zn_recover_close(group);
    zn_status_close(group);
    zn_records_close(&group->records);
    zn_roster_close(&group->roster);
    pthread_mutex_destroy(&group->shared.lock);
    free(group->option_strings);
    free(group);
}

void zn_group_discard(struct zmqnet_raft *group)
{
    assert(!group->groups);
    join_threads(group);
    free_group(group);
}

static void close_node(struct zn_groups *groups, zmqnet_node *node)
{
    zmqnet_stop(node, GRACE_MS);
    zn_node_finish(node);
    for (int i = 0; i < groups->n; i++)
        join_threads(groups->all[i]);
    zn_wal_ring_close(&groups->wal_ring);
    zmqnet_close(&node);
    for (int i = 0; i < groups->n; i++)
        free_group(groups->all[i]);
    free(groups);
}

/* In a child of fork(), only descriptors are closed. The memory stays: another thread of the parent
 * may have been changing it. */
static void close_inherited(struct zmqnet_raft *group)
{
    struct zn_groups *groups = group->groups;
    zmqnet_node *node = group->node;
    zn_wal_forget(&group->wal);
    zn_datadir_forget(&group->dir);
    if (atomic_fetch_sub(&groups->open_n, 1) == 1) {
        zn_wal_ring_close(&groups->wal_ring);
        zmqnet_close(&node);
    }
}

void zn_group_close(struct zmqnet_raft *group)
{
    assert(group->groups);
    if (zn_node_is_inherited(group->node)) {
        close_inherited(group);
        return;
    }
    zn_shutdown_transfer_leadership(group);
    zn_shutdown_stop(group);
    /* After the decrement, another thread may free this group. */
    struct zn_groups *groups = group->groups;
    zmqnet_node *node = group->node;
    if (atomic_fetch_sub(&groups->open_n, 1) == 1)
        close_node(groups, node);
}
