/* SPDX-License-Identifier: MIT */
/*
 * The service core gets arbitrary steps, requests and records, as a foreign backup or another
 * release could bring them. It must not crash, its replies to the tools must be JSON, and its
 * scheduler must come to rest.
 */
#include <jansson.h>

#include "fuzz.h"
#include "service/core/sandbox.h"

#define EVENTS_MAX 50 /* of one advance */

/* The first byte of a body says what the command does, and the second one what it returns. */
static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    static const int codes[] = {0, 0, 409, ZMQNET_CODE_NOT_YET, ZMQNET_CODE_MAX, ZMQNET_ECLOSED};
    (void)arg;
    if (request->body_bytes < 2)
        return 0;
    const char *body = request->body;
    const struct zn_slice rest = {body + 2, request->body_bytes - 2};
    const size_t key_bytes = rest.n < 2 ? rest.n : 2;
    struct zn_slice answer = rest;
    if (body[0] == 't') {
        const struct zmqnet_timer timer = {
            .key = rest.at,
            .key_bytes = key_bytes,
            .delay_us = rest.n * ZN_SECOND,
            .command = "ring",
            .body = rest.at,
            .body_bytes = rest.n,
        };
        zmqnet_timer_set(txn, &timer);
    } else if (body[0] == 'c') {
        zmqnet_timer_cancel(txn, rest.at, key_bytes);
    } else if (body[0] == 'e') {
        zmqnet_task_enqueue(txn, "send", rest.at, rest.n, NULL);
    } else if (body[0] == 'k' && zmqnet_txn_is_repeat(txn, request, rest.at, key_bytes)) {
        return 0;
    } else if (body[0] == 'r') {
        zn_core_request(txn, rest, &answer);
    } else if (body[0] == 'p') { /* a package chooses its own keys, and so reaches the core's */
        struct zn_slice value = rest;
        const struct zn_slice key = zn_slice_take_until(&value, '=');
        zmqnet_txn_put(txn, key.at, key.n, value.at, value.n);
    }
    *reply = answer.at;
    *reply_bytes = answer.n;
    return codes[(unsigned char)body[1] % 6];
}

static void advance(struct zn_sandbox_release *release, struct fuzz_in *in)
{
    uint64_t end_us = release->sandbox->time_us + fuzz_u8(in) * ZN_SECOND;
    struct zn_sandbox_event event;
    for (int i = 0; i < EVENTS_MAX; i++) {
        zn_sandbox_advance(release, end_us, &event);
        assert(event.kind != ZN_SANDBOX_BROKEN);
        if (event.kind == ZN_SANDBOX_ARRIVED || event.kind == ZN_SANDBOX_ENDLESS)
            return;
        if (event.kind != ZN_SANDBOX_TASK)
            continue;
        const struct zn_attempt_outcome outcome = {
            .result = fuzz_u8(in) % (ZN_ATTEMPT_CANCELLED + 1),
            .error = event.order.body,
            .retry_delay_us = fuzz_number(in),
            .retry_at_us = fuzz_number(in),
        };
        zn_sandbox_finish(release, event.order.number, &outcome);
    }
}

static void check_json(zmqnet_result result)
{
    json_t *json = json_loadb(result.reply, result.reply_bytes, JSON_ALLOW_NUL, NULL);
    assert(result.status == 0 && result.code == 0 && json);
    json_decref(json);
}

static void play(struct zn_sandbox_release *release, struct fuzz_in *in)
{
    uint8_t action = fuzz_u8(in), *bytes;
    if (action == 'a') {
        advance(release, in);
    } else if (action == 'b') {
        release->sandbox->time_us -= release->sandbox->time_us / 1000;
    } else if (action == 'n') {
        release->sandbox->term++;
    } else {
        size_t n = fuzz_bytes(in, 2000, &bytes);
        const struct zn_slice body = {(const char *)bytes, n};
        if (action == 'q')
            zn_sandbox_query(release, body, ZMQNET_AUTHORITY_OPERATOR);
        else
            zn_sandbox_execute(release, body,
                               action == 's'   ? ZMQNET_AUTHORITY_TIMER
                               : action == 'o' ? ZMQNET_AUTHORITY_OPERATOR
                                               : ZMQNET_AUTHORITY_ORDINARY);
        free(bytes);
    }
}

static int run_by_the_fuzzer(zmqnet_task *task, void *arg)
{
    (void)task, (void)arg;
    abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static const struct zmqnet_function functions[] = {
        {.name = "ring", .attempts = 6},
        {.name = "tick", .interval_ms = 100000},
        {.name = "send", .kind = ZMQNET_FUNCTION_TASK, .run = run_by_the_fuzzer, .rate = 1},
    };
    static const char *const queries[] = {
        "{\"admin\":\"backlog\"}",
        "{\"admin\":\"list\",\"state\":\"any\"}",
        "{\"admin\":\"list_keys\"}",
    };
    struct fuzz_in in = {data, data + n};
    struct zn_sandbox sandbox = {0};
    struct zn_sandbox_release release = {0};
    zn_sandbox_open(&sandbox, 1000 * ZN_HOUR, NULL);
    assert(zn_core_open(&release.core, functions, 3, NULL) == 0);
    release.core.execute = execute;
    release.core.release.is_of_package = true;
    release.core.release.limits.keys_max = release.core.release.limits.scan_max = 3;
    assert(zn_sandbox_join(&release, &sandbox) == 0);
    while (fuzz_left(&in) > 0)
        play(&release, &in);
    for (size_t i = 0; i < sizeof queries / sizeof *queries; i++)
        check_json(zn_sandbox_query(&release, zn_slice_of(queries[i]), ZMQNET_AUTHORITY_OPERATOR));
    zn_sandbox_leave(&release);
    zn_sandbox_close(&sandbox);
    return 0;
}
