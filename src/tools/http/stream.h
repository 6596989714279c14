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
    /* The response is complete, or the client has disconnected: frees the stream. */
    void (*close)(void *stream);
    struct zn_text chunk;
    size_t sent; /* bytes of the chunk */
};

/* Responds with 200. The stream belongs to the connection, also if that fails. */
enum MHD_Result zn_http_stream_open(struct zn_http_stream *s, struct MHD_Connection *connection,
                                    const char *type);

#endif
