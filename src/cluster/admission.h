/* SPDX-License-Identifier: MIT */
/*
 * Admission control at the leader: which command is appended when. The rules are ours.
 *
 *     first                admitted              end
 *       | in the log, unapplied | waiting for room |      one ring, in the order of arrival
 *
 *   1. A command that is here already is not taken again. So a retry costs no second entry.
 *   2. Commands wait in one FIFO queue, wherever they come from. It is bounded in number and in
 *      bytes; beyond that, a command is refused.
 *   3. There is room while `apply` and the disk can work off what is in the log within
 *      ZN_ADMISSION_BACKLOG_US, at their recent pace. A longer backlog would only add latency.
 *   4. A command whose caller would give up before all that is ahead of it is worked off is
 *      refused: when it arrives, and again when it is first in the queue. So under overload, the
 *      work goes to callers that still wait (load shedding).
 *   5. A new term refuses all that wait.
 */
#ifndef ZN_CLUSTER_ADMISSION_H
#define ZN_CLUSTER_ADMISSION_H

#include "base/index.h"
#include "base/limits.h"
#include "raft/entry.h"

struct zn_admission_item {
    struct zn_raft_command *command; /* a reference, while it waits */
    uint64_t index;                  /* of its entry; 0: it has none */
    uint64_t deadline_us;            /* the latest of its callers */
    uint32_t bytes;
    int16_t from;   /* the slot of the replica that has proposed it */
    bool is_shared; /* another replica has proposed it since, and relies on it */
};

struct zn_admission_queue {
    struct zn_admission_item *items; /* number i is at i % ZN_ADMISSION_ITEMS_MAX */
    uint64_t first, admitted, end;   /* numbers */
    struct zn_index by_id;           /* of those that wait or have an entry */
    uint64_t waiting_bytes;
    uint64_t unapplied_bytes;
    uint64_t term; /* in which this replica leads; 0: it does not */
    /* The recent pace; 0: not known. */
    uint64_t apply_ns;                  /* a moving average, for an entry */
    uint64_t written_bytes, written_us; /* decaying sums, of long WAL records */
};

/* Returns 0 or ZMQNET_ENOMEM. The seed is secret. An all-zero queue may be closed. */
int zn_admission_open(struct zn_admission_queue *queue, uint64_t seed);
void zn_admission_close(struct zn_admission_queue *queue);

/* Rules 1, 2 and 4. Takes a reference. Returns false if the command is refused. */
bool zn_admission_offer(struct zn_admission_queue *queue, struct zn_raft_command *command, int from,
                        uint64_t deadline_us, uint64_t now_us);

enum zn_admission_verdict {
    ZN_ADMISSION_WAIT, /* or nothing waits */
    ZN_ADMISSION_APPEND,
    ZN_ADMISSION_REFUSE,
};

/* Rules 3 to 5, for the first command that waits. `unapplied_n`: entries in the log. */
enum zn_admission_verdict zn_admission_judge(const struct zn_admission_queue *queue,
                                             uint64_t unapplied_n, uint64_t now_us);
static inline const struct zn_admission_item *
zn_admission_head(const struct zn_admission_queue *queue)
{
    return &queue->items[queue->admitted % ZN_ADMISSION_ITEMS_MAX];
}
/* It has become this entry; 0: it is refused. */
void zn_admission_pop(struct zn_admission_queue *queue, uint64_t index);

static inline bool zn_admission_has_waiting(const struct zn_admission_queue *queue)
{
    return queue->admitted < queue->end;
}

/* Forgets the entries up to this one. */
void zn_admission_applied(struct zn_admission_queue *queue, uint64_t index);
/* For a new leader, while nothing waits: its log has this unapplied entry, behind all others. */
void zn_admission_adopt(struct zn_admission_queue *queue, const struct zn_raft_command *command,
                        uint64_t index);

void zn_admission_time_apply(struct zn_admission_queue *queue, uint32_t entries_n,
                             uint64_t took_us);
void zn_admission_time_write(struct zn_admission_queue *queue, uint64_t bytes, uint64_t took_us);

#endif
