/* SPDX-License-Identifier: MIT */
/*
 * A table of locks with a time to live (leases, as in Chubby and etcd). Clients send lines:
 *
 *     appends    acquire NAME TTL_MS    replies TOKEN, unless the lock is held
 *                renew NAME TOKEN       the time to live begins again
 *                release NAME TOKEN
 *                work NAME TOKEN        a job under that lock; replies how many were accepted
 *     query      holder NAME            replies TOKEN, unless the lock is free
 *
 * A token is the term and the index of the transaction that has acquired the lock, as in "3.17".
 * Later holders have higher ones. A timer calls `expire NAME`, which clients cannot call.
 */
#ifndef LOCKS_H
#define LOCKS_H

#include <zmqnet_service.h>

#define LOCKS_NAME_MAX 32
#define LOCKS_TTL_MAX_MS 3600000

enum locks_code { LOCKS_OK, LOCKS_INVALID, LOCKS_HELD, LOCKS_NOT_HELD };

/* Runs about once a second, at the replica that leads. One that was paused or partitioned may run
 * it beside its successor: whatever it writes to has to refuse terms below the highest so far. */
typedef void locks_job(uint64_t term, void *arg);

/* Their `arg` is the service. */
extern const struct zmqnet_raft_options locks_callbacks;
extern const struct zmqnet_core_options locks_core;

/* Free it with free(). NULL: no memory. */
struct locks *locks_new(locks_job *job, void *job_arg);
/* Runs the job if it is due. Call it about ten times a second, from one thread. */
void locks_tick(struct locks *service);

#endif
