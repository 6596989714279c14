/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet query`: print the answer of the program's `query`; with --watch, each new one.
 *
 * A watch fails like any query until it has its first answer. From then on it outlasts outages, and
 * says on stderr when one begins and ends.
 */
#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/remedy.h"
#include "base/units.h"
#include "mesh/peers/placement.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "zmqnet_raft.h"

#define HOLD_MS 10000 /* of a blocking query; an outage shows after this time at the latest */
#define RETRY_MS 500

struct asker {
    const struct zn_options *o;
    zmqnet_node *node;
    int signal_fd;
    struct zn_text body;
    zmqnet_result *result; /* of the last query */
};

/* Exits after a signal, and when the reader of a watch has left: `| head -1` must not have to wait
 * for the next change. */
static void wait_for_queue(const struct asker *a)
{
    struct pollfd fds[] = {
        {.fd = a->o->watch ? STDOUT_FILENO : -1},
        {.fd = a->signal_fd, .events = POLLIN},
        {.fd = zmqnet_queue_fd(a->node, ZMQNET_QUEUE_RESULTS), .events = POLLIN},
    };
    if (poll(fds, sizeof fds / sizeof fds[0], -1) < 0 && errno != EINTR)
        zn_command_fail(a->o, ZN_PROBLEM_FAILED, "", "poll: %s", strerror(errno));
    bool is_interrupted = zn_command_signal(0) != 0;
    if (is_interrupted && !a->o->watch)
        zn_command_fail(a->o, ZN_PROBLEM_UNKNOWN, "", "interrupted before the answer arrived");
    if (is_interrupted || fds[0].revents != 0)
        zn_command_exit(0);
}

/* Replaces a->result. */
static void ask(struct asker *a, uint32_t timeout_ms, uint64_t known_hash)
{
    const struct zmqnet_raft_call call = {.timeout_ms = timeout_ms, .known_hash = known_hash};
    struct zmqnet_item item = {0};
    zmqnet_result_free(&a->result);
    int rc = zmqnet_raft_query_async(a->node, a->o->log_name, a->body.bytes, a->body.n, &call, NULL,
                                     NULL);
    while (rc == 0) {
        wait_for_queue(a);
        rc = zmqnet_take(a->node, ZMQNET_QUEUE_RESULTS, &item, 1, 0);
    }
    if (rc > 0 && item.data == NULL)
        rc = ZMQNET_ENOMEM;
    if (rc < 0)
        zn_command_fail(a->o, zn_problem_kind_of(rc), "", "%s", zmqnet_error_text(rc));
    a->result = item.data;
}

/* Returns the exit code. */
static int print_answer(const struct asker *a)
{
    const zmqnet_result *r = a->result;
    struct zn_problem refusal = {.exit = 0};
    struct zn_text out = {0};
    if (r->code != 0) {
        struct zn_text why = {0};
        zn_text_escaped(&why, r->reply, r->reply_bytes);
        zn_problem_set(&refusal, ZN_PROBLEM_REFUSED, "", "refused with code %d%s%s", r->code,
                       why.n > 0 ? ": " : "", zn_text_string(&why));
        zn_text_free(&why);
        zn_output_problem(&refusal);
    }
    if (a->o->json) {
        zn_json_add(&out, "{'v':1,'ok':%hhd,'code':%d,'bytes':%zu", (bool)(r->code == 0), r->code,
                    r->reply_bytes);
        zn_json_body(&out, "reply", r->reply_bytes > 0 ? r->reply : "", r->reply_bytes);
        zn_problem_json_end(r->code != 0 ? &refusal : NULL, &out);
    } else if (r->code == 0) {
        zn_text_escaped(&out, r->reply, r->reply_bytes);
        zn_text_add(&out, "\n");
    }
    zn_output_text(&out);
    return refusal.exit;
}

static bool is_sharded(const struct asker *a)
{
    char shard[ZN_NAME_MAX + 1];
    zmqnet_peers *peers = zmqnet_node_peers(a->node);
    bool has_shards = zn_shard_name_of_key(shard, peers, a->o->log_name, "", 0);
    zmqnet_peers_free(&peers);
    return has_shards;
}

static void describe_failure(const struct asker *a, struct zn_problem *problem)
{
    const zmqnet_result *r = a->result;
    const char *what = zmqnet_error_text(r->status);
    const char *hint = "to find the cause, run: zmqnet status";
    switch (r->status) {
    case ZMQNET_ENOLOG:
        what = "no such replicated log, or it does not accept queries from clients";
        hint = "check that the program answers queries and enables the option `clients`. If there "
               "are several logs, select one with --log-name";
        if (a->o->shard_key != NULL)
            hint = "check that the program answers queries and enables the option `clients`. To "
                   "check the number of shards in your peers file, run: zmqnet status";
        else if (is_sharded(a))
            hint = "the log is sharded, so select a shard with --shard-key";
        break;
    case ZMQNET_ENOLEADER: what = "no leader has confirmed the query in time"; break;
    case ZMQNET_EUNKNOWN: what = "the query was not answered"; break;
    case ZMQNET_EREPLY: hint = "look for the cause in the replicas' log messages"; break;
    default: break;
    }
    struct zn_text text = {0};
    if (a->o->name != NULL)
        zn_text_printf(&text, "%s: ", a->o->name);
    const bool is_fenced = r->status == ZMQNET_ECLUSTER && r->cause == ZMQNET_CAUSE_REMOVED;
    zn_text_add(&text, is_fenced ? ZN_FENCED_TEXT : what);
    if (r->cause == ZMQNET_CAUSE_NO_RIGHT || r->status == ZMQNET_ESECURITY)
        hint = "pass --key with a key that has the right \"read\"";
    if (r->cause != ZMQNET_CAUSE_NONE && !is_fenced)
        zn_text_printf(&text, " (%s)", zmqnet_cause_text(r->cause));
    zn_problem_set(problem, zn_problem_kind_for(r->status, r->cause), hint, "%s",
                   zn_text_string(&text));
    zn_text_free(&text);
}

/* Returns the exit code. */
static int report_failure(const struct asker *a)
{
    struct zn_problem problem;
    describe_failure(a, &problem);
    return zn_command_report(a->o, &problem);
}

static bool is_transient(const zmqnet_result *r)
{
    return zn_problem_is_outage(r->status, r->cause) || r->status == ZMQNET_EDIVERGED ||
           r->status == ZMQNET_EAPPLY;
}

/* With ordinary queries: a blocking one would not show the end of the outage before its timeout. */
static void outlast_outage(struct asker *a)
{
    struct zn_problem problem;
    describe_failure(a, &problem);
    if (!a->o->quiet)
        zn_output_warn("%s. The last answer may be stale. Trying again", problem.message);
    while (is_transient(a->result)) {
        if (zn_command_signal(RETRY_MS) != 0)
            zn_command_exit(0);
        ask(a, ZMQNET_TIMEOUT_MS, 0);
    }
    if (a->result->status == 0 && !a->o->quiet)
        zn_output_warn("watching again");
}

/* After the first answer. Returns the exit code. */
static int watch(struct asker *a)
{
    uint64_t hash = a->result->hash;
    while (!zn_output_gone()) {
        ask(a, HOLD_MS, hash);
        if (is_transient(a->result))
            outlast_outage(a);
        if (a->result->status == ZMQNET_EUNCHANGED)
            continue;
        if (a->result->status != 0)
            return report_failure(a);
        if (a->result->hash != hash)
            print_answer(a);
        hash = a->result->hash;
    }
    return 0;
}

int zn_cmd_query(const struct zn_options *o)
{
    static struct asker a;
    const zmqnet_peers *peers = zn_command_peers(o, false);
    zn_command_check_log_name(o);
    a.o = o;
    if (strcmp(o->args[0], "-") == 0)
        zn_command_read_input(o, &a.body);
    else
        a.body = (struct zn_text){.bytes = o->args[0], .n = strlen(o->args[0])};
    if (a.body.n > ZMQNET_ENTRY_MAX) {
        struct zn_problem problem;
        zn_problem_too_large(&problem, a.body.n, false, ZMQNET_ENTRY_MAX);
        return zn_command_report(o, &problem);
    }
    a.signal_fd = zn_command_signal_fd(o, 0);
    a.node = zn_command_client(o, peers, o->name, true);

    ask(&a, (uint32_t)((o->timeout_us + ZN_MS - 1) / ZN_MS), 0);
    if (a.result->status != 0)
        return report_failure(&a);
    int code = print_answer(&a);
    return o->watch ? watch(&a) : code;
}
