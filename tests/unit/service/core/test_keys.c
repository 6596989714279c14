/* SPDX-License-Identifier: MIT */
/* The rules of keys.h and holds.h, for a service in C. */
#include <stdio.h>
#include <stdlib.h>

#include "service/core/sandbox.h"
#include "unit.h"

static constexpr uint64_t START_US = 1000 * ZN_HOUR;
static constexpr uint64_t DAY_US = 24 * ZN_HOUR;
static constexpr uint64_t SMALL_STORE_BYTES = 20000;

static struct world {
    struct zn_sandbox log;
    struct zn_sandbox_release process;
    uint32_t runs_n;
    size_t reply_bytes;
    char task[ZMQNET_TASK_ID_BYTES]; /* the last one that was enqueued */
} w;

/* The body is "enqueue", "plain", or else the call's key. */
static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *)
{
    static char padding[ZMQNET_RECORD_VALUE_MAX];
    const struct zn_slice body = {request->body, request->body_bytes};
    if (zn_slice_is(body, "enqueue"))
        return zmqnet_task_enqueue(txn, "pay", nullptr, 0, w.task);
    if (!zn_slice_is(body, "plain") && zmqnet_txn_is_repeat(txn, request, body.at, body.n))
        return 0;
    w.runs_n++;
    *reply = padding;
    *reply_bytes = w.reply_bytes;
    return zmqnet_txn_put(txn, "runs", 4, &w.runs_n, sizeof w.runs_n);
}

static void start_release(uint64_t lifetime_us)
{
    static const struct zmqnet_function pay = {.name = "pay", .kind = ZMQNET_FUNCTION_TASK};
    const struct zn_release_options options = {
        .version = 1, .oldest_version = 1, .key_lifetime_ms = lifetime_us / ZN_MS};
    if (w.process.sandbox)
        zn_sandbox_leave(&w.process);
    w.process = (struct zn_sandbox_release){};
    assert_int_equal(zn_core_open(&w.process.core, &pay, 1, nullptr), 0);
    assert_int_equal(zn_release_describe(&w.process.core.release, &options, nullptr), 0);
    w.process.core.execute = execute;
    assert_int_equal(zn_sandbox_join(&w.process, &w.log), 0);
}

static int begin(void **)
{
    w = (struct world){};
    zn_sandbox_open(&w.log, START_US, nullptr);
    start_release(0);
    return 0;
}

static int end(void **)
{
    zn_sandbox_leave(&w.process);
    zn_sandbox_close(&w.log);
    return 0;
}

static int call_as(enum zmqnet_authority authority, const char *body)
{
    const zmqnet_result result = zn_sandbox_execute(&w.process, zn_slice_of(body), authority);
    return result.status != 0 ? result.status : result.code;
}

static int call(const char *body) { return call_as(ZMQNET_AUTHORITY_ORDINARY, body); }

static bool runs_as(enum zmqnet_authority authority, const char *body)
{
    const uint32_t runs_n = w.runs_n;
    assert_int_equal(call_as(authority, body), 0);
    return w.runs_n > runs_n;
}

static bool runs(const char *body) { return runs_as(ZMQNET_AUTHORITY_ORDINARY, body); }

static int operate(const char *request) { return call_as(ZMQNET_AUTHORITY_OPERATOR, request); }

/* Returns the number of the attempt that has started on the way, or 0. */
static uint64_t advance(uint64_t delay_us)
{
    struct zn_sandbox_event event;
    zn_sandbox_advance(&w.process, w.log.time_us + delay_us, &event);
    assert_true(event.kind == ZN_SANDBOX_ARRIVED || event.kind == ZN_SANDBOX_TASK);
    return event.kind == ZN_SANDBOX_TASK ? event.order.number : 0;
}

static void finish(uint64_t attempt, enum zn_attempt_result result)
{
    zn_sandbox_finish(&w.process, attempt, &(struct zn_attempt_outcome){.result = result});
}

static uint64_t count(enum zn_record_kind kind)
{
    const struct zn_store store = zn_core_store(&w.process.core, &w.log.records.view);
    return zn_store_count_kind(&store, kind);
}

static struct zn_key_usage usage(void)
{
    const struct zn_store store = zn_core_store(&w.process.core, &w.log.records.view);
    const struct zn_key_table keys = {&store, &w.process.core.release.limits, w.log.time_us};
    return zn_keys_usage(&keys, w.log.quota.bytes_max);
}

static int call_number(uint32_t number)
{
    char key[16];
    snprintf(key, sizeof key, "%06u", number);
    return call(key);
}

/* Adds a key each minute, without a dispatch. Returns how many have fitted. */
static uint32_t fill(void)
{
    uint32_t n = 0;
    w.log.quota.bytes_max = SMALL_STORE_BYTES;
    for (int code; (code = call_number(n)) != ZMQNET_CODE_KEYS_FULL; n++) {
        assert_int_equal(code, 0);
        w.log.time_us += ZN_MINUTE;
    }
    return n;
}

TEST_WITH(a_full_share_refuses_only_new_keys, begin, end)
{
    const uint32_t n = fill();
    assert_int_equal(w.runs_n, n);
    assert_in_range(w.log.records.now.published.bytes, SMALL_STORE_BYTES / 2,
                    SMALL_STORE_BYTES / 2 + 600);
    for (uint32_t i = 0; i < n; i++)
        assert_int_equal(call_number(i), 0);
    assert_int_equal(w.runs_n, n);
    assert_true(runs("plain"));
    assert_int_equal(call("enqueue"), 0);
    assert_true(runs_as(ZMQNET_AUTHORITY_TASK, w.task));

    w.log.time_us = START_US + DAY_US;
    assert_int_equal(call("new"), ZMQNET_CODE_KEYS_FULL);
    w.log.time_us += 10 * ZN_MINUTE;
    assert_true(runs("new"));
}

TEST_WITH(refused_calls_make_room, begin, end)
{
    for (uint32_t i = 0; i < 4 * ZN_KEY_ROOM_BATCH; i++)
        assert_int_equal(call_number(i), 0);
    w.log.quota.bytes_max = SMALL_STORE_BYTES;
    w.log.time_us += DAY_US + 1;
    for (int i = 0; i < 3; i++)
        assert_int_equal(call("new"), ZMQNET_CODE_KEYS_FULL);
    assert_true(runs("new"));
}

TEST_WITH(keys_expire_without_calls, begin, end)
{
    const uint32_t n = fill();
    advance(DAY_US - n * ZN_MINUTE);
    assert_int_equal(count(ZN_RECORD_OUTCOME), n);
    advance(n * ZN_MINUTE);
    assert_int_equal(count(ZN_RECORD_OUTCOME) + count(ZN_RECORD_OUTCOME_BY_TIME), 0);
    assert_int_equal(usage().bytes, 0);
}

TEST_WITH(the_fitting_lifetime_fits, begin, end)
{
    w.log.quota.bytes_max = SMALL_STORE_BYTES;
    uint32_t n = 0;
    for (; usage().fitting_us == 0; w.log.time_us += ZN_MINUTE)
        assert_int_equal(call_number(n++), 0);
    assert_in_range(usage().bytes, SMALL_STORE_BYTES / 4, SMALL_STORE_BYTES / 4 + 300);
    assert_in_range(usage().fitting_us, n / 2 * ZN_MINUTE, n * ZN_MINUTE);

    char request[80];
    snprintf(request, sizeof request, "{\"admin\":\"shorten_keys\",\"lifetime_us\":%ju}",
             (uintmax_t)usage().fitting_us);
    assert_int_equal(operate(request), 0);
    for (; n < 500; w.log.time_us += ZN_MINUTE) {
        assert_int_equal(call_number(n++), 0);
        assert_int_equal(usage().fitting_us, 0);
    }
}

TEST_WITH(an_operator_shortens_stored_keys_until_that_is_undone, begin, end)
{
    assert_true(runs("old"));
    w.log.time_us += 2 * ZN_SECOND;
    assert_int_equal(operate("{\"admin\":\"shorten_keys\",\"lifetime_us\":0}"), 400);
    assert_int_equal(operate("{\"admin\":\"shorten_keys\",\"lifetime_us\":-1}"), 400);
    assert_int_equal(operate("{\"admin\":\"shorten_keys\",\"lifetime_us\":86400000001}"), 400);
    assert_false(runs("old"));
    assert_int_equal(operate("{\"admin\":\"shorten_keys\",\"lifetime_us\":1000000}"), 0);
    start_release(7 * DAY_US);
    assert_true(runs("old"));
    assert_int_equal(operate("{\"admin\":\"shorten_keys\"}"), 0);
    advance(7 * DAY_US);
    assert_false(runs("old"));
}

TEST_WITH(a_shorter_declaration_applies_only_to_new_keys, begin, end)
{
    assert_true(runs("old"));
    advance(ZN_MINUTE);
    start_release(ZN_HOUR);
    assert_true(runs("new"));
    advance(2 * ZN_HOUR);
    assert_int_equal(count(ZN_RECORD_OUTCOME), 1);
    assert_false(runs("old"));
    advance(DAY_US);
    assert_int_equal(count(ZN_RECORD_OUTCOME), 0);
}

TEST_WITH(a_task_holds_any_key_that_it_uses, begin, end)
{
    char derived[64];
    assert_int_equal(call("enqueue"), 0);
    snprintf(derived, sizeof derived, "credit:%s:1", w.task);
    assert_true(runs("shared"));
    uint64_t attempt = advance(0);
    assert_true(runs(derived) && runs_as(ZMQNET_AUTHORITY_TASK, "order-17"));
    assert_false(runs_as(ZMQNET_AUTHORITY_TASK, "shared"));
    finish(attempt, ZN_ATTEMPT_FAILED_FOR_GOOD);

    advance(30 * DAY_US);
    assert_int_equal(operate("{\"admin\":\"shorten_keys\",\"lifetime_us\":1000000}"), 0);
    advance(ZN_HOUR);
    assert_false(runs(derived) || runs("order-17") || runs("shared"));
    assert_int_equal(operate("{\"admin\":\"retry\",\"state\":\"suspended\"}"), 0);
    finish(advance(0), ZN_ATTEMPT_DONE);
    advance(ZN_MINUTE);
    assert_int_equal(count(ZN_RECORD_OUTCOME) + count(ZN_RECORD_HOLD), 0);
    assert_int_equal(usage().bytes, 0);
}

TEST_WITH(the_id_of_a_foreign_task_carries_its_period_of_retries, begin, end)
{
    char patient[] = "3f2a1c9e-7b4d-4e8a-9c1f-5d6e7f8a9b0c", ordinary[sizeof patient];
    const struct zn_function thousand = {.attempts = 1000, .timeout_us = ZN_MINUTE};
    assert_true(runs(patient));
    memcpy(ordinary, patient, sizeof patient);
    zn_task_id_mark(ordinary, &ZN_CORE_LIMITS, nullptr);
    zn_task_id_mark(patient, &ZN_CORE_LIMITS, &thousand);
    assert_true(runs(ordinary) && runs(patient));
    advance(ZN_WORK_ATTEMPTS * (ZN_HOUR + ZN_MINUTE));
    assert_int_equal(count(ZN_RECORD_OUTCOME), 2);
    advance(START_US + 1000 * (ZN_HOUR + ZN_MINUTE) - w.log.time_us);
    assert_int_equal(count(ZN_RECORD_OUTCOME), 1);
    assert_false(runs(patient));

    w.log.time_us = ZN_HOUR; /* the clock is reset */
    advance(1100 * ZN_HOUR);
    assert_int_equal(count(ZN_RECORD_OUTCOME), 0);
}

TEST_WITH(a_reply_that_cannot_be_stored_fails_its_call, begin, end)
{
    w.reply_bytes = ZN_KEY_REPLY_BYTES_MAX + 1;
    assert_true(call("long") < 0);
    assert_int_equal(w.log.records.now.published.bytes, 0);
    w.reply_bytes--;
    assert_true(runs("long"));
    const struct zn_slice body = zn_slice_of("long");
    assert_int_equal(zn_sandbox_execute(&w.process, body, ZMQNET_AUTHORITY_TASK).reply_bytes,
                     ZN_KEY_REPLY_BYTES_MAX);
    assert_int_equal(w.runs_n, 2);
}
