/* SPDX-License-Identifier: MIT */
/*
 * Client sessions (Raft dissertation, 6.3): the recent results of each client's commands.
 *
 * The table is a part of the replicated state. Every replica changes it in the same way, in the
 * order of the log, and every snapshot has it. So a retry is applied once and gets the same result,
 * at any replica and after any change of leaders. A session begins with the client's first command,
 * and expires when the table needs its place.
 *
 * A reply is freed as soon as a later command of its client confirms it, unless it is so short that
 * it takes no memory of its own. The rest of the result stays until the table is full.
 *
 * A table that is full, of results or of the bytes of their replies, makes room for many at once:
 *
 * 1. It drops those that their client has confirmed, oldest first, until it is half empty.
 * 2. Until a quarter is free, it drops the oldest one of whichever session holds most. This spares
 *    the newest half: else the leftovers of clients that have gone would crowd out those at work.
 *
 * No command is applied twice, whatever a client confirms.
 */
#ifndef ZN_RAFT_SESSIONS_H
#define ZN_RAFT_SESSIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/ranges.h"
#include "zmqnet.h"

struct zn_sessions;

#define ZN_SESSION_REPLY_TOO_LONG (-1) /* in place of the application's code */

struct zn_session_result {
    uint64_t index; /* of the entry that was applied */
    int32_t code;   /* the application's, the one above, or the status of an aborted transaction */
    const void *reply; /* valid until the next call */
    uint32_t bytes;
    bool is_lost; /* the command was applied, but its result is not known any more */
};

enum zn_session_verdict {
    ZN_SESSION_NEW,     /* apply it, and add the result */
    ZN_SESSION_APPLIED, /* a retry, whose result is known */
    ZN_SESSION_EXPIRED, /* perhaps a retry, whose result is gone: do not apply it */
};

/* Holds results_max results, and as many sessions. All replicas have to use the same number.
 * Beyond reply_bytes_max in all, results lose only their replies, which does not affect what is
 * applied. In addition, the table holds the newest reply that is longer than reply_bytes_max.
 * The seed is secret, as that of zn_index_init(), and changes no result.
 * Returns 0 or ZMQNET_ENOMEM. */
int zn_sessions_open(struct zn_sessions **sessions, uint32_t results_max, uint64_t reply_bytes_max,
                     uint64_t seed);
void zn_sessions_close(struct zn_sessions **sessions);
/* Lowers reply_bytes_max of an empty table, but leaves room for a short reply in every result.
 * Replicas may differ in this limit. */
void zn_sessions_limit_replies(struct zn_sessions *sessions, uint64_t reply_bytes_max);
uint64_t zn_sessions_reply_bytes_max(const struct zn_sessions *sessions);

/* since: as in struct zn_raft_command; 0: no session can have expired. */
enum zn_session_verdict zn_sessions_find(struct zn_sessions *sessions, struct zmqnet_id id,
                                         uint64_t since, struct zn_session_result *result);
/* After NEW, which may have been the verdict of an earlier state of the table. Copies the reply.
 * Returns 0, or ZMQNET_ENOMEM: then this replica has diverged, and must stop. */
int zn_sessions_add(struct zn_sessions *sessions, struct zmqnet_id id,
                    const struct zn_session_result *result);
/* After that, with what the command confirms. Returns likewise. */
int zn_sessions_confirm(struct zn_sessions *sessions, uint64_t origin, struct zn_range confirmed);
/* The index of the last result; 0: there was none. */
uint64_t zn_sessions_last_index(const struct zn_sessions *sessions);
/* The table's copy of the reply that was added last. */
const void *zn_sessions_last_reply(const struct zn_sessions *sessions);

/* Both return 0, or an error, which ends the save or load. */
typedef int zn_sessions_write_fn(const void *data, size_t bytes, void *arg);
typedef int zn_sessions_read_fn(void *data, size_t bytes, void *arg);

int zn_sessions_save(const struct zn_sessions *sessions, zn_sessions_write_fn *write, void *arg);
/* Replaces everything. If the saved table had higher limits, as in a backup of an earlier release,
 * its oldest results and sessions expire. Also returns ZMQNET_EINVAL (no table saves such bytes) or
 * ZMQNET_ENOMEM. After an error the table is empty. */
int zn_sessions_load(struct zn_sessions *sessions, zn_sessions_read_fn *read, void *arg);
/* Of all that the table names. That of a valid snapshot is not beyond its last entry. */
uint64_t zn_sessions_highest_index(const struct zn_sessions *sessions);

#endif
