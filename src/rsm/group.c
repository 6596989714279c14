/* SPDX-License-Identifier: MIT */
#include "rsm/group.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "os/entropy.h"
#include "rsm/driver.h"
#include "rsm/groups.h"

/* ---- open ---- */

static int refuse(const struct zmqnet_raft *group, struct zmqnet_diag *diag, int code,
                  const char *why)
{
    return zn_error_set(diag, code, "%.200s: %s", group->options.data_dir, why);
}

static bool copy_options(struct zmqnet_raft *group, const struct zmqnet_raft_options *options)
{
    const char *name = options->name ? options->name : "";
    const char *program = options->program ? options->program : "";
    if (asprintf(&group->option_strings, "%s%c%s%c%s", options->data_dir, 0, name, 0, program) < 0)
        return false;
    struct zmqnet_raft_options *own = &group->options;
    *own = *options;
    own->data_dir = group->option_strings;
    own->name = own->data_dir + strlen(own->data_dir) + 1;
    own->program = own->name + strlen(own->name) + 1;
    if (own->version == 0)
        own->version = 1;
    if (own->announced_version == 0)
        own->announced_version = own->version;
    group->roster.log_name = own->name;
    group->name_hash = zn_groups_name_hash(name);
    return true;
}

/* In a worker's thread. */
static void on_job_ended(void *group) { zn_schedule_signal(group); }

static bool open_store(struct zmqnet_raft *group)
{
    const struct zn_store_options options = {
        .path = group->options.data_dir,
        .log = group->options.name,
        .wake = on_job_ended,
        .arg = group,
    };
    group->store = zn_store_open(&options);
    return group->store != NULL;
}

/* Cannot fail. From here on, the group can be freed. */
static void init(struct zmqnet_raft *group, zmqnet_node *node)
{
    group->state = ZN_GROUP_STARTING;
    group->leader = ZN_NO_SLOT;
    group->node = node;
    group->owners_n = 2;
    pthread_mutex_init(&group->shared.lock, NULL);
    pthread_mutex_init(&group->release_lock, NULL);
    zn_status_init(group);
    zn_worker_open(&group->applier.worker, zn_node_signal_mask(node), on_job_ended, group);
    zn_worker_open(&group->snapshot_take.worker, zn_node_signal_mask(node), on_job_ended, group);
}

/* Beside a new data directory, nothing says which log a state belongs to, or whether it was marked
 * as diverged. Nor can the others replace it: they may have no snapshot, only entries. */
static int open_state_on_disk(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    const struct zmqnet_raft_options *options = &group->options;
    const struct zn_origin *origin = &group->recover.origin;
    struct zn_state_machine *machine = &group->state_machine;
    struct zmqnet_position position = {0};
    if (options->sync && options->sync(&position, options->arg) != 0)
        return refuse(group, diag, ZMQNET_ECONFIG, "the program cannot use its state");
    if (position.index == 0)
        return 0;
    if (origin->log_id == 0 && origin->backup_id != 0)
        return refuse(group, diag, ZMQNET_ECONFIG,
                      "the program has a state already: move it aside, so that the backup can take "
                      "its place");
    if (origin->log_id == 0)
        return refuse(group, diag, ZMQNET_ECONFIG,
                      "the data directory is new, but the program's state on disk is not: start "
                      "with the directory that belongs to it; or move the state aside, and the "
                      "other members send theirs");
    machine->is_foreign = position.log_id != origin->log_id;
    machine->on_disk_index = machine->is_foreign ? 0 : position.index;
    if (machine->is_foreign && zn_store_metadata(group->store)->snapshot_index == 0)
        return refuse(group, diag, ZMQNET_ECONFIG, ZN_FOREIGN_STATE_TEXT);
    return 0;
}

static int open_modules(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    const struct zn_groups *groups = zn_groups_of(group->node);
    zn_membership_file_changed(group);
    if (zn_group_is_stopped(group))
        return refuse(group, diag, ZMQNET_ENOMEM, zmqnet_error_text(ZMQNET_ENOMEM));
    int rc = zn_recover_open(group, groups ? &groups->stores : NULL, diag);
    zn_driver_complete(group);
    if (rc == 0)
        rc = zn_membership_check_program(group, diag);
    if (rc == 0)
        rc = open_state_on_disk(group, diag);
    if (rc == 0)
        rc = zn_recover_rename(group, diag);
    if (rc != 0)
        return rc;
    zn_discovery_init(group);
    zn_checksums_init(group);
    rc = zn_proposals_open(&group->proposals);
    if (rc == 0)
        rc = zn_fair_queue_open(&group->reads.open, zn_rand_incarnation());
    if (rc == 0)
        rc = zn_admission_open(&group->intake.queue, zn_rand_incarnation());
    if (rc == 0)
        rc = zn_state_machine_open(&group->state_machine, &group->options,
                                   group->bootstrap.own.storage_id);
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
    if (!open_store(group)) {
        free(group->option_strings);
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

void zn_group_discard(struct zmqnet_raft *group)
{
    assert(!group->groups);
    zn_groups_release(group);
    zn_groups_free_group(group);
}

/* Returns false if the loop still needs the group, for calls that it has yet to see. */
static bool detach(struct zmqnet_raft *group)
{
    zmqnet_node *node = group->node;
    zn_shutdown_transfer_leadership(group);
    zn_shutdown_stop(group);
    if (group->is_detached)
        return true;
    if (zn_node_runs(node)) { /* and has been told to stop */
        (void)zmqnet_stop(node, 0);
        zn_node_finish(node);
        return true;
    }
    zn_group_stop(group);
    if (atomic_load(&group->shared.calls_n) > 0) {
        /* Their completions need no files, and no other callback may follow. */
        group->options.on_event = NULL;
        zn_store_finish(group->store);
        return false;
    }
    zn_driver_end(group);
    group->is_detached = true;
    return true;
}

void zn_group_close(struct zmqnet_raft *group)
{
    assert(group->groups);
    if (!group->has_no_threads && zn_node_is_inherited(group->node))
        return; /* as in zmqnet_close() */
    if (!group->has_no_threads && detach(group))
        zn_groups_release(group);
    if (atomic_fetch_sub(&group->owners_n, 1) == 1)
        zn_groups_free_group(group);
}
