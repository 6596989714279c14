/* SPDX-License-Identifier: MIT */
#include "log/backup/client.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/names.h"
#include "base/units.h"
#include "log/backup/overwrite.h"
#include "log/protocols/survivors.h"
#include "mesh/loop/module.h"
#include "mesh/peers/placement.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/poller.h"
#include "zmqnet_raft.h"

#define LEADER_MS 3000 /* for a replica that confirms what is acknowledged */
#define SURVIVOR_MS 2000
#define CHUNK_MS 30000 /* for a chunk, over a slow link */
#define POLL_MS 50     /* for the replica's snapshot, and for the end of the caller's node */
#define TRIES 3        /* a replica replaces a snapshot that has turned out bad */

/* While another source is left. */
#define FIRST_ROUND_MS 5000 /* instead of CHUNK_MS, in the first round */
#define SNAPSHOT_MS 10000   /* for the first source without a chunk */
#define TURN_MS 2000        /* for each from then on: any of them may be the first to have saved */
#define LAST_PROBE_MS 10000 /* for a replica that has had its chance in the first round */

static int fail(struct zn_backup *b, enum zn_backup_failure failure, int code, const char *why)
{
    b->failure = failure;
    return zn_error_set(&b->diag, code, "%s", why);
}

static int fail_locally(struct zn_backup *b, int code)
{
    return fail(b, ZN_BACKUP_LOCAL, code, zmqnet_error_text(code));
}

static int fail_to_write(struct zn_backup *b)
{
    b->error = errno;
    return fail(b, ZN_BACKUP_WRITE, ZMQNET_ESYSTEM, strerror(b->error));
}

static bool is_called_off(const struct zn_backup *b)
{
    const struct zn_backup_options *options = &b->options;
    return zn_node_is_stopping(options->node) ||
           (options->is_cancelled && options->is_cancelled(options->arg));
}

/* ---- requests ---- */

static int fail_by_response(struct zn_backup *b)
{
    const struct zn_log_response *response = &b->response;
    int code = response->status;
    b->failure = ZN_BACKUP_REQUEST;
    if (code == ZMQNET_ESECURITY)
        return zn_error_set(&b->diag, code,
                            "a copy of the log's data needs the right \"operate\". Use a key that "
                            "has this right in the peers file, or the replica's data directory");
    if (response->text_bytes > 0)
        return zn_error_set(&b->diag, code, "%.*s", (int)response->text_bytes, response->text);
    const char *why = zmqnet_error_text(code);
    if (code == ZMQNET_ENOLEADER)
        why = "the replica does not know of a leader, stores no state, or is impaired. The health "
              "report says which";
    else if (code == ZMQNET_EFULL)
        why = "the replica is overloaded, or a callback of its program is stuck";
    else if (code == ZMQNET_EUNKNOWN)
        why = "the replica did not answer in time";
    else if (b->receipt->status != ZMQNET_EREFUSED && b->receipt->cause != ZMQNET_CAUSE_NONE)
        why = zmqnet_cause_text(b->receipt->cause);
    return zn_error_set(&b->diag, code, "%s", why);
}

static int open_client(struct zn_backup *b, zmqnet_node **client, const char *via)
{
    zmqnet_node *node = b->options.node;
    struct zmqnet_options options = {.via = via, .queued = true, .log_level = ZMQNET_LEVEL_ERROR};
    if (b->options.shares_logger) {
        const struct zn_logger *logger = zn_node_logger(node);
        options.logger = logger->write;
        options.logger_arg = logger->arg;
        options.log_level = logger->level;
    }
    zmqnet_close(client);
    b->failure = ZN_BACKUP_LOCAL;
    int rc = zn_node_open_sibling(client, node, options, &b->diag);
    if (rc != 0)
        return rc;
    rc = zmqnet_start(*client);
    if (rc == 0)
        return 0;
    zmqnet_close(client);
    return fail_locally(b, rc);
}

/* Later requests go to this replica; NULL: to any. The caller's client will not do. Without a
 * `via` it sends no low watermark, so that the chunks would fill the replica's dedup table. */
static int connect_to(struct zn_backup *b, const char *name)
{
    bool is_replica = zmqnet_node_name(b->options.node)[0] != '\0';
    return is_replica ? 0 : open_client(b, &b->client, name);
}

/* As zmqnet_request(), but ends as soon as the backup is called off. */
static int request_as_client(struct zn_backup *b, const void *message, size_t bytes,
                             const struct zmqnet_call *call)
{
    struct zmqnet_item item = {0};
    zmqnet_node *client = b->target ? b->options.series->client : b->client;
    int rc = zmqnet_request_async(client, b->target, message, bytes, call, NULL, NULL);
    while (rc == 0) {
        if (is_called_off(b))
            return ZMQNET_ECLOSED;
        rc = zmqnet_take(client, ZMQNET_QUEUE_RESULTS, &item, 1, POLL_MS);
    }
    if (rc < 0)
        return rc;
    b->receipt = item.data;
    return b->receipt ? b->receipt->status : ZMQNET_ENOMEM;
}

/* A request of a replica to itself. The caller may abandon it, so the last user frees it. */
struct own_request {
    struct zn_latch latch;
    zmqnet_receipt *receipt;
    atomic_int users_n;
};

static void release_request(struct own_request *request)
{
    if (atomic_fetch_sub(&request->users_n, 1) > 1)
        return;
    zmqnet_receipt_free(&request->receipt);
    pthread_cond_destroy(&request->latch.opened);
    pthread_mutex_destroy(&request->latch.lock);
    free(request);
}

static void on_answered(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    struct own_request *request = arg;
    (void)node;
    request->receipt = zmqnet_receipt_copy(receipt);
    zn_latch_open(&request->latch);
    release_request(request);
}

/* Unlike zmqnet_request(), this works if the program drives the node itself. The thread that drives
 * the node may be the one that calls the backup off, and then no answer comes. */
static int request_as_replica(struct zn_backup *b, const void *message, size_t bytes,
                              const struct zmqnet_call *call)
{
    zmqnet_node *node = b->options.node;
    struct own_request *request = calloc(1, sizeof *request);
    if (!request)
        return ZMQNET_ENOMEM;
    pthread_mutex_init(&request->latch.lock, NULL);
    zn_cond_init(&request->latch.opened);
    request->users_n = 2;
    int rc = zmqnet_request_async(node, zmqnet_node_name(node), message, bytes, call, on_answered,
                                  request);
    if (rc != 0)
        request->users_n = 1;
    while (rc == 0 && !zn_latch_wait_until(&request->latch, zn_clock_us() + POLL_MS * ZN_MS))
        rc = is_called_off(b) ? ZMQNET_ECLOSED : 0;
    if (rc == 0) {
        b->receipt = request->receipt;
        request->receipt = NULL;
        rc = b->receipt ? b->receipt->status : ZMQNET_ENOMEM;
    }
    release_request(request);
    return rc;
}

/* Returns 0 if there is a response, whatever its status. */
static int ask(struct zn_backup *b, struct zn_log_request request, uint32_t timeout_ms)
{
    bool is_client = b->client || b->target;
    if (b->options.deadline_us != 0) {
        uint32_t left_ms = (uint32_t)zn_clock_left_ms(b->options.deadline_us);
        if (left_ms == 0)
            return fail(b, ZN_BACKUP_LOCAL, ZMQNET_EUNKNOWN,
                        "the backup did not finish within the timeout");
        if (left_ms < timeout_ms)
            timeout_ms = left_ms;
    }
    if (request.operation == ZN_LOG_READ_INDEX) {
        request.timeout_ms = timeout_ms - timeout_ms / 8; /* it gives up first, and can say why */
        request.leader_wait_ms = is_client ? 0 : request.timeout_ms; /* as in client.c */
    }
    zn_log_request_set_name(&request, b->options.log);
    uint8_t message[ZN_LOG_REQUEST_HEAD_BYTES];
    assert(zn_log_request_bytes_max(&request) <= sizeof message);
    size_t bytes = zn_log_request_encode(&request, message);

    const struct zmqnet_call call = {
        .timeout_ms = timeout_ms, .idempotent = true, .channel = ZMQNET_CHANNEL_LOG};
    zmqnet_receipt_free(&b->receipt);
    int rc = is_client ? request_as_client(b, message, bytes, &call)
                       : request_as_replica(b, message, bytes, &call);
    if (is_called_off(b))
        return fail_locally(b, ZMQNET_ECLOSED);
    if (!b->receipt)
        return fail_locally(b, rc);
    b->response = zn_log_response_of(b->receipt, request.operation);
    if (b->receipt->cause == ZMQNET_CAUSE_NO_RIGHT) /* the mesh has refused it, not the log */
        b->response.status = ZMQNET_ESECURITY;
    return 0;
}

/* ---- the series ---- */

void zn_backup_series_close(struct zn_backup_series *series) { zmqnet_close(&series->client); }

static int open_series(struct zn_backup *b)
{
    struct zn_backup_series *series = b->options.series;
    if (!series || series->client)
        return 0;
    series->opened_us = zn_clock_us();
    return open_client(b, &series->client, NULL);
}

/* The replicas that are worth asking, by their index in the peers file. In doubt, all of them. */
static struct zn_set find_reachable(const struct zn_backup *b)
{
    const struct zn_backup_series *series = b->options.series;
    struct zn_set reachable = {0};
    zmqnet_status *status = NULL;
    for (size_t i = 0; i < zmqnet_peers_count(b->sources.peers); i++)
        zn_set_add(&reachable, (int)i);
    if (!series || zn_clock_us() < series->opened_us + SURVIVOR_MS * ZN_MS ||
        zmqnet_status_get(series->client, NULL, 0, &status, NULL) != 0)
        return reachable;
    for (size_t i = 0; i < status->peers_n; i++) {
        const struct zmqnet_peer_status *peer = zmqnet_status_peer(status, i);
        int index = zmqnet_peers_find(b->sources.peers, peer->name);
        if (index >= 0 && peer->state != ZMQNET_STATE_UP && peer->state != ZMQNET_STATE_SUSPECT)
            zn_set_remove(&reachable, index);
    }
    zmqnet_status_free(&status);
    return reachable;
}

static bool is_reachable(const struct zn_backup *b, size_t i)
{
    const struct zn_set reachable = find_reachable(b);
    return zn_set_has(&reachable, (int)i);
}

static bool has_waited_enough(const struct zn_backup *b, const struct zn_set *reachable)
{
    const struct zn_backup_series *series = b->options.series;
    return series && series->has_waited &&
           memcmp(reachable, &series->waited_with, sizeof *reachable) == 0;
}

/* The mesh does not repeat a refused request that names its replica, so this does not wait. */
static int ask_once(struct zn_backup *b, size_t i, enum zn_log_operation operation,
                    uint32_t timeout_ms)
{
    b->target = zmqnet_peers_get(b->sources.peers, i)->name;
    int rc = ask(b, (struct zn_log_request){.operation = operation}, timeout_ms);
    b->target = NULL;
    return rc;
}

/* Asks each candidate once, until one confirms a read. Otherwise `response` is the most telling
 * refusal, because a replica that does not have the log knows nothing about its leader. */
static int look_for_leader(struct zn_backup *b, struct zn_set candidates)
{
    size_t last = 0;
    int without_leader = -1;
    if (zn_set_is_empty(&candidates))
        return fail(b, ZN_BACKUP_LOCAL, ZMQNET_ENEVERSENT,
                    "no replica that could provide the backup is reachable");
    ZN_SET_EACH (i, &candidates) {
        last = (size_t)i;
        int rc = ask_once(b, last, ZN_LOG_READ_INDEX, LEADER_MS);
        if (rc != 0 || b->response.status == 0)
            return rc;
        if (b->response.status == ZMQNET_ENOLEADER)
            without_leader = i;
    }
    if (without_leader < 0 || (size_t)without_leader == last)
        return 0;
    return ask_once(b, (size_t)without_leader, ZN_LOG_READ_INDEX, LEADER_MS);
}

/* ---- the source ---- */

/* A refusal is retried until the time is almost over, so a short pause at the end turns it into no
 * answer. For a named replica the difference matters: one that refuses still gives its backup. */
static int ask_read_index(struct zn_backup *b)
{
    const struct zn_log_request request = {.operation = ZN_LOG_READ_INDEX};
    int rc = ask(b, request, LEADER_MS);
    if (rc == 0 && b->options.from && b->receipt->status == ZMQNET_EUNKNOWN)
        rc = ask(b, request, LEADER_MS);
    return rc;
}

/* Leaves in `response` either the index that the backup must reach, or why there is none. */
static int find_read_index(struct zn_backup *b)
{
    struct zn_backup_series *series = b->options.series;
    struct zn_set reachable = find_reachable(b);
    if (has_waited_enough(b, &reachable)) {
        struct zn_set named = {0};
        if (b->options.from)
            zn_set_add(&named, zmqnet_peers_find(b->sources.peers, b->options.from));
        int rc = look_for_leader(b, b->options.from ? zn_set_and(reachable, named) : reachable);
        if (rc != 0 || b->response.status != 0)
            return rc;
    }
    uint64_t asked_us = zn_clock_us();
    int rc = ask_read_index(b);
    bool has_waited = zn_clock_us() - asked_us >= LEADER_MS / 2 * ZN_MS;
    if (series && rc == 0 && b->response.status != 0 && has_waited) {
        series->has_waited = true;
        series->waited_with = find_reachable(b);
    }
    return rc;
}

static int ask_position(struct zn_backup *b, const char *name, uint32_t timeout_ms)
{
    int rc = connect_to(b, name);
    if (rc == 0)
        rc = ask(b, (struct zn_log_request){.operation = ZN_LOG_POSITION}, timeout_ms);
    return rc;
}

/* Asks each one directly, since they may not reach each other. */
static int choose_survivor(struct zn_backup *b, const zmqnet_peers *peers)
{
    struct zn_backup_survivors *all = &b->survivors;
    size_t n = zmqnet_peers_count(peers);
    for (size_t i = 0; i < n; i++) {
        if (!is_reachable(b, i))
            continue;
        int rc = b->options.series ? ask_once(b, i, ZN_LOG_POSITION, SURVIVOR_MS)
                                   : ask_position(b, zmqnet_peers_get(peers, i)->name, SURVIVOR_MS);
        if (rc != 0)
            return rc;
        if (b->response.status == ZMQNET_ESECURITY) /* it may be the most up-to-date survivor */
            return fail_by_response(b);
        all->has_answered[i] = b->response.status == 0;
        if (all->has_answered[i])
            all->positions[i] = zn_log_position_of(&b->response);
    }
    all->n = (int)n;
    all->chosen = zn_survivors_choose(all->positions, all->n);
    if (all->chosen == ZN_SURVIVORS_TIE)
        return fail(b, ZN_BACKUP_SURVIVORS_TIE, ZMQNET_ESTATE, "the survivors have different logs");
    if (all->chosen == ZN_SURVIVORS_NONE)
        return fail(b, ZN_BACKUP_NO_SURVIVOR, ZMQNET_ENOQUORUM,
                    "no reachable replica has a usable state");
    snprintf(b->via, sizeof b->via, "%s", zmqnet_peers_get(peers, (size_t)all->chosen)->name);
    return 0;
}

/* Among survivors, only one with the same entries may stand in: any other would lose some. */
static bool may_stand_in(const struct zn_backup *b, size_t i)
{
    const struct zn_backup_survivors *all = &b->survivors;
    if (!b->client || b->options.from || zn_node_has_via(b->options.node))
        return false;
    if (all->n == 0)
        return true;
    const struct zn_log_position *chosen = &all->positions[all->chosen];
    return all->positions[i].log_id == chosen->log_id &&
           !zn_survivors_is_ahead(chosen, &all->positions[i]);
}

static void list_sources(struct zn_backup *b, const char *first)
{
    struct zn_backup_sources *sources = &b->sources;
    for (size_t i = 0; i < zmqnet_peers_count(sources->peers); i++) {
        sources->is_left[i] = may_stand_in(b, i);
        if (strcmp(zmqnet_peers_get(sources->peers, i)->name, first) == 0)
            sources->current = i;
    }
}

static size_t round_of(const struct zn_backup_sources *sources)
{
    return sources->steps_n / zmqnet_peers_count(sources->peers);
}

static bool has_other_source(const struct zn_backup_sources *sources)
{
    for (size_t i = 0; i < zmqnet_peers_count(sources->peers); i++)
        if (i != sources->current && sources->is_left[i])
            return true;
    return false;
}

/* Whether the same request may well succeed later. */
static bool is_transient(int status)
{
    return status == ZMQNET_EUNKNOWN || status == ZMQNET_ENEVERSENT || status == ZMQNET_ENOLEADER ||
           status == ZMQNET_EFULL;
}

/* Connects `probe` to a replica. Returns 0 if that is as good a source as the first one was. */
static int probe_source(struct zn_backup *probe, const struct zn_backup *b, const char *name)
{
    const struct zn_log_response *response = &probe->response;
    uint32_t timeout_ms = round_of(&b->sources) == 0 ? LEADER_MS : LAST_PROBE_MS;
    int rc = ask_position(probe, name, timeout_ms);
    if (rc != 0 || response->status != 0)
        return rc != 0 ? rc : response->status;
    bool has_state = response->holds == ZN_LOG_HOLDS_STATE ||
                     (response->holds == ZN_LOG_HOLDS_STOPPED_STATE && !b->is_confirmed);
    if (!has_state)
        return ZMQNET_ESTATE;
    if (!b->is_confirmed)
        return 0;
    rc = ask(probe, (struct zn_log_request){.operation = ZN_LOG_READ_INDEX}, timeout_ms);
    return rc != 0 ? rc : response->status;
}

/* After a failure of the source: goes on to the next one. If there is none, that failure stands,
 * since it says more than those of the probes. */
static int fail_over(struct zn_backup *b)
{
    struct zn_backup_sources *sources = &b->sources;
    while (sources->is_left[sources->current] || has_other_source(sources)) {
        sources->current = (sources->current + 1) % zmqnet_peers_count(sources->peers);
        sources->steps_n++;
        if (!sources->is_left[sources->current])
            continue;
        const char *name = zmqnet_peers_get(sources->peers, sources->current)->name;
        struct zn_backup probe = {.options = b->options};
        int rc =
            is_reachable(b, sources->current) ? probe_source(&probe, b, name) : ZMQNET_ENEVERSENT;
        if (b->index == 0 && b->is_confirmed && rc == 0)
            b->index = probe.response.index;
        zn_backup_close(&probe);
        if (rc == ZMQNET_ECLOSED)
            return fail_locally(b, rc);
        if (rc == 0) {
            bool is_news = b->failure != ZN_BACKUP_STALLED || round_of(sources) == 0;
            if (b->options.on_failover && is_news && b->via[0] != '\0' && strcmp(b->via, name) != 0)
                b->options.on_failover(name);
            snprintf(b->via, sizeof b->via, "%s", name);
            return connect_to(b, name);
        }
        /* Without any source so far, the name of the log is probably wrong: no second round. */
        sources->is_left[sources->current] =
            is_transient(rc) && round_of(sources) == 0 && b->via[0] != '\0';
    }
    return b->diag.code;
}

/* The replica runs and has the log, but cannot confirm that it is up to date. */
static bool is_unconfirmed(const struct zn_backup *b)
{
    int status = b->response.status;
    return b->receipt->status == ZMQNET_EREFUSED && status != ZMQNET_ENOLOG &&
           status != ZMQNET_ESECURITY;
}

/* Only the operator can tell which side of a dispute is right, and does so by naming the source.
 * Otherwise a wrong state could replace a good backup. */
static int check_dispute(struct zn_backup *b)
{
    b->is_disputed |= b->response.holds == ZN_LOG_HOLDS_DISPUTED_STATE;
    if (!b->is_disputed || (b->options.from && !b->options.needs_confirmation))
        return 0;
    return fail(b, ZN_BACKUP_DISPUTED, ZMQNET_EDIVERGED,
                "the replica's state is disputed, because it differs from the state of another "
                "member. Choose the "
                "replica that you trust, and run: zmqnet backup -n NAME FILE");
}

/* After `via` has been chosen. */
static int settle_on_source(struct zn_backup *b)
{
    int rc = ask_position(b, b->via, SURVIVOR_MS);
    list_sources(b, b->via);
    return rc != 0 ? rc : check_dispute(b);
}

/* Returns the replica that is to prepare the backup; or -1. */
static int choose_preparer(const struct zn_backup *b)
{
    const struct zn_placement placement = zn_placement_of(b->sources.peers, b->options.log);
    for (int k = 0; k < placement.n; k++) {
        int i = placement.replicas[k];
        const char *name = zmqnet_peers_get(b->sources.peers, (size_t)i)->name;
        if ((!b->options.from || strcmp(name, b->options.from) == 0) &&
            !zn_set_has(&b->options.series->unprepared, i) && is_reachable(b, (size_t)i))
            return i;
    }
    return -1;
}

/* The request for the first chunk is what makes a replica take the snapshot. */
static struct zn_backup_prepared prepare_at(struct zn_backup *b, size_t i)
{
    if (ask_once(b, i, ZN_LOG_READ_INDEX, SURVIVOR_MS) != 0 || b->response.status != 0)
        return (struct zn_backup_prepared){0};
    const struct zn_log_request request = {
        .operation = ZN_LOG_BACKUP_CHUNK,
        .index = b->response.index,
        .backup_id = zn_rand_incarnation(),
    };
    b->target = zmqnet_peers_get(b->sources.peers, i)->name;
    bool has_begun = ask(b, request, SURVIVOR_MS) == 0 && b->response.status == 0;
    return (struct zn_backup_prepared){has_begun ? request.index : 0, i, request.backup_id};
}

struct zn_backup_prepared zn_backup_prepare(const struct zn_backup_options *options)
{
    struct zn_backup b = {.options = *options, .sources.peers = zmqnet_node_peers(options->node)};
    struct zn_backup_prepared prepared = {0};
    int i = open_series(&b) == 0 ? choose_preparer(&b) : -1;
    uint64_t asked_us = zn_clock_us();
    if (i >= 0)
        prepared = prepare_at(&b, (size_t)i);
    /* The series must not wait for the same replica again for each shard. */
    if (i >= 0 && prepared.index == 0 && zn_clock_us() >= asked_us + SURVIVOR_MS / 2 * ZN_MS)
        zn_set_add(&options->series->unprepared, i);
    zn_backup_close(&b);
    return prepared;
}

/* The read index was confirmed after the series had begun, so it is recent enough. */
static int choose_prepared(struct zn_backup *b)
{
    const struct zn_backup_prepared *prepared = &b->options.prepared;
    b->id = prepared->id;
    b->is_confirmed = true;
    b->index = prepared->index;
    stpcpy(b->via, zmqnet_peers_get(b->sources.peers, prepared->replica)->name);
    return settle_on_source(b);
}

int zn_backup_choose(struct zn_backup *b)
{
    const struct zn_log_response *response = &b->response;
    b->id = zn_rand_incarnation();
    b->sources.peers = zmqnet_node_peers(b->options.node);
    if (b->options.prepared.index != 0 && is_reachable(b, b->options.prepared.replica))
        return choose_prepared(b);
    int rc = open_series(b);
    if (rc == 0 && b->options.is_leaderless) {
        rc = choose_survivor(b, b->sources.peers);
        return rc != 0 ? rc : settle_on_source(b);
    }
    if (rc == 0)
        rc = connect_to(b, b->options.from);
    if (rc == 0)
        rc = find_read_index(b);
    if (rc != 0)
        return rc;

    bool is_bad_name = response->status == ZMQNET_ENOLOG && response->text_bytes > 0;
    if (response->status == 0) {
        b->is_confirmed = true;
        b->index = response->index;
        snprintf(b->via, sizeof b->via, "%s", b->receipt->via);
    } else if (is_bad_name && b->options.log) { /* the others may have this log */
        b->is_confirmed = true;
        fail_by_response(b);
        list_sources(b, b->receipt->via);
        return fail_over(b);
    } else if (b->options.survivors && !is_bad_name) {
        rc = choose_survivor(b, b->sources.peers);
    } else if (b->options.from && !b->options.needs_confirmation && is_unconfirmed(b)) {
        b->is_diverged = response->status == ZMQNET_EDIVERGED;
        snprintf(b->via, sizeof b->via, "%s", b->options.from);
    } else {
        rc = fail_by_response(b);
    }
    return rc != 0 ? rc : settle_on_source(b);
}

/* ---- the transfer ---- */

/* Asks until `response` has the chunk. Gives up sooner if another source can take over. */
static int ask_chunk(struct zn_backup *b, const struct zn_destination *to, uint64_t offset)
{
    const struct zn_log_response *response = &b->response;
    struct zn_log_request request = {
        .operation = ZN_LOG_BACKUP_CHUNK, .offset = offset, .backup_id = b->id};
    if (b->is_confirmed)
        request.index = offset == 0 ? b->index : b->check.header.of.index;
    bool may_leave = has_other_source(&b->sources) && !(to->is_stream && offset > 0);
    size_t round = round_of(&b->sources);
    uint64_t wait_us = (b->sources.has_stalled && offset == 0 ? TURN_MS : SNAPSHOT_MS) * ZN_MS;
    uint64_t stalled_us = may_leave ? zn_clock_us() + wait_us : UINT64_MAX;
    /* The snapshot of a small shard is ready within milliseconds, so the first pauses are short. */
    for (int pause_ms = 2;; pause_ms = pause_ms < POLL_MS / 2 ? 2 * pause_ms : POLL_MS) {
        if (b->options.on_progress)
            b->options.on_progress();
        int rc = ask(b, request, may_leave && round == 0 ? FIRST_ROUND_MS : CHUNK_MS);
        if (rc != 0)
            return rc;
        if (response->status != 0 && response->may_retry && response->text_bytes > 0) {
            b->failure = ZN_BACKUP_BAD_SNAPSHOT;
            return zn_error_set(&b->diag, ZMQNET_EPROTO, "%.*s", (int)response->text_bytes,
                                response->text);
        }
        if (response->status != 0)
            return fail_by_response(b);
        if (response->reply_bytes > 0)
            return check_dispute(b); /* which may have begun since the source was chosen */
        if (zn_clock_us() >= stalled_us)
            return fail(b, ZN_BACKUP_STALLED, ZMQNET_EUNKNOWN,
                        "the replica did not finish its snapshot in time");
        int left_ms = b->options.deadline_us ? zn_clock_left_ms(b->options.deadline_us) : pause_ms;
        zn_poll_readable(-1, left_ms < pause_ms ? left_ms : pause_ms);
    }
}

static int receive_chunk(struct zn_backup *b, const struct zn_destination *to, uint64_t offset)
{
    const struct zn_backup_options *options = &b->options;
    if (!options->hold_node)
        return ask_chunk(b, to, offset);
    assert(!b->client); /* only a client fails over, which would use the node too */
    if (!options->hold_node(options->arg))
        return fail_locally(b, ZMQNET_ECLOSED);
    int rc = ask_chunk(b, to, offset);
    options->release_node(options->arg);
    return rc;
}

/* The last checksum covers the whole payload. */
static bool is_same_file(const struct zn_snapshot_header *a, const struct zn_snapshot_header *b)
{
    return a->of.index == b->of.index && a->of.bytes == b->of.bytes &&
           a->last_checksum == b->last_checksum;
}

/* One try at one source. Its first chunk tells whether what has been written is of any use. */
static int transfer(struct zn_backup *b, struct zn_destination *to)
{
    const struct zn_log_response *response = &b->response;
    struct zn_snapshot_check check = {0};
    do {
        uint64_t offset = check.offset;
        struct zn_fault fault;
        int rc = receive_chunk(b, to, offset);
        if (rc != 0)
            return rc;
        if (zn_snapshot_check_chunk(&check, response->reply, response->reply_bytes, "", &fault) !=
            0)
            return fail(b, ZN_BACKUP_BAD_CHUNK, ZMQNET_EPROTO, fault.what);
        if (offset < b->check.offset) {
            if (is_same_file(&check.header, &b->check.header)) {
                check = b->check;
                continue;
            }
            if (to->is_stream)
                return fail(b, ZN_BACKUP_BAD_SNAPSHOT, ZMQNET_ESTATE,
                            "the transfer was interrupted, and cannot be restarted because the "
                            "output is a stream");
            if (zn_fs_ftruncate(to->fd, 0) != 0)
                return fail_to_write(b);
        }
        if (zn_destination_write(to, response->reply, response->reply_bytes, offset) != 0 ||
            (b->options.syncs_each_chunk && zn_fs_fdatasync(to->fd) != 0))
            return fail_to_write(b);
        b->check = check;
    } while (check.offset < check.header.of.bytes);
    return 0;
}

static int transfer_from_any(struct zn_backup *b, struct zn_destination *to)
{
    struct zn_backup_sources *sources = &b->sources;
    for (;;) {
        int rc = transfer(b, to);
        if (rc == 0 || b->failure == ZN_BACKUP_LOCAL || b->failure == ZN_BACKUP_WRITE ||
            b->failure == ZN_BACKUP_DISPUTED)
            return rc;
        if (rc == ZMQNET_EPROTO && ++b->restarts_n < TRIES)
            continue;
        sources->has_stalled |= b->failure == ZN_BACKUP_STALLED;
        bool may_be_slow =
            b->failure == ZN_BACKUP_STALLED || (is_transient(rc) && round_of(sources) == 0);
        if (!may_be_slow || !has_other_source(sources))
            sources->is_left[sources->current] = false;
        rc = fail_over(b);
        if (rc != 0)
            return rc;
        b->restarts_n = 0;
    }
}

static int read_back(struct zn_backup *b, const struct zn_destination *to)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    struct zn_datafile file = {.kind = ZN_DATAFILE_UNFINISHED};
    snprintf(file.name, sizeof file.name, "%s", to->temporary);
    int rc = zn_snapshot_open(&reader, to->directory_fd, file, ZN_IO_DIRECT, &fault);
    reader.input.ahead_bytes = ZN_SNAPSHOT_SYNC_BYTES;
    if (rc == 0)
        rc = zn_snapshot_verify(&reader, &fault);
    if (rc == 0)
        rc = zn_snapshot_validate(&reader, &fault);
    b->label = reader.label;
    zn_snapshot_close(&reader);
    if (rc == 0)
        return 0;
    if (fault.is_invalid)
        return fail(b, ZN_BACKUP_BAD_CHUNK, ZMQNET_EPROTO, fault.what);
    b->failure = ZN_BACKUP_READ_BACK;
    b->error = fault.error;
    return zn_error_set(&b->diag, ZMQNET_ESYSTEM, "the new file cannot be read back: %s",
                        fault.what);
}

int zn_backup_fetch(struct zn_backup *b, struct zn_destination *to)
{
    int rc = transfer_from_any(b, to);
    if (rc != 0 || b->options.is_temporary)
        return rc;
    if (zn_destination_sync(to) != 0)
        return fail_to_write(b);
    struct stat file;
    if (zn_fs_fstat(to->fd, &file) == 0 && S_ISREG(file.st_mode) &&
        (uint64_t)file.st_size != b->check.offset)
        return fail(b, ZN_BACKUP_OTHER_BYTES, ZMQNET_ESYSTEM,
                    "the file contains other data besides the backup, so it cannot be restored");
    return to->is_stream ? 0 : read_back(b, to);
}

/* ---- the file that is to be replaced ---- */

int zn_backup_check_kind(struct zn_backup *b, const struct zn_destination *to)
{
    if (b->options.force || to->is_inherited)
        return 0;
    int rc = zn_overwrite_check(to->directory_fd, to->name, ZN_OUTPUT_BACKUP, &b->diag);
    if (rc != 0)
        b->failure = rc == ZMQNET_ESTATE ? ZN_BACKUP_OTHER_KIND : ZN_BACKUP_UNCOMPARED;
    return rc;
}

/* Fails if the existing file may have entries that the new backup lacks. Within one Raft group that
 * is Raft's rule (log/protocols/survivors.h), by which a longer tail of uncommitted entries from an
 * older term is behind. A restore supersedes all that came before it
 * (log/protocols/identity.h). */
static int compare_with(struct zn_backup *b, const struct zn_snapshot_reader *existing)
{
    const struct zn_snapshot_header *header = &b->check.header;
    const struct zn_snapshot_label *label = &existing->label;
    const struct zn_identity *old_log = &label->identity;
    const struct zn_identity *new_log = &b->label.identity;
    const struct zn_log_position theirs = {.term = existing->header.of.term,
                                           .index = existing->header.of.index};
    const struct zn_log_position ours = {.term = header->of.term, .index = header->of.index};
    b->failure = ZN_BACKUP_BEHIND;
    if (existing->header.group_id == header->group_id && zn_survivors_is_ahead(&theirs, &ours))
        return zn_error_set(&b->diag, ZMQNET_ESTATE,
                            "the existing file ends with entry %" PRIu64 " in term %" PRIu64
                            ", but the new backup ends with entry %" PRIu64 " in term %" PRIu64,
                            theirs.index, theirs.term, ours.index, ours.term);
    /* zmqnet 0.4.0 could restore backups without a log id. Until such a log takes its first
     * snapshot, a backup that is taken without a leader has no log id either. */
    if (old_log->log_id == 0 || new_log->log_id == 0)
        return 0;
    /* For example, the replicas have bootstrapped an empty log because no disk was mounted. */
    if (!zn_identity_is_related(old_log, new_log)) {
        b->failure = ZN_BACKUP_UNRELATED;
        return zn_error_set(&b->diag, ZMQNET_ESTATE,
                            "the existing file may be the only copy of an unrelated log. Its log "
                            "id is %016" PRIx64 ", but the replica's log id is %016" PRIx64,
                            old_log->log_id, new_log->log_id);
    }
    bool has_same_name = strcmp(label->log, b->label.log) == 0;
    if (old_log->log_id == new_log->log_id && !has_same_name) {
        b->failure = ZN_BACKUP_UNRELATED;
        return zn_error_set(&b->diag, ZMQNET_ESTATE,
                            "the existing file is the backup of another shard, %s", label->log);
    }
    /* Generations grow with each restore, even if it gives the log a new id. */
    if ((has_same_name && old_log->generation > new_log->generation) ||
        zn_identity_descends_from(old_log, new_log))
        return zn_error_set(&b->diag, ZMQNET_ESTATE,
                            "the existing file is from after a restore, but the new backup comes "
                            "from a copy of the log that predates the restore");
    return 0;
}

/* A corrupt backup cannot be restored, so it may go. An error of the disk proves nothing. */
static int check_existing(struct zn_backup *b, const struct zn_destination *to)
{
    struct zn_snapshot_reader existing;
    struct zn_fault fault;
    int verdict = 0;
    int rc = zn_snapshot_open_named(&existing, to->directory_fd, to->name, &fault);
    if (rc == 0)
        rc = zn_snapshot_begin_payload(&existing, &fault);
    if (rc == 0)
        verdict = compare_with(b, &existing);
    if (verdict != 0)
        rc = zn_snapshot_verify(&existing, &fault);
    zn_snapshot_close(&existing);
    if (rc == 0)
        return verdict;
    if (rc == ZMQNET_EPROTO) /* also if there is no such file */
        return 0;
    b->failure = ZN_BACKUP_UNCOMPARED;
    return zn_error_set(
        &b->diag, ZMQNET_ESYSTEM,
        "the existing file may be more recent than the new backup, and cannot be read: %s",
        fault.what);
}

int zn_backup_publish(struct zn_backup *b, struct zn_destination *to)
{
    int rc = b->options.force ? 0 : check_existing(b, to);
    if (rc != 0)
        return rc;
    return zn_destination_publish(to) == 0 ? 0 : fail_to_write(b);
}

void zn_backup_close(struct zn_backup *b)
{
    zmqnet_receipt_free(&b->receipt);
    zmqnet_peers_free(&b->sources.peers);
    zmqnet_close(&b->client);
}

/* ---- for programs ---- */

static int back_up_to_file(struct zn_backup *b, struct zn_destination *to, const char *path)
{
    int rc = zn_destination_find(to, path);
    if (to->is_untrusted)
        return fail(b, ZN_BACKUP_WRITE, ZMQNET_ESYSTEM,
                    "the path contains a symbolic link that belongs to another user. Use a path "
                    "without that link");
    if (to->is_stream) /* it could block for ever, or raise SIGPIPE */
        return fail(b, ZN_BACKUP_LOCAL, ZMQNET_EINVAL, "the destination is not a regular file");
    if (rc != 0 || zn_destination_open(to) != 0)
        return fail_to_write(b);
    zmqnet_node *node = b->options.node;
    /* The caller might be the thread that drives the node. */
    if (zmqnet_node_name(node)[0] != '\0' && (rc = zn_node_may_block(node)) != 0)
        return fail_locally(b, rc);
    rc = zn_backup_check_kind(b, to);
    if (rc == 0)
        rc = zn_backup_choose(b);
    if (rc == 0)
        rc = zn_backup_fetch(b, to);
    if (rc == 0)
        rc = zn_backup_check_kind(b, to);
    if (rc == 0 && is_called_off(b))
        rc = fail_locally(b, ZMQNET_ECLOSED);
    return rc != 0 ? rc : zn_backup_publish(b, to);
}

int zmqnet_raft_backup(zmqnet_node *node, const char *log, const char *path, uint32_t timeout_ms,
                       uint64_t *index, struct zmqnet_diag *diag)
{
    return zmqnet_raft_backup_until(node, log, path, timeout_ms, NULL, NULL, index, diag);
}

int zmqnet_raft_backup_until(zmqnet_node *node, const char *log, const char *path,
                             uint32_t timeout_ms, bool (*is_cancelled)(void *arg), void *arg,
                             uint64_t *index, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    if (!path)
        return zn_error_set(diag, ZMQNET_EINVAL, "zmqnet_raft_backup: path must not be NULL");
    if (log && !zn_name_is_valid(log))
        return zn_error_set(
            diag, ZMQNET_EINVAL,
            "the log name \"%.80s\" is not valid. Use at most 64 characters from A-Z a-z 0-9 . _ -",
            log);
    /* The replica takes its snapshot between two callbacks. */
    if (zn_this_thread.node || zn_this_thread.log)
        return zn_error_set(diag, ZMQNET_EDEADLK,
                            "a callback must not wait for a backup, because that could deadlock. "
                            "Take the backup outside of the callback");
    int rc = zn_node_hold(node);
    if (rc != 0)
        return zn_error_set(diag, rc, "%s", zmqnet_error_text(rc));

    struct zn_backup b = {
        .options = {.node = node, .log = log, .is_cancelled = is_cancelled, .arg = arg}};
    if (timeout_ms != 0)
        b.options.deadline_us = zn_clock_us() + timeout_ms * ZN_MS;
    struct zn_destination to;
    rc = back_up_to_file(&b, &to, path);
    if (rc == 0 && index)
        *index = b.check.header.of.index;
    bool is_kept = b.failure == ZN_BACKUP_BEHIND || b.failure == ZN_BACKUP_UNRELATED;
    if (rc != 0 && b.failure == ZN_BACKUP_OTHER_KIND)
        zn_error_set_for_path(
            diag, rc, path,
            " was not replaced, because %s. Back up to another file, or move this file aside",
            b.diag.text);
    else if (rc != 0)
        zn_error_set_for_path(diag, rc, path, ": the backup%s%s failed: %s%s",
                              b.via[0] ? " from " : "", b.via, b.diag.text,
                              is_kept ? ". Back up to another file, or move this file aside" : "");
    zn_backup_close(&b);
    zn_destination_close(&to);
    zn_node_release(node);
    return rc;
}
