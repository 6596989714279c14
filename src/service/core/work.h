/* SPDX-License-Identifier: MIT */
/*
 * The rules of timers, periodic commands and tasks. Every function runs in a transaction at the
 * leader, and decides by the log's time.
 *
 *     pending --> RUNNING --> deleted
 *        ^         |   |
 *        '---------'   '--> SUSPENDED, until an operator retries or discards it
 *
 *   1. RUNNING is committed before an attempt starts. So the next leader can count an attempt that
 *      has killed its process. Such an attempt is called lost.
 *   2. A leader that is asked to stop first commits an excuse for its term. The attempts of that
 *      term are not lost, however the process then ends.
 *   3. A crash loses all attempts that are running, and not only the one that caused it. So an item
 *      that is lost repeatedly becomes a suspect, and only one suspect runs at a time. An attempt
 *      that ends while its process lives clears the suspicion.
 *   4. A periodic command is never suspended. A failed run is retried until the next run is due.
 *   5. These changes may exceed the size limit of the store, so the queues keep draining while the
 *      store is full. Only the texts of errors can add up, and they have a reserve.
 *   6. When the log's time has gone back, a sweep starts again every delay that began in what is
 *      now the future. A timer for an absolute time stays.
 *   7. A log that was restored as a copy claims nothing until an operator resumes it. The ledger
 *      names the copy that was resumed, so a copy of that copy is paused again.
 */
#ifndef ZN_SERVICE_CORE_WORK_H
#define ZN_SERVICE_CORE_WORK_H

#include "service/core/keys.h"

/* What the core remembers besides the items. It is one record. */
struct zn_ledger {
    uint64_t last_serial;
    uint64_t latest_us;    /* no item has a later set_us, apart from those that a sweep has left */
    uint64_t excused_term; /* rule 2 */
    bool is_held;          /* no work runs, as during an import */
    bool is_sweeping;      /* rule 6 */
    uint64_t resumed_copy; /* rule 7: a part of the copy's id, or 0 */
    struct zn_slice swept; /* the id of the last item that the sweep has examined */
};

/* Receives lines for the replica's log. They are true only once the transaction has committed. */
struct zn_notes {
    void (*write)(enum zmqnet_level level, const char *id, const char *text, void *arg);
    void *arg;
};

/* The work during one transaction. The owner sets the first six members, and zeroes the others. */
struct zn_work {
    struct zn_store store;
    const struct zn_release *release;
    const struct zn_notes *notes;
    uint64_t now_us, term;
    uint64_t copy_id; /* of the copy that the log is or descends from, or 0 */

    struct zn_ledger ledger; /* valid between zn_work_begin() and zn_work_end() */
    bool has_ledger_changed;
    /* The earliest due time that this transaction has set, or UINT64_MAX. The scheduler does not
     * poll, so the owner must pass it on. */
    uint64_t first_due_us;
};

/* The other functions of this header must be called between these two. The program may roll the
 * transaction back at any other time. */
void zn_work_begin(struct zn_work *work);
void zn_work_end(struct zn_work *work);

static inline struct zn_key_table zn_work_keys(const struct zn_work *work)
{
    return (struct zn_key_table){&work->store, &work->release->limits, work->now_us};
}

void zn_work_note(const struct zn_work *work, enum zmqnet_level level, const char *id,
                  const char *format, ...) __attribute__((format(printf, 4, 5)));

/* ---- adding and removing ---- */

/* Stores an item, and replaces any item with the same id. Sets its serial and its set_us. */
void zn_work_add(struct zn_work *work, struct zn_item *item);
/* Removes the item of a timer that has fired, or replaces a periodic command by its next run. */
void zn_work_finish(struct zn_work *work, const struct zn_item *item);
/* Makes a failed or suspended item due now, with all of its attempts. */
void zn_work_retry(struct zn_work *work, struct zn_item *item);
void zn_work_set_held(struct zn_work *work, bool is_held);
/* Rule 7. */
bool zn_work_is_paused(const struct zn_work *work);
void zn_work_resume(struct zn_work *work);

/* Adds the periodic commands of the release that have no item. With `checks_schedules`, it also
 * moves the next runs whose schedules have changed. */
void zn_work_declare(struct zn_work *work, bool checks_schedules);

/* ---- attempts ---- */

enum zn_attempt_result {
    ZN_ATTEMPT_DONE,
    ZN_ATTEMPT_FAILED,
    ZN_ATTEMPT_FAILED_FOR_GOOD,
    ZN_ATTEMPT_POSTPONED, /* it needs another release, which does not count as a failure */
    ZN_ATTEMPT_CANCELLED, /* it was stopped or never started, which does not count either */
};

struct zn_attempt_outcome {
    enum zn_attempt_result result;
    struct zn_slice error;
    /* After FAILED: the task has chosen the time of its retry, as a delay or as a time. If both are
     * 0, the back-off applies. */
    uint64_t retry_delay_us, retry_at_us;
};

/* Identifies one attempt of an item. */
struct zn_item_claim {
    struct zn_slice id;
    uint64_t serial, term, failures;
};

/* Stores the outcome of an attempt. A success counts even if a former leader reports it. A failure
 * counts only while its attempt is the current one, so it cannot count twice. */
void zn_work_settle(struct zn_work *work, const struct zn_item_claim *claim,
                    const struct zn_attempt_outcome *outcome);
void zn_work_excuse(struct zn_work *work);
/* Requeues a RUNNING item that the leader's scheduler does not hold. */
void zn_work_recover(struct zn_work *work, struct zn_item *item);
void zn_work_claim(struct zn_work *work, struct zn_item *item);

/* Sweeps one batch of items if the time has gone back. Returns whether more remains to be done. */
bool zn_work_sweep(struct zn_work *work);

static inline bool zn_item_is_absolute(const struct zn_item *item)
{
    return item->kind == ZN_WORK_TIMER && item->planned_us != 0;
}

#endif
