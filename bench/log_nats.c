/* SPDX-License-Identifier: MIT */
/*
 * Clients of NATS, each with one message open for the stream "log": log_nats OPEN MS HOST:PORT
 */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "log.h"
#include "tcp.h"

/* Returns how many bytes the first message has, or 0 if it is incomplete. Messages are lines, of
 * which MSG has a body: MSG SUBJECT NUMBER BYTES */
static size_t parse(const char *text, bool *is_answer)
{
    const char *end = strstr(text, "\r\n");
    if (end == NULL)
        return 0;
    size_t line = (size_t)(end + 2 - text), body = 0;
    if (strncmp(text, "MSG ", 4) != 0)
        return line;
    while (end[-1] != ' ')
        end--;
    body = strtoul(end, NULL, 10) + 2;
    if (strlen(text) < line + body)
        return 0;
    if (strncmp(text + line, "{\"stream\"", 9) != 0)
        log_fail("nats", text + line);
    *is_answer = true;
    return line + body;
}

static void ask(int fd, unsigned client, bool is_first)
{
    char text[512];
    int n = 0;
    if (is_first)
        n = snprintf(text, sizeof text, "CONNECT {\"verbose\":false}\r\nSUB answer.%u 1\r\n",
                     client);
    n += snprintf(text + n, sizeof text - (size_t)n, "PUB log answer.%u %d\r\n%0*d\r\n", client,
                  LOG_ENTRY_BYTES, LOG_ENTRY_BYTES, 0);
    if (send(fd, text, (size_t)n, MSG_NOSIGNAL) != n)
        log_fail("nats", "the connection took no request");
}

/* Whether the buffer had an answer, which is removed, as all that came before it. */
static bool take(struct tcp_buffer *b)
{
    char text[4096];
    for (bool is_answer = false;;) {
        size_t n = b->end - b->begin < sizeof text ? b->end - b->begin : sizeof text - 1;
        memcpy(text, b->bytes + b->begin, n);
        text[n] = '\0';
        size_t bytes = parse(text, &is_answer);
        b->begin += bytes;
        if (bytes == 0 || is_answer)
            return is_answer;
    }
}

int main(int argc, char **argv)
{
    struct log_load load = {0};
    if (argc != 4)
        return 2;
    unsigned n = log_number(argv[1]);
    struct pollfd *clients = calloc(n, sizeof *clients);
    struct tcp_buffer *answers = calloc(n, sizeof *answers);
    if (clients == NULL || answers == NULL)
        log_fail("the load", "out of memory");
    log_begin(&load, log_number(argv[2]));
    for (unsigned i = 0; i < n; i++) {
        clients[i] = (struct pollfd){.fd = tcp_open_socket(argv[3], false), .events = POLLIN};
        if (clients[i].fd < 0)
            log_fail(argv[3], strerror(errno));
        ask(clients[i].fd, i, true);
    }
    while (poll(clients, n, -1) > 0) {
        for (unsigned i = 0; i < n; i++) {
            if (clients[i].revents != 0 && tcp_fill(clients[i].fd, &answers[i]) < 0)
                log_fail("nats", "connection lost");
            if (clients[i].revents == 0 || !take(&answers[i]))
                continue;
            log_committed(&load);
            ask(clients[i].fd, i, false);
        }
    }
    return 1;
}
