/* SPDX-License-Identifier: MIT */
/*
 * Reads the files in which machines and clients store the cluster document, and checks each file
 * that a machine stores:
 *
 *   - The file is durable before it gets its name, and that name is durable before the machine
 *     uses the document or the key in it.
 *   - Each epoch and version of a cluster has one content.
 *   - A machine never returns to an earlier version of its epoch.
 *   - The peers file in it gives each key the rights that the model of admission.h expects.
 */
#ifndef ZN_SIM_MANAGED_DOCUMENTS_H
#define ZN_SIM_MANAGED_DOCUMENTS_H

#include <jansson.h>

#include "sim/kernel/disk.h"
#include "sim/managed/roster.h"

/* The parts of a document that the operator needs. All zero means that there is no document. */
struct sim_document {
    uint64_t epoch; /* the id of the last epoch */
    uint64_t version;
    uint64_t content;  /* a hash of the whole document; 0 at a client */
    uint32_t machines; /* a bit for each host that the document lists */
    /* The address of each machine, as in struct sim_machine. 0 for a name or for loopback. */
    uint32_t addresses[SIM_REPLICAS_MAX];
};

/* Returns the document that is in the host's file now. */
struct sim_document sim_documents_at(const struct sim_host *host);
/* Returns the model's roster of that document, or NULL if there is no document. */
const struct sim_roster *sim_documents_roster(const struct sim_host *host);
/* Returns the key in the file of a machine or in a grant, which must exist. */
const struct sim_key *sim_documents_key(const struct sim_host *host, const char *path);
/* Returns the whole file, which must exist. Free it with json_decref(). */
json_t *sim_documents_read(const struct sim_host *host);
/* Returns whether the machine's file says that it is fenced, and would survive a power loss. */
bool sim_documents_has_durable_fence(const struct sim_host *host);
/* Checks the file `from`, which is about to be renamed to `to`. */
void sim_documents_check_rename(int dir, const char *from, const char *to);
/* Checks the file from which the calling process has just opened its machine. */
void sim_documents_check_opened(void);
/* Checks the version and the key that the calling machine is about to pass to its node. */
void sim_documents_check_in_use(uint64_t version, const struct sim_key *key);
/* Kills the victim as soon as `observer` stores a document that lists it. With an `observer` of
 * NULL, any machine counts. */
void sim_documents_kill_when_listed(struct sim_host *victim, const struct sim_host *observer);

#endif
