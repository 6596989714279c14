/* SPDX-License-Identifier: MIT */
/*
 * The manifest of a data directory: which segments the WAL must have, and which logs it serves.
 * Without it, a file that is gone would look like one that never was.
 */
#ifndef ZN_STORAGE_MANIFEST_H
#define ZN_STORAGE_MANIFEST_H

#include "base/limits.h"
#include "storage/mirror.h"

#define ZN_MANIFEST_SLOT_BYTES (128u << 10) /* holds the longest table of logs */

/* How far the WAL is known to reach. It may reach further: an append writes no manifest. */
struct zn_checkpoint {
    uint64_t first;   /* recovery begins with this segment; no log needs those before */
    uint64_t segment; /* the last one that is known to have records; 0: none is */
    uint64_t bytes;   /* where the known records of `segment` end */
};

struct zn_manifest {
    uint64_t wal_id; /* random; in every segment and batch */
    struct zn_checkpoint checkpoint;
    uint64_t last_segment; /* those from checkpoint.first up to here exist */
    uint64_t loss;         /* names the last quarantine; 0: there was none */
    uint64_t held_segment; /* those up to here go into quarantine when they are obsolete */
};

/* A log of the directory. Records with any other storage id do not count. */
struct zn_tenant {
    char log[ZN_NAME_MAX + 1];
    uint64_t storage_id;
    /* The WAL no longer answers for its records before this segment. If its metadata still expects
     * them there, they are lost. */
    uint64_t wal_first;
    uint64_t loss; /* the last one that may have cost it records; 0: it needs no quarantine */
};

/* All zero is empty. */
struct zn_tenants {
    struct zn_tenant *at;
    size_t n; /* ZN_DATADIR_LOGS_MAX at most */
};

/* NULL: there is none. */
struct zn_tenant *zn_tenants_find(const struct zn_tenants *tenants, const char *log);
/* In the place of the one with the same name, if any. Returns false if memory is short. */
bool zn_tenants_put(struct zn_tenants *tenants, const char *log, uint64_t storage_id);
void zn_tenants_remove(struct zn_tenants *tenants, struct zn_tenant *tenant);
void zn_tenants_free(struct zn_tenants *tenants);

/* In memory. `first` never goes back. */
void zn_manifest_set_checkpoint(struct zn_manifest *manifest,
                                const struct zn_checkpoint *checkpoint);

/* As their namesakes in storage/mirror.h. The caller frees the tenants that were read. */
int zn_manifest_read(int dir, struct zn_mirror *mirror, struct zn_manifest *manifest,
                     struct zn_tenants *tenants, struct zn_fault *fault);
int zn_manifest_write(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                      const struct zn_tenants *tenants, struct zn_fault *fault);
int zn_manifest_verify(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                       const struct zn_tenants *tenants, struct zn_fault *fault);

#endif
