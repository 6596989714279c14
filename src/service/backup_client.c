/* SPDX-License-Identifier: MIT */
#include "service/backup_client.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/errors.h"
#include "base/names.h"
#include "cluster/survivors.h"
#include "node/module.h"
#include "os/clock.h"
#include "os/poller.h"
#include "zmqnet_raft.h"

#define LEADER_MS 3000 /* for a replica that confirms what is acknowledged */
#define SURVIVOR_MS 2000
#define CHUNK_MS 30000 /* for a chunk, over a slow link */
#define POLL_MS 50     /* for the replica's snapshot, and for the end of the caller's node */
#define TRIES 3        /* a replica replaces a snapshot that has turned out bad */

static int fail(struct zn_backup *b, enum zn_backup_failure failure, int code, const char *why)
{
    b->failure = failure;
    return zn_error_set(&b->diag, code, "%s", why);
}

static int fail_locally(struct zn_backup *b, int code)
{
    return fail(b, ZN_BACKUP_LOCAL, code, zmqnet_error_text(code));
}

static int fail_to_write(struct zn_backup *b)
{
    b->error = errno;
    return fail(b, ZN_BACKUP_WRITE, ZMQNET_ESYSTEM, strerror(b->error));
}

/* ---- requests ---- */

static int fail_by_response(struct zn_backup *b)
{
    const struct zn_log_response *response = &b->response;
    int code = response->status;
    b->failure = ZN_BACKUP_REQUEST;
    if (response->text_bytes > 0)
        return zn_error_set(&b->diag, code, "%.*s", (int)response->text_bytes, response->text);
    const char *why = zmqnet_error_text(code);
    if (code == ZMQNET_ENOLEADER)
        why = "the replica knows no leader, keeps no state, or is impaired: see `zmqnet status`";
    else if (code == ZMQNET_EFULL)
        why = "the replica is overloaded, or a callback of its program hangs";
    else if (code == ZMQNET_EUNKNOWN)
        why = "the replica did not answer in time";
    else if (code == ZMQNET_ESECURITY && b->receipt->status == ZMQNET_EREFUSED)
        why = "a log without clients needs a key that may \"operate\"";
    else if (b->receipt->status != ZMQNET_EREFUSED && b->receipt->cause != ZMQNET_CAUSE_NONE)
        why = zmqnet_cause_text(b->receipt->cause);
    return zn_error_set(&b->diag, code, "%s", why);
}

/* Later requests go to this replica; NULL: to any. The caller's client will not do. It may send
 * them through another replica, which has no right to operate. And without a `via` it sends no low
 * watermark, so that the chunks would fill the replica's dedup table. */
static int connect_to(struct zn_backup *b, const char *name)
{
    zmqnet_node *node = b->options.node;
    if (zmqnet_node_name(node)[0] != '\0')
        return 0;
    struct zmqnet_options options = {.via = name, .queued = true, .log_level = ZMQNET_LEVEL_ERROR};
    if (b->options.shares_logger) {
        const struct zn_log *logger = zn_node_log(node);
        options.log = logger->write;
        options.log_arg = logger->arg;
        options.log_level = logger->level;
    }
    zmqnet_close(&b->client);
    int rc = zn_node_open_sibling(&b->client, node, options, &b->diag);
    if (rc != 0)
        return rc;
    rc = zmqnet_start(b->client);
    return rc == 0 ? 0 : fail_locally(b, rc);
}

/* As zmqnet_request(), but ends as soon as the caller's node does. */
static int request_as_client(struct zn_backup *b, const void *message, size_t bytes,
                             const struct zmqnet_call *call)
{
    struct zmqnet_item item = {0};
    int rc = zmqnet_request_async(b->client, NULL, message, bytes, call, NULL, NULL);
    while (rc == 0) {
        if (zn_node_is_stopping(b->options.node))
            return ZMQNET_ECLOSED;
        rc = zmqnet_take(b->client, ZMQNET_QUEUE_RESULTS, &item, 1, POLL_MS);
    }
    if (rc < 0)
        return rc;
    b->receipt = item.data;
    return b->receipt ? b->receipt->status : ZMQNET_ENOMEM;
}

/* Returns 0 if there is a response, whatever its status. */
static int ask(struct zn_backup *b, struct zn_log_request request, uint32_t timeout_ms)
{
    zmqnet_node *node = b->options.node;
    if (b->options.deadline_us != 0) {
        uint32_t left_ms = (uint32_t)zn_clock_left_ms(b->options.deadline_us);
        if (left_ms == 0)
            return fail(b, ZN_BACKUP_LOCAL, ZMQNET_EUNKNOWN, "it takes longer than the timeout");
        if (left_ms < timeout_ms)
            timeout_ms = left_ms;
    }
    if (request.operation == ZN_LOG_READ_INDEX) {
        request.timeout_ms = timeout_ms - timeout_ms / 8; /* it gives up first, and can say why */
        request.leader_wait_ms = b->client ? 0 : request.timeout_ms; /* as in client.c */
    }
    zn_log_request_set_name(&request, b->options.log);
    uint8_t message[256];
    assert(zn_log_request_bytes_max(&request) <= sizeof message);
    size_t bytes = zn_log_request_encode(&request, message);

    const struct zmqnet_call call = {
        .timeout_ms = timeout_ms, .idempotent = true, .channel = ZMQNET_CHANNEL_LOG};
    zmqnet_receipt_free(&b->receipt);
    int rc;
    if (b->client)
        rc = request_as_client(b, message, bytes, &call);
    else
        rc = zmqnet_request(node, zmqnet_node_name(node), message, bytes, &call, &b->receipt);
    if (zn_node_is_stopping(node))
        return fail_locally(b, ZMQNET_ECLOSED);
    if (!b->receipt)
        return fail_locally(b, rc);
    b->response = zn_log_response_of(b->receipt, request.operation);
    return 0;
}

/* ---- the source ---- */

/* A refusal is retried until the time is almost over, so a short pause at the end turns it into no
 * answer. For a named replica the difference matters: one that refuses still gives its backup. */
static int ask_read_index(struct zn_backup *b)
{
    const struct zn_log_request request = {.operation = ZN_LOG_READ_INDEX};
    int rc = ask(b, request, LEADER_MS);
    if (rc == 0 && b->options.from && b->receipt->status == ZMQNET_EUNKNOWN)
        rc = ask(b, request, LEADER_MS);
    return rc;
}

static int ask_position(struct zn_backup *b, const char *name)
{
    int rc = connect_to(b, name);
    if (rc == 0)
        rc = ask(b, (struct zn_log_request){.operation = ZN_LOG_POSITION}, SURVIVOR_MS);
    return rc;
}

/* Asks each one directly, since they may not reach each other. */
static int choose_survivor(struct zn_backup *b, const zmqnet_peers *peers)
{
    struct zn_backup_survivors *all = &b->survivors;
    size_t n = zmqnet_peers_count(peers);
    for (size_t i = 0; i < n; i++) {
        int rc = ask_position(b, zmqnet_peers_get(peers, i)->name);
        if (rc != 0)
            return rc;
        all->has_answered[i] = b->response.status == 0;
        if (all->has_answered[i])
            all->positions[i] = zn_log_position_of(&b->response);
    }
    all->n = (int)n;
    all->chosen = zn_survivors_choose(all->positions, all->n);
    if (all->chosen == ZN_SURVIVORS_TIE)
        return fail(b, ZN_BACKUP_SURVIVORS_TIE, ZMQNET_ESTATE, "the survivors have different logs");
    if (all->chosen == ZN_SURVIVORS_NONE)
        return fail(b, ZN_BACKUP_NO_SURVIVOR, ZMQNET_ENOQUORUM,
                    "no replica that answers has a usable state");
    snprintf(b->via, sizeof b->via, "%s", zmqnet_peers_get(peers, (size_t)all->chosen)->name);
    return 0;
}

/* The replica runs and has the log, but cannot confirm that it is up to date. */
static bool is_unconfirmed(const struct zn_backup *b)
{
    int status = b->response.status;
    return b->receipt->status == ZMQNET_EREFUSED && status != ZMQNET_ENOLOG &&
           status != ZMQNET_ESECURITY;
}

int zn_backup_choose(struct zn_backup *b)
{
    const struct zn_log_response *response = &b->response;
    int rc = connect_to(b, b->options.from);
    if (rc == 0)
        rc = ask_read_index(b);
    if (rc != 0)
        return rc;

    bool is_bad_name = response->status == ZMQNET_ENOLOG && response->text_bytes > 0;
    if (response->status == 0) {
        b->is_confirmed = true;
        b->index = response->index;
        snprintf(b->via, sizeof b->via, "%s", b->receipt->via);
    } else if (b->options.survivors && !is_bad_name) {
        zmqnet_peers *peers = zmqnet_node_peers(b->options.node);
        rc = choose_survivor(b, peers);
        zmqnet_peers_free(&peers);
    } else if (b->options.from && is_unconfirmed(b)) {
        b->is_diverged = response->status == ZMQNET_EDIFFERS;
        snprintf(b->via, sizeof b->via, "%s", b->options.from);
    } else {
        rc = fail_by_response(b);
    }
    if (rc == 0)
        rc = ask_position(b, b->via);
    b->is_disputed = rc == 0 && response->holds == ZN_LOG_HOLDS_DISPUTED_STATE;
    return rc;
}

/* ---- the transfer ---- */

/* Only a file can be rewound: a stream fails once anything has been written. */
static int restart_transfer(struct zn_backup *b, struct zn_destination *to,
                            enum zn_backup_failure failure, const char *why, size_t why_bytes)
{
    b->restarts_n++;
    if (b->restarts_n == TRIES || (b->check.offset > 0 && to->is_stream)) {
        b->failure = failure;
        return zn_error_set(&b->diag, ZMQNET_EPROTO, "%.*s", (int)why_bytes, why);
    }
    if (!to->is_stream && zn_fs_ftruncate(to->fd, 0) != 0)
        return fail_to_write(b);
    b->check = (struct zn_snapshot_check){0};
    return 0;
}

static int fetch_chunk(struct zn_backup *b, struct zn_destination *to)
{
    const struct zn_log_response *response = &b->response;
    uint64_t offset = b->check.offset;
    struct zn_log_request request = {.operation = ZN_LOG_BACKUP_CHUNK, .offset = offset};
    if (b->is_confirmed)
        request.index = offset == 0 ? b->index : b->check.header.of.index;
    int rc = ask(b, request, CHUNK_MS);
    if (rc != 0)
        return rc;
    if (response->status != 0 && response->may_retry && response->text_bytes > 0)
        return restart_transfer(b, to, ZN_BACKUP_BAD_SNAPSHOT, response->text,
                                response->text_bytes);
    if (response->status != 0)
        return fail_by_response(b);
    size_t bytes = response->reply_bytes;
    if (bytes == 0) {
        zn_poll_readable(-1, POLL_MS);
        return 0;
    }
    struct zn_fault fault;
    if (zn_snapshot_check_chunk(&b->check, response->reply, bytes, "", &fault) != 0)
        return restart_transfer(b, to, offset == 0 ? ZN_BACKUP_BAD_HEADER : ZN_BACKUP_BAD_CHUNK,
                                fault.what, strlen(fault.what));
    return zn_destination_write(to, response->reply, bytes, offset) == 0 ? 0 : fail_to_write(b);
}

static int read_back(struct zn_backup *b, const struct zn_destination *to)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    struct zn_datafile file = {.kind = ZN_DATAFILE_UNFINISHED};
    snprintf(file.name, sizeof file.name, "%s", to->temporary);
    int rc = zn_snapshot_open(&reader, to->directory_fd, file, ZN_IO_DIRECT, &fault);
    reader.input.ahead_bytes = ZN_SNAPSHOT_SYNC_BYTES;
    if (rc == 0)
        rc = zn_snapshot_verify(&reader, &fault);
    zn_snapshot_close(&reader);
    if (rc == 0)
        return 0;
    b->failure = ZN_BACKUP_READ_BACK;
    b->error = fault.error;
    return zn_error_set(&b->diag, ZMQNET_ESYSTEM, "the new file cannot be read back: %s",
                        fault.what);
}

int zn_backup_fetch(struct zn_backup *b, struct zn_destination *to)
{
    while (b->check.offset == 0 || b->check.offset < b->check.header.of.bytes) {
        if (b->options.on_progress)
            b->options.on_progress();
        int rc = fetch_chunk(b, to);
        if (rc != 0)
            return rc;
    }
    if (zn_destination_sync(to) != 0)
        return fail_to_write(b);
    struct stat file;
    if (zn_fs_fstat(to->fd, &file) == 0 && S_ISREG(file.st_mode) &&
        (uint64_t)file.st_size != b->check.offset)
        return fail(b, ZN_BACKUP_OTHER_BYTES, ZMQNET_ESYSTEM,
                    "the file has other bytes beside the backup, and cannot be restored");
    return to->is_stream ? 0 : read_back(b, to);
}

void zn_backup_close(struct zn_backup *b)
{
    zmqnet_receipt_free(&b->receipt);
    zmqnet_close(&b->client);
}

/* ---- for programs ---- */

static int back_up_to_file(struct zn_backup *b, struct zn_destination *to, const char *path)
{
    int rc = zn_destination_find(to, path);
    if (to->is_untrusted)
        return fail(b, ZN_BACKUP_WRITE, ZMQNET_ESYSTEM, "a link in this path is another user's");
    if (to->is_stream) /* it could block for ever, or raise SIGPIPE */
        return fail(b, ZN_BACKUP_LOCAL, ZMQNET_EINVAL, "it is no regular file");
    if (rc != 0 || zn_destination_open(to) != 0)
        return fail_to_write(b);
    rc = zn_backup_choose(b);
    if (rc != 0)
        return rc;
    /* The command warns. Here nobody would read that, and a good backup would be replaced. */
    if (b->is_disputed)
        return fail(b, ZN_BACKUP_REQUEST, ZMQNET_EDIFFERS,
                    "its state differs from that of another member; `zmqnet backup -n NAME` takes "
                    "the one that you trust");
    rc = zn_backup_fetch(b, to);
    if (rc == 0 && zn_destination_publish(to) != 0)
        rc = fail_to_write(b);
    return rc;
}

int zmqnet_raft_backup(zmqnet_node *node, const char *log, const char *path, uint32_t timeout_ms,
                       uint64_t *index, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    if (!path)
        return zn_error_set(diag, ZMQNET_EINVAL, "zmqnet_raft_backup: path must not be NULL");
    if (log && !zn_name_is_valid(log))
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the name of a log has at most 64 of A-Z a-z 0-9 . _ -");
    /* The replica takes its snapshot between two callbacks. */
    if (zn_this_thread.node || zn_this_thread.log)
        return zn_error_set(diag, ZMQNET_EDEADLK, "a callback must not wait for a backup");
    int rc = zn_node_hold(node);
    if (rc != 0)
        return zn_error_set(diag, rc, "%s", zmqnet_error_text(rc));

    struct zn_backup b = {.options = {.node = node, .log = log}};
    if (timeout_ms != 0)
        b.options.deadline_us = zn_clock_us() + timeout_ms * ZN_MS;
    struct zn_destination to;
    rc = back_up_to_file(&b, &to, path);
    if (rc == 0 && index)
        *index = b.check.header.of.index;
    if (rc != 0)
        zn_error_set(diag, rc, "%.200s: the backup%s%s has failed: %s", path,
                     b.via[0] ? " from " : "", b.via, b.diag.text);
    zn_backup_close(&b);
    zn_destination_close(&to);
    zn_node_release(node);
    return rc;
}
