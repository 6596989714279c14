/* SPDX-License-Identifier: MIT */
/*
 * A roster is the model's form of one version of a cluster's document: a set of keys, each with
 * what it stands for. A key that the roster lacks stands for nothing.
 */
#ifndef ZN_SIM_MANAGED_ROSTER_H
#define ZN_SIM_MANAGED_ROSTER_H

#include <jansson.h>

#include "cluster/core/document.h"
#include "sim/managed/keyring.h"

/* A run stays below ZN_RETIRED_KEYS_MAX, so its documents never forget a retired key. */
constexpr size_t SIM_ROSTER_MAX = 200;

enum sim_standing {
    SIM_STANDING_MACHINE, /* a machine has two such entries during a rotation */
    SIM_STANDING_CLIENT,
    SIM_STANDING_INVITATION,
    SIM_STANDING_RETIRED, /* a former key of a machine */
    SIM_STANDING_REVOKED, /* a former key of a client */
};

/* A member that does not apply to the standing is zero. */
struct sim_entry {
    const struct sim_key *key;
    enum sim_standing standing;
    char name[ZN_NAME_MAX + 1];     /* all but an invitation */
    enum zmqnet_role role;          /* a machine or an invitation; may be ZN_ROLE_DEFAULT */
    enum zn_machine_phase phase;    /* a machine */
    uint64_t since;                 /* a machine: the version that added it */
    enum zmqnet_right right;        /* a client */
    uint64_t issued_s;              /* an invitation */
    const struct sim_key *admitted; /* an invitation that is used */
};

struct sim_roster {
    uint64_t epoch, version;
    uint64_t parent_epoch; /* the epoch that a recovery has ended; 0 in the first epoch */
    size_t entries_n;
    struct sim_entry entries[SIM_ROSTER_MAX];
};

#define SIM_EACH_ENTRY(entry, roster)                                                              \
    for (typeof(*(roster)->entries) *(entry) = (roster)->entries;                                  \
         (entry) < (roster)->entries + (roster)->entries_n; (entry)++)

struct sim_entry_text {
    char text[192];
};

void sim_roster_read(struct sim_roster *roster, const struct zn_document *document);
void sim_roster_add(struct sim_roster *roster, const struct sim_entry *entry);
/* Moves the last entry into the place of the key's entry. */
void sim_roster_erase(struct sim_roster *roster, const struct sim_key *key);

/* The next three functions return NULL if there is no such entry. */
const struct sim_entry *sim_roster_find(const struct sim_roster *roster, const struct sim_key *key);
const struct sim_entry *sim_roster_find_name(const struct sim_roster *roster,
                                             enum sim_standing standing, const char *name);
/* Returns an entry of `roster` that `other` lacks, or has in another form. */
const struct sim_entry *sim_roster_find_surplus(const struct sim_roster *roster,
                                                const struct sim_roster *other);

/* Returns a phrase such as "key 3 as the client c (send)". */
struct sim_entry_text sim_entry_text(const struct sim_entry *entry);

/* Fails the run unless the host's peers file, which decides whose calls its node accepts, has
 * exactly the keys and the roles of the roster. */
void sim_roster_check_peers(const struct sim_roster *roster, const struct sim_host *host,
                            const json_t *file);

#endif
