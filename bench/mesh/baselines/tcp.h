/* SPDX-License-Identifier: MIT */
#ifndef BENCH_TCP_H
#define BENCH_TCP_H

#include "raw.h"

#define TCP_PREFIX_BYTES (sizeof(uint32_t) + sizeof(struct raw_head))

/* The bytes from begin to end are waiting. A zeroed struct is empty; free(bytes) ends it. */
struct tcp_buffer {
    char *bytes;
    size_t begin, end, capacity;
};

void tcp_append(struct tcp_buffer *b, const void *bytes, size_t n);
void tcp_append_frame(struct tcp_buffer *b, const struct raw_head *head, const void *payload,
                      size_t bytes);
/* Reads once. Returns 1 after reading, 0 if no bytes are there, -1 if the connection is lost. */
int tcp_fill(int fd, struct tcp_buffer *b);
/* Returns 1 with the next frame, which stays in the buffer; 0 if the frame is incomplete; -1 if its
 * length is impossible. */
int tcp_take(struct tcp_buffer *b, struct raw_head *head, const char **payload, size_t *bytes);
/* Writes the length and the head that stand before a payload. */
void tcp_put_prefix(char prefix[TCP_PREFIX_BYTES], const struct raw_head *head, size_t bytes);
/* Returns a socket that listens at the address, or is connected to it; -1 with errno set. */
int tcp_open_socket(const char *address, bool listens);

#endif
