/* SPDX-License-Identifier: MIT */
#include "log/apply/round.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/simulation.h"
#include "base/units.h"
#include "log/apply/limits.h"
#include "log/calls/result.h"

/* Any value of `next_request` from here on means that the round was cut. */
#define CUT (UINT32_MAX / 2)
/* Larger buffers are freed after each round, because large transactions are rare. */
#define KEPT_BYTES_MAX (1u << 20)
#define KEPT_WRITES_MAX 65536

/* ---- in the loop ---- */

bool zn_round_add(struct zn_round *round, struct zn_round_request request)
{
    if (round->requests_n == round->requests_max) {
        uint32_t max = zn_array_capacity(round->requests_max, round->requests_n + 1, CUT);
        if (!ZN_ARRAY_RESIZE(round->requests, round->requests_max, max))
            return false;
        round->requests_max = max;
    }
    zn_raft_command_ref(request.command);
    round->requests[round->requests_n++] = request;
    return true;
}

uint32_t zn_round_cut(struct zn_round *round)
{
    uint32_t taken_n = atomic_exchange(&round->next_request, CUT);
    assert(taken_n < CUT);
    return taken_n < round->requests_n ? taken_n : round->requests_n;
}

void zn_round_clear(struct zn_round *round)
{
    while (round->requests_n > 0)
        zn_raft_command_drop(&round->requests[--round->requests_n].command);
    while (round->entries_n > 0)
        zn_raft_command_drop(&round->entries[--round->entries_n]);
    round->entries_bytes = 0;
    round->resets_time = false;
    zn_tree_diff_free(&round->publication);
    atomic_store(&round->next_request, 0);
}

void zn_round_shrink(struct zn_round *round)
{
    assert(round->requests_n == 0 && round->entries_n == 0);
    free(round->requests);
    free(round->entries);
    zn_txn_shrink(&round->txn);
    zn_raft_arena_close(&round->arena);
    *round = (struct zn_round){0};
}

/* ---- in a run of the applier ---- */

const struct zn_round_request *zn_round_take_request(struct zn_round *round)
{
    if (round->entries_bytes >= ZN_ROUND_BYTES || round->resets_time || round->publication)
        return NULL;
    uint32_t position = atomic_fetch_add(&round->next_request, 1);
    return position < round->requests_n ? &round->requests[position] : NULL;
}

/* A staged entry has the sequence number 0, which no call has. So it completes no call, and a new
 * leader does not take the request for one that is in its log. Returns false if memory is short. */
static bool add_entry(struct zn_round *round, const struct zn_round_request *request,
                      const struct zn_effects *effects)
{
    if (round->entries_n == round->entries_max) {
        uint32_t max = zn_array_capacity(round->entries_max, round->entries_n + 1, UINT32_MAX);
        if (!ZN_ARRAY_RESIZE(round->entries, round->entries_max, max))
            return false;
        round->entries_max = max;
    }
    const struct zn_raft_command *asked = request->command;
    bool is_staged = !(effects->flags & (ZN_EFFECTS_LAST | ZN_EFFECTS_RETRY));
    const struct zmqnet_id id = {asked->id.origin, is_staged ? 0 : asked->id.seq};
    uint32_t left_n = round->requests_n - (uint32_t)(request - round->requests);
    struct zn_raft_command *entry = zn_raft_arena_command(
        &round->arena, left_n, id, asked->since, NULL, (uint32_t)zn_effects_bytes(effects));
    if (!entry)
        return false;
    entry->confirmed = asked->confirmed;
    zn_effects_encode(effects, entry->body);
    round->entries[round->entries_n++] = entry;
    round->entries_bytes += entry->bytes;
    round->resets_time = effects->flags & ZN_EFFECTS_RESETS_TIME;
    return true;
}

/* Adds all entries of a transaction. Returns false, and adds none, if memory is short. */
static bool add_transaction(struct zn_round *round, const struct zn_round_request *request,
                            struct zn_effects rest, size_t entry_bytes_max)
{
    uint32_t entries_n = round->entries_n;
    uint64_t entries_bytes = round->entries_bytes;
    for (;;) {
        const struct zn_effects entry = zn_effects_take_entry(&rest, entry_bytes_max);
        if (!add_entry(round, request, &entry))
            break;
        if (entry.flags & ZN_EFFECTS_LAST)
            return true;
    }
    while (round->entries_n > entries_n)
        zn_raft_command_drop(&round->entries[--round->entries_n]);
    round->entries_bytes = entries_bytes;
    return false;
}

bool zn_round_continue(struct zn_round *round, size_t entry_bytes_max)
{
    struct zn_effects entry;
    if (!zn_tree_diff_take_entry(round->publication, entry_bytes_max, &entry) ||
        !add_entry(round, round->publisher, &entry))
        return false;
    if (entry.flags & ZN_EFFECTS_LAST)
        zn_tree_diff_free(&round->publication);
    return true;
}

static struct zn_effects call_execute(struct zn_round *round, struct zn_state_machine *machine,
                                      const struct zn_round_request *request, uint64_t now_us)
{
    const struct zn_raft_command *command = request->command;
    uint64_t left_us = request->deadline_us - zn_earlier(now_us, request->deadline_us);
    const struct zmqnet_request shown = {
        .id = command->id,
        .body = command->bytes > 0 ? command->body : NULL,
        .body_bytes = command->bytes,
        .term = round->term,
        .index = round->last_index + round->entries_n + 1,
        .log_id = machine->group_id,
        .time_us = round->time_us,
        .version = machine->version,
        .timeout_ms = (uint32_t)(left_us / ZN_MS),
        .authority = command->authority,
    };
    const void *reply = NULL;
    size_t reply_bytes = 0;
    const struct zmqnet_raft_options *options = machine->options;
    const struct zn_extension *extension = machine->actor->extension;
    int code;
    if (extension)
        code = extension->execute(&shown, &round->txn, &reply, &reply_bytes, extension->arg);
    else if (shown.authority == ZMQNET_AUTHORITY_ORDINARY)
        code = options->execute(&shown, &round->txn, &reply, &reply_bytes, options->arg);
    else /* the replica that has accepted the request runs another release of the program */
        code = zn_txn_fail(&round->txn, ZMQNET_EABORTED, ZN_NO_EXTENSION_TEXT);
    if (reply_bytes > 0 && zn_stack_has_below(__builtin_frame_address(0), reply))
        return zn_txn_end(&round->txn, zn_txn_fail_for_local_reply(&round->txn), nullptr, 0);
    return zn_txn_end(&round->txn, code < 0 ? code : zn_application_code(code), reply,
                      reply ? reply_bytes : 0);
}

int zn_round_execute(struct zn_round *round, struct zn_state_machine *machine,
                     const struct zn_round_request *request, uint64_t now_us)
{
    assert(zn_actor_is_in_callback(machine->actor));
    uint64_t index = round->last_index + round->entries_n + 1;
    if (!zn_state_machine_is_new(machine, request->command, index)) {
        ZN_SOMETIMES(true, "a retry is not executed again");
        return add_entry(round, request, &(struct zn_effects){.flags = ZN_EFFECTS_RETRY})
                   ? 0
                   : ZMQNET_ENOMEM;
    }
    round->txn.tree = &machine->records.now.published;
    round->txn.hides_reserved = machine->records.view.hides_reserved;
    round->txn.lacks_core = !machine->actor->extension;
    round->txn.clock_us = round->clock_us;
    zn_txn_begin(&round->txn, &machine->records.share);
    if (round->txn.is_damaged)
        return ZMQNET_ENOMEM;
    machine->is_executing = true;
    struct zn_effects effects = call_execute(round, machine, request, now_us);
    machine->is_executing = false;
    if (round->txn.publication) {
        round->publication = round->txn.publication;
        round->publisher = request;
        round->txn.publication = NULL;
        return 0;
    }
    if (add_transaction(round, request, effects, machine->records.entry_bytes_max))
        return 0;
    /* If the replica stopped instead, the caller's retries would stop the next leaders too. */
    effects = zn_txn_abort_for_memory(&round->txn);
    return add_entry(round, request, &effects) ? 0 : ZMQNET_ENOMEM;
}

int zn_round_end(struct zn_round *round)
{
    bool is_restored = zn_txn_undo_all(&round->txn);
    if (round->txn.writes.max > KEPT_BYTES_MAX || round->txn.undo_max > KEPT_WRITES_MAX)
        zn_txn_shrink(&round->txn);
    return is_restored ? 0 : ZMQNET_ENOMEM;
}
