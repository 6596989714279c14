/* SPDX-License-Identifier: MIT */
#include "log/backup/search.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "disk/files/names.h"
#include "disk/files/snapshot_file.h"
#include "log/backup/limits.h"
#include "os/clock.h"
#include "os/fs.h"
#include "os/thread.h"

/* A thread reads the directory, because a share may hang in any call. */
struct search {
    char dir[PATH_MAX], log[ZN_NAME_MAX + 1];
    int fd;
    bool is_found;

    pthread_mutex_t lock; /* protects the remaining members */
    pthread_cond_t changed;
    bool has_ended;
    bool is_orphaned; /* the thread must free the search */
};

static void destroy(struct search *search)
{
    pthread_cond_destroy(&search->changed);
    pthread_mutex_destroy(&search->lock);
    free(search);
}

static void examine_file(const char *name, void *arg)
{
    struct search *search = arg;
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    const char *suffix = strrchr(name, '.');
    if (search->is_found || !suffix || strcmp(suffix, ZN_BACKUP_SUFFIX) != 0)
        return;
    search->is_found = zn_snapshot_open_named(&reader, search->fd, name, &fault) == 0 &&
                       zn_snapshot_begin_payload(&reader, &fault) == 0 &&
                       strcmp(reader.label.log, search->log) == 0;
    zn_snapshot_close(&reader);
}

static void examine_directory(struct search *search)
{
    search->fd = zn_fs_open(AT_FDCWD, search->dir, O_RDONLY | O_DIRECTORY);
    if (search->fd >= 0)
        (void)zn_fs_list(search->fd, examine_file, search);
    zn_fs_close(&search->fd);
}

static void *run(void *arg)
{
    struct search *search = arg;
    examine_directory(search);
    zn_mutex_lock(&search->lock);
    search->has_ended = true;
    const bool is_orphaned = search->is_orphaned;
    zn_cond_signal(&search->changed);
    zn_mutex_unlock(&search->lock);
    if (is_orphaned)
        destroy(search);
    return nullptr;
}

/* Returns false if the thread has not ended in time. It then owns the search. */
static bool await(struct search *search)
{
    const uint64_t until_us = zn_clock_us() + ZN_BACKUP_SEARCH_US;
    zn_mutex_lock(&search->lock);
    for (uint64_t now_us; !search->has_ended && (now_us = zn_clock_us()) < until_us;)
        zn_cond_wait_for(&search->changed, &search->lock, until_us - now_us);
    const bool has_ended = search->has_ended;
    search->is_orphaned = !has_ended;
    zn_mutex_unlock(&search->lock);
    return has_ended;
}

bool zn_backup_search(const char *dir, const char *log)
{
    struct search *search = calloc(1, sizeof *search);
    if (!search)
        return true;
    snprintf(search->dir, sizeof search->dir, "%s", dir);
    snprintf(search->log, sizeof search->log, "%s", log);
    pthread_mutex_init(&search->lock, nullptr);
    zn_cond_init(&search->changed);
    pthread_t thread;
    if (!zn_thread_start(&thread, ZN_STACK_SMALL, run, search)) {
        examine_directory(search);
    } else if (await(search)) {
        zn_thread_join(thread);
    } else {
        zn_thread_detach(thread);
        return true;
    }
    const bool is_found = search->is_found;
    destroy(search);
    return is_found;
}
