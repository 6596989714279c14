/* SPDX-License-Identifier: MIT */
#include "disk/files/fault.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static void begin(struct zn_fault *fault, int code, const char *file)
{
    *fault = (struct zn_fault){.code = code};
    snprintf(fault->file, sizeof fault->file, "%s", file);
}

int zn_fault_io(struct zn_fault *fault, const char *file, int error)
{
    assert(error != 0);
    begin(fault, error == ENOMEM ? ZMQNET_ENOMEM : ZMQNET_ESYSTEM, file);
    fault->error = error;
    snprintf(fault->what, sizeof fault->what, "%s", strerror(error));
    return fault->code;
}

int zn_fault_read(struct zn_fault *fault, const char *file, int error)
{
    zn_fault_io(fault, file, error);
    /* Beside EIO: a medium error and a failed integrity check, as direct I/O passes them on from
     * the block layer; and the names that ext4 and XFS have for bad metadata. */
    fault->is_unreadable =
        error == EIO || error == ENODATA || error == EILSEQ || error == EBADMSG || error == EUCLEAN;
    return fault->code;
}

int zn_fault_corrupt(struct zn_fault *fault, const char *file, const char *format, ...)
{
    va_list args;
    begin(fault, ZMQNET_EPROTO, file);
    va_start(args, format);
    vsnprintf(fault->what, sizeof fault->what, format, args);
    va_end(args);
    return fault->code;
}

int zn_fault_invalid(struct zn_fault *fault, const char *file, const char *part)
{
    zn_fault_corrupt(fault, file, "it contains impossible values in its %s", part);
    fault->is_invalid = true;
    return fault->code;
}

int zn_fault_refused(struct zn_fault *fault, const char *file, const char *format, ...)
{
    va_list args;
    begin(fault, ZMQNET_ECONFIG, file);
    va_start(args, format);
    vsnprintf(fault->what, sizeof fault->what, format, args);
    va_end(args);
    return fault->code;
}

const char *zn_fault_remedy(int error)
{
    switch (error) {
    case ENOSPC:
    case EDQUOT: return "free some disk space";
    case EACCES:
    case EPERM: return "give this user read and write access to it";
    case EROFS: return "check why the file system is read-only, and mount it read-write";
    case ENOENT: return "check the path, and that its disk is mounted";
    case ENOTDIR: return "specify the path of a directory";
    case ENOMEM: return "free some memory";
    case EAGAIN: return "free some memory, or raise the limit on processes (ulimit -u)";
    case EMFILE:
    case ENFILE: return "raise the limit on open files (ulimit -n)";
    default: return "check the disk";
    }
}
