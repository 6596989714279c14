/* SPDX-License-Identifier: MIT */
#include "sim/work.h"

#include <inttypes.h>
#include <string.h>

#include "records/limits.h"
#include "service/core/keys.h"
#include "service/pool.h"
#include "sim/availability.h"
#include "sim/kernel/memory.h"
#include "sim/model.h"
#include "sim/program.h"
#include "sim/rollouts.h"
#include "sim/verdict.h"

#define TIMERS 12
#define KEYED_TIMERS 8 /* the other timers have no key, so nothing replaces them */
#define TASKS 8
#define KEYS 6
#define CHAIN_MAX 6 /* of timers that set the next one */

#define DELAY_MAX_US (4 * ZN_SECOND)
#define SHORT_TIMEOUT_MS 1000
#define LONG_MS_MAX 9000 /* longer than a drain waits */
#define KEY_LIFETIME_US (2 * ZN_SECOND)
#define KEY_BYTES 220         /* about the size of one key in the store */
#define CALL_US (150 * ZN_MS) /* the mean time between two calls of sim_work_main() in a cluster */
#define IDLE_US (2 * ZN_SECOND)

#define RETRY "{\"admin\":\"retry\",\"state\":\"suspended\"}" /* only the first batch */
#define RETRY_ONE "{\"admin\":\"retry\",\"ids\":[\"%.*s\"]}"
#define SHORTEN_KEYS "{\"admin\":\"shorten_keys\",\"lifetime_us\":1000000}"
#define RESTORE_KEYS "{\"admin\":\"shorten_keys\"}"
#define RESET_CLOCK "{\"admin\":\"reset_clock\"}"
#define RESUME "{\"admin\":\"resume\"}"

/* The first byte of a body, and the second byte of the key of a record. */
enum kind { TIMER = 'T', TASK = 'J', KEY = 'K', PERIODIC = 'P' };

/* The body of a timer, of a task, or of a call with a key. It is shorter than a struct sim_body. */
struct ticket {
    uint8_t kind, slot;
    uint8_t number[4]; /* tells the ticket from others in the same slot */
    uint8_t version;   /* of its writer. It comes last, where migrations find it */
};

/* A time of the log, and how often the log's time had gone back by then. */
struct moment {
    uint64_t time_us, rewinds_n;
};

/* The values of the program's records. */
struct timer {
    struct moment set;
    uint64_t delay_us, absolute_us;
    uint32_t number, chain_n;
};

struct task {
    uint32_t number;
    char id[ZMQNET_TASK_ID_BYTES];
    bool holds_key; /* a call with its idempotency key has committed */
};

struct key {
    struct moment stored;
    uint64_t shortened_n; /* of the log's executions, when the key was stored */
    uint32_t number;      /* of the ticket */
    uint32_t version;
    int code;
    uint64_t reply;
};

struct periodic {
    struct moment last, before_last;
    uint64_t runs_n;
};

/* What a task has done in the world, which no restore undoes. */
struct effects {
    uint32_t bad_runs_n; /* how many more runs fail or hang */
    bool has_succeeded;
    uint64_t success_us; /* the start of the last run whose success must count, or 0 */
};

enum function { FIRE, KEYED, SHORT_TASK, LONG_TASK, TICK, FUNCTIONS };

/* What is known of a log at one replica. */
static struct replica {
    struct zmqnet_function declared[FUNCTIONS];
    uint32_t running_n[FUNCTIONS]; /* in the present process */
    /* In its store. An item that waits for an operator or for a far future is not pending. */
    uint32_t pending_n, suspended_n;
    uint64_t keys_n;
    uint64_t periodic_runs_n;
    char retry[96]; /* a request that retries one of the suspended items */

    /* Of the present execution. */
    bool is_repeat;
    bool may_repeat, must_repeat; /* the key may, or must, have an outcome */
    struct key expected;
    uint64_t reply;
} replicas[SIM_REPLICAS_MAX][SIM_PLAIN_LOGS_MAX];

/* What the executions of a log have shown, at whichever replica. */
static struct executions {
    uint64_t time_us, clock_us; /* of the last one */
    uint64_t executed_us;       /* when the last one ran */
    uint64_t step_us;           /* when a scheduler's step was last executed */
    uint64_t lifetime_us;       /* of keys, at the last execution */
    uint64_t shortened_n;       /* the executions during which that lifetime was shortened */
    /* Each time that was earlier than that of the previous execution. */
    struct rewind {
        uint64_t from_us, to_us;
    } * rewinds;
    size_t rewinds_n, rewinds_capacity;
    struct {
        const struct sim_host *host;
        uint64_t term, at_us;
    } stop; /* the last leader that was asked to stop while the cluster was healthy */
} executions[SIM_PLAIN_LOGS_MAX];

static struct effects *effects; /* by the number of a task's ticket */
static size_t effects_n, effects_capacity;
static bool *was_claimed; /* by the number of a timer's ticket */
static size_t timers_n, timers_capacity;
static uint64_t deaths_n; /* of processes that a timer has killed */
static enum { AS_PLANNED, QUIET, BUSY } phase;

static struct replica *replica_of(const struct sim_host_log *log)
{
    return &replicas[log->host->number][log->number];
}

/* Any call that adds work wakes the scheduler, and would hide that the scheduler has stalled. */
static bool is_quiet(void)
{
    uint64_t quiet_us = sim_world.plan->quiet_from_ms * ZN_MS;
    return phase == AS_PLANNED ? quiet_us != 0 && sim_now_us() >= quiet_us : phase == QUIET;
}

/* ---- tickets and records ---- */

static struct ticket ticket_of(enum kind kind, uint32_t slot, uint32_t number)
{
    uint32_t version = sim_release_of(sim_this_host()->now.release)->version;
    struct ticket ticket = {(uint8_t)kind, (uint8_t)slot, {0}, (uint8_t)version};
    memcpy(ticket.number, &number, sizeof number);
    return ticket;
}

static uint32_t number_of(const struct ticket *ticket)
{
    uint32_t number;
    memcpy(&number, ticket->number, sizeof number);
    return number;
}

static void check_meaning(const struct sim_host_log *log, const struct ticket *ticket)
{
    uint32_t version = sim_release_at(log)->version;
    if (sim_since_of(ticket->version) != sim_since_of(version))
        SIM_FAIL(UPGRADE, log->host, "log %u: code of version %u gets a body (%c) of version %u",
                 log->number, version, ticket->kind, ticket->version);
}

static bool get(zmqnet_txn *txn, enum kind kind, uint32_t slot, void *value, size_t bytes)
{
    const uint8_t key[] = {'w', (uint8_t)kind, (uint8_t)slot};
    struct zmqnet_record record;
    memset(value, 0, bytes);
    if (!zmqnet_txn_get(txn, key, sizeof key, &record))
        return false;
    memcpy(value, record.value, bytes);
    return true;
}

/* Without a value, it deletes the record. */
static void put(zmqnet_txn *txn, enum kind kind, uint32_t slot, const void *value, size_t bytes)
{
    const uint8_t key[] = {'w', (uint8_t)kind, (uint8_t)slot};
    if (value)
        zmqnet_txn_put(txn, key, sizeof key, value, bytes);
    else
        zmqnet_txn_delete(txn, key, sizeof key);
}

static bool has_item(zmqnet_txn *txn, const struct task *task)
{
    struct zn_item item;
    return zn_item_find(&(struct zn_store){txn, true, NULL}, zn_slice_of(task->id), &item);
}

/* ---- the log's time ---- */

static struct moment present(const struct sim_host_log *log, const struct zmqnet_request *request)
{
    return (struct moment){request->time_us, executions[log->number].rewinds_n};
}

static bool has_rewound_since(const struct sim_host_log *log, struct moment moment)
{
    return moment.rewinds_n != executions[log->number].rewinds_n;
}

/* Returns the earliest time at which a delay that began at this moment can have started again. */
static uint64_t earliest_since(const struct sim_host_log *log, struct moment moment)
{
    const struct executions *all = &executions[log->number];
    for (size_t i = (size_t)moment.rewinds_n; i < all->rewinds_n; i++)
        moment.time_us = sim_min(moment.time_us, all->rewinds[i].to_us);
    return moment.time_us;
}

void sim_work_before_execution(const struct sim_host_log *log, const struct zmqnet_request *request,
                               const zmqnet_txn *txn)
{
    struct executions *all = &executions[log->number];
    if (request->time_us < all->time_us) {
        all->rewinds = sim_grow(all->rewinds, &all->rewinds_capacity, all->rewinds_n + 1,
                                sizeof *all->rewinds);
        all->rewinds[all->rewinds_n++] = (struct rewind){all->time_us, request->time_us};
    }
    all->time_us = request->time_us;
    all->clock_us = txn->clock_us;
    all->executed_us = sim_now_us();
    if (request->authority == ZMQNET_AUTHORITY_TIMER)
        all->step_us = sim_now_us();
    sim_world.core_calls_n += request->authority != ZMQNET_AUTHORITY_ORDINARY ||
                              request->body_bytes == sizeof(struct ticket);
    const struct zn_store store = {(zmqnet_txn *)txn, true, nullptr};
    const struct zn_key_table keys = {&store, &ZN_CORE_LIMITS, request->time_us};
    const uint64_t shortened_us = zn_keys_lifetimes(&keys).shortened_us;
    all->lifetime_us = shortened_us != 0 ? shortened_us : KEY_LIFETIME_US;
    all->shortened_n += shortened_us != 0;
    replica_of(log)->is_repeat = false;
}

/* ---- adding work ---- */

static void set_timer(struct sim_host_log *log, const struct zmqnet_request *request,
                      zmqnet_txn *txn, uint8_t slot, uint32_t chain_n)
{
    struct timer timer;
    if (get(txn, TIMER, slot, &timer, sizeof timer) && slot >= KEYED_TIMERS)
        return;
    was_claimed = sim_grow(was_claimed, &timers_capacity, timers_n + 1, sizeof *was_claimed);
    was_claimed[timers_n] = false;
    timer = (struct timer){
        .set = present(log, request),
        .delay_us = sim_one_in(4) ? 0 : sim_random_below(DELAY_MAX_US >> sim_random_below(8)),
        .number = (uint32_t)timers_n++,
        .chain_n = chain_n,
    };
    if (sim_one_in(4)) /* half of these times have passed already */
        timer.absolute_us = request->time_us + timer.delay_us - (sim_one_in(2) ? 0 : ZN_SECOND);
    if (timer.absolute_us > ZN_WORK_TIME_MAX_US) /* the clock is in 1970 */
        timer.absolute_us = 1;
    const struct ticket ticket = ticket_of(TIMER, slot, timer.number);
    zmqnet_timer_set(txn, &(struct zmqnet_timer){
                              .key = slot < KEYED_TIMERS ? &(char){(char)('a' + slot)} : NULL,
                              .key_bytes = 1,
                              .delay_us = timer.delay_us,
                              .time_us = timer.absolute_us,
                              .command = "fire",
                              .body = &ticket,
                              .body_bytes = sizeof ticket,
                          });
    put(txn, TIMER, slot, &timer, sizeof timer);
}

static void cancel_timer(const struct sim_host_log *log, zmqnet_txn *txn, uint8_t slot)
{
    struct timer timer;
    bool is_set = get(txn, TIMER, slot, &timer, sizeof timer);
    if (zmqnet_timer_cancel(txn, &(char){(char)('a' + slot)}, 1) != is_set && txn->error == 0)
        SIM_FAIL(WORK, log->host, "log %u: cancelling says that timer %u is %s", log->number, slot,
                 is_set ? "not set" : "set");
    put(txn, TIMER, slot, NULL, 0);
}

static void enqueue_task(zmqnet_txn *txn)
{
    uint32_t slot = sim_random_below(TASKS);
    struct task task;
    if (get(txn, TASK, slot, &task, sizeof task) && has_item(txn, &task))
        return;
    task = (struct task){.number = (uint32_t)effects_n};
    effects = sim_grow(effects, &effects_capacity, effects_n + 1, sizeof *effects);
    effects[effects_n++] = (struct effects){.bad_runs_n = sim_one_in(4) ? sim_random_below(8) : 0};
    const struct ticket ticket = ticket_of(TASK, slot, task.number);
    zmqnet_task_enqueue(txn, sim_one_in(6) ? "long" : "short", &ticket, sizeof ticket, task.id);
    put(txn, TASK, slot, &task, sizeof task);
}

void sim_work_add_some(struct sim_host_log *log, const struct zmqnet_request *request,
                       zmqnet_txn *txn)
{
    while (sim_uses_core() && !is_quiet() && sim_one_in(3)) {
        switch (sim_random_below(6)) {
        case 0: cancel_timer(log, txn, (uint8_t)sim_random_below(KEYED_TIMERS)); break;
        case 1:
        case 2: enqueue_task(txn); break;
        default:
            set_timer(log, request, txn, (uint8_t)sim_random_below(TIMERS),
                      sim_one_in(4) ? CHAIN_MAX : 0);
        }
    }
}

/* ---- timers ---- */

static int draw_ending(zmqnet_txn *txn)
{
    switch (sim_random_below(16)) {
    case 0:
    case 1: return ZMQNET_EINVAL;
    case 2: return ZMQNET_CODE_NOT_YET;
    case 3: zmqnet_txn_commit_on_refusal(txn); return SIM_REFUSED_CODE;
    default: return 0;
    }
}

static int fire(struct sim_host_log *log, const struct zmqnet_request *request, zmqnet_txn *txn,
                const struct ticket *ticket)
{
    struct timer timer;
    sim_note(SIM_DETAIL, log->host->name, "log %u: fires timer %u", log->number, number_of(ticket));
    if (!get(txn, TIMER, ticket->slot, &timer, sizeof timer) || timer.number != number_of(ticket))
        SIM_FAIL(WORK, log->host,
                 "log %u: timer %u fires, but it has fired, or was replaced or cancelled",
                 log->number, number_of(ticket));
    check_meaning(log, ticket);
    uint64_t due_us = timer.absolute_us;
    /* A reset does not undo that a delay has passed. Only the pause of a retry starts again. */
    if (due_us == 0 && !(was_claimed[timer.number] && has_rewound_since(log, timer.set)))
        due_us = earliest_since(log, timer.set) + timer.delay_us;
    if (request->time_us < due_us)
        SIM_FAIL(WORK, log->host, "log %u: timer %u fires %" PRIu64 " us early", log->number,
                 timer.number, due_us - request->time_us);
    if (phase == AS_PLANNED && is_quiet() && deaths_n < sim_world.plan->deadly_timers) {
        deaths_n++;
        sim_memory_set_scarce(false); /* which would otherwise strike another process */
        sim_aim_kill(log->host);
        sim_sleep(1);
    }
    put(txn, TIMER, ticket->slot, NULL, 0);
    /* A chain keeps the scheduler at work during a quiet period. */
    if (timer.chain_n > 0) {
        set_timer(log, request, txn, (uint8_t)sim_random_below(TIMERS), timer.chain_n - 1);
        if (sim_one_in(3))
            enqueue_task(txn);
    }
    return draw_ending(txn);
}

/* A run may be late, so only every second run is a whole interval later. */
static int tick(struct sim_host_log *log, const struct zmqnet_request *request, zmqnet_txn *txn)
{
    struct periodic periodic;
    (void)get(txn, PERIODIC, 0, &periodic, sizeof periodic);
    if (periodic.runs_n >= 2 && !has_rewound_since(log, periodic.before_last) &&
        request->time_us < periodic.before_last.time_us + sim_world.plan->periodic_ms * ZN_MS)
        SIM_FAIL(WORK, log->host, "log %u: the periodic command runs too often", log->number);
    periodic = (struct periodic){present(log, request), periodic.last, periodic.runs_n + 1};
    put(txn, PERIODIC, 0, &periodic, sizeof periodic);
    return draw_ending(txn);
}

/* ---- idempotency keys ---- */

/* Measures the records, instead of trusting the core's total. */
static uint64_t keys_bytes(zmqnet_txn *txn)
{
    const struct zn_store store = {txn, true, nullptr};
    uint64_t bytes = 0;
    for (const char *kind = "ehk"; *kind; kind++) {
        struct zn_store_key prefix;
        zn_store_key(&store, &prefix, (enum zn_record_kind)(*kind));
        const struct zmqnet_key_range range = zn_store_range(&prefix);
        for (struct zmqnet_record record = {}; zn_store_next(&store, &range, &record);)
            bytes += record.key_bytes + record.value_bytes + ZN_RECORD_OVERHEAD_BYTES;
    }
    return bytes;
}

static bool has_expired(const struct sim_host_log *log, const struct key *key)
{
    const struct executions *all = &executions[log->number];
    return !has_rewound_since(log, key->stored) &&
           all->time_us > key->stored.time_us + all->lifetime_us;
}

static bool must_be_kept(const struct sim_host_log *log, const struct key *key)
{
    const struct executions *all = &executions[log->number];
    const uint64_t lifetime_us = key->shortened_n == all->shortened_n ? KEY_LIFETIME_US : ZN_SECOND;
    uint64_t start_us = key->stored.time_us;
    for (size_t i = (size_t)key->stored.rewinds_n; i < all->rewinds_n; i++) {
        if (all->rewinds[i].from_us > start_us + lifetime_us)
            return false; /* it has expired before the time went back */
        start_us = sim_min(start_us, all->rewinds[i].to_us);
    }
    return all->time_us <= start_us + lifetime_us;
}

/* Half of the tasks derive their key from their id. The core can attribute the other keys only to
 * a task that is running. */
static int call_with_key_of_task(const struct sim_host_log *log,
                                 const struct zmqnet_request *request, zmqnet_txn *txn,
                                 const struct ticket *ticket)
{
    struct task task;
    struct zn_item item;
    const bool has_id = number_of(ticket) % 2 == 0;
    if (!get(txn, TASK, ticket->slot, &task, sizeof task) || task.number != number_of(ticket) ||
        !zn_item_find(&(struct zn_store){txn, true, nullptr}, zn_slice_of(task.id), &item) ||
        (!has_id && item.state != ZN_ITEM_RUNNING))
        return 0;
    char key[64];
    const int key_bytes = snprintf(key, sizeof key, "%s:%u", has_id ? task.id : "", task.number);
    if (zmqnet_txn_is_repeat(txn, request, key, (size_t)key_bytes) || txn->error != 0)
        return 0;
    if (task.holds_key)
        SIM_FAIL(WORK, log->host, "log %u: task %u runs its command twice, in spite of its key",
                 log->number, task.number);
    task.holds_key = true;
    put(txn, TASK, ticket->slot, &task, sizeof task);
    return 0;
}

static int call_with_key(struct sim_host_log *log, const struct zmqnet_request *request,
                         zmqnet_txn *txn, const struct ticket *ticket)
{
    struct replica *replica = replica_of(log);
    uint32_t version = sim_release_at(log)->version;
    int code =
        zmqnet_txn_enter_versioned(txn, "keyed", ticket->version, sim_since_of(ticket->version));
    if (code != 0)
        return code;
    check_meaning(log, ticket);
    struct key key;
    bool was_used = get(txn, KEY, ticket->slot, &key, sizeof key);
    replica->may_repeat = was_used && !has_expired(log, &key);
    replica->must_repeat = was_used && must_be_kept(log, &key);
    ZN_SOMETIMES(was_used && !replica->may_repeat,
                 "an idempotency key is used again after it has expired");
    struct zmqnet_request call = *request;
    call.body_bytes = offsetof(struct ticket, version);
    replica->is_repeat = zmqnet_txn_is_repeat(txn, &call, &(char){(char)('a' + ticket->slot)}, 1);
    if (replica->is_repeat) {
        replica->expected = key;
        if (key.code == 0 && key.version < sim_since_of(version))
            replica->expected.code = ZMQNET_CODE_RESULT_GONE;
        else if (key.number != number_of(ticket))
            replica->expected.code = ZMQNET_CODE_KEY_REUSED;
        ZN_SOMETIMES(replica->may_repeat && replica->expected.code == ZMQNET_CODE_RESULT_GONE,
                     "the result of an idempotency key is from before a migration");
        return 0;
    }
    if (replica->must_repeat)
        SIM_FAIL(WORK, log->host, "log %u: key %u has lost its outcome after %" PRIu64 " us",
                 log->number, ticket->slot, request->time_us - key.stored.time_us);
    if (sim_world.plan->keys_max != 0 && keys_bytes(txn) >= sim_world.plan->keys_max * KEY_BYTES)
        SIM_FAIL(WORK, log->host, "log %u: accepts a key, although there is no room", log->number);
    replica->reply = sim_random_below(UINT32_MAX);
    key = (struct key){present(log, request), executions[log->number].shortened_n,
                       number_of(ticket),     version,
                       draw_ending(txn),      replica->reply};
    put(txn, KEY, ticket->slot, &key, sizeof key);
    return key.code;
}

/* A call may be refused only if the share is full, and the refusal must delete the expired keys. */
static void check_refusal(const struct sim_host_log *log, zmqnet_txn *txn)
{
    const struct zn_store store = {txn, true, nullptr};
    struct zn_key_outcome outcome;
    struct key key;
    if (replica_of(log)->must_repeat || sim_world.plan->keys_max == 0)
        SIM_FAIL(WORK, log->host, "log %u: refuses a key that needs no room", log->number);
    for (uint32_t slot = 0; slot < KEYS; slot++)
        if (get(txn, KEY, slot, &key, sizeof key) && has_expired(log, &key) &&
            zn_keys_find(&store, (struct zn_slice){&(char){(char)('a' + slot)}, 1}, &outcome))
            SIM_FAIL(WORK, log->host, "log %u: has no room, but keeps the expired key %u",
                     log->number, slot);
    if (keys_bytes(txn) < sim_world.plan->keys_max * KEY_BYTES)
        SIM_FAIL(WORK, log->host, "log %u: refuses a key, although there is room", log->number);
}

void sim_work_after_execution(const struct sim_host_log *log, const zmqnet_txn *txn, int code,
                              const void *reply, size_t reply_bytes)
{
    const struct replica *replica = replica_of(log);
    if (!replica->is_repeat || txn->error != 0)
        return;
    if (code == ZMQNET_CODE_KEYS_FULL) {
        check_refusal(log, (zmqnet_txn *)txn);
        return;
    }
    if (!replica->may_repeat)
        SIM_FAIL(WORK, log->host, "log %u: a key is new or has expired, but has an outcome",
                 log->number);
    const struct key *first = &replica->expected;
    bool has_reply =
        reply_bytes == sizeof first->reply && memcmp(reply, &first->reply, reply_bytes) == 0;
    bool needs_reply = code != ZMQNET_CODE_KEY_REUSED && code != ZMQNET_CODE_RESULT_GONE;
    if (code != first->code || (needs_reply && !has_reply))
        SIM_FAIL(WORK, log->host, "log %u: a repeat gets another outcome than the first call",
                 log->number);
}

void sim_work_postponed(const struct sim_host_log *log, const struct zmqnet_request *request)
{
    bool is_append = request->authority == ZMQNET_AUTHORITY_ORDINARY &&
                     request->body_bytes != sizeof(struct ticket);
    if (is_append && sim_model_is_memory_short())
        sim_program_receive(log->host, request->body, request->body_bytes)->may_be_aborted = true;
}

static struct {
    enum { NO_COPIES, COPIES_PAUSED, COPIES_MAY_RUN } state;
    uint64_t log_id[SIM_PLAIN_LOGS_MAX];
    bool is_resumed[SIM_PLAIN_LOGS_MAX]; /* since the console last cleared it */
} copies;

void sim_work_expect_copies(void) { copies = (typeof(copies)){.state = COPIES_PAUSED}; }

void sim_work_let_resume(void) { copies.state = COPIES_MAY_RUN; }

static void check_copy(const struct sim_host_log *log, const struct zmqnet_request *request)
{
    if (log->now.restores_copy)
        copies.log_id[log->number] = request->log_id;
    if (request->authority == ZMQNET_AUTHORITY_TIMER && copies.state == COPIES_PAUSED &&
        request->log_id == copies.log_id[log->number])
        SIM_FAIL(WORK, log->host, "log %u: a copy fires a timer before it is resumed", log->number);
}

bool sim_work_execute(struct sim_host_log *log, const struct zmqnet_request *request,
                      zmqnet_txn *txn, const void **reply, size_t *reply_bytes, int *code)
{
    const struct ticket *ticket = request->body;
    bool is_timer = request->authority == ZMQNET_AUTHORITY_TIMER;
    if (!sim_uses_core() || (!is_timer && request->body_bytes != sizeof *ticket))
        return false;
    check_copy(log, request);
    if (!sim_world.plan->apply_in_loop)
        sim_program_take_time(log);
    if (request->authority == ZMQNET_AUTHORITY_TASK) {
        *code = call_with_key_of_task(log, request, txn, ticket);
    } else if (!is_timer) {
        *code = call_with_key(log, request, txn, ticket);
        *reply = &replica_of(log)->reply;
        *reply_bytes = sizeof replica_of(log)->reply;
    } else if (request->body_bytes == sizeof *ticket) {
        *code = fire(log, request, txn, ticket);
    } else {
        *code = tick(log, request, txn);
    }
    return true;
}

/* The outcome is checked where the call is executed. */
static void on_result(const zmqnet_result *result, void *arg)
{
    const struct sim_host *host = arg;
    sim_note(SIM_DETAIL, host->name, "a call to the core ends: %s, code %d",
             zmqnet_error_name(result->status), result->code);
}

static void append(struct sim_host_log *log, enum zmqnet_authority authority, const void *body,
                   size_t bytes)
{
    const struct zmqnet_raft_call options = {.timeout_ms = 1500, .authority = authority};
    (void)!zmqnet_raft_append_async(log->raft, body, bytes, &options, on_result, log->host);
}

/* ---- tasks ---- */

static int run_short(zmqnet_task *task, void *log);
static int run_long(zmqnet_task *task, void *log);

static const struct zmqnet_function functions[FUNCTIONS] = {
    [FIRE] = {"fire", ZMQNET_FUNCTION_COMMAND, .attempts = 2},
    [KEYED] = {.name = "keyed"},
    [SHORT_TASK] = {"short", ZMQNET_FUNCTION_TASK, .attempts = 6, .run = run_short,
                    .timeout_ms = SHORT_TIMEOUT_MS, .concurrency = 2},
    [LONG_TASK] = {"long", ZMQNET_FUNCTION_TASK, .run = run_long, .timeout_ms = 2 * LONG_MS_MAX,
                   .concurrency = 3, .rate = 5},
    [TICK] = {.name = "tick"},
};

static int misbehave(zmqnet_task *task)
{
    switch (sim_random_below(12)) {
    case 0: sim_sleep((SHORT_TIMEOUT_MS + sim_random_below(2000)) * ZN_MS); break;
    case 1: (void)zmqnet_task_wait(task, 2 * SHORT_TIMEOUT_MS); break;
    case 2: task->is_permanent = true; break;
    case 3: task->retry_ms = 1 + sim_random_below(1000); break;
    case 4: return ZMQNET_CODE_NOT_YET;
    default: snprintf(task->error, sizeof task->error, "it fails on purpose");
    }
    return -1;
}

static int run_task(zmqnet_task *task, struct sim_host_log *log, enum function function,
                    uint32_t duration_ms)
{
    if (task->body_bytes != sizeof(struct ticket) || number_of(task->body) >= effects_n)
        SIM_FAIL(INTEGRITY, log->host, "runs a task that nobody has enqueued");
    uint32_t number = number_of(task->body);
    uint32_t *running_n = &replica_of(log)->running_n[function];
    uint64_t begun_us = sim_now_us();
    sim_note(SIM_DETAIL, log->host->name, "log %u: runs task %u (%s), attempt %u", log->number,
             number, task->id, task->attempt);
    if (++*running_n > functions[function].concurrency)
        SIM_FAIL(WORK, log->host, "log %u: runs %u attempts of the task \"%s\" at once",
                 log->number, *running_n, functions[function].name);
    uint64_t success_us = effects[number].success_us;
    if (!sim_is_excused(SIM_CLAUSE_TASK_ONCE, nullptr, success_us) && success_us != 0)
        SIM_FAIL(WORK, log->host, "log %u: task %u is done, and runs again without a fault",
                 log->number, number);

    if (sim_world.plan->task_keys)
        append(log, ZMQNET_AUTHORITY_TASK, task->body, task->body_bytes);
    int code = 0;
    if (effects[number].bad_runs_n > 0) {
        effects[number].bad_runs_n--;
        code = misbehave(task);
    } else if (!zmqnet_task_wait(task, duration_ms)) {
        effects[number].has_succeeded = true;
        effects[number].success_us = begun_us;
    } /* A cancelled attempt returns 0 too, although its work is not done. */
    sim_note(SIM_DETAIL, log->host->name, "log %u: task %u returns %d", log->number, number, code);
    --*running_n;
    return code;
}

static int run_short(zmqnet_task *task, void *log)
{
    check_meaning(log, task->body);
    return run_task(task, log, SHORT_TASK, sim_one_in(2) ? 0 : sim_random_below(200));
}

static int run_long(zmqnet_task *task, void *log)
{
    return run_task(task, log, LONG_TASK, sim_random_below(LONG_MS_MAX));
}

/* ---- a stop loses no attempt ---- */

/* An excuse must be committed, so it needs the other replicas. */
static bool is_only_disturbance(const struct sim_host *host, uint64_t since_us)
{
    bool is_deploy = sim_world.recipe.action == SIM_DO_ROLLING_RESTART ||
                     sim_world.recipe.action == SIM_DO_UPGRADE;
    /* SIGTERM waits for a second. The excuse may wait for two earlier commits of several syncs. */
    bool is_disk_too_slow = sim_world.plan->sync_us >= 200 * ZN_MS;
    if ((sim_world.in_recipe && !is_deploy) || is_disk_too_slow ||
        sim_plan_strains_link(sim_world.plan) ||
        sim_is_excused(SIM_CLAUSE_CLEAN_STOP, nullptr, since_us))
        return false;
    SIM_EACH_REPLICA (other) {
        bool has_served = sim_process_runs(other->now.process) && !other->now.terminate &&
                          other->now.started_us < since_us;
        if (other != host && other->listing.listed && !has_served)
            return false;
    }
    return true;
}

void sim_work_note_stop(const struct sim_host *host)
{
    if (!sim_uses_core() || !sim_process_runs(host->now.process) ||
        !is_only_disturbance(host, sim_now_us()))
        return;
    for (unsigned log = 0; log < host->now.logs_n; log++) {
        bool is_healthy = host->logs[log].now.told_term != 0;
        SIM_EACH_REPLICA (other)
            is_healthy &= !other->listing.listed || other->logs[log].now.is_ready;
        if (!is_healthy)
            continue;
        executions[log].stop.host = host;
        executions[log].stop.term = host->logs[log].now.told_term;
        executions[log].stop.at_us = sim_now_us();
    }
}

void sim_work_check_loss(const struct sim_host_log *log, uint64_t term)
{
    const struct executions *all = &executions[log->number];
    if (term == all->stop.term && is_only_disturbance(all->stop.host, all->stop.at_us))
        SIM_FAIL(WORK, log->host, "log %u: counts an attempt as lost, but %s was asked to stop",
                 log->number, all->stop.host->name);
}

/* ---- the store ---- */

void sim_work_check_records(const struct sim_host_log *log, zmqnet_txn *txn)
{
    if (!sim_uses_core())
        return;
    struct replica *replica = replica_of(log);
    /* The time of an execution is still the old one if that execution has reset the time. */
    uint64_t far_us = executions[log->number].clock_us + 2 * DELAY_MAX_US;
    uint32_t items_n = 0;
    replica->pending_n = replica->suspended_n = 0;
    const struct zn_store store = {txn, true, NULL};
    for (struct zn_item item = {0}; zn_item_next(&store, "", item.id, &item);) {
        items_n += item.kind == ZN_WORK_TIMER;
        if (item.kind == ZN_WORK_TIMER && item.state == ZN_ITEM_RUNNING)
            was_claimed[number_of((const void *)item.body.at)] = true;
        bool stays = item.kind == ZN_WORK_TIMER && item.planned_us > far_us;
        if (item.state == ZN_ITEM_SUSPENDED) {
            replica->suspended_n++;
            snprintf(replica->retry, sizeof replica->retry, RETRY_ONE, (int)item.id.n, item.id.at);
        } else if (item.kind != ZN_WORK_PERIODIC && !stays) {
            replica->pending_n++;
        }
    }
    replica->keys_n = zn_store_count_kind(&store, ZN_RECORD_OUTCOME);
    const struct zmqnet_key_range timers = {.prefix = (char[]){'w', TIMER}, .prefix_bytes = 2};
    if (items_n != zmqnet_txn_count(txn, &timers))
        SIM_FAIL(WORK, log->host, "log %u: has %u timers, but %" PRIu64 " are set", log->number,
                 items_n, zmqnet_txn_count(txn, &timers));
    struct task task;
    for (uint32_t slot = 0; slot < TASKS; slot++)
        if (get(txn, TASK, slot, &task, sizeof task) && !effects[task.number].has_succeeded &&
            !has_item(txn, &task))
            SIM_FAIL(WORK, log->host, "log %u: task %u is gone, but no attempt has succeeded",
                     log->number, task.number);
    struct periodic periodic;
    (void)get(txn, PERIODIC, 0, &periodic, sizeof periodic);
    replica->periodic_runs_n = periodic.runs_n;
}

/* ---- the process ---- */

struct zmqnet_core_options sim_work_begin(struct sim_host_log *log)
{
    struct replica *replica = replica_of(log);
    *replica = (struct replica){};
    struct zmqnet_function *declared = replica->declared;
    memcpy(declared, functions, sizeof functions);
    declared[TICK].interval_ms = sim_world.plan->periodic_ms;
    uint32_t since = sim_since_of(sim_release_at(log)->version);
    declared[FIRE].since = declared[KEYED].since = declared[SHORT_TASK].since = since;
    return (struct zmqnet_core_options){
        .functions = declared,
        .functions_n = FUNCTIONS,
        .key_lifetime_ms = KEY_LIFETIME_US / ZN_MS,
    };
}

void sim_work_shrink_limits(struct zn_task_pool *pool)
{
    const struct sim_plan *plan = sim_world.plan;
    struct zn_core_limits *limits = &zn_service_driver_release(zn_task_pool_driver(pool))->limits;
    if (plan->work_batch != 0)
        limits->batch_max = limits->scan_max = plan->work_batch;
    if (plan->keys_max != 0)
        limits->keys_bytes_max = plan->keys_max * KEY_BYTES;
    limits->backoff_max_us = ZN_SECOND;
    limits->postponement_us = ZN_SECOND / 2;
    limits->key_sweep_us = ZN_SECOND / 4;
}

static void on_resumed(const zmqnet_result *result, void *is_resumed)
{
    *(bool *)is_resumed |= result->status == 0 && result->code == 0;
}

static void resume_copy(struct sim_host_log *log)
{
    const struct zmqnet_raft_call options = {.timeout_ms = 1500,
                                             .authority = ZMQNET_AUTHORITY_OPERATOR};
    if (copies.state == COPIES_MAY_RUN && !copies.is_resumed[log->number])
        (void)!zmqnet_raft_append_async(log->raft, RESUME, strlen(RESUME), &options, on_resumed,
                                        &copies.is_resumed[log->number]);
}

/* The console has no node, so it leaves its requests for any replica to send. */
static const char *requests[SIM_PLAIN_LOGS_MAX];

void *sim_work_main(void *arg)
{
    struct sim_host *host = arg;
    while (!host->now.terminate) {
        struct sim_host_log *log = &host->logs[sim_random_below(host->now.logs_n)];
        const char *request = requests[log->number];
        requests[log->number] = NULL;
        bool is_busy = !is_quiet() && sim_world.load == SIM_LOAD_FULL;
        if (is_busy && !request && sim_one_in(8))
            request = sim_one_in(2) ? RETRY : RESET_CLOCK;
        if (is_busy && !request && sim_world.plan->task_keys && sim_one_in(16))
            request = sim_one_in(3) ? SHORTEN_KEYS : RESTORE_KEYS;
        const struct ticket ticket = ticket_of(KEY, sim_random_below(KEYS), sim_one_in(8));
        if (is_busy || phase == QUIET)
            resume_copy(log);
        if (request)
            append(log, ZMQNET_AUTHORITY_OPERATOR, request, strlen(request));
        else if (is_busy)
            append(log, ZMQNET_AUTHORITY_ORDINARY, &ticket, sizeof ticket);
        sim_wait(host, sim_now_us() + sim_random_below(2 * CALL_US * sim_world.plan->members));
    }
    return NULL;
}

/* ---- liveness ---- */

/* An idle log has not shown yet what the last change of a clock has done to it. */
static bool may_be_ahead(unsigned log)
{
    SIM_EACH_REPLICA (host) {
        uint64_t set_us = host->machine->realtime_set_us;
        if (set_us != 0 && set_us + ZN_SECOND > executions[log].executed_us)
            return true;
    }
    return executions[log].time_us > executions[log].clock_us + ZN_SECOND;
}

/* Without a periodic command, a scheduler that has no work must also stop appending. */
static bool is_idle(unsigned log)
{
    return sim_world.plan->periodic_ms != 0 || sim_now_us() > executions[log].step_us + IDLE_US;
}

/* A retry wakes the scheduler, so the operator makes it only when no other work is left. */
static void await_replica(const struct sim_host_log *log)
{
    const struct replica *replica = replica_of(log);
    struct sim_wait wait = sim_wait_for(log->host);
    uint32_t fewest_n = UINT32_MAX;
    while (replica->pending_n + replica->suspended_n > 0 || !is_idle(log->number)) {
        if (may_be_ahead(log->number))
            requests[log->number] = RESET_CLOCK;
        else if (replica->pending_n == 0 && replica->suspended_n > 0)
            requests[log->number] = replica->retry;
        if (replica->pending_n + replica->suspended_n < fewest_n) {
            fewest_n = replica->pending_n + replica->suspended_n;
            wait = sim_wait_for(log->host);
        }
        sim_keep_waiting(&wait, "log %u: the scheduler %s, with %u pending and %u suspended items",
                         log->number, is_idle(log->number) ? "stalls" : "keeps appending",
                         replica->pending_n, replica->suspended_n);
    }
    wait = sim_wait_for(log->host);
    while (replica->keys_n > 0) {
        if (may_be_ahead(log->number))
            requests[log->number] = RESET_CLOCK;
        sim_keep_waiting(&wait, "log %u: %" PRIu64 " idempotency keys never expire", log->number,
                         replica->keys_n);
    }
    wait = sim_wait_for(log->host);
    uint64_t runs_n = replica->periodic_runs_n;
    while (sim_world.plan->periodic_ms != 0 && replica->periodic_runs_n < runs_n + 2) {
        if (may_be_ahead(log->number))
            requests[log->number] = RESET_CLOCK;
        sim_keep_waiting(&wait, "log %u: the periodic command has stopped", log->number);
    }
}

void sim_work_await_all(void)
{
    if (!sim_uses_core())
        return;
    enum sim_load load = sim_world.load;
    phase = QUIET;
    memset(copies.is_resumed, 0, sizeof copies.is_resumed); /* a restore may have undone that */
    sim_availability_set_load(SIM_LOAD_NO_CALLS);
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        SIM_EACH_REPLICA (host)
            if (sim_host_has_state(host))
                await_replica(&host->logs[log]);
    sim_note(SIM_STORY, "cluster", "has no more timers or tasks");
    phase = BUSY;
    sim_availability_set_load(load);
}
