/* SPDX-License-Identifier: MIT */
#include "group/internal.h"

#include <assert.h>

#include "group/driver.h"
#include "log/logs.h"
#include "group/lifecycle.h"
#include "log/shards.h"

/* ---- open ---- */

static int open_files(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    int rc = zn_group_open_files(group, diag);
    if (rc == 0)
        rc = zn_shards_init(group, diag);
    if (rc == 0 && !group->shards)
        rc = zn_group_open_state(group, diag);
    return rc != 0 ? rc : zn_startup_rename(group, diag);
}

int zn_group_open(struct zmqnet_raft **out, zmqnet_node *node,
                  const struct zmqnet_raft_options *options, struct zmqnet_diag *diag)
{
    struct zmqnet_raft_options own = *options;
    if (own.create_shard)
        own.restore = NULL; /* the shards are restored, not their parent */
    struct zmqnet_raft *group;
    int rc = zn_group_new(&group, node, &own, NULL, diag);
    if (rc != 0)
        return rc;
    rc = open_files(group, diag);
    if (rc != 0) {
        zn_group_discard(group);
        return rc;
    }
    zn_group_init_from_files(group);
    *out = group;
    return 0;
}

/* ---- close ---- */

void zn_group_discard(struct zmqnet_raft *group)
{
    assert(!group->groups);
    zn_groups_release(group);
    zn_group_free(group);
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
        zn_group_free(group);
}
