/* SPDX-License-Identifier: MIT */
#include "wire/log_protocol.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Copies the first line, without its newline, into a string of line_max + 1 bytes. Returns its
 * length with the newline; 0: it does not end within line_max bytes. */
static size_t first_line(const void *message, size_t bytes, char *line, size_t line_max)
{
    size_t n = bytes < line_max ? bytes : line_max;
    if (n > 0)
        memcpy(line, message, n);
    line[n] = '\0';
    char *end = strchr(line, '\n');
    if (!end)
        return 0;
    *end = '\0';
    return (size_t)(end + 1 - line);
}

/* ---- requests ---- */

size_t zn_log_request_encode(const struct zn_log_request *request, char head[ZN_LOG_HEAD_MAX])
{
    int n;
    if (request->type == ZN_LOG_REQUEST_QUERY) {
        n = snprintf(head, ZN_LOG_HEAD_MAX, "? %" PRIu32 " %" PRIu32 "\n", request->timeout_ms,
                     request->leader_wait_ms);
    } else if (request->retry_of == 0) {
        assert(request->type == ZN_LOG_REQUEST_APPEND);
        n = snprintf(head, ZN_LOG_HEAD_MAX, "%" PRIu64 " %" PRIu32 " %" PRIu32 "\n", request->since,
                     request->timeout_ms, request->leader_wait_ms);
    } else {
        assert(request->type == ZN_LOG_REQUEST_APPEND);
        n = snprintf(head, ZN_LOG_HEAD_MAX, "%" PRIu64 " %" PRIu32 " %" PRIu32 " %" PRIu64 "\n",
                     request->since, request->timeout_ms, request->leader_wait_ms,
                     request->retry_of);
    }
    assert(0 < n && n < ZN_LOG_HEAD_MAX);
    return (size_t)n;
}

/* The line of an APPEND, a QUERY or an APPLIED_INDEX. */
static bool decode_call(const char *line, struct zn_log_request *request)
{
    request->leader_wait_ms = UINT32_MAX; /* unless the line has one */
    if (line[0] == '?' || line[0] == '!') {
        request->type = line[0] == '?' ? ZN_LOG_REQUEST_QUERY : ZN_LOG_REQUEST_APPLIED_INDEX;
        (void)!sscanf(line + 1, "%" SCNu32 " %" SCNu32, &request->timeout_ms,
                      &request->leader_wait_ms);
    } else {
        request->type = ZN_LOG_REQUEST_APPEND;
        (void)!sscanf(line, "%" SCNu64 " %" SCNu32 " %" SCNu32 " %" SCNu64, &request->since,
                      &request->timeout_ms, &request->leader_wait_ms, &request->retry_of);
    }
    if (request->leader_wait_ms > request->timeout_ms)
        request->leader_wait_ms = request->timeout_ms;
    return 0 < request->timeout_ms && request->timeout_ms <= ZMQNET_TIMEOUT_MAX_MS;
}

bool zn_log_request_decode(const void *message, size_t bytes, struct zn_log_request *request)
{
    *request = (struct zn_log_request){.type = ZN_LOG_REQUEST_COMMIT_INDEX};
    if (bytes == 0)
        return true;
    char line[ZN_LOG_HEAD_MAX + 1];
    size_t line_bytes = first_line(message, bytes, line, ZN_LOG_HEAD_MAX);
    if (sscanf(line, "COPY %" SCNu64 " %" SCNu64, &request->index, &request->offset) == 2) {
        request->type = ZN_LOG_REQUEST_BACKUP_CHUNK;
        return true;
    }
    if (sscanf(line, "ENTRY %" SCNu64, &request->index) == 1) {
        request->type = ZN_LOG_REQUEST_ENTRY;
        return true;
    }
    if (sscanf(line, "ACCEPT %" SCNu64 " %" SCNu64, &request->index, &request->last_index) == 2) {
        request->type = ZN_LOG_REQUEST_ACCEPT;
        return true;
    }
    if (strcmp(line, "POSITION") == 0) {
        request->type = ZN_LOG_REQUEST_POSITION;
        return true;
    }
    request->body = (const char *)message + line_bytes;
    request->body_bytes = bytes - line_bytes;
    return line_bytes > 0 && decode_call(line, request);
}

/* ---- forwarding ---- */

size_t zn_log_forwarded_encode(struct zmqnet_id id, char head[ZN_LOG_FORWARDED_MAX])
{
    int n = snprintf(head, ZN_LOG_FORWARDED_MAX, "= %" PRIx64 " %" PRIu64 "\n", id.origin, id.seq);
    assert(0 < n && n < ZN_LOG_FORWARDED_MAX);
    return (size_t)n;
}

size_t zn_log_forwarded_decode(const void *message, size_t bytes, struct zmqnet_id *id)
{
    char line[ZN_LOG_FORWARDED_MAX + 1];
    size_t line_bytes = first_line(message, bytes, line, ZN_LOG_FORWARDED_MAX);
    if (sscanf(line, "= %" SCNx64 " %" SCNu64, &id->origin, &id->seq) != 2)
        return 0;
    return line_bytes;
}

/* ---- replies ---- */

void zn_log_reply_encode(uint64_t index, const char *leader, char head[ZN_LOG_REPLY_HEAD_MAX])
{
    snprintf(head, ZN_LOG_REPLY_HEAD_MAX, "%" PRIu64 " %s\n", index, leader);
}

size_t zn_log_reply_decode(const void *reply, size_t bytes, uint64_t *index)
{
    char line[ZN_LOG_REPLY_HEAD_MAX + 1];
    size_t line_bytes = first_line(reply, bytes, line, ZN_LOG_REPLY_HEAD_MAX);
    if (line_bytes > 0)
        *index = strtoull(line, NULL, 10);
    return line_bytes;
}

void zn_log_refusal_encode(int status, char reply[ZN_LOG_REFUSAL_MAX])
{
    assert(status < 0);
    snprintf(reply, ZN_LOG_REFUSAL_MAX, "%d %s", status, zmqnet_error_text(status));
}

int zn_log_refusal_decode(const void *reply, size_t bytes)
{
    char line[ZN_LOG_REFUSAL_MAX + 1];
    int status = 0;
    first_line(reply, bytes, line, ZN_LOG_REFUSAL_MAX);
    return sscanf(line, "%6d", &status) == 1 && status < 0 ? status : 0;
}

void zn_log_position_encode(const struct zn_log_position *position, char reply[ZN_LOG_POSITION_MAX])
{
    snprintf(reply, ZN_LOG_POSITION_MAX, "%u %016" PRIx64 " %" PRIu64 " %" PRIu64 "\n",
             (unsigned)position->holds, position->log_id, position->term, position->index);
}

bool zn_log_position_decode(const void *reply, size_t bytes, struct zn_log_position *position)
{
    char line[ZN_LOG_POSITION_MAX + 1];
    unsigned holds;
    first_line(reply, bytes, line, ZN_LOG_POSITION_MAX);
    int n = sscanf(line, "%u %" SCNx64 " %" SCNu64 " %" SCNu64, &holds, &position->log_id,
                   &position->term, &position->index);
    if (n != 4 || holds > ZN_LOG_HOLDS_POSITION)
        return false;
    position->holds = (enum zn_log_holding)holds;
    return true;
}
