/* SPDX-License-Identifier: MIT */
/*
 * Where a backup goes. A regular file is replaced as a whole or not at all, through a private
 * temporary file beside it. Standard output, a pipe or a device is written as a stream.
 *
 * Functions return 0, or -1 with errno.
 */
#ifndef ZN_LOG_BACKUP_DESTINATION_H
#define ZN_LOG_BACKUP_DESTINATION_H

#include <limits.h>
#include <stdatomic.h>
#include <stddef.h>

#include "os/fs.h"

struct zn_destination {
    /* The directory, opened with O_PATH. This and `name` are the result of following the symbolic
     * links in the path. */
    int directory_fd;
    char name[NAME_MAX + 1];
    struct stat file; /* the file that was found there; its mode is 0 if there was none */
    int fd;
    char temporary[NAME_MAX + 1]; /* the name of the temporary file in that directory */
    atomic_bool has_temporary;
    bool is_stream;
    /* The destination is a stream whose descriptor was already open, and stays open. */
    bool is_inherited;
    /* A function has failed because a symbolic link or the pipe belongs to another user. */
    bool is_untrusted;
};

/* Creates a directory for backups unless it exists, and makes its name durable. */
int zn_destination_make_directory(const char *path);

/* Call one of these two functions first. Neither changes any file. Call zn_destination_close()
 * afterwards, even after a failure. */
int zn_destination_find(struct zn_destination *to, const char *path);
void zn_destination_inherit(struct zn_destination *to, int fd);

/* Creates the temporary file, or opens the stream. Waits for the reader of a pipe. */
int zn_destination_open(struct zn_destination *to);
/* Replaces zn_destination_find() and zn_destination_open() for a caller that chooses the name of
 * the temporary file. An existing file of that name is removed. Set to->name before publishing. */
int zn_destination_open_in(struct zn_destination *to, int directory_fd, const char *temporary);
/* Returns whether a write to this descriptor would end up in the backup. */
bool zn_destination_is_behind(const struct zn_destination *to, int fd);
/* Writes at `offset`. The offset is ignored for a stream. */
int zn_destination_write(struct zn_destination *to, const void *data, size_t bytes,
                         uint64_t offset);
/* Makes what was written durable. */
int zn_destination_sync(struct zn_destination *to);
/* Renames the temporary file to its final name, and makes the rename durable. */
int zn_destination_publish(struct zn_destination *to);
/* Removes the temporary file, if there is one. May be called from a signal handler. */
void zn_destination_discard(struct zn_destination *to);
/* Closes the destination, and removes the temporary file if there is one. */
void zn_destination_close(struct zn_destination *to);

#endif
