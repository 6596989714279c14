/* SPDX-License-Identifier: MIT */
#include "mesh/transport/exchange.h"

#include <errno.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/host_port.h"
#include "mesh/curve/curve.h"
#include "mesh/peers/managed.h"
#include "mesh/wire/codec.h"
#include "os/clock.h"
#include "os/local_socket.h"
#include "os/poller.h"
#include "os/socket.h"

#define READ_BYTES 16384
#define POLL_MS 50
#define EVENTS_MAX 16

int zn_local_connect(const char *data_dir)
{
    static const char *const subdirectories[] = {ZN_MACHINE_LOGS, ZN_MACHINE_SYSTEM_LOG};
    int fd = zn_local_socket_connect(data_dir);
    for (size_t i = 0; i < 2 && fd < 0 && errno == ENOENT; i++) {
        char path[PATH_MAX + sizeof "/" ZN_MACHINE_SYSTEM_LOG];
        snprintf(path, sizeof path, "%s/%s", data_dir, subdirectories[i]);
        fd = zn_local_socket_connect(path);
    }
    return fd;
}

/* The functions that take a link return EINPROGRESS while its exchange continues. Otherwise they
 * return the result for struct zn_exchange. */
struct link {
    struct zn_exchange *exchange;
    enum { RESOLVING, CONNECTING, TALKING, ENDED } state;
    int fd;
    union zn_address addresses[ZN_ADDRESSES_MAX];
    int addresses_n, next;
    struct zn_zmtp zmtp;
    struct zn_curve curve;
    struct zn_bytes in, out; /* not parsed yet, and not sent yet */
};

struct run {
    const struct zn_exchange_options *options;
    int poller;
    struct link *links;
    struct zn_zmtp_input input;
};

static int watch(const struct run *run, struct link *link, int operation, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.u64 = (uint64_t)(link - run->links)};
    return zn_poller_control(run->poller, operation, link->fd, &event) == 0 ? EINPROGRESS : errno;
}

static void close_descriptor(const struct run *run, struct link *link)
{
    if (link->fd < 0)
        return;
    (void)watch(run, link, EPOLL_CTL_DEL, 0);
    if (link->state == RESOLVING)
        zn_fd_close(&link->fd);
    else
        zn_socket_close(link->fd);
    link->fd = -1;
}

static void end(const struct run *run, struct link *link, int error)
{
    close_descriptor(run, link);
    zn_curve_end(&link->curve);
    zn_bytes_free(&link->in);
    zn_bytes_free(&link->out);
    link->state = ENDED;
    link->exchange->error = error;
}

/* ---- talking ---- */

static void consume(struct zn_bytes *buffer, size_t bytes)
{
    buffer->n -= bytes;
    memmove(buffer->data, buffer->data + bytes, buffer->n);
}

static int send_output(const struct run *run, struct link *link)
{
    while (link->out.n > 0) {
        ssize_t sent = zn_socket_send(link->fd, &(struct iovec){link->out.data, link->out.n}, 1, 0);
        if (sent < 0 && errno != EAGAIN && errno != EINTR)
            return errno;
        if (sent < 0)
            break;
        consume(&link->out, (size_t)sent);
    }
    return watch(run, link, EPOLL_CTL_MOD, EPOLLIN | (link->out.n > 0 ? EPOLLOUT : 0));
}

static bool queue(struct link *link, const struct zn_zmtp_input *input)
{
    uint8_t *to = input->bytes > 0 ? zn_bytes_add(&link->out, input->bytes) : NULL;
    if (to)
        memcpy(to, input->data, input->bytes);
    return to || input->bytes == 0;
}

static bool queue_message(struct link *link, const struct zn_msg *message)
{
    uint8_t *encoded = malloc(zn_wire_size_max(message));
    if (!encoded)
        return false;
    size_t bytes = zn_wire_write(message, encoded);
    size_t frame_bytes = zn_zmtp_frame_bytes(&link->zmtp, bytes);
    uint8_t *frame = zn_bytes_add(&link->out, frame_bytes);
    if (frame) {
        memcpy(frame + frame_bytes - bytes, encoded, bytes);
        zn_zmtp_frame_write(&link->zmtp, frame, bytes, 0);
        link->exchange->was_sent = true;
    }
    free(encoded);
    return frame != NULL;
}

static int take_answer(const struct run *run, struct zn_exchange *exchange)
{
    struct zn_decoder *decoder;
    struct zn_msg answer;
    if (zn_decoder_new(ZN_PEERS_FILE_MAX, &decoder) != 0)
        return ENOMEM;
    int error = EPROTO;
    if (zn_wire_read(decoder, run->input.data, run->input.bytes, &answer) == ZN_REFUSED_NOT &&
        answer.kind == run->options->message->kind && answer.body) {
        snprintf(exchange->sender, sizeof exchange->sender, "%s", answer.sender);
        exchange->answer = zn_blob_ref(answer.body);
        error = 0;
    }
    zn_blob_drop(&answer.body);
    free(decoder);
    return error;
}

/* The listener refuses our first command if we expect the wrong key, and our second command if it
 * does not know our key. */
static int handshake_error(const struct link *link)
{
    if (link->zmtp.error == ZN_REFUSED_other_mechanism)
        return ENOKEY;
    if (link->zmtp.error != ZN_REFUSED_error_command || link->exchange->data_dir)
        return EPROTO;
    return link->curve.commands == 0 ? ENOKEY : EKEYREJECTED;
}

static int parse(struct run *run, struct link *link)
{
    struct zn_zmtp_input *input = &run->input;
    input->at = link->in.data;
    input->end = link->in.data + link->in.n;
    for (enum zn_zmtp_event event; (event = zn_zmtp_next(&link->zmtp, input)) != ZN_ZMTP_MORE;) {
        if (event == ZN_ZMTP_FRAME)
            return take_answer(run, link->exchange);
        if (event == ZN_ZMTP_FAILED)
            return handshake_error(link);
        if (!queue(link, input) ||
            (event == ZN_ZMTP_OPEN && !queue_message(link, run->options->message)))
            return ENOMEM;
    }
    consume(&link->in, (size_t)(input->at - link->in.data));
    return EINPROGRESS;
}

static int talk(struct run *run, struct link *link)
{
    uint8_t *to = zn_bytes_add(&link->in, READ_BYTES);
    if (!to)
        return ENOMEM;
    ssize_t n = zn_socket_recv(link->fd, to, READ_BYTES);
    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
        return ECONNRESET;
    link->in.n -= READ_BYTES - (n > 0 ? (size_t)n : 0);
    int error = n > 0 ? parse(run, link) : EINPROGRESS;
    return error == EINPROGRESS ? send_output(run, link) : error;
}

static int greet(struct run *run, struct link *link)
{
    const struct zn_exchange *exchange = link->exchange;
    link->state = TALKING;
    link->zmtp = (struct zn_zmtp){
        .dialer = true,
        .accepted = {exchange->data_dir ? &zn_mechanism_null : &zn_mechanism_curve},
        .keys = &link->curve,
        .frame_max = ZN_PEERS_FILE_MAX + READ_BYTES,
    };
    zn_curve_begin(&link->curve, run->options->keys, exchange->key);
    zn_zmtp_greet(&link->zmtp, &run->input);
    return queue(link, &run->input) ? send_output(run, link) : ENOMEM;
}

/* ---- connecting ---- */

/* `error` is the result if no address is left. */
static int try_next_address(const struct run *run, struct link *link, int error)
{
    while (link->next < link->addresses_n) {
        const union zn_address *to = &link->addresses[link->next++];
        close_descriptor(run, link);
        link->state = CONNECTING;
        link->fd = zn_socket_open(to->any.sa_family);
        if (link->fd >= 0)
            zn_socket_option(link->fd, IPPROTO_TCP, TCP_NODELAY, 1);
        if (link->fd >= 0 && (zn_socket_connect(link->fd, to) == 0 || errno == EINPROGRESS))
            return watch(run, link, EPOLL_CTL_ADD, EPOLLOUT);
        error = errno;
    }
    return error;
}

static int begin(struct run *run, struct link *link)
{
    const struct zn_exchange *exchange = link->exchange;
    struct zn_host_port to;
    if (exchange->data_dir) {
        link->state = CONNECTING;
        link->fd = zn_local_connect(exchange->data_dir);
        return link->fd >= 0 ? watch(run, link, EPOLL_CTL_ADD, EPOLLOUT) : errno;
    }
    if (!zn_host_port_parse(exchange->address, 0, &to))
        return EINVAL;
    link->addresses_n = zn_address_find(to.host, to.port, true, link->addresses);
    if (link->addresses_n > 0)
        return try_next_address(run, link, 0);
    link->fd = zn_lookup_begin(to.host, to.port);
    return link->fd >= 0 ? watch(run, link, EPOLL_CTL_ADD, EPOLLIN) : EMFILE;
}

static int advance(struct run *run, struct link *link)
{
    if (link->state == TALKING)
        return talk(run, link);
    if (link->state == RESOLVING) {
        link->addresses_n = zn_lookup_result(link->fd, link->addresses);
        return link->addresses_n < 0 ? EINPROGRESS : try_next_address(run, link, EHOSTUNREACH);
    }
    int error = zn_socket_error(link->fd);
    return error == 0 ? greet(run, link) : try_next_address(run, link, error);
}

/* ---- all exchanges ---- */

/* Returns the error for the exchanges that are still open. */
static int serve(struct run *run, const struct zn_exchange *all, size_t n)
{
    const struct zn_exchange_options *options = run->options;
    size_t open_n = 0;
    for (struct link *link = run->links; link < run->links + n; link++) {
        int error = begin(run, link);
        if (error == EINPROGRESS)
            open_n++;
        else
            end(run, link, error);
    }
    while (open_n > 0) {
        struct epoll_event events[EVENTS_MAX];
        int timeout_ms = zn_clock_left_ms(options->until_us);
        if (options->is_over && options->is_over(all, n, options->arg))
            return ECANCELED;
        if (timeout_ms == 0)
            return ETIMEDOUT;
        if (options->is_over && (timeout_ms < 0 || timeout_ms > POLL_MS))
            timeout_ms = POLL_MS;
        int events_n = zn_poller_wait(run->poller, events, EVENTS_MAX, timeout_ms);
        for (int i = 0; i < events_n; i++) {
            struct link *link = &run->links[events[i].data.u64];
            int error = advance(run, link);
            if (error == EINPROGRESS)
                continue;
            end(run, link, error);
            open_n--;
        }
    }
    return 0;
}

void zn_exchange_run(struct zn_exchange *all, size_t n, const struct zn_exchange_options *options)
{
    if (n == 0)
        return;
    struct run run = {.options = options, .poller = zn_poller_open()};
    int error = run.poller < 0 ? errno : ENOMEM;
    run.links = run.poller >= 0 ? calloc(n, sizeof *run.links) : NULL;
    for (size_t i = 0; i < n; i++) {
        all[i].error = run.links ? EINPROGRESS : error;
        if (run.links)
            run.links[i] = (struct link){.exchange = &all[i], .fd = -1};
    }
    if (run.links)
        error = serve(&run, all, n);
    for (size_t i = 0; run.links && i < n; i++)
        if (run.links[i].state != ENDED)
            end(&run, &run.links[i], error);
    free(run.links);
    zn_fd_close(&run.poller);
}
