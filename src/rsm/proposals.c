/* SPDX-License-Identifier: MIT */
/*
 * Appends of callers at this replica.
 *
 * The command of an append goes to the leader, again after each change of leaders, until this replica has applied an
 * entry with the id of the command. The table of callers sees to it that only the first of several such entries
 * counts.
 */
#include <assert.h>
#include <stdlib.h>

#include "rsm/group.h"
#include "os/clock.h"
#include "os/entropy.h"

/* ---- the table ---- */

int zn_appends_open(struct zn_appends *a)
{
    a->origin = zn_rand_incarnation();
    a->next_us = UINT64_MAX;
    a->leader = -1;
    a->at = calloc(ZN_RAFT_APPENDS_MAX, sizeof *a->at);
    return a->at ? zn_index_init(&a->by_id, ZN_RAFT_APPENDS_MAX, zn_rand_incarnation())
                 : ZMQNET_ENOMEM;
}

void zn_appends_close(struct zn_appends *a)
{
    zn_index_free(&a->by_id);
    free(a->at);
}

static uint64_t end_us(const struct zn_append *a)
{
    return a->offered || a->leader_by_us == 0 ? a->deadline_us
                                              : zn_earlier(a->leader_by_us, a->deadline_us);
}

static void put(struct zn_appends *all, uint32_t place, struct zn_append *a)
{
    all->at[place] = a;
    zn_index_put(&all->by_id, place, a->command->id.origin, a->command->id.seq);
}

/* The last one takes its place. */
static struct zn_append *take(struct zn_appends *all, uint32_t place)
{
    struct zn_append *a = all->at[place];
    zn_quota_release(&all->clients, a->share, a->held);
    zn_index_del(&all->by_id, place);
    if (place != --all->n) {
        zn_index_del(&all->by_id, all->n);
        put(all, place, all->at[all->n]);
    }
    return a;
}

struct zn_append *zn_append_take(struct zmqnet_raft *r, struct zmqnet_id id)
{
    uint32_t place = zn_index_find(&r->appends.by_id, id.origin, id.seq);
    return place == ZN_INDEX_NONE ? NULL : take(&r->appends, place);
}

struct zn_append *zn_appends_take_failed(struct zmqnet_raft *r)
{
    struct zn_append *failed = r->appends.passed;
    r->appends.passed = NULL;
    bool was_useful = r->appends.useful;
    r->appends.useful = zn_ordered_is_useful(r);
    bool leave = was_useful && !r->appends.useful;
    if (!r->stopped && !leave && r->appends.next_us > r->now_us)
        return failed;
    for (uint32_t i = 0; i < r->appends.n;) {
        struct zn_append *a = r->appends.at[i];
        if (!r->stopped && !(leave && a->leader_by_us == 0) && end_us(a) > r->now_us) {
            i++;
            continue;
        }
        a->status = a->offered ? ZMQNET_EUNKNOWN : r->stopped ? ZMQNET_ECLOSED : ZMQNET_ENOQUORUM;
        a->next = failed;
        failed = take(&r->appends, i);
    }
    return failed;
}

/* ---- at a replica that keeps no log ---- */

static void passed(struct zmqnet_raft *r, const struct zmqnet_message *of, int code,
                   const struct zmqnet_delivery *d)
{
    struct zn_appends *all = &r->appends;
    struct zmqnet_applied applied = {.id = of->id};
    if (r->stopped)
        return; /* the last callbacks end all appends, perhaps in their thread */
    uint32_t place = zn_index_find(&all->by_id, of->id.origin, of->id.seq);
    if (place == ZN_INDEX_NONE)
        return;
    r->next_us = 0;
    if (!d) { /* all members have refused, and are asked again */
        all->at[place]->offer_us = r->now_us + ZN_RAFT_HEARTBEAT_US;
        all->next_us = zn_earlier(all->next_us, all->at[place]->offer_us);
        return;
    }
    applied.status = code > ZMQNET_RAFT_CODE_MAX ? ZMQNET_EREFUSED : 0;
    zn_applied_read(&applied, d, true);
    struct zn_append *a = take(all, place);
    a->passed = zn_applied_copy(&applied);
    a->status = ZMQNET_ENOMEM;
    a->next = all->passed;
    all->passed = a;
}

/* What came from another replica would go round in circles. */
static bool is_passed(const struct zmqnet_raft *r, const struct zn_append *a)
{
    return r->options.clients && zn_ordered_passes(r) && a->command->id.origin == r->appends.origin;
}

/* The head is that of clients.c: a member knows its own last entry, and looks for a leader for less than pass.c waits for it.
 * Returns when the members have to be asked again. */
static uint64_t pass(struct zmqnet_raft *r, struct zn_append *a)
{
    const struct zmqnet_message m = {
        .id = a->command->id, .body = a->command->body, .body_bytes = a->command->bytes};
    if (!zn_pass_on(r, &m, "0 900 0\n", passed))
        return r->now_us + ZN_RAFT_HEARTBEAT_US;
    a->offered = true;
    return UINT64_MAX;
}

/* ---- to the leader ---- */

static void offer(struct zmqnet_raft *r, struct zn_append *a)
{
    int leader = r->appends.leader;
    a->offer_us = r->now_us + ZN_RAFT_FORWARD_RETRY_US;
    if (is_passed(r, a)) {
        a->offer_us = pass(r, a);
    } else if (leader >= 0 && leader != r->self) {
        zn_ordered_offer(r, leader, a->command);
        a->offered = true;
    } else if (leader >= 0 && zn_raft_propose(r->core, a->command) == 0) {
        a->offered = true;
    } else if (leader >= 0) { /* the log is full until more is committed */
        a->offer_us = r->now_us + ZN_RAFT_HEARTBEAT_US;
    }
    r->appends.next_us = zn_earlier(r->appends.next_us, zn_earlier(a->offer_us, end_us(a)));
}

void zn_appends_tick(struct zmqnet_raft *r)
{
    int leader = zn_ordered_leader(r);
    bool other_leader = leader != r->appends.leader;
    if (!other_leader && r->appends.next_us > r->now_us)
        return;
    r->appends.leader = leader;
    r->appends.next_us = UINT64_MAX;
    for (uint32_t i = 0; i < r->appends.n; i++) {
        struct zn_append *a = r->appends.at[i];
        if (other_leader || a->offer_us <= r->now_us)
            offer(r, a);
        else
            r->appends.next_us = zn_earlier(r->appends.next_us, zn_earlier(a->offer_us, end_us(a)));
    }
}

/* ---- the user's calls ---- */

/* In the loop. The caller has counted the call. An own append always has a place. */
static int begin(struct zn_append *a)
{
    struct zmqnet_raft *r = a->raft;
    struct zn_raft_command *c = a->command;
    a->offered = c->id.origin == r->appends.origin; /* a repeat: a leader may have the first try */
    if (c->id.origin == 0) {
        c->id = (struct zmqnet_id){r->appends.origin, ++r->appends.seq};
        c->since = zn_ordered_state(r).commit_index;
    } else if (!a->offered) {
        a->held = ZN_RAFT_CLIENT_APPEND_BYTES + c->bytes;
        if (!zn_quota_allows(&r->appends.clients, a->share, ZN_RAFT_CLIENT_BYTES_MAX))
            return ZMQNET_EFULL;
        if (zn_index_find(&r->appends.by_id, c->id.origin, c->id.seq) != ZN_INDEX_NONE)
            return ZMQNET_ESTATE;
    }
    zn_quota_charge(&r->appends.clients, a->share, a->held);
    put(&r->appends, r->appends.n++, a);
    r->next_us = 0;
    r->appends.next_us = zn_earlier(r->appends.next_us, end_us(a));
    if (is_passed(r, a) || (r->appends.leader >= 0 && r->appends.leader == zn_ordered_leader(r)))
        offer(r, a);
    return 0;
}

static void begin_task(struct zn_task *task)
{
    int rc = begin((struct zn_append *)task);
    assert(rc == 0);
}

static int start(struct zn_append *a, bool is_in_loop)
{
    struct zmqnet_raft *r = a->raft;
    int rc = zn_ordered_call_begin(r);
    if (rc != 0)
        return rc;
    a->task.run = begin_task;
    rc = is_in_loop ? begin(a) : zn_node_run(r->node, &a->task);
    if (rc != 0)
        zn_ordered_call_end(r);
    return rc;
}

int zn_append_begin(struct zn_append *a)
{
    if (a->command->id.origin == a->raft->appends.origin)
        return ZMQNET_ESTATE; /* a false replica has read our ids in the log */
    return start(a, true);
}

/* unknown NULL: a new entry. */
int zmqnet_raft_append_again(zmqnet_raft *r, const struct zmqnet_applied *unknown, const void *body,
                             size_t body_bytes, uint32_t timeout_ms,
                             void (*done)(const struct zmqnet_applied *applied, void *arg),
                             void *arg)
{
    struct zmqnet_id id = unknown ? unknown->id : (struct zmqnet_id){0, 0};
    if (timeout_ms == 0 || timeout_ms > ZMQNET_TIMEOUT_MAX_MS || (body_bytes > 0 && !body) ||
        (unknown && id.origin != r->appends.origin))
        return ZMQNET_EINVAL;
    if (body_bytes > ZMQNET_ENTRY_MAX)
        return ZMQNET_ETOOBIG;
    struct zn_completion *place = NULL;
    struct zn_append *a = malloc(sizeof *a);
    struct zn_raft_command *c =
        zn_raft_command_new(id, unknown ? unknown->index : 0, body, (uint32_t)body_bytes);
    int rc = a && c ? 0 : ZMQNET_ENOMEM;
    if (rc == 0 && !done) {
        rc = zn_node_reserve_completion(r->node, arg, &place);
        done = zn_applied_queue;
        arg = place;
    }
    /* The loop looks for appends of its own callbacks when these have run. */
    if (rc == 0) {
        *a = (struct zn_append){.raft = r,
                                .command = c,
                                .deadline_us = zn_clock_us() + timeout_ms * ZN_MS,
                                .leader_by_us = UINT64_MAX,
                                .done = done,
                                .arg = arg};
        rc = start(a, zn_ordered_is_inside(r));
    }
    if (rc != 0) {
        zn_raft_command_drop(&c);
        free(a);
        free(place);
    }
    return rc;
}

int zmqnet_raft_append_async(zmqnet_raft *r, const void *body, size_t body_bytes,
                             uint32_t timeout_ms,
                             void (*done)(const struct zmqnet_applied *applied, void *arg),
                             void *arg)
{
    return zmqnet_raft_append_again(r, NULL, body, body_bytes, timeout_ms, done, arg);
}

int zmqnet_raft_append(zmqnet_raft *r, const void *body, size_t body_bytes, uint32_t timeout_ms,
                       struct zmqnet_applied **applied)
{
    struct zn_waiter w = ZN_WAITER_INITIALIZER;
    if (applied)
        *applied = NULL;
    int rc = zn_ordered_may_block(r);
    if (rc == 0)
        rc = zmqnet_raft_append_async(r, body, body_bytes, timeout_ms, zn_applied_wake, &w);
    return rc == 0 ? zn_applied_wait(&w, applied) : rc;
}
