/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet backup FILE`: copies the replicated state of an ordered log, while everything runs.
 *
 * The copy has everything that was acknowledged before the command began. A replica named with -n also gives all that it
 * has while there is no leader: perhaps the others are lost for good, and this is the best that is left. The file gets its
 * name when it is whole, so an interrupted backup leaves the last one as it was. docs/raft.md has the messages.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/le64.h"
#include "cli/output.h"
#include "cli/session.h"
#include "cli/verbs/verbs.h"
#include "os/clock.h"
#include "show/receipt.h"
#include "zmqnet_raft.h"

#define LEADER_MS 3000 /* for a replica that confirms what is acknowledged */
#define PART_MS 30000  /* for a part, over a slow line */
#define AGAIN_US 50000 /* while the replica saves its state */
/* Of the file: the last entry, its term, the length of the file, a checksum. */
#define HEAD_BYTES (4 * 8)

struct backup {
    struct zn_options o;
    const zmqnet_peers *peers;
    char via[ZN_NAME_MAX + 1]; /* the replica that gives the copy */
    FILE *to;
    bool has_all; /* a leader has confirmed that the copy has everything */
    uint64_t index, bytes, total;
};

static char unfinished[PATH_MAX]; /* "": there is no such file */

static void remove_unfinished(void) { unlink(unfinished); }

static void end_by_signal(int signal)
{
    remove_unfinished();
    _exit(zn_session_signal_exit(signal));
}

static _Noreturn void file_failed(const struct backup *b)
{
    zn_session_fail(&b->o, ZN_PROBLEM_FAILED, "", "%s: %s", b->o.args[0], strerror(errno));
}

/* ---- messages ---- */

static _Noreturn void report(const struct backup *b, const zmqnet_receipt *r)
{
    struct zn_problem problem;
    const char *via = b->o.name != NULL ? b->o.name : r->via;
    int result = r->status == ZMQNET_EREFUSED ? zmqnet_raft_result(r) : r->status;
    if (result == ZMQNET_ENOQUORUM || (result == ZMQNET_EUNKNOWN && b->via[0] == '\0'))
        zn_problem_set(&problem, ZN_PROBLEM_NO_QUORUM,
                       "with -n NAME a replica gives all that it has, acknowledged or not",
                       "%s: no backup was made, since no majority has a leader", via);
    else if (result == ZMQNET_EUNKNOWN)
        zn_problem_set(&problem, ZN_PROBLEM_UNKNOWN, "run the command again",
                       "%s: no backup was made, since the replica did not answer in time", via);
    else if (r->status == ZMQNET_EREFUSED && result != 0)
        zn_append_problem(via, result, &problem);
    else
        zn_receipt_problem(r, via, b->peers, &problem);
    zn_session_end(zn_session_report(&b->o, &problem));
}

/* ---- the copy ---- */

/* Finds a replica, and the entry that the copy must have. */
static void begin(struct backup *b)
{
    char message[32];
    zn_session_client(&b->o, b->peers, b->o.name, true);
    /* The replica gives up first, and can say why. */
    snprintf(message, sizeof message, "!%d 0\n", LEADER_MS - LEADER_MS / 8);
    zmqnet_receipt *r = zn_session_ask_log(&b->o, NULL, message, LEADER_MS);
    b->has_all = r->status == 0;
    if (b->has_all) {
        snprintf(message, sizeof message, "%.*s", (int)r->deliveries[0].reply_bytes,
                 (const char *)r->deliveries[0].reply);
        sscanf(message, "%" SCNu64, &b->index);
    } else if (r->status != ZMQNET_EREFUSED || b->o.name == NULL) {
        report(b, r);
    }
    snprintf(b->via, sizeof b->via, "%s", b->has_all ? r->via : b->o.name);
    zmqnet_receipt_free(&r);
    zn_session_client(&b->o, b->peers, b->via, true);
}

static void copy_part(struct backup *b)
{
    char message[64];
    snprintf(message, sizeof message, "COPY %" PRIu64 " %" PRIu64 "\n", b->has_all ? b->index : 0,
             b->bytes);
    zmqnet_receipt *r = zn_session_ask_log(&b->o, NULL, message, PART_MS);
    if (r->status != 0)
        report(b, r);
    const uint8_t *part = r->deliveries[0].reply;
    size_t bytes = r->deliveries[0].reply_bytes;
    if (b->bytes == 0 && bytes >= HEAD_BYTES) {
        b->index = zn_le64_get(part);
        b->total = zn_le64_get(part + 16);
    }
    b->bytes += bytes;
    if (bytes == 0)
        usleep(AGAIN_US);
    else if (fwrite(part, bytes, 1, b->to) != 1)
        file_failed(b);
    zmqnet_receipt_free(&r);
}

static void report_done(const struct backup *b, uint64_t elapsed_us)
{
    struct zn_text out = {0};
    if (b->o.json)
        zn_json_add(&out,
                    "{'v':1,'ok':true,'via':%s,'index':%ju,'bytes':%ju,'complete':%hhd,"
                    "'elapsed_us':%ju}\n",
                    b->via, b->index, b->bytes, b->has_all, elapsed_us);
    else if (b->to != stdout)
        zn_text_printf(&out, "%s  entry %ju, %ju bytes in %s\n", b->via, b->index, b->bytes,
                       ZN_DURATION(elapsed_us));
    zn_output_text(&out);
    if (!b->has_all)
        zn_output_complain("there is no leader: the copy has all entries on the disk of %s, and "
                           "the last ones may never have been acknowledged",
                           b->via);
}

/* ---- the file ---- */

static void open_file(struct backup *b, const char *path)
{
    if (strcmp(path, "-") == 0) {
        b->to = stdout;
        b->o.json = false; /* the copy is all that stands there */
        return;
    }
    snprintf(unfinished, sizeof unfinished, "%s.new", path);
    signal(SIGINT, end_by_signal);
    signal(SIGTERM, end_by_signal);
    atexit(remove_unfinished);
    int fd = open(unfinished, O_CREAT | O_TRUNC | O_WRONLY | O_CLOEXEC, 0600);
    b->to = fd < 0 ? NULL : fdopen(fd, "w");
    if (b->to == NULL)
        file_failed(b);
}

static void finish_file(struct backup *b, const char *path)
{
    if (fflush(b->to) != 0)
        file_failed(b);
    if (b->to != stdout && (fsync(fileno(b->to)) != 0 || rename(unfinished, path) != 0))
        file_failed(b);
    unfinished[0] = '\0';
}

int zn_cmd_backup(const struct zn_options *o)
{
    uint64_t begun_us = zn_clock_us();
    struct backup b = {.o = *o, .peers = zn_session_peers(o, false)};
    begin(&b);
    open_file(&b, o->args[0]);
    while (b.bytes == 0 || b.bytes < b.total)
        copy_part(&b);
    finish_file(&b, o->args[0]);
    report_done(&b, zn_clock_us() - begun_us);
    return 0;
}
