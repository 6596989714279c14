/* SPDX-License-Identifier: MIT */
/* The rules of work.h and scheduler.h. The test plays the owner of the scheduler, so it decides
 * when a process dies, and when a step arrives. */
#include <stdio.h>
#include <stdlib.h>

#include "allocs.h"
#include "base/rand.h"
#include "service/core/sandbox.h"
#include "unit.h"

#define START_US (1000 * ZN_HOUR)
#define NUMBERS_MAX 400 /* of timers and tasks */
#define SLOTS 4
#define TIMEOUT_US (20 * ZN_SECOND)

/* The body of a call. A timer and a task are known by their number. */
struct call {
    enum { SET, SET_AT, CANCEL, ENQUEUE, RING } kind;
    char key;
    uint32_t number;
    uint64_t us;
};

static struct world {
    struct zn_sandbox log;
    struct zn_sandbox_release process;
    uint64_t now_us; /* monotonic */
    bool has_sigterm;
    /* By number. */
    uint64_t attempt[NUMBERS_MAX]; /* the last one that has started */
    uint32_t starts_n[NUMBERS_MAX], running_n;
    enum zn_order_kind last_order[NUMBERS_MAX];
} w;

/* ---- the program ---- */

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)reply, (void)reply_bytes, (void)arg;
    struct call call;
    assert_int_equal(request->body_bytes, sizeof call);
    memcpy(&call, request->body, sizeof call);
    const struct call ring = {.kind = RING, .number = call.number};
    const struct zmqnet_timer timer = {
        .key = &call.key,
        .key_bytes = 1,
        .delay_us = call.kind == SET ? call.us : 0,
        .time_us = call.kind == SET_AT ? call.us : 0,
        .command = "ring",
        .body = &ring,
        .body_bytes = sizeof ring,
    };
    if (call.kind == CANCEL) {
        zmqnet_timer_cancel(txn, &call.key, 1);
    } else if (call.kind == ENQUEUE) {
        zmqnet_task_enqueue(txn, "send", &call.number, sizeof call.number, NULL);
    } else if (call.kind == RING) {
        struct zmqnet_record record;
        assert_false(zmqnet_txn_get(txn, &call.number, sizeof call.number, &record));
        zmqnet_txn_put(txn, &call.number, sizeof call.number, &request->time_us, 8);
    } else {
        zmqnet_timer_set(txn, &timer);
    }
    return 0;
}

static int run_by_the_test(zmqnet_task *task, void *arg)
{
    (void)task, (void)arg;
    abort();
}

static int call(struct call call)
{
    const struct zn_slice body = {(const char *)&call, sizeof call};
    return zn_sandbox_execute(&w.process, body, ZMQNET_AUTHORITY_ORDINARY).status;
}

static void enqueue(uint32_t tasks_n)
{
    for (uint32_t i = 0; i < tasks_n; i++)
        assert_int_equal(call((struct call){.kind = ENQUEUE, .number = i}), 0);
}

/* Returns 0 if the timer has not fired. */
static uint64_t rung_us(uint32_t number)
{
    struct zmqnet_record record;
    uint64_t time_us = 0;
    if (zmqnet_txn_get(&w.log.records.view, &number, sizeof number, &record))
        memcpy(&time_us, record.value, sizeof time_us);
    return time_us;
}

static uint32_t count(const char *states)
{
    const struct zn_store store = zn_core_store(&w.process.core, &w.log.records.view);
    uint32_t n = 0;
    for (; *states; states++)
        for (struct zn_queue_entry entry = {.state = (enum zn_item_state)(*states)};
             zn_queue_next(&store, &entry);)
            n++;
    return n;
}

/* ---- the owner ---- */

static void start_process(void)
{
    static const struct zmqnet_function functions[] = {
        {.name = "ring"},
        {.name = "send",
         .kind = ZMQNET_FUNCTION_TASK,
         .run = run_by_the_test,
         .concurrency = SLOTS,
         .timeout_ms = TIMEOUT_US / ZN_MS},
    };
    w.process = (struct zn_sandbox_release){0};
    assert_int_equal(zn_core_open(&w.process.core, functions, 2, NULL), 0);
    w.process.core.execute = execute;
    w.process.core.secret[0] = (unsigned char)w.log.term;
    assert_int_equal(zn_sandbox_join(&w.process, &w.log), 0);
    w.process.core.release.limits.batch_max = w.process.core.release.limits.scan_max = 3;
    w.process.scheduler.is_started = true;
    w.has_sigterm = false;
    w.running_n = 0;
    memset(w.attempt, 0, sizeof w.attempt);
}

/* The process dies, and its successor leads in the next term. */
static void kill_process(void)
{
    zn_sandbox_leave(&w.process);
    w.log.term++;
    start_process();
}

static int begin(void **state)
{
    (void)state;
    w = (struct world){.now_us = 1};
    zn_sandbox_open(&w.log, START_US, NULL);
    start_process();
    return 0;
}

static int end(void **state)
{
    (void)state;
    zn_sandbox_leave(&w.process);
    zn_sandbox_close(&w.log);
    return 0;
}

static void begin_turn(void)
{
    const struct zn_scheduler_facts facts = {w.now_us, w.log.term, w.log.time_us, w.log.time_us,
                                             w.has_sigterm};
    zn_scheduler_turn(&w.process.scheduler, &facts);
    for (struct zn_order order; zn_scheduler_take_order(&w.process.scheduler, w.now_us, &order);) {
        uint32_t number;
        memcpy(&number, order.body.at, sizeof number);
        w.last_order[number] = order.kind;
        if (order.kind != ZN_ORDER_START)
            continue;
        w.attempt[number] = order.number;
        w.starts_n[number]++;
        assert_true(++w.running_n <= SLOTS);
    }
}

static zmqnet_result execute_step(struct zn_slice step)
{
    w.process.core.declines_timers = !zn_scheduler_takes_timers(&w.process.scheduler);
    return zn_sandbox_execute(&w.process, step, ZMQNET_AUTHORITY_TIMER);
}

/* Returns false if the scheduler has to wait. */
static bool run_step(void)
{
    struct zn_attempt *timer = NULL;
    begin_turn();
    if (!zn_scheduler_take_step(&w.process.scheduler, &w.process.step, &timer))
        return false;
    zmqnet_result result = {.status = ZMQNET_ENOMEM};
    if (!w.process.step.has_failed)
        result = execute_step(zn_writer_slice(&w.process.step));
    zn_scheduler_step_ended(&w.process.scheduler, timer, &result);
    return true;
}

static void settle(void)
{
    while (run_step())
        continue;
}

/* Only the deadline that the scheduler has named wakes it. */
static void wait_for(uint64_t duration_us)
{
    const uint64_t end_us = w.now_us + duration_us;
    for (settle(); w.now_us < end_us; settle()) {
        uint64_t next_us = zn_scheduler_next_us(&w.process.scheduler);
        assert_true(next_us > w.now_us);
        uint64_t passed_us = (next_us < end_us ? next_us : end_us) - w.now_us;
        w.now_us += passed_us;
        w.log.time_us += passed_us;
    }
}

static void finish_attempt(uint64_t attempt, enum zn_attempt_result result)
{
    const struct zn_attempt_outcome outcome = {.result = result, .error = zn_slice_of("why")};
    zn_scheduler_finish(&w.process.scheduler, attempt, w.now_us, &outcome);
    w.running_n--;
}

static void finish(uint32_t number, enum zn_attempt_result result)
{
    finish_attempt(w.attempt[number], result);
    w.attempt[number] = 0;
}

/* ---- crashes and stops ---- */

TEST_WITH(only_the_task_that_kills_its_process_is_suspended, begin, end)
{
    const uint32_t killer = 2;
    enqueue(SLOTS);
    for (int i = 0; i < 1000; i++) {
        wait_for(ZN_SECOND);
        if (w.attempt[killer])
            kill_process();
        for (uint32_t number = 0; number < SLOTS; number++)
            if (w.attempt[number])
                finish(number, ZN_ATTEMPT_DONE);
    }
    assert_int_equal(w.starts_n[killer], ZN_LOSSES_OF_CULPRIT);
    assert_int_equal(w.log.term, 1 + ZN_LOSSES_OF_CULPRIT);
    assert_int_equal(count(ZN_ITEM_STATES), 1);
    assert_int_equal(count("s"), 1);
}

TEST_WITH(each_suspect_timer_is_followed_by_the_next_one, begin, end)
{
    for (uint32_t number = 0; number < 3; number++)
        assert_int_equal(call((struct call){.kind = SET, .key = (char)number, .number = number}),
                         0);
    for (int i = 0; i < ZN_LOSSES_OF_SUSPECT; i++) {
        assert_true(run_step()); /* the dispatch */
        kill_process();
    }
    wait_for(ZN_MINUTE);
    assert_int_equal(count(ZN_ITEM_STATES), 0);
}

TEST_WITH(a_death_after_sigterm_counts_against_no_task, begin, end)
{
    enqueue(SLOTS);
    for (uint32_t i = 1; i <= 3 * ZN_LOSSES_OF_CULPRIT; i++) {
        settle();
        assert_int_equal(w.running_n, SLOTS);
        assert_true(zn_scheduler_needs_excuse(&w.process.scheduler));
        w.has_sigterm = true;
        settle();
        assert_false(zn_scheduler_needs_excuse(&w.process.scheduler));
        kill_process();
    }
}

TEST_WITH(the_excuse_does_not_wait_for_the_timers_that_are_claimed, begin, end)
{
    assert_int_equal(call((struct call){.kind = SET, .number = 9}), 0);
    assert_true(run_step()); /* the dispatch */
    w.has_sigterm = true;
    settle();
    assert_false(zn_scheduler_needs_excuse(&w.process.scheduler));
    assert_int_equal(rung_us(9), 0);

    kill_process();
    settle();
    assert_int_equal(rung_us(9), START_US);
}

TEST_WITH(a_drain_waits_for_five_seconds_and_then_cancels, begin, end)
{
    struct zn_scheduler *scheduler = &w.process.scheduler;
    enqueue(SLOTS + 1);
    assert_int_equal(call((struct call){.kind = SET, .number = 9, .us = 4 * ZN_SECOND}), 0);
    settle();
    zn_scheduler_begin_close(scheduler);
    finish(0, ZN_ATTEMPT_DONE);
    finish(1, ZN_ATTEMPT_FAILED_FOR_GOOD);
    wait_for(5 * ZN_SECOND - 1);
    assert_int_equal(rung_us(9), START_US + 4 * ZN_SECOND);
    assert_int_equal(w.starts_n[SLOTS], 0);
    assert_int_equal(w.last_order[2], ZN_ORDER_START);

    wait_for(1);
    assert_int_equal(w.last_order[2], ZN_ORDER_CANCEL);
    assert_false(zn_scheduler_is_drained(scheduler));
    finish(2, ZN_ATTEMPT_DONE); /* which may mean that it has given up */
    wait_for(ZN_SECOND);        /* task 3 never returns */
    assert_true(zn_scheduler_is_drained(scheduler));

    kill_process();
    settle();
    assert_int_equal(count(ZN_ITEM_STATES), SLOTS);
    assert_int_equal(w.running_n, SLOTS);
}

TEST_WITH(a_task_that_always_hangs_takes_at_most_two_slots, begin, end)
{
    enqueue(1);
    settle();
    uint64_t first = w.attempt[0];
    wait_for(ZN_HOUR);
    assert_int_equal(w.last_order[0], ZN_ORDER_TIME_OUT);
    assert_int_equal(w.running_n, 2);
    assert_int_equal(w.process.scheduler.tasks[1].overdue_n, 2);
    for (uint32_t number = 1; number <= SLOTS; number++)
        assert_int_equal(call((struct call){.kind = ENQUEUE, .number = number}), 0);
    settle();
    assert_int_equal(w.starts_n[2], 1);
    assert_int_equal(w.starts_n[3], 0);
    finish_attempt(first, ZN_ATTEMPT_DONE);
    settle();
    assert_int_equal(w.starts_n[3], 1);
    assert_int_equal(count(ZN_ITEM_STATES), SLOTS + 1);
}

/* ---- backlogs ---- */

TEST_WITH(a_task_does_not_wait_for_a_backlog_of_timers, begin, end)
{
    for (uint32_t number = 0; number < 100; number++)
        assert_int_equal(call((struct call){.kind = SET, .key = (char)number, .number = number}),
                         0);
    enqueue(1);
    while (w.starts_n[0] == 0)
        assert_true(run_step());
    assert_int_equal(rung_us(3), 0);
    settle();
    assert_int_equal(rung_us(99), START_US);
}

/* ---- a clock that has gone back ---- */

TEST_WITH(delays_start_again_after_a_reset_and_absolute_times_stay, begin, end)
{
    const uint64_t future_us = START_US + 1000 * ZN_HOUR;
    assert_int_equal(call((struct call){SET_AT, 'a', 0, future_us + ZN_HOUR}), 0);
    w.log.time_us = future_us;
    assert_int_equal(call((struct call){SET_AT, 'b', 1, future_us + ZN_HOUR}), 0);
    for (uint32_t number = 2; number < 12; number++)
        assert_int_equal(call((struct call){SET, (char)('a' + number), number, ZN_MINUTE}), 0);
    settle();
    w.log.time_us = START_US;
    zn_scheduler_wake(&w.process.scheduler, 0);
    wait_for(future_us + ZN_HOUR - START_US);
    for (uint32_t number = 0; number < 12; number++)
        assert_int_equal(rung_us(number), number < 2 ? future_us + ZN_HOUR : START_US + ZN_MINUTE);
}

/* ---- any order ---- */

#define KEYS_N 5
#define STEPS_MAX 8

struct history {
    struct zn_rand rand;
    uint64_t due_us[NUMBERS_MAX];    /* of the timers that must fire */
    uint32_t timer_of[KEYS_N];       /* a number, or 0 */
    bool is_unfinished[NUMBERS_MAX]; /* of the tasks */
    struct zn_writer steps[STEPS_MAX];
};

static uint32_t draw(struct history *h, uint32_t n) { return (uint32_t)zn_rand_below(&h->rand, n); }

static void change_timer(struct history *h, uint32_t number, bool is_set)
{
    uint32_t key = draw(h, KEYS_N);
    uint64_t delay_us = draw(h, 3) * ZN_SECOND;
    if (rung_us(h->timer_of[key]) == 0)
        h->due_us[h->timer_of[key]] = 0;
    assert_int_equal(call((struct call){is_set ? SET : CANCEL, (char)key, number, delay_us}), 0);
    h->timer_of[key] = is_set ? number : 0;
    h->due_us[number] = is_set ? w.log.time_us + delay_us : 0;
}

/* The step may be lost before or after it has run. It may also arrive again later. */
static void send_step(struct history *h)
{
    struct zn_writer *step = &h->steps[draw(h, STEPS_MAX)];
    struct zn_attempt *timer = NULL;
    begin_turn();
    if (!zn_scheduler_take_step(&w.process.scheduler, step, &timer))
        return;
    zmqnet_result result = {.status = ZMQNET_EUNKNOWN};
    if (draw(h, 5) > 0)
        result = execute_step(zn_writer_slice(step));
    if (draw(h, 5) == 0)
        result = (zmqnet_result){.status = ZMQNET_EUNKNOWN};
    zn_scheduler_step_ended(&w.process.scheduler, timer, &result);
}

static void finish_some(struct history *h, bool may_fail)
{
    for (uint32_t number = 0; number < NUMBERS_MAX; number++) {
        if (!w.attempt[number] || (may_fail && draw(h, 2) == 0))
            continue;
        bool is_done = !may_fail || draw(h, 2) == 0;
        h->is_unfinished[number] &= !is_done;
        finish(number, is_done ? ZN_ATTEMPT_DONE : ZN_ATTEMPT_FAILED);
    }
}

static void play(struct history *h, uint32_t number)
{
    uint32_t action = draw(h, 24);
    if (action < 3) {
        change_timer(h, number, action > 0);
    } else if (action == 3) {
        h->is_unfinished[number] = true;
        assert_int_equal(call((struct call){.kind = ENQUEUE, .number = number}), 0);
    } else if (action < 7) {
        execute_step(zn_writer_slice(&h->steps[draw(h, STEPS_MAX)]));
        /* A repeated dispatch claims items of which the scheduler does not learn. The log repeats
         * a step only before its result, so the scheduler would then ask again. */
        zn_scheduler_wake(&w.process.scheduler, 0);
    } else if (action < 9) {
        finish_some(h, true);
    } else if (action < 12) {
        w.now_us += 300 * ZN_MS;
        w.log.time_us += 300 * ZN_MS;
    } else if (action == 12 && draw(h, 4) == 0) {
        kill_process();
    } else {
        send_step(h);
    }
}

TEST(steps_may_be_lost_repeated_and_reordered)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct history h = {0};
        zn_rand_seed(&h.rand, seed);
        begin(NULL);
        for (uint32_t number = 1; number < NUMBERS_MAX; number++)
            play(&h, number);
        const char *retry = "{\"admin\":\"retry\",\"state\":\"suspended\"}";
        w.process.core.release.limits.scan_max = NUMBERS_MAX;
        for (int i = 0; i < 200 && count(ZN_ITEM_STATES) > 0; i++) {
            finish_some(&h, false);
            zn_sandbox_execute(&w.process, zn_slice_of(retry), ZMQNET_AUTHORITY_OPERATOR);
            wait_for(ZN_SECOND);
        }
        assert_int_equal(count(ZN_ITEM_STATES), 0);
        for (uint32_t number = 1; number < NUMBERS_MAX; number++) {
            assert_false(h.is_unfinished[number]);
            assert_int_equal(rung_us(number) != 0, h.due_us[number] != 0);
            assert_true(rung_us(number) >= h.due_us[number]);
        }
        for (size_t i = 0; i < STEPS_MAX; i++)
            zn_bytes_free(&h.steps[i].bytes);
        end(NULL);
    }
}

TEST(work_goes_on_after_any_failed_allocation)
{
    uint32_t recovered_n = 0;
    size_t n = 0;
    for (bool has_failed = true; has_failed;) {
        begin(NULL);
        enqueue(1);
        assert_int_equal(call((struct call){.kind = SET, .number = 1}), 0);
        allocs_fail(n++, ALLOCS_OF_THIS_THREAD);
        wait_for(ZN_SECOND);
        if (w.attempt[0])
            finish(0, ZN_ATTEMPT_FAILED);
        wait_for(ZN_SECOND);
        has_failed = allocs_end();
        /* A replica that cannot apply an entry stops, and a sandbox refuses further calls. */
        if (!w.log.txn.is_damaged) {
            wait_for(2 * ZN_SECOND);
            finish(0, ZN_ATTEMPT_DONE);
            settle();
            assert_int_not_equal(rung_us(1), 0);
            assert_int_equal(count(ZN_ITEM_STATES), 0);
            recovered_n += has_failed;
        }
        end(NULL);
    }
    assert_true(recovered_n >= 10);
}
