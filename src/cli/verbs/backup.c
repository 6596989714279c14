/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet backup FILE`: an online backup of the replicated state.
 * service/backup_client.h takes it; here are the messages, the signals and the timeout.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "cli/command.h"
#include "cli/output.h"
#include "cli/verbs/verbs.h"
#include "cluster/survivors.h"
#include "format/receipt.h"
#include "os/clock.h"
#include "service/backup_client.h"
#include "zmqnet_raft.h"

#define PROGRESS_US (5 * ZN_SECOND)

/* Static, for the handlers of signals and of exit(). */
static struct backup {
    struct zn_options o;
    const zmqnet_peers *peers;
    struct zn_backup job;
    struct zn_destination to;
    bool is_stdout, is_stderr; /* the backup goes there, so nothing else may */
    uint64_t asked_us;         /* for the first chunk */
    uint64_t progress_us;      /* when the progress was last shown */
} backup;

static _Noreturn void file_failed(const struct backup *b)
{
    if (b->to.is_untrusted)
        zn_command_fail(
            &b->o, ZN_PROBLEM_FAILED, "name another file, or write to - and redirect",
            "%s: no backup was made, since a link or pipe in this path is another user's",
            b->o.args[0]);
    zn_command_fail(&b->o, ZN_PROBLEM_FAILED, "", "%s: %s", b->o.args[0], strerror(errno));
}

/* ---- messages ---- */

static int report_answer(const struct backup *b, const struct zn_log_answer *answer)
{
    struct zn_problem problem;
    const char *via = b->o.name != NULL ? b->o.name : answer->receipt->via;
    int result = answer->response.status;
    bool has_source = b->o.name != NULL || b->job.via[0] != '\0';
    if (result == ZMQNET_ENOLEADER || (result == ZMQNET_EUNKNOWN && !has_source))
        zn_problem_set(&problem, ZN_PROBLEM_NO_QUORUM,
                       "--survivors takes the most up-to-date log that is left, and -n NAME that "
                       "of one replica",
                       "%s: no backup was made, since no majority has a leader", via);
    else if (result == ZMQNET_EDIFFERS)
        zn_problem_set(&problem, ZN_PROBLEM_FAILED, "start the other members, or name it with -n",
                       "%s: no backup was made, since its state differs from that of most members, "
                       "or from its own past",
                       via);
    else if (result == ZMQNET_EAPPLY)
        zn_problem_set(&problem, ZN_PROBLEM_FAILED, "start the other members, or name it with -n",
                       "%s: no backup was made, since it cannot apply an entry", via);
    else if (result == ZMQNET_EUNKNOWN)
        zn_problem_set(&problem, ZN_PROBLEM_UNKNOWN, "run the command again",
                       "%s: no backup was made, since the replica did not answer in time", via);
    else
        zn_command_log_problem(answer, via, b->peers, &problem);
    return zn_command_report(&b->o, &problem);
}

/* Returns the exit code. */
static int report_failure(const struct backup *b)
{
    const struct zn_options *o = &b->o;
    const struct zn_backup *job = &b->job;
    const char *why = job->diag.text;
    const char *hint = "run the command again";
    switch (job->failure) {
    case ZN_BACKUP_LOCAL:
        return zn_command_problem(o, zn_problem_kind_of(job->diag.code), "", "%s", why);
    case ZN_BACKUP_REQUEST:
        return report_answer(b, &(struct zn_log_answer){job->receipt, job->response});
    case ZN_BACKUP_NO_SURVIVOR:
        return zn_command_problem(o, ZN_PROBLEM_NO_QUORUM,
                                  "start the survivors with their data directories",
                                  "no backup was made, since %s", why);
    case ZN_BACKUP_SURVIVORS_TIE:
        return zn_command_problem(o, ZN_PROBLEM_FAILED,
                                  "stop those with the wrong one, or name one with -n",
                                  "no backup was made, since %s", why);
    case ZN_BACKUP_WRITE:
        return zn_command_problem(o, ZN_PROBLEM_FAILED, "", "%s: %s", o->args[0], why);
    case ZN_BACKUP_OTHER_BYTES:
        return zn_command_problem(o, ZN_PROBLEM_FAILED, "redirect with >, or name the file",
                                  "%s: %s", o->args[0], why);
    case ZN_BACKUP_READ_BACK:
        return zn_command_problem(o, ZN_PROBLEM_FAILED, zn_fault_remedy(job->error),
                                  "%s: no backup was made, since %s", o->args[0], why);
    case ZN_BACKUP_BAD_SNAPSHOT:
        hint = "run the command again, or ask another replica with -n";
        break;
    case ZN_BACKUP_BAD_HEADER:
        hint = "if the replica runs zmqnet 0.1.0, use the command of that version";
        break;
    case ZN_BACKUP_STALLED:
    case ZN_BACKUP_BAD_CHUNK: break;
    }
    return zn_command_problem(o, ZN_PROBLEM_FAILED, hint, "%s: no backup was made: %s", job->via,
                              why);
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
        WARN(b, "%s is taking a snapshot, for %" PRIu64 " s now", b->job.via,
             (uint64_t)((now_us - b->asked_us) / ZN_SECOND));
    else
        WARN(b, "%s has sent %.1f of %.1f MiB", b->job.via, (double)b->job.check.offset / (1 << 20),
             (double)b->job.check.header.of.bytes / (1 << 20));
}

static void show_failover(const char *to)
{
    struct backup *b = &backup;
    WARN(b, "%s takes over from %s: %s", to, b->job.via, b->job.diag.text);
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
                   "`zmqnet status` shows a `save` that hangs; otherwise give more time: it may "
                   "wait for another backup",
                   "no backup was made within %s", ZN_DURATION(o->timeout_us));
    if (o->json && strcmp(o->args[0], "-") != 0)
        zn_problem_object(&problem, &timeout_object);
    zn_text_printf(&timeout_line, "zmqnet: %s; %s\n", problem.message, problem.hint);
    signal(SIGALRM, on_timeout);
    set_timer(o->timeout_us);
}

/* ---- what the backup has ---- */

/* chosen NULL: there is none. */
static void explain_survivor(const struct backup *b, const struct zn_backup_survivors *all, int i,
                             const struct zn_log_position *chosen)
{
    const struct zn_log_position *position = &all->positions[i];
    const char *name = zmqnet_peers_get(b->peers, (size_t)i)->name;
    if (!all->has_answered[i])
        WARN(b, "%s is skipped: it does not answer, or runs without a log", name);
    else if (position->holds == ZN_LOG_HOLDS_NOTHING)
        WARN(b, "%s is skipped: it keeps no entries, or has lost them", name);
    else if (position->holds == ZN_LOG_HOLDS_DIVERGED_STATE)
        WARN(b, "%s is skipped: its state differs from that of most members, or from its own past",
             name);
    else if (!chosen || position->log_id != chosen->log_id)
        WARN(b, "%s is skipped: it has the log %016" PRIx64, name, position->log_id);
    else if (zn_survivors_is_ahead(position, chosen))
        WARN(b,
             "%s, the witness, knows of entry %" PRIu64 " in term %" PRIu64 ", which no survivor "
             "has: acknowledged entries may be missing",
             name, position->index, position->term);
    else if (position != chosen && position->holds != ZN_LOG_HOLDS_POSITION)
        WARN(b,
             "%s is skipped: it has nothing more, and ends with entry %" PRIu64 " in term %" PRIu64,
             name, position->index, position->term);
}

static void explain_choice(const struct backup *b)
{
    const struct zn_backup_survivors *all = &b->job.survivors;
    for (int i = 0; i < all->n; i++)
        explain_survivor(b, all, i, all->chosen < 0 ? NULL : &all->positions[all->chosen]);
    if (b->job.is_disputed)
        WARN(b,
             "the state of %s differs from that of another member, and no majority says who is "
             "right: -n NAME takes the one that you trust",
             b->job.via);
}

static void report_done(const struct backup *b, uint64_t elapsed_us)
{
    const struct zn_raft_snapshot *made = &b->job.check.header.of;
    struct zn_text out = {0};
    if (b->o.json)
        zn_json_add(&out,
                    "{'v':1,'ok':true,'via':%s,'index':%ju,'bytes':%ju,'complete':%hhd,"
                    "'elapsed_us':%ju}\n",
                    b->job.via, made->index, made->bytes, b->job.is_confirmed, elapsed_us);
    else if (!b->is_stdout)
        zn_text_printf(&out, "%s  entry %ju, %ju bytes in %s\n", b->job.via, made->index,
                       made->bytes, ZN_DURATION(elapsed_us));
    zn_output_text(&out);
    if (b->job.is_diverged)
        WARN(b,
             "the state of %s differs from that of most members: this backup has that state, and "
             "may end with entries that were never acknowledged",
             b->job.via);
    else if (!b->job.is_confirmed)
        WARN(b,
             "no leader has confirmed this backup (`zmqnet status` says why): it has "
             "what %s has, except for quarantined files, and its last entries may "
             "never have been acknowledged",
             b->job.via);
}

/* ---- the file ---- */

static void exit_by_signal(int signal)
{
    zn_destination_discard(&backup.to);
    _exit(zn_command_signal_exit(signal));
}

static void discard(void) { zn_destination_discard(&backup.to); }

static void open_destination(struct backup *b)
{
    if (strcmp(b->o.args[0], "-") == 0)
        zn_destination_inherit(&b->to, STDOUT_FILENO);
    else if (zn_destination_find(&b->to, b->o.args[0]) != 0)
        file_failed(b);
    if (!b->to.is_stream) {
        signal(SIGINT, exit_by_signal);
        signal(SIGTERM, exit_by_signal);
        if (signal(SIGHUP, exit_by_signal) == SIG_IGN)
            signal(SIGHUP, SIG_IGN); /* nohup(1) */
    }
    atexit(discard);
    if (zn_destination_open(&b->to) != 0)
        file_failed(b);
    if (isatty(b->to.fd))
        zn_command_fail(&b->o, ZN_PROBLEM_USAGE, "name a file, or redirect",
                        "a backup is not written to a terminal");
    b->is_stdout = zn_destination_is_behind(&b->to, STDOUT_FILENO);
    b->is_stderr = zn_destination_is_behind(&b->to, STDERR_FILENO);
    if (b->is_stdout)
        b->o.json = false;
}

int zn_cmd_backup(const struct zn_options *o)
{
    uint64_t begun_us = zn_clock_us();
    struct backup *b = &backup;
    b->o = *o;
    b->peers = zn_command_peers(o, false);
    if (o->survivors && o->name != NULL)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "leave one of them out",
                        "--survivors chooses the replica, and -n names one");
    if (o->timeout_us != 0)
        begin_timeout(o);
    open_destination(b); /* before the client has descriptors, which /dev/fd/N could name */
    zn_command_check_log_name(&b->o);
    b->job.options = (struct zn_backup_options){
        .node = zn_command_client(&b->o, b->peers, NULL, false),
        .log = o->log_name,
        .from = o->name,
        .survivors = o->survivors,
        .shares_logger = true,
        .on_progress = show_progress,
        .on_failover = show_failover,
    };
    int rc = zn_backup_choose(&b->job);
    explain_choice(b);
    b->asked_us = zn_clock_us();
    b->progress_us = b->asked_us;
    if (rc == 0)
        rc = zn_backup_fetch(&b->job, &b->to);
    set_timer(0); /* the backup is whole, or has failed */
    if (rc != 0)
        rc = report_failure(b);
    zn_backup_close(&b->job);
    zmqnet_close(&b->job.options.node);
    if (rc != 0)
        return rc;
    if (!b->to.is_stream && zn_destination_publish(&b->to) != 0)
        file_failed(b);
    report_done(b, zn_clock_us() - begun_us);
    return 0;
}
