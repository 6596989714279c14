/* SPDX-License-Identifier: MIT */
/*
 * An ordered, durable log on a mesh: all replicas apply the same entries in the same order, also after restarts.
 *
 *     zmqnet_open(&node, peers, &options, ...);        a replica
 *     zmqnet_raft_open(&raft, node, &log, ...);        the log, with a folder for each replica
 *     zmqnet_start(node);
 *     zmqnet_raft_append(raft, body, n, 2000, &applied);   at any replica
 *     zmqnet_raft_close(&raft);                        closes the node, too
 *
 * The members of a log are the first 7 replicas of the peers file, unless `"log"` there or `members` below says otherwise. A log
 * is formed when every replica whose role is not "none" has started with an empty folder. From then on it works while a
 * majority runs and is connected. Replicas with the role "none", and witnesses, have no state. They append and ask through the
 * members.
 *
 * A node may have several logs with names, each with its own entries, leader and callbacks. They share the connections and the
 * syncs of the disk, so their folders should be on the same one. What one log does is in no order with what another one does.
 *
 * Threads. The callbacks of a log run one at a time, in a thread of their own, and may block; with `apply_in_loop` most
 * of them run in the node's loop. Only `save` runs beside the others. Any thread may call the functions. Functions that
 * block must not be called from callbacks of the log or of the node, and need a thread that drives the node
 * (zmqnet_start()). The log has no thread before the node runs, so a program may become a daemon in between. If the
 * program forks while the log runs, the child may only call zmqnet_raft_close().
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
    uint64_t index;      /* grows; some numbers are left out */
    struct zmqnet_id id; /* of the append, which is applied once */
    const void *body;    /* NULL if body_bytes is 0 */
    size_t body_bytes;
};

struct zmqnet_raft_options {
    const char *folder; /* of this log and replica alone; made if missing, in an existing folder */
    /* Tells the logs of a mesh apart: the same at all replicas. At most 64 characters of [A-Za-z0-9._-].
     * NULL is the same as "". */
    const char *name;
    /* The replicas that vote, as "alpha,bravo,charlie", the same at all replicas; the others keep no log. NULL: the
     * members follow the peers file. */
    const char *members;
    bool replace; /* the others have a log: never begin a new one, even if all folders are empty */
    /* A copy from `zmqnet backup`, with which a new log begins, in empty folders, when all replicas have the same copy;
     * read by zmqnet_raft_open(). A regular file of this user or of root, which nobody else can
     * write. NULL: none. */
    const char *restore;

    /* Apply an entry. At each start `load` gets the last snapshot, and then all later entries are applied again: so
     * change the state, and nothing else. The same state and entry must give the same result at every replica: no clock,
     * no random numbers, nothing that can fail at one replica alone.
     * reply, reply_bytes   may be set, to at most ZMQNET_ENTRY_MAX bytes that stay valid until the next callback.
     * Returns 0, or a code of 1..ZMQNET_RAFT_CODE_MAX, which the caller gets. Any other value counts as 1. */
    int (*apply)(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg);
    /* Write the whole state. Returns 0, or -1: the log tries again later.
     * Runs in a child process, which has the memory as it was after an entry, while `apply` goes on. As after every
     * fork() there is no other thread: take no lock that another thread may have held. malloc() and stdio of glibc work.
     * Of the descriptors only 0..2 are open, and `to` has none: fileno() fails. The program gets SIGCHLD when the child has ended. */
    int (*save)(FILE *to, void *arg);
    /* For programs that cannot save in a child, for example because the state is behind locks: hold the state as it is
     * now, with a read transaction or a copy. Runs in order with `apply`. Returns 0: `save` follows once, in a thread
     * beside all callbacks but `load`, and writes what is held. Or -1: the log tries again later. NULL: `save` runs in
     * a child. */
    int (*save_begin)(void *arg);
    /* For programs whose state is on disk, for example in a database; beside save_begin. `apply` writes entry->index there
     * in one transaction with its changes, also if it refuses the entry. This function makes the state durable, and
     * sets *index to that number, 0 before the first entry. After a restart only what the state lacks is applied, and
     * `save_begin` and `save` run only when another replica needs the state. `load` replaces it in one transaction,
     * with the number. Runs in zmqnet_raft_open(), and then in order with `apply`. Returns 0, or -1: the log tries again
     * later, or does not open. NULL: the state is in memory. */
    int (*sync)(uint64_t *index, void *arg);
    /* Replace the whole state by a saved one. Returns 0, or -1: the log stops. A backup that was taken while there was no
     * leader also holds entries that were not applied yet: `apply` then runs for each, in the thread of `load`.
     * `from` gives verified bytes only. It can seek, and has no descriptor: fileno() fails. After
     * a short read, ferror() tells a failure from the end; then the log stops in any case. */
    int (*load)(FILE *from, void *arg);
    /* What a person should know; diag has the sentence. ZMQNET_ESYSTEM: the log cannot read or write a file, and tries
     * again. 0: the disk works again, or a file is repaired.
     * ZMQNET_EREFUSED: messages that no correct replica sends. ZMQNET_ECONFIG: a folder is
     * new, damaged, or of another log. ZMQNET_ESTATE: a new log begins. ZMQNET_EDIFFERS: replicas have different states.
     * With `stopped`, the log has ended at this replica, which should be stopped. May be NULL. */
    void (*trouble)(const struct zmqnet_diag *diag, bool stopped, void *arg);
    void *arg;
    /* Run `apply`, `answer` and the callbacks of the calls below in the node's loop, which saves two changes of threads for each
     * entry. None of them may block then. `save_begin`, `sync` and `load` always run in a thread of the log. */
    bool apply_in_loop;
    /* A leader answers reads without a message to the others, and another replica asks only the leader. After the sudden
     * end of a leader, writes wait for a second more. Reads may be old if one monotonic clock runs more than four times as
     * fast as another. With false, reads depend on no clock. */
    bool leases;
    /* The channel of clients, and of replicas that keep no log; below ZMQNET_CHANNEL_REPLICAS. The same at all replicas,
     * and another one for each log. 0: none of them can append. */
    unsigned clients;
    /* Answer a question of a client about the state, which has everything that was acknowledged anywhere before the
     * question came. Reply and result as in apply; or ZMQNET_LATER: zmqnet_answer() gives the answer. NULL: clients
     * cannot ask. */
    int (*answer)(const struct zmqnet_message *question, const void **reply, size_t *reply_bytes,
                  void *arg);
    /* The replicas compare what `apply` replies, so that they notice when their states begin to differ (ZMQNET_EDIFFERS). A
     * program that keeps a digest of its state, for example the sum of the hashes of all records, can have that compared,
     * too. Runs after each `apply`, and returns at once. NULL: there is none. */
    uint64_t (*digest)(void *arg);
    /* End the log at this replica if its state is not that of a majority; also if a new version of the program replies
     * differently, and the others do not have it yet. */
    bool stop_on_difference;
};

/* Refusals on the channel of clients, beside the codes of `apply`. zmqnet_raft_result() turns them into a status. */
#define ZMQNET_RAFT_NO_LEADER ZMQNET_CODE_TRY_ANOTHER /* this try has appended nothing */
#define ZMQNET_RAFT_UNKNOWN ZMQNET_CODE_MAYBE_DONE    /* the entry may still be applied */
#define ZMQNET_RAFT_CODE_MAX 65532                    /* the largest code of `apply` */

/* Open the log of a replica.
 * raft       set on success; free with zmqnet_raft_close().
 * node       a replica that has not started. zmqnet_raft_close() of its last log closes the node, too. The log uses the
 *            channel ZMQNET_CHANNEL_MAX. The limit options.message_max of the node must be at least 4 MiB.
 * options    copied.
 * diag       on failure: the problem and the remedy; may be NULL.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ECONFIG (the folder belongs to another replica, is used by another process, does not fit `restore`,
 * or has damage that no other replica can repair), ZMQNET_ESYSTEM, ZMQNET_ENOMEM, ZMQNET_ESTATE (the node runs, or has this
 * name of a log or this channel already), ZMQNET_EFULL. After an error the node is unchanged. Other damage is no error:
 * `trouble` hears of it, and the others send what is missing. Nor is a file that the disk
 * cannot read, if there are other members: the log waits for it (docs/storage.md).
 * Blocks while the folder is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_open(zmqnet_raft **raft, zmqnet_node *node,
                                               const struct zmqnet_raft_options *options,
                                               struct zmqnet_diag *diag);

/* The result of an append. */
struct zmqnet_applied {
    int status; /* 0: on the disks of a majority, and applied at this replica, or at a member if this one keeps no log.
                 * ENOQUORUM: there was no leader, and the entry will never be applied. EUNKNOWN: the entry may be
                 * applied later. EREFUSED: the members have no such channel of clients. ECLOSED */
    struct zmqnet_id id;
    uint64_t index;    /* status 0: of the entry. Otherwise private: a repeat needs it unchanged */
    int code;          /* status 0: the result of apply */
    const void *reply; /* NULL if reply_bytes is 0 */
    size_t reply_bytes;
};

/* Append an entry, and wait until this replica has applied it.
 * body       body_bytes bytes, at most ZMQNET_ENTRY_MAX; copied; may be NULL if 0.
 * timeout_ms 1..ZMQNET_TIMEOUT_MAX_MS.
 * applied    set if the append began, unless there is no memory for the result; free with free(). May be NULL.
 * Returns the status, or, with *applied left NULL, ZMQNET_EINVAL, ZMQNET_ETOOBIG, ZMQNET_EFULL (24576 appends and
 * reads are open), ZMQNET_ECLOSED, ZMQNET_EDEADLK (from a callback), ZMQNET_ESTATE (no zmqnet_start()),
 * ZMQNET_ENOMEM (the entry may have been applied all the same). Blocks for at most timeout_ms, and the time of a callback. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_append(zmqnet_raft *raft, const void *body,
                                                 size_t body_bytes, uint32_t timeout_ms,
                                                 struct zmqnet_applied **applied);

/* The same without blocking. `done` runs, as a callback of the log, if and only if the function returns 0; `applied` is
 * valid during the callback. NULL: zmqnet_take() gives the result. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_raft_append_async(zmqnet_raft *raft, const void *body, size_t body_bytes,
                         uint32_t timeout_ms,
                         void (*done)(const struct zmqnet_applied *applied, void *arg), void *arg);

/* After ZMQNET_EUNKNOWN: append the entry again, under its own id, so that it is applied once.
 * unknown    the result of an append of this log since it was opened; `body` is the same.
 * Otherwise as zmqnet_raft_append_async(). The status is 0, or ZMQNET_EUNKNOWN again: the first try may still be applied. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_raft_append_again(zmqnet_raft *raft, const struct zmqnet_applied *unknown, const void *body,
                         size_t body_bytes, uint32_t timeout_ms,
                         void (*done)(const struct zmqnet_applied *applied, void *arg), void *arg);

/* Append an entry from a client of the mesh, and wait until a replica has applied it.
 * client     a node with a thread of its own. One without a name asks options.via, or else any replica where the log works:
 *            after a refusal or a silence another one. A replica asks itself. The log applies the entry once.
 * channel    options.clients of the replicas; 1 for `zmqnet serve --data`.
 * The other parameters, the result and the errors are those of zmqnet_raft_append(). ZMQNET_ENEVERSENT: no replica was
 * reached. ZMQNET_EREFUSED: the replicas keep no log, or have another channel. Also the errors of zmqnet_request(). */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_submit(zmqnet_node *client, unsigned channel,
                                                 const void *body, size_t body_bytes,
                                                 uint32_t timeout_ms,
                                                 struct zmqnet_applied **applied);

/* The same without blocking: `done` runs in the loop of the client if, and only if, the function returns 0; NULL:
 * zmqnet_take() gives the result.
 * again      NULL: a new entry. After ZMQNET_EUNKNOWN: the result of the first try, and the same body. The entry keeps
 *            its id, and is applied once. Only the client that made the id can repeat it, and the log forgets a
 *            client when 65536 other ones have appended since its last entry. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_raft_submit_async(zmqnet_node *client, unsigned channel, const struct zmqnet_applied *again,
                         const void *body, size_t body_bytes, uint32_t timeout_ms,
                         void (*done)(const struct zmqnet_applied *applied, void *arg), void *arg);

/* The status of an append, as in struct zmqnet_applied, for a client that sends the messages of docs/raft.md itself, without
 * blocking. ZMQNET_EREFUSED: the replica keeps no log. Any thread. Does not block. */
ZMQNET_API int zmqnet_raft_result(const zmqnet_receipt *receipt);

/* Ask a replica about its state, from a client of the mesh or from any replica: `answer` of the options gives the reply and
 * the code. Otherwise as zmqnet_raft_submit(); `index` is 0. ZMQNET_ENOQUORUM: no replica was sure in time that its state is
 * new. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_ask(zmqnet_node *client, unsigned channel,
                                              const void *question, size_t question_bytes,
                                              uint32_t timeout_ms, struct zmqnet_applied **applied);

/* The same without blocking; `done` as in zmqnet_raft_submit_async(). */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_raft_ask_async(zmqnet_node *client, unsigned channel, const void *question,
                      size_t question_bytes, uint32_t timeout_ms,
                      void (*done)(const struct zmqnet_applied *applied, void *arg), void *arg);

/* Run look(arg) as a callback of the log, once this replica has applied everything that was acknowledged anywhere
 * before this call. A replica that keeps no log has no state: there, use zmqnet_raft_ask().
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ENOQUORUM (no leader within timeout_ms: look does not run), ZMQNET_EFULL,
 * ZMQNET_ECLOSED, ZMQNET_EDEADLK, ZMQNET_ESTATE, ZMQNET_ENOMEM. Blocks until look has run, or for timeout_ms and the time
 * of a callback. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_read(zmqnet_raft *raft, void (*look)(void *arg),
                                               void *arg, uint32_t timeout_ms);

/* The same without blocking. `look` runs, as a callback of the log, if and only if the function returns 0: with status
 * 0, or with ZMQNET_ENOQUORUM or ZMQNET_ECLOSED when the state may be too old. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_raft_read_async(zmqnet_raft *raft, uint32_t timeout_ms,
                                                     void (*look)(int status, void *arg),
                                                     void *arg);

/* The log at this replica. `leader` is valid until zmqnet_raft_close(). zmqnet_status_get() has the same in `logs`, and
 * in `synced` of each peer how far the other replicas are. Any thread. Does not block. */
ZMQNET_API void zmqnet_raft_status_get(zmqnet_raft *raft, struct zmqnet_raft_status *status);

/* Hand leadership over, if another replica can take it. For programs that stop the node themselves before
 * zmqnet_raft_close(). Blocks for half a second at most. */
ZMQNET_API void zmqnet_raft_hand_over(zmqnet_raft *raft);

/* Hand leadership over, end the log, and set *raft to NULL; *raft may be NULL. Open appends end as EUNKNOWN, or as ECLOSED if
 * no leader has had them. The last log also closes the node, after 100 ms for answers on their way, and only then the
 * folders and the memory of all its logs are free. After zmqnet_stop(), callbacks may run until then, too.
 * In a child of fork(), close only the child's copy.
 * Not from a callback. Blocks for a second at most, and the time of a callback, or of a `save` in a thread.
 * The last log also waits for the disk, to note where each WAL ends. */
ZMQNET_API void zmqnet_raft_close(zmqnet_raft **raft);

#ifdef __cplusplus
}
#endif
#endif
