/* SPDX-License-Identifier: MIT */
/*
 * An HTTP server for a replica: status page, metrics, health checks, events, and sending without a
 * mesh client. docs/reference/http.md describes the routes.
 *
 *     zmqnet_open(&node, peers, &options, &diag);
 *     zmqnet_http_open(&http, node, NULL, "localhost:8080", NULL, &diag);
 *     zmqnet_start(node);
 *     ...
 *     zmqnet_close(&node);
 *     zmqnet_http_close(&http);                        last, so that open requests are answered
 *
 * This is a library of its own, `pkg-config --libs zmqnet-http`, which needs libmicrohttpd, and
 * libzmqnet of the very same release. It answers in threads of its own, which block all signals
 * but those of a crash. The node needs its own thread (zmqnet_start()).
 */
#ifndef ZMQNET_HTTP_H
#define ZMQNET_HTTP_H

#include "zmqnet_raft.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct zmqnet_http zmqnet_http;

/* Listen, and answer as soon as the node runs.
 * http        set on success.
 * node        a replica that has not started, and has no observer.
 * log         to which `POST /send?ordered=1` appends; NULL: such requests are refused. Health and
 *             metrics cover all logs of the node.
 * address     "ADDRESS:PORT": numeric, or localhost.
 * token_file  holds the token that requests need, at least 16 characters, and nobody else may read
 *             it. NULL: everybody who reaches the address may ask; but a mesh with keys then
 *             answers only health checks.
 * diag        on failure: the problem and the remedy; may be NULL.
 * Returns 0, ZMQNET_EINVAL (the address, or the token), ZMQNET_ESECURITY (others can read the
 * token), ZMQNET_EADDRINUSE, ZMQNET_EADDR, ZMQNET_ESTATE (also: libzmqnet is of another release),
 * ZMQNET_ESYSTEM, ZMQNET_ENOMEM. A program that daemonizes must do so before this call.
 * Blocks only to read the file. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_http_open(zmqnet_http **http, zmqnet_node *node,
                                               zmqnet_raft *log, const char *address,
                                               const char *token_file, struct zmqnet_diag *diag);

/* Whether /readyz may say that the replica is ready; true at first. For a program that has more to
 * do before it serves, or that is shutting down. Any thread. Does not block. */
ZMQNET_API void zmqnet_http_ready(zmqnet_http *http, bool ready);

/* Set a custom metric, which the page and /metrics show beside those of the node.
 * name   a Prometheus metric name: lower case letters, digits and '_'. With the suffix "_total" it
 *        is a counter, otherwise a gauge.
 * help   a sentence for the reader.
 * Strings are copied. Returns 0, ZMQNET_EINVAL (the name), ZMQNET_EFULL (more than 64 names). Any
 * thread. Does not block. */
ZMQNET_API int zmqnet_http_number(zmqnet_http *http, const char *name, const char *help,
                                  double value);

/* Set a text that /metrics appends to its own. Use it for metrics that have labels. The page does
 * not show them.
 * text   whole lines in the text format of Prometheus, version 0.0.4, of at most 16 MiB. It is
 *        copied, and replaces the previous text. Its syntax is not checked. NULL or "": none.
 * Returns 0, ZMQNET_EINVAL (it does not end with a newline), ZMQNET_ETOOBIG or ZMQNET_ENOMEM. After
 * an error the previous text stays. Any thread. Does not block. */
ZMQNET_API int zmqnet_http_metrics(zmqnet_http *http, const char *text);

/* Add a log line of the program to /events, which already has the node's log lines. Any thread.
 * Does not block. */
ZMQNET_API void zmqnet_http_log(zmqnet_http *http, enum zmqnet_level level, const char *id,
                                const char *text);

/* Send the last answers, for a second at most, and free *http, which may be NULL. Close the node
 * first. A child of fork() has none of the sockets; there it only sets *http to NULL. */
ZMQNET_API void zmqnet_http_close(zmqnet_http **http);

#ifdef __cplusplus
}
#endif
#endif
