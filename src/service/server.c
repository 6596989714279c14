/* SPDX-License-Identifier: MIT */
/* Appends, questions and backups of clients of the mesh: docs/raft.md has the messages. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"
#include "os/clock.h"

#define HEAD_MAX 72 /* four numbers, three spaces and a newline */

struct head {
    /* How long the client waits: for the result, and for a leader. With a patience of 0 it asks another replica at once if
     * the log does not work here. */
    uint32_t timeout_ms, patience_ms;
    uint64_t since;
    uint64_t
        again; /* the number of an earlier append of the client, which this one repeats; 0: none */
};

/* ---- appends ---- */

/* Without room for the reply, the client hears that the outcome is unknown. */
static void answer(struct zmqnet_raft *r, uint64_t token, int code, const char *head,
                   const void *rest, size_t rest_bytes)
{
    struct zn_bytes b = {0};
    size_t n = strlen(head);
    uint8_t *at = zn_bytes_add(&b, n + rest_bytes + 1);
    int rc = ZMQNET_ENOMEM;
    if (at) {
        memcpy(at, head, n);
        if (rest_bytes > 0)
            memcpy(at + n, rest, rest_bytes);
        rc = zmqnet_answer(r->node, token, code, at, n + rest_bytes);
    }
    if (rc != 0) /* there is always room for an answer without a reply */
        (void)!zmqnet_answer(r->node, token, ZMQNET_RAFT_UNKNOWN, NULL, 0);
    zn_bytes_free(&b);
}

static void done(const struct zmqnet_applied *applied, void *arg)
{
    const struct zn_append *a = arg;
    char head[HEAD_MAX + ZN_NAME_MAX];
    int code = applied->code;
    snprintf(head, sizeof head, "%" PRIu64 " %s\n", applied->index,
             zn_ordered_leader_name(a->raft));
    if (applied->status == ZMQNET_ENOQUORUM || applied->status == ZMQNET_ECLOSED)
        code = ZMQNET_RAFT_NO_LEADER;
    else if (applied->status != 0)
        code = ZMQNET_RAFT_UNKNOWN;
    if (applied->status != 0)
        answer(a->raft, a->token, code, zmqnet_error_text(applied->status), NULL, 0);
    else
        answer(a->raft, a->token, code, head, applied->reply, applied->reply_bytes);
}

static int append(struct zmqnet_raft *r, const struct zmqnet_message *m, const char *entry,
                  const struct head *h)
{
    const struct zmqnet_id id = {m->id.origin, h->again ? h->again : m->id.seq};
    size_t bytes = m->body_bytes - (size_t)(entry - (const char *)m->body);
    struct zn_append *a = malloc(sizeof *a);
    struct zn_raft_command *c = bytes <= ZMQNET_ENTRY_MAX
                                    ? zn_raft_command_new(id, h->since, entry, (uint32_t)bytes)
                                    : NULL;
    int rc = a && c ? 0 : ZMQNET_ENOMEM;
    if (rc == 0) {
        uint64_t now_us = zn_clock_us();
        *a = (struct zn_append){.raft = r,
                                .command = c,
                                .deadline_us = now_us + h->timeout_ms * ZN_MS,
                                .leader_by_us =
                                    h->patience_ms > 0 ? now_us + h->patience_ms * ZN_MS : 0,
                                .token = m->token,
                                .share = zn_node_quota_bucket(r->node, m->token),
                                .done = done,
                                .arg = a};
        rc = zn_append_begin(a);
    }
    if (rc == 0)
        return ZMQNET_LATER;
    zn_raft_command_drop(&c);
    free(a);
    return h->again ? ZMQNET_RAFT_UNKNOWN : ZMQNET_RAFT_NO_LEADER;
}

/* ---- questions ---- */

struct question {
    struct zmqnet_raft *raft;
    bool is_for_backup; /* "which entry have you applied?", which needs no callback */
    struct zmqnet_message message;
    char body[];
};

static void answer_question(int status, void *arg)
{
    struct question *q = arg;
    const struct zmqnet_raft_options *o = &q->raft->options;
    const void *reply = NULL;
    size_t bytes = 0;
    int code = ZMQNET_RAFT_NO_LEADER;
    char index[HEAD_MAX];
    if (status == 0 && q->is_for_backup) {
        bytes = (size_t)snprintf(index, sizeof index, "%llu\n", atomic_load(&q->raft->applied));
        reply = index;
        code = 0;
    } else if (status == 0) {
        code = o->answer(&q->message, &reply, &bytes, o->arg);
        code = code == ZMQNET_LATER ? code : zn_ordered_code(code);
    }
    if (code != ZMQNET_LATER)
        answer(q->raft, q->message.token, code, "", reply, bytes);
    free(q);
}

static int ask(struct zmqnet_raft *r, const struct zmqnet_message *m, const char *question,
               const struct head *h, bool is_for_backup)
{
    uint32_t timeout_ms =
        zn_ordered_leader(r) < 0 && h->patience_ms > 0 ? h->patience_ms : h->timeout_ms;
    size_t bytes = m->body_bytes - (size_t)(question - (const char *)m->body);
    if (!r->options.answer && !is_for_backup)
        return ZMQNET_CODE_MAX;
    uint32_t share = zn_node_quota_bucket(r->node, m->token);
    bool fits = zn_quota_allows(&r->appends.clients, share, ZN_RAFT_CLIENT_BYTES_MAX);
    struct question *q = fits && bytes <= ZMQNET_ENTRY_MAX ? malloc(sizeof *q + bytes) : NULL;
    if (!q)
        return ZMQNET_RAFT_NO_LEADER;
    *q = (struct question){r, is_for_backup, *m};
    q->message.from = zmqnet_node_name(r->node);
    q->message.body = bytes > 0 ? q->body : NULL;
    q->message.body_bytes = bytes;
    memcpy(q->body, question, bytes);
    if (zn_read_begin(r, timeout_ms, answer_question, q, share,
                      ZN_RAFT_CLIENT_APPEND_BYTES + (uint32_t)bytes) == 0)
        return ZMQNET_LATER;
    free(q);
    return ZMQNET_RAFT_NO_LEADER;
}

/* ---- backups ---- */

static void send_part(struct zn_job *job)
{
    struct zn_part *p = (struct zn_part *)job;
    struct zmqnet_raft *r = job->raft;
    /* A client may ask for any file, also for one that has rightly gone. */
    uint64_t index = p->message.install_snapshot.last_index;
    bool has_to_exist = index == 0 ? r->unapplied_backup.index != 0 : index == r->latest;
    if (job->rc != 0 && has_to_exist && !r->stopped) {
        struct zmqnet_diag diag;
        zn_bad_file_note(r, &job->fault);
        zn_datadir_explain(&r->dir, &job->fault, NULL, &diag);
        answer(r, p->whom, ZN_BACKUP_BEGIN_AGAIN, diag.text, NULL, 0);
    } else if (p->got == 0) {
        answer(r, p->whom, ZN_BACKUP_BEGIN_AGAIN, "the snapshot is gone", NULL, 0);
    } else {
        answer(r, p->whom, 0, "", p->bytes, p->got);
    }
    free(p);
}

/* The first part is that of any snapshot with the entry `index`; 0: with all that this replica has. Until there is one, the
 * answer is empty, and the client asks again. So a replica remembers nothing about its clients but which snapshot has to stay. */
static int copy(struct zmqnet_raft *r, uint64_t token, uint64_t index, uint64_t offset)
{
    bool is_first = offset == 0;
    if (zn_recover_waits(r)) {
        answer(r, token, 1, "this replica cannot read its files: see its log", NULL, 0);
        return ZMQNET_LATER;
    }
    /* A former member still has the state of the day when it left. */
    if (zn_ordered_passes(r) || zn_ordered_state(r).last_index == 0) {
        answer(r, token, 1, "this replica keeps no entries, or has lost them: ask a member", NULL,
               0);
        return ZMQNET_LATER;
    }
    if (is_first && (r->latest < index || !zn_save_ensure_state(r, index > 0 ? r->latest : 0))) {
        if (r->save_retry_us != UINT64_MAX) {
            answer(r, token, 1, "the state cannot be saved: see the replica's log", NULL, 0);
            return ZMQNET_LATER;
        }
        if (r->latest < index && index <= atomic_load(&r->applied))
            zn_save_prepare(r, index);
        return 0;
    }
    r->copied = is_first && index > 0 ? r->latest : index;
    r->copied_us = r->now_us;
    const struct zn_raft_message part = {
        .install_snapshot = {.last_index = r->copied, .offset = offset, .chunk_bytes = ZN_RAFT_MESSAGE_BYTES_MAX}};
    return zn_snapshots_read(r, token, &part, send_part) ? ZMQNET_LATER : 0;
}

/* ---- the channel ---- */

static void passed(struct zmqnet_raft *r, const struct zmqnet_message *of, int code,
                   const struct zmqnet_delivery *d)
{
    (void)!zmqnet_answer(r->node, of->token, code, d ? d->reply : NULL, d ? d->reply_bytes : 0);
}

static int on_client(zmqnet_node *node, const struct zmqnet_message *m, void *arg)
{
    struct zmqnet_raft *r = arg;
    struct zmqnet_message of_client;
    char head[HEAD_MAX + 1] = "";
    uint64_t index, offset;
    struct head h = {0};
    (void)node;
    /* All parts of a backup have to come from one replica, so "!" and "COPY" are not passed on. */
    int first = m->body_bytes > 0 ? *(const char *)m->body : 0;
    if (zn_pass_read(m, &of_client))
        m = &of_client;
    else if (zn_ordered_passes(r) && first != 'C')
        return first != '!' && zn_pass_on(r, m, "", passed) ? ZMQNET_LATER : ZMQNET_RAFT_NO_LEADER;
    if (m->body_bytes == 0) {
        snprintf(head, sizeof head, "%" PRIu64 "\n", zn_ordered_state(r).commit_index);
        answer(r, m->token, 0, head, NULL, 0);
        return ZMQNET_LATER;
    }
    memcpy(head, m->body, m->body_bytes < HEAD_MAX ? m->body_bytes : HEAD_MAX);
    char *end = strchr(head, '\n');
    if (end)
        *end = '\0'; /* the entry may begin with a number */
    if (sscanf(head, "COPY %" SCNu64 " %" SCNu64, &index, &offset) == 2)
        return copy(r, m->token, index, offset);
    if (sscanf(head, "ENTRY %" SCNu64, &index) == 1)
        return zn_entry_show(r, m->token, index);
    bool is_for_backup = head[0] == '!', asks = head[0] == '?' || is_for_backup;
    int n = asks ? 1 + sscanf(head + 1, "%" SCNu32 " %" SCNu32, &h.timeout_ms, &h.patience_ms)
                 : sscanf(head, "%" SCNu64 " %" SCNu32 " %" SCNu32 " %" SCNu64, &h.since,
                          &h.timeout_ms, &h.patience_ms, &h.again);
    if (!end || n < 2 || h.timeout_ms == 0 || h.timeout_ms > ZMQNET_TIMEOUT_MAX_MS)
        return 1;
    if (n == 2 || h.patience_ms > h.timeout_ms)
        h.patience_ms = h.timeout_ms;
    if (h.patience_ms == 0 && !zn_ordered_is_useful(r))
        return ZMQNET_RAFT_NO_LEADER;
    const char *rest = (const char *)m->body + (end + 1 - head);
    return asks ? ask(r, m, rest, &h, is_for_backup) : append(r, m, rest, &h);
}

int zn_ordered_open_clients(struct zmqnet_raft *r)
{
    const struct zmqnet_service service = {.handler = on_client, .arg = r};
    return r->options.clients ? zmqnet_open_channel(r->node, r->options.clients, &service) : 0;
}
