/* SPDX-License-Identifier: MIT */
/* What fs.c has beyond os/fs.h. */
#ifndef ZN_SIM_KERNEL_FS_H
#define ZN_SIM_KERNEL_FS_H

/* Of a file or directory that this process has open. */
struct sim_inode *sim_fs_inode(int fd);

#endif
