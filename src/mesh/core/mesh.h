/* SPDX-License-Identifier: MIT */
/*
 * The mesh as one pure state machine: an event and the time go in, actions come out.
 *
 * The mesh knows no socket, thread, clock or environment, and allocates only in zn_mesh_open() and
 * zn_mesh_update(). The driver (mesh/loop/ over real connections, tests/sim/mesh/ on a virtual
 * clock) does, for each turn:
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
 * Connections. Two replicas share one connection, which either of them has dialled;
 * mesh/core/link.c decides which connection stays. Clients dial replicas. The mesh learns of an
 * accepted connection when its first message arrives.
 */
#ifndef ZN_MESH_CORE_MESH_H
#define ZN_MESH_CORE_MESH_H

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

/* Where the answer to a message goes. The low bits are a zn_connection, and the upper bits are the
 * number of the envelope that the answer needs. A plain zn_connection is therefore a return address
 * without an envelope. */
typedef uint64_t zn_return_address;

#define ZN_CONNECTION_BITS 40
static inline zn_connection zn_return_connection(zn_return_address to)
{
    return to & ((1ull << ZN_CONNECTION_BITS) - 1);
}

/* ---- events ---- */

enum zn_ask { ZN_ASK_ALL, ZN_ASK_ONE, ZN_ASK_STATUS };

/* Describes a call that this node's own program makes. */
struct zn_call_spec {
    uint64_t tag; /* returned in the PROGRESS and DONE actions */
    enum zn_ask ask;
    /* The replica to ask, for ASK_ONE and for a client's ASK_STATUS. In a client's ASK_ONE, -1
     * means whichever replica is the coordinator. */
    int target;
    /* The body is borrowed; the mesh takes its own reference. For ASK_STATUS it is NULL, or the id
     * of a message as text, which requests the trace steps of that message. */
    struct zn_blob *body;
    uint64_t timeout_us; /* 0: already expired */
    uint32_t attempts;   /* must be at least 1 */
    int32_t quorum;
    uint32_t channel;
    bool idempotent;
    /* The caller has set the timeout, so the transfer of a long body does not extend it. */
    bool has_fixed_deadline;
    /* The answer to a query may wait for a later call, so a query does not count towards the
     * in-flight limit. */
    bool is_query;
    /* For a client's call to any replica: the index of the preferred replica plus 1, or 0 for
     * none. */
    uint32_t preferred;
    /* For a client's call to any replica: do not retry at another replica after an attempt has
     * timed out, as long as the current replica answers other calls. Under overload, a retry would
     * only add to the load. */
    bool is_sticky;
    /* For a client's call to any replica; may be NULL. Returns whether a final refusal guarantees
     * that the handler did nothing, as ZMQNET_CODE_TRY_ANOTHER does. */
    bool (*is_declined)(const struct zmqnet_delivery *answer);
    /* Likewise. Returns whether a replica that has refused would refuse each further try, too,
     * although another replica may accept the call. */
    bool (*is_lasting)(const struct zmqnet_delivery *answer);
    /* For a client's call to any replica: the number of the program's calls that are batched in
     * this call, or 0 if it is not a batch. A batch takes batch_n consecutive ids, and counts as
     * batch_n calls towards all limits. Each reply causes a PROGRESS action, both interim replies
     * and the receipts of all replicas. */
    uint32_t batch_n;
    /* For a client's call to a log: the call follows crashes.h. `repeat_key` is shared with its
     * earlier tries, or is 0. `is_suspect` says that it was part of a batch in the last crash. */
    bool counts_crashes, is_suspect;
    uint64_t repeat_key;
    bool progress; /* emit a PROGRESS action whenever a delivery is settled */
    /* ASK_ALL only: if deliveries are still open when the call completes, emit a second DONE action
     * with their final outcomes. */
    bool follow_up;
    enum zn_reload reload; /* ASK_STATUS: the replica reads its configuration again first */
};

/* The token in a DELIVER action for a one-way message, which gets no answer. */
#define ZN_TOKEN_NONE UINT64_MAX

enum zn_event_type {
    ZN_EV_TICK = 1,
    ZN_EV_FLUSH,
    /* Sets peer, rtt_us and cause. A TCP connection to the peer is established. rtt_us is the time
     * of the TCP handshake, and cause is a problem of the network path, or NONE. */
    ZN_EV_REACHED,
    ZN_EV_MTU_OK,  /* the path to `peer` no longer drops large packets */
    ZN_EV_DIALLED, /* a DIAL of `peer` has succeeded, and opened `connection` */
    /* Sets peer and cause. No address of the peer has answered; the transport will try again. */
    ZN_EV_DIAL_FAILED,
    ZN_EV_CLOSED,   /* `connection` was lost, or closed by the other side */
    ZN_EV_PROGRESS, /* a chunk of a long message was transferred on `connection` */
    /* A chunk of the body or reply of the call `id` was transferred on `connection`. */
    ZN_EV_BODY_PROGRESS,
    ZN_EV_MSG,   /* the message `msg` has arrived from the return address `from` */
    ZN_EV_COUNT, /* bad input was dropped, and is to be counted in `counter` */
    /* A message from the return address `from` could not be decoded. `counter` and `code` say why.
     * Only the body of `msg` is set. */
    ZN_EV_BAD,
    ZN_EV_CALL,   /* this node's program makes the call that `call` describes */
    ZN_EV_ANSWER, /* the handler has answered the message `token` with `code` and `body` */
    /* The handler of the message `token` is still running, and sends `body` to the client as an
     * interim reply. */
    ZN_EV_INTERIM,
    ZN_EV_REVOKED, /* stop forwarding the calls of clients whose keys are in `revoked` */
    ZN_EV_DRAIN,   /* announce the shutdown, accept nothing new, finish what is open */
    ZN_EV_CLOSE,   /* settle all open calls now */
    ZN_EV_BYE,     /* send BYE to the peers */
};

struct zn_event {
    enum zn_event_type type;
    int peer;
    enum zmqnet_cause cause;
    uint32_t rtt_us;
    zn_connection connection;
    zn_return_address from;
    struct zn_msg *msg;            /* borrowed */
    struct zn_principal principal; /* MSG: the sender, as authenticated by its key */
    struct zmqnet_id id;
    const struct zn_call_spec *call;
    const struct zn_revoked *revoked; /* borrowed */
    uint64_t token;
    int code;
    struct zn_blob *body; /* borrowed; the mesh takes its own reference */
    enum zn_counter counter;
    /* DIAL_FAILED, COUNT: the remote address, for notifications; NULL if it is unknown. */
    const char *address;
};

/* ---- actions ---- */

enum zn_action_type {
    /* Send `msg` to the return address `to`. If `same` is set, send the previous action's message
     * instead. */
    ZN_ACT_SEND = 1,
    /* Dial `peer` repeatedly, until ZN_EV_DIALLED is reported. `at_once` is also set. */
    ZN_ACT_DIAL,
    ZN_ACT_UNDIAL, /* stop dialling `peer` */
    /* Close `connection` once the other side has read all sent bytes. The driver reports no
     * ZN_EV_CLOSED for it. */
    ZN_ACT_DROP,
    /* The remote side of `connection` is authenticated as the replica `peer`. If `peer` is -1, the
     * remote side is a client whose ids have the origin `origin`. */
    ZN_ACT_PROVE,
    /* Run the handler of `channel` with `message`. `peer` is set only for a one-way message, whose
     * token is ZN_TOKEN_NONE. */
    ZN_ACT_DELIVER,
    ZN_ACT_PROGRESS, /* report `progress` to the program, for the call with this `tag` */
    /* The call with this `tag` is complete: `done` is its receipt, and `peer` its coordinator.
     * Emitted once for each accepted ZN_EV_CALL, and a second time if done.follows is set. */
    ZN_ACT_DONE,
    /* A status query from the return address `to` has requested a reload, which `reload` describes.
     * Reload the configuration, then pass the query to the mesh again without its reload flag. */
    ZN_ACT_RELOAD,
    /* Serve `long_poll`, which came from `peer` (-1 for a client), and send the answer to `to`. */
    ZN_ACT_LONG_POLL,
    ZN_ACT_NOTIFY, /* write `notification` to the log, and report it to the program */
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
    int peer; /* -1: none */
    /* The peer's name, since the peer may have been removed by now; "": no peer. */
    const char *name;
    const char *address; /* zn_event.address of the event that caused the notification */
    enum zmqnet_cause cause;
    /* The peer's new state, which is reported to the program; 0: no change to report. */
    enum zmqnet_state state;
    /* Do not log a warning, because this is an ordinary start or shutdown, or the outcome is
     * certain. */
    bool expected;
    enum zn_counter counter; /* BAD_INPUT: the counter */
    /* BAD_INPUT: occurrences since the last notification. DELIVERY_FAILED: suppressed
     * notifications. PEER_UP: deliveries that failed while the peer was away. */
    uint64_t count;
    /* For DELIVERY_FAILED: the id of the message, and in `outcome` how its delivery ended. */
    struct zmqnet_id message;
    enum zmqnet_outcome outcome;
};

/* An action for the driver. Only the members that enum zn_action_type lists for its type are
 * set. */
struct zn_action {
    enum zn_action_type type;
    /* For DIAL: skip the back-off and try the peer's addresses now, unless a round of attempts
     * started a moment ago. */
    bool at_once;
    bool same; /* SEND: send the previous action's message to another peer; msg is not set */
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
            struct zmqnet_delivery of_batch; /* for a batch, `delivery` points here */
        } progress;
        struct {
            /* The call's receipt, in which elapsed_us is not set. If done.deliveries_n exceeds
             * done.of, the array includes unused peer slots: skip the deliveries that have no
             * name. */
            zmqnet_receipt done;
            const zmqnet_status *status_view; /* the report of a successful ASK_STATUS */
            const struct zn_blob *text; /* ASK_STATUS: why the replica refused; NULL: unknown */
        };
        struct {
            struct zmqnet_id id; /* the id of the status query */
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
    /* Client only: the index of the one replica that coordinates all calls; -1: any replica may. */
    int via;
    bool is_relayed; /* client only: one replica relays all connections (mesh/loop/relay.h) */
    /* Identifies this run of the node: random, never 0, and new at each start. It is also the
     * origin of the node's message ids. */
    uint64_t incarnation;
    uint64_t seed; /* seeds the random jitter */
    /* One random number from the kernel for each peer index, so that no peer can guess the secret
     * used with another peer. In a client, secrets[0] is the secret of its ids, and `incarnation`
     * is zn_id_proved(secrets[0]). */
    uint64_t secrets[ZN_REPLICAS_MAX];
    size_t message_max; /* the longest body, in bytes */
    /* For calls_max and all limits below it, 0 selects the maximum in limits.h. */
    uint32_t calls_max;
    uint32_t served_max;
    uint32_t origins_max;
    uint32_t queue_messages_max;
    uint32_t inflight_messages_max;
    size_t call_bytes_max, served_bytes_max, queue_bytes_max;
    /* Shrinks the defaults of call_bytes_max, served_bytes_max and queue_bytes_max, and the limit
     * on queries, on a machine with little memory. */
    struct zn_scale scale;
};

/* Creates a mesh, and allocates all of its memory. Returns 0 or ZMQNET_ENOMEM. A replica emits a
 * DIAL for each peer in its first step. */
int zn_mesh_open(const struct zn_mesh_config *config, uint64_t now_us, struct zn_mesh **out);
/* Resets all byte limits to their defaults for this scale. Must be called before the first step. */
void zn_mesh_set_scale(struct zn_mesh *m, struct zn_scale scale);
/* Frees the mesh; *m may be NULL. Open calls are dropped without a result, so send ZN_EV_CLOSE
 * first. */
void zn_mesh_close(struct zn_mesh **m);

/* The result of zn_mesh_update(): TAKEN, or why the new peers file is refused. zn_update.name is
 * the replica concerned. */
enum zn_update_fault {
    ZN_UPDATE_TAKEN,
    ZN_UPDATE_NOT_SELF, /* this replica, or the only coordinator of a client, is not in the file */
    ZN_UPDATE_OTHER_FILE, /* a connected peer has neither the current file nor the new one */
    ZN_UPDATE_FULL,       /* no slot is left for a new replica */
    ZN_UPDATE_NO_MEMORY,
};

struct zn_update {
    const zmqnet_peers *file; /* the new peers file, as it was read */
    /* Replicas outside the file whose connections are kept; NULL: none. */
    const zmqnet_peers *unlisted;
    /* Accept the new file even if a connected peer has neither the current file nor the new one
     * (ZN_UPDATE_OTHER_FILE). */
    bool force;
    const char *name; /* output: the replica that caused a refusal */
    /* Output, if the file is accepted: a copy of the file with the indices that events and actions
     * use from now on. It is valid until the next update. */
    const zmqnet_peers *placed;
};

/* Switches to a different peers file, or changes nothing. `out` is filled as by a step, also after
 * a refusal. In these actions a removed replica still has its old index. */
enum zn_update_fault zn_mesh_update(struct zn_mesh *m, uint64_t now_us, struct zn_update *u,
                                    struct zn_actions *out);

/* Processes one event, and replaces the contents of `out` with the resulting actions. Returns 0, or
 * 1 if a FLUSH has more to send and must be repeated. */
int zn_mesh_step(struct zn_mesh *m, uint64_t now_us, const struct zn_event *in,
                 struct zn_actions *out);

/* Is the peer UP or SUSPECT? */
bool zn_mesh_is_up(const struct zn_mesh *m, int peer);
uint64_t zn_mesh_peer_incarnation(const struct zn_mesh *m, int peer);
zn_connection zn_mesh_peer_connection(const struct zn_mesh *m, int peer);
/* Returns why the peer is not up. */
enum zmqnet_cause zn_mesh_peer_cause(const struct zn_mesh *m, int peer);
/* Returns whether the peer is connected and has the same peers file as this node. */
bool zn_mesh_agrees(const struct zn_mesh *m, int peer);
/* Returns true if the peer is connected, but has not reported its peers file since our last reload.
 * Until it does, which takes a round trip, zn_mesh_agrees() returns false. */
bool zn_mesh_awaits_config(const struct zn_mesh *m, int peer);
/* Returns the connection for a one-way message (a REQUEST without a seq), which the driver sends
 * itself, and counts the message. Returns 0 if there is no connection: the message is lost. */
zn_connection zn_mesh_post_to(struct zn_mesh *m, int peer);
/* Returns the connection that zn_mesh_post_to() would return, without counting a message. */
zn_connection zn_mesh_post_connection(const struct zn_mesh *m, int peer);
/* Tells the mesh that the driver has sent this peer a long poll. Until `until_us`, the failure
 * detector treats an answer as due, so that it detects a failure quickly. */
void zn_mesh_await_answer(struct zn_mesh *m, int peer, uint64_t until_us);
/* If all replicas are down for this client, and one of them rejects its key or mesh name, waiting
 * is useless: returns the cause of that rejection. Otherwise, and always in a replica, returns
 * ZMQNET_CAUSE_NONE. */
enum zmqnet_cause zn_mesh_rejection(const struct zn_mesh *m);
/* Counts an undeliverable answer: its connection or envelope is gone. */
void zn_mesh_answer_lost(struct zn_mesh *m);
/* Returns the smoothed round-trip time to a peer, or 0 if it is unknown. */
uint32_t zn_mesh_rtt_us(const struct zn_mesh *m, int peer);
/* Returns when the next TICK is due if no other event arrives, or UINT64_MAX for never. */
uint64_t zn_mesh_next_us(const struct zn_mesh *m);
/* Returns the highest seq that this node has assigned to one of its own calls. */
uint64_t zn_mesh_last_seq(const struct zn_mesh *m);
/* Returns the most actions that one step can emit. */
size_t zn_mesh_actions_max(const struct zn_mesh *m);

/* The time between pings to an idle peer. All pings of a mesh share a fixed rate, so that a large
 * mesh has time for other work. */
static inline uint64_t zn_idle_us(size_t replicas_n)
{
    uint64_t share_us = replicas_n * (replicas_n - 1) * ZN_SECOND / ZN_IDLE_PINGS_PER_SECOND;
    return share_us > ZN_PING_US ? share_us : ZN_PING_US;
}

const char *zn_counter_name(enum zn_counter counter);

/* Returns the quota bucket (base/quota.h) of the message whose handler is running with `token`. */
uint32_t zn_mesh_share(struct zn_mesh *m, uint64_t token);
/* Returns the client that sent the message being handled with `token`. The result is all zero if a
 * replica's own program sent the message. */
struct zn_caller zn_mesh_client(struct zn_mesh *m, uint64_t token);
uint32_t zn_mesh_owner_bucket(const struct zn_mesh *m, uint64_t owner);
/* Returns how much longer the sender of the message with `token` will wait, or UINT64_MAX for a
 * call of this node's own program. */
uint64_t zn_mesh_budget_us(struct zn_mesh *m, uint64_t token);
/* Returns whether the message with `token` came from a client with the right to operate, or from a
 * peer, which checks that right for its clients. */
bool zn_mesh_may_operate(struct zn_mesh *m, uint64_t token);
/* Charges the message with `token` to its owner's query quota, until the call is complete. Returns
 * false if the quota is exhausted. Only the client's coordinator charges the quota. */
bool zn_mesh_admit_query(struct zn_mesh *m, uint64_t token);
/* Returns whether the call `id` has sent a request on the connection `link`, and still waits for
 * the answer. */
bool zn_mesh_waits(struct zn_mesh *m, struct zmqnet_id id, zn_connection link);
/* The number of incomplete calls and served requests. While draining, this includes unsent
 * requests, and peers and clients that have not confirmed our shutdown. The drain is over at 0. */
size_t zn_mesh_open_count(const struct zn_mesh *m);
/* Frees the replies and receipts that no retry can ask for any more. The actions of the last step
 * must have been executed. */
void zn_mesh_shrink(struct zn_mesh *m, uint64_t now_us);
/* Returns a status report, which is valid until the next step. */
const zmqnet_status *zn_mesh_status(struct zn_mesh *m, uint64_t now_us);

#endif
