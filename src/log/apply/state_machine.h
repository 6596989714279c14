/* SPDX-License-Identifier: MIT */
/*
 * The replicated state, which consists of the client sessions and the program's state. The
 * program's state is either behind the program's `apply` and `load`, or it is the record store of a
 * transactional log.
 *
 * Only a run of the applier may use the state machine. The one exception is the log store, which
 * uses it to open a snapshot while no run does.
 */
#ifndef ZN_LOG_APPLY_STATE_MACHINE_H
#define ZN_LOG_APPLY_STATE_MACHINE_H

#include <stdatomic.h>

#include "base/buffer.h"
#include "disk/files/bootstrap_record.h"
#include "disk/files/fault.h"
#include "disk/files/snapshot_file.h"
#include "log/actor/actor.h"
#include "raft/raft.h"
#include "raft/sessions.h"
#include "records/records.h"

/* Why a release without the service core has stopped applying entries. */
#define ZN_OUTDATED_TEXT                                                                           \
    "the data has been migrated to a later version, but this release has no migrations"

/* A leaderless backup ends with the entries that were not applied yet. Its state is complete only
 * once those entries are applied. The struct is all zero if no such backup is being loaded. */
struct zn_log_tail {
    struct zn_bytes records;               /* a WAL record for each entry */
    size_t applied_bytes;                  /* how much of `records` is applied */
    struct zn_raft_snapshot snapshot;      /* the backup that contains the records */
    struct zn_raft_command *configuration; /* the configuration in that backup */
};

struct zn_state_machine {
    struct zn_actor *actor;
    const struct zmqnet_raft_options *options; /* the same as actor->options */
    struct zn_program program;                 /* the program that this replica runs; constant */
    /* The owner sets these before anything is applied or loaded. */
    uint64_t storage_id;
    uint64_t group_id; /* the program sees it as `log_id` */
    struct zn_identity identity;
    uint64_t backup_index; /* the last entry of the backup with which the log began; or 0 */

    struct zn_sessions *sessions;
    struct zn_records records; /* the record store of a transactional log */
    bool is_executing;         /* the program is in `execute`, and the records have its writes */
    struct zn_raft_command *configuration; /* as of the last applied entry, for snapshots */
    atomic_ullong applied_index;           /* any thread may read it */
    uint64_t applied_term;
    /* The time of the log, which is the highest time of any applied entry. The loop may read it,
     * too. */
    atomic_ullong time_us;
    /* The checksum of the last entry (raft/checksums.h), or 0 if the entry was not passed to the
     * program. */
    uint64_t checksum;
    /* The last entry that a state on disk contained when it was opened or loaded. */
    _Atomic uint64_t on_disk_index;
    /* The program version of the saved state, from the label of the last snapshot that was
     * opened. */
    struct zn_version_at saved;
    /* The state on disk belongs to another log. This stays set until the state is replaced. */
    bool is_foreign;
    uint32_t version;              /* the program version in effect at the last applied entry */
    atomic_uint published_version; /* a copy of `version` that any thread may read */
    char refusal[256];             /* why the last result was ZMQNET_EAPPLY */
    bool is_outdated;              /* the refusal is ZN_OUTDATED_TEXT */
    /* The program's `load` was called for the last snapshot. `load` is skipped if the state on disk
     * is already up to date. */
    bool was_replaced;
    struct zn_program other_program; /* the log's program, if it is not ours; else all zero */
    bool has_open_snapshot;
    struct zn_snapshot_reader reader; /* the open snapshot, positioned at the program's state */
    /* The results stored in the last snapshot, without checksums unless this replica took it. They
     * point into `results_section`. */
    struct zn_snapshot_results results;
    struct zn_bytes results_section;
    struct zn_log_tail tail;
};

/* Initializes a state machine, which must be zeroed. The client sessions keep at most `answers_max`
 * results, whose replies total at most `answer_bytes_max`. Only a transactional log uses the quota.
 * Returns 0 or ZMQNET_ENOMEM. The state machine may be closed in either case. */
int zn_state_machine_open(struct zn_state_machine *machine, struct zn_actor *actor,
                          uint32_t answers_max, uint64_t answer_bytes_max,
                          struct zn_records_quota *quota);
void zn_state_machine_close(struct zn_state_machine *machine);

/* Returns the index of the last applied entry. Any thread may call it. */
static inline uint64_t zn_state_machine_applied_index(const struct zn_state_machine *machine)
{
    return atomic_load(&machine->applied_index);
}

/* Applies the next entry, unless it is a retry (Raft dissertation, 6.3). For a client's command,
 * sets the result, whose reply is valid until the next call. Returns 0, or:
 *   ZMQNET_EAPPLY   the program cannot apply it, and all is as before
 *   ZMQNET_ECONFIG  the state is foreign
 *   ZMQNET_ENOMEM   the replica has to stop */
int zn_state_machine_apply(struct zn_state_machine *machine, uint64_t index,
                           const struct zn_raft_entry *entry, zmqnet_result *result);

/* Sets the result of a command that has already been applied, or whose session has expired. Returns
 * false if the command is new. */
bool zn_state_machine_find_result(const struct zn_state_machine *machine,
                                  const struct zn_raft_command *command, zmqnet_result *result);

/* Returns whether a command is neither a retry nor too old, if it became the entry at `index`. */
bool zn_state_machine_is_new(const struct zn_state_machine *machine,
                             const struct zn_raft_command *command, uint64_t index);

/* Returns a transaction that reads the applied records. Returns NULL if the log is not
 * transactional, or if `execute` is running. */
static inline zmqnet_txn *zn_state_machine_txn(struct zn_state_machine *machine)
{
    return machine->program.is_transactional && !machine->is_executing ? &machine->records.view
                                                                       : NULL;
}

/* Reads the library's part of the snapshot that the log store has opened as machine->reader. This
 * is the `read` callback of zn_logstore_open_snapshot(), and runs no callback of the program.
 * Returns 0 on success. Returns ZMQNET_EAPPLY, and changes nothing, if the snapshot is from a later
 * version or another program. Otherwise returns the code of `fault`, and the state is undefined. */
int zn_state_machine_read_snapshot(void *machine, struct zn_fault *fault);

/* Replaces the program's state with the state in the opened snapshot. A state on disk that already
 * contains every entry of the snapshot is replaced only if `must_replace` is set. Blocks. Returns
 * 0, or ZMQNET_EAPPLY if the records need a later release, or else the code of `fault`. After an
 * error the state is undefined. */
int zn_state_machine_load(struct zn_state_machine *machine, const struct zn_raft_snapshot *snapshot,
                          bool must_replace, struct zn_fault *fault);

/* Returns whether the load has yet to be completed, by zn_state_machine_apply_tail(). */
static inline bool zn_state_machine_has_tail(const struct zn_state_machine *machine)
{
    return machine->tail.applied_bytes < machine->tail.records.n;
}

/* Applies one entry of the tail. Returns 0, or the code of `fault`: then the state is undefined. */
int zn_state_machine_apply_tail(struct zn_state_machine *machine, struct zn_fault *fault);

#define ZN_OTHER_PROGRAM_TEXT                                                                      \
    "the log belongs to the program %s, but this replica runs %s. Start the program that the log " \
    "belongs to"

#define ZN_FOREIGN_STATE_TEXT                                                                      \
    "the program's state on disk belongs to another log. Put the correct state back. "             \
    "Alternatively, if other members have the state, move both the state and the data directory "  \
    "aside, and restart the replica"

#endif
