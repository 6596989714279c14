/* SPDX-License-Identifier: MIT */
#include "os/thread.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "os/clock.h"
#include "os/signals.h"

thread_local struct zn_thread_locals zn_this_thread;

/* The threads of the library count themselves, so a counted thread certainly exists. */
static atomic_long begun_n, ended_n;

struct start {
    void *(*run)(void *arg);
    void *arg;
};

static void *run_counted(void *mapped)
{
    const struct start start = *(struct start *)mapped;
    munmap(mapped, sizeof start);
    begun_n++;
    void *result = start.run(start.arg);
    ended_n++;
    return result;
}

static void forget_threads() { ended_n = begun_n; }

static void watch_forks() { pthread_atfork(nullptr, nullptr, forget_threads); }

static int create(pthread_t *thread, enum zn_stack stack, struct start *start)
{
    pthread_attr_t attributes;
    size_t default_bytes = 0;
    int rc = pthread_attr_init(&attributes);
    if (rc != 0)
        return rc;
    pthread_attr_getstacksize(&attributes, &default_bytes);
    if (stack == ZN_STACK_SMALL || default_bytes < stack)
        pthread_attr_setstacksize(&attributes, stack);

    sigset_t before;
    zn_signals_block_all(&before);
    rc = pthread_create(thread, &attributes, run_counted, start);
    zn_signals_set_mask(&before);
    pthread_attr_destroy(&attributes);
    return rc;
}

bool zn_thread_start(pthread_t *thread, enum zn_stack stack, void *(*run)(void *arg), void *arg)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, watch_forks);
    /* Not malloc(), because the call of free() would give each thread an arena. */
    struct start *start =
        mmap(nullptr, sizeof *start, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (start == MAP_FAILED)
        return false;
    *start = (struct start){run, arg};
    int rc = create(thread, stack, start);
    /* glibc puts the program's thread-local variables on the stack, and they may not fit. */
    if (rc == EINVAL && stack == ZN_STACK_SMALL)
        rc = create(thread, ZN_STACK_LARGE, start);
    if (rc != 0)
        munmap(start, sizeof *start);
    return rc == 0;
}

void zn_thread_join(pthread_t thread)
{
    int rc = pthread_join(thread, NULL);
    assert(rc == 0);
}

void zn_thread_detach(pthread_t thread) { pthread_detach(thread); }

void zn_thread_yield(void) { sched_yield(); }

#ifdef __SANITIZE_THREAD__
constexpr long RUNTIME_THREADS_N = 1;
#else
constexpr long RUNTIME_THREADS_N = 0;
#endif
constexpr int COUNT_TRIES = 100;
constexpr long COUNT_INTERVAL_NS = 10'000'000;

/* The kernel adds threads for io_uring to the process. */
static bool is_of_kernel(DIR *tasks, const char *id)
{
    char path[64], name[4] = {};
    snprintf(path, sizeof path, "%.32s/comm", id);
    const int fd = openat(dirfd(tasks), path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    (void)!read(fd, name, sizeof name);
    close(fd);
    return memcmp(name, "iou-", sizeof name) == 0;
}

/* Returns an upper bound of the number of threads that run code of the process, or -1. */
static long count_threads()
{
    DIR *tasks = opendir("/proc/self/task");
    if (!tasks)
        return -1;
    /* The listing may end early if a thread exits, but the link count is read at once. */
    struct stat attributes;
    const long linked_n = fstat(dirfd(tasks), &attributes) == 0 ? (long)attributes.st_nlink - 2 : 0;
    long listed_n = 0, kernel_n = 0;
    for (const struct dirent *task; (task = readdir(tasks));) {
        if (task->d_name[0] == '.')
            continue;
        listed_n++;
        kernel_n += is_of_kernel(tasks, task->d_name);
    }
    closedir(tasks);
    return (listed_n > linked_n ? listed_n : linked_n) - kernel_n;
}

bool zn_thread_is_only_one_of_program()
{
    for (int i = 0; i < COUNT_TRIES; i++) {
        const long begun_before_n = begun_n;
        const long all_n = count_threads();
        if (all_n <= 0)
            return false;
        if (all_n - (begun_before_n - ended_n) - RUNTIME_THREADS_N <= 1)
            return true;
        nanosleep(&(struct timespec){.tv_nsec = COUNT_INTERVAL_NS}, nullptr);
    }
    return false;
}

/* Under `ulimit -s unlimited`, glibc counts all free addresses below the main thread's stack as
 * part of it, although the heap may grow there. The kernel keeps at least this much free. */
constexpr size_t STACK_DEPTH_MAX = 128 << 20;

/* If they cannot be found, the bounds are empty. */
static struct zn_stack_bounds find_stack_bounds()
{
    pthread_attr_t attributes;
    void *low = nullptr;
    size_t bytes = 0;
    if (pthread_getattr_np(pthread_self(), &attributes) == 0) {
        pthread_attr_getstack(&attributes, &low, &bytes);
        pthread_attr_destroy(&attributes);
    }
    return (struct zn_stack_bounds){true, (uintptr_t)low, (uintptr_t)low + bytes};
}

bool zn_stack_has_below(const void *frame, const void *data)
{
    const uintptr_t top = (uintptr_t)frame, at = (uintptr_t)data;
    if (at >= top || top - at > STACK_DEPTH_MAX)
        return false;
    struct zn_stack_bounds *stack = &zn_this_thread.stack;
    if (!stack->is_known)
        *stack = find_stack_bounds();
    return stack->low <= at && top <= stack->high;
}

void zn_mutex_lock(pthread_mutex_t *mutex) { pthread_mutex_lock(mutex); }

void zn_mutex_unlock(pthread_mutex_t *mutex) { pthread_mutex_unlock(mutex); }

void zn_cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &attributes);
    pthread_condattr_destroy(&attributes);
}

void zn_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex) { pthread_cond_wait(cond, mutex); }

void zn_cond_wait_for(pthread_cond_t *cond, pthread_mutex_t *mutex, uint64_t duration_us)
{
    const struct timespec until = zn_cond_deadline(duration_us);
    pthread_cond_timedwait(cond, mutex, &until);
}

void zn_cond_signal(pthread_cond_t *cond) { pthread_cond_signal(cond); }

void zn_cond_broadcast(pthread_cond_t *cond) { pthread_cond_broadcast(cond); }
