/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_ERRORS_H
#define ZN_BASE_ERRORS_H

#include "zmqnet.h"

/* Fills *diag with a code and a text. Returns the code. */
int zn_error_set(struct zmqnet_diag *diag, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Like zn_error_set(), for a text that consists of `path` and then the formatted message. If
 * both do not fit, the start of the path is omitted, because the message ends with the advice. */
int zn_error_set_for_path(struct zmqnet_diag *diag, int code, const char *path, const char *format,
                          ...) __attribute__((format(printf, 4, 5)));

/* Whether this is the outcome of a transaction that the library has rolled back. Like a refusal,
 * such an outcome is in the log, is final, and has a reply. */
static inline bool zn_error_is_abort(int status)
{
    return status == ZMQNET_ENOSPACE || status == ZMQNET_EABORTED;
}

#endif
