/* SPDX-License-Identifier: MIT */
/*
 * Two tables: answers in the order in which they were added, and callers in the order of their last
 * answer. When an answer makes room, its caller keeps the highest number that was forgotten. There are as
 * many places for callers as for answers, so a caller that makes room has no answers left; `horizon`
 * covers all callers that did. A call that began after the horizon was not applied before it.
 */
#include "rsm/sessions.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/index.h"
#include "base/le64.h"
#include "base/list.h"

struct caller { /* a snapshot has the numbers, in this order */
    uint64_t origin;
    uint64_t forgotten; /* answers up to this number are gone */
    uint64_t horizon;   /* of the table when this caller was added */
    uint64_t index;     /* of the last entry */
    struct zn_links order;
};

struct answer {
    struct zmqnet_id id;
    struct zn_raft_answer to; /* its reply is a copy */
};

struct zn_raft_callers {
    uint32_t max;
    uint64_t reply_bytes, reply_bytes_max;
    uint64_t horizon;

    struct answer *answers; /* a ring: number i is in slot i % max */
    uint64_t first, end;    /* numbers */
    uint64_t replies;       /* earlier answers have no reply */
    struct zn_index by_id;

    struct caller *callers;
    uint32_t callers_n;
    struct zn_list order; /* the one that was quiet longest is the head */
    struct zn_index by_origin;
};

int zn_raft_callers_open(struct zn_raft_callers **out, uint32_t answers_max,
                         uint64_t reply_bytes_max, uint64_t seed)
{
    struct zn_raft_callers *c = calloc(1, sizeof *c);
    if (!c)
        return ZMQNET_ENOMEM;
    c->max = answers_max;
    c->reply_bytes_max = reply_bytes_max;
    c->answers = calloc(answers_max, sizeof *c->answers);
    c->callers = calloc(answers_max, sizeof *c->callers);
    zn_list_init(&c->order);
    if (!c->answers || !c->callers || zn_index_init(&c->by_id, answers_max, seed) != 0 ||
        zn_index_init(&c->by_origin, answers_max, seed + 1) != 0) {
        zn_raft_callers_close(&c);
        return ZMQNET_ENOMEM;
    }
    *out = c;
    return 0;
}

static void forget_reply(struct zn_raft_callers *c)
{
    struct zn_raft_answer *a = &c->answers[c->replies++ % c->max].to;
    a->is_lost = a->is_lost || a->bytes > 0;
    c->reply_bytes -= a->bytes;
    a->bytes = 0;
    free((void *)(uintptr_t)a->reply);
    a->reply = NULL;
}

static void forget_answer(struct zn_raft_callers *c)
{
    if (c->replies == c->first)
        forget_reply(c);
    uint32_t slot = (uint32_t)(c->first++ % c->max);
    struct answer *a = &c->answers[slot];
    uint32_t caller = zn_index_find(&c->by_origin, a->id.origin, 0);
    /* The caller is missing if a false leader has sent a snapshot with callers in a wrong order. */
    if (caller != ZN_INDEX_NONE && c->callers[caller].forgotten < a->id.seq)
        c->callers[caller].forgotten = a->id.seq;
    zn_index_del(&c->by_id, slot);
}

static void clear(struct zn_raft_callers *c)
{
    while (c->first < c->end)
        forget_answer(c);
    for (uint32_t i = 0; i < c->callers_n; i++)
        zn_index_del(&c->by_origin, i);
    c->callers_n = 0;
    c->horizon = 0;
    zn_list_init(&c->order);
}

void zn_raft_callers_close(struct zn_raft_callers **c)
{
    if (*c) {
        if ((*c)->by_origin.slots)
            clear(*c);
        zn_index_free(&(*c)->by_id);
        zn_index_free(&(*c)->by_origin);
        free((*c)->answers);
        free((*c)->callers);
    }
    free(*c);
    *c = NULL;
}

enum zn_raft_seen zn_raft_callers_find(const struct zn_raft_callers *c, struct zmqnet_id id,
                                       uint64_t since, struct zn_raft_answer *answer)
{
    uint32_t slot = zn_index_find(&c->by_id, id.origin, id.seq);
    if (slot != ZN_INDEX_NONE) {
        *answer = c->answers[slot].to;
        return answer->is_lost ? ZN_RAFT_SEEN_MAYBE : ZN_RAFT_SEEN_DONE;
    }
    slot = zn_index_find(&c->by_origin, id.origin, 0);
    const struct caller *caller = slot == ZN_INDEX_NONE ? NULL : &c->callers[slot];
    uint64_t horizon = caller ? caller->horizon : c->horizon;
    bool maybe = (caller && id.seq <= caller->forgotten) || (since != 0 && since < horizon);
    return maybe ? ZN_RAFT_SEEN_MAYBE : ZN_RAFT_SEEN_NEVER;
}

/* Moves the caller to the end of the order. A new caller takes the place of the head if all are taken. */
static struct caller *use_caller(struct zn_raft_callers *c, uint64_t origin)
{
    struct zn_chain chain = ZN_CHAIN(c->callers, order);
    uint32_t slot = zn_index_find(&c->by_origin, origin, 0);
    if (slot != ZN_INDEX_NONE) {
        zn_list_remove(&c->order, chain, slot);
    } else {
        slot = c->callers_n;
        if (c->callers_n == c->max) {
            slot = c->order.head;
            c->horizon = c->callers[slot].index;
            zn_list_remove(&c->order, chain, slot);
            zn_index_del(&c->by_origin, slot);
        } else {
            c->callers_n++;
        }
        c->callers[slot] = (struct caller){.origin = origin, .horizon = c->horizon};
        zn_index_put(&c->by_origin, slot, origin, 0);
    }
    zn_list_append(&c->order, chain, slot);
    return &c->callers[slot];
}

int zn_raft_callers_add(struct zn_raft_callers *c, struct zmqnet_id id,
                        const struct zn_raft_answer *answer)
{
    assert(answer->bytes <= c->reply_bytes_max);
    void *reply = answer->bytes ? malloc(answer->bytes) : NULL;
    if (answer->bytes && !reply)
        return ZMQNET_ENOMEM;
    if (reply)
        memcpy(reply, answer->reply, answer->bytes);
    if (c->end - c->first == c->max)
        forget_answer(c);
    while (c->reply_bytes + answer->bytes > c->reply_bytes_max)
        forget_reply(c);
    use_caller(c, id.origin)->index = answer->index;
    uint32_t slot = (uint32_t)(c->end++ % c->max);
    c->answers[slot] = (struct answer){id, *answer};
    c->answers[slot].to.reply = reply;
    c->reply_bytes += answer->bytes;
    zn_index_put(&c->by_id, slot, id.origin, id.seq);
    return 0;
}

uint64_t zn_raft_callers_last(const struct zn_raft_callers *c)
{
    return c->first < c->end ? c->answers[(c->end - 1) % c->max].to.index : 0;
}

/* ---- in a snapshot: numbers of 8 bytes, the lowest byte first ---- */

enum { HEAD_NUMBERS = 3, CALLER_NUMBERS = 4, ANSWER_NUMBERS = 5 };

static int put(int (*write)(const void *data, size_t bytes, void *arg), void *arg,
               const uint64_t *numbers, size_t n)
{
    uint8_t bytes[8 * ANSWER_NUMBERS];
    for (size_t i = 0; i < n; i++)
        zn_le64_put(bytes + 8 * i, numbers[i]);
    return write(bytes, 8 * n, arg);
}

static int get(int (*read)(void *data, size_t bytes, void *arg), void *arg, uint64_t *numbers,
               size_t n)
{
    uint8_t bytes[8 * ANSWER_NUMBERS];
    int rc = read(bytes, 8 * n, arg);
    for (size_t i = 0; i < n && !rc; i++)
        numbers[i] = zn_le64_get(bytes + 8 * i);
    return rc;
}

int zn_raft_callers_save(const struct zn_raft_callers *c,
                         int (*write)(const void *data, size_t bytes, void *arg), void *arg)
{
    int rc =
        put(write, arg, (uint64_t[]){c->callers_n, c->end - c->first, c->horizon}, HEAD_NUMBERS);
    for (uint32_t i = c->order.head; i != ZN_LIST_NONE && !rc; i = c->callers[i].order.next)
        rc = put(write, arg, (const uint64_t *)&c->callers[i], CALLER_NUMBERS);
    for (uint64_t i = c->first; i < c->end && !rc; i++) {
        const struct zmqnet_id id = c->answers[i % c->max].id;
        const struct zn_raft_answer *a = &c->answers[i % c->max].to;
        uint64_t result = (uint32_t)a->code | (uint64_t)a->is_lost << 32;
        rc = put(write, arg, (uint64_t[]){id.origin, id.seq, a->index, result, a->bytes},
                 ANSWER_NUMBERS);
        if (!rc && a->bytes)
            rc = write(a->reply, a->bytes, arg);
    }
    return rc;
}

static int load_answer(struct zn_raft_callers *c, int (*read)(void *data, size_t bytes, void *arg),
                       void *arg)
{
    uint64_t n[ANSWER_NUMBERS];
    int rc = get(read, arg, n, ANSWER_NUMBERS);
    if (rc || n[4] > c->reply_bytes_max)
        return rc ? rc : ZMQNET_EINVAL;
    void *reply = malloc((size_t)n[4] + 1);
    rc = reply ? 0 : ZMQNET_ENOMEM;
    if (!rc && n[4])
        rc = read(reply, (size_t)n[4], arg);
    if (!rc)
        rc = zn_raft_callers_add(c, (struct zmqnet_id){n[0], n[1]},
                                 &(struct zn_raft_answer){.index = n[2],
                                                          .code = (int32_t)n[3],
                                                          .reply = reply,
                                                          .bytes = (uint32_t)n[4],
                                                          .is_lost = n[3] >> 32 != 0});
    free(reply);
    return rc;
}

/* The order of the callers is that of their last answers, so adding the answers again leaves it as it is. */
int zn_raft_callers_load(struct zn_raft_callers *c,
                         int (*read)(void *data, size_t bytes, void *arg), void *arg)
{
    uint64_t head[HEAD_NUMBERS], n[CALLER_NUMBERS];
    clear(c);
    int rc = get(read, arg, head, HEAD_NUMBERS);
    if (!rc && (head[0] > c->max || head[1] > c->max))
        rc = ZMQNET_EINVAL;
    for (uint64_t i = 0; !rc && i < head[0]; i++) {
        rc = get(read, arg, n, CALLER_NUMBERS);
        if (!rc)
            memcpy(use_caller(c, n[0]), n, sizeof n);
    }
    for (uint64_t i = 0; !rc && i < head[1]; i++)
        rc = load_answer(c, read, arg);
    if (rc)
        clear(c);
    else
        c->horizon = head[2];
    return rc;
}
