/* SPDX-License-Identifier: MIT */
/*
 * zmqnet connects every replica of a replicated system to every other replica, over ZeroMQ and
 * without a broker.
 *
 * The shape of a program:
 *
 *     zmqnet_peers_load("peers.json", &peers, ...);    names and addresses of all replicas
 *     zmqnet_open(&node, peers, &options, ...);        the replica options.name, or a client
 *     zmqnet_start(node);                              run the node in a thread of its own
 *     zmqnet_broadcast(node, body, n, NULL, &receipt); the outcome at each replica
 *     zmqnet_close(&node);
 *
 * A program with an event loop of its own calls zmqnet_fd() and zmqnet_process() in place of
 * zmqnet_start(). It uses the _async functions: those that block need zmqnet_start().
 *
 * Threads. Exactly one thread drives a node: the thread that zmqnet_start() makes, or the caller of
 * zmqnet_process(). This thread is called "the loop". Callbacks (handler, completion, progress,
 * logger, event) run in the loop and must not block. A slow handler returns ZMQNET_LATER and
 * answers later, or the program uses zmqnet_take() instead of callbacks. Any thread may call any
 * function, unless the comment of the function says otherwise.
 *
 * Results. Functions that can fail return 0 or a negative ZMQNET_E... code. Names ending in _us are
 * microseconds, names ending in _ms milliseconds. Sizes are bytes.
 *
 * Text. Every `const char *` is UTF-8 and NUL-terminated.
 *
 * Compatibility. A program runs with every later library of the same soversion, although structs
 * grow at their end, unless their comment says that they never do.
 * - A struct that the program fills in begins with `size`. C and C++ may leave it 0, which means
 *   the struct of the release that the program is built with. Code that finds functions with
 *   dlsym(), as bindings do, must set `size`. Members that the program does not know get their
 *   defaults. Those that the library does not know must be zero, or the call fails with
 *   ZMQNET_EINVAL (as openat2(2)).
 * - A function that fills in a struct of the program takes its size, and zeroes the members that
 *   the library does not know.
 * - All other structs are made by the library alone. Their arrays are read through accessors.
 *
 * "The legacy program" is the older Go program that zmqnet grew out of, and still understands.
 */
#ifndef ZMQNET_H
#define ZMQNET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#define ZMQNET_API __attribute__((visibility("default")))
#define ZMQNET_CHECKED __attribute__((warn_unused_result))
#else
#define ZMQNET_API
#define ZMQNET_CHECKED
#endif

/* Marks an array whose element type may grow in a later release. Only the library knows the element
 * size, so programs must use the array's accessor. */
#ifdef ZMQNET_INTERNAL
#define ZMQNET_PRIVATE(member) member
#else
#define ZMQNET_PRIVATE(member) private_##member
#endif

#define ZMQNET_VERSION "0.4.0-dev"

/* ---- errors ------------------------------------------------------------------------------- */

/* All errors: name, value, text. The values are part of the wire format: never renumber. */
#define ZMQNET_ERRORS(X)                                                                           \
    X(EINVAL, -1, "invalid argument")                                                              \
    X(ENOMEM, -2, "out of memory")                                                                 \
    X(ECONFIG, -3, "the peers file or the data directory has errors")                              \
    X(ENOPEER, -4, "no such replica in the peers file")                                            \
    X(EADDRINUSE, -5, "the port is taken")                                                         \
    X(EADDR, -6, "the address cannot be resolved or bound")                                        \
    X(ENOFILE, -7, "too few file descriptors")                                                     \
    X(ESYSTEM, -8, "a system call failed")                                                         \
    X(ESTATE, -9, "not possible in this state")                                                    \
    X(EDEADLK, -10, "a blocking call from the loop's own thread")                                  \
    X(ECLOSED, -11, "the node is closing")                                                         \
    X(EFULL, -12, "a queue or table is full")                                                      \
    X(ETOOBIG, -13, "the message is above the size limit")                                         \
    X(ENOQUORUM, -14, "the quorum was not reached")                                                \
    X(EUNKNOWN, -15, "sent, but not answered: it may have happened")                               \
    X(ENEVERSENT, -16, "never sent")                                                               \
    X(EREFUSED, -17, "the handler refused")                                                        \
    X(EINCARNATION, -18, "meant for another incarnation of this replica")                          \
    X(ETOOOLD, -19, "older than the dedup table: not run")                                         \
    X(EHELLO, -20, "no hello on this connection yet")                                              \
    X(ECLASH, -21, "another replica runs under this name")                                         \
    X(EPROTO, -22, "the message cannot be understood")                                             \
    X(ESECURITY, -23, "refused for security")                                                      \
    X(EDIVERGED, -24, "the state differs from that of other replicas, or from its own past")       \
    X(ENOLEADER, -25, "there was no leader: never applied")                                        \
    X(ENOLOG, -26, "no such replicated log, or it takes no clients, or needs a key")               \
    X(EAPPLY, -27, "the replica has stopped before an entry, or failed at a query")                \
    X(EREPLY, -28, "done, but the reply is above the size limit, or could not be made")            \
    X(EUNCHANGED, -29, "the answer to a blocking query has not changed")                           \
    X(ENOSPACE, -30, "the record store is at its size limit: nothing was changed")                 \
    X(EABORTED, -31, "the transaction has failed: nothing was changed")

enum zmqnet_error {
    ZMQNET_OK = 0,
#define ZMQNET_ERROR_ENUM(name, value, text) ZMQNET_##name = value,
    ZMQNET_ERRORS(ZMQNET_ERROR_ENUM)
#undef ZMQNET_ERROR_ENUM
};

/* The name ("ENOPEER") and the text of a code. 0 gives "OK" and "success", an unknown number gives
 * "EUNLISTED" and "not a zmqnet error". Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_error_name(int code);
ZMQNET_API const char *zmqnet_error_text(int code);

/* The version of the running library; ZMQNET_VERSION is the version of the header. Static text. */
ZMQNET_API const char *zmqnet_version(void);

/* An error or a warning about the input. `text` is a sentence without a full stop: the location,
 * the problem and the remedy ("peers.json: replicas[1].port: 70000 is not a port (1..65535)"). The
 * location is the file, with line and column if known, or the path of the value. Never grows:
 * programs have arrays of it, and new information can go into the text. */
struct zmqnet_diag {
    int code;         /* ZMQNET_E...; 0: a warning */
    int line, column; /* from 1; 0: not known */
    char text[512];
};

/* ---- the peers file ----------------------------------------------------------------------- */

typedef struct zmqnet_peers zmqnet_peers; /* immutable */

/* What a replica does for the replicated log (zmqnet_raft.h): name, value, text. The values are
 * part of the wire format: never renumber.
 * NONE      keeps nothing, and forwards the appends and queries of its clients
 * MEMBER    keeps the log, and votes
 * OBSERVER  keeps the log, and never votes
 * LEARNER   only in a status: becomes a member once it has caught up
 * WITNESS   votes, and keeps no entries: it stands in when a member is missing. Otherwise as
 *           NONE */
#define ZMQNET_ROLES(X)                                                                            \
    X(NONE, 0, "none")                                                                             \
    X(MEMBER, 1, "member")                                                                         \
    X(OBSERVER, 2, "observer")                                                                     \
    X(LEARNER, 3, "learner")                                                                       \
    X(WITNESS, 4, "witness")

enum zmqnet_role {
#define ZMQNET_ROLE_ENUM(name, value, text) ZMQNET_ROLE_##name = value,
    ZMQNET_ROLES(ZMQNET_ROLE_ENUM)
#undef ZMQNET_ROLE_ENUM
};

/* The text of a role; "?" for any other number. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_role_name(enum zmqnet_role role);

struct zmqnet_replica {
    const char *name;     /* at most 64 bytes of [A-Za-z0-9._-] */
    const char *endpoint; /* "tcp://HOST:PORT", where other replicas and clients connect */
    const char *host;     /* name or numeric address, without brackets */
    uint16_t port;
    int64_t pid; /* `pid` in the file, for programs that order the replicas by it; -1: none */
    /* `log` in the file; by default MEMBER for the first 7 of the file, then NONE. */
    enum zmqnet_role role;
    int lead;         /* `lead` in the file, the leader preference: 1 first, -1 last; 0: none */
    const char *zone; /* `zone` in the file; a shard is spread over zones; "": none */
};

/* Read a peers file.
 * path       the file.
 * peers      set on success; free with zmqnet_peers_free().
 * diags      an array of diags_max entries, filled with the errors and warnings in the order of the
 *            file; the first error is always among them. May be NULL if diags_max is 0.
 * diags_n    set to the number of all errors and warnings, even above diags_max; may be NULL.
 * Returns 0 (warnings possible), ZMQNET_ECONFIG, ZMQNET_EINVAL, ZMQNET_ENOMEM.
 * Any thread. Blocks while the file is read: in an event loop, make sure that the path is not a
 * named pipe. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_peers_load(const char *path, zmqnet_peers **peers,
                                                struct zmqnet_diag *diags, size_t diags_max,
                                                size_t *diags_n);

/* Read a peers file from memory: `text` holds text_bytes bytes of JSON. The function copies them.
 * Otherwise as zmqnet_peers_load(), but does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_peers_parse(const char *text, size_t text_bytes,
                                                 zmqnet_peers **peers, struct zmqnet_diag *diags,
                                                 size_t diags_max, size_t *diags_n);

/* The number of replicas; the i-th replica in the order of the file, owned by peers, or NULL; the
 * index of a name, or -1. Any thread. Do not block. */
ZMQNET_API size_t zmqnet_peers_count(const zmqnet_peers *peers);
ZMQNET_API const struct zmqnet_replica *zmqnet_peers_get(const zmqnet_peers *peers, size_t i);
ZMQNET_API int zmqnet_peers_find(const zmqnet_peers *peers, const char *name);
/* A hash of all that zmqnet reads in the file, keys and rights included, in any order. The commands
 * print its first 8 digits. Any thread. Does not block. */
ZMQNET_API uint64_t zmqnet_peers_hash(const zmqnet_peers *peers);
/* A hash of the names, keys and rights alone: two files with the same hash admit the same keys. 0:
 * the mesh has no keys. Any thread. Does not block. */
ZMQNET_API uint64_t zmqnet_peers_keys_hash(const zmqnet_peers *peers);

/* ---- keys in the peers file ---- */

/* The rights of a client's key in a mesh that has keys. Each right includes those before it. One
 * list: name, value, text.
 * STATUS   see the state of the mesh
 * SEND     hand messages to the handlers; append to a replicated log, and back up its state
 * OPERATE  have replicas reload their peers file and keys, and trace messages */
#define ZMQNET_RIGHTS(X)                                                                           \
    X(STATUS, 1, "status")                                                                         \
    X(SEND, 2, "send")                                                                             \
    X(OPERATE, 3, "operate")

enum zmqnet_right {
    ZMQNET_RIGHT_NONE = 0,
#define ZMQNET_RIGHT_ENUM(name, value, text) ZMQNET_RIGHT_##name = value,
    ZMQNET_RIGHTS(ZMQNET_RIGHT_ENUM)
#undef ZMQNET_RIGHT_ENUM
};

/* The text of a right; "?" for any other number. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_right_name(enum zmqnet_right right);

enum zmqnet_security {
    ZMQNET_SECURITY_NONE,     /* no keys: anybody who reaches a replica may do everything */
    ZMQNET_SECURITY_MOVING,   /* keys are used where both sides have them, and nobody is refused */
    ZMQNET_SECURITY_REQUIRED, /* connections without a key of the peers file are refused */
};

#define ZMQNET_KEYS_MAX 2      /* per owner, for key rotation */
#define ZMQNET_KEY_TEXT_MAX 41 /* a key as text (Z85), NUL included */

struct zmqnet_key_owner {
    const char *name;      /* owned by the peers file */
    enum zmqnet_right may; /* NONE: a replica, which may do everything in its own name */
    char keys[ZMQNET_KEYS_MAX][ZMQNET_KEY_TEXT_MAX]; /* public keys; "": none */
};

/* The role that the file wants for a replica in a replicated log: by "logs" if that lists the log,
 * and otherwise the replica's own. NONE if the file lacks the replica.
 * log   the name of the log; NULL or "": the unnamed log. A sharded log has no members of its own:
 *       name a shard, as in "users.17-of-256".
 * Any thread. Does not block. */
ZMQNET_API enum zmqnet_role zmqnet_peers_role(const zmqnet_peers *peers, const char *log,
                                              const char *name);

/* The number of shards that the file gives a log; 0: it is not sharded. Any thread. Does not
 * block. */
ZMQNET_API uint32_t zmqnet_peers_shards(const zmqnet_peers *peers, const char *log);

/* The shard that a key belongs to: 0..shards-1. The hash never changes, and is specified in
 * docs/reference/wire.md. `key` may be NULL if key_bytes is 0. Any thread. Does not block. */
ZMQNET_API uint32_t zmqnet_shard_of(const void *key, size_t key_bytes, uint32_t shards);

/* The name of the mesh, "" if it has none; whether keys are used; the i-th owner of keys, replicas
 * first and then clients, false if there is none; `size` is sizeof *owner. Any thread. Do not
 * block. */
ZMQNET_API const char *zmqnet_peers_mesh(const zmqnet_peers *peers);
ZMQNET_API enum zmqnet_security zmqnet_peers_security(const zmqnet_peers *peers);
ZMQNET_API bool zmqnet_peers_owner(const zmqnet_peers *peers, size_t i,
                                   struct zmqnet_key_owner *owner, size_t size);

/* Make the keys of a mesh. Each replica and client of the peers file that has no key gets one. If
 * the file lists no clients, there will be one, "client", which may operate. The secret keys go to
 * files DIR/NAME.key, which only their owner can read, the public ones into the peers file, which
 * is replaced atomically. An existing key file is used and never overwritten.
 * peers_path  the peers file.
 * dir         made if it does not exist.
 * diag        on failure: a sentence with the remedy; may be NULL.
 * Returns 0, ZMQNET_ECONFIG, ZMQNET_ESECURITY, ZMQNET_ESYSTEM, ZMQNET_ENOMEM.
 * Any thread. Blocks for as long as the file system does. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_keys_init(const char *peers_path, const char *dir,
                                               struct zmqnet_diag *diag);

/* Make one key, in a new file. `public_key` is set to the public key, for the peers file.
 * Returns 0, ZMQNET_ESTATE (the file exists), ZMQNET_ESYSTEM; otherwise as zmqnet_keys_init(). */
ZMQNET_API ZMQNET_CHECKED int zmqnet_key_new(const char *path, char public_key[ZMQNET_KEY_TEXT_MAX],
                                             struct zmqnet_diag *diag);

/* Free *peers and set the pointer to NULL; *peers may be NULL. Open nodes keep a reference. */
ZMQNET_API void zmqnet_peers_free(zmqnet_peers **peers);

/* ---- the outcome of a request ------------------------------------------------------------- */

typedef struct zmqnet_node zmqnet_node;

/* The id of a call. Never grows. */
struct zmqnet_id {
    uint64_t origin; /* random, new for every incarnation of the caller; 0: no id */
    uint64_t seq;    /* counts up from 1 */
};

/* The outcomes of a message at a replica: name, value, text. The values are part of the wire
 * format: never renumber.
 * SELF        the coordinator's own handler returned success
 * ACKED       the replica's handler returned success
 * REFUSED     the handler refused; `code` and `reply` give the reason
 * UNKNOWN     the message was sent and not answered: the handler may have run
 * NEVER_SENT  the handler has not run and never will: sending again is safe */
#define ZMQNET_OUTCOMES(X)                                                                         \
    X(SELF, 1, "self")                                                                             \
    X(ACKED, 2, "acked")                                                                           \
    X(REFUSED, 3, "refused")                                                                       \
    X(UNKNOWN, 4, "unknown")                                                                       \
    X(NEVER_SENT, 5, "never_sent")

enum zmqnet_outcome {
#define ZMQNET_OUTCOME_ENUM(name, value, text) ZMQNET_OUTCOME_##name = value,
    ZMQNET_OUTCOMES(ZMQNET_OUTCOME_ENUM)
#undef ZMQNET_OUTCOME_ENUM
};

/* The text of an outcome; "?" for any other number. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_outcome_name(enum zmqnet_outcome outcome);

/* The reasons why a peer is not up, or why a delivery or a request failed: name, value, text. The
 * values are part of the wire format: never renumber. */
#define ZMQNET_CAUSES(X)                                                                           \
    X(NONE, 0, "")                                                                                 \
    X(CONNECTING, 1, "not connected yet")                                                          \
    X(REFUSED, 2, "connection refused")                                                            \
    X(UNREACHABLE, 3, "host unreachable")                                                          \
    X(TIMEOUT, 4, "connection timed out")                                                          \
    X(UNRESOLVED, 5, "name cannot be resolved")                                                    \
    X(RESET, 6, "connection lost")                                                                 \
    X(HANDSHAKE, 7, "no ZeroMQ handshake")                                                         \
    X(NO_HELLO, 8, "connected, but no hello")                                                      \
    X(SILENT, 9, "silent")                                                                         \
    X(RESTARTED, 10, "restarted")                                                                  \
    X(LEFT, 11, "shut down")                                                                       \
    X(NAME, 12, "another replica answers there")                                                   \
    X(OURSELVES, 13, "this replica itself answers there")                                          \
    X(UNLISTED, 14, "one of the two is not in the other's peers file")                             \
    X(VERSION, 15, "a different protocol version")                                                 \
    X(ONE_WAY, 16, "cannot connect back")                                                          \
    X(LEGACY, 17, "the legacy program answers there, only replicas can ask it")                    \
    X(CLASH, 18, "two replicas under one name")                                                    \
    X(REJECTED, 19, "rejected before its handler")                                                 \
    X(NOT_TEXT, 20, "not text, and the legacy program takes nothing else")                         \
    X(QUEUE_FULL, 21, "queue full")                                                                \
    X(NO_TURN, 22, "not sent in time, others were before it")                                      \
    X(PEER_FULL, 23, "its tables are full")                                                        \
    X(TOO_OLD, 24, "older than its dedup table")                                                   \
    X(NO_ANSWER, 25, "no answer in time")                                                          \
    X(PENDING, 26, "not answered yet")                                                             \
    X(CLOSING, 27, "closing")                                                                      \
    X(INTERRUPTED, 28, "interrupted")                                                              \
    X(COORDINATOR, 29, "the coordinator refused")                                                  \
    X(NO_REPLICA, 30, "no replica was reached")                                                    \
    X(NO_RECEIPT, 31, "its coordinator did not answer")                                            \
    X(NOT_REACHED, 32, "its coordinator was not reached")                                          \
    X(EVICTED, 33, "evicted")                                                                      \
    X(REPLY_DROPPED, 34, "its reply did not fit the receipt")                                      \
    X(EARLIER, 35, "an earlier coordinator may have sent it")                                      \
    X(MESH, 36, "belongs to a different mesh")                                                     \
    X(SECURITY, 37, "one side uses keys and the other does not")                                   \
    X(ITS_KEY, 38, "its key is not the one in the peers file")                                     \
    X(OUR_KEY, 39, "does not know the key that was used")                                          \
    X(NO_RIGHT, 40, "the key that was used does not allow this")                                   \
    X(REMOVED, 41, "removed from the peers file")                                                  \
    X(LARGE_LOST, 42, "large packets are lost on the way, so small ones are sent")

enum zmqnet_cause {
#define ZMQNET_CAUSE_ENUM(name, value, text) ZMQNET_CAUSE_##name = value,
    ZMQNET_CAUSES(ZMQNET_CAUSE_ENUM)
#undef ZMQNET_CAUSE_ENUM
};

/* The text of a cause ("connection refused"); "" for ZMQNET_CAUSE_NONE, "another cause" for an
 * unknown number, which a later version may send. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_cause_text(enum zmqnet_cause cause);

struct zmqnet_delivery {
    const char *name; /* of the replica */
    enum zmqnet_outcome outcome;
    uint32_t rtt_us; /* SELF, ACKED, REFUSED: from first sending to the answer; else 0 */
    int32_t code;    /* REFUSED: the handler's code, > 0; else 0 */
    /* The reason of UNKNOWN, NEVER_SENT or a missing reply. REFUSED: EARLIER if an earlier
     * coordinator or incarnation had the message too. */
    enum zmqnet_cause cause;
    const void *reply; /* the handler's answer; NULL if reply_bytes is 0 */
    size_t reply_bytes;
};

/* The result of a request or broadcast. Read only. */
typedef struct zmqnet_receipt {
    /* 0: quorum reached (broadcast), acked (request). A failure is ENOQUORUM, EREFUSED, EUNKNOWN,
     * ENEVERSENT, or another code if nothing was sent, such as EFULL. */
    int status;
    enum zmqnet_cause cause; /* status != 0: the reason, if known */
    struct zmqnet_id id;
    const char *via;     /* the coordinator's name; "" if no replica was reached */
    uint32_t need;       /* number of acks that the quorum needs */
    uint32_t have;       /* number of acks received, the coordinator's own included */
    uint32_t of;         /* number of replicas asked */
    uint64_t elapsed_us; /* from the call to the receipt, at the caller */
    uint32_t attempts;   /* number of attempts */
    bool follows;        /* call.follow_up: a second receipt will have the final outcomes */
    /* The hash of the peers file that `via` had when the call began there. That file determines the
     * deliveries and the quorum. */
    uint64_t peers_hash;
    bool config_differs; /* client: `via` has a different peers file than the client */
    size_t deliveries_n; /* request: 1; broadcast: every replica of that peers file */
    const struct zmqnet_delivery *ZMQNET_PRIVATE(deliveries);
} zmqnet_receipt;

/* The i-th delivery of a receipt, which owns it; NULL from deliveries_n on. Any thread. Does not
 * block. */
ZMQNET_API const struct zmqnet_delivery *zmqnet_receipt_delivery(const zmqnet_receipt *receipt,
                                                                 size_t i);

/* Copy a receipt, to keep what a callback gets. Free the copy with zmqnet_receipt_free(). Returns
 * NULL if no memory is left. Any thread. Does not block. */
ZMQNET_API ZMQNET_CHECKED zmqnet_receipt *zmqnet_receipt_copy(const zmqnet_receipt *receipt);

/* Free *receipt and set the pointer to NULL; *receipt may be NULL. Any thread. */
ZMQNET_API void zmqnet_receipt_free(zmqnet_receipt **receipt);

/* ---- handlers ----------------------------------------------------------------------------- */

enum zmqnet_sender {
    ZMQNET_SENDER_CLIENT = 1, /* a client, or a program that cannot prove that it is a replica */
    ZMQNET_SENDER_REPLICA,    /* the replica `from` itself */
};

/* A message for this replica's handler, valid until the handler returns. */
struct zmqnet_message {
    /* The replica that forwarded the message, or this one, if the client asked it directly;
     * "unknown" for the legacy program. */
    const char *from;
    enum zmqnet_sender sender; /* who wrote the message: a client of `from`, or `from` itself */
    struct zmqnet_id id; /* a hostile client can send the id of a replica: compare `sender` too */
    const void *body;    /* NULL if body_bytes is 0; may begin at any address */
    size_t body_bytes;
    uint64_t token; /* for zmqnet_answer() */
};

#define ZMQNET_LATER (-1000)  /* the answer comes through zmqnet_answer() */
#define ZMQNET_CODE_MAX 65535 /* largest code of a refusal */
/* Refusal codes for a replica that cannot handle the message now. TRY_ANOTHER: its handler has done
 * nothing. MAYBE_DONE: it may have done something. If a client's request is idempotent and may go
 * to any replica, the client asks the next one, and keeps cycling through them until shortly before
 * its timeout. So the handler may run again for the same id. */
#define ZMQNET_CODE_TRY_ANOTHER 65534
#define ZMQNET_CODE_MAYBE_DONE 65533

/* Handle a message. Runs in the loop, at most once for an id in one run of the process, except
 * after ZMQNET_CODE_TRY_ANOTHER or ZMQNET_CODE_MAYBE_DONE.
 * Returns 0: success. 1..ZMQNET_CODE_MAX: refused with this code; those up to 65532 are free for
 * the program. ZMQNET_LATER: zmqnet_answer() gives the result. Any other value counts as refused
 * with code 1. The handler may start requests with the _async functions. */
typedef int (*zmqnet_handler)(zmqnet_node *node, const struct zmqnet_message *message, void *arg);

/* Answer a message whose handler returned, or is going to return, ZMQNET_LATER.
 * token      from the message.
 * code       0: success; 1..ZMQNET_CODE_MAX: refused.
 * reply      reply_bytes bytes for the caller (of a refusal: UTF-8 text); copied; may be NULL if 0.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ETOOBIG, ZMQNET_EFULL (calls and answers of 256 MiB are waiting
 * for the loop), ZMQNET_ECLOSED, ZMQNET_ENOMEM. After an error the message stays open, and its
 * retries wait: answer later, or without a reply, which is exempt from backpressure. A token that
 * is no longer open changes nothing but the counter answer_unasked.
 * Any thread, also inside the handler. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_answer(zmqnet_node *node, uint64_t token, int code,
                                            const void *reply, size_t reply_bytes);

/* Channels separate the messages of several parts of a program. The messages of channel 0 go to
 * options.handler. From ZMQNET_CHANNEL_REPLICAS on, a channel takes messages of replicas only.
 * Replicated logs use ZMQNET_CHANNEL_LOG for their clients, and ZMQNET_CHANNEL_MAX. */
#define ZMQNET_CHANNEL_LOG 127
#define ZMQNET_CHANNEL_REPLICAS 128
#define ZMQNET_CHANNEL_MAX 255

/* ---- logging and events ------------------------------------------------------------------- */

enum zmqnet_level { ZMQNET_LEVEL_DEBUG, ZMQNET_LEVEL_INFO, ZMQNET_LEVEL_WARN, ZMQNET_LEVEL_ERROR };

/* Receive a log line. docs/reference/events.md lists every `id` ("peer.down"). `text` is
 * "key=value ...". While a node is being opened there is no loop yet, so the logger runs in the
 * calling thread. */
typedef void (*zmqnet_logger)(enum zmqnet_level level, const char *id, const char *text, void *arg);

/* The states of a peer, as a replica sees them: name, value, text. The values are part of the wire
 * format: never renumber. docs/internals/failure-detector.md has the rules.
 * CONNECTING  no connection, or no HELLO on the connection yet; requests wait
 * UP          the peer answers
 * DOWN        the peer does not answer; requests are NEVER_SENT at once
 * SELF        the replica itself
 * SUSPECT     an answer of the peer is overdue; requests are still sent
 * CLOSING     the peer is draining: open requests are answered, new ones are NEVER_SENT at once */
#define ZMQNET_STATES(X)                                                                           \
    X(CONNECTING, 1, "connecting")                                                                 \
    X(UP, 2, "up")                                                                                 \
    X(DOWN, 3, "down")                                                                             \
    X(SELF, 4, "self")                                                                             \
    X(SUSPECT, 5, "suspect")                                                                       \
    X(CLOSING, 6, "closing")

enum zmqnet_state {
#define ZMQNET_STATE_ENUM(name, value, text) ZMQNET_STATE_##name = value,
    ZMQNET_STATES(ZMQNET_STATE_ENUM)
#undef ZMQNET_STATE_ENUM
};

/* The text of a state; "?" for any other number. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_state_name(enum zmqnet_state state);

/* A change in the mesh. */
struct zmqnet_event {
    /* 0: `peer` changed to `state`; ZMQNET_ECLASH: another replica runs under this node's name, and
     * this node should stop. */
    int code;
    const char *peer; /* name of a replica */
    enum zmqnet_state state;
    enum zmqnet_cause cause; /* of the change */
};
typedef void (*zmqnet_on_event)(zmqnet_node *node, const struct zmqnet_event *event, void *arg);

/* zmqnet_reload() wants this replica to read its configuration again. The callee loads the peers
 * file and calls zmqnet_peers_update() with `force`. Returns 0 or ZMQNET_E...; the operator gets
 * the text in *diag, which is never NULL. Runs in the loop, one at a time. */
typedef int (*zmqnet_on_reload)(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg);

/* An on_reload for most programs: `path` is the peers file, a regular file. The key is
 * keys/NAME.key beside it, if that exists. */
ZMQNET_API int zmqnet_reload_file(zmqnet_node *node, bool force, struct zmqnet_diag *diag,
                                  void *path);

/* ---- a node ------------------------------------------------------------------------------- */

#define ZMQNET_MESSAGE_MAX (16u << 20) /* default limit of one message body, bytes */

struct zmqnet_options {
    size_t size;      /* 0, or sizeof this struct */
    const char *name; /* the name of this replica; NULL: a client */
    const char *via;  /* client: the only replica to use as coordinator; NULL: any */
    /* File with the node's own key; NULL: none. Required if the peers file requires keys. A client
     * may use the file of a replica, also while that replica runs, and then has
     * ZMQNET_RIGHT_SEND. */
    const char *key;
    /* Where to listen: "ADDRESS[:PORT]", numeric, or "localhost"; NULL: the address in the peers
     * file. */
    const char *listen;
    /* Largest body in either direction, 1..1 GiB, of a client 1..64 MiB; 0: ZMQNET_MESSAGE_MAX. */
    size_t message_max;
    zmqnet_handler handler; /* NULL: every message is acked */
    void *handler_arg;
    zmqnet_logger logger; /* NULL: nothing is logged */
    void *logger_arg;
    enum zmqnet_level log_level; /* the lowest level to log */
    zmqnet_on_event on_event;    /* NULL: no events */
    void *event_arg;
    zmqnet_on_reload on_reload; /* NULL: operators cannot reload this replica */
    void *reload_arg;
    /* The program uses zmqnet_take(): messages without `handler` and log lines without `logger`
     * wait there, and so do the results of calls without `done`. */
    bool queued;
    /* How long the snapshots of a clean stop (zmqnet_raft_close()) may take, for all replicated
     * logs together. 0: ZMQNET_STOP_SNAPSHOT_MS; ZMQNET_NO_SNAPSHOT: take none. */
    uint32_t stop_snapshot_ms;
};

#define ZMQNET_STOP_SNAPSHOT_MS 10000
#define ZMQNET_NO_SNAPSHOT UINT32_MAX

/* Open a node. A replica listens from now on. The node accepts and makes connections after
 * zmqnet_start(), or during zmqnet_process().
 * node       set on success; free with zmqnet_close().
 * peers      not NULL; the node keeps its own reference.
 * options    NULL or all zero: a client with every default. Strings are copied.
 * diag       on failure: the problem and the remedy; may be NULL.
 * Descriptors: clients may take half of the soft limit RLIMIT_NOFILE. The library never changes
 * this limit; a program may raise the limit before this call. ZMQNET_ENOFILE: the limit is too low.
 * Signals: the library installs no handler, and its writes raise neither SIGPIPE nor SIGXFSZ
 * (unless RLIMIT_FSIZE is lowered during a write). Its threads that run callbacks, and so their
 * children, have the signal mask of the thread that starts the node: block signals for sigwait() or
 * signalfd() before starting it. Its threads never block the signals of a crash, such as SIGSEGV.
 * fork(): a client works in the child too, under a new identity: its first use makes new
 * connections, and a thread if the parent's client has one. Calls that were open complete in the
 * parent alone. A replica belongs to the first process that drives it, so a program may become a
 * daemon between zmqnet_open() and zmqnet_start(). A child forked after that holds none of its
 * descriptors: there zmqnet_close() only sets the handle to NULL, and every other function returns
 * ZMQNET_ESTATE at once. A child that is forked in a callback must not return from it.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ENOPEER (options.name or .via is not in the file),
 * ZMQNET_EADDRINUSE, ZMQNET_EADDR, ZMQNET_ESECURITY (options.key is unusable, or the peers file has
 * a different key for this replica), ZMQNET_ENOFILE, ZMQNET_ESYSTEM, ZMQNET_ENOMEM.
 * Any thread. Blocks only to read options.key. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_open(zmqnet_node **node, const zmqnet_peers *peers,
                                          const struct zmqnet_options *options,
                                          struct zmqnet_diag *diag);

/* A part of a program with a channel of its own. */
struct zmqnet_service {
    size_t size;            /* 0, or sizeof this struct */
    zmqnet_handler handler; /* for the messages of the channel; not NULL */
    void *arg;
};

/* Open a channel. A replica refuses messages of a channel that is not open, with the code
 * ZMQNET_CODE_MAX.
 * node       a replica that has not started.
 * channel    1..ZMQNET_CHANNEL_MAX.
 * service    copied; NULL: close the channel again.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ESTATE (started, a client, or the channel is open or closed
 * already), ZMQNET_EFULL (more than 64 channels). Not from several threads at once. Does not
 * block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_open_channel(zmqnet_node *node, unsigned channel,
                                                  const struct zmqnet_service *service);

/* Receives what a node reports, in addition to the callbacks of its options. For libraries that a
 * program adds to its node, as zmqnet_http.h does. Each function may be NULL. */
struct zmqnet_observer {
    size_t size; /* 0, or sizeof this struct */
    zmqnet_logger logger;
    enum zmqnet_level log_level; /* the lowest level for this `logger` */
    zmqnet_on_event on_event;
    /* Runs in zmqnet_close(), when all calls are complete. Afterwards the node is freed. */
    void (*on_close)(void *arg);
    void *arg;
};

/* Set the observer of a node that has not started.
 * observer   copied; NULL: remove the observer.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ESTATE (started, or there is an observer already, or none to
 * remove). Not from several threads at once. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_observe(zmqnet_node *node,
                                             const struct zmqnet_observer *observer);

/* The peers file that this node uses now; free with zmqnet_peers_free(). Any thread. Does not
 * block. */
ZMQNET_API zmqnet_peers *zmqnet_node_peers(zmqnet_node *node);
/* The name of this replica, "" for a client. Valid until zmqnet_close(). Any thread. Does not
 * block. */
ZMQNET_API const char *zmqnet_node_name(const zmqnet_node *node);
/* Whether this thread is in the loop of any node, or in a callback of any running log, and so
 * should not wait for a call. For code that cannot know where it runs, such as a finalizer. Any
 * thread. Does not block. */
ZMQNET_API bool zmqnet_in_callback(void);

/* Use a different peers file from now on, while calls go on. Replicas may be added or removed, and
 * may have other addresses and keys. If this replica has another address, the replica listens
 * there, and no longer at the old one. If anything is wrong, nothing changes.
 *
 * Calls keep the replicas and the quorum that they began with. A delivery to a removed replica ends
 * as UNKNOWN if the message was sent, else as NEVER_SENT, with the cause REMOVED. Connections stay,
 * except to removed replicas and of removed keys; requests without an answer are sent again on the
 * next connection.
 *
 * At most two versions of the peers file may be in use. After a change from A to B, a replica
 * refuses C while a connected peer still has A: a majority of A and one of C might share no
 * replica. A replica with a replicated log also refuses a file that keeps none of the log's members
 * as a member. A client takes any file.
 * peers      not NULL; the node keeps its own reference. Lists this replica.
 * key        as in struct zmqnet_options.
 * force      accept the file even if majorities might not intersect, or no member stays.
 * diag       on failure: a sentence with the remedy; may be NULL.
 * Returns 0, ZMQNET_ECONFIG (refused), ZMQNET_EADDRINUSE, ZMQNET_EADDR and ZMQNET_ENOFILE (cannot
 * listen at the new address), ZMQNET_ESECURITY (key), ZMQNET_EFULL, ZMQNET_ECLOSED, ZMQNET_ESTATE
 * (not started), ZMQNET_EDEADLK, ZMQNET_ENOMEM.
 * Any thread; of the callbacks only on_reload. Blocks to read `key`, and for a turn of the loop. If
 * the program drives the node itself, only the thread that calls zmqnet_process() may call; this
 * function then runs turns of the loop. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_peers_update(zmqnet_node *node, const zmqnet_peers *peers,
                                                  const char *key, bool force,
                                                  struct zmqnet_diag *diag);

/* Start a thread that drives the node. It has the caller's signal mask: see zmqnet_open().
 * Returns 0, ZMQNET_ESTATE (started or stopped already), ZMQNET_ENOFILE, ZMQNET_ESYSTEM.
 * Any thread. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_start(zmqnet_node *node);

/* A descriptor for poll() or epoll, readable whenever zmqnet_process() has work, also for timers.
 * The node owns the descriptor. -1: the node has its own thread, or no descriptor is left. */
ZMQNET_API int zmqnet_fd(zmqnet_node *node);

/* Run one turn of the loop. The work of a turn is bounded; the descriptor stays readable if work is
 * left. One thread at a time: between two turns, another thread or zmqnet_start() may take over.
 * Does not block.
 * Returns 0, ZMQNET_ESTATE (the node has its own thread), ZMQNET_EDEADLK (from a callback),
 * ZMQNET_ECLOSED (zmqnet_stop() is done), ZMQNET_ENOFILE, ZMQNET_ESYSTEM. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_process(zmqnet_node *node);

/* Stop the node: tell peers and clients, who then send new requests elsewhere, finish the open
 * requests within grace_ms or fail them, and end the loop. New calls return ZMQNET_ECLOSED. All
 * open calls complete before the loop ends; only a completion that is a callback of a replicated
 * log may follow later, after that log's running callback. A second zmqnet_stop() changes nothing:
 * it waits for the grace of the first, and so does zmqnet_close().
 * grace_ms   0..60000. With 0 the node waits for nobody, and requests in flight are lost.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_EDEADLK (from the node's own thread).
 * If the node has its own thread, blocks until the loop has ended: at most grace_ms, 50 ms and one
 * turn. Otherwise returns at once, also from callbacks; zmqnet_process() returns ZMQNET_ECLOSED
 * when the node has stopped.
 * Replicated logs start a leadership transfer when the grace begins, but the node does not wait for
 * it. They stop cleanly between the grace and the end, as in zmqnet_raft_close(). That adds
 * at most options.stop_snapshot_ms and half a second. */
ZMQNET_API int zmqnet_stop(zmqnet_node *node, uint32_t grace_ms);

/* Stop the node with a grace of 0 unless it has stopped, free everything, and set *node to NULL.
 * All completion callbacks have run before the return. *node may be NULL. Not from a callback.
 * A node that has had a replicated log takes a grace of 100 ms, for the last answers. Logs that are
 * still open stop as in zmqnet_stop(); afterwards their handles are valid only for
 * zmqnet_raft_close().
 * Blocks for their running callbacks and their disk calls in flight. Calls that block in other
 * threads return; no thread may begin a new one. */
ZMQNET_API void zmqnet_close(zmqnet_node **node);

/* ---- requests and broadcasts ---------------------------------------------------------------- */

#define ZMQNET_TIMEOUT_MS 6000u /* default, all attempts together */
#define ZMQNET_TIMEOUT_MAX_MS 300000u
#define ZMQNET_ATTEMPTS 3u /* default */
#define ZMQNET_ATTEMPTS_MAX 100u
#define ZMQNET_QUORUM_ALL 0 /* default */
#define ZMQNET_QUORUM_MAJORITY (-1)

/* A delivery of an open broadcast has an outcome. `delivery` is valid during the callback. */
typedef void (*zmqnet_progress)(zmqnet_node *node, struct zmqnet_id id,
                                const struct zmqnet_delivery *delivery, void *arg);

/* The request is complete. Runs in the loop, exactly once for each accepted call, or twice with
 * call.follow_up. `receipt` is valid during the callback; zmqnet_receipt_copy() keeps the receipt
 * for longer. */
typedef void (*zmqnet_done)(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg);

struct zmqnet_call {
    size_t size; /* 0, or sizeof this struct */
    /* A limit for all attempts together, 1..ZMQNET_TIMEOUT_MAX_MS. 0: the default. A replica
     * extends the default, up to tenfold, while the transfer of a body above 16 KiB makes
     * progress. */
    uint32_t timeout_ms;
    uint32_t attempts; /* 1..ZMQNET_ATTEMPTS_MAX, in equal parts of the time; 0: the default */
    /* Broadcast: ZMQNET_QUORUM_..., or a number of replicas, from 1. If the peers file lists fewer,
     * the receipt has the status ZMQNET_EINVAL. */
    int quorum;
    /* Handling the message twice does no harm, so it is retried even after a replica restarts. A
     * client may then hand the message to another coordinator. */
    bool idempotent;
    unsigned channel;         /* 0..ZMQNET_CHANNEL_MAX; of a client below ZMQNET_CHANNEL_REPLICAS */
    zmqnet_progress progress; /* broadcast by a replica: runs for each outcome; may be NULL */
    void *progress_arg;
    /* Broadcast by a replica: if a quorum is reached before every delivery has its final outcome,
     * `done` runs again once all outcomes are final. A blocking call waits for that second receipt.
     * A client can ask zmqnet_trace_async(). */
    bool follow_up;
};

/* Send a message to every replica, and wait for the outcome at each. A replica coordinates the
 * broadcast itself. The replica's own handler runs first, and nothing is sent if this handler
 * refuses. A client hands the message to a coordinator: options.via, or any replica.
 * body       body_bytes bytes, at most message_max; copied before return; may be NULL if 0.
 * call       NULL: every default.
 * receipt    set to the receipt whenever the call was accepted, whatever its status; free with
 *            zmqnet_receipt_free(). The status is ZMQNET_ENOMEM if no memory was left for the
 *            deliveries, and ZMQNET_ENOPEER at a replica that the peers file no longer lists.
 * Returns the receipt's status, or, with *receipt left NULL, ZMQNET_EINVAL, ZMQNET_ETOOBIG,
 * ZMQNET_EFULL, ZMQNET_ECLOSED, ZMQNET_EDEADLK (from a callback), ZMQNET_ESTATE (the node has no
 * thread of its own), ZMQNET_ENOMEM.
 * Any thread except the loop. Blocks for at most timeout_ms (see struct zmqnet_call for long
 * bodies), one turn of the loop, and the time that the loop needs for earlier calls. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_broadcast(zmqnet_node *node, const void *body,
                                               size_t body_bytes, const struct zmqnet_call *call,
                                               zmqnet_receipt **receipt);

/* Ask a single replica. A replica asks `peer` directly; if `peer` is its own name, its own handler
 * runs. A client hands the request to a coordinator, which asks `peer`; NULL: the coordinator
 * itself. `quorum` is ignored. If the peers file does not list `peer`, the receipt has the status
 * ZMQNET_ENOPEER. Otherwise as zmqnet_broadcast(). */
ZMQNET_API ZMQNET_CHECKED int zmqnet_request(zmqnet_node *node, const char *peer, const void *body,
                                             size_t body_bytes, const struct zmqnet_call *call,
                                             zmqnet_receipt **receipt);

/* As zmqnet_broadcast() and zmqnet_request(), but without blocking. `done` runs in the loop if, and
 * only if, the function returns 0. NULL: zmqnet_take() gives the receipt. Any thread, also inside
 * callbacks. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_broadcast_async(zmqnet_node *node, const void *body,
                                                     size_t body_bytes,
                                                     const struct zmqnet_call *call,
                                                     zmqnet_done done, void *arg);
ZMQNET_API ZMQNET_CHECKED int zmqnet_request_async(zmqnet_node *node, const char *peer,
                                                   const void *body, size_t body_bytes,
                                                   const struct zmqnet_call *call, zmqnet_done done,
                                                   void *arg);

/* ---- queues instead of callbacks ------------------------------------------------------------ */

/* For event loops and other languages: with options.queued the loop never waits for the program.
 * The node has its own thread, and the program takes messages and results when it has time, from
 * separate queues, so that a slow handler delays no result. Backpressure: while 256 MiB of messages
 * wait, further ones are refused with ZMQNET_CODE_TRY_ANOTHER. */
enum zmqnet_queue { ZMQNET_QUEUE_MESSAGES, ZMQNET_QUEUE_RESULTS };

enum zmqnet_item_kind {
    /* Messages. */
    ZMQNET_ITEM_MESSAGE = 1, /* data: struct zmqnet_message; zmqnet_answer() gives the answer */
    /* A log line. data: text, "ID key=value ..."; status: enum zmqnet_level. */
    ZMQNET_ITEM_LOG_LINE,
    /* Results. */
    ZMQNET_ITEM_RECEIPT, /* data: zmqnet_receipt; NULL if no memory was left */
    ZMQNET_ITEM_RESULT,  /* data: zmqnet_result (zmqnet_raft.h); NULL if no memory was left */
};

/* Never grows, because programs have arrays of it. New information becomes a new kind, or part of
 * `data`. */
struct zmqnet_item {
    enum zmqnet_item_kind kind;
    int status; /* of the receipt, or of the result */
    void *arg;  /* of the call */
    void *data; /* free with zmqnet_item_free(), or as any receipt or result */
};

/* A descriptor for poll() or epoll, readable while zmqnet_take() has an item, and once the node has
 * stopped. The node owns the descriptor; in a child of fork(), a client has another one. -1: the
 * node has not started. Any thread. */
ZMQNET_API int zmqnet_queue_fd(zmqnet_node *node, enum zmqnet_queue queue);

/* Take the oldest items.
 * items      an array of `max` items, max > 0.
 * timeout_ms for the first item: 0 returns at once, -1 waits until there is one, or a signal comes.
 * Returns the number of items, 0 after the timeout or a signal, ZMQNET_ECLOSED when the node has
 * stopped and nothing is left, ZMQNET_EINVAL (also without options.queued), ZMQNET_ESTATE (after a
 * fork). Any thread. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_take(zmqnet_node *node, enum zmqnet_queue queue,
                                          struct zmqnet_item *items, size_t max, int timeout_ms);

/* Free item->data and set the pointer to NULL. Any thread. */
ZMQNET_API void zmqnet_item_free(struct zmqnet_item *item);

/* ---- status ------------------------------------------------------------------------------- */

struct zmqnet_counter {
    const char *name; /* listed in docs/reference/events.md */
    uint64_t value;
};

/* The meaning of a counter ("requests sent again to a replica"); "" for a name that this version
 * does not know. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_counter_text(const char *name);

struct zmqnet_peer_status {
    const char *name, *endpoint;
    enum zmqnet_state state;
    uint64_t since_us;                            /* time in this state */
    enum zmqnet_cause cause;                      /* the reason of this state */
    uint32_t rtt_us;                              /* of pings, smoothed; 0: not known */
    uint64_t queue_messages, queue_bytes;         /* waiting, not sent yet */
    uint64_t inflight;                            /* sent, not answered yet */
    uint64_t sent;                                /* deliveries sent, retries not counted */
    uint64_t acked, refused, unknown, never_sent; /* deliveries by outcome */
    uint64_t retries, late; /* sends after the first; answers after completion */
    bool config_differs;    /* the peer has a different peers file */
    bool without_key;       /* the mesh moves to keys, and this connection has none yet */
};

/* Why the configuration of a replicated log does not match the peers file: name, value, text that
 * follows the name of a replica. The values are part of the wire format: never renumber. UNKNOWN:
 * only the leader knows. COMPLETE: they are the same, and the configuration is committed. */
#define ZMQNET_CHANGES(X)                                                                          \
    X(UNKNOWN, 0, "does not know")                                                                 \
    X(COMPLETE, 1, "needs no change")                                                              \
    X(BEGUN, 2, "joins or leaves")                                                                 \
    X(CATCHING_UP, 3, "is catching up")                                                            \
    X(FILE_DIFFERS, 4, "has a different peers file than the leader")                               \
    X(AWAY, 5, "has to run before it can join")                                                    \
    X(NEEDED, 6, "cannot leave while other members are down")                                      \
    X(NONE_STAYS, 7, "would leave with all others: keep at least one in the peers file")           \
    X(BLOCKED, 8, "cannot join while other members are down")                                      \
    X(UNCOMMITTED, 9, "has yet to store the change")                                               \
    X(LAST_HEALTHY, 10, "cannot leave while all members that stay are impaired")                   \
    X(RESTORE, 11, "must run with this peers file and without its copy before a shard is restored")

enum zmqnet_change {
#define ZMQNET_CHANGE_ENUM(name, value, text) ZMQNET_CHANGE_##name = value,
    ZMQNET_CHANGES(ZMQNET_CHANGE_ENUM)
#undef ZMQNET_CHANGE_ENUM
};

/* The text of a change; "?" for any other number. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_change_text(enum zmqnet_change change);

/* A replica that is both in the peers file and in the configuration of a replicated log. */
struct zmqnet_raft_member {
    const char *name;
    enum zmqnet_role role; /* in the configuration, which may lag the peers file; never NONE */
    /* Raft's matchIndex: the last entry on the member's disk. A follower has it from the leader's
     * report of each second. 0: unknown. */
    uint64_t match_index;
    /* Leader only, for a learner: the share of the log that it has received, and the estimated
     * time for the rest. 0: unknown. */
    uint32_t catch_up_percent;
    uint32_t catch_up_eta_s;
    /* Leader only: the offset of the member's wall clock from those of a majority of the voters.
     * 0: at most 5 s, or unknown. If no majority agrees, every member reports a skew. */
    uint32_t clock_skew_s;
};

/* One replica's view of a replicated log (zmqnet_raft.h). Strings are never NULL. A list of names
 * is separated by commas: "charlie,delta". zmqnet_raft_status_get() leaves `change`, `changing`,
 * `absent`, `outdated` and the members empty; zmqnet_status_get() fills in everything. */
struct zmqnet_raft_status {
    const char *name;       /* "" for an unnamed log */
    const char *leader;     /* "" while no leader is known */
    uint64_t term;          /* the current Raft term; 0: not bootstrapped yet */
    uint64_t last_index;    /* the last entry in this replica's log */
    uint64_t commit_index;  /* the last entry known to be durable on a majority */
    uint64_t applied_index; /* the last entry applied to this replica's state */
    uint64_t disk_bytes;    /* the size of the log's files here; a shared WAL counts in full */
    uint32_t sync_p99_us;   /* 99th percentile of recent disk sync latency; 0: no sync yet */
    /* The replica can serve clients. A member or an observer is ready if its disk works, it has
     * caught up, and it has heard from a leader recently. A witness needs only a working disk. A
     * replica that does not store the log (its term is 0) has to reach a majority of the voters.
     * For a sharded log, see "Readiness" in docs/guides/sharding.md. */
    bool ready;
    /* The replica has lost data, and counts towards no quorum until it has caught up again. */
    bool recovering;
    enum zmqnet_change change; /* the state of a membership change; UNKNOWN except at the leader */
    const char *changing;      /* the replica that the change waits for, or "" */
    /* The first entry whose result differs between this replica and another one, or 0. */
    uint64_t diverged_index;
    /* This replica is the wrong one: a majority contradicts it. If false while `diverged_index` is
     * set, no majority agrees on either result. */
    bool diverged;
    /* The witness refuses this replica its vote until its log reaches this index, or 0. */
    uint64_t witness_index;
    uint32_t disk_error; /* the errno of a failing disk, which counts towards no quorum; or 0 */
    /* Voters that are down and no longer in the peers file. They count towards the size of a
     * majority until they are removed from the configuration. */
    const char *absent;
    const char *program;        /* `program` of this replica's options */
    uint32_t version;           /* the program version in effect at `applied_index`; 0: unknown */
    uint32_t announced_version; /* the program version that this replica announces */
    /* Leader only: the members that block an upgrade, because they announce a lower version than
     * another member does. */
    const char *outdated;
    uint64_t stopped_index; /* the entry that this replica cannot apply, or 0 */
    size_t members_n;       /* for zmqnet_raft_status_member(), in the order of the peers file */
    const struct zmqnet_raft_member *ZMQNET_PRIVATE(members);
    /* The name of a callback that has been running for 2 s, or "". "save" is named only after 20 s,
     * and "execute" only once its caller has given up. */
    const char *stuck;
    uint32_t stuck_s;    /* how long that callback has been running */
    const char *lagging; /* leader only: a follower whose lag is not shrinking, or "" */
    /* Writers are being slowed so that `lagging` can catch up. If false while `lagging` is set,
     * throttling was tried and did not help. */
    bool throttled;
    /* Leader only: the witness stands in for a member, so the latest acknowledged entries exist
     * only on the leader's disk. */
    bool one_disk;
    /* Consecutive failed snapshots; the WAL grows meanwhile. Reset when a snapshot succeeds, or is
     * no longer needed. */
    uint32_t snapshot_failures;
    /* The cause of the last failure: an errno, or the signal that killed the process running
     * `save`. If both are 0, a callback failed, or `on_event` has reported another cause. */
    uint32_t snapshot_error;
    uint32_t snapshot_signal;
    uint64_t snapshot_index; /* the last entry covered by the latest durable snapshot, or 0 */
    uint32_t held_queries;   /* blocking queries waiting at this replica */
    /* Leader only: how far the last entry's timestamp is ahead of the clocks of a majority.
     * Timestamps never decrease, so they stand still for this long. 0: at most 5 s. */
    uint32_t time_ahead_s;
    /* If not 0, replaying the entries from `diverged_index` to this index gave results other than
     * those that this replica had recorded. `diverged` is then set. */
    uint64_t replay_diverged_to;

    /* The number of shards; 0: the log is not sharded. A sharded log has no `leader`. The other
     * fields above sum up the shards at this replica: an index is their sum, `term` is the highest,
     * `version` is the lowest, a list names the replicas that any shard names, and a fault is that
     * of the worst shard. The members are only the replicas whose clocks are off.
     * zmqnet_raft_status_get() leaves the sums, the term and the version at 0. */
    uint32_t shards;
    uint32_t shards_held; /* shards in which this replica votes */
    uint32_t shards_led;  /* shards that this replica leads */
    /* These count among all shards of the log, by the latest reports of the replicas. */
    uint32_t shards_moving;     /* their members do not match the peers file yet */
    uint32_t shards_leaderless; /* without a leader, and so unavailable */
    uint32_t shards_degraded;   /* with a leader, but too few members that are up and listed */
    uint32_t shards_impaired;   /* stopped, diverged, stuck or on a failing disk at some replica */
    /* The shards behind the last three counts, as in "3,17,200-255". A list that is too long
     * ends with ",...". `shard_map` is always complete. */
    const char *leaderless;
    const char *degraded;
    const char *impaired;

    /* This copy has yielded to another log of the same name. It neither serves nor votes. */
    bool yielded;

    /* The record store of a transactional log, summed over the shards at this replica. All three
     * are 0 for any other log. */
    uint64_t records;
    uint64_t records_bytes;     /* of keys and values, plus 64 for each record */
    uint64_t records_bytes_max; /* the size limit that this replica enforces while it leads */
    /* What the program has reported with zmqnet_raft_set_problem(), or "". It is always "" in
     * zmqnet_raft_status_get(). */
    const char *problem;

    /* Of all shards: those that take no calls, because they have no leader, or because they work at
     * no replica of the peers file that this replica reaches. */
    uint32_t shards_unavailable;
    uint32_t shards_working; /* of `shards_held`: those in which this replica is ready */
    /* One letter for each shard, by its number. It is the first of these that applies: u for
     * unavailable, i for impaired, d for degraded, s for waiting for space, m for moving, o for in
     * order. The letter is a capital if this replica holds the shard. Always "" in
     * zmqnet_raft_status_get(). */
    const char *shard_map;
    /* For each kind of fault: how many shards have it at this replica, and the name of the worst
     * one, or "". The fields named in each comment are those of that shard. */
    uint32_t shards_diverged;
    const char *diverged_shard; /* `diverged_index`, `diverged`, `replay_diverged_to` */
    uint32_t shards_stopped;
    const char *stopped_shard; /* `stopped_index`, which is 0 if another fault has stopped it */
    uint32_t shards_stuck;
    const char *stuck_shard; /* `stuck`, `stuck_s`; "" if the log's own `on_event` is stuck */
    uint32_t shards_unsaved;
    const char *unsaved_shard; /* `snapshot_failures`, `snapshot_error`, `snapshot_signal` */

    /* The disk has no room for entries, beside what compaction needs. Appends fail with EFULL while
     * this is true of so many members that the others are no majority. */
    bool short_of_space;
    /* Shards that wait to move, because a disk has no room for them. `without_room` names the
     * replicas with those disks, with commas. It is always "" in zmqnet_raft_status_get(). */
    uint32_t shards_awaiting_space;
    const char *without_room;
};

/* The i-th member of a log, owned by the status; NULL from members_n on. Any thread. Does not
 * block. */
ZMQNET_API const struct zmqnet_raft_member *
zmqnet_raft_status_member(const struct zmqnet_raft_status *log, size_t i);

/* The state of a connection, reported by the replica at one end. Never grows. */
struct zmqnet_connection {
    uint8_t state; /* enum zmqnet_state; 0: not known; a later version may have other numbers */
    uint8_t cause; /* enum zmqnet_cause; a later version may have other numbers */
};

/* Another replica's last report about its connections. The report may be false: the library shows
 * the report, but never acts on it. */
struct zmqnet_heard {
    const char *name;
    uint64_t age_us;                             /* of the report; old reports are left out */
    const struct zmqnet_connection *connections; /* peers_n entries, in the order of the peers */
};

/* The steps of a message, as a replica remembers them: name, value, text. The values are part of
 * the wire format: never renumber.
 * OUTCOME   this replica asked `peer`, and the delivery got its outcome
 * RECEIPT   this replica was the coordinator, and the call completed with the error `code`, or 0
 * HANDLED   the handler of this replica answered the request of `peer` with `code`
 * LATE      the answer of `peer` came after the outcome
 * These steps are still in progress:
 * OPEN      this replica is the coordinator, and the call is not complete
 * WAITING   the request to `peer` has not left
 * SENT      the request to `peer` has left, and there is no answer yet
 * RUNNING   the handler of this replica has not answered yet */
#define ZMQNET_STEPS(X)                                                                            \
    X(OUTCOME, 1, "outcome")                                                                       \
    X(RECEIPT, 2, "receipt")                                                                       \
    X(HANDLED, 3, "handled")                                                                       \
    X(LATE, 4, "late")                                                                             \
    X(OPEN, 5, "open")                                                                             \
    X(WAITING, 6, "waiting")                                                                       \
    X(SENT, 7, "sent")                                                                             \
    X(RUNNING, 8, "running")

enum zmqnet_step_kind {
#define ZMQNET_STEP_ENUM(name, value, text) ZMQNET_STEP_##name = value,
    ZMQNET_STEPS(ZMQNET_STEP_ENUM)
#undef ZMQNET_STEP_ENUM
};

/* The text of a step; "?" for any other number. Static text. Any thread. Does not block. */
ZMQNET_API const char *zmqnet_step_name(enum zmqnet_step_kind kind);

struct zmqnet_step {
    enum zmqnet_step_kind kind;
    int peer;        /* for zmqnet_status_peer(); -1: none, or a client */
    uint64_t age_us; /* since the end of the step; 0: not over */
    /* OUTCOME, SENT: since the first sending, or, if nothing was sent, since the beginning;
     * RECEIPT, OPEN: since the beginning; else 0. */
    uint32_t took_us;
    enum zmqnet_outcome outcome; /* OUTCOME; else 0 */
    enum zmqnet_cause cause;     /* OUTCOME: the reason of UNKNOWN and NEVER_SENT */
    int32_t code;                /* of the handler, > 0: refused; RECEIPT: 0 or ZMQNET_E... */
};

/* A snapshot of a replica's view. Read only. All pointers are valid until zmqnet_status_free(). */
typedef struct zmqnet_status {
    const char *name;     /* "" for a client */
    uint64_t incarnation; /* random, new for every incarnation of the replica */
    uint64_t uptime_us;
    uint64_t peers_hash; /* of its peers file (zmqnet_peers_hash()) */
    uint64_t keys_hash;  /* of that file (zmqnet_peers_keys_hash()) */
    /* Members of a replicated log that the file does not list, as in "charlie,delta". Until they
     * have left, they may vote and replicate under the keys that the log has for them. */
    const char *unlisted;
    size_t peers_n; /* every replica of the peers file */
    const struct zmqnet_peer_status *ZMQNET_PRIVATE(peers);
    size_t counters_n;
    const struct zmqnet_counter *ZMQNET_PRIVATE(counters);
    size_t heard_n; /* recent reports of other replicas */
    const struct zmqnet_heard *ZMQNET_PRIVATE(heard);
    size_t logs_n; /* the replicated logs of the replica, in the order of opening */
    const struct zmqnet_raft_status *ZMQNET_PRIVATE(logs);
    /* Only from zmqnet_trace_async(): */
    size_t steps_n; /* the newest first */
    const struct zmqnet_step *ZMQNET_PRIVATE(steps);
    uint64_t steps_age_us; /* the replica remembers every step that is younger */
} zmqnet_status;

/* The i-th peer, counter, report, log or step of a status, which owns it; NULL if there are no
 * more. Any thread. Do not block. */
ZMQNET_API const struct zmqnet_peer_status *zmqnet_status_peer(const zmqnet_status *status,
                                                               size_t i);
ZMQNET_API const struct zmqnet_counter *zmqnet_status_counter(const zmqnet_status *status,
                                                              size_t i);
ZMQNET_API const struct zmqnet_heard *zmqnet_status_heard(const zmqnet_status *status, size_t i);
ZMQNET_API const struct zmqnet_raft_status *zmqnet_status_log(const zmqnet_status *status,
                                                              size_t i);
ZMQNET_API const struct zmqnet_step *zmqnet_status_step(const zmqnet_status *status, size_t i);

/* Take a snapshot of this node (peer NULL), or, on a client, ask the replica `peer` for its view.
 * timeout_ms  for the answer of `peer`, 1..ZMQNET_TIMEOUT_MAX_MS; 0: the default.
 * status      set on success; free with zmqnet_status_free().
 * cause       set to the reason of a failure; may be NULL.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ENOPEER, ZMQNET_ENEVERSENT, ZMQNET_EUNKNOWN, ZMQNET_ECLOSED,
 * ZMQNET_EDEADLK, ZMQNET_ESTATE, ZMQNET_EFULL, ZMQNET_ENOMEM.
 * Any thread except the loop. Blocks for at most timeout_ms, one turn of the loop, and the time
 * that the loop needs for earlier calls. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_status_get(zmqnet_node *node, const char *peer,
                                                uint32_t timeout_ms, zmqnet_status **status,
                                                enum zmqnet_cause *cause);

/* Have a replica read its configuration again: runs the replica's on_reload.
 * peer        a replica, if the node is a client; if the mesh has keys, the client's key must allow
 *             `operate`. NULL: the node itself, which is a replica.
 * force       as in zmqnet_peers_update().
 * timeout_ms, cause   as in zmqnet_status_get().
 * status      set on success to the view of the replica after the reload; free with
 *             zmqnet_status_free().
 * diag        on failure: the sentence of the replica, empty if there is none; may be NULL.
 * Returns 0; ZMQNET_ENEVERSENT: the replica was not reached, or has refused and changes nothing;
 * with peer NULL the result of on_reload; otherwise as zmqnet_status_get(). Any thread except the
 * loop. Blocks for at most timeout_ms; after ZMQNET_EUNKNOWN the reload may still happen. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_reload(zmqnet_node *node, const char *peer, bool force,
                                            uint32_t timeout_ms, zmqnet_status **status,
                                            enum zmqnet_cause *cause, struct zmqnet_diag *diag);

/* The answer to zmqnet_status_async() and zmqnet_trace_async(): `rc` and `cause` are what
 * zmqnet_status_get() gives. The callee owns the status, NULL unless rc is 0, and frees it with
 * zmqnet_status_free(). */
typedef void (*zmqnet_got_status)(zmqnet_node *node, int rc, zmqnet_status *status,
                                  enum zmqnet_cause cause, void *arg);

/* As zmqnet_status_get(), but without blocking: `got` runs in the loop if, and only if, 0 is
 * returned. Any thread, callbacks included. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_status_async(zmqnet_node *node, const char *peer,
                                                  uint32_t timeout_ms, zmqnet_got_status got,
                                                  void *arg);

/* Ask a replica for its view, and for all steps of the message `id` that the replica remembers. The
 * node is a client; in a mesh with keys its key must allow `operate`. Otherwise as
 * zmqnet_status_async(). */
ZMQNET_API ZMQNET_CHECKED int zmqnet_trace_async(zmqnet_node *node, const char *peer,
                                                 struct zmqnet_id id, uint32_t timeout_ms,
                                                 zmqnet_got_status got, void *arg);

/* Free *status and set the pointer to NULL; *status may be NULL. Any thread. */
ZMQNET_API void zmqnet_status_free(zmqnet_status **status);

#ifdef __cplusplus
}
#endif
#endif
