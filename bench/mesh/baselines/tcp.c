/* SPDX-License-Identifier: MIT */
/*
 * Frames over TCP: the length in 4 bytes, a head, and the payload. Frames are used where they lie in
 * the read buffer.
 */
#include "tcp.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define READ_BYTES (256u << 10)

/* ---- bytes -------------------------------------------------------------------------------- */

/* Reserves n more bytes at the end. Without memory the process exits. */
static char *reserve(struct tcp_buffer *b, size_t n)
{
    if (b->begin == b->end)
        b->begin = b->end = 0;
    if (b->capacity - b->end < n && b->begin > 0) {
        memmove(b->bytes, b->bytes + b->begin, b->end - b->begin);
        b->end -= b->begin;
        b->begin = 0;
    }
    if (b->capacity - b->end < n) {
        b->capacity = 2 * (b->end + n);
        b->bytes = realloc(b->bytes, b->capacity);
        if (b->bytes == NULL)
            exit(EXIT_FAILURE);
    }
    return b->bytes + b->end;
}

void tcp_append(struct tcp_buffer *b, const void *bytes, size_t n)
{
    if (n > 0)
        memcpy(reserve(b, n), bytes, n);
    b->end += n;
}

int tcp_fill(int fd, struct tcp_buffer *b)
{
    ssize_t n = recv(fd, reserve(b, READ_BYTES), READ_BYTES, MSG_DONTWAIT);
    if (n > 0)
        b->end += (size_t)n;
    return n > 0 ? 1 : n < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

int tcp_take(struct tcp_buffer *b, struct raw_head *head, const char **payload, size_t *bytes)
{
    uint32_t n;
    if (b->end - b->begin < sizeof n)
        return 0;
    memcpy(&n, b->bytes + b->begin, sizeof n);
    if (n < sizeof *head || n > sizeof *head + RAW_WORK_MAX)
        return -1;
    if (b->end - b->begin < sizeof n + n)
        return 0;
    memcpy(head, b->bytes + b->begin + sizeof n, sizeof *head);
    *payload = b->bytes + b->begin + TCP_PREFIX_BYTES;
    *bytes = n - sizeof *head;
    b->begin += sizeof n + n;
    return 1;
}

void tcp_put_prefix(char prefix[TCP_PREFIX_BYTES], const struct raw_head *head, size_t bytes)
{
    uint32_t n = (uint32_t)(sizeof *head + bytes);
    memcpy(prefix, &n, sizeof n);
    memcpy(prefix + sizeof n, head, sizeof *head);
}

void tcp_append_frame(struct tcp_buffer *b, const struct raw_head *head, const void *payload,
                      size_t bytes)
{
    char *frame = reserve(b, TCP_PREFIX_BYTES + bytes);
    tcp_put_prefix(frame, head, bytes);
    memcpy(frame + TCP_PREFIX_BYTES, payload, bytes);
    b->end += TCP_PREFIX_BYTES + bytes;
}

int tcp_open_socket(const char *address, bool listens)
{
    struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM}, *found;
    char host[256], port[8];
    int on = 1, fd;
    raw_address(address, host, port);
    if (getaddrinfo(host, port, &hints, &found) != 0) {
        errno = EADDRNOTAVAIL;
        return -1;
    }
    fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (listens ? bind(fd, found->ai_addr, found->ai_addrlen) != 0 || listen(fd, 1024) != 0
                : connect(fd, found->ai_addr, found->ai_addrlen) != 0) {
        close(fd);
        fd = -1;
    }
    freeaddrinfo(found);
    return fd;
}
