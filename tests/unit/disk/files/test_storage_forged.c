/* SPDX-License-Identifier: MIT */
/* Snapshots with valid checksums and impossible contents: every reader comes to the same
 * verdict. */
#include <unistd.h>

#include "disk/files/header.h"
#include "disk/files/inspect.h"
#include "disk/files/scrub.h"
#include "raft/limits.h"
#include "unit/disk/files/storage_driver.h"
#include "zmqnet_raft.h"

#define OK(call) assert_int_equal(call, 0)
#define INDEX 9
#define LOST (UINT64_C(1) << 32)

static struct store s;

static struct forgery {
    uint64_t term, group_id;
    struct zn_program tail_program;
    uint64_t tail_indexes[3]; /* a configuration, and two commands */
    struct zn_snapshot_results results;
    struct {
        uint64_t sessions_n, results_n, horizon;
        struct {
            uint64_t origin, evicted_seq, horizon, last_index;
        } sessions[2];
        struct {
            uint64_t origin, seq, index, code, bytes;
        } results[2];
    } table;
} f;

static const uint8_t checksums[8 * INDEX];

static const struct forgery sound = {
    .term = 4,
    .group_id = LOG_ID,
    .tail_program = {.name = "kv", .version = 1},
    .tail_indexes = {7, 6, INDEX},
    .results = {.storage_id = 1,
                .version_index = INDEX,
                .checksums = {1, INDEX, 1, INDEX, checksums}},
    .table = {2,
              2,
              2,
              {{5, 1, 2, 3}, {6, 0, 2, 5}},
              {{6, 1, 4, UINT32_MAX, 0}, {6, 2, 5, ZMQNET_CODE_MAX, ZMQNET_ENTRY_MAX}}},
};

static int save(FILE *to, void *arg)
{
    static uint8_t payload[sizeof f.table + ZMQNET_ENTRY_MAX + 1];
    uint64_t words[sizeof f.table / 8];
    uint8_t *at = payload;
    (void)arg;
    memcpy(words, &f.table, sizeof words);
    zn_put_all(&at, words, sizeof words / 8);
    return fwrite(payload, sizeof payload, 1, to) != 1;
}

static void forge(const char *name)
{
    struct zn_bytes tail = {0};
    for (uint64_t i = 0; i < 3; i++) {
        const struct zn_raft_configuration conf = {.program = f.tail_program};
        struct zn_raft_entry entry = {0,
                                      i == 0
                                          ? zn_raft_configuration_encode(&conf)
                                          : zn_raft_command_new((struct zmqnet_id){8, i}, 1, "", 0),
                                      0};
        const struct zn_raft_record record = {.state.member_id = 1,
                                              .first_index = f.tail_indexes[i],
                                              .entries = &entry,
                                              .entries_n = 1};
        OK(zn_raft_record_encode(&tail, &record));
        zn_raft_command_drop(&entry.command);
    }
    struct zn_raft_command *members = one_member();
    const struct zn_snapshot_contents contents = {.index = INDEX,
                                                  .term = f.term,
                                                  .group_id = f.group_id,
                                                  .members = members,
                                                  .results = f.results,
                                                  .unapplied = &tail,
                                                  .save = save};
    struct zn_snapshot_writer writer;
    OK(zn_snapshot_writer_open(&writer, s.log.files.fd, &s.fault));
    OK(zn_snapshot_write(&writer, &contents));
    zn_snapshot_writer_close(&writer);
    OK(zn_fs_rename(s.log.files.fd, ZN_NEW_SNAPSHOT_NAME, name));
    zn_raft_command_drop(&members);
    zn_bytes_free(&tail);
}

static bool inspects_as_sound(const char *path)
{
    struct zn_inspection inspection = {0};
    OK(zn_inspect(&inspection, path, &s.fault));
    bool is_valid = inspection.is_valid;
    zn_inspection_free(&inspection);
    return is_valid;
}

static int restore(void)
{
    forge("backup");
    return zn_snapshot_restore(
        &s.log.files, path_of("raft/backup"),
        &(struct zn_restorer){.log = "",
                              .program = &(struct zn_program){.name = "kv", .version = 2}},
        &s.fault);
}

static int install(void)
{
    OK(store_set_origin(&s, &s.log, &(struct zn_log_origin){.group_id = LOG_ID}));
    forge(ZN_INCOMING_NAME);
    return zn_snapshot_install(&s.log.files, &(struct zn_raft_snapshot){INDEX, f.term, 0}, NULL,
                               &s.fault);
}

static void all_readers_return(int rc)
{
    store_open(&s);
    assert_int_equal(restore(), rc);
    assert_int_equal(inspects_as_sound(path_of("raft/backup")), rc == 0);
    assert_int_equal(install(), rc);
    assert_int_equal(size_of("snapshot-9") > 0, rc == 0);
    assert_int_equal(s.log.files.metadata.snapshot_index, rc == 0 ? INDEX : 0);

    struct zn_snapshot_reader reader;
    struct zn_scrub scrub = {.kind = ZN_DATAFILE_SNAPSHOT};
    OK(store_snapshot(&s, &(struct zn_raft_snapshot){.index = INDEX}));
    forge("snapshot-9");
    assert_int_equal(zn_scrub_log_step(&scrub, &s.log.files, &s.fault), rc);
    assert_int_equal(zn_snapshot_recover(&reader, s.log.files.fd, &s.log.files.metadata, &s.fault),
                     rc);
    zn_snapshot_close(&reader);
    assert_int_equal(inspects_as_sound(directory), rc == 0);
    store_close(&s);
}

CASE(values_at_their_limits_are_sound)
{
    f = sound;
    all_readers_return(0);
}

#define CORRUPT(name, edit)                                                                        \
    CASE(name)                                                                                     \
    {                                                                                              \
        f = sound;                                                                                 \
        edit;                                                                                      \
        all_readers_return(ZMQNET_EPROTO);                                                         \
    }

CORRUPT(a_term_that_overflows, f.term = UINT64_MAX)
CORRUPT(a_tail_of_another_program, f.tail_program.name[0] = 'x')
CORRUPT(a_tail_out_of_order, f.tail_indexes[2] = 6)
CORRUPT(a_tail_beyond_the_snapshot, f.tail_indexes[2] = INDEX + 1)
CORRUPT(checksums_that_end_early, f.results.checksums.last_index = --f.results.checksums.n)
CORRUPT(an_entry_without_a_checksum, f.results.checksums.n--)
CORRUPT(more_checksums_than_entries, f.results.checksums.first_index++)
CORRUPT(checksums_of_no_version, f.results.checksums.version = 0)
CORRUPT(a_version_that_begins_in_the_future, f.results.version_index++)
CORRUPT(too_many_sessions, f.table.sessions_n = ZN_RAFT_ANSWERS_MAX + 1)
CORRUPT(a_truncated_table, f.table.results_n = 3)
CORRUPT(a_horizon_in_the_future, f.table.horizon = INDEX + 1)
CORRUPT(a_session_of_nobody, f.table.sessions[0].origin = 0)
CORRUPT(a_session_twice, f.table.sessions[0].origin = 6)
CORRUPT(a_session_that_begins_in_the_future, f.table.sessions[0].horizon = INDEX + 1)
CORRUPT(a_session_that_ends_in_the_future, f.table.sessions[0].last_index = INDEX + 1)
CORRUPT(a_result_without_a_session, f.table.results[0].origin = 7)
CORRUPT(a_result_twice, f.table.results[0].seq = 2)
CORRUPT(a_result_of_no_entry, f.table.results[0].index = 0)
CORRUPT(a_result_in_the_future, f.table.results[0].index = INDEX + 1)
CORRUPT(a_negative_code, f.table.results[0].code = (uint32_t)-2)
CORRUPT(too_high_a_code, f.table.results[1].code++)
CORRUPT(an_unknown_flag, f.table.results[0].code = 2 * LOST)
CORRUPT(a_lost_result_with_a_reply, f.table.results[1].code = LOST)
CORRUPT(too_long_a_reply, f.table.results[1].bytes++)

CASE(a_backup_that_this_replica_could_not_go_on_with_is_refused)
{
    store_open(&s);
    f = sound;
    f.tail_program.version = 3;
    assert_int_equal(restore(), ZMQNET_ECONFIG);
    assert_says(&s, "version 3");
    f = sound;
    f.term = ZN_RAFT_TERM_MAX;
    assert_int_equal(restore(), ZMQNET_ECONFIG);
    assert_says(&s, "is impossibly high for the current date");
    store_close(&s);
}

CASE(a_service_is_not_advised_to_set_an_option_that_it_lacks)
{
    store_open(&s);
    f = sound;
    forge("backup");
    for (int is_service = 0; is_service <= 1; is_service++) {
        const struct zn_program program = {.name = "kv", .is_transactional = is_service};
        const struct zn_restorer restorer = {.log = "other", .program = &program};
        int rc = zn_snapshot_restore(&s.log.files, path_of("raft/backup"), &restorer, &s.fault);
        assert_int_equal(rc, ZMQNET_ECONFIG);
        assert_says(&s, is_service ? "under its old name" : "`restore_other_log`");
    }
    store_close(&s);
}

CASE(a_leader_cannot_send_the_snapshot_of_another_log)
{
    store_open(&s);
    f = sound;
    f.group_id++;
    assert_int_equal(install(), ZMQNET_EPROTO);
    store_close(&s);
}
