/* SPDX-License-Identifier: MIT */
/*
 * What zmqnet_raft.h promises of requests, leadership, an apply that stops, versions and closing.
 * Three replicas over loopback count entries.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "files.h"
#include "mesh/api/api_driver.h"
#include "mesh/wire/log_protocol.h"
#include "unit.h"
#include "zmqnet_raft.h"

#define SECOND SEATS /* the replicas of a second log come behind those of the first one */
#define TERMS_MAX 64

static const struct zmqnet_raft_call long_call = {.timeout_ms = 20000};
static char base_dir[64];

static struct counter {
    struct zmqnet_raft_options options; /* for the next start; open_log() adds the rest */
    bool is_full;                       /* it cannot apply "grow" */
    zmqnet_raft *raft;

    uint64_t count;
    struct zmqnet_position position;
    uint32_t versions[16]; /* that `apply` has seen, by count */

    uint64_t terms[TERMS_MAX]; /* of on_leadership */
    size_t terms_n;
    uint64_t count_at_election;

    struct zmqnet_raft_event events[ZMQNET_RAFT_EVENT_DROPPED + 1]; /* the last of each kind */
    char texts[ZMQNET_RAFT_EVENT_DROPPED + 1][512];
} counters[SECOND + SEATS];

/* ---- the program ---- */

static bool is_entry(const struct zmqnet_entry *entry, const char *text)
{
    return entry->body_bytes == strlen(text) && memcmp(entry->body, text, strlen(text)) == 0;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    static const char long_reply[ZMQNET_ENTRY_MAX + 1];
    struct counter *c = arg;
    if (c->is_full && is_entry(entry, "grow")) {
        *reply = "no space";
        *reply_bytes = strlen("no space");
        return ZMQNET_CANNOT_APPLY;
    }
    enter();
    c->versions[c->count++ % 16] = entry->version;
    c->position = (struct zmqnet_position){entry->log_id, entry->index};
    leave();
    *reply = long_reply;
    *reply_bytes = 0;
    if (is_entry(entry, "longest"))
        *reply_bytes = ZMQNET_ENTRY_MAX;
    if (is_entry(entry, "too long"))
        *reply_bytes = ZMQNET_ENTRY_MAX + 1;
    return 0;
}

static int query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    const struct counter *c = arg;
    (void)query, (void)reply, (void)reply_bytes;
    return (int)c->count;
}

static int save(FILE *to, void *arg)
{
    const struct counter *c = arg;
    return fwrite(&c->count, sizeof c->count, 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    struct counter *c = arg;
    (void)snapshot;
    return fread(&c->count, sizeof c->count, 1, from) == 1 ? 0 : -1;
}

static int save_begin(void *arg)
{
    (void)arg;
    return -1; /* no test with a state on disk needs a snapshot */
}

static int sync_state(struct zmqnet_position *position, void *arg)
{
    const struct counter *c = arg;
    *position = c->position;
    return 0;
}

static void on_leadership(uint64_t term, void *arg)
{
    struct counter *c = arg;
    enter();
    if (c->terms_n < TERMS_MAX)
        c->terms[c->terms_n++] = term;
    if (term != 0)
        c->count_at_election = c->count;
    leave();
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    struct counter *c = arg;
    enter();
    c->events[event->kind] = *event;
    snprintf(c->texts[event->kind], sizeof c->texts[0], "%s", event->text);
    leave();
}

/* ---- replicas ---- */

static const char *data_dir_of(int i)
{
    static char path[128];
    snprintf(path, sizeof path, "%s/%d", base_dir, i);
    return path;
}

static int try_open_log(int i, struct zmqnet_diag *diag)
{
    struct counter *c = &counters[i];
    const struct counter before = *c;
    *c = (struct counter){.options = before.options, .is_full = before.is_full};
    if (c->options.sync) {
        c->count = before.count;
        c->position = before.position;
    }
    c->options.data_dir = data_dir_of(i);
    if (!seats[i % SEATS].node)
        seat_open(i % SEATS);
    return zmqnet_raft_open(&c->raft, seats[i % SEATS].node, &c->options, diag);
}

static void open_log(int i)
{
    struct zmqnet_diag diag;
    if (try_open_log(i, &diag) != 0)
        fail_msg("%s", diag.text);
}

static void start(int i)
{
    open_log(i);
    assert_int_equal(zmqnet_start(seats[i].node), 0);
}

static void stop(int i)
{
    zmqnet_raft_close(&counters[i].raft);
    zmqnet_raft_close(&counters[SECOND + i].raft);
    zmqnet_close(&seats[i].node);
}

static void start_all(void)
{
    for (int i = 0; i < SEATS; i++)
        start(i);
}

static void start_both(void)
{
    for (int i = 0; i < SEATS; i++) {
        open_log(i);
        open_log(SECOND + i);
        assert_int_equal(zmqnet_start(seats[i].node), 0);
    }
}

static void assert_refused(int i, const char *text)
{
    struct zmqnet_diag diag;
    assert_int_equal(try_open_log(i, &diag), ZMQNET_ECONFIG);
    if (!strstr(diag.text, text))
        fail_msg("%s", diag.text);
}

static int try_append(int i, const char *text)
{
    return zmqnet_raft_append(counters[i].raft, text, strlen(text), &long_call, NULL);
}

static void append(int i, const char *text) { assert_int_equal(try_append(i, text), 0); }

static uint64_t count_at(int i)
{
    assert_int_equal(zmqnet_raft_read(counters[i].raft, &long_call, NULL, NULL), 0);
    enter();
    uint64_t count = counters[i].count;
    leave();
    return count;
}

static struct zmqnet_raft_status status_of(int i)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(counters[i].raft, &status, sizeof status);
    return status;
}

/* As AWAIT(), for what changes without a callback. */
#define POLL(condition)                                                                            \
    for (uint64_t until_ms = now_ms() + DEADLINE_S * 1000; !(condition); poll(NULL, 0, 1))         \
    assert_true(now_ms() < until_ms)

#define TEXT_OF(i, kind) (counters[i].texts[ZMQNET_RAFT_EVENT_##kind])
#define EVENT_OF(i, kind) (counters[i].events[ZMQNET_RAFT_EVENT_##kind])

static int set_up(void **state)
{
    for (int i = 0; i < SECOND + SEATS; i++)
        counters[i] = (struct counter){.options = {.name = i < SECOND ? "first" : "second",
                                                   .program = "counter",
                                                   .apply = apply,
                                                   .query = query,
                                                   .save = save,
                                                   .load = load,
                                                   .on_leadership = on_leadership,
                                                   .on_event = on_event,
                                                   .arg = &counters[i],
                                                   .clients = true}};
    snprintf(base_dir, sizeof base_dir, "/tmp/zmqnet-log-XXXXXX");
    return mkdtemp(base_dir) ? with_peers(state) : -1;
}

static int tear_down(void **state)
{
    for (int i = 0; i < SEATS; i++)
        stop(i);
    for (int i = 0; i < SECOND + SEATS; i++)
        files_remove_directory(data_dir_of(i));
    files_remove_directory(base_dir);
    return close_all(state);
}

#define LOG(name) TEST_WITH(name, set_up, tear_down)

/* ---- requests ---- */

/* Sends it to alpha, and returns the status of the response. */
static int send_append(zmqnet_node *from, const void *message, size_t bytes)
{
    const struct zmqnet_call call = {
        .channel = ZMQNET_CHANNEL_LOG, .timeout_ms = 20000, .idempotent = true};
    zmqnet_receipt *receipt = NULL;
    int rc = zmqnet_request(from, "alpha", message, bytes, &call, &receipt);
    int status = zn_log_response_of(receipt, ZN_LOG_APPEND).status;
    assert_int_equal(rc, status == 0 ? 0 : ZMQNET_EREFUSED);
    zmqnet_receipt_free(&receipt);
    return status;
}

static int send_request(zmqnet_node *from, struct zn_log_request request)
{
    uint8_t message[256];
    return send_append(from, message, zn_log_request_encode(&request, message));
}

static const struct zn_log_request valid = {
    .operation = ZN_LOG_APPEND, .timeout_ms = 15000, .leader_wait_ms = 15000, .since = 1};

LOG(a_malformed_request_is_an_error)
{
    start_all();
    client_start("alpha");
    assert_int_equal(send_request(outsider.node, valid), 0);
    struct zn_log_request request = valid;
    request.since = 0;
    assert_int_equal(send_request(outsider.node, request), ZMQNET_EPROTO);
    request = valid;
    request.timeout_ms = ZMQNET_TIMEOUT_MAX_MS + 1;
    assert_int_equal(send_request(outsider.node, request), ZMQNET_EPROTO);
    assert_int_equal(send_append(outsider.node, "0 3000\nx", 8), ZMQNET_EPROTO);
    assert_int_equal(send_append(outsider.node, NULL, 0), ZMQNET_EPROTO);
    assert_int_equal(count_at(ALPHA), 1);
}

LOG(only_a_replica_forwards)
{
    struct zn_log_request forwarded = valid;
    forwarded.id = (struct zmqnet_id){77, 1};
    start_all();
    AWAIT(all_up());
    client_start("alpha");
    assert_int_equal(send_request(outsider.node, forwarded), ZMQNET_EPROTO);
    assert_int_equal(count_at(ALPHA), 0);
    assert_int_equal(send_request(seats[BRAVO].node, forwarded), 0);
    assert_int_equal(send_request(seats[CHARLIE].node, forwarded), 0);
    assert_int_equal(count_at(ALPHA), 1);
}

static int call_at(zmqnet_node *client, const char *text, const struct zmqnet_raft_call *call,
                   zmqnet_result **result)
{
    if (client)
        return zmqnet_raft_submit(client, NULL, text, strlen(text), call, result);
    return zmqnet_raft_append(counters[ALPHA].raft, text, strlen(text), call, result);
}

LOG(a_long_reply_is_no_empty_success)
{
    start_all();
    client_start(NULL);
    zmqnet_node *const callers[] = {NULL, outsider.node};
    for (size_t i = 0; i < 2; i++) {
        zmqnet_result *first, *again;
        assert_int_equal(call_at(callers[i], "longest", &long_call, &first), 0);
        assert_int_equal(first->reply_bytes, ZMQNET_ENTRY_MAX);
        zmqnet_result_free(&first);

        assert_int_equal(call_at(callers[i], "too long", &long_call, &first), ZMQNET_EREPLY);
        const struct zmqnet_raft_call retry = {.timeout_ms = 20000, .retry = {first->id, 1}};
        assert_int_equal(call_at(callers[i], "too long", &retry, &again), ZMQNET_EREPLY);
        assert_true(first->index > 0 && again->index == first->index);
        zmqnet_result_free(&first);
        zmqnet_result_free(&again);
    }
    assert_int_equal(count_at(BRAVO), 4);
}

LOG(a_log_without_clients_takes_only_replicas)
{
    for (int i = 0; i < SEATS; i++)
        counters[i].options.clients = false;
    start_all();
    client_start(NULL);
    assert_int_equal(call_at(seats[BRAVO].node, "one", &long_call, NULL), 0);
    assert_int_equal(call_at(outsider.node, "two", &long_call, NULL), ZMQNET_ENOLOG);
    assert_int_equal(send_request(outsider.node, valid), ZMQNET_ENOLOG);
    assert_int_equal(zmqnet_raft_query(outsider.node, NULL, NULL, 0, &long_call, NULL),
                     ZMQNET_ENOLOG);
    assert_int_equal(count_at(ALPHA), 1);
}

static int submit_to(const char *log)
{
    return zmqnet_raft_submit(outsider.node, log, "one", 3, &long_call, NULL);
}

LOG(one_of_several_logs_needs_its_name)
{
    start_both();
    client_start(NULL);
    assert_int_equal(submit_to(NULL), ZMQNET_ENOLOG);
    assert_int_equal(submit_to(""), ZMQNET_ENOLOG);
    assert_int_equal(submit_to("third"), ZMQNET_ENOLOG);
    assert_int_equal(submit_to("no name"), ZMQNET_EINVAL);
    assert_int_equal(submit_to("second"), 0);
    assert_int_equal(count_at(ALPHA), 0);
    assert_int_equal(count_at(SECOND + ALPHA), 1);
}

/* ---- leadership ---- */

/* With the lock held. 0: it does not lead. */
static uint64_t term_of(int i)
{
    const struct counter *c = &counters[i];
    return c->terms_n > 0 ? c->terms[c->terms_n - 1] : 0;
}

static int leader_above(uint64_t term)
{
    for (int i = 0; i < SEATS; i++)
        if (term_of(i) > term)
            return i;
    return -1;
}

/* Raises *term to that of the leader. */
static int await_leader(uint64_t *term)
{
    int leader = -1;
    const uint64_t before = *term;
    AWAIT((leader = leader_above(before)) >= 0 && (*term = term_of(leader)) > 0);
    return leader;
}

/* Of a log that is closed. */
static void assert_terms_alternate(const struct counter *c)
{
    assert_int_equal(c->terms_n % 2, 0);
    for (size_t k = 0; k < c->terms_n; k += 2) {
        assert_true(c->terms[k] > (k > 0 ? c->terms[k - 2] : 0));
        assert_int_equal(c->terms[k + 1], 0);
    }
}

LOG(a_new_leader_has_applied_everything)
{
    uint64_t term = 0;
    start_all();
    int leader = await_leader(&term);
    for (uint64_t count = 1; count <= 4; count++) {
        append(leader, "one");
        zmqnet_raft_transfer_leadership(counters[leader].raft);
        const int former = leader;
        const uint64_t former_term = term;
        leader = await_leader(&term);
        AWAIT(term_of(former) != former_term);
    }
    for (int i = 0; i < SEATS; i++) {
        stop(i);
        assert_terms_alternate(&counters[i]);
    }

    /* The replay tells of no old term, and comes before the new one. */
    start_all();
    const uint64_t old_term = term;
    leader = await_leader(&term);
    for (int i = 0; i < SEATS; i++) {
        stop(i);
        assert_terms_alternate(&counters[i]);
        assert_true(counters[i].terms_n == 0 || counters[i].terms[0] > old_term);
    }
    assert_int_equal(counters[leader].count_at_election, 4);
}

LOG(leadership_ends_at_a_close_without_a_successor)
{
    uint64_t term = 0;
    start_all();
    int leader = await_leader(&term);
    stop((leader + 1) % SEATS);
    stop((leader + 2) % SEATS);
    zmqnet_raft_close(&counters[leader].raft);
    assert_terms_alternate(&counters[leader]);
}

/* ---- an apply that cannot ---- */

LOG(a_replica_stops_before_an_entry_that_it_cannot_apply)
{
    uint64_t term = 0;
    zmqnet_result *result;
    start_all();
    append(ALPHA, "one");
    const int full = await_leader(&term), other = (full + 1) % SEATS;
    assert_int_equal(count_at(full), 1);
    counters[full].is_full = true;
    assert_int_equal(zmqnet_raft_append(counters[other].raft, "grow", 4, &long_call, &result), 0);
    const uint64_t index = result->index;
    zmqnet_result_free(&result);

    AWAIT(strstr(TEXT_OF(full, CANNOT_APPLY), "no space") && term_of(full) == 0);
    assert_true(EVENT_OF(full, CANNOT_APPLY).index == index && !EVENT_OF(full, CANNOT_APPLY).fatal);
    POLL(status_of(full).stopped_index == index && !status_of(full).ready);
    assert_int_not_equal(await_leader(&term), full);
    assert_int_equal(try_append(full, "lost"), ZMQNET_EAPPLY);
    assert_int_equal(zmqnet_raft_read(counters[full].raft, &long_call, NULL, NULL), ZMQNET_EAPPLY);
    client_start(NULL);
    for (int i = 0; i < 2 * SEATS; i++)
        assert_int_equal(submit_to(NULL), 0);

    stop((full + 2) % SEATS);
    append(other, "it still stores entries");
    assert_true(counters[full].count == 1 && status_of(full).applied_index < index);

    stop(full);
    start(full);
    AWAIT(EVENT_OF(full, CANNOT_APPLY).index == index);
    stop(full);
    counters[full].is_full = false;
    start(full);
    assert_int_equal(count_at(full), 3 + 2 * SEATS);
    assert_int_equal(status_of(full).stopped_index, 0);
}

/* ---- programs and versions ---- */

static void restart_as(int i, uint32_t version, uint32_t announced_version)
{
    stop(i);
    counters[i].options.version = version;
    counters[i].options.announced_version = announced_version;
    start(i);
}

static bool leader_waits_for(const char *outdated)
{
    bool waits = false;
    for (int i = 0; i < SEATS && !waits; i++) {
        zmqnet_status *status;
        assert_int_equal(zmqnet_status_get(seats[i].node, NULL, 0, &status, NULL), 0);
        waits = strcmp(zmqnet_status_log(status, 0)->outdated, outdated) == 0;
        zmqnet_status_free(&status);
    }
    return waits;
}

LOG(a_version_takes_force_once_all_announce_it)
{
    stop_snapshot_ms = ZMQNET_NO_SNAPSHOT; /* each replay has to see the same versions */
    start_all();
    append(ALPHA, "one");
    restart_as(ALPHA, 2, 0);
    POLL(leader_waits_for("bravo,charlie"));
    restart_as(BRAVO, 2, 0);
    restart_as(CHARLIE, 2, 1);
    POLL(leader_waits_for("charlie"));
    append(CHARLIE, "two");
    restart_as(ALPHA, 1, 0); /* a rollback still works */
    assert_int_equal(count_at(ALPHA), 2);

    restart_as(ALPHA, 2, 0);
    restart_as(CHARLIE, 2, 2);
    POLL(status_of(CHARLIE).version == 2);
    append(CHARLIE, "three");

    restart_as(BRAVO, 1, 0); /* too late */
    AWAIT(strstr(TEXT_OF(BRAVO, CANNOT_APPLY), "needs version 2"));
    assert_int_equal(counters[BRAVO].count, 2);
    restart_as(BRAVO, 2, 0);
    const uint32_t versions[] = {1, 1, 2};
    for (int i = 0; i < SEATS; i++) {
        assert_int_equal(count_at(i), 3);
        assert_memory_equal(counters[i].versions, versions, sizeof versions);
    }
}

LOG(a_new_log_has_the_lowest_version)
{
    for (int i = 0; i < SEATS; i++)
        counters[i].options.version = i == BRAVO ? 2 : 3;
    start_all();
    append(ALPHA, "one");
    assert_int_equal(counters[ALPHA].versions[0], 2);
}

LOG(another_program_holds_no_state)
{
    counters[CHARLIE].options.program = "other";
    start_all();
    AWAIT(strstr(TEXT_OF(ALPHA, WAITING), "charlie runs the program other"));
    assert_int_equal(status_of(ALPHA).last_index, 0);
    counters[CHARLIE].options.program = "counter";
    restart_as(CHARLIE, 1, 0);
    append(CHARLIE, "one");
    for (int i = 0; i < SEATS; i++)
        POLL(status_of(i).ready);

    stop(CHARLIE);
    counters[CHARLIE].options.program = "other";
    assert_refused(CHARLIE, "the log belongs to the program counter");

    files_remove_directory(data_dir_of(CHARLIE));
    start(CHARLIE);
    AWAIT(EVENT_OF(CHARLIE, MISMATCH).fatal);
    assert_non_null(strstr(TEXT_OF(CHARLIE, MISMATCH), "the log belongs to the program counter"));
    assert_int_equal(counters[CHARLIE].count, 0);
}

LOG(a_state_of_another_log_is_never_served)
{
    for (int i = 0; i < SEATS; i++) {
        counters[i].options.sync = sync_state;
        counters[i].options.save_begin = save_begin;
    }
    start_all();
    append(CHARLIE, "one");
    stop(CHARLIE);
    counters[CHARLIE].position.log_id++;
    assert_refused(CHARLIE, "belongs to another log");

    counters[CHARLIE].position.log_id--;
    start(CHARLIE);
    assert_int_equal(count_at(CHARLIE), 1);
    stop(CHARLIE);
    files_remove_directory(data_dir_of(CHARLIE));
    assert_refused(CHARLIE, "the data directory is new, but the program already has a state");
}

/* ---- closing ---- */

LOG(a_close_leaves_the_node_and_the_other_log)
{
    start_both();
    append(SECOND + ALPHA, "one");
    zmqnet_raft_close(&counters[SECOND + ALPHA].raft);
    assert_null(counters[SECOND + ALPHA].raft);
    append(ALPHA, "one");
    client_start(NULL);
    for (int i = 0; i < 2 * SEATS; i++)
        assert_int_equal(submit_to("second"), 0);

    /* Its data directory is free, and that of the other log is not. */
    zmqnet_node *node = seats[ALPHA].node, *elsewhere;
    zmqnet_peers *moved;
    zmqnet_raft *raft;
    char text[128];
    snprintf(text, sizeof text,
             "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"127.0.0.2:%u\"}]}",
             ports[ALPHA]);
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &moved, NULL, 0, NULL), 0);
    assert_int_equal(
        zmqnet_open(&elsewhere, moved, &(struct zmqnet_options){.name = "alpha"}, NULL), 0);
    struct zmqnet_raft_options options = counters[ALPHA].options;
    options.data_dir = data_dir_of(ALPHA);
    int rc_of_open = zmqnet_raft_open(&raft, elsewhere, &options, NULL);
    options = counters[SECOND + ALPHA].options;
    options.data_dir = data_dir_of(SECOND + ALPHA);
    int rc_of_closed = zmqnet_raft_open(&raft, elsewhere, &options, NULL);
    zmqnet_raft_close(&raft);
    zmqnet_close(&elsewhere);
    zmqnet_peers_free(&moved);
    assert_int_equal(rc_of_open, ZMQNET_ECONFIG);
    assert_int_equal(rc_of_closed, 0);

    zmqnet_raft_close(&counters[ALPHA].raft);
    zmqnet_receipt *receipt;
    assert_int_equal(zmqnet_request(node, "bravo", "hello", 5, NULL, &receipt), 0);
    zmqnet_receipt_free(&receipt);
}

LOG(log_and_node_close_in_any_order)
{
    start_all();
    append(ALPHA, "one");
    zmqnet_close(&seats[ALPHA].node);
    zmqnet_raft_close(&counters[ALPHA].raft);
    assert_int_equal(zmqnet_stop(seats[BRAVO].node, 0), 0);
    stop(BRAVO);
    stop(CHARLIE);
    for (int i = 0; i < SEATS; i++)
        assert_terms_alternate(&counters[i]);

    /* Before the start. */
    open_log(ALPHA);
    zmqnet_close(&seats[ALPHA].node);
    zmqnet_raft_close(&counters[ALPHA].raft);
    open_log(BRAVO);
    zmqnet_raft_close(&counters[BRAVO].raft);
    start_all(); /* bravo on the same node */
    for (int i = 0; i < SEATS; i++)
        assert_int_equal(count_at(i), 1);
}

/* ---- overload ---- */

static void ignore_result(const zmqnet_result *result, void *arg) { (void)result, (void)arg; }

/* alpha has no leader, so all stay open. */
LOG(open_appends_are_bounded_in_bytes_and_a_retry_stays_unknown)
{
    static const char body[ZMQNET_ENTRY_MAX];
    zmqnet_result *first, *again;
    start_all();
    assert_int_equal(zmqnet_raft_append(counters[ALPHA].raft, "x", 1, &long_call, &first), 0);
    stop(BRAVO);
    stop(CHARLIE);
    size_t open_n = 0;
    while (zmqnet_raft_append_async(counters[ALPHA].raft, body, sizeof body, &long_call,
                                    ignore_result, NULL) == 0)
        assert_true(++open_n <= 256);
    assert_int_equal(open_n, 256);
    assert_int_equal(try_append(ALPHA, "x"), ZMQNET_EFULL);

    const struct zmqnet_raft_call retry = {.retry = {first->id, 1}};
    assert_int_equal(call_at(NULL, "x", &retry, &again), ZMQNET_EUNKNOWN);
    assert_memory_equal(&again->retry_token, &retry.retry, sizeof retry.retry);
    zmqnet_result_free(&first);
    zmqnet_result_free(&again);
}

/* A later attempt of a client has the first one's `timeout_ms`, and less time. A user would have
 * seen: an overloaded log spends its capacity on callers that have given up. */
LOG(a_proposal_ends_with_its_caller)
{
    start(ALPHA); /* alone, so without a leader */
    client_start("alpha");
    uint8_t message[256];
    size_t bytes = zn_log_request_encode(&valid, message);
    const struct zmqnet_call call = {.channel = ZMQNET_CHANNEL_LOG, .timeout_ms = 500};
    assert_int_not_equal(zmqnet_request(outsider.node, "alpha", message, bytes, &call, NULL), 0);
    start(BRAVO);
    start(CHARLIE);
    append(ALPHA, "x");
    assert_int_equal(count_at(ALPHA), 1);
}
