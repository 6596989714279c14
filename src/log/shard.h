/* SPDX-License-Identifier: MIT */
/*
 * One shard at this replica: a group that comes and goes while the loop runs.
 *
 *     CREATING --> BEGINNING --> HELD --> MAKING --> RUNNING --> STOPPING --> DROPPING --> DELETING
 *        |                        ^                     ^                         |           |
 *        +--- one that joins -----+     from the disk --+          it is closed --+--> freed -+
 *
 * Raft is driven only in RUNNING and STOPPING. Any earlier phase may go on to STOPPING once its job
 * has ended. The program drops the state before the files are deleted, so that a crash leaves no
 * state without its files.
 */
#ifndef ZN_LOG_SHARD_H
#define ZN_LOG_SHARD_H

#include "os/worker.h"
#include "raft/entry.h"
#include "zmqnet_raft.h"

enum zn_shard_phase {
    ZN_SHARD_CREATING,  /* its subdirectory */
    ZN_SHARD_BEGINNING, /* its log, with the first configuration of a founding */
    ZN_SHARD_HELD,      /* until its log is known to be founded */
    ZN_SHARD_MAKING,    /* the program's state */
    ZN_SHARD_RUNNING,
    ZN_SHARD_STOPPING,
    ZN_SHARD_DROPPING, /* the program's state */
    ZN_SHARD_DELETING, /* its files */
};

struct zn_shard {
    struct zmqnet_raft *parent; /* constant; NULL: the group is no shard */
    struct zmqnet_shard shown;
    enum zn_shard_phase phase;
    bool is_busy;      /* the job of the current phase is running */
    int rc;            /* the result of the last job */
    uint64_t retry_us; /* when a failed job is retried; 0: none has started in this phase */
    bool is_ending;    /* it is closed, or has left */
    bool had_data;     /* at the start, as of zn_store_has_data() */

    /* Set only for a shard that is prepared for a founding (cluster/founding.h). */
    uint64_t log_id, member_id;
    struct zn_raft_command *first_configuration;

    /* While is_busy, these belong to the applier's thread. */
    struct zn_job job;
    bool has_state;
    void *state;
};

/* At the start: opens a shard that the data directory has, or that is restored from `backup`, which
 * may be NULL. Blocks. Returns 0, or the code of `diag`. */
int zn_shard_open(struct zmqnet_raft *parent, uint32_t number, const char *backup,
                  struct zmqnet_diag *diag);
/* In the loop: creates a shard that is to join an existing log. Does nothing if memory is short. */
void zn_shard_join(struct zmqnet_raft *parent, uint32_t number);
/* Like zn_shard_join(), but prepares the shard for the founding that the parent pledges to. */
void zn_shard_prepare(struct zmqnet_raft *parent, uint32_t number);

/* Begins a clean stop. A later turn frees the shard. */
void zn_shard_close(struct zmqnet_raft *shard);
/* Stops the shard at once. Later turns delete its files, and free it. */
void zn_shard_delete(struct zmqnet_raft *shard);

/* In place of zn_driver_turn(). It may free the shard. */
void zn_shard_turn(struct zmqnet_raft *shard);
/* Closes and frees the shard when the loop has ended, or has never run. Blocks. */
void zn_shard_release(struct zmqnet_raft *shard);

#endif
