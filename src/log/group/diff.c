/* SPDX-License-Identifier: MIT */
#include "log/group/diff.h"

#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "log/calls/quotas.h"
#include "log/calls/reads.h"
#include "log/calls/respond.h"
#include "log/group/internal.h"
#include "log/group/limits.h"

#define LEADER_WAIT_MS 500 /* without a leader, answer after this time */

struct lookup {
    struct zn_group *group;
    uint64_t token; /* of the client's message; 0: for zn_diff_keep() */
    uint64_t wanted_index;
    uint64_t index;
    struct zn_raft_command *command; /* at `index`; NULL: there is none any more, or not yet */
};

static size_t at_most(size_t bytes, size_t max) { return bytes < max ? bytes : max; }

/* Only a callback may use the sessions, into which the response points. */
static void describe(const struct lookup *lookup, struct zn_log_response *response)
{
    const struct zn_raft_command *command = lookup->command;
    struct zn_session_result result = {0};
    const struct zn_group *group = lookup->group;
    bool has_result = group->applier.run.plan.is_state_whole &&
                      zn_sessions_find(group->applier.machine.sessions, command->id, command->since,
                                       &result) == ZN_SESSION_APPLIED;
    response->index = lookup->index;
    response->code = result.code > 0 ? result.code : 0;
    response->reply = result.reply;
    response->reply_bytes = at_most(result.bytes, ZN_DIFF_REPLY_BYTES);
    response->entry = (struct zn_log_entry){
        .id = command->id,
        .bytes = command->bytes,
        .beginning = command->body,
        .beginning_bytes = at_most(command->bytes, ZN_DIFF_ENTRY_BYTES),
        .has_result = has_result,
        .reply_bytes = result.bytes,
        .reply_hash = result.bytes > 0 ? XXH3_64bits(result.reply, result.bytes) : 0,
    };
}

static void keep(struct zn_diff *diff, const struct zn_log_response *response)
{
    zn_bytes_free(&diff->kept);
    uint8_t *at = zn_bytes_add(&diff->kept, zn_log_response_bytes_max(response));
    diff->kept.n = at ? zn_log_response_encode(response, at) : 0;
    diff->kept_index = at ? response->index : 0;
}

/* The lookup runs as a read, since only a callback may use the client sessions. It goes ahead even
 * if the read has failed: a stale state will do. */
static void on_read(int status, void *arg)
{
    struct lookup *lookup = arg;
    struct zn_diff *diff = &lookup->group->diff;
    struct zn_log_response response = {.operation = ZN_LOG_ENTRY};
    if (lookup->command)
        describe(lookup, &response);

    if (lookup->token == 0) {
        keep(diff, &response);
    } else if (status == ZMQNET_ESECURITY) { /* its key was revoked meanwhile */
        zn_respond_failure(lookup->group->actor.node, lookup->token, ZN_LOG_ENTRY, status, NULL);
    } else {
        bool is_kept_first = diff->kept_index != 0 && diff->kept_index >= lookup->wanted_index &&
                             (!lookup->command || diff->kept_index < lookup->index);
        if (is_kept_first)
            (void)zn_log_response_decode(diff->kept.data, diff->kept.n, &response);
        zn_respond(lookup->group->actor.node, lookup->token, &response);
    }
    zn_raft_command_drop(&lookup->command);
    free(lookup);
}

static bool look_up(struct zn_group *group, uint64_t token, uint64_t index, struct zn_charge charge)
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
    if (token != 0 && lookup->command)
        charge.bytes += lookup->command->bytes; /* which compaction cannot free meanwhile */
    if (zn_reads_start(&group->calls, LEADER_WAIT_MS, on_read, lookup, ZN_COMPLETION_CALLBACK,
                       charge) == 0)
        return true;
    zn_raft_command_drop(&lookup->command);
    free(lookup);
    return false;
}

void zn_diff_keep(struct zn_group *group, uint64_t index)
{
    (void)look_up(group, 0, index, ZN_NO_CHARGE);
}

bool zn_diff_answer(struct zn_group *group, uint64_t token, uint64_t index, struct zn_charge charge)
{
    assert(token != 0);
    if (!zn_calls_has_quota(&group->calls, charge.bucket))
        return false;
    return look_up(group, token, index, charge);
}
