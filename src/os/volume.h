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
 * The group can write the root, and the administrator has put it there: it is root's, or is mounted
 * in a directory that only root can change. So no user can make others trust a directory.
 *
 * Below a root that everybody can write, the files of outsiders inherit the group, too. There a
 * member marks its directories with the setuid bit, which means nothing else for them. Only chmod()
 * sets it, and that clears the setgid bit for an outsider. Nothing else of others is trusted.
 *
 * Any thread; may block. What cannot be examined is in no volume.
 */
#ifndef ZN_OS_VOLUME_H
#define ZN_OS_VOLUME_H

#include <stdbool.h>
#include <sys/types.h>

/* Whether the file `fd` of the directory `dir` is in a volume, and nobody outside of its group can
 * change it. Then its owner does not matter. A directory is its own `dir`. */
bool zn_volume_has(int dir, int fd);
/* The same for a file that was opened by this path. */
bool zn_volume_has_path(const char *path, int fd);
/* In a volume, adds `rights` of the group to the file, whatever the umask; unless it lies in a
 * directory that the group may not write. Some file systems have fixed modes, so nothing fails. */
void zn_volume_share(int dir, int fd, mode_t rights);
/* The same for the subdirectory `fd` of `dir`. */
void zn_volume_share_subdirectory(int dir, int fd);
/* As zn_fs_mkdir(), and shares the new directory. */
int zn_volume_mkdir(const char *path);

#endif
