/* SPDX-License-Identifier: MIT */
#include "rsm/diff.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/id.h"
#include "rsm/group.h"

#define LEADER_WAIT_MS 500 /* without a leader, the answer comes then */

struct lookup {
    struct zmqnet_raft *group;
    uint64_t token; /* of the client's message; 0: for zn_diff_keep() */
    uint64_t wanted_index;
    uint64_t index;
    struct zn_raft_command *command; /* at `index`; NULL: there is none any more, or not yet */
};

/* A line of numbers, then the beginnings of the entry and of the reply. */
static void describe(const struct lookup *lookup, struct zn_bytes *out)
{
    const struct zn_raft_command *command = lookup->command;
    struct zn_session_result result = {0};
    enum zn_session_verdict verdict = zn_sessions_find(lookup->group->state_machine.sessions,
                                                       command->id, command->since, &result);
    int code = verdict == ZN_SESSION_APPLIED ? result.code : -1;
    uint64_t reply_hash = result.bytes > 0 ? XXH3_64bits(result.reply, result.bytes) : 0;

    char id[ZN_ID_TEXT_MAX];
    char line[160];
    size_t line_bytes = (size_t)snprintf(
        line, sizeof line, "%" PRIu64 " %s %u %d %u %016" PRIx64 "\n", lookup->index,
        zn_id_format(command->id, id), command->bytes, code, result.bytes, reply_hash);
    size_t entry_bytes =
        command->bytes < ZN_DIFF_ENTRY_BYTES ? command->bytes : ZN_DIFF_ENTRY_BYTES;
    size_t reply_bytes = result.bytes < ZN_DIFF_REPLY_BYTES ? result.bytes : ZN_DIFF_REPLY_BYTES;
    uint8_t *at = zn_bytes_add(out, line_bytes + entry_bytes + reply_bytes);
    if (!at)
        return;
    memcpy(at, line, line_bytes);
    memcpy(at + line_bytes, command->body, entry_bytes);
    if (reply_bytes > 0)
        memcpy(at + line_bytes + entry_bytes, result.reply, reply_bytes);
}

/* As a read, since only callbacks may use the sessions. A stale state will do. */
static void on_read(int status, void *arg)
{
    (void)status;
    struct lookup *lookup = arg;
    struct zn_diff *diff = &lookup->group->diff;
    struct zn_bytes found = {0};
    if (lookup->command)
        describe(lookup, &found);

    if (lookup->token == 0) {
        zn_bytes_free(&diff->kept);
        diff->kept = found;
        diff->kept_index = lookup->index;
    } else {
        bool is_kept_first = diff->kept_index >= lookup->wanted_index &&
                             (!lookup->command || diff->kept_index < lookup->index);
        const struct zn_bytes *reply = is_kept_first ? &diff->kept : &found;
        (void)!zmqnet_answer(lookup->group->node, lookup->token, 0, reply->data, reply->n);
        zn_bytes_free(&found);
    }
    zn_raft_command_drop(&lookup->command);
    free(lookup);
}

static bool look_up(struct zmqnet_raft *group, uint64_t token, uint64_t index)
{
    struct lookup *lookup = malloc(sizeof *lookup);
    if (!lookup)
        return false;
    *lookup =
        (struct lookup){.group = group, .token = token, .wanted_index = index, .index = index};
    if (group->raft)
        lookup->command = zn_raft_command_ref(zn_raft_next_command(group->raft, &lookup->index));
    if (lookup->index > zn_group_applied_index(group))
        zn_raft_command_drop(&lookup->command);
    if (zn_reads_start(group, LEADER_WAIT_MS, on_read, lookup, ZN_NO_CHARGE) == 0)
        return true;
    zn_raft_command_drop(&lookup->command);
    free(lookup);
    return false;
}

void zn_diff_keep(struct zmqnet_raft *group, uint64_t index) { (void)look_up(group, 0, index); }

bool zn_diff_answer(struct zmqnet_raft *group, uint64_t token, uint64_t index)
{
    assert(token != 0);
    return look_up(group, token, index);
}

void zn_diff_close(struct zn_diff *diff) { zn_bytes_free(&diff->kept); }
