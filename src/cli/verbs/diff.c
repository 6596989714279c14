/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet diff FIRST..LAST`: entries of the replicated log, and what each replica has replied to
 * them.
 *
 * `zmqnet status` names the entry at which states diverged. Exit 1: no replica still has these
 * entries. docs/raft.md describes the protocol.
 *
 * With --accept, each replica ends its alarm about one of these entries, and compares none of the
 * entries so far again.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/id.h"
#include "cli/command.h"
#include "cli/output.h"
#include "cli/verbs/verbs.h"
#include "format/receipt.h"
#include "wire/log_protocol.h"

#define QUERY_MS 2000
#define ACCEPT_MS 5000

/* The first entry that a replica has from some index on. */
struct entry {
    const char *name;        /* of the replica; NULL: it does not answer */
    zmqnet_receipt *receipt; /* with the texts */
    uint64_t index;          /* 0: there is none */
    uint64_t bytes, reply_bytes;
    int code; /* -1: the reply is not known any more */
    char id[ZN_ID_TEXT_MAX], hash[17];
    const char *text, *reply;
};

struct diff {
    const struct zn_options *o;
    const zmqnet_peers *peers;
    struct entry entries[ZN_REPLICAS_MAX];
    int n;
    struct zn_problem problem; /* of a replica that does not answer; exit 0: there is none */
};

static size_t shown(uint64_t bytes, size_t max) { return bytes < max ? (size_t)bytes : max; }

/* The reply is untrusted input. */
static void parse_entry(struct entry *e)
{
    const char *reply = e->receipt->deliveries[0].reply;
    size_t bytes = e->receipt->deliveries[0].reply_bytes;
    char line[160] = "";
    int n = 0;
    if (bytes > 0)
        snprintf(line, sizeof line, "%.*s", (int)bytes, reply);
    uint64_t index;
    if (sscanf(line, "%" SCNu64 " %37s %" SCNu64 " %d %" SCNu64 " %16s%n", &index, e->id, &e->bytes,
               &e->code, &e->reply_bytes, e->hash, &n) != 6)
        return;
    size_t text = (size_t)n + 1;
    size_t end = text + shown(e->bytes, ZN_DIFF_ENTRY_BYTES);
    e->text = reply + text;
    e->reply = reply + end;
    if (bytes == end + shown(e->reply_bytes, ZN_DIFF_REPLY_BYTES))
        e->index = index;
}

static void fetch_entry(struct diff *d, struct entry *e, uint64_t index)
{
    char message[32];
    snprintf(message, sizeof message, "ENTRY %" PRIu64 "\n", index);
    zmqnet_receipt_free(&e->receipt);
    e->index = 0;
    if (e->name == NULL)
        return;
    e->receipt = zn_command_log_request(d->o, e->name, message, QUERY_MS);
    if (e->receipt->status == 0) {
        parse_entry(e);
        return;
    }
    zn_receipt_problem(e->receipt, e->name, d->peers, &d->problem);
    e->name = NULL;
}

/* ---- output ---- */

static void put_text(struct zn_text *out, const char *text, uint64_t bytes, size_t max)
{
    zn_text_escaped(out, text, shown(bytes, max));
    if (bytes > max)
        zn_text_printf(out, "... (%ju bytes)", bytes);
    zn_text_add(out, "\n");
}

static void put_reply(const struct diff *d, const struct entry *e, struct zn_text *out)
{
    if (d->o->json) {
        zn_json_add(out, "{'name':%s,'code':%d,'bytes':%ju,'hash':%s", e->name, e->code,
                    e->reply_bytes, e->hash);
        zn_json_body(out, "reply", e->reply, shown(e->reply_bytes, ZN_DIFF_REPLY_BYTES));
        zn_json_add(out, "}");
        return;
    }
    zn_text_printf(out, "  %-*s  %.8s  ", zn_command_names_width(d->peers), e->name, e->hash);
    if (e->code != 0)
        zn_text_printf(out, "refused with code %d: ", e->code);
    put_text(out, e->reply, e->reply_bytes, ZN_DIFF_REPLY_BYTES);
}

static void put_entry(const struct diff *d, const struct entry *first)
{
    struct zn_text out = {0};
    if (d->o->json) {
        zn_json_add(&out, "{'v':1,'index':%ju,'id':%s,'bytes':%ju", first->index, first->id,
                    first->bytes);
        zn_json_body(&out, "message", first->text, shown(first->bytes, ZN_DIFF_ENTRY_BYTES));
        zn_json_add(&out, "'replies':[");
    } else {
        zn_text_printf(&out, "%ju  %s  ", first->index, first->id);
        put_text(&out, first->text, first->bytes, ZN_DIFF_ENTRY_BYTES);
    }
    for (const struct entry *e = d->entries; e < d->entries + d->n; e++)
        if (e->index == first->index && e->code >= 0)
            put_reply(d, e, &out);
    if (d->o->json)
        zn_json_add(&out, "]}\n");
    zn_output_text(&out);
}

/* ---- --accept ---- */

/* Directly: only a replica that has seen the client's key knows its right. Returns an exit code. */
static int accept_at(const struct diff *d, const char *name, uint64_t first, uint64_t last)
{
    char message[64];
    struct zn_problem problem = {0};
    struct zn_text out = {0};
    snprintf(message, sizeof message, "ACCEPT %" PRIu64 " %" PRIu64 "\n", first, last);
    zn_command_client(d->o, d->peers, name, true);
    zmqnet_receipt *r = zn_command_log_request(d->o, NULL, message, ACCEPT_MS);
    const struct zmqnet_delivery *answer = r->status == ZMQNET_EREFUSED ? r->deliveries : NULL;
    if (answer && zn_log_refusal_decode(answer->reply, answer->reply_bytes) == ZMQNET_ESECURITY)
        zn_problem_set(&problem, ZN_PROBLEM_SECURITY, "use a key that may \"operate\"",
                       "%s: the right of this key does not allow this", name);
    else if (r->status != 0)
        zn_receipt_problem(r, name, d->peers, &problem);
    zmqnet_receipt_free(&r);
    if (problem.exit != 0)
        return zn_command_report(d->o, &problem);
    if (d->o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'name':%s}\n", name);
    else
        zn_text_printf(&out, "%-*s  has no alarm\n", zn_command_names_width(d->peers), name);
    zn_output_text(&out);
    return 0;
}

/* Otherwise a diverged replica might serve again while nobody is there to contradict it. */
static void exit_unless_all_answer(const struct diff *d)
{
    for (int i = 0; i < d->n; i++) {
        const char *name = d->entries[i].name;
        zn_command_client(d->o, d->peers, name, true);
        zmqnet_receipt *r = zn_command_log_request(d->o, NULL, "POSITION\n", ACCEPT_MS);
        if (r->status != 0) {
            struct zn_problem problem;
            zn_receipt_problem(r, name, d->peers, &problem);
            zn_output_warn("no alarm was ended: all members and observers have to answer");
            zn_command_exit(zn_command_report(d->o, &problem));
        }
        zmqnet_receipt_free(&r);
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
            if (e->index != 0 && (next == NULL || e->index < next->index))
                next = e;
        }
        if (next == NULL || next->index > last)
            break;
        put_entry(d, next);
        shown = next->index;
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
        if (p->role == ZMQNET_ROLE_MEMBER || p->role == ZMQNET_ROLE_OBSERVER)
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
