/* SPDX-License-Identifier: MIT */
#include "os/mapping.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>

#include "os/fork.h"
#include "os/fs.h"
#include "os/limits.h"
#include "os/volume.h"

static _Atomic(char *) mappings[ZN_MAPPINGS_MAX];

/* zn_fork_lock() protects these, and the changes of `mappings`. */
static unsigned mappings_n;
static bool is_installed;
static struct sigaction replaced;

static bool detach(const void *address)
{
    for (size_t i = 0; i < ZN_MAPPINGS_MAX; i++) {
        char *mapping = atomic_load(&mappings[i]);
        if (mapping && (uintptr_t)address - (uintptr_t)mapping < ZN_MAPPING_BYTES)
            return mmap(mapping, ZN_MAPPING_BYTES, PROT_READ | PROT_WRITE,
                        MAP_FIXED | MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) != MAP_FAILED;
    }
    return false;
}

static void on_sigbus(int number, siginfo_t *info, void *context)
{
    int error = errno;
    bool is_fault = info->si_code > 0; /* otherwise a process has sent the signal */
    bool is_detached = is_fault && detach(info->si_addr);
    errno = error;
    if (is_detached || (replaced.sa_handler == SIG_IGN && !is_fault))
        return;
    if (replaced.sa_handler == SIG_DFL || replaced.sa_handler == SIG_IGN) {
        signal(number, SIG_DFL);
        raise(number); /* it is blocked until this handler returns */
    } else if (replaced.sa_flags & SA_SIGINFO) {
        replaced.sa_sigaction(number, info, context);
    } else {
        replaced.sa_handler(number);
    }
}

static void install(void)
{
    struct sigaction action = {.sa_sigaction = on_sigbus, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigaction(SIGBUS, nullptr, &replaced);
    action.sa_mask = replaced.sa_mask;
    action.sa_flags |= replaced.sa_flags & (SA_NODEFER | SA_RESTART);
    is_installed = sigaction(SIGBUS, &action, nullptr) == 0;
}

/* A handler that the program has installed since may call ours, so ours then stays valid. */
static void uninstall(void)
{
    struct sigaction present;
    sigaction(SIGBUS, nullptr, &present);
    if (present.sa_sigaction == on_sigbus)
        is_installed = sigaction(SIGBUS, &replaced, nullptr) != 0;
}

/* Returns false if the table has no such entry. */
static bool exchange(const void *from, void *to)
{
    size_t i = 0;
    zn_fork_lock();
    while (i < ZN_MAPPINGS_MAX && atomic_load(&mappings[i]) != from)
        i++;
    if (i < ZN_MAPPINGS_MAX) {
        atomic_store(&mappings[i], to);
        mappings_n = to ? mappings_n + 1 : mappings_n - 1;
    }
    if (mappings_n > 0 && !is_installed)
        install();
    else if (mappings_n == 0 && is_installed)
        uninstall();
    zn_fork_unlock();
    return i < ZN_MAPPINGS_MAX;
}

/* A write allocates the block, so that a full disk is an error now, and no fault later. */
static bool allocate(int fd)
{
    char bytes[ZN_MAPPING_BYTES] = {};
    ssize_t read_n = zn_fs_pread(fd, bytes, sizeof bytes, 0);
    if (read_n < 0 || read_n == (ssize_t)sizeof bytes)
        return read_n >= 0;
    errno = ENOSPC; /* for a short write */
    return zn_fs_pwrite(fd, bytes, sizeof bytes, 0) == (ssize_t)sizeof bytes;
}

void *zn_mapping_open(const char *directory, const char *name)
{
    void *mapping = MAP_FAILED;
    int dir = zn_fs_open(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY);
    int fd = dir < 0 ? -1 : zn_fs_open(dir, name, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK);
    if (fd >= 0)
        zn_volume_share(dir, fd, S_IRGRP | S_IWGRP);
    zn_fs_close(&dir);
    if (fd >= 0 && allocate(fd))
        mapping = mmap(nullptr, ZN_MAPPING_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    zn_fs_close(&fd);
    if (mapping == MAP_FAILED)
        return nullptr;
    if (exchange(nullptr, mapping))
        return mapping;
    munmap(mapping, ZN_MAPPING_BYTES);
    errno = EMFILE;
    return nullptr;
}

void zn_mapping_close(void *mapping)
{
    if (mapping && exchange(mapping, nullptr))
        munmap(mapping, ZN_MAPPING_BYTES);
}
