/* SPDX-License-Identifier: MIT */
/* Whose files a process trusts: its own and root's, unless others may touch them; and how it reads them. */
#include "unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "os/file.h"

TEST(trust_in_a_file_depends_on_its_owner_and_mode)
{
    const uid_t self = geteuid(), other = self + 1;
    const struct {
        enum zn_file_use use;
        uid_t owner;
        mode_t mode;
        const char *remedy; /* NULL: trusted */
    } rows[] = {
        {ZN_FILE_SETTINGS, self, 0644, NULL},
        {ZN_FILE_SETTINGS, 0, 0644, NULL},
        {ZN_FILE_SETTINGS, self, 0664, "chmod go-w f"},
        {ZN_FILE_SETTINGS, 0, 0646, "chmod go-w f"},
        {ZN_FILE_SETTINGS, other, 0600, "Run as that user"},
        {ZN_FILE_SECRET, self, 0600, NULL},
        {ZN_FILE_SECRET, 0, 0440, NULL}, /* systemd, Kubernetes */
        {ZN_FILE_SECRET, 0, 0444, "chmod 600 f"},
        {ZN_FILE_SECRET, 0, 0460, "chmod 600 f"},
        {ZN_FILE_SECRET, self, 0604, "chmod 600 f"},
        {ZN_FILE_SECRET, other, 0600, "Run as that user"},
        {ZN_FILE_DATA_DIR, self, 0775, NULL},
        {ZN_FILE_DATA_DIR, 0, 02775, NULL}, /* a volume of Kubernetes */
        {ZN_FILE_DATA_DIR, self, 0777, "chmod o-w f"},
        {ZN_FILE_DATA_DIR, other, 0700, "Run as that user"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct stat file = {.st_uid = rows[i].owner, .st_mode = rows[i].mode};
        char text[ZN_FILE_FAULT_MAX];
        const char *fault = zn_file_fault(&file, "f", rows[i].use, text);
        if (!fault != !rows[i].remedy || (fault && !strstr(fault, rows[i].remedy)))
            fail_msg("row %zu: %s", i, fault ? fault : "trusted");
    }
}

TEST(a_suggested_command_names_the_whole_path_or_is_left_out)
{
    const struct stat file = {.st_uid = geteuid(), .st_mode = 0644};
    char text[ZN_FILE_FAULT_MAX], path[400] = "";
    assert_non_null(
        strstr(zn_file_fault(&file, "-a b", ZN_FILE_SECRET, text), "chmod 600 ./'-a b'"));
    memset(path, 'x', sizeof path - 1);
    assert_string_equal(zn_file_fault(&file, path, ZN_FILE_SECRET, text),
                        "other users can read this secret. Change its mode to 600");
}

/* A replica that reads its key again would else stand still for ever. */
TEST(a_pipe_has_no_writer)
{
    char path[64], text[8];
    struct stat file;
    size_t n = 1;
    snprintf(path, sizeof path, "/tmp/zmqnet-test-pipe-%d", (int)getpid());
    assert_int_equal(mkfifo(path, 0600), 0);
    assert_int_equal(zn_file_read(path, O_NONBLOCK, text, sizeof text, &n, &file), 0);
    assert_int_equal(n, 0);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(zn_file_read(path, 0, text, sizeof text, &n, &file), ENOENT);
    assert_int_equal(zn_file_read("/dev/zero", 0, text, sizeof text, &n, &file), EFBIG);
}
