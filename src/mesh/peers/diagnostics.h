/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_PEERS_DIAGNOSTICS_H
#define ZN_MESH_PEERS_DIAGNOSTICS_H

#include <stddef.h>

#include "zmqnet.h"

/* Collects the errors and warnings of an input in the caller's array. */
struct zn_diagnostics {
    struct zmqnet_diag *out; /* may be NULL if max is 0 */
    size_t max;
    size_t n;         /* found in all */
    size_t errors_n;  /* without warnings */
    const char *path; /* of the file, which each text names; NULL: the input is no file */
};

/* code 0: a warning. line, column: from 1; 0: unknown. '?' replaces control characters and invalid
 * UTF-8. If the array is full, the first error replaces a warning. */
void zn_diagnostics_add(struct zn_diagnostics *d, int code, int line, int column,
                        const char *format, ...) __attribute__((format(printf, 5, 6)));

#endif
