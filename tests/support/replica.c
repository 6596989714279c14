/* SPDX-License-Identifier: MIT */
/*
 * A replica for the tests. The message tells the handler what to do:
 *
 *     refuse CODE TEXT   refuse with this code and text
 *     reply BYTES        answer with this number of bytes
 *     hold               answer when a line comes on stdin
 *     hold all           the same, for this and all later messages
 *     hold to the end    the same as hold, and SIGTERM waits up to a minute for the answer
 *     anything else      succeed, and answer with the text "got " and the message
 *
 * use: replica PEERS NAME [PATTERN] Prints the same ready and deliver lines as `zmqnet serve`, and
 * exits with 0 on SIGTERM. The main thread waits for the signal, and another thread for input. The
 * handler runs in the thread of the node.
 */
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "zmqnet.h"

#define HELD_MAX 4096

/* The handler writes this before the deliver line, and main reads it after a line on stdin. The
 * test writes the line after reading the deliver line. */
static _Atomic int held_n;
static _Atomic bool holds_all;
static _Atomic uint32_t stop_ms = 1000;
static uint64_t held[HELD_MAX];

static int refuse(zmqnet_node *node, const struct zmqnet_message *m, const char *rest)
{
    char *text;
    long code = strtol(rest, &text, 10);
    if (*text == ' ')
        text++;
    if (zmqnet_answer(node, m->token, (int)code, text, strlen(text)) != 0)
        abort();
    return ZMQNET_LATER;
}

static int reply(zmqnet_node *node, const struct zmqnet_message *m, const char *rest)
{
    size_t bytes = strtoul(rest, NULL, 10);
    char *text = malloc(bytes);
    if (!text)
        abort();
    memset(text, 'r', bytes);
    int rc = zmqnet_answer(node, m->token, 0, text, bytes);
    free(text);
    if (rc != 0)
        abort();
    return ZMQNET_LATER;
}

static int handle(zmqnet_node *node, const struct zmqnet_message *m, void *arg)
{
    (void)arg;
    char text[256];
    int bytes = snprintf(text, sizeof text, "got %.*s", (int)m->body_bytes,
                         m->body ? (const char *)m->body : "");
    const char *body = text + 4;
    if (strcmp(body, "hold all") == 0)
        holds_all = true;
    bool to_the_end = strcmp(body, "hold to the end") == 0;
    if (to_the_end)
        stop_ms = 60000;
    bool hold = (holds_all || to_the_end || strcmp(body, "hold") == 0) && held_n < HELD_MAX;
    if (hold)
        held[held_n++] = m->token;
    printf("deliver %s %016llx-%llu %s\n", m->from, (unsigned long long)m->id.origin,
           (unsigned long long)m->id.seq, body);
    if (hold)
        return ZMQNET_LATER;
    if (strncmp(body, "refuse ", 7) == 0)
        return refuse(node, m, body + 7);
    if (strncmp(body, "reply ", 6) == 0)
        return reply(node, m, body + 6);
    if (bytes < 0 || zmqnet_answer(node, m->token, 0, text, strlen(text)) != 0)
        abort();
    return ZMQNET_LATER;
}

static int answer_held(zmqnet_node *node)
{
    char line[16];
    if (read(STDIN_FILENO, line, sizeof line) <= 0)
        return -1;
    holds_all = false;
    for (int i = 0; i < held_n; i++)
        if (zmqnet_answer(node, held[i], 0, "at last", 7) != 0)
            return -1;
    held_n = 0;
    return 0;
}

static int over[2]; /* a pipe, closed when the node has stopped */

static void *read_input(void *node)
{
    struct pollfd ready[] = {{.fd = over[0]}, {.fd = STDIN_FILENO, .events = POLLIN}};
    while (poll(ready, 2, -1) > 0 && !ready[0].revents)
        if (ready[1].revents && answer_held(node) != 0)
            ready[1].fd = -1;
    return NULL;
}

int main(int argc, char **argv)
{
    if (argc < 3 || argc > 4)
        return fprintf(stderr, "use: replica PEERS NAME [PATTERN]\n"), 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    sigset_t ends;
    sigemptyset(&ends);
    sigaddset(&ends, SIGTERM);
    sigprocmask(SIG_BLOCK, &ends, NULL);
    pthread_t input;
    int signal;

    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers = NULL;
    zmqnet_node *node = NULL;
    struct zmqnet_options options = {.name = argv[2], .handler = handle};
    int rc = zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_open(&node, peers, &options, &diag);
    if (rc == 0)
        rc = zmqnet_start(node);
    if (rc != 0 || pipe(over) != 0 || pthread_create(&input, NULL, read_input, node) != 0)
        return fprintf(stderr, "%s: %s\n", zmqnet_error_text(rc), diag.text), 1;
    printf("ready %s\n", argv[2]);

    sigwait(&ends, &signal);
    rc = zmqnet_stop(node, stop_ms);
    close(over[1]);
    pthread_join(input, NULL);
    zmqnet_close(&node);
    zmqnet_peers_free(&peers);
    return rc == 0 ? 0 : 1;
}
