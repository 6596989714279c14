/* SPDX-License-Identifier: MIT */
/* The ways in which a disk loses data. The recipes for a peers file and those for a managed cluster
 * share them. All functions run at the console. */
#ifndef ZN_SIM_RECIPES_DISKS_H
#define ZN_SIM_RECIPES_DISKS_H

#include "sim/kernel/disk.h"
#include "sim/world.h"

/* Flips a bit of the file, which must not be empty. Unless `is_one_bit`, the file is truncated,
 * deleted or made unreadable instead. `path` is that of the file's directory. */
void sim_disks_corrupt_file(struct sim_host *host, const char *path, const struct sim_link *file,
                            bool is_one_bit);
/* The same for a random file of this log, or of its WAL. It may find no file to corrupt. */
void sim_disks_corrupt_log(struct sim_host *host, unsigned log, bool is_one_bit);
/* Returns the file that has had the last append, or nullptr if there is no file. */
const struct sim_link *sim_disks_find_newest(const struct sim_links *files);
/* Makes a running replica verify the data directory of this log. */
void sim_disks_request_scrub(struct sim_host *host, unsigned log);

/* A copy of /data, such as a snapshot of a virtual machine. */
struct sim_image {
    struct sim_disk *disk;
    struct sim_state states[SIM_LOGS_MAX];
};

struct sim_image sim_disks_take_image(const struct sim_host *host);
/* The host must not be running. */
void sim_disks_put_back(struct sim_host *host, const struct sim_image *image);

#endif
