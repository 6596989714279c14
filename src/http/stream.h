/* SPDX-License-Identifier: MIT */
#ifndef ZN_HTTP_STREAM_H
#define ZN_HTTP_STREAM_H

#include <microhttpd.h>

#include "format/text.h"

/* An answer that grows while it is sent. It is the first member of the struct that both functions get, in the thread of the
 * connection. */
struct zn_http_stream {
    /* Waits for the next part and adds it. The answer ends if there is none. */
    void (*next)(void *stream, struct zn_text *part);
    /* The answer has ended, or its reader has left: frees the stream. */
    void (*close)(void *stream);
    struct zn_text part;
    size_t sent; /* bytes of the part */
};

/* Answers with 200. The stream belongs to the connection, also if that fails. */
enum MHD_Result zn_http_stream_open(struct zn_http_stream *s, struct MHD_Connection *connection,
                                    const char *type);

#endif
