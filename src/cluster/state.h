/* SPDX-License-Identifier: MIT */
/*
 * What a machine stores about itself, in the file ZN_MACHINE_FILE of its directory. The same file
 * is the peers file and the key file of the clients that run beside the machine. Each change
 * replaces the whole file, so a change of several members is atomic. The functions block.
 */
#ifndef ZN_CLUSTER_STATE_H
#define ZN_CLUSTER_STATE_H

#include "cluster/core/catalog.h"
#include "cluster/core/view.h"
#include "mesh/curve/pair.h"

#define ZN_MACHINE_FILE_COPY "cluster.copy.json"

enum zn_standing_in_cluster {
    ZN_UNJOINED, /* the machine was started with a token, and has never belonged to a cluster */
    ZN_JOINED,
    ZN_REMOVED, /* this and the next are fenced */
    ZN_SUPERSEDED,
};

struct zn_machine_state {
    enum zn_standing_in_cluster standing;
    bool awaits_set_up; /* nobody has created its logs, and it has neither joined nor recovered */
    char name[ZN_NAME_MAX + 1];
    /* The program's option `name` when a join gave the machine another name. That option then does
     * not count as a wish to rename the machine. */
    char given_name[ZN_NAME_MAX + 1];
    char listen_host[ZN_HOST_MAX + 1]; /* where it last listened on the network; "": never */
    char address[ZN_ENDPOINT_MAX + 1]; /* where its own clients reach it */

    struct zn_key_pair *keys;
    struct zn_key_pair *next_keys; /* during a rotation; otherwise NULL */
    /* The key for the cluster that the machine last asked to join, or NULL. It is stored first, so
     * that a retry with the same token presents the same key. */
    struct zn_key_pair *join_keys;
    uint8_t join_invitation[ZN_KEY_BYTES];
    uint8_t used_invitation[ZN_KEY_BYTES]; /* of the last successful join; all zero: none */

    /* A join or a recovery has committed. The next open renames the directory of the logs after
     * this id, and deletes the system log. 0: nothing is to be set aside. */
    uint64_t aside_id;
    bool resets_system_log;
    bool restores;         /* the logs start from the backups in ZN_RECOVERY_DIR */
    bool restores_as_copy; /* with `restores`: a copy is being refreshed from its original */

    /* Only the known and the lost logs are stored. Without them, a machine that has lost the
     * directory of its logs would begin empty logs, and would look healthy. */
    struct zn_catalog catalog;
    uint64_t wal_id; /* identifies the directory that has had the known logs */

    /* The machines that the last recovery has dropped. */
    size_t dropped_n;
    struct zn_dropped_machine {
        char name[ZN_NAME_MAX + 1];
        uint8_t key[ZN_KEY_BYTES];
        char address[ZN_ENDPOINT_MAX + 1];
    } dropped[ZN_MACHINES_MAX];
    struct zn_rejected_epochs rejected;

    struct zn_document document; /* empty while the machine is UNJOINED */
};

/* Frees the keys. */
void zn_state_clear(struct zn_machine_state *state);

/* Returns the machine's own entry in the document. The machine must not be UNJOINED. */
static inline struct zn_machine *zn_state_self(struct zn_machine_state *state)
{
    int index = zn_document_find(&state->document, state->name);
    assert(index >= 0);
    return &state->document.machines[index];
}

/* Returns the life in which the machine is between its operations, and after a restart. */
[[nodiscard]] enum zn_life zn_state_life(const struct zn_machine_state *state);

/* Returns whether the machine is a cluster of one that has never had anything to do with another
 * machine or a client. */
bool zn_state_is_new_cluster(const struct zn_machine_state *state);

/* Reads the state into a zeroed struct. Returns 0, 1 if the directory has no state, or the code of
 * `diag`. */
int zn_state_load(struct zn_machine_state *state, const char *dir, struct zmqnet_diag *diag);
/* Returns whether the file and its copy differ or cannot be read. Storing repairs both. */
bool zn_state_needs_repair(const char *dir);
/* Returns 0, or an errno. After an error, a restart may find either the old state or the new. */
int zn_state_store(const struct zn_machine_state *state, const char *dir);

/* Builds the peers file for the machine's node. Unless the machine is JOINED, that file lists only
 * the machine itself. Returns 0 or ZMQNET_ENOMEM. */
int zn_state_peers(const struct zn_machine_state *state, zmqnet_peers **peers);

#endif
