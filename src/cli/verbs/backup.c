/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet backup FILE`: an online backup of the replicated state.
 *
 * The backup contains every entry acknowledged before the command began. A replica named with -n
 * also serves a backup while there is no leader: after a permanent loss of quorum, that is the best
 * that is left. --survivors finds the replica that has most (cluster/survivors.h).
 *
 * Each chunk is verified before it is written, and a file is read back before it replaces the last
 * backup. docs/reference/log-protocol.md describes the protocol.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "cli/command.h"
#include "cli/destination.h"
#include "cli/output.h"
#include "cli/verbs/verbs.h"
#include "cluster/survivors.h"
#include "format/receipt.h"
#include "os/clock.h"
#include "storage/snapshot_file.h"
#include "zmqnet_raft.h"

#define LEADER_MS 3000 /* for a replica that confirms what is acknowledged */
#define SURVIVOR_MS 2000
#define CHUNK_MS 30000 /* for a chunk, over a slow link */
#define RETRY_US 50000 /* while the replica takes a snapshot */
#define PROGRESS_US (5 * ZN_SECOND)
#define TRIES 3 /* a replica replaces a snapshot that has turned out bad */

struct backup {
    struct zn_options o;
    const zmqnet_peers *peers;
    char via[ZN_NAME_MAX + 1]; /* the replica that serves the backup */
    struct zn_destination to;
    bool is_confirmed;              /* a leader has confirmed that the backup is up to date */
    bool is_diverged;               /* the replica says that its state is */
    uint64_t index;                 /* that the backup has to reach */
    struct zn_snapshot_check check; /* of what has been written */
    int failures_n;
    uint64_t asked_us;    /* for the first chunk */
    uint64_t progress_us; /* when the progress was last shown */
};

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

static _Noreturn void report(const struct backup *b, const struct zn_log_answer *answer)
{
    struct zn_problem problem;
    const char *via = b->o.name != NULL ? b->o.name : answer->receipt->via;
    int result = answer->response.status;
    if (result == ZMQNET_ENOLEADER || (result == ZMQNET_EUNKNOWN && b->via[0] == '\0'))
        zn_problem_set(&problem, ZN_PROBLEM_NO_QUORUM,
                       "--survivors takes the most up-to-date log that is left, and -n NAME that "
                       "of one replica",
                       "%s: no backup was made, since no majority has a leader", via);
    else if (result == ZMQNET_EDIFFERS)
        zn_problem_set(&problem, ZN_PROBLEM_FAILED, "start the other members, or name it with -n",
                       "%s: no backup was made, since its state differs from that of most members",
                       via);
    else if (result == ZMQNET_EAPPLY)
        zn_problem_set(&problem, ZN_PROBLEM_FAILED, "start the other members, or name it with -n",
                       "%s: no backup was made, since it cannot apply an entry", via);
    else if (result == ZMQNET_EUNKNOWN)
        zn_problem_set(&problem, ZN_PROBLEM_UNKNOWN, "run the command again",
                       "%s: no backup was made, since the replica did not answer in time", via);
    else
        zn_command_log_problem(answer, via, b->peers, &problem);
    zn_command_exit(zn_command_report(&b->o, &problem));
}

/* Not into a backup that goes to standard error. */
#define WARN(b, ...) ((b)->to.is_stderr ? (void)0 : zn_output_warn(__VA_ARGS__))

static void show_progress(struct backup *b)
{
    uint64_t now_us = zn_clock_us();
    if (b->o.quiet || b->o.json || now_us < b->progress_us + PROGRESS_US)
        return;
    b->progress_us = now_us;
    if (b->check.offset == 0)
        WARN(b, "%s is taking a snapshot, for %" PRIu64 " s now", b->via,
             (uint64_t)((now_us - b->asked_us) / ZN_SECOND));
    else
        WARN(b, "%s has sent %.1f of %.1f MiB", b->via, (double)b->check.offset / (1 << 20),
             (double)b->check.header.of.bytes / (1 << 20));
}

/* ---- the timeout ---- */

/* A signal ends the command, since it may be waiting for a replica, a pipe or a file system. What
 * the handler writes is made beforehand. */
static struct zn_text timeout_object, timeout_line;

static void on_timeout(int signal)
{
    (void)signal;
    zn_destination_discard();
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
                   "`zmqnet status` shows a `save` that hangs; otherwise give more time",
                   "no backup was made within %s", ZN_DURATION(o->timeout_us));
    if (o->json && strcmp(o->args[0], "-") != 0)
        zn_problem_object(&problem, &timeout_object);
    zn_text_printf(&timeout_line, "zmqnet: %s; %s\n", problem.message, problem.hint);
    signal(SIGALRM, on_timeout);
    set_timer(o->timeout_us);
}

/* ---- survivors ---- */

struct survivors {
    int n;
    bool has_answered[ZN_REPLICAS_MAX];
    struct zn_log_position positions[ZN_REPLICAS_MAX];
};

static const char *name_of(const struct backup *b, int i)
{
    return zmqnet_peers_get(b->peers, (size_t)i)->name;
}

/* Each one directly, since they may not reach each other. */
static void ask_survivors(const struct backup *b, struct survivors *all)
{
    all->n = (int)zmqnet_peers_count(b->peers);
    const struct zn_log_request request = zn_command_log_request(&b->o, ZN_LOG_POSITION);
    for (int i = 0; i < all->n; i++) {
        zn_command_client(&b->o, b->peers, name_of(b, i), true);
        struct zn_log_answer answer = zn_command_ask_log(&b->o, NULL, &request, SURVIVOR_MS);
        all->has_answered[i] = answer.response.status == 0;
        if (all->has_answered[i])
            all->positions[i] = zn_log_position_of(&answer.response);
        zmqnet_receipt_free(&answer.receipt);
    }
}

/* chosen NULL: there is none. */
static void explain_survivor(const struct backup *b, const struct survivors *all, int i,
                             const struct zn_log_position *chosen)
{
    const struct zn_log_position *position = &all->positions[i];
    const char *name = name_of(b, i);
    if (!all->has_answered[i])
        WARN(b, "%s is skipped: it does not answer, or runs without a log", name);
    else if (position->holds == ZN_LOG_HOLDS_NOTHING)
        WARN(b, "%s is skipped: it keeps no entries, or has lost them", name);
    else if (position->holds == ZN_LOG_HOLDS_DIVERGED_STATE)
        WARN(b, "%s is skipped: its state differs from that of most members", name);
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

static const char *choose_survivor(const struct backup *b)
{
    static struct survivors all;
    ask_survivors(b, &all);
    int chosen = zn_survivors_choose(all.positions, all.n);
    for (int i = 0; i < all.n; i++)
        explain_survivor(b, &all, i, chosen < 0 ? NULL : &all.positions[chosen]);
    if (chosen == ZN_SURVIVORS_TIE)
        zn_command_fail(&b->o, ZN_PROBLEM_FAILED,
                        "stop those with the wrong one, or name one with -n",
                        "no backup was made, since the survivors have different logs");
    if (chosen == ZN_SURVIVORS_NONE)
        zn_command_fail(&b->o, ZN_PROBLEM_NO_QUORUM,
                        "start the survivors with their data directories",
                        "no backup was made, since no replica that answers has a usable state");
    return name_of(b, chosen);
}

/* ---- the transfer ---- */

/* The replica runs and has the log, but cannot confirm that it is up to date. */
static bool is_unconfirmed(const struct zn_log_answer *answer)
{
    int status = answer->response.status;
    return answer->receipt->status == ZMQNET_EREFUSED && status != ZMQNET_ENOLOG &&
           status != ZMQNET_ESECURITY;
}

static bool is_disputed(const struct backup *b)
{
    const struct zn_log_request request = zn_command_log_request(&b->o, ZN_LOG_POSITION);
    struct zn_log_answer answer = zn_command_ask_log(&b->o, NULL, &request, SURVIVOR_MS);
    zmqnet_receipt_free(&answer.receipt);
    return answer.response.holds == ZN_LOG_HOLDS_DISPUTED_STATE;
}

/* Chooses a replica, and gets the read index that the backup must reach. */
static void choose_source(struct backup *b)
{
    struct zn_log_request request = zn_command_log_request(&b->o, ZN_LOG_READ_INDEX);
    request.timeout_ms = LEADER_MS - LEADER_MS / 8; /* it gives up first, and can say why */
    zn_command_client(&b->o, b->peers, b->o.name, true);
    struct zn_log_answer answer = zn_command_ask_log(&b->o, NULL, &request, LEADER_MS);
    const struct zn_log_response *response = &answer.response;
    b->is_confirmed = response->status == 0;
    b->index = response->index;
    bool is_bad_name = response->status == ZMQNET_ENOLOG && response->text_bytes > 0;
    const char *via = b->o.name;
    if (b->is_confirmed)
        via = answer.receipt->via;
    else if (b->o.survivors && !is_bad_name)
        via = choose_survivor(b);
    else if (b->o.name == NULL || !is_unconfirmed(&answer))
        report(b, &answer);
    b->is_diverged = b->o.name != NULL && response->status == ZMQNET_EDIFFERS;
    snprintf(b->via, sizeof b->via, "%s", via);
    zmqnet_receipt_free(&answer.receipt);
    zn_command_client(&b->o, b->peers, b->via, true);
    if (is_disputed(b))
        WARN(b,
             "the state of %s differs from that of another member, and no majority says who is "
             "right: -n NAME takes the one that you trust",
             b->via);
}

/* Only a file can be rewound: a stream fails once anything has been written. */
static void restart_transfer(struct backup *b, const char *hint, const char *why, size_t why_bytes)
{
    b->failures_n++;
    if (b->failures_n == TRIES || (b->check.offset > 0 && !b->to.temporary))
        zn_command_fail(&b->o, ZN_PROBLEM_FAILED, hint, "%s: no backup was made: %.*s", b->via,
                        (int)why_bytes, why);
    if (b->to.temporary && zn_destination_rewind(&b->to) != 0)
        file_failed(b);
    b->check = (struct zn_snapshot_check){0};
}

static void store_chunk(struct backup *b, const uint8_t *chunk, size_t bytes)
{
    struct zn_fault fault;
    bool is_first = b->check.offset == 0;
    if (zn_snapshot_check_chunk(&b->check, chunk, bytes, "", &fault) != 0) {
        const char *hint = "run the command again";
        if (is_first)
            hint = "if the replica runs zmqnet 0.1.0, use the command of that version";
        restart_transfer(b, hint, fault.what, strlen(fault.what));
    } else if (zn_destination_write(&b->to, chunk, bytes) != 0) {
        file_failed(b);
    }
}

static void fetch_chunk(struct backup *b)
{
    struct zn_log_request request = zn_command_log_request(&b->o, ZN_LOG_BACKUP_CHUNK);
    request.offset = b->check.offset;
    if (b->is_confirmed)
        request.index = b->check.offset == 0 ? b->index : b->check.header.of.index;
    struct zn_log_answer answer = zn_command_ask_log(&b->o, NULL, &request, CHUNK_MS);
    const struct zn_log_response *response = &answer.response;
    if (response->status != 0 && response->may_retry && response->text_bytes > 0)
        restart_transfer(b, "run the command again, or ask another replica with -n", response->text,
                         response->text_bytes);
    else if (response->status != 0)
        report(b, &answer);
    else if (response->reply_bytes == 0)
        usleep(RETRY_US);
    else
        store_chunk(b, response->reply, response->reply_bytes);
    zmqnet_receipt_free(&answer.receipt);
}

static void report_done(const struct backup *b, uint64_t elapsed_us)
{
    const struct zn_raft_snapshot *made = &b->check.header.of;
    struct zn_text out = {0};
    if (b->o.json)
        zn_json_add(&out,
                    "{'v':1,'ok':true,'via':%s,'index':%ju,'bytes':%ju,'complete':%hhd,"
                    "'elapsed_us':%ju}\n",
                    b->via, made->index, made->bytes, b->is_confirmed, elapsed_us);
    else if (!b->to.is_stdout)
        zn_text_printf(&out, "%s  entry %ju, %ju bytes in %s\n", b->via, made->index, made->bytes,
                       ZN_DURATION(elapsed_us));
    zn_output_text(&out);
    if (b->is_diverged)
        WARN(b,
             "the state of %s differs from that of most members: this backup has that state, and "
             "may end with entries that were never acknowledged",
             b->via);
    else if (!b->is_confirmed)
        WARN(b,
             "no leader has confirmed this backup (`zmqnet status` says why): it has "
             "what %s has, except for quarantined files, and its last entries may "
             "never have been acknowledged",
             b->via);
}

/* ---- the file ---- */

static void read_back(const struct backup *b)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    struct zn_datafile file = {.kind = ZN_DATAFILE_UNFINISHED};
    snprintf(file.name, sizeof file.name, "%s", b->to.temporary);
    int rc = zn_snapshot_open(&reader, b->to.directory_fd, file, ZN_IO_DIRECT, &fault);
    reader.input.ahead_bytes = ZN_SNAPSHOT_SYNC_BYTES;
    if (rc == 0)
        rc = zn_snapshot_verify(&reader, &fault);
    zn_snapshot_close(&reader);
    if (rc != 0)
        zn_command_fail(&b->o, ZN_PROBLEM_FAILED, zn_fault_remedy(fault.error),
                        "%s: no backup was made, since the new file cannot be read back: %s",
                        b->o.args[0], fault.what);
}

static void finish_file(struct backup *b)
{
    if (zn_destination_sync(&b->to) != 0)
        file_failed(b);
    struct stat file;
    if (fstat(b->to.fd, &file) == 0 && S_ISREG(file.st_mode) &&
        (uint64_t)file.st_size != b->check.offset)
        zn_command_fail(&b->o, ZN_PROBLEM_FAILED, "redirect with >, or name the file",
                        "%s: the file has other bytes beside the backup, and cannot be restored",
                        b->o.args[0]);
    if (b->to.temporary)
        read_back(b);
    set_timer(0); /* the backup is whole */
    if (b->to.temporary && zn_destination_publish(&b->to) != 0)
        file_failed(b);
}

int zn_cmd_backup(const struct zn_options *o)
{
    uint64_t begun_us = zn_clock_us();
    struct backup b = {.o = *o, .peers = zn_command_peers(o, false)};
    if (o->survivors && o->name != NULL)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "leave one of them out",
                        "--survivors chooses the replica, and -n names one");
    if (o->timeout_us != 0)
        begin_timeout(o);
    /* Before the client has descriptors, which /dev/fd/N could name. */
    if (zn_destination_open(&b.to, o->args[0]) != 0)
        file_failed(&b);
    if (isatty(b.to.fd))
        zn_command_fail(o, ZN_PROBLEM_USAGE, "name a file, or redirect",
                        "a backup is not written to a terminal");
    if (b.to.is_stdout)
        b.o.json = false; /* stdout carries nothing but the backup */
    choose_source(&b);
    b.asked_us = zn_clock_us();
    b.progress_us = b.asked_us;
    while (b.check.offset == 0 || b.check.offset < b.check.header.of.bytes) {
        show_progress(&b);
        fetch_chunk(&b);
    }
    finish_file(&b);
    report_done(&b, zn_clock_us() - begun_us);
    return 0;
}
