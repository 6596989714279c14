/* SPDX-License-Identifier: MIT */
/* The mode of the local socket, with a C library that cannot change it without following links. */
#include "unit.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "os/fs.h"
#include "os/local_socket.h"
#include "os/socket.h"

static bool replaces_socket_with_link;

/* As in glibc 2.28, and in later versions and musl without /proc. */
int fchmodat(int dir, const char *name, mode_t mode, int flags)
{
    if (flags == 0)
        return (int)syscall(SYS_fchmodat, dir, name, mode);
    if (replaces_socket_with_link) {
        char other[PATH_MAX];
        assert_non_null(realpath("other", other));
        assert_int_equal(unlinkat(dir, name, 0), 0);
        assert_int_equal(symlinkat(other, dir, name), 0);
    }
    errno = ENOTSUP;
    return -1;
}

static mode_t mode_of(const char *name)
{
    struct stat file;
    assert_int_equal(stat(name, &file), 0);
    return file.st_mode & 0777;
}

/* Returns the mode of the file `name` while the socket listens. */
static mode_t listen_and_look(mode_t of_directory, mode_t mask, const char *name)
{
    char path[] = "/tmp/zmqnet-test-socket-XXXXXX";
    assert_non_null(mkdtemp(path));
    assert_int_equal(chmod(path, of_directory), 0);
    assert_int_equal(chdir(path), 0);
    int dir = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY);
    const mode_t previous = umask(mask);
    int other = zn_fs_open(dir, "other", O_CREAT | O_WRONLY);
    int listener = zn_local_socket_listen(dir, path);
    umask(previous);
    assert_true(listener >= 0);
    int client = zn_local_socket_connect(path);
    assert_int_equal(client < 0, replaces_socket_with_link);
    const mode_t mode = mode_of(name);

    if (client >= 0)
        zn_socket_close(client);
    zn_socket_close(listener);
    zn_fs_close(&other);
    zn_fs_close(&dir);
    assert_int_equal(unlink("other"), 0);
    assert_int_equal(unlink(ZN_LOCAL_SOCKET_NAME), 0);
    assert_int_equal(chdir("/"), 0);
    assert_int_equal(rmdir(path), 0); /* nothing else is left */
    return mode;
}

TEST(the_socket_admits_the_group_under_any_umask)
{
    static const mode_t masks[] = {0, 022, 077, 0277};
    replaces_socket_with_link = false;
    for (size_t i = 0; i < sizeof masks / sizeof *masks; i++) {
        assert_int_equal(listen_and_look(0770, masks[i], ZN_LOCAL_SOCKET_NAME), 0660);
        assert_int_equal(listen_and_look(0750, masks[i], ZN_LOCAL_SOCKET_NAME), 0600);
    }
}

TEST(a_link_in_the_place_of_the_socket_is_not_followed)
{
    replaces_socket_with_link = true;
    assert_int_equal(listen_and_look(0770, 022, "other"), 0600);
}
