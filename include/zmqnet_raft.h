/* SPDX-License-Identifier: MIT */
/*
 * A durable replicated log (Raft) on top of a mesh. All replicas apply the same entries in the same
 * order, even across restarts. A program uses the log in one of two ways:
 *
 * - A service sets the callback `execute`. The library keeps the state, as an ordered map of
 *   records (zmqnet_txn.h). The leader runs each append as a transaction, and only the
 *   transaction's writes and reply are replicated. Such a log is called transactional. Write a
 *   service unless you have a reason not to.
 *
 * - A hand-written state machine sets the callbacks `apply`, `save` and `load`, and keeps the state
 *   itself. Every replica runs each append, and runs it again whenever it replays the log, so
 *   `apply` must be deterministic.
 *
 * Everything in this header applies to both kinds of program, unless its comment says otherwise.
 * Most programs open their replica with zmqnet_service.h. A program that needs more control makes
 * these calls:
 *
 *     zmqnet_raft_open_node(&node, peers, &options, ...);    open a replica
 *     zmqnet_raft_open(&raft, node, &log, ...);              open the log and its data directory
 *     zmqnet_start(node);
 *     zmqnet_raft_append(raft, body, n, NULL, &result);      append, at any replica
 *     zmqnet_raft_close(&raft);
 *     zmqnet_close(&node);
 *
 * The function to call depends on where the caller runs:
 *
 *                                   in a replica's own process    from a client of the mesh
 *     change the state              zmqnet_raft_append()          zmqnet_raft_submit()
 *     read it, linearizably         zmqnet_raft_read()            zmqnet_raft_query()
 *
 * Members. The members of a log are the first 7 replicas in the peers file, unless `"log"` or
 * `"logs"` in that file says otherwise. A log is bootstrapped once every replica whose role is not
 * "none" has started with an empty data directory. Beyond loopback, that also needs one request
 * (see the option `create`). From then on, the log is available while a majority is running and
 * connected. Witnesses and replicas with the role "none" hold no state, and forward appends and
 * queries to the members.
 *
 * Several logs. A node may run several named logs (Raft groups), each with its own entries, leader
 * and callbacks. The logs share the node's connections. Logs that use the same data directory also
 * share its write-ahead log (WAL) and its disk syncs. There is no ordering between logs.
 *
 * Shards. If the peers file sets "shards" for a log, the log is split into that many logs, each of
 * which holds part of the state. Shards move between replicas as machines are added and removed. A
 * program opens a sharded log like any other log, and passes a key with each call. A hand-written
 * state machine must also set `create_shard` and `drop_shard`. See docs/guides/sharding.md.
 *
 * Threads. The callbacks of a log run one at a time in a dedicated thread, and may block. Only
 * `save` runs concurrently with the other callbacks. With `apply_in_loop`, most callbacks run in
 * the node's loop instead. The functions in this header may be called from any thread. The blocking
 * functions require zmqnet_start(), and must not be called from a callback of the log or of the
 * node.
 *
 * Slow callbacks. Once a callback has been running for 2 s, the replica is impaired until the
 * callback returns. An impaired replica redirects its clients to other replicas and transfers
 * leadership. The exception is `execute`, which may run for as long as its caller waits.
 *
 * Forking. The log starts no threads until the node runs, so a program may become a daemon between
 * opening the log and starting the node. A child that is forked while the log is running holds
 * neither the log's files nor its lock, and may only call zmqnet_raft_close().
 */
#ifndef ZMQNET_RAFT_H
#define ZMQNET_RAFT_H

#include <stdio.h>
#include <zmqnet.h>
#include <zmqnet_health.h>
#include <zmqnet_txn.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct zmqnet_raft zmqnet_raft;

/* The size limit, in bytes, of an append, of a query, and of a reply from `execute` or `apply`. */
#define ZMQNET_ENTRY_MAX (1u << 20)

/* ---- the arguments of callbacks ------------------------------------------------------------- */

/* An entry of the log, as passed to `apply` of a hand-written state machine. All fields are the
 * same at every replica and in every replay. */
struct zmqnet_entry {
    uint64_t index;      /* increasing, with gaps */
    struct zmqnet_id id; /* the id of the append, which is applied once */
    const void *body;    /* NULL if body_bytes is 0 */
    size_t body_bytes;
    /* The term of the leader that appended the entry. The pair (term, index) increases from entry
     * to entry, and can serve as a fencing token. The index alone cannot, because it decreases when
     * a backup is restored. */
    uint64_t term;
    uint64_t log_id;  /* random and not 0; differs for each log and shard, and after a restore */
    uint32_t version; /* the program version in effect at this entry */
    /* When the leader appended the entry, in microseconds since 1970 (UTC). This is the latest time
     * that the clocks of a majority of the voters had reached. It never decreases within a log, so
     * it stands still while those clocks are behind it. Several entries may have the same time. A
     * restored log does not carry over the time of the old log, but entries that the backup
     * contains keep their times. zmqnet_service_reset_clock() is the only other way back. */
    uint64_t time_us;
};

/* An append, as passed to `execute` of a service. */
struct zmqnet_request {
    struct zmqnet_id id; /* the id of the append, which commits at most once */
    const void *body;    /* NULL if body_bytes is 0 */
    size_t body_bytes;
    /* The pair (term, index) increases from one committed transaction to the next, and can serve as
     * a fencing token. `index` is the index of the transaction's entry, or of its first entry if it
     * needs several. */
    uint64_t term, index;
    uint64_t log_id;  /* as in struct zmqnet_entry */
    uint64_t time_us; /* the log's time, as in struct zmqnet_entry */
    uint32_t version; /* the program version in effect */
    /* The time that remains for an answer to reach the caller. If `execute` takes much longer, it
     * counts as stuck, and the replica steps down as leader. */
    uint32_t timeout_ms;
    enum zmqnet_authority authority; /* always ORDINARY, unless the log uses the service core */
};

/* A query, as passed to the callback `query`. */
struct zmqnet_query {
    const void *body; /* NULL if body_bytes is 0 */
    size_t body_bytes;
    uint64_t token;   /* for zmqnet_raft_answer() */
    uint32_t version; /* the program version in effect */
    zmqnet_txn *txn;  /* reads a service's records; NULL for a hand-written state machine */
    enum zmqnet_authority authority; /* as in struct zmqnet_request */
};

/* A snapshot, as described to `load` of a hand-written state machine. */
struct zmqnet_snapshot {
    uint64_t index;   /* the last entry that the snapshot covers */
    uint64_t log_id;  /* the id of this log, even if the snapshot is a backup of another log */
    uint32_t version; /* the program version in effect at `index` */
};

/* The last entry that was applied to an on-disk state, as reported by `sync`. Both fields are 0 if
 * no entry has been applied. */
struct zmqnet_position {
    uint64_t log_id;
    uint64_t index;
};

/* `apply` returns this value if this replica cannot apply an entry that other replicas may be able
 * to apply. */
#define ZMQNET_CANNOT_APPLY (-1001)

/* The events that an operator needs to know about, as X(name, value, text).
 * BOOTSTRAPPED   a new log has started, either empty or from a backup
 * JOINING        the data directory is new or stale, so the other replicas are sending the log
 * WAITING        the replica is waiting for the operator. Either it can neither bootstrap a log nor
 *                join one, or it is a renamed sole member that cannot lead
 * MISMATCH       a data directory, a backup, a state or a peer belongs to another log or program
 * CORRUPTION     a file is corrupt or torn
 * DISK_ERROR     the log cannot read or write a file, and is retrying
 * RECOVERED      a disk error has cleared, a file has been repaired, or a conflict has ended
 * BAD_MESSAGE    a peer sent a message that no correct replica would send
 * DIVERGED       the replicas' states differ from entry `index` onwards, or replaying that entry
 *                did not reproduce its result from before the restart
 * CANNOT_APPLY   the replica has stopped applying entries, because it cannot apply entry `index`
 * SLOW_CALLBACK  one of the program's callbacks is delaying the log
 * NO_MEMORY      the log ran out of memory. This event is always fatal
 * DROPPED        events were dropped at this point, because 2048 were already waiting for
 *                `on_event` or because memory was short. `index` is their number. A fatal event is
 *                never dropped */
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

/* Get the name of a kind of event.
 * Returns a static string, which is "?" for an unknown value.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_raft_event_name(enum zmqnet_raft_event_kind kind);

/* An event, as passed to `on_event`. It is valid until the callback returns. */
struct zmqnet_raft_event {
    enum zmqnet_raft_event_kind kind; /* later versions may add kinds */
    /* The log has stopped at this replica, and the process should exit. No further events
     * follow. */
    bool fatal;
    uint64_t index;   /* the entry concerned, or 0; for DROPPED, the number of events */
    const char *text; /* for the operator: the data directory, what happened, and the remedy */
    const char *log;  /* the name of the log or shard concerned */
};

/* A shard at this replica. Valid from `create_shard` until `drop_shard` has returned. */
struct zmqnet_shard {
    /* The shard's number, and the total number of shards. The shard holds the keys for which
     * zmqnet_shard_of() returns `number`. */
    uint32_t number, count;
    const char *name; /* the name of the shard's log, as in "users.17-of-256" */
    /* The shard's log, for zmqnet_raft_answer(), reads, appends and status. Calls fail with
     * ZMQNET_ECLOSED before the shard is running and after it leaves this replica. Never close this
     * handle. */
    zmqnet_raft *raft;
    /* Set for `drop_shard`. If true, the shard has moved to other replicas, and the program should
     * delete the shard's on-disk state. If false, the log is only being closed. */
    bool has_left;
};

/* ---- a log ---------------------------------------------------------------------------------- */

/* Scheduled backups (docs/guides/backup.md). */
struct zmqnet_backup_schedule {
    /* The directory, or NULL for no scheduled backups. It is created if its parent exists. Other
     * logs and replicas may use the same directory. */
    const char *dir;
    uint32_t interval_s; /* the time between two backups, at most a year; 0 selects a day */
    uint32_t keep;       /* the number of backups to keep, at most 1000; 0 selects 7 */
};

/* The options of a log. `data_dir` is required, except in a managed cluster (zmqnet_cluster.h).
 *
 * - A service must set `execute`, and may set `records_bytes_max`.
 *
 * - A hand-written state machine must set `apply`, `save` and `load`, and may set `save_begin`,
 *   `sync` and `digest`.
 *
 * zmqnet_raft_open() fails with ZMQNET_EINVAL if options from these two groups are mixed. All other
 * options apply to both kinds of program. */
struct zmqnet_raft_options {
    size_t size; /* 0, or sizeof this struct */

    /* ---- for both kinds of program: identity, versions and startup ---- */

    /* The data directory, which no other replica may use. It is created if it is missing (mode
     * 0700). The missing parents of an absolute path are created only with `create` or `replace`,
     * because they suggest a disk that is not mounted. Logs of one node that use the same directory
     * share its WAL, and each log gets a subdirectory.
     *
     * If the directory belongs to the sole member of a log without learners or observers, a member
     * with a different name may open it. Doing so renames the member and keeps all data. The
     * renamed member leads only after every other replica that is meant to store the log has
     * confirmed that it does not hold a different log (docs/guides/members.md). */
    const char *data_dir;
    /* The name that distinguishes this log from the other logs of the mesh. It must be the same at
     * all replicas, and consists of at most 64 characters from [A-Za-z0-9._-]. NULL is the same as
     * "". */
    const char *name;

    /* The name of the program, with the same limits as `name`. A log permanently keeps the program
     * name that it was created with. A replica that runs a different program can neither hold the
     * log's state nor restore its backups. */
    const char *program;
    /* The highest program version that this replica supports. 0 is the same as 1. The leader puts a
     * higher version into effect once every full member announces it. A replica that does not
     * support that version stops applying entries at that point, as described for
     * ZMQNET_CANNOT_APPLY under `apply`. This scheme follows the machine versions of RabbitMQ's ra.
     *
     * A hand-written state machine must apply the entries of all lower versions exactly as earlier
     * releases did. A service never replays requests, so it needs a version bump only if two
     * releases cannot understand each other's records (docs/guides/transactions.md). */
    uint32_t version;
    /* The version that this replica announces to the leader, 1..version. 0 selects `version`. As
     * long as one member announces only the version in effect, no higher version takes effect, so
     * every replica can still be rolled back. */
    uint32_t announced_version;

    /* Only join an existing log. The replica never bootstraps a log, even if all data directories
     * are empty or `restore` is set. */
    bool replace;
    /* The path of a backup to restore, or NULL. zmqnet_raft_open() reads the backup. A new log is
     * bootstrapped from it once all replicas have the same backup and hold no data for that log.
     * The path names one of the following:
     * - a file written by `zmqnet backup`
     * - a directory written by `zmqnet backup --all`, which contains this log or all of its shards
     * - for a sharded log, the backup file of one shard
     * A backup file must be a regular file that belongs to this user or to root, and that nobody
     * else can write. docs/reference/security.md describes an exception for group-owned volumes.
     *
     * If the log has already been bootstrapped from this backup, the option only causes a warning,
     * and a replica with an empty data directory joins the log. If any other log exists in its
     * place, the restore is refused. */
    const char *restore;

    /* ---- only for hand-written state machines: entries ---- */

    /* Apply an entry to the state. At every startup, `load` receives the latest snapshot and all
     * later entries are applied again, so `apply` must have no effects outside the state. It must
     * also be deterministic, so that every replica gets the same result. Use no random numbers, and
     * no clock other than entry->time_us.
     *
     * To reply, set *reply and *reply_bytes. The bytes must stay valid until the next callback (see
     * zmqnet_raft_copy_reply()). If the reply exceeds ZMQNET_ENTRY_MAX, the caller gets
     * ZMQNET_EREPLY.
     *
     * Returns 0 or a code in 1..ZMQNET_CODE_MAX, which is passed to the caller. Any other value
     * counts as 1, with two exceptions:
     * - ZMQNET_EREPLY tells the caller that the entry was applied, but that its reply could not be
     *   produced.
     * - ZMQNET_CANNOT_APPLY means that the entry failed for a local reason, such as a full disk.
     *   The state must be unchanged, and the reply gives the reason as text. The replica then stops
     *   applying entries and serving reads, redirects its callers, and steps down as leader. It
     *   continues to vote and to store entries, and tries the entry again when it is restarted. */
    int (*apply)(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg);

    /* ---- for both kinds of program: queries ---- */

    /* Answer zmqnet_raft_query() without changing the state. Queries are linearizable: the state
     * includes everything that was acknowledged anywhere before the query arrived. If `query` is
     * NULL, queries fail with ZMQNET_ENOLOG.
     *
     * To reply, set *reply and *reply_bytes. The bytes must stay valid until the next callback (see
     * zmqnet_raft_copy_reply()). The reply may be as long as a message.
     *
     * Returns 0 or a code in 1..ZMQNET_CODE_MAX, which is passed to the caller. Any other value
     * counts as 1, with three exceptions:
     * - ZMQNET_LATER means that the program will answer with zmqnet_raft_answer().
     * - ZMQNET_EREPLY tells the caller that the reply could not be produced.
     * - ZMQNET_CANNOT_APPLY redirects this caller to another replica. It does not stop this
     *   replica.
     *
     * A blocking query runs again after later entries, but never while its previous run is
     * unanswered. Identical queries share these runs. Because changes are detected by the hash of
     * the answer, equal states should produce identical bytes at every replica.
     *
     * In a service, a blocking query runs again only if a record that it read, or a range that it
     * scanned, may have changed. Its answer must therefore depend on nothing else, unless the
     * callback returns ZMQNET_LATER. */
    int (*query)(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                 void *arg);

    /* ---- only for hand-written state machines: snapshots and digests ---- */

    /* Write a snapshot of the whole state to the stream `to`. Snapshots are used for log
     * compaction, for lagging followers and for backups. Every replica that supports the version
     * from zmqnet_raft_save_version() must be able to load the snapshot. The stream has no file
     * descriptor, so fileno() fails.
     *
     * Unless `save_begin` is set, `save` runs in a forked child process, while `apply` continues in
     * the parent. The child sees the memory as it was between two entries.
     * - The child has no other threads, so do not take a lock that another thread may have held at
     *   the fork. glibc's malloc() and stdio are safe to use.
     * - Only descriptors 0..2 are open in the child.
     * - The program receives SIGCHLD when the child exits.
     *
     * Warning: fork() does not copy files or shared memory (MAP_SHARED, shmat()). If the state is
     * kept there, the child sees the effects of later entries and silently writes a wrong snapshot.
     * Such a state requires `save_begin`, and so does memory that is marked MADV_DONTFORK or
     * MADV_WIPEONFORK.
     *
     * Returns 0, or -1 on failure, in which case the log tries again later. */
    int (*save)(FILE *to, void *arg);

    /* Capture the current state for `save`, with a read transaction or a copy. Set this callback if
     * a child process cannot take the snapshot, for example because locks protect the state. If it
     * is NULL, `save` runs in a child process.
     *
     * `save_begin` runs in sequence with `apply`. If it succeeds, `save` is called once, in another
     * thread, to write the captured state. `save` may then run concurrently with any callback
     * except `load`.
     *
     * Returns 0, or -1 on failure, in which case the log tries again later. */
    int (*save_begin)(void *arg);

    /* Make an on-disk state durable, and report its position. Set this callback, together with
     * `save_begin`, if the state is stored on disk, for example in a database. Leave it NULL if the
     * state is in memory. The callbacks must cooperate as follows:
     * - `apply` stores entry->log_id and entry->index in the same transaction as the entry's
     *   changes. It must store them even if it refuses the entry.
     * - `sync` makes the state durable, and sets *position to those two stored values.
     * - `load` replaces the state in one transaction. It keeps the index that is stored in the
     *   saved state, but sets the stored log id to snapshot->log_id.
     *
     * After a restart, only the entries that the state lacks are applied. `save_begin` and `save`
     * run only when a copy of the state is needed elsewhere. A state that belongs to another log is
     * never served: either `load` replaces it or the log stops.
     *
     * `sync` first runs in zmqnet_raft_open(), and afterwards in sequence with `apply`.
     * Returns 0, or -1 on failure. A failure during zmqnet_raft_open() makes that call fail.
     * Otherwise the log tries again later. */
    int (*sync)(struct zmqnet_position *position, void *arg);

    /* Replace the whole state with a snapshot. The stream `from` contains exactly what `save`
     * wrote, starting at offset 0, and returns only verified bytes. It is seekable, but has no file
     * descriptor, so fileno() fails. After a short read, use ferror() to tell a read error from the
     * end of the snapshot. A read error stops the log, whatever `load` returns.
     *
     * The snapshot of an on-disk state may be ahead of snapshot->index. A backup that was taken
     * without a leader also contains entries that had not been applied yet. `apply` then runs for
     * each of them, in the same thread as `load`.
     *
     * Returns 0, or -1 on failure, in which case the log stops. */
    int (*load)(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg);

    /* Return a digest of the state, such as the sum of the hashes of all its items. To detect
     * divergence, the replicas always compare checksums of the results of `apply`. If `digest` is
     * set, they compare the digests as well. Replicas that run different program versions need to
     * agree only on the codes that `apply` returns. This callback runs after every `apply`, so it
     * must return immediately. May be NULL. */
    uint64_t (*digest)(void *arg);

    /* ---- for both kinds of program: notifications and behaviour ---- */

    /* Called when this replica gains or loses leadership. May be NULL.
     * - A non-zero `term` means that this replica leads in that term, and has applied all entries
     *   of earlier terms.
     * - A `term` of 0 means that the replica no longer leads, has an alarm, or has stopped applying
     *   entries, or that the log is closing or in conflict with an unrelated log.
     *
     * The two kinds of call alternate, starting with a non-zero term, and run in sequence with the
     * applying of entries. The call with 0 waits only for the callback that is currently running. A
     * leadership that ends before its first call can run is not reported. Elections do not wait for
     * this callback.
     *
     * Warning: this callback does not provide mutual exclusion, because a paused or partitioned
     * replica learns late that another replica leads. Use the term as a fencing token: any system
     * that the leader writes to should refuse terms below the highest that it has seen. Across a
     * restore, only the clock keeps terms increasing. A restored log starts above the backup's
     * term, and above the Unix time in seconds on the clock of the member whose name sorts
     * first. */
    void (*on_leadership)(uint64_t term, void *arg);

    /* Receives the log's events one at a time, in the order in which they happened. May be NULL. */
    void (*on_event)(const struct zmqnet_raft_event *event, void *arg);
    void *arg; /* passed to every callback */

    /* Allow clients of the mesh to append and query. If false, clients get ZMQNET_ENOLOG.
     * Backups and `zmqnet diff` work either way, and need a key with the right `operate`. */
    bool clients;
    /* Run all callbacks, except the snapshot callbacks, in the node's loop. This saves two context
     * switches per entry, but the callbacks in the loop must not block.
     *
     * If the node stops while a snapshot callback is running, the remaining callbacks run after
     * that callback returns. They run in the node's thread or, if the node has no thread, inside
     * the closing call. */
    bool apply_in_loop;
    /* Enable leader leases (Raft dissertation, section 6.4.1). The leader then serves reads without
     * a round of messages, and a follower asks only the leader. Leases have two costs. After a
     * leader crashes, writes wait one second longer. Also, reads may be stale if one replica's
     * monotonic clock runs more than four times as fast as another's. The clock used is
     * CLOCK_BOOTTIME, which includes time spent in suspend.
     *
     * If false, reads use ReadIndex (section 6.4) and do not depend on clocks. */
    bool leases;
    /* Stop the log at this replica if its state diverges from the state of a majority. The log then
     * stops again after every restart, unless the replay agrees with a majority. */
    bool stop_on_divergence;
    /* Allow `restore` to be the backup of a log with a different name. By default, such a backup is
     * refused, to guard against restoring the wrong file. */
    bool restore_other_log;
    /* Make the log from `restore` unrelated to the log of the backup, as for a staging system. By
     * default, a restored log supersedes that log, whose replicas stop if the two logs ever meet.
     * The copy of a service runs no timers and no tasks until zmqnet_service_resume() is called.
     * All replicas of the restore must use the same value. Has no effect without `restore`. */
    bool restore_as_copy;

    /* ---- only for sharded logs ---- */

    /* Create the empty state of a shard, and store a pointer to it in *state. This callback runs in
     * zmqnet_raft_open() for the shards found at startup, and later in a thread pool whenever a
     * shard is placed at this replica. *state becomes the `arg` of all of the shard's callbacks
     * except `on_event`, which still receives the log's `arg`.
     *
     * A sharded hand-written state machine must set `create_shard`. A sharded service may omit it,
     * in which case the callbacks of all shards receive the log's `arg`. For a log without shards,
     * it must be NULL.
     *
     * The callbacks of one shard run one at a time, in any thread of the pool. The callbacks of
     * different shards run concurrently, and a callback that blocks delays only its own shard.
     *
     * Returns 0, or -1 on failure. A failure during zmqnet_raft_open() makes that call fail. A
     * later failure stops the shard at this replica. */
    int (*create_shard)(const struct zmqnet_shard *shard, void **state, void *arg);

    /* Free the state that `create_shard` created. Set both callbacks or neither. `drop_shard` runs
     * once, after all other callbacks of the shard, when the shard's removal from this replica is
     * committed or when the log is closed. */
    void (*drop_shard)(const struct zmqnet_shard *shard, void *state, void *arg);

    /* ---- only for services ---- */

    /* Execute an append as a transaction. Setting this callback makes the program a service and its
     * log transactional. `apply`, `save`, `save_begin`, `sync`, `load` and `digest` must then be
     * NULL. A log that was created by a service refuses a hand-written state machine, and vice
     * versa.
     *
     * `execute` runs only at the leader, and sees the writes of all earlier transactions. It need
     * not be deterministic. After a change of leader, it may run again for the same append, but at
     * most one run commits. Therefore, keep all state in the records, and cause no other effects.
     *
     * To reply, set *reply and *reply_bytes. The bytes must stay valid until the next callback (see
     * zmqnet_raft_copy_reply()). A reply that exceeds ZMQNET_ENTRY_MAX aborts the transaction.
     *
     * The return value decides the outcome:
     * - 0 commits the writes.
     * - A code in 1..ZMQNET_CODE_MAX refuses the request. The writes are discarded, unless the
     *   callback has called zmqnet_txn_commit_on_refusal(). A higher code counts as 1.
     * - A negative value is a failure. The writes are always discarded, and the caller gets
     *   ZMQNET_EABORTED, with the reply as the explanation.
     * After a commit or a refusal, the caller gets the code and the reply once a majority has
     * stored them.
     *
     * Unless `apply_in_loop` is set, `execute` may run for as long as its caller waits
     * (request->timeout_ms). Other appends wait in the meantime, and after 2 s the leader redirects
     * queries to the other replicas. */
    int (*execute)(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg);

    /* The size limit of the record store, for all shards at this replica together. The size of a
     * record is its key plus its value plus 64 bytes. A transaction fails with ZMQNET_ENOSPACE if
     * it both grows the store and leaves the store above the leader's limit.
     *
     * 0 selects a fifth of the memory that the process may use. That amount is divided among the
     * node's logs that use this default. If all logs of a node set a limit, the node sizes its
     * buffers for five times their sum. */
    uint64_t records_bytes_max;

    /* ---- for both kinds of program, but not for sharded logs ---- */

    /* Take backups regularly. Each replica that holds the state writes and verifies its own
     * backups. It removes its oldest backup of the present log id only after a newer one is
     * durable, and never removes any other file. A backup fails rather than take disk space that
     * the log needs. A failed backup is retried, and does not stop the log. No backup is written
     * while the directory's disk is not mounted, and closing the log does not wait for a directory
     * that hangs. The status shows whether a backup is overdue. */
    struct zmqnet_backup_schedule backups;

    /* ---- for both kinds of program: the first start ---- */

    /* Start a new log whenever no replica has data for it. This is for tests and for throwaway
     * containers, because a machine that boots without its disk then starts again from nothing. An
     * installation calls zmqnet_cluster_create() once instead. Either is needed at only one of the
     * replicas that store the log.
     *
     * Without such a request, a log starts by itself only if the directory in `backups` has no
     * backup of it, and if one of the following holds:
     * - The replica listens only on loopback, and its peers file has only loopback addresses.
     * - `data_dir` contains another log, as when a release adds a service.
     * A log starts from `restore` by itself only on loopback, whatever `backups` contains.
     *
     * Otherwise the replica joins the log if its peers have one, and waits if they do not
     * (`awaits_set_up` in the status). `replace` overrides this option. */
    bool create;
};

/* Copy the reply of `execute`, `apply` or `query`. A reply must outlive its callback, so a reply in
 * a local variable needs this function:
 *
 *     char text[32];
 *     int n = snprintf(text, sizeof text, "%ld", value);
 *     return zmqnet_raft_copy_reply(text, (size_t)n, reply, reply_bytes);
 *
 * Without it, such a reply aborts a transaction, and gives ZMQNET_EREPLY for an entry or a query.
 *
 * data       `bytes` bytes. May be NULL if `bytes` is 0.
 * reply, reply_bytes  the callback's parameters, which receive the copy. The log owns the copy,
 *            and frees it after it has been used, or when the callback makes another copy.
 * Returns 0, or ZMQNET_EREPLY if memory runs out or the thread is not running a callback. The
 * callback may return either value. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_copy_reply(const void *data, size_t bytes,
                                                     const void **reply, size_t *reply_bytes);

/* Get the program version in effect in the state that is being saved. A hand-written state machine
 * calls this function in `save_begin` or `save` to choose the snapshot format. `load` will receive
 * the same version, and only replicas that support that version load the snapshot.
 * Returns 1..options.version in the thread that is running one of these two callbacks, and 0
 * anywhere else. Does not block. */
ZMQNET_API uint32_t zmqnet_raft_save_version(void);

/* Open the node of a replica that will run a log. This function differs from zmqnet_open() only if
 * `peers` does not list options.name. The node then listens on the address that the log stores for
 * it. This is necessary because a member that is removed from the peers file still counts until its
 * removal is committed, and that commit may need the member's vote.
 * data_dir   the data directory of one of this replica's logs, or NULL. The directory is only read.
 * Returns the same values as zmqnet_open(). ZMQNET_ENOPEER means that neither the peers file nor
 * the log lists the replica.
 * Any thread. If the peers file does not list the replica, the call blocks while the data directory
 * is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_open_node(zmqnet_node **node, const zmqnet_peers *peers,
                                                    const struct zmqnet_options *options,
                                                    const char *data_dir, struct zmqnet_diag *diag);

/* Open a replicated log at a replica.
 *
 * Corruption that other replicas can repair does not make this call fail. It is reported as an
 * event, and the other replicas send the missing data. If the log has other members, an unreadable
 * file does not make the call fail either. The log waits until the file can be read
 * (docs/internals/storage.md).
 * raft       on success, receives the log. Free it with zmqnet_raft_close().
 * node       a replica that has not been started. Its options.message_max must be at least 4 MiB.
 * options    the options of the log, which are copied.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ESYSTEM, ZMQNET_ENOMEM, ZMQNET_EFULL, or:
 * ZMQNET_ECONFIG  the data directory belongs to another replica or program, is in use by another
 *                 process, does not match `restore` or the on-disk state, or contains corruption
 *                 that no other replica can repair. This error is also returned if `create_shard`
 *                 and the peers file disagree about whether the log is sharded
 * ZMQNET_ESTATE   the node is already running, already has a log of this name, or uses
 *                 ZMQNET_CHANNEL_LOG for another purpose
 * After an error, the node is unchanged.
 * Any thread, but only one at a time. Blocks while the data directory is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_open(zmqnet_raft **raft, zmqnet_node *node,
                                               const struct zmqnet_raft_options *options,
                                               struct zmqnet_diag *diag);

/* ---- appends, queries and reads ------------------------------------------------------------- */

/* Identifies the first attempt of an append, so that retrying does not apply the append twice. A
 * zeroed token means that there was no earlier attempt. */
struct zmqnet_retry_token {
    struct zmqnet_id id;
    uint64_t since; /* the index of an entry that was committed before the first attempt */
};

/* The options of an append, a query or a read. */
struct zmqnet_raft_call {
    size_t size;         /* 0, or sizeof this struct */
    uint32_t timeout_ms; /* 1..ZMQNET_TIMEOUT_MAX_MS, or 0 for ZMQNET_TIMEOUT_MS */
    /* To retry an append that ended with ZMQNET_EUNKNOWN, set this to the result's `retry_token`,
     * and send the same body to the same log through the same handle. The append is applied at most
     * once across all attempts. A retry that fails ends with ZMQNET_EUNKNOWN again.
     *
     * Once the client session has expired (Raft dissertation, section 6.3), every retry ends with
     * ZMQNET_EUNKNOWN. A session expires only after at least 32768 later appends or 32 MiB of
     * replies (fewer bytes on a small machine: docs/reference/limits.md). It usually lasts far
     * longer, because the log first discards the results that callers have already received. */
    struct zmqnet_retry_token retry;
    /* To make a blocking query, set this to the `hash` of the previous result (see
     * zmqnet_raft_query()). It is 0 for an ordinary query, and must be 0 for appends and reads. */
    uint64_t known_hash;
    /* The key that selects the shard, according to the caller's peers file. The key itself is not
     * sent, so include it in the body as well. A sharded log requires a key, and a log without
     * shards requires NULL. Otherwise the call fails with ZMQNET_ENOLOG. */
    const void *key;
    size_t key_bytes;
    /* A number that identifies a blocking query to zmqnet_raft_cancel_query(). Use a different
     * number for each call on a node. With 0, the query cannot be cancelled. Other kinds of call
     * ignore this field. */
    uint64_t cancel_id;
    /* ORDINARY, TASK or OPERATOR. A blocking query is always ORDINARY. The call fails with
     * ZMQNET_ESECURITY if the client's key lacks the right for this authority, and with
     * ZMQNET_ENOLOG if the log does not use the service core. */
    enum zmqnet_authority authority;
};

/* The result of an append or a query. Read only. */
typedef struct zmqnet_result {
    /* The outcome of the call:
     * 0           the append is durable on a majority and applied, or the query was answered
     * EREPLY      the same as 0, but the reply is missing, because it was too long or could not be
     *             produced
     * EUNKNOWN    the append may have been applied, or may still be. Retry with `retry_token`
     * EUNCHANGED  a blocking query reached its timeout without a change in the answer
     *
     * Any other status means that an append was not applied and never will be:
     * ENOSPACE    services only: the transaction would have grown the record store beyond its size
     *             limit. `reply` contains an explanation
     * EABORTED    services only: `execute` returned a negative value, the leader ran out of memory,
     *             or a key, a value, the reply or the whole transaction exceeded its limit. `reply`
     *             contains an explanation
     * ENOLEADER   none of the replicas that were asked learned of a leader in time
     * ENOLOG      the replicas have no such log, or the log does not accept clients or queries
     * EDIVERGED   the replica's state has diverged or is disputed, or its replay did not reproduce
     *             the results that it had recorded
     * ECONFLICT   another replica has an unrelated log of the same name
     * ECLUSTER    the machine is joining a managed cluster, is recovering, or is fenced
     * EAPPLY      the replica has stopped at an entry that it cannot apply, or its `query` returned
     *             ZMQNET_CANNOT_APPLY
     * ENEVERSENT  no replica was reached
     * EFULL       the log is overloaded, and could not accept the call in time
     * ECLOSED, ESECURITY and EPROTO also belong to this group. */
    int status;
    /* Why a client's call failed in the mesh, if known. ZMQNET_CAUSE_TOO_OLD means that the client
     * session has expired, so no retry can determine the outcome. ZMQNET_CAUSE_CRASHED means that
     * two processes have crashed while they had the call. The call may be what ended them, so for
     * 60 s a retry with its token fails at once in the same way. */
    enum zmqnet_cause cause;
    struct zmqnet_id id; /* the append's id, as in its entry; 0 if none was assigned */
    uint64_t index;      /* the append's entry, if the log records its outcome; otherwise 0 */
    int code;            /* if status is 0, the return value of `execute`, `apply` or `query` */
    const void *reply;   /* NULL if reply_bytes is 0 */
    size_t reply_bytes;
    struct zmqnet_retry_token retry_token; /* all zero, unless an append ended with EUNKNOWN */
    /* For a query with status 0, a non-zero hash of `code` and `reply` that is the same at every
     * replica. Otherwise 0. */
    uint64_t hash;
} zmqnet_result;

/* Copy a result, for example to keep it after a callback returns. Free the copy with
 * zmqnet_result_free().
 * Returns the copy, or NULL if memory runs out.
 * Any thread. Does not block. */
ZMQNET_API ZMQNET_CHECKED zmqnet_result *zmqnet_result_copy(const zmqnet_result *result);

/* Free *result and set it to NULL. Does nothing if *result is NULL.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_result_free(zmqnet_result **result);

/* The callback that reports the completion of an append or a query. `result` is valid until the
 * callback returns. */
typedef void zmqnet_raft_done(const zmqnet_result *result, void *arg);

/* Append an entry, and wait until this replica has applied it. A replica that holds no state waits
 * until a member has applied the entry. The order of concurrent appends is unspecified. For a
 * sharded log, this function behaves like zmqnet_raft_submit().
 * body       body_bytes bytes, at most ZMQNET_ENTRY_MAX, which are copied. May be NULL if
 *            body_bytes is 0.
 * call       the options of the call, or NULL for the defaults.
 * result     receives the result of an accepted call, even if the call then fails. Free it with
 *            zmqnet_result_free(). May be NULL.
 * Returns the result's status if the call was accepted. Otherwise this call has had no effect,
 * *result is NULL, and the function returns ZMQNET_EINVAL, ZMQNET_ETOOBIG, ZMQNET_ECLOSED,
 * ZMQNET_ENOMEM, or:
 * ZMQNET_EFULL    the pending appends and reads have reached 24576 calls or 256 MiB, or fewer
 *                 bytes on a small machine
 * ZMQNET_EDEADLK  the function was called from a callback
 * ZMQNET_ESTATE   zmqnet_start() has not been called
 * A retry ends with ZMQNET_EUNKNOWN instead of EFULL, ECLOSED or ENOMEM, because an earlier attempt
 * may have been applied. It returns ENOMEM only if there is no memory even for that result.
 * Any thread, but not a callback. Blocks for at most the timeout. Slow callbacks cannot extend that
 * time, unless they run in the node's loop. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_append(zmqnet_raft *raft, const void *body,
                                                 size_t body_bytes,
                                                 const struct zmqnet_raft_call *call,
                                                 zmqnet_result **result);

/* Start an append without waiting for it. See zmqnet_raft_append() for the other parameters and the
 * errors. If this function returns an error for a retry, an earlier attempt may still have been
 * applied. For a sharded log, this function behaves like zmqnet_raft_submit_async().
 * done       runs as a callback of the log, with `arg`, if and only if the function returns 0.
 *            After a timeout, it is delayed only by the callback that is currently running. If
 *            `done` is NULL, the result is queued for zmqnet_take().
 * Any thread, including callbacks. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_append_async(zmqnet_raft *raft, const void *body,
                                                       size_t body_bytes,
                                                       const struct zmqnet_raft_call *call,
                                                       zmqnet_raft_done *done, void *arg);

/* Append an entry from a client of the mesh, and wait until a replica has applied it. See
 * zmqnet_raft_append() for the other parameters and the return value.
 * client     a node that runs in its own thread. A client sends the append to options.via if that
 *            is set. Otherwise it chooses any replica where the log is working, and tries another
 *            replica if it is turned away or times out. A replica sends the append to itself.
 * log        the name of the log. NULL selects the replicas' only log, and fails with ZMQNET_ENOLOG
 *            if they have several.
 * Any thread, but not a callback. Blocks for at most the timeout. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_submit(zmqnet_node *client, const char *log,
                                                 const void *body, size_t body_bytes,
                                                 const struct zmqnet_raft_call *call,
                                                 zmqnet_result **result);

/* Start an append from a client of the mesh without waiting for it. See zmqnet_raft_submit() for
 * the other parameters and the errors. Short appends that are submitted together are batched into
 * shared messages, but each append still succeeds or fails individually.
 * done       runs in the client's loop, with `arg`, if and only if the function returns 0. If
 *            `done` is NULL, the result is queued for zmqnet_take().
 * Any thread, including callbacks. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_submit_async(zmqnet_node *client, const char *log,
                                                       const void *body, size_t body_bytes,
                                                       const struct zmqnet_raft_call *call,
                                                       zmqnet_raft_done *done, void *arg);

/* Query the state, from a client of the mesh or from any replica. The log's `query` callback
 * produces the code and the reply. The parameters, return values and threading rules are the same
 * as for zmqnet_raft_submit() and zmqnet_raft_submit_async().
 *
 * Setting call->known_hash makes the call a blocking query, as in Consul. A replica holds the query
 * until the hash of the result differs from known_hash, and answers immediately if it already
 * differs. To watch a value, repeat the query with the hash of each new result. Every answer is
 * linearizable, so a watcher may skip values but never sees an older value after a newer one.
 *
 * If a replica is holding the query when the timeout expires, the call ends with ZMQNET_EUNCHANGED.
 * This means that the known answer was correct at some time after the call started, and that no
 * other answer has arrived since. If no replica is holding the query, the call fails like an
 * ordinary query.
 *
 * If the replica is down, partitioned or impaired, a client moves the query to another replica
 * within seconds. A caller that is itself a replica, or a client with options.via, cannot fail
 * over. Its call fails after it has been turned away for 3 s.
 *
 * Blocking queries have their own limits (docs/reference/limits.md). They do not delay
 * zmqnet_stop(), which ends them with ZMQNET_ECLOSED. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_query(zmqnet_node *client, const char *log,
                                                const void *body, size_t body_bytes,
                                                const struct zmqnet_raft_call *call,
                                                zmqnet_result **result);
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_query_async(zmqnet_node *client, const char *log,
                                                      const void *body, size_t body_bytes,
                                                      const struct zmqnet_raft_call *call,
                                                      zmqnet_raft_done *done, void *arg);

/* Cancel a blocking query, so that the replica no longer holds it or runs it. The query ends soon
 * afterwards with ZMQNET_ECLOSED, unless another result arrives first.
 * client     the node that started the query.
 * cancel_id  the query's call->cancel_id. If no such query is pending, nothing happens.
 * Returns 0, ZMQNET_EINVAL (cancel_id is 0), ZMQNET_ECLOSED, ZMQNET_ESTATE (the node is a replica
 * in a child of fork()), ZMQNET_EFULL or ZMQNET_ENOMEM. After EFULL or ENOMEM, the query continues.
 * Any thread, including callbacks. Does not block. */
ZMQNET_API int zmqnet_raft_cancel_query(zmqnet_node *client, uint64_t cancel_id);

/* Answer a query whose callback has returned, or will return, ZMQNET_LATER. If the reply cannot be
 * sent, the client either gets ZMQNET_EREPLY or repeats the query.
 * token      query->token.
 * code       0..ZMQNET_CODE_MAX, ZMQNET_EREPLY or ZMQNET_CANNOT_APPLY, with the same meaning as the
 *            return value of `query`.
 * reply      reply_bytes bytes, which are copied. May be NULL if reply_bytes is 0.
 * Returns 0, or ZMQNET_EINVAL, in which case the query remains unanswered.
 * Any thread, including callbacks. Does not block. */
ZMQNET_API int zmqnet_raft_answer(zmqnet_raft *raft, uint64_t token, int code, const void *reply,
                                  size_t reply_bytes);

/* The callback of a read. If `status` is 0, the callback may read the state. Otherwise the read has
 * failed, and `status` is the error. */
typedef void zmqnet_raft_reader(int status, void *arg);

/* Read this replica's state linearizably. The function waits until this replica has applied
 * everything that was acknowledged anywhere before the call. It then runs reader(0, arg) as a
 * callback of the log. In a service, `reader` accesses the records through zmqnet_raft_txn(). A
 * replica that holds no state must use zmqnet_raft_query() instead.
 * raft       a log without shards, or one shard (see struct zmqnet_shard). The handle of a whole
 *            sharded log fails with ZMQNET_EINVAL, so use a query if you have no shard handle.
 * call       the options of the call, or NULL for the defaults.
 * reader     runs only if the read succeeds, and never after this function has returned. May be
 *            NULL if any thread can safely read the state.
 * Returns 0, ZMQNET_EDIVERGED, ZMQNET_EAPPLY, ZMQNET_ECONFLICT, ZMQNET_ECLUSTER, ZMQNET_EINVAL,
 * ZMQNET_ECLOSED, ZMQNET_EDEADLK, ZMQNET_ESTATE, ZMQNET_ENOMEM, or:
 * ZMQNET_ENOLEADER  no leader confirmed the read in time
 * ZMQNET_EFULL      too many calls are pending, or other callbacks kept the read from running in
 *                   time
 * Any thread, but not a callback. Blocks for at most the timeout, except that it waits for a
 * `reader` that has already started. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_read(zmqnet_raft *raft,
                                               const struct zmqnet_raft_call *call,
                                               zmqnet_raft_reader *reader, void *arg);

/* Start a linearizable read without waiting for it. See zmqnet_raft_read() for the other parameters
 * and the errors.
 * reader     must not be NULL. It runs if and only if the function returns 0. It also runs if the
 *            read then fails, so it must check `status`.
 * Any thread, including callbacks. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_read_async(zmqnet_raft *raft,
                                                     const struct zmqnet_raft_call *call,
                                                     zmqnet_raft_reader *reader, void *arg);

/* Get read-only access to a service's records from inside a callback of the log. In the `reader` of
 * a successful read, the records are up to date. In other callbacks, they reflect only the entries
 * that this replica has applied.
 * Returns a transaction that is valid until the callback returns. The result is NULL for a
 * hand-written state machine, outside the callbacks of this log or shard, while a snapshot is being
 * loaded, and inside `execute`, which receives its own transaction. It is also NULL if the data has
 * another version than this release (struct zmqnet_migration), and a read then fails with
 * ZMQNET_EAPPLY. Does not block. */
ZMQNET_API zmqnet_txn *zmqnet_raft_txn(zmqnet_raft *raft);

/* ---- snapshots and backups ------------------------------------------------------------------ */

/* Request a snapshot at this replica, for example to speed up its next startup. The log also takes
 * snapshots automatically (docs/guides/large-state.md).
 *
 * The snapshot starts within 0.1 s, unless it must wait for a snapshot in progress, for the
 * back-off after a failed snapshot, or for the replay at startup. It covers every entry that this
 * replica has applied, or is applying, at the time of the call. To learn when the snapshot is
 * durable, watch `snapshot_index` in the status.
 *
 * The call does nothing if the latest snapshot already covers those entries, if the replica holds
 * no state, or if the replica has stopped.
 * Any thread, including callbacks. Does not block. */
ZMQNET_API void zmqnet_raft_snapshot(zmqnet_raft *raft);

/* Write a backup of a running log, as `zmqnet backup` does. Use options.restore to restore it. The
 * backup covers every entry that was acknowledged before this call, so the log must have a leader.
 *
 * The file is synced and read back before it is given its name, so `path` never contains a partial
 * backup. After an error, `path` is unchanged, with one exception: if only the sync of the
 * directory failed, `path` contains the new backup.
 *
 * An existing file is never replaced if it is neither empty nor a backup, if it is further ahead in
 * the same log than the new backup, if it is the backup of an unrelated log, or if it cannot be
 * read for that comparison. Delete such a file if you want it replaced.
 * node        a replica backs up its own state, and requires zmqnet_start(). A client fetches the
 *             state over separate connections, from options.via if that is set. Otherwise it
 *             chooses any replica where the log is working, and switches to another if that replica
 *             fails or stalls.
 * log         the name of the log, or NULL for the replicas' only log.
 * path        a new file, or a regular file to replace. The backup gets mode 0600, or 0640 in a
 *             group-owned volume (docs/reference/security.md). Symbolic links are followed if they
 *             belong to this user or to root.
 * timeout_ms  the time limit for the whole backup, or 0 for none. It may exceed
 *             ZMQNET_TIMEOUT_MAX_MS. Even without a limit, the call waits only 3 s for a leader and
 *             30 s for each answer.
 * index       on success, receives the index of the backup's last entry. May be NULL.
 * diag        on failure, receives a description of the problem. May be NULL.
 * Returns 0, ZMQNET_ENOLOG, ZMQNET_EAPPLY, ZMQNET_ECLOSED, ZMQNET_EFULL, ZMQNET_ENOFILE,
 * ZMQNET_ENOMEM, or:
 * ZMQNET_EINVAL      an argument is invalid, or `path` is a pipe or a device
 * ZMQNET_ESYSTEM     the new file cannot be written or read back, or the existing file cannot be
 *                    read
 * ZMQNET_ENOLEADER   there is no leader, or the replica holds no state
 * ZMQNET_ENEVERSENT  the replica cannot be reached
 * ZMQNET_EUNKNOWN    the backup timed out
 * ZMQNET_EDIVERGED   the state has diverged or is disputed
 * ZMQNET_ECONFLICT   another replica has an unrelated log of the same name
 * ZMQNET_ECLUSTER    the machine is joining a managed cluster, is recovering, or is fenced
 * ZMQNET_EPROTO      the snapshot was corrupt or had disappeared in each of three attempts
 * ZMQNET_ESTATE      the replica cannot take a snapshot or has not been started, or the existing
 *                    file is not a backup, is further ahead, or is from an unrelated log
 * ZMQNET_ESECURITY   the client's key lacks the right `operate`
 * ZMQNET_EDEADLK     the function was called from a callback
 * Any thread, and several threads at once. Blocks for at most the timeout, plus the time for disk
 * operations. Calling zmqnet_stop() or zmqnet_close() in another thread ends the transfer, and
 * zmqnet_close() waits for this function to return. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_backup(zmqnet_node *node, const char *log,
                                                 const char *path, uint32_t timeout_ms,
                                                 uint64_t *index, struct zmqnet_diag *diag);

/* Write a backup that can be cancelled. Once is_cancelled(arg) returns true, the call fails with
 * ZMQNET_ECLOSED and leaves `path` unchanged. In all other respects, it behaves like
 * zmqnet_raft_backup().
 * is_cancelled  is polled in the calling thread for each chunk, every 50 ms while a client is
 *               waiting, and before the file is given its name. May be NULL. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_backup_until(zmqnet_node *node, const char *log,
                                                       const char *path, uint32_t timeout_ms,
                                                       bool (*is_cancelled)(void *arg), void *arg,
                                                       uint64_t *index, struct zmqnet_diag *diag);

/* ---- status and closing --------------------------------------------------------------------- */

/* Get the status of the log at this replica. To get the members and their progress as well, use
 * zmqnet_status_get().
 * status     receives the status. status->leader is valid until zmqnet_raft_close().
 * size       sizeof *status.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_raft_status_get(zmqnet_raft *raft, struct zmqnet_raft_status *status,
                                       size_t size);

/* Report a problem in the program that an operator must solve, such as a failed migration. While
 * the problem is set, the health report lists it as ZMQNET_PROBLEM_PROGRAM, with the text in its
 * remedy, and `zmqnet wait --log` does not succeed.
 * The replica stays ready and continues to serve. The problem is not replicated. It remains set at
 * this replica until the program clears it here, or until the process restarts.
 * raft       a log. Passing a shard sets the problem for the shard's whole log.
 * text       a description for the operator, which replaces any earlier one. It is copied, and
 *            truncated to 255 bytes. NULL or "" clears the problem.
 * Any thread, including callbacks. Does not block. */
ZMQNET_API void zmqnet_raft_set_problem(zmqnet_raft *raft, const char *text);

/* A histogram of the durations measured since the log was opened. counts[i] is the number of
 * durations that exceed the previous bucket's bound and are at most ZMQNET_TIMING_BOUND_US(i). The
 * last bucket has no upper bound. */
#define ZMQNET_TIMING_BUCKETS 22
#define ZMQNET_TIMING_BOUND_US(i) (UINT64_C(32) << (i))
struct zmqnet_timing {
    uint64_t counts[ZMQNET_TIMING_BUCKETS];
    uint64_t sum_us;
};

struct zmqnet_raft_timings {
    struct zmqnet_timing commit;   /* leader: append to commit, sampling one entry at a time */
    struct zmqnet_timing fsync;    /* writing a WAL record, until it is durable */
    struct zmqnet_timing apply;    /* applying a batch of entries */
    struct zmqnet_timing snapshot; /* taking a snapshot here, until it is durable */
};

/* Get the latency histograms for one of a node's logs.
 * log        the name of the log, or "" for the unnamed log.
 * timings    on success, receives the histograms.
 * size       sizeof *timings.
 * Returns 0, or ZMQNET_EINVAL if the node has no such log.
 * Any thread, once all logs have been opened. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_timings_get(zmqnet_node *node, const char *log,
                                                      struct zmqnet_raft_timings *timings,
                                                      size_t size);

/* Transfer leadership to another replica, if one can take over. This is the leadership transfer of
 * the Raft dissertation, section 3.10. Call it first if your program stops the node before it calls
 * zmqnet_raft_close(), because zmqnet_stop() starts a transfer but does not wait for it.
 * Any thread, but not a callback. Blocks for at most half a second. If the log uses the service
 * core, the function first waits for the running tasks, as zmqnet_service_close() does. If the
 * program drives the node itself, this function runs turns of the loop, so no other thread may
 * drive the node during the call. */
ZMQNET_API void zmqnet_raft_transfer_leadership(zmqnet_raft *raft);

/* Stop and close a log. The function transfers leadership, stops the log, releases its data
 * directory, and sets *raft to NULL. The node and its other logs keep running. Nothing happens if
 * *raft is NULL. In a child of fork(), the function only sets *raft to NULL.
 *
 * Appends in flight end with ZMQNET_EUNKNOWN, or with ZMQNET_ECLOSED if they never reached a
 * leader. No callback runs after this function returns, with one exception: calls on a node that
 * has not been started complete when the node is started or closed.
 *
 * Before the log stops, it applies the committed entries and takes a snapshot, or calls `sync` if
 * the state is on disk. This is called a clean stop. It lets a changed program start from the saved
 * state instead of replaying old entries. Because callbacks still run during the call, keep the
 * state usable, and do not hold a lock that a callback needs. No snapshot is taken if nothing was
 * applied since the last snapshot, if the replica has stopped applying entries, or if its state
 * differs from a member's.
 *
 * The time limit for a clean stop is the node's options.stop_snapshot_ms, of which half is
 * available for applying entries. When the limit expires, a child process that is running `save` is
 * killed. If `save` is running in a thread, its writes fail as soon as the stream's buffer is
 * flushed. At its next startup, the replica then replays the entries and checks the results.
 * Any thread, but not a callback. Blocks for at most the time limit plus one second. In addition,
 * it waits for the running callback, for a `save` in a thread, for disk operations in flight, and
 * for one completion callback of each pending call. If the program drives the node itself, this
 * function runs turns of the loop, so no other thread may drive the node during the call. */
ZMQNET_API void zmqnet_raft_close(zmqnet_raft **raft);

#ifdef __cplusplus
}
#endif
#endif
