/* SPDX-License-Identifier: MIT */
/*
 * Bounds the number of processes that one command or query can end.
 *
 * A call may crash the process that runs it, or hang until a watchdog ends that process. Its caller
 * cannot tell this from any other crash, and would retry it at one replica after the other. So the
 * caller keeps the call's *exposure*: the processes that have the call and have not answered.
 *
 *   1. A process has crashed if it did not announce a shutdown, and its address now refuses
 *      connections or belongs to a new process. Silence is no crash, because it may be a partition.
 *   2. A call ends as unknown when ZN_CRASHES_MAX processes of its exposure have crashed.
 *   3. A call goes to a further process only while fewer than ZN_CRASHES_MAX processes of its
 *      exposure have crashed or may still be running it. Otherwise a query that hangs would reach
 *      all replicas before the first of them ends. A process that is silent does not count.
 *   4. A replica that passes a call on, and sees the next process crash, returns the call and names
 *      that process. The caller alone counts, because several replicas may hold copies of the call.
 *   5. The exposure of a call that fails is remembered for a while, and passes to a retry of the
 *      same append, or to a repeat of the same query. That is how a watch is bounded. Only a query
 *      that was stopped is forgotten at once, because its repeat is a new call.
 *   6. A relayed client (mesh/loop/relay.h) loses all connections when its relay ends. A socket
 *      that refuses then says nothing about the other processes. The answers of rule 4 are lost
 *      too, so a relay that crashes joins the exposure of every call that was under way.
 *
 * isolation.h applies these rules to the calls of a client, mesh/loop/long_polls.c to blocking
 * queries, and log/calls to the calls that a replica passes on.
 */
#ifndef ZN_MESH_CORE_CRASHES_H
#define ZN_MESH_CORE_CRASHES_H

#include "mesh/core/limits.h"
#include "mesh/wire/exposure.h"

struct zn_mesh;
struct zn_log_response;

struct zn_crashes {
    uint64_t processes[ZN_CRASHED_PROCESSES_MAX]; /* a ring of those that have crashed last */
    uint64_t n;                                   /* how many were ever added to the ring */
    uint64_t relay; /* the last process known to relay this client's connections, or 0 */
    struct zn_remembered_exposure {
        uint64_t key, until_us;
        struct zn_exposure exposure;
    } remembered[ZN_REMEMBERED_EXPOSURES_MAX]; /* by the low bits of the key */
};

/* Records a crash, and lets the open calls follow. A crash may be recorded repeatedly. */
void zn_crashes_note(struct zn_mesh *m, uint64_t process);
/* A dial of the peer was refused. `is_reported` means that the relay has dialled, and says so. */
void zn_crashes_refused(struct zn_mesh *m, int peer, bool is_reported);
/* Has the calls with an exposure examined again, because the fate of a process has changed. */
void zn_crashes_review_calls(struct zn_mesh *m);
/* Returns an exposure that contains only the last process that has crashed. */
struct zn_exposure zn_crashes_last(const struct zn_mesh *m);

/* Returns whether the process has crashed, or has closed its connection without announcing a
 * shutdown and has not connected since. */
bool zn_crashes_is_presumed(const struct zn_mesh *m, uint64_t process);
/* Returns whether the process is among the first `n` crashes that were noted. */
bool zn_crashes_is_earlier(const struct zn_mesh *m, uint64_t process, uint64_t n);
/* Returns the processes of the exposure that have crashed. */
struct zn_exposure zn_crashes_among(const struct zn_mesh *m, const struct zn_exposure *exposure);

static inline uint32_t zn_crashes_count(const struct zn_mesh *m, const struct zn_exposure *exposure)
{
    const struct zn_exposure crashed = zn_crashes_among(m, exposure);
    return zn_exposure_count(&crashed);
}

/* Returns whether the call may be sent to the peer. */
bool zn_crashes_admit(const struct zn_mesh *m, struct zn_exposure exposure, int peer);
/* The call is being sent to the peer. */
void zn_crashes_expose(const struct zn_mesh *m, struct zn_exposure *exposure, int peer);
/* The peer has answered without a result. `response` is nullptr if its log was not asked. */
void zn_crashes_answered(struct zn_mesh *m, struct zn_exposure *exposure, int peer,
                         const struct zn_log_response *response);

/* `key` identifies an append or a query. Remembering an empty exposure forgets the key. */
void zn_crashes_remember(struct zn_mesh *m, uint64_t key, struct zn_exposure exposure);
struct zn_exposure zn_crashes_recall(const struct zn_mesh *m, uint64_t key);

#endif
