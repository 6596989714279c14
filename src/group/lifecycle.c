/* SPDX-License-Identifier: MIT */
#include "group/lifecycle.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "os/entropy.h"
#include "group/driver.h"
#include "group/internal.h"
#include "log/logs.h"

/* ---- the beginning ---- */

static int refuse(const struct zmqnet_raft *group, struct zmqnet_diag *diag, int code,
                  const char *why)
{
    const char *shard = group->shard.parent ? group->options.name : "";
    return zn_error_set(diag, code, "%.200s: %s%s%s", group->options.data_dir, shard,
                        *shard ? ": " : "", why);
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
    group->name_hash = zn_group_name_hash(name);
    return true;
}

/* In a worker's thread. */
static void on_job_ended(void *group) { zn_schedule_signal(group); }

static bool open_store(struct zmqnet_raft *group, struct zmqnet_raft *parent)
{
    const struct zn_store_options options = {
        .path = group->options.data_dir,
        .log = group->options.name,
        .wake = on_job_ended,
        .arg = group,
        .pool = parent ? &parent->groups->file_pool : NULL,
    };
    group->store = zn_store_open(&options);
    return group->store != NULL;
}

/* Cannot fail. From here on, the group can be freed. */
static void init(struct zmqnet_raft *group, zmqnet_node *node, struct zmqnet_raft *parent)
{
    group->state = ZN_GROUP_STARTING;
    group->leader = ZN_NO_SLOT;
    group->node = node;
    group->owners_n = 2;
    pthread_mutex_init(&group->shared.lock, NULL);
    pthread_mutex_init(&group->release_lock, NULL);
    zn_status_init(group);
    if (!parent) {
        zn_worker_open(&group->applier.worker, zn_node_signal_mask(node), on_job_ended, group);
        zn_worker_open(&group->snapshot_take.worker, zn_node_signal_mask(node), on_job_ended,
                       group);
        return;
    }
    struct zn_pool *pool = &parent->groups->callback_pool;
    zn_worker_open_in(&group->applier.worker, pool, on_job_ended, group);
    zn_worker_open_in(&group->snapshot_take.worker, pool, on_job_ended, group);
    group->shard.parent = parent;
    group->now_us = parent->now_us;
    group->shared.is_closed = true; /* until it runs */
    group->roster.is_of_shard = true;
    group->divergence.chain.length_max = ZN_SHARD_CHECKSUMS_KEPT;
}

static int open_tables(struct zmqnet_raft *group)
{
    zn_membership_driver_file_changed(group);
    int rc = zn_group_is_stopped(group) ? ZMQNET_ENOMEM : zn_proposals_open(&group->proposals);
    if (rc == 0)
        rc = zn_fair_queue_open(&group->reads.open, zn_rand_incarnation());
    if (rc == 0)
        rc = zn_admission_open(&group->admission_driver.queue, zn_rand_incarnation());
    if (rc == 0)
        rc = zn_state_machine_open(&group->state_machine, &group->options,
                                   group->shard.parent != NULL);
    return rc;
}

int zn_group_new(struct zmqnet_raft **out, zmqnet_node *node,
                 const struct zmqnet_raft_options *options, struct zmqnet_raft *parent,
                 struct zmqnet_diag *diag)
{
    struct zmqnet_raft *group = calloc(1, sizeof *group);
    if (!group || !copy_options(group, options)) {
        free(group);
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    }
    if (!open_store(group, parent)) {
        free(group->option_strings);
        free(group);
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    }
    init(group, node, parent);
    if (open_tables(group) != 0) {
        zn_group_release(group);
        zn_group_free(group);
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    }
    *out = group;
    return 0;
}

/* A state on disk is refused if the data directory is new: nothing says which log it belongs to, or
 * whether it was marked as diverged. Nor can the others replace it: they may have no snapshot, only
 * entries. */
int zn_group_open_state(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    const struct zmqnet_raft_options *options = &group->options;
    const struct zn_log_origin *origin = &group->startup.origin;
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

int zn_group_open_files(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    const struct zn_module *module = *zn_node_module(group->node);
    const struct zn_groups *groups = module ? module->arg : NULL;
    int rc = zn_startup_open(group, groups ? &groups->stores : NULL, diag);
    (void)zn_driver_complete(group);
    return rc != 0 ? rc : zn_membership_driver_check_program(group, diag);
}

void zn_group_init_from_files(struct zmqnet_raft *group)
{
    zn_bootstrap_driver_init(group);
    zn_divergence_driver_init(group);
    group->state_machine.storage_id = group->bootstrap.own.storage_id;
}

/* ---- the end ---- */

void zn_group_release(struct zmqnet_raft *group)
{
    if (group->has_no_threads)
        return;
    zn_applier_close(group);
    zn_snapshot_take_close(group);
    zn_store_drain(group->store);
    (void)zn_driver_complete(group);
    zn_state_machine_close(&group->state_machine);
    zn_store_finish(group->store);
    zn_startup_close(&group->startup);
    group->has_no_threads = true;
}

void zn_group_free(struct zmqnet_raft *group)
{
    assert(group->has_no_threads);
    free(group->applier.queue);
    zn_diff_close(&group->diff);
    zn_watches_close(group);
    zn_divergence_close(&group->divergence);
    zn_proposals_close(&group->proposals);
    zn_fair_queue_close(&group->reads.open);
    zn_admission_close(&group->admission_driver.queue);
    zn_catchup_release(group);
    zn_replayer_release(&group->replayer);
    zn_raft_close(&group->raft);
    zn_store_close(&group->store);
    zn_status_close(group);
    zn_logging_close(&group->logging);
    zn_membership_driver_close(group);
    pthread_mutex_destroy(&group->shared.lock);
    pthread_mutex_destroy(&group->release_lock);
    free(group->shards);
    free(group->option_strings);
    free(group);
}
