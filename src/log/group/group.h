/* SPDX-License-Identifier: MIT */
/*
 * One replica of one Raft group, run in the node's loop. It consists of a Raft instance, a log
 * store, an applier and the calls in flight. src/raft and src/log/protocols make the decisions, and
 * src/disk/driver does the disk I/O. A group connects them with each other and with the network.
 *
 * A group does not know the log that owns it, or how many other groups that log has. Whatever it
 * must do differently for some logs arrives in its options.
 *
 * The layers above may include only this header. log/group/internal.h lists the files of this
 * layer. Unless a function's comment says otherwise, it runs in the loop and never blocks.
 */
#ifndef ZN_LOG_GROUP_GROUP_H
#define ZN_LOG_GROUP_GROUP_H

#include "base/limits.h"
#include "log/actor/board.h"
#include "log/actor/events.h"
#include "log/actor/runner.h"
#include "log/calls/calls.h"
#include "mesh/peers/bitmap.h"
#include "raft/raft.h"

struct zn_bootstrap;
struct zn_group;

/*
 * A group only moves down this list, and may skip phases. Any phase before STOPPING may go on to
 * STOPPING once its job has ended.
 *
 *     CREATING -> BEGINNING -> HELD -> MAKING -> OPEN
 *              -> STOPPING -> DELETING -> DROPPING -> CLEARING -> ENDED
 *
 * A group that is opened from the disk begins in HELD.
 *
 * The group gets messages only in OPEN and STOPPING, and admits new calls only in OPEN. The files
 * are deleted before the program drops the state, because files without their state could not run.
 * After a crash in between, the files' tombstone makes the next startup drop the state.
 */
enum zn_group_phase {
    ZN_GROUP_CREATING, /* creating the group's subdirectory */
    /* Starting the log with a first configuration that the owner has provided. */
    ZN_GROUP_BEGINNING,
    ZN_GROUP_HELD,   /* waiting for zn_group_let_run() */
    ZN_GROUP_MAKING, /* making the program's state */
    /* Running; this includes a group that has no Raft instance yet, or has failed. */
    ZN_GROUP_OPEN,
    ZN_GROUP_STOPPING, /* waiting until the clean stop, all calls and all jobs have ended */
    ZN_GROUP_DELETING, /* deleting the group's files, after zn_group_delete() */
    ZN_GROUP_DROPPING, /* dropping the program's state */
    ZN_GROUP_CLEARING, /* removing the tombstone of the group's files */
    ZN_GROUP_ENDED,
};

/* ---- options ---- */

/* The callbacks that a group's owner provides. Each receives options.handle. Only `report` is
 * required. */
struct zn_group_owner {
    /* Receives the group's events. A fatal one stops the group afterwards. */
    void (*report)(zmqnet_raft *handle, const struct zn_raft_event *event);
    /* Returns whether the group may bootstrap now. If this is NULL, the group always may. */
    bool (*may_bootstrap)(zmqnet_raft *handle);
    /* Returns the identity that the group must carry, with the highest known generation. If this is
     * NULL, the group is the whole log, and applies log/protocols/identity.h by itself. */
    struct zn_identity (*identity)(zmqnet_raft *handle);
    /* Returns whether the whole log is in conflict with an unrelated log. This callback is set
     * whenever `identity` is set. */
    bool (*is_in_conflict)(zmqnet_raft *handle);
    /* Whether the named replica is known to hold the group. If the function is set, Discover goes
     * only to such replicas and to those that the group's roster gives a role. */
    bool (*is_holder)(zmqnet_raft *handle, const char *replica);
    /* These make and free the `arg` of the program's callbacks. They run in the same way as the
     * program's callbacks, or in the thread that opens or releases the group. `make_state` returns
     * true on success. If they are NULL, the program's options already contain the `arg`. */
    bool (*make_state)(zmqnet_raft *handle, void **state);
    void (*drop_state)(zmqnet_raft *handle, void *state);
};

struct zn_forker;
struct zn_records_quota;

struct zn_group_limits {
    uint32_t answers_max; /* the maximum number of results that the client sessions keep */
    uint64_t answer_bytes_max;
    uint32_t held_queries_max;
    struct zn_records_quota *records_quota; /* the record store's quota; groups may share it */
    /* For the next three fields, 0 selects the default of the module that uses the field. */
    /* How many recent entries' checksums are kept for comparisons (log/protocols/chain.h). */
    uint32_t checksums_kept;
    /* How many entries, and how many bytes of entries, a startup keeps in memory (struct
     * zn_raft_limits). */
    uint32_t replay_entries, replay_bytes;
    /* `shared_wal_bytes` is the WAL size that all groups of the node may reach together before
     * snapshots become due. `wal_share_bytes_min` is this group's minimum share of that size. */
    uint64_t shared_wal_bytes, wal_share_bytes_min;
};

/* Behaviour that differs between kinds of logs. Each flag is false by default. */
struct zn_group_policy {
    /* The owner creates and deletes the group as its placement changes. So the state stays in use
     * until the group is deleted, whatever the peers file says. All members may be replaced at
     * once, because the new members never bootstrap a log of their own. */
    bool is_placed;
    /* The group leaves some reports to its owner, so that a thousand groups do not each make them:
     * notices about the data directory, reminders to removed replicas, bootstrap progress, and
     * routine log lines. */
    bool is_quiet;
    /* A restore replaces only this group, while the owner's other groups serve. So the restore
     * waits while a peer still has the old group, and the group reports the outcome itself. */
    bool restores_alone;
};

/*
 * Tracks the quiesced groups (quiescence.h), which share one Heartbeat message for each peer. The
 * groups add and remove themselves. Their owner exchanges the messages, records when it last heard
 * from each peer, and resumes the groups that Heartbeats no longer cover.
 */
struct zn_heartbeats {
    const struct zn_roster *roster; /* the owner's roster, whose slots index `peers` */
    struct zn_peer_heartbeats {
        /* `leading` covers the groups that this replica leads. `following` covers the groups in
         * which this replica follows the peer. */
        struct zn_cover {
            struct zn_bitmap groups; /* the quiesced groups, by their options.number */
            uint64_t since_us;       /* when `groups` last became non-empty */
            uint64_t heard_us;
            uint64_t unix_us; /* the peer's wall clock at `heard_us`; 0: unknown */
        } leading, following;
        /* How far the peer's wall clock was ahead of ours when a change of that clock last resumed
         * the groups. */
        int64_t clock_offset_us;
    } peers[ZN_REPLICAS_MAX];
};

/* All pointers must stay valid until the group is freed. */
struct zn_group_options {
    zmqnet_raft *handle;
    struct zn_group_owner owner;
    struct zn_group_limits limits;
    struct zn_group_policy policy;

    /* Optional resources that the owner shares among its groups. Each pointer may be NULL. */

    /* The threads for the program's callbacks and for file I/O. If a pool is NULL, the group has
     * its own threads. */
    struct zn_pool *callback_pool, *file_pool;
    const struct zn_runner_hook *runner;
    /* The queue of events that the group delivers to the program. */
    struct zn_events *events;
    /* If set, the group records its timings on this board instead of its own. */
    struct zn_board *timings;
    struct zn_heartbeats *heartbeats; /* if NULL, the group never quiesces */
    uint32_t number;                  /* the group's number in `heartbeats` */
};

/* ---- the beginning ---- */

/* Allocates a group, without touching the disk. `program` and `options` are copied, but their
 * strings are not. `program` must be valid, with all defaults filled in. Returns NULL if memory is
 * short. */
struct zn_group *zn_group_new(zmqnet_node *node, const struct zmqnet_raft_options *program,
                              const struct zn_group_options *options);

/* The next five functions open a group from the disk. Call them in this order, before the loop
 * runs. They block. After a failure, release the group and free it. */

/* Opens the group's files. `others` are the node's log stores, or NULL. Returns 0, or the code of
 * `diag`. */
int zn_group_open_files(struct zn_group *group, const struct zn_logstores *others,
                        struct zmqnet_diag *diag);
/* Calls owner.make_state, and returns whether that has succeeded. A group that has no data can
 * leave out this step and the next one, and makes its state in the phase MAKING. */
bool zn_group_make_state(struct zn_group *group);
/* Checks that the program's state on disk belongs to the group's files. Returns NULL if it does,
 * and otherwise the reason why not. */
const char *zn_group_check_state(struct zn_group *group);
/* This step is optional. If the directory belongs to a sole member with another name, it gives the
 * directory this replica's name. The leader then changes the configuration. This step must come
 * after every step that may refuse the startup. Returns 0, or the code of `diag`. */
int zn_group_rename(struct zn_group *group, struct zmqnet_diag *diag);
/* Moves the group to the phase ZN_GROUP_HELD. */
void zn_group_finish_opening(struct zn_group *group);

/* What the replicas have agreed on for a new group. */
struct zn_group_origin {
    struct zn_identity identity;
    uint64_t group_id, member_id;
    /* A reference to the group's initial Raft configuration, or NULL if this replica joins a group
     * that already exists. */
    struct zn_raft_command *first_configuration;
};

/* Creates a new group instead of opening one from the disk. The group's first turns create its
 * subdirectory, beside the subdirectory of `neighbour`. Takes over the reference in `origin`. */
void zn_group_create(struct zn_group *group, const struct zn_logstore *neighbour,
                     struct zn_group_origin origin);

/* Gives the group a slot in the schedule. From now on it belongs to the loop. */
void zn_group_attach(struct zn_group *group, struct zn_runtime *runtime,
                     struct zn_shared_calls *shared, struct zn_forker *forker);
/* Lets the group leave HELD. If it has no state to make, it is OPEN at once. Idempotent. */
void zn_group_let_run(struct zn_group *group);

/* ---- the parts that the layers above use: any thread ---- */

struct zn_actor *zn_group_actor(struct zn_group *group);
struct zn_calls *zn_group_calls(struct zn_group *group);
struct zn_board *zn_group_board(struct zn_group *group);

/* The last applied index, and the version of the program that is in effect at that index. */
struct zn_applied {
    uint64_t index;
    uint32_t version;
};

struct zn_applied zn_group_applied(const struct zn_group *group);
/* Implements zmqnet_raft_txn(). */
zmqnet_txn *zn_group_txn(struct zn_group *group);

/* ---- what happens in the node ---- */

/* Handles a message from another replica. `peer` is the sender's index in the node. */
void zn_group_receive(struct zn_group *group, int peer, uint64_t incarnation,
                      const struct zn_protocol_header *header, struct zn_reader body);
void zn_group_peer_changed(struct zn_group *group, const struct zmqnet_event *event);
/* Returns 0, or ZMQNET_ECONFIG if the group cannot follow this peers file. */
int zn_group_check_file(const struct zn_group *group, const zmqnet_peers *file,
                        struct zmqnet_diag *diag);
/* Updates the group's roster after the node has loaded a new peers file. If `is_new_file` is false,
 * the file is the same, and only the replicas' indexes in the node have changed. */
void zn_group_file_changed(struct zn_group *group, bool is_new_file);
/* Call after zn_group_file_changed(). Ends all work for callers whose key is revoked. */
void zn_group_drop_revoked(struct zn_group *group);

/* A routine turn only replicates and applies entries. It changes nothing in the status and in the
 * summary but indexes. */
enum zn_turn_kind { ZN_TURN_ROUTINE, ZN_TURN_FULL };

/* Does all that is due, and schedules the next turn unless the group has ENDED. */
enum zn_turn_kind zn_group_turn(struct zn_group *group);
/* Adds Raft's next WAL record, if there is one, to the batch of zn_logstores_write(). */
void zn_group_gather_record(struct zn_group *group);
/* Call after the loop has flushed its messages. Returns whether any of the group's messages are
 * still queued on a connection. */
bool zn_group_poll_backlogs(struct zn_group *group);
/* Frees the memory that the group needs only while it is busy, but keeps `kept_bytes` of cached
 * entries. Returns the bytes of the entries that it has freed. */
uint64_t zn_group_shrink(struct zn_group *group, uint64_t kept_bytes);

/* ---- the group's condition ---- */

enum zn_group_phase zn_group_phase_of(const struct zn_group *group);

struct zn_group_summary {
    struct zn_raft_status raft; /* all zero without a Raft instance */
    int leader;                 /* the leader's slot in the group's roster, or ZN_NO_SLOT */
    uint64_t group_id;          /* 0 until the group belongs to a log */
    bool is_joining_log;        /* the group's ids are being written to the disk */
    /* This copy of the log has given way to a newer copy, so it neither serves nor votes
     * (log/protocols/identity.h). */
    bool has_yielded;
    bool is_closing; /* zn_group_close() has been called */
    bool is_ending;  /* zn_group_close() or zn_group_delete() has been called */
};

struct zn_group_summary zn_group_summarize(const struct zn_group *group);
/* Estimates the disk space that another copy of the group would need. */
uint64_t zn_group_copy_bytes(const struct zn_group *group);
/* Returns the identity of the group's log, which is all zero until the group belongs to a log. */
struct zn_identity zn_group_identity(const struct zn_group *group);
/* For the owner, which sets the stance, and then calls zn_group_owner_changed(). */
struct zn_bootstrap *zn_group_bootstrap(struct zn_group *group);
/* Returns the last entry of the backup from which the group has started, or 0. */
uint64_t zn_group_restored_index(const struct zn_group *group);
/* Returns whether clients should use this replica. */
bool zn_group_is_serving(const struct zn_group *group);
/* Returns the number of voters in the group's configuration, whether they are listed or not. */
unsigned zn_group_count_voters(const struct zn_group *group);
/* Adds the members' roles and progress, and a pending change, to the status. */
void zn_group_describe_members(struct zn_group *group, struct zmqnet_raft_status *status,
                               const struct zmqnet_peer_status *peers, size_t peers_n);

/* ---- requests ---- */

/* Both resume the group if it is quiesced. zn_group_touch() is used when a call arrives, and also
 * keeps the group from quiescing again for ZN_QUIESCE_US. */
void zn_group_resume(struct zn_group *group);
void zn_group_touch(struct zn_group *group);
/* Tells the group that the owner's `identity` or `is_in_conflict` has a new result. The group acts
 * on it in its next turn, which this function schedules. */
void zn_group_owner_changed(struct zn_group *group);
/* While a group is suspended, it is not ready, and its calls fail with ZMQNET_ECLUSTER. */
void zn_group_suspend(struct zn_group *group, bool is_suspended);
/* Returns whether the program has ever stored anything that the state may still contain. Call it
 * in a callback of the group. */
bool zn_group_has_data(struct zn_group *group);
/* Implements zmqnet_raft_snapshot(). Any thread may call it. */
void zn_group_request_snapshot(struct zn_group *group);
/* Starts to transfer leadership to another member (Raft dissertation, 3.10). Returns whether a
 * transfer has begun. */
bool zn_group_transfer_leadership(struct zn_group *group);
/* Implements zn_log_extend(). */
void zn_group_extend(struct zn_group *group, const struct zn_extension *extension);
/* Accepts this unlisted replica, and no other, as the leader, until this replica is a member in a
 * committed configuration. */
void zn_group_accept_leader(struct zn_group *group, const char *name);
/* Serves ZN_LOG_BACKUP_CHUNK, ZN_LOG_POSITION, ZN_LOG_ACCEPT or ZN_LOG_ENTRY. Returns what the
 * handler of the message must return. */
int zn_group_serve_operator(struct zn_group *group, uint64_t token,
                            const struct zn_log_request *request, struct zn_charge charge);

/* ---- the end ---- */

/* Announces a clean stop. From now on, the group transfers leadership whenever it leads and another
 * member can take over. It still serves calls. */
void zn_group_prepare_stop(struct zn_group *group);
/* Begins a clean stop of the group because its node is stopping, unless one has already begun.
 * Returns whether the clean stop is complete. */
bool zn_group_stop_cleanly(struct zn_group *group);
/* Begins a clean stop, after which the group goes on to ENDED. A group that is being deleted no
 * longer waits for a disk that fails. */
void zn_group_close(struct zn_group *group);
/* Stops the group at once. It then deletes its files on its way to ENDED. */
void zn_group_delete(struct zn_group *group);
/* Returns whether the group's files are gone for good. The owner's `drop_state` may call this. */
bool zn_group_has_deleted_files(const struct zn_group *group);
/* Returns whether the group has reached ZN_GROUP_ENDED and has deleted a log on the way. */
bool zn_group_has_deleted_log(const struct zn_group *group);
/* Makes the loop stop using the group's log store. This is for a group that has reached
 * ZN_GROUP_ENDED and that another thread will release. */
void zn_group_detach(struct zn_group *group);

/* Stops the group at once. Its calls fail with the applier's next run. */
void zn_group_stop(struct zn_group *group);
/* Stops a group whose loop has never run, and closes its files. Blocks. */
void zn_group_close_files(struct zn_group *group);
/* Stops the group and ends its calls, because no turn follows. */
void zn_group_end(struct zn_group *group);
/* Like zn_group_end(), but starts no thread. This is for a node that has never run, because its
 * program may still fork to become a daemon. Blocks. Does nothing if the calls have already
 * ended. */
void zn_group_end_in_this_thread(struct zn_group *group);
/* Calls zn_applier_drain() for the group, after the loop has ended. Blocks. */
void zn_group_drain(struct zn_group *group);

/* Joins the group's threads, closes its files, and drops its state. Call it when the loop has
 * detached the group, or has ended. Blocks. */
void zn_group_release(struct zn_group *group);
void zn_group_free(struct zn_group *group);

#endif
