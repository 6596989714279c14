/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet diff FIRST..LAST`: entries of the replicated log, and what each replica has replied to
 * them.
 *
 * `zmqnet status` names the entry at which states diverged. Exit 1: no replica still has these
 * entries. docs/reference/log-protocol.md describes the protocol.
 *
 * With --accept, each replica ends its alarm about one of these entries, and compares none of the
 * entries so far again.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/id.h"
#include "base/limits.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

#define QUERY_MS 2000
#define ACCEPT_MS 5000

/* The first entry that a replica has from some index on. */
struct entry {
    const char *name;            /* of the replica; NULL: it does not answer */
    struct zn_log_answer answer; /* with an index of 0 if there is none */
};

struct diff {
    const struct zn_options *o;
    const zmqnet_peers *peers;
    struct entry entries[ZN_REPLICAS_MAX];
    int n;
    struct zn_problem problem; /* of a replica that does not answer; exit 0: there is none */
};

static uint64_t index_of(const struct entry *e)
{
    return e->name != NULL ? e->answer.response.index : 0;
}

static void fetch_entry(struct diff *d, struct entry *e, uint64_t index)
{
    if (e->name == NULL)
        return;
    struct zn_log_request request = zn_command_log_request(d->o, ZN_LOG_ENTRY);
    request.index = index;
    zmqnet_receipt_free(&e->answer.receipt);
    e->answer = zn_command_ask_log(d->o, e->name, &request, QUERY_MS);
    if (e->answer.response.status == 0)
        return;
    zn_command_log_problem(&e->answer, e->name, d->peers, &d->problem);
    e->name = NULL;
}

/* ---- output ---- */

static void put_text(struct zn_text *out, const void *beginning, size_t shown_bytes, uint64_t bytes)
{
    zn_text_escaped(out, beginning, shown_bytes);
    if (bytes > shown_bytes)
        zn_text_printf(out, "... (%ju bytes)", bytes);
    zn_text_add(out, "\n");
}

static void put_reply(const struct diff *d, const struct entry *e, struct zn_text *out)
{
    const struct zn_log_response *r = &e->answer.response;
    char hash[17];
    snprintf(hash, sizeof hash, "%016" PRIx64, r->entry.reply_hash);
    if (d->o->json) {
        zn_json_add(out, "{'name':%s,'code':%d,'bytes':%ju,'hash':%s", e->name, r->code,
                    r->entry.reply_bytes, hash);
        zn_json_body(out, "reply", r->reply, r->reply_bytes);
        zn_json_add(out, "}");
        return;
    }
    zn_text_printf(out, "  %-*s  %.8s  ", zn_command_names_width(d->peers), e->name, hash);
    if (r->code != 0)
        zn_text_printf(out, "refused with code %d: ", r->code);
    put_text(out, r->reply, r->reply_bytes, r->entry.reply_bytes);
}

static void put_entry(const struct diff *d, const struct entry *first)
{
    const struct zn_log_entry *entry = &first->answer.response.entry;
    uint64_t index = index_of(first);
    struct zn_text out = {0};
    if (d->o->json) {
        zn_json_add(&out, "{'v':1,'index':%ju,'id':%s,'bytes':%ju", index, ZN_ID(entry->id),
                    entry->bytes);
        zn_json_body(&out, "message", entry->beginning, entry->beginning_bytes);
        zn_json_add(&out, "'replies':[");
    } else {
        zn_text_printf(&out, "%ju  %s  ", index, ZN_ID(entry->id));
        put_text(&out, entry->beginning, entry->beginning_bytes, entry->bytes);
    }
    for (const struct entry *e = d->entries; e < d->entries + d->n; e++) {
        if (index_of(e) != index)
            continue;
        if (e->answer.response.entry.has_result)
            put_reply(d, e, &out);
        else if (!d->o->json)
            zn_text_printf(&out, "  %-*s  (the reply is no longer stored)\n",
                           zn_command_names_width(d->peers), e->name);
    }
    if (d->o->json)
        zn_json_add(&out, "]}\n");
    zn_output_text(&out);
}

/* ---- --accept ---- */

/* Directly: only a replica that has seen the client's key knows its right. Returns an exit code. */
static int accept_at(const struct diff *d, const char *name, uint64_t first, uint64_t last)
{
    struct zn_log_request request = zn_command_log_request(d->o, ZN_LOG_ACCEPT);
    struct zn_problem problem = {0};
    struct zn_text out = {0};
    request.index = first;
    request.last_index = last;
    zn_command_client(d->o, d->peers, name, true);
    struct zn_log_answer answer = zn_command_ask_log(d->o, NULL, &request, ACCEPT_MS);
    if (answer.response.status != 0)
        zn_command_log_problem(&answer, name, d->peers, &problem);
    zmqnet_receipt_free(&answer.receipt);
    if (problem.exit != 0)
        return zn_command_report(d->o, &problem);
    if (d->o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'name':%s}\n", name);
    else
        zn_text_printf(&out, "%-*s  has no alarm now\n", zn_command_names_width(d->peers), name);
    zn_output_text(&out);
    return 0;
}

/* Otherwise a diverged replica might serve again while nobody is there to contradict it. */
static void exit_unless_all_answer(const struct diff *d)
{
    const struct zn_log_request request = zn_command_log_request(d->o, ZN_LOG_POSITION);
    for (int i = 0; i < d->n; i++) {
        const char *name = d->entries[i].name;
        zn_command_client(d->o, d->peers, name, true);
        struct zn_log_answer answer = zn_command_ask_log(d->o, NULL, &request, ACCEPT_MS);
        if (answer.response.status != 0) {
            struct zn_problem problem;
            zn_command_log_problem(&answer, name, d->peers, &problem);
            zn_output_warn("no alarm was cleared, because --accept requires an answer from every "
                           "member and observer");
            zn_command_exit(zn_command_report(d->o, &problem));
        }
        zmqnet_receipt_free(&answer.receipt);
    }
}

/* Returns the highest exit code. */
static int accept_at_all(const struct diff *d, uint64_t first, uint64_t last)
{
    exit_unless_all_answer(d);
    int worst = 0;
    for (int i = 0; i < d->n; i++) {
        int code = accept_at(d, d->entries[i].name, first, last);
        if (code > worst)
            worst = code;
    }
    return worst;
}

/* ---- the command ---- */

/* Returns the last entry that was shown; 0: there was none. */
static uint64_t show(struct diff *d, uint64_t first, uint64_t last)
{
    uint64_t shown = 0;
    for (uint64_t index = first; index <= last && !zn_output_gone(); index = shown + 1) {
        const struct entry *next = NULL;
        for (struct entry *e = d->entries; e < d->entries + d->n; e++) {
            fetch_entry(d, e, index);
            if (index_of(e) != 0 && (next == NULL || index_of(e) < index_of(next)))
                next = e;
        }
        if (next == NULL || index_of(next) > last)
            break;
        put_entry(d, next);
        shown = index_of(next);
    }
    return shown;
}

int zn_cmd_diff(const struct zn_options *o)
{
    static struct diff d;
    uint64_t first, last;
    zn_command_range(o, o->args[0], &first, &last);
    d.o = o;
    d.peers = zn_command_peers(o, false);
    for (size_t i = 0; i < zmqnet_peers_count(d.peers); i++) {
        const struct zmqnet_replica *p = zmqnet_peers_get(d.peers, i);
        enum zmqnet_role role = zmqnet_peers_role(d.peers, o->log_name, p->name);
        if (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_OBSERVER)
            d.entries[d.n++].name = p->name;
    }
    if (o->accept)
        return accept_at_all(&d, first, last);
    zn_command_client(o, d.peers, NULL, true);
    bool is_empty = show(&d, first, last) == 0;
    if (is_empty && d.problem.exit != 0)
        return zn_command_report(o, &d.problem);
    if (is_empty)
        zn_command_fail(o, ZN_PROBLEM_FAILED, "", "no replica remembers the entries %s",
                        o->args[0]);
    if (d.problem.exit != 0)
        zn_output_problem(&d.problem);
    return 0;
}
