/* SPDX-License-Identifier: MIT */
/*
 * Where a backup goes. A regular file is replaced as a whole or not at all, through a private
 * temporary file beside it. Standard output, a pipe or a device is written as a stream.
 *
 * One at a time, in the main thread. The temporary file is removed when the process exits.
 * Functions return 0, or -1 with errno.
 */
#ifndef ZN_CLI_DESTINATION_H
#define ZN_CLI_DESTINATION_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

struct zn_destination {
    int directory_fd; /* with O_PATH; this and `name` are where the links of the path lead */
    char name[NAME_MAX + 1];
    const char *temporary; /* its name in that directory; NULL: a stream */
    int fd;
    bool is_stdout, is_stderr; /* so nothing else may be written there */
    bool is_untrusted;         /* why opening failed: a link or the pipe is another user's */
};

/* "-" is standard output. Waits for the reader of a pipe. */
int zn_destination_open(struct zn_destination *to, const char *path);
int zn_destination_write(struct zn_destination *to, const void *data, size_t bytes);
/* Empties the temporary file. */
int zn_destination_rewind(struct zn_destination *to);
/* Makes what was written durable. */
int zn_destination_sync(struct zn_destination *to);
/* Removes the temporary file, if there is one. May be called from a signal handler. */
void zn_destination_discard(void);
/* Gives the temporary file its name, durably. */
int zn_destination_publish(struct zn_destination *to);

#endif
