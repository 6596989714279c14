/* SPDX-License-Identifier: MIT */
#include "os/fork.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "os/limits.h"

#define WORD_BITS 32

/* A bit for each descriptor. Only the pages below flags_end are ever touched. */
static _Atomic uint32_t flags[ZN_FDS_MAX / WORD_BITS];
static atomic_int flags_end; /* no descriptor from here on has had the flag */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* also held during fork() */
static thread_local volatile sig_atomic_t lock_depth;
static struct zn_clofork_port *ports;
/* The calls that delay fork(). A fork() that has waited in vain starts a new round, so that a call
 * that hangs does not delay every later fork() too. Protected by the lock. */
static int delays_n;
static unsigned delay_round;
static thread_local unsigned own_round;

static atomic_uint generation = 1;
/* The arguments of zn_fork_keeping(), while this thread is in it. */
static thread_local const struct kept_fds {
    int fd;
    const int *others;
    size_t others_n;
} * kept;

unsigned zn_fork_generation(void) { return atomic_load(&generation); }

/* ---- excluding fork() ---- */

/* Reentrant, since a signal handler that forks would wait for its own thread. Its child may keep a
 * descriptor that is just being opened or closed. */
void zn_fork_lock(void)
{
    if (lock_depth++ == 0)
        pthread_mutex_lock(&lock);
}

void zn_fork_unlock(void)
{
    int error = errno;
    if (lock_depth == 1)
        pthread_mutex_unlock(&lock);
    lock_depth--;
    errno = error;
}

void zn_fork_delay(void)
{
    zn_fork_lock();
    delays_n++;
    own_round = delay_round;
    zn_fork_unlock();
}

void zn_fork_resume(void)
{
    zn_fork_lock();
    delays_n -= own_round == delay_round;
    zn_fork_unlock();
}

/* ---- flags ---- */

static uint32_t bit_of(int fd) { return UINT32_C(1) << (fd % WORD_BITS); }

void zn_fd_set_clofork(int fd, bool clofork)
{
    if (fd < 0 || fd >= ZN_FDS_MAX)
        return;
    if (!clofork) {
        atomic_fetch_and(&flags[fd / WORD_BITS], ~bit_of(fd));
        return;
    }
    int end = atomic_load(&flags_end);
    while (end <= fd && !atomic_compare_exchange_weak(&flags_end, &end, fd + 1)) {
    }
    atomic_fetch_or(&flags[fd / WORD_BITS], bit_of(fd));
}

/* ---- all descriptors of the process ---- */

/* As getdents64(2) declares it. */
struct linux_dirent64 {
    uint64_t inode, offset;
    uint16_t bytes;
    uint8_t type;
    char name[];
};

static bool visit_listed(void (*visit)(int fd, void *arg), void *arg)
{
    int dir = open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return false;
    char entries[1024];
    long n;
    while ((n = syscall(SYS_getdents64, dir, entries, sizeof entries)) > 0) {
        uint16_t bytes;
        for (const char *at = entries; at < entries + n; at += bytes) {
            memcpy(&bytes, at + offsetof(struct linux_dirent64, bytes), sizeof bytes);
            const char *name = at + offsetof(struct linux_dirent64, name);
            int fd = (int)strtol(name, NULL, 10);
            if (name[0] != '.' && fd != dir)
                visit(fd, arg);
        }
    }
    close(dir);
    return n == 0;
}

void zn_fd_for_each(void (*visit)(int fd, void *arg), void *arg)
{
    if (visit_listed(visit, arg))
        return;
    /* The last resort, since containers set this limit as high as 2^30. */
    long limit = sysconf(_SC_OPEN_MAX);
    for (int fd = 0; fd < limit; fd++)
        visit(fd, arg);
}

/* ---- ports ---- */

void zn_clofork_port_add(struct zn_clofork_port *port)
{
    zn_fork_lock();
    port->next = ports;
    ports = port;
    zn_fork_unlock();
}

void zn_clofork_port_remove(struct zn_clofork_port *port)
{
    zn_fork_lock();
    struct zn_clofork_port **link = &ports;
    while (*link && *link != port)
        link = &(*link)->next;
    if (*link)
        *link = port->next;
    zn_fork_unlock();
}

static bool covers(const union zn_address *listener, const union zn_address *local)
{
    if (listener->any.sa_family != local->any.sa_family)
        return false;
    if (listener->any.sa_family == AF_INET) {
        in_addr_t host = listener->v4.sin_addr.s_addr;
        return listener->v4.sin_port == local->v4.sin_port &&
               (host == INADDR_ANY || host == local->v4.sin_addr.s_addr);
    }
    const struct in6_addr *host = &listener->v6.sin6_addr;
    return listener->v6.sin6_port == local->v6.sin6_port &&
           (IN6_IS_ADDR_UNSPECIFIED(host) || IN6_ARE_ADDR_EQUAL(host, &local->v6.sin6_addr));
}

static bool is_tcp(int fd)
{
    int protocol = 0;
    socklen_t bytes = sizeof protocol;
    getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &bytes);
    return protocol == IPPROTO_TCP;
}

static void close_if_at_port(int fd, void *first_port)
{
    union zn_address local = {0};
    socklen_t bytes = sizeof local;
    if (getsockname(fd, &local.any, &bytes) != 0)
        return;
    const struct zn_clofork_port *port = first_port;
    while (port && !covers(&port->address, &local))
        port = port->next;
    if (port && is_tcp(fd))
        close(fd);
}

/* ---- fork() ---- */

/* Waits without the lock, which a loop needs for its connections. */
static void before_fork(void)
{
    zn_fork_lock();
    for (int ms = 0; ms < ZN_FORK_WAIT_MS && delays_n > 0; ms++) {
        zn_fork_unlock();
        poll(NULL, 0, 1);
        zn_fork_lock();
    }
    delays_n = 0;
    delay_round++;
}

static bool is_kept(int fd)
{
    for (size_t i = 0; kept && i < kept->others_n; i++)
        if (fd == kept->others[i])
            return true;
    return kept && fd == kept->fd;
}

static void after_fork_in_child(void)
{
    int end = atomic_exchange(&flags_end, 0);
    for (int fd = 0; fd < end; fd++) {
        if (!(atomic_load(&flags[fd / WORD_BITS]) & bit_of(fd)))
            continue;
        zn_fd_set_clofork(fd, false);
        if (!is_kept(fd))
            close(fd);
    }
    if (ports)
        zn_fd_for_each(close_if_at_port, ports);
    ports = NULL;
    atomic_fetch_add(&generation, 1);
    zn_fork_unlock();
}

/* Early, so that the lock is taken after those of other handlers, whose holders may call the
 * library; and so that the child closes its descriptors before another handler reuses a number. */
__attribute__((constructor(101))) static void register_handlers(void)
{
    int rc = pthread_atfork(before_fork, zn_fork_unlock, after_fork_in_child);
    assert(rc == 0);
}

pid_t zn_fork_keeping(int fd, const int *others, size_t others_n)
{
    const struct kept_fds fds = {fd, others, others_n};
    kept = &fds;
    pid_t pid = fork();
    kept = NULL;
    return pid;
}
