/* SPDX-License-Identifier: MIT */
#include "log/calls/watches.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/array.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/simulation.h"
#include "base/units.h"
#include "log/actor/runtime.h"
#include "log/actor/schedule.h"
#include "log/calls/forward.h"
#include "log/calls/limits.h"
#include "log/calls/query.h"
#include "log/calls/respond.h"
#include "log/calls/result.h"
#include "mesh/loop/limits.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "records/txn.h"

#define NONE ZN_LIST_NONE
#define UNCONFIRMED UINT64_MAX
#define RUN_WATCHES_MAX 1024
#define PRUNE_US (250 * ZN_MS)
#define SHORT_BYTES 1024 /* even a slow caller gets such an answer */

struct watcher {
    struct zn_timer deadline; /* first; its tag is the slot */
    enum {
        WATCHER_FREE,
        WATCHER_READING, /* its read index is not applied yet */
        WATCHER_WAITING, /* for a run, or for the member that it was forwarded to */
        WATCHER_HELD,    /* the last run has given the known answer */
    } state;
    bool wants_interim;
    uint32_t among_pollers;
    struct zn_calls *calls;
    struct zn_poller from;
    struct zn_charge charge;
    uint32_t response_max;
    uint64_t known_hash;
    uint64_t read_id, read_index;
    struct zn_watch *watch;         /* NULL if the query is forwarded (rule 6) */
    struct zn_long_poll *forwarded; /* the long poll of rule 6, until it has ended */
    struct zn_links in_watch;       /* or in the free list */
    struct zn_links in_reading;
};

/* The result of one run of a watch. */
struct result {
    int status;               /* or ZMQNET_LATER */
    uint64_t hash;            /* of an answer; else 0 */
    struct zn_blob *response; /* encoded; NULL if no watcher can want it */
};

enum watch_state {
    WATCH_FREE,
    WATCH_IDLE,
    WATCH_JOINED, /* due for a watcher's first run */
    WATCH_STALE,  /* due for a rerun */
    WATCH_LATER,
};

struct zn_watch {
    struct zn_fair_item in_queue; /* first; while it is due */
    struct zn_links in_list;      /* while it is free or idle */
    enum watch_state state;
    bool is_in_run;
    bool has_joiners;        /* that came while it was WATCH_LATER */
    struct zn_list watchers; /* in the order of arrival, and so of read indexes */
    /* The hash of the answer that all held watchers know; they come first in `watchers`. 0: neither
     * is guaranteed. */
    uint64_t hash;
    struct zn_blob *body;

    /* The last run, which writes these. */
    struct zn_watch *next_in_run;
    bool has_run;
    uint32_t runs_n; /* of this slot, for tokens */
    uint64_t run_index, run_us;
    struct result result;
    struct zn_read_set reads;
    uint32_t version; /* of the program */
};

struct late_answer {
    struct late_answer *next;
    uint64_t token;
    struct result result;
};

/* Allocated for the first watcher. A slot's memory is first touched when it is used. */
struct zn_watches {
    struct watcher *watchers;
    uint32_t watchers_max;
    struct zn_quotas
        quotas; /* of watchers, since a shard's table is smaller than the node's limit */
    uint32_t fresh_watcher; /* the first slot never used */
    struct zn_list free_watchers, reading;
    struct zn_heap deadlines; /* of all watchers */
    uint64_t next_prune_us;

    struct zn_watch *watches; /* RUN_WATCHES_MAX more: those of a run may outlive their watchers */
    uint32_t fresh_watch;
    struct zn_list free_watches, idle;
    struct zn_fair_queue joined, stale;
    struct zn_index by_body;
    uint64_t seed;

    struct {
        uint64_t idle_index;               /* no idle watch has run before this entry */
        uint64_t next_sweep_us;            /* when idle watches are next checked */
        uint64_t paid_us;                  /* rule 3: reruns wait until then */
        uint64_t run_start_us, run_end_us; /* the run's; 0: it has not begun */
    } pace;

    /* Answers after ZMQNET_LATER, which any thread may add. `is_any` is read without the lock. */
    struct {
        pthread_mutex_t lock;
        atomic_bool is_any;
        bool is_any_lost;
        struct late_answer *first;
    } late;
};

/* Grows the index, if needed, before a slot is first used. */
static bool reserve_slot(struct zn_index *index, uint32_t slot, uint32_t slots_max)
{
    assert(slot < slots_max);
    return slot < index->slots_max ||
           zn_index_resize(index, zn_array_capacity(slot, slot + 1, slots_max));
}

/* ---- the pollers of the node ---- */

static bool reserve_poller(struct zn_pollers *pollers, uint64_t seed)
{
    uint32_t before = pollers->index.slots_max;
    if (pollers->n < before)
        return true;
    uint32_t capacity = zn_array_capacity(before, before + 1, UINT32_MAX);
    if (!ZN_ARRAY_RESIZE(pollers->at, before, capacity))
        return false;
    if (before > 0)
        return zn_index_resize(&pollers->index, capacity);
    struct zn_index first;
    if (zn_index_init(&first, capacity, seed) != 0)
        return false;
    pollers->index = first;
    return true;
}

static void remove_poller(struct zn_pollers *pollers, uint32_t slot)
{
    uint32_t last = --pollers->n;
    zn_index_del(&pollers->index, slot);
    if (slot == last)
        return;
    zn_index_move(&pollers->index, last, slot);
    pollers->at[slot] = pollers->at[last];
    pollers->at[slot]->among_pollers = slot;
}

void zn_pollers_close(struct zn_pollers *pollers)
{
    zn_index_free(&pollers->index);
    free(pollers->at);
}

/* ---- watches ---- */

static uint32_t slot_of(const struct zn_watches *all, const struct zn_watch *watch)
{
    return (uint32_t)(watch - all->watches);
}

static uint64_t token_of(const struct zn_watches *all, const struct zn_watch *watch)
{
    return (uint64_t)watch->runs_n << 32 | ZN_WATCH_TOKEN | slot_of(all, watch);
}

static uint64_t owner_of(const struct zn_watches *all, const struct zn_watch *watch)
{
    return all->watchers[watch->watchers.head].charge.caller.owner;
}

/* The only function that changes the state, together with the list or queue. */
static void set_state(struct zn_watches *all, struct zn_watch *watch, enum watch_state to)
{
    const struct zn_chain chain = ZN_CHAIN(all->watches, in_list);
    uint32_t slot = slot_of(all, watch);
    assert(!watch->is_in_run);
    switch (watch->state) {
    case WATCH_FREE: zn_list_remove(&all->free_watches, chain, slot); break;
    case WATCH_IDLE: zn_list_remove(&all->idle, chain, slot); break;
    case WATCH_JOINED: zn_fair_queue_remove(&all->joined, &watch->in_queue); break;
    case WATCH_STALE: zn_fair_queue_remove(&all->stale, &watch->in_queue); break;
    case WATCH_LATER: watch->has_joiners = false; break;
    }
    watch->state = to;
    switch (to) {
    case WATCH_FREE: zn_list_append(&all->free_watches, chain, slot); break;
    case WATCH_IDLE:
        zn_list_append(&all->idle, chain, slot);
        if (watch->run_index < all->pace.idle_index)
            all->pace.idle_index = watch->run_index;
        break;
    case WATCH_JOINED:
        zn_fair_queue_push(&all->joined, &watch->in_queue, owner_of(all, watch), 0);
        break;
    case WATCH_STALE:
        zn_fair_queue_push(&all->stale, &watch->in_queue, owner_of(all, watch), 0);
        break;
    case WATCH_LATER: break;
    }
}

/* A run that is never answered must not hold up its query for good. */
static bool may_join(const struct zn_watch *watch, const struct zn_log_request *request,
                     uint64_t now_us)
{
    if (watch->state == WATCH_LATER && now_us >= watch->run_us + ZN_CALLBACK_STUCK_US)
        return false;
    return !watch->body || memcmp(watch->body->data, request->body, request->body_bytes) == 0;
}

/* NULL: out of memory. */
static struct zn_watch *find_or_add_watch(struct zn_watches *all,
                                          const struct zn_log_request *request, uint64_t now_us)
{
    uint64_t key = XXH3_64bits_withSeed(request->body, request->body_bytes, all->seed);
    uint32_t slot = zn_index_find(&all->by_body, key, request->body_bytes);
    if (slot != ZN_INDEX_NONE && may_join(&all->watches[slot], request, now_us))
        return &all->watches[slot];

    if (all->free_watches.tail == NONE) {
        if (!reserve_slot(&all->by_body, all->fresh_watch, all->watchers_max + RUN_WATCHES_MAX))
            return NULL;
        all->watches[all->fresh_watch] = (struct zn_watch){0};
        zn_list_append(&all->free_watches, ZN_CHAIN(all->watches, in_list), all->fresh_watch++);
    }
    struct zn_watch *watch = &all->watches[all->free_watches.tail];
    if (zn_blob_copy(request->body, request->body_bytes, &watch->body) != 0)
        return NULL;
    zn_list_init(&watch->watchers);
    watch->hash = 0;
    watch->run_index = UINT64_MAX; /* not stale before its first run */
    zn_index_put(&all->by_body, slot_of(all, watch), key, request->body_bytes);
    set_state(all, watch, WATCH_IDLE);
    return watch;
}

static bool free_if_unused(struct zn_watches *all, struct zn_watch *watch)
{
    if (watch->watchers.head != NONE || watch->is_in_run)
        return false;
    zn_index_del(&all->by_body, slot_of(all, watch));
    zn_blob_drop(&watch->body);
    zn_read_set_free(&watch->reads);
    set_state(all, watch, WATCH_FREE);
    return true;
}

/* ---- watchers ---- */

static void drop(struct watcher *watcher)
{
    struct zn_calls *calls = watcher->calls;
    struct zn_watches *all = calls->watches;
    uint32_t slot = watcher->deadline.tag;
    assert(zn_actor_is_in_loop(calls->actor));
    if (watcher->state == WATCHER_READING)
        zn_list_remove(&all->reading, ZN_CHAIN(all->watchers, in_reading), slot);
    if (watcher->watch) {
        zn_list_remove(&watcher->watch->watchers, ZN_CHAIN(all->watchers, in_watch), slot);
        (void)free_if_unused(all, watcher->watch);
    }
    if (watcher->forwarded)
        zn_node_cancel_long_poll(watcher->forwarded);
    zn_timer_clear(&all->deadlines, &watcher->deadline);
    remove_poller(&calls->shared->pollers, watcher->among_pollers);
    zn_quota_release(&watcher->calls->shared->held_quotas, watcher->charge.bucket,
                     watcher->charge.bytes);
    zn_quota_release(&all->quotas, watcher->charge.bucket, 1);
    watcher->state = WATCHER_FREE;
    zn_list_append(&all->free_watchers, ZN_CHAIN(all->watchers, in_watch), slot);
    atomic_store_explicit(&calls->held_queries_n, all->deadlines.n, memory_order_relaxed);
}

static void end_with(struct watcher *watcher, int status)
{
    const struct zn_watch *watch = watcher->watch;
    const struct zn_log_response failure = {
        .status = status,
        .is_running = watch && zn_query_is_running(watcher->calls, zn_blob_data(watch->body),
                                                   zn_blob_bytes(watch->body)),
    };
    zn_respond_to_poller(watcher->calls->actor->node, watcher->from, failure);
    drop(watcher);
}

static void end_all(struct zn_watches *all, int status)
{
    while (all->deadlines.n > 0)
        end_with((struct watcher *)all->deadlines.slots[all->deadlines.n - 1], status);
}

/* Answers the watcher and drops it. Returns false, and keeps it, if its caller is too slow for a
 * long answer (rule 5). */
static bool answer(struct watcher *watcher, const struct result *result)
{
    zmqnet_node *node = watcher->calls->actor->node;
    if (result->status != 0) {
        end_with(watcher, result->status);
    } else if (result->response->bytes > watcher->response_max) {
        end_with(watcher, ZMQNET_EREPLY);
    } else if (result->response->bytes > SHORT_BYTES &&
               zn_node_is_poller_slow(node, watcher->from)) {
        return false;
    } else {
        zn_node_answer_poller(node, watcher->from, 0, result->response);
        drop(watcher);
    }
    return true;
}

static void hold(void *arg)
{
    struct watcher *watcher = arg;
    if (watcher->wants_interim)
        zn_node_answer_poller(watcher->calls->actor->node, watcher->from, ZMQNET_LATER, NULL);
    watcher->wants_interim = false;
    watcher->state = WATCHER_HELD;
}

/* Rule 4: the status with which to refuse, or 0. */
static int refusal(const struct zn_calls *calls)
{
    if (atomic_load(&calls->is_closed) || zn_node_is_stopping(calls->actor->node))
        return ZMQNET_ENOLEADER;
    if (zn_calls_refusal(calls) != 0)
        return zn_calls_refusal(calls);
    if (!calls->view.keeps_state) /* the members would refuse an unlisted replica */
        return zn_roster_self(calls->actor->roster)->is_listed ? 0 : ZMQNET_ENOLEADER;
    return calls->options.is_current(calls->options.arg) ? 0 : ZMQNET_ENOLEADER;
}

/* Ends all watchers if rule 4 applies. Returns whether it does. */
static bool refuse_all_if_unfit(struct zn_calls *calls)
{
    int status = refusal(calls);
    ZN_SOMETIMES(status != 0 && calls->watches->deadlines.n > 0 && !calls->view.is_stopped,
                 "a replica sends its watchers elsewhere");
    if (status != 0)
        end_all(calls->watches, status);
    return status != 0;
}

void zn_watches_prune(struct zn_calls *calls)
{
    struct zn_watches *all = calls->watches;
    if (!all)
        return;
    all->next_prune_us = calls->actor->now_us + PRUNE_US;
    bool keeps_state = calls->view.keeps_state;
    for (uint32_t slot = 0; slot < all->fresh_watcher; slot++) {
        struct watcher *watcher = &all->watchers[slot];
        if (watcher->state == WATCHER_FREE)
            continue;
        if (zn_node_is_poller_gone(calls->actor->node, watcher->from))
            drop(watcher);
        else if (zn_node_is_revoked(calls->actor->node, watcher->charge.caller,
                                    watcher->charge.needed))
            end_with(watcher, ZMQNET_ESECURITY);
        else if (watcher->watch && !keeps_state)
            end_with(watcher, ZMQNET_ENOLEADER);
    }
}

void zn_watches_turn(struct zn_calls *calls)
{
    struct zn_watches *all = calls->watches;
    if (!all || all->deadlines.n == 0 || refuse_all_if_unfit(calls))
        return;
    if (calls->actor->now_us >= all->next_prune_us)
        zn_watches_prune(calls);
    while (zn_heap_next_us(&all->deadlines) <= calls->actor->now_us) {
        struct watcher *watcher = (struct watcher *)all->deadlines.slots[0];
        if (watcher->state == WATCHER_HELD)
            end_with(watcher, ZMQNET_EUNCHANGED);
        else /* as in reads.c */
            end_with(watcher, watcher->read_index == UNCONFIRMED ? ZMQNET_ENOLEADER : ZMQNET_EFULL);
    }
}

void zn_watches_cancel(const struct zn_pollers *pollers, struct zn_poller from)
{
    uint32_t slot =
        pollers->n > 0 ? zn_index_find(&pollers->index, from.address, from.seq) : ZN_INDEX_NONE;
    if (slot != ZN_INDEX_NONE)
        drop(pollers->at[slot]);
}

void zn_watches_confirm(struct zn_calls *calls, uint64_t read_id, uint64_t read_index)
{
    struct zn_watches *all = calls->watches;
    uint32_t slot = all ? all->reading.tail : NONE;
    while (slot != NONE && all->watchers[slot].read_index == UNCONFIRMED) {
        if (all->watchers[slot].read_id <= read_id)
            all->watchers[slot].read_index = read_index;
        slot = all->watchers[slot].in_reading.prev;
    }
}

/* ---- results ---- */

/* Any thread. An answer with `unwanted_hash` is not copied: the usual case of a rerun. */
static struct result result_of(const struct zn_calls *calls, int code, const void *reply,
                               size_t reply_bytes, uint64_t unwanted_hash)
{
    if (code == ZMQNET_LATER)
        return (struct result){.status = ZMQNET_LATER};
    if (code == ZMQNET_CANNOT_APPLY)
        return (struct result){.status = ZMQNET_EAPPLY};
    if (code == ZMQNET_EREPLY || reply_bytes > zn_node_message_max(calls->actor->node))
        return (struct result){.status = ZMQNET_EREPLY};
    code = zn_application_code(code);
    struct result result = {.hash = zn_respond_hash(code, reply, reply_bytes)};
    if (result.hash == unwanted_hash)
        return result;
    result.response = zn_respond_encode(&(struct zn_log_response){
        .operation = ZN_LOG_QUERY,
        .code = code,
        .reply = reply,
        .reply_bytes = reply_bytes,
        .hash = result.hash,
    });
    return result.response ? result : (struct result){.status = ZMQNET_EFULL};
}

/* The first watcher that needs the result. An unchanged answer skips the held watchers. */
static uint32_t first_to_tell(const struct zn_watches *all, const struct zn_watch *watch)
{
    if (watch->hash == 0 || watch->hash != watch->result.hash)
        return watch->watchers.head;
    uint32_t first = NONE;
    uint32_t slot = watch->watchers.tail;
    while (slot != NONE && all->watchers[slot].state != WATCHER_HELD) {
        first = slot;
        slot = all->watchers[slot].in_watch.prev;
    }
    return first;
}

/* Tells the watchers the result, and ends the run. */
static void publish(struct zn_watches *all, struct zn_watch *watch)
{
    assert(watch->is_in_run);
    bool must_repeat = false;
    for (uint32_t slot = first_to_tell(all, watch); slot != NONE;) {
        struct watcher *watcher = &all->watchers[slot];
        slot = watcher->in_watch.next;
        if (watcher->state == WATCHER_READING || watcher->read_index > watch->run_index)
            break; /* rule 1 */
        if (watch->result.status == 0 && watcher->known_hash == watch->result.hash) {
            hold(watcher);
        } else if (!answer(watcher, &watch->result)) {
            watcher->state = WATCHER_WAITING;
            must_repeat = true;
        }
    }
    zn_blob_drop(&watch->result.response);
    watch->hash = watch->result.hash;
    if (must_repeat) {
        watch->hash = 0;
        watch->run_index = 0;
    }
    watch->is_in_run = false;
    if (!free_if_unused(all, watch))
        set_state(all, watch, watch->has_joiners ? WATCH_JOINED : WATCH_IDLE);
}

void zn_watches_answer(struct zn_calls *calls, uint64_t token, int code, const void *reply,
                       size_t reply_bytes)
{
    struct zn_watches *all = calls->watches;
    if (!all || atomic_load(&calls->is_closed) || zn_node_is_inherited(calls->actor->node))
        return;
    struct late_answer *late = malloc(sizeof *late);
    if (late) {
        late->token = token;
        late->result = result_of(calls, code, reply, reply_bytes, 0);
    }
    zn_mutex_lock(&all->late.lock);
    if (late) {
        late->next = all->late.first;
        all->late.first = late;
    }
    all->late.is_any_lost |= !late;
    atomic_store(&all->late.is_any, true);
    zn_mutex_unlock(&all->late.lock);
    zn_schedule_signal(calls->actor);
}

/* Only between runs, since an answer may come before its `query` has returned. */
static void publish_late_answers(struct zn_calls *calls)
{
    struct zn_watches *all = calls->watches;
    if (!atomic_load(&all->late.is_any))
        return;
    zn_mutex_lock(&all->late.lock);
    struct late_answer *next = all->late.first;
    bool is_any_lost = all->late.is_any_lost;
    all->late.first = NULL;
    all->late.is_any_lost = false;
    atomic_store(&all->late.is_any, false);
    zn_mutex_unlock(&all->late.lock);

    while (next) {
        struct late_answer *late = next;
        next = late->next;
        uint64_t slot = late->token % ZN_WATCH_TOKEN;
        struct zn_watch *watch = slot < all->fresh_watch ? &all->watches[slot] : NULL;
        if (watch && watch->state == WATCH_LATER && token_of(all, watch) == late->token) {
            watch->result = late->result;
            watch->is_in_run = true;
            publish(all, watch);
        } else {
            zn_blob_drop(&late->result.response);
        }
        free(late);
    }
    if (is_any_lost) /* an answer was lost, and its watch, which is unknown, would wait for ever */
        end_all(all, ZMQNET_EFULL);
}

/* ---- runs ---- */

static void queue_joined(struct zn_watches *all, uint64_t applied_index)
{
    while (all->reading.head != NONE) {
        struct watcher *watcher = &all->watchers[all->reading.head];
        if (watcher->read_index > applied_index)
            return;
        zn_list_remove(&all->reading, ZN_CHAIN(all->watchers, in_reading), all->reading.head);
        watcher->state = WATCHER_WAITING;
        struct zn_watch *watch = watcher->watch;
        ZN_SOMETIMES(watch->state == WATCH_LATER && watch->run_index < watcher->read_index,
                     "a watcher joins an open run that is too old for it");
        if (watch->state == WATCH_LATER)
            watch->has_joiners = true;
        else if (watch->state != WATCH_JOINED)
            set_state(all, watch, WATCH_JOINED);
    }
}

static void queue_stale(struct zn_watches *all, uint64_t applied_index, uint64_t now_us)
{
    if (all->pace.idle_index >= applied_index || now_us < all->pace.next_sweep_us)
        return;
    all->pace.idle_index = applied_index;
    all->pace.next_sweep_us = now_us + ZN_RERUN_INTERVAL_US;
    for (uint32_t slot = all->idle.head; slot != NONE;) {
        struct zn_watch *watch = &all->watches[slot];
        slot = watch->in_list.next;
        if (watch->run_index < applied_index)
            set_state(all, watch, WATCH_STALE);
    }
}

struct zn_watch *zn_watches_gather(struct zn_calls *calls, uint64_t applied_index)
{
    struct zn_watches *all = calls->watches;
    if (!all || (all->deadlines.n == 0 && !atomic_load(&all->late.is_any)))
        return NULL;
    (void)refuse_all_if_unfit(calls);
    publish_late_answers(calls);
    queue_joined(all, applied_index);
    queue_stale(all, applied_index, calls->actor->now_us);

    bool is_rerun = all->stale.head && calls->actor->now_us >= all->pace.paid_us;
    struct zn_fair_item *item = is_rerun ? all->stale.head : all->joined.head;
    struct zn_watch *first = NULL;
    struct zn_watch **end = &first;
    for (int n = 0; item && n < RUN_WATCHES_MAX; n++, item = item->next) {
        struct zn_watch *watch = (struct zn_watch *)item;
        watch->is_in_run = true;
        watch->has_run = false;
        *end = watch;
        end = &watch->next_in_run;
    }
    *end = NULL;
    all->pace.run_start_us = 0;
    return first;
}

static struct result call_query(struct zn_calls *calls, struct zn_watch *watch, uint32_t version,
                                zmqnet_txn *txn)
{
    watch->runs_n++;
    watch->version = version;
    const struct zmqnet_query query = {
        .body = zn_blob_data(watch->body),
        .body_bytes = zn_blob_bytes(watch->body),
        .token = token_of(calls->watches, watch),
        .version = version,
        .txn = txn,
    };
    const void *reply = NULL;
    size_t reply_bytes = 0;
    zn_read_set_clear(&watch->reads);
    if (txn)
        txn->reads = &watch->reads;
    int code = zn_query_run(calls, &query, &reply, &reply_bytes);
    if (txn)
        txn->reads = NULL;
    if (txn && code != ZMQNET_LATER) /* a later answer may depend on anything */
        zn_read_set_seal(&watch->reads, txn->tree);
    uint64_t unwanted_hash = watch->state == WATCH_STALE ? watch->hash : 0;
    return result_of(calls, code, reply, reply ? reply_bytes : 0, unwanted_hash);
}

/* Whether a rerun would give the answer that all watchers know. */
static bool is_unchanged(const struct zn_watch *watch, uint32_t version, const zmqnet_txn *txn)
{
    return txn && watch->state == WATCH_STALE && watch->hash != 0 && watch->version == version &&
           zn_read_set_is_current(&watch->reads, txn->tree);
}

bool zn_watches_calls_query(const struct zn_watch *chain, uint32_t version, const zmqnet_txn *txn)
{
    for (const struct zn_watch *watch = chain; watch; watch = watch->next_in_run)
        if (!is_unchanged(watch, version, txn))
            return true;
    return false;
}

struct zn_watch *zn_watches_run(struct zn_calls *calls, struct zn_watch *watch,
                                uint64_t applied_index, uint32_t version, zmqnet_txn *txn)
{
    struct zn_watches *all = calls->watches;
    assert(zn_actor_is_in_callback(calls->actor));
    if (all->pace.run_start_us == 0)
        all->pace.run_start_us = zn_clock_us();
    if (is_unchanged(watch, version, txn)) {
        ZN_SOMETIMES(true, "a blocking query is not run again, because its records are unchanged");
        watch->result = (struct result){.hash = watch->hash};
    } else {
        watch->result = call_query(calls, watch, version, txn);
    }
    watch->has_run = true;
    watch->run_index = applied_index;
    watch->run_us = zn_clock_us();
    all->pace.run_end_us = watch->run_us;
    bool has_time = watch->run_us < all->pace.run_start_us + ZN_WATCH_SLICE_US;
    return has_time && !ZN_BUGGIFY(SMALLEST_BATCH) ? watch->next_in_run : NULL;
}

/* Rule 3. The debt is capped, since a stall of the machine looks like a slow query. */
static void pay_for_rerun(struct zn_watches *all)
{
    uint64_t start_us = all->pace.run_start_us;
    uint64_t end_us = all->pace.run_end_us;
    uint64_t saved_max_us = ZN_RERUN_SHARE * ZN_RERUN_BURST_US;
    if (all->pace.paid_us + saved_max_us < start_us)
        all->pace.paid_us = start_us - saved_max_us;
    all->pace.paid_us = zn_earlier(all->pace.paid_us + ZN_RERUN_SHARE * (end_us - start_us),
                                   end_us + ZN_CALLBACK_STUCK_US);
}

/* After the end of the loop this is the applier's thread, and there are no watchers. */
void zn_watches_end_run(struct zn_calls *calls, struct zn_watch *chain)
{
    struct zn_watches *all = calls->watches;
    if (chain->state == WATCH_STALE && chain->has_run)
        pay_for_rerun(all);
    (void)refuse_all_if_unfit(calls);
    for (struct zn_watch *watch = chain; watch; watch = watch->next_in_run) {
        if (watch->has_run && watch->result.status != ZMQNET_LATER) {
            publish(all, watch);
            continue;
        }
        watch->is_in_run = false;
        if (!free_if_unused(all, watch) && watch->has_run)
            set_state(all, watch, WATCH_LATER);
    }
}

/* What is due already waits for the end of a run, which brings a turn. */
uint64_t zn_watches_next_us(const struct zn_calls *calls, uint64_t applied_index)
{
    const struct zn_watches *all = calls->watches;
    if (!all || all->deadlines.n == 0)
        return UINT64_MAX;
    uint64_t next_us = zn_heap_next_us(&all->deadlines);
    if (all->stale.head && all->pace.paid_us > calls->actor->now_us)
        next_us = zn_earlier(next_us, all->pace.paid_us);
    if (all->pace.idle_index < applied_index && all->pace.next_sweep_us > calls->actor->now_us)
        next_us = zn_earlier(next_us, all->pace.next_sweep_us);
    return next_us;
}

/* ---- rule 6 ---- */

static void on_forwarded(const struct zn_log_response *response, enum zmqnet_cause cause, void *arg)
{
    struct watcher *watcher = arg;
    (void)cause;
    watcher->forwarded = NULL;
    if (zn_exposure_count(&response->crashed) > 0) { /* the caller counts them too */
        const struct zn_log_response failure = {.status = ZMQNET_ENOLEADER,
                                                .crashed = response->crashed};
        zn_respond_to_poller(watcher->calls->actor->node, watcher->from, failure);
        drop(watcher);
        return;
    }
    struct result result = {.status = response->status};
    if (result.status == ZMQNET_ENEVERSENT || result.status == ZMQNET_ECLOSED)
        result.status = ZMQNET_ENOLEADER;
    if (result.status == 0)
        result =
            result_of(watcher->calls, response->code, response->reply, response->reply_bytes, 0);
    if (!answer(watcher, &result))
        end_with(watcher, ZMQNET_EFULL);
    zn_blob_drop(&result.response);
}

static int forward(struct watcher *watcher, const struct zn_log_request *request)
{
    const struct zn_calls *calls = watcher->calls;
    struct zn_long_poll_spec spec = {
        .request = *request, .held = hold, .done = on_forwarded, .arg = watcher};
    spec.repeat_key = zn_query_key(request);
    spec.request.leader_wait_ms = 0; /* the caller asks again */
    if (!request->has_name)
        zn_log_request_set_name(&spec.request, calls->actor->options->name);
    calls->options.identify(calls->options.arg, &spec.request);
    spec.replicas = zn_forward_candidates(calls, spec.request.name);
    if (zn_set_is_empty(&spec.replicas))
        return ZMQNET_ENOLEADER;
    ZN_SOMETIMES(true, "a blocking query is forwarded");
    watcher->forwarded = zn_node_begin_long_poll(calls->actor->node, &spec);
    return watcher->forwarded ? 0 : ZMQNET_EFULL;
}

/* ---- a new watcher ---- */

void zn_watches_close(struct zn_calls *calls)
{
    struct zn_watches *all = calls->watches;
    if (!all)
        return;
    assert(all->deadlines.n == 0);
    publish_late_answers(calls); /* only frees them: no watcher is left */
    zn_fair_queue_close(&all->stale);
    zn_fair_queue_close(&all->joined);
    zn_index_free(&all->by_body);
    zn_heap_free(&all->deadlines);
    pthread_mutex_destroy(&all->late.lock);
    free(all->watches);
    free(all->watchers);
    free(all);
    calls->watches = NULL;
}

static bool open_tables(struct zn_calls *calls)
{
    struct zn_watches *all = calloc(1, sizeof *all);
    if (!all)
        return false;
    calls->watches = all;
    pthread_mutex_init(&all->late.lock, NULL);
    all->seed = zn_rand_incarnation();
    zn_list_init(&all->free_watchers);
    zn_list_init(&all->reading);
    zn_list_init(&all->free_watches);
    zn_list_init(&all->idle);
    all->watchers_max = calls->options.held_queries_max;
    all->watchers = malloc(all->watchers_max * sizeof *all->watchers);
    all->watches = malloc((all->watchers_max + RUN_WATCHES_MAX) * sizeof *all->watches);
    if (all->watchers && all->watches && zn_heap_init(&all->deadlines, all->watchers_max) == 0 &&
        zn_index_init(&all->by_body, ZN_ARRAY_FIRST_N, all->seed) == 0 &&
        zn_fair_queue_open(&all->joined, all->seed) == 0 &&
        zn_fair_queue_open(&all->stale, all->seed) == 0)
        return true;
    zn_watches_close(calls);
    return false;
}

static int start_read(struct watcher *watcher, const struct zn_log_request *request)
{
    struct zn_calls *calls = watcher->calls;
    struct zn_watches *all = calls->watches;
    uint32_t slot = watcher->deadline.tag;
    watcher->watch = find_or_add_watch(all, request, calls->actor->now_us);
    if (!watcher->watch)
        return ZMQNET_EFULL;
    zn_list_append(&watcher->watch->watchers, ZN_CHAIN(all->watchers, in_watch), slot);
    zn_list_append(&all->reading, ZN_CHAIN(all->watchers, in_reading), slot);
    watcher->state = WATCHER_READING;
    watcher->read_id = calls->options.read_index(calls->options.arg);
    return 0;
}

int zn_watches_add(struct zn_calls *calls, struct zn_poller from,
                   const struct zn_log_request *request)
{
    assert(zn_actor_is_in_loop(calls->actor));
    int rc = refusal(calls);
    if (rc != 0)
        return rc;
    if (!calls->watches && !open_tables(calls))
        return ZMQNET_EFULL;
    struct zn_watches *all = calls->watches;
    uint32_t bucket = zn_node_owner_bucket(calls->actor->node, request->caller.owner);
    const struct zn_scale scale = calls->actor->runtime->scale;
    if (!zn_quota_allows(&calls->shared->held_quotas, bucket,
                         zn_scaled_bytes(scale, ZN_SIZE_HELD_QUERIES)) ||
        !zn_quota_allows(&all->quotas, bucket, all->watchers_max))
        return ZMQNET_EFULL;

    uint32_t slot = all->free_watchers.tail;
    struct zn_pollers *pollers = &calls->shared->pollers;
    if (!reserve_poller(pollers, all->seed))
        return ZMQNET_EFULL;
    if (slot == NONE)
        slot = all->fresh_watcher++;
    else
        zn_list_remove(&all->free_watchers, ZN_CHAIN(all->watchers, in_watch), slot);
    assert(slot < all->watchers_max);
    struct watcher *watcher = &all->watchers[slot];
    *watcher = (struct watcher){
        .state = WATCHER_WAITING,
        .wants_interim = request->wants_interim,
        .among_pollers = pollers->n++,
        .calls = calls,
        .from = from,
        .charge = {bucket, zn_log_held_bytes(request, scale), request->caller, ZMQNET_RIGHT_READ},
        .response_max = request->response_max,
        .known_hash = request->known_hash,
        .read_index = UNCONFIRMED,
    };
    zn_timer_init(&watcher->deadline, slot);
    zn_timer_set(&all->deadlines, &watcher->deadline,
                 zn_node_now_us(calls->actor->node) + request->timeout_ms * ZN_MS);
    pollers->at[watcher->among_pollers] = watcher;
    zn_index_put(&pollers->index, watcher->among_pollers, from.address, from.seq);
    zn_quota_charge(&calls->shared->held_quotas, bucket, watcher->charge.bytes);
    zn_quota_charge(&all->quotas, bucket, 1);
    atomic_store_explicit(&calls->held_queries_n, all->deadlines.n, memory_order_relaxed);
    zn_schedule_turn(calls->actor);

    rc = calls->view.keeps_state ? start_read(watcher, request) : forward(watcher, request);
    if (rc != 0)
        drop(watcher);
    return rc;
}
