/* SPDX-License-Identifier: MIT */
/*
 * A sync is one request to each other machine, over a connection of its own. It works without a
 * leader, and without a link in the mesh. The answer is one of these:
 *
 * - the machine's lineage, its reports, its address hints, and its document if that is later;
 * - a notice with only its lineage, if that machine has retired our key.
 *
 * Each request also says where its sender listens. That is how the others find a machine whose
 * address has changed.
 */
#include <errno.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "cluster/internal.h"
#include "log/actor/actor.h"
#include "log/group/group.h"
#include "mesh/loop/module.h"
#include "os/clock.h"

/* ---- addresses ---- */

struct zn_host_port zn_sync_host_of(const union zn_address *address)
{
    char text[ZN_ADDRESS_TEXT_MAX];
    struct zn_host_port parsed = {0};
    union zn_address with_port = *address;
    with_port.v4.sin_port = htons(1); /* at the same offset for IPv6 */
    (void)zn_host_port_parse(zn_address_text(&with_port, text), 0, &parsed);
    return parsed;
}

void zn_sync_announce(json_t **request, const char *advertised, const char *listen_host,
                      const char *address)
{
    struct zn_host_port own = {0};
    (void)zn_host_port_parse(address, 0, &own);
    if (advertised[0] || strcmp(own.host, listen_host) == 0)
        zn_json_put(request, "address", json_string(advertised[0] ? advertised : address));
    else
        zn_json_put(request, "port", json_integer(own.port));
}

bool zn_sync_announced(const json_t *request, const struct zn_remote *remote,
                       char address[ZN_ENDPOINT_MAX + 1])
{
    const char *text = json_string_value(json_object_get(request, "address"));
    struct zn_host_port found = zn_sync_host_of(&remote->there);
    uint64_t port;
    if (text ? !zn_host_port_parse(text, 0, &found)
             : !zn_json_get_number(request, "port", UINT16_MAX, &port) || !port || !found.host[0])
        return false;
    if (!text)
        found.port = (uint16_t)port;
    zn_host_port_write(&found, address);
    return true;
}

void zn_candidates_add(struct zn_candidates *candidates, const char *name, const char *address)
{
    for (const struct zn_candidate *c = candidates->at; c < candidates->at + candidates->n; c++)
        if (strcmp(c->name, name) == 0 && strcmp(c->address, address) == 0)
            return;
    if (candidates->n == ZN_CANDIDATES_MAX || strlen(address) > ZN_ENDPOINT_MAX)
        return;
    stpcpy(candidates->at[candidates->n].name, name);
    stpcpy(candidates->at[candidates->n++].address, address);
}

/* ---- this machine's own reports ---- */

static json_t *write_report(const char *machine, const struct zmqnet_raft_status *status,
                            const zmqnet_raft *log, uint32_t version)
{
    return zn_view_write_report(machine, status, version, zn_group_count_voters(log->group));
}

json_t *zn_sync_reports(struct zn_cluster *cluster)
{
    const struct zn_logs *logs = zn_logs_of(cluster->node);
    const zmqnet_status *status = zn_node_own_status(cluster->node);
    zmqnet_raft *handles[ZN_RAFT_LOGS_MAX];
    size_t n = logs ? zn_logs_list(logs, handles) : 0;
    json_t *reports = json_array();
    assert(n == status->logs_n);
    for (size_t i = 0; i < n; i++)
        zn_json_append(&reports, write_report(status->name, &status->logs[i], handles[i],
                                              handles[i]->actor->options->version));
    if (cluster->system_log) {
        struct zmqnet_raft_status log;
        zn_log_describe(cluster->system_log, &log, status->peers, status->peers_n);
        zn_json_append(&reports, write_report(status->name, &log, cluster->system_log, 1));
    }
    ZN_EACH_LOG (row, &cluster->shown.catalog) {
        const bool was_closed = row->open && row->open->actor->is_detached;
        if (was_closed || (!row->open && row->data != ZN_DATA_NONE))
            zn_json_append(&reports,
                           zn_view_write_dormant(row->name, was_closed, row->data == ZN_DATA_LOST));
    }
    return reports;
}

/* ---- a round of requests ---- */

struct round {
    struct zn_cluster *cluster;
    enum zn_sync_kind kind;
    bool awaits_all; /* every address, even if its machine has answered at another one */
    json_t *own_reports;
    uint64_t connected; /* the machines to which the mesh is connected */
    bool is_isolated;   /* there is none */

    /* Each target is a machine at one address. The hints come before the candidates. */
    size_t n, max;
    struct zn_exchange *exchanges;
    struct target {
        char name[ZN_NAME_MAX + 1];
        bool is_connected;
        json_t *answer;
    } * targets;
};

/* The thread waits meanwhile, so its document does not change. */
static void look_at_node(struct zn_cluster *cluster, void *arg)
{
    struct round *round = arg;
    const struct zn_document *document = &cluster->state.document;
    round->own_reports = zn_sync_reports(cluster);
    for (size_t i = 0; i < document->machines_n; i++)
        if (zn_node_is_up(cluster->node, zn_node_find(cluster->node, document->machines[i].name)))
            round->connected |= zn_machine_bit(i);
    round->connected &= ~zn_machine_bit((size_t)zn_document_find(document, cluster->state.name));
    round->is_isolated = round->connected == 0;
}

static bool round_open(struct round *round, size_t max)
{
    round->max = max;
    round->exchanges = calloc(max, sizeof *round->exchanges);
    round->targets = calloc(max, sizeof *round->targets);
    return round->exchanges && round->targets;
}

static void round_close(struct round *round)
{
    for (size_t i = 0; i < round->n; i++)
        json_decref(round->targets[i].answer);
    free(round->exchanges);
    free(round->targets);
    json_decref(round->own_reports);
}

static void add_target(struct round *round, const char *name, const uint8_t key[ZN_KEY_BYTES],
                       const char *address)
{
    assert(round->n < round->max);
    stpcpy(round->targets[round->n].name, name);
    stpcpy(round->exchanges[round->n].address, address);
    memcpy(round->exchanges[round->n++].key, key, ZN_KEY_BYTES);
}

/* The first key works throughout a rotation, because a machine answers to its former keys. */
static void add_machine(struct round *round, int index, const char *address)
{
    const struct zn_machine_state *state = &round->cluster->state;
    const struct zn_machine *machine = &state->document.machines[index];
    bool is_connected = (round->connected & zn_machine_bit((size_t)index)) != 0;
    if (strcmp(machine->name, state->name) == 0 || machine->phase == ZN_MACHINE_STOLEN ||
        (round->kind == ZN_SYNC_CONNECTED && !is_connected))
        return;
    round->targets[round->n].is_connected = is_connected;
    add_target(round, machine->name, machine->keys.bytes[0], address);
}

static bool has_answered(const struct round *round, const char *name)
{
    for (size_t i = 0; i < round->n; i++)
        if (round->exchanges[i].error == 0 && strcmp(round->targets[i].name, name) == 0)
            return true;
    return false;
}

static bool is_over(const struct zn_exchange *all, size_t n, void *arg)
{
    const struct round *round = arg;
    struct zn_cluster *cluster = round->cluster;
    bool awaits_any = false, awaits_connected = false;
    for (size_t i = 0; i < n; i++) {
        bool awaits = all[i].error == EINPROGRESS &&
                      (round->awaits_all || !has_answered(round, round->targets[i].name));
        awaits_any |= awaits;
        awaits_connected |= awaits && round->targets[i].is_connected;
    }
    if (!awaits_any || zn_cluster_is_closing(cluster))
        return true;
    /* A machine that is connected to nobody can serve no edit anyway, and may have been removed. */
    if (round->kind != ZN_SYNC_BACKGROUND || awaits_connected || round->is_isolated)
        return false;
    zn_mutex_lock(&cluster->shared.lock);
    bool is_needed = cluster->shared.has_news;
    zn_mutex_unlock(&cluster->shared.lock);
    return is_needed;
}

static void round_run(struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    const struct zn_machine_state *state = &cluster->state;
    const struct zn_exchange_options options = {
        .keys = state->keys,
        .until_us = zn_clock_us() + (cluster->node ? ZN_SYNC_US : ZN_FIRST_SYNC_US),
        .is_over = is_over,
        .arg = round,
    };
    json_t *request = zn_lineage_to_json(&state->document.lineage);
    zn_json_put(&request, "op", json_string("sync"));
    if (cluster->node) /* before that, the port is not known */
        zn_sync_announce(&request, cluster->advertised, state->listen_host, state->address);
    zn_cluster_exchange(round->exchanges, round->n, request, options);
    for (size_t i = 0; i < round->n; i++)
        round->targets[i].answer = zn_cluster_take_answer(&round->exchanges[i]);
}

static enum zn_news news_of(const struct zn_cluster *cluster, const json_t *answer)
{
    struct zn_lineage lineage;
    if (!zn_lineage_from_json(answer, &lineage))
        return ZN_NEWS_NONE;
    return zn_view_judge(&lineage, &cluster->state.document.lineage,
                         zn_json_is_set(answer, "is_notice"));
}

/* ---- what the answers change ---- */

static void fence(struct zn_cluster *cluster, enum zn_news news, const char *by)
{
    struct zmqnet_diag unread;
    cluster->state.standing = news == ZN_NEWS_REMOVED ? ZN_REMOVED : ZN_SUPERSEDED;
    zn_key_pair_free(&cluster->state.next_keys);
    zn_cluster_settle(cluster);
    (void)zn_cluster_commit(cluster, &unread);
    zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.fenced",
                   "%s reports that %s. This machine keeps its data, and serves nothing until it "
                   "joins with a new token",
                   by,
                   news == ZN_NEWS_REMOVED ? "this machine was removed from the cluster"
                                           : "the cluster has recovered without this machine");
}

/* A later document may show that the machine at a target has been removed. That machine's answer
 * then no longer counts. Returns the machine's index, or -1. */
static int find_answerer(const struct round *round, size_t target)
{
    const struct zn_document *document = &round->cluster->state.document;
    int index = zn_document_find_key(document, round->exchanges[target].key);
    return round->targets[target].answer ? index : -1;
}

static void take_news(struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    for (size_t i = 0; i < round->n; i++) {
        const json_t *answer = round->targets[i].answer;
        if (news_of(cluster, answer) == ZN_NEWS_DOCUMENT)
            zn_cluster_adopt(cluster, json_object_get(answer, "document"));
    }
    for (size_t i = 0; i < round->n && cluster->state.standing == ZN_JOINED; i++) {
        enum zn_news news = news_of(cluster, round->targets[i].answer);
        if ((news == ZN_NEWS_REMOVED || news == ZN_NEWS_SUPERSEDED) && find_answerer(round, i) >= 0)
            fence(cluster, news, round->targets[i].name);
    }
}

/* A machine gets the first address that has answered. That is its hint, unless a candidate was
 * faster. */
static void repair_addresses(struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    struct zmqnet_diag unread;
    uint64_t reached = 0;
    bool has_changed = false;
    for (size_t i = 0; i < round->n; i++) {
        int index = find_answerer(round, i);
        if (index < 0 || (reached & zn_machine_bit((size_t)index)))
            continue;
        reached |= zn_machine_bit((size_t)index);
        struct zn_machine *machine = &cluster->state.document.machines[index];
        const char *address = round->exchanges[i].address;
        if (strcmp(machine->address, address) == 0)
            continue;
        stpcpy(machine->address, address);
        has_changed = true;
        zn_cluster_log(cluster, ZMQNET_LEVEL_INFO, "cluster.address", "peer=%s address=%s",
                       machine->name, address);
    }
    if (has_changed)
        (void)zn_cluster_commit(cluster, &unread);
}

/* The other machines may know a further address for a machine that has not answered. */
static void collect_candidates(const struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    const struct zn_document *document = &cluster->state.document;
    zn_mutex_lock(&cluster->shared.lock);
    for (size_t m = 0; m < document->machines_n; m++) {
        const struct zn_machine *machine = &document->machines[m];
        for (size_t i = 0; i < round->n && !(cluster->view.answered & zn_machine_bit(m)); i++) {
            const json_t *addresses = json_object_get(round->targets[i].answer, "addresses");
            const char *address = json_string_value(json_object_get(addresses, machine->name));
            if (address && strcmp(address, machine->address) != 0)
                zn_candidates_add(&cluster->shared.candidates, machine->name, address);
        }
    }
    zn_mutex_unlock(&cluster->shared.lock);
}

static void build_view(const struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    const struct zn_document *document = &cluster->state.document;
    size_t self = (size_t)zn_document_find(document, cluster->state.name);
    if (round->own_reports)
        zn_view_add(&cluster->view, document, self, &document->lineage, round->own_reports);
    if (!cluster->is_installed)
        cluster->view.current &= ~zn_machine_bit(self);
    for (size_t i = 0; i < round->n; i++) {
        const json_t *answer = round->targets[i].answer;
        struct zn_lineage lineage;
        int index = zn_document_find(document, round->targets[i].name);
        /* The key that was dialled may just have been rotated, or the name given to a successor. */
        bool is_same_machine = index >= 0 && json_integer_value(json_object_get(answer, "since")) ==
                                                 (json_int_t)document->machines[index].since;
        if (is_same_machine && zn_lineage_from_json(answer, &lineage))
            zn_view_add(&cluster->view, document, (size_t)index, &lineage,
                        json_object_get(answer, "logs"));
    }
}

static void finish_round(struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    take_news(round);
    if (cluster->state.standing != ZN_JOINED)
        return;
    repair_addresses(round);
    build_view(round);
    collect_candidates(round);
}

/* ---- the kinds of rounds ---- */

/* Adds each machine at its hint, and makes room for `more_n` further targets. */
static bool begin_round(struct round *round, size_t more_n)
{
    struct zn_cluster *cluster = round->cluster;
    const struct zn_document *document = &cluster->state.document;
    memset(&cluster->view, 0, sizeof cluster->view);
    if (!round_open(round, document->machines_n + more_n) ||
        (cluster->node &&
         (!zn_cluster_in_loop(cluster, look_at_node, round) || !round->own_reports)))
        return false;
    for (size_t i = 0; i < document->machines_n; i++)
        add_machine(round, (int)i, document->machines[i].address);
    return true;
}

static void add_candidates(struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    const struct zn_document *document = &cluster->state.document;
    struct zn_candidates *candidates = &cluster->shared.candidates;
    zn_mutex_lock(&cluster->shared.lock);
    for (const struct zn_candidate *c = candidates->at; c < candidates->at + candidates->n; c++) {
        int index = zn_document_find(document, c->name);
        if (index >= 0 && strcmp(c->address, document->machines[index].address) != 0)
            add_machine(round, index, c->address);
    }
    if (round->kind != ZN_SYNC_CONNECTED)
        candidates->n = 0;
    zn_mutex_unlock(&cluster->shared.lock);
}

bool zn_sync(struct zn_cluster *cluster, enum zn_sync_kind kind)
{
    struct round round = {.cluster = cluster, .kind = kind};
    if (begin_round(&round, ZN_CANDIDATES_MAX)) {
        add_candidates(&round);
        round_run(&round);
        finish_round(&round);
    }
    round_close(&round);
    return cluster->view.current == zn_machine_bit(cluster->state.document.machines_n) - 1;
}

static const char *meet_text(const json_t *addresses, size_t i)
{
    const char *text = json_string_value(json_array_get(addresses, i));
    return text ? text : "";
}

static bool was_met(const struct round *round, const char *text)
{
    for (size_t i = 0; i < round->n; i++) {
        struct zn_host_port dialled, given;
        if (round->targets[i].answer &&
            zn_host_port_parse(round->exchanges[i].address, 0, &dialled) &&
            zn_host_port_parse(text, dialled.port, &given) && given.port == dialled.port &&
            strcmp(given.host, dialled.host) == 0)
            return true;
    }
    return false;
}

void zn_sync_meet(struct zn_cluster *cluster, const json_t *addresses, struct zn_answer *answer)
{
    const struct zn_document *document = &cluster->state.document;
    struct round round = {.cluster = cluster, .kind = ZN_SYNC_ALL};
    size_t n = json_array_size(addresses);
    assert(n <= ZN_MEET_ADDRESSES_MAX);
    bool has_begun = begin_round(&round, n * document->machines_n);
    for (size_t i = 0; has_begun && i < n * document->machines_n; i++) {
        struct zn_host_port known, given;
        char text[ZN_ENDPOINT_MAX + 1];
        if (!zn_host_port_parse(document->machines[i / n].address, 0, &known) ||
            !zn_host_port_parse(meet_text(addresses, i % n), known.port, &given))
            continue;
        zn_host_port_write(&given, text);
        add_machine(&round, (int)(i / n), text);
    }
    if (has_begun) {
        round.awaits_all = true;
        round_run(&round);
        finish_round(&round);
    }
    for (size_t i = 0; i < n && answer->verdict == ZN_VERDICT_DONE; i++) {
        if (was_met(&round, meet_text(addresses, i)))
            continue;
        answer->verdict = ZN_VERDICT_BLOCKED;
        zn_error_set(&answer->diag, ZMQNET_ENOPEER,
                     "no other machine of this cluster answers at %.300s. Check the address and "
                     "the port, and start that machine",
                     meet_text(addresses, i));
    }
    /* After a crash, nobody would know an address that is not stored. */
    if (answer->verdict == ZN_VERDICT_DONE && zn_cluster_install(cluster, &answer->diag) != 0)
        answer->verdict = ZN_VERDICT_BLOCKED;
    round_close(&round);
}

void zn_sync_probe_dropped(struct zn_cluster *cluster)
{
    const struct zn_machine_state *state = &cluster->state;
    struct round round = {.cluster = cluster, .kind = ZN_SYNC_BACKGROUND};
    char sibling[ZN_NAME_MAX + 1] = "";
    bool is_conclusive = round_open(&round, state->dropped_n);
    for (size_t i = 0; is_conclusive && i < state->dropped_n; i++)
        add_target(&round, state->dropped[i].name, state->dropped[i].key,
                   state->dropped[i].address);
    round_run(&round);
    for (size_t i = 0; i < round.n; i++) {
        is_conclusive &= round.exchanges[i].error != ECANCELED;
        if (news_of(cluster, round.targets[i].answer) == ZN_NEWS_SPLIT)
            stpcpy(sibling, round.targets[i].name);
    }
    round_close(&round);
    if (sibling[0] && !cluster->sibling[0])
        zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.split",
                       "%s continues without this machine, and serves other data", sibling);
    if (sibling[0] || is_conclusive)
        stpcpy(cluster->sibling, sibling);
}
