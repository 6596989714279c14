/* SPDX-License-Identifier: MIT */
#include "tools/text/receipt.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tools/text/hints.h"

/* The address by which the coordinator reaches a replica; "" if the coordinator has a different
 * peers file. */
static const char *endpoint_of(const zmqnet_receipt *r, const zmqnet_peers *peers, const char *name)
{
    return r->config_differs ? "" : zn_hint_endpoint(peers, name);
}

/* ---- problems ---- */

/* "alpha refused with code 3: text, charlie never sent (connection refused, localhost:3266)".
 * Leaves out deliveries that were not tried because another replica refused. */
static void describe_deliveries(const zmqnet_receipt *r, const zmqnet_peers *peers,
                                struct zn_text *out)
{
    for (size_t i = 0; i < r->deliveries_n; i++) {
        const struct zmqnet_delivery *delivery = &r->deliveries[i];
        bool answered =
            delivery->outcome == ZMQNET_OUTCOME_SELF || delivery->outcome == ZMQNET_OUTCOME_ACKED;
        bool skipped = r->status == ZMQNET_EREFUSED && delivery->outcome != ZMQNET_OUTCOME_REFUSED;
        if (answered || skipped)
            continue;
        zn_text_printf(out, "%s%s ", out->n > 0 ? ", " : "", delivery->name);
        if (delivery->outcome == ZMQNET_OUTCOME_REFUSED) {
            zn_text_printf(out, "refused with code %" PRId32 "%s", delivery->code,
                           delivery->reply_bytes > 0 ? ": " : "");
            zn_text_escaped(out, delivery->reply, delivery->reply_bytes);
            continue;
        }
        zn_text_add(out, delivery->outcome == ZMQNET_OUTCOME_UNKNOWN ? "unknown" : "never sent");
        if (delivery->cause != ZMQNET_CAUSE_NONE)
            zn_text_printf(out, " (%s)",
                           ZN_CAUSE(endpoint_of(r, peers, delivery->name), delivery->cause));
    }
}

/* The failed delivery of a request to one replica; NULL if the coordinator was not reached or did
 * not answer. */
static const struct zmqnet_delivery *failing_delivery(const zmqnet_receipt *r, const char *via)
{
    bool is_forwarded =
        r->deliveries_n == 1 && r->via[0] != '\0' && strcmp(r->deliveries[0].name, via) != 0;
    if (!is_forwarded || r->cause == ZMQNET_CAUSE_NONE || r->deliveries[0].cause != r->cause)
        return NULL;
    return &r->deliveries[0];
}

/* Whether the same message can succeed later, although nobody has changed anything. */
static bool is_transient(enum zmqnet_cause cause)
{
    switch (cause) {
    case ZMQNET_CAUSE_RESTARTED:
    case ZMQNET_CAUSE_QUEUE_FULL:
    case ZMQNET_CAUSE_NO_TURN:
    case ZMQNET_CAUSE_PEER_FULL:
    case ZMQNET_CAUSE_INTERRUPTED:
    case ZMQNET_CAUSE_EVICTED: return true;
    default: return false;
    }
}

static void choose_hint(const zmqnet_receipt *r, const char *via, char hint[ZN_HINT_MAX])
{
    const struct zmqnet_delivery *delivery = failing_delivery(r, via);
    const char *text = "";
    const char *name = delivery != NULL ? delivery->name : via;
    if (r->status == ZMQNET_ENEVERSENT || r->status == ZMQNET_EFULL) {
        char remedy[ZN_REMEDY_MAX];
        if (r->status == ZMQNET_EFULL || is_transient(r->cause))
            text = "send again later";
        else if (name[0] != '\0')
            text = zn_remedy(name, r->cause, false, remedy);
        if (text[0] == '\0')
            text = "to find the cause, run: zmqnet status";
        snprintf(hint, ZN_HINT_MAX, "nothing was delivered. %c%s", toupper((unsigned char)text[0]),
                 text + 1);
        return;
    }
    if (r->status == ZMQNET_ENOQUORUM && r->need > r->have && r->have * 2 > r->of)
        text = "a majority has handled the message, and would handle it again if you resent it. If "
               "a majority is enough, use --quorum majority for future messages (over HTTP, "
               "quorum=majority)";
    else if (r->status == ZMQNET_ENOQUORUM)
        text = "the replicas that acknowledged have handled the message, and would handle it again "
               "if you resent it. To see which replicas are up, run: zmqnet status";
    else if (r->status == ZMQNET_EUNKNOWN)
        text = "check whether the message took effect before you send it again";
    snprintf(hint, ZN_HINT_MAX, "%s", text);
}

int zn_receipt_problem(const zmqnet_receipt *r, const char *via, const zmqnet_peers *peers,
                       struct zn_problem *problem)
{
    struct zn_text deliveries = {0};
    char hint[ZN_HINT_MAX];
    if (r->status == 0)
        return 0;
    choose_hint(r, via, hint);
    describe_deliveries(r, peers, &deliveries);
    const char *why = ZN_CAUSE(zn_hint_endpoint(peers, via), r->cause);
    if (r->cause == ZMQNET_CAUSE_NONE)
        why = zmqnet_error_text(r->status);
    const char *who = deliveries.n > 0 && !deliveries.failed ? deliveries.bytes : why;
    enum zn_problem_kind kind = zn_problem_kind_for(r->status, r->cause);
    if (r->status == ZMQNET_ENOQUORUM)
        zn_problem_set(problem, kind, hint,
                       "%s: no quorum, %u/%u replicas acknowledged, but the quorum is %u: %s", via,
                       r->have, r->of, r->need, who);
    else if (r->status == ZMQNET_EREFUSED)
        zn_problem_set(problem, kind, hint, "%s", who);
    else if (failing_delivery(r, via) != NULL)
        zn_problem_set(problem, kind, hint, "%s: %s", via, who);
    else if (via[0] == '\0')
        zn_problem_set(problem, kind, hint, "%s: %s", zmqnet_error_text(r->status), why);
    else
        zn_problem_set(problem, kind, hint, "%s: %s (%s)", via, zmqnet_error_text(r->status), why);
    zn_text_free(&deliveries);
    return problem->exit;
}

/* ---- text ---- */

void zn_receipt_text(const zmqnet_receipt *r, const char *via, const zmqnet_peers *peers,
                     struct zn_text *out)
{
    zn_text_printf(out, "%s  %s  quorum %u/%u in %s\n", via[0] != '\0' ? via : "no replica",
                   ZN_ID(r->id), r->have, r->of, ZN_DURATION(r->elapsed_us));
    size_t table = out->n;
    for (size_t i = 0; i < r->deliveries_n; i++) {
        const struct zmqnet_delivery *d = &r->deliveries[i];
        bool sent = d->outcome != ZMQNET_OUTCOME_NEVER_SENT;
        bool answered = sent && d->outcome != ZMQNET_OUTCOME_UNKNOWN;
        /* The first line names the coordinator, so its delivery is left out if there is nothing to
         * add. */
        if (r->deliveries_n > 1 && d->outcome == ZMQNET_OUTCOME_SELF && d->reply_bytes == 0)
            continue;
        const char *outcome = sent ? zmqnet_outcome_name(d->outcome) : "never sent";
        zn_text_printf(out, "  %s\t%s\t", d->name, outcome);
        if (answered)
            zn_text_printf(out, "%s", ZN_DURATION(d->rtt_us));
        else
            zn_text_printf(out, "%s", ZN_CAUSE(endpoint_of(r, peers, d->name), d->cause));
        if (d->outcome == ZMQNET_OUTCOME_REFUSED)
            zn_text_printf(out, "  code %" PRId32, d->code);
        if (d->reply_bytes > 0)
            zn_text_add(out, "  ");
        zn_text_escaped(out, d->reply, d->reply_bytes);
        zn_text_add(out, "\n");
    }
    zn_text_columns(out, table);
}

/* ---- JSON ---- */

void zn_delivery_json(const struct zmqnet_delivery *delivery, struct zn_text *out)
{
    enum zmqnet_outcome outcome = delivery->outcome;
    zn_json_add(out, "{'name':%s,'outcome':%s", delivery->name, zmqnet_outcome_name(outcome));
    if (outcome == ZMQNET_OUTCOME_ACKED || outcome == ZMQNET_OUTCOME_REFUSED)
        zn_json_add(out, "'rtt_us':%u", delivery->rtt_us);
    if (outcome == ZMQNET_OUTCOME_REFUSED)
        zn_json_add(out, "'code':%d", delivery->code);
    if (delivery->reply_bytes > 0)
        zn_json_body(out, "reply", delivery->reply, delivery->reply_bytes);
    if (outcome == ZMQNET_OUTCOME_UNKNOWN || outcome == ZMQNET_OUTCOME_NEVER_SENT)
        zn_json_add(out, "'why':%s", zmqnet_cause_text(delivery->cause));
    zn_json_add(out, "}");
}

void zn_receipt_json(const zmqnet_receipt *r, const char *via, const struct zn_problem *problem,
                     struct zn_text *out)
{
    zn_json_add(out,
                "{'v':1,'ok':%hhd,'id':%s,'via':%s,'quorum':{'need':%u,'have':%u,'of':%u},"
                "'elapsed_us':%ju,'attempts':%u,'peers':[",
                (bool)(r->status == 0), ZN_ID(r->id), via, r->need, r->have, r->of, r->elapsed_us,
                r->attempts);
    for (size_t i = 0; i < r->deliveries_n; i++)
        zn_delivery_json(&r->deliveries[i], out);
    zn_json_add(out, "]");
    zn_problem_json_end(r->status != 0 ? problem : NULL, out);
}

void zn_append_problem(const char *via, int status, struct zn_problem *problem)
{
    if (status == ZMQNET_ENOLOG)
        zn_problem_set(problem, ZN_PROBLEM_CONFIG,
                       "check that the replica's program opens a log that accepts clients. If that "
                       "program is `zmqnet serve`, it needs --data",
                       "%s keeps no replicated log", via);
    else if (status == ZMQNET_ENOLEADER)
        zn_problem_set(
            problem, ZN_PROBLEM_NO_QUORUM, "to see which replicas are up, run: zmqnet status",
            "%s: the message was not appended, because no leader was elected in time", via);
    else if (status == ZMQNET_ECLUSTER)
        zn_problem_set(
            problem, ZN_PROBLEM_FAILED, "to see why, run: zmqnet status",
            "%s refuses requests, because it is not set up, or is joining, recovering or fenced",
            via);
    else if (status == ZMQNET_ECONFLICT)
        zn_problem_set(problem, ZN_PROBLEM_FAILED,
                       "to see which replicas have which log, run: zmqnet status",
                       "%s refuses requests, because another replica has an unrelated log", via);
    else if (status == ZMQNET_EDIVERGED)
        zn_problem_set(
            problem, ZN_PROBLEM_FAILED,
            "to see which replicas still serve, and how to repair the others, run: zmqnet status",
            "%s refuses requests, because its state differs from that of other members or from its "
            "own earlier results",
            via);
    else if (status == ZMQNET_EAPPLY)
        zn_problem_set(problem, ZN_PROBLEM_FAILED,
                       "use another replica, and look for the cause in this replica's log messages",
                       "%s refuses requests, because it cannot apply an entry", via);
    else if (status == ZMQNET_EFULL)
        zn_problem_set(problem, ZN_PROBLEM_FULL,
                       "to see whether a disk is full, run: zmqnet status",
                       "%s: the message was not appended, because the log is overloaded or its "
                       "disks are full",
                       via);
    else if (status == ZMQNET_EUNKNOWN)
        zn_problem_set(problem, ZN_PROBLEM_UNKNOWN,
                       "check whether the message took effect before you send it again. To check "
                       "the replicated log, run: zmqnet status",
                       "%s: the message was not applied in time, but it may still take effect",
                       via);
    else
        zn_problem_set(problem, zn_problem_kind_of(status), "", "%s: %s", via,
                       zmqnet_error_text(status));
}

void zn_abort_problem(const char *via, const void *reply, size_t reply_bytes,
                      struct zn_problem *problem)
{
    struct zn_text why = {0};
    zn_text_escaped(&why, reply, reply_bytes);
    zn_problem_set(problem, ZN_PROBLEM_REFUSED, "",
                   "%s: the transaction has changed nothing, because %s", via,
                   zn_text_string(&why));
    zn_text_free(&why);
}

void zn_refusal_problem(const struct zn_appended *append, struct zn_problem *problem)
{
    struct zn_text why = {0};
    zn_text_escaped(&why, append->reply, append->reply_bytes);
    zn_problem_set(problem, ZN_PROBLEM_REFUSED, "", "%s refused entry %ju with code %d%s%s",
                   append->via, (uintmax_t)append->index, append->code, why.n > 0 ? ": " : "",
                   zn_text_string(&why));
    zn_text_free(&why);
}

void zn_append_text(const struct zn_appended *append, struct zn_text *out)
{
    zn_text_printf(out, "%s  %s  entry %ju in %s\n", append->via, ZN_ID(append->id),
                   (uintmax_t)append->index, ZN_DURATION(append->elapsed_us));
    if (append->reply_bytes > 0) {
        zn_text_escaped(out, append->reply, append->reply_bytes);
        zn_text_add(out, "\n");
    }
}

void zn_append_json(const struct zn_appended *append, const struct zn_problem *problem,
                    struct zn_text *out)
{
    zn_json_add(out, "{'v':1,'ok':%hhd,'id':%s,'via':%s", (bool)(problem == NULL),
                ZN_ID(append->id), append->via);
    if (problem == NULL)
        zn_json_add(out, "'leader':%s,'index':%ju", append->leader, append->index);
    zn_json_add(out, "'elapsed_us':%ju", append->elapsed_us);
    if (append->reply_bytes > 0)
        zn_json_body(out, "reply", append->reply, append->reply_bytes);
    if (append->is_reply_lost)
        zn_json_add(out, "'reply_lost':true");
    if (append->code > 0)
        zn_json_add(out, "'code':%d", append->code);
    zn_problem_json_end(problem, out);
}
