/* SPDX-License-Identifier: MIT */
/*
 * The subject for managed clusters, which runs the plans with the setting `managed`. It shares the
 * kernel, the nemesis, the service manager and whitebox/ with the built-in subject. It has its own
 * program and history, because one run contains several clusters and several branches of a log.
 * docs/internals/simulator.md lists the checks. Each file calls only files further down.
 *
 *   swarm.c       draws the plan of a seed
 *   run.c         one run: creates the cluster, follows the steps, and checks liveness
 *   closed_logs.c the recipes in which a log is not opened
 *   clones.c      the recipes that run a copy of a machine
 *   reverts.c     the recipes that put old images of disks back
 *   damage.c      the recipes that corrupt and destroy files
 *   mishaps.c     the damage that is left to the health report, and the steps of its actions
 *   recoveries.c  the recipes that recover
 *   changes.c     the recipes that remove machines, and that change keys and addresses
 *   joins.c       the recipes that add machines
 *   operator.c    what all recipes need, such as waiting for the cluster to settle
 *   operations.c  runs an operation of zmqnet_cluster.h in a process of its own
 *   promises.c    checks the result of each operation that succeeds
 *   gate.c        sends requests to the cluster module with every key of the run
 *   thief.c       uses retired keys and invitations
 *   process.c     main() of machines and clients
 *   program.c     the replicated state machine, the handler, and the calls to both
 *   documents.c   checks the cluster documents that machines store
 *   admission.c   the model of who may join and call: checks each edit of a document
 *   roster.c      one version of a document in that model
 *   keyring.c     all keys of a run
 *   ledger.c      checks the history of each log
 *   fleet.c       what the operator knows about the machines
 */
#ifndef ZN_SIM_MANAGED_MANAGED_H
#define ZN_SIM_MANAGED_MANAGED_H

#include "sim/subject.h"

#define SIM_MANAGED_SEEDS 3900000000u /* from here to SIM_SHARDED_SEEDS, all seeds are managed */

extern const struct sim_subject sim_managed_subject;

/* Draws a small cluster, a few recipes, and faults around them. */
void sim_managed_draw(struct sim_plan *plan, uint32_t seed);
/* Adds random hardware and a few faults to a hand-written plan. */
void sim_managed_vary(struct sim_plan *plan, uint32_t seed);

#endif
