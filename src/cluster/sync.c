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
 *
 * A clone has the name and the key of its original. Requests and answers therefore also name the
 * sender's process, by its incarnation in the mesh. Those of 0.5.0 do not.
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

void zn_candidates_add(struct zn_candidates *candidates, const char *name, const char *address,
                       bool is_awaited)
{
    for (struct zn_candidate *c = candidates->at; c < candidates->at + candidates->n; c++) {
        if (strcmp(c->name, name) == 0 && strcmp(c->address, address) == 0) {
            c->is_awaited |= is_awaited;
            return;
        }
    }
    if (candidates->n == ZN_CANDIDATES_MAX || strlen(address) > ZN_ENDPOINT_MAX)
        return;
    struct zn_candidate *added = &candidates->at[candidates->n++];
    stpcpy(added->name, name);
    stpcpy(added->address, address);
    added->is_awaited = is_awaited;
}

/* ---- processes ---- */

uint64_t zn_sync_linked_process(const struct zn_cluster *cluster, const char *name)
{
    const int peer = zn_node_find(cluster->node, name);
    return zn_node_is_up(cluster->node, peer) ? zn_node_process_of(cluster->node, peer) : 0;
}

uint64_t zn_sync_read_process(const json_t *object, const char *member)
{
    uint64_t process;
    return zn_json_read_id(json_object_get(object, member), &process) ? process : 0;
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
    uint64_t own_process; /* 0: the round has not looked at the node */
    uint64_t
        linked[ZN_MACHINES_MAX]; /* the process of each machine to which the mesh is connected */
    uint64_t refusing;           /* as in struct zn_cluster_view */
    bool is_isolated;            /* the mesh is connected to no machine */

    /* Each target is a machine at one address. The hints come before the candidates. */
    size_t n, max;
    struct zn_exchange *exchanges;
    struct target {
        char name[ZN_NAME_MAX + 1];
        uint64_t linked;
        bool is_awaited; /* as in struct zn_candidate */
        json_t *answer;
    } * targets;
};

/* The thread waits meanwhile, so its document does not change. */
static void look_at_node(struct zn_cluster *cluster, void *arg)
{
    struct round *round = arg;
    const struct zn_document *document = &cluster->state.document;
    round->own_reports = zn_sync_reports(cluster);
    round->is_isolated = true;
    for (size_t i = 0; i < document->machines_n; i++) {
        round->linked[i] = zn_sync_linked_process(cluster, document->machines[i].name);
        round->is_isolated &= round->linked[i] == 0;
    }
    const zmqnet_status *status = zn_node_own_status(cluster->node);
    round->own_process = status->incarnation;
    for (size_t i = 0; i < status->peers_n; i++) {
        const int index = zn_document_find(document, status->peers[i].name);
        if (index >= 0 && !round->linked[index] && status->peers[i].cause == ZMQNET_CAUSE_CLASH)
            round->refusing |= zn_machine_bit((size_t)index);
    }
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

/* Does nothing if the address is NULL, or is a target already. */
static void add_address(struct round *round, const struct zn_machine *machine, const char *address)
{
    for (size_t i = 0; address && i < round->n; i++)
        if (strcmp(round->exchanges[i].address, address) == 0)
            return;
    if (address && strlen(address) <= ZN_ENDPOINT_MAX)
        add_target(round, machine->name, machine->keys.bytes[0], address);
}

/* The first key works throughout a rotation, because a machine answers to its former keys. */
static void add_machine(struct round *round, int index, const char *address, bool is_awaited)
{
    const struct zn_machine_state *state = &round->cluster->state;
    const struct zn_machine *machine = &state->document.machines[index];
    if (strcmp(machine->name, state->name) == 0 || machine->phase == ZN_MACHINE_STOLEN ||
        (round->kind == ZN_SYNC_CONNECTED && round->linked[index] == 0))
        return;
    round->targets[round->n].linked = round->linked[index];
    round->targets[round->n].is_awaited = is_awaited && round->kind != ZN_SYNC_CONNECTED;
    add_target(round, machine->name, machine->keys.bytes[0], address);
}

/* Returns where the machine that has answered looks for the machine `name`, or NULL. */
static const char *read_hint(const json_t *answer, const char *name)
{
    return json_string_value(json_object_get(json_object_get(answer, "addresses"), name));
}

/* Returns whether the target has answered, and nothing suggests that it is a clone. */
static bool is_authentic(const struct target *target)
{
    const uint64_t process = zn_sync_read_process(target->answer, "process");
    return target->answer && !zn_json_is_set(target->answer, "is_notice") &&
           (target->linked == 0 || process == 0 || process == target->linked);
}

static bool has_answered(const struct round *round, const char *name)
{
    for (size_t i = 0; i < round->n; i++)
        if (strcmp(round->targets[i].name, name) == 0 && is_authentic(&round->targets[i]))
            return true;
    return false;
}

static void take_answers(struct round *round)
{
    for (size_t i = 0; i < round->n; i++)
        if (round->exchanges[i].error == 0 && !round->targets[i].answer)
            round->targets[i].answer = zn_cluster_take_answer(&round->exchanges[i]);
}

static bool is_over(const struct zn_exchange *all, size_t n, void *arg)
{
    struct round *round = arg;
    struct zn_cluster *cluster = round->cluster;
    bool awaits_any = false, awaits_connected = false;
    take_answers(round);
    for (size_t i = 0; i < n; i++) {
        const struct target *target = &round->targets[i];
        bool awaits = all[i].error == EINPROGRESS && (round->awaits_all || target->is_awaited ||
                                                      !has_answered(round, target->name));
        awaits_any |= awaits;
        awaits_connected |= awaits && target->linked != 0;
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
    if (round->own_process != 0)
        zn_json_put(&request, "process", zn_json_id(round->own_process));
    if (cluster->node) /* before that, the port is not known */
        zn_sync_announce(&request, cluster->advertised, state->listen_host, state->address);
    zn_cluster_exchange(round->exchanges, round->n, request, options);
    take_answers(round);
}

/* Returns whether the answer is from a machine that lists us, and that has our epoch. */
static bool is_of_our_epoch(const struct zn_cluster *cluster, const json_t *answer)
{
    struct zn_lineage lineage;
    return !zn_json_is_set(answer, "is_notice") && zn_lineage_from_json(answer, &lineage) &&
           zn_lineage_compare(&lineage, &cluster->state.document.lineage) <= ZN_KIN_NEWER;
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

/* Returns whether this machine, or one that has answered, has a link to the target's machine. */
static bool is_linked(const struct round *round, const struct target *target)
{
    for (size_t i = 0; i < round->n; i++) {
        const json_t *answer = round->targets[i].answer;
        if (is_of_our_epoch(round->cluster, answer) &&
            zn_sync_read_process(json_object_get(answer, "links"), target->name) != 0)
            return true;
    }
    return target->linked != 0;
}

/* Returns whether the machine that has sent a notice in `round` also runs with our epoch. The
 * answers of `round` cannot prove that, because the machine may have recovered in between. */
static bool finds_duplicate(const struct round *round, const struct zn_machine *machine)
{
    struct round again = {.cluster = round->cluster, .kind = ZN_SYNC_ALL};
    bool is_found = false;
    const bool is_open = round_open(&again, round->n);
    for (size_t i = 0; is_open && i < round->n; i++) {
        const struct target *target = &round->targets[i];
        if (strcmp(target->name, machine->name) != 0)
            add_address(&again, machine, read_hint(target->answer, machine->name));
        else if (!zn_json_is_set(target->answer, "is_notice"))
            add_address(&again, machine, round->exchanges[i].address);
    }
    round_run(&again);
    for (size_t i = 0; i < again.n; i++)
        is_found |= is_of_our_epoch(round->cluster, again.targets[i].answer);
    round_close(&again);
    return is_found;
}

static void reject(struct zn_cluster *cluster, uint64_t branch, const struct zn_candidate *clone)
{
    struct zmqnet_diag unread;
    if (zn_rejected_add(&cluster->state.rejected, branch))
        (void)zn_cluster_commit(cluster, &unread);
    if (!cluster->node) /* the next sync can write to the log */
        return;
    if (!cluster->clone.name[0])
        zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.clone",
                       "a clone of %s at %s has recovered while %s was running. This machine "
                       "ignores that recovery. Stop the clone, and delete its data directory",
                       clone->name, clone->address, clone->name);
    cluster->clone = *clone;
}

static enum zn_obedience take_notice(struct round *round, size_t i)
{
    struct zn_cluster *cluster = round->cluster;
    const struct zn_machine_state *state = &cluster->state;
    const struct target *target = &round->targets[i];
    const int index = find_answerer(round, i);
    struct zn_notice_facts facts = {.news = news_of(cluster, target->answer)};
    struct zn_lineage lineage;
    if (index < 0 || (facts.news != ZN_NEWS_REMOVED && facts.news != ZN_NEWS_SUPERSEDED) ||
        !zn_lineage_from_json(target->answer, &lineage))
        return ZN_NOTICE_IGNORE;
    const uint64_t branch = zn_view_branch(&lineage, &state->document.lineage);
    facts.is_rejected = zn_rejected_has(&state->rejected, branch);
    facts.is_linked = is_linked(round, target);
    facts.has_duplicate =
        !facts.is_rejected && finds_duplicate(round, &state->document.machines[index]);
    const enum zn_obedience obedience = zn_view_weigh_notice(facts);
    if (obedience == ZN_NOTICE_OBEY) {
        fence(cluster, facts.news, target->name);
        return obedience;
    }
    struct zn_candidate sender = {};
    stpcpy(sender.name, target->name);
    stpcpy(sender.address, round->exchanges[i].address);
    if (obedience == ZN_NOTICE_REJECT)
        reject(cluster, branch, &sender);
    else
        cluster->view.deferred |= zn_machine_bit((size_t)index);
    zn_mutex_lock(&cluster->shared.lock);
    zn_candidates_add(&cluster->shared.candidates, sender.name, sender.address, true);
    zn_mutex_unlock(&cluster->shared.lock);
    return obedience;
}

static void take_news(struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    struct zmqnet_diag unread;
    bool has_clone = false;
    for (size_t i = 0; i < round->n; i++) {
        const json_t *answer = round->targets[i].answer;
        if (news_of(cluster, answer) == ZN_NEWS_DOCUMENT)
            zn_cluster_adopt(cluster, json_object_get(answer, "document"));
    }
    for (size_t i = 0; i < round->n; i++) {
        const json_t *answer = round->targets[i].answer;
        if (find_answerer(round, i) >= 0 && is_of_our_epoch(cluster, answer) &&
            zn_rejected_merge(&cluster->state.rejected, json_object_get(answer, "rejected_epochs")))
            (void)zn_cluster_commit(cluster, &unread);
    }
    for (size_t i = 0; i < round->n && cluster->state.standing == ZN_JOINED; i++)
        has_clone |= take_notice(round, i) == ZN_NOTICE_REJECT;
    if (!has_clone && round->kind != ZN_SYNC_CONNECTED)
        cluster->clone.name[0] = '\0';
}

/* A machine gets the first address that has answered. That is its hint, unless a candidate was
 * faster. A clone does not take the hint from the process to which the mesh is connected. */
static void repair_addresses(struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    struct zmqnet_diag unread;
    uint64_t reached = 0;
    bool has_changed = false;
    for (size_t i = 0; i < round->n; i++) {
        int index = find_answerer(round, i);
        if (index < 0 || !is_authentic(&round->targets[i]) ||
            (reached & zn_machine_bit((size_t)index)))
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
            const char *address = read_hint(round->targets[i].answer, machine->name);
            if (address && strcmp(address, machine->address) != 0)
                zn_candidates_add(&cluster->shared.candidates, machine->name, address, false);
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
    cluster->view.refusing = round->refusing;
    if (!cluster->is_installed)
        cluster->view.current &= ~zn_machine_bit(self);
    for (size_t i = 0; i < round->n; i++) {
        const json_t *answer = round->targets[i].answer;
        struct zn_lineage lineage;
        int index = zn_document_find(document, round->targets[i].name);
        if (!is_authentic(&round->targets[i]) && has_answered(round, round->targets[i].name))
            continue;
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
        add_machine(round, (int)i, document->machines[i].address, false);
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
            add_machine(round, index, c->address, c->is_awaited);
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

/* Returns the target that has answered at this address, or nullptr. */
static const struct target *find_met(const struct round *round, const char *text)
{
    for (size_t i = 0; i < round->n; i++) {
        struct zn_host_port dialled, given;
        if (round->targets[i].answer &&
            zn_host_port_parse(round->exchanges[i].address, 0, &dialled) &&
            zn_host_port_parse(text, dialled.port, &given) && given.port == dialled.port &&
            strcmp(given.host, dialled.host) == 0)
            return &round->targets[i];
    }
    return nullptr;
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
        add_machine(&round, (int)(i / n), text, false);
    }
    if (has_begun) {
        round.awaits_all = true;
        round_run(&round);
        finish_round(&round);
    }
    for (size_t i = 0; i < n && answer->verdict == ZN_VERDICT_DONE; i++) {
        const struct target *met = find_met(&round, meet_text(addresses, i));
        if (met && (is_authentic(met) || zn_json_is_set(met->answer, "is_notice")))
            continue;
        if (met) { /* its address is not taken until the link to a former process has ended */
            answer->verdict = ZN_VERDICT_WAITS;
            zn_error_set(&answer->diag, ZMQNET_EUNKNOWN,
                         "%s answers at %.200s, but this machine is still connected to another "
                         "process of that name. If one of them is a clone, stop it",
                         met->name, meet_text(addresses, i));
            break;
        }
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

/* ---- after a recovery ---- */

/* Returns whether a dropped machine takes this machine for a clone. */
static bool has_rejected_us(const struct zn_cluster *cluster, const json_t *answer)
{
    struct zn_rejected_epochs rejected = {};
    struct zn_lineage theirs;
    zn_rejected_merge(&rejected, json_object_get(answer, "rejected_epochs"));
    return zn_lineage_from_json(answer, &theirs) &&
           zn_rejected_has(&rejected, zn_view_branch(&cluster->state.document.lineage, &theirs));
}

/* A listed machine would report a probe at its address as an attempt with a wrong key. */
static bool is_listed_address(const struct zn_document *document, const char *address)
{
    for (size_t i = 0; i < document->machines_n; i++)
        if (strcmp(document->machines[i].address, address) == 0)
            return true;
    return false;
}

bool zn_sync_probe_dropped(struct zn_cluster *cluster)
{
    const struct zn_machine_state *state = &cluster->state;
    struct round round = {.cluster = cluster, .kind = ZN_SYNC_BACKGROUND};
    char sibling[ZN_NAME_MAX + 1] = "";
    bool is_undecided = false;
    bool is_conclusive = round_open(&round, state->dropped_n);
    for (size_t i = 0; is_conclusive && i < state->dropped_n; i++)
        if (!is_listed_address(&state->document, state->dropped[i].address))
            add_target(&round, state->dropped[i].name, state->dropped[i].key,
                       state->dropped[i].address);
    round_run(&round);
    for (size_t i = 0; i < round.n; i++) {
        is_conclusive &= round.exchanges[i].error != ECANCELED;
        const json_t *answer = round.targets[i].answer;
        if (news_of(cluster, answer) == ZN_NEWS_SPLIT || has_rejected_us(cluster, answer))
            stpcpy(sibling, round.targets[i].name);
        else
            is_undecided |= json_object_get(answer, "logs") != nullptr;
    }
    round_close(&round);
    if (sibling[0] && !cluster->sibling[0])
        zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.split",
                       "%s continues without this machine, and serves other data", sibling);
    if (sibling[0] || is_conclusive)
        stpcpy(cluster->sibling, sibling);
    return is_undecided;
}

/* ---- before a recovery ---- */

enum clash : uint8_t { CLASH_NONE, CLASH_SUSPECTED, CLASH_CERTAIN };

/* Dials this machine's own key wherever the others have seen it. */
static bool finds_own_duplicate(const struct round *round)
{
    struct zn_cluster *cluster = round->cluster;
    const struct zn_machine *self = zn_state_self(&cluster->state);
    struct round own = {.cluster = cluster, .kind = ZN_SYNC_ALL, .awaits_all = true};
    bool is_found = false;
    const bool is_open = round_open(&own, 2 * round->max);
    for (size_t i = 0; is_open && i < round->n; i++) {
        const json_t *answer = round->targets[i].answer;
        add_address(&own, self, read_hint(answer, self->name));
        add_address(&own, self, json_string_value(json_object_get(answer, "rival")));
    }
    round_run(&own);
    for (size_t i = 0; i < own.n; i++)
        is_found |= is_of_our_epoch(cluster, own.targets[i].answer) &&
                    zn_sync_read_process(own.targets[i].answer, "process") != round->own_process;
    round_close(&own);
    return is_found;
}

/* Returns whether the target's machine may be linked to another process of our name. A machine of
 * 0.5.0 reports no links, so only our own link to it rules that out. */
static bool suggests_clash(const struct round *round, const struct target *target)
{
    const json_t *links = json_object_get(target->answer, "links");
    const uint64_t process = zn_sync_read_process(links, round->cluster->state.name);
    if (!is_of_our_epoch(round->cluster, target->answer))
        return false;
    return links ? process != 0 && process != round->own_process : target->linked == 0;
}

/* Asks only the machines that have answered the last sync, so it waits for no dead machine. */
static enum clash find_clash(struct zn_cluster *cluster)
{
    const struct zn_document *document = &cluster->state.document;
    struct round round = {.cluster = cluster, .kind = ZN_SYNC_ALL};
    enum clash clash = CLASH_SUSPECTED;
    if (round_open(&round, document->machines_n) &&
        zn_cluster_in_loop(cluster, look_at_node, &round)) {
        for (size_t i = 0; i < document->machines_n; i++)
            if (cluster->view.answered & zn_machine_bit(i))
                add_machine(&round, (int)i, document->machines[i].address, false);
        round_run(&round);
        uint64_t suggesting = 0;
        for (size_t i = 0; i < round.n; i++)
            if (suggests_clash(&round, &round.targets[i]))
                suggesting |= zn_machine_bit((size_t)find_answerer(&round, i));
        if (suggesting == 0)
            clash = finds_own_duplicate(&round) ? CLASH_CERTAIN : CLASH_NONE;
        else if ((suggesting & round.refusing) != 0)
            clash = CLASH_CERTAIN;
    }
    round_close(&round);
    return clash;
}

int zn_sync_check_clash(struct zn_cluster *cluster, uint64_t until_us, struct zmqnet_diag *diag)
{
    if (cluster->view.deferred != 0)
        return zn_error_set(diag, ZMQNET_ESTATE,
                            "another machine reports that it has recovered, so a second recovery "
                            "would split the cluster. Nothing was changed. If that machine is a "
                            "clone, stop it, and repeat the call");
    const uint64_t start_us = zn_clock_us();
    enum clash clash = find_clash(cluster);
    while (clash == CLASH_SUSPECTED && zn_clock_us() < until_us &&
           zn_clock_us() < start_us + ZN_CLASH_US && zn_cluster_pause(cluster, 4 * ZN_REPEAT_US))
        clash = find_clash(cluster);
    if (clash == CLASH_NONE)
        return 0;
    return zn_error_set(diag, ZMQNET_ESTATE,
                        "another process %s as %s, and a recovery during this clash of names would "
                        "split the cluster. Nothing was changed. If one of the two is a clone, "
                        "stop it. To rehearse a restore, recover in an empty directory",
                        clash == CLASH_CERTAIN ? "runs" : "may be running", cluster->state.name);
}
