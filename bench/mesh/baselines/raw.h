/* SPDX-License-Identifier: MIT */
#ifndef BENCH_RAW_H
#define BENCH_RAW_H

#include <stddef.h>
#include <stdint.h>

#define RAW_REPLICAS_MAX 64
#define RAW_OPEN_MAX 16384 /* broadcasts that a replica coordinates at once */
#define RAW_WORK_MAX (64u << 20)

enum raw_kind {
    RAW_NONE,
    RAW_ASK,    /* client to replica, with the payload to broadcast */
    RAW_BOUNCE, /* replica to replica, with the payload */
    RAW_ACK,    /* replica to replica, the reply to BOUNCE */
    RAW_ANSWER, /* replica to client */
};

/* An ASK wants a number of votes, or: */
#define RAW_ALL 0
#define RAW_MAJORITY 255

/* Stands before each payload, in host order: both ends run on the same machine. */
struct raw_head {
    uint8_t kind;
    uint8_t votes; /* ASK: wanted; ANSWER: received, 0 for a failure */
    uint16_t unused;
    uint32_t slot; /* BOUNCE, ACK: the place in the coordinator's table */
    uint64_t seq;  /* ASK, ANSWER: numbered by the client; BOUNCE, ACK: by the coordinator */
};

/* A broadcast that still lacks votes. */
struct raw_open {
    uint64_t client; /* return address, in the transport's own form */
    uint64_t client_seq;
    uint64_t seq;
    uint32_t next_free;
    uint16_t votes, wanted;
};

/* The arguments of a replica, its table, and its counters. */
struct raw_replica {
    unsigned self, count;
    char **addresses; /* HOST:PORT of each replica */
    int signal_fd;    /* readable when the replica has to end */

    struct raw_open *open; /* of RAW_OPEN_MAX */
    uint32_t first_free;
    uint64_t seq;

    uint64_t asked, answered, failed;
    uint64_t sent, acked;          /* bounces to all others, and their acks */
    uint64_t served, served_bytes; /* bounces of others */
    uint64_t dropped;              /* bounces that a slow replica did not take */
};

struct raw_answer {
    uint64_t client;
    struct raw_head head; /* kind RAW_NONE: no answer yet */
};

/* The messages with which a broadcast begins: to each other replica, and to the client. */
struct raw_begun {
    struct raw_head bounce; /* kind RAW_NONE: no bounce */
    struct raw_answer answer;
};

/* Reads the arguments of `serve INDEX HOST:PORT...`. Returns false after printing an error. Call
 * this function before any thread starts, because signal_fd needs SIGTERM and SIGINT blocked. */
bool raw_replica_open(struct raw_replica *r, int argc, char **argv);
/* Prints the ready line. */
void raw_replica_ready(const struct raw_replica *r);
/* Prints the counters as a line of JSON, and frees the table. */
void raw_replica_close(struct raw_replica *r);

/* Begins the broadcast of a client. reachable: the number of other replicas that are connected. */
struct raw_begun raw_begin(struct raw_replica *r, const struct raw_head *ask, uint64_t client,
                           unsigned reachable);
/* Counts the ack of another replica. The last wanted vote gives the answer, a later vote none. */
struct raw_answer raw_ack(struct raw_replica *r, const struct raw_head *ack);
/* Counts the bounce of another replica, and returns the ack for it. */
struct raw_head raw_serve(struct raw_replica *r, const struct raw_head *bounce, size_t bytes);

/* Splits HOST:PORT. Returns false if the text has another form. */
bool raw_address(const char *text, char host[256], char port[8]);

#endif
