/* SPDX-License-Identifier: MIT */
/* Threads of the user that wait for a state of the log: for another leader, or for the end. */
#include "rsm/group.h"
#include "os/clock.h"

#define TRANSFER_US (500 * ZN_MS)

struct zn_wait {
    struct zn_task task; /* first */
    struct zmqnet_raft *raft;
    struct zn_wait *next;
    uint64_t until_us; /* UINT64_MAX: until all calls have ended */
    struct zn_latch latch;
};

static bool is_over(const struct zmqnet_raft *r, const struct zn_wait *w)
{
    int leader = zn_ordered_leader(r);
    bool saves = r->save.state == ZN_SAVE_WRITES && r->save.held;
    if (w->until_us == UINT64_MAX)
        return atomic_load(&r->calls_n) == 0 && !r->callbacks.running && !saves;
    return r->stopped || r->now_us >= w->until_us || (leader >= 0 && leader != r->self);
}

void zn_waits_turn(struct zmqnet_raft *r, bool is_last)
{
    for (struct zn_wait **at = &r->waits; *at;) {
        struct zn_wait *w = *at;
        if (is_last || is_over(r, w)) {
            *at = w->next;
            zn_latch_open(&w->latch);
        } else {
            at = &w->next;
        }
    }
}

static void begin(struct zn_task *task)
{
    struct zn_wait *w = (struct zn_wait *)task;
    struct zmqnet_raft *r = w->raft;
    if (w->until_us == UINT64_MAX)
        r->stopped = true;
    else if (!r->core || r->stopped || zn_raft_transfer_leadership(r->core, r->now_us, 0) != 0)
        w->until_us = 0;
    w->next = r->waits;
    r->waits = w;
    r->next_us = 0;
}

static void wait_until(struct zmqnet_raft *r, uint64_t until_us)
{
    struct zn_wait w = {{begin}, r, NULL, until_us, ZN_LATCH_INITIALIZER};
    if (zn_node_runs(r->node))
        (void)zn_node_run_and_wait(r->node, &w.task, &w.latch);
}

void zn_wait_for_end(struct zmqnet_raft *r) { wait_until(r, UINT64_MAX); }

void zmqnet_raft_hand_over(zmqnet_raft *r) { wait_until(r, zn_clock_us() + TRANSFER_US); }
