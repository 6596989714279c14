/* SPDX-License-Identifier: MIT */
/* The rules of log/backup/rotation.h. The simulator checks them against power losses. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "disk/files/snapshot_file.h"
#include "log/backup/rotation.h"
#include "log/backup/schedule.h"
#include "unit/disk/files/storage_driver.h"
#include "unit/files.h"

#define OK(call) assert_int_equal(call, 0)
#define HOUR_S 3600u
#define NOW_S 1800000000u

static struct zn_rotation rotation;

static int set_up(void **state)
{
    OK(directory_make(state));
    rotation = (struct zn_rotation){
        .directory_fd = open(directory, O_RDONLY | O_DIRECTORY),
        .log = "Shop",
        .replica = "alpha",
        .log_id = 0xabc,
        .interval_s = HOUR_S,
        .keep = 3,
    };
    return 0;
}

static int tear_down(void **state)
{
    close(rotation.directory_fd);
    return directory_remove(state);
}

#define ROTATION(name) TEST_WITH(name, set_up, tear_down)

static int save_nothing(FILE *to, void *arg)
{
    (void)to, (void)arg;
    return 0;
}

static void write_as(const char *name, uint64_t log_id, struct zn_rotated_file file)
{
    struct zn_snapshot_writer writer;
    struct zn_fault fault;
    struct zn_raft_command *members = one_member();
    const struct zn_snapshot_contents contents = {.index = file.index,
                                                  .term = file.term,
                                                  .group_id = log_id,
                                                  .members = members,
                                                  .label.identity.log_id = log_id,
                                                  .save = save_nothing};
    OK(zn_snapshot_writer_open(&writer, rotation.directory_fd, &fault));
    OK(zn_snapshot_write(&writer, &contents));
    zn_snapshot_writer_close(&writer);
    zn_raft_command_drop(&members);
    OK(renameat(rotation.directory_fd, ZN_NEW_SNAPSHOT_NAME, rotation.directory_fd, name));
}

static struct zn_rotated_file put(const struct zn_rotation *owner, uint64_t index, uint64_t time_s)
{
    const struct zn_rotated_file file = {index, 1, time_s};
    char name[NAME_MAX + 1];
    zn_rotation_name(owner, file, name);
    write_as(name, owner->log_id, file);
    return file;
}

static void back_up(uint64_t index, uint64_t time_s, bool is_timed_by_clock)
{
    OK(zn_rotation_prune(&rotation, put(&rotation, index, time_s), is_timed_by_clock));
}

/* The indexes of the files, from the highest down, as in "9 7 4 ". */
static const char *indexes_of(const struct zn_rotation *owner)
{
    static char text[256];
    struct zn_rotated_file file = {.index = UINT64_MAX};
    size_t n = 0;
    text[0] = '\0';
    while (zn_rotation_find_newest(owner, file.index - 1, &file) == 0 && file.index != 0)
        n += (size_t)snprintf(text + n, sizeof text - n, "%d ", (int)file.index);
    return text;
}

static void count_name(const char *name, void *n)
{
    (void)name;
    ++*(int *)n;
}

static int files_n(void)
{
    int n = 0;
    OK(zn_fs_list(rotation.directory_fd, count_name, &n));
    return n;
}

ROTATION(a_name_contains_the_time_in_utc)
{
    static const struct {
        uint64_t time_s;
        const char *text;
    } times[] = {{0, "19700101T000000Z"},
                 {951868799, "20000229T235959Z"},
                 {1798761599, "20261231T235959Z"},
                 {4107542400, "21000301T000000Z"}};
    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        char name[NAME_MAX + 1], expected[NAME_MAX + 1];
        struct zn_rotated_file found;
        zn_rotation_name(&rotation, put(&rotation, i + 1, times[i].time_s), name);
        snprintf(expected, sizeof expected, "Shop-alpha-0000000000000abc-%012zu-%s.backup", i + 1,
                 times[i].text);
        assert_string_equal(name, expected);
        OK(zn_rotation_find_newest(&rotation, UINT64_MAX, &found));
        assert_int_equal(found.time_s, times[i].time_s);
    }
}

ROTATION(the_lowest_index_is_removed_whatever_the_clock_said)
{
    back_up(10, NOW_S + 9000 * HOUR_S, false);
    back_up(20, 5, false);
    back_up(30, NOW_S, false);
    back_up(40, 3 * HOUR_S, false);
    assert_string_equal(indexes_of(&rotation), "40 30 20 ");
    rotation.keep = 1;
    back_up(50, 0, false);
    assert_string_equal(indexes_of(&rotation), "50 ");
}

ROTATION(an_idle_log_keeps_its_older_backups)
{
    back_up(10, NOW_S, false);
    for (unsigned i = 1; i < 6; i++)
        back_up(20, NOW_S + i * HOUR_S, false);
    assert_string_equal(indexes_of(&rotation), "20 10 ");
    assert_int_equal(files_n(), 2);
}

ROTATION(backups_that_are_ahead_of_the_log_are_neither_removed_nor_counted)
{
    for (unsigned i = 1; i <= 3; i++)
        back_up(100 * i, NOW_S + i * HOUR_S, false);
    for (unsigned i = 1; i <= 4; i++)
        back_up(i, NOW_S + (10 + i) * HOUR_S, false);
    assert_string_equal(indexes_of(&rotation), "300 200 100 4 3 2 ");
}

ROTATION(restarts_with_a_wrong_clock_replace_only_their_own_backups)
{
    rotation.keep = 4;
    for (unsigned i = 1; i <= 4; i++)
        back_up(10 * i, NOW_S + i * HOUR_S, false);
    for (unsigned i = 1; i <= 6; i++)
        back_up(100 + i, i % 2 ? 20 + i : NOW_S + 4 * HOUR_S + i, true);
    assert_string_equal(indexes_of(&rotation), "106 30 20 10 ");
}

ROTATION(restarts_with_different_wrong_dates_keep_the_history)
{
    static const int hours[] = {9000, 100, -5000, 200, -9000, 7000};
    rotation.keep = 4;
    for (unsigned i = 1; i <= 4; i++)
        back_up(10 * i, NOW_S + i * HOUR_S, false);
    for (unsigned i = 0; i < 6; i++)
        back_up(101 + i, (uint64_t)((int64_t)NOW_S + hours[i] * (int64_t)HOUR_S), true);
    assert_string_equal(indexes_of(&rotation), "106 40 30 20 ");
}

ROTATION(other_files_are_left_alone)
{
    struct zn_rotation others[] = {rotation, rotation, rotation};
    others[0].log_id++;
    others[1].replica = "alpha-2";
    others[2].log = "Rota";
    for (size_t i = 0; i < 3; i++)
        put(&others[i], 1, NOW_S);

    char name[NAME_MAX + 1], copy[NAME_MAX + 8];
    const struct zn_rotated_file file = {2, 1, NOW_S};
    zn_rotation_name(&rotation, file, name);
    snprintf(copy, sizeof copy, "%s.keep", name);
    write_as(copy, rotation.log_id, file);
    write_as(name, rotation.log_id + 1, file);
    zn_rotation_name(&rotation, (struct zn_rotated_file){3, 1, NOW_S}, name);
    write_as(name, rotation.log_id, file);
    zn_rotation_name(&rotation, (struct zn_rotated_file){11, 1, NOW_S}, name);
    close(openat(rotation.directory_fd, name, O_CREAT | O_WRONLY, 0600));

    for (unsigned i = 1; i <= 5; i++)
        back_up(3 * i + 1, NOW_S + i * HOUR_S, false);
    assert_string_equal(indexes_of(&rotation), "16 13 10 ");
    assert_int_equal(files_n(), 3 + 7);
}

ROTATION(no_failed_call_removes_a_backup_that_should_stay)
{
    for (int n = 0;; n++) {
        for (unsigned i = 1; i <= 4; i++)
            put(&rotation, i, NOW_S + i * HOUR_S);
        const struct zn_rotated_file added = put(&rotation, 5, NOW_S + 5 * HOUR_S);
        files_fail(n, 1, EIO);
        (void)zn_rotation_prune(&rotation, added, false);
        bool has_failed = files_end();
        /* A file that could not be read is not counted, so an older one stays instead. */
        assert_memory_equal(indexes_of(&rotation), "5 4 3 ", 6);
        if (!has_failed)
            break;
    }
    assert_string_equal(indexes_of(&rotation), "5 4 3 ");
}

static void create(const char *name)
{
    close(openat(rotation.directory_fd, name, O_CREAT | O_WRONLY, 0600));
}

ROTATION(an_attempt_removes_only_its_own_predecessors_unfinished_file)
{
    char first[NAME_MAX + 1], second[NAME_MAX + 1], foreign[NAME_MAX + 1];
    struct zn_rotation other = rotation;
    other.replica = "bravo";
    OK(zn_rotation_begin(&other, foreign));
    create(foreign);
    OK(zn_rotation_begin(&rotation, first));
    create(first);
    OK(zn_rotation_begin(&rotation, second));
    assert_string_not_equal(first, second);
    assert_int_equal(files_n(), 1);
    OK(faccessat(rotation.directory_fd, foreign, F_OK, 0));
}

ROTATION(a_cancelled_rotation_leaves_the_files_of_its_successor)
{
    char name[NAME_MAX + 1];
    const struct zn_rotated_file added = put(&rotation, 5, NOW_S);
    put(&rotation, 5, NOW_S + HOUR_S);
    OK(zn_rotation_begin(&rotation, name));
    create(name);
    rotation.is_cancelled = true;
    assert_int_equal(zn_rotation_prune(&rotation, added, false), -1);
    assert_int_equal(zn_rotation_begin(&rotation, name), -1);
    assert_int_equal(files_n(), 3);
}

TEST(a_schedule_is_a_directory_and_settings)
{
    struct zmqnet_backup_schedule schedule;
    struct zmqnet_diag diag;
    char dir[PATH_MAX];
    OK(zn_backup_schedule_parse("a b/c=d", dir, &schedule, &diag));
    assert_string_equal(schedule.dir, "a b/c=d");
    assert_true(schedule.interval_s == 0 && schedule.keep == 0);
    OK(zn_backup_schedule_parse("/b,keep=28,every=1h30m", dir, &schedule, &diag));
    assert_string_equal(schedule.dir, "/b");
    assert_true(schedule.interval_s == 5400 && schedule.keep == 28);
    OK(zn_backup_schedule_parse(" /b c , Every = 6h,\tkeep= 3\r\n", dir, &schedule, &diag));
    assert_string_equal(schedule.dir, "/b c");
    assert_true(schedule.interval_s == 6 * 3600 && schedule.keep == 3);
    static const char *const bad[] = {"b every=6h",    "b;keep=3",  "every=6h,keep=3", "b,",
                                      "b,6h",          "b,keep=0",  "b,keep=",         "b,every=0",
                                      "b,every=500ms", "b,every=6", "b,often=1h"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(zn_backup_schedule_parse(bad[i], dir, &schedule, &diag), ZMQNET_EINVAL);
}
