/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet send`: hand each message to a replica and print the receipts.
 *
 * Messages go one after the other, and the worst exit code wins. A signal stops the node, which
 * completes the open request with the deliveries known so far. `send` prints this receipt, names
 * each unsent message, and exits with 130 or 143.
 *
 * The library tries until the time of the message is up. While no replica is reached, a line on
 * stderr says why, and how long `send` goes on trying.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/units.h"
#include "os/clock.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/text/receipt.h"
#include "zmqnet_raft.h"

#define POLL_MS 50 /* for a signal, and whether a replica is reached */

struct sender {
    const struct zn_options *o;
    const zmqnet_peers *peers;
    zmqnet_node *node;
    struct zmqnet_call call;
    zmqnet_receipt *receipt;
    struct zn_text input; /* standard input */
};

/* ---- input ---- */

static void check_input(struct sender *s, char *const messages[], int n)
{
    int from_stdin = 0;
    for (int i = 0; i < n; i++)
        from_stdin += strcmp(messages[i], "-") == 0;
    if (s->o->args_n == 0 && isatty(STDIN_FILENO))
        zn_command_fail(s->o, ZN_PROBLEM_USAGE,
                        "pass the message as an argument, or pass - to read standard input",
                        "send needs a message");
    if (from_stdin > 1)
        zn_command_fail(s->o, ZN_PROBLEM_USAGE, "pass - only once",
                        "standard input (-) can supply only one message");
    if (from_stdin > 0)
        zn_command_read_input(s->o, &s->input);
}

/* ---- one message ---- */

/* Warns if the coordinator is down; without -n, if every replica is. Returns whether it warned. */
static bool warn_if_unreachable(const struct sender *s, uint64_t end_us)
{
    const char *name = s->o->name;
    const struct zmqnet_peer_status *failed = NULL;
    zmqnet_status *own;
    size_t down = 0;
    uint64_t now = zn_clock_us();
    if (now >= end_us || zmqnet_status_get(s->node, NULL, 0, &own, NULL) != 0)
        return false;
    for (size_t i = 0; i < own->peers_n; i++) {
        const struct zmqnet_peer_status *p = &own->peers[i];
        if (p->state != ZMQNET_STATE_DOWN || (name != NULL && strcmp(p->name, name) != 0))
            continue;
        down++;
        if (p->cause != ZMQNET_CAUSE_NONE)
            failed = p;
    }
    bool unreachable = failed != NULL && down == (name != NULL ? 1 : own->peers_n);
    if (unreachable) {
        const char *cause = ZN_CAUSE(failed->endpoint, failed->cause);
        const char *left = ZN_DURATION(end_us - now);
        if (name != NULL)
            zn_output_warn("%s: %s. Trying for another %s", failed->name, cause, left);
        else
            zn_output_warn("no replica can be reached (%s: %s). Trying for another %s",
                           failed->name, cause, left);
    }
    zmqnet_status_free(&own);
    return unreachable;
}

/* Returns 0 with the receipt, ZMQNET_ECLOSED or ZMQNET_ENOMEM. */
static int wait_for_receipt(struct sender *s, uint64_t end_us)
{
    struct zmqnet_item item;
    bool warned = s->o->quiet;
    int n;
    while ((n = zmqnet_take(s->node, ZMQNET_QUEUE_RESULTS, &item, 1, POLL_MS)) == 0)
        if (zn_command_signal(0) != 0)
            zmqnet_stop(s->node, 0);
        else if (!warned)
            warned = warn_if_unreachable(s, end_us);
    if (n < 0)
        return n;
    s->receipt = item.data;
    return s->receipt != NULL ? 0 : ZMQNET_ENOMEM;
}

/* The receipt of a broadcast follows the coordinator's peers file, which may lack replicas of
 * ours. */
static void warn_of_omitted(const struct sender *s, const char *via)
{
    const zmqnet_receipt *r = s->receipt;
    struct zn_text names = {0};
    for (size_t i = 0; i < zmqnet_peers_count(s->peers); i++) {
        const char *name = zmqnet_peers_get(s->peers, i)->name;
        size_t k = 0;
        while (k < r->deliveries_n && strcmp(r->deliveries[k].name, name) != 0)
            k++;
        if (k == r->deliveries_n)
            zn_text_printf(&names, "%s%s", names.n > 0 ? ", " : "", name);
    }
    if (names.n > 0)
        zn_output_warn("the message was not sent to %s, because %s has a different peers file",
                       zn_text_string(&names), via);
    zn_text_free(&names);
}

/* Frees the receipt. Returns the exit code. */
static int finish_report(struct sender *s, struct zn_problem *problem)
{
    if (problem->exit != 0)
        zn_output_problem(problem);
    zmqnet_receipt_free(&s->receipt);
    return problem->exit;
}

static const char *via_of(const struct sender *s)
{
    return s->o->name != NULL ? s->o->name : s->receipt->via;
}

static void note_signal(struct zn_problem *problem)
{
    if (problem->exit != 0 && zn_command_signal(0) != 0)
        problem->exit = zn_output_signal_exit(zn_command_signal(0));
}

static int report(struct sender *s)
{
    const zmqnet_receipt *r = s->receipt;
    const char *via = via_of(s);
    struct zn_problem problem = {.exit = 0};
    struct zn_text out = {0};
    zn_receipt_problem(r, via, s->peers, &problem);
    note_signal(&problem);
    if (s->o->json)
        zn_receipt_json(r, via, &problem, &out);
    else
        zn_receipt_text(r, via, s->peers, &out);
    zn_output_text(&out);
    if (s->o->to == NULL && r->config_differs)
        warn_of_omitted(s, via);
    return finish_report(s, &problem);
}

/* `rc` 0: interrupted by a signal. */
static int report_not_sent(const struct sender *s, int number, int rc)
{
    if (rc == 0)
        return zn_command_problem(s->o, ZN_PROBLEM_NEVER_SENT, "",
                                  "message %d not sent: interrupted", number);
    return zn_command_problem(s->o, zn_problem_kind_of(rc), "", "message %d not sent: %s", number,
                              zmqnet_error_text(rc));
}

/* ---- --ordered: as log/api/client.c, but with the options and the receipts of the command ---- */

static int report_append(struct sender *s, const struct zn_log_response *response,
                         uint64_t elapsed_us)
{
    const struct zn_log_answer answer = {s->receipt, *response};
    const struct zn_appended appended = {
        .id = s->receipt->id,
        .via = via_of(s),
        .leader = response->leader,
        .index = response->index,
        .elapsed_us = elapsed_us,
        .code = response->code,
        .reply = response->reply,
        .reply_bytes = zn_log_is_done(response->status) ? response->reply_bytes : 0,
        .is_reply_lost = response->status == ZMQNET_EREPLY,
    };
    struct zn_problem problem = {.exit = 0};
    struct zn_text out = {0};
    if (response->status == ZMQNET_EUNKNOWN && response->operation != ZN_LOG_APPEND)
        zn_problem_set(
            &problem, ZN_PROBLEM_NEVER_SENT, "to see which replicas are up, run: zmqnet status",
            "%s: the message was not appended, because there was no answer in time", appended.via);
    else if (s->receipt->cause == ZMQNET_CAUSE_CRASHED)
        zn_problem_set(&problem, ZN_PROBLEM_UNKNOWN,
                       "the message may be what ended them, so find the cause before you repeat "
                       "it: zmqnet status",
                       "the message may or may not have been appended: %s",
                       zmqnet_cause_text(s->receipt->cause));
    else if (!zn_log_is_done(response->status))
        zn_command_log_problem(&answer, appended.via, s->peers, &problem);
    else if (zn_error_is_abort(response->status))
        zn_abort_problem(appended.via, appended.reply, appended.reply_bytes, &problem);
    else if (response->code != 0)
        zn_refusal_problem(&appended, &problem);
    note_signal(&problem);
    if (s->o->json)
        zn_append_json(&appended, problem.exit == 0 ? NULL : &problem, &out);
    else if (problem.exit == 0)
        zn_append_text(&appended, &out);
    zn_output_text(&out);
    if (appended.is_reply_lost)
        zn_output_warn("entry %ju was applied, but its reply was too long or could not be produced",
                       (uintmax_t)appended.index);
    return finish_report(s, &problem);
}

static int ask_log(struct sender *s, struct zn_log_request *request, uint64_t end_us,
                   struct zn_log_response *response)
{
    struct zmqnet_call call = s->call;
    uint64_t now_us = zn_clock_us();
    call.timeout_ms = end_us > now_us + ZN_MS ? (uint32_t)((end_us - now_us) / ZN_MS) : 1;
    call.channel = ZMQNET_CHANNEL_LOG;
    call.idempotent = true; /* the log applies each message once */
    request->timeout_ms = call.timeout_ms - call.timeout_ms / 8; /* it can then say why */
    uint8_t *message = malloc(zn_log_request_bytes_max(request));
    if (message == NULL)
        return ZMQNET_ENOMEM;
    size_t bytes = zn_log_request_encode(request, message);
    int rc = zmqnet_request_async(s->node, NULL, message, bytes, &call, NULL, NULL);
    free(message);
    zmqnet_receipt_free(&s->receipt);
    if (rc == 0)
        rc = wait_for_receipt(s, end_us);
    if (rc == 0)
        *response = zn_log_response_of(s->receipt, request->operation);
    return rc;
}

static int append(struct sender *s, int number, struct zn_text body)
{
    uint64_t begun_us = zn_clock_us();
    uint64_t end_us = begun_us + s->call.timeout_ms * ZN_MS;
    struct zn_log_request request = zn_command_log_request(s->o, ZN_LOG_COMMIT_INDEX);
    struct zn_log_response response;
    if (body.n > ZMQNET_ENTRY_MAX) {
        struct zn_problem why;
        zn_problem_too_large(&why, body.n, false, ZMQNET_ENTRY_MAX);
        return zn_command_problem(s->o, why.kind, why.hint, "message %d not sent: %s", number,
                                  why.message);
    }
    int rc = ask_log(s, &request, end_us, &response);
    if (rc == 0 && response.status == 0) {
        request.operation = ZN_LOG_APPEND;
        request.since = response.index;
        request.counts_crashes = true;
        request.body = body.bytes;
        request.body_bytes = body.n;
        rc = ask_log(s, &request, end_us, &response);
    }
    if (rc != 0)
        return report_not_sent(s, number, rc);
    return report_append(s, &response, zn_clock_us() - begun_us);
}

static int send_one(struct sender *s, int number, struct zn_text body)
{
    int rc;
    if (zn_command_signal((unsigned)(s->o->delay_us / 1000)) != 0)
        return report_not_sent(s, number, 0);
    if (s->o->ordered)
        return append(s, number, body);
    if (s->o->to != NULL)
        rc = zmqnet_request_async(s->node, s->o->to, body.bytes, body.n, &s->call, NULL, NULL);
    else
        rc = zmqnet_broadcast_async(s->node, body.bytes, body.n, &s->call, NULL, NULL);
    if (rc == 0)
        rc = wait_for_receipt(s, zn_clock_us() + s->call.timeout_ms * ZN_MS);
    if (rc != 0)
        return report_not_sent(s, number, rc);
    return report(s);
}

/* ---- the command ---- */

int zn_cmd_send(const struct zn_options *o)
{
    static struct sender s;
    static char *input[] = {"-"};
    char **messages = o->args_n > 0 ? o->args : input;
    int worst = 0;
    int n = o->args_n > 0 ? o->args_n : 1;
    s.o = o;
    s.peers = zn_command_peers(o, false);
    if ((o->to != NULL) + o->quorum_given + o->ordered > 1)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "",
                        "only one of --to, --quorum and --ordered can be given");
    s.call = zn_command_call(o);
    if (o->log_name != NULL && !o->ordered)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "add --ordered", "%s applies only to a replicated log",
                        o->shard_key != NULL ? "--shard-key" : "--log-name");
    check_input(&s, messages, n);
    zn_command_block_signals();
    s.node = zn_command_client(o, s.peers, o->name, true);
    for (int i = 0; i < n; i++) {
        const struct zn_text text = {.bytes = messages[i], .n = strlen(messages[i])};
        int code = send_one(&s, i + 1, strcmp(text.bytes, "-") == 0 ? s.input : text);
        if (code > worst)
            worst = code;
    }
    return worst;
}
