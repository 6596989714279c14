/* SPDX-License-Identifier: MIT */
/* The rules of manifest.h, deploy.h, migration.h and rollout.h. The members share the records of a
 * sandbox. The test plays their owners, so it decides who leads, and when a step or a job runs. */
#include <stdio.h>
#include <stdlib.h>

#include "allocs.h"
#include "service/core/sandbox.h"
#include "unit.h"

#define NOT_YET ZMQNET_CODE_NOT_YET

enum { ALPHA, BRAVO, MEMBERS };
static const char *const names[MEMBERS] = {"alpha", "bravo"};

/* A release. All zero is the first one. */
struct program {
    uint32_t version, oldest_version, since;
    const char *id;
    const char *index;  /* a declaration; the build of "bad" fails */
    const char *schema; /* the release is refused if this is "bad" */
    enum { SOUND, FAILS, GROWS, FORGETS_WORK, DROPS_WORK, WRITES_IN_VALIDATION } fault;
    bool lacks_function;
};

struct member {
    bool is_running, is_removed, is_observer, is_behind, is_leaving, has_failed_sibling;
    enum zn_stage siblings;
    struct program program;
    struct zn_sandbox_release process;
    struct zn_rollout rollout;
    struct zn_writer step;
};

static struct world {
    struct zn_sandbox log;
    struct member members[MEMBERS];
    int leader;
    uint32_t voters_n, down_voters_n;
    uint64_t now_us, clock_us, room_bytes;
    uint32_t migrations_n, backups_n;
    struct zn_core_manifest manifest;
} w;

/* ---- the program ---- */

static const struct zmqnet_key_range rows = {.prefix = "t", .prefix_bytes = 1};

static uint64_t get_number(zmqnet_txn *txn)
{
    struct zmqnet_record record;
    uint64_t number = 0;
    if (zmqnet_txn_get(txn, "f", 1, &record))
        memcpy(&number, record.value, sizeof number);
    return number;
}

static int put_number(zmqnet_txn *txn, uint64_t number)
{
    return zmqnet_txn_put(txn, "f", 1, &number, sizeof number);
}

/* "later" sets a timer, "once" has an idempotency key, and any other call only adds a row. */
static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)reply, (void)reply_bytes;
    const struct program *program = arg;
    const struct zn_slice body = {request->body, request->body_bytes};
    int code = zmqnet_txn_enter_versioned(txn, "add", program->version, program->since);
    if (code != 0 || (zn_slice_is(body, "once") && zmqnet_txn_is_repeat(txn, request, "key", 3)))
        return code;
    if (zn_slice_is(body, "later"))
        zmqnet_timer_set(txn, &(struct zmqnet_timer){.delay_us = ZN_HOUR, .command = "add"});
    const char key[] = {'t', (char)zmqnet_txn_count(txn, &rows)};
    return zmqnet_txn_put(txn, key, sizeof key, NULL, 0);
}

static bool convert(struct zmqnet_stored_work *work, void *arg)
{
    work->body = "converted";
    work->body_bytes = strlen("converted");
    return ((const struct program *)arg)->fault != DROPS_WORK;
}

/* Appends its version to the number as a digit, so the number shows which migrations have run. */
static int migrate(zmqnet_txn *txn, uint32_t version, struct zn_slice *out, void *arg)
{
    static const char large[1000];
    const struct program *program = arg;
    w.migrations_n++;
    put_number(txn, 10 * get_number(txn) + version);
    if (program->fault == GROWS)
        zmqnet_txn_put(txn, "g", 1, large, sizeof large);
    if (program->fault != FORGETS_WORK)
        zmqnet_migrate_work(txn, "add", convert, arg);
    *out = zn_slice_of("on purpose");
    return program->fault == FAILS && version == program->version;
}

static int compare(zmqnet_txn *txn, struct zn_slice *out, void *arg)
{
    const struct program *program = arg;
    if (program->fault == WRITES_IN_VALIDATION)
        assert_int_equal(put_number(txn, 0), ZMQNET_ESTATE);
    *out = zn_slice_of(program->schema ? program->schema : "first");
    return zn_slice_is(*out, "bad");
}

/* A batch is one row. */
static int build_index(zmqnet_txn *txn, uint32_t id, struct zn_slice declaration,
                       struct zn_slice cursor, struct zn_slice *out, void *arg)
{
    (void)arg;
    struct zmqnet_record row = {.key = cursor.n > 0 ? cursor.at : NULL, .key_bytes = cursor.n};
    if (cursor.n > 0 && zn_slice_is(declaration, "bad")) {
        *out = zn_slice_of("a duplicate");
        return 1;
    }
    if (!zmqnet_txn_next(txn, &rows, &row))
        return 0;
    const char key[] = {'i', 0, 0, 0, (char)id, ((const char *)row.key)[1]};
    *out = (struct zn_slice){row.key, row.key_bytes};
    return zmqnet_txn_put(txn, key, sizeof key, NULL, 0);
}

/* ---- the owners ---- */

static void stop(int name)
{
    struct member *m = &w.members[name];
    if (!m->is_running)
        return;
    zn_tree_diff_free(&m->process.core.publication);
    zn_rollout_close(&m->rollout);
    zn_sandbox_leave(&m->process);
    zn_bytes_free(&m->step.bytes);
    memset(m, 0, sizeof *m);
}

static void elect(int name)
{
    w.leader = name;
    w.log.term++;
}

static struct member *start(int name, struct program program)
{
    struct member *m = &w.members[name];
    stop(name);
    if (name == w.leader)
        elect(name);
    program.version = program.version != 0 ? program.version : 1;
    m->is_running = true;
    m->siblings = ZN_STAGE_DONE;
    m->program = program;
    struct zn_core *core = &m->process.core;
    const struct zmqnet_function add = {.name = "add", .since = program.since};
    const struct zn_slice index = zn_slice_of(program.index ? program.index : "");
    const struct zn_release_options options = {
        .version = program.version,
        .oldest_version = program.oldest_version != 0 ? program.oldest_version : 1,
        .id = zn_slice_of(program.id ? program.id : ""),
        .indexes = &index,
        .indexes_n = program.index != NULL,
        .migrate = migrate,
        .validate = compare,
        .compare = compare,
        .build_index = build_index,
        .arg = &m->program,
    };
    assert_int_equal(zn_core_open(core, &add, !program.lacks_function, NULL), 0);
    assert_int_equal(zn_release_describe(&core->release, &options, NULL), 0);
    core->release.is_of_package = true;
    core->release.arg = &m->program;
    core->execute = execute;
    assert_int_equal(zn_sandbox_join(&m->process, &w.log), 0);
    core->release.limits.scan_max = 2;
    zn_rollout_open(&m->rollout, core, names[name]);
    return m;
}

static struct zn_store store(void) { return (struct zn_store){.txn = &w.log.records.view}; }

static struct zn_core_manifest *manifest(void)
{
    const struct zn_store view = store();
    zn_core_manifest_read(&w.manifest, &view);
    return &w.manifest;
}

static bool is_member(struct zn_slice name, const void *arg)
{
    (void)arg;
    return !w.members[zn_slice_is(name, "alpha") ? ALPHA : BRAVO].is_removed;
}

static const struct zn_rollout_report *turn(int name)
{
    struct member *m = &w.members[name];
    zn_core_manifest_encode(manifest(), &m->step);
    zn_rollout_show(&m->rollout, &m->step);
    const struct zn_rollout_facts facts = {
        .now_us = w.now_us,
        .term = name == w.leader ? w.log.term : 0,
        .clock_us = w.clock_us,
        .has_log = true,
        .keeps_state = true,
        .is_caught_up = !m->is_behind,
        .is_full_member = !m->is_observer,
        .does_leader_execute =
            name != w.leader && w.members[w.leader].rollout.preference == ZN_PREFERENCE_EXECUTES,
        .voters_n = w.voters_n,
        .down_voters_n = w.down_voters_n,
        .name_rank = (uint32_t)name,
        .is_member = is_member,
        .siblings = m->siblings,
        .has_failed_sibling = m->has_failed_sibling,
        .is_leaving = m->is_leaving,
        .room_bytes = w.room_bytes,
    };
    zn_rollout_turn(&m->rollout, &facts);
    return &m->rollout.report;
}

static zmqnet_result append(struct zn_slice body, enum zmqnet_authority authority)
{
    return zn_sandbox_execute(&w.members[w.leader].process, body, authority);
}

/* Returns the kind of the step that the member has sent, or 0. */
static uint64_t send_step(int name)
{
    struct member *m = &w.members[name];
    turn(name);
    if (!zn_rollout_take_step(&m->rollout, &m->step))
        return 0;
    uint64_t kind = m->rollout.sent;
    const zmqnet_result result = append(zn_writer_slice(&m->step), ZMQNET_AUTHORITY_TIMER);
    zn_rollout_step_ended(&m->rollout, &result);
    return kind;
}

static void finish_job(int name)
{
    struct member *m = &w.members[name];
    struct zn_rollout *r = &m->rollout;
    struct zn_tree_diff **result = &m->process.core.publication;
    if (r->job == ZN_JOB_COMPARE) {
        zn_migration_compare(r->release, zn_tree_clone(&w.log.records.now.published),
                             &r->comparison);
        zn_rollout_job_ended(r, r->comparison.code, zn_writer_slice(&r->comparison.text));
    } else if (r->job == ZN_JOB_MIGRATE) {
        r->migration.time_us = w.log.time_us;
        r->migration.bytes_max = w.log.quota.bytes_max;
        zn_tree_diff_free(result);
        *result =
            zn_migration_run(&r->migration, zn_tree_clone(&w.log.records.now.published), &m->step);
        zn_rollout_job_ended(r, *result ? 0 : ZMQNET_CODE_FAILED, zn_writer_slice(&m->step));
    } else if (r->job == ZN_JOB_BACK_UP) {
        w.backups_n++;
        zn_rollout_job_ended(r, 0, (struct zn_slice){0});
    }
}

static enum zn_job_kind take_job(int name)
{
    turn(name);
    return zn_rollout_take_job(&w.members[name].rollout);
}

static enum zn_job_kind run_job(int name)
{
    enum zn_job_kind job = take_job(name);
    if (job != ZN_JOB_NONE)
        finish_job(name);
    return job;
}

/* Runs until nothing remains to do. The leadership follows the preferences. */
static void settle(void)
{
    for (int rounds_n = 0, idle_n = 0; idle_n < 2; rounds_n++, idle_n++) {
        assert_true(rounds_n < 100);
        for (int name = 0; name < MEMBERS; name++) {
            if (!w.members[name].is_running)
                continue;
            if (send_step(name) != 0 || run_job(name) != ZN_JOB_NONE)
                idle_n = -1;
            turn(name);
            turn(w.leader);
            if (w.members[name].rollout.preference > w.members[w.leader].rollout.preference) {
                elect(name);
                idle_n = -1;
            }
        }
    }
}

static void pass(uint64_t us)
{
    w.now_us += us;
    w.log.time_us = w.clock_us += us;
}

static int call(const char *body)
{
    const zmqnet_result result = append(zn_slice_of(body), ZMQNET_AUTHORITY_ORDINARY);
    return result.status != 0 ? result.status : result.code;
}

static int retry_migration(void)
{
    const struct zn_slice request = zn_slice_of("{\"admin\":\"retry\",\"ids\":[\"migration\"]}");
    return append(request, ZMQNET_AUTHORITY_OPERATOR).code;
}

static uint64_t number(void) { return get_number(&w.log.records.view); }

static uint64_t digest(void) { return zn_records_digest(&w.log.records); }

static uint64_t count_entries(void)
{
    const struct zn_store view = store();
    return zn_store_count_kind(&view, ZN_RECORD_INDEX);
}

static bool has_schema(const char *schema)
{
    struct zmqnet_record record;
    return zmqnet_txn_get(&w.log.records.view, "s", 1, &record) &&
           zn_slice_is(zn_store_value_of(&record), schema);
}

#define assert_stands(name, expected)                                                              \
    assert_string_equal(zn_standing_name(turn(name)->standing), expected)
#define assert_says(name, text) assert_non_null(strstr(turn(name)->why, text))

static int open_empty(void **state)
{
    (void)state;
    memset(&w, 0, sizeof w);
    w.voters_n = 3;
    pass(1000 * ZN_HOUR);
    zn_sandbox_open(&w.log, w.clock_us, NULL);
    return 0;
}

/* Both members run the first release, alpha leads, and there are five rows. */
static int open_world(void **state)
{
    open_empty(state);
    start(ALPHA, (struct program){0});
    start(BRAVO, (struct program){0});
    settle();
    for (int i = 0; i < 5; i++)
        assert_int_equal(call("add"), 0);
    return 0;
}

static int close_world(void **state)
{
    (void)state;
    stop(ALPHA);
    stop(BRAVO);
    zn_sandbox_close(&w.log);
    return 0;
}

#define CASE(name) TEST_WITH(name, open_world, close_world)

/* Bravo gets this release and the leadership, and commits the start of an attempt. */
static struct member *begin_attempt(struct program program)
{
    struct member *m = start(BRAVO, program);
    elect(BRAVO);
    assert_int_equal(send_step(BRAVO), ZN_STEP_BEGIN);
    return m;
}

/* ---- the manifest ---- */

CASE(a_manifest_survives_its_encoding_and_no_part_of_it_is_valid)
{
    static struct zn_core_manifest decoded;
    struct zn_writer first = {0}, second = {0};
    start(ALPHA, (struct program){.index = "by name"});
    start(BRAVO, (struct program){.version = 2, .fault = FAILS});
    settle();
    assert_true(manifest()->indexes_n == 1 && manifest()->attempts_n == 1);
    zn_core_manifest_encode(manifest(), &first);
    const struct zn_slice encoded = zn_writer_slice(&first);
    assert_true(zn_core_manifest_decode(&decoded, encoded));
    zn_core_manifest_encode(&decoded, &second);
    assert_true(zn_slice_equals(zn_writer_slice(&second), encoded));
    for (size_t n = 0; n < encoded.n; n++) {
        assert_false(zn_core_manifest_decode(&decoded, (struct zn_slice){encoded.at, n}));
        assert_int_equal(decoded.indexes_n + decoded.members_n + decoded.attempts_n, 0);
    }
    zn_bytes_free(&first.bytes);
    zn_bytes_free(&second.bytes);
}

static void put_raw(const char *key, size_t key_bytes, const char *value)
{
    struct zn_kv *old;
    struct zn_kv *record = zn_kv_new(key, (uint16_t)key_bytes, value, (uint32_t)strlen(value));
    assert_true(zn_tree_put(&w.log.records.now.published, record, &old));
    zn_kv_drop(&old);
}

TEST_WITH(a_store_of_0_4_has_the_version_of_its_schema_and_loses_its_entries, open_empty,
          close_world)
{
    put_raw("s", 1, "{\"format\":1,\"revision\":\"5c1e\",\"version\":3,\"fields\":{}}");
    put_raw("r", 1, "5c1e");
    put_raw("i\0\0\0\1stale", 10, "");
    put_raw("t1", 2, "");
    assert_int_equal(manifest()->version, 3);
    start(ALPHA, (struct program){.version = 3, .index = "by name"});
    settle();
    assert_stands(ALPHA, "executing");
    assert_int_equal(w.migrations_n, 0);
    struct zmqnet_record record;
    assert_false(zmqnet_txn_get(&w.log.records.view, "i\0\0\0\1stale", 10, &record));
    assert_int_equal(count_entries(), 1);
}

TEST_WITH(the_first_write_gives_an_empty_store_the_version_of_its_release, open_empty, close_world)
{
    start(ALPHA, (struct program){.version = 3});
    assert_int_equal(manifest()->version, 0);
    assert_int_equal(call("add"), 0);
    assert_int_equal(manifest()->version, 3);
    settle();
    assert_int_equal(w.migrations_n, 0);
}

/* ---- releases of the same version ---- */

CASE(an_index_is_built_while_the_old_release_serves_and_lives_while_it_is_listed)
{
    start(BRAVO, (struct program){.index = "by name", .schema = "second"});
    assert_int_equal(run_job(BRAVO), ZN_JOB_COMPARE);
    assert_int_equal(send_step(BRAVO), ZN_STEP_PROPOSE);
    assert_int_equal(send_step(ALPHA), ZN_STEP_TEND);
    assert_stands(BRAVO, "indexing");
    assert_true(has_schema("first"));
    assert_int_equal(call("add"), 0);
    settle();
    assert_stands(BRAVO, "executing");
    assert_true(has_schema("second") && manifest()->indexes[0].state == ZN_INDEX_IN_USE);
    assert_int_equal(count_entries(), 6);

    start(BRAVO, (struct program){0});
    settle();
    assert_int_equal(manifest()->indexes_n + count_entries(), 0);
}

CASE(a_refused_release_leaves_no_trace)
{
    const struct program refused[] = {{.schema = "bad", .index = "by name"},
                                      {.schema = "second", .index = "bad"},
                                      {.version = 3, .oldest_version = 2}};
    const char *reasons[] = {"bad", "a duplicate", "migration 2"};
    uint64_t before = digest();
    for (size_t i = 0; i < 3; i++) {
        start(BRAVO, refused[i]);
        settle();
        assert_stands(BRAVO, "refused");
        assert_says(BRAVO, reasons[i]);
        assert_true(turn(BRAVO)->is_fatal && !turn(BRAVO)->is_ready);
        assert_int_equal(digest(), before);
    }
    w.down_voters_n = 1;
    assert_false(turn(BRAVO)->is_fatal);
    w.down_voters_n = 0;
    w.voters_n = 2;
    assert_false(turn(BRAVO)->is_fatal);
}

CASE(the_index_of_a_former_member_is_dropped)
{
    start(BRAVO, (struct program){.index = "by name"});
    settle();
    stop(BRAVO);
    settle();
    assert_int_equal(count_entries(), 5);
    w.members[BRAVO].is_removed = true;
    settle();
    assert_int_equal(manifest()->members_n, 1);
    assert_int_equal(count_entries(), 0);
}

CASE(a_release_with_a_new_index_starts_on_a_full_store)
{
    w.log.quota.bytes_max = w.log.records.now.published.bytes;
    assert_int_equal(call("add"), ZMQNET_ENOSPACE);
    start(BRAVO, (struct program){.index = "by name", .schema = "a longer schema"});
    settle();
    assert_stands(BRAVO, "executing");
}

CASE(a_schema_that_has_changed_meanwhile_is_compared_again)
{
    start(ALPHA, (struct program){.id = "a", .schema = "second"});
    start(BRAVO, (struct program){.id = "b", .schema = "third"});
    assert_int_equal(run_job(ALPHA), ZN_JOB_COMPARE);
    assert_int_equal(run_job(BRAVO), ZN_JOB_COMPARE);
    struct member *bravo = &w.members[BRAVO];
    assert_true(zn_rollout_take_step(&bravo->rollout, &bravo->step));
    assert_int_equal(send_step(ALPHA), ZN_STEP_ANNOUNCE);
    const zmqnet_result late = append(zn_writer_slice(&bravo->step), ZMQNET_AUTHORITY_TIMER);
    assert_true(late.code == NOT_YET && has_schema("second"));
    zn_rollout_step_ended(&bravo->rollout, &late);
    pass(ZN_SECOND);
    assert_int_equal(run_job(BRAVO), ZN_JOB_COMPARE);
}

/* ---- migrations ---- */

CASE(the_pending_migrations_take_effect_together_after_a_backup)
{
    begin_attempt((struct program){
        .version = 4, .index = "by name", .schema = "new", .fault = WRITES_IN_VALIDATION});
    uint64_t before = digest();
    assert_int_equal(run_job(BRAVO), ZN_JOB_MIGRATE);
    assert_int_equal(send_step(BRAVO), 0);
    assert_int_equal(run_job(BRAVO), ZN_JOB_BACK_UP);
    assert_int_equal(turn(BRAVO)->phase, ZN_MIGRATION_BACKING_UP);
    assert_int_equal(digest(), before);
    assert_int_equal(send_step(BRAVO), ZN_STEP_PUBLISH);
    assert_true(number() == 234 && count_entries() == 5 && has_schema("new"));
    assert_stands(BRAVO, "executing");
    assert_stands(ALPHA, "outdated");
    assert_true(turn(ALPHA)->is_ready && !turn(ALPHA)->is_fatal);
    assert_int_equal(call("add"), 0);
}

CASE(code_runs_only_on_data_of_its_own_version)
{
    start(BRAVO, (struct program){.version = 2});
    elect(BRAVO);
    assert_int_equal(call("add"), NOT_YET);
    settle();
    elect(ALPHA);
    uint64_t before = digest();
    assert_int_equal(call("add"), NOT_YET);
    assert_false(turn(ALPHA)->is_ready);
    assert_int_equal(digest(), before);
}

CASE(nothing_writes_during_an_attempt)
{
    start(ALPHA, (struct program){.id = "another"});
    assert_int_equal(run_job(ALPHA), ZN_JOB_COMPARE);
    struct member *alpha = &w.members[ALPHA];
    assert_true(zn_rollout_take_step(&alpha->rollout, &alpha->step));
    begin_attempt((struct program){.version = 2});
    uint64_t before = digest();
    assert_int_equal(append(zn_writer_slice(&alpha->step), ZMQNET_AUTHORITY_TIMER).code, NOT_YET);
    assert_int_equal(retry_migration(), NOT_YET);
    assert_int_equal(call("add"), NOT_YET);
    assert_int_equal(digest(), before);
}

CASE(only_a_full_member_that_has_caught_up_wants_to_migrate)
{
    struct member *bravo = start(BRAVO, (struct program){.version = 2});
    bravo->is_behind = true;
    settle();
    bravo->is_behind = false;
    bravo->is_observer = true;
    settle();
    assert_stands(BRAVO, "waiting");
    assert_true(turn(BRAVO)->is_ready && w.leader == ALPHA);
    bravo->is_observer = false;
    settle();
    assert_true(number() == 2 && w.leader == BRAVO);
}

CASE(the_earlier_name_wins_among_members_that_want_to_migrate)
{
    elect(BRAVO);
    start(ALPHA, (struct program){.version = 2});
    start(BRAVO, (struct program){.version = 2})->siblings = ZN_STAGE_WANTED;
    turn(ALPHA);
    turn(BRAVO);
    assert_true(w.members[ALPHA].rollout.preference > w.members[BRAVO].rollout.preference);
    assert_true(w.members[BRAVO].rollout.preference > ZN_PREFERENCE_EXECUTES);
}

CASE(a_failure_changes_nothing_and_its_backoff_doubles_and_ends)
{
    start(BRAVO, (struct program){.version = 3, .fault = FAILS});
    for (uint64_t pause_us = ZN_MINUTE; pause_us <= 4 * ZN_MINUTE; pause_us *= 2) {
        w.migrations_n = 0;
        settle();
        assert_says(BRAVO, "migration 3 has failed: on purpose");
        assert_int_equal(turn(BRAVO)->retry_us, pause_us);
        assert_false(turn(BRAVO)->is_fatal || turn(BRAVO)->is_ready);
        assert_true(call("add") == 0 && number() == 0);
        start(BRAVO, w.members[BRAVO].program); /* a restart does not shorten the pause */
        pass(pause_us - 1);
        settle();
        assert_int_equal(w.migrations_n, 2);
        pass(1);
    }
    assert_int_equal(w.backups_n, 0);
    const struct zn_attempts many = {.failures_n = UINT32_MAX};
    assert_int_equal(zn_deploy_backoff_us(&many, &ZN_CORE_LIMITS), ZN_HOUR);
}

CASE(a_backoff_ends_although_the_clocks_stand_still)
{
    struct member *bravo = start(BRAVO, (struct program){.version = 2, .fault = FAILS});
    settle();
    bravo->program.fault = SOUND;
    w.now_us += ZN_MINUTE;
    settle();
    assert_int_equal(number(), 2);
}

CASE(a_failure_is_reported_although_the_clock_of_its_replica_is_wrong)
{
    start(BRAVO, (struct program){.version = 2, .fault = FAILS});
    settle();
    assert_int_equal(w.leader, ALPHA);
    w.clock_us += ZN_HOUR; /* only bravo takes a turn with this time */
    assert_says(BRAVO, "migration 2 has failed: on purpose");
    assert_stands(BRAVO, "failed");
}

CASE(an_operator_or_another_release_need_not_wait_for_the_backoff)
{
    assert_int_not_equal(retry_migration(), 0);
    start(BRAVO, (struct program){.version = 2, .fault = FAILS});
    settle();
    assert_int_equal(retry_migration(), 0);
    settle();
    assert_int_equal(w.migrations_n, 2);
    start(BRAVO, (struct program){.version = 2, .id = "corrected"});
    settle();
    assert_true(number() == 2 && manifest()->attempts_n == 0);
}

CASE(two_lost_attempts_cause_a_backoff_that_even_a_sole_voter_waits_for)
{
    w.voters_n = 1;
    stop(ALPHA);
    begin_attempt((struct program){.version = 2});
    begin_attempt((struct program){.version = 2});
    start(BRAVO, (struct program){.version = 2});
    settle();
    assert_stands(BRAVO, "failed");
    assert_false(turn(BRAVO)->is_fatal);
    pass(ZN_MINUTE);
    settle();
    assert_int_equal(number(), 2);
}

CASE(a_failure_is_fatal_at_a_sole_voter)
{
    w.voters_n = 1;
    stop(ALPHA);
    begin_attempt((struct program){.version = 2, .fault = FAILS});
    settle();
    assert_true(turn(BRAVO)->is_fatal);
    pass(ZN_MINUTE);
    settle();
    assert_int_equal(turn(BRAVO)->retry_us, ZN_MINUTE); /* no operator could end a longer pause */
}

CASE(the_result_of_an_earlier_term_is_never_published)
{
    struct member *bravo = begin_attempt((struct program){.version = 2});
    run_job(BRAVO);
    run_job(BRAVO);
    turn(BRAVO);
    assert_true(zn_rollout_take_step(&bravo->rollout, &bravo->step));
    elect(ALPHA);
    assert_int_equal(call("add"), 0);
    elect(BRAVO);
    const zmqnet_result late = append(zn_writer_slice(&bravo->step), ZMQNET_AUTHORITY_TIMER);
    zn_rollout_step_ended(&bravo->rollout, &late);
    turn(BRAVO);
    assert_false(zn_rollout_needs_result(&bravo->rollout));
    assert_int_equal(number(), 0);
    settle();
    assert_true(number() == 2 && zmqnet_txn_count(&w.log.records.view, &rows) == 6);
}

CASE(an_attempt_fails_only_when_it_stops_making_progress)
{
    struct zn_migration *migration =
        &begin_attempt((struct program){.version = 2})->rollout.migration;
    assert_int_equal(take_job(BRAVO), ZN_JOB_MIGRATE);
    migration->version = 2;
    migration->records_n = 1000000;
    pass(ZN_HOUR); /* the whole process was paused */
    for (int s = 0; s < 300; s++) {
        migration->draft.touches_n += s % 100 == 99;
        migration->draft.visited_n = (unsigned)s;
        assert_int_equal(send_step(BRAVO), 0);
        assert_true(turn(BRAVO)->migration == 2 && turn(BRAVO)->rows_n == (unsigned)s);
        pass(ZN_SECOND);
    }
    for (int s = 0; s <= 120; s++) {
        turn(BRAVO);
        pass(ZN_SECOND);
    }
    assert_true(migration->draft.is_cancelled);
    settle();
    assert_says(BRAVO, "touched no record for 120 s");
    assert_int_equal(call("add"), 0); /* although the job has not returned */
    finish_job(BRAVO);
}

CASE(an_attempt_that_never_returns_stays_a_failure)
{
    struct member *bravo = begin_attempt((struct program){.version = 2});
    assert_int_equal(take_job(BRAVO), ZN_JOB_MIGRATE);
    elect(ALPHA);
    settle();
    assert_int_equal(turn(BRAVO)->standing, ZN_STANDING_WAITING);
    pass(ZN_HOUR);
    settle();
    assert_int_equal(turn(BRAVO)->standing, ZN_STANDING_FAILED);
    assert_true(turn(BRAVO)->retry_us == 0 && !turn(BRAVO)->is_fatal);
    assert_says(BRAVO, "Restart the replica");
    assert_int_equal(call("add"), 0);
    finish_job(BRAVO);
    settle();
    assert_int_equal(bravo->rollout.report.standing, ZN_STANDING_EXECUTING);
}

CASE(a_backup_that_fails_fails_the_attempt)
{
    struct member *bravo = begin_attempt((struct program){.version = 2});
    run_job(BRAVO);
    assert_int_equal(take_job(BRAVO), ZN_JOB_BACK_UP);
    zn_rollout_job_ended(&bravo->rollout, ZMQNET_ESYSTEM, zn_slice_of("the disk is full"));
    settle();
    assert_says(BRAVO, "the disk is full");
    assert_int_equal(number(), 0);
}

CASE(a_large_result_waits_for_room_on_the_disks_and_then_fails)
{
    struct member *bravo = begin_attempt((struct program){.version = 2});
    run_job(BRAVO);
    bravo->rollout.migration.difference_bytes = 10 << 20;
    w.room_bytes = 19 << 20;
    for (int s = 0; s < 3; s++, pass(ZN_SECOND))
        assert_true(send_step(BRAVO) == 0 && take_job(BRAVO) == ZN_JOB_NONE);
    for (int s = 0; s < 5; s++, pass(ZN_SECOND))
        turn(BRAVO);
    settle();
    assert_says(BRAVO, "At least 2 MiB more must be free");
    assert_true(w.backups_n == 0 && call("add") == 0);

    begin_attempt((struct program){.version = 2, .id = "another"});
    run_job(BRAVO);
    bravo->rollout.migration.difference_bytes = 10 << 20;
    assert_int_equal(take_job(BRAVO), ZN_JOB_NONE);
    w.room_bytes = 20 << 20; /* compaction has made room */
    settle();
    assert_int_equal(number(), 2);
}

CASE(a_member_that_is_being_demoted_does_not_migrate)
{
    struct member *bravo = begin_attempt((struct program){.version = 2});
    bravo->is_leaving = true;
    settle();
    assert_true(w.leader == ALPHA && w.migrations_n == 0);
    assert_int_equal(manifest()->attempts[0].losses_n, 0);
}

CASE(a_process_with_a_failed_service_prefers_not_to_lead_the_others)
{
    start(BRAVO, (struct program){0});
    settle();
    w.members[ALPHA].has_failed_sibling = true;
    settle();
    assert_int_equal(w.leader, BRAVO);
    assert_stands(ALPHA, "executing");
}

CASE(the_services_of_a_process_pass_each_stage_together)
{
    struct member *bravo = start(BRAVO, (struct program){.version = 2});
    bravo->siblings = ZN_STAGE_BLOCKED;
    settle();
    assert_int_equal(w.leader, ALPHA);
    bravo->siblings = ZN_STAGE_WANTED;
    settle();
    assert_true(w.leader == BRAVO && w.migrations_n == 0);
    bravo->siblings = ZN_STAGE_LEADING;
    settle();
    assert_true(w.migrations_n == 1 && w.backups_n == 0);
    bravo->siblings = ZN_STAGE_WANTED; /* another service has lost its leadership */
    settle();
    assert_false(zn_rollout_needs_result(&bravo->rollout));
    assert_stands(BRAVO, "waiting");
    bravo->siblings = ZN_STAGE_VALIDATED;
    settle();
    assert_true(w.migrations_n == 2 && w.backups_n == 1 && number() == 0);
    bravo->siblings = ZN_STAGE_BACKED_UP;
    settle();
    assert_int_equal(number(), 2);
}

CASE(a_service_stores_its_new_fields_only_together_with_its_siblings)
{
    struct member *bravo = start(BRAVO, (struct program){.id = "2", .schema = "second"});
    bravo->siblings = ZN_STAGE_BLOCKED;
    settle();
    assert_stands(BRAVO, "waiting");
    assert_true(has_schema("first") && bravo->rollout.stage == ZN_STAGE_BACKED_UP);
    assert_true(bravo->rollout.preference < ZN_PREFERENCE_EXECUTES);
    bravo->siblings = ZN_STAGE_BACKED_UP;
    settle();
    assert_true(has_schema("second"));

    start(BRAVO, (struct program){.id = "3", .schema = "second"})->siblings = ZN_STAGE_BLOCKED;
    settle();
    assert_stands(BRAVO, "executing");
}

/* ---- what an attempt checks ---- */

static void assert_fails(struct program program, const char *reason)
{
    program.id = reason;
    start(BRAVO, program);
    settle();
    assert_stands(BRAVO, "failed");
    assert_says(BRAVO, reason);
    assert_true(number() == 0 && count_entries() == 0 && has_schema("first"));
}

CASE(an_attempt_fails_if_its_result_does_not_fit_the_release)
{
    assert_int_equal(call("later"), 0);
    assert_fails((struct program){.version = 2, .schema = "bad"}, "does not fit this release");
    assert_fails((struct program){.version = 2, .index = "bad"}, "a duplicate");
    assert_fails((struct program){.version = 3, .since = 2, .fault = FORGETS_WORK},
                 "add has changed in version 2");
    assert_fails((struct program){.version = 2, .lacks_function = true}, "timer names add");
    start(BRAVO, (struct program){.version = 2, .lacks_function = true, .fault = DROPS_WORK});
    settle();
    assert_int_equal(number(), 2);
}

CASE(only_the_final_size_counts)
{
    start(BRAVO, (struct program){.version = 2});
    settle();
    w.log.quota.bytes_max = 1;
    start(BRAVO, (struct program){.version = 3});
    settle();
    assert_int_equal(number(), 23);
    start(BRAVO, (struct program){.version = 4, .fault = GROWS});
    settle();
    assert_says(BRAVO, "limit");
    w.log.quota.bytes_max = w.log.records.now.published.bytes + 1100;
    assert_int_equal(retry_migration(), 0);
    settle();
    assert_int_equal(number(), 234);
}

CASE(converted_work_keeps_its_time_and_an_older_key_has_no_result)
{
    const struct zn_store view = store();
    struct zn_item timer = {0};
    assert_true(call("later") == 0 && call("once") == 0);
    start(BRAVO, (struct program){.version = 2});
    settle();
    assert_int_equal(call("once"), 0);
    start(BRAVO, (struct program){.version = 3, .since = 3});
    settle();
    assert_int_equal(call("once"), ZMQNET_CODE_RESULT_GONE);
    assert_int_equal(zmqnet_txn_count(&w.log.records.view, &rows), 7);
    assert_true(zn_item_next(&view, "", timer.id, &timer));
    assert_true(zn_slice_is(timer.body, "converted") && timer.due_us == w.clock_us + ZN_HOUR);
}

CASE(a_lack_of_memory_anywhere_in_an_attempt_yields_no_result)
{
    assert_true(call("later") == 0 && call("once") == 0);
    struct member *bravo =
        begin_attempt((struct program){.version = 3, .since = 2, .index = "by name"});
    struct zn_migration *migration = &bravo->rollout.migration;
    struct zn_tree *records = &w.log.records.now.published;
    migration->bytes_max = UINT64_MAX;
    struct zn_tree_diff *whole = zn_migration_run(migration, zn_tree_clone(records), &bravo->step);
    uint64_t before = digest();
    bool has_failed = true;
    for (size_t n = 0; has_failed; n++) {
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        struct zn_tree_diff *diff =
            zn_migration_run(migration, zn_tree_clone(records), &bravo->step);
        has_failed = allocs_end();
        assert_true(diff ? diff->to.summary.hash == whole->to.summary.hash : has_failed);
        assert_int_equal(digest(), before);
        zn_tree_diff_free(&diff);
    }
    zn_tree_diff_free(&whole);
}

CASE(a_truncated_step_changes_nothing)
{
    struct member *bravo = start(BRAVO, (struct program){.index = "by name", .schema = "second"});
    run_job(BRAVO);
    for (int steps_n = 0; steps_n < 2; steps_n++) { /* PROPOSE and ANNOUNCE */
        while (send_step(ALPHA) != 0)
            continue;
        turn(BRAVO);
        assert_true(zn_rollout_take_step(&bravo->rollout, &bravo->step));
        const struct zn_slice step = zn_writer_slice(&bravo->step);
        uint64_t before = digest();
        for (size_t n = 0; n < step.n; n++) {
            const zmqnet_result cut = append((struct zn_slice){step.at, n}, ZMQNET_AUTHORITY_TIMER);
            assert_true(cut.code == ZN_STEP_MALFORMED && digest() == before);
        }
        const zmqnet_result result = append(step, ZMQNET_AUTHORITY_TIMER);
        zn_rollout_step_ended(&bravo->rollout, &result);
    }
    assert_stands(BRAVO, "executing");
}
