/* SPDX-License-Identifier: MIT */
/* The timeline of `trace`: cause before effect, whatever the replicas say about their times. */
#include "unit.h"

#include <stdlib.h>

#include "tools/cli/views/timeline.h"

#define NOW_US 1000000u
#define SENT_US 500000u     /* alpha sends to bravo at this time ... */
#define ANSWERED_US 500900u /* ... and gets the answer */

static const struct zmqnet_peer_status peers[] = {{.name = "alpha"}, {.name = "bravo"}};
static const struct zmqnet_replica replicas[] = {{.name = "alpha"}, {.name = "bravo"}};

static struct zn_view view(int replica, zmqnet_status *status, const struct zmqnet_step *steps,
                           size_t steps_n)
{
    *status = (zmqnet_status){.name = replicas[replica].name,
                              .incarnation = 7,
                              .peers = peers,
                              .peers_n = 2,
                              .steps = steps,
                              .steps_n = steps_n};
    return (struct zn_view){
        .replica = &replicas[replica], .status = status, .trace = {99, 1}, .answered_us = NOW_US};
}

/* bravo says that it handled the message at this time. Returns the timeline, to be freed. */
static struct zn_timeline line_of(uint64_t handled_us, zmqnet_status status[2],
                                  struct zmqnet_step handled[1])
{
    static const struct zmqnet_step asked[] = {
        {.kind = ZMQNET_STEP_RECEIPT,
         .peer = -1,
         .age_us = NOW_US - ANSWERED_US,
         .took_us = ANSWERED_US - SENT_US + 100},
        {.kind = ZMQNET_STEP_OUTCOME,
         .peer = 1,
         .age_us = NOW_US - ANSWERED_US,
         .took_us = ANSWERED_US - SENT_US,
         .outcome = ZMQNET_OUTCOME_ACKED},
    };
    struct zn_timeline line;
    handled[0] =
        (struct zmqnet_step){.kind = ZMQNET_STEP_HANDLED, .peer = 0, .age_us = NOW_US - handled_us};
    const struct zn_view views[] = {view(0, &status[0], asked, 2), view(1, &status[1], handled, 1)};
    assert_true(zn_timeline_make(views, 2, &line));
    return line;
}

TEST(cause_comes_before_effect)
{
    static const enum zn_moment_kind order[] = {ZN_MOMENT_TAKEN, ZN_MOMENT_SENT, ZN_MOMENT_HANDLED,
                                                ZN_MOMENT_OUTCOME, ZN_MOMENT_RECEIPT};
    static const struct {
        uint64_t said_us, placed_us;
    } rows[] = {
        {SENT_US + 300, SENT_US + 300},
        {SENT_US - 40000, SENT_US},
        {ANSWERED_US + 40000, ANSWERED_US},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        zmqnet_status status[2];
        struct zmqnet_step handled[1];
        struct zn_timeline line = line_of(rows[i].said_us, status, handled);
        assert_int_equal(line.n, sizeof order / sizeof *order);
        for (size_t k = 0; k < line.n; k++)
            assert_int_equal(line.at[k].kind, order[k]);
        assert_int_equal(line.at[2].at_us, rows[i].placed_us);
        assert_string_equal(line.at[2].name, "bravo");
        assert_false(line.at[0].own);
        free(line.at);
    }
}

TEST(a_replica_without_an_answer_adds_nothing)
{
    struct zn_view silent = {.replica = &replicas[0], .code = ZMQNET_ENEVERSENT};
    struct zn_timeline line;
    assert_true(zn_timeline_make(&silent, 1, &line));
    assert_int_equal(line.n, 0);
    free(line.at);
}
