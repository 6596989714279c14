/* SPDX-License-Identifier: MIT */
#include <dlfcn.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/abi.h"
#include "sim/campaign.h"
#include "sim/kernel/fiber.h"
#include "sim/swarm.h"
#include "sim/user/calls.h"
#include "sim/user/handler.h"
#include "sim/user/log.h"

#define STACK_BYTES (8u << 20) /* as a thread of glibc has */
#define TEST_SIZE_0_4 ZN_SIZE_THROUGH(struct zmqnet_test, check_records)
#define CALM_US ZN_SECOND

static const char usage[] =
    "usage: TEST                        30 seeds; shrinks the first that fails\n"
    "       TEST random [OPTION...]     each seed draws its own plan\n"
    "       TEST run FILE [OPTION...]   the plan of a file\n"
    "\n"
    "Without --seeds there is one run, which prints its plan and its timeline.\n"
    "\n"
    "  --seed N      the (first) seed\n"
    "  --seeds N     so many seeds; prints those that fail\n"
    "  --jobs N      runs at a time\n"
    "  --first       stop at the first failure\n"
    "  --out DIR     shrink the first failure, and write its plan there\n"
    "  --verbose     one run: also each entry and message, with its reply\n"
    "\n"
    "Exit code 0: nothing has failed; 1: something has; 2: bad usage.\n";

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
    if (!replica || !replica->release->test.start)
        return;
    sim_replica_enter(replica, "runs `start`");
    replica->release->test.start(replica->state, host->now.node, host->logs[0].raft);
}

static void closed(struct sim_host *host)
{
    if (host->is_replica)
        sim_replica_close(sim_replica_of(host));
}

/* What the last fault has done to a state may show only with later entries. */
static void check_recovery(void) { sim_sleep(CALM_US); }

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
    if (zn_abi_copy_in(test, sizeof *test, given, TEST_SIZE_0_4) != 0)
        return ZN_ABI_PROBLEM;
    if (test->log) {
        if (zn_abi_copy_in(&release->log, sizeof release->log, test->log,
                           ZN_RAFT_OPTIONS_SIZE_0_4) != 0)
            return ZN_ABI_PROBLEM;
        test->log = &release->log;
    }
    sim_user.test = test;
    bool is_transactional = test->log && test->log->execute;
    if (!test->open != !test->close || (!test->open && !is_transactional))
        return "`open` and `close` are needed";
    if (is_transactional && (test->log->apply || test->log->save || test->log->save_begin ||
                             test->log->sync || test->log->load || test->log->digest))
        return "a `log` with `execute` has no `apply`, `save`, `save_begin`, `sync`, `load` or "
               "`digest`";
    if (test->check_records && !is_transactional)
        return "`check_records` needs a `log` with `execute`";
    if (!test->log && !test->handler)
        return "`log` or `handler` is needed";
    if (test->log && !is_transactional &&
        (!test->log->apply || !test->log->save || !test->log->load))
        return "`log` needs either `execute`, or `apply`, `save` and `load`";
    if (test->log && test->log->sync && !test->log->save_begin)
        return "`sync` needs `save_begin`";
    return NULL;
}

static const char *take_test(const struct zmqnet_test *given)
{
    if (is_libzmqnet_first())
        return "link with zmqnet-test instead of zmqnet";
    const char *problem = given->previous ? add_release(given->previous) : NULL;
    if (!problem)
        problem = add_release(given);
    if (problem)
        return problem;
    const struct zmqnet_test *test = sim_user.test;
    if (test->log && !test->entry)
        return "`log` needs `entry`";
    if (test->handler && !test->message)
        return "`handler` needs `message`";
    if (!sim_user.releases[0].test.log != !test->log)
        return "both releases need a `log`, or neither";
    if (!sim_user.releases[0].log.execute !=
        !sim_user.releases[sim_user.releases_n - 1].log.execute)
        return "both releases need `execute`, or neither, because a log keeps its kind";
    if (sim_user_version_of(1) > sim_user_version_of(sim_user.releases_n))
        return "`previous` has a higher version";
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
        perror(home);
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
