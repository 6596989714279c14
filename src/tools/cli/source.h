/* SPDX-License-Identifier: MIT */
/* What `export` and `sql` share: the records of --backup, or of the running service. */
#ifndef ZN_TOOLS_CLI_SOURCE_H
#define ZN_TOOLS_CLI_SOURCE_H

#include "tools/cli/options.h"
#include "tools/export/backup.h"
#include "tools/export/export.h"

struct zn_export_source {
    struct zn_backup_records backup;
    struct zn_export export;
    char path[PATH_MAX]; /* of the temporary backup */
};

/* Opens and verifies the records, and prepares `export`. Exits if that fails. When it returns, the
 * temporary backup no longer has a name. The source must be zeroed, and must not move. */
void zn_source_open(const struct zn_options *o, struct zn_export_source *source, bool needs_sqlite);
/* Reports the failure and the warnings of the export, and closes the source. With --json, a
 * successful export ends with an object that also has these members, which are JSON. Returns the
 * exit code. */
int zn_source_close(const struct zn_options *o, struct zn_export_source *source,
                    const char *members);

#endif
