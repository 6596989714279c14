/* SPDX-License-Identifier: MIT */
/*
 * An HTTP server for a replica, with or without a replicated log. It provides a status page,
 * metrics, health checks and events, and lets HTTP clients send messages. docs/reference/http.md
 * describes the routes.
 *
 *     zmqnet_open(&node, peers, &options, &diag);
 *     zmqnet_http_open(&http, node, NULL, "localhost:8080", NULL, &diag);
 *     zmqnet_start(node);
 *     ...
 *     zmqnet_close(&node);
 *     zmqnet_http_close(&http);                        last, so that pending requests are answered
 *
 * The server is a separate library. Link it with `pkg-config --libs zmqnet-http`. It requires
 * libmicrohttpd, and a libzmqnet from exactly the same release.
 *
 * Threads. The server handles requests in its own threads, which block all signals except the
 * signals that indicate a crash. The node must run in its own thread (zmqnet_start()).
 */
#ifndef ZMQNET_HTTP_H
#define ZMQNET_HTTP_H

#include "zmqnet_raft.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct zmqnet_http zmqnet_http;

/* Open the HTTP server of a replica. The server listens immediately, and answers requests once the
 * node is running. A program that becomes a daemon must do so before this call.
 * http        on success, receives the server. Free it with zmqnet_http_close().
 * node        a replica that has not been started and has no callbacks from zmqnet_observe().
 * log         the log that `POST /send?ordered=1` appends to. If NULL, such requests are refused.
 *             Health checks and metrics always cover all logs of the node.
 * address     "ADDRESS:PORT", where ADDRESS is numeric or "localhost".
 * token_file  a file that contains the token for reading, which admits a request to every route
 *             except /send. The token has 16 to 256 characters, and other users must not be able to
 *             read the file. May be NULL. A server without any token answers only health checks,
 *             unless the mesh has no keys and the request comes from this machine.
 * diag        on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, ZMQNET_EADDRINUSE, ZMQNET_EADDR, ZMQNET_ESYSTEM, ZMQNET_ENOMEM, or:
 * ZMQNET_EINVAL     the address or the token is invalid, or the node is a client
 * ZMQNET_ESECURITY  other users can read the token file
 * ZMQNET_ESTATE     the node has been started or has callbacks from zmqnet_observe(), or libzmqnet
 *                   is from a different release
 * Blocks only to read the token file. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_http_open(zmqnet_http **http, zmqnet_node *node,
                                               zmqnet_raft *log, const char *address,
                                               const char *token_file, struct zmqnet_diag *diag);

/* Set the token for writing, which admits a request to every route, including `POST /send`. Call
 * this function before the node starts. Requests from this machine then need a token too.
 * token_file  a file as for zmqnet_http_open(), but with another token. If NULL, the function does
 *             nothing.
 * diag        on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, or:
 * ZMQNET_EINVAL     the file cannot be read, or the token is invalid or is the token for reading
 * ZMQNET_ESECURITY  other users can read the token file
 * Any thread. Blocks only to read the token file. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_http_admit_writers(zmqnet_http *http, const char *token_file,
                                                        struct zmqnet_diag *diag);

/* Set whether /readyz may report the replica as ready. The initial value is true. Pass false while
 * the program is still preparing to serve, or while it is shutting down.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_http_ready(zmqnet_http *http, bool ready);

/* Set a custom metric, which the status page and /metrics show alongside the node's metrics. The
 * strings are copied.
 * name       a Prometheus metric name, made of lower case letters, digits and '_'. The metric is a
 *            counter if the name ends in "_total", and a gauge otherwise.
 * help       a sentence that describes the metric.
 * Returns 0, ZMQNET_EINVAL (the name is invalid) or ZMQNET_EFULL (there would be more than 64
 * names).
 * Any thread. Does not block. */
ZMQNET_API int zmqnet_http_number(zmqnet_http *http, const char *name, const char *help,
                                  double value);

/* Set text to append to the output of /metrics. Use this function for metrics with labels. The
 * status page does not show these metrics.
 * text       complete lines in the Prometheus text format, version 0.0.4, at most 16 MiB in total.
 *            The text is copied and replaces the previous text. Its syntax is not checked. NULL or
 *            "" removes the text.
 * Returns 0, ZMQNET_EINVAL (the text does not end with a newline), ZMQNET_ETOOBIG or ZMQNET_ENOMEM.
 * After an error, the previous text is kept.
 * Any thread. Does not block. */
ZMQNET_API int zmqnet_http_metrics(zmqnet_http *http, const char *text);

/* Publish one of the program's own log lines at /events. The node's log lines appear there
 * automatically. `level`, `id` and `text` are the same as for zmqnet_logger.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_http_log(zmqnet_http *http, enum zmqnet_level level, const char *id,
                                const char *text);

/* Close the HTTP server and free *http. Close the node first. Does nothing if *http is NULL. A
 * child of fork() holds none of the server's sockets, so there the function only sets *http to
 * NULL.
 * Blocks for at most one second to send the remaining responses. */
ZMQNET_API void zmqnet_http_close(zmqnet_http **http);

#ifdef __cplusplus
}
#endif
#endif
