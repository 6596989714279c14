/* SPDX-License-Identifier: MIT */
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/abi.h"
#include "base/units.h"
#include "sim/campaign.h"
#include "sim/kernel/fiber.h"
#include "sim/swarm.h"
#include "sim/user/calls.h"
#include "sim/user/handler.h"
#include "sim/user/log.h"
#include "sim/user/tasks.h"

#define STACK_BYTES (8u << 20) /* as a thread of glibc has */
#define CALM_US ZN_SECOND
#define CHECKS_TIMEOUT_US (60 * ZN_SECOND)

static const char usage[] =
    "usage: TEST                        run 30 seeds, and shrink the first failure\n"
    "       TEST random [OPTION...]     run a random plan of faults for each seed\n"
    "       TEST run FILE [OPTION...]   run the plan in FILE\n"
    "\n"
    "Without --seeds, `random` and `run` use one seed and print its plan and timeline.\n"
    "\n"
    "  --seed N      use seed N, or start at seed N with --seeds\n"
    "  --seeds N     run N consecutive seeds, and print the failures\n"
    "  --jobs N      run N seeds in parallel (default: 1)\n"
    "  --first       stop at the first failure\n"
    "  --out DIR     shrink the first failure to a smaller plan, and save it in DIR\n"
    "  --verbose     add every entry, message and reply to the timeline\n"
    "\n"
    "The exit code is 0 if the test passed, 1 if it failed, and 2 for a usage error.\n";

uint32_t zmqnet_test_random(uint32_t n) { return sim_random_below(n); }

uint64_t zmqnet_test_now_us(void) { return sim_now_us(); }

/* ---- the subject ---- */

static void draw(struct sim_plan *plan, uint32_t seed)
{
    const struct sim_traits traits = {
        .has_log = sim_user.test->log != NULL,
        .has_upgrade = sim_user.releases_n > 1,
    };
    sim_swarm_draw_for_user(plan, seed, traits);
}

static void begin(struct sim_host *host)
{
    if (!host->is_replica)
        return;
    srandom(sim_random_below(UINT32_MAX)); /* a program that uses it fails again in the same way */
    sim_replica_open(host);
    sim_user_handler_begin(sim_replica_of(host));
}

static void opened(struct sim_host *host)
{
    struct sim_replica *replica = host->is_replica ? sim_replica_of(host) : NULL;
    if (replica)
        sim_user_tasks_open(replica);
    if (!replica || !replica->release->test.start)
        return;
    sim_replica_enter(replica, "was running `start`");
    replica->release->test.start(replica->state, host->now.node, host->logs[0].raft);
}

static void closed(struct sim_host *host)
{
    if (!host->is_replica)
        return;
    sim_user_tasks_close(sim_replica_of(host));
    sim_replica_close(sim_replica_of(host));
}

/* Returns a part of the test that has not run yet, or NULL. */
static const char *find_unused_check(void)
{
    const struct zmqnet_test *test = sim_user.test;
    if (test->check_records && !sim_user.has_run.check_records)
        return "`check_records`";
    if (test->invariant && !sim_user.has_run.invariant)
        return "`invariant`";
    if (test->check_result && !sim_user.has_run.check_result)
        return "`check_result`";
    if (test->handler && !sim_user.has_run.handler)
        return "`handler`";
    if (test->check && !sim_user.has_run.check)
        return "`check`";
    if (test->log && !sim_user.has_run.comparison)
        return "the comparison of the replicas";
    return NULL;
}

/* What the last fault has done to a state may show only with later entries. The calls continue
 * until every check has run, because a check that never runs would pass any program. */
static void check_recovery(void)
{
    uint64_t deadline_us = sim_now_us() + CHECKS_TIMEOUT_US;
    const char *unused;
    do {
        sim_sleep(CALM_US);
        unused = find_unused_check();
    } while (unused && sim_now_us() < deadline_us);
    if (unused)
        SIM_FAIL(PROGRESS, NULL, "%s never ran, so this run has not tested the program. %s", unused,
                 sim_user.releases_n > 1
                     ? "If only the new release sets it, add the step `0 upgrade all` to the plan"
                     : "Run the seed with --verbose to see whether any call reaches a replica");
}

/* ---- the test ---- */

/* With libzmqnet first, the program would call that with the handles of this library. */
static bool is_libzmqnet_first(void)
{
    Dl_info theirs, ours;
    void *function = dlsym(RTLD_DEFAULT, "zmqnet_raft_open_node");
    return function && dladdr(function, &theirs) && dladdr(usage, &ours) &&
           theirs.dli_fbase != ours.dli_fbase;
}

/* Returns what is wrong with the release, or NULL. */
static const char *add_release(const struct zmqnet_test *given)
{
    struct sim_release *release = &sim_user.releases[sim_user.releases_n++];
    struct zmqnet_test *test = &release->test;
    if (zn_abi_copy_in(test, sizeof *test, given) != 0)
        return ZN_ABI_PROBLEM;
    if (test->log) {
        if (zn_abi_copy_in(&release->log, sizeof release->log, test->log) != 0)
            return ZN_ABI_PROBLEM;
        test->log = &release->log;
    }
    sim_user.test = test;
    bool is_transactional = test->log && test->log->execute;
    if (!test->open != !test->close || (!test->open && !is_transactional))
        return "the test must set both `open` and `close`. Only a test whose `log` sets `execute` "
               "may omit both";
    if (is_transactional && (test->log->apply || test->log->save || test->log->save_begin ||
                             test->log->sync || test->log->load || test->log->digest))
        return "`log` sets `execute`, so the library keeps the state. Do not set `apply`, `save`, "
               "`save_begin`, `sync`, `load` or `digest`";
    if (test->check_records && !is_transactional)
        return "`check_records` requires a `log` that sets `execute`, because only a service "
               "stores records";
    if (test->core && !is_transactional)
        return "`core` requires a `log` that sets `execute`, because timers and tasks are stored "
               "in "
               "the records of a service";
    if (test->check_result && !test->log)
        return "`check_result` requires `log`, because it checks the results of appends and "
               "queries";
    if (!test->log && !test->handler)
        return "there is nothing to test. Set `log`, `handler` or both";
    if (test->log && !is_transactional &&
        (!test->log->apply || !test->log->save || !test->log->load))
        return "`log` is incomplete. Set `execute` for a service, or set `apply`, `save` and "
               "`load` for a hand-written state machine";
    if (test->log && test->log->sync && !test->log->save_begin)
        return "`log` sets `sync`, so it must also set `save_begin`";
    return NULL;
}

static const char *take_test(const struct zmqnet_test *given)
{
    if (is_libzmqnet_first())
        return "the program's calls would reach libzmqnet, not the simulator. Link the test with "
               "zmqnet-test instead of zmqnet";
    const char *problem = given->previous ? add_release(given->previous) : NULL;
    if (!problem)
        problem = add_release(given);
    if (problem)
        return problem;
    const struct zmqnet_test *test = sim_user.test;
    if (test->log && !test->entry)
        return "the test sets `log`, so it must also set `entry`, which generates the entries";
    if (test->handler && !test->message)
        return "the test sets `handler`, so it must also set `message`, which generates the "
               "messages";
    if (!sim_user.releases[0].test.log != !test->log)
        return "only one release sets `log`. Set it in both the test and `previous`, or in neither";
    if (!sim_user.releases[0].log.execute !=
        !sim_user.releases[sim_user.releases_n - 1].log.execute)
        return "only one release sets `execute`, but an upgrade cannot switch between a service "
               "and a hand-written state machine. Set `execute` in both releases, or in neither";
    if (sim_user_version_of(1) > sim_user_version_of(sim_user.releases_n)) {
        static char text[160];
        snprintf(text, sizeof text,
                 "`previous` declares version %u, which is higher than the new release's version "
                 "%u. Set `previous` to the older release",
                 sim_user_version_of(1), sim_user_version_of(sim_user.releases_n));
        return text;
    }
    return NULL;
}

/* In memory if possible: a database syncs its files. */
static bool make_home(void)
{
    static char home[PATH_MAX];
    const char *parent = getenv("TMPDIR");
    if (!parent)
        parent = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : P_tmpdir;
    snprintf(home, sizeof home, "%s/zmqnet-test-XXXXXX", parent);
    sim_user.home = mkdtemp(home);
    if (!sim_user.home)
        fprintf(
            stderr,
            "cannot create a temporary directory in %s: %s. Set TMPDIR to a writable directory\n",
            parent, strerror(errno));
    return sim_user.home != NULL;
}

int zmqnet_test_main(int argc, char **argv, const struct zmqnet_test *test)
{
    const char *problem = take_test(test);
    if (problem) {
        fprintf(stderr, "zmqnet_test_main: %s\n", problem);
        return 2;
    }
    if (!make_home())
        return 2;
    const char *slash = strrchr(argv[0], '/');
    const struct sim_subject subject = {
        .name = slash ? slash + 1 : argv[0],
        .usage = usage,
        .draw = draw,
        .releases = sim_user.releases_n,
        .version_of = sim_user_version_of,
        .begin = begin,
        .open_log = sim_user.test->log ? sim_user_log_open : NULL,
        .records = &sim_user_records_observer,
        .opened = opened,
        .handle = sim_user_handle,
        .work = sim_user_calls_main,
        .closed = closed,
        .check_recovery = check_recovery,
        .clean_up = sim_replica_remove_data_dirs,
    };
    /* Also after bad usage, and after a run that has failed. */
    atexit(sim_replica_remove_data_dirs);
    sim_fiber_set_stack_bytes(STACK_BYTES);
    char *standard[] = {argv[0], "random", "--seeds", "30", "--first", "--out", ".", NULL};
    if (argc > 1)
        return sim_campaign_main(argc, argv, &subject);
    return sim_campaign_main((int)SIM_COUNT(standard) - 1, standard, &subject);
}
