/* SPDX-License-Identifier: MIT */
/*
 * Runs the operations of zmqnet_cluster.h. Each runs in a new process on a machine, as the command
 * does, and so suffers the faults of that machine.
 */
#ifndef ZN_SIM_MANAGED_OPERATIONS_H
#define ZN_SIM_MANAGED_OPERATIONS_H

#include "sim/managed/fleet.h"
#include "sim/report.h"

#define SIM_OPERATIONS(X)                                                                          \
    X(CREATE, "create")                                                                            \
    X(INVITE, "invite")                                                                            \
    X(JOIN, "join")                                                                                \
    X(WAIT, "wait")                                                                                \
    X(REMOVE, "remove")                                                                            \
    X(MEET, "meet")                                                                                \
    X(ROTATE, "rotate")                                                                            \
    X(GRANT, "grant")                                                                              \
    X(REVOKE, "revoke")                                                                            \
    X(RECOVER, "recover")                                                                          \
    X(BACKUP, "backup") /* through zmqnet_cluster_connect() */                                     \
    X(HEALTH, "health") /* the same */                                                             \
    X(CALL, "call")     /* an append or a broadcast through zmqnet_cluster_connect() */

enum sim_operation_kind {
#define X(name, text) SIM_OPERATION_##name,
    SIM_OPERATIONS(X)
#undef X
};

struct sim_operation {
    enum sim_operation_kind kind;
    const char *name; /* of a machine or a client; for INVITE, of a role */
    const char *path; /* of a grant or a backup */
    unsigned log;     /* of a backup */
    bool is_stolen, sets_aside;
    char token[ZMQNET_TOKEN_MAX]; /* the result of INVITE, and the input of JOIN */
    struct zmqnet_recovery recovery;
    struct sim_reading *reading; /* receives the result of HEALTH */

    int rc; /* ZMQNET_EUNKNOWN if the machine has lost power */
    struct zmqnet_diag diag;
};

/* Makes one attempt at the host, and returns its result. MEET names all other machines. */
int sim_operation_try(struct sim_operation *operation, struct sim_host *host);
/* Repeats the operation until it succeeds. With a `host` of NULL, each attempt runs at any machine
 * of the cluster. */
void sim_operation_finish(struct sim_operation *operation, struct sim_host *host);
/* Pauses after a failed attempt, like sim_keep_waiting(). */
void sim_operation_back_off(const struct sim_operation *operation, uint64_t since_us);

#endif
