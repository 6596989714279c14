/* SPDX-License-Identifier: MIT */
/*
 * The model of who may join and who may call. It has a roster for each version of each document.
 *
 * When a machine stores a new version, the model finds the edit that has made it. It checks that
 * the edit was asked for and is allowed, and applies the edit to the previous roster. The result
 * must equal the new version. The rules come from cluster/core/edit.h and zmqnet_cluster.h, but the
 * model calls no code of cluster/core.
 */
#ifndef ZN_SIM_MANAGED_ADMISSION_H
#define ZN_SIM_MANAGED_ADMISSION_H

#include "sim/managed/operations.h"
#include "sim/managed/roster.h"

/* Allows the edits that the operation needs. The permission does not end, because a request may
 * still wait in a queue after its caller has returned. */
void sim_admission_allow(const struct sim_operation *operation, const struct sim_host *host);
/* Checks a document that the host is about to store. */
void sim_admission_check_store(const struct sim_host *host, const struct zn_document *document);

/* Returns the roster of a version, or NULL if no machine has tried to store that version. */
const struct sim_roster *sim_admission_roster(uint64_t epoch, uint64_t version);
/* Returns the key's entry in the last stored version that has one, or NULL. */
const struct sim_entry *sim_admission_last_entry(const struct sim_key *key);

enum sim_expiry {
    SIM_EXPIRY_NONE,
    SIM_EXPIRY_POSSIBLE, /* it depends on the moment, or on which machine leads */
    SIM_EXPIRY_CERTAIN,
};

/* Returns whether the invitation was expired by the clocks of the machines since `since_us`. */
enum sim_expiry sim_admission_expiry(const struct sim_entry *invitation, uint64_t since_us);

#endif
