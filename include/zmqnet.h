/* SPDX-License-Identifier: MIT */
/*
 * zmqnet connects every replica of a replicated system to every other replica, over ZeroMQ and
 * without a broker. This header declares nodes, messages and status, which is all that a program
 * needs if it only sends messages. Services and hand-written state machines also use the replicated
 * log, which is declared in zmqnet_raft.h.
 *
 * A typical program makes these calls:
 *
 *     zmqnet_peers_load("peers.json", &peers, ...);    read the replicas' names and addresses
 *     zmqnet_open(&node, peers, &options, ...);        open a replica (options.name) or a client
 *     zmqnet_start(node);                              run the node in its own thread
 *     zmqnet_broadcast(node, body, n, NULL, &receipt); send, and get the outcome at each replica
 *     zmqnet_close(&node);
 *
 * A program with its own event loop calls zmqnet_fd() and zmqnet_process() instead of
 * zmqnet_start(). Such a program must use the _async functions, because their blocking counterparts
 * require zmqnet_start().
 *
 * Threads. Exactly one thread drives a node: either the thread that zmqnet_start() creates, or the
 * caller of zmqnet_process(). That thread is called "the loop". Callbacks (handler, completion,
 * progress, logger, event) run in the loop and must not block. A handler with slow work to do
 * returns ZMQNET_LATER and answers afterwards. Alternatively, a program can use zmqnet_take()
 * instead of callbacks. Every function may be called from any thread, unless its comment says
 * otherwise.
 *
 * Results. Functions that can fail return 0 or a negative error code, such as ZMQNET_EINVAL. Names
 * that end in _us are in microseconds, and names that end in _ms are in milliseconds. Sizes are in
 * bytes.
 *
 * Text. Every `const char *` is UTF-8 and NUL-terminated.
 *
 * Compatibility. A program runs with every later library of the same soversion. A release in which
 * a struct grows has a new soversion, so programs must then be compiled again. Their source needs
 * no change if they follow three rules:
 *
 * - A struct that the program fills in must start out as zeros, because zero selects the default of
 *   each member. Its first member, `size`, may be 0 or the size of the struct. With any other size,
 *   the call fails with ZMQNET_EINVAL. So a binding that uses dlsym() should set `size`.
 *
 * - A function that fills in a struct for the program takes the struct's size as a parameter. It
 *   zeroes any members that the library does not know.
 *
 * - All other structs are created only by the library. Use the accessor functions to read their
 *   arrays.
 *
 * "The legacy program" is the older Go program that zmqnet grew out of. zmqnet still understands
 * its messages. docs/reference/glossary.md defines the other terms.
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

#define ZMQNET_VERSION "0.6.0-dev"

/* ---- errors ------------------------------------------------------------------------------- */

/* The error codes, as X(name, value, text). The values are part of the wire format and must never
 * be renumbered. */
#define ZMQNET_ERRORS(X)                                                                           \
    X(EINVAL, -1, "invalid argument")                                                              \
    X(ENOMEM, -2, "out of memory")                                                                 \
    X(ECONFIG, -3, "the peers file or the data directory has errors")                              \
    X(ENOPEER, -4, "no such replica in the peers file")                                            \
    X(EADDRINUSE, -5, "the port is already in use")                                                \
    X(EADDR, -6, "the address cannot be resolved or bound")                                        \
    X(ENOFILE, -7, "too few file descriptors")                                                     \
    X(ESYSTEM, -8, "a system call failed")                                                         \
    X(ESTATE, -9, "the operation is not possible in the current state")                            \
    X(EDEADLK, -10, "a blocking call was made from the event loop's thread")                       \
    X(ECLOSED, -11, "the node is closing")                                                         \
    X(EFULL, -12, "a queue or table is full")                                                      \
    X(ETOOBIG, -13, "the message exceeds the size limit")                                          \
    X(ENOQUORUM, -14, "the quorum was not reached")                                                \
    X(EUNKNOWN, -15, "sent but not answered, so it may have taken effect")                         \
    X(ENEVERSENT, -16, "never sent")                                                               \
    X(EREFUSED, -17, "the handler refused")                                                        \
    X(EINCARNATION, -18, "the request was meant for another run of this replica")                  \
    X(ETOOOLD, -19, "the request is too old to be checked for duplicates, so it was not run")      \
    X(EHELLO, -20, "the connection has not been opened with a hello message")                      \
    X(ECLASH, -21, "another replica is running under this name")                                   \
    X(EPROTO, -22, "the message cannot be understood")                                             \
    X(ESECURITY, -23, "refused for security reasons")                                              \
    X(EDIVERGED, -24, "the state has diverged from other replicas or from its earlier results")    \
    X(ENOLEADER, -25, "there was no leader, so the call was never applied")                        \
    X(ENOLOG, -26, "no such replicated log, or it does not accept clients, or needs a shard key")  \
    X(EAPPLY, -27, "the replica cannot apply an entry, or failed to run a query")                  \
    X(EREPLY, -28, "the call completed, but its reply is too large or could not be produced")      \
    X(EUNCHANGED, -29, "the answer to a blocking query has not changed")                           \
    X(ENOSPACE, -30, "the record store is at its size limit, so nothing was changed")              \
    X(EABORTED, -31, "the transaction failed, so nothing was changed")                             \
    X(ECONFLICT, -32, "the log refuses calls, because another replica has an unrelated log")       \
    X(ECLUSTER, -33, "the machine is not set up, is joining or recovering, or has been removed")   \
    X(EREOPEN, -34, "the machine's data was replaced, so its node must be opened again")           \
    X(EHASDATA, -35, "the machine has data, which a join would set aside")

enum zmqnet_error {
    ZMQNET_OK = 0,
#define ZMQNET_ERROR_ENUM(name, value, text) ZMQNET_##name = value,
    ZMQNET_ERRORS(ZMQNET_ERROR_ENUM)
#undef ZMQNET_ERROR_ENUM
};

/* Get the name ("ENOPEER") or the description of an error code.
 * Returns a static string. For 0, the name is "OK" and the description is "success". For an unknown
 * code, they are "EUNLISTED" and "not a zmqnet error".
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_error_name(int code);
ZMQNET_API const char *zmqnet_error_text(int code);

/* Get the version of the running library, as a static string. ZMQNET_VERSION is the version of the
 * header.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_version(void);

/* A diagnostic: an error or a warning about the input. `text` states the location, the problem and
 * the remedy, and does not end with a full stop. The location is the file, with line and column if
 * they are known, or the path of a value, as in "peers.json: replicas[1].port". */
struct zmqnet_diag {
    int code;         /* an error code, or 0 for a warning */
    int line, column; /* counted from 1; 0 if unknown */
    char text[512];
};

/* ---- the peers file ----------------------------------------------------------------------- */

typedef struct zmqnet_peers zmqnet_peers; /* a parsed peers file, which is immutable */

/* The roles of a replica in a replicated log (zmqnet_raft.h), as X(name, value, text). The values
 * are part of the wire format and must never be renumbered.
 * NONE       stores nothing, and forwards the appends and queries of its clients
 * MEMBER     stores the log and votes
 * OBSERVER   stores the log but never votes
 * LEARNER    becomes a member once it has caught up. This role appears only in a status
 * WITNESS    votes but stores no entries, and stands in for a missing member. In other respects it
 *            behaves like NONE */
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

/* Get the name of a role.
 * Returns a static string, which is "?" for an unknown value.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_role_name(enum zmqnet_role role);

/* A replica, as the peers file describes it. */
struct zmqnet_replica {
    const char *name;     /* at most 64 bytes of [A-Za-z0-9._-] */
    const char *endpoint; /* "tcp://HOST:PORT", where other replicas and clients connect */
    const char *host;     /* name or numeric address, without brackets */
    uint16_t port;
    /* `pid` in the file, for programs that order the replicas by it. -1 if it is not set. */
    int64_t pid;
    /* `log` in the file. The default is MEMBER for the first 7 replicas and NONE for the rest. */
    enum zmqnet_role role;
    /* `lead` in the file, the leader preference: 1 for first choice, -1 for last choice, and 0 if
     * it is not set. */
    int lead;
    /* `zone` in the file, or "". The members of a shard are spread across zones. */
    const char *zone;
};

/* Read a peers file.
 * path       the file to read.
 * peers      on success, receives the parsed file. Free it with zmqnet_peers_free().
 * diags      an array of diags_max entries, which receives the errors and warnings in file order.
 *            The first error is always included. May be NULL if diags_max is 0.
 * diags_n    receives the total number of errors and warnings, which may exceed diags_max. May be
 *            NULL.
 * Returns 0 (possibly with warnings), ZMQNET_ECONFIG, ZMQNET_EINVAL or ZMQNET_ENOMEM.
 * Any thread. Blocks while the file is read, so a caller in an event loop must make sure that
 * `path` is not a named pipe. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_peers_load(const char *path, zmqnet_peers **peers,
                                                struct zmqnet_diag *diags, size_t diags_max,
                                                size_t *diags_n);

/* Parse a peers file that is in memory. The other parameters and the return value are the same as
 * for zmqnet_peers_load().
 * text       text_bytes bytes of JSON, which are copied.
 * Any thread. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_peers_parse(const char *text, size_t text_bytes,
                                                 zmqnet_peers **peers, struct zmqnet_diag *diags,
                                                 size_t diags_max, size_t *diags_n);

/* Get the number of replicas in a peers file.
 * Any thread. Does not block. */
ZMQNET_API size_t zmqnet_peers_count(const zmqnet_peers *peers);

/* Get the i-th replica of a peers file, in file order.
 * Returns a pointer that `peers` owns, or NULL if `i` is out of range.
 * Any thread. Does not block. */
ZMQNET_API const struct zmqnet_replica *zmqnet_peers_get(const zmqnet_peers *peers, size_t i);

/* Look up a replica by name.
 * Returns its index for zmqnet_peers_get(), or -1 if the file does not list the name.
 * Any thread. Does not block. */
ZMQNET_API int zmqnet_peers_find(const zmqnet_peers *peers, const char *name);

/* Get the hash of a peers file. The hash covers everything that zmqnet reads from the file,
 * including keys and rights, regardless of its order. The zmqnet command prints the first 8 digits.
 * Any thread. Does not block. */
ZMQNET_API uint64_t zmqnet_peers_hash(const zmqnet_peers *peers);

/* Get a hash of only the names, keys and rights in a peers file. Two files with the same hash admit
 * the same keys.
 * Returns 0 if the mesh uses no keys.
 * Any thread. Does not block. */
ZMQNET_API uint64_t zmqnet_peers_keys_hash(const zmqnet_peers *peers);

/* ---- keys in the peers file ---- */

/* The rights that a client's key can grant, as X(name, value, text). Each right includes the rights
 * listed before it.
 * STATUS     view the status of the mesh
 * READ       query and watch a replicated log
 * SEND       send messages to handlers, and append to a replicated log
 * OPERATE    back up a log, compare its replicas, use the tools of a service, make replicas reload
 *            their peers file and keys, and trace messages */
#define ZMQNET_RIGHTS(X)                                                                           \
    X(STATUS, 1, "status")                                                                         \
    X(READ, 2, "read")                                                                             \
    X(SEND, 3, "send")                                                                             \
    X(OPERATE, 4, "operate")

enum zmqnet_right {
    ZMQNET_RIGHT_NONE = 0,
#define ZMQNET_RIGHT_ENUM(name, value, text) ZMQNET_RIGHT_##name = value,
    ZMQNET_RIGHTS(ZMQNET_RIGHT_ENUM)
#undef ZMQNET_RIGHT_ENUM
};

/* On whose behalf an append or a query is made. The authority travels beside the body, so a body
 * that a gateway forwards for its users can never gain another authority. Only a log that uses the
 * service core (zmqnet_service.h) accepts an authority other than ORDINARY. */
enum zmqnet_authority {
    ZMQNET_AUTHORITY_ORDINARY = 0, /* any caller, whatever further rights its key grants */
    ZMQNET_AUTHORITY_TASK = 1,     /* a task of the service. A client needs the right OPERATE */
    ZMQNET_AUTHORITY_OPERATOR = 2, /* a tool. A client needs the right OPERATE */
    ZMQNET_AUTHORITY_TIMER = 3,    /* a timer of the service. Only the library makes such calls */
};

/* Get the name of a right.
 * Returns a static string, which is "?" for an unknown value.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_right_name(enum zmqnet_right right);

enum zmqnet_security {
    /* No keys. A replica admits the clients on its own machine and on the hosts of the peers file.
     * With "security": "none" in the file, or the variable ZMQNET_SECURITY=none, it admits all. */
    ZMQNET_SECURITY_NONE,
    /* Keys are used if both sides have them. A client without a key is admitted as above. */
    ZMQNET_SECURITY_MOVING,
    ZMQNET_SECURITY_REQUIRED, /* a connection is refused unless the peers file lists its key */
};

#define ZMQNET_KEYS_MAX 2      /* per owner, for key rotation */
#define ZMQNET_KEY_TEXT_MAX 41 /* a key as text (Z85), NUL included */

/* A replica or a client of the peers file, with its public keys. */
struct zmqnet_key_owner {
    const char *name; /* owned by the peers file */
    /* The right of a client. NONE denotes a replica, which may do anything under its own name. */
    enum zmqnet_right may;
    char keys[ZMQNET_KEYS_MAX][ZMQNET_KEY_TEXT_MAX]; /* public keys; an unused slot is "" */
};

/* Get the role that the peers file assigns to a replica in a replicated log. If the file lists the
 * log under "logs", that entry determines the role. Otherwise the replica's own `role` applies.
 * log        the name of the log, or NULL or "" for the unnamed log. For a sharded log, name one
 *            shard, as in "users.17-of-256", because only the shards have members.
 * name       the name of the replica.
 * Returns the role, which is ZMQNET_ROLE_NONE if the file does not list the replica.
 * Any thread. Does not block. */
ZMQNET_API enum zmqnet_role zmqnet_peers_role(const zmqnet_peers *peers, const char *log,
                                              const char *name);

/* Get the number of shards that the peers file specifies for a log.
 * Returns 0 if the log is not sharded.
 * Any thread. Does not block. */
ZMQNET_API uint32_t zmqnet_peers_shards(const zmqnet_peers *peers, const char *log);

/* Compute the shard that a key belongs to. The hash function never changes, and is specified in
 * docs/reference/wire.md.
 * key        key_bytes bytes. May be NULL if key_bytes is 0.
 * shards     the number of shards in the log.
 * Returns a number in 0..shards-1.
 * Any thread. Does not block. */
ZMQNET_API uint32_t zmqnet_shard_of(const void *key, size_t key_bytes, uint32_t shards);

/* Get the name of the mesh, or "" if the mesh is unnamed.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_peers_mesh(const zmqnet_peers *peers);

/* Find out whether the mesh uses keys.
 * Any thread. Does not block. */
ZMQNET_API enum zmqnet_security zmqnet_peers_security(const zmqnet_peers *peers);

/* Get the i-th key owner of a peers file. The replicas come first, followed by the clients.
 * owner      receives the owner's name, right and keys.
 * size       sizeof *owner.
 * Returns false if `i` is out of range.
 * Any thread. Does not block. */
ZMQNET_API bool zmqnet_peers_owner(const zmqnet_peers *peers, size_t i,
                                   struct zmqnet_key_owner *owner, size_t size);

/* Generate a key for each replica and client in a peers file that does not have one yet. If the
 * file lists no clients, a client named "client" is added, with the right `operate`. The setting
 * "security": "none" is removed.
 *
 * Each secret key is written to DIR/NAME.key, which only the file's owner can read. An existing key
 * file is reused and never overwritten. The public keys are written to the peers file, which is
 * replaced atomically.
 * peers_path  the peers file.
 * dir         the directory for the secret keys. It is created if it does not exist.
 * diag        on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, ZMQNET_ECONFIG, ZMQNET_ESECURITY, ZMQNET_ESYSTEM or ZMQNET_ENOMEM.
 * Any thread. Blocks while the files are read and written. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_keys_init(const char *peers_path, const char *dir,
                                               struct zmqnet_diag *diag);

/* Generate one key and write it to a new file.
 * path        the file to create.
 * public_key  receives the public key, in the form that the peers file uses.
 * diag        on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, ZMQNET_ESTATE (the file exists) or ZMQNET_ESYSTEM.
 * Any thread. Blocks while the file is written. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_key_new(const char *path, char public_key[ZMQNET_KEY_TEXT_MAX],
                                             struct zmqnet_diag *diag);

/* Free *peers and set it to NULL. Does nothing if *peers is NULL. Open nodes are not affected,
 * because each node holds its own reference. */
ZMQNET_API void zmqnet_peers_free(zmqnet_peers **peers);

/* ---- the outcome of a request ------------------------------------------------------------- */

typedef struct zmqnet_node zmqnet_node;

/* The id of a call. */
struct zmqnet_id {
    uint64_t origin; /* random, and new for each incarnation of the caller; 0 means no id */
    uint64_t seq;    /* counts up from 1 */
};

/* The outcomes of a message at one replica, as X(name, value, text). The values are part of the
 * wire format and must never be renumbered.
 * SELF        the coordinator's own handler returned success
 * ACKED       the replica's handler returned success
 * REFUSED     the handler refused the message, and `code` and `reply` give the reason
 * UNKNOWN     the message was sent but not answered, so the handler may have run. With the cause
 *             REPLY_DROPPED, the handler returned success, but its reply was lost
 * NEVER_SENT  the handler has not run and never will, so it is safe to send the message again */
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

/* Get the name of an outcome.
 * Returns a static string, which is "?" for an unknown value.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_outcome_name(enum zmqnet_outcome outcome);

/* The reasons why a peer is not up, or why a delivery or a request failed, as X(name, value, text).
 * The values are part of the wire format and must never be renumbered. */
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
    X(NAME, 12, "another replica answers at that address")                                         \
    X(OURSELVES, 13, "this replica itself answers at that address")                                \
    X(UNLISTED, 14, "one side is not in the other's peers file")                                   \
    X(VERSION, 15, "a different protocol version")                                                 \
    X(ONE_WAY, 16, "cannot connect back")                                                          \
    X(LEGACY, 17, "runs the legacy program, which zmqnet clients cannot call directly")            \
    X(CLASH, 18, "two replicas under one name")                                                    \
    X(REJECTED, 19, "rejected before its handler ran")                                             \
    X(NOT_TEXT, 20, "the legacy program accepts only text on channel 0")                           \
    X(QUEUE_FULL, 21, "queue full")                                                                \
    X(NO_TURN, 22, "timed out in the queue behind other messages")                                 \
    X(PEER_FULL, 23, "its tables are full")                                                        \
    X(TOO_OLD, 24, "too old to be checked for duplicates")                                         \
    X(NO_ANSWER, 25, "no answer in time")                                                          \
    X(PENDING, 26, "not answered yet")                                                             \
    X(CLOSING, 27, "closing")                                                                      \
    X(INTERRUPTED, 28, "interrupted")                                                              \
    X(COORDINATOR, 29, "the coordinator refused")                                                  \
    X(NO_REPLICA, 30, "no replica was reached")                                                    \
    X(NO_RECEIPT, 31, "its coordinator did not answer")                                            \
    X(NOT_REACHED, 32, "its coordinator was not reached")                                          \
    X(EVICTED, 33, "evicted")                                                                      \
    X(REPLY_DROPPED, 34, "its reply did not fit in the receipt")                                   \
    X(EARLIER, 35, "an earlier coordinator may have sent it")                                      \
    X(MESH, 36, "belongs to a different mesh")                                                     \
    X(SECURITY, 37, "one side uses keys and the other does not")                                   \
    X(ITS_KEY, 38, "its key does not match the peers file")                                        \
    X(OUR_KEY, 39, "does not know the key that was used")                                          \
    X(NO_RIGHT, 40, "the key that was used does not allow this")                                   \
    X(REMOVED, 41, "removed from the peers file")                                                  \
    X(LARGE_LOST, 42, "large packets are lost in transit, so smaller packets are used")            \
    X(STRANGER, 43, "requires keys, or security set to none, for a client at this address")        \
    X(CRASHED, 44, "two processes have crashed while they had the call, so it is not tried again")

enum zmqnet_cause {
#define ZMQNET_CAUSE_ENUM(name, value, text) ZMQNET_CAUSE_##name = value,
    ZMQNET_CAUSES(ZMQNET_CAUSE_ENUM)
#undef ZMQNET_CAUSE_ENUM
};

/* Get the description of a cause, such as "connection refused".
 * Returns a static string. It is "" for ZMQNET_CAUSE_NONE, and "another cause" for an unknown
 * value, which a later version of zmqnet may send.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_cause_text(enum zmqnet_cause cause);

/* What happened to a message at one replica. */
struct zmqnet_delivery {
    const char *name; /* the replica's name */
    enum zmqnet_outcome outcome;
    /* For SELF, ACKED and REFUSED, the time from first transmission to answer. Otherwise 0. */
    uint32_t rtt_us;
    int32_t code; /* for REFUSED, the handler's code, which is positive; otherwise 0 */
    /* Why the outcome is UNKNOWN or NEVER_SENT, or why the reply is missing. For REFUSED, the cause
     * is EARLIER if the message also went to an earlier coordinator or to an earlier incarnation of
     * the replica. An earlier attempt may then have been handled despite this refusal. */
    enum zmqnet_cause cause;
    const void *reply; /* the handler's answer; NULL if reply_bytes is 0 */
    size_t reply_bytes;
};

/* The result of a request or broadcast. Read only. */
typedef struct zmqnet_receipt {
    /* 0 if a broadcast reached its quorum, or if a request was acknowledged. Otherwise ENOQUORUM,
     * EREFUSED, EUNKNOWN or ENEVERSENT. Other errors, such as EFULL, are used if nothing was sent.
     * The exception is ENOMEM, after which the message may have been handled. */
    int status;
    enum zmqnet_cause cause; /* the reason for a non-zero status, if known */
    struct zmqnet_id id;
    const char *via;     /* the coordinator's name; "" if no replica was reached */
    uint32_t need;       /* number of acks that the quorum needs */
    uint32_t have;       /* number of acks received, the coordinator's own included */
    uint32_t of;         /* number of replicas asked */
    uint64_t elapsed_us; /* from the call to the receipt, at the caller */
    uint32_t attempts;   /* number of attempts */
    bool follows;        /* a second receipt will report the final outcomes (call.follow_up) */
    /* The hash of the peers file that the coordinator was using when it started the call. That file
     * determines the deliveries and the quorum. */
    uint64_t peers_hash;
    bool config_differs; /* the coordinator's peers file differs from this client's */
    size_t deliveries_n; /* 1 for a request; for a broadcast, one per replica in that peers file */
    const struct zmqnet_delivery *ZMQNET_PRIVATE(deliveries);
} zmqnet_receipt;

/* Get the i-th delivery of a receipt.
 * Returns a pointer that the receipt owns, or NULL if `i` is not below deliveries_n.
 * Any thread. Does not block. */
ZMQNET_API const struct zmqnet_delivery *zmqnet_receipt_delivery(const zmqnet_receipt *receipt,
                                                                 size_t i);

/* Copy a receipt, for example to keep it after a callback returns. Free the copy with
 * zmqnet_receipt_free().
 * Returns the copy, or NULL if memory runs out.
 * Any thread. Does not block. */
ZMQNET_API ZMQNET_CHECKED zmqnet_receipt *zmqnet_receipt_copy(const zmqnet_receipt *receipt);

/* Free *receipt and set it to NULL. Does nothing if *receipt is NULL.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_receipt_free(zmqnet_receipt **receipt);

/* ---- handlers ----------------------------------------------------------------------------- */

enum zmqnet_sender {
    ZMQNET_SENDER_CLIENT = 1, /* a client, or a program that cannot prove that it is a replica */
    ZMQNET_SENDER_REPLICA,    /* the replica `from` itself */
};

/* A message for this replica's handler, valid until the handler returns. */
struct zmqnet_message {
    /* The replica that the message came from. If a client contacted this replica directly, `from`
     * is this replica's own name. For the legacy program, it is "unknown". */
    const char *from;
    enum zmqnet_sender sender; /* who wrote the message: a client of `from`, or `from` itself */
    /* A hostile client can reuse the id of a replica's message, so compare `sender` as well as
     * `id`. */
    struct zmqnet_id id;
    const void *body; /* NULL if body_bytes is 0; not necessarily aligned */
    size_t body_bytes;
    uint64_t token; /* for zmqnet_answer() */
};

#define ZMQNET_LATER (-1000)  /* the program will answer with zmqnet_answer() */
#define ZMQNET_CODE_MAX 65535 /* the highest refusal code */
/* Refusal codes for a replica that cannot handle a message at the moment. TRY_ANOTHER means that
 * the handler did nothing, and MAYBE_DONE means that it may have done something. If a client's
 * request is idempotent and may go to any replica, the client then tries the next replica. The
 * client cycles through the replicas until shortly before its timeout, so a handler may run again
 * for the same id. */
#define ZMQNET_CODE_TRY_ANOTHER 65534
#define ZMQNET_CODE_MAYBE_DONE 65533

/* The callback that handles a message. It runs in the loop, and may start calls with the _async
 * functions. During one run of the process, it is called at most once for each id, unless it
 * refuses the message with ZMQNET_CODE_TRY_ANOTHER or ZMQNET_CODE_MAYBE_DONE.
 * Returns 0 for success, a code in 1..ZMQNET_CODE_MAX to refuse the message, or ZMQNET_LATER to
 * answer with zmqnet_answer(). Codes up to 65532 are for the program's own use. A return value that
 * is none of these counts as a refusal with code 1. */
typedef int (*zmqnet_handler)(zmqnet_node *node, const struct zmqnet_message *message, void *arg);

/* Answer a message whose handler has returned, or will return, ZMQNET_LATER.
 * token      message->token. If the message no longer awaits an answer, the call only increments
 *            the counter answer_unasked.
 * code       0 for success, or 1..ZMQNET_CODE_MAX to refuse the message.
 * reply      reply_bytes bytes for the caller, which are copied. The reply of a refusal is UTF-8
 *            text. May be NULL if reply_bytes is 0.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ETOOBIG, ZMQNET_EFULL (too many calls and answers are waiting
 * for the loop), ZMQNET_ECLOSED or ZMQNET_ENOMEM. After an error, the message remains unanswered,
 * and retries of it continue to wait. Either answer again later or answer without a reply, because
 * an answer without a reply is exempt from backpressure.
 * Any thread, including the handler itself. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_answer(zmqnet_node *node, uint64_t token, int code,
                                            const void *reply, size_t reply_bytes);

/* Channels keep the messages for different parts of a program apart. Messages on channel 0 go to
 * options.handler. Channels numbered ZMQNET_CHANNEL_REPLICAS or higher accept messages only from
 * replicas. Replicated logs occupy two channels: ZMQNET_CHANNEL_LOG, for their clients, and
 * ZMQNET_CHANNEL_MAX. */
#define ZMQNET_CHANNEL_LOG 127
#define ZMQNET_CHANNEL_REPLICAS 128
#define ZMQNET_CHANNEL_MAX 255

/* ---- logging and events ------------------------------------------------------------------- */

enum zmqnet_level { ZMQNET_LEVEL_DEBUG, ZMQNET_LEVEL_INFO, ZMQNET_LEVEL_WARN, ZMQNET_LEVEL_ERROR };

/* The callback that receives log lines. It runs in the loop. While the node is being opened, there
 * is no loop yet, so it runs in the thread that opens the node.
 * id         the kind of line, such as "peer.down". docs/reference/events.md lists every id.
 * text       the details, in the form "key=value ...". */
typedef void (*zmqnet_logger)(enum zmqnet_level level, const char *id, const char *text, void *arg);

/* The states of a peer as a replica sees them, as X(name, value, text). The values are part of the
 * wire format and must never be renumbered. docs/internals/failure-detector.md describes the
 * transitions.
 * CONNECTING  there is no connection, or no HELLO has arrived on it yet. Requests wait
 * UP          the peer is answering
 * DOWN        the peer is not answering. Requests fail immediately as NEVER_SENT
 * SELF        the replica itself
 * SUSPECT     an answer from the peer is overdue. Requests are still sent
 * CLOSING     the peer is draining. It answers pending requests, but new requests fail immediately
 *             as NEVER_SENT */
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

/* Get the name of a peer state.
 * Returns a static string, which is "?" for an unknown value.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_state_name(enum zmqnet_state state);

/* A change in the mesh. */
struct zmqnet_event {
    /* 0 means that `peer` has changed to `state`. ZMQNET_ECLASH means that another replica is
     * running under this node's name, and that this node should stop. */
    int code;
    const char *peer; /* name of a replica */
    enum zmqnet_state state;
    enum zmqnet_cause cause; /* the reason for the change */
};
typedef void (*zmqnet_on_event)(zmqnet_node *node, const struct zmqnet_event *event, void *arg);

/* The callback that runs when zmqnet_reload() asks this replica to reload its configuration. It
 * should load the peers file and pass it, together with `force`, to zmqnet_peers_update(). It runs
 * in the loop, for one reload at a time.
 * diag       never NULL. The text that the callback stores here is shown to the operator.
 * Returns 0 or a negative error code. */
typedef int (*zmqnet_on_reload)(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg);

/* Reload the peers file and the replica's key. This is a ready-made options.on_reload that suits
 * most programs. It reads the key from keys/NAME.key in the directory of the peers file, if that
 * key file exists.
 * path       the path of the peers file, which must be a regular file. Set options.reload_arg to
 *            this path.
 * Returns 0, or an error of zmqnet_peers_load() or zmqnet_peers_update(). */
ZMQNET_API int zmqnet_reload_file(zmqnet_node *node, bool force, struct zmqnet_diag *diag,
                                  void *path);

/* ---- a node ------------------------------------------------------------------------------- */

#define ZMQNET_MESSAGE_MAX (16u << 20) /* the default size limit of a message body */

struct zmqnet_options {
    size_t size;      /* 0, or sizeof this struct */
    const char *name; /* the name of this replica, or NULL to open a client */
    const char *via;  /* for a client, the only replica to use as coordinator, or NULL for any */
    /* The file that contains the node's secret key, or NULL. It must be set if the peers file
     * requires keys. A client may use a replica's key file, even while that replica is running, and
     * is then granted ZMQNET_RIGHT_SEND, and in replicated logs ZMQNET_RIGHT_OPERATE. */
    const char *key;
    /* The address to listen on, as "ADDRESS[:PORT]", where ADDRESS is numeric or "localhost". NULL
     * selects the address in the peers file. */
    const char *listen;
    /* The size limit of a body that is sent or received. It may be up to 1 GiB for a replica, and
     * up to 64 MiB for a client. 0 selects ZMQNET_MESSAGE_MAX. */
    size_t message_max;
    zmqnet_handler handler; /* if NULL, messages are refused (but see `queued`) */
    void *handler_arg;
    zmqnet_logger logger; /* if NULL, nothing is logged (but see `queued`) */
    void *logger_arg;
    enum zmqnet_level log_level; /* the lowest level to log */
    zmqnet_on_event on_event;    /* may be NULL */
    void *event_arg;
    zmqnet_on_reload on_reload; /* if NULL, operators cannot reload this replica */
    void *reload_arg;
    /* Enables zmqnet_take(). The node then queues messages if `handler` is NULL, log lines if
     * `logger` is NULL, and the result of each asynchronous call whose `done` is NULL. */
    bool queued;
    /* The time limit for the snapshots of a clean stop (see zmqnet_raft_close()), for all of the
     * node's replicated logs together. 0 selects ZMQNET_STOP_SNAPSHOT_MS, and ZMQNET_NO_SNAPSHOT
     * disables these snapshots. */
    uint32_t stop_snapshot_ms;
    /* For a client, the data directory of a replica on this machine, or NULL. The client connects
     * to the Unix socket in that directory, which admits only users who may write there. It then
     * has ZMQNET_RIGHT_OPERATE. The directory of a service in Python or Node.js is accepted too. */
    const char *data_dir;
    /* The name of the replica in `data_dir`, or NULL.
     * If it is set, the client reaches the other replicas over the network, with `key`, and so
     * keeps working while the local replica is down. This suits the workers of a server.
     * If it is NULL, the local replica relays the client's connections to the other replicas. The
     * client then never uses the network, and ignores `key`. This suits tools. */
    const char *local_replica;
};

#define ZMQNET_STOP_SNAPSHOT_MS 10000
#define ZMQNET_NO_SNAPSHOT UINT32_MAX

/* Open a node, which is either a replica or a client. A replica starts listening immediately, but a
 * node accepts and makes connections only after zmqnet_start() or during zmqnet_process().
 * node       on success, receives the node. Free it with zmqnet_close().
 * peers      the peers file. The node keeps its own reference. It may be NULL for a client with
 *            options.data_dir, which then asks the replica in that directory for its peers file.
 * options    NULL or a zeroed struct opens a client with the default options. Strings are copied.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_EADDRINUSE, ZMQNET_EADDR, ZMQNET_ESYSTEM, ZMQNET_ENOMEM, or:
 * ZMQNET_ENOPEER    the peers file does not list options.name or options.via
 * ZMQNET_ESECURITY  options.key is unusable, or the peers file lists a different key for this
 *                   replica; or `peers` is NULL, and this user may not write to options.data_dir
 * ZMQNET_ENOFILE    the limit on file descriptors is too low
 * ZMQNET_ECONFIG    `peers` is NULL, and options.data_dir does not exist; or this is a replica, and
 *                   the variable ZMQNET_SECURITY is invalid, or is set although keys are required
 * ZMQNET_ENEVERSENT `peers` is NULL, and no replica answers in options.data_dir
 * Any thread. Blocks to read options.key, and for at most 5 s if `peers` is NULL.
 *
 * File descriptors. Connections from clients may use half of the soft limit RLIMIT_NOFILE. The
 * library never changes that limit, but the program may raise it before this call.
 *
 * Signals. A node installs no signal handlers. Its writes raise neither SIGPIPE nor SIGXFSZ,
 * unless RLIMIT_FSIZE is lowered during a write. The threads that run callbacks, and therefore
 * their children, inherit the signal mask of the thread that starts the node. If you use sigwait()
 * or signalfd(), block the signals before you start the node. The library's threads never block
 * signals that indicate a crash, such as SIGSEGV.
 *
 * Forking a client. A client continues to work in the child process, under a new identity. On its
 * first use there, it makes new connections, and starts a thread if it had one in the parent. Calls
 * that were pending at the fork complete only in the parent.
 *
 * Forking a replica. A replica belongs to the first process that drives it, so a program may become
 * a daemon between zmqnet_open() and zmqnet_start(). A child that is forked later holds none of the
 * replica's descriptors. In such a child, zmqnet_close() only sets the handle to NULL, and every
 * other function immediately returns ZMQNET_ESTATE.
 *
 * A child that is forked inside a callback must not return from that callback. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_open(zmqnet_node **node, const zmqnet_peers *peers,
                                          const struct zmqnet_options *options,
                                          struct zmqnet_diag *diag);

/* The options of a channel, for zmqnet_open_channel(). */
struct zmqnet_channel_options {
    size_t size;            /* 0, or sizeof this struct */
    zmqnet_handler handler; /* receives the channel's messages; must not be NULL */
    void *arg;
};

/* Open or close a channel. A replica refuses a message with the code ZMQNET_CODE_MAX if the
 * message's channel is not open.
 * node       a replica that has not been started.
 * channel    1..ZMQNET_CHANNEL_MAX.
 * options    the channel's handler. The struct is copied. NULL closes the channel.
 * Returns 0, ZMQNET_EINVAL, or:
 * ZMQNET_ESTATE  the node has been started or is a client, or the channel is already open (or
 *                already closed)
 * ZMQNET_EFULL   more than 64 channels would be open
 * Any thread, but only one at a time. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_open_channel(zmqnet_node *node, unsigned channel,
                                                  const struct zmqnet_channel_options *options);

/* A second set of callbacks, which a node calls in addition to the callbacks in its options. It is
 * meant for libraries that attach to a program's node, such as zmqnet_http.h. Each callback may be
 * NULL. */
struct zmqnet_callbacks {
    size_t size; /* 0, or sizeof this struct */
    zmqnet_logger logger;
    enum zmqnet_level log_level; /* the lowest level for this `logger` */
    zmqnet_on_event on_event;
    /* Runs in zmqnet_close(), after all calls have completed and before the node is freed. */
    void (*on_close)(void *arg);
    void *arg;
};

/* Set or remove a node's second set of callbacks.
 * node       a node that has not been started.
 * callbacks  the callbacks to add. The struct is copied. NULL removes the second set.
 * Returns 0, ZMQNET_EINVAL or ZMQNET_ESTATE (the node has been started, already has a second set,
 * or has no second set to remove).
 * Any thread, but only one at a time. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_observe(zmqnet_node *node,
                                             const struct zmqnet_callbacks *callbacks);

/* Get the peers file that a node is currently using. Free it with zmqnet_peers_free().
 * Any thread. Does not block. */
ZMQNET_API zmqnet_peers *zmqnet_node_peers(zmqnet_node *node);

/* Get the name of a replica, or "" for a client. The string is valid until zmqnet_close().
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_node_name(const zmqnet_node *node);

/* Find out whether the calling thread is inside a callback. This is meant for code that cannot know
 * where it runs, such as a finalizer.
 * Returns true in the loop of any node, and in a callback of any running log. The thread should
 * then not wait for a call to complete.
 * Any thread. Does not block. */
ZMQNET_API bool zmqnet_in_callback(void);

/* Switch a running node to a new peers file. The new file may add or remove replicas, and may
 * change their addresses and keys. If this replica's own address changes, it listens on the new
 * address instead of the old one. If the update fails, nothing changes.
 *
 * Calls in progress keep the replicas and the quorum that they started with. A delivery to a
 * removed replica ends with the cause REMOVED. Its outcome is UNKNOWN if the message was sent, and
 * NEVER_SENT otherwise. A connection stays open unless its replica or its key was removed.
 * Unanswered requests are sent again on the next connection.
 *
 * At most two versions of the peers file may be in use at a time. After a change from A to B, a
 * replica refuses C while a connected peer still uses A, because a majority of A and a majority of
 * C might have no replica in common. A replica with a replicated log also refuses a file in which
 * none of the log's current members remains a member. Neither rule applies to a client.
 * peers      the new file, which must not be NULL. It must list this replica, unless the replica
 *            still belongs to a replicated log. For a client with options.via, it must list that
 *            replica. The node keeps its own reference.
 * key        the node's key file, as in struct zmqnet_options.
 * force      accept the file even if majorities might not intersect, or if no member remains.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, ZMQNET_ECONFIG (the file was refused), ZMQNET_ESECURITY (`key` cannot be used),
 * ZMQNET_ESTATE (the node has not been started), ZMQNET_EFULL, ZMQNET_ECLOSED, ZMQNET_EDEADLK or
 * ZMQNET_ENOMEM. If the replica cannot listen on its new address, the error is ZMQNET_EADDRINUSE,
 * ZMQNET_EADDR or ZMQNET_ENOFILE.
 * Any thread, but no callback other than on_reload. Blocks to read `key`, and for one turn of the
 * loop. If the program drives the node itself, this function runs turns of the loop, so it must be
 * called from the thread that calls zmqnet_process(). */
ZMQNET_API ZMQNET_CHECKED int zmqnet_peers_update(zmqnet_node *node, const zmqnet_peers *peers,
                                                  const char *key, bool force,
                                                  struct zmqnet_diag *diag);

/* Start a thread that drives the node. The thread inherits the caller's signal mask, as described
 * for zmqnet_open().
 * Returns 0, ZMQNET_ESTATE (the node has already been started or stopped), ZMQNET_ENOFILE or
 * ZMQNET_ESYSTEM.
 * Any thread. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_start(zmqnet_node *node);

/* Get a descriptor with which an event loop can wait for the node. Use it with poll() or epoll. It
 * is readable whenever zmqnet_process() has work to do, including expired timers.
 * Returns a descriptor that the node owns, or -1 if the node runs in its own thread or if no
 * descriptor is available. */
ZMQNET_API int zmqnet_fd(zmqnet_node *node);

/* Run one turn of the loop. A turn does a bounded amount of work. If work remains, the descriptor
 * from zmqnet_fd() stays readable.
 * Returns 0, ZMQNET_ESTATE (the node runs in its own thread), ZMQNET_EDEADLK (called from a
 * callback), ZMQNET_ECLOSED (the node has stopped after zmqnet_stop()), ZMQNET_ENOFILE or
 * ZMQNET_ESYSTEM.
 * Any thread, but only one at a time. Between two turns, another thread or zmqnet_start() may take
 * over. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_process(zmqnet_node *node);

/* Stop a node gracefully. The node notifies its peers and clients, which then send new requests
 * elsewhere. Pending requests either finish within the grace period or fail, and then the loop
 * ends. New calls return ZMQNET_ECLOSED.
 *
 * Every pending call completes before the loop ends, with one exception. A completion that runs as
 * a callback of a replicated log may come later, because it waits for that log's running callback.
 *
 * Each replicated log starts a leadership transfer when the grace period begins, but the node does
 * not wait for the transfer. After the grace period, the logs stop cleanly, as described for
 * zmqnet_raft_close().
 *
 * A second zmqnet_stop() changes nothing, and waits for the original grace period. zmqnet_close()
 * also waits for that grace period.
 * grace_ms   the grace period, 0..60000. With 0, the node does not wait, and requests in flight are
 *            lost.
 * Returns 0, ZMQNET_EINVAL or ZMQNET_EDEADLK (called from the node's own thread).
 * Blocks until the loop has ended, if the node runs in its own thread. That takes at most grace_ms
 * plus 50 ms plus one turn. Replicated logs add at most options.stop_snapshot_ms plus half a
 * second.
 *
 * If the program drives the node itself, this function returns immediately and may be called from
 * callbacks. zmqnet_process() returns ZMQNET_ECLOSED once the node has stopped. */
ZMQNET_API int zmqnet_stop(zmqnet_node *node, uint32_t grace_ms);

/* Close a node, free its resources, and set *node to NULL. Does nothing if *node is NULL. All
 * completion callbacks have run by the time this function returns.
 *
 * A node that is still running is first stopped with a grace period of 0. If the node has ever had
 * a replicated log, the grace period is 100 ms, so that the last answers can be sent. Logs that are
 * still open stop as described for zmqnet_stop(). Afterwards, their handles may only be passed to
 * zmqnet_raft_close().
 *
 * Calls that are blocked in other threads return. No thread may start a new call.
 * Any thread, but not a callback. Blocks until the logs' running callbacks and disk operations have
 * finished. */
ZMQNET_API void zmqnet_close(zmqnet_node **node);

/* ---- requests and broadcasts ---------------------------------------------------------------- */

#define ZMQNET_TIMEOUT_MS 6000u /* the default, for all attempts together */
#define ZMQNET_TIMEOUT_MAX_MS 300000u
#define ZMQNET_ATTEMPTS 3u /* default */
#define ZMQNET_ATTEMPTS_MAX 100u
#define ZMQNET_QUORUM_ALL 0 /* default */
#define ZMQNET_QUORUM_MAJORITY (-1)

/* The callback that reports the outcome of one delivery while a broadcast is in progress.
 * `delivery` is valid until the callback returns. */
typedef void (*zmqnet_progress)(zmqnet_node *node, struct zmqnet_id id,
                                const struct zmqnet_delivery *delivery, void *arg);

/* The callback that reports the completion of a request or broadcast. It runs in the loop exactly
 * once for each accepted call, except that call.follow_up can cause a second run. `receipt` is
 * valid until the callback returns. Use zmqnet_receipt_copy() to keep it longer. */
typedef void (*zmqnet_done)(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg);

/* The options of a request or broadcast. */
struct zmqnet_call {
    size_t size; /* 0, or sizeof this struct */
    /* The time limit for all attempts together, 1..ZMQNET_TIMEOUT_MAX_MS. 0 selects the default,
     * ZMQNET_TIMEOUT_MS. A replica extends the default up to tenfold while the transfer of a body
     * larger than 16 KiB is making progress. */
    uint32_t timeout_ms;
    /* The number of attempts, 1..ZMQNET_ATTEMPTS_MAX. The timeout is divided equally among them. 0
     * selects ZMQNET_ATTEMPTS. */
    uint32_t attempts;
    /* How many replicas must acknowledge a broadcast: ZMQNET_QUORUM_ALL, ZMQNET_QUORUM_MAJORITY or
     * a positive number. If the peers file lists fewer replicas than that, the receipt's status is
     * ZMQNET_EINVAL. */
    int quorum;
    /* Set this if handling the message twice does no harm. The message is then retried even after a
     * replica restarts, and a client may retry it through another coordinator. */
    bool idempotent;
    /* 0..ZMQNET_CHANNEL_MAX. A client must use a channel below ZMQNET_CHANNEL_REPLICAS. */
    unsigned channel;
    zmqnet_progress progress; /* runs for each outcome of a replica's broadcast; may be NULL */
    void *progress_arg;
    /* Requests a second receipt for a replica's broadcast. If the quorum is reached while some
     * outcomes are not final, `done` runs again once all of them are. A blocking call waits for
     * that second receipt. A client can use zmqnet_trace_async() instead. */
    bool follow_up;
};

/* Send a message to every replica, and wait for the outcome at each. A replica coordinates its own
 * broadcast. It runs its own handler first, and sends nothing if that handler refuses. A client
 * passes the message to a coordinator, which is options.via or else any replica.
 * body       body_bytes bytes, at most options.message_max, which are copied. May be NULL if
 *            body_bytes is 0.
 * call       the options of the call, or NULL for the defaults.
 * receipt    receives the receipt of an accepted call, even if the call then fails. Free it with
 *            zmqnet_receipt_free().
 * Returns the receipt's status if the call was accepted. That status is ZMQNET_ENOPEER if this node
 * is a replica that the peers file no longer lists. It is ZMQNET_ENOMEM if there was no memory to
 * report the deliveries, in which case the message may have been handled.
 *
 * If the call was not accepted, *receipt is NULL, and the function returns ZMQNET_EINVAL,
 * ZMQNET_ETOOBIG, ZMQNET_EFULL, ZMQNET_ECLOSED, ZMQNET_EDEADLK (called from a callback),
 * ZMQNET_ESTATE (the node does not run in its own thread) or ZMQNET_ENOMEM.
 * Any thread except the loop. Blocks for at most the timeout, plus one turn of the loop, plus the
 * time that the loop needs for earlier calls. See struct zmqnet_call for the timeout of large
 * bodies. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_broadcast(zmqnet_node *node, const void *body,
                                               size_t body_bytes, const struct zmqnet_call *call,
                                               zmqnet_receipt **receipt);

/* Send a message to one replica, and wait for the outcome. A replica sends the message directly to
 * `peer`, or runs its own handler if `peer` is its own name. A client passes the message to a
 * coordinator, which forwards it to `peer`.
 * peer       the name of the recipient. A client may pass NULL to address the coordinator itself.
 *            If the peers file does not list `peer`, the receipt's status is ZMQNET_ENOPEER.
 * The option call->quorum is ignored. In all other respects, this function behaves like
 * zmqnet_broadcast(). */
ZMQNET_API ZMQNET_CHECKED int zmqnet_request(zmqnet_node *node, const char *peer, const void *body,
                                             size_t body_bytes, const struct zmqnet_call *call,
                                             zmqnet_receipt **receipt);

/* Start a broadcast or a request without waiting for it. See zmqnet_broadcast() and
 * zmqnet_request() for the other parameters and the errors.
 * done       runs in the loop, with `arg`, if and only if the function returns 0. If `done` is
 *            NULL, the receipt is queued for zmqnet_take().
 * Any thread, including callbacks. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_broadcast_async(zmqnet_node *node, const void *body,
                                                     size_t body_bytes,
                                                     const struct zmqnet_call *call,
                                                     zmqnet_done done, void *arg);
ZMQNET_API ZMQNET_CHECKED int zmqnet_request_async(zmqnet_node *node, const char *peer,
                                                   const void *body, size_t body_bytes,
                                                   const struct zmqnet_call *call, zmqnet_done done,
                                                   void *arg);

/* ---- queues instead of callbacks ------------------------------------------------------------ */

/* Queues are an alternative to callbacks for event loops and language bindings, and are enabled by
 * options.queued. The node runs in its own thread and never waits for the program, which takes
 * items whenever it is ready. Messages and results are in separate queues, so that slow message
 * handling does not delay results. While 256 MiB of messages are queued, or less on a small
 * machine, the node refuses further messages with ZMQNET_CODE_TRY_ANOTHER. */
enum zmqnet_queue { ZMQNET_QUEUE_MESSAGES, ZMQNET_QUEUE_RESULTS };

enum zmqnet_item_kind {
    /* In ZMQNET_QUEUE_MESSAGES: */
    ZMQNET_ITEM_MESSAGE = 1, /* `data` is a struct zmqnet_message; call zmqnet_answer() */
    /* `data` is the string "ID key=value ...", and `status` is an enum zmqnet_level. */
    ZMQNET_ITEM_LOG_LINE,
    /* In ZMQNET_QUEUE_RESULTS: */
    ZMQNET_ITEM_RECEIPT, /* `data` is a zmqnet_receipt, or NULL if memory ran out */
    ZMQNET_ITEM_RESULT,  /* `data` is a zmqnet_result (zmqnet_raft.h), or NULL if memory ran out */
};

/* An item from a queue. */
struct zmqnet_item {
    enum zmqnet_item_kind kind;
    int status; /* the status of the receipt or result */
    void *arg;  /* the `arg` that was passed with the call */
    void *data; /* free with zmqnet_item_free(), or like any other receipt or result */
};

/* Get a descriptor with which an event loop can wait for a queue. Use it with poll() or epoll. It
 * is readable while the queue contains an item, and after the node has stopped. After fork(), a
 * client has a different descriptor in the child.
 * Returns a descriptor that the node owns, or -1 if the node has not been started.
 * Any thread. */
ZMQNET_API int zmqnet_queue_fd(zmqnet_node *node, enum zmqnet_queue queue);

/* Take the oldest items from a queue.
 * items       an array that receives up to `max` items. `max` must not be 0.
 * timeout_ms  how long to wait for the first item. 0 returns immediately, and -1 waits until an
 *             item or a signal arrives.
 * Returns the number of items, which is 0 after a timeout or a signal, or:
 * ZMQNET_ECLOSED  the node has stopped and the queue is empty
 * ZMQNET_EINVAL   an argument is invalid, or options.queued is not set
 * ZMQNET_ESTATE   the node cannot be used in this child of fork()
 * Any thread. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_take(zmqnet_node *node, enum zmqnet_queue queue,
                                          struct zmqnet_item *items, size_t max, int timeout_ms);

/* Free item->data and set it to NULL.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_item_free(struct zmqnet_item *item);

/* ---- status ------------------------------------------------------------------------------- */

struct zmqnet_counter {
    const char *name; /* listed in docs/reference/events.md */
    uint64_t value;
};

/* Get the description of a counter.
 * Returns a static string, which is "" if this version of zmqnet does not know the name.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_counter_text(const char *name);

struct zmqnet_peer_status {
    const char *name, *endpoint;
    enum zmqnet_state state;
    uint64_t since_us;                            /* time in this state */
    enum zmqnet_cause cause;                      /* the reason for this state */
    uint32_t rtt_us;                              /* smoothed ping time; 0 if unknown */
    uint64_t queue_messages, queue_bytes;         /* waiting, not sent yet */
    uint64_t inflight;                            /* sent, not answered yet */
    uint64_t sent;                                /* deliveries sent, retries not counted */
    uint64_t acked, refused, unknown, never_sent; /* deliveries by outcome */
    uint64_t retries, late; /* retransmissions, and answers that came after completion */
    bool config_differs;    /* the peer has a different peers file */
    bool without_key;       /* the mesh is migrating to keys, and this connection uses none yet */
};

/* The reasons why the configuration of a replicated log does not match the peers file, as X(name,
 * value, text). Each text is written to follow the name of a replica. The values are part of the
 * wire format and must never be renumbered. Two values are special:
 * UNKNOWN    this replica cannot tell, because only the leader knows
 * COMPLETE   the configuration matches the peers file and is committed */
#define ZMQNET_CHANGES(X)                                                                          \
    X(UNKNOWN, 0, "does not know")                                                                 \
    X(COMPLETE, 1, "needs no change")                                                              \
    X(BEGUN, 2, "is joining or leaving")                                                           \
    X(CATCHING_UP, 3, "is catching up")                                                            \
    X(FILE_DIFFERS, 4, "is down, or has a different peers file than the leader")                   \
    X(AWAY, 5, "must be running before it can join")                                               \
    X(NEEDED, 6, "cannot leave while other members are down")                                      \
    X(NONE_STAYS, 7,                                                                               \
      "and all other members would be removed. Keep at least one in the peers file")               \
    X(BLOCKED, 8, "cannot join while other members are down")                                      \
    X(UNCOMMITTED, 9, "has yet to store the change")                                               \
    X(LAST_HEALTHY, 10, "cannot leave while all remaining members are impaired")                   \
    X(RESTORE, 11,                                                                                 \
      "must be running with this peers file, and without its copy of the shard to be restored")

enum zmqnet_change {
#define ZMQNET_CHANGE_ENUM(name, value, text) ZMQNET_CHANGE_##name = value,
    ZMQNET_CHANGES(ZMQNET_CHANGE_ENUM)
#undef ZMQNET_CHANGE_ENUM
};

/* Get the description of the state of a membership change.
 * Returns a static string, which is "?" for an unknown value.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_change_text(enum zmqnet_change change);

/* A replica that is both in the peers file and in the configuration of a replicated log. */
struct zmqnet_raft_member {
    const char *name;
    enum zmqnet_role role; /* in the configuration, which may lag the peers file; never NONE */
    /* The last entry on the member's disk (Raft's matchIndex), or 0 if unknown. A follower learns
     * this value from a report that the leader sends every second. */
    uint64_t match_index;
    /* Leader only: how much of the log a learner has received, and the estimated time until it has
     * received the rest. 0 if unknown. */
    uint32_t catch_up_percent;
    uint32_t catch_up_eta_s;
    /* Leader only: how far the member's wall clock is from the clocks of a majority of the voters.
     * 0 if the skew is unknown or at most 5 s. If no majority of the clocks agrees, a skew is
     * reported for every member. */
    uint32_t clock_skew_s;
};

/* One function of a service that uses the service core, as one replica sees it. */
struct zmqnet_function_status {
    const char *kind; /* "command", "query", "timer", "periodic" or "task" */
    const char *name;

    /* For a command, a query or a task: its runs at this replica since the replica started. The
     * runs of a timer or a periodic command count under its command. */
    uint64_t calls, refusals, failures;
    uint64_t duration_us; /* of all these runs together */

    /* For a timer, a periodic command or a task: the stored items, counted about once a second. */
    uint64_t pending;   /* the items that wait for their next attempt */
    uint64_t due;       /* the pending items whose time has come */
    uint64_t running;   /* the items whose attempt has started */
    uint64_t failing;   /* the pending or running items that have failed 5 times in a row */
    uint64_t waiting;   /* the pending items that this release cannot read or run */
    uint64_t suspended; /* the items that wait for an operator */
    uint64_t late_us;   /* for how long the oldest pending item has been due */
    /* For a task: the attempts at this replica that are still alive although their timeout has
     * expired. Each of them keeps one slot of the task's concurrency. */
    uint64_t overdue;
};

/* One replica's view of the shards of a log. If the log is not sharded, all numbers are 0 and all
 * strings are "". */
struct zmqnet_raft_shards {
    uint32_t count;     /* the number of shards, or 0 if the log is not sharded */
    uint32_t held_n;    /* shards in which this replica votes */
    uint32_t working_n; /* the shards in `held_n` for which this replica is ready */
    uint32_t led_n;     /* shards that this replica leads */

    /* How many of the log's shards cannot accept calls. Such a shard either has no leader, or is
     * not working at any replica that is in the peers file and reachable from this replica. */
    uint32_t unavailable_n;
    /* The next five counts cover all shards of the log, based on the replicas' latest reports. */
    uint32_t leaderless_n;     /* without a leader, and so unavailable */
    uint32_t degraded_n;       /* with a leader, but too few members that are up and listed */
    uint32_t impaired_n;       /* stopped, diverged, stuck or on a failing disk at some replica */
    uint32_t moving_n;         /* their members do not match the peers file yet */
    uint32_t awaiting_space_n; /* they cannot move yet, because a disk has no room for them */
    /* The replicas that lack the space for those shards, as in "charlie,delta". Always "" in
     * zmqnet_raft_status_get(). */
    const char *without_room;
    /* The numbers of the leaderless, degraded and impaired shards, as in "3,17,200-255". A list
     * that is too long is cut off and ends with ",...". `map` is always complete. */
    const char *leaderless;
    const char *degraded;
    const char *impaired;
    /* One letter for each shard, indexed by shard number. The first letter that applies is used: u
     * (unavailable), i (impaired), d (degraded), s (waiting for space), m (moving) or o (OK). The
     * letter is upper case if this replica holds the shard. Always "" in
     * zmqnet_raft_status_get(). */
    const char *map;

    /* For each kind of fault, the number of affected shards at this replica, and the name of the
     * worst affected shard or "". Each comment lists the fields of struct zmqnet_raft_status that
     * describe the named shard. */
    uint32_t diverged_n;
    const char *worst_diverged; /* `diverged_index`, `diverged`, `replay_diverged_to` */
    uint32_t stopped_n;
    const char *worst_stopped; /* `stopped_index`, which is 0 if another fault has stopped it */
    uint32_t stuck_n;
    const char *worst_stuck; /* `stuck`, `stuck_s`; "" if the log's own `on_event` is stuck */
    uint32_t unsaved_n;
    const char *worst_unsaved; /* `snapshot_failures`, `snapshot_error`, `snapshot_signal` */
};

/* One replica's view of a replicated log (zmqnet_raft.h). Strings are never NULL. Lists of names
 * are comma-separated, as in "charlie,delta". zmqnet_status_get() fills in every field, whereas
 * zmqnet_raft_status_get() leaves `change`, `changing`, `absent`, `outdated` and the members
 * empty. */
struct zmqnet_raft_status {
    const char *name;       /* "" for an unnamed log */
    const char *leader;     /* "" while no leader is known */
    uint64_t term;          /* the current Raft term; 0 before the log is bootstrapped */
    uint64_t last_index;    /* the last entry in this replica's log */
    uint64_t commit_index;  /* the last entry known to be durable on a majority */
    uint64_t applied_index; /* the last entry applied to this replica's state */
    uint64_t disk_bytes;    /* the size of the log's files here; a shared WAL counts in full */
    uint32_t sync_p99_us;   /* 99th percentile of recent disk sync latency; 0 if no sync yet */
    /* The replica can serve clients. A member or an observer is ready if its disk works, it has
     * caught up, and it has heard from a leader recently. A witness needs only a working disk. A
     * replica that does not store the log (its term is 0) must be able to reach a majority of the
     * voters. For a sharded log, see "Readiness" in docs/guides/sharding.md. */
    bool ready;
    /* The replica has lost data, and does not count towards a quorum until it has caught up. */
    bool recovering;
    enum zmqnet_change change; /* the state of a membership change; UNKNOWN except at the leader */
    const char *changing;      /* the replica that the change waits for, or "" */
    /* The first entry whose result differs between this replica and another one, or 0. */
    uint64_t diverged_index;
    /* This replica's result is the wrong one, because a majority contradicts it. If `diverged` is
     * false while `diverged_index` is set, neither result has a majority. */
    bool diverged;
    /* If not 0, the witness will not vote for this replica until the replica's log reaches this
     * index. */
    uint64_t witness_index;
    /* The errno of a failing disk, or 0. A failing disk does not count towards a quorum. */
    uint32_t disk_error;
    /* Voters that are down and no longer in the peers file. They count towards the size of a
     * majority until they are removed from the configuration. */
    const char *absent;
    const char *program;        /* `program` of this replica's options */
    uint32_t version;           /* the program version in effect at `applied_index`; 0 if unknown */
    uint32_t announced_version; /* the program version that this replica announces */
    /* Leader only: the members that block an upgrade, because they announce a lower version than
     * another member does. */
    const char *outdated;
    uint64_t stopped_index; /* the entry that this replica cannot apply, or 0 */
    size_t members_n;       /* for zmqnet_raft_status_member(), in the order of the peers file */
    const struct zmqnet_raft_member *ZMQNET_PRIVATE(members);
    /* The name of a callback that has been running for 2 s or more, or "". "save" is reported only
     * after 20 s, and "execute" only once its caller has stopped waiting. */
    const char *stuck;
    uint32_t stuck_s;    /* how long that callback has been running */
    const char *lagging; /* leader only: a follower whose lag is not shrinking, or "" */
    /* Writers are being slowed so that `lagging` can catch up. If false while `lagging` is set,
     * throttling was tried and did not help. */
    bool throttled;
    /* Leader only: the witness stands in for a member, so the latest acknowledged entries exist
     * only on the leader's disk. */
    bool one_disk;
    /* The number of consecutive failed snapshots. The WAL grows while snapshots fail. The count is
     * reset when a snapshot succeeds or is no longer needed. */
    uint32_t snapshot_failures;
    /* The cause of the last failure: an errno, or the signal that killed the process running
     * `save`. If both are 0, a callback failed, or `on_event` has reported another cause. */
    uint32_t snapshot_error;
    uint32_t snapshot_signal;
    uint64_t snapshot_index; /* the last entry covered by the latest durable snapshot, or 0 */
    uint32_t held_queries;   /* blocking queries waiting at this replica */
    /* Leader only: how far the last entry's timestamp is ahead of the clocks of a majority, or 0 if
     * that is at most 5 s. Because timestamps never decrease, they stand still for this long. */
    uint32_t time_ahead_s;
    /* If not 0, replaying the entries from `diverged_index` to this index did not reproduce the
     * results that this replica had recorded. `diverged` is then set. */
    uint64_t replay_diverged_to;

    /* For a sharded log, `leader` is empty, and the other fields above summarise the shards at this
     * replica:
     * - An index is the sum over the shards.
     * - `term` is the highest term, and `version` is the lowest version.
     * - A list contains every replica that any shard lists.
     * - The fields about a fault describe the worst affected shard.
     * - The members include only the replicas whose clocks are skewed.
     * zmqnet_raft_status_get() leaves the sums, the term and the version at 0. */
    struct zmqnet_raft_shards shards;

    /* Another log of the same name has replaced this replica's copy, which therefore neither serves
     * nor votes. */
    bool yielded;

    /* The record store of a service, summed over the shards at this replica. All three fields are 0
     * for a hand-written state machine. */
    uint64_t records;
    uint64_t records_bytes;     /* the size of all keys and values, plus 64 per record */
    uint64_t records_bytes_max; /* the size limit that this replica enforces while it leads */
    /* What the program has reported with zmqnet_raft_set_problem(), or "". It is always "" in
     * zmqnet_raft_status_get(). */
    const char *problem;

    /* The disk has no room for new entries, apart from the space that compaction needs. Appends
     * fail with EFULL while the members that still have room do not form a majority. */
    bool short_of_space;

    /* The peers that have an unrelated log of the same name. Two logs are unrelated unless one
     * descends from the other by restores. Always "" in zmqnet_raft_status_get(). */
    const char *unrelated;
    /* Calls fail with ECONFLICT, because an unrelated log might also be serving. The conflict ends
     * when the replicas of one of the two logs stop. */
    bool conflict;

    /* The enum zmqnet_problem_code (zmqnet_health.h) under which a health report lists `problem`,
     * or 0 if `problem` is "". */
    uint32_t problem_code;
    /* How long the replica has not been ready, or has known of an unavailable shard. Always 0 in
     * zmqnet_raft_status_get(). */
    uint32_t waiting_s;
    /* The text of the event that keeps this replica from becoming ready, or "". That event is
     * either fatal or of the kind WAITING. Always "" in zmqnet_raft_status_get(). */
    const char *blocker;

    /* The next three fields describe this replica's scheduled backups. */
    uint64_t backup_index; /* the last entry of the newest backup, or 0 if none is known */
    /* Four attempts in a row have failed, or the backup is late by one interval. For this purpose,
     * an interval counts as at least a minute and at most an hour. The field is also set while the
     * disk of the backups is not mounted, or has not responded for 30 s. */
    bool backup_overdue;
    /* Why the last attempt has failed, or "". It is always "" in zmqnet_raft_status_get(). */
    const char *backup_error;

    /* How long `execute` has been running, if that is 2 s or more and it does not yet count as
     * stuck. Otherwise 0. All other writes of the log, or of the shard, wait meanwhile. */
    uint32_t executing_s;
    /* The log uses the service core (zmqnet_service.h), so its time can be reset. Like `members`,
     * the following fields are filled only in the result of zmqnet_status_get(). */
    bool uses_core;
    bool paused; /* this replica runs no timers and no tasks */
    /* A status has at most 2048 of these rows, in all its logs together. Beyond that, the rows of
     * idle functions are left out first, and the rows that show a problem last. */
    const struct zmqnet_function_status *functions;
    size_t functions_n;

    /* How the release at this replica stands to the data. Without the service core, only "" and
     * "outdated" occur.
     * "executing"  the release runs calls
     * "starting"   the replica has not caught up, or the release is not accepted yet
     * "indexing"   the release is waiting for a new index
     * "waiting"    the release needs a migration, which has not started at this replica
     * "migrating"  this replica is migrating the data, and writes wait meanwhile
     * "failed"     the release's migration has failed or hangs
     * "outdated"   the data has a later version than the release
     * "refused"    the release does not fit the data
     * "stateless"  the replica keeps no records, so its release does not matter */
    const char *standing;
    const char *standing_reason; /* why the release does not execute and what to do, or "" */
    uint32_t data_version;       /* the last migration that has run, or 1; 0 if it is unknown */
    uint32_t release_version;    /* the version of the data on which the release runs */
    /* The next three fields are "" or 0 unless this replica is migrating. The phases are
     * "migrating", "validating", "indexing", "backing_up" and "publishing". */
    const char *migration_phase;
    uint32_t migration;      /* the number of the migration that is running, or that ran last */
    uint64_t migration_rows; /* the records that this migration, or a later phase, has handled */
    uint64_t migration_retry_us; /* about how long until a failed migration is tried again, or 0 */
    /* The idempotency keys of a service. They may take half of `records_bytes_max`. */
    uint64_t keys_bytes;      /* the part of `records_bytes` that they take */
    uint64_t key_lifetime_us; /* the lifetime of a new key */
    /* 0 while the keys have enough room. Otherwise a lifetime with which they would fit. */
    uint64_t fitting_key_lifetime_us;
    /* The kind and the name of the function that was running when the previous process of this
     * replica ended, such as "command sell". It is "" if there was none, and after 24 hours. */
    const char *crash_suspect;
    /* The replica has no data, has found none at its peers, and must not start the log by itself.
     * It refuses calls with ZMQNET_ECLUSTER. See `create` in struct zmqnet_raft_options. */
    bool awaits_set_up;

    /* How the replica has classified itself. The health report is based on these three fields. */
    uint32_t can; /* what the replica can do: bits of enum zmqnet_can */
    /* An opaque set of the causes that hinder the replica, or 0. What the program or a fatal event
     * has reported is missing in zmqnet_raft_status_get(). See zmqnet_condition_name(). */
    uint64_t condition;
    uint32_t condition_s; /* how long that has lasted. Always 0 in zmqnet_raft_status_get() */
};

/* What a replica can do in a log. Its role may prevent what its condition would allow. */
enum zmqnet_can {
    ZMQNET_CAN_VOTE = 1,    /* it counts towards a majority */
    ZMQNET_CAN_STORE = 2,   /* its disk works, and has room for new entries */
    ZMQNET_CAN_APPLY = 4,   /* it has a sound state, and keeps up with a leader */
    ZMQNET_CAN_EXECUTE = 8, /* its state and its release would let it execute writes as leader */
    ZMQNET_CAN_SERVE = 16   /* it is ready */
};

/* Get the name of the main cause in `condition` or `cluster_condition` of a status, such as
 * "no_leader". Later versions may add names.
 * Returns a static string: "fit" for 0, and "?" if only a later version knows the causes.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_condition_name(uint64_t condition);

/* Get the i-th member from the status of a log.
 * Returns a pointer that the status owns, or NULL if `i` is not below members_n.
 * Any thread. Does not block. */
ZMQNET_API const struct zmqnet_raft_member *
zmqnet_raft_status_member(const struct zmqnet_raft_status *log, size_t i);

/* The state of a connection, reported by the replica at one end. */
struct zmqnet_connection {
    uint8_t state; /* an enum zmqnet_state, or 0 if unknown; later versions may add values */
    uint8_t cause; /* an enum zmqnet_cause; later versions may add values */
};

/* Another replica's latest report about its connections. Because a report may be false, the library
 * only displays it and never acts on it. */
struct zmqnet_heard {
    const char *name;
    uint64_t age_us;                             /* the report's age; old reports are omitted */
    const struct zmqnet_connection *connections; /* peers_n entries, in the order of the peers */
};

/* The steps that a replica records in the trace of a message, as X(name, value, text). The values
 * are part of the wire format and must never be renumbered. These steps are finished:
 * OUTCOME    this replica's delivery to `peer` reached its outcome
 * RECEIPT    this replica coordinated the call, which completed with the status `code`
 * HANDLED    this replica's handler answered the request from `peer` with `code`
 * LATE       the answer from `peer` arrived after the outcome was decided
 * These steps are still in progress:
 * OPEN       this replica is coordinating the call, which has not completed
 * WAITING    the request to `peer` has not been sent yet
 * SENT       the request to `peer` has been sent but not answered yet
 * RUNNING    this replica's handler has not answered yet */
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

/* Get the name of a kind of step.
 * Returns a static string, which is "?" for an unknown value.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_step_name(enum zmqnet_step_kind kind);

struct zmqnet_step {
    enum zmqnet_step_kind kind;
    int peer;        /* an index for zmqnet_status_peer(); -1 for a client or no peer */
    uint64_t age_us; /* the time since the step finished; 0 while it is in progress */
    /* For OUTCOME and SENT, the time since the first transmission, or since the start if nothing
     * was sent. For RECEIPT and OPEN, the time since the call started. Otherwise 0. */
    uint32_t took_us;
    enum zmqnet_outcome outcome; /* set for OUTCOME; otherwise 0 */
    enum zmqnet_cause cause;     /* for OUTCOME, the reason for UNKNOWN or NEVER_SENT */
    /* The handler's code, which is positive for a refusal. For RECEIPT, 0 or an error code. */
    int32_t code;
};

/* A node's view of the mesh at one moment. Read only. All pointers are valid until
 * zmqnet_status_free(). */
typedef struct zmqnet_status {
    const char *name;     /* "" for a client */
    uint64_t incarnation; /* random, new for every incarnation of the replica */
    uint64_t uptime_us;
    uint64_t peers_hash; /* zmqnet_peers_hash() of the node's peers file */
    uint64_t keys_hash;  /* zmqnet_peers_keys_hash() of that file */
    /* Members of a replicated log that the peers file does not list, as in "charlie,delta". Until
     * they have left the log, they may vote and replicate, using the keys that the log stores for
     * them. */
    const char *unlisted;
    size_t peers_n; /* every replica of the peers file */
    const struct zmqnet_peer_status *ZMQNET_PRIVATE(peers);
    size_t counters_n;
    const struct zmqnet_counter *ZMQNET_PRIVATE(counters);
    size_t heard_n; /* recent reports of other replicas */
    const struct zmqnet_heard *ZMQNET_PRIVATE(heard);
    size_t logs_n; /* the replica's replicated logs, in the order in which they were opened */
    const struct zmqnet_raft_status *ZMQNET_PRIVATE(logs);
    /* Only zmqnet_trace_async() fills in the remaining fields. */
    size_t steps_n; /* the steps are sorted newest first */
    const struct zmqnet_step *ZMQNET_PRIVATE(steps);
    uint64_t steps_age_us; /* the replica remembers every step that is more recent than this */

    /* What a machine of a managed cluster (zmqnet_cluster.h) reports about its membership: an enum
     * zmqnet_problem_code (zmqnet_health.h) and its details, or 0 and "". */
    uint32_t cluster_problem_code;
    const char *cluster_problem;
    /* The cause of that problem and its duration, as `condition` in the status of a log. */
    uint64_t cluster_condition;
    uint32_t cluster_condition_s;
} zmqnet_status;

/* Get the i-th peer, counter, report, log or step of a status.
 * Returns a pointer that the status owns, or NULL if `i` is out of range.
 * Any thread. Does not block. */
ZMQNET_API const struct zmqnet_peer_status *zmqnet_status_peer(const zmqnet_status *status,
                                                               size_t i);
ZMQNET_API const struct zmqnet_counter *zmqnet_status_counter(const zmqnet_status *status,
                                                              size_t i);
ZMQNET_API const struct zmqnet_heard *zmqnet_status_heard(const zmqnet_status *status, size_t i);
ZMQNET_API const struct zmqnet_raft_status *zmqnet_status_log(const zmqnet_status *status,
                                                              size_t i);
ZMQNET_API const struct zmqnet_step *zmqnet_status_step(const zmqnet_status *status, size_t i);

/* Get the status of this node or of a remote replica.
 * peer        NULL for this node's own status. A client may instead name a replica to ask.
 * timeout_ms  how long to wait for `peer`, 1..ZMQNET_TIMEOUT_MAX_MS, or 0 for the default.
 * status      on success, receives the status. Free it with zmqnet_status_free().
 * cause       on failure, receives the reason. May be NULL.
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ENOPEER, ZMQNET_ENEVERSENT, ZMQNET_EUNKNOWN, ZMQNET_ECLOSED,
 * ZMQNET_EDEADLK, ZMQNET_ESTATE, ZMQNET_EFULL or ZMQNET_ENOMEM.
 * Any thread except the loop. Blocks for at most timeout_ms, plus one turn of the loop, plus the
 * time that the loop needs for earlier calls. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_status_get(zmqnet_node *node, const char *peer,
                                                uint32_t timeout_ms, zmqnet_status **status,
                                                enum zmqnet_cause *cause);

/* Make a replica reload its configuration by running its on_reload callback.
 * peer        a client names the replica to reload, and needs the right `operate` if the mesh uses
 *             keys. A replica passes NULL to reload itself.
 * force       as for zmqnet_peers_update().
 * timeout_ms  as for zmqnet_status_get().
 * status      on success, receives the replica's status after the reload. Free it with
 *             zmqnet_status_free().
 * cause       on failure, receives the reason. May be NULL.
 * diag        on failure, receives the replica's explanation, which is empty if the replica gave
 *             none. May be NULL.
 * Returns 0 or an error of zmqnet_status_get(). If `peer` is NULL, the result of on_reload is
 * passed on. Two errors have a particular meaning here:
 * ZMQNET_ENEVERSENT  the replica was not reached, or it refused the reload and changed nothing
 * ZMQNET_EUNKNOWN    the reload may still happen
 * Any thread except the loop. Blocks for at most timeout_ms. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_reload(zmqnet_node *node, const char *peer, bool force,
                                            uint32_t timeout_ms, zmqnet_status **status,
                                            enum zmqnet_cause *cause, struct zmqnet_diag *diag);

/* The callback that receives the answer to zmqnet_status_async() or zmqnet_trace_async(). `rc` and
 * `cause` are the return value and the cause described for zmqnet_status_get(). `status` is NULL
 * unless `rc` is 0. The callback owns the status, which must be freed with zmqnet_status_free(). */
typedef void (*zmqnet_got_status)(zmqnet_node *node, int rc, zmqnet_status *status,
                                  enum zmqnet_cause cause, void *arg);

/* Request a status without waiting for it. See zmqnet_status_get() for the other parameters and the
 * errors.
 * got        runs in the loop, with `arg`, if and only if the function returns 0.
 * Any thread, including callbacks. Does not block. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_status_async(zmqnet_node *node, const char *peer,
                                                  uint32_t timeout_ms, zmqnet_got_status got,
                                                  void *arg);

/* Ask a replica for the trace of a message. The answer is the replica's status, including every
 * step that the replica remembers for the message `id`. `node` must be a client, and needs the
 * right `operate` if the mesh uses keys. In all other respects, this function behaves like
 * zmqnet_status_async(). */
ZMQNET_API ZMQNET_CHECKED int zmqnet_trace_async(zmqnet_node *node, const char *peer,
                                                 struct zmqnet_id id, uint32_t timeout_ms,
                                                 zmqnet_got_status got, void *arg);

/* Free *status and set it to NULL. Does nothing if *status is NULL.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_status_free(zmqnet_status **status);

#ifdef __cplusplus
}
#endif
#endif
