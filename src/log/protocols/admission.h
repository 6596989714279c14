/* SPDX-License-Identifier: MIT */
/*
 * Admission control at the leader: which command is appended when. The rules are ours.
 *
 *     offer --> waiting for room (a fair queue) --> in the log, unapplied (a ring)
 *
 *   1. A command that is already queued, or is in the log and unapplied, is not added again. So a
 *      retry costs no second entry.
 *   2. Owners are served round-robin, whichever replicas forward their commands. The queue is
 *      bounded in number and in bytes. An owner is refused if it holds three times as much of the
 *      queue as is still free.
 *   3. The log has room while `apply` and the disk, at their recent pace, can process its backlog
 *      within ZN_ADMISSION_BACKLOG_US. A longer backlog would only add latency. The recent pace
 *      says nothing about a new burst, so a burst begins with a small window of entries, which
 *      doubles as they are applied (slow start, RFC 5681).
 *   4. A command is refused if its caller would time out before everything ahead of it is
 *      processed. This is checked when the command arrives, and again when it is first in the
 *      queue. So under overload, the work goes to callers that are still waiting (load shedding).
 *   5. A new term refuses all queued commands.
 *   6. A refusal answers every try of the command, from every replica, while all of those tries are
 *      still waiting. So each replica can tell its caller that the command was never applied.
 *
 * In a transactional log, commands leave the queue in rounds (log/group/round_driver.h), and a
 * command counts as being in the log once its execution has begun. Rounds take the place of rule 3,
 * and the execution time is part of the pace.
 */
#ifndef ZN_LOG_PROTOCOLS_ADMISSION_H
#define ZN_LOG_PROTOCOLS_ADMISSION_H

#include "base/fair_queue.h"
#include "base/index.h"
#include "log/protocols/limits.h"
#include "mesh/wire/caller.h"
#include "raft/entry.h"

struct zn_admission_offer {
    struct zn_raft_command *command;
    struct zn_caller caller;
    int from; /* the slot of the replica that proposes it */
    uint64_t deadline_us;
};

/* A command that waits in the queue. */
struct zn_admission_item {
    struct zn_fair_item in_queue;    /* must be first; `next` also links the free list */
    struct zn_raft_command *command; /* a reference */
    struct zn_caller caller;
    uint32_t number; /* this item's index in `items` */
    /* The earliest deadline among all tries of this command. */
    uint64_t deadline_us;
    uint64_t abandoned_us; /* by this time, the callers of all its tries have stopped waiting */
    struct zn_admission_proposer {
        int16_t slot;
        uint16_t tries_n; /* 0: this element is unused */
    } proposers[ZN_ADMISSION_PROPOSERS_MAX];
};

struct zn_admission_entry {
    uint64_t index;
    uint32_t bytes;
};

struct zn_admission_queue {
    struct zn_fair_queue waiting;
    /* The capacity of `items` and of `entries`. It is a power of two, and grows with use. */
    uint32_t capacity;
    struct zn_admission_item **items; /* each is allocated once, and then reused */
    struct zn_fair_item *free;
    uint32_t fresh; /* the index of the first item that has never been used */

    /* The ring of commands that are in the log but not applied yet. They are numbered
     * consecutively, and number i is at i % capacity. */
    struct zn_admission_entry *entries;
    uint64_t first, end; /* the ring holds the numbers [first, end) */
    uint64_t unapplied_bytes;
    /* The limit on the total size of the queued commands. The driver may change it at any time. */
    uint64_t waiting_bytes_max;

    /* Finds a command by its id. An even value refers to an element of `items`, and an odd value to
     * an element of `entries`. */
    struct zn_index by_id;

    uint64_t term; /* the term in which this replica leads, or 0 if it does not lead */
    /* The next fields measure the recent speed of the callbacks and of the disk. Each is 0 until it
     * has been measured. */
    uint64_t apply_ns; /* time to apply one entry: a moving average */
    /* The moving average of the time to execute one command. It is 0 unless the log is
     * transactional. */
    uint64_t execute_ns;
    /* The total size and duration of recent writes of long WAL records, which give the disk's
     * speed. Both sums decay over time. */
    uint64_t written_bytes, written_us;
    struct zn_admission_window {
        uint64_t entries_n;
        uint64_t needed_us; /* when the backlog last reached ZN_ADMISSION_WINDOW_MIN */
        /* The first queued command waits only because the log already has `entries_n` unapplied
         * entries. The slow-start window grows only while this is set. */
        bool is_full;
    } window;
};

/* Initializes the queue. Returns 0 or ZMQNET_ENOMEM. The seed must be secret. An all-zero queue may
 * be closed. */
int zn_admission_open(struct zn_admission_queue *queue, uint64_t seed);
void zn_admission_close(struct zn_admission_queue *queue);
/* Shrinks the tables to their initial size, if the queue and the ring are empty. */
void zn_admission_shrink(struct zn_admission_queue *queue);

/* Queues a command by rules 1, 2 and 4, and takes a reference to it. Returns false if the command
 * is refused. */
bool zn_admission_offer(struct zn_admission_queue *queue, const struct zn_admission_offer *offer,
                        uint64_t now_us);

enum zn_admission_verdict {
    ZN_ADMISSION_WAIT, /* the first command must wait, or the queue is empty */
    ZN_ADMISSION_APPEND,
    ZN_ADMISSION_REFUSE,
};

/* Applies rules 3 to 5 to the first command in the queue. `unapplied_n` is the number of unapplied
 * entries in the log. */
enum zn_admission_verdict zn_admission_judge(struct zn_admission_queue *queue, uint64_t unapplied_n,
                                             uint64_t now_us);
/* Returns how many commands to offer to a round. That is more than the round can probably execute
 * in its time slice. */
uint32_t zn_admission_round_size(const struct zn_admission_queue *queue, uint64_t slice_us);
/* Returns whether rule 4 refuses a command that has `ahead_n` commands ahead of it in a round. */
bool zn_admission_is_too_late(const struct zn_admission_queue *queue,
                              const struct zn_admission_item *item, uint32_t ahead_n,
                              uint64_t now_us);
/* Returns the first command in the queue, or NULL if the queue is empty. */
static inline struct zn_admission_item *zn_admission_head(const struct zn_admission_queue *queue)
{
    return (struct zn_admission_item *)queue->waiting.head;
}

static inline struct zn_admission_item *zn_admission_next(const struct zn_admission_item *item)
{
    return (struct zn_admission_item *)item->in_queue.next;
}

/* Moves a command from the queue to the ring, after it has been appended at `index`. */
void zn_admission_pop(struct zn_admission_queue *queue, struct zn_admission_item *item,
                      uint64_t index);
/* Removes a refused command, from any position in the queue. */
void zn_admission_remove(struct zn_admission_queue *queue, struct zn_admission_item *item);

static inline bool zn_admission_has_waiting(const struct zn_admission_queue *queue)
{
    return queue->waiting.head != NULL;
}

/* Drops the entries up to `index` from the ring. */
void zn_admission_applied(struct zn_admission_queue *queue, uint64_t index);
/* Adds an unapplied entry that a new leader finds in its log, so that rule 1 covers it. Call in log
 * order, while the queue is empty. */
void zn_admission_adopt(struct zn_admission_queue *queue, const struct zn_raft_command *command,
                        uint64_t index);

void zn_admission_time_apply(struct zn_admission_queue *queue, uint32_t entries_n,
                             uint64_t took_us);
void zn_admission_time_execute(struct zn_admission_queue *queue, uint32_t commands_n,
                               uint64_t took_us);
void zn_admission_time_write(struct zn_admission_queue *queue, uint64_t bytes, uint64_t took_us);

#endif
