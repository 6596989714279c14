/* SPDX-License-Identifier: MIT */
/*
 * Volumes that belong to a group rather than to a user, as Kubernetes hands them over (fsGroup).
 * The next pod may have another uid, and with OnRootMismatch nobody adjusts the files before.
 *
 * A directory is in such a volume if it, and each one above it up to the volume's root,
 *
 *   - has the setgid bit and the same group, of which this process is a member, and
 *   - cannot be changed by everybody, except for a root that is a mount point.
 *
 * The volume's root must be writable by the group, and must have been set up by the administrator:
 * either the superuser owns it, or it is mounted in a directory that only the superuser can change.
 * An ordinary user therefore cannot make others trust a directory.
 *
 * Below a root that everybody can write, the files of outsiders inherit the group, too. There a
 * member marks its directories with the setuid bit, which has no other meaning for a directory.
 * Only chmod() sets that bit, and chmod() by an outsider clears the setgid bit. Nothing else that
 * other users own is trusted there.
 *
 * Any thread; may block. A file that cannot be examined counts as outside any volume.
 */
#ifndef ZN_OS_VOLUME_H
#define ZN_OS_VOLUME_H

#include <sys/types.h>

/* Returns whether the file `fd` in the directory `dir` is in a volume, and nobody outside the
 * volume's group can change it. If so, the file's owner does not matter. To check a directory, pass
 * it as both `dir` and `fd`. */
bool zn_volume_has(int dir, int fd);
/* Like zn_volume_has(), for a file that was opened by this path. */
bool zn_volume_has_path(const char *path, int fd);
/* If the file is in a volume, grants `rights` to its group, whatever the umask. Does nothing if the
 * file is in a directory that the group may not write. Errors are ignored, because some file
 * systems have fixed modes. */
void zn_volume_share(int dir, int fd, mode_t rights);
/* Like zn_volume_share(), for the subdirectory `fd` of `dir`. */
void zn_volume_share_subdirectory(int dir, int fd);
/* Shares a directory that has no data yet, and that the program may have made under its umask. A
 * directory that the group cannot enter stays private. */
void zn_volume_adopt(int fd);
/* As zn_fs_mkdir(), and shares the new directory. */
int zn_volume_mkdir(const char *path);

#endif
