/* SPDX-License-Identifier: MIT */
#include "rsm/checksums.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/names.h"
#include "os/entropy.h"
#include "rsm/group.h"
#include "rsm/respond.h"

#define TRANSFER_INTERVAL_US (10 * ZN_SECOND)

void zn_checksums_init(struct zmqnet_raft *group)
{
    zn_divergence_init(&group->divergence, &group->dir.manifest.alarm);
    group->divergence.version = group->options.version;
    zn_divergence_begin_chain(&group->divergence, zn_rand_incarnation(), 0,
                              group->state_machine.on_disk_index, 0);
}

/* ---- the operator ---- */

static void report_dispute(struct zmqnet_raft *group, const struct zn_alarm *alarm)
{
    char names[ZN_NAME_LIST_MAX + 1] = "";
    for (uint32_t i = 0; i < alarm->opponents_n; i++)
        for (int slot = 0; slot < group->roster.n; slot++)
            if (group->roster.replicas[slot].member.id == alarm->opponents[i].member_id)
                zn_names_add(names, group->roster.replicas[slot].name);
    zn_events_report_entry(
        group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_DIVERGENCE, alarm->index,
        "since entry %" PRIu64 " the state is not that of %.100s, and no majority says "
        "who is right: zmqnet diff %" PRIu64 "..%" PRIu64 " shows the entry",
        alarm->index, *names ? names : "other members", alarm->index, alarm->index);
}

static void report(struct zmqnet_raft *group)
{
    struct zn_checksums *checksums = &group->checksums;
    const struct zn_alarm *alarm = &group->divergence.saved;
    enum zn_divergence_state state = zn_alarm_state(alarm);
    if (state == zn_alarm_state(&checksums->reported) || !zn_group_keeps_state(group))
        return;
    switch (state) {
    case ZN_DIVERGENCE_CONSISTENT:
        zn_records_agrees(group, checksums->reported.index, group->divergence.end);
        break;
    case ZN_DIVERGENCE_DISPUTED: report_dispute(group, alarm); break;
    case ZN_DIVERGENCE_DIVERGED:
        zn_events_report_entry(group, group->options.stop_on_difference ? ZN_STOP : ZN_CONTINUE,
                               ZMQNET_RAFT_EVENT_DIVERGENCE, alarm->index,
                               "since entry %" PRIu64
                               " the state is not that of most members: zmqnet "
                               "diff %" PRIu64 "..%" PRIu64 " shows the entry",
                               alarm->index, alarm->index, alarm->index);
        break;
    }
    checksums->reported = *alarm;
}

/* why NULL: it has succeeded. */
static void answer_accept(struct zmqnet_raft *group, const char *why)
{
    uint64_t token = group->checksums.accept_token;
    group->checksums.accept_token = 0;
    if (token != 0 && why)
        zn_respond_failure(group->node, token, ZN_LOG_ACCEPT, ZMQNET_ESTATE, why);
    else if (token != 0)
        zn_respond(group->node, token, &(struct zn_log_response){.operation = ZN_LOG_ACCEPT});
}

int zn_checksums_accept(struct zmqnet_raft *group, uint64_t token, uint64_t first, uint64_t last)
{
    uint64_t index = group->divergence.alarm.index;
    if (!zn_group_is_running(group) || group->checksums.accept_token != 0)
        return ZMQNET_CODE_TRY_ANOTHER;
    group->checksums.accept_token = token;
    if (index != 0 && (index < first || index > last)) {
        char text[128];
        snprintf(text, sizeof text, "its state differs since entry %" PRIu64 ", outside the range",
                 index);
        answer_accept(group, text);
        return ZMQNET_LATER;
    }
    zn_divergence_clear(&group->divergence, zn_rand_incarnation(), ZN_ALARM_END_ACCEPTED);
    group->next_turn_us = 0;
    return ZMQNET_LATER;
}

/* ---- the disk ---- */

static void save(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    job->rc = zn_datadir_set_alarm(&group->dir, &group->checksums.to_save, &job->fault);
}

/* A failing disk must not keep an alarm quiet, so it counts as saved, and is written again. */
static void saved(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct zn_checksums *checksums = &group->checksums;
    checksums->is_saving = false;
    zn_divergence_saved(&group->divergence, &checksums->to_save);
    checksums->retry_us = job->rc == 0 ? 0 : group->now_us + ZN_RAFT_RETRY_US;
    zn_events_track(group, ZN_TROUBLE_MANIFEST, job->rc == 0 ? NULL : &job->fault);
    if (job->rc != 0)
        answer_accept(group, "it cannot write to its disk: see its log");
}

static void save_if_due(struct zmqnet_raft *group)
{
    struct zn_checksums *checksums = &group->checksums;
    if (checksums->is_saving)
        return;
    if (checksums->retry_us == 0 && !zn_divergence_must_save(&group->divergence)) {
        answer_accept(group, NULL);
    } else if (group->now_us >= checksums->retry_us) {
        checksums->is_saving = true;
        checksums->to_save = group->divergence.alarm;
        zn_worker_submit(&group->file_worker, &checksums->job, save, saved);
    }
}

/* ---- the turn ---- */

/* A member could decide the dispute by applying the entries, which another leader may have. */
void zn_checksums_withheld(struct zmqnet_raft *group, uint64_t member_id)
{
    int slot = zn_roster_find_id(&group->roster, member_id);
    if (slot == ZN_NO_SLOT || group->roster.replicas[slot].wanted != ZMQNET_ROLE_MEMBER)
        return;
    if (zn_alarm_state(&group->divergence.saved) != ZN_DIVERGENCE_DISPUTED ||
        group->now_us < group->checksums.next_transfer_us)
        return;
    group->checksums.next_transfer_us = group->now_us + TRANSFER_INTERVAL_US;
    (void)!zn_raft_transfer_leadership(group->raft, group->now_us, 0);
}

void zn_checksums_tick(struct zmqnet_raft *group)
{
    struct zn_divergence *divergence = &group->divergence;
    zn_divergence_tick(divergence, &group->roster, group->now_us);
    struct zn_cluster_message m;
    for (int slot = 0; slot < group->roster.n; slot++)
        while (zn_divergence_next_message(divergence, slot, &m))
            zn_outbox_send(group, slot, &m);
    uint64_t keep_index = zn_divergence_take_keep_index(divergence);
    if (keep_index != 0)
        zn_diff_keep(group, keep_index);
    save_if_due(group);
    report(group); /* last: it may stop the group, and the others have to hear why */
}
