/* SPDX-License-Identifier: MIT */
/*
 * Client sessions (Raft dissertation, 6.3): the recent results of each client's commands.
 *
 * The table is a part of the replicated state. Every replica changes it in the same way, in the
 * order of the log, and every snapshot contains it. So a retry is applied once and gets the same
 * result, at any replica and after any change of leaders. A session begins with the client's first
 * command, and expires when the table needs its place.
 *
 * A reply is freed as soon as a later command of its client confirms it, unless it is so short that
 * it takes no memory of its own. The rest of the result stays until the table is full.
 *
 * When the table reaches its limit on results or on reply bytes, it evicts many results at once:
 *
 * 1. It drops the results that clients have confirmed, oldest first, until it is half empty.
 * 2. Until a quarter is free, it drops the oldest result of whichever session holds most. This
 *    spares the newest half, because otherwise the results of departed clients would crowd out
 *    the results of active clients.
 *
 * No command is applied twice, whatever a client confirms.
 */
#ifndef ZN_RAFT_SESSIONS_H
#define ZN_RAFT_SESSIONS_H

#include <stddef.h>
#include <stdint.h>

#include "base/ranges.h"
#include "zmqnet.h"

struct zn_sessions;

/* Stored as the `code` of a result, instead of the application's code, if the command's reply was
 * too long. */
#define ZN_SESSION_REPLY_TOO_LONG (-1)

struct zn_session_result {
    uint64_t index; /* the index of the entry that was applied */
    /* The application's code, ZN_SESSION_REPLY_TOO_LONG, or the status of an aborted
     * transaction. */
    int32_t code;
    const void *reply; /* valid until the next call */
    uint32_t bytes;
    bool is_lost; /* the command was applied, but its result is not known any more */
};

enum zn_session_verdict {
    ZN_SESSION_NEW,     /* apply the command, and add its result */
    ZN_SESSION_APPLIED, /* a retry, whose result is known */
    ZN_SESSION_EXPIRED, /* perhaps a retry, whose result is gone: do not apply it */
};

/* Creates a table for results_max results and as many sessions. All replicas must use the same
 * results_max. If the replies exceed reply_bytes_max in total, results lose only their replies,
 * which does not affect what is applied. The table also keeps the newest reply that is longer than
 * reply_bytes_max. The seed must be secret, as for zn_index_init(), and affects no result. Returns
 * 0 or ZMQNET_ENOMEM. */
int zn_sessions_open(struct zn_sessions **sessions, uint32_t results_max, uint64_t reply_bytes_max,
                     uint64_t seed);
void zn_sessions_close(struct zn_sessions **sessions);
/* Lowers reply_bytes_max of an empty table, but leaves room for a short reply in every result.
 * Replicas may differ in this limit. */
void zn_sessions_limit_replies(struct zn_sessions *sessions, uint64_t reply_bytes_max);
uint64_t zn_sessions_reply_bytes_max(const struct zn_sessions *sessions);

/* Looks up a command, and fills in *result for a retry. `since` is as in struct zn_raft_command. If
 * it is 0, the command's session is assumed not to have expired. */
enum zn_session_verdict zn_sessions_find(struct zn_sessions *sessions, struct zmqnet_id id,
                                         uint64_t since, struct zn_session_result *result);
/* Adds the result of a command for which zn_sessions_find() returned NEW. The table may have
 * changed since that call. Copies the reply. Returns 0 or ZMQNET_ENOMEM. After ZMQNET_ENOMEM this
 * replica has diverged, and must stop. */
int zn_sessions_add(struct zn_sessions *sessions, struct zmqnet_id id,
                    const struct zn_session_result *result);
/* Records that the client `origin` will never retry the sequence numbers in `confirmed`, so that
 * their replies can be freed. Call it after zn_sessions_add(). Returns 0 or ZMQNET_ENOMEM, as that
 * function does. */
int zn_sessions_confirm(struct zn_sessions *sessions, uint64_t origin, struct zn_range confirmed);
/* Returns the index of the last result that was added, or 0 if there was none. */
uint64_t zn_sessions_last_index(const struct zn_sessions *sessions);
/* Returns the table's copy of the reply that was added last. */
const void *zn_sessions_last_reply(const struct zn_sessions *sessions);

/* Callbacks for saving and loading the table. They return 0, or an error that ends the save or
 * load. */
typedef int zn_sessions_write_fn(const void *data, size_t bytes, void *arg);
typedef int zn_sessions_read_fn(void *data, size_t bytes, void *arg);

int zn_sessions_save(const struct zn_sessions *sessions, zn_sessions_write_fn *write, void *arg);
/* Replaces the whole table with a saved one. If the saved table had higher limits, as in a backup
 * of an earlier release, its oldest results and sessions expire. Returns 0, the error of `read`,
 * ZMQNET_EINVAL if the data is invalid, or ZMQNET_ENOMEM. After an error the table is empty. */
int zn_sessions_load(struct zn_sessions *sessions, zn_sessions_read_fn *read, void *arg);
/* Returns the highest log index that appears in the table. In a valid snapshot, it does not exceed
 * the snapshot's last index. */
uint64_t zn_sessions_highest_index(const struct zn_sessions *sessions);

#endif
