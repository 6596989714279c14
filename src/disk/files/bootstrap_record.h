/* SPDX-License-Identifier: MIT */
/*
 * What a replica stores about the bootstrap of a log. log/protocols/bootstrap.h and
 * log/protocols/identity.h describe the rules, and disk/files/metadata.h stores the record.
 */
#ifndef ZN_DISK_FILES_BOOTSTRAP_RECORD_H
#define ZN_DISK_FILES_BOOTSTRAP_RECORD_H

#include <stdint.h>

#define ZN_GENERATION_MAX (UINT64_C(1) << 62)

/* The backup id of a shard that the operator restarts without a backup. That is a restore of an
 * empty state, and follows the same rules. The id of a real backup is always odd. */
#define ZN_EMPTY_BACKUP_ID 2

#define ZN_ANCESTORS_MAX 16

/* The logs from which a log descends by restores. ids[0] is the log whose backup was restored,
 * ids[1] is the log from which that log was restored, and so on. Unused entries are 0.
 *
 * A log that is restored as a copy descends from no real log. Its only ancestor is the complement
 * of its own id, which marks it, and its descendants, as a copy. */
struct zn_ancestors {
    uint64_t ids[ZN_ANCESTORS_MAX];
};

/* All Raft groups of a log carry its identity. */
struct zn_identity {
    uint64_t log_id; /* random; 0: the replica belongs to no log yet */
    struct zn_ancestors ancestors;
    /* The generation of one shard, which each restore of the shard raises. It is 0 for anything but
     * a restored shard. */
    uint64_t generation;
};

static inline int zn_ancestors_count(const struct zn_ancestors *ancestors)
{
    int n = 0;
    while (n < ZN_ANCESTORS_MAX && ancestors->ids[n] != 0)
        n++;
    return n;
}

static inline struct zn_ancestors zn_ancestors_of_copy(uint64_t log_id)
{
    return (struct zn_ancestors){{~log_id}};
}

/* Returns the id of the copy that this log is or descends from, or 0. */
static inline uint64_t zn_identity_copy_id(const struct zn_identity *identity)
{
    const uint64_t *ids = identity->ancestors.ids;
    const int n = zn_ancestors_count(&identity->ancestors);
    const uint64_t oldest = n > 1 ? ids[n - 2] : identity->log_id;
    return n > 0 && ids[n - 1] == ~oldest ? oldest : 0;
}

/* Returns the number of ancestors, without the mark of a copy. */
static inline int zn_identity_real_ancestors_n(const struct zn_identity *identity)
{
    return zn_ancestors_count(&identity->ancestors) - (zn_identity_copy_id(identity) != 0);
}

/* Returns the ancestors of a log that is restored from a backup of `source`. */
static inline struct zn_ancestors zn_ancestors_after_restore(const struct zn_identity *source)
{
    struct zn_ancestors ancestors = {{source->log_id}};
    for (int i = 1; i < ZN_ANCESTORS_MAX; i++)
        ancestors.ids[i] = source->ancestors.ids[i - 1];
    const uint64_t copy_id = zn_identity_copy_id(source);
    if (copy_id != 0 && zn_ancestors_count(&source->ancestors) == ZN_ANCESTORS_MAX) {
        ancestors.ids[ZN_ANCESTORS_MAX - 2] = copy_id; /* the mark must not drop out */
        ancestors.ids[ZN_ANCESTORS_MAX - 1] = ~copy_id;
    }
    return ancestors;
}

static inline bool zn_identity_descends_from(const struct zn_identity *log,
                                             const struct zn_identity *ancestor)
{
    for (int i = zn_ancestors_count(&log->ancestors); i-- > 0;)
        if (log->ancestors.ids[i] == ancestor->log_id)
            return true;
    return false;
}

/* Whether the logs are the same, or one descends from the other. A common ancestor is not enough,
 * because it does not tell which of the two logs has replaced the other. */
static inline bool zn_identity_is_related(const struct zn_identity *a, const struct zn_identity *b)
{
    return a->log_id == b->log_id || zn_identity_descends_from(a, b) ||
           zn_identity_descends_from(b, a);
}

/* Whether the logs are related, or have a common ancestor. */
static inline bool zn_identity_shares_history(const struct zn_identity *a,
                                              const struct zn_identity *b)
{
    for (int i = zn_ancestors_count(&a->ancestors); i-- > 0;)
        if (zn_identity_descends_from(b, &(struct zn_identity){.log_id = a->ancestors.ids[i]}))
            return true;
    return zn_identity_is_related(a, b);
}

/* A prepare vote in a two-phase commit. All zero: the replica has not voted. */
struct zn_prepare_vote {
    uint64_t coordinator; /* the hash of the coordinator's name */
    uint64_t attempt;     /* random; the coordinator draws a new one for each attempt */
};

struct zn_bootstrap_record {
    struct zn_identity identity;
    uint64_t backup_id; /* the id of the backup from which the log started; 0: none */
    /* This replica's vote in the two-phase commit that bootstraps the log. It is all zero once the
     * log id is known. */
    struct zn_prepare_vote vote;
    /* The replica has evidence that the log was already bootstrapped, even if it does not know the
     * log's id. It therefore must not bootstrap an empty log. */
    bool log_exists;
    /* Used only by sharded logs. Some replica has seen a leader for every shard, so the log's
     * initial start is complete. From then on, a restore of the whole log no longer starts shards
     * from the backup, because the shards may have newer data. */
    bool has_run;
    /* This replica has stopped serving its copy of the log, because a peer has a log that was
     * restored from this log, or a later generation of this shard (log/protocols/identity.h). */
    bool has_yielded;
};

#endif
