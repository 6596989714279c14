/* SPDX-License-Identifier: MIT */
/*
 * What the ordered log has of a node: the log lives in the node's loop, beside core, as a module.
 *
 * The loop calls the functions of struct zn_module; none of them may block. A module calls the functions below from the
 * loop, unless their comments say otherwise.
 */
#ifndef ZN_NODE_MODULE_H
#define ZN_NODE_MODULE_H

#include "base/limits.h"
#include "os/latch.h"
#include "zmqnet.h"

struct zn_module {
    void *arg;
    /* The same module of a peer has sent a message. The body is valid until the function returns. */
    void (*message)(void *arg, int peer, uint64_t incarnation, const uint8_t *body, size_t bytes);
    void (*event)(void *arg, const struct zmqnet_event *event);
    /* In each turn, when messages were read and before messages leave. Returns when the next turn has to come;
     * UINT64_MAX: only with the next event. */
    uint64_t (*turn)(void *arg, uint64_t now_us);
    void (*after_flush)(void *arg); /* at the end of each turn */
    void (*file)(void *arg);          /* The peers file has changed, or the numbers of replicas. */
    /* Returns how many logs there are. */
    size_t (*status)(void *arg, struct zmqnet_raft_status logs[ZN_RAFT_LOGS_MAX],
                     struct zmqnet_peer_status *peers, size_t peers_n);
    void (*end)(void *arg); /* the last call, before the peers and clients hear the last answers */
};

/* The place for the module, NULL until it is set, before the node runs. */
const struct zn_module **zn_node_module(zmqnet_node *node);

/* The number of a replica in `message` and zn_node_post(); -1: not connected. It stays while the peers file or the last
 * zn_node_pin_peers() has the name. */
int zn_node_find(const zmqnet_node *node, const char *name);
/* Is the peer, which may be -1, connected? And has it the same peers file? */
bool zn_node_is_up(const zmqnet_node *node, int peer);
bool zn_node_config_matches(const zmqnet_node *node, int peer);
/* From the end of this turn on, the node is also connected to the replicas of this text, which is like a peers file, whatever
 * its own file says; and takes a file without its own name if that is among them. Returns 0, ZMQNET_ECONFIG, ZMQNET_ENOMEM. */
int zn_node_pin_peers(zmqnet_node *node, const char *text, size_t bytes);

/* A message to the module of a peer: returns the room for n bytes, which zn_node_post_end() sends. NULL: there is no
 * connection, or no room, and the message is lost. Nothing else may be sent in between. end() returns the connection. */
uint8_t *zn_node_post(zmqnet_node *node, int peer, size_t n);
uint64_t zn_node_post_end(zmqnet_node *node);
/* The longest body that the node takes. Any thread. */
size_t zn_node_message_max(const zmqnet_node *node);
/* The round trip to a peer, smoothed; 0: not known. */
uint32_t zn_node_rtt_us(const zmqnet_node *node, int peer);
/* Do messages wait on this connection? Then a short one would pass the long ones. */
bool zn_node_has_backlog(const zmqnet_node *node, uint64_t connection);

/* Has the program read its configuration again, in a later turn. */
void zn_node_request_reload(zmqnet_node *node);

/* The share (base/quota.h) of the owner of a message whose handler runs. */
uint32_t zn_node_quota_bucket(zmqnet_node *node, uint64_t token);

/* Has the loop turn when the descriptor gets readable; as an edge, so nobody has to read from it. Returns 0,
 * ZMQNET_ESYSTEM. */
int zn_node_watch(zmqnet_node *node, int fd);

/* Has the loop begun? And in another process: is this one a child of fork()? Any thread. */
bool zn_node_runs(zmqnet_node *node);
bool zn_node_is_inherited(zmqnet_node *node);

/* After zmqnet_stop(): ends a loop that has no thread. Any thread, as long as it is the only one. */
void zn_node_finish(zmqnet_node *node);

/* Has the loop turn now. Any thread. */
void zn_node_wake(zmqnet_node *node);

/* The result of a call without a callback goes to zmqnet_take(), with the `arg` of the call. The place for it is made
 * before the call begins: fill it, or free() it if the call does not begin. `data` is a block of malloc(), or NULL. Any
 * thread. Returns 0, ZMQNET_EINVAL (the program takes no results), ZMQNET_ENOMEM. */
struct zn_completion;
int zn_node_reserve_completion(zmqnet_node *node, void *arg, struct zn_completion **place);
void zn_completion_post(struct zn_completion *place, enum zmqnet_item_kind kind, int status, void *data);

/* The origin of the ids of a client in this process; 0: it cannot begin here. Any thread. */
uint64_t zn_node_origin(zmqnet_node *node);

/* May this thread wait for the loop? Any thread. Returns 0, ZMQNET_EDEADLK (from a callback), ZMQNET_ESTATE (no thread
 * drives the node). */
int zn_node_may_block(const zmqnet_node *node);

/* A piece of work for the loop. */
struct zn_task {
    void (*run)(struct zn_task *task);
};
/* Any thread; also in the loop, where the task runs later. Returns 0, ZMQNET_EFULL, ZMQNET_ECLOSED: the task never runs. */
int zn_node_run(zmqnet_node *node, struct zn_task *task);
/* Outside of the loop: waits for room, and then until the task has opened the latch. If the program drives the node itself,
 * this function runs the turns. Returns 0 or ZMQNET_ECLOSED. */
int zn_node_run_and_wait(zmqnet_node *node, struct zn_task *task, struct zn_latch *latch);

#endif
