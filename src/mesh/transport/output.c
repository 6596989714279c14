/* SPDX-License-Identifier: MIT */
#include "mesh/transport/output.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/transport/limits.h"
#include "os/socket.h"

#define SLICES_MAX 64 /* of a sendmsg() */

static size_t min(size_t a, size_t b) { return a < b ? a : b; }

uint8_t *zn_output_reserve(struct zn_output *o, size_t n)
{
    const struct zn_output_slice *last = o->n > 0 ? &o->slices[o->n - 1] : NULL;
    bool fits = last && last->own && n <= last->blob->bytes - last->to;
    size_t slices_n = o->n + 1; /* with the reference */
    if (!fits)
        slices_n++;
    if (slices_n > o->capacity) {
        struct zn_output_slice *slices = realloc(o->slices, 2 * slices_n * sizeof *slices);
        if (!slices)
            return NULL;
        o->slices = slices;
        o->capacity = 2 * slices_n;
    }
    if (!fits) {
        struct zn_blob *blob;
        size_t bytes = n > ZN_OUTPUT_BUFFER_BYTES ? n : ZN_OUTPUT_BUFFER_BYTES;
        if (o->memory > ZN_UNSENT_BYTES_MAX || zn_blob_make(bytes, &blob) != 0)
            return NULL;
        o->memory += blob->bytes;
        o->slices[o->n++] = (struct zn_output_slice){.blob = blob, .own = true};
    }
    return zn_output_end(o);
}

void zn_output_refer(struct zn_output *o, struct zn_blob *blob, size_t from, size_t n)
{
    assert(o->n < o->capacity);
    assert(from + n <= blob->bytes);
    o->slices[o->n++] = (struct zn_output_slice){zn_blob_ref(blob), from, from + n, false};
    o->waiting += n;
}

void zn_output_clear(struct zn_output *o)
{
    for (size_t i = 0; i < o->n; i++)
        zn_blob_drop(&o->slices[i].blob);
    free(o->slices);
    *o = (struct zn_output){0};
}

static void consume(struct zn_output *o, size_t sent)
{
    size_t done = 0;
    assert(sent <= o->waiting);
    o->waiting -= sent;
    for (; done < o->n; done++) {
        struct zn_output_slice *p = &o->slices[done];
        size_t n = min(p->to - p->from, sent);
        p->from += n;
        sent -= n;
        if (p->from < p->to)
            break;
        if (p->own && done + 1 == o->n && p->blob->bytes == ZN_OUTPUT_BUFFER_BYTES) {
            /* Keep the buffer for the next message. */
            p->from = 0;
            p->to = 0;
            break;
        }
        if (p->own)
            o->memory -= p->blob->bytes;
        zn_blob_drop(&p->blob);
    }
    o->n -= done;
    memmove(o->slices, o->slices + done, o->n * sizeof *o->slices);
}

bool zn_output_send(struct zn_output *o, int fd)
{
    struct iovec slices[SLICES_MAX];
    while (o->waiting > 0) {
        int slices_n = 0;
        size_t asked = 0;
        size_t most = o->small ? ZN_SMALL_SEGMENT_BYTES : SIZE_MAX;
        for (size_t i = 0; i < o->n && i < SLICES_MAX && asked < most; i++) {
            const struct zn_output_slice *p = &o->slices[i];
            size_t n = min(p->to - p->from, most - asked);
            slices[slices_n++] = (struct iovec){p->blob->data + p->from, n};
            asked += n;
        }
        /* The kernel adds no later bytes to a segment that ends with MSG_EOR. */
        int end = o->small ? MSG_EOR : 0;
        ssize_t sent = zn_socket_send(fd, slices, slices_n, end);
        if (sent < 0)
            return errno == EAGAIN || errno == EINTR || errno == ENOBUFS || errno == ENOMEM;
        consume(o, (size_t)sent);
        if ((size_t)sent < asked)
            return true;
    }
    return true;
}
