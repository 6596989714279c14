/* SPDX-License-Identifier: MIT */
/*
 * zmqnet-sim: replicas and clients in one thread, on a virtual clock and a virtual network.
 *
 *     network.c     connections between processes: order, delay, loss, partition
 *     cluster.c     processes: start, kill, stop, calls; time
 *     turn.c        a turn of a process: inbox, timers, messages
 *     carry.c       the actions of a mesh: messages, handlers, connections
 *     members.c     peers files that change
 *     legacy.c      a process of the legacy program
 *     ghost.c       a record of the messages, runs and answers
 *     invariants.c  the rules for each receipt, status and step
 *     liveness.c    the rules for the states of peers
 *     tables.c      the rules for the mesh's tables
 *     trace.c       the text of a run
 *     commands.c    the commands of transcripts and schedules, a line each
 *     inject.c      forged messages
 *     liar.c        a false member, which sends random ones
 *     schedule.c    a seed becomes a list of commands
 *
 * tests/sim/harness has the command line, which plays transcripts and schedules.
 *
 * Nothing here reads a clock or an address: the same commands and seed give the same trace, byte
 * for byte. A process is a node; node i < replicas_n is the replica with index i in the peers file,
 * the others are clients and impostors.
 */
#ifndef ZN_TESTS_SIM_H
#define ZN_TESTS_SIM_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/rand.h"
#include "base/units.h"
#include "mesh/core/mesh.h"
#include "mesh/wire/codec.h"
#include "sim/harness/play.h"

#define SIM_REPLICAS_MAX 60
#define SIM_NODES_MAX 64 /* a set of nodes is a uint64_t */
#define SIM_OUTSIDERS_MAX 8
#define SIM_INCARNATIONS_MAX 4096
#define SIM_LINE_MAX 4096
#define SIM_BODY_MAX (256u << 10)
#define SIM_RULES_MAX 16
#define SIM_KEPT_MAX 16
#define SIM_CONNECTIONS_MAX 4096
#define SIM_TEXT_MAX 512
#define SIM_PORT 3264
#define SIM_QUIET_US (4 * ZN_SECOND) /* after a fault, until all processes know */

struct sim;

/* ---- events ---- */

enum sim_what {
    SIM_TURN = 1, /* node */
    SIM_TIMER,    /* node; mark: the setting of the timer */
    SIM_ARRIVE,   /* frame */
    SIM_TRY,      /* node, peer: the back-off is over; mark: of the dial, here and below */
    SIM_CONNECT,  /* node, peer: the try is decided */
    SIM_GIVE_UP,  /* node, peer, cause: the try failed */
    SIM_LOST,     /* token: a connection, if it is still partitioned */
    SIM_ANSWER,   /* node, token: the handler answers; mark: the incarnation */
    SIM_EXIT,     /* node: the grace of a graceful end is over */
    SIM_DEADLINE, /* token: the call has to be complete */
    SIM_SOON,     /* token: likewise, if the needed replicas had no fault */
    SIM_POSTED,   /* token: the posted message has to be there, if the two replicas had no fault */
};

/* The legacy program sends and reads only messages with an envelope. */
#define SIM_ENVELOPE (1ull << ZN_CONNECTION_BITS)

struct sim_frame {
    struct zn_blob *bytes;    /* NULL: the end of the connection */
    int from, to;             /* nodes */
    zn_connection connection; /* the receiver's number */
    bool has_envelope;
    bool large; /* small ones overtake it */
    struct sim_frame *next;
};

struct sim_due {
    enum sim_what what;
    int node, peer;
    uint32_t mark;
    enum zmqnet_cause cause;
    uint64_t token;
    struct sim_frame *frame;
};

/* ---- processes ---- */

/* An event that waits for the next turn of a process, or for the next step. */
struct sim_item {
    struct sim_item *next;
    enum zn_event_type type;
    int peer; /* a replica, */
    int slot; /* and its index in the mesh at that time */
    enum zmqnet_cause cause;
    uint32_t rtt_us;
    zn_return_address connection;
    struct sim_frame *frame;
    struct zn_call_spec call;
    bool post; /* CALL: a message without an answer, which the mesh does not see */
    uint64_t token;
    int code;
    struct zn_blob *body;
};

struct sim_inbox {
    struct sim_item *first, **end;
};

/* An end of a connection, as known to the process. */
struct sim_end {
    uint32_t slot;
    int node;
    uint32_t incarnation_n;
    bool known;                         /* the mesh knows the connection */
    bool gone;                          /* the other end is gone; there may be frames to read */
    bool closed;                        /* by the process, or known there to be gone */
    bool spoken;                        /* a message was sent: the first one has an envelope */
    uint64_t last_us;                   /* arrival of the newest frame: none overtakes it */
    uint64_t large_us;                  /* arrival of the newest large frame */
    uint64_t origin;                    /* of the ids of the client at the other end, if proved */
    struct sim_frame *held, **held_end; /* by a partition */
};

struct sim_connection {
    bool used;
    uint32_t generation;
    struct sim_end ends[2]; /* of the dialling process, and of the other */
};

/* From one process to one replica. */
struct sim_dial {
    enum {
        SIM_DIAL_IDLE,
        SIM_DIAL_WAITING, /* for the end of the back-off */
        SIM_DIAL_TRYING,
        SIM_DIAL_SHAKING, /* the other process is stopped: connected, but no handshake */
        SIM_DIAL_DONE,    /* connected, but the process does not know */
    } state;
    int to;        /* node; -1: the address has no listener */
    uint32_t mark; /* goes up with each change */
    uint64_t backoff_us, good_us, try_us;
};

/* A request that may come again on the same connection. */
struct sim_kept {
    struct zn_blob *bytes;
    zn_connection connection; /* the end of the receiver */
    uint64_t at_us;
};

enum sim_handler_kind { SIM_HANDLER_ACK, SIM_HANDLER_REFUSE, SIM_HANDLER_LATER, SIM_HANDLER_NEVER };
extern const char *const sim_handler_does[]; /* words of the trace, by kind */

struct sim_handler {
    enum sim_handler_kind kind;
    int code;
    uint64_t delay_us;
    char text[SIM_TEXT_MAX];
};

/* A delivered message whose handler has not answered. */
struct sim_pending {
    struct sim_pending *next;
    uint64_t token;
    struct zmqnet_id id;
    int code;
    char text[SIM_TEXT_MAX];
};

struct sim_tables { /* 0: the limit of limits.h */
    uint32_t calls, served, origins, queue, inflight;
    size_t queue_bytes, call_bytes, served_bytes;
};

static inline uint64_t sim_limit(uint32_t limit, uint64_t most) { return limit ? limit : most; }

/* The current message of a legacy program, which takes a single message at a time. */
struct sim_work {
    bool busy, done;
    uint32_t n; /* counts the messages */
    zn_return_address from;
    struct zmqnet_id id; /* 0: a hello */
};

/* A status in the order of the nodes. */
struct sim_view {
    zmqnet_status status;
    struct zmqnet_peer_status peers[SIM_REPLICAS_MAX];
    struct zmqnet_heard heard[SIM_REPLICAS_MAX];
    struct zmqnet_connection connections[SIM_REPLICAS_MAX][SIM_REPLICAS_MAX];
};

struct sim_node {
    char name[ZN_NAME_MAX + 1];
    int self; /* which replica it is, -1: a client */
    int via;
    bool alive, stopped, ending, closed, turn_due;
    enum {
        SIM_MIDWAY_NOT,
        SIM_MIDWAY_STOP, /* will be stopped in the next turn, */
        SIM_MIDWAY_PAUSE,
        SIM_MIDWAY_IN, /* or was, by this clock: */
    } midway;
    uint64_t midway_us;
    bool frozen;                  /* stopped together with the clock, like a virtual machine */
    uint32_t incarnation_n;       /* 1 for the first incarnation */
    uint64_t incarnation, secret; /* of a client: of its ids */
    uint64_t started_us;
    uint64_t resumed_us;         /* the last start, continuation or slowing down */
    uint64_t changed_us;         /* the last change of any kind */
    uint64_t asleep_us;          /* the last stop */
    uint64_t woke_us;            /* the last continuation */
    uint64_t before_us;          /* changed_us before the last stop */
    uint64_t lost_us;            /* the delay of a clock that stood still */
    uint64_t frozen_us;          /* the beginning of the standstill */
    uint64_t turn_us;            /* the last turn */
    uint64_t gap_us;             /* of a slow process: the pause after each turn */
    uint64_t ending_us, exit_us; /* a graceful end: the begin, and the end of the grace */
    uint32_t timer_mark;
    uint64_t timer_us;
    struct zn_mesh *mesh; /* NULL while alive: the legacy program */
    struct sim_work work; /* of the legacy program */
    struct zn_actions out;
    struct sim_inbox inbox, soon;
    struct sim_pending *pending;
    struct sim_handler handler;
    struct sim_tables tables;
    bool next_legacy;                 /* from the next start */
    const zmqnet_peers *file;         /* the peers file */
    uint64_t without;                 /* the replicas that are not in it */
    uint64_t filed_us;                /* when `without` has changed */
    uint32_t moves[SIM_REPLICAS_MAX]; /* sim.moves, as known to the file */
    int slots[ZN_REPLICAS_MAX];       /* replicas by their index in the mesh, removed ones too */
    struct sim_view view;
    int where[SIM_REPLICAS_MAX]; /* the node behind the address of each replica, -1: none */
    struct sim_dial dials[SIM_REPLICAS_MAX];
    zn_connection proved[SIM_REPLICAS_MAX]; /* the last connection to each replica, */
    uint64_t up_us[SIM_REPLICAS_MAX];       /* and since when */
    uint64_t ups_us[SIM_REPLICAS_MAX]; /* the second in which these notifications were counted: */
    uint32_t ups_n[SIM_REPLICAS_MAX];  /* the replica is up */

    /* the ghost's records of this incarnation */
    uint64_t open_until_us; /* by the clock of the process: until then a call may be open */
    uint64_t asked_n;       /* requests received */
    uint64_t begun_n;       /* own calls and clients' calls */
    uint64_t left_n[SIM_REPLICAS_MAX], acked_n[SIM_REPLICAS_MAX], refused_n[SIM_REPLICAS_MAX];
};

/* A fault for the next messages of a kind between two nodes. */
struct sim_rule {
    enum { SIM_RULE_DROP = 1, SIM_RULE_DUP, SIM_RULE_HOLD } what;
    int from, to;
    enum zn_kind kind;
    uint32_t left;
    uint64_t delay_us;
};

struct sim_call {
    struct zn_call_spec spec; /* without the body */
    int node;
    uint32_t incarnation_n;
    bool large;            /* takes its time */
    uint64_t stretch_us;   /* how far chunks of a long body may have moved the deadline */
    bool begun, forgotten; /* the process died */
    bool calm;        /* enough peers were well at the beginning: the call must succeed, and soon */
    bool hopeless;    /* too many were down: the call must fail, and soon */
    uint64_t soon_us; /* the time for both */
    uint64_t faults;  /* sim.faults at the beginning */
    uint64_t begun_us;
    uint64_t deadline_us; /* by the clock of the process */
    uint64_t well;        /* peers free to take the request at the beginning */
    uint64_t members;     /* of the peers file at the beginning */
    struct zmqnet_id id;  /* once done */
    uint32_t done_n;
    int status;
    uint64_t progressed; /* replicas named by PROGRESS */
    enum zmqnet_outcome progress[SIM_REPLICAS_MAX];
};

/* A message without an answer. */
struct sim_post {
    int from, to;
    uint64_t at_us;
    uint64_t faults; /* sim.faults then */
    uint32_t runs;
};

/* The true fate of an id at a replica. */
struct sim_truth {
    uint32_t runs, runs_in_incarnation, incarnation_n;
    uint32_t acked_incarnation_n; /* the last to ack */
    bool acked, refused;
    uint64_t acked_us;
    int code;
    bool never;             /* a receipt said never_sent, or that the handler has done nothing */
    bool maybe_done;        /* a run has said so */
    uint32_t turned_away_n; /* the incarnation that refused the request because of its shutdown */
};

/* An incarnation of a process that sent an id, and the answers. */
struct sim_asker {
    struct sim_asker *next;
    int node;
    uint32_t incarnation_n;
    uint32_t to_incarnation_n[SIM_REPLICAS_MAX]; /* of the first sending; 0: not sent */
    uint64_t acked, refused;                     /* replicas whose answer has arrived */
    uint64_t repeated;                           /* replicas to which a second copy has left */
    uint64_t until_us; /* by the clock of the process: answers count until then */
};

struct sim_ghost {
    struct sim_ghost *next;
    struct zmqnet_id id;
    bool idempotent;
    /* A set. A false one may turn a request away, and then carry it out, too. */
    uint64_t coordinators;
    uint64_t says[2]; /* a hash of the fields common to all REQUESTs, and to all SUBMITs; 0: none */
    uint64_t target;  /* a hash of the target of the last SUBMIT; 0: none */
    bool target_changed, target_elsewhere; /* elsewhere: another replica than the coordinator */
    struct sim_asker *askers;
    struct sim_truth at[SIM_REPLICAS_MAX];
};

#define SIM_GHOST_BUCKETS 1024

struct sim_options {
    int replicas_n;
    uint64_t seed;
    uint64_t down;        /* replicas without a start */
    uint64_t other_file;  /* replicas with a different peers file */
    uint64_t legacy;      /* replicas of the legacy program */
    unsigned check_every; /* the steps between two checks; 0: each step */
    struct sim_tables tables;
    size_t message_max; /* 0: 1 MiB */
};

struct sim {
    uint64_t now_us, start_us; /* the trace counts from start_us */
    struct zn_rand rand;
    struct play_queue queue; /* of struct sim_due */
    struct sim_options options;
    const zmqnet_peers *peers, *peers_other;
    uint32_t moves[SIM_REPLICAS_MAX]; /* how often each replica has changed its address */
    struct zn_decoder *decoder;
    struct zn_decoder *checker; /* for sent messages, while the other reads received messages */
    int replicas_n, nodes_n;
    struct sim_node nodes[SIM_NODES_MAX];
    char outsiders[SIM_OUTSIDERS_MAX][ZN_NAME_MAX + 1];
    int outsiders_n;

    /* network */
    struct sim_connection connections[SIM_CONNECTIONS_MAX];
    bool cut[SIM_NODES_MAX][SIM_NODES_MAX];
    uint64_t partition_us[SIM_NODES_MAX][SIM_NODES_MAX]; /* the last partition or healing */
    uint64_t network_us;                                 /* the last change of the members below */
    uint64_t delay_min_us, delay_max_us;
    uint32_t loss_ppm, dup_ppm;
    uint32_t replay_ppm; /* requests repeated, perhaps on a later connection */
    struct sim_kept kept[SIM_KEPT_MAX];
    uint64_t kept_n;
    uint64_t lag_us[SIM_NODES_MAX][SIM_NODES_MAX];    /* on top of the delay */
    uint64_t lagged_us[SIM_NODES_MAX][SIM_NODES_MAX]; /* the last change of lag_us */
    uint64_t lost_us[SIM_NODES_MAX][SIM_NODES_MAX];   /* the last frame lost or held back */
    bool reorder;
    struct sim_rule rules[SIM_RULES_MAX];
    uint64_t calm_from_us; /* by then the losses before are made good */

    /* calls and ghost */
    struct sim_call *calls; /* by tag, from 1 */
    uint64_t calls_n;
    uint64_t timeout_max_us; /* of all calls */
    struct sim_post *posts;
    size_t posts_n;
    struct sim_ghost *ghosts[SIM_GHOST_BUCKETS];
    bool impostors;  /* two processes under one name, the same for the ghost */
    bool legacies;   /* there is a legacy program */
    uint64_t liars;  /* replicas in whose name somebody has lied */
    uint64_t faults; /* changes that may slow a request down */
    uint64_t steps;
    struct {
        uint64_t incarnation;
        int node;
        uint32_t n;
    } incarnations[SIM_INCARNATIONS_MAX];
    size_t incarnations_n;

    /* trace */
    FILE *out; /* NULL: none */
    struct sim_shared {
        uint64_t us;
        char who[SIM_TEXT_MAX], does[SIM_TEXT_MAX], whom[SIM_TEXT_MAX], what[SIM_LINE_MAX];
    } shared; /* the last line, as long as other processes may join it; who "": there is none */
    bool show_pings, show_hellos;
    bool failed;
    char failure[SIM_TEXT_MAX];
    const char *rule; /* the same for all breaches of a kind */
};

/* ---- network.c ---- */

void sim_dial(struct sim *s, int node, int peer, bool at_once);
void sim_undial(struct sim *s, int node, int peer);
/* The process learns of the connection. False: the process has stopped dialling. */
bool sim_dial_ends(struct sim *s, int node, int peer, zn_connection connection);
void sim_drop(struct sim *s, zn_connection connection);
/* Returns false if the message is lost, because the connection has ended. */
bool sim_send(struct sim *s, zn_return_address to, struct zn_blob *bytes, uint64_t extra_us);
/* NULL: the connection is over. */
struct sim_end *sim_end_find(struct sim *s, zn_return_address number);
struct sim_end *sim_end_other(struct sim *s, const struct sim_end *e);
/* The process knows of the end. */
void sim_end_closed(struct sim *s, zn_connection connection);
/* The connection that a mesh has with a replica, 0: none. */
zn_connection sim_pair(const struct sim *s, int node, int peer);
/* Do both have the last connection of the two, or had until a moment ago? */
bool sim_is_connected(struct sim *s, int node, int peer);
/* The number at the other end. */
zn_connection sim_peer_connection(struct sim *s, zn_connection connection);
/* The node at the other end, -1: none any more. */
int sim_return_node(struct sim *s, zn_return_address to);
int sim_return_outsider(zn_return_address to); /* -1: none */
zn_return_address sim_outsider_return(int outsider);
/* A frame was read by its receiver. */
void sim_frame_free(struct sim_frame *f);
void sim_network_died(struct sim *s, int node);
void sim_network_continued(struct sim *s, int node);
void sim_network_partition(struct sim *s, int from, int to);
/* The network resets the connection of a link, or only the second one. */
void sim_network_break(struct sim *s, int node, int peer);
void sim_network_heal(struct sim *s);
/* A request was taken: it may come again. */
void sim_network_keep(struct sim *s, zn_return_address to, struct zn_blob *bytes);
void sim_network_due(struct sim *s, const struct sim_due *due);

/* ---- cluster.c ---- */

extern const char *const sim_replica_names[SIM_REPLICAS_MAX];
void sim_open(struct sim *s, const struct sim_options *options, FILE *out);
void sim_close(struct sim *s);
void sim_at(struct sim *s, uint64_t at_us, const struct sim_due *due);
int sim_find(const struct sim *s, const char *name); /* a node, or -1 */
int sim_add_client(struct sim *s, const char *name, int via);
int sim_add_impostor(struct sim *s, const char *name, int self);
void sim_start(struct sim *s, int node);
void sim_kill(struct sim *s, int node);
void sim_end(struct sim *s, int node, uint64_t grace_us);
void sim_stop(struct sim *s, int node);
/* A stop, with the clock standing still. */
void sim_pause(struct sim *s, int node);
void sim_continue(struct sim *s, int node);
void sim_slow(struct sim *s, int node, uint64_t gap_us);
/* The time by the clock of the process. */
uint64_t sim_clock(const struct sim *s, int node);
/* Returns the call's tag. The body is copied. */
uint64_t sim_ask(struct sim *s, int node, struct zn_call_spec spec, const char *body, size_t n);
void sim_run(struct sim *s, uint64_t until_us);
/* Until no call is open; false: until_us came first. */
bool sim_run_idle(struct sim *s, uint64_t until_us);
bool sim_idle(const struct sim *s);
void sim_settle(struct sim *s);
/* Does the process run the mesh, not the legacy program? */
bool sim_has_mesh(const struct sim *s, int node);

/* ---- members.c ---- */

/* The index of a replica in the mesh; -1: the process does not know the replica. */
int sim_slot(const struct sim *s, int node, int replica);
/* The replica that has this index in the mesh, or had it until the last reload. */
int sim_replica(const struct sim *s, int node, int slot);
void sim_learn_slots(struct sim *s, int node);
/* Puts a status, or a receipt, into the order of the nodes. Valid until the next call for this
 * node. */
const zmqnet_status *sim_view(struct sim *s, int node, const zmqnet_status *from);
void sim_order_deliveries(const struct sim *s, zmqnet_receipt *d);
/* The replicas in the peers file of the process. */
uint64_t sim_members(const struct sim *s, int node);
/* How many replicas a broadcast of this node needs now. */
uint32_t sim_quorum_need(const struct sim *s, int node, int32_t quorum);
bool sim_are_members(const struct sim *s, int a, int b);
zmqnet_peers *sim_file_make(const struct sim *s, uint64_t without, int first_port);
/* The process reads a peers file with all replicas except `without`. */
void sim_reload(struct sim *s, int node, uint64_t without, bool force);
/* The replica starts again at another address. */
void sim_move(struct sim *s, int replica);

/* ---- turn.c ---- */

/* Counts the allocations, since no step may make one. NULL: nobody counts. */
extern size_t (*sim_allocations)(void);

/* Carries out the actions after zn_mesh_update(). */
void sim_updated(struct sim *s, int node);
void sim_inbox_init(struct sim_inbox *inbox);
struct sim_item *sim_inbox_append(struct sim_inbox *inbox, enum zn_event_type type);
/* Adds to the inbox of a process, which gets a turn soon. */
struct sim_item *sim_inbox_add(struct sim *s, int node, enum zn_event_type type);
struct sim_frame *sim_inbox_frame(struct sim *s, int node);
void sim_turn_soon(struct sim *s, int node);
void sim_turn(struct sim *s, int node);
void sim_die(struct sim *s, int node);
/* Steps an event made by the simulation, at once. */
void sim_feed(struct sim *s, int node, const struct zn_event *event);

/* ---- carry.c ---- */

/* Returns what sim_send() does. */
bool sim_carry_send(struct sim *s, int node, struct zn_action *a);
/* The message as bytes, in a blob of its own. */
struct zn_blob *sim_pack(const struct zn_msg *msg);
/* Carries out the actions of the last step. */
void sim_carry_out(struct sim *s, int node);
void sim_handler_due(struct sim *s, const struct sim_due *due);
/* The handler will answer. */
void sim_pend(struct sim_node *n, const struct zn_action *a);
/* The message with this token, to be freed; NULL: it waits for no answer. */
struct sim_pending *sim_pending_take(struct sim_node *n, uint64_t token);

/* ---- posts.c ---- */

void sim_post(struct sim *s, int node, int to);
/* The process sends the message, as a node does, or loses it. */
void sim_post_leaves(struct sim *s, int node, const struct zn_call_spec *call);
void sim_post_soon(struct sim *s, uint64_t number);
/* The handler got this body, which may be that of a posted message. */
void sim_post_ran(struct sim *s, int node, const struct zmqnet_message *message);

/* ---- legacy.c ---- */

void sim_legacy_turn(struct sim *s, int node);
void sim_legacy_due(struct sim *s, const struct sim_due *due);

/* ---- ghost.c ---- */

/* False: two processes under one name make "at a replica" meaningless. */
bool sim_has_ghost(const struct sim *s, struct zmqnet_id id);
struct sim_ghost *sim_ghost_of(struct sim *s, struct zmqnet_id id);
/* The record of this incarnation for an id; NULL: not sent. */
struct sim_asker *sim_asker_find(const struct sim *s, const struct sim_ghost *g, int node);
void sim_ghost_free(struct sim *s);
/* The message left on a connection to this incarnation of the peer. */
void sim_ghost_left(struct sim *s, int node, int peer, uint32_t incarnation_n,
                    const struct zn_msg *msg);
/* The message arrived on a connection. True: the first answer, and in time. */
bool sim_ghost_heard(struct sim *s, int node, int peer, const struct zn_msg *msg);
/* The message arrived at the port. */
void sim_ghost_asked(struct sim *s, int node, const struct zn_msg *msg);
/* The answer was counted as late, or has settled a delivery as unknown. */
void sim_ghost_late(struct sim *s, int node, int peer, const struct zn_msg *msg);
/* The peer shuts down, or the peers files differ, and the request counts as never sent. */
void sim_ghost_undone(struct sim *s, int node, int peer, const struct zn_msg *msg);
/* A graceful end. */
void sim_ghost_ended(struct sim *s, int node);
void sim_ghost_too_old(struct sim *s, int node, int peer, const struct zn_msg *msg);
void sim_ghost_ran(struct sim *s, int node, struct zmqnet_id id);
void sim_ghost_answered(struct sim *s, int node, struct zmqnet_id id, int code);

/* ---- invariants.c ---- */

void sim_fail(struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
void sim_ghost_begins(struct sim *s, struct sim_call *c);
void sim_ghost_deadline(struct sim *s, uint64_t tag);
void sim_ghost_soon(struct sim *s, uint64_t tag);
void sim_ghost_progress(struct sim *s, int node, const struct zn_action *a);
void sim_ghost_done(struct sim *s, int node, const struct zn_action *a);
/* Is the network without loss, copies and reordering? */
bool sim_is_whole(const struct sim *s);
/* The network was changed: earlier losses are made good only after a while. */
void sim_not_calm(struct sim *s, bool was_whole);
bool sim_calm(struct sim *s, int node, const struct zn_call_spec *spec);
/* The time that a call then takes at most. */
uint64_t sim_calm_us(const struct sim *s);
void sim_check_node(struct sim *s, int node);
void sim_check_end(struct sim *s);

/* ---- liveness.c ---- */

/* The status of a process. Reading changes nothing. */
const zmqnet_status *sim_look(struct sim *s, int node);
/* Checks a notification about a peer. */
void sim_ghost_notification(struct sim *s, int node, const struct zn_notification *notification);
/* Since then the connection had no fault, and the peer was running. */
bool sim_is_quiet(struct sim *s, int node, int peer, uint64_t since_us);
void sim_check_views(struct sim *s, int node, const zmqnet_status *view);
/* All faults are healed: every process must be up for every other. */
void sim_check_rest(struct sim *s);

/* ---- trace.c ---- */

void sim_incarnation_add(struct sim *s, uint64_t incarnation, int node, uint32_t n);
const char *sim_incarnation_text(const struct sim *s, uint64_t incarnation, char *out, size_t n);
const char *sim_id_text(const struct sim *s, struct zmqnet_id id, char *out, size_t n);
uint64_t sim_incarnation_of(const struct sim *s, int node, uint32_t n);
extern const char *const sim_kind_names[ZN_KINDS];
int sim_kind_find(const char *name); /* -1: no kind has this name */
void sim_say(struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* "WHO DOES WHOM WHAT": a line with all processes that do the same at the same time, or to which it
 * is done. */
void sim_share(struct sim *s, const char *who, const char *does, const char *whom,
               const char *what);
/* Nobody else joins that line. */
void sim_say_shared(struct sim *s);
void sim_say_msg(struct sim *s, const char *from, const char *to, const struct zn_msg *msg,
                 const char *fate);
void sim_say_done(struct sim *s, int node, const struct zn_action *a);
void sim_say_status(struct sim *s, const zmqnet_status *status);
/* The rows of the peers. */
void sim_say_heard(struct sim *s, const zmqnet_status *status);
void sim_say_counters(struct sim *s, const zmqnet_status *status, bool all);

/* ---- liar.c ---- */

/* Sends random messages in the name of this replica. */
void sim_lie(struct sim *s, int from, uint32_t count);
/* A chunk of a long body has arrived: the mesh never sees a PART itself. */
struct zn_event sim_chunk_event(struct sim *s, int node, zn_return_address from,
                                struct zmqnet_id id);
/* Do the rules about this process, or these two, not apply, because somebody lies in its name? */
static inline bool sim_is_liar(const struct sim *s, int node) { return s->liars >> node & 1; }
static inline bool sim_has_liar(const struct sim *s, int a, int b)
{
    return sim_is_liar(s, a) || (b >= 0 && sim_is_liar(s, b));
}

/* ---- schedule.c, commands.c, inject.c ---- */

struct schedule sim_schedule(uint64_t seed, bool hour);

/* Splits a line into words; "a b" is one word. Returns how many, -1 if there are too many. */
int sim_words(char *line, char **words, int words_max);
/* The value behind "key=" among the words, or NULL. */
const char *sim_option(char **words, int n, const char *key);
const char *sim_obey(struct sim *s, const char *line);
/* Each returns NULL, or the fault in the words. */
const char *sim_inject(struct sim *s, char **words, int n);
#define SIM_INJECT_KEYS                                                                            \
    "type sender id for incarnation body code target version attempts budget quorum "              \
    "low_watermark file number secret "

#endif
