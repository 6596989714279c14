/* SPDX-License-Identifier: MIT */
/*
 * The HTTP server of a replica. libmicrohttpd has a thread for each connection.
 *
 * A request passes through on_request() several times: for its headers (routing and authorization),
 * for each chunk of its body, and at its end, where it is dispatched.
 */
#include <assert.h>
#include <errno.h>
#include <microhttpd.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "base/parse.h"
#include "base/scale.h"
#include "base/units.h"
#include "os/address.h"
#include "os/clock.h"
#include "os/file.h"
#include "os/memory.h"
#include "os/poller.h"
#include "os/signals.h"
#include "os/thread.h"
#include "tools/http/exchange.h"
#include "tools/http/guard.h"
#include "tools/http/limits.h"
#include "tools/text/problem.h"

#define BACKLOG 128
#define LINGER_US ZN_SECOND /* how long shutdown waits for open requests */

/* ---- requests ---- */

/* A proxy on this machine makes every client look local, so its headers count as another host. */
static bool is_forwarded(const struct zn_http_exchange *x)
{
    static const char *const headers[] = {"Forwarded",         "Via",
                                          "X-Forwarded-For",   "X-Forwarded-Host",
                                          "X-Forwarded-Proto", "X-Real-IP"};
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
        if (zn_http_header(x, headers[i]) != nullptr)
            return true;
    return false;
}

/* In a mesh with keys, not even a local user may bypass the keys. */
static bool is_trusted(const struct zn_http_exchange *x)
{
    if (!x->slot->is_from_this_machine || is_forwarded(x))
        return false;
    zmqnet_peers *peers = zn_http_peers(x->http);
    bool has_keys = peers != nullptr && zmqnet_peers_security(peers) != ZMQNET_SECURITY_NONE;
    zmqnet_peers_free(&peers);
    return !has_keys;
}

struct access {
    enum zn_http_right right;
    bool is_by_password;                  /* browsers send the token as a password */
    bool has_read_token, has_write_token; /* of the server */
};

static struct access access_of(const struct zn_http_exchange *x)
{
    struct zmqnet_http *h = x->http;
    const char *authorization = zn_http_header(x, "Authorization");
    char *password = nullptr;
    char *user = MHD_basic_auth_get_username_password(x->connection, &password);
    const char *credentials = password != nullptr ? password : "";
    if (authorization != nullptr && strncasecmp(authorization, "Bearer ", 7) == 0)
        credentials = authorization + 7;
    const bool trusted = is_trusted(x);
    pthread_mutex_lock(&h->lock);
    const struct access access = {.right = zn_http_right_of(&h->tokens, credentials, trusted),
                                  .is_by_password = password != nullptr,
                                  .has_read_token = h->tokens.read[0] != '\0',
                                  .has_write_token = h->tokens.write[0] != '\0'};
    pthread_mutex_unlock(&h->lock);
    MHD_free(user);
    MHD_free(password);
    return access;
}

static enum MHD_Result refuse_reading(struct zn_http_exchange *x, struct access access)
{
    if (access.has_read_token || access.has_write_token)
        return zn_http_respond_line(
            x, MHD_HTTP_UNAUTHORIZED,
            "this request requires a token, and /send requires the token for writing. "
            "Add the header Authorization: Bearer TOKEN");
    return zn_http_respond_line(
        x, MHD_HTTP_UNAUTHORIZED,
        "a request requires a token if it comes from another host or through a proxy, or if the "
        "mesh has keys, but this replica has no token. Start the replica with the option "
        "`http_token` (ZMQNET_HTTP_TOKEN) to allow reading, or with `http_write_token` "
        "(ZMQNET_HTTP_WRITE_TOKEN) to allow /send too");
}

static enum MHD_Result refuse_writing(struct zn_http_exchange *x, struct access access)
{
    if (!access.has_write_token)
        return zn_http_respond_line(
            x, MHD_HTTP_FORBIDDEN,
            "this token only reads. Start the replica with the option "
            "`http_write_token` (ZMQNET_HTTP_WRITE_TOKEN), and use the token in that file");
    /* Only a 401 makes a browser ask for another password. */
    return zn_http_respond_line(
        x, access.is_by_password ? MHD_HTTP_UNAUTHORIZED : MHD_HTTP_FORBIDDEN,
        "this token only reads. Use the token in the file of the option `http_write_token`");
}

static enum MHD_Result respond_too_large(struct zn_http_exchange *x, uint64_t bytes)
{
    struct zn_problem problem;
    struct zn_text text = {0};
    zn_problem_too_large(&problem, bytes, false, ZMQNET_MESSAGE_MAX);
    zn_problem_text(&problem, &text);
    zn_text_add(&text, "\n");
    return zn_http_respond(x, MHD_HTTP_CONTENT_TOO_LARGE, "text/plain; charset=utf-8", &text);
}

static enum MHD_Result on_headers(struct zmqnet_http *h, struct zn_http_exchange *x,
                                  const char *path, const char *method)
{
    uint64_t bytes = 0;
    struct access access = {.right = ZN_HTTP_HEALTH};
    x->route = zn_http_route_find(method, path);
    if (x->route == NULL)
        return zn_http_respond_line(
            x, MHD_HTTP_NOT_FOUND,
            "not found. The paths are /, /send, /status, /events, /metrics, /livez and /readyz");
    if (!x->route->is_public) {
        const char *const names[] = {h->machine, h->host, NULL};
        const char *why =
            zn_http_check_origin(zn_http_header(x, "Host"), zn_http_header(x, "Origin"),
                                 zn_http_header(x, "Sec-Fetch-Site"), names);
        if (why != NULL)
            return zn_http_respond_line(x, MHD_HTTP_FORBIDDEN, why);
        access = access_of(x);
        if (access.right < ZN_HTTP_READ)
            return refuse_reading(x, access);
    }
    if (!zn_http_route_allows(x->route, method))
        return zn_http_respond_line(
            x, MHD_HTTP_METHOD_NOT_ALLOWED,
            "this path does not support the method. Use the method in the Allow header");
    if (strcmp(x->route->method, "GET") != 0 && access.right < ZN_HTTP_WRITE)
        return refuse_writing(x, access);
    const char *length = zn_http_header(x, "Content-Length");
    if (length != NULL &&
        (zn_parse_u64(length, 0, UINT64_MAX, &bytes) != 0 || bytes > ZMQNET_MESSAGE_MAX))
        return respond_too_large(x, bytes);
    return MHD_YES;
}

/* The rest of a refused body is read and discarded, because the response can only follow it. */
static enum MHD_Result on_body(struct zmqnet_http *h, struct zn_http_exchange *x, const char *bytes,
                               size_t n)
{
    x->received_bytes += n;
    pthread_mutex_lock(&h->lock);
    if (x->refused == 0 && x->body.n + n > ZMQNET_MESSAGE_MAX)
        x->refused = MHD_HTTP_CONTENT_TOO_LARGE;
    if (x->refused == 0 && h->body_bytes + n > h->body_bytes_max)
        x->refused = MHD_HTTP_SERVICE_UNAVAILABLE;
    if (x->refused == 0) {
        zn_text_bytes(&x->body, bytes, n);
        if (!x->body.failed)
            h->body_bytes += n;
    }
    pthread_mutex_unlock(&h->lock);
    return x->body.failed ? MHD_NO : MHD_YES;
}

static struct zn_http_slot *slot_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *upload,
                                  size_t *upload_bytes, void **state)
{
    struct zmqnet_http *h = arg;
    struct zn_http_exchange *x = *state;
    (void)version;
    struct zn_http_slot *slot = slot_of(connection);
    size_t n = *upload_bytes;
    *upload_bytes = 0;
    if (slot->is_shut_down)
        return MHD_NO;
    if (n == 0)
        slot->deadline_us = zn_clock_us() + ZN_HTTP_STEP_US;
    if (x == NULL) {
        /* Not earlier: libmicrohttpd reports completion only once the headers are complete. */
        x = calloc(1, sizeof *x);
        *state = x;
        if (x == NULL)
            return MHD_NO;
        *x = (struct zn_http_exchange){.http = h, .connection = connection, .slot = slot};
        pthread_mutex_lock(&h->lock);
        h->open++;
        pthread_mutex_unlock(&h->lock);
        return on_headers(h, x, path, method);
    }
    if (n > 0)
        return on_body(h, x, upload, n);
    if (x->refused == MHD_HTTP_CONTENT_TOO_LARGE)
        return respond_too_large(x, x->received_bytes);
    if (x->refused != 0)
        return zn_http_respond_line(x, x->refused,
                                    "too many large requests are in progress. Try again later");
    pthread_mutex_lock(&h->lock);
    bool may_wait = strcmp(x->route->method, "POST") != 0 || zn_http_slot_pin(&h->slots, slot);
    pthread_mutex_unlock(&h->lock);
    if (!may_wait)
        return zn_http_respond_line(
            x, MHD_HTTP_SERVICE_UNAVAILABLE,
            "too many messages from your machine are waiting for their receipts. Try again later");
    return zn_http_dispatch(x);
}

/* libmicrohttpd 0.9.75 keeps query arguments in the pool that it needs for the response, and never
 * responds when that is full. So write the response directly to the socket, and drop the
 * request. */
static void *refuse_many_arguments(void *arg, const char *uri, struct MHD_Connection *connection)
{
    static const char response[] = "HTTP/1.1 414 URI Too Long\r\nConnection: close\r\n"
                                   "Content-Length: 19\r\n\r\ntoo many arguments\n";
    int n = 0;
    (void)arg;
    for (const char *at = strchr(uri, '?'); at != NULL; at = strchr(at + 1, '&'))
        n++;
    if (n <= ZN_HTTP_ARGUMENTS_MAX)
        return NULL;
    struct zn_http_slot *slot = slot_of(connection);
    (void)!send(slot->fd, response, sizeof response - 1, MSG_NOSIGNAL);
    shutdown(slot->fd, SHUT_WR);
    slot->is_shut_down = true;
    return NULL;
}

static void on_completed(void *arg, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode how)
{
    struct zmqnet_http *h = arg;
    struct zn_http_exchange *x = *state;
    (void)connection;
    (void)how;
    if (x == NULL)
        return;
    pthread_mutex_lock(&h->lock);
    zn_http_slot_reset(x->slot, zn_clock_us());
    assert(h->body_bytes >= x->body.n);
    assert(h->open > 0);
    h->body_bytes -= x->body.n;
    h->open--;
    if (h->open == 0)
        pthread_cond_broadcast(&h->changed);
    pthread_mutex_unlock(&h->lock);
    zn_text_free(&x->body);
    zmqnet_status_free(&x->status);
    free(x);
    *state = NULL;
}

/* A connection of this machine to one of its own addresses has that address at both ends. */
static bool is_from_this_machine(int fd, const union zn_address *from)
{
    union zn_address to;
    socklen_t bytes = sizeof to;
    return zn_address_is_loopback(from) ||
           (getsockname(fd, &to.any, &bytes) == 0 && zn_address_same_host(from, &to));
}

static void on_connection(void *arg, struct MHD_Connection *connection, void **state,
                          enum MHD_ConnectionNotificationCode what)
{
    struct zmqnet_http *h = arg;
    struct zn_http_slot *slot = *state;
    const union MHD_ConnectionInfo *info;
    pthread_mutex_lock(&h->lock);
    if (what == MHD_CONNECTION_NOTIFY_CLOSED) {
        slot->fd = -1;
    } else {
        /* Since libmicrohttpd 1.0, each query overwrites the result of the one before. */
        info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
        int fd = info->connect_fd;
        info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
        const union zn_address *from = (const void *)info->client_addr;
        slot = zn_http_slots_acquire(&h->slots, fd, from, zn_clock_us());
        slot->is_from_this_machine = is_from_this_machine(fd, from);
        *state = slot;
    }
    pthread_mutex_unlock(&h->lock);
}

/* ---- opening ---- */

static int read_token(const char *path, const char *purpose, char token[ZN_HTTP_TOKEN_MAX + 1],
                      struct zmqnet_diag *diag)
{
    struct stat file;
    char fault[ZN_FILE_FAULT_MAX];
    char text[4096];
    size_t text_bytes, n;
    int error = zn_file_read(path, 0, text, sizeof text - 1, &text_bytes, &file);
    if (error == ENOENT) /* the path may be the token itself, so it is not cited */
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the file of the token%s does not exist. The option takes the path of "
                            "a file, and not the token itself",
                            purpose);
    if (error != 0 && error != EFBIG) /* the token is at the beginning */
        return zn_error_set(diag, ZMQNET_EINVAL, "%s: %s", path, strerror(error));
    if (zn_file_fault(&file, path, ZN_FILE_SECRET, fault) != NULL)
        return zn_error_set_for_path(diag, ZMQNET_ESECURITY, path, ": %s", fault);
    if (memchr(text, '\0', text_bytes) != nullptr)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "%s is UTF-16 or binary. Save the token as plain text, in UTF-8", path);
    text[text_bytes] = '\0';
    const char *found = zn_http_token_in(text, &n);
    if (n < ZN_HTTP_TOKEN_MIN || n > ZN_HTTP_TOKEN_MAX)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "%s must contain a token of %d to %d characters. To create one, run: "
                            "(umask 077; openssl rand -hex 16 > FILE)",
                            path, ZN_HTTP_TOKEN_MIN, ZN_HTTP_TOKEN_MAX);
    memcpy(token, found, n);
    token[n] = '\0';
    return 0;
}

/* localhost has an address of each family, and more programs try IPv4. */
static int listen_at(struct zmqnet_http *h, const char *address, struct zmqnet_diag *diag)
{
    union zn_address found[ZN_ADDRESSES_MAX];
    struct zn_host_port given;
    int yes = 1;
    const char *problem = zn_host_port_read(address, ZN_HOST_HTTP, &given);
    if (problem != nullptr)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the HTTP address %.80s %s. A valid example is localhost:8080", address,
                            problem);
    int n = zn_address_find(given.host, given.port, true, found);
    if (n == 0)
        return zn_error_set(diag, ZMQNET_EADDR, "%s: not a valid IP address", address);
    while (n > 1 && found[n - 1].any.sa_family != AF_INET)
        n--;
    const union zn_address *at = &found[n - 1];
    h->fd = socket(at->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (h->fd >= 0)
        setsockopt(h->fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (h->fd >= 0 && bind(h->fd, &at->any, zn_address_bytes(at)) == 0 &&
        listen(h->fd, BACKLOG) == 0) {
        h->port.address = *at;
        zn_clofork_port_add(&h->port);
        return 0;
    }
    return zn_error_set(diag, errno == EADDRINUSE ? ZMQNET_EADDRINUSE : ZMQNET_EADDR, "%s: %s",
                        address, strerror(errno));
}

/* These threads run no callback of the program, so they take none of its signals. */
static bool start(struct zmqnet_http *h)
{
    struct rlimit files = {0};
    getrlimit(RLIMIT_NOFILE, &files);
    /* All other descriptors are for the mesh. */
    const rlim_t quota = files.rlim_cur / 8 + 1;
    const unsigned capacity =
        quota < ZN_HTTP_CONNECTIONS_MAX ? (unsigned)quota : ZN_HTTP_CONNECTIONS_MAX;
    const struct MHD_OptionItem options[] = {
        {MHD_OPTION_LISTEN_SOCKET, h->fd, NULL},
        {MHD_OPTION_CONNECTION_LIMIT, (intptr_t)capacity, NULL},
        {MHD_OPTION_THREAD_STACK_SIZE, ZN_STACK_LARGE, NULL},
        {MHD_OPTION_CONNECTION_MEMORY_LIMIT, ZN_HTTP_HEAD_BYTES, NULL},
        {MHD_OPTION_URI_LOG_CALLBACK, (intptr_t)refuse_many_arguments, NULL},
        {MHD_OPTION_NOTIFY_COMPLETED, (intptr_t)on_completed, h},
        {MHD_OPTION_NOTIFY_CONNECTION, (intptr_t)on_connection, h},
        {MHD_OPTION_END, 0, NULL},
    };
    sigset_t before;
    zn_http_slots_init(&h->slots, capacity);
    zn_signals_block_all(&before);
    h->daemon =
        MHD_start_daemon(MHD_USE_AUTO_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION, 0, NULL,
                         NULL, on_request, h, MHD_OPTION_ARRAY, options, MHD_OPTION_END);
    zn_signals_set_mask(&before);
    if (h->daemon != NULL)
        h->fd = -1;
    return h->daemon != NULL;
}

static void on_log(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    zmqnet_http_log(arg, level, id, text);
}

static void on_event(zmqnet_node *node, const struct zmqnet_event *event, void *arg)
{
    struct zmqnet_http *h = arg;
    (void)node;
    if (event->code == 0)
        zn_http_events_state(&h->events, event);
}

static void on_close(void *arg)
{
    struct zmqnet_http *h = arg;
    pthread_mutex_lock(&h->turnstile);
    pthread_rwlock_wrlock(&h->node_lock);
    pthread_mutex_unlock(&h->turnstile);
    h->node = NULL;
    pthread_rwlock_unlock(&h->node_lock);
}

int zmqnet_http_open(zmqnet_http **out, zmqnet_node *node, zmqnet_raft *log, const char *address,
                     const char *token_file, struct zmqnet_diag *diag)
{
    const char *name = zmqnet_node_name(node);
    *out = NULL;
    struct zmqnet_diag unread;
    if (diag == NULL)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    if (strcmp(zmqnet_version(), ZMQNET_VERSION) != 0)
        return zn_error_set(diag, ZMQNET_ESTATE,
                            "libzmqnet-http is version %s, but libzmqnet is version %s. Install "
                            "both from the same release",
                            ZMQNET_VERSION, zmqnet_version());
    if (name[0] == '\0')
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "only a replica can serve HTTP, but this node is a client");
    struct zmqnet_http *h = calloc(1, sizeof *h);
    if (h == NULL)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    pthread_rwlock_init(&h->node_lock, NULL);
    pthread_mutex_init(&h->turnstile, NULL);
    pthread_mutex_init(&h->health_lock, NULL);
    h->body_bytes_max = zn_scaled_bytes(zn_scale_for(zn_memory_limit_bytes()), ZN_SIZE_HTTP_BODIES);
    pthread_mutex_init(&h->lock, NULL);
    zn_cond_init(&h->changed);
    zn_http_events_open(&h->events);
    h->fd = -1;
    h->generation = zn_fork_generation();
    h->ready = true;
    h->locale = newlocale(LC_NUMERIC_MASK, "C", (locale_t)0);
    snprintf(h->name, sizeof h->name, "%s", name);
    h->node = node;
    h->raft = log;
    gethostname(h->machine, sizeof h->machine - 1);
    zmqnet_peers *peers = zmqnet_node_peers(node);
    int self = zmqnet_peers_find(peers, name);
    if (self >= 0)
        snprintf(h->host, sizeof h->host, "%s", zmqnet_peers_get(peers, (size_t)self)->host);
    zmqnet_peers_free(&peers);
    const struct zmqnet_callbacks callbacks = {.logger = on_log,
                                               .log_level = ZMQNET_LEVEL_INFO,
                                               .on_event = on_event,
                                               .on_close = on_close,
                                               .arg = h};
    int rc = token_file != NULL ? read_token(token_file, "", h->tokens.read, diag) : 0;
    if (rc == 0)
        rc = listen_at(h, address, diag);
    if (rc == 0 && zmqnet_observe(node, &callbacks) != 0) {
        rc = zn_error_set(
            diag, ZMQNET_ESTATE,
            "the HTTP server can be opened only once, and only before the node starts");
    } else if (rc == 0 && !start(h)) {
        (void)!zmqnet_observe(node, NULL);
        rc = zn_error_set(diag, ZMQNET_ESYSTEM, "%s: the HTTP server cannot be started", address);
    }
    *out = h;
    if (rc != 0) {
        h->node = NULL;
        zmqnet_http_close(out);
    }
    return rc;
}

int zmqnet_http_admit_writers(zmqnet_http *h, const char *token_file, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    char token[ZN_HTTP_TOKEN_MAX + 1];
    if (diag == nullptr)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    if (token_file == nullptr)
        return 0;
    int rc = read_token(token_file, " for writing", token, diag);
    if (rc != 0)
        return rc;
    pthread_mutex_lock(&h->lock);
    const bool is_distinct = strcmp(token, h->tokens.read) != 0;
    if (is_distinct)
        stpcpy(h->tokens.write, token);
    pthread_mutex_unlock(&h->lock);
    if (!is_distinct)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "%s contains the token for reading, so every reader could write. Give "
                            "the options `http_token` and `http_write_token` different tokens",
                            token_file);
    return 0;
}

/* ---- what the program adds ---- */

void zmqnet_http_ready(zmqnet_http *h, bool ready) { atomic_store(&h->ready, ready); }

void zmqnet_http_log(zmqnet_http *h, enum zmqnet_level level, const char *id, const char *text)
{
    zn_http_events_log(&h->events, level, id, text);
}

static bool is_metric_name(const char *name)
{
    size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_");
    return n > 0 && name[n] == '\0' && n < sizeof((struct zn_http_number *)0)->name &&
           (name[0] > '9' || name[0] < '0') && strncmp(name, "zmqnet_", 7) != 0;
}

int zmqnet_http_number(zmqnet_http *h, const char *name, const char *help, double value)
{
    size_t i = 0;
    if (!is_metric_name(name))
        return ZMQNET_EINVAL;
    pthread_mutex_lock(&h->lock);
    while (i < h->numbers_n && strcmp(h->numbers[i].name, name) != 0)
        i++;
    if (i < ZN_HTTP_NUMBERS_MAX) {
        struct zn_http_number *number = &h->numbers[i];
        snprintf(number->name, sizeof number->name, "%s", name);
        snprintf(number->help, sizeof number->help, "%s", help);
        number->value = value;
        if (i == h->numbers_n)
            h->numbers_n++;
    }
    pthread_mutex_unlock(&h->lock);
    return i < ZN_HTTP_NUMBERS_MAX ? 0 : ZMQNET_EFULL;
}

int zmqnet_http_metrics(zmqnet_http *h, const char *text)
{
    const size_t n = text != NULL ? strlen(text) : 0;
    if (n > ZN_HTTP_METRICS_BYTES_MAX)
        return ZMQNET_ETOOBIG;
    if (n > 0 && text[n - 1] != '\n')
        return ZMQNET_EINVAL;
    char *copy = n > 0 ? strdup(text) : NULL;
    if (n > 0 && copy == NULL)
        return ZMQNET_ENOMEM;
    pthread_mutex_lock(&h->lock);
    char *previous = h->metrics;
    h->metrics = copy;
    pthread_mutex_unlock(&h->lock);
    free(previous);
    return 0;
}

/* ---- shutdown ---- */

void zmqnet_http_close(zmqnet_http **http)
{
    struct zmqnet_http *h = *http;
    *http = NULL;
    if (h == NULL || h->generation != zn_fork_generation())
        return;
    assert(h->node == NULL); /* so the open requests have their results */
    zn_http_events_end(&h->events);
    if (h->daemon != NULL) {
        const struct timespec until = zn_cond_deadline(LINGER_US);
        pthread_mutex_lock(&h->lock);
        while (h->open > 0 && pthread_cond_timedwait(&h->changed, &h->lock, &until) == 0) {
        }
        pthread_mutex_unlock(&h->lock);
        MHD_stop_daemon(h->daemon);
    }
    zn_fd_close(&h->fd);
    zn_clofork_port_remove(&h->port);
    zn_http_events_close(&h->events);
    if (h->locale != (locale_t)0)
        freelocale(h->locale);
    zmqnet_health_free(&h->health);
    pthread_mutex_destroy(&h->health_lock);
    pthread_mutex_destroy(&h->turnstile);
    pthread_rwlock_destroy(&h->node_lock);
    pthread_mutex_destroy(&h->lock);
    pthread_cond_destroy(&h->changed);
    free(h->metrics);
    free(h);
}
