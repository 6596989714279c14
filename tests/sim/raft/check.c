/* SPDX-License-Identifier: MIT */
/*
 * The rules beyond those of sim/whitebox/raft_checker.h: one history of writes; equal states at equal
 * entries; no refusal of a correct message; and, with a majority that is connected, a leader. Two more
 * stand in replica.c: nothing is applied twice, and a read misses nothing that was acknowledged.
 */
#include "sim.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "raft/internal.h"
#include "raft/limits.h"

#define EXPECT_US (20 * ZN_SECOND) /* some elections, with lost messages */
#define EXPECT_SYNCS 32            /* of the slowest disk, beside that */

void log_fail(struct sim *s, const char *format, ...)
{
    if (s->failed || s->betrayed)
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(s->failure, sizeof s->failure, format, args);
    va_end(args);
    s->failed = true;
    sim_trace(s, "FAILED: %s", s->failure);
}

struct sim_raft_replica *sim_watched(struct sim *s, int node)
{
    if (s->betrayed)
        return NULL;
    sim_raft_check(&s->nodes[node].watched, s->now_us);
    if (s->checker.failure[0] != '\0')
        log_fail(s, "%s %s", sim_names[node], s->checker.failure);
    return &s->nodes[node].watched;
}

/* A configuration is like a write with a number of its own. */
static uint64_t write_of(const struct zn_raft_command *c)
{
    uint64_t number = 0;
    if (zn_raft_is_configuration(c))
        for (uint32_t i = 0; i < c->bytes; i++)
            number = number * 31 + c->body[i];
    else if (c)
        memcpy(&number, c->body, sizeof number);
    return number;
}

static struct sim_truth *truth_at(struct sim *s, uint64_t index)
{
    while (index >= s->truth_max) {
        uint64_t max = s->truth_max ? 2 * s->truth_max : 256;
        s->truth = realloc(s->truth, (size_t)max * sizeof *s->truth);
        assert(s->truth);
        memset(s->truth + s->truth_max, 0, (size_t)(max - s->truth_max) * sizeof *s->truth);
        s->truth_max = max;
    }
    return &s->truth[index];
}

static void check_committed(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    const struct zn_raft *r = n->raft;
    if (n->checked < r->log.base)
        n->checked = r->log.base;
    while (n->checked < r->commit_index) {
        uint64_t index = ++n->checked;
        struct zn_raft_entry e = zn_raft_log_entry(&r->log, index);
        struct sim_truth *t = truth_at(s, index);
        if (index > s->truth_n) {
            *t = (struct sim_truth){.term = e.term, .write = write_of(e.command)};
            s->truth_n = index;
            if (zn_raft_is_configuration(e.command)) {
                zn_raft_command_drop(&s->members);
                s->members = zn_raft_command_ref(e.command);
                for (int i = 0; i < s->n; i++)
                    s->nodes[i].stays &=
                        zn_raft_configuration_has(s->members, s->nodes[i].member_id);
            }
        } else if (t->term != e.term || t->write != write_of(e.command)) {
            log_fail(
                s,
                "entry %lu of %s is write %lu of term %lu, but write %lu of term %lu was committed",
                (unsigned long)index, sim_names[node], (unsigned long)write_of(e.command),
                (unsigned long)e.term, (unsigned long)t->write, (unsigned long)t->term);
            return;
        }
    }
}

/* Lagging followers get entries from the disk, so a false one there would make their state
 * differ. */
void sim_check_record(struct sim *s, int node, const struct zn_raft_record *record)
{
    const struct zn_raft *r = s->nodes[node].raft;
    struct sim_raft_replica *watched = sim_watched(s, node);
    if (watched)
        sim_raft_check_record(watched, record);
    for (uint64_t i = 0, index = record->first_index; i < record->entries_n; i++, index++)
        if (index > r->log.wal_base && index <= s->nodes[node].checked &&
            (truth_at(s, index)->term != record->entries[i].term ||
             truth_at(s, index)->write != write_of(record->entries[i].command)))
            log_fail(s, "%s persists a false entry %lu, which it may send to a lagging follower",
                     sim_names[node], (unsigned long)index);
}

static void note_leader(struct sim *s, int node)
{
    const struct zn_raft *r = s->nodes[node].raft;
    uint64_t term = r->state.term;
    if (r->role != ZN_RAFT_ROLE_LEADER || s->nodes[node].led_term == term)
        return;
    s->nodes[node].led_term = term;
    if (term > s->latest_leader.term)
        s->latest_leader = (struct sim_leader){term, node};
    sim_trace(s, "%s leads term %lu", sim_names[node], (unsigned long)term);
    if (r->lease.commit_after_us &&
        r->lease.commit_after_us < log_clock(s, node) + 4 * ZN_RAFT_LEASE_US)
        log_fail(s, "%s waits too little for a lease on a slow clock", sim_names[node]);
}

/* No message of a correct replica is refused. But after forged messages the terms may be as high as
 * the clocks allow, and the clocks differ. */
static void check_refused(struct sim *s, int node)
{
    const struct zn_raft_refused *refused = &s->nodes[node].raft->refusals;
    if (refused->count && !(s->liars >> log_find(s, refused->from) & 1) &&
        !(s->liars && refused->why == ZN_RAFT_REFUSED_TERM))
        log_fail(s, "%s refuses a message of %s, reason %d", sim_names[node],
                 sim_names[log_find(s, refused->from)], (int)refused->why);
}

/* A vote that a candidate has counted stays. A forgotten one seldom costs an entry, so this is
 * checked for itself. */
static void check_vote(struct sim *s, int node, int other)
{
    const struct zn_raft *r = s->nodes[node].raft, *o = s->nodes[other].raft;
    int slot = zn_raft_find(o, r->state.member_id);
    const struct zn_raft_promise *p = slot > 0 ? &o->tracker.promises[slot] : NULL;
    if (s->nodes[node].was_stale && !zn_raft_configuration_has(s->members, o->state.member_id))
        return; /* a stale copy does not ask former members */
    if (p && !r->recovery.nonce && !s->liars && p->term == r->state.term && p->voted_for &&
        p->voted_for != r->state.voted_for)
        log_fail(s, "%s has forgotten its vote in term %lu, which %s has counted", sim_names[node],
                 (unsigned long)p->term, sim_names[other]);
}

void sim_check(struct sim *s, int node)
{
    if (!sim_watched(s, node))
        return;
    check_refused(s, node);
    note_leader(s, node);
    check_committed(s, node);
    for (int i = 0; i < s->n; i++)
        if (s->nodes[i].up)
            check_vote(s, node, i), check_vote(s, i, node);
}

/* ---- the state ---- */

void sim_check_answer(struct sim *s, int node, struct sim_write *w,
                      const struct zn_session_result *a)
{
    uint64_t hash = 0;
    if (a->bytes == sizeof hash)
        memcpy(&hash, a->reply, sizeof hash);
    if (a->index != w->index)
        log_fail(s, "%s says that entry %lu is entry %lu", sim_names[node], (unsigned long)w->index,
                 (unsigned long)a->index);
    if (!w->has_reply) {
        w->has_reply = true;
        w->reply = hash;
    }
    if (a->code != 0 || a->bytes != sizeof hash || hash != w->reply)
        log_fail(s, "entry %lu: %s has another reply than the first replica had",
                 (unsigned long)w->index, sim_names[node]);
}

void sim_check_state(struct sim *s, int node, bool loaded)
{
    const struct sim_state *state = &s->nodes[node].state;
    if (s->betrayed)
        return;
    struct sim_truth *t = truth_at(s, state->applied);
    if (!t->has_state && loaded)
        log_fail(s, "%s loads a state that no replica has had", sim_names[node]);
    if (!t->has_state) {
        t->has_state = true;
        t->state = state->hash;
        t->first = node;
    }
    if (t->state != state->hash)
        log_fail(s, "entry %lu: %s and %s have different states", (unsigned long)state->applied,
                 sim_names[t->first], sim_names[node]);
}

static bool has_leader_with_hung_disk(const struct sim *s)
{
    for (int i = 0; i < s->n; i++)
        if (s->nodes[i].up && s->nodes[i].hangs && s->nodes[i].raft->role == ZN_RAFT_ROLE_LEADER)
            return true;
    return false;
}

void sim_expect(struct sim *s, uint64_t set)
{
    uint64_t whole = 0, sync_us = 0;
    for (int i = 0; i < s->n; i++) {
        const struct sim_node *n = &s->nodes[i];
        if (sim_has(set, i) && n->up && !n->hangs)
            whole |= 1ull << i;
        sync_us = n->sync_us > sync_us ? n->sync_us : sync_us;
    }
    if (s->betrayed)
        return;
    uint64_t timeout_us = EXPECT_US + EXPECT_SYNCS * sync_us, until_us = s->now_us + timeout_us,
             before = s->truth_n;
    for (int tries = 0; s->now_us < until_us && !s->failed; tries++) {
        if (!sim_may_go_on(s, whole) || (s->truth_n > before + 1 && !has_leader_with_hung_disk(s)))
            return;
        if (tries % 64 == 0)
            sim_write(s, -1);
        log_run(s, s->now_us + 10 * ZN_MS);
    }
    log_fail(
        s, "a majority is connected, and for %lu s %s", (unsigned long)(timeout_us / ZN_SECOND),
        has_leader_with_hung_disk(s) ? "a replica leads whose disk hangs" : "nothing is committed");
}

static bool are_equal(const struct sim *s)
{
    if (!sim_is_configuration_final(s))
        return false;
    for (int i = 0; i < s->n; i++)
        if (sim_has((s->voters | s->observers) & ~s->witnesses, i) &&
            s->nodes[i].state.applied != s->truth_n)
            return false;
    for (uint64_t i = 1; i <= s->writes_n; i++)
        if (!s->writes[i].done && !s->writes[i].once)
            return false;
    return true;
}

void log_check_end(struct sim *s)
{
    sim_expect(s, UINT64_MAX);
    uint64_t until_us = s->now_us + EXPECT_US + s->writes_n * 2 * s->far_us; /* a round trip each */
    while (!s->failed && !s->betrayed && !are_equal(s)) {
        if (s->now_us >= until_us)
            log_fail(s, sim_is_configuration_final(s)
                            ? "not all members have the same entries, or some write has no answer"
                            : "the log does not have the members that it should have");
        log_run(s, s->now_us + 10 * ZN_MS);
    }
    if (!s->failed)
        sim_trace(s, "all members are equal, with %lu entries", (unsigned long)s->truth_n);
}
