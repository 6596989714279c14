/* SPDX-License-Identifier: MIT */
#include "sim/runner.h"

#include <assert.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

/* Ends a loop in which virtual time stands still. Of the processor, so a busy machine fails
 * nothing. */
#define CPU_SECONDS_MAX 120

struct sim_child sim_runner_start(const struct sim_plan *plan,
                                  const struct sim_run_options *options)
{
    struct sim_outcome *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    fflush(stdout);
    pid_t pid = shared == MAP_FAILED ? -1 : fork();
    if (pid < 0) {
        perror("cannot start a run");
        exit(2);
    }
    if (pid > 0)
        return (struct sim_child){pid, shared};

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_SECONDS_MAX, CPU_SECONDS_MAX + 1});
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    if (options->hide_crash)
        close(STDERR_FILENO);
    sim_run(plan, options, shared);
}

pid_t sim_runner_wait_any(void)
{
    siginfo_t info;
    int rc = waitid(P_ALL, 0, &info, WEXITED | WNOWAIT);
    assert(rc == 0);
    return info.si_pid;
}

struct sim_outcome sim_runner_finish(struct sim_child child)
{
    int status;
    pid_t pid = waitpid(child.pid, &status, 0);
    assert(pid == child.pid);
    struct sim_outcome outcome = *child.shared;
    munmap(child.shared, sizeof outcome);
    if (status == 0 && outcome.has_verdict)
        return outcome;

    char how[64];
    if (WIFSIGNALED(status))
        snprintf(how, sizeof how, "%s", strsignal(WTERMSIG(status)));
    else
        snprintf(how, sizeof how, "exit code %d", WEXITSTATUS(status));
    outcome.failed = SIM_CHECK_CRASH;
    outcome.is_endless = WIFSIGNALED(status) && WTERMSIG(status) == SIGXCPU;
    snprintf(outcome.text, sizeof outcome.text, "%s%s%s", how, *outcome.activity ? " while " : "",
             outcome.activity);
    return outcome;
}
