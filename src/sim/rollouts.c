/* SPDX-License-Identifier: MIT */
#include "sim/rollouts.h"

#include <inttypes.h>
#include <stdlib.h>

#include "sim/kernel/disk.h"
#include "sim/program.h"
#include "sim/rows.h"
#include "sim/verdict.h"

#define BACKOFF_US (8 * ZN_SECOND) /* much longer than a restart and an election */
#define STALL_US (3 * ZN_SECOND)
#define CRASHES_MAX 6 /* each crash is a fault, and so postpones the check of liveness */
#define BACKUPS_DIR (sim_world.plan->service_open ? SIM_MACHINE_DIR "/upgrades" : "/data/upgrades")
#define NO_RELEASE UINT32_MAX

/* What is known of a log at one replica, in its present process. */
static struct replica {
    struct zn_rollout_report report;
    char schema[24];

    /* In its store. */
    uint32_t version;
    uint32_t announced[SIM_REPLICAS_MAX]; /* the release of each host, or NO_RELEASE */
    uint64_t indexes;
    bool has_leftovers; /* a proposal, or entries without an index */
    uint64_t attempt_term;

    uint32_t begun_n;     /* the attempts whose start it has applied */
    uint64_t begun_index; /* of the entry that has started the last one */
    uint32_t started_n;   /* the attempts that it has run */
    bool has_validated;   /* in the last of these attempts */
} replicas[SIM_REPLICAS_MAX][SIM_PLAIN_LOGS_MAX];

/* The fields of all releases that were ever announced in each log. */
static uint64_t accepted_fields[SIM_PLAIN_LOGS_MAX];
static uint32_t aimed_faults_n;

static struct replica *replica_of(const struct sim_host_log *log)
{
    return &replicas[log->host->number][log->number];
}

static struct zn_store store_of(zmqnet_txn *txn) { return (struct zn_store){txn, true, NULL}; }

/* ---- faults at the worst moment ---- */

static void perhaps_strike(const struct sim_host_log *log, uint32_t one_in, uint32_t delay_max_us)
{
    static const enum sim_action actions[] = {SIM_DO_POWER_LOSS, SIM_DO_POWER_LOSS,
                                              SIM_DO_KILL,       SIM_DO_PARTITION,
                                              SIM_DO_PAUSE,      SIM_DO_TERMINATE};
    if (!sim_world.in_recipe || aimed_faults_n == sim_world.plan->rollout_faults ||
        !sim_one_in(one_in))
        return;
    aimed_faults_n++;
    struct sim_step fault = {
        .action = actions[sim_random_below(SIM_COUNT(actions))],
        .target = log->host->number,
        .for_ms = sim_random_below(4000),
        .role = ZMQNET_ROLE_MEMBER,
    };
    if (fault.action == SIM_DO_POWER_LOSS && sim_one_in(2))
        fault.target = SIM_TARGET_ALL;
    sim_aim_fault(&fault, sim_random_below(delay_max_us + 1));
}

void sim_rollouts_note_staged(const struct sim_host_log *log)
{
    if (!sim_uses_core() || replica_of(log)->attempt_term == 0)
        return;
    ZN_SOMETIMES(true, "a replica stages a part of a migration");
    perhaps_strike(log, 24, 0);
}

/* ---- flaws ---- */

static bool is_due(const struct sim_host_log *log, enum sim_flaw flaw)
{
    const struct sim_release *release = sim_release_at(log);
    return release->flaw == flaw && release->flawed_log == log->number &&
           release->strikes_n < release->flawed_attempts_n;
}

static bool are_clocks_right(void)
{
    for (size_t i = 0; i < sim_world.plan->steps_n; i++) {
        enum sim_action action = sim_world.plan->steps[i].action;
        if (action >= SIM_DO_CLOCK_AHEAD && action <= SIM_DO_CLOCK_RACE)
            return false;
    }
    return true;
}

/* A failure whose report is lost counts as a lost attempt. So only the third attempt must wait. An
 * attempt that hangs may be ended by a stop, and then does not count at all. */
static void count_strike(const struct sim_host_log *log, const zmqnet_txn *txn)
{
    struct sim_release *release = sim_release_at(log);
    if (atomic_load(&txn->draft->is_cancelled))
        return;
    if (release->strikes_n >= 2 && sim_now_us() < release->struck_us[1] + BACKOFF_US / 2 &&
        release->flaw != SIM_FLAW_HANGS && are_clocks_right())
        SIM_FAIL(UPGRADE, log->host, "log %u: release %u makes three attempts without a back-off",
                 log->number, release->number);
    ZN_SOMETIMES(release->strikes_n >= 2, "a release tries again after its back-off");
    release->strikes_n++;
    release->struck_us[1] = release->struck_us[0];
    release->struck_us[0] = sim_now_us();
}

/* Returns whether the migration fails. */
static bool misbehave(const struct sim_host_log *log, const zmqnet_txn *txn)
{
    if (is_due(log, SIM_FLAW_HANGS)) {
        count_strike(log, txn);
        while (!atomic_load(&txn->draft->is_cancelled))
            sim_sleep(100 * ZN_MS);
        sim_sleep(sim_random_below(ZN_SECOND));
        return sim_one_in(2); /* the attempt must fail even if the callback does not say so */
    }
    bool crashes = is_due(log, SIM_FLAW_CRASHES);
    if (!crashes && !is_due(log, SIM_FLAW_FAILS))
        return false;
    count_strike(log, txn);
    if (crashes && sim_release_at(log)->strikes_n <= CRASHES_MAX) {
        sim_aim_kill(log->host);
        sim_sleep(1);
    }
    return true;
}

/* ---- the callbacks ---- */

/* The last byte of a stored body is the version that has written it. */
struct conversion {
    uint8_t version;
    uint8_t body[sizeof(uint64_t)];
};

static bool convert(struct zmqnet_stored_work *work, void *arg)
{
    struct conversion *conversion = arg;
    ZN_SOMETIMES(true, "a migration converts a timer or a task");
    memcpy(conversion->body, work->body, work->body_bytes);
    conversion->body[work->body_bytes - 1] = conversion->version;
    work->body = conversion->body;
    return true;
}

static void convert_work(const struct sim_host_log *log, zmqnet_txn *txn, uint32_t version)
{
    struct conversion conversion = {.version = (uint8_t)version};
    bool forgets = is_due(log, SIM_FLAW_FORGETS_WORK);
    if (!forgets)
        zmqnet_migrate_work(txn, "fire", convert, &conversion);
    zmqnet_migrate_work(txn, "short", convert, &conversion);
}

static void check_start(const struct sim_host_log *log)
{
    struct replica *replica = replica_of(log);
    sim_note(SIM_STORY, log->host->name, "log %u: migrates for release %u", log->number,
             log->host->now.release);
    if (++replica->started_n > replica->begun_n)
        SIM_FAIL(UPGRADE, log->host, "log %u: runs an attempt whose start is not committed",
                 log->number);
    if (log->host->listing.role != ZMQNET_ROLE_MEMBER)
        SIM_FAIL(UPGRADE, log->host, "log %u: migrates, but is no member", log->number);
    replica->has_validated = false;
}

static int migrate(zmqnet_txn *txn, uint32_t version, struct zn_slice *out, void *arg)
{
    const struct sim_host_log *log = arg;
    const struct sim_release *release = sim_release_at(log);
    const struct sim_summary summary = sim_rows_summary(txn);
    if (summary.version != 0 && summary.version != version - 1)
        SIM_FAIL(UPGRADE, log->host, "log %u: runs migration %u on data of version %u", log->number,
                 version, summary.version);
    if (summary.migrated_by != release->number)
        check_start(log);
    sim_program_take_time(log);
    uint32_t row_us_max = 40 * ZN_MS >> sim_random_below(12);
    uint32_t flawed_slot = version == release->version ? sim_random_below(SIM_ROWS) : SIM_ROWS;
    for (uint8_t slot = 0; slot < SIM_ROWS; slot++) {
        if (slot == flawed_slot && misbehave(log, txn)) {
            *out = zn_slice_of("it fails on purpose");
            return 1;
        }
        sim_rows_migrate_row(txn, version, slot);
        perhaps_strike(log, 8 * SIM_ROWS, 0);
        sim_sleep(1 + sim_random_below(row_us_max));
    }
    if (sim_since_of(version) == version)
        convert_work(log, txn, version);
    sim_rows_migrate_summary(txn, version, release);
    return 0;
}

/* The schema is the set of fields, as a decimal number. */
static uint64_t stored_fields(zmqnet_txn *txn)
{
    const struct zn_store store = store_of(txn);
    struct zn_store_key key;
    struct zn_slice schema;
    char text[24] = "";
    zn_store_key(&store, &key, ZN_RECORD_SCHEMA);
    if (zn_store_get(&store, &key, &schema) && schema.n > 0)
        snprintf(text, sizeof text, "%.*s", ZN_SLICE_SHOWN(schema));
    return strtoull(text, NULL, 10);
}

static struct zn_slice schema_of(const struct sim_host_log *log, uint64_t fields)
{
    struct replica *replica = replica_of(log);
    snprintf(replica->schema, sizeof replica->schema, "%" PRIu64, fields);
    return zn_slice_of(replica->schema);
}

static void check_version(const struct sim_host_log *log, zmqnet_txn *txn, const char *what)
{
    uint32_t version = sim_rows_summary(txn).version;
    if (version != 0 && version != sim_release_at(log)->version)
        SIM_FAIL(UPGRADE, log->host, "log %u: code of version %u %s on data of version %u",
                 log->number, sim_release_at(log)->version, what, version);
}

static int validate(zmqnet_txn *txn, struct zn_slice *out, void *arg)
{
    const struct sim_host_log *log = arg;
    check_version(log, txn, "runs a validation");
    if (is_due(log, SIM_FLAW_INVALID)) {
        count_strike(log, txn);
        *out = zn_slice_of("a row is invalid on purpose");
        return 1;
    }
    replica_of(log)->has_validated = true;
    perhaps_strike(log, 4, 20 * sim_world.plan->sync_us); /* mostly during the backup */
    *out = schema_of(log, sim_release_at(log)->fields);
    return 0;
}

static int compare(zmqnet_txn *txn, struct zn_slice *out, void *arg)
{
    const struct sim_host_log *log = arg;
    const struct sim_release *release = sim_release_at(log);
    check_version(log, txn, "compares its schema");
    if (release->number > 0)
        sim_sleep(1 + sim_random_below(50 * ZN_MS));
    if (release->is_incompatible) {
        *out = zn_slice_of("a field has another type");
        return 1;
    }
    if (release->number > 0 && sim_one_in(16))
        return ZMQNET_CODE_NOT_YET;
    *out = schema_of(log, stored_fields(txn) | release->fields);
    return 0;
}

static int build_index(zmqnet_txn *txn, uint32_t id, struct zn_slice declaration,
                       struct zn_slice cursor, struct zn_slice *out, void *arg)
{
    perhaps_strike(arg, 32, 10 * ZN_MS);
    return sim_rows_build_index(txn, id, declaration, cursor, out);
}

int sim_rollouts_describe(struct sim_host_log *log, struct zn_release *described,
                          struct zmqnet_diag *diag)
{
    const struct sim_release *release = sim_release_at(log);
    struct zn_slice indexes[SIM_RELEASES_MAX];
    struct zn_release_options options = {
        .version = release->version,
        .oldest_version = 1,
        .id = sim_rows_declaration(release->number),
        .indexes = indexes,
        .skips_backup = release->skips_backup,
        .migrate = migrate,
        .validate = validate,
        .compare = compare,
        .build_index = build_index,
        .arg = log,
    };
    for (unsigned number = 0; number <= release->number; number++)
        if (release->indexes >> number & 1)
            indexes[options.indexes_n++] = sim_rows_declaration(number);
    *replica_of(log) = (struct replica){.report.standing = ZN_STANDING_STARTING};
    described->limits.migration_backoff_us = BACKOFF_US;
    described->limits.migration_stall_us = STALL_US;
    return zn_release_describe(described, &options, diag);
}

/* ---- the report ---- */

const char *sim_rollouts_poll(struct sim_host_log *log, struct zn_service_driver *driver)
{
    struct sim_release *release = sim_release_at(log);
    struct zn_rollout_report *report = &replica_of(log)->report;
    enum zn_release_standing before = report->standing;
    zn_service_driver_report(driver, report);
    if (report->standing != before)
        sim_note(release->number > 0 || *report->why ? SIM_STORY : SIM_DETAIL, log->host->name,
                 "log %u: release %u is %s. %s", log->number, release->number,
                 zn_standing_name(report->standing), report->why);
    ZN_SOMETIMES(report->standing == ZN_STANDING_OUTDATED && log->leads_term != 0,
                 "an outdated replica leads");
    release->has_failed |= report->standing == ZN_STANDING_FAILED;
    release->lacks_space |= sim_world.plan->disk_fills && !release->skips_backup &&
                            strstr(report->why, "disk space that the log needs");
    release->was_refused |= report->standing == ZN_STANDING_REFUSED;
    if (report->standing == ZN_STANDING_REFUSED && !release->is_incompatible &&
        release->own_index != SIM_INDEX_UNIQUE_TAG)
        SIM_FAIL(UPGRADE, log->host, "log %u: refuses release %u: %s", log->number, release->number,
                 report->why);
    if (!report->is_fatal)
        return NULL;
    ZN_SOMETIMES(true, "a replica exits because its release cannot start");
    unsigned voters_n = sim_count_role(ZMQNET_ROLE_MEMBER) + sim_count_role(ZMQNET_ROLE_WITNESS);
    bool is_one_of_two = voters_n == 2 && log->host->listing.role == ZMQNET_ROLE_MEMBER;
    if (report->standing == ZN_STANDING_REFUSED ? is_one_of_two : voters_n > 1)
        SIM_FAIL(UPGRADE, log->host, "log %u: exits although others need its vote: %s", log->number,
                 report->why);
    return report->why;
}

bool sim_rollouts_stands(const struct sim_host *host, unsigned standings)
{
    if (!sim_process_runs(host->now.process) || host->now.release != host->release)
        return false;
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        if (!host->logs[log].now.pool ||
            !(standings >> replica_of(&host->logs[log])->report.standing & 1))
            return false;
    return true;
}

/* ---- the store ---- */

static struct zn_core_manifest *read_manifest(zmqnet_txn *txn)
{
    static struct zn_core_manifest manifest;
    const struct zn_store store = store_of(txn);
    zn_core_manifest_read(&manifest, &store);
    return &manifest;
}

static uint64_t indexes_in(const struct zn_core_manifest *manifest, bool only_in_use)
{
    uint64_t indexes = 0;
    for (uint32_t i = 0; i < manifest->indexes_n; i++)
        if (!only_in_use || manifest->indexes[i].state == ZN_INDEX_IN_USE)
            indexes |= UINT64_C(1) << sim_rows_index_number(manifest->indexes[i].declaration);
    return indexes;
}

void sim_rollouts_check_code(const struct sim_host_log *log, const zmqnet_txn *txn,
                             const char *what)
{
    if (!sim_uses_core())
        return;
    zmqnet_txn unwatched = {.tree = txn->tree}; /* a blocking query must not depend on this */
    check_version(log, &unwatched, what);
    if (sim_release_at(log)->indexes & ~indexes_in(read_manifest(&unwatched), true))
        SIM_FAIL(UPGRADE, log->host, "log %u: release %u %s without its indexes", log->number,
                 log->host->now.release, what);
}

static uint32_t announced_by(struct zn_core_manifest *manifest, const struct sim_host *host)
{
    const struct zn_stored_member *member =
        zn_core_manifest_member(manifest, zn_slice_of(host->name));
    struct zn_announcement announcement;
    if (!member || !zn_announcement_decode(&announcement, member->announcement))
        return NO_RELEASE;
    return sim_rows_index_number(announcement.id);
}

/* Only an index that is in use can fail a command. So it must belong to an accepted release. */
static void check_announcements(const struct sim_host_log *log, zmqnet_txn *txn,
                                struct zn_core_manifest *manifest)
{
    struct replica *replica = replica_of(log);
    uint64_t in_use = indexes_in(manifest, true), needed = 0;
    SIM_EACH_REPLICA (host) {
        uint32_t number = replica->announced[host->number] = announced_by(manifest, host);
        if (number == NO_RELEASE)
            continue;
        const struct sim_release *release = sim_release_of(number);
        if (release->is_incompatible || release->version > manifest->version)
            SIM_FAIL(UPGRADE, log->host, "log %u: has accepted release %u, which does not fit",
                     log->number, number);
        if (release->version < manifest->version) /* it was accepted before the migration */
            continue;
        needed |= release->indexes;
        accepted_fields[log->number] |= release->fields;
    }
    if (in_use != needed)
        SIM_FAIL(UPGRADE, log->host,
                 "log %u: the indexes %#" PRIx64 " are in use, but the accepted releases have "
                 "%#" PRIx64,
                 log->number, in_use, needed);
    if (stored_fields(txn) & ~accepted_fields[log->number])
        SIM_FAIL(UPGRADE, log->host, "log %u: stores a field of a release that was not accepted",
                 log->number);
}

static void check_migrated(const struct sim_host_log *log, zmqnet_txn *txn, uint32_t version)
{
    const struct sim_summary summary = sim_rows_summary(txn);
    const struct sim_release *release = sim_release_of(summary.migrated_by);
    if (summary.version != 0 && version != 0 && summary.version != version)
        SIM_FAIL(UPGRADE, log->host, "log %u: the manifest has version %u, and the data has %u",
                 log->number, version, summary.version);
    if (release->flawed_attempts_n == SIM_ALWAYS && release->flaw != SIM_FLAW_FORGETS_WORK)
        SIM_FAIL(UPGRADE, log->host, "log %u: has data of release %u, whose migration fails",
                 log->number, release->number);
}

void sim_rollouts_check_records(const struct sim_host_log *log, zmqnet_txn *txn, uint64_t index,
                                uint64_t appends_n)
{
    if (!sim_uses_core())
        return;
    struct replica *replica = replica_of(log);
    struct zn_core_manifest *manifest = read_manifest(txn);
    sim_rows_check(log, txn, appends_n);
    check_migrated(log, txn, manifest->version);
    check_announcements(log, txn, manifest);
    replica->version = manifest->version;
    replica->indexes = indexes_in(manifest, false);
    replica->has_leftovers = sim_rows_check_indexes(log, txn, manifest) > 0;
    for (uint32_t i = 0; i < manifest->members_n; i++)
        replica->has_leftovers |= manifest->members[i].proposal.n > 0;

    const struct zn_attempts *attempt = zn_core_manifest_running_attempt(manifest);
    uint64_t term = attempt ? attempt->term : 0;
    if (term != 0 && term != replica->attempt_term) {
        replica->begun_n++;
        replica->begun_index = index;
    }
    replica->attempt_term = term;
}

/* The name of a backup has the log's id, followed by the index of its last entry. */
static bool has_durable_backup(const struct sim_host_log *log)
{
    const struct sim_inode *directory = sim_disk_find(log->host->machine->disk, BACKUPS_DIR);
    char id[24];
    snprintf(id, sizeof id, "-%016" PRIx64 "-", log->now.entry_log_id);
    for (size_t i = 0; directory && i < directory->links.n; i++) {
        const struct sim_link *link = &directory->links.at[i];
        const char *at = strstr(link->name, id);
        if (at && strtoull(at + strlen(id), NULL, 10) >= replica_of(log)->begun_index &&
            link->name[0] != '.' && sim_inode_has_durable_path(link->inode) &&
            sim_file_is_durable(link->inode, 0, UINT64_MAX))
            return true;
    }
    return false;
}

void sim_rollouts_check_publication(const struct sim_host_log *log)
{
    const struct sim_release *release = sim_release_at(log);
    sim_note(SIM_STORY, log->host->name, "log %u: publishes version %u", log->number,
             release->version);
    for (unsigned number = 0; number < log->host->now.logs_n; number++) {
        const struct replica *sibling = replica_of(&log->host->logs[number]);
        ZN_SOMETIMES(number != log->number, "a process with two services publishes a migration");
        if (!sibling->has_validated && sibling->version != release->version)
            SIM_FAIL(UPGRADE, log->host, "log %u: is published before log %u is validated",
                     log->number, number);
    }
    if (!release->skips_backup && !has_durable_backup(log))
        SIM_FAIL(UPGRADE, log->host, "log %u: is published without a backup of the old data",
                 log->number);
}

/* ---- a release that is gone leaves no trace ---- */

/* Returns what the store should not have or lack, or NULL. */
static const char *find_trace(const struct replica *replica)
{
    uint64_t indexes = 0;
    SIM_EACH_REPLICA (host) {
        uint32_t announced = replica->announced[host->number];
        bool is_member = host->listing.listed && host->listing.role == ZMQNET_ROLE_MEMBER;
        if (announced == NO_RELEASE && !is_member)
            continue;
        if (!sim_host_has_state(host))
            return "keeps the announcement of a former member";
        if (announced != host->release)
            return "lacks the announcement of a member's release";
        indexes |= sim_release_of(announced)->indexes;
    }
    if (replica->indexes != indexes)
        return "keeps an index that no release has";
    if (replica->has_leftovers || replica->attempt_term != 0)
        return "keeps a proposal, an attempt, or entries without an index";
    return NULL;
}

void sim_rollouts_await_tidy(void)
{
    for (unsigned log = 0; sim_uses_core() && log < sim_world.plan->logs; log++) {
        SIM_EACH_REPLICA (host) {
            struct sim_wait wait = sim_wait_for(host);
            const struct replica *replica = replica_of(&host->logs[log]);
            for (const char *trace; sim_host_has_state(host) && (trace = find_trace(replica));)
                sim_keep_waiting(&wait, "log %u: %s", log, trace);
        }
    }
}
