/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_HTTP_STREAM_H
#define ZN_TOOLS_HTTP_STREAM_H

#include <microhttpd.h>

#include "tools/text/text.h"

/* A chunked response. Embed it as the first member of the struct that the callbacks receive; they
 * run in the thread of the connection. */
struct zn_http_stream {
    /* Blocks until it can append the next chunk. An empty chunk ends the response. */
    void (*next)(void *stream, struct zn_text *chunk);
    /* Frees the stream. Called when the response is complete, or the client has disconnected. */
    void (*close)(void *stream);
    struct zn_text chunk;
    size_t sent; /* how many bytes of `chunk` have been sent */
};

/* Starts the response with status 200. The connection takes ownership of the stream, even if this
 * fails. */
enum MHD_Result zn_http_stream_open(struct zn_http_stream *s, struct MHD_Connection *connection,
                                    const char *type);

#endif
