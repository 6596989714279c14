/* SPDX-License-Identifier: MIT */
/*
 * The manifest is the record in which the core keeps the state of the rollout: the version of the
 * data, the release that each member has announced, the indexes, and the attempts to migrate.
 * deploy.h has the rules by which it changes.
 *
 * Two more records belong to it. The schema describes the types of the stored data. Only the
 * packages can read it, so the core stores it as bytes. The revision is a hash of the manifest and
 * the schema. It is a short record, so each call can afford to check whether either has changed.
 */
#ifndef ZN_SERVICE_CORE_MANIFEST_H
#define ZN_SERVICE_CORE_MANIFEST_H

#include "base/limits.h"
#include "service/core/release.h"

/* The states of an index, as X(name, text). The numbers are stored.
 *
 *     BUILDING --> BUILT --> IN_USE
 *         '----------'-----> FAILED
 *
 * Commands maintain the entries in every state but FAILED. Only an index that is IN_USE may make a
 * command fail. In the first two states, a row that does not fit makes the index fail instead. */
#define ZN_INDEX_STATES(X)                                                                         \
    X(BUILDING, "building")                                                                        \
    X(BUILT, "built")                                                                              \
    X(IN_USE, "in_use")                                                                            \
    X(FAILED, "failed")

enum zn_index_state {
#define ZN_INDEX_STATE_ENUM(name, text) ZN_INDEX_##name,
    ZN_INDEX_STATES(ZN_INDEX_STATE_ENUM)
#undef ZN_INDEX_STATE_ENUM
};

struct zn_stored_index {
    uint32_t id; /* the keys of its entries begin with ZN_RECORD_INDEX and these 4 bytes */
    enum zn_index_state state;
    struct zn_slice declaration; /* identifies the index; only the packages can read it */
    struct zn_slice error;       /* why it has FAILED */
};

struct zn_stored_member {
    struct zn_slice name;
    /* The last release that was accepted at this member (release.h), or empty. */
    struct zn_slice announcement;
    /* The indexes for which another release at this member is waiting, as a list of hashes. */
    struct zn_slice proposal;
};

/* The attempts of one release to migrate the data. */
struct zn_attempts {
    uint64_t release; /* zn_release_hash() */
    uint64_t term;    /* in which an attempt is running, or 0 */
    uint64_t log_id;  /* of the log in which the last attempt began */
    uint64_t failures_n, losses_n;
    bool is_backing_off;
    uint64_t ended_us; /* when the last attempt ended, by the clocks of the majority; 0: unknown */
    struct zn_slice error;
};

/* The slices point into a record, a step or a release. */
struct zn_core_manifest {
    bool is_stored;   /* otherwise the store is new, or was written without a manifest */
    uint32_t version; /* of the data. 0: the store is empty, and any release may use it */
    uint64_t schema_hash;
    bool has_orphans; /* there may be entries of indexes that are gone or have failed */

    uint32_t indexes_n, members_n, attempts_n;
    struct zn_stored_index indexes[ZN_INDEXES_MAX];
    struct zn_stored_member members[ZN_REPLICAS_MAX];
    struct zn_attempts attempts[ZN_FAILED_RELEASES_MAX]; /* the oldest first */
};

/* ---- the records ---- */

#define ZN_REVISION_BYTES_MAX 32
/* Returns an empty slice if no manifest is stored. */
struct zn_slice zn_core_manifest_revision(const struct zn_store *store);
/* Returns the same version as zn_core_manifest_read(), without reading the manifest. */
uint32_t zn_core_manifest_version(const struct zn_store *store);
void zn_core_manifest_read(struct zn_core_manifest *manifest, const struct zn_store *store);
void zn_core_manifest_write(struct zn_core_manifest *manifest, const struct zn_store *store);
/* Stores the schema. The manifest must be written afterwards. */
void zn_core_manifest_set_schema(struct zn_core_manifest *manifest, const struct zn_store *store,
                                 struct zn_slice schema);

void zn_core_manifest_encode(const struct zn_core_manifest *manifest, struct zn_writer *out);
/* Returns false if the input is malformed. */
bool zn_core_manifest_decode(struct zn_core_manifest *manifest, struct zn_slice in);

/* ---- searching: each returns NULL if there is no such element ---- */

struct zn_stored_index *zn_core_manifest_index(struct zn_core_manifest *manifest,
                                               struct zn_slice declaration);
struct zn_stored_member *zn_core_manifest_member(struct zn_core_manifest *manifest,
                                                 struct zn_slice name);
struct zn_attempts *zn_core_manifest_attempts_of(struct zn_core_manifest *manifest,
                                                 const struct zn_release *release);
struct zn_attempts *zn_core_manifest_running_attempt(struct zn_core_manifest *manifest);

/* Returns whether the release may run on this data: the data has the release's version, and all
 * indexes of the release are in use. */
bool zn_core_manifest_admits(struct zn_core_manifest *manifest, const struct zn_release *release);

#endif
