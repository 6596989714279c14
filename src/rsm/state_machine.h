/* SPDX-License-Identifier: MIT */
/*
 * The replicated state: the program's, behind `apply` and `load`, and the library's own part of it.
 * Only a run of the applier may use it.
 */
#ifndef ZN_RSM_STATE_MACHINE_H
#define ZN_RSM_STATE_MACHINE_H

#include "raft/raft.h"
#include "rsm/sessions.h"
#include "storage/fault.h"
#include "zmqnet_raft.h"

struct zn_state_machine {
    struct zn_sessions *sessions;
    struct zn_raft_command *configuration; /* as of the last applied entry, for snapshots */
    uint64_t applied_term;                 /* zn_shared has the index */
    uint64_t checksum; /* the running sum since the process began (cluster/divergence.h) */
    /* A state on disk had the entries up to here when it was opened or loaded. */
    uint64_t on_disk_index;
    bool was_replaced; /* by the last snapshot; not so a state on disk that had all of it */
};

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_state_machine_open(struct zn_state_machine *machine);
void zn_state_machine_close(struct zn_state_machine *machine);

/* Applies the next entry, unless it is a retry (Raft dissertation, 6.3). For a client's command,
 * sets the result, whose reply is valid until the next call. Returns 0, or ZMQNET_ENOMEM: then the
 * replica has to stop. */
int zn_state_machine_apply(struct zmqnet_raft *group, uint64_t index,
                           const struct zn_raft_entry *entry, struct zmqnet_applied *applied);

/* Replaces the state by a snapshot of the data directory. Blocks. After an error the state is
 * undefined. */
int zn_state_machine_load(struct zmqnet_raft *group, const struct zn_raft_snapshot *snapshot,
                          struct zn_fault *fault);

/* A result of `apply` or `answer`. Codes above ZMQNET_RAFT_CODE_MAX are the library's. */
static inline int zn_application_code(int code)
{
    return code >= 0 && code <= ZMQNET_RAFT_CODE_MAX ? code : 1;
}

#endif
