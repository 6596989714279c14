/* SPDX-License-Identifier: MIT */
/* Replaces the parts of src/tools/export that need SQLite, when the command is built without it. */
#include "tools/export/export.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

void zn_export_require_sqlite(struct zn_export *x)
{
    zn_export_fail(
        x, ZN_PROBLEM_USAGE,
        "install SQLite 3.31 or later with its headers, run `make clean`, and build again",
        "this zmqnet was built without SQLite, so it can export only JSON Lines");
}

/* The export fails anyway, and says why. */
bool zn_export_is_own_database(const char *path) { return true; }

void zn_export_sqlite(struct zn_export *x, const char *path, const char *shown)
{
    zn_export_require_sqlite(x);
}

uint64_t zn_export_query(struct zn_export *x, const struct zn_query *query)
{
    zn_export_require_sqlite(x);
    return 0;
}
