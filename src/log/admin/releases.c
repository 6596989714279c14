/* SPDX-License-Identifier: MIT */
#include "log/admin/releases.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/names.h"
#include "base/units.h"
#include "raft/program.h"

static const char *log_option(const struct zn_survey_log *r)
{
    return r->log->name[0] ? " --log-name " : "";
}

/* ---- whether a release executes the writes ---- */

/* `own` is the status of the replica that is migrating. */
static void report_migration(struct zn_findings *f, const char *name,
                             const struct zmqnet_raft_status *own)
{
    ZN_FOUND(f, MIGRATING, WAIT, name, false,
             "Writes are paused while %s upgrades the data (migration %" PRIu32 ", %" PRIu64
             " record%s so far).",
             name, own->migration, own->migration_rows, own->migration_rows == 1 ? "" : "s");
    ZN_ADVISE(f,
              "Wait, and do not restart %s. It is migrating the data from version %" PRIu32
              " to version %" PRIu32 ", and has reached migration %" PRIu32 " and the phase `%s`. "
              "An attempt that stops making progress fails by itself.",
              name, own->data_version, own->release_version, own->migration, own->migration_phase);
}

static void report_no_release(struct zn_findings *f, const struct zn_survey_log *r, bool has_failed)
{
    f->lacks_release = true;
    if (has_failed) {
        ZN_FOUND(f, NO_RELEASE, FIX_CAUSES, "", true,
                 "Writes have stopped, because the data could not be upgraded, and no machine runs "
                 "the previous version of the application.");
        ZN_ADVISE(f, "The data is unchanged. Start a corrected release, or the previous release, "
                     "at any member.");
        return;
    }
    ZN_FOUND(f, NO_RELEASE, FIX_CAUSES, "", true,
             "Writes have stopped, because no machine runs a version of the application that fits "
             "the data.");
    if (r->log->data_version != 0)
        ZN_ADVISE(f,
                  "The data has version %" PRIu32
                  ". Start a release that runs on this version at any member.",
                  r->log->data_version);
    else
        ZN_ADVISE(f, "Start a release that has the migrations at any member.");
    ZN_ADVISE(f,
              "If such a member is down, start it. You can also undo the migration, which loses "
              "the writes since then. First start the previous release at the member that has "
              "migrated, because the new release would migrate again. Then restore the backup in "
              "that member's directory `upgrades`%s",
              f->is_managed ? ": zmqnet cluster recover DIR/upgrades --data DIR" : ".");
}

static void report_import(struct zn_findings *f)
{
    ZN_FOUND(f, NOT_SERVING, FIX_CAUSES, "", true,
             "Reads and writes have stopped until an import of data has finished.");
    ZN_ADVISE(f, "The service refuses every call, because it has only a part of the data.");
}

bool zn_releases_check_writes(struct zn_findings *f, const struct zn_survey_log *r)
{
    const uint64_t unfit = zn_condition_causes_of(ZN_CLASS_MISFIT) | ZN_BECAUSE(STOPPED_OUTDATED);
    constexpr uint64_t PREPARING = ZN_BECAUSE(INDEXING) | ZN_BECAUSE(AWAITS_MIGRATION);
    uint64_t causes = 0;
    bool is_late = false;
    bool has_release = false;
    ZN_SURVEY_EACH (r, name, own) {
        if (zn_survey_role(r, name) != ZMQNET_ROLE_MEMBER)
            continue;
        if (own->condition & ZN_BECAUSE(MIGRATING)) {
            report_migration(f, name, own);
            return true;
        }
        causes |= own->condition;
        has_release |= !(own->condition & (unfit | PREPARING));
        /* An index may take long, but nothing should delay the start of a migration. */
        is_late |= (own->condition & ZN_BECAUSE(AWAITS_MIGRATION)) &&
                   own->condition_s >= ZN_HEALTH_PATIENCE_S;
    }
    if (causes & ZN_BECAUSE(IMPORTING)) {
        report_import(f);
        return true;
    }
    /* The leadership moves to a member that executes within a moment. */
    if (has_release || causes == 0)
        return false;
    if (!(causes & PREPARING)) {
        report_no_release(f, r, (causes & ZN_BECAUSE(MIGRATION_FAILED)) != 0);
        return true;
    }
    ZN_FOUND(f, NOT_SERVING, INSPECT, "", is_late,
             "Writes are paused while the application prepares its data.");
    ZN_ADVISE(f, "No member's release executes yet. This report says what each is waiting for.");
    return true;
}

/* ---- each machine ---- */

/* For how long some replica has run a later release than this one, as far as the uptimes tell. A
 * replica of 0.5.0 and a hand-written state machine do not say since when they are outdated. */
static uint32_t upgrade_age_s(const struct zn_survey_log *r, const char *outdated)
{
    const struct zmqnet_raft_status *old = zn_survey_log_at(r, outdated);
    uint64_t age_us = 0;
    ZN_SURVEY_EACH (r, name, own) {
        const uint64_t uptime_us = zn_survey_status(r->survey, name)->uptime_us;
        const bool is_later = old ? own->release_version > old->release_version ||
                                        own->announced_version > old->announced_version
                                  : own->announced_version > own->version;
        if (is_later && uptime_us > age_us)
            age_us = uptime_us;
    }
    return age_us / ZN_SECOND < UINT32_MAX ? (uint32_t)(age_us / ZN_SECOND) : UINT32_MAX;
}

static void advise_on_restart(struct zn_findings *f)
{
    for (size_t i = 0; i < f->health.members_n && !f->lacks_release; i++) {
        if (f->rows[i].member.is_up || !zn_survey_is_voter(f->rows[i].member.role))
            continue;
        ZN_ADVISE(f, "First start or replace %s, because the restart may otherwise stop writes.",
                  f->rows[i].name);
        return;
    }
}

static void examine_release(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                            const struct zmqnet_raft_status *own)
{
    enum zn_condition_cause cause = zn_condition_find(own, ZN_CLASS_MISFIT);
    if (cause == ZN_CONDITION_NONE && zn_condition_is_held_back(own))
        cause = zn_condition_find(own, ZN_CLASS_RELEASE);
    if (cause == ZN_CONDITION_NONE || cause == ZN_CONDITION_MIGRATING)
        return;
    if (cause == ZN_CONDITION_OUTDATED) {
        const uint32_t age_s = f->lacks_release ? ZN_UPGRADE_PATIENCE_S : upgrade_age_s(r, name);
        zn_findings_add_cause(f, cause, name, own->condition_s > age_s ? own->condition_s : age_s);
        ZN_ADVISE(f,
                  "The data has version %" PRIu32 ", but the release at %s runs on version %" PRIu32
                  ". The replica stores the data and votes, but cannot take over the writes. "
                  "Install the new release there.",
                  own->data_version, name, own->release_version);
        advise_on_restart(f);
        return;
    }
    zn_findings_add_cause(f, cause, name, own->condition_s);
    if (zn_condition_row(cause)->action == ZMQNET_ACTION_WAIT)
        ZN_ADVISE(f, "Wait.");
    else
        ZN_ADVISE(f, "Install a corrected release at %s, or go back to the previous release.",
                  name);
    if (own->migration_retry_us > 0)
        ZN_ADVISE(f,
                  "The next attempt starts in about %" PRIu64 " s, or at once after `zmqnet "
                  "retry%s%s migration`.",
                  (uint64_t)(own->migration_retry_us / ZN_SECOND), log_option(r), r->log->name);
    if (own->standing_reason[0] != '\0')
        ZN_ADVISE(f, "The replica %s reports: %s", name, own->standing_reason);
}

/* Only a leader knows which members hold back the next version of a hand-written state machine. */
static void examine_versions(struct zn_findings *f, const struct zn_survey_log *r)
{
    char outdated[ZN_NAME_LIST_MAX + 1] = "";
    const struct zmqnet_raft_status *oldest = r->log;
    ZN_SURVEY_EACH (r, name, own) {
        zn_names_merge(outdated, own->outdated);
        if (own->version != 0 && (oldest->version == 0 || own->version < oldest->version))
            oldest = own;
    }
    for (const char *rest = outdated; *rest != '\0';) {
        char name[ZN_NAME_MAX + 1];
        rest = zn_names_take(rest, name);
        zn_findings_add_cause(f, ZN_CONDITION_OUTDATED, name, upgrade_age_s(r, name));
        ZN_ADVISE(f,
                  "Version %" PRIu32 " of %s is in effect. The next version requires an upgrade of "
                  "%s.",
                  oldest->version, zn_program_text(oldest->program), name);
        advise_on_restart(f);
    }
}

static void examine_last_end(struct zn_findings *f, const char *name,
                             const struct zmqnet_raft_status *own)
{
    if (own->crash_suspect[0] == '\0')
        return;
    ZN_FOUND(f, CRASH_SUSPECTED, INSPECT, name, false,
             "The application at %s has ended unexpectedly, and has started again.", name);
    ZN_ADVISE(f,
              "The %s was running when the previous process at %s ended, so it may have crashed "
              "that process. A kill or a power loss can also hit an innocent function. Look for "
              "the cause in the output of that process. This notice ends after 24 hours, or with "
              "the next restart.",
              own->crash_suspect, name);
}

void zn_releases_examine(struct zn_findings *f, const struct zn_survey_log *r)
{
    examine_versions(f, r);
    ZN_SURVEY_EACH (r, name, own) {
        examine_release(f, r, name, own);
        examine_last_end(f, name, own);
    }
}
