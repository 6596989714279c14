/* SPDX-License-Identifier: MIT */
/* The steps in which any group is made and freed, in their order. */
#ifndef ZN_GROUP_LIFECYCLE_H
#define ZN_GROUP_LIFECYCLE_H

#include "zmqnet_raft.h"

/* Allocates a group, without touching the disk. The options are valid, and are copied. `parent` is
 * NULL except for a shard. Like the next two functions, it returns 0 or the code of `diag`. */
int zn_group_new(struct zmqnet_raft **group, zmqnet_node *node,
                 const struct zmqnet_raft_options *options, struct zmqnet_raft *parent,
                 struct zmqnet_diag *diag);
/* Opens the data directory. Blocks. */
int zn_group_open_files(struct zmqnet_raft *group, struct zmqnet_diag *diag);
/* Checks that the program's state on disk, if any, belongs to the data directory. Blocks. */
int zn_group_open_state(struct zmqnet_raft *group, struct zmqnet_diag *diag);
/* Initializes the modules that depend on the metadata, once the files are open or the store has
 * created the subdirectory of a new shard. */
void zn_group_init_from_files(struct zmqnet_raft *group);

/* When the loop has let go of the group, or has ended: joins its threads, and closes its files. */
void zn_group_release(struct zmqnet_raft *group);
void zn_group_free(struct zmqnet_raft *group);

#endif
