/* SPDX-License-Identifier: MIT */
#include "service/core/rollout.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/parse.h"
#include "base/simulation.h"
#include "mesh/wire/condition.h"

#define RETRY_US (200 * ZN_MS)
/* A longer gap between two turns means that the whole process was paused. */
#define TURN_GAP_MAX_US ZN_SECOND
#define STEP_BYTES_MAX (ZMQNET_ENTRY_MAX - 1024)

const char *zn_standing_name(enum zn_release_standing standing)
{
#define TEXT(name, text) text,
    static const char *const texts[] = {ZN_STANDINGS(TEXT)};
#undef TEXT
    return texts[standing];
}

uint64_t zn_standing_causes(enum zn_release_standing standing)
{
    switch (standing) {
    case ZN_STANDING_STATELESS:
    case ZN_STANDING_EXECUTING: break;
    case ZN_STANDING_STARTING: return ZN_BECAUSE(RELEASE_STARTING);
    case ZN_STANDING_INDEXING: return ZN_BECAUSE(INDEXING);
    case ZN_STANDING_WAITING: return ZN_BECAUSE(AWAITS_MIGRATION);
    case ZN_STANDING_MIGRATING: return ZN_BECAUSE(MIGRATING);
    case ZN_STANDING_FAILED: return ZN_BECAUSE(MIGRATION_FAILED);
    case ZN_STANDING_OUTDATED: return ZN_BECAUSE(OUTDATED);
    case ZN_STANDING_REFUSED: return ZN_BECAUSE(RELEASE_REFUSED);
    }
    return 0;
}

bool zn_standing_is_misfit(enum zn_release_standing standing)
{
    return (zn_standing_causes(standing) & zn_condition_causes_of(ZN_CLASS_MISFIT)) != 0;
}

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }

__attribute__((format(printf, 3, 4))) static void write_text(char *to, size_t bytes,
                                                             const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(to, bytes, format, args);
    va_end(args);
    zn_make_printable(to);
}

#define WRITE_TEXT(array, ...) write_text(array, sizeof(array), __VA_ARGS__)
/* For "%.*s", which must not get NULL. */
#define SHOWN(slice) (int)(slice).n, (slice).n > 0 ? (slice).at : ""

void zn_rollout_open(struct zn_rollout *r, const struct zn_core *core, const char *member)
{
    r->release = &core->release;
    r->member = member;
    r->migration.core = core;
    r->migration.member = member;
    r->report.standing = ZN_STANDING_STARTING;
    r->report.release_version = core->release.options.version;
}

void zn_rollout_close(struct zn_rollout *r)
{
    zn_bytes_free(&r->view.bytes);
    zn_bytes_free(&r->comparison.text.bytes);
}

/* ---- the manifest ---- */

static uint64_t count_ended_attempts(const struct zn_core_manifest *manifest)
{
    uint64_t n = 0;
    for (uint32_t i = 0; i < manifest->attempts_n; i++)
        n += manifest->attempts[i].failures_n + manifest->attempts[i].losses_n;
    return n;
}

void zn_rollout_show(struct zn_rollout *r, struct zn_writer *encoded)
{
    uint64_t ended_n = count_ended_attempts(&r->manifest);
    const struct zn_writer old = r->view;
    r->view = *encoded;
    *encoded = old;
    bool is_valid = zn_core_manifest_decode(&r->manifest, zn_writer_slice(&r->view));
    assert(is_valid);
    if (count_ended_attempts(&r->manifest) != ended_n)
        r->backoff_seen_us = 0;
}

static bool has_view(const struct zn_rollout *r) { return r->view.bytes.n > 0; }

/* Whether the manifest shows the results of all steps that this replica has sent. */
static bool is_view_current(const struct zn_rollout *r)
{
    return has_view(r) && r->sent == 0 && r->facts.applied_index >= r->awaited_index;
}

static struct zn_stored_member own_member(struct zn_rollout *r)
{
    const struct zn_stored_member *member =
        zn_core_manifest_member(&r->manifest, zn_slice_of(r->member));
    return member ? *member : (struct zn_stored_member){0};
}

static bool is_announced(struct zn_rollout *r)
{
    return zn_slice_equals(own_member(r).announcement, zn_writer_slice(&r->release->announcement));
}

static bool may_announce(struct zn_rollout *r)
{
    return r->has_caught_up && r->manifest.is_stored &&
           r->manifest.version == r->release->options.version &&
           !zn_core_manifest_running_attempt(&r->manifest) &&
           r->facts.is_member(zn_slice_of(r->member), r->facts.arg);
}

static bool needs_comparison(const struct zn_rollout *r)
{
    if (!r->release->options.compare)
        return false;
    return r->job == ZN_JOB_COMPARE || !r->has_compared ||
           r->comparison.schema_hash != r->manifest.schema_hash;
}

static bool are_indexes_built(struct zn_rollout *r)
{
    const struct zn_release_options *options = &r->release->options;
    for (uint32_t i = 0; i < options->indexes_n; i++) {
        const struct zn_stored_index *index =
            zn_core_manifest_index(&r->manifest, options->indexes[i]);
        if (!index || (index->state != ZN_INDEX_BUILT && index->state != ZN_INDEX_IN_USE))
            return false;
    }
    return true;
}

/* Rule 7. An announcement that adds nothing leaves no trace, so it need not wait. */
static bool waits_for_siblings(const struct zn_rollout *r)
{
    return r->facts.siblings < ZN_STAGE_BACKED_UP && (r->extends_schema || r->has_proposed);
}

/* The clocks let a back-off outlast restarts. The monotonic time ends it if the clocks are
 * wrong. */
static uint64_t backoff_left_us(const struct zn_rollout *r, const struct zn_attempts *attempts)
{
    const struct zn_rollout_facts *facts = &r->facts;
    uint64_t pause_us = zn_deploy_backoff_us(attempts, &r->release->limits);
    /* A sole voter ends after a failure, so no operator could shorten a long pause. */
    if (facts->voters_n == 1 && attempts->error.n > 0)
        pause_us = smaller(pause_us, r->release->limits.migration_backoff_us);
    uint64_t waited_us = facts->now_us - r->backoff_seen_us;
    uint64_t distance_us = facts->clock_us > attempts->ended_us
                               ? facts->clock_us - attempts->ended_us
                               : attempts->ended_us - facts->clock_us;
    if (facts->clock_us != 0 && distance_us > waited_us)
        waited_us = distance_us;
    return pause_us - smaller(pause_us, waited_us);
}

/* ---- the attempt of this replica ---- */

static void cancel_job(struct zn_rollout *r)
{
    if (r->job_term != 0)
        r->cancelled_us = r->facts.now_us;
    r->job_term = 0;
    if (r->job == ZN_JOB_MIGRATE)
        r->migration.draft.is_cancelled = true;
}

/* Rule 6. */
static void watch_progress(struct zn_rollout *r, uint64_t elapsed_us)
{
    struct zn_own_attempt *attempt = &r->attempt;
    if (r->job != ZN_JOB_MIGRATE || r->job_term == 0)
        return;
    zn_migration_watch(&r->migration, &attempt->watch, r->manifest.version, elapsed_us,
                       attempt->error);
    ZN_SOMETIMES(attempt->error[0], "a migration makes no progress");
    attempt->must_end |= attempt->error[0] != '\0';
}

/* An entry takes room twice, because it also raises the reserve for the next snapshot. A result
 * that fits into one entry needs no more than any command. */
uint64_t zn_rollout_needed_bytes(const struct zn_rollout *r)
{
    uint64_t bytes = r->migration.difference_bytes;
    return bytes > ZMQNET_ENTRY_MAX ? 2 * bytes : 0;
}

/* Rule 6. Compaction, or the first reports of the followers, may bring the room within seconds. */
static void watch_room(struct zn_rollout *r, uint64_t elapsed_us)
{
    struct zn_own_attempt *attempt = &r->attempt;
    if (attempt->stage != ZN_STAGE_VALIDATED || attempt->has_room || attempt->must_end)
        return;
    uint64_t needed_bytes = zn_rollout_needed_bytes(r);
    attempt->has_room = needed_bytes <= r->facts.room_bytes;
    attempt->room_wait_us += elapsed_us;
    if (attempt->has_room && r->release->options.skips_backup)
        attempt->stage = ZN_STAGE_BACKED_UP;
    if (attempt->has_room || attempt->room_wait_us < ZN_MIGRATION_ROOM_WAIT_US)
        return;
    attempt->must_end = true;
    WRITE_TEXT(attempt->error,
               "the disks have no room for the migrated data. At least %" PRIu64 " MiB more must "
               "be free at this machine, and at a majority of the machines",
               ((needed_bytes - r->facts.room_bytes) >> 20) + 1);
}

static void follow_attempt(struct zn_rollout *r, uint64_t elapsed_us)
{
    const struct zn_rollout_facts *facts = &r->facts;
    const struct zn_attempts *running = zn_core_manifest_running_attempt(&r->manifest);
    uint64_t term = running && running->term == facts->term ? facts->term : 0;
    if (r->attempt.term != term) {
        cancel_job(r);
        r->attempt = (struct zn_own_attempt){.term = term, .stage = ZN_STAGE_LEADING};
    }
    if (term == 0)
        return;
    r->has_attempted = true;
    watch_progress(r, elapsed_us);
    watch_room(r, elapsed_us);
    bool is_publishing = r->migration.phase == ZN_MIGRATION_PUBLISHING;
    bool gives_up = facts->is_stopping || facts->is_leaving;
    bool must_yield = (facts->siblings < ZN_STAGE_LEADING || gives_up) && !is_publishing;
    ZN_SOMETIMES(must_yield && !gives_up, "a migration ends because of another service");
    r->attempt.must_end |= must_yield;
    if (r->attempt.must_end)
        cancel_job(r);
}

bool zn_rollout_needs_result(const struct zn_rollout *r)
{
    return r->attempt.term != 0 && !r->attempt.must_end &&
           (r->attempt.stage >= ZN_STAGE_VALIDATED || r->job_term != 0);
}

/* ---- the standing ---- */

static void set_standing(struct zn_rollout *r, enum zn_release_standing standing,
                         enum zn_stage stage, int preference)
{
    r->report.standing = standing;
    r->stage = stage;
    r->preference = preference;
}

static bool is_sole_voter(const struct zn_rollout *r)
{
    return r->has_caught_up && r->facts.is_full_member && r->facts.voters_n == 1;
}

/* A refusal is certain, so the replica should end, and thereby stop a rolling deploy. But it stays
 * while the previous release could not serve without its vote. */
static void judge_refusal(struct zn_rollout *r, bool has_left_traces)
{
    const struct zn_rollout_facts *facts = &r->facts;
    bool is_needed = facts->is_full_member && facts->voters_n > 1 &&
                     facts->voters_n - facts->down_voters_n - 1 <= facts->voters_n / 2;
    set_standing(r, ZN_STANDING_REFUSED, ZN_STAGE_BLOCKED, ZN_PREFERENCE_VOTES);
    r->report.is_fatal = !has_left_traces && !is_needed;
}

static void look_for_failed_index(struct zn_rollout *r)
{
    const struct zn_release_options *options = &r->release->options;
    for (uint32_t i = 0; i < options->indexes_n && r->has_proposed && is_view_current(r); i++) {
        const struct zn_stored_index *index =
            zn_core_manifest_index(&r->manifest, options->indexes[i]);
        if (index && index->state == ZN_INDEX_FAILED && !r->refusal[0])
            WRITE_TEXT(r->refusal,
                       "an index cannot be built: %.*s. Correct the data in a migration",
                       SHOWN(index->error));
    }
}

/* Rule 2. */
static void judge_same_version(struct zn_rollout *r)
{
    const struct zn_release *release = r->release;
    look_for_failed_index(r);
    if (r->refusal[0]) {
        WRITE_TEXT(r->report.why, "%s", r->refusal);
        judge_refusal(r, own_member(r).proposal.n > 0 || r->manifest.has_orphans);
    } else if (zn_core_manifest_admits(&r->manifest, release) &&
               (!release->options.compare || is_announced(r))) {
        set_standing(r, ZN_STANDING_EXECUTING, ZN_STAGE_DONE,
                     r->facts.has_failed_sibling ? ZN_PREFERENCE_INDEXES : ZN_PREFERENCE_EXECUTES);
        r->report.is_ready = true;
        r->has_proposed = false;
    } else if (may_announce(r) && !needs_comparison(r) && are_indexes_built(r)) {
        r->stage = ZN_STAGE_BACKED_UP;
        if (waits_for_siblings(r)) {
            set_standing(r, ZN_STANDING_WAITING, r->stage, ZN_PREFERENCE_INDEXES);
            r->report.is_ready = !r->facts.is_full_member && r->facts.does_leader_execute;
            WRITE_TEXT(r->report.why,
                       "another service of this process is not ready for the upgrade");
        }
    } else if (r->has_proposed) {
        set_standing(r, ZN_STANDING_INDEXING, ZN_STAGE_BLOCKED, ZN_PREFERENCE_INDEXES);
        WRITE_TEXT(r->report.why, "a new index is being built");
    }
}

static void judge_outdated(struct zn_rollout *r)
{
    uint32_t version = r->manifest.version;
    set_standing(r, ZN_STANDING_OUTDATED, ZN_STAGE_BLOCKED, ZN_PREFERENCE_VOTES);
    r->report.is_ready = r->facts.does_leader_execute;
    r->report.is_fatal = is_sole_voter(r);
    WRITE_TEXT(r->report.why,
               "the data has been migrated to version %" PRIu32 ", but this release does not have "
               "migration %" PRIu32 ". Install a release that has it, or restore a backup from "
               "before the migration",
               version, version);
}

static void judge_own_attempt(struct zn_rollout *r)
{
    struct zn_rollout_report *report = &r->report;
    const struct zn_migration *migration = &r->migration;
    set_standing(r, ZN_STANDING_MIGRATING,
                 r->attempt.must_end ? ZN_STAGE_BLOCKED : r->attempt.stage, ZN_PREFERENCE_MIGRATES);
    uint64_t visited_n = migration->draft.visited_n, written_n = migration->draft.written_n;
    uint32_t version = migration->version;
    report->phase = (enum zn_migration_phase)migration->phase;
    report->migration = version != 0 ? version : r->manifest.version + 1;
    report->rows_n = visited_n > written_n ? visited_n : written_n;
    WRITE_TEXT(report->why, "the data is being migrated from version %" PRIu32 " to %" PRIu32,
               r->manifest.version, report->release_version);
}

/* A power cut also loses an attempt. So after losses even a sole voter waits, and tries again. */
static void judge_failure(struct zn_rollout *r, const struct zn_attempts *attempts)
{
    struct zn_rollout_report *report = &r->report;
    set_standing(r, ZN_STANDING_FAILED, ZN_STAGE_BLOCKED, ZN_PREFERENCE_VOTES);
    report->retry_us = backoff_left_us(r, attempts);
    report->is_fatal = is_sole_voter(r) && attempts->error.n > 0;
    if (attempts->error.n > 0)
        WRITE_TEXT(report->why, "%s%.*s. Nothing was changed",
                   r->has_attempted ? ""
                                    : "this process has not tried to migrate yet, because an "
                                      "earlier attempt of the same release ended with this error: ",
                   SHOWN(attempts->error));
    else
        WRITE_TEXT(report->why,
                   "%" PRIu64 " attempts to migrate the data to version %" PRIu32 " were lost, "
                   "because the process died or lost the leadership. Nothing was changed",
                   attempts->losses_n, report->release_version);
    size_t n = strlen(report->why);
    if (report->is_fatal && r->facts.clock_us != 0) /* a sandbox has no clock, and no back-off */
        write_text(report->why + n, sizeof report->why - n,
                   ". This release can try again in %" PRIu64 " s",
                   (uint64_t)((report->retry_us + ZN_SECOND - 1) / ZN_SECOND));
}

/* The library cannot interrupt native code, and the next attempt needs the same thread. */
static bool does_cancelled_job_hang(const struct zn_rollout *r)
{
    return r->job == ZN_JOB_MIGRATE &&
           r->facts.now_us - r->cancelled_us >= r->release->limits.migration_backoff_us;
}

/* Rules 3 to 5. */
static void judge_pending_migration(struct zn_rollout *r)
{
    const struct zn_rollout_facts *facts = &r->facts;
    struct zn_rollout_report *report = &r->report;
    const struct zn_attempts *attempts = zn_core_manifest_attempts_of(&r->manifest, r->release);
    bool is_backing_off = attempts && attempts->is_backing_off;
    uint32_t next_version = r->manifest.version + 1;
    if (r->manifest.version < r->release->options.oldest_version) {
        WRITE_TEXT(report->why,
                   "the data has version %" PRIu32 ", but this release does not have migration "
                   "%" PRIu32 ". Install a release that has all migrations from that one on",
                   r->manifest.version, next_version);
        judge_refusal(r, false);
        return;
    }
    if (does_cancelled_job_hang(r)) {
        set_standing(r, ZN_STANDING_FAILED, ZN_STAGE_BLOCKED, ZN_PREFERENCE_VOTES);
        WRITE_TEXT(report->why, "the migration was cancelled, but has not returned. Nothing was "
                                "changed. Restart the replica to try again");
        return;
    }
    /* Only the leader ends a back-off, and the clock of a follower may be wrong. */
    bool is_follower = facts->term == 0 && facts->voters_n > 1;
    if (is_backing_off && (is_follower || backoff_left_us(r, attempts) > 0)) {
        judge_failure(r, attempts);
        return;
    }
    set_standing(r, ZN_STANDING_WAITING, ZN_STAGE_BLOCKED, ZN_PREFERENCE_VOTES);
    /* An observer cannot migrate, and must not stop a rolling deploy before it reaches a member. */
    report->is_ready = !facts->is_full_member && facts->does_leader_execute;
    const char *reason = "";
    bool may_lead = facts->is_full_member && !facts->is_leaving;
    if (!may_lead)
        reason = ", which only a full member can start";
    else if (r->job != ZN_JOB_NONE)
        reason = ", because its last attempt has not returned yet";
    else if (facts->siblings == ZN_STAGE_BLOCKED)
        reason = ", because another service of this process is not ready for the upgrade";
    WRITE_TEXT(report->why, "this release is waiting for migration %" PRIu32 "%s", next_version,
               reason);
    if (is_backing_off || !may_lead || !facts->is_caught_up || facts->is_stopping ||
        r->job != ZN_JOB_NONE)
        return;
    r->stage = facts->term != 0 ? ZN_STAGE_LEADING : ZN_STAGE_WANTED;
    if (r->stage == ZN_STAGE_LEADING && facts->siblings >= ZN_STAGE_LEADING)
        r->preference = ZN_PREFERENCE_MIGRATES;
    else if (facts->siblings != ZN_STAGE_BLOCKED)
        r->preference = ZN_PREFERENCE_WANTS + ZN_REPLICAS_MAX - (int)facts->name_rank;
}

static void judge(struct zn_rollout *r)
{
    struct zn_rollout_report *report = &r->report;
    uint32_t version = r->manifest.version;
    *report = (struct zn_rollout_report){.release_version = r->release->options.version};
    if (!r->facts.keeps_state) {
        set_standing(r, ZN_STANDING_STATELESS, ZN_STAGE_DONE, ZN_PREFERENCE_EXECUTES);
        report->is_ready = true;
        return;
    }
    /* A new service starts only when all replicas have opened it. If the other services waited for
     * it, a rolling deploy would never reach those replicas. */
    set_standing(r, ZN_STANDING_STARTING, r->facts.has_log ? ZN_STAGE_BLOCKED : ZN_STAGE_DONE,
                 ZN_PREFERENCE_EXECUTES);
    report->data_version = version;
    if (version > report->release_version)
        judge_outdated(r);
    else if (has_view(r) && (version == report->release_version || version == 0))
        judge_same_version(r);
    else if (r->attempt.term != 0)
        judge_own_attempt(r);
    else if (has_view(r) && r->has_caught_up) /* a replay also passes through earlier versions */
        judge_pending_migration(r);
    if (report->standing == ZN_STANDING_STARTING)
        WRITE_TEXT(report->why, "the service is starting");
}

void zn_rollout_turn(struct zn_rollout *r, const struct zn_rollout_facts *facts)
{
    uint64_t elapsed_us = smaller(facts->now_us - r->facts.now_us, TURN_GAP_MAX_US);
    r->facts = *facts;
    r->has_caught_up = facts->keeps_state && (r->has_caught_up || facts->is_caught_up);
    if (r->backoff_seen_us == 0)
        r->backoff_seen_us = facts->now_us;
    follow_attempt(r, elapsed_us);
    judge(r);
}

/* ---- steps ---- */

static void add_head(struct zn_rollout *r, struct zn_writer *out, enum zn_step_kind kind,
                     uint64_t flags)
{
    zn_writer_reset(out);
    zn_step_add_head(out, (struct zn_step_head){kind, r->facts.term, flags});
    r->sent = kind;
}

static bool take_attempt_step(struct zn_rollout *r, struct zn_writer *out)
{
    if (r->attempt.must_end) {
        add_head(r, out, ZN_STEP_END, 0);
        zn_writer_add_sized(out, zn_slice_of(r->attempt.error));
    } else if (r->attempt.stage == ZN_STAGE_BACKED_UP &&
               (r->facts.siblings >= ZN_STAGE_BACKED_UP ||
                r->migration.phase == ZN_MIGRATION_PUBLISHING)) {
        add_head(r, out, ZN_STEP_PUBLISH, 0);
        r->migration.phase = ZN_MIGRATION_PUBLISHING;
    }
    return r->sent != 0;
}

static bool has_batch_to_do(const struct zn_rollout *r)
{
    const struct zn_core_manifest *manifest = &r->manifest;
    for (uint32_t i = 0; i < manifest->indexes_n; i++)
        if (manifest->indexes[i].state == ZN_INDEX_BUILDING)
            return manifest->has_orphans || zn_deploy_can_build(manifest, r->release);
    return manifest->has_orphans;
}

/* After a restore, all announcements may be those of former members. They keep the indexes alive
 * until this replica has announced its own. */
static bool is_former(struct zn_rollout *r, const struct zn_stored_member *member)
{
    return !r->facts.is_member(member->name, r->facts.arg) && is_announced(r) &&
           !zn_slice_is(member->name, r->member);
}

static bool take_tend(struct zn_rollout *r, struct zn_writer *out, bool is_for_batch)
{
    struct zn_core_manifest *manifest = &r->manifest;
    uint64_t flags = 0, former_n = 0;
    for (uint32_t i = 0; i < manifest->attempts_n; i++)
        if (manifest->attempts[i].is_backing_off && backoff_left_us(r, &manifest->attempts[i]) == 0)
            flags |= UINT64_C(1) << i;
    for (uint32_t i = 0; i < manifest->members_n; i++)
        former_n += is_former(r, &manifest->members[i]);
    ZN_SOMETIMES(flags != 0, "the back-off of a migration ends");
    if (manifest->is_stored && !zn_core_manifest_running_attempt(manifest) && flags == 0 &&
        former_n == 0 && !is_for_batch)
        return false;
    add_head(r, out, ZN_STEP_TEND, flags);
    zn_writer_add_word(out, former_n);
    for (uint32_t i = 0; i < manifest->members_n; i++)
        if (is_former(r, &manifest->members[i]))
            zn_writer_add_sized(out, manifest->members[i].name);
    return true;
}

static bool take_propose(struct zn_rollout *r, struct zn_writer *out, uint32_t indexes_n)
{
    add_head(r, out, ZN_STEP_PROPOSE, 0);
    zn_writer_add_sized(out, zn_slice_of(r->member));
    zn_writer_add_word(out, r->manifest.version);
    zn_writer_add_word(out, indexes_n);
    for (uint32_t i = 0; i < indexes_n; i++)
        zn_writer_add_sized(out, r->release->options.indexes[i]);
    r->is_proposing = indexes_n > 0;
    return true;
}

/* Rule 2. */
static bool take_release_step(struct zn_rollout *r, struct zn_writer *out)
{
    const struct zn_release_options *options = &r->release->options;
    if (r->refusal[0] || is_announced(r))
        return own_member(r).proposal.n > 0 && take_propose(r, out, 0);
    if (needs_comparison(r))
        return false;
    for (uint32_t i = 0; i < options->indexes_n; i++) {
        const struct zn_stored_index *index =
            zn_core_manifest_index(&r->manifest, options->indexes[i]);
        if (!index || (index->state != ZN_INDEX_IN_USE && !r->has_proposed))
            return take_propose(r, out, options->indexes_n);
    }
    if (!are_indexes_built(r) || waits_for_siblings(r))
        return false;
    add_head(r, out, ZN_STEP_ANNOUNCE, 0);
    zn_writer_add_sized(out, zn_slice_of(r->member));
    zn_writer_add_word(out, r->comparison.schema_hash);
    zn_writer_add_sized(out, zn_writer_slice(&r->release->announcement));
    zn_writer_add_sized(out, zn_writer_slice(&r->comparison.text));
    return true;
}

static bool may_start_something(const struct zn_rollout *r)
{
    return is_view_current(r) && r->facts.keeps_state && r->facts.now_us >= r->retry_us;
}

bool zn_rollout_take_step(struct zn_rollout *r, struct zn_writer *out)
{
    bool leads = r->facts.term != 0;
    if (!may_start_something(r))
        return false;
    if (r->attempt.term != 0)
        return take_attempt_step(r, out);
    if (r->facts.is_stopping)
        return false;
    if (r->preference == ZN_PREFERENCE_MIGRATES) {
        add_head(r, out, ZN_STEP_BEGIN, 0);
        r->migration.phase = ZN_MIGRATION_MIGRATING;
        r->migration.version = 0;
        r->migration.draft.visited_n = r->migration.draft.written_n = 0;
        return true;
    }
    return (leads && take_tend(r, out, false)) || (may_announce(r) && take_release_step(r, out)) ||
           (leads && has_batch_to_do(r) && take_tend(r, out, true));
}

void zn_rollout_step_ended(struct zn_rollout *r, const zmqnet_result *result)
{
    bool is_done = result->status == 0 && result->code == 0;
    r->has_proposed |= is_done && r->sent == ZN_STEP_PROPOSE && r->is_proposing;
    if (result->status == 0)
        r->awaited_index = result->index;
    if (!is_done)
        r->retry_us = r->facts.now_us + RETRY_US;
    r->sent = 0;
}

/* ---- jobs ---- */

static enum zn_job_kind next_job(struct zn_rollout *r)
{
    struct zn_own_attempt *attempt = &r->attempt;
    if (attempt->term == 0) {
        bool is_due = may_announce(r) && !r->refusal[0] && !is_announced(r) && needs_comparison(r);
        return is_due && !r->facts.is_stopping ? ZN_JOB_COMPARE : ZN_JOB_NONE;
    }
    if (attempt->must_end)
        return ZN_JOB_NONE;
    if (attempt->stage == ZN_STAGE_LEADING)
        return ZN_JOB_MIGRATE;
    bool is_due = attempt->stage == ZN_STAGE_VALIDATED && attempt->has_room &&
                  r->facts.siblings >= ZN_STAGE_VALIDATED;
    return is_due ? ZN_JOB_BACK_UP : ZN_JOB_NONE;
}

enum zn_job_kind zn_rollout_take_job(struct zn_rollout *r)
{
    if (r->job != ZN_JOB_NONE || !may_start_something(r))
        return ZN_JOB_NONE;
    r->job = next_job(r);
    r->job_term = r->job != ZN_JOB_NONE ? r->attempt.term : 0;
    if (r->job == ZN_JOB_MIGRATE) {
        r->migration.phase = ZN_MIGRATION_MIGRATING;
        r->migration.version = 0;
        r->migration.draft.is_cancelled = false;
    } else if (r->job == ZN_JOB_BACK_UP) {
        r->migration.phase = ZN_MIGRATION_BACKING_UP;
    }
    return r->job;
}

static void comparison_ended(struct zn_rollout *r, int code, struct zn_slice why)
{
    size_t bytes = r->comparison.text.bytes.n + r->release->announcement.bytes.n;
    r->has_compared = code == 0;
    r->extends_schema =
        zn_slice_hash(zn_writer_slice(&r->comparison.text)) != r->comparison.schema_hash;
    ZN_SOMETIMES(code != 0 && code != ZMQNET_CODE_NOT_YET, "a release does not fit the schema");
    if (code != 0 && code != ZMQNET_CODE_NOT_YET)
        WRITE_TEXT(r->refusal, "%.*s%s", SHOWN(why), why.n > 0 ? "" : "the release is refused");
    else if (code == 0 && bytes > STEP_BYTES_MAX)
        WRITE_TEXT(r->refusal, "the schema has %zu bytes, but the limit is 1 MiB", bytes);
}

void zn_rollout_job_ended(struct zn_rollout *r, int code, struct zn_slice why)
{
    struct zn_own_attempt *attempt = &r->attempt;
    enum zn_job_kind job = r->job;
    bool is_wanted = r->job_term != 0;
    r->job = ZN_JOB_NONE;
    r->job_term = 0;
    if (code == ZMQNET_CODE_NOT_YET)
        r->retry_us = r->facts.now_us + RETRY_US;
    if (job == ZN_JOB_COMPARE)
        comparison_ended(r, code, why);
    if (!is_wanted || code == ZMQNET_CODE_NOT_YET)
        return;
    if (code == 0) {
        attempt->stage = job == ZN_JOB_MIGRATE ? ZN_STAGE_VALIDATED : ZN_STAGE_BACKED_UP;
        return;
    }
    attempt->must_end = true;
    WRITE_TEXT(attempt->error, "%s%.*s%s",
               job == ZN_JOB_BACK_UP ? "the backup before the migration has failed: " : "",
               SHOWN(why), why.n > 0 ? "" : "out of memory");
}
