/* SPDX-License-Identifier: MIT */
#include "mesh/transport/local.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "mesh/peers/limits.h"
#include "mesh/transport/limits.h"
#include "mesh/wire/codec.h"
#include "mesh/zmtp/zmtp.h"
#include "os/clock.h"
#include "os/fs.h"
#include "os/local_socket.h"
#include "os/poller.h"
#include "os/socket.h"

#define READ_BYTES 4096

int zn_local_connect(const char *data_dir)
{
    char of_service[PATH_MAX + sizeof "/log"];
    int fd = zn_local_socket_connect(data_dir);
    if (fd >= 0 || errno != ENOENT)
        return fd;
    snprintf(of_service, sizeof of_service, "%s/log", data_dir);
    return zn_local_socket_connect(of_service);
}

/* ---- one question and its answer, without a node, which would need the peers file ---- */

/* The functions that take an exchange return 0 or an errno. */
struct exchange {
    int fd;
    uint64_t until_us;
    struct zn_zmtp zmtp;
    struct zn_zmtp_input input; /* points into `buffer` */
    uint8_t *buffer;
};

/* All that an exchange sends fits into the buffer of a new socket. */
static int send_all(const struct exchange *x, uint8_t *data, size_t bytes)
{
    while (bytes > 0) {
        ssize_t sent = zn_socket_send(x->fd, &(struct iovec){data, bytes}, 1, 0);
        if (sent < 0)
            return errno;
        data += sent;
        bytes -= (size_t)sent;
    }
    return 0;
}

static int send_hello(const struct exchange *x)
{
    const struct zn_msg hello = {.kind = ZN_HELLO,
                                 .sender = "",
                                 .target = "",
                                 .version = ZN_PROTOCOL_VERSION,
                                 .abilities = ZN_ABILITY_ASKS_PEERS};
    uint8_t message[READ_BYTES], header[ZN_FRAME_HEADER_MAX];
    assert(zn_wire_size_max(&hello) <= sizeof message);
    size_t bytes = zn_wire_write(&hello, message);
    int error = send_all(x, header, zn_frame_write_header(header, 0, bytes));
    return error != 0 ? error : send_all(x, message, bytes);
}

/* Keeps the unread input, and waits for more. */
static int receive_more(struct exchange *x)
{
    struct zn_zmtp_input *in = &x->input;
    size_t kept = (size_t)(in->end - in->at);
    size_t capacity = kept + in->bytes + READ_BYTES;
    memmove(x->buffer, in->at, kept);
    uint8_t *buffer = realloc(x->buffer, capacity);
    if (!buffer)
        return ENOMEM;
    x->buffer = buffer;
    ssize_t n;
    while ((n = zn_socket_recv(x->fd, buffer + kept, capacity - kept)) < 0) {
        if (errno != EAGAIN && errno != EINTR)
            return errno;
        if (zn_clock_us() >= x->until_us)
            return ETIMEDOUT;
        (void)zn_poll_readable(x->fd, zn_clock_left_ms(x->until_us));
    }
    in->at = buffer;
    in->end = buffer + kept + n;
    return n > 0 ? 0 : ECONNRESET;
}

/* Leaves the answer in x->input. */
static int converse(struct exchange *x)
{
    struct zn_zmtp_input *in = &x->input;
    x->buffer = malloc(READ_BYTES);
    if (!x->buffer)
        return ENOMEM;
    in->at = in->end = x->buffer;
    zn_zmtp_greet(&x->zmtp, in);
    int error = send_all(x, in->data, in->bytes);
    while (error == 0) {
        enum zn_zmtp_event event = zn_zmtp_next(&x->zmtp, in);
        if (event == ZN_ZMTP_FRAME)
            return 0;
        if (event == ZN_ZMTP_FAILED)
            return EPROTO;
        error = event == ZN_ZMTP_MORE ? receive_more(x) : send_all(x, in->data, in->bytes);
        if (error == 0 && event == ZN_ZMTP_OPEN)
            error = send_hello(x);
    }
    return error;
}

static int read_answer(const struct exchange *x, struct zn_local_replica *replica)
{
    struct zn_decoder *decoder;
    struct zn_msg answer;
    if (zn_decoder_new(ZN_PEERS_FILE_MAX, &decoder) != 0)
        return ENOMEM;
    int rc = ZMQNET_EPROTO;
    if (zn_wire_read(decoder, x->input.data, x->input.bytes, &answer) == ZN_REFUSED_NOT &&
        answer.kind == ZN_HELLO && answer.body) {
        snprintf(replica->name, sizeof replica->name, "%s", answer.sender);
        rc = zmqnet_peers_parse((const char *)answer.body->data, answer.body->bytes,
                                &replica->peers, NULL, 0, NULL);
    }
    zn_blob_drop(&answer.body);
    free(decoder);
    if (rc == ZMQNET_ENOMEM)
        return ENOMEM;
    return rc == 0 ? 0 : EPROTO;
}

static int describe(const char *data_dir, int error, struct zmqnet_diag *diag)
{
    if (error == ENOTDIR || (error == ENOENT && zn_fs_access(data_dir) != 0))
        return zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, data_dir,
            ": there is no such directory. Give the data directory of a running replica");
    switch (error) {
    case ENOMEM: return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    case ENOENT:
    case ECONNREFUSED:
        return zn_error_set_for_path(diag, ZMQNET_ENEVERSENT, data_dir,
                                     ": no replica is running in this directory. Start the "
                                     "replica, or use a peers file to reach the other replicas");
    case EACCES:
    case EPERM:
        return zn_error_set_for_path(
            diag, ZMQNET_ESECURITY, data_dir,
            ": permission denied, because only users who may write to this directory can connect "
            "to its replica. Run as the replica's user, or use a peers file");
    default:
        return zn_error_set_for_path(
            diag, ZMQNET_ENEVERSENT, data_dir,
            ": the replica in this directory did not answer (%s). Check whether its process is "
            "suspended, or use a peers file to reach the other replicas",
            strerror(error));
    }
}

int zn_local_ask(const char *data_dir, struct zn_local_replica *replica, struct zmqnet_diag *diag)
{
    struct exchange x = {
        .until_us = zn_clock_us() + ZN_LOCAL_ASK_US,
        .zmtp = {.dialer = true,
                 .accepted = {&zn_mechanism_null},
                 .frame_max = ZN_PEERS_FILE_MAX + READ_BYTES},
    };
    *replica = (struct zn_local_replica){0};
    x.fd = zn_local_connect(data_dir);
    if (x.fd < 0)
        return describe(data_dir, errno, diag);
    int error = converse(&x);
    if (error == 0)
        error = read_answer(&x, replica);
    free(x.buffer);
    zn_socket_close(x.fd);
    return error == 0 ? 0 : describe(data_dir, error, diag);
}
