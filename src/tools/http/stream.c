/* SPDX-License-Identifier: MIT */
#include "tools/http/stream.h"

#include <assert.h>
#include <string.h>

#define READ_BYTES 4096 /* at once */

static ssize_t read_some(void *arg, uint64_t position, char *to, size_t max)
{
    struct zn_http_stream *s = arg;
    (void)position;
    assert(s->sent <= s->chunk.n);
    if (s->sent == s->chunk.n) {
        zn_text_free(&s->chunk);
        s->sent = 0;
        s->next(s, &s->chunk);
    }
    size_t left = s->chunk.n - s->sent;
    size_t n = left < max ? left : max;
    if (n == 0)
        return MHD_CONTENT_READER_END_OF_STREAM;
    memcpy(to, s->chunk.bytes + s->sent, n);
    s->sent += n;
    return (ssize_t)n;
}

static void on_close(void *arg)
{
    struct zn_http_stream *s = arg;
    zn_text_free(&s->chunk);
    s->close(s);
}

enum MHD_Result zn_http_stream_open(struct zn_http_stream *s, struct MHD_Connection *connection,
                                    const char *type)
{
    struct MHD_Response *r =
        MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, READ_BYTES, read_some, s, on_close);
    if (r == NULL) {
        on_close(s);
        return MHD_NO;
    }
    MHD_add_response_header(r, "Content-Type", type);
    MHD_add_response_header(r, "Cache-Control", "no-store");
    enum MHD_Result queued = MHD_queue_response(connection, MHD_HTTP_OK, r);
    MHD_destroy_response(r); /* closes the stream if it was not queued */
    return queued;
}
