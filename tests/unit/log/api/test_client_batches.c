/* SPDX-License-Identifier: MIT */
/*
 * Appends of a client that share messages. They are made before the client starts, so its loop
 * finds them together. tests/sim/system/client_batches.txt has what depends on time.
 */
#include <stdlib.h>
#include <string.h>

#include "files.h"
#include "mesh/api/api_driver.h"
#include "mesh/core/limits.h"
#include "mesh/wire/limits.h"
#include "mesh/wire/log_protocol.h"
#include "unit.h"
#include "zmqnet_raft.h"

#define LONG_TIMEOUT_MS ZMQNET_TIMEOUT_MAX_MS /* even its 64th outlasts a stall */
#define APPENDS_MAX (ZN_CALLS_MAX + 100)

static char dirs[SEATS][64];
static zmqnet_raft *logs[SEATS];
static size_t reply_length;
static zmqnet_result *results[APPENDS_MAX];
static unsigned made_n, ended_n;

/* ---- replicas: the code is the entry's number, and the reply begins with its id ---- */

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *buffer)
{
    unsigned number;
    memcpy(&number, entry->body, sizeof number);
    *reply = memcpy(buffer, &entry->id, sizeof entry->id);
    *reply_bytes = reply_length;
    return (int)number;
}

static int save(FILE *to, void *arg)
{
    (void)to, (void)arg;
    return 0;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from, (void)snapshot, (void)arg;
    return 0;
}

static void start_replicas(void)
{
    static char buffers[SEATS][ZMQNET_ENTRY_MAX + 1];
    for (int i = 0; i < SEATS; i++) {
        const struct zmqnet_raft_options options = {
            .data_dir = dirs[i],
            .name = "first",
            .apply = apply,
            .save = save,
            .load = load,
            .arg = buffers[i],
            .clients = true,
        };
        seat_open(i);
        assert_int_equal(zmqnet_raft_open(&logs[i], seats[i].node, &options, NULL), 0);
        assert_int_equal(zmqnet_start(seats[i].node), 0);
    }
}

/* ---- the client ---- */

static void keep(const zmqnet_result *result, void *slot)
{
    enter();
    *(zmqnet_result **)slot = zmqnet_result_copy(result);
    ended_n++;
    leave();
}

static void submit(unsigned n, const char *log, uint32_t timeout_ms)
{
    const struct zmqnet_raft_call call = {.timeout_ms = timeout_ms};
    for (; n > 0; n--, made_n++)
        assert_int_equal(zmqnet_raft_submit_async(outsider.node, log, &made_n, sizeof made_n, &call,
                                                  keep, &results[made_n]),
                         0);
}

static void run_client_until(unsigned n)
{
    assert_int_equal(zmqnet_start(outsider.node), 0);
    AWAIT(ended_n >= n);
}

static void assert_applied(unsigned number)
{
    const zmqnet_result *result = results[number];
    assert_int_equal(result->status, 0);
    assert_int_equal(result->code, number);
    assert_int_equal(result->reply_bytes, reply_length);
    assert_memory_equal(result->reply, &result->id, sizeof result->id);
}

static int set_up(void **state)
{
    made_n = ended_n = 0;
    reply_length = sizeof(struct zmqnet_id);
    for (int i = 0; i < SEATS; i++) {
        snprintf(dirs[i], sizeof dirs[i], "/tmp/zmqnet-batches-XXXXXX");
        if (!mkdtemp(dirs[i]))
            return -1;
    }
    if (with_peers(state) != 0)
        return -1;
    return zmqnet_open(&outsider.node, peers, &(struct zmqnet_options){.via = "alpha"}, NULL);
}

static int tear_down(void **state)
{
    zmqnet_close(&outsider.node);
    for (int i = 0; i < SEATS; i++) {
        zmqnet_raft_close(&logs[i]);
        files_remove_directory(dirs[i]);
    }
    for (unsigned i = 0; i < made_n; i++)
        zmqnet_result_free(&results[i]);
    return close_all(state) != 0 || ended_n != made_n ? -1 : 0;
}

#define CLIENT(name) TEST_WITH(name, set_up, tear_down)

CLIENT(appends_share_messages_and_keep_their_ids_and_results)
{
    start_replicas();
    submit(3 * ZN_BATCH_APPENDS_MAX + 1, NULL, LONG_TIMEOUT_MS);
    run_client_until(made_n);
    for (unsigned i = 0; i < made_n; i++)
        assert_applied(i);
    assert_in_range(counter(outsider.node, "requests"), 4, made_n / 2);
}

CLIENT(each_has_its_own_timeout_and_log)
{
    submit(2, "first", LONG_TIMEOUT_MS);
    submit(2, "first", 20);
    submit(2, "second", LONG_TIMEOUT_MS);
    submit(1, "first", LONG_TIMEOUT_MS);
    run_client_until(2);
    start_replicas();
    AWAIT(ended_n == made_n);
    const int statuses[] = {
        0, 0, ZMQNET_ENEVERSENT, ZMQNET_ENEVERSENT, ZMQNET_ENOLOG, ZMQNET_ENOLOG, 0};
    for (unsigned i = 0; i < made_n; i++)
        assert_int_equal(results[i]->status, statuses[i]);
}

CLIENT(their_replies_need_not_fit_into_one_message)
{
    reply_length = ZMQNET_ENTRY_MAX;
    start_replicas();
    submit(ZMQNET_MESSAGE_MAX / ZMQNET_ENTRY_MAX + 2, NULL, LONG_TIMEOUT_MS);
    run_client_until(made_n);
    for (unsigned i = 0; i < made_n; i++)
        assert_applied(i);
}

CLIENT(a_close_ends_each_one)
{
    submit(3, NULL, LONG_TIMEOUT_MS);
    assert_int_equal(zmqnet_stop(outsider.node, 0), 0);
    const struct zmqnet_raft_call call = {.timeout_ms = LONG_TIMEOUT_MS};
    assert_int_equal(zmqnet_raft_submit_async(outsider.node, NULL, "", 0, &call, keep, NULL),
                     ZMQNET_ECLOSED);
    zmqnet_close(&outsider.node);
    assert_int_equal(ended_n, 3);
    assert_int_equal(results[2]->status, ZMQNET_ENEVERSENT);
}

CLIENT(each_counts_as_an_open_call)
{
    submit(APPENDS_MAX, NULL, LONG_TIMEOUT_MS);
    run_client_until(APPENDS_MAX - ZN_CALLS_MAX);
    AWAIT(results[APPENDS_MAX - 1]);
    assert_int_equal(results[APPENDS_MAX - 1]->status, ZMQNET_EFULL);
}

/* ---- a replica that answers appends from a script ---- */

#define SINCE 7

struct answer {
    int code;
    struct zn_log_response response;
    struct zn_log_request request; /* that it was given to */
};

static struct answer script[3];
static unsigned answered_n;

static int follow_script(zmqnet_node *node, const struct zmqnet_message *m, void *arg)
{
    (void)arg;
    struct answer answer = {.response.index = SINCE};
    struct zn_log_request request;
    uint8_t reply[1024];
    if (!zn_log_request_decode(m->body, m->body_bytes, &request))
        return 1;
    enter();
    if (request.operation == ZN_LOG_APPEND && answered_n < 3) {
        script[answered_n].request = request;
        answer = script[answered_n++];
    }
    leave();
    answer.response.operation = request.operation;
    size_t bytes = zn_log_response_encode(&answer.response, reply);
    return zmqnet_answer(node, m->token, answer.code, reply, bytes) == 0 ? ZMQNET_LATER : 1;
}

/* The first answer has the result of the first append, twice, and one of no append. */
static void run_script(unsigned appends_n, struct answer first, struct answer second)
{
    static uint8_t list[3 * ZN_LOG_RESULT_OVERHEAD];
    const struct zn_log_response result = {.index = SINCE + 1};
    size_t bytes = zn_log_result_encode(0, &result, list);
    bytes += zn_log_result_encode(0, &result, list + bytes);
    bytes += zn_log_result_encode(appends_n, &result, list + bytes);
    first.response.results = (struct zn_log_list){list, bytes};
    script[0] = first;
    script[1] = second;
    answered_n = 0;
    seat_open(ALPHA);
    const struct zmqnet_channel_options channel = {.handler = follow_script};
    assert_int_equal(zmqnet_open_channel(seats[ALPHA].node, ZMQNET_CHANNEL_LOG, &channel), 0);
    assert_int_equal(zmqnet_start(seats[ALPHA].node), 0);
    submit(appends_n, NULL, LONG_TIMEOUT_MS);
    run_client_until(made_n);
    assert_int_equal(results[0]->index, SINCE + 1);
}

CLIENT(only_what_some_try_may_have_appended_is_unknown)
{
    const struct answer first = {.code = ZMQNET_CODE_TRY_ANOTHER,
                                 .response = {.status = ZMQNET_ENOLEADER, .maybe_applied = 0x3}};
    const struct answer second = {.code = ZN_LOG_REFUSED, .response.status = ZMQNET_EFULL};
    run_script(3, first, second);
    assert_int_equal(results[1]->status, ZMQNET_EUNKNOWN);
    assert_int_equal(results[1]->retry_token.id.seq, results[0]->id.seq + 1);
    assert_int_equal(results[1]->retry_token.since, SINCE);
    assert_int_equal(results[2]->status, ZMQNET_EFULL);

    submit(1, NULL, LONG_TIMEOUT_MS);
    AWAIT(ended_n == made_n);
    assert_int_equal(script[2].request.confirmed.last, results[0]->id.seq);
}

CLIENT(a_lost_result_is_asked_for_under_the_same_id)
{
    run_script(2, (struct answer){.response.maybe_applied = 0x3},
               (struct answer){.response.index = SINCE + 2});
    assert_int_equal(script[1].request.batch_n, 0);
    assert_int_equal(script[1].request.id.seq, results[0]->id.seq + 1);
    assert_int_equal(script[1].request.since, SINCE);
    assert_true(script[1].request.confirmed.last < script[1].request.id.seq);
    assert_int_equal(results[1]->index, SINCE + 2);
}
