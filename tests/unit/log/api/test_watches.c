/* SPDX-License-Identifier: MIT */
/* Blocking queries. tests/sim/system/watchers*.txt have what depends on time, or on faults. */
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "files.h"
#include "mesh/api/api_driver.h"
#include "mesh/wire/limits.h"
#include "unit.h"
#include "zmqnet_raft.h"

#define LONG_TIMEOUT_MS ZMQNET_TIMEOUT_MAX_MS
#define QUOTA (ZN_HELD_QUERIES_MAX / 2)

static char dirs[SEATS][64];
static zmqnet_raft *logs[SEATS];
static uint8_t states[SEATS][256 << 10]; /* the first byte is the value */
static atomic_size_t reply_length;
static atomic_int query_code;
static atomic_uint runs_n;
static atomic_ullong last_token;

/* Of the calls that have ended. */
static struct tally {
    unsigned n, answered_n, values_sum;
    int status;
} ended;

/* ---- replicas: an entry sets the value, and every query reads it ---- */

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *bytes, void *state)
{
    (void)reply, (void)bytes;
    memcpy(state, entry->body, 1);
    return 0;
}

static int query(const struct zmqnet_query *q, const void **reply, size_t *bytes, void *state)
{
    int code = query_code;
    *reply = state;
    *bytes = reply_length;
    enter();
    last_token = q->token;
    runs_n++;
    leave();
    return code;
}

static int save(FILE *to, void *state) { return fwrite(state, 1, 1, to) == 1 ? 0 : -1; }

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *state)
{
    (void)snapshot;
    return fread(state, 1, 1, from) == 1 ? 0 : -1;
}

/* ---- callers ---- */

static const struct zmqnet_raft_call long_call = {.timeout_ms = DEADLINE_S * 1000};

static void put(uint8_t value)
{
    assert_int_equal(zmqnet_raft_submit(outsider.node, NULL, &value, 1, &long_call, NULL), 0);
}

static uint64_t present_hash(void)
{
    zmqnet_result *result;
    assert_int_equal(zmqnet_raft_query(outsider.node, NULL, NULL, 0, &long_call, &result), 0);
    uint64_t hash = result->hash;
    zmqnet_result_free(&result);
    return hash;
}

static void count(const zmqnet_result *result, void *arg)
{
    (void)arg;
    enter();
    ended.n++;
    ended.status = result->status;
    if (result->status == 0) {
        ended.answered_n++;
        ended.values_sum += *(const uint8_t *)result->reply;
    }
    leave();
}

static int try_watch(zmqnet_node *node, unsigned key, uint64_t hash)
{
    const struct zmqnet_raft_call call = {.timeout_ms = LONG_TIMEOUT_MS, .known_hash = hash};
    return zmqnet_raft_query_async(node, NULL, &key, sizeof key, &call, count, NULL);
}

static void watch(zmqnet_node *node, unsigned n, unsigned keys_n, uint64_t hash)
{
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(try_watch(node, i % keys_n, hash), 0);
}

static void await_held(int seat, unsigned n)
{
    struct zmqnet_raft_status status;
    uint64_t until_ms = now_ms() + DEADLINE_S * 1000;
    do
        zmqnet_raft_status_get(logs[seat], &status, sizeof status);
    while (status.held_queries != n && now_ms() < until_ms && poll(NULL, 0, 1) == 0);
    assert_int_equal(status.held_queries, n);
}

/* Alpha is the only member, so no stall costs an election. Bravo is an observer, with its callbacks
 * in the loop. Charlie has no state. Returns the hash of the value 1. */
static uint64_t start(const char *via)
{
    char text[512];
    snprintf(text, sizeof text,
             "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"127.0.0.1:%u\"},"
             "{\"name\": \"bravo\", \"address\": \"127.0.0.1:%u\", \"log\": \"observer\"},"
             "{\"name\": \"charlie\", \"address\": \"127.0.0.1:%u\", \"log\": \"none\"}]}",
             ports[ALPHA], ports[BRAVO], ports[CHARLIE]);
    zmqnet_peers_free(&peers);
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL), 0);
    for (int i = 0; i < SEATS; i++) {
        const struct zmqnet_raft_options options = {
            .data_dir = dirs[i],
            .apply = apply,
            .query = query,
            .save = save,
            .load = load,
            .arg = states[i],
            .clients = true,
            .apply_in_loop = i == BRAVO,
        };
        seat_open(i);
        assert_int_equal(zmqnet_raft_open(&logs[i], seats[i].node, &options, NULL), 0);
        assert_int_equal(zmqnet_start(seats[i].node), 0);
    }
    client_start(via);
    put(1);
    assert_int_equal(zmqnet_raft_read(logs[BRAVO], &long_call, NULL, NULL), 0);
    return present_hash();
}

static int set_up(void **state)
{
    ended = (struct tally){0};
    reply_length = 1;
    query_code = 0;
    for (int i = 0; i < SEATS; i++) {
        snprintf(dirs[i], sizeof dirs[i], "/tmp/zmqnet-watches-XXXXXX");
        if (!mkdtemp(dirs[i]))
            return -1;
    }
    return with_peers(state);
}

static int tear_down(void **state)
{
    zmqnet_close(&outsider.node);
    for (int i = 0; i < SEATS; i++) {
        zmqnet_raft_close(&logs[i]);
        files_remove_directory(dirs[i]);
    }
    return close_all(state);
}

#define WATCH(name) TEST_WITH(name, set_up, tear_down)

WATCH(clients_and_replicas_of_every_role_see_a_change)
{
    uint64_t hash = start("charlie");
    watch(outsider.node, 1, 1, hash);
    for (int i = 0; i < SEATS; i++)
        watch(seats[i].node, 1, 1, hash);
    await_held(ALPHA, 3);
    await_held(BRAVO, 1);
    put(1);
    put(7);
    AWAIT(ended.n == 4);
    assert_int_equal(ended.values_sum, 4 * 7);

    watch(outsider.node, 1, 1, hash); /* outdated already */
    AWAIT(ended.values_sum == 5 * 7);
}

WATCH(the_timeout_says_unchanged_and_the_code_is_part_of_the_answer)
{
    struct zmqnet_raft_call call = {.timeout_ms = 25, .known_hash = start("alpha")};
    int rc;
    do { /* in a stall, nobody has confirmed it in time */
        call.timeout_ms *= 2;
        rc = zmqnet_raft_query(outsider.node, NULL, NULL, 0, &call, NULL);
    } while (rc != 0 && rc != ZMQNET_EUNCHANGED && call.timeout_ms < 5000);
    assert_int_equal(rc, ZMQNET_EUNCHANGED);
    await_held(ALPHA, 0);

    query_code = 5;
    assert_int_equal(present_hash(), call.known_hash + 5);
    watch(outsider.node, 1, 1, call.known_hash);
    AWAIT(ended.answered_n == 1);
}

WATCH(only_a_query_of_a_known_log_blocks)
{
    const struct zmqnet_raft_call call = {.known_hash = start("alpha")};
    assert_int_equal(zmqnet_raft_submit(outsider.node, NULL, "x", 1, &call, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_raft_append(logs[ALPHA], "x", 1, &call, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_raft_read(logs[ALPHA], &call, NULL, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_raft_query(outsider.node, "other", "", 0, &call, NULL), ZMQNET_ENOLOG);
    query_code = ZMQNET_EREPLY;
    assert_int_equal(zmqnet_raft_query(outsider.node, NULL, "", 0, &call, NULL), ZMQNET_EREPLY);
}

WATCH(a_full_quota_takes_no_room_from_appends_or_other_owners)
{
    uint64_t hash = start("alpha");
    watch(outsider.node, QUOTA + 1, QUOTA + 1, hash);
    await_held(ALPHA, QUOTA);
    assert_int_equal(present_hash(), hash);
    watch(seats[ALPHA].node, 100, 100, hash);
    await_held(ALPHA, QUOTA + 100);
    put(2);
    AWAIT(ended.n == QUOTA + 101);
    assert_true(ended.values_sum >= 2 * (QUOTA + 100));
}

WATCH(a_client_has_a_bound_of_its_own)
{
    assert_int_equal(zmqnet_open(&outsider.node, peers, &(struct zmqnet_options){0}, NULL), 0);
    watch(outsider.node, ZN_HELD_QUERIES_MAX, 1, 1);
    assert_int_equal(try_watch(outsider.node, 0, 1), ZMQNET_EFULL);
    assert_int_equal(zmqnet_raft_submit_async(outsider.node, NULL, "x", 1, NULL, count, NULL), 0);
    zmqnet_close(&outsider.node);
    assert_int_equal(ended.n, ZN_HELD_QUERIES_MAX + 1);
}

WATCH(equal_queries_share_their_runs)
{
    uint64_t hash = start("alpha");
    watch(outsider.node, 1000, 2, hash);
    await_held(ALPHA, 1000);
    watch(outsider.node, 2, 2, hash + 1); /* so that all before them have had their first run */
    AWAIT(ended.n == 2);
    runs_n = 0;
    put(2);
    AWAIT(ended.answered_n == 1002);
    assert_int_equal(runs_n, 2);
}

WATCH(an_open_run_is_not_repeated_and_tells_no_later_watcher)
{
    uint64_t old_hash = start("alpha");
    put(2);
    uint64_t new_hash = present_hash();
    put(1);
    query_code = ZMQNET_LATER;
    runs_n = 0;
    watch(outsider.node, 1, 1, old_hash);
    AWAIT(runs_n == 1);
    uint64_t token = last_token;
    for (int i = 0; i < 100; i++)
        put(2);
    assert_int_equal(runs_n, 1);

    query_code = 0;
    watch(outsider.node, 1, 1, new_hash);
    await_held(ALPHA, 2);
    assert_int_equal(present_hash(), new_hash);
    assert_int_equal(zmqnet_raft_answer(logs[ALPHA], token, 0, "\1", 1), 0);
    AWAIT(ended.n >= 1);
    assert_int_equal(zmqnet_raft_answer(logs[ALPHA], token, 0, "\77", 1), 0); /* is ignored */
    put(10);
    AWAIT(ended.n == 2);
    assert_int_equal(ended.values_sum, 2 + 10);
}

WATCH(long_answers_reach_all_watchers)
{
    reply_length = sizeof *states;
    uint64_t hash = start("alpha");
    watch(outsider.node, 60, 1, hash);
    watch(seats[CHARLIE].node, 20, 1, hash);
    await_held(ALPHA, 80);
    put(2);
    AWAIT(ended.n == 80);
    assert_int_equal(ended.values_sum, 2 * 80);
}

WATCH(a_stop_ends_blocking_queries_and_the_replicas_drop_them)
{
    uint64_t hash = start("charlie");
    watch(outsider.node, 10000, 10000, hash);
    await_held(ALPHA, 10000);
    assert_int_equal(zmqnet_stop(outsider.node, 60000), 0);
    assert_int_equal(ended.n, 10000);
    assert_int_equal(ended.status, ZMQNET_ECLOSED);
    zmqnet_close(&outsider.node);
    await_held(CHARLIE, 0);
    await_held(ALPHA, 0);
}

static void watch_with_id(zmqnet_node *node, uint64_t cancel_id, uint64_t hash)
{
    const struct zmqnet_raft_call call = {
        .timeout_ms = LONG_TIMEOUT_MS, .known_hash = hash, .cancel_id = cancel_id};
    assert_int_equal(
        zmqnet_raft_query_async(node, NULL, &cancel_id, sizeof cancel_id, &call, count, NULL), 0);
}

WATCH(a_cancelled_query_ends_and_the_replicas_drop_it)
{
    uint64_t hash = start("charlie");
    assert_int_equal(zmqnet_raft_cancel_query(outsider.node, 0), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_raft_cancel_query(outsider.node, 99999), 0);
    for (uint64_t id = 1; id <= 12000; id++)
        watch_with_id(outsider.node, id, hash);
    watch_with_id(seats[ALPHA].node, 1, hash);
    await_held(ALPHA, 12001);

    for (uint64_t id = 1; id <= 12000; id++)
        if (id % 6 != 0)
            assert_int_equal(zmqnet_raft_cancel_query(outsider.node, id), 0);
    assert_int_equal(zmqnet_raft_cancel_query(seats[ALPHA].node, 1), 0);
    AWAIT(ended.n == 10001);
    assert_int_equal(ended.status, ZMQNET_ECLOSED);
    await_held(CHARLIE, 2000);
    await_held(ALPHA, 2000);
    put(2);
    AWAIT(ended.n == 12001);
    assert_int_equal(ended.answered_n, 2000);
}

WATCH(a_cancellation_never_overtakes_its_query)
{
    uint64_t hash = start(NULL);
    for (uint64_t id = 1; id <= 5000; id++) {
        watch_with_id(outsider.node, id, hash);
        assert_int_equal(zmqnet_raft_cancel_query(outsider.node, id), 0);
    }
    AWAIT(ended.n == 5000);
    assert_int_equal(ended.answered_n, 0);
}

WATCH(watchers_leave_a_log_that_closes)
{
    uint64_t hash = start(NULL);
    zmqnet_raft_close(&logs[CHARLIE]);
    watch(outsider.node, QUOTA + 10, 1, hash); /* so that both have some */
    put(1);
    zmqnet_raft_close(&logs[BRAVO]);
    await_held(ALPHA, QUOTA);
    put(2);
    AWAIT(ended.n == QUOTA + 10);
    assert_int_equal(ended.values_sum, 2 * (QUOTA + 10));
}
