/* SPDX-License-Identifier: MIT */
/*
 * The file system. Each function is the system call that its comment names, with that call's
 * arguments, result and errno. So whoever replaces this file at link time sees, and can fail,
 * every access to a file. Any thread; every call may block. None raises SIGXFSZ. Opening, read()
 * and syncing a file are retried after EINTR, which pipes and network file systems report.
 *
 * `dir` is the descriptor of a directory, or AT_FDCWD.
 */
#ifndef ZN_OS_FS_H
#define ZN_OS_FS_H

#include <fcntl.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

/* openat() with O_CLOEXEC and O_NOCTTY, closed on fork. A new file gets the mode 0600, whatever the
 * umask. */
int zn_fs_open(int dir, const char *name, int flags);
/* Closes *fd unless it is -1, and sets it to -1. Keeps errno. */
void zn_fs_close(int *fd);
/* dup3() with O_CLOEXEC. */
int zn_fs_dup(int fd, int to);

ssize_t zn_fs_read(int fd, void *data, size_t bytes);
ssize_t zn_fs_pread(int fd, void *data, size_t bytes, uint64_t offset);
ssize_t zn_fs_pwrite(int fd, const void *data, size_t bytes, uint64_t offset);
int zn_fs_fsync(int fd);
int zn_fs_fdatasync(int fd);
int zn_fs_syncfs(int fd);
int zn_fs_ftruncate(int fd, uint64_t bytes);
int zn_fs_fstat(int fd, struct stat *attributes);
/* flock() with LOCK_EX and LOCK_NB. */
int zn_fs_lock(int fd);
/* fcntl() with F_OFD_SETLK. `type` is F_RDLCK, F_WRLCK or F_UNLCK. */
int zn_fs_lock_byte(int fd, uint64_t offset, short type);
/* fcntl() with F_OFD_GETLK. Returns 1 if another open file has a lock in the range, 0, or -1. */
int zn_fs_is_locked(int fd, uint64_t offset, uint64_t bytes);
/* fcntl() that clears O_DIRECT. Fails with EINVAL if that is not set. */
int zn_fs_clear_direct(int fd);
/* posix_fadvise() with POSIX_FADV_DONTNEED, for the whole file. Only a hint. */
void zn_fs_drop_cache(int fd);

/* mkdirat() with the mode 0700, whatever the umask. */
int zn_fs_mkdir(int dir, const char *name);
/* fstatat() with AT_SYMLINK_NOFOLLOW. */
int zn_fs_lstat(int dir, const char *name, struct stat *attributes);
/* readlinkat() of a link that is open with O_PATH. */
ssize_t zn_fs_readlink(int fd, char *target, size_t bytes);
/* renameat(), with both paths relative to `dir`. */
int zn_fs_rename(int dir, const char *from, const char *to);
/* unlinkat() of a file. */
int zn_fs_unlink(int dir, const char *name);
/* unlinkat() of an empty directory. */
int zn_fs_rmdir(int dir, const char *name);
/* readdir(): calls `visit` with each name but "." and "..", in any order. `visit` must not add,
 * remove or rename entries. Returns 0, or -1 if the list may be incomplete. */
int zn_fs_list(int dir, void (*visit)(const char *name, void *arg), void *arg);
/* fstatvfs(): sets *bytes to the space that this user may still write. Fails with ENOSYS if the
 * file system does not report it. */
int zn_fs_free_bytes(int dir, uint64_t *bytes);

/* access() with F_OK, and realpath() into a buffer of PATH_MAX bytes. Used for configuration and
 * key files. */
int zn_fs_access(const char *path);
char *zn_fs_realpath(const char *path, char *resolved);
int zn_fs_fchown(int fd, uid_t owner, gid_t group);
int zn_fs_fchmod(int fd, mode_t mode);
/* geteuid(): who owns new files. */
uid_t zn_fs_user(void);
/* getegid() and getgroups(). */
bool zn_fs_is_in_group(gid_t group);
/* fgetxattr(): whether the file has a POSIX ACL beyond its mode. */
bool zn_fs_has_acl(int fd);

#endif
