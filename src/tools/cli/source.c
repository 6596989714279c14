/* SPDX-License-Identifier: MIT */
#include "tools/cli/source.h"

#include <stdlib.h>

#include "log/backup/client.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

static void show_progress(const char *activity, uint64_t records_n, unsigned percent)
{
    zn_output_warn("%s %ju records (%u%%)", activity, (uintmax_t)records_n, percent);
}

[[noreturn]] static void refuse_backup(const struct zn_options *o, const struct zn_fault *fault)
{
    const char *name = o->backup ? o->backup : "the backup of the running service";
    if (fault->code == ZMQNET_EPROTO)
        zn_command_fail(o, ZN_PROBLEM_FAILED, "use another backup", "%s cannot be read: %s", name,
                        fault->what);
    bool is_usage = fault->code == ZMQNET_ECONFIG || fault->error == ENOENT;
    zn_command_fail(o, is_usage ? ZN_PROBLEM_USAGE : ZN_PROBLEM_FAILED, "", "%s cannot be read: %s",
                    name, fault->what);
}

/* A service is named after its program, even if it was restored from a log with another name. */
static void check_log_name(const struct zn_options *o, const struct zn_snapshot_reader *file)
{
    if (o->log_name && strcmp(o->log_name, file->label.log) != 0 &&
        strcmp(o->log_name, file->needed.name) != 0)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "", "%s is a backup of %s, and not of %s", o->backup,
                        zn_program_text(*file->label.log ? file->label.log : file->needed.name),
                        o->log_name);
}

static void warn_of_doubts(struct zn_export *x, const struct zn_backup *backup)
{
    if (backup->is_disputed || backup->is_diverged)
        zn_export_warn(x, "this is the data of %s, which differs from that of other members",
                       backup->via);
    if (!backup->is_confirmed)
        zn_export_warn(x,
                       "no leader has confirmed the data of %s. It may be stale, and its last "
                       "writes may never have been acknowledged",
                       backup->via);
}

void zn_source_open(const struct zn_options *o, struct zn_export_source *source, bool needs_sqlite)
{
    struct zn_export *x = &source->export;
    const struct zn_snapshot_reader *file = &source->backup.file;
    const char *directory = getenv("TMPDIR");
    x->directory = directory && *directory ? directory : "/tmp";
    x->on_progress = o->quiet ? NULL : show_progress;
    x->records = &source->backup.scan;
    if (needs_sqlite)
        zn_export_require_sqlite(x);
    if (x->has_failed)
        zn_command_exit(zn_command_report(o, &x->problem));

    struct zn_fault fault;
    if (!o->backup)
        warn_of_doubts(x, zn_temporary_backup_take(o, x->directory, source->path));
    int rc = zn_backup_records_open(&source->backup, o->backup ? o->backup : source->path, &fault);
    if (!o->backup)
        zn_temporary_backup_remove();
    if (rc != 0)
        refuse_backup(o, &fault);
    if (o->backup)
        check_log_name(o, file);
    x->name = *file->label.log ? file->label.log : zn_program_text(file->needed.name);
}

static void report_success(const struct zn_options *o, const struct zn_export_source *source,
                           const char *members)
{
    const struct zn_snapshot_reader *file = &source->backup.file;
    struct zn_text out = {0};
    zn_json_add(&out, "{'v':1,'ok':true,'log':%s,'index':%ju,", file->label.log,
                (uintmax_t)file->header.of.index);
    zn_text_add(&out, members);
    zn_json_add(&out, "'warnings':[");
    char *rest = source->export.warnings.bytes;
    for (char *line; rest && *(line = strsep(&rest, "\n")) != '\0';) {
        zn_json_add(&out, "%s", line);
        if (!o->json && !o->quiet)
            zn_output_warn("warning: %s", line);
    }
    zn_json_add(&out, "]}\n");
    if (o->json)
        zn_output_text(&out);
    zn_text_free(&out);
}

int zn_source_close(const struct zn_options *o, struct zn_export_source *source,
                    const char *members)
{
    struct zn_export *x = &source->export;
    int code = x->has_failed ? zn_command_report(o, &x->problem) : 0;
    if (code == 0)
        report_success(o, source, members);
    zn_export_free(x);
    zn_backup_records_close(&source->backup);
    return code;
}
