/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_PEERS_DIAGNOSTICS_H
#define ZN_MESH_PEERS_DIAGNOSTICS_H

#include <stddef.h>

#include "zmqnet.h"

/* Collects the errors and warnings of an input in the caller's array. */
struct zn_diagnostics {
    struct zmqnet_diag *out; /* may be NULL if max is 0 */
    size_t max;
    size_t n;         /* the total number of errors and warnings found */
    size_t errors_n;  /* the number of errors, not counting warnings */
    const char *path; /* the file's path, which each text mentions; NULL: the input is not a file */
};

/* Adds an error, or a warning if `code` is 0. `line` and `column` count from 1, and are 0 if
 * unknown. Control characters and invalid UTF-8 are replaced by '?'. If the array is full, the
 * first error replaces a warning. */
void zn_diagnostics_add(struct zn_diagnostics *d, int code, int line, int column,
                        const char *format, ...) __attribute__((format(printf, 5, 6)));

#endif
