/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/process.h"
#include "support/seccomp.h"

#define DEADLINE_S 60
#define FDS_MAX 256
#define OTHER_KEPT_FD 101
#define REFUSED 77 /* an exit status: this machine does not allow the experiment */

/* The helpers also run in children, where cmocka's assertions would go on with the next test. */

struct call {
    int (*run)(void *);
    void *arg;
};

static int make_call(void *shared, void *call)
{
    *(int *)shared = 1;
    return ((struct call *)call)->run(((struct call *)call)->arg);
}

static struct zn_process *start(int (*run)(void *), void *arg, int keep_fd)
{
    struct zn_process *p;
    const int fds[] = {keep_fd, OTHER_KEPT_FD};
    const struct zn_process_options options = {make_call, &(struct call){run, arg}, fds, 2,
                                               sizeof(int)};
    int error = zn_process_start(&p, &options);
    assert(error == 0);
    return p;
}

static int await_status(struct zn_process *p)
{
    int status = 0;
    int ready =
        poll(&(struct pollfd){.fd = zn_process_fd(p), .events = POLLIN}, 1, DEADLINE_S * 1000);
    assert(ready == 1);
    bool has_exited = zn_process_has_exited(p, &status);
    assert(has_exited);
    return status;
}

static int status_of(int (*run)(void *), void *arg, int keep_fd)
{
    struct zn_process *p = start(run, arg, keep_fd);
    int status = await_status(p);
    assert(*(int *)zn_process_shared(p) == 1);
    zn_process_close(&p);
    return status;
}

/* For what changes a process for good. */
static int isolated(int (*run)(void))
{
    int status = 0;
    pid_t pid = fork();
    if (pid == 0)
        _exit(run());
    waitpid(pid, &status, 0);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static int give(void *status) { return *(int *)status; }

static int raise_signal(void *number) { return raise(*(int *)number); }

static int hang(void *arg)
{
    (void)arg;
    return pause();
}

TEST(the_result_is_the_exit_status)
{
    assert_int_equal(status_of(give, &(int){ENOSPC}, -1), ENOSPC);
}

TEST(a_killed_child_has_no_status)
{
    assert_int_equal(status_of(raise_signal, &(int){SIGKILL}, -1), -SIGKILL);
}

TEST(signals_for_the_group_spare_the_child)
{
    assert_int_equal(status_of(raise_signal, &(int){SIGTERM}, -1), 0);
}

static int exit_with(void *status) { _exit(*(int *)status); }

/* It would pass for an errno. */
TEST(an_exit_is_no_result) { assert_int_equal(status_of(exit_with, &(int){1}, -1), 0); }

static void die(int number)
{
    (void)number;
    raise(SIGKILL);
}

TEST(only_the_handlers_of_a_crash_run_in_the_child)
{
    signal(SIGUSR1, die);
    signal(SIGTRAP, die);
    assert_int_equal(status_of(raise_signal, &(int){SIGUSR1}, -1), 0);
    assert_int_equal(status_of(raise_signal, &(int){SIGTRAP}, -1), -SIGKILL);
    signal(SIGUSR1, SIG_DFL);
    signal(SIGTRAP, SIG_DFL);
}

static int raise_in_own_child(void *number)
{
    int status = 0;
    pid_t pid = fork();
    if (pid == 0)
        _exit(raise_signal(number));
    waitpid(pid, &status, 0);
    return WTERMSIG(status);
}

TEST(the_child_can_terminate_its_own_children)
{
    assert_int_equal(status_of(raise_in_own_child, &(int){SIGTERM}, -1), SIGTERM);
}

TEST(close_kills_and_reaps)
{
    alarm(DEADLINE_S);
    for (int i = 0; i < 100; i++) {
        int status;
        struct zn_process *p = start(hang, NULL, -1);
        assert_false(zn_process_has_exited(p, &status));
        zn_process_close(&p);
        assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
    }
    alarm(0);
}

TEST(the_program_may_ignore_sigchld)
{
    signal(SIGCHLD, SIG_IGN);
    struct zn_process *other = start(hang, NULL, -1);
    int status = status_of(give, &(int){3}, -1);
    zn_process_close(&other);
    signal(SIGCHLD, SIG_DFL);
    assert_int_equal(status, 0);
}

TEST(the_program_may_reap_all_children)
{
    struct zn_process *p = start(give, &(int){3}, -1);
    bool is_taken = wait(NULL) > 0;
    assert_int_equal(await_status(p), is_taken ? 0 : 3);
    zn_process_close(&p);
}

/* ---- a reused pid ---- */

static bool choose_next_pid(pid_t pid)
{
    FILE *file = fopen("/proc/sys/kernel/ns_last_pid", "w");
    if (!file)
        return false;
    fprintf(file, "%d", pid - 1);
    return fclose(file) == 0;
}

static int reuse_pid(void)
{
    enum { PID = 100 };
    if (!choose_next_pid(PID))
        return REFUSED;
    signal(SIGCHLD, SIG_IGN);
    struct zn_process *p = start(give, &(int){0}, -1);
    await_status(p);
    signal(SIGCHLD, SIG_DFL);

    /* The kernel frees the number a moment after it has woken the waiter. */
    pid_t innocent;
    do {
        choose_next_pid(PID);
        innocent = fork();
        if (innocent == 0)
            _exit(getpid() == PID ? pause() : 0);
    } while (innocent != PID && waitpid(innocent, NULL, 0) > 0);
    assert(innocent == PID);

    zn_process_close(&p);
    int status = 0;
    kill(innocent, SIGTERM);
    waitpid(innocent, &status, 0);
    return WTERMSIG(status);
}

static int reuse_pid_in_a_namespace(void)
{
    return unshare(CLONE_NEWUSER | CLONE_NEWPID) == 0 ? isolated(reuse_pid) : REFUSED;
}

TEST(a_reused_pid_is_neither_killed_nor_reaped)
{
    int killed_by = isolated(reuse_pid_in_a_namespace);
    if (killed_by == REFUSED) {
        puts("no pid namespaces here");
        skip();
    }
    assert_int_equal(killed_by, SIGTERM);
}

/* ---- descriptors ---- */

static int count_wrong_fds(void *keep_fd)
{
    int wrong = 0;
    for (int fd = STDERR_FILENO; fd < FDS_MAX; fd++) {
        bool is_open = fcntl(fd, F_GETFD) >= 0;
        wrong += is_open != (fd == STDERR_FILENO || fd == *(int *)keep_fd || fd == OTHER_KEPT_FD);
    }
    return wrong;
}

static int keep_each_fd(void)
{
    int fds[] = {3, 4, 100, FDS_MAX - 1}, wrong = 0;
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){FDS_MAX, FDS_MAX});
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        dup2(STDERR_FILENO, fds[i]);
    dup2(STDERR_FILENO, OTHER_KEPT_FD);
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        wrong += status_of(count_wrong_fds, &fds[i], fds[i]) != 0;
    return wrong;
}

static int on_linux_4_18(void)
{
    return refuse_calls(FIRST_NEW_CALL, 1023, ENOSYS) ? keep_each_fd() : REFUSED;
}

static int without_proc(void)
{
    return refuse_calls(SYS_getdents64, SYS_getdents64, EPERM) ? on_linux_4_18() : REFUSED;
}

TEST(the_child_keeps_only_the_given_descriptors) { assert_int_equal(isolated(keep_each_fd), 0); }

TEST(also_without_close_range) { assert_int_equal(isolated(on_linux_4_18), 0); }

TEST(also_without_a_list_of_descriptors) { assert_int_equal(isolated(without_proc), 0); }
