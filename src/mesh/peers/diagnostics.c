/* SPDX-License-Identifier: MIT */
/*
 * The errors and warnings of one input. Owned by its parser; no locks. Entries that do not fit into
 * the caller's array are only counted.
 */
#include "mesh/peers/diagnostics.h"

#include "base/parse.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define PATH_BYTES_MAX 200

/* "peers.json:12:7: " or "peers.json: warning: ", as compilers do. A long path keeps its end. */
static size_t put_location(const char *path, struct zmqnet_diag *out)
{
    size_t bytes = strlen(path);
    size_t skipped = bytes > PATH_BYTES_MAX ? bytes - PATH_BYTES_MAX : 0;
    char location[32] = "";
    if (out->line > 0)
        snprintf(location, sizeof location, ":%d:%d", out->line, out->column);
    const char *ellipsis = skipped > 0 ? "..." : "";
    const char *severity = out->code == 0 ? ": warning: " : ": ";
    return (size_t)snprintf(out->text, sizeof out->text, "%s%s%s%s", ellipsis, path + skipped,
                            location, severity);
}

void zn_diagnostics_add(struct zn_diagnostics *d, int code, int line, int column,
                        const char *format, ...)
{
    if (code != 0)
        d->errors_n++;
    size_t at = d->n++;
    if (at >= d->max && d->max > 0 && code != 0 && d->errors_n == 1)
        at = d->max - 1;
    if (at >= d->max)
        return;
    struct zmqnet_diag *out = &d->out[at];
    *out = (struct zmqnet_diag){.code = code, .line = line, .column = column};
    size_t used = d->path ? put_location(d->path, out) : 0;
    va_list args;
    va_start(args, format);
    vsnprintf(out->text + used, sizeof out->text - used, format, args);
    va_end(args);
    zn_make_printable(out->text);
}
