/* SPDX-License-Identifier: MIT */
/* The functions that fs.c provides in addition to those of os/fs.h. */
#ifndef ZN_SIM_KERNEL_FS_H
#define ZN_SIM_KERNEL_FS_H

/* Returns the inode of a file or directory that this process has open. */
struct sim_inode *sim_fs_inode(int fd);

#endif
