/* SPDX-License-Identifier: MIT */
#include "log/group/admission_driver.h"

#include "log/calls/limits.h"
#include "log/calls/proposals.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/outbox.h"
#include "log/group/room.h"
#include "log/protocols/limits.h"

static uint64_t leading_term(const struct zn_raft_status *raft)
{
    return raft->leader_id != 0 && raft->leader_id == raft->member_id ? raft->term : 0;
}

static uint64_t applied_index(const struct zn_group *group, const struct zn_raft_status *raft)
{
    uint64_t index = zn_group_applied_index(group);
    /* The snapshot is ahead while it is being loaded. */
    return index > raft->snapshot_index ? index : raft->snapshot_index;
}

/* ---- rounds ---- */

/* The index of a command's entry is not known while its round runs. So the commands of a round stay
 * in the ring until the next round begins, or until the log is applied. */
#define INDEX_OF_ROUND (UINT64_MAX - 1)

/* Precedes every refusal of a command of the round, because a command that has begun must not be
 * refused any more. */
void zn_admission_driver_cut_round(struct zn_group *group)
{
    struct zn_round_driver *driver = &group->round_driver;
    if (driver->state != ZN_ROUND_EXECUTING || driver->is_cut)
        return;
    driver->is_cut = true;
    uint32_t begun_n = zn_round_cut(&driver->round);
    for (uint32_t i = 0; i < begun_n; i++)
        zn_admission_pop(&group->admission_driver.queue, driver->round.requests[i].tag,
                         INDEX_OF_ROUND);
}

/* ---- terms ---- */

/* Resets the queue when leadership changes. It opens for a new term only after the waiting commands
 * of the earlier one have been refused. */
static void follow_term(struct zn_group *group, const struct zn_raft_status *raft)
{
    struct zn_admission_queue *queue = &group->admission_driver.queue;
    if (queue->term == leading_term(raft))
        return;
    zn_admission_driver_cut_round(group);
    queue->term = 0;
    zn_admission_applied(queue, UINT64_MAX);
    zn_throttle_reset(&group->admission_driver.throttle);
    if (leading_term(raft) == 0 || zn_admission_has_waiting(queue))
        return;
    queue->term = raft->term;
    for (uint64_t index = applied_index(group, raft) + 1;; index++) {
        const struct zn_raft_command *command = zn_raft_next_command(group->raft, &index);
        if (!command)
            return;
        zn_admission_adopt(queue, command, index);
    }
}

/* ---- commands ---- */

static bool take_offer(struct zn_group *group, const struct zn_admission_offer *offer)
{
    struct zn_admission_driver *driver = &group->admission_driver;
    if (!zn_admission_offer(&driver->queue, offer, zn_node_now_us(group->actor.node)))
        return false;
    driver->scan_us = zn_earlier(driver->scan_us, offer->deadline_us);
    return true;
}

bool zn_admission_driver_offer(struct zn_group *group, struct zn_raft_command *command,
                               struct zn_caller caller, uint64_t deadline_us)
{
    const struct zn_admission_offer offer = {command, caller, group->roster.self, deadline_us};
    return take_offer(group, &offer);
}

static enum zn_propose_refusal cause_of(bool is_full)
{
    return is_full ? ZN_REFUSAL_FULL : ZN_REFUSAL_NOT_NOW;
}

static void send_refusal(struct zn_group *group, int to, struct zn_propose_refused refusal)
{
    const struct zn_protocol_message m = {
        .type = ZN_PROTOCOL_MSG_PROPOSE_REFUSED,
        .propose_refused = refusal,
    };
    zn_outbox_send(group, to, &m);
}

void zn_admission_driver_receive(struct zn_group *group, int from, const struct zn_propose *propose)
{
    /* Its sender proposes the command again in each term. On a slow link those tries pile up, and
     * each that arrives after the command was applied would cost an entry. */
    if (propose->term < zn_group_raft_status(group).term) {
        ZN_SOMETIMES(true, "a replica gets a proposal of an earlier term");
        send_refusal(group, from, (struct zn_propose_refused){propose->id, ZN_REFUSAL_OLD_TERM, 1});
        return;
    }
    struct zn_admission_offer offer = {
        .command =
            zn_raft_command_new(propose->id, propose->since, propose->body, propose->body_bytes),
        .caller = propose->caller,
        .from = from,
        .deadline_us = zn_node_now_us(group->actor.node) + propose->budget_us,
    };
    if (offer.command) {
        offer.command->confirmed = propose->confirmed;
        offer.command->authority = propose->authority;
    }
    if (offer.caller.owner == 0)
        offer.caller =
            zn_node_peer_caller(group->actor.node, group->roster.replicas[from].node_index);
    enum zmqnet_right needed = zn_log_needed_right(ZN_LOG_APPEND, propose->authority);
    bool is_revoked = zn_node_is_revoked(group->actor.node, offer.caller, needed);
    ZN_SOMETIMES(is_revoked, "a follower proposes for a key that the leader has revoked");
    if (!offer.command || is_revoked || !take_offer(group, &offer)) {
        bool is_full = group->admission_driver.queue.term != 0 && !is_revoked;
        send_refusal(group, from, (struct zn_propose_refused){propose->id, cause_of(is_full), 1});
    }
    zn_raft_command_drop(&offer.command);
}

static void refuse(struct zn_group *group, struct zn_admission_item *item,
                   enum zn_propose_refusal cause)
{
    for (int i = 0; i < ZN_ADMISSION_PROPOSERS_MAX && item->proposers[i].tries_n > 0; i++) {
        const struct zn_admission_proposer *proposer = &item->proposers[i];
        const struct zn_propose_refused refusal = {item->command->id, cause, proposer->tries_n};
        if (proposer->slot == group->roster.self)
            zn_proposals_refused(&group->calls, &refusal);
        else
            send_refusal(group, proposer->slot, refusal);
    }
    zn_admission_remove(&group->admission_driver.queue, item);
}

void zn_admission_driver_drop_revoked(struct zn_group *group)
{
    zn_admission_driver_cut_round(group);
    struct zn_admission_item *next = zn_admission_head(&group->admission_driver.queue);
    while (next) {
        struct zn_admission_item *item = next;
        next = zn_admission_next(item);
        enum zmqnet_right needed = zn_log_needed_right(ZN_LOG_APPEND, item->command->authority);
        if (zn_node_is_revoked(group->actor.node, item->caller, needed))
            refuse(group, item, ZN_REFUSAL_NOT_NOW);
    }
}

static bool is_overdue(const struct zn_group *group, const struct zn_admission_item *item)
{
    return item->deadline_us < group->actor.now_us + ZN_CALLS_SCAN_US;
}

static bool is_round_overdue(const struct zn_group *group)
{
    const struct zn_round_driver *driver = &group->round_driver;
    if (driver->state != ZN_ROUND_EXECUTING || driver->is_cut)
        return false;
    for (uint32_t i = 0; i < driver->round.requests_n; i++)
        if (is_overdue(group, driver->round.requests[i].tag))
            return true;
    return false;
}

/* Refuses overdue commands anywhere in the queue: without a refusal, the caller could not know that
 * its command is not in the log. */
static void refuse_overdue(struct zn_group *group)
{
    struct zn_admission_driver *driver = &group->admission_driver;
    if (group->actor.now_us < driver->scan_us)
        return;
    if (is_round_overdue(group))
        zn_admission_driver_cut_round(group);
    driver->scan_us = UINT64_MAX;
    struct zn_admission_item *next = zn_admission_head(&driver->queue);
    while (next) {
        struct zn_admission_item *item = next;
        next = zn_admission_next(item);
        if (is_overdue(group, item))
            refuse(group, item, ZN_REFUSAL_FULL);
        else
            driver->scan_us = zn_earlier(driver->scan_us, item->deadline_us);
    }
}

static void refuse_for_full_disks(struct zn_group *group)
{
    struct zn_admission_queue *queue = &group->admission_driver.queue;
    struct zn_admission_item *head;
    /* The commands of a round stay in the queue while it runs, and may have begun. */
    if (queue->term == 0 || group->round_driver.state == ZN_ROUND_EXECUTING)
        return;
    while ((head = zn_admission_head(queue)) && zn_room_refuses(group, head->command->bytes))
        refuse(group, head, ZN_REFUSAL_NO_SPACE);
}

/* An overdue command cuts its round, even while the round waits for the log's runner. In a backlog,
 * some command expires during every such wait, and no round would ever begin. So after a wasted
 * round, the next round is filled as if it began this much later. Rule 4 of admission.h then
 * refuses the commands that would expire meanwhile. */
static uint64_t take_expected_wait_us(struct zn_round_driver *driver)
{
    uint64_t wait_us = zn_earlier(2 * driver->wasted_us, ZN_ADMISSION_BACKLOG_US);
    ZN_SOMETIMES(wait_us > 0, "a round is cut while it waits for its runner");
    driver->wasted_us = 0;
    return wait_us;
}

/* While the leader's release cannot execute, as during a migration, a command waits for that to
 * end, or for the next leader. It is executed just before its deadline, so that the service core
 * can tell its caller the reason. */
static bool waits_for_release(const struct zn_group *group, const struct zn_admission_item *item)
{
    enum zmqnet_authority authority = item->command->authority;
    return group->actor.extension &&
           group->extension_state.executing_term != group->admission_driver.queue.term &&
           (authority == ZMQNET_AUTHORITY_ORDINARY || authority == ZMQNET_AUTHORITY_TASK) &&
           item->deadline_us > group->actor.now_us + ZN_RELEASE_ANSWER_US;
}

void zn_admission_driver_fill_round(struct zn_group *group)
{
    struct zn_admission_queue *queue = &group->admission_driver.queue;
    struct zn_round *round = &group->round_driver.round;
    uint32_t requests_max = zn_admission_round_size(queue, round->slice_us);
    uint64_t start_us = group->actor.now_us + take_expected_wait_us(&group->round_driver);
    zn_admission_applied(queue, INDEX_OF_ROUND);
    struct zn_admission_item *next = zn_admission_head(queue);
    while (next && round->requests_n < requests_max) {
        struct zn_admission_item *item = next;
        next = zn_admission_next(item);
        if (waits_for_release(group, item))
            continue;
        const struct zn_round_request request = {item->command, item->deadline_us,
                                                 item->abandoned_us, item};
        if (zn_admission_is_too_late(queue, item, round->requests_n, start_us))
            refuse(group, item, ZN_REFUSAL_FULL);
        else if (!zn_round_add(round, request))
            return;
    }
}

static void append_waiting(struct zn_group *group, uint64_t applied, uint64_t last_index)
{
    struct zn_admission_driver *driver = &group->admission_driver;
    struct zn_admission_queue *queue = &driver->queue;
    uint64_t room_bytes = zn_admission_has_waiting(queue) ? zn_room_of_majority(group) : 0;
    for (;;) {
        uint64_t unapplied_n = last_index > applied ? last_index - applied : 0;
        enum zn_admission_verdict verdict =
            zn_admission_judge(queue, unapplied_n, group->actor.now_us);
        if (verdict == ZN_ADMISSION_WAIT)
            break;
        struct zn_admission_item *head = zn_admission_head(queue);
        if (verdict == ZN_ADMISSION_APPEND) {
            /* Raft has no room until more is committed, or is transferring leadership. */
            if (group->actor.now_us < zn_throttle_next_us(&driver->throttle) ||
                !zn_room_admit(group, room_bytes, head->command->bytes) ||
                zn_raft_propose(group->raft, head->command) != 0)
                break;
            zn_throttle_appended(&driver->throttle, group->actor.now_us);
            zn_admission_pop(queue, head, ++last_index);
        } else {
            refuse(group, head, cause_of(queue->term != 0));
        }
    }
}

bool zn_admission_driver_is_idle(const struct zn_group *group, const struct zn_raft_status *raft)
{
    const struct zn_admission_queue *queue = &group->admission_driver.queue;
    return leading_term(raft) == 0 && queue->term == 0 && !zn_admission_has_waiting(queue);
}

void zn_admission_driver_run(struct zn_group *group)
{
    struct zn_admission_queue *queue = &group->admission_driver.queue;
    const struct zn_raft_status raft = zn_group_raft_status(group);
    follow_term(group, &raft);
    uint64_t applied = applied_index(group, &raft);
    bool is_round_applied =
        applied == raft.last_index && group->round_driver.state == ZN_ROUND_IDLE;
    zn_admission_applied(queue, is_round_applied ? INDEX_OF_ROUND : applied);
    /* Rule 1 of round_driver.h. Without a term, this only refuses the commands. */
    if (!group->options.execute || queue->term == 0)
        append_waiting(group, applied, raft.last_index);
    refuse_for_full_disks(group);
    refuse_overdue(group);
    follow_term(group, &raft);
}

uint64_t zn_admission_driver_next_us(const struct zn_group *group)
{
    const struct zn_admission_driver *driver = &group->admission_driver;
    if (!zn_admission_has_waiting(&driver->queue))
        return UINT64_MAX;
    uint64_t throttle_us = zn_throttle_next_us(&driver->throttle);
    return zn_earlier(driver->scan_us,
                      throttle_us > group->actor.now_us ? throttle_us : UINT64_MAX);
}

/* ---- lagging followers ---- */

static bool is_only_copy(const struct zn_group *group, const struct zn_throttle_facts *facts)
{
    for (int slot = 0; slot < group->roster.n; slot++)
        if (slot != group->roster.self &&
            group->roster.replicas[slot].member.role == ZMQNET_ROLE_MEMBER &&
            facts->progress[slot].match_index >= facts->commit_index)
            return false;
    return facts->needs_witness;
}

void zn_admission_driver_tick(struct zn_group *group)
{
    struct zn_admission_driver *driver = &group->admission_driver;
    if (driver->queue.term == 0)
        driver->one_disk_since_us = 0;
    if (driver->queue.term == 0 ||
        !zn_throttle_is_sample_due(&driver->throttle, group->actor.now_us))
        return;
    const struct zn_raft_status raft = zn_group_raft_status(group);
    struct zn_throttle_facts facts = {
        .roster = &group->roster,
        .now_us = group->actor.now_us,
        .commit_index = raft.commit_index,
        .needs_witness = raft.needs_witness,
    };
    for (int slot = 0; slot < group->roster.n; slot++)
        facts.has_backlog[slot] = zn_outbox_take_had_backlog(group, slot);
    zn_group_progress(group, facts.progress);
    zn_throttle_sample(&driver->throttle, &facts);

    if (!is_only_copy(group, &facts))
        driver->one_disk_since_us = 0;
    else if (driver->one_disk_since_us == 0)
        driver->one_disk_since_us = group->actor.now_us;
}
