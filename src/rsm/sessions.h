/* SPDX-License-Identifier: MIT */
#ifndef ZN_RAFT_CALLERS_H
#define ZN_RAFT_CALLERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "zmqnet.h"

/*
 * The callers of a log and their last answers. This table is a part of the replicated state: every
 * replica uses it in the same way, in the order of the log, and every snapshot has it. So a retry is applied
 * once and gets the same answer, at any replica and after any change of leaders.
 */
struct zn_raft_callers;

struct zn_raft_answer {
    uint64_t index; /* of the entry that was applied */
    int32_t code;
    const void *reply; /* valid until the next call */
    uint32_t bytes;
    bool is_lost; /* applied by a former process, which has not left the answer */
};

enum zn_raft_seen {
    ZN_RAFT_SEEN_NEVER, /* apply it, and tell the answer */
    ZN_RAFT_SEEN_DONE,  /* the answer is known */
    ZN_RAFT_SEEN_MAYBE, /* perhaps applied long ago, and the answer is gone: do not apply it */
};

/* Of answers_max answers, the oldest ones make room for new ones. All replicas have to use the same number. Of replies
 * with more than reply_bytes_max bytes in all, the oldest ones are lost; what is applied does not depend on them. The
 * seed is secret, as that of zn_index_init(), and changes no result. Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_callers_open(struct zn_raft_callers **c, uint32_t answers_max, uint64_t reply_bytes_max,
                         uint64_t seed);
void zn_raft_callers_close(struct zn_raft_callers **c);

/* since: as in struct zn_raft_command. */
enum zn_raft_seen zn_raft_callers_find(const struct zn_raft_callers *c, struct zmqnet_id id,
                                       uint64_t since, struct zn_raft_answer *answer);
/* After SEEN_NEVER; copies the reply, which has reply_bytes_max bytes at most. Returns 0 or ZMQNET_ENOMEM:
 * then this replica differs from the others, and must stop. */
int zn_raft_callers_add(struct zn_raft_callers *c, struct zmqnet_id id,
                        const struct zn_raft_answer *answer);
/* The index of the last answer; 0: there was none. */
uint64_t zn_raft_callers_last(const struct zn_raft_callers *c);

/* write and read: 0, or an error that is returned at once. Loading replaces everything; returns also
 * ZMQNET_EINVAL (no table of these limits) and ZMQNET_ENOMEM, and then the table is empty. */
int zn_raft_callers_save(const struct zn_raft_callers *c,
                         int (*write)(const void *data, size_t bytes, void *arg), void *arg);
int zn_raft_callers_load(struct zn_raft_callers *c,
                         int (*read)(void *data, size_t bytes, void *arg), void *arg);

#endif
