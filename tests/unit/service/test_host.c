/* SPDX-License-Identifier: MIT */
#include "base/units.h"
#include "service/host.h"
#include "unit.h"

static const struct zn_host_facts CLOSED = {};
static const struct zn_host_facts STARTING = {.is_open = true};
static const struct zn_host_facts READY = {.is_open = true, .is_ready = true};

static struct zn_host opened(struct zn_host_options options)
{
    struct zn_host host;
    zn_host_init(&host, options, 0);
    assert_int_equal(zn_host_step(&host, &CLOSED, 0), ZN_HOST_OPEN);
    return host;
}

static char letter_of(enum zn_host_action action)
{
    switch (action) {
    case ZN_HOST_WAIT: return 'k'; /* keep voting */
    case ZN_HOST_REOPEN: return 'o';
    case ZN_HOST_RETRY: return 'r';
    case ZN_HOST_FAIL: return 'f';
    default: return '?';
    }
}

TEST(each_failure_has_its_reaction_in_each_kind_of_process)
{
    static const struct {
        struct zn_host_options options;
        bool was_ready;
    } processes[] = {
        {{.waits = true}, false}, {{.is_dedicated = true}, false}, {{}, false}, {{}, true},
        {{.waits = true}, true},  {{.is_dedicated = true}, true},
    };
    static const struct {
        const char *reactions; /* a letter for each process */
        struct zn_host_facts facts;
        bool is_of_token;
    } failures[] = {
        {"oooooo", {.is_open = true, .error = ZMQNET_EREOPEN}, false},
        {"ffrrrf", {.error = ZMQNET_EADDRINUSE}, false},
        {"ffrrrf", {.error = ZMQNET_EADDR}, false},
        {"ffrrrf", {.error = ZMQNET_ENOFILE}, false},
        {"ffrrrf", {.error = ZMQNET_ENOMEM}, false},
        {"ffrrrf", {.error = ZMQNET_ESYSTEM}, false},
        {"fffrrf", {.error = ZMQNET_EINVAL}, true},
        {"fffrrf", {.is_open = true, .error = ZMQNET_ESECURITY}, true},
        {"ffrrrf", {.is_open = true, .error = ZMQNET_ECLASH}, false},
        {"fffrrf", {.error = ZMQNET_ECONFIG}, false},
        {"fffrrf", {.is_open = true, .error = ZMQNET_ECLOSED}, false},
        {"kkkkkk", {.is_open = true, .release = ZN_HOST_RELEASE_UNFIT}, false},
        {"fffkkk",
         {.is_open = true, .release = ZN_HOST_RELEASE_UNFIT, .has_successor = true},
         false},
        {"ffkkkf", {.is_open = true, .release = ZN_HOST_RELEASE_FATAL}, false},
        {"ffffff",
         {.is_open = true, .release = ZN_HOST_RELEASE_FATAL, .has_successor = true},
         false},
    };
    for (size_t f = 0; f < sizeof failures / sizeof *failures; f++) {
        char reactions[sizeof processes / sizeof *processes + 1] = "";
        for (size_t p = 0; p < sizeof processes / sizeof *processes; p++) {
            struct zn_host_options options = processes[p].options;
            options.has_token = true;
            struct zn_host host = opened(options);
            assert_int_equal(zn_host_step(&host, processes[p].was_ready ? &READY : &STARTING, 0),
                             ZN_HOST_WAIT);
            reactions[p] = letter_of(zn_host_step(&host, &failures[f].facts, 0));
            assert_int_equal(host.uses_token, !failures[f].is_of_token);
            assert_int_equal(host.has_failed, reactions[p] == 'f');
        }
        assert_string_equal(reactions, failures[f].reactions);
    }
}

TEST(a_dedicated_process_can_keep_reporting_a_release_that_cannot_run)
{
    struct zn_host host =
        opened((struct zn_host_options){.is_dedicated = true, .keeps_unfit_release = true});
    const struct zn_host_facts fatal = {.is_open = true, .release = ZN_HOST_RELEASE_FATAL};
    assert_int_equal(zn_host_step(&host, &fatal, 0), ZN_HOST_WAIT);
    assert_int_equal(zn_host_step(&host, &fatal, host.next_us), ZN_HOST_EXPLAIN);
}

TEST(a_retry_pauses_and_a_failure_is_final)
{
    struct zn_host host = opened((struct zn_host_options){});
    assert_int_equal(zn_host_step(&host, &READY, 0), ZN_HOST_WAIT);
    assert_int_equal(zn_host_step(&host, &(struct zn_host_facts){.error = ZMQNET_EADDR}, 0),
                     ZN_HOST_RETRY);
    assert_int_equal(zn_host_step(&host, &CLOSED, 2 * ZN_SECOND - 1), ZN_HOST_WAIT);
    assert_int_equal(host.next_us, 2 * ZN_SECOND);
    assert_int_equal(zn_host_step(&host, &CLOSED, host.next_us), ZN_HOST_OPEN);

    host = opened((struct zn_host_options){.waits = true});
    assert_int_equal(zn_host_step(&host, &(struct zn_host_facts){.error = ZMQNET_EADDR}, 0),
                     ZN_HOST_FAIL);
    assert_int_equal(zn_host_step(&host, &CLOSED, 1000 * ZN_SECOND), ZN_HOST_WAIT);
    assert_int_equal(host.next_us, UINT64_MAX);
}

TEST(a_wait_is_explained_less_and_less_often_and_again_after_a_reopening)
{
    static const uint64_t times_s[] = {2, 6, 14, 30, 60, 90};
    struct zn_host host = opened((struct zn_host_options){.is_dedicated = true});
    for (size_t i = 0; i < sizeof times_s / sizeof *times_s; i++) {
        assert_int_equal(host.next_us, times_s[i] * ZN_SECOND);
        assert_int_equal(zn_host_step(&host, &STARTING, host.next_us - 1), ZN_HOST_WAIT);
        assert_int_equal(zn_host_step(&host, &STARTING, host.next_us), ZN_HOST_EXPLAIN);
    }
    assert_false(host.is_ready);
    assert_int_equal(zn_host_step(&host, &READY, 200 * ZN_SECOND), ZN_HOST_WAIT);
    assert_int_equal(host.next_us, UINT64_MAX);

    const struct zn_host_facts replaced = {.is_open = true, .error = ZMQNET_EREOPEN};
    assert_int_equal(zn_host_step(&host, &replaced, 300 * ZN_SECOND), ZN_HOST_REOPEN);
    assert_int_equal(zn_host_step(&host, &STARTING, 302 * ZN_SECOND), ZN_HOST_EXPLAIN);
    assert_true(host.is_ready);
}

TEST(a_fenced_machine_ends_the_wait)
{
    struct zn_host host = opened((struct zn_host_options){.waits = true});
    const struct zn_host_facts fenced = {.is_open = true, .state = ZMQNET_CLUSTER_FENCED};
    assert_int_equal(zn_host_step(&host, &fenced, 0), ZN_HOST_WAIT);
    assert_true(host.is_ready);
}

TEST(a_join_ends_the_use_of_the_name_and_of_the_token)
{
    struct zn_host host = opened((struct zn_host_options){.has_token = true});
    struct zn_host_facts facts = {.is_open = true, .state = ZMQNET_CLUSTER_JOINING};
    assert_int_equal(zn_host_step(&host, &facts, 0), ZN_HOST_WAIT);
    assert_true(host.uses_name && host.uses_token);
    facts.error = ZMQNET_EREOPEN;
    assert_int_equal(zn_host_step(&host, &facts, 0), ZN_HOST_REOPEN);
    assert_true(!host.uses_name && host.uses_token);
    facts = (struct zn_host_facts){.is_open = true, .state = ZMQNET_CLUSTER_MEMBER};
    assert_int_equal(zn_host_step(&host, &facts, 0), ZN_HOST_WAIT);
    assert_false(host.uses_token);
}

TEST(a_worker_yields_the_replica_and_is_ready_when_another_serves)
{
    for (int is_dedicated = 0; is_dedicated < 2; is_dedicated++) {
        struct zn_host host = opened((struct zn_host_options){.is_dedicated = is_dedicated});
        struct zn_host_facts facts = {.is_open = true, .must_yield = true};
        assert_int_equal(zn_host_step(&host, &facts, 0), ZN_HOST_RESIGN);
        facts = (struct zn_host_facts){.must_yield = true, .is_served = true};
        assert_int_equal(zn_host_step(&host, &facts, 0), ZN_HOST_WAIT);
        assert_int_equal(host.is_ready, !is_dedicated);
        assert_int_equal(zn_host_step(&host, &CLOSED, 0), ZN_HOST_OPEN);
    }
}
