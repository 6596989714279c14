/* SPDX-License-Identifier: MIT */
#include "sim/user/replica.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "sim/kernel/memory.h"
#include "sim/user/libc.h"

#define BODY_BYTES_MAX (64u << 10)
#define POISONED_STACK_BYTES 4096

struct sim_user sim_user;
static struct sim_replica replicas[SIM_REPLICAS_MAX];
static char run_dir[PATH_MAX]; /* "": no replica of this run has asked for a directory */

/* ---- bytes ---- */

struct sim_bytes sim_bytes_copy(const void *data, size_t n)
{
    if (n == 0)
        return (struct sim_bytes){0};
    return (struct sim_bytes){memcpy(sim_alloc(n), data, n), n};
}

void sim_bytes_free(struct sim_bytes *bytes)
{
    sim_free(bytes->data);
    *bytes = (struct sim_bytes){0};
}

struct sim_bytes sim_bytes_generate(zmqnet_test_generator *generator)
{
    static char body[BODY_BYTES_MAX];
    size_t n = generator(body, sizeof body);
    if (n > sizeof body)
        SIM_FAIL(CALLBACK, NULL,
                 "a generator returned a length of %zu bytes, but its buffer holds only %zu bytes",
                 n, sizeof body);
    return sim_bytes_copy(body, n);
}

struct sim_quote sim_quote(struct sim_bytes bytes, size_t offset)
{
    struct sim_quote quote;
    const unsigned char *data = bytes.data;
    size_t i = offset > SIM_QUOTE_MAX / 6 ? offset - SIM_QUOTE_MAX / 8 : 0;
    char *to = stpcpy(quote.text, i > 0 ? "...\"" : "\"");
    for (; i < bytes.n && to + sizeof "\\xff\"..." <= quote.text + SIM_QUOTE_MAX; i++) {
        if (data[i] >= ' ' && data[i] <= '~')
            *to++ = (char)data[i];
        else
            to += snprintf(to, sizeof "\\xff", "\\x%02x", data[i]);
    }
    stpcpy(to, i < bytes.n ? "\"..." : "\"");
    return quote;
}

/* ---- a callback ---- */

void sim_replica_enter(const struct sim_replica *replica, const char *format, ...)
{
    char activity[SIM_TEXT_MAX / 2];
    size_t n = (size_t)snprintf(activity, sizeof activity, "%s ", replica->host->name);
    va_list args;
    va_start(args, format);
    vsnprintf(activity + n, sizeof activity - n, format, args);
    va_end(args);
    sim_verdict_blame(activity);
    sim_libc_set_environment(replica->host);
}

__attribute__((noinline)) void sim_replica_leave(struct sim_bytes *given)
{
    static uint8_t poison; /* another one each time, since equal replies would not be noticed */
    char stack[POISONED_STACK_BYTES];
    memset(stack, ++poison, sizeof stack);
    __asm__ volatile("" : : "r"(stack) : "memory"); /* as if somebody read it */
    if (given && given->data)
        memset(given->data, poison, given->n);
}

/* ---- a process ---- */

struct sim_replica *sim_replica_of(const struct sim_host *host) { return &replicas[host->number]; }

void sim_replica_close(struct sim_replica *replica)
{
    if (replica->state && replica->release->test.close) {
        sim_replica_enter(replica, "was running `close`");
        replica->release->test.close(replica->state);
    }
    replica->state = NULL;
    sim_bytes_free(&replica->snapshot);
    sim_bytes_free(&replica->reply);
}

void sim_replica_open(struct sim_host *host)
{
    struct sim_replica *replica = sim_replica_of(host);
    sim_replica_close(replica); /* of a process that was killed */
    sim_libc_begin_process(host);
    *replica =
        (struct sim_replica){.host = host, .release = &sim_user.releases[host->now.version - 1]};
    if (!replica->release->test.open) {
        replica->state = replica->release->log.arg;
        return;
    }
    sim_replica_enter(replica, "was running `open`");
    replica->state = replica->release->test.open();
    if (!replica->state)
        SIM_FAIL(CALLBACK, host,
                 "`open` returned NULL instead of a pointer to the replica's state");
}

void sim_replica_check_invariant(struct sim_replica *replica, const char *after)
{
    if (!replica->release->test.invariant)
        return;
    sim_replica_enter(replica, "was running `invariant` after %s", after);
    sim_user.has_run.invariant = true;
    const char *wrong = replica->release->test.invariant(replica->state);
    if (wrong)
        SIM_FAIL(INVARIANT, replica->host, "after %s: %s", after, wrong);
}

/* ---- data directories: real ones, since the program calls the real libc ---- */

const char *zmqnet_test_data_dir(void)
{
    static char path[PATH_MAX];
    const struct sim_host *host = sim_host_named(sim_this_machine()->name);
    if (!sim_user.uses_data_dir) {
        snprintf(run_dir, sizeof run_dir, "%s/XXXXXX", sim_user.home);
        if (!mkdtemp(run_dir))
            SIM_FAIL(CALLBACK, host, "cannot create the directory %s: %s", run_dir,
                     strerror(errno));
        sim_user.uses_data_dir = true;
    }
    snprintf(path, sizeof path, "%s/%s-%u", run_dir, host->name, host->disks_lost);
    if (mkdir(path, 0700) != 0 && errno != EEXIST)
        SIM_FAIL(CALLBACK, host, "cannot create the directory %s: %s", path, strerror(errno));
    return path;
}

static int remove_file(const char *path, const struct stat *stat, int type, struct FTW *at)
{
    (void)stat;
    (void)type;
    (void)at;
    return remove(path);
}

void sim_replica_remove_data_dirs(void)
{
    const char *top = sim_this_process() ? run_dir : sim_user.home;
    if (*top != '\0')
        nftw(top, remove_file, 8, FTW_DEPTH | FTW_PHYS);
}
