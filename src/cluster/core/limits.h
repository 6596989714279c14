/* SPDX-License-Identifier: MIT */
/* The limits of this layer. mesh/peers/limits.h has those of invitations, keys and epochs. */
#ifndef ZN_CLUSTER_CORE_LIMITS_H
#define ZN_CLUSTER_CORE_LIMITS_H

#include "base/limits.h"

/* The most machines in a managed cluster. */
#define ZN_MACHINES_MAX 48
/* The most logs of which a machine can know, including those that its program leaves closed. */
#define ZN_CATALOG_MAX 128
/* The most epochs of clones that a machine remembers. */
#define ZN_REJECTED_EPOCHS_MAX 32
/* How many machines vote if their invitations name no role. */
#define ZN_DEFAULT_VOTERS 7
/* A token is valid for this long, before and after its time of issue. */
#define ZN_TOKEN_WINDOW_S 3600
/* The most addresses in a token. */
#define ZN_TOKEN_CONTACTS_MAX 6

static_assert(ZN_MACHINES_MAX <= ZN_RAFT_MEMBERS_MAX && ZN_MACHINES_MAX < 64,
              "every machine fits into a log, and a set of machines is a 64-bit mask");

#endif
