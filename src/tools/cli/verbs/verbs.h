/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_VERBS_VERBS_H
#define ZN_TOOLS_CLI_VERBS_VERBS_H

#include "tools/cli/options.h"
#include "tools/text/text.h"

/* The functions of the verbs. Each function reports its own problems and returns the exit code. */
#define ZN_COMMAND(name, args, min, max, help) int zn_cmd_##name(const struct zn_options *o);
ZN_VERBS(ZN_COMMAND)
#undef ZN_COMMAND

/* Appends the summary that `zmqnet help` prints. */
void zn_help_summary(struct zn_text *out);

struct zn_backup;

/* Takes a backup as `zmqnet backup` does, into a private file in the directory, and writes the
 * file's path to `path`. Exits if that fails. The file is removed when the command exits, also by a
 * signal, unless zn_temporary_backup_remove() has already removed it. Returns the finished
 * backup, which says whether it is confirmed. */
const struct zn_backup *zn_temporary_backup_take(const struct zn_options *o, const char *directory,
                                                 char path[PATH_MAX]);
void zn_temporary_backup_remove(void);

#endif
