/* SPDX-License-Identifier: MIT */
/*
 * Where a backup goes. A regular file is replaced as a whole or not at all, through a private
 * temporary file beside it. Standard output, a pipe or a device is written as a stream.
 *
 * Functions return 0, or -1 with errno.
 */
#ifndef ZN_LOG_ADMIN_DESTINATION_H
#define ZN_LOG_ADMIN_DESTINATION_H

#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

#include "os/fs.h"

struct zn_destination {
    int directory_fd; /* with O_PATH; this and `name` are where the links of the path lead */
    char name[NAME_MAX + 1];
    struct stat file; /* what was found there; the mode 0: nothing */
    int fd;
    char temporary[32]; /* its name in that directory */
    atomic_bool has_temporary;
    bool is_stream;
    bool is_inherited; /* a stream whose descriptor the process had before, and keeps */
    bool is_untrusted; /* why a function has failed: a link or the pipe is another user's */
};

/* For the backups of several logs. Durably, unless it exists. */
int zn_destination_make_directory(const char *path);

/* One of these two comes first, and changes no file. zn_destination_close() in any case. */
int zn_destination_find(struct zn_destination *to, const char *path);
void zn_destination_inherit(struct zn_destination *to, int fd);

/* Creates the temporary file, or opens the stream. Waits for the reader of a pipe. */
int zn_destination_open(struct zn_destination *to);
/* Whether a write to this descriptor would end up in the backup. */
bool zn_destination_is_behind(const struct zn_destination *to, int fd);
/* A stream ignores the offset. */
int zn_destination_write(struct zn_destination *to, const void *data, size_t bytes,
                         uint64_t offset);
/* Makes what was written durable. */
int zn_destination_sync(struct zn_destination *to);
/* Gives the temporary file its name, durably. */
int zn_destination_publish(struct zn_destination *to);
/* Removes the temporary file, if there is one. May be called from a signal handler. */
void zn_destination_discard(struct zn_destination *to);
/* Discards, too. */
void zn_destination_close(struct zn_destination *to);

#endif
