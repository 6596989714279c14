/* SPDX-License-Identifier: MIT */
/*
 * Tests what `send` prints: the lines for people, the object for programs with its order of fields,
 * and the problem and exit code of each status.
 */
#include "unit.h"

#include <string.h>

#include "base/parse.h"
#include "tools/text/hints.h"
#include "tools/text/receipt.h"

static const char peers_file[] =
    "{\"replicas\":["
    "{\"name\":\"alpha\",\"address\":\"localhost:3264\",\"pid\":1},"
    "{\"name\":\"bravo\",\"address\":\"localhost:3265\",\"pid\":2},"
    "{\"name\":\"charlie\",\"address\":\"localhost:3266\",\"pid\":3}]}";

static const struct zmqnet_delivery deliveries[] = {
    {"alpha", ZMQNET_OUTCOME_ACKED, 812, 0, ZMQNET_CAUSE_NONE, NULL, 0},
    {"bravo", ZMQNET_OUTCOME_SELF, 3, 0, ZMQNET_CAUSE_NONE, NULL, 0},
    {"charlie", ZMQNET_OUTCOME_NEVER_SENT, 0, 0, ZMQNET_CAUSE_REFUSED, NULL, 0},
};

static zmqnet_receipt receipt(void)
{
    return (zmqnet_receipt){
        .id = {0x8f3c21d09ab4e671, 1},
        .via = "bravo",
        .need = 2,
        .have = 2,
        .of = 3,
        .elapsed_us = 1904,
        .attempts = 1,
        .deliveries_n = 3,
        .deliveries = deliveries,
    };
}

static int open_peers(void **state)
{
    zmqnet_peers *peers = NULL;
    int rc = zmqnet_peers_parse(peers_file, sizeof peers_file - 1, &peers, NULL, 0, NULL);
    *state = peers;
    return rc;
}

static int close_peers(void **state)
{
    zmqnet_peers *peers = *state;
    zmqnet_peers_free(&peers);
    return 0;
}

#define CASE(name) TEST_WITH(name, open_peers, close_peers)

static void gives(struct zn_text *text, const char *want)
{
    assert_string_equal(text->bytes, want);
    zn_text_free(text);
}

CASE(a_successful_receipt_is_printed_as_text_and_json)
{
    struct zn_text t = {0};
    struct zn_problem problem;
    zmqnet_receipt r = receipt();
    assert_int_equal(zn_receipt_problem(&r, "bravo", *state, &problem), 0);
    zn_receipt_text(&r, "bravo", *state, &t);
    gives(&t, "bravo  8f3c21d09ab4e671-1  quorum 2/3 in 1.9 ms\n"
              "  alpha    acked       0.8 ms\n"
              "  charlie  never sent  connection refused, localhost:3266\n");
    zn_receipt_json(&r, "bravo", &problem, &t);
    gives(&t,
          "{\"v\":1,\"ok\":true,\"id\":\"8f3c21d09ab4e671-1\",\"via\":\"bravo\","
          "\"quorum\":{\"need\":2,\"have\":2,\"of\":3},\"elapsed_us\":1904,\"attempts\":1,"
          "\"peers\":[{\"name\":\"alpha\",\"outcome\":\"acked\",\"rtt_us\":812},"
          "{\"name\":\"bravo\",\"outcome\":\"self\"},"
          "{\"name\":\"charlie\",\"outcome\":\"never_sent\",\"why\":\"connection refused\"}]}\n");
}

/* Where a coordinator with a different peers file looked for charlie is not known here. */
CASE(no_address_is_shown_if_the_peers_file_differs)
{
    struct zn_text t = {0};
    zmqnet_receipt r = receipt();
    r.config_differs = true;
    zn_receipt_text(&r, "bravo", *state, &t);
    gives(&t, "bravo  8f3c21d09ab4e671-1  quorum 2/3 in 1.9 ms\n"
              "  alpha    acked       0.8 ms\n"
              "  charlie  never sent  connection refused\n");
}

CASE(replies_and_refusals_are_printed)
{
    const struct zmqnet_delivery refused[] = {
        {"charlie", ZMQNET_OUTCOME_REFUSED, 500, 42, ZMQNET_CAUSE_NONE, "not\ntoday", 9},
        {"alpha", ZMQNET_OUTCOME_ACKED, 700, 0, ZMQNET_CAUSE_NONE, "\xff\x00", 2},
        {"bravo", ZMQNET_OUTCOME_UNKNOWN, 0, 0, ZMQNET_CAUSE_QUEUE_FULL, NULL, 0},
    };
    struct zn_text t = {0};
    struct zn_problem problem;
    zmqnet_receipt r = receipt();
    r.status = ZMQNET_EREFUSED;
    r.deliveries = refused;
    assert_int_equal(zn_receipt_problem(&r, "charlie", *state, &problem), ZN_EXIT_REFUSED);
    assert_string_equal(problem.message, "charlie refused with code 42: not\\ntoday");
    zn_receipt_text(&r, "charlie", *state, &t);
    gives(&t, "charlie  8f3c21d09ab4e671-1  quorum 2/3 in 1.9 ms\n"
              "  charlie  refused  0.5 ms  code 42  not\\ntoday\n"
              "  alpha    acked    0.7 ms  \\xff\\x00\n"
              "  bravo    unknown  queue full\n");
    zn_receipt_json(&r, "charlie", &problem, &t);
    assert_non_null(strstr(t.bytes, "\"outcome\":\"refused\",\"rtt_us\":500,\"code\":42,"
                                    "\"reply\":\"not\\ntoday\"}"));
    assert_non_null(strstr(t.bytes, "\"rtt_us\":700,\"reply_base64\":\"/wA=\"}"));
    assert_non_null(strstr(t.bytes, "\"outcome\":\"unknown\",\"why\":\"queue full\"}"));
    assert_non_null(strstr(t.bytes, "],\"error\":{\"code\":\"refused\",\"exit\":8,\"message\":"));
    zn_text_free(&t);
}

CASE(one_delivery_is_always_shown)
{
    struct zn_text t = {0};
    zmqnet_receipt r = receipt();
    r.deliveries = &deliveries[1];
    r.deliveries_n = 1;
    r.have = r.need = r.of = 1;
    zn_receipt_text(&r, "bravo", *state, &t);
    gives(&t, "bravo  8f3c21d09ab4e671-1  quorum 1/1 in 1.9 ms\n"
              "  bravo  self  0.0 ms\n");
}

CASE(each_status_has_its_exit_code)
{
    static const struct {
        int status, exit;
    } codes[] = {
        {ZMQNET_ENOQUORUM, 4}, {ZMQNET_EREFUSED, 8}, {ZMQNET_EUNKNOWN, 5}, {ZMQNET_ENEVERSENT, 6},
        {ZMQNET_ESECURITY, 7}, {ZMQNET_EFULL, 6},    {ZMQNET_ECLOSED, 1},  {ZMQNET_EPROTO, 1},
        {ZMQNET_ETOOBIG, 2},   {ZMQNET_ENOPEER, 2},
    };
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        struct zn_problem problem;
        zmqnet_receipt r = receipt();
        r.status = codes[i].status;
        assert_int_equal(zn_receipt_problem(&r, "bravo", *state, &problem), codes[i].exit);
        assert_int_equal(problem.exit, codes[i].exit);
    }
}

CASE(no_quorum_names_who_is_missing)
{
    struct zn_problem problem;
    zmqnet_receipt r = receipt();
    r.status = ZMQNET_ENOQUORUM;
    r.need = 3;
    zn_receipt_problem(&r, "bravo", *state, &problem);
    assert_non_null(strstr(problem.message, "2/3"));
    assert_non_null(
        strstr(problem.message, "charlie never sent (connection refused, localhost:3266)"));
    assert_non_null(strstr(problem.hint, "--quorum majority"));
}

/* A request to one replica: that one is named, and what helps against its cause. */
CASE(request_names_the_failing_replica)
{
    static const struct {
        enum zmqnet_cause cause;
        const char *hint;
    } causes[] = {
        {ZMQNET_CAUSE_REFUSED, "Start charlie with its usual program and options"},
        {ZMQNET_CAUSE_CONNECTING, "whether charlie is suspended"},
        {ZMQNET_CAUSE_SILENT, "kill -CONT"},
        {ZMQNET_CAUSE_UNLISTED, "the same peers file"},
        {ZMQNET_CAUSE_HANDSHAKE, "kill -CONT"},
        {ZMQNET_CAUSE_UNRESOLVED, "Check the address of charlie in the peers file"},
        {ZMQNET_CAUSE_LEGACY, "Ask a replica that runs zmqnet"},
        {ZMQNET_CAUSE_NOT_TEXT, "Send UTF-8 text"},
        {ZMQNET_CAUSE_NO_RIGHT, "zmqnet keys show"},
    };
    for (size_t i = 0; i < sizeof causes / sizeof *causes; i++) {
        const struct zmqnet_delivery delivery = {
            "charlie", ZMQNET_OUTCOME_NEVER_SENT, 0, 0, causes[i].cause, NULL, 0};
        struct zn_problem problem;
        zmqnet_receipt r = receipt();
        r.status = ZMQNET_ENEVERSENT;
        r.cause = causes[i].cause;
        r.deliveries = &delivery;
        r.deliveries_n = 1;
        zn_receipt_problem(&r, "bravo", *state, &problem);
        assert_non_null(strstr(problem.message, "bravo: charlie never sent ("));
        assert_non_null(strstr(problem.message, zmqnet_cause_text(causes[i].cause)));
        assert_non_null(strstr(problem.hint, causes[i].hint));
    }
}

CASE(advice_suits_every_cause_and_every_program)
{
#define NUMBER_OF(name, number, text) number,
    static const enum zmqnet_cause causes[] = {ZMQNET_CAUSES(NUMBER_OF)};
    char name[65] = "";
    memset(name, 'n', sizeof name - 1);
    for (size_t i = 0; i < sizeof causes / sizeof *causes; i++) {
        struct zn_problem problem;
        zmqnet_receipt r = receipt();
        r.status = ZMQNET_ENEVERSENT;
        r.cause = causes[i];
        zn_receipt_problem(&r, name, *state, &problem);
        bool can_pass = r.cause == ZMQNET_CAUSE_RESTARTED || r.cause == ZMQNET_CAUSE_QUEUE_FULL ||
                        r.cause == ZMQNET_CAUSE_NO_TURN || r.cause == ZMQNET_CAUSE_PEER_FULL ||
                        r.cause == ZMQNET_CAUSE_INTERRUPTED || r.cause == ZMQNET_CAUSE_EVICTED;
        assert_int_equal(strstr(problem.hint, "again later") != NULL, can_pass);
        assert_null(strstr(problem.hint, "zmqnet serve"));
        assert_true(strlen(problem.hint) < ZN_REMEDY_MAX - 1); /* nothing was cut off */
    }
}

TEST(advice_about_a_missing_log_suits_every_program)
{
    struct zn_problem problem;
    zn_append_problem("bravo", ZMQNET_ENOLOG, &problem);
    assert_non_null(strstr(problem.hint, "the replica's program opens a log"));
}

CASE(long_texts_are_cut_and_stay_utf8)
{
    struct zn_problem problem;
    char text[6001];
    for (size_t shift = 0; shift < 2; shift++) {
        memset(text, 'x', shift);
        for (size_t i = shift; i + 2 < sizeof text; i += 2)
            memcpy(text + i, "\xc3\xbc", 3);
        zn_problem_set(&problem, ZN_PROBLEM_FAILED, text, "%s", text);
        assert_int_equal(strlen(problem.message), sizeof problem.message - 1);
        assert_true(zn_utf8_valid(problem.message, strlen(problem.message)));
        assert_true(zn_utf8_valid(problem.hint, strlen(problem.hint)));
    }
}
