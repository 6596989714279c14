/* SPDX-License-Identifier: MIT */
/*
 * What the peers file of a managed cluster contains beyond a hand-edited one. src/cluster derives
 * that file from the cluster's document, and puts these additions into one member of its root.
 */
#ifndef ZN_MESH_PEERS_MANAGED_H
#define ZN_MESH_PEERS_MANAGED_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "base/key.h"
#include "mesh/peers/limits.h"

#define ZN_MANAGED_MEMBER "zmqnet_cluster"
/* In the directory of a machine: its own peers file, and the data directories of the program's logs
 * and of the system log. */
#define ZN_MACHINE_FILE "cluster.json"
#define ZN_MACHINE_LOGS "log"
#define ZN_MACHINE_SYSTEM_LOG "cluster"

/* Identifies one version of a cluster's document. */
struct zn_lineage {
    uint64_t cluster_id; /* 0: the machine belongs to no cluster yet */
    /* A random id for the creation, and one for each recovery, with the latest last. The oldest
     * ids are dropped when the array is full. */
    uint64_t epochs[ZN_EPOCHS_MAX];
    size_t epochs_n;
    uint64_t version;
};

/* How another lineage relates to ours. */
enum zn_kinship {
    ZN_KIN_SAME,
    ZN_KIN_OLDER, /* this and the next have our epoch, but another version */
    ZN_KIN_NEWER,
    ZN_KIN_ANCESTOR,
    ZN_KIN_DESCENDANT,
    ZN_KIN_SIBLING, /* both have recovered, without knowing of each other */
    ZN_KIN_UNRELATED,
};

enum zn_kinship zn_lineage_compare(const struct zn_lineage *theirs, const struct zn_lineage *ours);

struct json_t;
/* Returns a new object, to which the caller may add members, or NULL if memory is short. */
struct json_t *zn_lineage_to_json(const struct zn_lineage *lineage);
bool zn_lineage_from_json(const struct json_t *object, struct zn_lineage *lineage);

/* A key that belongs to no machine and no client. It reaches at most the cluster module. */
struct zn_guest {
    uint8_t key[ZN_KEY_BYTES];
    enum zn_guest_kind {
        ZN_GUEST_INVITED,
        ZN_GUEST_RETIRED, /* the key of a machine */
        ZN_GUEST_REVOKED, /* the key of a client, which is refused */
    } kind;
};

struct zn_managed {
    bool is_on;
    struct zn_lineage lineage;
    size_t guests_n;
    struct zn_guest guests[ZN_INVITATIONS_MAX + ZN_RETIRED_KEYS_MAX];
    /* A key that the file does not name counts as retired. A recovery may have dropped machines
     * whose latest keys the survivor has never seen, and those machines need a notice too. */
    bool retires_strangers;
    /* The absolute path of the file, which also contains a secret key. "": it is not a file. */
    char path[PATH_MAX];
    char machine[ZN_NAME_MAX + 1]; /* the machine that owns the file, or "" for a client's file */
};

/* Reads the member ZN_MANAGED_MEMBER into `peers`. The replicas and the security must have been
 * read. Returns false if the member is invalid. */
bool zn_managed_read(const struct json_t *object, zmqnet_peers *peers);
/* Returns whether the file is that of a managed cluster. */
bool zn_peers_is_managed(const zmqnet_peers *peers);

#endif
