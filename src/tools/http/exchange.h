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
#include "tools/http/guard.h"
#include "tools/http/limits.h"
#include "tools/http/slots.h"
#include "tools/text/text.h"
#include "zmqnet_http.h"

/* Shared by server.c, which receives requests, and the handlers in routes.c and send.c. */

struct zmqnet_http {
    char name[ZN_NAME_MAX + 1]; /* the name of the replica */
    /* The host names of this server. `host` is the name in the peers file. */
    char machine[ZN_HOST_MAX + 1], host[ZN_HOST_MAX + 1];
    /* Used to format numbers, because the program's locale may have a different decimal point. */
    locale_t locale;
    atomic_bool ready; /* set by zmqnet_http_ready() */
    int fd;            /* the listening socket; -1 once the daemon owns it */
    struct MHD_Daemon *daemon;
    struct zn_clofork_port port;
    /* Zn_fork_generation() when the server was opened. A forked child sees another value, and so
     * knows that the server is not its own. */
    unsigned generation;
    struct zn_http_events events;

    /* Held for reading while a request uses the node, so that the node is not freed meanwhile. */
    pthread_rwlock_t node_lock;
    /* Held while waiting for node_lock, so that a stream of readers cannot starve a writer. */
    pthread_mutex_t turnstile;
    zmqnet_node *node; /* NULL: the node is closed */
    zmqnet_raft *raft; /* NULL: none */

    /* Guards the last health report. It is taken before node_lock. */
    pthread_mutex_t health_lock;
    zmqnet_health *health; /* NULL: none */
    uint64_t health_until_us;

    pthread_mutex_t lock; /* guards the fields below */
    struct zn_http_tokens tokens;
    struct zn_http_slots slots;
    size_t body_bytes; /* the total size of the bodies of all open requests */
    size_t body_bytes_max;
    size_t open;            /* the number of open requests */
    pthread_cond_t changed; /* signalled when no request is open any more */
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
    uint64_t received_bytes; /* the body's length so far, including any discarded part */
    unsigned refused;        /* an HTTP error found while receiving the body; 0: none */
    zmqnet_status *status;   /* the replica's status, for routes that need it */
};

struct zn_http_route {
    const char *path;
    const char *method; /* a route of any method but GET needs the right to write */
    bool is_public;     /* a health check: exempt from the token and from origin checks */
    bool needs_status;  /* the handler reads x->status */
    enum MHD_Result (*handler)(struct zn_http_exchange *x);
};

/* Returns the route for a request, or NULL if no route has this path. */
const struct zn_http_route *zn_http_route_find(const char *method, const char *path);
bool zn_http_route_allows(const struct zn_http_route *route, const char *method);
/* Run the handler of a fully received request. */
enum MHD_Result zn_http_dispatch(struct zn_http_exchange *x);
/* Returns the value of a request header, or NULL if the header is missing. */
const char *zn_http_header(const struct zn_http_exchange *x, const char *name);
/* Returns the replica's current peers file, which the caller must free. Returns NULL if the node is
 * closed. */
zmqnet_peers *zn_http_peers(struct zmqnet_http *h);

/* Returns the HTTP status for an error of the library. */
unsigned zn_http_status_of(int rc);
/* Respond with the text, and free its memory. */
enum MHD_Result zn_http_respond(struct zn_http_exchange *x, unsigned status, const char *type,
                                struct zn_text *text);
/* Respond with one line of text. */
enum MHD_Result zn_http_respond_line(struct zn_http_exchange *x, unsigned status, const char *line);
/* Respond with the markup, the style or the script of the status page. */
enum MHD_Result zn_http_respond_page(struct zn_http_exchange *x);
enum MHD_Result zn_http_respond_style(struct zn_http_exchange *x);
enum MHD_Result zn_http_respond_script(struct zn_http_exchange *x);
/* Handles POST /send. */
enum MHD_Result zn_http_handle_send(struct zn_http_exchange *x);

/* These functions append metrics in the Prometheus text format, version 0.0.4: the replica's
 * status, a health report, the histograms of its logs, and one metric that the program has
 * added. */
void zn_metrics_text(const zmqnet_status *status, struct zn_text *out);
void zn_metrics_health(const zmqnet_health *health, struct zn_text *out);
void zn_metrics_histograms(zmqnet_node *node, const zmqnet_status *status, struct zn_text *out);
void zn_metrics_number(const struct zn_http_number *number, struct zn_text *out);

/* Prevents h->node from changing. POSIX lets readers starve a writer, so the turnstile stops a
 * stream of requests from keeping the node open for ever. */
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
