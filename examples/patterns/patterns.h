/* SPDX-License-Identifier: MIT */
/* Shared by the three patterns. Each pattern is a function that runs a replica until a signal kills
 * the process. */
#ifndef PATTERNS_H
#define PATTERNS_H

#include <stdint.h>
#include <zmq.h>

#define REPLICAS_MAX 64
#define CLIENTS_MAX 256 /* a replica remembers the newest message of this many clients */
#define TEXT_MAX 1000
#define PING_US 250000     /* between the last answer of a replica and the next ping */
#define SILENCE_US 1000000 /* a peer is down if an answer is missing for this time */
#define ADDRESS_BYTES 5    /* the address of a connection at a ROUTER */
#define CLIENT (-1)

/* The frame holds this struct up to the end of the text, in the byte order of the machine. */
struct message {
    uint64_t client;  /* a random number; 0: a ping, which is answered and not delivered */
    uint32_t number;  /* counts the messages of the client; a retry keeps its number */
    int32_t from;     /* the sender: index of a replica, or CLIENT */
    uint32_t wait_us; /* limit for gathering the acks */
    struct result {
        uint32_t finished;    /* 0: more acks may come */
        uint32_t acks;        /* replicas with the message */
        uint32_t first_us;    /* time until another replica had the message; 0: never */
        uint32_t majority_us; /* time until a majority had the message */
        uint32_t all_us;      /* time until all had the message */
    } result;
    char text[TEXT_MAX + 1];
};

/* The newest message of a client. */
struct broadcast {
    struct message message;
    bool open;      /* this replica gathers the acks, and more may come */
    uint64_t taken; /* a bit for each replica with the message */
    int64_t began_us, sent_us, used_us;
    bool client_waits;              /* router.c: the answer is due */
    uint8_t address[ADDRESS_BYTES]; /* router.c: the client's return address */
};

struct replica {
    char name[65], endpoint[32], pub_endpoint[32], ack_endpoint[32];
    bool down;        /* no broadcast waits for this replica */
    int64_t heard_us; /* last answer */
    int64_t asked_us; /* first request since the last answer; 0: none */
};

struct mesh {
    void *context;
    int count;                /* of replicas */
    int self;                 /* index of this replica, or of the replica that a client asks */
    int64_t now_us, clock_us; /* see wait_for_input() */
    struct message ping;
    struct replica replicas[REPLICAS_MAX];
    struct broadcast broadcasts[CLIENTS_MAX];
};

struct options {
    int64_t timeout_us, duration_us;
    int tries, clients;
};

void run_reqrep(struct mesh *mesh);
void run_router(struct mesh *mesh);
void run_pubsub(struct mesh *mesh);

int send_text(const struct mesh *mesh, const struct options *o, const char *text);
int bench(const struct mesh *mesh, const struct options *o);

int64_t clock_us(void);
void say_ready(const struct mesh *mesh);

/* Sockets. */
void *open_socket(const struct mesh *mesh, int type);
void *bind_socket(const struct mesh *mesh, int type, const char *endpoint);
void *connect_socket(const struct mesh *mesh, int type, const char *endpoint);
void wait_for_input(struct mesh *mesh, void **sockets, int n);
bool receive(void *socket, struct message *m); /* false: no message is there */
void post(void *socket, const struct message *m);

/* Messages. */
/* Delivers m unless it is a retry. */
struct broadcast *take(struct mesh *mesh, const struct message *m);
/* Takes m and turns it into the answer. */
void answer(struct mesh *mesh, struct message *m);
void take_ack(struct mesh *mesh, const struct message *ack);
/* Whether acks are missing and may still come. */
bool is_open(const struct mesh *mesh, struct broadcast *b);

/* Which replicas answer. */
void expect_answer(struct mesh *mesh, int replica);
bool needs_ping(const struct mesh *mesh, int replica);
bool fell_silent(struct mesh *mesh, int replica); /* true once per SILENCE_US without an answer */

#endif
