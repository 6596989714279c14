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

/* Whether the other side has refused us for a reason that only a change of keys or of a peers file
 * removes. */
static inline bool zn_cause_is_security(enum zmqnet_cause cause)
{
    return cause == ZMQNET_CAUSE_MESH || cause == ZMQNET_CAUSE_SECURITY ||
           cause == ZMQNET_CAUSE_ITS_KEY || cause == ZMQNET_CAUSE_OUR_KEY ||
           cause == ZMQNET_CAUSE_NO_RIGHT || cause == ZMQNET_CAUSE_STRANGER;
}

#endif
