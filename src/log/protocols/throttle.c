/* SPDX-License-Identifier: MIT */
#include "log/protocols/throttle.h"

#include <assert.h>
#include <string.h>

#include "base/simulation.h"
#include "base/units.h"

#define SAMPLE_US ZN_SECOND
#define LOSSES_MAX 2 /* samples with a lag that is not shrinking, before writers are slowed */
#define MISSES_MAX 4 /* samples before a rate counts as no help; queues have to drain first */
#define GIVEN_UP_US (60 * ZN_SECOND)
#define BURST_US (50 * ZN_MS)
#define WRITERS_PER_S_MIN 8 /* lower rates are too noisy to act on */

/* The progress of one follower between two samples. */
struct course {
    bool counts; /* rule 1 */
    bool lags;
    bool gains;
    bool is_getting_snapshot;
    uint64_t per_s;
};

void zn_throttle_reset(struct zn_throttle *throttle)
{
    throttle->state = ZN_THROTTLE_IDLE;
    throttle->sampled_us = 0;
}

bool zn_throttle_is_sample_due(const struct zn_throttle *throttle, uint64_t now_us)
{
    return throttle->sampled_us == 0 || now_us >= throttle->sampled_us + SAMPLE_US;
}

static uint64_t per_second(const struct zn_throttle *throttle, uint64_t before, uint64_t after,
                           uint64_t now_us)
{
    assert(now_us > throttle->sampled_us);
    return after > before ? (after - before) * ZN_SECOND / (now_us - throttle->sampled_us) : 0;
}

static uint64_t writers_per_s(const struct zn_throttle *throttle,
                              const struct zn_throttle_facts *facts)
{
    return per_second(throttle, throttle->commit_index, facts->commit_index, facts->now_us);
}

static struct course course_of(const struct zn_throttle *throttle,
                               const struct zn_throttle_facts *facts, int slot)
{
    const struct zn_throttle_follower *before = &throttle->followers[slot];
    const struct zn_raft_member_status *now = &facts->progress[slot];
    enum zmqnet_role role = facts->roster->replicas[slot].member.role;
    bool is_stood_in_for = facts->needs_witness && role == ZMQNET_ROLE_MEMBER;
    uint64_t writers = writers_per_s(throttle, facts);
    uint64_t due_index = is_stood_in_for ? facts->commit_index : throttle->commit_index;
    struct course course = {
        .per_s = per_second(throttle, before->match_index, now->match_index, facts->now_us),
        .lags = (now->match_index < due_index),
        .is_getting_snapshot = (now->snapshot_offset > before->snapshot_offset),
    };
    course.counts = (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_LEARNER) &&
                    slot != facts->roster->self && now->is_active &&
                    (now->match_index > before->match_index || course.is_getting_snapshot);
    course.gains = course.per_s > writers + writers / 8;
    return course;
}

static void enter(struct zn_throttle *throttle, enum zn_throttle_state state, uint64_t now_us)
{
    throttle->state = state;
    throttle->since_us = now_us;
    throttle->misses_n = 0;
}

/* Rule 3. */
static void begin(struct zn_throttle *throttle, const struct zn_throttle_facts *facts, int slot,
                  const struct course *course)
{
    uint64_t writers = writers_per_s(throttle, facts);
    uint64_t per_s = writers / 2;
    uint64_t least_per_s = facts->needs_witness ? (writers + 3) / 4 : per_s;
    if (course->per_s / 2 < per_s)
        per_s = course->per_s / 2 > least_per_s ? course->per_s / 2 : least_per_s;
    ZN_SOMETIMES(true, "writers are slowed for a lagging follower");
    enter(throttle, ZN_THROTTLE_SLOWING, facts->now_us);
    throttle->slot = slot;
    throttle->entry_us = ZN_SECOND / per_s; /* rounded down, in favour of the writers */
    if (throttle->entry_us == 0)
        throttle->entry_us = 1;
    throttle->entry_max_us = ZN_SECOND / least_per_s;
    throttle->empty_us = facts->now_us;
    throttle->former_per_s = course->per_s;
}

static void look_for_laggard(struct zn_throttle *throttle, const struct zn_throttle_facts *facts)
{
    for (int slot = 0; slot < facts->roster->n; slot++) {
        struct zn_throttle_follower *follower = &throttle->followers[slot];
        const struct course course = course_of(throttle, facts, slot);
        bool loses = course.counts && course.lags && !course.gains && !course.is_getting_snapshot;
        bool has_cause = facts->needs_witness || facts->has_backlog[slot];
        follower->losses_n = loses ? follower->losses_n + 1 : 0;
        if (follower->losses_n >= LOSSES_MAX && has_cause && throttle->state == ZN_THROTTLE_IDLE &&
            writers_per_s(throttle, facts) >= WRITERS_PER_S_MIN)
            begin(throttle, facts, slot, &course);
    }
}

/* Rule 4. */
static void follow_laggard(struct zn_throttle *throttle, const struct zn_throttle_facts *facts)
{
    const struct course course = course_of(throttle, facts, throttle->slot);
    bool is_over = throttle->state == ZN_THROTTLE_GIVEN_UP &&
                   facts->now_us >= throttle->since_us + GIVEN_UP_US;
    if (!course.lags || !course.counts || is_over) {
        enter(throttle, ZN_THROTTLE_IDLE, facts->now_us);
        throttle->followers[throttle->slot].losses_n = 0;
        return;
    }
    if (throttle->state == ZN_THROTTLE_GIVEN_UP || course.is_getting_snapshot)
        return;
    bool is_faster = course.per_s > throttle->former_per_s + throttle->former_per_s / 8;
    bool helps = course.gains && (is_faster || facts->needs_witness);
    throttle->misses_n = helps ? 0 : throttle->misses_n + 1;
    if (throttle->misses_n < MISSES_MAX)
        return;
    if (throttle->entry_us < throttle->entry_max_us) {
        throttle->entry_us = throttle->entry_max_us;
        throttle->misses_n = 0;
    } else {
        enter(throttle, ZN_THROTTLE_GIVEN_UP, facts->now_us);
    }
}

void zn_throttle_sample(struct zn_throttle *throttle, const struct zn_throttle_facts *facts)
{
    if (throttle->sampled_us == 0)
        memset(throttle->followers, 0, sizeof throttle->followers);
    else if (throttle->state == ZN_THROTTLE_IDLE)
        look_for_laggard(throttle, facts);
    else
        follow_laggard(throttle, facts);

    throttle->sampled_us = facts->now_us;
    throttle->commit_index = facts->commit_index;
    for (int slot = 0; slot < facts->roster->n; slot++) {
        throttle->followers[slot].match_index = facts->progress[slot].match_index;
        throttle->followers[slot].snapshot_offset = facts->progress[slot].snapshot_offset;
    }
}

void zn_throttle_appended(struct zn_throttle *throttle, uint64_t now_us)
{
    if (throttle->state != ZN_THROTTLE_SLOWING)
        return;
    if (throttle->empty_us + BURST_US < now_us)
        throttle->empty_us = now_us - BURST_US;
    throttle->empty_us += throttle->entry_us;
}
