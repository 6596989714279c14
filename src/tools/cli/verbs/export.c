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

static bool is_backup(const struct zn_destination *to)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    zn_snapshot_open_named(&reader, to->directory_fd, to->name, &fault); /* it may be truncated */
    bool has_header = reader.header.of.bytes != 0;
    zn_snapshot_close(&reader);
    return has_header;
}

/* Whether the file is missing or empty, or begins as an export does. Any other file might be a
 * damaged or unreadable backup, or a part of a data directory. */
static bool may_replace(const struct zn_destination *to)
{
    static const char sqlite[] = "SQLite format 3";
    char head[sizeof sqlite] = "";
    int fd = zn_fs_open(to->directory_fd, to->name, O_RDONLY | O_NONBLOCK);
    if (fd < 0)
        return errno == ENOENT;
    ssize_t n = zn_fs_pread(fd, head, sizeof head, 0);
    zn_fs_close(&fd);
    return n == 0 || memcmp(head, "{\"", 2) == 0 || memcmp(head, sqlite, sizeof sqlite) == 0;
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
    if (!job.to.is_stream && is_backup(&job.to))
        zn_command_fail(o, ZN_PROBLEM_USAGE,
                        "name another file. To export a backup, pass it with --backup",
                        "the export would replace the backup %s", job.path);
    if (!job.to.is_stream && !may_replace(&job.to))
        zn_command_fail(o, ZN_PROBLEM_USAGE, "name another file, or remove this file first",
                        "%s was not replaced, because it is unreadable or is not an export",
                        job.path);
    if (!is_jsonl) {
        check_journal(o, "-wal");
        check_journal(o, "-journal");
    }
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

static void write_destination(struct zn_export *x, bool is_jsonl)
{
    char path[sizeof "/proc/self/fd/2147483647/" + sizeof job.to.temporary];
    snprintf(path, sizeof path, "/proc/self/fd/%d/%s", job.to.directory_fd, job.to.temporary);
    if (is_jsonl)
        zn_export_jsonl(x, write_lines);
    else
        zn_export_sqlite(x, path, job.path);
    if (x->has_failed || job.to.is_stream)
        return;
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
        write_destination(x, is_jsonl);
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
