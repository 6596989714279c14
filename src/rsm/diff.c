/* SPDX-License-Identifier: MIT */
/*
 * Entries for `zmqnet diff`, with the replies of this replica: docs/raft.md has the message.
 *
 * When states begin to differ, each replica notes the entry: a busy log forgets it within seconds.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/id.h"
#include "rsm/group.h"

#define LEADER_MS 500 /* without a leader, the answer comes then */

struct question {
    struct zmqnet_raft *raft;
    uint64_t token; /* of the client; 0: this replica notes the entry */
    uint64_t from, index;
    struct zn_raft_command *command; /* NULL: there is none any more, or not yet */
};

/* A line of numbers, and the beginnings of the entry and of the reply. */
static void put_entry(const struct question *q, struct zn_bytes *out)
{
    const struct zn_raft_command *c = q->command;
    struct zn_raft_answer a = {0};
    char line[160], id[ZN_ID_TEXT_MAX];
    bool is_known =
        zn_raft_callers_find(q->raft->callbacks.callers, c->id, c->since, &a) == ZN_RAFT_SEEN_DONE;
    size_t n = (size_t)snprintf(line, sizeof line, "%" PRIu64 " %s %u %d %u %016" PRIx64 "\n",
                                q->index, zn_id_format(c->id, id), c->bytes, is_known ? a.code : -1,
                                a.bytes, a.bytes > 0 ? XXH3_64bits(a.reply, a.bytes) : 0);
    size_t entry = c->bytes < ZN_DIFF_ENTRY_BYTES ? c->bytes : ZN_DIFF_ENTRY_BYTES;
    size_t reply = a.bytes < ZN_DIFF_REPLY_BYTES ? a.bytes : ZN_DIFF_REPLY_BYTES;
    uint8_t *at = zn_bytes_add(out, n + entry + reply);
    if (!at)
        return;
    memcpy(at, line, n);
    memcpy(at + n, c->body, entry);
    if (reply > 0)
        memcpy(at + n + entry, a.reply, reply);
}

/* A callback of the log: only these may look at the replies. */
static void answer(int status, void *arg)
{
    struct question *q = arg;
    struct zn_callbacks *k = &q->raft->callbacks;
    struct zn_bytes out = {0};
    bool is_noted = k->noted_index >= q->from && (!q->command || k->noted_index < q->index);
    (void)status;
    if (q->command)
        put_entry(q, &out);
    if (q->token == 0) {
        zn_bytes_free(&k->noted);
        k->noted = out;
        k->noted_index = q->index;
    } else {
        const struct zn_bytes *b = is_noted ? &k->noted : &out;
        (void)!zmqnet_answer(q->raft->node, q->token, 0, b->data, b->n);
        zn_bytes_free(&out);
    }
    zn_raft_command_drop(&q->command);
    free(q);
}

int zn_entry_show(struct zmqnet_raft *r, uint64_t token, uint64_t index)
{
    struct question *q = malloc(sizeof *q);
    if (!q)
        return 1;
    *q = (struct question){r, token, index, index, NULL};
    if (r->core)
        q->command = zn_raft_command_ref(zn_raft_next_command(r->core, &q->index));
    if (q->index > atomic_load(&r->applied))
        zn_raft_command_drop(&q->command);
    if (zmqnet_raft_read_async(r, LEADER_MS, answer, q) == 0)
        return ZMQNET_LATER;
    zn_raft_command_drop(&q->command);
    free(q);
    return 1;
}
