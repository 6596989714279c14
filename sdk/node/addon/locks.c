/* SPDX-License-Identifier: MIT */
/*
 * Locks on single bytes of a file, which Node.js lacks: service/election.js says what they mean.
 * They belong to the open file description (fcntl(2)), so two in one process exclude each other,
 * and the kernel releases them however the process ends. Nothing here waits.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "addon.h"

static struct flock one_byte(napi_env env, napi_value byte, short type)
{
    return (struct flock){
        .l_type = type,
        .l_whence = SEEK_SET,
        .l_start = (off_t)js_to_count(env, byte),
        .l_len = 1,
    };
}

/* `kind` is "exclusive", "shared" or "none". Returns false if another lock is in the way. */
napi_value addon_set_lock(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const char *kind = JS_TO_TEXT(env, arguments.at[2]);
    struct flock lock = one_byte(env, arguments.at[1], F_UNLCK);
    if (kind && strcmp(kind, "exclusive") == 0)
        lock.l_type = F_WRLCK;
    else if (kind && strcmp(kind, "shared") == 0)
        lock.l_type = F_RDLCK;

    if (fcntl(js_to_int(env, arguments.at[0]), F_OFD_SETLK, &lock) == 0)
        return js_bool(env, true);
    if (errno == EAGAIN || errno == EACCES)
        return js_bool(env, false);
    return js_checkf(env, ZMQNET_ESYSTEM,
                     "cannot use the lock file in the service's data directory: %s",
                     strerror(errno));
}

/* Whether another open file description has any lock there. */
napi_value addon_is_locked(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct flock lock = one_byte(env, arguments.at[1], F_WRLCK);
    if (fcntl(js_to_int(env, arguments.at[0]), F_OFD_GETLK, &lock) != 0)
        return js_checkf(env, ZMQNET_ESYSTEM,
                         "cannot use the lock file in the service's data directory: %s",
                         strerror(errno));
    return js_bool(env, lock.l_type != F_UNLCK);
}
