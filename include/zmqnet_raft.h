/* SPDX-License-Identifier: MIT */
/*
 * A durable replicated log (Raft) on a mesh: all replicas apply the same entries in the same order,
 * also after restarts.
 *
 *     zmqnet_raft_open_node(&node, peers, &options, ...);    a replica
 *     zmqnet_raft_open(&raft, node, &log, ...);              the log, with its data directory
 *     zmqnet_start(node);
 *     zmqnet_raft_append(raft, body, n, NULL, &result);      at any replica
 *     zmqnet_raft_close(&raft);
 *     zmqnet_close(&node);
 *
 *                                   in a replica's own process    from a client of the mesh
 *     change the state              zmqnet_raft_append()          zmqnet_raft_submit()
 *     read it, linearizably         zmqnet_raft_read()            zmqnet_raft_query()
 *
 * A program defines what an append does in one of two ways.
 *
 *   - With `execute`, the log is *transactional*. The library keeps the state, as an ordered map of
 *     records (zmqnet_txn.h). The leader runs each append as a transaction, and only its writes and
 *     its reply are replicated. Choose this unless you have a reason not to.
 *   - With `apply`, `save` and `load`, the program keeps its own state machine. Every replica runs
 *     each append, and runs it again in every replay, so `apply` must be deterministic.
 *
 * The members of a log are the first 7 replicas of the peers file, unless `"log"` or `"logs"`
 * there says otherwise. A log is bootstrapped when every replica whose role is not "none"
 * has started with an empty data directory. From then on it is available while a majority runs and
 * is connected. Replicas with the role "none", and witnesses, have no state. They forward appends
 * and queries to the members.
 *
 * A node may have several named logs (Raft groups), each with its own entries, leader and
 * callbacks. They share connections; and if they name the same data directory, its WAL and its
 * syncs. There is no ordering between logs.
 *
 * A log to which the peers file gives "shards" is that many logs, each with a part of the state,
 * which move as machines come and go. A program opens it like any other, with `create_shard` and
 * `drop_shard`, and its calls give a key (docs/guides/sharding.md).
 *
 * Threads. The callbacks of a log run one at a time, in a thread of their own, and may block; with
 * `apply_in_loop` most of them run in the node's loop. While a callback has been running for 2 s or
 * more, the replica is impaired: it sends its clients elsewhere, and transfers leadership. Only
 * `execute` may take longer, as long as its caller waits. `save` is the one callback that runs
 * concurrently with the others. Any thread may call the functions. Functions that block must not be
 * called from callbacks of the log or of the node, and need a thread that drives the node
 * (zmqnet_start()). The log has no thread before the node runs, so a program may become a daemon in
 * between. If the program forks while the log runs, the child holds neither its files nor its lock,
 * and may only call zmqnet_raft_close().
 */
#ifndef ZMQNET_RAFT_H
#define ZMQNET_RAFT_H

#include <stdio.h>
#include <zmqnet.h>
#include <zmqnet_txn.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct zmqnet_raft zmqnet_raft;

#define ZMQNET_ENTRY_MAX (1u << 20) /* bytes of an entry, of a query, and of the reply of `apply` */

/* ---- what the callbacks get ----------------------------------------------------------------- */

/* An entry of the log. All fields are the same at every replica, and on every replay. */
struct zmqnet_entry {
    uint64_t index;      /* increasing, with gaps */
    struct zmqnet_id id; /* of the append, which is applied once */
    const void *body;    /* NULL if body_bytes is 0 */
    size_t body_bytes;
    /* The term of the leader that appended the entry. (term, index) grows from entry to entry, and
     * is a fencing token. The index alone is not: it goes back when a backup is restored. */
    uint64_t term;
    uint64_t log_id;  /* random and not 0; differs for each log and shard, and after a restore */
    uint32_t version; /* the program version in effect at this entry */
    /* When the leader appended it, in microseconds since 1970 (UTC): the highest time that the
     * clocks of a majority of the voters had reached. It never decreases within a log, but entries
     * may share it, and it stands still while those clocks are behind it. A restored log begins its
     * time anew. Entries in a backup keep their times. */
    uint64_t time_us;
};

/* An append that the leader of a transactional log executes. */
struct zmqnet_request {
    struct zmqnet_id id; /* of the append, which commits at most once */
    const void *body;    /* NULL if body_bytes is 0 */
    size_t body_bytes;
    /* (term, index) is a fencing token: it grows from one committed transaction to the next.
     * `index` is that of the transaction's entry, or of its first entry if it needs several. */
    uint64_t term, index;
    uint64_t log_id;  /* as in struct zmqnet_entry */
    uint64_t time_us; /* the log's time, as in struct zmqnet_entry */
    uint32_t version; /* the program version in effect */
    /* The time that is left for an answer to reach the caller. A callback that takes much longer
     * counts as stuck, and the replica gives up leadership. */
    uint32_t timeout_ms;
};

struct zmqnet_query {
    const void *body; /* NULL if body_bytes is 0 */
    size_t body_bytes;
    uint64_t token;   /* for zmqnet_raft_answer() */
    uint32_t version; /* the program version in effect */
    zmqnet_txn *txn;  /* reads the records of a transactional log; NULL for any other log */
};

struct zmqnet_snapshot {
    uint64_t index;   /* the last entry that it covers */
    uint64_t log_id;  /* of this log, even if the snapshot is a backup of another log */
    uint32_t version; /* the program version in effect at `index` */
};

/* The last entry applied to a state on disk; both fields are 0 if there is none. Never grows. */
struct zmqnet_position {
    uint64_t log_id;
    uint64_t index;
};

/* The result of `apply` for an entry that this replica cannot apply, although others may. */
#define ZMQNET_CANNOT_APPLY (-1001)

/* The events that an operator needs to know about: name, value, text.
 * BOOTSTRAPPED   a new log begins, empty or with a backup
 * JOINING        the data directory is new or stale, and the others send the log
 * WAITING        the replica can neither bootstrap a log nor join one, or as a renamed sole member
 *                cannot lead, until the operator acts
 * MISMATCH       a data directory, a backup, a state or a peer belongs to another log or program
 * CORRUPTION     a file is corrupt or torn
 * DISK_ERROR     the log cannot read or write a file, and retries
 * RECOVERED      an error of the disk has ended, or a file was repaired
 * BAD_MESSAGE    a peer has sent what no correct replica sends
 * DIVERGED       the states of replicas differ since the entry `index`, or the replay of that entry
 *                has given another result than before the restart
 * CANNOT_APPLY   the replica has stopped before the entry `index`
 * SLOW_CALLBACK  a callback of the program holds up the log
 * NO_MEMORY      always fatal
 * DROPPED        `index` events were left out at this point, because 2048 were already waiting for
 *                `on_event`, or because memory was short. A fatal event is never left out */
#define ZMQNET_RAFT_EVENTS(X)                                                                      \
    X(BOOTSTRAPPED, 1, "bootstrapped")                                                             \
    X(JOINING, 2, "joining")                                                                       \
    X(WAITING, 3, "waiting")                                                                       \
    X(MISMATCH, 4, "mismatch")                                                                     \
    X(CORRUPTION, 5, "corruption")                                                                 \
    X(DISK_ERROR, 6, "disk_error")                                                                 \
    X(RECOVERED, 7, "recovered")                                                                   \
    X(BAD_MESSAGE, 8, "bad_message")                                                               \
    X(DIVERGED, 9, "diverged")                                                                     \
    X(CANNOT_APPLY, 10, "cannot_apply")                                                            \
    X(SLOW_CALLBACK, 11, "slow_callback")                                                          \
    X(NO_MEMORY, 12, "no_memory")                                                                  \
    X(DROPPED, 13, "dropped")

enum zmqnet_raft_event_kind {
#define ZMQNET_RAFT_EVENT_ENUM(name, value, text) ZMQNET_RAFT_EVENT_##name = value,
    ZMQNET_RAFT_EVENTS(ZMQNET_RAFT_EVENT_ENUM)
#undef ZMQNET_RAFT_EVENT_ENUM
};

/* The text of a kind; "?" for any other number. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_raft_event_name(enum zmqnet_raft_event_kind kind);

/* Valid until the callback returns. */
struct zmqnet_raft_event {
    enum zmqnet_raft_event_kind kind; /* a later version may have more */
    bool fatal;       /* the log has stopped at this replica, which should exit; the last event */
    uint64_t index;   /* the entry that it is about, or 0; for DROPPED, the number of events */
    const char *text; /* for people: the data directory, what has happened, and the remedy */
    const char *log;  /* the name of the log, or of the shard, that it is about */
};

/* A shard at this replica. Valid from `create_shard` until `drop_shard` has returned. */
struct zmqnet_shard {
    uint32_t number, count; /* it has the keys for which zmqnet_shard_of() gives this number */
    const char *name;       /* of its log, as in "users.17-of-256" */
    /* The shard's log, for zmqnet_raft_answer(), reads, appends and its status. Until the shard
     * runs, and once it leaves, calls end as ZMQNET_ECLOSED. Never close it. */
    zmqnet_raft *raft;
    /* In `drop_shard`: true if the shard has moved to other replicas, so the program should delete
     * its state on disk; false if the log is only being closed. */
    bool has_left;
};

/* ---- a log ---------------------------------------------------------------------------------- */

struct zmqnet_raft_options {
    size_t size; /* 0, or sizeof this struct */
    /* Exclusive to this replica; created if missing, with its parents (mode 0700). The logs of a
     * node that name the same one share its WAL, and each has a subdirectory. If the directory
     * belongs to a log's sole member, without learners or observers, a member of another name may
     * open it: this renames the member, and keeps all data. The renamed member leads only once all
     * other replicas that are to keep the log have confirmed that they hold no different log
     * (docs/guides/members.md). */
    const char *data_dir;
    /* Tells the logs of a mesh apart: the same at all replicas. At most 64 characters of
     * [A-Za-z0-9._-]. NULL is the same as "". */
    const char *name;

    /* The name of the program, with the same limits as `name`. The log keeps the name with which it
     * began. A replica of another program cannot hold its state, nor restore its backups. */
    const char *program;
    /* The highest version of the program's entries that this replica can apply; it must apply all
     * lower versions exactly as earlier releases did. 0 is the same as 1. The leader puts a higher
     * version in effect once every full member announces it. A replica that cannot apply that
     * version stops there, as after ZMQNET_CANNOT_APPLY. (As the machine versions of RabbitMQ's
     * ra.) */
    uint32_t version;
    /* The version that this replica announces to the leader, 1..version; 0: `version`. As long as
     * one member announces only the version in effect, no higher one takes effect, so every replica
     * can still be rolled back. */
    uint32_t announced_version;

    /* Join an existing log: never bootstrap, even if all data directories are empty, or from
     * `restore`. */
    bool replace;
    /* A file from `zmqnet backup`. A new log bootstraps from it when all replicas have the same
     * backup and no data of that log; read by zmqnet_raft_open(). A regular file of this user or of
     * root, which nobody else can write. If the log has begun with this backup, the option only
     * warns, and an empty replica joins; any other log refuses it. It may also be a directory from
     * `zmqnet backup --all`, which has this log, or all its shards; and for a sharded log the file
     * of one shard. NULL: none. */
    const char *restore;

    /* Apply an entry. At each start `load` gets the last snapshot, and then all later entries are
     * applied again: so change the state, and nothing else. Must be deterministic, with the same
     * result at every replica: no clock but `entry->time_us`, no random numbers.
     * reply, reply_bytes   may be set, to at most ZMQNET_ENTRY_MAX bytes that stay valid until the
     *                      next callback. For a longer one, the caller gets ZMQNET_EREPLY.
     * Returns what the caller gets: 0, a code of 1..ZMQNET_CODE_MAX, or ZMQNET_EREPLY if the
     * entry is applied, but its reply cannot be made. Any other value counts as 1, except
     * ZMQNET_CANNOT_APPLY: the entry has failed for a local reason, such as a full disk, and the
     * state is unchanged. The reply then says why, as text. The replica applies nothing more,
     * serves no reads, sends its callers elsewhere and gives up leadership. It still votes and
     * stores entries. Its next start tries again. */
    int (*apply)(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg);
    /* Answer zmqnet_raft_query(), and change nothing. Linearizable: the state includes everything
     * acknowledged anywhere before the query arrived. The reply may be as long as a message.
     * Returns a code as `apply` does, or ZMQNET_LATER: zmqnet_raft_answer() gives the answer.
     * ZMQNET_CANNOT_APPLY stops nothing here, and sends this caller to another replica.
     * A blocking query runs again after later entries, but never while its previous run is
     * unanswered; identical queries share these runs. So equal states should give equal bytes, at
     * every replica. In a transactional log, a blocking query runs again only if a record that it
     * has read, or a range that it has scanned, may have changed. So its answer must depend on
     * nothing else, unless it returns ZMQNET_LATER.
     * NULL: queries fail with ZMQNET_ENOLOG. */
    int (*query)(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                 void *arg);
    /* Write a snapshot of the whole state, for log compaction, lagging followers and backups.
     * Returns 0, or -1: the log tries again later. Runs in a child process, which has the memory as
     * it was after an entry, while `apply` goes on. As after every fork() there is no other thread:
     * take no lock that another thread may have held. malloc() and stdio of glibc work. Only
     * descriptors 0..2 are open, and `to` has none: fileno() fails. The program gets SIGCHLD when
     * the child exits. Every replica that supports zmqnet_raft_save_version() has to be able to
     * load it.
     * fork() does not copy shared memory (MAP_SHARED, shmat()) or files: there the child would see
     * later entries, and write a wrong snapshot without any error. Such a state needs `save_begin`,
     * as does one under MADV_DONTFORK or MADV_WIPEONFORK. */
    int (*save)(FILE *to, void *arg);
    /* For programs that cannot take a snapshot in a child, for example because the state is behind
     * locks: hold the state as it is now, with a read transaction or a copy. Runs in order with
     * `apply`. Returns 0: `save` follows once, in another thread, concurrently with any callback
     * but `load`, and writes the held state. Or -1: the log tries again later. NULL: `save` runs in
     * a child. */
    int (*save_begin)(void *arg);
    /* For programs whose state is on disk, for example in a database; used together with
     * `save_begin`. `apply` writes entry->log_id and entry->index there in one transaction with its
     * changes, also if it refuses the entry. This function makes the state durable, and sets
     * *position to those two values. After a restart only what the state lacks is applied, and
     * `save_begin` and `save` run only when another replica needs the state. `load` replaces the
     * state in one transaction, in which it keeps the saved index and writes snapshot->log_id. A
     * state of another log is never served: `load` replaces it, or the log stops. Runs in
     * zmqnet_raft_open(), and then in order with `apply`.
     * Returns 0, or -1: the log tries again later, or does not open. NULL: the state is in memory.
     */
    int (*sync)(struct zmqnet_position *position, void *arg);
    /* Replace the whole state by a snapshot. Returns 0, or -1: the log stops. A backup that was
     * taken while there was no leader also holds entries that were not applied yet: `apply` then
     * runs for each, in the thread of `load`. `from` has exactly what `save` wrote, from offset 0,
     * and gives verified bytes only. It can seek, and has no descriptor: fileno() fails. After a
     * short read, ferror() tells a failure from the end; then the log stops in any case. The copy
     * of a state on disk may be ahead of snapshot->index. */
    int (*load)(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg);
    /* The replicas compare checksums of what `apply` replies, to detect divergence. A program that
     * keeps a digest of its state, for example the sum of the hashes of all records, can have that
     * compared, too. Runs after each `apply`, and returns at once. Programs of different
     * versions have to agree only in the codes that `apply` returns. NULL: no digest. */
    uint64_t (*digest)(void *arg);

    /* This replica leads in `term`, and has applied all entries of earlier terms. With 0: it has
     * ceased to lead, or has diverged, `apply` has stopped, or the log closes. The two kinds of
     * call alternate, beginning with a term, and run in order with `apply`. The call with 0 waits
     * only for the running callback. A leadership that has ended before its first call could run is
     * not reported. Elections do not wait for this callback.
     * This is not mutual exclusion: a replica that is paused or partitioned hears late that another
     * one leads. The term is a fencing token; any system that the leader writes to should refuse
     * lower terms. The term grows across a restore only by the clock: a restored log begins above
     * the backup's term, and above the Unix time of its first member, in seconds. May be NULL. */
    void (*on_leadership)(uint64_t term, void *arg);
    /* Gets the events one at a time, in the order in which they happened. May be NULL. */
    void (*on_event)(const struct zmqnet_raft_event *event, void *arg);
    void *arg; /* of all callbacks */

    /* Clients of the mesh may append and query. If false, they get ZMQNET_ENOLOG, and `zmqnet
     * backup` and `zmqnet diff` need a key that may operate. */
    bool clients;
    /* Run all callbacks in the node's loop, except those for snapshots. That saves two context
     * switches for each entry. None of them may block then. If the node stops during a callback for
     * a snapshot, the remaining callbacks run after it: in the node's thread, or, if the node has
     * none, in the call that closes. */
    bool apply_in_loop;
    /* Leader leases (Raft dissertation, 6.4.1): the leader serves reads without a round of
     * messages, and a follower asks only the leader. After a leader crashes, writes wait a second
     * longer. Reads may be stale if one monotonic clock runs more than four times as fast as
     * another; it is CLOCK_BOOTTIME, which counts a suspend. With false, reads use ReadIndex (6.4)
     * and depend on no clock. */
    bool leases;
    /* Stop the log at this replica if its state diverges from that of a majority. It then stops at
     * each start, too, unless its replay agrees with a majority. */
    bool stop_on_divergence;
    /* `restore` may be the backup of a log with another name. Otherwise that is refused, as a
     * mix-up of files. */
    bool restore_other_log;

    /* Required for a sharded log, unless it is transactional: then the callbacks of all shards get
     * the log's `arg` by default. Not allowed for a log without shards. A shard was found in the
     * data directory, or is newly placed at this replica: create its empty state, and set *state.
     * This pointer becomes the `arg` of all callbacks of the shard, except `on_event`, which keeps
     * the log's `arg`. The callbacks of one shard run one at a time, those of different shards
     * concurrently, in any thread of a pool; one that blocks holds up only its shard.
     * Runs in zmqnet_raft_open(), and later in that pool. Returns 0, or -1: the log does not open,
     * or the shard stops at this replica. */
    int (*create_shard)(const struct zmqnet_shard *shard, void **state, void *arg);
    /* Free the state that `create_shard` made. Runs once, after all other callbacks of the shard:
     * when its removal from this replica is committed, or when the log is closed. */
    void (*drop_shard)(const struct zmqnet_shard *shard, void *state, void *arg);

    /* Execute an append as a transaction. This makes the log transactional, and then `apply`,
     * `save`, `save_begin`, `sync`, `load` and `digest` must be NULL. A log keeps the kind with
     * which it began, and refuses a program of the other kind.
     * The callback runs only at the leader, and sees the writes of all earlier transactions. It
     * need not be deterministic. It may run again for the same append after a change of leader, but
     * at most one run commits. So keep all state in the records, and cause no other effects.
     * reply, reply_bytes   may be set, to at most ZMQNET_ENTRY_MAX bytes that stay valid until the
     *                      next callback. A longer reply aborts the transaction.
     * Returns 0 to commit the writes. Or returns a code of 1..ZMQNET_CODE_MAX to refuse: then the
     * writes are discarded, unless it has called zmqnet_txn_commit_on_refusal(). A higher code
     * counts as 1. The caller gets the code and the reply once a majority has stored them.
     * A negative value is a failure: the writes are always discarded, and the caller gets
     * ZMQNET_EABORTED, with the reply as the explanation.
     * The callback may take as long as its caller waits (request->timeout_ms), unless it runs in
     * the node's loop. Other appends wait meanwhile, and after 2 s the leader sends queries to the
     * other replicas. */
    int (*execute)(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg);
    /* The size limit of the record store, for all shards at this replica together. Each record
     * counts with its key, its value and 64 further bytes. A transaction is aborted if it grows the
     * store, and leaves it above the limit of the leader.
     * 0: a fifth of the memory that the process may use, divided among the logs of the node that
     * have this default. */
    uint64_t records_bytes_max;
};

/* In `save_begin` and `save`: the version of the program that is in effect in the state to be
 * saved. `load` will get the same version, and only replicas that support it load the snapshot. So
 * the version says which format `save` may write.
 * Returns 1..options.version; 0 outside of these callbacks. In their thread. Does not block. */
ZMQNET_API uint32_t zmqnet_raft_save_version(void);

/* As zmqnet_open(), for a replica with a log. A member that the peers file removes still counts
 * until that change is committed, and the change may need its vote. So if `peers` does not list
 * options.name, the node listens at the address that the log has for it.
 * data_dir   of a log that this replica keeps; it is only read. NULL: none.
 * Returns as zmqnet_open(); ZMQNET_ENOPEER if neither the file nor that log has the replica.
 * Any thread. Blocks while the data directory is read, if the file does not list the replica. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_open_node(zmqnet_node **node, const zmqnet_peers *peers,
                                                    const struct zmqnet_options *options,
                                                    const char *data_dir, struct zmqnet_diag *diag);

/* Open the log of a replica.
 * raft       set on success; free with zmqnet_raft_close().
 * node       a replica that has not started, with an options.message_max of at least 4 MiB.
 * options    copied.
 * diag       on failure: the problem and the remedy; may be NULL.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ECONFIG (the data directory belongs to another replica or
 * program, is used by another process, does not fit `restore` or the state on disk, or has
 * corruption that no other replica can repair), ZMQNET_ESYSTEM, ZMQNET_ENOMEM, ZMQNET_ESTATE (the
 * node runs, has a log of this name, or uses ZMQNET_CHANNEL_LOG otherwise), ZMQNET_EFULL. After an
 * error the node is unchanged. Other corruption is reported as an event, and the other replicas
 * send what is missing. An unreadable file does not fail the call either, if there are other
 * members: the log waits for the file (docs/internals/storage.md).
 * Not from several threads at once. Blocks while the data directory is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_open(zmqnet_raft **raft, zmqnet_node *node,
                                               const struct zmqnet_raft_options *options,
                                               struct zmqnet_diag *diag);

/* ---- appends, queries and reads ------------------------------------------------------------- */

/* Identifies the first try of an append, so that a retry is not applied twice. All zero: there was
 * no earlier try. Never grows. */
struct zmqnet_retry_token {
    struct zmqnet_id id;
    uint64_t since; /* an entry that was committed before the first try */
};

struct zmqnet_raft_call {
    size_t size;         /* 0, or sizeof this struct */
    uint32_t timeout_ms; /* 1..ZMQNET_TIMEOUT_MAX_MS; 0: ZMQNET_TIMEOUT_MS */
    /* To retry an append: the retry token of a result with ZMQNET_EUNKNOWN, from the same log and
     * handle, with the same body. All tries together are applied once at most. A retry that fails
     * ends as ZMQNET_EUNKNOWN again. Every retry ends that way once the client session has expired
     * (Raft dissertation, 6.3), which takes 32768 later appends or 32 MiB of replies at least.
     * Usually it takes far more: the log first forgets the results that their callers have got. */
    struct zmqnet_retry_token retry;
    /* For a query: the `hash` of the result that the caller has. It makes this a blocking query,
     * see zmqnet_raft_query(). 0: an ordinary one. Appends and reads take only 0. */
    uint64_t known_hash;
    /* Required for a sharded log: the call goes to the shard of this key, by the caller's peers
     * file. The key is not sent, so put it into the body as well. NULL: there is none.
     * A key that is missing, or is given for a log without shards, ends the call as
     * ZMQNET_ENOLOG. */
    const void *key;
    size_t key_bytes;
    /* For a blocking query: a number by which zmqnet_raft_cancel_query() can end it. Give each call
     * of a node a different number. 0: the call cannot be cancelled. Other calls ignore it. */
    uint64_t cancel_id;
};

/* The result of an append or a query. Read only. */
typedef struct zmqnet_result {
    /* 0           an append is on the disks of a majority, and applied; a query is answered
     * EREPLY      the same, but the reply is missing: it was too long, or could not be made
     * EUNKNOWN    an append may have been applied, or may be later: retry with `retry_token`
     * EUNCHANGED  a blocking query has waited for its timeout, and the answer is the known one
     * After any other status, an append was not applied and never will be:
     * ENOSPACE    the transaction would have grown the record store beyond its size limit
     * EABORTED    a key, a value, the reply or the whole transaction was above its limit; the
     *             leader had no memory for it; or `execute` has returned a negative value. With
     *             ENOSPACE and EABORTED, `reply` contains an explanation
     * ENOLEADER   no replica that was asked knew a leader in time
     * ENOLOG      the replicas have no such log, or it takes no clients or no queries
     * EDIVERGED   the state of the replica has diverged, or its replay contradicts its record
     * EAPPLY      the replica has stopped before an entry that it cannot apply, or its `query`
     *             has returned ZMQNET_CANNOT_APPLY
     * ENEVERSENT  no replica was reached
     * EFULL       the log is overloaded, and had no room for the call in time
     * and ECLOSED, ESECURITY, EPROTO. */
    int status;
    /* Why a client's call failed in the mesh, if known. ZMQNET_CAUSE_TOO_OLD: the client session
     * has expired, and no retry can learn the outcome. */
    enum zmqnet_cause cause;
    struct zmqnet_id id; /* of an append, as in its entry; 0 if it never had one */
    uint64_t index;      /* the entry of an append that has its outcome in the log; else 0 */
    int code;            /* status 0: what `execute`, `apply` or `query` has returned */
    const void *reply;   /* NULL if reply_bytes is 0 */
    size_t reply_bytes;
    struct zmqnet_retry_token retry_token; /* all zero, unless an append has ended as EUNKNOWN */
    /* For a query with status 0: a hash of `code` and `reply`, the same at every replica, and never
     * 0. Otherwise 0. */
    uint64_t hash;
} zmqnet_result;

/* Copy a result, to keep what a callback gets. Free the copy with zmqnet_result_free(). Returns
 * NULL if no memory is left. Any thread. Does not block. */
ZMQNET_API ZMQNET_CHECKED zmqnet_result *zmqnet_result_copy(const zmqnet_result *result);

/* Free *result and set the pointer to NULL; *result may be NULL. Any thread. */
ZMQNET_API void zmqnet_result_free(zmqnet_result **result);

/* A call is complete. `result` is valid during the callback. */
typedef void zmqnet_raft_done(const zmqnet_result *result, void *arg);

/* Append an entry, and wait until this replica has applied it. A replica without a state waits
 * until a member has. The order of concurrent appends is unspecified. For a sharded log this acts
 * as zmqnet_raft_submit(), and zmqnet_raft_append_async() as zmqnet_raft_submit_async().
 * body       body_bytes bytes, at most ZMQNET_ENTRY_MAX; copied; may be NULL if 0.
 * call       NULL: every default.
 * result     set whenever the call was accepted, whatever its status; free with
 *            zmqnet_result_free(). May be NULL.
 * Returns the result's status. Or, with *result left NULL, ZMQNET_EINVAL, ZMQNET_ETOOBIG,
 * ZMQNET_EFULL (24576 appends and reads, or 256 MiB, are open), ZMQNET_ECLOSED, ZMQNET_EDEADLK
 * (from a callback), ZMQNET_ESTATE (no zmqnet_start()), ZMQNET_ENOMEM: then this call has done
 * nothing. A retry ends as ZMQNET_EUNKNOWN instead of EFULL or ECLOSED; and instead of ENOMEM,
 * unless there is no memory even for that result.
 * Any thread. Blocks for at most the timeout, whatever the callbacks do; unless they run in the
 * node's loop. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_append(zmqnet_raft *raft, const void *body,
                                                 size_t body_bytes,
                                                 const struct zmqnet_raft_call *call,
                                                 zmqnet_result **result);

/* As zmqnet_raft_append(), but without blocking. `done` runs, as a callback of the log, if and only
 * if the function returns 0; after a timeout it waits only for the running callback. An error
 * returned for a retry says nothing about earlier tries. If `done` is NULL, zmqnet_take() gives the
 * result. Any thread, also inside callbacks. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_append_async(zmqnet_raft *raft, const void *body,
                                                       size_t body_bytes,
                                                       const struct zmqnet_raft_call *call,
                                                       zmqnet_raft_done *done, void *arg);

/* Append an entry from a client of the mesh, and wait until a replica has applied it.
 * client     a node with a thread of its own. A client asks options.via, or else any replica where
 *            the log works, and tries another one after a refusal or a timeout. A replica asks
 *            itself.
 * log        the name of the log. NULL: the replicas' only log; ZMQNET_ENOLOG if they have several.
 * Otherwise as zmqnet_raft_append(). Blocks for at most the timeout. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_submit(zmqnet_node *client, const char *log,
                                                 const void *body, size_t body_bytes,
                                                 const struct zmqnet_raft_call *call,
                                                 zmqnet_result **result);

/* As zmqnet_raft_submit(), but without blocking. `done` runs in the loop of the client if, and only
 * if, the function returns 0. NULL: zmqnet_take() gives the result. Short appends that are made
 * together share messages, and still succeed or fail one by one. Any thread, also inside
 * callbacks. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_submit_async(zmqnet_node *client, const char *log,
                                                       const void *body, size_t body_bytes,
                                                       const struct zmqnet_raft_call *call,
                                                       zmqnet_raft_done *done, void *arg);

/* Query the state, from a client of the mesh or from any replica: `query` of the options gives the
 * reply and the code. Otherwise as zmqnet_raft_submit() and zmqnet_raft_submit_async().
 *
 * With call->known_hash it is a blocking query, as in Consul: a replica holds it, and answers once
 * the result has another hash; at once if it has already. To watch, ask again with that hash. Each
 * answer is linearizable, so a watcher may skip values, but never sees an older one after a newer
 * one. At its timeout the call ends with ZMQNET_EUNCHANGED, if a replica holds it: the known answer
 * was the right one after the call began, and no other has come since. Otherwise it fails as a
 * query does. A client leaves a replica that is down, cut off or impaired within seconds, and the
 * call goes on at another one. A replica, or a client with options.via, cannot fail over: its call
 * fails once it has been turned away for 3 s. Blocking queries have limits of their own
 * (docs/reference/limits.md), and do not delay zmqnet_stop(): they end with ZMQNET_ECLOSED. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_query(zmqnet_node *client, const char *log,
                                                const void *body, size_t body_bytes,
                                                const struct zmqnet_raft_call *call,
                                                zmqnet_result **result);
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_query_async(zmqnet_node *client, const char *log,
                                                      const void *body, size_t body_bytes,
                                                      const struct zmqnet_raft_call *call,
                                                      zmqnet_raft_done *done, void *arg);

/* Cancel the blocking query that was started with this call->cancel_id, so that the replica no
 * longer holds it or runs it. The query ends soon afterwards with ZMQNET_ECLOSED, unless it has got
 * another result first. Does nothing if no such query is pending.
 * Returns 0, ZMQNET_EINVAL (cancel_id is 0), ZMQNET_ECLOSED, ZMQNET_ESTATE (a replica in a child
 * of fork()), ZMQNET_EFULL or ZMQNET_ENOMEM. After the last two, the query continues.
 * Any thread, also inside callbacks. Does not block. */
ZMQNET_API int zmqnet_raft_cancel_query(zmqnet_node *client, uint64_t cancel_id);

/* Answer a query whose callback returned, or is going to return, ZMQNET_LATER.
 * token      from the query.
 * code       0..ZMQNET_CODE_MAX, or ZMQNET_EREPLY or ZMQNET_CANNOT_APPLY as from `query`.
 * reply      reply_bytes bytes; copied; may be NULL if 0.
 * Returns 0, or ZMQNET_EINVAL: the query stays open. If the reply cannot be sent, the client gets
 * ZMQNET_EREPLY, or asks again. Any thread, also inside callbacks. Does not block. */
ZMQNET_API int zmqnet_raft_answer(zmqnet_raft *raft, uint64_t token, int code, const void *reply,
                                  size_t reply_bytes);

/* The callback of a read. Status 0: the state may be read now. Otherwise the read has failed. */
typedef void zmqnet_raft_reader(int status, void *arg);

/* A linearizable read: run reader(0, arg) as a callback of the log, once this replica has applied
 * everything that was acknowledged anywhere before this call. A replica without a state has to use
 * zmqnet_raft_query(). The handle of a sharded log gives ZMQNET_EINVAL: use a query, or the handle
 * of one shard (struct zmqnet_shard).
 * call       NULL: every default.
 * reader     runs only with the status 0. May be NULL, for a state that any thread can read.
 * Returns 0, ZMQNET_ENOLEADER (none has confirmed the read in time), ZMQNET_EDIVERGED,
 * ZMQNET_EAPPLY, ZMQNET_EINVAL, ZMQNET_EFULL (too many calls are open, or the callbacks had no time
 * for this one), ZMQNET_ECLOSED, ZMQNET_EDEADLK, ZMQNET_ESTATE, ZMQNET_ENOMEM.
 * Any thread. Blocks for at most the timeout; or, if `reader` has begun by then, until it returns.
 * `reader` never runs after this function has returned. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_read(zmqnet_raft *raft,
                                               const struct zmqnet_raft_call *call,
                                               zmqnet_raft_reader *reader, void *arg);

/* As zmqnet_raft_read(), but without blocking. `reader` is not NULL, and runs, with any status, if
 * and only if the function returns 0. Any thread, also inside callbacks. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_read_async(zmqnet_raft *raft,
                                                     const struct zmqnet_raft_call *call,
                                                     zmqnet_raft_reader *reader, void *arg);

/* The records of a transactional log at this replica, for reading. In the `reader` of a successful
 * read they are up to date. In other callbacks of the log, they are what this replica has applied.
 * Returns a transaction that is valid until the callback returns. Returns NULL if the log is not
 * transactional, if the caller is not a callback of this log or shard, while a snapshot is being
 * loaded, or inside `execute`, which has a transaction of its own. Does not block. */
ZMQNET_API zmqnet_txn *zmqnet_raft_txn(zmqnet_raft *raft);

/* ---- snapshots and backups ------------------------------------------------------------------ */

/* Take a snapshot at this replica now, for example to shorten its next start. The log also takes
 * snapshots automatically (docs/guides/large-state.md). This one begins within 0.1 s, unless it has
 * to wait for a snapshot in progress, the back-off after a failed one, or the replay at startup. It
 * covers every entry that was applied here before the call, or is being applied; `snapshot_index`
 * of the status shows when it is durable.
 * Does nothing if the latest snapshot covers those entries, or if the replica has no state or has
 * stopped.
 * Any thread, also inside callbacks. Does not block. */
ZMQNET_API void zmqnet_raft_snapshot(zmqnet_raft *raft);

/* Write a backup for options.restore, as `zmqnet backup` does, while all replicas go on. It has
 * every entry that was acknowledged before this call, so it needs a leader. The file is synced and
 * read back before it gets its name, so `path` never holds a part of a backup. After an error
 * `path` is unchanged; or it has the new backup, if only the sync of its directory has failed.
 * A file that is further ahead in the same log than the new backup is never replaced, and neither
 * is a file that cannot be read for that comparison. Delete such a file if you want it replaced.
 * node       a client takes the state of options.via, or else of any replica where the log works,
 *            over connections of its own; if that one fails or stalls, of another one. A replica
 *            takes its own state, and needs zmqnet_start().
 * log        the name of the log. NULL: the replicas' only log.
 * path       of a regular file, which is replaced, or of a new one; it gets the mode 0600, or 0640
 *            in the volume of a group (docs/reference/security.md). Symbolic links of this user
 *            and of root are followed.
 * timeout_ms for the whole backup, also above ZMQNET_TIMEOUT_MAX_MS; 0: none. In any case the call
 *            waits 3 s for a leader, and 30 s for each answer.
 * index      on success: the last entry of the backup; may be NULL.
 * diag       on failure: the problem; may be NULL.
 * Returns 0, ZMQNET_EINVAL (also for a pipe or device), ZMQNET_ESYSTEM (the file cannot be written
 * or read back), ZMQNET_ENOLEADER (also from a replica without a state), ZMQNET_ENOLOG,
 * ZMQNET_ENEVERSENT (the replica is not reached), ZMQNET_EUNKNOWN (a timeout), ZMQNET_EDIVERGED
 * (the state has diverged, or is disputed), ZMQNET_EAPPLY, ZMQNET_EPROTO (the snapshot is corrupt
 * or gone, three times), ZMQNET_ESTATE (the replica cannot save, or has not started; or `path` is
 * further ahead), ZMQNET_ESECURITY (see options.clients), ZMQNET_ECLOSED, ZMQNET_EDEADLK (from a
 * callback), ZMQNET_EFULL, ZMQNET_ENOFILE, ZMQNET_ENOMEM.
 * Any thread, also several at once. Blocks for at most the timeout, and for the disk. zmqnet_stop()
 * and zmqnet_close() in another thread end the transfer; the latter waits for this call. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_backup(zmqnet_node *node, const char *log,
                                                 const char *path, uint32_t timeout_ms,
                                                 uint64_t *index, struct zmqnet_diag *diag);

/* As zmqnet_raft_backup(), but gives up with ZMQNET_ECLOSED, and leaves `path` as it was, once
 * is_cancelled(arg) returns true. The calling thread polls `is_cancelled`: for each chunk, every 50
 * ms while a client waits, and before the file gets its name. NULL: never. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_backup_until(zmqnet_node *node, const char *log,
                                                       const char *path, uint32_t timeout_ms,
                                                       bool (*is_cancelled)(void *arg), void *arg,
                                                       uint64_t *index, struct zmqnet_diag *diag);

/* ---- status and closing --------------------------------------------------------------------- */

/* Get the status of the log at this replica. `leader` is valid until zmqnet_raft_close().
 * zmqnet_status_get() also reports the members and their progress.
 * size       sizeof *status.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_raft_status_get(zmqnet_raft *raft, struct zmqnet_raft_status *status,
                                       size_t size);

/* Report a problem of the program that an operator has to solve, such as a failed migration. While
 * it is reported, `zmqnet status` shows it and fails, and `zmqnet wait --log` does not succeed. The
 * replica stays ready, and continues to serve. The problem is not replicated: it lasts at this
 * replica until this replica's program ends it, or until the process restarts.
 * raft       a log; or a shard, which stands for its log.
 * text       for people; copied, and cut to 255 bytes. It replaces the earlier text. NULL or "":
 *            the problem has ended.
 * Any thread, also inside callbacks. Does not block. */
ZMQNET_API void zmqnet_raft_set_problem(zmqnet_raft *raft, const char *text);

/* A histogram of durations since the log was opened. counts[i] is the number of durations above the
 * previous bucket's bound, and up to ZMQNET_TIMING_BOUND_US(i); the last bucket has no bound. Never
 * grows. */
#define ZMQNET_TIMING_BUCKETS 22
#define ZMQNET_TIMING_BOUND_US(i) (UINT64_C(32) << (i))
struct zmqnet_timing {
    uint64_t counts[ZMQNET_TIMING_BUCKETS];
    uint64_t sum_us;
};

struct zmqnet_raft_timings {
    struct zmqnet_timing commit;   /* leader: append to commit, sampling one entry at a time */
    struct zmqnet_timing fsync;    /* of each WAL record, until it is durable */
    struct zmqnet_timing apply;    /* of each batch of entries */
    struct zmqnet_timing snapshot; /* of each snapshot taken here, until it is durable */
};

/* The timings of a log of this node.
 * log        its name; "" if it has none.
 * size       sizeof *timings.
 * Returns 0, or ZMQNET_EINVAL: there is no such log. Any thread, once all logs are open. Does not
 * block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_timings_get(zmqnet_node *node, const char *log,
                                                      struct zmqnet_raft_timings *timings,
                                                      size_t size);

/* Leadership transfer (Raft dissertation, 3.10), if another replica can take over. For programs
 * that stop the node themselves before zmqnet_raft_close(): zmqnet_stop() starts a transfer too,
 * but does not wait for it. Not from a callback. Blocks for half a second at most. */
ZMQNET_API void zmqnet_raft_transfer_leadership(zmqnet_raft *raft);

/* Transfer leadership, stop the log, release its data directory, and set *raft to NULL; *raft may
 * be NULL. The node and its other logs go on. Open appends end as EUNKNOWN, or as ECLOSED if no
 * leader has had them. No callback runs afterwards, except for calls on a node that has yet to
 * start: they end when it starts or closes. In a child of fork(), it only sets *raft to NULL.
 * First it applies what is committed, and takes a snapshot; a state on disk gets `sync` instead.
 * So a changed program starts from the state, and not from its history. Keep the state usable, and
 * hold no lock that a callback needs. There is no snapshot if nothing was applied since the last
 * one, nor of a state that has stopped, or differs from a member's. The time limit is the node's
 * options.stop_snapshot_ms, of which `apply` gets half. When it expires, a child that runs `save`
 * is killed, and a `save` in a thread sees its writes fail as they leave the stream's buffer. The
 * next start then checks its replay.
 * Not from a callback. Blocks for that limit and a second at most; and for the running callback, a
 * `save` in a thread, the disk calls in flight, and one completion of each open call.
 * If the program drives the node, this function and zmqnet_raft_transfer_leadership() run turns of
 * the loop, so no other thread may do so meanwhile. */
ZMQNET_API void zmqnet_raft_close(zmqnet_raft **raft);

#ifdef __cplusplus
}
#endif
#endif
