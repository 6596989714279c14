/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/mapping.h"

static char directory[32], path[64];

static void begin(void)
{
    snprintf(directory, sizeof directory, "/tmp/zn-mapping-XXXXXX");
    assert_non_null(mkdtemp(directory));
    snprintf(path, sizeof path, "%s/note", directory);
}

static void end(void)
{
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(directory), 0);
}

/* Returns the wait status of a child that maps the file, and then calls `run`. */
static int in_child(void (*disposition)(int), void (*run)(volatile char *mapping))
{
    pid_t pid = fork();
    if (pid == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){});
        signal(SIGBUS, disposition);
        volatile char *mapping = zn_mapping_open(directory, "note");
        if (mapping)
            run(mapping);
        _exit(mapping ? 0 : 1);
    }
    int status;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return status;
}

static void store_and_die(volatile char *mapping)
{
    mapping[7] = 'x';
    raise(SIGKILL);
}

TEST(a_store_outlives_its_process)
{
    begin();
    assert_true(WIFSIGNALED(in_child(SIG_DFL, store_and_die)));
    char *mapping = zn_mapping_open(directory, "note");
    assert_int_equal(mapping[7], 'x');
    zn_mapping_close(mapping);
    struct stat file;
    assert_int_equal(stat(path, &file), 0);
    assert_int_equal(file.st_mode & 0777, 0600);
    end();
}

#ifndef __SANITIZE_ADDRESS__ /* which keeps SIGBUS for itself in our runs */
static void truncate_and_store(volatile char *mapping)
{
    if (truncate(path, 0) != 0)
        _exit(2);
    mapping[7] = 'y';
}

static void fault_elsewhere(volatile char *mapping)
{
    volatile char *beyond = mmap(nullptr, 1, PROT_READ, MAP_SHARED, memfd_create("empty", 0), 0);
    *mapping = *beyond;
}

static void exit_with_3(int) { _exit(3); }

TEST(a_truncated_file_does_not_end_the_process)
{
    begin();
    assert_int_equal(in_child(SIG_DFL, truncate_and_store), 0);
    assert_int_equal(in_child(exit_with_3, truncate_and_store), 0);
    end();
}

TEST(other_faults_reach_the_disposition_of_the_program)
{
    begin();
    assert_int_equal(WTERMSIG(in_child(SIG_DFL, fault_elsewhere)), SIGBUS);
    assert_int_equal(WEXITSTATUS(in_child(exit_with_3, fault_elsewhere)), 3);
    end();
}
#endif

TEST(a_file_that_cannot_be_mapped_is_only_an_error)
{
    begin();
    assert_int_equal(mkfifo(path, 0600), 0);
    assert_null(zn_mapping_open(directory, "note"));
    assert_int_equal(unlink(path), 0);
    assert_int_equal(symlink("elsewhere", path), 0);
    assert_null(zn_mapping_open(directory, "note"));
    end();
}
