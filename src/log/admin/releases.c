/* SPDX-License-Identifier: MIT */
#include "log/admin/releases.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/units.h"

static const char *log_option(const struct zn_survey_log *r)
{
    return r->log->name[0] ? " --log-name " : "";
}

/* ---- whether a release executes the writes ---- */

/* `own` is the status of the replica that is migrating. */
static void report_migration(struct zn_findings *f, const char *name,
                             const struct zmqnet_raft_status *own)
{
    ZN_FOUND(f, MIGRATING, name, false,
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
    if (has_failed) {
        ZN_FOUND(f, NO_RELEASE, "", true,
                 "Writes have stopped, because the data could not be upgraded, and no machine runs "
                 "the previous version of the application.");
        ZN_ADVISE(f, "The data is unchanged. Start a corrected release, or the previous release, "
                     "at any member.");
        return;
    }
    ZN_FOUND(f, NO_RELEASE, "", true,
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
              "If such a member is down, start it. To undo a migration instead, restore the "
              "backup in `upgrades` of the member that has migrated%s",
              f->is_managed ? ": zmqnet cluster recover DIR/upgrades --data DIR" : ".");
}

bool zn_releases_check_writes(struct zn_findings *f, const struct zn_survey_log *r)
{
    const struct zmqnet_raft_status *preparing = NULL;
    bool has_failed = false;
    bool is_known = false;
    bool may_execute = false;
    ZN_SURVEY_EACH (r, name, own) {
        if (zn_survey_role(r, name) != ZMQNET_ROLE_MEMBER)
            continue;
        if (zn_survey_stands(own, "migrating")) {
            report_migration(f, name, own);
            return true;
        }
        is_known = true;
        may_execute |= zn_survey_may_execute(own);
        has_failed |= zn_survey_stands(own, "failed");
        if (zn_survey_stands(own, "indexing") || zn_survey_stands(own, "waiting"))
            preparing = own;
    }
    /* The leadership moves to a member that executes within a moment. */
    if (may_execute || !is_known)
        return false;
    if (!preparing) {
        report_no_release(f, r, has_failed);
        return true;
    }
    /* An index may take long, but nothing should delay the start of a migration. */
    bool is_late =
        zn_survey_stands(preparing, "waiting") && preparing->waiting_s >= ZN_HEALTH_PATIENCE_S;
    ZN_FOUND(f, NOT_SERVING, "", is_late,
             "Writes are paused while the application prepares its data.");
    ZN_ADVISE(f, "No member's release executes yet. This report says what each is waiting for.");
    return true;
}

/* ---- each machine ---- */

static void advise_with_reason(struct zn_findings *f, const char *name,
                               const struct zmqnet_raft_status *own)
{
    if (own->standing_reason[0] != '\0')
        ZN_ADVISE(f, "The replica %s reports: %s", name, own->standing_reason);
}

static void report_failure(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                           const struct zmqnet_raft_status *own)
{
    ZN_FOUND(f, MIGRATION_FAILED, name, true,
             "The new version of the application at %s could not upgrade the data.", name);
    ZN_ADVISE(f, "Install a corrected release at %s, or go back to the previous release.", name);
    if (own->migration_retry_us > 0)
        ZN_ADVISE(f,
                  "The next attempt starts in about %" PRIu64 " s, or at once after `zmqnet "
                  "retry%s%s migration`.",
                  (uint64_t)(own->migration_retry_us / ZN_SECOND), log_option(r), r->log->name);
    advise_with_reason(f, name, own);
}

static void examine_release(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                            const struct zmqnet_raft_status *own)
{
    if (zn_survey_stands(own, "failed")) {
        report_failure(f, r, name, own);
    } else if (zn_survey_stands(own, "refused")) {
        ZN_FOUND(f, RELEASE_REFUSED, name, true,
                 "The version of the application at %s does not fit the data.", name);
        ZN_ADVISE(f, "Install a corrected release at %s, or go back to the previous release.",
                  name);
        advise_with_reason(f, name, own);
    } else if (zn_survey_stands(own, "outdated") && !zn_survey_awaits_upgrade(own)) {
        ZN_FOUND(f, UPGRADE_PENDING, name, false, "%s has not been upgraded yet.", name);
        ZN_ADVISE(f,
                  "The data has version %" PRIu32 ", but the release at %s runs on version %" PRIu32
                  ". The replica stores the data and votes, but cannot take over the writes. "
                  "Install the new release there.",
                  own->data_version, name, own->release_version);
    } else if (zn_survey_is_held_back(r, name) && !zn_survey_stands(own, "migrating")) {
        ZN_FOUND(f, STARTING, name, false, "The application at %s is starting.", name);
        ZN_ADVISE(f, "Wait.");
        advise_with_reason(f, name, own);
    }
}

static void examine_last_end(struct zn_findings *f, const char *name,
                             const struct zmqnet_raft_status *own)
{
    if (own->crash_suspect[0] == '\0')
        return;
    ZN_FOUND(f, CRASH_SUSPECTED, name, false,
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
    ZN_SURVEY_EACH (r, name, own) {
        examine_release(f, r, name, own);
        examine_last_end(f, name, own);
    }
}
