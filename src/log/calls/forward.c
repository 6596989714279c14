/* SPDX-License-Identifier: MIT */
#include "log/calls/forward.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/simulation.h"
#include "base/units.h"
#include "log/calls/limits.h"
#include "log/calls/quotas.h"
#include "mesh/core/limits.h"
#include "mesh/core/tries.h"
#include "mesh/wire/limits.h"
#include "raft/limits.h"

/* A forwarded call. It is freed when it has ended, and all its tries have their receipts. */
struct forward {
    struct zn_fair_item in_queue; /* first */
    enum { WAITING, UNDER_WAY, ENDED } state;
    struct zn_calls *calls;
    struct zn_log_request request;
    uint64_t name_hash; /* of the log, or of the shard */
    uint32_t bucket;
    uint64_t token;
    zn_forwarded_fn *done;

    uint64_t start_us;
    uint64_t next_us;           /* when to consider another try */
    struct zn_set open;         /* the members that have a try */
    struct zn_set asked;        /* those that have had one in this round */
    struct zn_tries tries;      /* `was_full` is about any refusal */
    bool is_shed;               /* shed as overload: no other member would take it */
    struct zn_exposure crashed; /* the processes that have crashed while they had a try */
    /* The members that have refused with ZMQNET_EDIVERGED, which waiting does not end. */
    struct zn_set diverged;
    uint8_t body[];
};

struct attempt {
    struct forward *forward;
    int slot;
    uint64_t process;
};

static struct zn_forwarder *forwarder_of(const struct zn_calls *calls)
{
    return &calls->shared->forwarder;
}

static void schedule(struct zn_forwarder *forwarder, uint64_t at_us, uint64_t now_us)
{
    uint64_t soonest_us = now_us + ZN_CALLS_SCAN_US;
    forwarder->next_us = zn_earlier(forwarder->next_us, at_us > soonest_us ? at_us : soonest_us);
}

/* ---- quotas and times ---- */

/* The calls of our own program are limited where they begin. */
static uint64_t held_bytes(const struct zn_calls *calls, const struct zn_log_request *request)
{
    if (request->caller.owner == 0)
        return 0;
    return zn_calls_scaled_bytes(calls, ZN_SIZE_CLIENT_CALL_CHARGE) + request->body_bytes;
}

static bool is_query(const struct forward *forward)
{
    return forward->request.operation == ZN_LOG_QUERY;
}

static struct zn_quotas *under_way_quotas(const struct forward *forward)
{
    struct zn_forwarder *forwarder = forwarder_of(forward->calls);
    return is_query(forward) ? &forwarder->queries_under_way : &forwarder->under_way;
}

/* An owner has a separate quota for each log, so that a slow log holds up no other. */
static uint32_t under_way_bucket(const struct forward *forward)
{
    const struct zn_calls *calls = forward->calls;
    return zn_node_owner_bucket(calls->actor->node,
                                forward->request.caller.owner ^ forward->name_hash);
}

static uint64_t under_way_bytes(const struct forward *forward)
{
    return zn_calls_scaled_bytes(forward->calls, ZN_SIZE_FORWARDED) / ZN_FORWARDED_MAX +
           forward->request.body_bytes;
}

static uint64_t timeout_us(const struct forward *forward)
{
    return forward->request.timeout_ms * ZN_MS;
}

/* A later try would hardly be answered in time, and so make the outcome unknown. */
static uint64_t last_try_us(const struct forward *forward)
{
    return forward->start_us + timeout_us(forward) - timeout_us(forward) / 8;
}

/* How long a member may serve nothing before the next one is asked, too. At most
 * ZN_CALLBACK_STUCK_US, after which a member counts as impaired. */
static uint64_t hedge_us(const struct forward *forward)
{
    uint64_t part_us = timeout_us(forward) / ZMQNET_ATTEMPTS;
    return part_us < ZN_SECOND ? ZN_SECOND : zn_earlier(part_us, ZN_CALLBACK_STUCK_US);
}

/* ---- crashes (rule 6) ---- */

static bool is_stopped_by_crashes(const struct forward *forward)
{
    uint32_t crashes_max = forward->request.counts_crashes ? 1 : ZN_CRASHES_MAX;
    return zn_exposure_count(&forward->crashed) >= crashes_max;
}

/* Whether nobody else keeps the count for a retry. */
static bool remembers_crashes(const struct zn_log_request *request)
{
    return request->operation == ZN_LOG_APPEND && request->caller.owner == 0 &&
           !request->counts_crashes;
}

/* ---- the end ---- */

static void free_if_unused(struct forward *forward)
{
    if (forward->state == ENDED && zn_set_is_empty(&forward->open))
        free(forward);
}

static void end(struct forward *forward, struct zn_log_response response)
{
    struct zn_forwarder *forwarder = forwarder_of(forward->calls);
    assert(forward->state != ENDED);
    zn_fair_queue_remove(&forwarder->calls, &forward->in_queue);
    zn_quota_release(&forwarder->held, forward->bucket,
                     held_bytes(forward->calls, &forward->request));
    if (forward->state == UNDER_WAY)
        zn_quota_release(under_way_quotas(forward), under_way_bucket(forward),
                         under_way_bytes(forward));
    else
        forwarder->waiting_n--;
    forward->state = ENDED;
    if (forwarder->waiting_n > 0)
        schedule(forwarder, 0, zn_node_now_us(forward->calls->actor->node));

    response.operation = forward->request.operation;
    response.is_running = false; /* that was said of a member */
    if (!zn_log_is_done(response.status))
        response.crashed = forward->crashed;
    if (zn_exposure_count(&response.crashed) > 0 && remembers_crashes(&forward->request))
        zn_node_remember_exposure(forward->calls->actor->node,
                                  zn_calls_repeat_key(forward->request.id), response.crashed);
    if (response.operation == ZN_LOG_APPEND && !zn_log_is_done(response.status))
        response.status = zn_tries_failure(&forward->tries, response.status);
    forward->done(forward->calls, forward->request.id, forward->token, &response);
    free_if_unused(forward);
}

/* A conflict lasts until a person ends it, so further tries would only delay the error. */
static bool is_refused(const struct forward *forward)
{
    int refusal = zn_calls_refusal(forward->calls);
    return refusal == ZMQNET_ECONFLICT || refusal == ZMQNET_ECLUSTER;
}

/* Whether each member that was asked in this round has refused because of its state. */
static bool have_all_diverged(const struct forward *forward)
{
    const struct zn_set others = zn_set_minus(forward->asked, forward->diverged);
    return !zn_set_is_empty(&forward->asked) && zn_set_is_empty(&others);
}

static void give_up(struct forward *forward)
{
    if (have_all_diverged(forward)) {
        end(forward, (struct zn_log_response){.status = ZMQNET_EDIVERGED});
        return;
    }
    if (is_refused(forward)) {
        end(forward, (struct zn_log_response){.status = zn_calls_refusal(forward->calls)});
        return;
    }
    bool is_late = zn_node_now_us(forward->calls->actor->node) >= last_try_us(forward);
    bool is_shed = forward->is_shed || (forward->state == WAITING && is_late);
    int status = is_shed ? ZMQNET_EFULL : zn_tries_timeout_cause(&forward->tries);
    end(forward, (struct zn_log_response){.status = status, .is_shed = is_shed});
}

/* ---- tries ---- */

static void on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg);

static bool ask(struct forward *forward, int slot, uint64_t now_us)
{
    const struct zn_calls *calls = forward->calls;
    struct zn_log_request request = forward->request;
    request.timeout_ms -= (uint32_t)((now_us - forward->start_us) / ZN_MS);
    request.leader_wait_ms = 0;
    request.counts_crashes = request.operation != ZN_LOG_COMMIT_INDEX;
    calls->options.identify(calls->options.arg, &request);
    /* Not marked idempotent, so that the mesh ends the call if the member's process exits. */
    const struct zmqnet_call call = {
        .channel = ZMQNET_CHANNEL_LOG,
        .timeout_ms = request.timeout_ms,
    };
    struct attempt *attempt = malloc(sizeof *attempt);
    uint8_t *message = malloc(zn_log_request_bytes_max(&request));
    int rc = ZMQNET_ENOMEM;
    if (attempt && message) {
        int peer = calls->actor->roster->replicas[slot].node_index;
        *attempt = (struct attempt){forward, slot, zn_node_process_of(calls->actor->node, peer)};
        size_t bytes = zn_log_request_encode(&request, message);
        rc = zmqnet_request_async(calls->actor->node, calls->actor->roster->replicas[slot].name,
                                  message, bytes, &call, on_receipt, attempt);
    }
    free(message);
    if (rc != 0) {
        forward->tries.was_full |= rc == ZMQNET_EFULL;
        free(attempt);
        return false;
    }
    ZN_SOMETIMES(!zn_set_is_empty(&forward->open), "a forwarded call is at two members");
    forwarder_of(calls)->query_tries_n += is_query(forward);
    zn_tries_sent(&forward->tries);
    zn_set_add(&forward->open, slot);
    zn_set_add(&forward->asked, slot);
    return true;
}

/* Returns a slot, or ZN_NO_SLOT if all members have been asked. */
static int choose_member(const struct forward *forward)
{
    const struct zn_calls *calls = forward->calls;
    const struct zn_roster *roster = calls->actor->roster;
    if (calls->options.next_replica)
        return calls->options.next_replica(calls->options.arg, forward->request.name,
                                           &forward->asked);
    struct zn_set members = {0};
    for (int slot = 0; slot < roster->n; slot++)
        if (roster->replicas[slot].wanted == ZMQNET_ROLE_MEMBER && roster->replicas[slot].is_up)
            zn_set_add(&members, slot);
    return zn_tries_next_replica(members, forward->asked, calls->routes.first);
}

static bool ask_next_member(struct forward *forward, uint64_t now_us)
{
    uint32_t exposed_n = zn_exposure_count(&forward->crashed);
    ZN_SET_EACH (slot, &forward->open)
        exposed_n += forward->calls->actor->roster->replicas[slot].is_up;
    if (exposed_n >= ZN_CRASHES_MAX)
        return false;
    int slot = choose_member(forward);
    return slot != ZN_NO_SLOT && ask(forward, slot, now_us);
}

/* Whether a member that is up has a try, and has served some call since `since_us`. */
static bool is_at_member(const struct forward *forward, uint64_t since_us)
{
    const struct zn_calls *calls = forward->calls;
    ZN_SET_EACH (slot, &forward->open)
        if (calls->actor->roster->replicas[slot].is_up && calls->routes.served_us[slot] >= since_us)
            return true;
    return false;
}

/* Asks another member if rule 2 says so. Returns when to check again; 0: the call has failed. */
static uint64_t try_further(struct forward *forward, uint64_t now_us)
{
    if (is_stopped_by_crashes(forward))
        return 0;
    bool is_held = is_at_member(forward, 0);
    if (forward->is_shed || is_refused(forward) || now_us >= last_try_us(forward))
        return is_held ? UINT64_MAX : 0;
    /* A long body may need all the time there is. */
    if (is_held && forward->request.body_bytes > ZN_LONG_BYTES)
        return UINT64_MAX;
    bool is_crowded = forwarder_of(forward->calls)->query_tries_n >= ZN_FORWARDED_MAX;
    if (is_held && is_query(forward) && is_crowded) /* rule 4 */
        return now_us + hedge_us(forward);
    uint64_t lately_us = now_us - zn_earlier(hedge_us(forward), now_us);
    if (is_at_member(forward, lately_us) || ask_next_member(forward, now_us))
        return now_us + hedge_us(forward);

    if (!is_held && have_all_diverged(forward))
        return 0;
    /* All have been asked. A caller that can turn to another replica does so now. */
    if (!is_held && now_us >= forward->start_us + forward->request.leader_wait_ms * ZN_MS)
        return 0;
    forward->asked = forward->open;
    return zn_earlier(now_us + ZN_RAFT_HEARTBEAT_US, last_try_us(forward));
}

/* Starts a waiting call if its owner's quota allows (rule 3). */
static void start_if_allowed(struct forward *forward, uint64_t now_us)
{
    struct zn_forwarder *forwarder = forwarder_of(forward->calls);
    if (!zn_quota_allows(under_way_quotas(forward), under_way_bucket(forward),
                         zn_calls_scaled_bytes(forward->calls, ZN_SIZE_FORWARDED)))
        return;
    zn_quota_charge(under_way_quotas(forward), under_way_bucket(forward), under_way_bytes(forward));
    forwarder->waiting_n--;
    forward->state = UNDER_WAY;
    forward->next_us = try_further(forward, now_us);
}

/* The mesh ends a try when its process is known to have ended. Another member that was asked before
 * that moment would have the call without the caller knowing of the crash. */
static bool has_unexplained_loss(const struct forward *forward)
{
    const struct zn_actor *actor = forward->calls->actor;
    ZN_SET_EACH (slot, &forward->open) {
        int peer = actor->roster->replicas[slot].node_index;
        if (zn_node_presumes_crash(actor->node, zn_node_process_of(actor->node, peer)))
            return true;
    }
    return false;
}

static void advance(struct forward *forward, uint64_t now_us)
{
    bool has_lost_members = !zn_set_is_empty(&forward->open) && !is_at_member(forward, 0) &&
                            !has_unexplained_loss(forward);
    if (forward->calls->view.is_stopped)
        forward->next_us = 0;
    else if (now_us >= forward->next_us || has_lost_members)
        forward->next_us = try_further(forward, now_us);
    else if (forward->state == WAITING)
        start_if_allowed(forward, now_us);
    if (forward->next_us == 0)
        give_up(forward);
    else
        schedule(forwarder_of(forward->calls), forward->next_us, now_us);
}

static bool is_final(const struct zn_log_response *response)
{
    int status = response->status;
    return zn_log_is_done(status) || response->is_expired || status == ZMQNET_ENOLOG ||
           status == ZMQNET_EPROTO || status == ZMQNET_ETOOBIG || status == ZMQNET_ESECURITY;
}

static void note_route(struct zn_calls *calls, int slot, const struct zn_log_response *response)
{
    struct zn_forward_routes *routes = &calls->routes;
    if (zn_log_is_done(response->status)) {
        int leader =
            *response->leader ? zn_roster_find_name(calls->actor->roster, response->leader) : slot;
        routes->first = leader == ZN_NO_SLOT ? slot : leader;
        routes->served_us[slot] = zn_node_now_us(calls->actor->node);
    } else if (!response->is_shed) {
        routes->first = slot + 1;
    }
}

static void on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    const struct attempt attempt = *(struct attempt *)arg;
    struct forward *forward = attempt.forward;
    free(arg);
    forwarder_of(forward->calls)->query_tries_n -= is_query(forward);
    zn_set_remove(&forward->open, attempt.slot);
    if (forward->state == ENDED) {
        free_if_unused(forward);
        return;
    }
    struct zn_log_response response = zn_log_response_of(receipt, forward->request.operation);
    note_route(forward->calls, attempt.slot, &response);
    /* The caller cannot know who has the group. This lets its next query go there at once. */
    if (forward->calls->options.next_replica && !*response.leader)
        stpcpy(response.leader, forward->calls->actor->roster->replicas[attempt.slot].name);
    if (!zn_log_is_done(response.status))
        zn_tries_failed(&forward->tries, response.status);
    zn_exposure_merge(&forward->crashed, &response.crashed);
    if (receipt->status == ZMQNET_EUNKNOWN && zn_node_presumes_crash(node, attempt.process))
        zn_exposure_add(&forward->crashed, attempt.process);
    if (is_final(&response) || is_stopped_by_crashes(forward)) {
        end(forward, response);
        return;
    }
    forward->tries.was_full |= response.status == ZMQNET_EFULL;
    forward->is_shed |= response.is_shed;
    if (response.status == ZMQNET_EDIVERGED)
        zn_set_add(&forward->diverged, attempt.slot);
    forward->next_us = 0;
    advance(forward, zn_node_now_us(node));
}

bool zn_forward_has_room(const struct zn_calls *calls, const struct zn_log_request *request)
{
    uint32_t bucket = zn_node_owner_bucket(calls->actor->node, request->caller.owner);
    return held_bytes(calls, request) == 0 ||
           zn_quota_allows(&forwarder_of(calls)->held, bucket,
                           zn_calls_scaled_bytes(calls, ZN_SIZE_CLIENT_CALLS));
}

int zn_forward(struct zn_calls *calls, const struct zn_log_request *request, uint64_t token,
               zn_forwarded_fn *done)
{
    assert(request->id.origin != 0);
    struct zn_forwarder *forwarder = forwarder_of(calls);
    /* The members would refuse a replica that the peers file does not list. */
    if (calls->view.is_stopped || !zn_roster_self(calls->actor->roster)->is_listed)
        return ZMQNET_ENOLEADER;
    uint32_t bucket = zn_node_owner_bucket(calls->actor->node, request->caller.owner);
    struct forward *forward = malloc(sizeof *forward + request->body_bytes);
    if (!forward)
        return ZMQNET_ENOMEM;
    uint64_t now_us = zn_node_now_us(calls->actor->node);
    *forward = (struct forward){
        .state = WAITING,
        .calls = calls,
        .request = *request,
        .bucket = bucket,
        .token = token,
        .done = done,
        .start_us = now_us,
    };
    forward->next_us = last_try_us(forward);
    if (remembers_crashes(request))
        forward->crashed =
            zn_node_recall_exposure(calls->actor->node, zn_calls_repeat_key(request->id));
    forward->tries.is_in_doubt = zn_exposure_count(&forward->crashed) > 0;
    if (request->body_bytes > 0)
        memcpy(forward->body, request->body, request->body_bytes);
    forward->request.body = forward->body;
    if (!request->has_name)
        zn_log_request_set_name(&forward->request, calls->actor->options->name);
    forward->name_hash = zn_actor_name_hash(forward->request.name);
    zn_fair_queue_push(&forwarder->calls, &forward->in_queue, request->caller.owner, 0);
    zn_quota_charge(&forwarder->held, bucket, held_bytes(calls, request));

    forwarder->waiting_n++;
    if (forwarder->waiting_n == 1) /* no earlier call is waiting */
        start_if_allowed(forward, now_us);
    ZN_SOMETIMES(forward->state == WAITING, "a call waits to be forwarded");
    schedule(forwarder, forward->state == WAITING ? 0 : forward->next_us, now_us);
    return 0;
}

struct zn_set zn_forward_candidates(const struct zn_calls *calls, const char *name)
{
    const struct zn_calls_options *options = &calls->options;
    const struct zn_roster *roster = calls->actor->roster;
    struct zn_set holders = {0};
    for (int slot; options->next_replica &&
                   (slot = options->next_replica(options->arg, name, &holders)) != ZN_NO_SLOT;)
        zn_set_add(&holders, slot);

    struct zn_set candidates = {0};
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        bool is_holder = zn_set_has(&holders, slot) && slot != roster->self;
        if ((is_holder || replica->wanted == ZMQNET_ROLE_MEMBER) && replica->node_index >= 0)
            zn_set_add(&candidates, replica->node_index);
    }
    return candidates;
}

/* ---- all calls ---- */

void zn_forwarder_turn(struct zn_forwarder *forwarder, uint64_t now_us)
{
    if (now_us < forwarder->next_us)
        return;
    forwarder->next_us = UINT64_MAX;
    for (struct zn_fair_item *item = forwarder->calls.head, *next; item; item = next) {
        next = item->next;
        advance((struct forward *)item, now_us);
    }
}

void zn_forwarder_drop_revoked(struct zn_forwarder *forwarder)
{
    for (struct zn_fair_item *item = forwarder->calls.head, *next; item; item = next) {
        struct forward *forward = (struct forward *)item;
        next = item->next;
        const struct zn_log_request *request = &forward->request;
        enum zmqnet_right needed = zn_log_needed_right(request->operation, request->authority);
        if (zn_node_is_revoked(forward->calls->actor->node, request->caller, needed))
            end(forward, (struct zn_log_response){.status = ZMQNET_ESECURITY});
    }
}

void zn_forwarder_end(struct zn_forwarder *forwarder)
{
    while (forwarder->calls.head)
        give_up((struct forward *)forwarder->calls.head);
}
