/* SPDX-License-Identifier: MIT */
/* Runs the bootstrap protocol of cluster/bootstrap.h: its messages, its disk write, its events. */
#ifndef ZN_GROUP_BOOTSTRAP_DRIVER_H
#define ZN_GROUP_BOOTSTRAP_DRIVER_H

#include "cluster/message.h"
#include "store/store.h"

struct zmqnet_raft;

enum zn_record_state { ZN_RECORD_DURABLE, ZN_RECORD_SAVING, ZN_RECORD_FAILED };

struct zn_bootstrap_driver {
    bool knows_of_log; /* of bootstrap.own, as last given to the store */
    struct zn_pledge pledge;
    /* Whether the two fields above are saved; at the parent of shards, its founding record. */
    enum zn_record_state record;
    uint64_t ask_programs_us;               /* when a leader next asks for announcements */
    bool has_failed;                        /* a write has failed, which was reported */
    uint64_t member_id;                     /* of this replica in the last turn; 0: it had none */
    bool runs_old_version[ZN_REPLICAS_MAX]; /* and the operator has been told */
};

/* After zn_startup_open(). */
void zn_bootstrap_driver_init(struct zmqnet_raft *group);

/* Begins the log of a prepared shard (cluster/founding.h), without the bootstrap protocol. */
void zn_bootstrap_driver_begin_with(struct zmqnet_raft *group, uint64_t log_id,
                                    struct zn_raft_command *first_configuration);

/* Sends Discover to one replica. */
void zn_bootstrap_driver_send(struct zmqnet_raft *group, int to);
void zn_bootstrap_driver_tick(struct zmqnet_raft *group);
/* For ZN_STORE_BOOTSTRAP_SAVED and ZN_STORE_LOG_BEGUN. */
void zn_bootstrap_driver_recorded(struct zmqnet_raft *group,
                                  const struct zn_store_completion *saved);
void zn_bootstrap_driver_persisted(struct zmqnet_raft *group,
                                   const struct zn_store_completion *begun);
/* Announces a change of this replica's member id to all replicas. Raft takes a new id when it finds
 * its data directory stale, and the leader has to learn of it. */
void zn_bootstrap_driver_check_member_id(struct zmqnet_raft *group);

/* Checks that a received message belongs to this log. If not, the caller drops it. */
bool zn_bootstrap_driver_is_same_log(struct zmqnet_raft *group, int from,
                                     const struct zn_cluster_header *header);
void zn_bootstrap_driver_receive(struct zmqnet_raft *group, int from,
                                 const struct zn_discover *request);
void zn_bootstrap_driver_receive_response(struct zmqnet_raft *group, int from, uint64_t log_id,
                                          const struct zn_discover_response *response);

/* Resets a roster slot that now belongs to another replica. */
static inline void zn_bootstrap_driver_forget(struct zn_bootstrap_driver *driver, int slot)
{
    driver->runs_old_version[slot] = false;
}

#endif
