/* SPDX-License-Identifier: MIT */
/*
 * A durable replicated log (Raft) on a mesh: all replicas apply the same entries in the same order,
 * also after restarts.
 *
 *     zmqnet_open(&node, peers, &options, ...);        a replica
 *     zmqnet_raft_open(&raft, node, &log, ...);        the log, with its data directory
 *     zmqnet_start(node);
 *     zmqnet_raft_append(raft, body, n, 2000, &applied);   at any replica
 *     zmqnet_raft_close(&raft);                        closes the node, too
 *
 * The members of a log are the first 7 replicas of the peers file, unless `"log"` or `"logs"`
 * there says otherwise. A log is bootstrapped when every replica whose role is not "none"
 * has started with an empty data directory. From then on it is available while a majority runs and
 * is connected. Replicas with the role "none", and witnesses, have no state. They forward appends
 * and queries to the members.
 *
 * A node may have several named logs (Raft groups), each with its own entries, leader and
 * callbacks. They share connections and disk syncs, so their data directories should be on the same
 * disk. There is no ordering between logs.
 *
 * Threads. The callbacks of a log run one at a time, in a thread of their own, and may block; with
 * `apply_in_loop` most of them run in the node's loop. Only `save` runs beside the others. Any
 * thread may call the functions. Functions that block must not be called from callbacks of the log
 * or of the node, and need a thread that drives the node (zmqnet_start()). The log has no thread
 * before the node runs, so a program may become a daemon in between. If the program forks while the
 * log runs, the child may only call zmqnet_raft_close().
 */
#ifndef ZMQNET_RAFT_H
#define ZMQNET_RAFT_H

#include <stdio.h>
#include <zmqnet.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct zmqnet_raft zmqnet_raft;

#define ZMQNET_ENTRY_MAX (1u << 20) /* bytes of an entry, and of a reply */

struct zmqnet_entry {
    uint64_t index;      /* increasing, with gaps */
    struct zmqnet_id id; /* of the append, which is applied once */
    const void *body;    /* NULL if body_bytes is 0 */
    size_t body_bytes;
};

struct zmqnet_raft_options {
    /* The data directory, exclusive to this log and replica; created if missing, but not its
     * parent. */
    const char *folder;
    /* Tells the logs of a mesh apart: the same at all replicas. At most 64 characters of
     * [A-Za-z0-9._-]. NULL is the same as "". */
    const char *name;
    /* Join an existing log: never bootstrap, even if all data directories are empty, or from
     * `restore`. */
    bool replace;
    /* A file from `zmqnet backup`. A new log bootstraps from it when all replicas have the same
     * backup and empty data directories; read by zmqnet_raft_open(). A regular file of this user or
     * of root, which nobody else can write. If the log has begun with this backup, the option only
     * warns, and an empty replica joins; any other log refuses it. NULL: none. */
    const char *restore;

    /* Apply an entry. At each start `load` gets the last snapshot, and then all later entries are
     * applied again: so change the state, and nothing else. Must be deterministic, with the same
     * result at every replica: no clock, no random numbers, nothing that can fail at one replica
     * alone.
     * reply, reply_bytes   may be set, to at most ZMQNET_ENTRY_MAX bytes that stay valid until the
     *                      next callback.
     * Returns 0, or a code of 1..ZMQNET_RAFT_CODE_MAX, which the caller gets. Any other value
     * counts as 1. */
    int (*apply)(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg);
    /* Write a snapshot of the whole state, for log compaction, lagging followers and backups.
     * Returns 0, or -1: the log tries again later. Runs in a child process, which has the memory as
     * it was after an entry, while `apply` goes on. As after every fork() there is no other thread:
     * take no lock that another thread may have held. malloc() and stdio of glibc work. Only
     * descriptors 0..2 are open, and `to` has none: fileno() fails. The program gets SIGCHLD when
     * the child exits. */
    int (*save)(FILE *to, void *arg);
    /* For programs that cannot take a snapshot in a child, for example because the state is behind
     * locks: hold the state as it is now, with a read transaction or a copy. Runs in order with
     * `apply`. Returns 0: `save` follows once, in a thread beside all callbacks but `load`, and
     * writes what is held. Or -1: the log tries again later. NULL: `save` runs in a child. */
    int (*save_begin)(void *arg);
    /* For programs whose state is on disk, for example in a database; beside save_begin. `apply`
     * writes entry->index there in one transaction with its changes, also if it refuses the entry.
     * This function makes the state durable, and sets *index to that number, 0 before the first
     * entry. After a restart only what the state lacks is applied, and `save_begin` and `save` run
     * only when another replica needs the state. `load` replaces it in one transaction, with the
     * number. Runs in zmqnet_raft_open(), and then in order with `apply`. Returns 0, or -1: the log
     * tries again later, or does not open. NULL: the state is in memory. */
    int (*sync)(uint64_t *index, void *arg);
    /* Replace the whole state by a snapshot. Returns 0, or -1: the log stops. A backup that was
     * taken while there was no leader also holds entries that were not applied yet: `apply` then
     * runs for each, in the thread of `load`. `from` gives verified bytes only. It can seek, and
     * has no descriptor: fileno() fails. After a short read, ferror() tells a failure from the end;
     * then the log stops in any case. */
    int (*load)(FILE *from, void *arg);
    /* An event for the operator, described by diag->text. By diag->code:
     * 0                a trouble with the disk has ended, or a file was repaired
     * ZMQNET_ESYSTEM   the log cannot read or write a file, and retries
     * ZMQNET_EREFUSED  messages that no correct replica sends
     * ZMQNET_ECONFIG   a data directory is new, corrupt, or belongs to another log
     * ZMQNET_ESTATE    a new log is bootstrapped
     * ZMQNET_EDIFFERS  the states of replicas have diverged
     * With `stopped`, the log has halted at this replica, which should exit. May be NULL. */
    void (*trouble)(const struct zmqnet_diag *diag, bool stopped, void *arg);
    void *arg;
    /* Run `apply`, `answer` and the callbacks of the calls below in the node's loop, which saves
     * two context switches for each entry. None of them may block then. `save_begin`, `sync` and
     * `load` always run in a thread of the log. */
    bool apply_in_loop;
    /* Leader leases (Raft dissertation, 6.4.1): the leader serves reads without a round of
     * messages, and a follower asks only the leader. After a leader crashes, writes wait a second
     * longer. Reads may be stale if one monotonic clock runs more than four times as fast as
     * another. With false, reads use ReadIndex (6.4) and depend on no clock. */
    bool leases;
    /* The channel of clients, and of replicas that keep no log; below ZMQNET_CHANNEL_REPLICAS. The
     * same at all replicas, and another one for each log. 0: none of them can append. */
    unsigned clients;
    /* Answer a client's query. Linearizable: the state includes everything acknowledged anywhere
     * before the query arrived. Reply and result as in apply; or ZMQNET_LATER: zmqnet_answer()
     * gives the answer. NULL: queries are refused. */
    int (*answer)(const struct zmqnet_message *question, const void **reply, size_t *reply_bytes,
                  void *arg);
    /* The replicas compare checksums of what `apply` replies, to detect divergence
     * (ZMQNET_EDIFFERS). A program that keeps a digest of its state, for example the sum of the
     * hashes of all records, can have that compared, too. Runs after each `apply`, and returns at
     * once. NULL: there is none. */
    uint64_t (*digest)(void *arg);
    /* Stop the log at this replica if its state diverges from that of a majority; also if a new
     * version of the program replies differently, and the others do not have it yet. It then stops
     * at each start, too. */
    bool stop_on_difference;
};

/* Refusals on the channel of clients, beside the codes of `apply`. zmqnet_raft_result() turns them
 * into a status. */
#define ZMQNET_RAFT_NO_LEADER ZMQNET_CODE_TRY_ANOTHER /* this attempt has appended nothing */
#define ZMQNET_RAFT_UNKNOWN ZMQNET_CODE_MAYBE_DONE    /* the entry may still be applied */
#define ZMQNET_RAFT_CODE_MAX 65532                    /* the largest code of `apply` */

/* As zmqnet_open(), for a replica with a log. A member that the peers file removes still counts
 * until that change is committed, and the change may need its vote. So if `peers` does not list
 * options.name, the node listens at the address that the log has for it.
 * data_dir   options.folder of a log that this replica keeps; it is only read. NULL: none.
 * Returns as zmqnet_open(); ZMQNET_ENOPEER if neither the file nor that log has the replica.
 * Any thread. Blocks while the data directory is read, if the file does not list the replica. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_open_node(zmqnet_node **node, const zmqnet_peers *peers,
                                                    const struct zmqnet_options *options,
                                                    const char *data_dir, struct zmqnet_diag *diag);

/* Open the log of a replica.
 * raft       set on success; free with zmqnet_raft_close().
 * node       a replica that has not started. zmqnet_raft_close() of its last log closes the node,
 *            too. The log uses the channel ZMQNET_CHANNEL_MAX. The limit options.message_max of the
 *            node must be at least 4 MiB.
 * options    copied.
 * diag       on failure: the problem and the remedy; may be NULL.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ECONFIG (the data directory belongs to another replica, is used
 * by another process, does not fit `restore`, or has corruption that no other replica can repair),
 * ZMQNET_ESYSTEM, ZMQNET_ENOMEM, ZMQNET_ESTATE (the node runs, or has this name of a log or this
 * channel already), ZMQNET_EFULL. After an error the node is unchanged. Other corruption is no
 * error: it is reported to `trouble`, and the others send what is missing. Nor is a file that the
 * disk cannot read, if there are other members: the log waits for it (docs/storage.md).
 * Blocks while the data directory is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_open(zmqnet_raft **raft, zmqnet_node *node,
                                               const struct zmqnet_raft_options *options,
                                               struct zmqnet_diag *diag);

/* The result of an append. */
struct zmqnet_applied {
    /* 0: on the disks of a majority, and applied at this replica, or at a member if this one keeps
     * no log. ENOQUORUM: there was no leader, and the entry will never be applied. EUNKNOWN: the
     * entry may be applied later. EREFUSED: the members have no such channel of clients.
     * EDIFFERS: the state of this replica has diverged, and the entry will never be applied.
     * ECLOSED. */
    int status;
    struct zmqnet_id id;
    uint64_t index;    /* status 0: of the entry. Otherwise private: a retry needs it unchanged */
    int code;          /* status 0: the result of apply */
    const void *reply; /* NULL if reply_bytes is 0 */
    size_t reply_bytes;
};

/* Append an entry, and wait until this replica has applied it.
 * body       body_bytes bytes, at most ZMQNET_ENTRY_MAX; copied; may be NULL if 0.
 * timeout_ms 1..ZMQNET_TIMEOUT_MAX_MS.
 * applied    set if the append began, unless there is no memory for the result; free with free().
 *            May be NULL.
 * Returns the status, or, with *applied left NULL, ZMQNET_EINVAL, ZMQNET_ETOOBIG, ZMQNET_EFULL
 * (24576 appends and reads are open), ZMQNET_ECLOSED, ZMQNET_EDEADLK (from a callback),
 * ZMQNET_ESTATE (no zmqnet_start()), ZMQNET_ENOMEM (the entry may have been applied all the same).
 * Blocks for at most timeout_ms, and the time of a callback. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_append(zmqnet_raft *raft, const void *body,
                                                 size_t body_bytes, uint32_t timeout_ms,
                                                 struct zmqnet_applied **applied);

/* The same without blocking. `done` runs, as a callback of the log, if and only if the function
 * returns 0; `applied` is valid during the callback. NULL: zmqnet_take() gives the result. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_raft_append_async(zmqnet_raft *raft, const void *body, size_t body_bytes,
                         uint32_t timeout_ms,
                         void (*done)(const struct zmqnet_applied *applied, void *arg), void *arg);

/* After ZMQNET_EUNKNOWN: retry the append under its original id, so that it is applied once.
 * unknown    the result of an append of this log since it was opened; `body` is the same.
 * Otherwise as zmqnet_raft_append_async(). The status is 0, or ZMQNET_EUNKNOWN again: the first
 * attempt may still be applied. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_raft_append_again(zmqnet_raft *raft, const struct zmqnet_applied *unknown, const void *body,
                         size_t body_bytes, uint32_t timeout_ms,
                         void (*done)(const struct zmqnet_applied *applied, void *arg), void *arg);

/* Append an entry from a client of the mesh, and wait until a replica has applied it.
 * client     a node with a thread of its own. One without a name asks options.via, or else any
 *            replica where the log works: after a refusal or a timeout another one. A replica asks
 *            itself. The log applies the entry once.
 * channel    options.clients of the replicas; 1 for `zmqnet serve --data`.
 * The other parameters, the result and the errors are those of zmqnet_raft_append().
 * ZMQNET_ENEVERSENT: no replica was reached. ZMQNET_EREFUSED: the replicas keep no log, or have
 * another channel. Also the errors of zmqnet_request(). */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_submit(zmqnet_node *client, unsigned channel,
                                                 const void *body, size_t body_bytes,
                                                 uint32_t timeout_ms,
                                                 struct zmqnet_applied **applied);

/* The same without blocking: `done` runs in the loop of the client if, and only if, the function
 * returns 0; NULL: zmqnet_take() gives the result.
 * again      NULL: a new entry. After ZMQNET_EUNKNOWN: the result of the first attempt, and the
 *            same body. The entry keeps its id, and is applied once. Only the client that made the
 *            id can retry it. Its client session (Raft dissertation, 6.3) expires when 65536 other
 *            clients have appended since its last entry. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_raft_submit_async(zmqnet_node *client, unsigned channel, const struct zmqnet_applied *again,
                         const void *body, size_t body_bytes, uint32_t timeout_ms,
                         void (*done)(const struct zmqnet_applied *applied, void *arg), void *arg);

/* The status of an append, as in struct zmqnet_applied, for a client that sends the messages of
 * docs/raft.md itself, without blocking. ZMQNET_EREFUSED: the replica keeps no log. Any thread.
 * Does not block. */
ZMQNET_API int zmqnet_raft_result(const zmqnet_receipt *receipt);

/* Query the state, from a client of the mesh or from any replica: `answer` of the options gives the
 * reply and the code. Otherwise as zmqnet_raft_submit(); `index` is 0. ZMQNET_ENOQUORUM: no replica
 * could confirm in time that its state is up to date. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_ask(zmqnet_node *client, unsigned channel,
                                              const void *question, size_t question_bytes,
                                              uint32_t timeout_ms, struct zmqnet_applied **applied);

/* The same without blocking; `done` as in zmqnet_raft_submit_async(). */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_raft_ask_async(zmqnet_node *client, unsigned channel, const void *question,
                      size_t question_bytes, uint32_t timeout_ms,
                      void (*done)(const struct zmqnet_applied *applied, void *arg), void *arg);

/* A linearizable read: run look(arg) as a callback of the log, once this replica has applied
 * everything that was acknowledged anywhere before this call. A replica that keeps no log has no
 * state: there, use zmqnet_raft_ask().
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ENOQUORUM (no leader within timeout_ms: look does not run),
 * ZMQNET_EDIFFERS (the state has diverged: nor does it then),
 * ZMQNET_EFULL, ZMQNET_ECLOSED, ZMQNET_EDEADLK, ZMQNET_ESTATE, ZMQNET_ENOMEM. Blocks until look has
 * run, or for timeout_ms and the time of a callback. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_read(zmqnet_raft *raft, void (*look)(void *arg),
                                               void *arg, uint32_t timeout_ms);

/* The same without blocking. `look` runs, as a callback of the log, if and only if the function
 * returns 0: with status 0, or with ZMQNET_ENOQUORUM, ZMQNET_EDIFFERS or ZMQNET_ECLOSED when the
 * state may be stale or wrong. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_read_async(zmqnet_raft *raft, uint32_t timeout_ms,
                                                     void (*look)(int status, void *arg),
                                                     void *arg);

/* The log at this replica. `leader` is valid until zmqnet_raft_close(). zmqnet_status_get() has the
 * same in `logs`, and in `synced` of each peer how far the other replicas are. Any thread. Does not
 * block. */
ZMQNET_API void zmqnet_raft_status_get(zmqnet_raft *raft, struct zmqnet_raft_status *status);

/* A histogram of durations since the log was opened. counts[i] is the number of those above the
 * bound before it, and up to ZMQNET_TIMING_BOUND_US(i); the last bucket has no bound. */
#define ZMQNET_TIMING_BUCKETS 22
#define ZMQNET_TIMING_BOUND_US(i) (UINT64_C(32) << (i))
struct zmqnet_timing {
    uint64_t counts[ZMQNET_TIMING_BUCKETS];
    uint64_t sum_us;
};

struct zmqnet_raft_timings {
    struct zmqnet_timing commit;   /* while leading: of one entry at a time, from its append */
    struct zmqnet_timing fsync;    /* of each WAL record, until it is durable */
    struct zmqnet_timing apply;    /* of each batch of entries */
    struct zmqnet_timing snapshot; /* of each one that was taken here, until it is durable */
};

/* The timings of a log of this node.
 * log        its index in `logs` of the node's zmqnet_status.
 * Returns 0, or ZMQNET_EINVAL: there is no such log. Any thread, once all logs are open. Does not
 * block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_timings_get(zmqnet_node *node, size_t log,
                                                      struct zmqnet_raft_timings *timings);

/* Leadership transfer (Raft dissertation, 3.10), if another replica can take over. For programs
 * that stop the node themselves before zmqnet_raft_close(). Blocks for half a second at most. */
ZMQNET_API void zmqnet_raft_hand_over(zmqnet_raft *raft);

/* Transfer leadership, stop the log, and set *raft to NULL; *raft may be NULL. Open appends end as
 * EUNKNOWN, or as ECLOSED if no leader has had them. The last log also closes the node, after 100
 * ms for answers in flight, and only then the data directories and the memory of all its logs are
 * free. After zmqnet_stop(), callbacks may run until then, too. In a child of fork(), close only
 * the child's copy.
 * Not from a callback. Blocks for a second at most, and the time of a callback, or of a `save` in a
 * thread. The last log also waits for the disk, to note where each WAL ends. */
ZMQNET_API void zmqnet_raft_close(zmqnet_raft **raft);

#ifdef __cplusplus
}
#endif
#endif
