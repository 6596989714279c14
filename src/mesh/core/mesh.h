/* SPDX-License-Identifier: MIT */
/*
 * The mesh as one pure state machine: an event and the time go in, actions come out.
 *
 * The mesh knows no socket, thread, clock or environment, and allocates only in zn_mesh_open() and
 * zn_mesh_update(). The driver (node/ over real connections, tests/sim/mesh/ on a virtual clock)
 * does, for each turn:
 *
 *     now = the clock, before anything is read
 *     for each event:                zn_mesh_step(m, now, &event, out), carry out `out`
 *     zn_mesh_step(m, now, TICK)     due timers
 *     zn_mesh_step(m, now, FLUSH)    sends requests and answers; repeat while the result is 1
 *
 * The driver carries out the actions in their order, and does not call zn_mesh_step() meanwhile: a
 * handler's answer is the next event. Pointers in an action are valid until the next step.
 *
 * A connection accepts every message or is closed. Backpressure comes from the in-flight limit,
 * which bounds what can be buffered there.
 *
 * Connections. Two replicas share one connection, which either of them has dialled; mesh/core/link.c
 * decides which connection stays. Clients dial replicas. The mesh hears of an accepted connection
 * by its first message.
 */
#ifndef ZN_MESH_CORE_MESH_H
#define ZN_MESH_CORE_MESH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "base/scale.h"
#include "base/units.h"
#include "mesh/core/counters.h"
#include "mesh/core/limits.h"
#include "mesh/peers/peers.h"
#include "mesh/peers/revoked.h"
#include "mesh/wire/caller.h"
#include "mesh/wire/message.h"

/* Identifies a connection; 0: none. Numbers are not reused. The low bits are a slot, which is
 * unique among open connections. */
typedef uint64_t zn_connection;

#define ZN_SLOT_BITS 16
static inline uint32_t zn_conn_slot(zn_connection number)
{
    return number & ((1u << ZN_SLOT_BITS) - 1);
}

/* Where the answer to a message goes: a connection, and in the upper bits the envelope that the
 * answer needs. A connection is also the return address without an envelope. */
typedef uint64_t zn_return_address;

#define ZN_CONNECTION_BITS 40
static inline zn_connection zn_return_connection(zn_return_address to)
{
    return to & ((1ull << ZN_CONNECTION_BITS) - 1);
}

/* ---- events ---- */

enum zn_ask { ZN_ASK_ALL, ZN_ASK_ONE, ZN_ASK_STATUS };

/* A call of this node's own user. */
struct zn_call_spec {
    uint64_t tag; /* comes back in PROGRESS and DONE */
    enum zn_ask ask;
    /* ASK_ONE: the replica; from a client -1: the coordinator. ASK_STATUS (clients): the
     * replica. */
    int target;
    /* borrowed; the mesh takes its own reference. ASK_STATUS: the id of a message as text, to be
     * told the steps of this message; NULL: none. */
    struct zn_blob *body;
    uint64_t timeout_us; /* 0: already expired */
    uint32_t attempts;   /* > 0 */
    int32_t quorum;
    uint32_t channel;
    bool idempotent;
    bool has_fixed_deadline; /* the caller has set the timeout, so no long body extends it */
    /* Its answer may wait for a later call, so it does not count towards the in-flight limit. */
    bool is_query;
    /* Of a client's call for any replica: the one to prefer, plus 1; 0: none. */
    uint32_t preferred;
    /* Such a call stays with a replica that is slow, as long as that answers other calls. */
    bool is_sticky;
    /* For such a call; or NULL. Whether a final refusal promises that the handler has done nothing,
     * as ZMQNET_CODE_TRY_ANOTHER does. */
    bool (*is_declined)(const struct zmqnet_delivery *answer);
    /* Such a call stands for so many calls of the user: it takes as many consecutive ids, and
     * counts as these towards all limits. Each reply is a PROGRESS: interim ones, and the receipts
     * of all replicas. 0: it is no batch. */
    uint32_t batch_n;
    bool progress;  /* PROGRESS actions wanted */
    bool follow_up; /* ASK_ALL: a second DONE with the final outcomes, if there are stragglers */
    enum zn_reload reload; /* ASK_STATUS: the replica reads its configuration again first */
};

/* Of a DELIVER for a message without an answer. */
#define ZN_TOKEN_NONE UINT64_MAX

enum zn_event_type {
    ZN_EV_TICK = 1,
    ZN_EV_FLUSH,
    ZN_EV_REACHED, /* peer, rtt_us of the TCP handshake, cause: a problem of the path, or NONE */
    ZN_EV_MTU_OK,  /* peer: that problem has ended */
    ZN_EV_DIALLED, /* peer, connection: after DIAL; dialling has ended */
    ZN_EV_DIAL_FAILED,   /* peer, cause: no address of the peer answered; the next round follows */
    ZN_EV_CLOSED,        /* connection: lost, or closed by the other side */
    ZN_EV_PROGRESS,      /* connection: a chunk of a long message was transferred */
    ZN_EV_BODY_PROGRESS, /* id, connection: a chunk of this call's body or reply was transferred */
    ZN_EV_MSG,           /* from, msg */
    ZN_EV_COUNT,         /* counter: bad input was dropped */
    ZN_EV_BAD,           /* from, counter, code: a message could not be read; msg: only its body */
    ZN_EV_CALL,          /* call */
    ZN_EV_ANSWER,        /* token, code, body: the handler's */
    ZN_EV_INTERIM,       /* token, body: for the client, while the handler goes on */
    ZN_EV_REVOKED,       /* revoked: pass on nothing more for these keys */
    ZN_EV_DRAIN,         /* announce the shutdown, accept nothing new, finish what is open */
    ZN_EV_CLOSE,         /* settle all open calls now */
    ZN_EV_BYE,           /* send BYE to the peers */
};

struct zn_event {
    enum zn_event_type type;
    int peer;
    enum zmqnet_cause cause;
    uint32_t rtt_us;
    zn_connection connection;
    zn_return_address from;
    struct zn_msg *msg;            /* borrowed */
    struct zn_principal principal; /* MSG: the sender, as far as a key proves its name */
    struct zmqnet_id id;
    const struct zn_call_spec *call;
    const struct zn_revoked *revoked; /* borrowed */
    uint64_t token;
    int code;
    struct zn_blob *body; /* borrowed; the mesh takes its own reference */
    enum zn_counter counter;
    /* DIAL_FAILED, COUNT: of the other side, for notifications; NULL: unknown. */
    const char *address;
};

/* ---- actions ---- */

enum zn_action_type {
    ZN_ACT_SEND = 1, /* to, msg; or to, same */
    ZN_ACT_DIAL,     /* peer, at_once: connect repeatedly until DIALLED */
    ZN_ACT_UNDIAL,   /* peer: stop dialling */
    ZN_ACT_DROP,     /* connection: close, once all sent bytes are read; no CLOSED follows */
    /* peer, connection: the replica is at the other side. peer -1: a client, whose ids have this
     * origin. */
    ZN_ACT_PROVE,
    ZN_ACT_DELIVER,  /* peer, if its token is ZN_TOKEN_NONE; message, channel: run the handler */
    ZN_ACT_PROGRESS, /* tag, progress */
    /* tag, peer (the coordinator), done: once for each accepted CALL, and again if done.follows. */
    ZN_ACT_DONE,
    /* to, reload: reload the configuration, then resubmit the query without `reload`. */
    ZN_ACT_RELOAD,
    ZN_ACT_LONG_POLL, /* to, peer (-1: a client), long_poll: the driver serves it */
    ZN_ACT_NOTIFY,    /* notification: for the log and the user */
};

/* The subjects of notifications, with id and level; docs/reference/events.md explains them. */
#define ZN_NOTIFICATIONS(X)                                                                        \
    X(PEER_UP, "peer.up", ZMQNET_LEVEL_INFO)                                                       \
    X(PEER_CONNECTING, "peer.connecting", ZMQNET_LEVEL_INFO)                                       \
    X(PEER_SUSPECT, "peer.suspect", ZMQNET_LEVEL_WARN)                                             \
    X(PEER_CLOSING, "peer.closing", ZMQNET_LEVEL_INFO)                                             \
    X(PEER_DOWN, "peer.down", ZMQNET_LEVEL_WARN)                                                   \
    X(PEER_RESTARTED, "peer.restarted", ZMQNET_LEVEL_WARN)                                         \
    X(PEER_MTU_OK, "peer.mtu_ok", ZMQNET_LEVEL_INFO)                                               \
    X(CONFIG_DIFFERS, "config.differs", ZMQNET_LEVEL_WARN)                                         \
    X(HELLO_REFUSED, "hello.refused", ZMQNET_LEVEL_WARN)                                           \
    X(NAME_CLASH, "name.clash", ZMQNET_LEVEL_ERROR)                                                \
    X(BAD_INPUT, "input.bad", ZMQNET_LEVEL_WARN)                                                   \
    X(DELIVERY_FAILED, "delivery.failed", ZMQNET_LEVEL_WARN)

enum zn_notification_id {
#define ZN_NOTIFICATION_ENUM(name, id, level) ZN_NOTIFICATION_##name,
    ZN_NOTIFICATIONS(ZN_NOTIFICATION_ENUM)
#undef ZN_NOTIFICATION_ENUM
        ZN_NOTIFICATIONS_N
};

struct zn_notification {
    enum zn_notification_id id;
    int peer;            /* -1: none */
    const char *name;    /* of the peer, which may be removed by now; "": none */
    const char *address; /* of the event */
    enum zmqnet_cause cause;
    enum zmqnet_state state; /* the new one, which the user hears of; 0: none */
    bool expected;           /* no warning: an ordinary start or shutdown, or a certain outcome */
    enum zn_counter counter; /* BAD_INPUT: the counter */
    /* BAD_INPUT: occurrences since the last notification. DELIVERY_FAILED: suppressed
     * notifications. PEER_UP: deliveries that failed while the peer was away. */
    uint64_t count;
    struct zmqnet_id message; /* DELIVERY_FAILED only, as is `outcome` */
    enum zmqnet_outcome outcome;
};

/* Only the members named at the type are set. */
struct zn_action {
    enum zn_action_type type;
    bool at_once; /* DIAL: begin a new round now, unless one has begun a moment ago */
    bool same;    /* SEND: the message of the action before, to another peer; msg is not set */
    int peer;
    union {
        zn_return_address to;
        zn_connection connection;
        uint64_t tag;
    };
    union {
        struct zn_msg msg;
        uint64_t origin;
        struct {
            struct zmqnet_message message;
            uint32_t channel;
        };
        struct {
            struct zmqnet_id id;
            const struct zmqnet_delivery *delivery;
            struct zmqnet_delivery of_batch; /* where that points, for a batch */
        } progress;
        struct {
            /* Without elapsed_us. If deliveries_n exceeds `of`, skip the deliveries that have no
             * name. */
            zmqnet_receipt done;
            const zmqnet_status *status_view; /* ASK_STATUS with status 0 */
            const struct zn_blob *text; /* ASK_STATUS: why the replica refused; NULL: unknown */
        };
        struct {
            struct zmqnet_id id; /* of the query */
            bool force;
        } reload;
        struct {
            uint64_t seq;
            struct zn_caller caller;
            const struct zn_blob *body;
        } long_poll;
        struct zn_notification notification;
    };
};

struct zn_actions {
    struct zn_action *at; /* capacity: zn_mesh_actions_max() */
    size_t n;
};

/* ---- the machine ---- */

struct zn_mesh;

struct zn_mesh_config {
    const zmqnet_peers *peers; /* the mesh takes a reference */
    int self;                  /* index of this replica; -1: a client */
    int via;                   /* client: the only coordinator, -1: any */
    uint64_t incarnation;      /* and origin; not 0, random, new each time */
    uint64_t seed;             /* of jitter */
    /* One number for each index, from the kernel: no peer can guess the secret of another peer. The
     * first one of a client is the secret of its ids, and `incarnation` is zn_id_proved() of it. */
    uint64_t secrets[ZN_REPLICAS_MAX];
    size_t message_max; /* bytes */
    uint32_t calls_max; /* 0: the maximum of limits.h, for each of these */
    uint32_t served_max;
    uint32_t origins_max;
    uint32_t queue_messages_max;
    uint32_t inflight_messages_max;
    size_t call_bytes_max, served_bytes_max, queue_bytes_max;
    struct zn_scale scale; /* of the defaults of these three, and of the limit on queries */
};

/* Returns 0, ZMQNET_ENOMEM. All memory of the mesh is allocated here. A replica DIALs its peers in
 * the first step. */
int zn_mesh_open(const struct zn_mesh_config *config, uint64_t now_us, struct zn_mesh **out);
/* Before the first step: gives all limits in bytes their defaults for this scale. */
void zn_mesh_set_scale(struct zn_mesh *m, struct zn_scale scale);
/* Frees everything; *m may be NULL. Open calls are forgotten: CLOSE first. */
void zn_mesh_close(struct zn_mesh **m);

/* Why another peers file is refused; zn_update.name names the replica. */
enum zn_update_fault {
    ZN_UPDATE_TAKEN,
    ZN_UPDATE_NOT_SELF, /* this replica, or the only coordinator of a client, is not in the file */
    ZN_UPDATE_OTHER_FILE, /* a connected peer has neither the current file nor the new one */
    ZN_UPDATE_FULL,       /* no slot is left for that replica */
    ZN_UPDATE_NO_MEMORY,
};

struct zn_update {
    const zmqnet_peers *file;     /* as read */
    const zmqnet_peers *unlisted; /* other replicas whose connections are kept; NULL: none */
    bool force;                   /* allow OTHER_FILE */
    const char *name;             /* set with a fault */
    /* Set if taken, valid until the next update: the file with the indices that events and actions
     * have from now on. */
    const zmqnet_peers *placed;
};

/* Switches to a different peers file, or changes nothing. `out` is filled as by a step, also after
 * a refusal. In these actions a removed replica still has its old index. */
enum zn_update_fault zn_mesh_update(struct zn_mesh *m, uint64_t now_us, struct zn_update *u,
                                    struct zn_actions *out);

/* `out` is emptied first. Returns 0, or 1 from FLUSH: there is more, call FLUSH again. */
int zn_mesh_step(struct zn_mesh *m, uint64_t now_us, const struct zn_event *in,
                 struct zn_actions *out);

/* Is the peer UP or SUSPECT? */
bool zn_mesh_is_up(const struct zn_mesh *m, int peer);
uint64_t zn_mesh_peer_incarnation(const struct zn_mesh *m, int peer);
zn_connection zn_mesh_peer_connection(const struct zn_mesh *m, int peer);
/* Is the peer connected, and has it the same peers file? */
bool zn_mesh_agrees(const struct zn_mesh *m, int peer);
/* Returns true if the peer is connected, but has not named its peers file since our last reload.
 * Until it does, which takes a round trip, zn_mesh_agrees() returns false. */
bool zn_mesh_awaits_config(const struct zn_mesh *m, int peer);
/* Returns the connection for a one-way message (a REQUEST without a seq), which the driver sends
 * itself, and counts the message. Returns 0 if there is no connection: the message is lost. */
zn_connection zn_mesh_post_to(struct zn_mesh *m, int peer);
/* The same connection, without counting a message. */
zn_connection zn_mesh_post_connection(const struct zn_mesh *m, int peer);
/* The driver sends this peer a long poll: the failure detector has to be quick until then. */
void zn_mesh_await_answer(struct zn_mesh *m, int peer, uint64_t until_us);
/* Why it is of no use for this client to wait: all its replicas are down, and one rejects its key
 * or mesh. Otherwise, and at a replica, ZMQNET_CAUSE_NONE. */
enum zmqnet_cause zn_mesh_rejection(const struct zn_mesh *m);
/* Counts an undeliverable answer: its connection or envelope is gone. */
void zn_mesh_answer_lost(struct zn_mesh *m);
/* The round trip to a peer, smoothed; 0: unknown. */
uint32_t zn_mesh_rtt_us(const struct zn_mesh *m, int peer);
/* When to TICK without another event; UINT64_MAX: never. */
uint64_t zn_mesh_next_us(const struct zn_mesh *m);
/* The highest that a call of our own has taken. */
uint64_t zn_mesh_last_seq(const struct zn_mesh *m);
/* No step emits more actions than this. */
size_t zn_mesh_actions_max(const struct zn_mesh *m);

/* The time between pings to an idle peer. All pings of a mesh share a fixed rate, so that a large
 * mesh has time for other work. */
static inline uint64_t zn_idle_us(size_t replicas_n)
{
    uint64_t share_us = replicas_n * (replicas_n - 1) * ZN_SECOND / ZN_IDLE_PINGS_PER_SECOND;
    return share_us > ZN_PING_US ? share_us : ZN_PING_US;
}

const char *zn_counter_name(enum zn_counter counter);

/* The quota bucket (base/quota.h) of a message whose handler is running. */
uint32_t zn_mesh_share(struct zn_mesh *m, uint64_t token);
/* Its client; all zero if it is a replica's own. */
struct zn_caller zn_mesh_client(struct zn_mesh *m, uint64_t token);
uint32_t zn_mesh_owner_bucket(const struct zn_mesh *m, uint64_t owner);
/* How much longer its sender waits; UINT64_MAX for a call of our own user. */
uint64_t zn_mesh_budget_us(struct zn_mesh *m, uint64_t token);
/* Whether that message has come straight from a client with the right to operate. */
bool zn_mesh_may_operate(struct zn_mesh *m, uint64_t token);
/* Charges that message to its owner's quota of queries, until its call is complete. Returns false
 * if that is used up. Only the coordinator of a client charges. */
bool zn_mesh_admit_query(struct zn_mesh *m, uint64_t token);
/* Has this call sent a request on the connection of a link, and no answer yet? */
bool zn_mesh_waits(struct zn_mesh *m, struct zmqnet_id id, zn_connection link);
/* The number of incomplete calls and served requests. While draining, this includes unsent
 * requests, and peers and clients that have not confirmed our shutdown. The drain is over at 0. */
size_t zn_mesh_open_count(const struct zn_mesh *m);
/* Frees the replies and receipts that no retry can ask for any more. The actions of the last step
 * must have been executed. */
void zn_mesh_shrink(struct zn_mesh *m, uint64_t now_us);
/* A status report, valid until the next step. */
const zmqnet_status *zn_mesh_status(struct zn_mesh *m, uint64_t now_us);

#endif
