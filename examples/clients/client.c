/* SPDX-License-Identifier: MIT */
/*
 * Hands a message to a replica and prints the outcome at each replica; see README.md.
 *
 * The replica has 2 s for the receipt. The client waits a little longer, so a late receipt still
 * arrives. Exit codes: 0 all replicas ran the message, 4 not all, 5 unknown, 1 another error.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zmq.h>

#include "zmqnet.pb-c.h"

int main(int argc, char **argv)
{
    Zmqnet__Wire__Body ask = ZMQNET__WIRE__BODY__INIT;
    if ((argc != 4 && argc != 6) || getentropy(&ask.origin, sizeof ask.origin) != 0) {
        fprintf(stderr, "use: client req|dealer ENDPOINT MESSAGE [KEYFILE SERVERKEY]\n");
        return 2;
    }
    /* The highest bit of an origin is for clients that say HELLO. */
    ask.origin >>= 1;
    ask.kind = ZMQNET__WIRE__KIND__SUBMIT;
    ask.seq = 1;
    ask.budget_ms = 2000;
    /* The replica that appends the message to the replicated log. */
    char *log = getenv("APPEND_TO");
    size_t capacity = strlen(argv[3]) + sizeof "0 1750\n";
    char *text = malloc(capacity);
    ask.message.len = (size_t)snprintf(text, capacity, "%s%s", log ? "0 1750\n" : "", argv[3]);
    ask.message.data = (uint8_t *)text;
    ask.target = log ? log : "";
    ask.channel = log != NULL;
    zmq_msg_t frame;
    zmq_msg_init_size(&frame, zmqnet__wire__body__get_packed_size(&ask));
    zmqnet__wire__body__pack(&ask, zmq_msg_data(&frame));

    void *socket = zmq_socket(zmq_ctx_new(), strcmp(argv[1], "req") == 0 ? ZMQ_REQ : ZMQ_DEALER);
    zmq_setsockopt(socket, ZMQ_RCVTIMEO, &(int){2500}, sizeof(int));
    char own[2][41]; /* public and secret */
    FILE *file = argc == 6 ? fopen(argv[4], "r") : NULL;
    if (file && fscanf(file, "%*[^\"]\"%40[^\"]\"%*[^\"]\"%40[^\"]", own[0], own[1]) == 2) {
        zmq_setsockopt(socket, ZMQ_CURVE_PUBLICKEY, own[0], sizeof own[0]);
        zmq_setsockopt(socket, ZMQ_CURVE_SECRETKEY, own[1], sizeof own[1]);
        zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, argv[5], strlen(argv[5]) + 1);
    }
    if (zmq_connect(socket, argv[2]) != 0 || zmq_msg_send(&frame, socket, 0) < 0 ||
        zmq_msg_recv(&frame, socket, 0) < 0) {
        fprintf(stderr, "unknown, it may have happened: %s\n", zmq_strerror(zmq_errno()));
        return 5;
    }

    Zmqnet__Wire__Body *receipt =
        zmqnet__wire__body__unpack(NULL, zmq_msg_size(&frame), zmq_msg_data(&frame));
    if (!receipt)
        return 1;
    static const char *const names[] = {"?", "SELF", "ACKED", "REFUSED", "UNKNOWN", "NEVER_SENT"};
    for (size_t i = 0; i < receipt->n_deliveries; i++)
        printf("%-10s %-10s %.0d\n", receipt->deliveries[i]->name, /* %.0d: nothing for 0 */
               names[receipt->deliveries[i]->outcome % 6u], (int)receipt->deliveries[i]->cause);
    switch (receipt->code) {
    case 0: return 0;
    case -14: return 4; /* no quorum */
    default: return 1;
    }
}
