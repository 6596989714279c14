/* SPDX-License-Identifier: MIT */
/*
 * Every request to the cluster module arrives here. Its connection alone decides what it may ask:
 *
 *     the local socket          every operation of zmqnet_cluster.h
 *     the key of a machine      a sync; and an edit, which that machine forwards
 *     the key of a client       the present peers file
 *     the key of an invitation  admission
 *     a retired key             nothing. It gets a notice, whatever it sends
 *
 * A machine or a client that has dialled a former key of ours may only fetch the document.
 */
#include "base/errors.h"
#include "base/host_port.h"
#include "cluster/internal.h"
#include "mesh/loop/module.h"
#include "mesh/wire/status_fields.h"

static void answer_with(struct zn_cluster *cluster, const struct zn_manager_message *m,
                        json_t *json)
{
    char *text = zn_json_to_text(json);
    /* A client asks over the connection that it also uses for its calls. */
    zn_node_answer_manager(cluster->node, m->from, text ? text : ZN_ANSWER_NO_MEMORY,
                           m->proof != ZN_PROOF_CLIENT);
    free(text);
}

static void conclude(struct zn_cluster *cluster, const struct zn_manager_message *m,
                     enum zn_edit_verdict verdict, int code, const char *why)
{
    struct zn_answer answer = {.verdict = verdict, .json = json_object()};
    zn_error_set(&answer.diag, code, "%s", why);
    char *text = zn_answer_to_text(&answer);
    zn_node_answer_manager(cluster->node, m->from, text ? text : ZN_ANSWER_NO_MEMORY, true);
    free(text);
}

/* ---- answers that need no waiting ---- */

static void send_notice(struct zn_cluster *cluster, const struct zn_manager_message *m)
{
    json_t *notice = zn_lineage_to_json(&cluster->shown.document->lineage);
    zn_json_put(&notice, "is_notice", json_true());
    answer_with(cluster, m, notice);
}

static void send_peers_file(struct zn_cluster *cluster, const struct zn_manager_message *m)
{
    const struct zn_host_port here = zn_sync_host_of(&m->remote.here);
    const struct zn_audience audience = {zmqnet_node_name(cluster->node), cluster->advertised,
                                         here.host[0] ? here.host : NULL};
    answer_with(cluster, m, zn_document_to_peers(cluster->shown.document, audience, false));
}

static void note_sender(struct zn_cluster *cluster, const struct zn_machine *sender,
                        const json_t *request, const struct zn_remote *remote,
                        enum zn_kinship kinship)
{
    char address[ZN_ENDPOINT_MAX + 1];
    const bool has_announced = zn_sync_announced(request, remote, address);
    const bool has_moved = has_announced && strcmp(address, sender->address) != 0;
    const uint64_t linked = zn_sync_linked_process(cluster, sender->name);
    if (has_announced && linked != 0 && linked != zn_sync_read_process(request, "process")) {
        stpcpy(cluster->rival.name, sender->name);
        stpcpy(cluster->rival.address, address);
        cluster->rival_seen_us = zn_node_now_us(cluster->node);
    }
    const bool has_recovered = kinship == ZN_KIN_DESCENDANT;
    zn_mutex_lock(&cluster->shared.lock);
    if (has_moved)
        zn_candidates_add(&cluster->shared.candidates, sender->name, address, has_recovered);
    zn_mutex_unlock(&cluster->shared.lock);
    /* A machine with several addresses would otherwise cause syncs without end. */
    if (has_recovered || kinship == ZN_KIN_NEWER || (has_moved && linked == 0))
        zn_cluster_on_peers_changed(cluster);
}

/* Adds what the sender needs to notice a clone of itself, or of a third machine. */
static void put_processes(struct zn_cluster *cluster, const struct zn_machine *sender,
                          json_t **answer)
{
    const struct zn_document *document = cluster->shown.document;
    json_t *links = json_object();
    for (size_t i = 0; i < document->machines_n; i++) {
        const uint64_t process = zn_sync_linked_process(cluster, document->machines[i].name);
        if (process != 0)
            zn_json_put(&links, document->machines[i].name, zn_json_id(process));
    }
    zn_json_put(answer, "links", links);
    zn_json_put(answer, "process", zn_json_id(zn_node_own_status(cluster->node)->incarnation));
    zn_json_put(answer, "rejected_epochs", zn_rejected_to_json(&cluster->shown.rejected));
    if (strcmp(cluster->rival.name, sender->name) == 0 &&
        zn_node_now_us(cluster->node) < cluster->rival_seen_us + ZN_CLASH_US)
        zn_json_put(answer, "rival", json_string(cluster->rival.address));
}

static void serve_sync(struct zn_cluster *cluster, const struct zn_manager_message *m,
                       const json_t *request, const struct zn_machine *sender)
{
    const struct zn_document *document = cluster->shown.document;
    const struct zn_host_port here = zn_sync_host_of(&m->remote.here);
    const struct zn_audience audience = {zmqnet_node_name(cluster->node), cluster->advertised,
                                         here.host[0] ? here.host : NULL};
    const struct zn_machine *self = &document->machines[zn_document_find(document, audience.self)];
    struct zn_lineage theirs;
    enum zn_kinship kinship = zn_lineage_from_json(request, &theirs)
                                  ? zn_lineage_compare(&theirs, &document->lineage)
                                  : ZN_KIN_UNRELATED;
    note_sender(cluster, sender, request, &m->remote, kinship);
    json_t *answer = zn_lineage_to_json(&document->lineage);
    zn_json_put(&answer, "since", json_integer((json_int_t)self->since));
    zn_json_put(&answer, "logs", zn_sync_reports(cluster));
    zn_json_put(&answer, "addresses", zn_document_addresses(document, audience));
    put_processes(cluster, sender, &answer);
    if (kinship == ZN_KIN_OLDER)
        zn_json_put(&answer, "document", zn_document_to_json(document));
    answer_with(cluster, m, answer);
}

/* In this state, the open logs may still have the data that is being replaced. */
static const char STILL_CHANGING[] = "the machine is still joining or recovering";

/* Returns why zmqnet_cluster_wait() must go on waiting, or NULL. */
static const char *find_unreadiness(struct zn_cluster *cluster)
{
    const struct zn_document *document = cluster->shown.document;
    const enum zn_life life = cluster->shown.life;
    if (life == ZN_LIFE_FENCED)
        return "the machine no longer belongs to its cluster";
    if (life == ZN_LIFE_NOT_SET_UP)
        return ZN_NOT_SET_UP_TEXT;
    if (life != ZN_LIFE_MEMBER && life != ZN_LIFE_RESTORING)
        return STILL_CHANGING;
    const zmqnet_status *status = zn_node_own_status(cluster->node);
    enum zmqnet_role role =
        zn_document_role(document, (size_t)zn_document_find(document, status->name));
    for (size_t i = 0; i < status->logs_n; i++)
        if (!status->logs[i].ready || zn_status_member(&status->logs[i], status->name).role != role)
            return status->logs[i].problem[0]
                       ? status->logs[i].problem
                       : "the machine is not ready in all of its logs. The health report says why";
    if (!cluster->system_log)
        return NULL;
    struct zmqnet_raft_status log;
    zn_log_describe(cluster->system_log, &log, status->peers, status->peers_n);
    return log.ready && zn_status_member(&log, status->name).role == role
               ? NULL
               : "the machine has no contact with a majority of the cluster";
}

static bool is_one_of(const char *word, const char *const *words)
{
    for (; word && *words; words++)
        if (strcmp(word, *words) == 0)
            return true;
    return false;
}

/* Returns why waiting will not let the machine's release execute, or NULL. An outdated release may
 * be ready, and is reported only when nothing else is left to wait for. */
static const char *find_unfit_release(struct zn_cluster *cluster, bool is_ready)
{
    const uint64_t unfit = zn_condition_causes_of(ZN_CLASS_MISFIT) | ZN_BECAUSE(STOPPED_OUTDATED);
    const zmqnet_status *status = zn_node_own_status(cluster->node);
    for (const struct zmqnet_raft_status *log = status->logs; log < status->logs + status->logs_n;
         log++)
        if ((log->condition & unfit) && (is_ready || !log->ready))
            return log->standing_reason;
    return NULL;
}

/* ---- requests for the thread ---- */

/* Takes over the request. */
static void enqueue(struct zn_cluster *cluster, const struct zn_manager_message *m, json_t *request)
{
    struct zn_cluster_shared *shared = &cluster->shared;
    zn_cluster_start_thread(cluster);
    zn_mutex_lock(&shared->lock);
    size_t max = ZN_CLUSTER_QUEUE_MAX / (m->proof == ZN_PROOF_INVITED ? 4u : 1u);
    bool fits = request && shared->requests_n < max && cluster->has_thread && !shared->end.code;
    if (fits) {
        shared->requests[shared->requests_n++] =
            (struct zn_cluster_request){m->from, m->proof, m->remote, request};
        zn_cluster_wake(cluster);
    }
    zn_mutex_unlock(&shared->lock);
    if (fits)
        return;
    json_decref(request);
    conclude(cluster, m, ZN_VERDICT_WAITS, ZMQNET_EUNKNOWN,
             "the machine is busy, or is restarting");
}

/* The functions below return false if the sender may not make the request. */

static bool serve_local(struct zn_cluster *cluster, const struct zn_manager_message *m,
                        json_t *request, const char *op)
{
    static const char *const ops[] = {"invite", "join",   "remove",  "meet",   "rotate",
                                      "grant",  "revoke", "recover", "create", NULL};
    if (strcmp(op, "wait") == 0) {
        const char *why = find_unreadiness(cluster);
        const char *unfit = why != STILL_CHANGING ? find_unfit_release(cluster, !why) : NULL;
        if (unfit)
            conclude(cluster, m, ZN_VERDICT_REFUSED, ZMQNET_ECONFIG, unfit);
        else
            conclude(cluster, m, why ? ZN_VERDICT_WAITS : ZN_VERDICT_DONE, ZMQNET_EUNKNOWN,
                     why ? why : "");
        return true;
    }
    if (!is_one_of(op, ops) ||
        json_array_size(json_object_get(request, "addresses")) > ZN_MEET_ADDRESSES_MAX)
        return false;
    enqueue(cluster, m, json_deep_copy(request));
    return true;
}

/* The joiner cannot name the invitation, or an address that is not valid. */
static bool serve_joiner(struct zn_cluster *cluster, const struct zn_manager_message *m,
                         const json_t *request, const char *op)
{
    char address[ZN_ENDPOINT_MAX + 1];
    if (strcmp(op, "admit") != 0 || !zn_sync_announced(request, &m->remote, address))
        return false;
    json_t *edit = json_deep_copy(request);
    zn_json_put(&edit, "invitation", zn_json_key(m->remote.key));
    zn_json_put(&edit, "address", json_string(address));
    enqueue(cluster, m, edit);
    return true;
}

/* A machine may change only its own keys. */
static bool may_forward(const json_t *request, const struct zn_machine *sender)
{
    struct zn_edit edit;
    if (!zn_edit_from_json(json_object_get(request, "edit"), &edit))
        return false;
    bool is_of_keys = edit.kind == ZN_EDIT_ADD_KEY || edit.kind == ZN_EDIT_RETIRE_KEY;
    return !is_of_keys || strcmp(edit.name, sender->name) == 0;
}

static bool serve_listed(struct zn_cluster *cluster, const struct zn_manager_message *m,
                         const json_t *request, const char *op)
{
    const struct zn_document *document = cluster->shown.document;
    int index = zn_document_find_key(document, m->remote.key);
    const struct zn_machine *sender = index >= 0 ? &document->machines[index] : NULL;
    if (strcmp(op, "peers") == 0 && !sender)
        send_peers_file(cluster, m);
    else if (strcmp(op, "sync") == 0 && sender)
        serve_sync(cluster, m, request, sender);
    else if (strcmp(op, "forward") == 0 && m->proof == ZN_PROOF_REPLICA && sender &&
             may_forward(request, sender))
        enqueue(cluster, m, json_deep_copy(request));
    else if (strcmp(op, "forward") == 0 && m->proof == ZN_PROOF_OUTDATED && sender)
        conclude(cluster, m, ZN_VERDICT_WAITS, ZMQNET_EUNKNOWN,
                 "the leading machine has a new key");
    else
        return false;
    return true;
}

static bool serve(struct zn_cluster *cluster, const struct zn_manager_message *m, json_t *request,
                  const char *op)
{
    switch (m->proof) {
    case ZN_PROOF_LOCAL: return serve_local(cluster, m, request, op);
    case ZN_PROOF_INVITED: return serve_joiner(cluster, m, request, op);
    case ZN_PROOF_REPLICA:
    case ZN_PROOF_CLIENT:
    case ZN_PROOF_OUTDATED: return cluster->shown.document && serve_listed(cluster, m, request, op);
    default: return false;
    }
}

void zn_cluster_on_message(void *arg, const struct zn_manager_message *m)
{
    struct zn_cluster *cluster = arg;
    const struct zn_blob *body = m->body;
    if (m->proof == ZN_PROOF_RETIRED) {
        send_notice(cluster, m);
        return;
    }
    if (m->proof == ZN_PROOF_OUTDATED && !body) { /* the HELLO of a client that is behind */
        send_peers_file(cluster, m);
        return;
    }
    json_error_t error = {0};
    json_t *request = body ? json_loadb((const char *)body->data, body->bytes, 0, &error) : NULL;
    const char *op = json_string_value(json_object_get(request, "op"));
    /* Jansson sets no text for most allocations that fail. */
    if (body && !request && (!error.text[0] || json_error_code(&error) == json_error_out_of_memory))
        zn_node_answer_manager(cluster->node, m->from, ZN_ANSWER_NO_MEMORY, true);
    else if (op ? !serve(cluster, m, request, op) : m->proof != ZN_PROOF_REPLICA)
        conclude(cluster, m, ZN_VERDICT_REFUSED, ZMQNET_ESECURITY,
                 "this connection may not make this request");
    /* Anything else is what a machine has answered to the HELLO of our mesh. */
    json_decref(request);
}

/* ---- the node ---- */

void zn_cluster_on_peers_changed(void *arg)
{
    struct zn_cluster *cluster = arg;
    zn_mutex_lock(&cluster->shared.lock);
    cluster->shared.wants_sync = true;
    zn_cluster_wake(cluster);
    zn_mutex_unlock(&cluster->shared.lock);
}

void zn_cluster_describe(void *arg, zmqnet_status *status)
{
    struct zn_cluster *cluster = arg;
    zn_mutex_lock(&cluster->shared.lock);
    const struct zn_cluster_shared *shared = &cluster->shared;
    if (shared->cause_since_us != 0 && shared->cause != ZN_CONDITION_NONE) {
        const struct zn_condition_row *row = zn_condition_row(shared->cause);
        /* For itself, a machine that is changing does not serve. */
        status->cluster_problem_code =
            row->code == ZMQNET_PROBLEM_CHANGING ? ZMQNET_PROBLEM_NOT_SERVING : row->code;
        status->cluster_condition = UINT64_C(1) << shared->cause;
        status->cluster_condition_s =
            (uint32_t)((zn_clock_us() - shared->cause_since_us) / ZN_SECOND);
    }
    status->cluster_problem = cluster->shown.problem;
    stpcpy(cluster->shown.problem, cluster->shared.problem);
    zn_mutex_unlock(&cluster->shared.lock);
}
