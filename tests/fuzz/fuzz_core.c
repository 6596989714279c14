/* SPDX-License-Identifier: MIT */
/*
 * The service core gets arbitrary steps, requests and records, as a foreign backup or another
 * release could bring them. In between, releases with migrations and indexes are rolled out. The
 * core must not crash, its replies to the tools must be JSON, and its scheduler must come to rest.
 * A manifest that can be decoded must survive being encoded again.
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
    if (zmqnet_txn_enter(txn, "any") != 0 || request->body_bytes < 2)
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

/* ---- releases ---- */

/* The bits of the byte that describes a release. */
enum trait {
    VERSION_BITS = 3,
    HAS_INDEX = 4,
    HAS_BAD_INDEX = 8,
    FAILS_TO_MIGRATE = 16,
    IS_REFUSED = 32,
    HAS_SINCE = 64,
    CONVERTS_WORK = 128,
};

static uint8_t traits;

static bool convert(struct zmqnet_stored_work *work, void *arg)
{
    (void)arg;
    if (work->body_bytes % 5 == 4)
        work->function = "tick";
    work->body_bytes /= 2;
    return work->body_bytes % 3 != 2;
}

static int migrate(zmqnet_txn *txn, uint32_t version, struct zn_slice *out, void *arg)
{
    (void)arg;
    zmqnet_txn_put(txn, "version", 7, &version, sizeof version);
    if (traits & CONVERTS_WORK) {
        zmqnet_migrate_work(txn, "ring", convert, NULL);
        zmqnet_migrate_work(txn, "send", convert, NULL);
    }
    *out = zn_slice_of("it fails \xff on purpose");
    return (traits & FAILS_TO_MIGRATE) != 0;
}

static int judge(zmqnet_txn *txn, struct zn_slice *out, void *arg)
{
    (void)txn, (void)arg;
    *out = zn_slice_of("{\"format\":1}");
    return (traits & IS_REFUSED) != 0;
}

static int build_index(zmqnet_txn *txn, uint32_t id, struct zn_slice declaration,
                       struct zn_slice cursor, struct zn_slice *out, void *arg)
{
    (void)arg;
    uint8_t key[6] = {ZN_RECORD_INDEX, [5] = cursor.n > 0};
    for (int i = 4; i > 0; i--, id >>= 8)
        key[i] = (uint8_t)id;
    zmqnet_txn_put(txn, key, sizeof key, NULL, 0);
    *out = zn_slice_of(cursor.n == 0 ? "half" : "");
    return cursor.n > 0 && zn_slice_is(declaration, "bad");
}

static int run_by_the_fuzzer(zmqnet_task *task, void *arg)
{
    (void)task, (void)arg;
    abort();
}

static void open_release(struct zn_sandbox_release *release, struct zn_sandbox *sandbox)
{
    const uint32_t version = 1 + (traits & VERSION_BITS);
    const uint32_t since = traits & HAS_SINCE && version > 1 ? version : 0;
    const struct zmqnet_function functions[] = {
        {.name = "ring", .attempts = 6, .since = since},
        {.name = "tick", .interval_ms = 100000},
        {.name = "send", .kind = ZMQNET_FUNCTION_TASK, .run = run_by_the_fuzzer, .rate = 1},
    };
    const struct zn_slice indexes[] = {zn_slice_of("good"), zn_slice_of("bad")};
    const char id[] = {(char)('a' + traits / 16), (char)('a' + traits % 16)};
    const struct zn_release_options options = {
        .version = version,
        .oldest_version = 1,
        .id = {id, sizeof id},
        .indexes = traits & HAS_INDEX ? indexes : indexes + 1,
        .indexes_n = (uint32_t)__builtin_popcount(traits & (HAS_INDEX | HAS_BAD_INDEX)),
        .migrate = migrate,
        .validate = judge,
        .compare = judge,
        .build_index = build_index,
    };
    *release = (struct zn_sandbox_release){0};
    assert(zn_core_open(&release->core, functions, 3, NULL) == 0);
    release->core.execute = execute;
    release->core.release.is_of_package = true;
    release->core.release.limits.scan_max = 3;
    release->core.release.limits.keys_bytes_max = 600;
    assert(zn_release_describe(&release->core.release, &options, NULL) == 0);
    assert(zn_sandbox_join(release, sandbox) == 0);
}

static void deploy(struct zn_sandbox_release *release, uint8_t new_traits)
{
    struct zn_sandbox *sandbox = release->sandbox;
    struct zn_rollout_report report;
    zn_sandbox_leave(release);
    traits = new_traits;
    open_release(release, sandbox);
    zn_sandbox_deploy(release, &report);
    assert((report.standing == ZN_STANDING_EXECUTING) == (report.why[0] == '\0'));
    assert(report.standing != ZN_STANDING_EXECUTING ||
           report.data_version == report.release_version);
}

static void check_manifest(struct zn_slice encoded)
{
    static struct zn_core_manifest manifest;
    struct zn_writer once = {0}, twice = {0};
    if (!zn_core_manifest_decode(&manifest, encoded))
        return;
    zn_core_manifest_encode(&manifest, &once);
    assert(zn_core_manifest_decode(&manifest, zn_writer_slice(&once)));
    zn_core_manifest_encode(&manifest, &twice);
    assert(zn_slice_equals(zn_writer_slice(&once), zn_writer_slice(&twice)));
    zn_bytes_free(&once.bytes);
    zn_bytes_free(&twice.bytes);
}

/* Random bytes are rarely a manifest, so this changes one byte of the stored one. */
static void damage_manifest(struct zn_sandbox_release *release, struct fuzz_in *in)
{
    struct zmqnet_record record;
    struct zn_writer body = {0};
    zmqnet_txn reader = {.tree = &release->sandbox->records.now.published};
    if (!zmqnet_txn_get(&reader, "m", 1, &record) || record.value_bytes == 0)
        return;
    zn_writer_add(&body, zn_slice_of("p0m="));
    size_t head_bytes = body.bytes.n;
    zn_writer_add(&body, zn_store_value_of(&record));
    size_t offset = fuzz_number(in) % record.value_bytes;
    body.bytes.data[head_bytes + offset] = fuzz_u8(in);
    check_manifest(zn_slice_after(zn_writer_slice(&body), head_bytes));
    zn_sandbox_execute(release, zn_writer_slice(&body), ZMQNET_AUTHORITY_OPERATOR);
    zn_bytes_free(&body.bytes);
}

/* A step of the rollout, from a head and up to seven words and texts. */
static void send_step(struct zn_sandbox_release *release, struct fuzz_in *in)
{
    struct zn_writer step = {0};
    uint8_t head = fuzz_u8(in), shape = fuzz_u8(in);
    zn_step_add_head(&step,
                     (struct zn_step_head){ZN_STEP_TEND + head % 8,
                                           release->sandbox->term + head / 128, head / 8 % 2});
    for (; shape > 1; shape /= 2) {
        if (shape % 2 == 0) {
            zn_writer_add_word(&step, fuzz_number(in));
            continue;
        }
        uint8_t *bytes;
        size_t n = fuzz_bytes(in, 200, &bytes);
        zn_writer_add_sized(&step, n == 1 ? zn_writer_slice(&release->core.release.announcement)
                                          : (struct zn_slice){(const char *)bytes, n});
        free(bytes);
    }
    zn_sandbox_execute(release, zn_writer_slice(&step), ZMQNET_AUTHORITY_TIMER);
    zn_bytes_free(&step.bytes);
}

/* ---- the input ---- */

static void play(struct zn_sandbox_release *release, struct fuzz_in *in)
{
    uint8_t action = fuzz_u8(in), *bytes;
    if (action == 'a') {
        advance(release, in);
    } else if (action == 'b') {
        release->sandbox->time_us -= release->sandbox->time_us / 1000;
    } else if (action == 'n') {
        release->sandbox->term++;
    } else if (action == 'd') {
        deploy(release, fuzz_u8(in));
    } else if (action == 'm') {
        damage_manifest(release, in);
    } else if (action == 'r') {
        send_step(release, in);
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

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static const char *const queries[] = {
        "{\"admin\":\"backlog\"}",
        "{\"admin\":\"list\",\"state\":\"any\"}",
        "{\"admin\":\"list_keys\"}",
        "{\"admin\":\"manifest\"}",
    };
    struct fuzz_in in = {data, data + n};
    struct zn_sandbox sandbox = {0};
    struct zn_sandbox_release release = {0};
    zn_sandbox_open(&sandbox, 1000 * ZN_HOUR, NULL);
    traits = 0;
    open_release(&release, &sandbox);
    check_manifest((struct zn_slice){(const char *)data, n});
    while (fuzz_left(&in) > 0)
        play(&release, &in);
    for (size_t i = 0; i < sizeof queries / sizeof *queries; i++)
        check_json(zn_sandbox_query(&release, zn_slice_of(queries[i]), ZMQNET_AUTHORITY_OPERATOR));
    zn_sandbox_leave(&release);
    zn_sandbox_close(&sandbox);
    return 0;
}
