/* SPDX-License-Identifier: MIT */
/* Setting aside and deleting, in each layout of a directory, and with a crash in every call. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "disk/files/aside.h"
#include "storage_driver.h"
#include "unit/files.h"
#include "unit/unit.h"

#define COPY "aside-0000002a"

enum layout { PLAIN, LINK, OVERLAY, LAYOUTS_N };

/* The files of a data directory. The first is its manifest. */
static const char *const data[] = {
    "MANIFEST",          "wal-1",           "wal-2",          "raft-a/METADATA",
    "raft-a/snapshot-7", "raft-b/METADATA", "raft-b/moved-1",
};
constexpr size_t DATA_N = sizeof data / sizeof *data;

static int dir = -1;

static const char *in(const char *parent, const char *name)
{
    static char path[256];
    snprintf(path, sizeof path, "%s/%s", parent, name);
    return path;
}

static bool exists(const char *path) { return faccessat(dir, path, F_OK, 0) == 0; }

static bool is_link(const char *path)
{
    struct stat file;
    return fstatat(dir, path, &file, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(file.st_mode);
}

static void make(const char *path) { assert_int_equal(mkdirat(dir, path, 0700), 0); }

static void touch(const char *path)
{
    const int fd = openat(dir, path, O_CREAT | O_WRONLY, 0600);
    assert_int_equal(write(fd, "x", 1), 1);
    close(fd);
}

static void fill(const char *path)
{
    make(in(path, "raft-a"));
    make(in(path, "raft-b"));
    for (size_t i = 0; i < DATA_N; i++)
        touch(in(path, data[i]));
}

static size_t count_data(const char *path)
{
    size_t n = 0;
    for (size_t i = 0; i < DATA_N; i++)
        n += exists(in(path, data[i]));
    return n;
}

static void reset(enum layout layout)
{
    close(dir);
    assert_int_equal(files_remove_directory(directory), 0);
    assert_int_equal(mkdir(directory, 0700), 0);
    dir = open(directory, O_RDONLY | O_DIRECTORY);
    if (dir < 0)
        abort();
    make(layout == LINK ? "disk" : "log");
    if (layout == LINK)
        assert_int_equal(symlinkat("disk", dir, "log"), 0);
    fill("log");
    files_pin_directories(layout == OVERLAY ? EXDEV : 0);
}

/* In memory if possible, because no power fails. */
static int set_up(void **)
{
    return directory_make_in("/dev/shm") == 0 ? 0 : directory_make_in("/tmp");
}

#define ASIDE(name) TEST_WITH(name, set_up, directory_remove)

/* Runs `step` in a process that ends after `calls_n` calls. Returns whether it ended early. */
static bool crashes(int (*step)(void), int calls_n)
{
    int status;
    const pid_t child = fork();
    if (child == 0) {
        files_exit(calls_n);
        _exit(step() == 0 ? 1 : 2);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_in_range(status, 0, 1 << 8);
    return status == 0;
}

static void assert_whole_or_without_manifest(const char *path)
{
    if (exists(in(path, "MANIFEST")))
        assert_int_equal(count_data(path), DATA_N);
}

static int move_log(void) { return zn_aside_move(dir, "log", COPY); }

ASIDE(a_move_is_finished_after_a_crash_or_an_error_in_any_call)
{
    for (int run = 0; run < 2 * LAYOUTS_N; run++) {
        const enum layout layout = (enum layout)(run / 2);
        const char *copy = layout == LINK ? "disk/" COPY : COPY;
        bool was_cut = true;
        for (int n = 0; was_cut; n++) {
            reset(layout);
            if (run % 2 == 0) {
                was_cut = crashes(move_log, n);
            } else {
                files_fail(n, 1, EIO);
                const int error = move_log();
                was_cut = files_end();
                assert_true(error == 0 || error == EIO);
            }
            assert_whole_or_without_manifest("log");
            assert_whole_or_without_manifest(copy);
            assert_int_equal(move_log(), 0);
            assert_int_equal(count_data(copy), DATA_N);
            assert_int_equal(count_data("log"), 0);
            assert_int_equal(is_link("log"), layout == LINK);
        }
    }
}

ASIDE(a_move_of_release_0_5_0_is_finished)
{
    reset(LINK);
    make("log/" COPY);
    assert_int_equal(renameat(dir, "log/MANIFEST", dir, "log/" COPY "/MANIFEST"), 0);
    assert_int_equal(renameat(dir, "log/wal-1", dir, "log/" COPY "/wal-1"), 0);
    assert_int_equal(move_log(), 0);
    assert_int_equal(count_data("log/" COPY), DATA_N);
}

ASIDE(a_repeated_move_keeps_the_copy_if_the_directory_was_made_again)
{
    reset(PLAIN);
    assert_int_equal(move_log(), 0);
    make("log");
    assert_int_equal(move_log(), 0);
    assert_int_equal(count_data(COPY), DATA_N);
}

ASIDE(a_linked_subdirectory_keeps_its_place)
{
    reset(PLAIN);
    assert_int_equal(renameat(dir, "log/raft-a", dir, "disk"), 0);
    assert_int_equal(symlinkat("../disk", dir, "log/raft-a"), 0);
    assert_int_equal(move_log(), 0);
    assert_true(is_link("log/raft-a") && count_data("log") == 0);
    assert_true(exists("disk/" COPY "/METADATA") && exists("log/" COPY "/MANIFEST"));
}

ASIDE(a_link_to_a_missing_disk_is_not_moved)
{
    reset(LINK);
    assert_int_equal(renameat(dir, "disk", dir, "elsewhere"), 0);
    assert_int_equal(move_log(), ENOENT);
    assert_true(is_link("log"));
}

static int rename_shard(void) { return zn_aside_rename(dir, "log/raft-a", "log/deleted-raft-a"); }

ASIDE(an_interrupted_rename_on_overlayfs_is_resumed_or_has_not_begun)
{
    bool was_cut = true;
    for (int n = 0; was_cut; n++) {
        reset(OVERLAY);
        was_cut = crashes(rename_shard, n);
        assert_int_equal(zn_aside_resume_rename(dir, "log/raft-a", "log/deleted-raft-a"), 0);
        assert_true(exists("log/raft-a") ? was_cut && count_data("log") == DATA_N
                                         : exists("log/deleted-raft-a/snapshot-7"));
    }
}

ASIDE(the_check_changes_nothing_and_names_an_obstacle)
{
    struct zn_fault fault;
    int refusals_n = 0;
    reset(PLAIN);
    bool was_cut = true;
    for (int n = 0; was_cut; n++) {
        files_fail(n, 1, EROFS);
        const int rc = zn_aside_check(dir, "log", &fault);
        was_cut = files_end();
        assert_int_equal(rc != 0, was_cut);
        refusals_n += rc != 0 && fault.error == EROFS && strcmp(fault.file, "log/raft-b") == 0;
        assert_int_equal(count_data("log"), DATA_N);
    }
    assert_true(refusals_n > 0);
    assert_false(exists("aside-00000000") || exists("log/aside-00000000"));
}

static int delete_log(void) { return zn_aside_delete(dir, "log"); }

ASIDE(a_deletion_is_resumed_and_spares_foreign_files_and_copies)
{
    for (enum layout layout = 0; layout < LAYOUTS_N; layout++) {
        bool was_cut = true;
        for (int n = 0; was_cut; n++) {
            reset(layout);
            make("log/lost+found");
            touch("log/raft-a/notes");
            touch("log/raft-a.backup");
            make("log/" COPY);
            touch("log/" COPY "/wal-1");
            was_cut = crashes(delete_log, n);
            assert_whole_or_without_manifest("log");
            assert_int_equal(zn_aside_resume_delete(dir, "log"), 0);
            assert_int_equal(count_data("log"), n == 0 ? DATA_N : 0);
            assert_true(exists("log/lost+found") && exists("log/raft-a/notes"));
            assert_true(exists("log/raft-a.backup") && exists("log/" COPY "/wal-1"));
            assert_int_equal(is_link("log"), layout == LINK);
        }
    }
}

ASIDE(a_deletion_is_not_resumed_in_a_directory_that_is_in_use_again)
{
    reset(PLAIN);
    assert_true(crashes(delete_log, 1));
    touch("log/MANIFEST");
    assert_int_equal(zn_aside_resume_delete(dir, "log"), 0);
    assert_int_equal(count_data("log"), DATA_N);
}

ASIDE(files_backups_and_the_remains_of_release_0_5_0_are_deleted)
{
    reset(PLAIN);
    touch("cluster.json");
    make("recovery");
    touch("recovery/raft-a.backup");
    touch("recovery/" ZN_NEW_BACKUP_PREFIX "1");
    assert_int_equal(renameat(dir, "log", dir, "deleted"), 0);
    assert_int_equal(zn_aside_delete(dir, "cluster.json"), 0);
    assert_int_equal(zn_aside_delete_backups(dir, "recovery"), 0);
    assert_int_equal(zn_aside_resume_delete(dir, "log"), 0);
    assert_false(exists("cluster.json") || exists("recovery") || exists("deleted"));
}

static int count_copy(const struct zn_old_copy *copy, void *n)
{
    *(int *)n += copy->bytes > 0 && copy->time_us > 0;
    return 0;
}

static int count_copies(void)
{
    int n = 0;
    assert_int_equal(zn_aside_each_copy(directory, count_copy, &n), 0);
    return n;
}

static int delete_copy(const struct zn_old_copy *copy, void *)
{
    return zn_aside_delete_copy(copy);
}

static int delete_copies(void) { return zn_aside_each_copy(directory, delete_copy, nullptr); }

ASIDE(a_half_deleted_copy_has_no_manifest)
{
    bool was_cut = true;
    for (int n = 0; was_cut; n++) {
        reset(PLAIN);
        assert_int_equal(move_log(), 0);
        was_cut = crashes(delete_copies, n);
        assert_whole_or_without_manifest(COPY);
        assert_int_equal(delete_copies(), 0);
        assert_false(exists(COPY));
    }
}

ASIDE(deleting_copies_follows_no_link_and_spares_foreign_files)
{
    reset(PLAIN);
    make(COPY);
    touch(COPY "/wal-1");
    touch(COPY "/notes");
    make(COPY "/removed-5-raft-c");
    touch(COPY "/removed-5-raft-c/METADATA");
    assert_int_equal(symlinkat("../log/raft-a", dir, COPY "/raft-a"), 0);
    assert_int_equal(symlinkat("log", dir, "aside-00000001"), 0);
    make("aside-old");
    fill("aside-old");
    make("removed-6-raft");
    touch("removed-6-raft/snapshot-1");
    assert_int_equal(count_copies(), 2);
    assert_int_equal(delete_copies(), 0);
    assert_int_equal(count_copies(), 0);
    assert_true(count_data("log") == DATA_N && count_data("aside-old") == DATA_N);
    assert_true(exists(COPY "/notes"));
    assert_false(exists(COPY "/removed-5-raft-c") || exists("removed-6-raft"));
}

ASIDE(a_copy_is_not_filled_and_deleted_at_once)
{
    reset(OVERLAY);
    make(COPY);
    touch(COPY "/wal-9");
    const int fd = openat(dir, COPY, O_RDONLY | O_DIRECTORY);
    assert_int_equal(flock(fd, LOCK_EX), 0);
    assert_int_equal(delete_copies(), EWOULDBLOCK);
    assert_int_equal(move_log(), EWOULDBLOCK);
    assert_true(exists(COPY "/wal-9") && count_data("log") == DATA_N);
    close(fd);
}
