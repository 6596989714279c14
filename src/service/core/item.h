/* SPDX-License-Identifier: MIT */
/*
 * An item of work: one timer, one task, or the next run of a periodic command.
 *
 * An item has one record under its id, and one entry in a queue. There is a queue for each state
 * and function, sorted by due time. So a function that is busy or missing never blocks the items of
 * another function, and items that are not due cost nothing. work.h has the rules.
 */
#ifndef ZN_SERVICE_CORE_ITEM_H
#define ZN_SERVICE_CORE_ITEM_H

#include "service/core/store.h"

/* The kinds of work, as X(name, text, noun). The text is stored. */
#define ZN_WORK_KINDS(X)                                                                           \
    X(PERIODIC, "periodic", "periodic command")                                                    \
    X(TASK, "task", "task")                                                                        \
    X(TIMER, "timer", "timer")

enum zn_work_kind {
#define ZN_WORK_KIND_ENUM(name, text, noun) ZN_WORK_##name,
    ZN_WORK_KINDS(ZN_WORK_KIND_ENUM)
#undef ZN_WORK_KIND_ENUM
        ZN_WORK_KINDS_N
};

const char *zn_work_kind_name(enum zn_work_kind kind);
const char *zn_work_kind_noun(enum zn_work_kind kind);
bool zn_work_kind_parse(struct zn_slice text, enum zn_work_kind *kind);

/* The values are stored. Users see the first four states as "pending". */
enum zn_item_state {
    ZN_ITEM_PENDING = 'p',
    ZN_ITEM_FAILING = 'f', /* it has failed ZN_FAILURES_OF_FAILING times */
    ZN_ITEM_WAITING = 'w', /* the release that tried it last cannot read it */
    ZN_ITEM_SUSPECT = 'q', /* ZN_LOSSES_OF_SUSPECT of its attempts were lost */
    ZN_ITEM_RUNNING = 'r',
    ZN_ITEM_SUSPENDED = 's',
};
#define ZN_ITEM_STATES "fpqrsw" /* in the order of their queues */

const char *zn_item_state_name(enum zn_item_state state);

/* An id is a UUID, or one of these followed by a timer's key or a function's name. */
#define ZN_TIMER_ID_PREFIX "timer:"
#define ZN_PERIODIC_ID_PREFIX "periodic:"
#define ZN_ITEM_ID_MAX (sizeof ZN_TIMER_ID_PREFIX - 1 + ZN_WORK_KEY_MAX)

/* The slices of a stored item point into its record, and stay valid until the callback returns. */
struct zn_item {
    struct zn_slice id;
    enum zn_work_kind kind;
    struct zn_slice function;
    enum zn_item_state state;
    uint64_t due_us;
    uint64_t serial;   /* orders equal due times, and tells a timer from its replacement */
    uint64_t term;     /* in which its last attempt has started */
    uint64_t failures; /* since it was added, or since an operator has retried it */
    /* How many of `failures` came with a retry time that the task chose itself. */
    uint64_t named_retries;
    uint64_t losses; /* attempts in a row during which the leader's process has died */
    /* When due_us was chosen. It is 0 in a record of release 0.4. */
    uint64_t set_us;
    /* For a timer: the absolute time that it was set for, or 0 if it was set with a delay. For a
     * periodic command: the time of the run that is next, or that is being retried. */
    uint64_t planned_us;
    struct zn_slice error_json; /* why the last attempt has failed: a JSON string, or empty */
    struct zn_slice body;
};

/* Returns whether the item is not suspended, but is a health problem. */
static inline bool zn_item_is_failing(const struct zn_item *item)
{
    if (item->state == ZN_ITEM_SUSPENDED || item->state == ZN_ITEM_WAITING)
        return false;
    return item->failures >= ZN_FAILURES_OF_FAILING || item->losses >= ZN_LOSSES_OF_CULPRIT;
}

/* Returns why the item's last attempt did not succeed, as a JSON string, which may be "". */
struct zn_slice zn_item_why(const struct zn_item *item);

/* A text as an item's error_json. A character takes at most 6 bytes. */
struct zn_item_error {
    char json[6 * ZN_WORK_ERROR_MAX + 2];
};

/* Shortens a long text, and replaces invalid UTF-8. The result points into *error. */
struct zn_slice zn_item_error(struct zn_item_error *error, struct zn_slice text);

/* ---- records ---- */

/* Returns false if the record is malformed, which only a foreign or edited backup can cause. */
bool zn_item_parse(struct zn_item *item, struct zn_slice id, struct zn_slice value);
/* Returns false if there is no valid item with this id. */
bool zn_item_find(const struct zn_store *store, struct zn_slice id, struct zn_item *item);
/* Writes the record and the entry. The item must not have another entry. */
void zn_item_write(const struct zn_store *store, const struct zn_item *item);
/* Deletes only the entry. Call it before changing the item's state or due time. */
void zn_item_unqueue(const struct zn_store *store, const struct zn_item *item);
void zn_item_delete(const struct zn_store *store, const struct zn_item *item);

/* Finds the item with the lowest id above `after`, among the ids that begin with `prefix`. */
bool zn_item_next(const struct zn_store *store, const char *prefix, struct zn_slice after,
                  struct zn_item *item);

/* ---- queues ---- */

/* A position in the queues of one state. To begin, set only `state`. */
struct zn_queue_entry {
    enum zn_item_state state;
    struct zmqnet_record record;
    enum zn_work_kind kind;
    struct zn_slice function;
    uint64_t due_us, serial;
};

/* Each of these moves the position, or returns false if there is no such entry:
 * zn_queue_next()        to the next entry of the same state, which may be in another queue
 * zn_queue_next_in()     to the next entry of the same queue
 * zn_queue_next_queue()  to the first entry of the next queue of the same state */
bool zn_queue_next(const struct zn_store *store, struct zn_queue_entry *entry);
bool zn_queue_next_in(const struct zn_store *store, struct zn_queue_entry *entry);
bool zn_queue_next_queue(const struct zn_store *store, struct zn_queue_entry *entry);

/* Returns false if the entry belongs to no item. */
bool zn_queue_item(const struct zn_store *store, const struct zn_queue_entry *entry,
                   struct zn_item *item);
/* Counts the entries of the same queue that are due by `time_us`, without visiting them. */
uint64_t zn_queue_count(const struct zn_store *store, const struct zn_queue_entry *entry,
                        uint64_t time_us);

#endif
