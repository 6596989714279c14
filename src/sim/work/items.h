/* SPDX-License-Identifier: MIT */
/*
 * The data of the program and of its model: functions, tickets, bookings and items.
 *
 * The program has a fixed number of slots, each for one timer or task. It stores a booking for each
 * slot that is in use. Bookings commit, roll back and are restored together with the core's
 * records, so they say which items must exist in any store, of any cluster.
 */
#ifndef ZN_SIM_WORK_ITEMS_H
#define ZN_SIM_WORK_ITEMS_H

#include "service/core/core.h"
#include "sim/world.h"

/* ---- what the program declares ---- */

enum sim_function { SIM_FIRE, SIM_KEYED, SIM_SHORT_TASK, SIM_LONG_TASK, SIM_TICK, SIM_FUNCTIONS };

/* They lack `run`, `since` and the interval, which sim_work_begin() adds. */
extern const struct zmqnet_function sim_functions[SIM_FUNCTIONS];

/* The lowered limits of the core. The back-off doubles once before it reaches its limit. */
constexpr uint64_t SIM_BACKOFF_MAX_US = 2 * ZN_SECOND;
constexpr uint64_t SIM_POSTPONEMENT_US = 400 * ZN_MS;

constexpr uint64_t SIM_TIMER_DELAY_MAX_US = 4 * ZN_SECOND;

static inline bool sim_function_is_task(enum sim_function function)
{
    return sim_functions[function].kind == ZMQNET_FUNCTION_TASK;
}

/* ---- slots and tickets ---- */

/* The slots begin with the timers that have a key. Nothing can replace the other timers. */
constexpr unsigned SIM_KEYED_TIMERS = 8;
constexpr unsigned SIM_TIMERS = 12;
constexpr unsigned SIM_TASKS = 8;
constexpr unsigned SIM_PERIODIC_SLOT = SIM_TIMERS + SIM_TASKS; /* it has no booking */
constexpr unsigned SIM_SLOTS = SIM_PERIODIC_SLOT + 1;

constexpr uint8_t SIM_TICKET_OF_ITEM = 'T';   /* a timer, a task, or a call of that task */
constexpr uint8_t SIM_TICKET_OF_KEY = 'K';    /* a call with an idempotency key */
constexpr uint8_t SIM_TICKET_OF_IMPORT = 'I'; /* a call that replaces a task */
constexpr uint8_t SIM_TICKET_OF_CLAIM = 'C';  /* a call that forges lost attempts */

/* The body of an item or a call. It is shorter than a struct sim_body. All of its bytes are ASCII,
 * because an import takes a body as JSON. */
struct sim_ticket {
    uint8_t kind, slot;
    uint8_t number[4]; /* tells the ticket from all others of its kind */
    uint8_t version;   /* of its writer. It comes last, where migrations find it */
};

/* Returns a ticket of the release that the log's process runs. */
struct sim_ticket sim_ticket_of(const struct sim_host_log *log, uint8_t kind, unsigned slot,
                                uint32_t number);
uint32_t sim_ticket_number(const struct sim_ticket *ticket);
/* Fails the run if a migration should have converted the ticket for the log's release. */
void sim_ticket_check_version(const struct sim_host_log *log, const struct sim_ticket *ticket);

/* ---- the program's records ---- */

enum sim_work_record : uint8_t { SIM_BOOKING = 'b', SIM_KEY = 'k', SIM_LAST_REPLY = 'r' };

/* Returns false, and zeroes *value, if there is no such record. */
bool sim_work_record_get(zmqnet_txn *txn, enum sim_work_record kind, unsigned slot, void *value,
                         size_t bytes);
/* Without a value, it deletes the record. */
void sim_work_record_put(zmqnet_txn *txn, enum sim_work_record kind, unsigned slot,
                         const void *value, size_t bytes);

static inline struct zn_store sim_work_store(zmqnet_txn *txn)
{
    return (struct zn_store){txn, true, nullptr};
}

/* What the program has asked for. It has no padding, because its bytes are stored. */
struct sim_booking {
    uint64_t delay_us, absolute_us;
    uint32_t number;
    uint16_t failures; /* with which it was imported */
    uint8_t function;
    uint8_t chain_n;               /* the timers that follow, each set by its predecessor */
    char id[ZMQNET_TASK_ID_BYTES]; /* empty for a timer without a key */
    bool is_suspended;             /* it was imported so */
    bool has_used_key;             /* a call with the task's idempotency key has committed */
    uint8_t unused;
};

static inline bool sim_booking_get(zmqnet_txn *txn, unsigned slot, struct sim_booking *booking)
{
    return sim_work_record_get(txn, SIM_BOOKING, slot, booking, sizeof *booking);
}

static inline void sim_booking_put(zmqnet_txn *txn, unsigned slot,
                                   const struct sim_booking *booking)
{
    sim_work_record_put(txn, SIM_BOOKING, slot, booking, sizeof *booking);
}

/* ---- the core's items ---- */

/* The members that struct sim_item copies from struct zn_item. */
#define SIM_ITEM_NUMBERS(X)                                                                        \
    X(serial) X(failures) X(named_retries) X(losses) X(term) X(planned_us) X(due_us) X(set_us)

struct sim_item {
    bool exists;
    char id[ZMQNET_TASK_ID_BYTES];
    enum sim_function function;
    struct sim_ticket ticket;
    enum zn_item_state state;
#define X(name) uint64_t name;
    SIM_ITEM_NUMBERS(X)
#undef X
    uint64_t error_hash; /* of the JSON string, or 0 without an error */
};

struct sim_items {
    struct sim_item at[SIM_SLOTS];
    struct zn_ledger ledger; /* without `swept` */
};

#define SIM_EACH_ITEM(item, items)                                                                 \
    for (auto(item) = &(items)->at[0]; (item) < (items)->at + SIM_SLOTS; (item)++)                 \
        if ((item)->exists)

static inline bool sim_item_is_pending(const struct sim_item *item)
{
    return item->state != ZN_ITEM_RUNNING && item->state != ZN_ITEM_SUSPENDED;
}

static inline bool sim_item_is_absolute(const struct sim_item *item)
{
    return item->function == SIM_FIRE && item->planned_us != 0;
}

/* Fails the run if the core has an item that fits no slot, or an entry of a queue too many. */
void sim_items_read(struct sim_items *items, const struct sim_host_log *log, zmqnet_txn *txn);
/* Fails the run unless exactly the booked items exist. */
void sim_items_check_bookings(const struct sim_items *items, const struct sim_host_log *log,
                              zmqnet_txn *txn);
/* Returns NULL if there is no such item. */
struct sim_item *sim_items_find(struct sim_items *items, struct zn_slice id);

/* ---- replicas ---- */

/* One execution by the core. */
struct sim_execution {
    const struct sim_host_log *log;
    zmqnet_txn *txn;
    struct zmqnet_request request;
    bool is_paused;       /* the log is a copy that nobody has resumed */
    bool declines_timers; /* the replica is about to stop or to hand over */
    uint64_t clock_us;    /* of the majority */
    uint64_t begun_us;    /* a virtual time */

    /* What the program's command has done, if the core has called it. */
    struct sim_command_run {
        bool has_run, has_set_timer, commits_on_refusal;
        int code;
    } command;

    int code;
    struct zn_slice reply;
    /* The model starts with a copy of `before`, and turns that copy into `expected`. */
    struct sim_items before, expected, actual;
};

/* What is known of a log at one replica. */
struct sim_work_replica {
    struct zmqnet_function declared[SIM_FUNCTIONS];
    struct sim_execution execution; /* the present or the last one, perhaps of an earlier process */
    uint64_t step_us;               /* when it has last executed a step */
    struct sim_items applied;       /* in the store of the present process */
    uint64_t applied_keys_n;
};

struct sim_work_replica *sim_work_replica_of(const struct sim_host_log *log);

/* Fails the check `work` at this log. */
#define SIM_WORK_FAIL(log, format, ...)                                                            \
    SIM_FAIL(WORK, (log)->host, "log %u: " format, (log)->number __VA_OPT__(, ) __VA_ARGS__)

#endif
