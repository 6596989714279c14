/* SPDX-License-Identifier: MIT */
#include "log/group/divergence_driver.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/names.h"
#include "base/units.h"
#include "log/apply/advice.h"
#include "log/calls/respond.h"
#include "log/group/calls_driver.h"
#include "log/group/diff.h"
#include "log/group/internal.h"
#include "log/group/logging.h"
#include "log/group/outbox.h"
#include "log/group/wal_writer.h"
#include "os/entropy.h"

#define TRANSFER_INTERVAL_US (10 * ZN_SECOND)
/* How long a majority has to confirm a fix before the alarm is reported, which may stop the log. */
#define CONFIRMATION_US (3 * ZN_SECOND)

void zn_divergence_driver_init(struct zn_group *group)
{
    const struct zn_metadata *metadata = zn_logstore_metadata(group->store);
    uint64_t on_disk_index = group->applier.machine.on_disk_index;
    uint64_t state_index =
        on_disk_index > metadata->snapshot_index ? on_disk_index : metadata->snapshot_index;
    if (zn_divergence_init(&group->divergence, group->options.version, &metadata->alarm,
                           state_index))
        group->divergence_driver.is_unsaved = true;
    group->divergence_driver.on_disk_index = on_disk_index;
    group->divergence.unproven.last = UINT64_MAX;
    zn_divergence_begin(&group->divergence, zn_rand_incarnation(), on_disk_index);
}

void zn_divergence_driver_follow_raft(struct zn_group *group)
{
    struct zn_divergence *divergence = &group->divergence;
    const struct zn_raft_overruled overruled = zn_raft_take_overruled(group->raft);
    if (overruled.index == 0)
        return;
    /* A damaged WAL may end with overwritten entries, which a state on disk has never applied. */
    bool is_on_disk = overruled.index <= group->startup.loader.commit_index &&
                      overruled.index <= group->divergence_driver.on_disk_index;
    if (!overruled.is_committed)
        zn_replay_check_truncate(&divergence->replay, &divergence->chain, overruled.index);
    if (overruled.is_committed || is_on_disk)
        zn_divergence_abandon(divergence, overruled.index);
    zn_group_request_housekeeping(group);
}

/* ---- the operator ---- */

/* The command for the operator. Without the name, it fails for a shard, or beside other logs. */
struct diff_command {
    char text[sizeof "zmqnet diff --log-name " + ZN_NAME_MAX];
};

static struct diff_command diff_command(const struct zn_group *group)
{
    struct diff_command command;
    const char *name = group->options.name;
    snprintf(command.text, sizeof command.text, "zmqnet diff%s%s", *name ? " --log-name " : "",
             name);
    return command;
}

static void report_dispute(struct zn_group *group, const struct zn_alarm *alarm)
{
    char names[ZN_NAME_LIST_MAX + 1] = "";
    for (uint32_t i = 0; i < alarm->mismatches_n; i++)
        for (int slot = 0; slot < group->roster.n; slot++)
            if (group->roster.replicas[slot].member.id == alarm->mismatches[i].member_id)
                zn_names_add(names, group->roster.replicas[slot].name);
    /* The codes of a transactional log are in its entries, so no version can change them. */
    if (alarm->mismatches[0].codes_only && !group->options.execute) {
        zn_events_report_entry(
            &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_DIVERGED, alarm->index,
            "entry %" PRIu64
            " returned a different result code here than at %.100s, where another version of the "
            "program applied it. This replica serves no calls until you roll back the newer "
            "version. To see the entry, run: %s %" PRIu64 "..%" PRIu64,
            alarm->index, *names ? names : "other members", diff_command(group).text, alarm->index,
            alarm->index);
        return;
    }
    zn_events_report_entry(
        &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_DIVERGED, alarm->index,
        "the state of this replica has differed from the state of %.100s since entry %" PRIu64
        ", and no majority confirms either state. This replica serves no calls until the dispute "
        "is resolved. %s. To see the entry, run: %s %" PRIu64 "..%" PRIu64,
        *names ? names : "other members", alarm->index, zn_advice_divergence(&group->options),
        diff_command(group).text, alarm->index, alarm->index);
}

static void report_replay(struct zn_group *group, const struct zn_mismatch *replay)
{
    /* A state on disk has kept the new results, and so has a snapshot for a repair. */
    bool can_replay =
        !group->options.sync && zn_logstore_snapshot_index(group->store) < replay->first_index;
    zn_events_report_entry(
        &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_DIVERGED, replay->first_index,
        "the replay of entries %" PRIu64 "..%" PRIu64
        " produced different results than callers received, so this replica serves no calls. %s. "
        "If all replicas have the new results and you want to keep them, run: %s --accept %" PRIu64
        "..%" PRIu64,
        replay->first_index, replay->last_index, zn_advice_replay(&group->options, can_replay),
        diff_command(group).text, replay->first_index, replay->last_index);
}

static void report_verdict(struct zn_group *group, const struct zn_alarm *alarm)
{
    if (alarm->mismatches_n == 0) {
        zn_events_report_entry(
            &group->actor, group->options.stop_on_divergence ? ZN_STOP : ZN_CONTINUE,
            ZMQNET_RAFT_EVENT_DIVERGED, alarm->index,
            "the state of this replica contains entry %" PRIu64
            ", but the majority has lost that entry, and has continued without it. The usual cause "
            "is that machines were reverted to snapshots. Stop this replica, move its data aside, "
            "and replace it like a lost machine",
            alarm->index);
        return;
    }
    zn_events_report_entry(
        &group->actor, group->options.stop_on_divergence ? ZN_STOP : ZN_CONTINUE,
        ZMQNET_RAFT_EVENT_DIVERGED, alarm->index,
        "the state of this replica has differed from the state of the majority since entry "
        "%" PRIu64 ". %s. To see the entry, run: %s %" PRIu64 "..%" PRIu64,
        alarm->index, zn_advice_divergence(&group->options), diff_command(group).text, alarm->index,
        alarm->index);
}

static bool awaits_confirmation(struct zn_group *group)
{
    struct zn_divergence_driver *driver = &group->divergence_driver;
    if (!zn_divergence_may_be_corrected(&group->divergence))
        return false;
    if (driver->report_us == 0 || zn_divergence_is_replaying(&group->divergence))
        driver->report_us = group->actor.now_us + CONFIRMATION_US;
    if (group->actor.now_us >= driver->report_us)
        return false;
    zn_divergence_hurry(&group->divergence);
    return true;
}

static void report(struct zn_group *group)
{
    struct zn_divergence_driver *driver = &group->divergence_driver;
    const struct zn_alarm *alarm = &group->divergence.saved;
    enum zn_divergence_state state = zn_alarm_state(alarm);
    if (!zn_group_keeps_state(group))
        return;
    if (state == ZN_DIVERGENCE_CONSISTENT && driver->alarm_index != 0)
        zn_logging_converged(group, driver->alarm_index, group->divergence.end);
    driver->alarm_index = zn_alarm_index(alarm);
    /* An alarm whose end is on its way to the disk must not stop the log. */
    if (state == driver->reported || state != zn_alarm_state(&group->divergence.alarm) ||
        awaits_confirmation(group))
        return;
    switch (state) {
    case ZN_DIVERGENCE_CONSISTENT: break;
    case ZN_DIVERGENCE_CONTRADICTED: report_replay(group, &alarm->replay); break;
    case ZN_DIVERGENCE_DISPUTED: report_dispute(group, alarm); break;
    case ZN_DIVERGENCE_DIVERGED: report_verdict(group, alarm); break;
    }
    driver->reported = state;
}

/* Answers the client of `zmqnet diff --accept`, if one waits. A NULL `why` means success. */
static void answer_accept(struct zn_group *group, const char *why)
{
    uint64_t token = group->divergence_driver.accept_token;
    group->divergence_driver.accept_token = 0;
    if (token != 0 && why)
        zn_respond_failure(group->actor.node, token, ZN_LOG_ACCEPT, ZMQNET_ESTATE, why);
    else if (token != 0)
        zn_respond(group->actor.node, token, &(struct zn_log_response){.operation = ZN_LOG_ACCEPT});
}

int zn_divergence_driver_accept(struct zn_group *group, uint64_t token, uint64_t first,
                                uint64_t last)
{
    const struct zn_alarm *alarm = &group->divergence.alarm;
    uint64_t index = zn_alarm_index(alarm);
    /* Each replica may name other entries around the one that its replay has changed. */
    uint64_t last_index = alarm->replay.member_id != 0 ? alarm->replay.last_index : index;
    if (!zn_group_is_running(group) || group->divergence_driver.accept_token != 0)
        return ZMQNET_CODE_TRY_ANOTHER;
    group->divergence_driver.accept_token = token;
    if (zn_divergence_is_replaying(&group->divergence)) {
        answer_accept(
            group,
            "the replica is still replaying its log. Try again when it has applied all entries");
        return ZMQNET_LATER;
    }
    if (index != 0 && (last_index < first || index > last)) {
        char text[160];
        snprintf(text, sizeof text,
                 "the replica diverged at entry %" PRIu64 ", which is outside the range %" PRIu64
                 "..%" PRIu64,
                 index, first, last);
        answer_accept(group, text);
        return ZMQNET_LATER;
    }
    zn_divergence_clear(&group->divergence, zn_rand_incarnation(), ZN_ALARM_END_ACCEPTED);
    zn_calls_driver_tell(group);
    /* No recorded checksums guard a replay of these entries any more. */
    atomic_store(&group->wants_snapshot, true);
    zn_schedule_turn(&group->actor);
    return ZMQNET_LATER;
}

/* ---- the disk ---- */

/* A failing disk must not suppress an alarm. So even after a failed write the alarm counts as
 * saved, and the write is retried. */
void zn_divergence_driver_saved(struct zn_group *group, const struct zn_logstore_completion *saved)
{
    struct zn_divergence_driver *driver = &group->divergence_driver;
    driver->is_saving = false;
    zn_divergence_saved(&group->divergence, &driver->to_save);
    driver->is_unsaved = saved->rc != 0;
    if (saved->rc != 0)
        answer_accept(group, "the replica cannot write to its disk. Its messages explain why");
}

static void save_if_due(struct zn_group *group)
{
    struct zn_divergence_driver *driver = &group->divergence_driver;
    if (driver->is_saving)
        return;
    if (!driver->is_unsaved && !zn_divergence_must_save(&group->divergence)) {
        answer_accept(group, NULL);
    } else if (!driver->is_unsaved ||
               !zn_logstore_backs_off(group->store, ZN_WORK_METADATA, group->actor.now_us)) {
        driver->is_saving = true;
        driver->to_save = group->divergence.alarm;
        /* If a correction has superseded the recorded checksums, write the new ones now: the old
         * ones should not stay on disk after the alarm has ended. */
        if (zn_wal_writer_has_unrecorded(group))
            zn_raft_force_record(group->raft);
        zn_logstore_save_alarm(group->store, &driver->to_save);
    }
}

/* ---- the turn ---- */

/* A member could decide the dispute by applying the entries, which another leader may have. */
void zn_divergence_driver_withheld(struct zn_group *group, uint64_t member_id)
{
    int slot = zn_roster_find_id(&group->roster, member_id);
    if (slot == ZN_NO_SLOT || group->roster.replicas[slot].wanted != ZMQNET_ROLE_MEMBER)
        return;
    if (zn_alarm_state(&group->divergence.saved) != ZN_DIVERGENCE_DISPUTED ||
        group->actor.now_us < group->divergence_driver.next_transfer_us)
        return;
    group->divergence_driver.next_transfer_us = group->actor.now_us + TRANSFER_INTERVAL_US;
    (void)!zn_raft_transfer_leadership(group->raft, group->actor.now_us, 0);
}

void zn_divergence_driver_tick(struct zn_group *group)
{
    struct zn_divergence *divergence = &group->divergence;
    if (divergence->unproven.last == UINT64_MAX) {
        const struct zn_raft_status raft = zn_group_raft_status(group);
        if (raft.leader_id != 0 && raft.commit_index >= raft.catch_up_index)
            divergence->unproven.last = raft.commit_index;
    }
    zn_divergence_tick(divergence, &group->roster, group->actor.now_us);
    struct zn_protocol_message m;
    for (int slot = 0; slot < group->roster.n; slot++)
        while (zn_divergence_next_message(divergence, &group->roster, slot, &m))
            zn_outbox_send(group, slot, &m);
    uint64_t keep_index = zn_divergence_take_keep_index(divergence);
    if (keep_index != 0)
        zn_diff_keep(group, keep_index);
    save_if_due(group);
    report(group); /* last: it may stop the group, and the others have to hear why */
}
