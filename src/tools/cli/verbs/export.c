/* SPDX-License-Identifier: MIT */
/* `zmqnet export FILE`: writes a service's data as a SQLite database, or as JSON Lines. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "log/backup/destination.h"
#include "log/backup/overwrite.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/source.h"
#include "tools/cli/verbs/verbs.h"

/* Static, for the handlers of signals and of exit(). */
static struct {
    const char *path;
    struct zn_destination to;
    uint64_t written_bytes;
    bool is_stdout;
    struct zn_export_source source;
} job;

static void discard(void) { zn_destination_discard(&job.to); }

static void exit_by_signal(int signal)
{
    discard();
    _exit(zn_output_signal_exit(signal));
}

static void fail_to_write(void)
{
    struct zn_export *x = &job.source.export;
    if (job.to.is_untrusted)
        zn_export_fail(x, ZN_PROBLEM_FAILED, "choose another file",
                       "%s was not written, because a link or pipe in this path belongs to another "
                       "user",
                       job.path);
    zn_export_fail(x, ZN_PROBLEM_FAILED, "", "%s cannot be written: %s", job.path, strerror(errno));
}

static bool write_lines(struct zn_text *text)
{
    bool is_written = zn_destination_write(&job.to, text->bytes, text->n, job.written_bytes) == 0;
    if (!is_written && job.is_stdout && errno == EPIPE)
        zn_output_failed(EPIPE);
    else if (!is_written)
        fail_to_write();
    job.written_bytes += text->n;
    zn_text_free(text);
    return is_written;
}

/* ---- the file that is to be replaced ---- */

/* A path by which SQLite reaches a file in the directory of the destination. */
struct sibling {
    char path[sizeof "/proc/self/fd/2147483647/" + NAME_MAX];
};

static struct sibling sibling_named(const char *name)
{
    struct sibling sibling;
    snprintf(sibling.path, sizeof sibling.path, "/proc/self/fd/%d/%s", job.to.directory_fd, name);
    return sibling;
}

[[noreturn]] static void refuse_to_replace(const struct zn_options *o, const char *why)
{
    zn_command_fail(o, ZN_PROBLEM_USAGE,
                    "name another file, or remove this file first. On the command line, --force "
                    "overwrites it",
                    "%s was not replaced, because %s", job.path, why);
}

static void check_kind(const struct zn_options *o, bool is_jsonl)
{
    struct zmqnet_diag why;
    struct stat file;
    enum zn_output_kind kind = is_jsonl ? ZN_OUTPUT_JSONL : ZN_OUTPUT_SQLITE;
    if (zn_overwrite_check(job.to.directory_fd, job.to.name, kind, &why) != 0)
        refuse_to_replace(o, why.text);
    bool is_database =
        !is_jsonl && zn_fs_lstat(job.to.directory_fd, job.to.name, &file) == 0 && file.st_size > 0;
    if (is_database && !zn_export_is_own_database(sibling_named(job.to.name).path))
        refuse_to_replace(o, "this database is not an export, or has other tables too");
}

/* SQLite would apply the journal of the previous database to the new one, and corrupt it. */
static void check_journal(const struct zn_options *o, const char *suffix)
{
    char name[NAME_MAX + sizeof "-journal"];
    struct stat journal;
    snprintf(name, sizeof name, "%s%s", job.to.name, suffix);
    if (zn_fs_lstat(job.to.directory_fd, name, &journal) == 0)
        zn_command_fail(o, ZN_PROBLEM_FAILED,
                        "close the program that uses the database, or export to another file",
                        "%s was not replaced, because its journal %s exists", job.path, name);
}

static void check_source(const struct zn_options *o)
{
    struct stat source, file;
    int rc = job.to.is_inherited ? zn_fs_fstat(job.to.fd, &file)
                                 : zn_fs_lstat(job.to.directory_fd, job.to.name, &file);
    if (rc == 0 && o->backup && stat(o->backup, &source) == 0 && source.st_dev == file.st_dev &&
        source.st_ino == file.st_ino)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "export to another file",
                        "%s was not replaced, because it is the backup that is to be exported",
                        o->backup);
}

/* Exits if the export must not replace the file. */
static void check_existing(const struct zn_options *o, bool is_jsonl)
{
    check_source(o);
    if (!o->force && !job.to.is_inherited)
        check_kind(o, is_jsonl);
    if (!is_jsonl) {
        check_journal(o, "-wal");
        check_journal(o, "-journal");
    }
}

/* Changes no file. */
static void find_destination(const struct zn_options *o, bool is_jsonl)
{
    if (strcmp(job.path, "-") == 0) {
        zn_destination_inherit(&job.to, STDOUT_FILENO);
    } else if (zn_destination_find(&job.to, job.path) != 0) {
        fail_to_write();
        zn_command_exit(zn_command_report(o, &job.source.export.problem));
    }
    if (job.to.is_stream && !is_jsonl)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "name a regular file, or add --jsonl",
                        "%s is not a regular file, which a SQLite database needs", job.path);
    check_existing(o, is_jsonl);
}

/* ---- the new file ---- */

static bool open_destination(void)
{
    static const int signals[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++)
        if (signal(signals[i], exit_by_signal) == SIG_IGN)
            signal(signals[i], SIG_IGN); /* nohup(1) */
    atexit(discard);
    if (zn_destination_open(&job.to) != 0)
        return false;
    job.is_stdout = zn_destination_is_behind(&job.to, STDOUT_FILENO);
    /* Unlike a backup, an export is private even on a volume that a group shares. A file system
     * without modes refuses this call. */
    if (!job.to.is_stream)
        (void)fchmod(job.to.fd, S_IRUSR | S_IWUSR);
    return true;
}

static void write_destination(const struct zn_options *o, struct zn_export *x, bool is_jsonl)
{
    if (is_jsonl)
        zn_export_jsonl(x, write_lines);
    else
        zn_export_sqlite(x, sibling_named(job.to.temporary).path, job.path);
    if (x->has_failed || job.to.is_stream)
        return;
    check_existing(o, is_jsonl); /* another program may have created or opened it meanwhile */
    if (zn_destination_sync(&job.to) != 0 || zn_destination_publish(&job.to) != 0)
        fail_to_write();
}

static bool has_suffix(const char *suffix)
{
    const char *dot = strrchr(job.path, '.');
    return dot && strcmp(dot, suffix) == 0;
}

/* Returns whether to write JSON Lines. Refuses a name that promises another format. */
static bool choose_format(const struct zn_options *o)
{
    bool is_jsonl = o->jsonl || strcmp(job.path, "-") == 0 || has_suffix(".jsonl");
    bool has_database_name = has_suffix(".db") || has_suffix(".sqlite") || has_suffix(".sqlite3");
    if (has_suffix(".csv") || (is_jsonl ? has_database_name : has_suffix(".json")))
        zn_command_fail(o, ZN_PROBLEM_USAGE,
                        "name the file *.jsonl for JSON Lines. For a SQLite database, run: zmqnet "
                        "export FILE.db",
                        "%s would contain %s, which does not match its name", job.path,
                        is_jsonl ? "JSON Lines" : "a SQLite database");
    return is_jsonl;
}

int zn_cmd_export(const struct zn_options *given)
{
    struct zn_options o = *given;
    struct zn_export *x = &job.source.export;
    job.path = o.args[0];
    bool is_jsonl = choose_format(&o);
    find_destination(&o, is_jsonl);
    if (job.to.is_inherited && job.to.fd == STDOUT_FILENO)
        o.json = false; /* nothing but the export may go there */
    zn_source_open(&o, &job.source, !is_jsonl);
    if (open_destination())
        write_destination(&o, x, is_jsonl);
    else
        fail_to_write();
    zn_destination_close(&job.to);

    const struct zn_export_counts *of = &x->counts;
    struct zn_text members = {0};
    struct zn_text summary = {0};
    zn_json_add(&members, "'rows':%ju,'fields':%ju,'work':%ju,'idempotency_keys':%ju", of->rows_n,
                of->fields_n, of->work_n, of->outcomes_n);
    if (!x->has_failed && !o.json && !o.quiet && !zn_output_gone())
        zn_text_printf(
            &summary,
            "exported %s as %s (rows: %ju, fields: %ju, timers and tasks: %ju, idempotency "
            "keys: %ju)\n",
            x->name, is_jsonl ? "JSON Lines" : "SQLite", of->rows_n, of->fields_n, of->work_n,
            of->outcomes_n);
    int code = zn_source_close(&o, &job.source, zn_text_string(&members));
    zn_output_stderr(&summary);
    zn_text_free(&members);
    return code;
}
