/* SPDX-License-Identifier: MIT */
/*
 * One mesh, driven by hand: the test is the clock, the network, every other replica and the
 * handler. Each step is followed by mesh_check(), and must not have allocated.
 */
#ifndef ZN_TESTS_MESH_DRIVER_H
#define ZN_TESTS_MESH_DRIVER_H

#include "base/limits.h"
#include "mesh/core/internal.h"

#define INCARNATION_OF_CLIENT 0x77u

/* A message that was sent, on a connection. */
struct driver_sent {
    struct zmqnet_id id;
    uint64_t low_watermark;
};

/* A DONE, or a REPLY with what it says. */
struct driver_result {
    zn_return_address return_address;
    int status;
    uint32_t have;
    struct zmqnet_delivery deliveries[ZN_REPLICAS_MAX]; /* without their replies */
    size_t deliveries_n, reply_bytes;
    enum zmqnet_cause cause;
};

struct driver {
    struct zn_mesh *m;
    zmqnet_peers *peers;
    struct zn_actions out;
    uint64_t now_us;
    struct zn_set alive; /* peers that answer pings in drive_for() */
    struct zn_set unanswered_pings;
    uint64_t hello_number;
    size_t steps_unchecked;

    /* how often, since the beginning; replies are answers to others, and refusals */
    size_t sent[ZN_KINDS], requests_to[ZN_REPLICAS_MAX];
    uint64_t proved; /* the origin of the last client that has proved one */
    size_t deliveries, replies, dones, progresses, reloads, notifications, dials;

    /* the last one */
    struct driver_sent to[ZN_REPLICAS_MAX]; /* REQUEST or SUBMIT */
    zn_connection connection;
    uint64_t token;
    uint32_t channel; /* of a delivery */
    enum zmqnet_sender sender;
    struct driver_result done, reply;
};

/* The incarnation of replica p when it was first started. */
static inline uint64_t incarnation_of(int p) { return 0x1000u + (uint64_t)p; }

static inline uint64_t counted(const struct driver *d, enum zn_counter c)
{
    return d->m->counts.at[c];
}

/* Replicas are r0, r1, ... self -1: a client. Of the config only what is not 0 differs from the
 * default; via counts for clients alone. */
struct driver *drive_open(int n, int self, struct zn_mesh_config config);
/* The same after drive_greet_all(). */
struct driver *drive_open_greeted(int n, int self, struct zn_mesh_config config);
void drive_close(struct driver **d);
struct zn_blob *drive_blob(size_t bytes);

int drive(struct driver *d, struct zn_event e);
void drive_flush(struct driver *d);
void drive_tick(struct driver *d);
/* Time passes: each timer is due at its own time, what is ready leaves, d->alive answer pings. */
void drive_for(struct driver *d, uint64_t us);

/* ---- connections ---- */
/* Ours, to a peer; HELLO comes next. */
void drive_dialled(struct driver *d, int peer);
void drive_dial_failed(struct driver *d, int peer);
void drive_closed(struct driver *d, int peer);
/* On the connection to a peer. */
void drive_peer_msg(struct driver *d, int peer, struct zn_msg msg);
/* Dialled, and HELLO answered. */
void drive_greet(struct driver *d, int peer, uint64_t incarnation);
/* All others, in their first incarnation. They answer pings from now on. */
void drive_greet_all(struct driver *d);
/* The answer to the last REQUEST to this peer. */
void drive_answer_from(struct driver *d, int peer, int code, struct zn_blob *body);
void drive_reply_from(struct driver *d, int peer, struct zmqnet_id id, int code,
                      struct zn_blob *body);
void drive_request(struct driver *d, int from, struct zmqnet_id id);

/* ---- clients and unauthenticated connections ---- */
struct zn_msg drive_msg(enum zn_type type, enum zn_kind kind, const char *sender);
void drive_msg_from(struct driver *d, zn_return_address from, struct zn_msg msg);
/* HELLO of a replica that has dialled us. */
void drive_hello_from(struct driver *d, zn_return_address from, int peer, uint64_t incarnation);
void drive_bye_from(struct driver *d, zn_return_address from, const char *sender,
                    uint64_t incarnation);
void drive_submit(struct driver *d, zn_return_address from, struct zmqnet_id id);

/* ---- our user and our handler ---- */
/* timeout 0: five seconds; attempts 0: one. */
void drive_call(struct driver *d, struct zn_call_spec spec);
/* A request to one replica. */
void drive_ask(struct driver *d, int target);
/* What was delivered last. */
void drive_answer(struct driver *d, int code, struct zn_blob *body);

#endif
