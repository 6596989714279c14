/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_HTTP_EXCHANGE_H
#define ZN_TOOLS_HTTP_EXCHANGE_H

#include <locale.h>
#include <microhttpd.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/limits.h"
#include "os/fork.h"
#include "tools/http/events.h"
#include "tools/http/limits.h"
#include "tools/http/slots.h"
#include "tools/text/text.h"
#include "zmqnet_http.h"

/* Shared by server.c, which receives requests, and the handlers in routes.c and send.c. */

#define ZN_HTTP_TOKEN_MAX 256

struct zmqnet_http {
    char token[ZN_HTTP_TOKEN_MAX + 1]; /* "": none is needed */
    char name[ZN_NAME_MAX + 1];        /* of the replica */
    /* Names of this server; `host` is that of the peers file. */
    char machine[ZN_HOST_MAX + 1], host[ZN_HOST_MAX + 1];
    locale_t locale;   /* for numbers: a program may have one with another decimal point */
    atomic_bool ready; /* zmqnet_http_ready() */
    int fd;            /* listens until the daemon owns it; then -1 */
    struct MHD_Daemon *daemon;
    struct zn_clofork_port port;
    unsigned generation; /* of the process that has opened it */
    struct zn_http_events events;

    /* Held for reading while the node is asked, so that nobody frees it meanwhile. */
    pthread_rwlock_t node_lock;
    pthread_mutex_t turnstile; /* held while waiting for node_lock */
    zmqnet_node *node;         /* NULL: closed */
    zmqnet_raft *raft;         /* NULL: none */

    pthread_mutex_t lock; /* guards the fields below */
    struct zn_http_slots slots;
    size_t body_bytes; /* of all open requests */
    size_t body_bytes_max;
    size_t open;            /* requests */
    pthread_cond_t changed; /* no request is open any more */
    struct zn_http_number {
        char name[64], help[128];
        double value;
    } numbers[ZN_HTTP_NUMBERS_MAX];
    size_t numbers_n;
    char *metrics; /* the program's text for /metrics; NULL: none */
};

/* A request, in the thread of its connection. */
struct zn_http_exchange {
    struct zmqnet_http *http;
    struct MHD_Connection *connection;
    const struct zn_http_route *route;
    struct zn_http_slot *slot;
    struct zn_text body;
    uint64_t received_bytes; /* of the body, including any part that was discarded */
    unsigned refused;        /* an HTTP error found while receiving the body; 0: none */
    zmqnet_status *status;   /* of the replica, for routes that need it */
};

struct zn_http_route {
    const char *path, *method;
    bool is_public;    /* a health check: exempt from the token and from origin checks */
    bool needs_status; /* the handler reads x->status */
    enum MHD_Result (*handler)(struct zn_http_exchange *x);
};

/* NULL: there is nothing at this path. */
const struct zn_http_route *zn_http_route_find(const char *method, const char *path);
bool zn_http_route_allows(const struct zn_http_route *route, const char *method);
/* Run the handler of a fully received request. */
enum MHD_Result zn_http_dispatch(struct zn_http_exchange *x);
/* The value of a header of the request; NULL: missing. */
const char *zn_http_header(const struct zn_http_exchange *x, const char *name);
/* The peers file that the replica uses now, to be freed; NULL: the node is closed. */
zmqnet_peers *zn_http_peers(struct zmqnet_http *h);

/* The HTTP status for an error of the library. */
unsigned zn_http_status_of(int rc);
/* Respond with the text, and free its memory. */
enum MHD_Result zn_http_respond(struct zn_http_exchange *x, unsigned status, const char *type,
                                struct zn_text *text);
/* Respond with one line of text. */
enum MHD_Result zn_http_respond_line(struct zn_http_exchange *x, unsigned status, const char *line);
/* Respond with the status page. */
enum MHD_Result zn_http_respond_page(struct zn_http_exchange *x);
/* POST /send */
enum MHD_Result zn_http_handle_send(struct zn_http_exchange *x);

/* The view of a replica in the text format of Prometheus, version 0.0.4; and a number of the
 * program. */
void zn_metrics_text(const zmqnet_status *status, struct zn_text *out);
void zn_metrics_histograms(zmqnet_node *node, const zmqnet_status *status, struct zn_text *out);
void zn_metrics_number(const struct zn_http_number *number, struct zn_text *out);

/* Keeps h->node as it is. POSIX lets readers starve a writer; the turnstile stops a stream of
 * requests from keeping the node open for ever. */
static inline void zn_http_lock_node(struct zmqnet_http *h)
{
    pthread_mutex_lock(&h->turnstile);
    pthread_rwlock_rdlock(&h->node_lock);
    pthread_mutex_unlock(&h->turnstile);
}

static inline void zn_http_unlock_node(struct zmqnet_http *h)
{
    pthread_rwlock_unlock(&h->node_lock);
}

#endif
