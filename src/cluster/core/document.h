/* SPDX-License-Identifier: MIT */
/*
 * The cluster document: everything on which the machines of a managed cluster must agree. Each
 * machine derives its peers file from the document. docs/internals/cluster.md explains the design.
 *
 * This layer only makes decisions. Time, randomness and the other machines reach it as arguments.
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   catalog.c   which logs a machine has, how each opens, and what blocks an operation
 *   life.c      what a machine is doing, and what may follow
 *   edit.c      the rules for changing the document
 *   view.c      what the machines report about themselves, and what an answer means
 *   token.c     the text of a token
 *   document.c  the document, its JSON, and the peers file that follows from it
 */
#ifndef ZN_CLUSTER_CORE_DOCUMENT_H
#define ZN_CLUSTER_CORE_DOCUMENT_H

#include "cluster/core/limits.h"
#include "mesh/peers/json.h"
#include "mesh/peers/peers.h"

/* A role that an invitation leaves open. No peers file can name this value. */
#define ZN_ROLE_DEFAULT ZMQNET_ROLE_LEARNER

enum zn_machine_phase {
    ZN_MACHINE_JOINING, /* it only observes, until it has caught up */
    ZN_MACHINE_SETTLED,
    ZN_MACHINE_LEAVING, /* it has the role `none`, and is dropped when no log needs it */
    ZN_MACHINE_STOLEN,  /* it is leaving, and its key is already retired */
};

struct zn_machine {
    char name[ZN_NAME_MAX + 1];
    struct zn_keys keys;   /* two during a rotation, with the new key last */
    uint64_t since;        /* the version that added it, which tells machines of one name apart */
    enum zmqnet_role role; /* from its invitation; see zn_document_role() */
    enum zn_machine_phase phase;
    char first_address[ZN_ENDPOINT_MAX + 1]; /* "HOST:PORT", when it joined */
    /* Where this machine looks for it now. This hint is not part of the document's JSON or of its
     * version, because repairing an address must not need a majority. */
    char address[ZN_ENDPOINT_MAX + 1];
};

struct zn_invitation {
    uint8_t key[ZN_KEY_BYTES]; /* the public half of the key in the token */
    enum zmqnet_role role;
    uint64_t issued_s; /* by the wall clock of the system log's leader */
    bool is_used;
    uint8_t admitted[ZN_KEY_BYTES]; /* if it is used: the only key that it admits */
};

struct zn_retired_key {
    uint8_t key[ZN_KEY_BYTES];
    char name[ZN_NAME_MAX + 1];
    bool is_of_client;
};

/* The logs that have begun in the cluster. Without this list, a log whose last copy has left with
 * its machine would begin again, empty. A cluster of one needs no list, because its machine has
 * every log. A leader of 0.5.0 drops the list, and a later leader builds it again. */
struct zn_listed_logs {
    size_t n;
    struct zn_listed_log {
        char name[ZN_NAME_MAX + 1];
        bool is_orphan; /* its last copy was on a stolen machine, or one that a recovery dropped */
    } at[ZN_RAFT_LOGS_MAX];
};

/* All keys are distinct, and so are the names of all machines and clients. */
struct zn_document {
    struct zn_lineage lineage;
    size_t machines_n, clients_n, invitations_n, retired_n;
    struct zn_machine machines[ZN_MACHINES_MAX]; /* in the order in which they joined */
    struct zn_owner clients[ZN_KEYED_CLIENTS_MAX];
    struct zn_invitation invitations[ZN_INVITATIONS_MAX];
    struct zn_retired_key retired[ZN_RETIRED_KEYS_MAX]; /* oldest first */
    struct zn_listed_logs logs;
};

/* A set of machines has a bit for each index in `machines`. */
static inline uint64_t zn_machine_bit(size_t index) { return UINT64_C(1) << index; }

static inline bool zn_machine_is_leaving(const struct zn_machine *machine)
{
    return machine->phase >= ZN_MACHINE_LEAVING;
}

/* These return an index, or -1. */
int zn_document_find(const struct zn_document *document, const char *name);
int zn_document_find_key(const struct zn_document *document, const uint8_t key[ZN_KEY_BYTES]);
int zn_document_find_client(const struct zn_document *document, const char *name);
int zn_document_find_invitation(const struct zn_document *document,
                                const uint8_t key[ZN_KEY_BYTES]);
int zn_listed_logs_find(const struct zn_listed_logs *logs, const char *name);
/* Does nothing if the log is not listed. */
void zn_listed_logs_erase(struct zn_listed_logs *logs, const char *name);
/* Returns in how many places the document has this key, whether valid or retired. */
size_t zn_document_count_key(const struct zn_document *document, const uint8_t key[ZN_KEY_BYTES]);

/* Returns the role that the machine should now have in every log. */
enum zmqnet_role zn_document_role(const struct zn_document *document, size_t machine);
/* Returns the set of the machines that should now have this role. */
uint64_t zn_document_with_role(const struct zn_document *document, enum zmqnet_role role);
/* Parses the role of an invitation, where "" is ZN_ROLE_DEFAULT. */
bool zn_role_parse(const char *text, enum zmqnet_role *role);

/* Copies the address hints of the machines that both documents have. */
void zn_document_keep_addresses(struct zn_document *next, const struct zn_document *last);

/* The functions that return JSON return NULL if memory is short. */
json_t *zn_document_to_json(const struct zn_document *document);
/* Returns false if the JSON is not a valid document. */
bool zn_document_from_json(const json_t *object, struct zn_document *document);

/* For whom zn_document_addresses() writes. All zero stands for this machine itself. */
struct zn_audience {
    const char *self;       /* the name of this machine */
    const char *advertised; /* the address under which others reach it, or NULL or "" */
    const char *host;       /* a numeric address of this machine that the audience can reach */
};

/* Returns an object with the address of each machine, by name. For an audience on another host, a
 * loopback address becomes an address of this host. */
json_t *zn_document_addresses(const struct zn_document *document, struct zn_audience audience);
/* Takes the hints from such an object, as far as they are valid. */
void zn_document_set_addresses(struct zn_document *document, const json_t *addresses);

/* Returns the peers file for the document. Only the file of a machine lists invitations and retired
 * keys. */
json_t *zn_document_to_peers(const struct zn_document *document, struct zn_audience audience,
                             bool is_for_machine);

#endif
