/* SPDX-License-Identifier: MIT */
/*
 * Gathers the facts for log/protocols/creation.h, and passes the operator's requests on to the
 * bootstrap. Under a peers file, this module also owns the stored request (disk/files/creation.h).
 * In a managed cluster, src/cluster does. log.h declares the functions for the layers above.
 */
#ifndef ZN_LOG_HOST_CREATION_H
#define ZN_LOG_HOST_CREATION_H

#include "os/worker.h"
#include "zmqnet.h"

struct zn_logs;

/* The stored requests of a node's logs. */
struct zn_stored_requests {
    bool may_exist; /* and no job has been submitted to delete them */
    struct zn_worker worker;
    struct zn_job job;
    int error; /* the result of the job */
};

void zn_stored_requests_open(struct zn_logs *logs);
/* Deletes the stored requests once no log needs them. Call it in each turn. */
void zn_stored_requests_turn(struct zn_logs *logs);
/* Blocks until a deletion has ended. */
void zn_stored_requests_close(struct zn_logs *logs);

/* Implements `create` of struct zn_module. `arg` is the struct zn_logs. */
int zn_logs_serve_creation(void *arg, bool *is_pending, struct zmqnet_diag *diag);

#endif
