/* SPDX-License-Identifier: MIT */
/*
 * Puts forged messages straight into a mesh:
 *
 *     inject NODE from WHO KIND [key=value ...]
 *
 * The message arrives on the current connection between NODE and the process WHO, or on the
 * connection of a outsider named WHO.
 *
 * A PART stands for the next chunk of a long answer to the call id=.
 *
 * Keys: type= sender= id=NAME.INCARNATION-SEQ for=NAME.INCARNATION incarnation=NAME.INCARNATION
 * body= code= target= version= budget= quorum= low_watermark= file=other number= secret=.
 * An incarnation may also be a plain hex number. The other fields are those of an honest sender. A
 * HELLO with the word `proven` echoes NODE's secret.
 */
#include "base/limits.h"
#include "mesh/core/internal.h"
#include "sim.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static uint64_t incarnation_value(const struct sim *s, const char *text, size_t n)
{
    char name[ZN_NAME_MAX + 1];
    const char *dot = memchr(text, '.', n);
    if (!dot || dot == text || (size_t)(dot - text) >= sizeof name)
        return strtoull(text, NULL, 16);
    memcpy(name, text, (size_t)(dot - text));
    name[dot - text] = '\0';
    int node = sim_find(s, name);
    return node < 0 ? 0 : sim_incarnation_of(s, node, (uint32_t)strtoul(dot + 1, NULL, 10));
}

static struct zmqnet_id id_value(const struct sim *s, const char *text)
{
    const char *dash = strrchr(text, '-');
    if (!dash)
        return (struct zmqnet_id){0, 0};
    return (struct zmqnet_id){incarnation_value(s, text, (size_t)(dash - text)),
                              strtoull(dash + 1, NULL, 10)};
}

static long number(char **words, int n, const char *key, long otherwise)
{
    const char *text = sim_option(words, n, key);
    return text ? strtol(text, NULL, 10) : otherwise;
}

static const char *string(char **words, int n, const char *key, const char *otherwise)
{
    const char *text = sim_option(words, n, key);
    return text ? text : otherwise;
}

static struct zn_msg message_of(struct sim *s, enum zn_kind kind, char **w, int n)
{
    const char *id = sim_option(w, n, "id"), *incarnation = sim_option(w, n, "incarnation");
    const char *for_text = sim_option(w, n, "for"), *body = sim_option(w, n, "body");
    const zmqnet_peers *peers = sim_option(w, n, "file") ? s->peers_other : s->peers;
    struct zn_msg msg = {
        .type = (enum zn_type)number(w, n, "type", kind == ZN_SUBMIT ? ZN_SINGLE : ZN_BOUNCE),
        .kind = kind,
        .sender = string(w, n, "sender", ""),
        .target = string(w, n, "target", ""),
        .code = (int32_t)number(w, n, "code", 0),
        .attempts = (uint32_t)number(w, n, "attempts", 0),
        .budget_ms = (uint32_t)number(w, n, "budget", 1000),
        .quorum = (int32_t)number(w, n, "quorum", 0),
        .low_watermark = (uint64_t)number(w, n, "low_watermark", 0),
        .version = (uint32_t)number(w, n, "version", kind == ZN_HELLO ? ZN_PROTOCOL_VERSION : 0),
        .peers_hash = kind == ZN_HELLO ? peers->hash : 0,
        .id = id ? id_value(s, id) : (struct zmqnet_id){0, 0},
        .incarnation = incarnation ? incarnation_value(s, incarnation, strlen(incarnation)) : 0,
        .secret = (uint64_t)number(w, n, "secret", 0),
    };
    if (kind == ZN_HELLO)
        msg.id.seq = (uint64_t)number(w, n, "number", 1);
    if (for_text)
        msg.to_incarnation = incarnation_value(s, for_text, strlen(for_text));
    int rc = zn_blob_copy(body ? body : "", body ? strlen(body) : 0, &msg.body);
    assert(rc == 0);
    return msg;
}

static int outsider_of(struct sim *s, const char *name)
{
    for (int i = 0; i < s->outsiders_n; i++)
        if (strcmp(s->outsiders[i], name) == 0)
            return i;
    if (s->outsiders_n == SIM_OUTSIDERS_MAX)
        return -1;
    snprintf(s->outsiders[s->outsiders_n], sizeof s->outsiders[0], "%s", name);
    return s->outsiders_n++;
}

/* The connection between `node` and the other process; 0: none. */
static zn_return_address return_of(struct sim *s, int node, const char *who)
{
    int from = sim_find(s, who);
    if (from < 0) {
        int outsider = outsider_of(s, who);
        return outsider < 0 ? 0 : sim_outsider_return(outsider);
    }
    return from < s->replicas_n ? sim_pair(s, node, from)
                                : sim_peer_connection(s, sim_pair(s, from, s->nodes[node].self));
}

const char *sim_inject(struct sim *s, char **w, int n)
{
    int node = sim_find(s, w[1]), kind = sim_kind_find(w[4]);
    if (node < 0 || !sim_has_mesh(s, node) || kind < 0 || strcmp(w[2], "from") != 0)
        return "inject NODE from WHO KIND [key=value ...]";
    zn_return_address from = return_of(s, node, w[3]);
    if (from == 0)
        return "the two have no connection";
    struct zn_msg msg = message_of(s, (enum zn_kind)kind, w, n);
    int sender = sim_find(s, msg.sender);
    if (strcmp(w[n - 1], "proven") == 0 && sender >= 0 && sender < s->replicas_n) {
        msg.secret_heard = s->nodes[node].mesh->peers[sim_slot(s, node, sender)].link.secret;
        s->liars |= 1ull << sender;
    }
    bool pings = s->show_pings, hellos = s->show_hellos;
    s->show_pings = s->show_hellos = true;
    sim_say_msg(s, w[3], w[1], &msg, "(injected)");
    s->show_pings = pings;
    s->show_hellos = hellos;
    struct zn_event event = {.type = ZN_EV_MSG, .peer = -1, .from = from, .msg = &msg};
    event.principal.owner = (uint64_t)s->nodes_n + 1; /* behind those of turn.c */
    event.principal.origin = kind == ZN_BYE ? msg.incarnation : msg.id.origin;
    if (kind == ZN_PART)
        event = sim_chunk_event(s, node, from, msg.id);
    sim_ghost_asked(s, node, &msg);
    sim_feed(s, node, &event);
    zn_blob_drop(&msg.body);
    sim_run(s, s->now_us);
    return NULL;
}
