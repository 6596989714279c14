/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet backup FILE`: an online backup of the replicated state; with --all, of each log and shard
 * in turn, into a directory. One that fails keeps its last file, and does not hold up the others.
 * log/backup/client.h takes it; here are the messages, the signals and the timeout.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/names.h"
#include "base/units.h"
#include "disk/files/names.h"
#include "log/actor/limits.h"
#include "log/backup/client.h"
#include "log/protocols/survivors.h"
#include "mesh/peers/placement.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/text/receipt.h"
#include "zmqnet_raft.h"

#define PROGRESS_US (5 * ZN_SECOND)
#define STATUS_MS 2000
#define SUMMARY_NAMES_N 3 /* for each reason; the lines before the summary name all */
#define UNRELATED_HINT                                                                             \
    "check that the replicas have the data that you expect. Then back up to another path, or "     \
    "add --force to overwrite"

/* Static, for the handlers of signals and of exit(). */
static struct backup {
    struct zn_options o;
    const zmqnet_peers *peers;
    const char *path;
    struct zn_backup job;
    struct zn_backup_series series;
    struct zn_backup_prepared prepared; /* for the next backup */
    struct zn_set told_silent; /* the replicas of which a warning has said that they are silent */
    struct zn_destination to;
    bool is_stdout, is_stderr; /* the backup goes there, so nothing else may */
    bool is_temporary;         /* for `export` or `sql`: the file is never published */
    uint64_t asked_us;         /* for the first chunk */
    uint64_t progress_us;      /* when the progress was last shown */
} backup;

[[noreturn]] static void file_failed(const struct backup *b)
{
    if (b->to.is_untrusted)
        zn_command_fail(
            &b->o, ZN_PROBLEM_FAILED, "choose another file, or pass - and redirect standard output",
            "%s: no backup was made, because a link or pipe in this path belongs to another user",
            b->path);
    zn_command_fail(&b->o, ZN_PROBLEM_FAILED, "", "%s: %s", b->path, strerror(errno));
}

/* ---- messages ---- */

/* With --all, a message starts with the file, whose name says which log or shard is meant. */
static int report_with_file(const struct backup *b, struct zn_problem *problem)
{
    if (!b->o.all)
        return zn_command_report(&b->o, problem);
    return zn_command_problem(&b->o, problem->kind, problem->hint, "%s: %s", b->path,
                              problem->message);
}

static int report_answer(const struct backup *b, const struct zn_log_answer *answer)
{
    struct zn_problem problem;
    const char *via = b->o.name != NULL ? b->o.name : answer->receipt->via;
    int result = answer->response.status;
    bool has_source = b->o.name != NULL || b->job.via[0] != '\0';
    bool lacks_leader = result == ZMQNET_ENOLEADER || (result == ZMQNET_EUNKNOWN && !has_source);
    if (lacks_leader && b->is_temporary)
        zn_problem_set(&problem, ZN_PROBLEM_NO_QUORUM,
                       "read a backup file instead. The command can also read unconfirmed data, "
                       "with --survivors or -n NAME",
                       "%s: the current data cannot be read, because the log has no leader", via);
    else if (lacks_leader)
        zn_problem_set(&problem, ZN_PROBLEM_NO_QUORUM,
                       "use --survivors to back up the most up-to-date replica that answers, or -n "
                       "NAME to back up a specific replica",
                       "%s: no backup was made, because the log has no leader", via);
    else if (result == ZMQNET_EDIVERGED)
        zn_problem_set(&problem, ZN_PROBLEM_FAILED,
                       "start the other members. To back up this replica anyway, select it with -n",
                       "%s: no backup was made, because its state differs from that of most "
                       "members or from its own earlier results",
                       via);
    else if (result == ZMQNET_ECLUSTER)
        zn_problem_set(
            &problem, ZN_PROBLEM_FAILED,
            "use another machine. To back up this machine anyway, select it with -n",
            "%s: no backup was made, because it is not set up, or is joining, recovering or fenced",
            via);
    else if (result == ZMQNET_ECONFLICT)
        zn_problem_set(&problem, ZN_PROBLEM_FAILED,
                       "to back up one of the logs, select one of its replicas with -n",
                       "%s: no backup was made, because the replicas have unrelated logs", via);
    else if (result == ZMQNET_EAPPLY)
        zn_problem_set(&problem, ZN_PROBLEM_FAILED,
                       "start the other members. To back up this replica anyway, select it with -n",
                       "%s: no backup was made, because it cannot apply an entry", via);
    else if (result == ZMQNET_EUNKNOWN)
        zn_problem_set(&problem, ZN_PROBLEM_UNKNOWN, "run the command again",
                       "%s: no backup was made, because the replica did not answer in time", via);
    else
        zn_command_log_problem(answer, via, b->peers, &problem);
    return report_with_file(b, &problem);
}

/* Returns the exit code. */
static int report_failure(const struct backup *b)
{
    const struct zn_options *o = &b->o;
    const struct zn_backup *job = &b->job;
    const char *why = job->diag.text;
    const char *hint = "run the command again";
    struct zn_problem problem;
    switch (job->failure) {
    case ZN_BACKUP_LOCAL:
        zn_problem_set(&problem, zn_problem_kind_of(job->diag.code), "", "%s", why);
        return report_with_file(b, &problem);
    case ZN_BACKUP_REQUEST:
        return report_answer(b, &(struct zn_log_answer){job->receipt, job->response});
    case ZN_BACKUP_NO_SURVIVOR:
        zn_problem_set(&problem, ZN_PROBLEM_NO_QUORUM,
                       "start the surviving replicas with their data directories",
                       "no backup was made, because %s", why);
        return report_with_file(b, &problem);
    case ZN_BACKUP_SURVIVORS_TIE:
        zn_problem_set(&problem, ZN_PROBLEM_FAILED,
                       "stop the replicas that store the wrong log, or select a replica with -n "
                       "instead of --survivors",
                       "no backup was made, because %s", why);
        return report_with_file(b, &problem);
    case ZN_BACKUP_WRITE:
        return zn_command_problem(o, ZN_PROBLEM_FAILED, "", "%s: %s", b->path, why);
    case ZN_BACKUP_OTHER_BYTES:
        return zn_command_problem(o, ZN_PROBLEM_FAILED,
                                  "redirect with >, or pass the file's name as the argument",
                                  "%s: %s", b->path, why);
    case ZN_BACKUP_READ_BACK:
        return zn_command_problem(o, ZN_PROBLEM_FAILED, zn_fault_remedy(job->error),
                                  "%s: no backup was made, because %s", b->path, why);
    case ZN_BACKUP_BEHIND:
        return zn_command_problem(o, ZN_PROBLEM_FAILED,
                                  "restore from the existing file, or back up to another file. To "
                                  "overwrite the file, add --force",
                                  "%s was not replaced, because it is further ahead than %s: %s",
                                  b->path, job->via, why);
    case ZN_BACKUP_UNRELATED:
        return zn_command_problem(o, ZN_PROBLEM_FAILED, o->all ? "" : UNRELATED_HINT,
                                  "%s was not replaced, because %s", b->path, why);
    case ZN_BACKUP_UNCOMPARED:
    case ZN_BACKUP_OTHER_KIND:
        return zn_command_problem(o, ZN_PROBLEM_FAILED,
                                  "back up to another file, or add --force to overwrite this file",
                                  "%s was not replaced, because %s", b->path, why);
    case ZN_BACKUP_BAD_SNAPSHOT:
        hint = "run the command again, or ask another replica with -n";
        break;
    case ZN_BACKUP_DISPUTED: hint = ""; break;
    case ZN_BACKUP_STALLED:
    case ZN_BACKUP_BAD_CHUNK: break;
    }
    zn_problem_set(&problem, ZN_PROBLEM_FAILED, hint, "%s: no backup was made: %s", job->via, why);
    return report_with_file(b, &problem);
}

/* Not into a backup that goes to standard error. */
#define WARN(b, ...) ((b)->is_stderr ? (void)0 : zn_output_warn(__VA_ARGS__))

static void show_progress(void)
{
    struct backup *b = &backup;
    uint64_t now_us = zn_clock_us();
    if (b->o.quiet || b->o.json || now_us < b->progress_us + PROGRESS_US)
        return;
    b->progress_us = now_us;
    if (b->job.check.offset == 0)
        WARN(b, "%s has been taking a snapshot for %" PRIu64 " s", b->job.via,
             (uint64_t)((now_us - b->asked_us) / ZN_SECOND));
    else
        WARN(b, "%s has sent %.1f of %.1f MiB", b->job.via, (double)b->job.check.offset / (1 << 20),
             (double)b->job.check.header.of.bytes / (1 << 20));
}

static void show_failover(const char *to)
{
    struct backup *b = &backup;
    WARN(b, "%s takes over the backup from %s: %s", to, b->job.via, b->job.diag.text);
    b->asked_us = zn_clock_us();
}

/* ---- the timeout ---- */

/* A signal ends the command, since it may be waiting for a replica, a pipe or a file system. What
 * the handler writes is made beforehand. */
static struct zn_text timeout_object, timeout_line;

static void on_timeout(int signal)
{
    (void)signal;
    zn_destination_discard(&backup.to);
    (void)!write(STDOUT_FILENO, timeout_object.bytes, timeout_object.n);
    (void)!write(STDERR_FILENO, timeout_line.bytes, timeout_line.n);
    _exit(ZN_EXIT_UNKNOWN);
}

/* 0 ends it. */
static void set_timer(uint64_t after_us)
{
    const struct itimerval timer = {
        .it_value = {(time_t)(after_us / ZN_SECOND), (suseconds_t)(after_us % ZN_SECOND)}};
    setitimer(ITIMER_REAL, &timer, NULL);
}

static void begin_timeout(const struct zn_options *o)
{
    struct zn_problem problem;
    zn_problem_set(&problem, ZN_PROBLEM_UNKNOWN,
                   "increase --timeout, because the replica may be waiting for another backup. To "
                   "see whether a snapshot is stuck, run: zmqnet status",
                   "%s made within %s", o->all ? "not all backups were" : "no backup was",
                   ZN_DURATION(o->timeout_us));
    if (o->json && strcmp(o->args[0], "-") != 0)
        zn_problem_object(&problem, &timeout_object);
    zn_text_add(&timeout_line, "zmqnet: ");
    zn_problem_text(&problem, &timeout_line);
    zn_text_add(&timeout_line, "\n");
    signal(SIGALRM, on_timeout);
    set_timer(o->timeout_us);
}

/* ---- what the backup has ---- */

/* chosen NULL: there is none. With --all, only what needs attention is said, and with the file. */
static void explain_survivor(const struct backup *b, const struct zn_backup_survivors *all, int i,
                             const struct zn_log_position *chosen)
{
    const struct zn_log_position *position = &all->positions[i];
    char name[PATH_MAX + ZN_NAME_MAX + 3];
    snprintf(name, sizeof name, "%s%s%s", b->o.all ? b->path : "", b->o.all ? ": " : "",
             zmqnet_peers_get(b->peers, (size_t)i)->name);
    if (position->holds == ZN_LOG_HOLDS_NOTHING) {
        if (!b->o.all)
            WARN(b, "%s is skipped: it stores no entries, or has lost them", name);
    } else if (position->holds == ZN_LOG_HOLDS_DIVERGED_STATE) {
        WARN(b,
             "%s is skipped: its state differs from that of most members or from its own earlier "
             "results",
             name);
    } else if (!chosen || position->log_id != chosen->log_id) {
        WARN(b, "%s is skipped: it stores a different log, with the id %016" PRIx64, name,
             position->log_id);
    } else if (zn_survivors_is_ahead(position, chosen)) {
        WARN(b,
             "%s, the witness, knows of entry %" PRIu64 " in term %" PRIu64
             ", which no surviving replica stores. Acknowledged entries may be missing",
             name, position->index, position->term);
    } else if (position != chosen && position->holds != ZN_LOG_HOLDS_POSITION && !b->o.all) {
        WARN(
            b,
            "%s is skipped: it is not ahead of the chosen replica. Its log ends with entry %" PRIu64
            " in term %" PRIu64,
            name, position->index, position->term);
    }
}

static void explain_choice(struct backup *b)
{
    const struct zn_backup_survivors *all = &b->job.survivors;
    for (int i = 0; i < all->n; i++) {
        if (all->has_answered[i]) {
            explain_survivor(b, all, i, all->chosen < 0 ? NULL : &all->positions[all->chosen]);
        } else if (!zn_set_has(&b->told_silent, i)) {
            zn_set_add(&b->told_silent, i);
            WARN(b, "%s is skipped: it does not answer, or runs without a log",
                 zmqnet_peers_get(b->peers, (size_t)i)->name);
        }
    }
}

static void report_done(const struct backup *b, uint64_t elapsed_us)
{
    const struct zn_raft_snapshot *made = &b->job.check.header.of;
    struct zn_text out = {0};
    if (b->o.json && !b->is_temporary) {
        zn_json_add(&out, "{'v':1,'ok':true");
        if (b->o.all)
            zn_json_add(&out, "'log':%s,'file':%s", b->job.options.log, b->path);
        zn_json_add(&out, "'via':%s,'index':%ju,'bytes':%ju,'complete':%hhd,'elapsed_us':%ju}\n",
                    b->job.via, made->index, made->bytes, b->job.is_confirmed, elapsed_us);
    } else if (!b->is_stdout && !b->is_temporary) {
        if (b->o.all)
            zn_text_printf(&out, "%s  ", b->path);
        zn_text_printf(&out, "%s  entry %ju, %ju bytes in %s%s\n", b->job.via, made->index,
                       made->bytes, ZN_DURATION(elapsed_us),
                       b->o.all && !b->job.is_confirmed ? ", unconfirmed" : "");
    }
    zn_output_text(&out);
    if (b->is_temporary) /* the caller warns */
        return;
    if (b->job.is_disputed)
        WARN(b,
             "the state of %s differs from that of another member, and no majority decides which "
             "state is right. Use this backup only if you trust %s. To back up another replica, "
             "use -n NAME",
             b->job.via, b->job.via);
    if (b->job.is_diverged)
        WARN(b,
             "the state of %s differs from that of most members. This backup contains the diverged "
             "state, and may end with entries that were never acknowledged",
             b->job.via);
    else if (!b->job.is_confirmed && !b->o.all)
        WARN(b,
             "no leader has confirmed this backup. It contains the data of %s, except for "
             "quarantined files, and its last entries may never have been acknowledged. To find "
             "the cause, run: zmqnet status",
             b->job.via);
}

/* ---- the file ---- */

static void exit_by_signal(int signal)
{
    zn_destination_discard(&backup.to);
    _exit(zn_output_signal_exit(signal));
}

static void discard(void) { zn_destination_discard(&backup.to); }

static void open_destination(struct backup *b)
{
    if (strcmp(b->path, "-") == 0)
        zn_destination_inherit(&b->to, STDOUT_FILENO);
    else if (zn_destination_find(&b->to, b->path) != 0)
        file_failed(b);
    if (!b->to.is_stream) {
        signal(SIGINT, exit_by_signal);
        signal(SIGTERM, exit_by_signal);
        if (signal(SIGHUP, exit_by_signal) == SIG_IGN)
            signal(SIGHUP, SIG_IGN); /* nohup(1) */
    }
    if (zn_destination_open(&b->to) != 0)
        file_failed(b);
    if (isatty(b->to.fd))
        zn_command_fail(&b->o, ZN_PROBLEM_USAGE, "pass a file name, or redirect standard output",
                        "a backup cannot be written to a terminal");
    b->is_stdout = zn_destination_is_behind(&b->to, STDOUT_FILENO);
    b->is_stderr = zn_destination_is_behind(&b->to, STDERR_FILENO);
    if (b->is_stdout)
        b->o.json = false;
}

/* Returns the exit code. */
static int take(struct backup *b, const char *log, const char *path)
{
    uint64_t begun_us = zn_clock_us();
    b->path = path;
    open_destination(b); /* before the client has descriptors, which /dev/fd/N could name */
    b->job = (struct zn_backup){.options = {
                                    .node = zn_command_client(&b->o, b->peers, NULL, false),
                                    .log = log,
                                    .from = b->o.name,
                                    .needs_confirmation = b->o.has_inherited_name,
                                    .survivors = b->o.survivors,
                                    .force = b->o.force,
                                    .is_temporary = b->is_temporary,
                                    .series = &b->series,
                                    .prepared = b->prepared,
                                    .shares_logger = true,
                                    .on_progress = show_progress,
                                    .on_failover = show_failover,
                                }};
    int rc = zn_backup_check_kind(&b->job, &b->to);
    if (rc == 0)
        rc = zn_backup_choose(&b->job);
    explain_choice(b);
    b->asked_us = zn_clock_us();
    b->progress_us = b->asked_us;
    if (rc == 0)
        rc = zn_backup_fetch(&b->job, &b->to);
    if (rc == 0)
        rc = zn_backup_check_kind(&b->job, &b->to);
    if (!b->o.all)
        set_timer(0); /* the backup is whole, or has failed */
    if (rc == 0 && !b->to.is_stream && !b->is_temporary)
        rc = zn_backup_publish(&b->job, &b->to);
    if (rc != 0)
        rc = report_failure(b);
    zn_backup_close(&b->job);
    zmqnet_close(&b->job.options.node);
    if (rc != 0)
        return rc;
    report_done(b, zn_clock_us() - begun_us);
    return 0;
}

/* ---- all logs ---- */

struct logs {
    size_t n;
    struct {
        char name[ZN_NAME_MAX + 1];
        uint32_t shards;
    } at[2 * ZN_RAFT_LOGS_MAX];
};

static void add_log(const struct backup *b, struct logs *logs, const char *name, uint32_t shards)
{
    for (size_t i = 0; i < logs->n; i++)
        if (strcmp(logs->at[i].name, name) == 0)
            return;
    if (logs->n == sizeof logs->at / sizeof *logs->at || !zn_name_is_valid(name) ||
        (shards > 0 && (shards > ZN_SHARDS_MAX || strlen(name) > ZN_SHARDED_NAME_MAX)))
        zn_command_fail(
            &b->o, ZN_PROBLEM_FAILED, "back up each log separately with --log-name",
            "the replicas report too many logs, or a log with an invalid name or number of shards");
    stpcpy(logs->at[logs->n].name, name);
    logs->at[logs->n++].shards = shards;
}

static bool is_connected(zmqnet_node *node, const char *name)
{
    zmqnet_status *own = NULL;
    bool is_up = zmqnet_status_get(node, NULL, 0, &own, NULL) != 0; /* in doubt, it is asked */
    for (size_t i = 0; own != NULL && i < own->peers_n; i++)
        if (strcmp(own->peers[i].name, name) == 0)
            is_up = own->peers[i].state == ZMQNET_STATE_UP;
    zmqnet_status_free(&own);
    return is_up;
}

/* Those that a replica has opened; and those of the peers file, lest one is left out in silence. */
static void find_logs(const struct backup *b, struct logs *logs)
{
    zmqnet_node *node = zn_command_client(&b->o, b->peers, NULL, true);
    uint64_t dialled_us = zn_clock_us() + STATUS_MS * ZN_MS; /* the client dials all at once */
    for (size_t i = 0; i < zmqnet_peers_count(b->peers); i++) {
        const char *name = zmqnet_peers_get(b->peers, i)->name;
        zmqnet_status *status = NULL;
        bool is_dead = zn_clock_us() >= dialled_us && !is_connected(node, name);
        if (is_dead || zmqnet_status_get(node, name, STATUS_MS, &status, NULL) != 0)
            WARN(b, "%s does not answer", name);
        for (size_t k = 0; status != NULL && k < status->logs_n; k++)
            add_log(b, logs, status->logs[k].name, status->logs[k].shards.count);
        zmqnet_status_free(&status);
    }
    zn_command_close_client();
    if (logs->n == 0)
        zn_command_fail(&b->o, ZN_PROBLEM_NO_QUORUM, "to find the cause, run: zmqnet status",
                        "no backup was made, because no replica that answers keeps a log");
    const char *name;
    for (size_t i = 0; (name = zn_placement_log(b->peers, i)) != NULL; i++)
        add_log(b, logs, name, zmqnet_peers_shards(b->peers, name));
}

static int take_into(struct backup *b, const char *log, const char *directory)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/%s" ZN_BACKUP_SUFFIX, directory,
                 zn_datafile_subdirectory(log).name) >= (int)sizeof path)
        zn_command_fail(&b->o, ZN_PROBLEM_FAILED, "", "%s: %s", directory, strerror(ENAMETOOLONG));
    int code = take(b, log, path);
    zn_destination_close(&b->to);
    return code;
}

/* The logs and shards that got no new backup for one reason. */
struct omissions {
    uint32_t n;
    char names[ZN_NAME_LIST_MAX + 1]; /* of the first SUMMARY_NAMES_N */
};

struct outcomes {
    uint32_t all_n, written_n, unconfirmed_n;
    struct omissions lost;   /* no survivor has a usable copy */
    struct omissions kept;   /* the existing file is further ahead */
    struct omissions failed; /* for any other reason */
    bool has_unrelated;      /* a backup failed with ZN_BACKUP_UNRELATED */
};

static void count_outcome(struct outcomes *outcomes, const struct zn_backup *job, const char *name,
                          int code)
{
    outcomes->all_n++;
    if (code == 0) {
        outcomes->written_n++;
        outcomes->unconfirmed_n += !job->is_confirmed;
        return;
    }
    outcomes->has_unrelated |= job->failure == ZN_BACKUP_UNRELATED;
    struct omissions *omissions = &outcomes->failed;
    if (job->failure == ZN_BACKUP_NO_SURVIVOR)
        omissions = &outcomes->lost;
    else if (job->failure == ZN_BACKUP_BEHIND)
        omissions = &outcomes->kept;
    if (omissions->n++ < SUMMARY_NAMES_N)
        zn_names_add(omissions->names, *name ? name : "the log without a name");
}

static void put_omissions(const struct omissions *omissions, const char *one, const char *many,
                          struct zn_text *out)
{
    if (omissions->n == 0)
        return;
    zn_text_printf(out, ". %u %s: %s", omissions->n, omissions->n == 1 ? one : many,
                   omissions->names);
    if (omissions->n > SUMMARY_NAMES_N)
        zn_text_printf(out, " and %u more", omissions->n - SUMMARY_NAMES_N);
}

/* Returns the exit code. A file that is kept because it is ahead can be restored, so it makes the
 * result degraded and not failed. */
static int report_outcomes(const struct backup *b, const struct outcomes *of, const char *directory)
{
    if (of->unconfirmed_n > 0)
        WARN(b,
             "no leader has confirmed %u of the new backups. Each contains the data of one "
             "replica, except for quarantined files, and its last entries may never have been "
             "acknowledged. To find the cause, run: zmqnet status",
             of->unconfirmed_n);
    if (of->written_n == of->all_n)
        return 0;

    struct zn_text text = {0};
    zn_text_printf(&text, "%s: %u of %u backups written", directory, of->written_n, of->all_n);
    put_omissions(&of->lost, "has no usable member that answers (any previous file is kept)",
                  "have no usable member that answers (any previous files are kept)", &text);
    put_omissions(&of->failed, "failed (any previous file is kept)",
                  "failed (any previous files are kept)", &text);
    put_omissions(&of->kept, "was not replaced, because the existing file is further ahead",
                  "were not replaced, because the existing files are further ahead", &text);
    const char *hint = "you can restore the directory as it is. To overwrite files that are "
                       "further ahead, add --force";
    if (of->has_unrelated)
        hint = UNRELATED_HINT;
    else if (of->failed.n > 0)
        hint = "to retry a single backup, use --log-name instead of --all";
    else if (of->lost.n > 0)
        hint = "if more members can be started, start them and run the command again";
    bool has_any = of->written_n + of->kept.n > 0;
    int code = zn_command_problem(&b->o, has_any ? ZN_PROBLEM_DEGRADED : ZN_PROBLEM_FAILED, hint,
                                  "%s", zn_text_string(&text));
    zn_text_free(&text);
    return code;
}

/* Prepares as many shards from `first` on as can share a fork() at a replica. */
static void prepare_shards(struct backup *b, const char *log, uint32_t first, uint32_t shards,
                           struct zn_backup_prepared prepared[ZN_FORK_SHARDS_MAX])
{
    char name[ZN_NAME_MAX + 1];
    struct zn_backup_options options = {
        .node = zn_command_client(&b->o, b->peers, NULL, false),
        .log = name,
        .from = b->o.name,
        .series = &b->series,
        .shares_logger = true,
    };
    for (uint32_t i = 0; i < ZN_FORK_SHARDS_MAX && first + i < shards; i++) {
        zn_shard_name_write(name, log, first + i, shards);
        prepared[i] = zn_backup_prepare(&options);
    }
    zmqnet_close(&options.node);
}

static int take_all(struct backup *b, const char *directory)
{
    static struct logs logs;
    struct outcomes outcomes = {0};
    find_logs(b, &logs);
    b->path = directory;
    if (zn_destination_make_directory(directory) != 0)
        file_failed(b);
    for (size_t i = 0; i < logs.n; i++) {
        uint32_t shards = logs.at[i].shards;
        struct zn_backup_prepared prepared[ZN_FORK_SHARDS_MAX] = {0};
        for (uint32_t number = 0; number < (shards > 0 ? shards : 1); number++) {
            char name[ZN_NAME_MAX + 1];
            stpcpy(name, logs.at[i].name);
            if (shards > 0)
                zn_shard_name_write(name, logs.at[i].name, number, shards);
            if (shards > 0 && number % ZN_FORK_SHARDS_MAX == 0)
                prepare_shards(b, logs.at[i].name, number, shards, prepared);
            b->prepared = prepared[number % ZN_FORK_SHARDS_MAX];
            count_outcome(&outcomes, &b->job, name, take_into(b, name, directory));
        }
    }
    set_timer(0);
    return report_outcomes(b, &outcomes, directory);
}

static void begin(struct backup *b, const struct zn_options *o)
{
    b->o = *o;
    b->peers = zn_command_peers(o, false);
    if (o->survivors && o->has_inherited_name)
        b->o.name = NULL;
    if (o->survivors && b->o.name != NULL)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "use only one of these options",
                        "--survivors cannot be combined with -n, because both select the replica");
    if (o->all && (o->log_name != NULL || strcmp(o->args[0], "-") == 0))
        zn_command_fail(o, ZN_PROBLEM_USAGE, "usage: zmqnet backup --all DIRECTORY",
                        "--all writes every log into a directory, so it cannot be combined with "
                        "--log-name, --shard-key or standard output");
    zn_command_check_log_name(o);
    if (o->timeout_us != 0)
        begin_timeout(o);
    atexit(discard);
}

int zn_cmd_backup(const struct zn_options *o)
{
    struct backup *b = &backup;
    begin(b, o);
    int code = o->all ? take_all(b, o->args[0]) : take(b, o->log_name, o->args[0]);
    zn_backup_series_close(&b->series);
    return code;
}

/* ---- for other verbs ---- */

const struct zn_backup *zn_temporary_backup_take(const struct zn_options *o, const char *directory,
                                                 char path[PATH_MAX])
{
    struct backup *b = &backup;
    begin(b, o);
    b->is_temporary = true;
    /* No file gets this name. It is random, so that another user cannot put a pipe there. */
    snprintf(path, PATH_MAX, "%s/zmqnet-%016" PRIx64, directory, zn_rand_incarnation());
    int code = take(b, o->log_name, path);
    zn_backup_series_close(&b->series);
    if (code != 0)
        zn_command_exit(code);
    snprintf(path, PATH_MAX, "%s/%s", directory, b->to.temporary);
    return &b->job;
}

void zn_temporary_backup_remove(void) { zn_destination_close(&backup.to); }
