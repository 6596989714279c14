/* SPDX-License-Identifier: MIT */
/*
 * Once the embedding program has reaped our child, its pid may name any other process. A pidfd
 * solves that, but needs Linux 5.4 and is refused by some sandboxes. Two older interfaces also bind
 * to the process rather than to its number, so the pid is used only to set these up, at the start:
 *
 * - A waitid() that is already blocked. A thread sits in it for the child's whole life.
 * - The owner of a descriptor (F_SETOWN in fcntl(2)). With O_ASYNC, input sends the owner the
 *   signal chosen by F_SETSIG, here SIGKILL. If the owner is gone, nobody gets it.
 */
#include "os/process.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/fork.h"
#include "os/poller.h"
#include "os/signals.h"
#include "os/thread.h"

#define FIRST_FD (STDERR_FILENO + 1)

struct shared {
    int result; /* of `run`: an exit status could be that of any exit() */
    max_align_t of_caller[];
};

struct zn_process {
    pid_t pid;
    int control[2]; /* a pipe: the first byte lets the child run, a second one kills it */
    int exited_fd;  /* an eventfd */
    struct shared *shared;
    size_t shared_bytes;
    pthread_t reaper;
    int status; /* the reaper's, until it sets has_exited */
    atomic_bool has_exited;
};

/* ---- in the child ---- */

/* Returns the lowest descriptor from `first` on that the child keeps; or INT_MAX. */
static int next_kept(const struct zn_process_options *options, int first)
{
    int next = INT_MAX;
    for (size_t i = 0; i < options->keep_fds_n; i++)
        if (first <= options->keep_fds[i] && options->keep_fds[i] < next)
            next = options->keep_fds[i];
    return next;
}

/* Linux 5.9. */
static bool close_by_range(const struct zn_process_options *options)
{
#ifdef SYS_close_range
    for (int first = FIRST_FD;;) {
        int kept = next_kept(options, first);
        if (kept > first && syscall(SYS_close_range, first, kept - 1, 0) != 0)
            return false;
        if (kept == INT_MAX)
            return true;
        first = kept + 1;
    }
#else
    (void)options;
    return false;
#endif
}

static void close_unless_kept(int fd, void *options)
{
    if (fd >= FIRST_FD && next_kept(options, fd) != fd)
        close(fd);
}

/* The child would otherwise hold the program's own ports and file locks. */
static void close_descriptors(struct zn_process_options options)
{
    if (!close_by_range(&options))
        zn_fd_for_each(close_unless_kept, &options);
}

/* When memory is short, the kernel kills the child first: copied pages may be the reason. */
static void offer_to_oom_killer(void)
{
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)!write(fd, "1000", 4);
        close(fd);
    }
}

[[noreturn]] static void end_child(const struct zn_process *p, int result)
{
    p->shared->result = result;
    _exit(result);
}

static void prepare_child(const struct zn_process *p, pid_t parent,
                          const struct zn_process_options *options)
{
    /* A signal for the whole process group is the parent's business. */
    zn_signals_disarm_handlers();

    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0)
        end_child(p, errno);
    if (getppid() != parent)
        end_child(p, ESRCH);

    /* Keeps the pid taken while the parent needs it. */
    char byte;
    if (read(p->control[0], &byte, 1) != 1)
        end_child(p, errno);

    close_descriptors(*options);
    offer_to_oom_killer();
}

/* ---- in the parent ---- */

static int wait_for_status(const struct zn_process *p)
{
    siginfo_t info = {0};
    while (waitid(P_PID, (id_t)p->pid, &info, WEXITED) != 0)
        if (errno != EINTR)
            return 0;
    return info.si_code == CLD_EXITED ? p->shared->result : -info.si_status;
}

static void send_byte(const struct zn_process *p)
{
    ssize_t written = write(p->control[1], "", 1);
    assert(written == 1); /* we hold the other end too, and the pipe is never full */
}

static void *reap(void *arg)
{
    struct zn_process *p = arg;
    send_byte(p);
    p->status = wait_for_status(p);
    atomic_store(&p->has_exited, true);
    eventfd_write(p->exited_fd, 1);
    return NULL;
}

/* Returns 0 or an errno. */
static int supervise(struct zn_process *p)
{
    if (fcntl(p->control[0], F_SETOWN, p->pid) != 0 || fcntl(p->control[0], F_SETSIG, SIGKILL) != 0)
        return errno;
    return zn_thread_start(&p->reaper, ZN_STACK_SMALL, reap, p) ? 0 : EAGAIN;
}

static bool open_descriptors(struct zn_process *p)
{
    zn_fork_lock();
    p->exited_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    bool has_all = p->exited_fd >= 0 && pipe2(p->control, O_CLOEXEC) == 0;
    zn_fd_set_clofork(p->exited_fd, true);
    zn_fd_set_clofork(p->control[0], true);
    zn_fd_set_clofork(p->control[1], true);
    zn_fork_unlock();
    return has_all;
}

static void free_process(struct zn_process *p)
{
    zn_fd_close(&p->control[0]);
    zn_fd_close(&p->control[1]);
    zn_fd_close(&p->exited_fd);
    munmap(p->shared, p->shared_bytes);
    free(p);
}

int zn_process_start(struct zn_process **process, const struct zn_process_options *options)
{
    *process = NULL;
    struct zn_process *p = malloc(sizeof *p);
    if (!p)
        return ENOMEM;
    *p = (struct zn_process){.pid = -1, .control = {-1, -1}};
    p->shared_bytes = sizeof *p->shared + options->shared_bytes;
    p->shared =
        mmap(NULL, p->shared_bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (p->shared == MAP_FAILED) {
        free(p);
        return ENOMEM;
    }

    sigset_t mask;
    zn_signals_block_all(&mask); /* until the child has disarmed the handlers */
    pid_t parent = getpid();
    if (open_descriptors(p))
        p->pid = zn_fork_keeping(p->control[0], options->keep_fds, options->keep_fds_n);
    if (p->pid == 0) {
        prepare_child(p, parent, options);
        zn_signals_set_mask(&mask);
        end_child(p, options->run(p->shared->of_caller, options->arg));
    }

    int error = p->pid < 0 ? errno : supervise(p);
    zn_signals_set_mask(&mask);
    if (error == 0) {
        *process = p;
        return 0;
    }
    if (p->pid > 0 && error != ESRCH) {
        kill(p->pid, SIGKILL); /* it still waits for its first byte */
        wait_for_status(p);
    }
    free_process(p);
    return error;
}

void *zn_process_shared(const struct zn_process *p) { return p->shared->of_caller; }

int zn_process_fd(const struct zn_process *p) { return p->exited_fd; }

bool zn_process_has_exited(const struct zn_process *p, int *status)
{
    if (!atomic_load(&p->has_exited))
        return false;
    *status = p->status;
    return true;
}

void zn_process_kill(const struct zn_process *p)
{
    fcntl(p->control[0], F_SETFL, O_ASYNC);
    send_byte(p);
}

void zn_process_close(struct zn_process **process)
{
    struct zn_process *p = *process;
    if (!p)
        return;
    *process = NULL;
    zn_process_kill(p);
    zn_thread_join(p->reaper);
    free_process(p);
}
