/* SPDX-License-Identifier: MIT */
/*
 * ZMTP for a node: a listener, a dialer and their connections, in the node's epoll loop. A
 * connection uses TCP, or the local socket in a replica's data directory.
 *
 *     n = epoll_wait(epoll_fd, events, ...)    not beyond zn_transport_next_us(t)
 *     zn_transport_turn(t, now_us, events, n)  reads, accepts, runs timers
 *     ... zn_transport_reserve(), zn_transport_commit() ...
 *     zn_transport_flush(t)                    one sendmsg() per connection
 *
 * A single thread calls all functions, and no function blocks. Only turn() and update() call the
 * sink, and flush() calls its awaited(). The sink may call all functions except turn(), flush() and
 * close().
 *
 * An accepted connection begins as unauthenticated. The first message that the sink accepts makes
 * it a client's connection, and zn_transport_prove() makes it a replica's connection. A dialled
 * connection is a replica's from the start. Each role has its own limits, so that no role can crowd
 * out a more trusted one.
 */
#ifndef ZN_MESH_TRANSPORT_TRANSPORT_H
#define ZN_MESH_TRANSPORT_TRANSPORT_H

#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>

#include "base/scale.h"
#include "mesh/core/mesh.h"
#include "mesh/curve/pair.h"
#include "os/address.h"

/* Whether the other side of a connection may be served (admission.c). */
enum zn_admission : uint8_t {
    ZN_ADMISSION_PENDING, /* it has no key, and the names of the peers file are being looked up */
    ZN_ADMISSION_GRANTED,
    ZN_ADMISSION_REFUSED, /* a stranger: it has no key, and is on no host of the peers file */
};

struct zn_transport_sink {
    void *arg;
    /* Reports REACHED, DIALLED, DIAL_FAILED, CLOSED or PROGRESS. Reports COUNT if the transport has
     * refused a connection or a message. */
    void (*event)(void *arg, const struct zn_event *event);
    /* Returns whether anybody still waits for the answer to the request `id`, which is queued on
     * this connection and may be partly sent. `progressed` means that the queue has become
     * shorter. */
    bool (*awaited)(void *arg, zn_connection c, struct zmqnet_id id, bool progressed);
    /* Receives a message of at least one byte, which is valid until the function returns. Returns
     * false if no client would send such a message; the sender then stays an unauthenticated
     * connection. */
    bool (*message)(void *arg, zn_return_address from, const uint8_t *bytes, size_t n);
};

struct zn_transport_config {
    /* `peers` and `keys` are borrowed, and must stay valid until the next zn_transport_update(). */
    const zmqnet_peers *peers;
    const struct zn_key_pair *keys; /* this node's key pair; NULL: none */
    /* the index of this replica; -1: a client, which does not listen */
    int self;
    const char *listen; /* "ADDRESS[:PORT]"; NULL: use the address in the peers file */
    bool admits_all;    /* as if every peers file said "security": "none" */
    /* For a client: the options of the same names in struct zmqnet_options. Both are borrowed until
     * the transport is closed. */
    const char *data_dir, *local_replica;
    size_t frame_max;     /* longest message that is read */
    uint32_t clients_max; /* the most client connections, 1..ZN_CLIENTS_MAX */
    /* The most accepted connections that have sent no valid message yet,
     * 1..ZN_UNAUTHENTICATED_MAX. */
    uint32_t unauthenticated_max;
    uint64_t seed; /* seeds the random jitter */
    struct zn_transport_sink sink;
    /* Returns whether a machine of a managed cluster may have missed a change of its peers file.
     * Receives sink.arg, and may be NULL. */
    bool (*may_be_behind)(void *arg);
};

struct zn_transport;

/* Creates the transport and its listeners, but accepts no connection yet. Does not query a name
 * server. Returns 0, or ZMQNET_EINVAL (listen), ZMQNET_EADDRINUSE, ZMQNET_EADDR, ZMQNET_ENOFILE,
 * ZMQNET_ESYSTEM or ZMQNET_ENOMEM with the details in *diag, which is never NULL. */
int zn_transport_open(const struct zn_transport_config *config, struct zn_transport **out,
                      struct zmqnet_diag *diag);
/* Sizes the buffers for this scale. The buffers for clients remain large enough for a message with
 * a body of `message_max` bytes. */
void zn_transport_set_scale(struct zn_transport *t, struct zn_scale scale, size_t message_max);
/* Returns whether the transport listens only at addresses that no other machine can reach. */
bool zn_transport_is_local(const struct zn_transport *t);
/* Takes over a listening local socket, before zn_transport_begin(). There may be one for each
 * log. -1 reserves the place for a socket that could not be created yet. */
void zn_transport_add_local_socket(struct zn_transport *t, int fd);
/* Takes over `fd` in place of the local socket `old_fd`, and closes `old_fd`. */
void zn_transport_replace_local_socket(struct zn_transport *t, int old_fd, int fd);
/* Begins to accept and to connect, in the process that runs the loop. Events of the transport have
 * a data.u64 below 1 << 32. Returns 0, ZMQNET_ESYSTEM. */
int zn_transport_begin(struct zn_transport *t, int epoll_fd);
/* Sends as much as the kernel takes at once, closes all connections, and frees everything. */
void zn_transport_close(struct zn_transport **t);
/* Marks the listening sockets as close-on-fork. Until this call, a child of fork() inherits
 * them. */
void zn_transport_close_on_fork(struct zn_transport *t);

/* Dials this peer repeatedly, until the event DIALLED. If the peer is already being dialled, the
 * call has no effect unless `at_once` is set. `at_once` starts a new round now, unless the last
 * round is less than 100 ms old. */
void zn_transport_dial(struct zn_transport *t, int peer, bool at_once);
/* Like zn_transport_dial(), for a further connection to a peer that is connected. It starts at
 * once, and does not count as a loss of the first connection, which would lengthen the back-off. */
void zn_transport_dial_another(struct zn_transport *t, int peer);
/* Stop dialling. */
void zn_transport_undial(struct zn_transport *t, int peer);

/* Returns the remote side of a connection, as authenticated by its key. For a closed connection,
 * returns a client without rights. */
struct zn_principal zn_transport_principal(const struct zn_transport *t, zn_connection c);
/* Returns the decision for the connection's latest message. A connection that has proved to be a
 * replica's is granted, and a closed connection is refused. */
[[nodiscard]] enum zn_admission zn_transport_admission(const struct zn_transport *t,
                                                       zn_connection c);
/* For the sink, while the admission of the message's connection is pending. The sink gets the
 * message again after the decision, followed by the connection's later messages. */
void zn_transport_defer(struct zn_transport *t, zn_return_address from, const uint8_t *data,
                        size_t bytes);
/* Reports to the sink that a stranger's message was refused, with the remote address. */
void zn_transport_report_stranger(struct zn_transport *t, zn_connection c);
/* What the cluster module must know about an open connection, beyond its principal. */
struct zn_remote {
    uint8_t key[ZN_KEY_BYTES]; /* all zero without a key */
    union zn_address here, there;
};

struct zn_remote zn_transport_remote(const struct zn_transport *t, zn_connection c);
/* Switches to a different peers file, and perhaps to a different key pair for this node. Each
 * replica must have the same index as before. Closes the connections whose keys were removed, and
 * those of clients whose hosts are no longer admitted, and notifies the sink. All other connections
 * stay open, even if the peer's address has changed. */
void zn_transport_update(struct zn_transport *t, const zmqnet_peers *peers,
                         const struct zn_key_pair *keys);
/* Prepares an update that moves this replica to the address of `self`, by listening there too.
 * zn_transport_update() then closes the old listeners, or zn_transport_cancel_rebind() closes the
 * new ones. Returns the same codes as zn_transport_open(). After an error nothing has changed. */
int zn_transport_rebind(struct zn_transport *t, const struct zmqnet_replica *self,
                        struct zmqnet_diag *diag);
void zn_transport_cancel_rebind(struct zn_transport *t);

/* Closes the connection after the other side has read the output. The sink is not notified. Ignores
 * 0 and closed connections. */
void zn_transport_drop(struct zn_transport *t, zn_connection c);
/* Marks the other side as this peer: the connection is always read and never evicted, and the next
 * dial starts with the shortest back-off. If `peer` is -1, the other side is a client whose ids
 * have this origin, which zn_transport_principal() reports from now on. It counts as a client
 * whatever its key. */
void zn_transport_prove(struct zn_transport *t, int peer, zn_connection c, uint64_t origin);

/* Reserves space for a message of at most `bytes_max` bytes. The caller writes it at *out, and
 * commits the real length before any other call. Returns false if the message is lost: the
 * connection is closed or out of memory, or the envelope is gone. */
bool zn_transport_reserve(struct zn_transport *t, zn_return_address to, size_t bytes_max,
                          uint8_t **out);
void zn_transport_commit(struct zn_transport *t, size_t bytes);

/* Reserves, encodes and commits a message. Between two replicas a body above ZN_LONG_BYTES is
 * referenced and sent in chunks, which short messages overtake. An answer uses up the envelope of
 * its return address, unless the answer is an interim one. */
bool zn_transport_send(struct zn_transport *t, zn_return_address to, const struct zn_msg *msg);
/* Returns whether another one-way message may be sent on this connection. Only one-way messages
 * need this backpressure, because the mesh limits all other kinds. */
bool zn_transport_can_post(const struct zn_transport *t, zn_connection to);
/* Is output backed up on this connection? A short message would then overtake long ones. */
bool zn_transport_is_backlogged(const struct zn_transport *t, zn_connection to);
bool zn_transport_is_open(const struct zn_transport *t, zn_connection c);
/* Returns the number of bytes that wait to be sent on this connection, including long bodies. */
size_t zn_transport_unsent_bytes(const struct zn_transport *t, zn_connection to);
/* Are chunks still unsent or unacknowledged? If so, turn() will soon be due again. */
bool zn_transport_is_sending(struct zn_transport *t);
/* Returns the load since the last call, as the sum of the bytes received, the bodies sent, and the
 * buffers of closed client connections. */
uint64_t zn_transport_take_load(struct zn_transport *t);
/* Reassembles a long message. Call it for the first chunk (a message with body_bytes) and for each
 * PART. Returns 0 if *msg is now complete, with its whole body. Returns 1 if more chunks must
 * follow; msg->id is then set. Returns ZMQNET_ETOOBIG or ZMQNET_EFULL if the caller must refuse the
 * message; its remaining chunks are skipped. Returns ZMQNET_EPROTO after a protocol violation. */
int zn_transport_reassemble(struct zn_transport *t, zn_connection from, struct zn_msg *msg,
                            size_t body_max);

/* Predicts the next event of a client that drives its own loop: the connection that was read last
 * is readable again. Saves an epoll_wait(). Returns false if epoll has to be asked. */
bool zn_transport_expect(struct zn_transport *t, struct epoll_event *event);
void zn_transport_turn(struct zn_transport *t, uint64_t now_us, const struct epoll_event *events,
                       int events_n);
void zn_transport_flush(struct zn_transport *t);
/* The time at which turn() must run even without an event; UINT64_MAX: never. */
uint64_t zn_transport_next_us(const struct zn_transport *t);

#endif
