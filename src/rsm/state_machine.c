/* SPDX-License-Identifier: MIT */
#include "rsm/state_machine.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "os/entropy.h"
#include "raft/codec.h"
#include "rsm/group.h"
#include "storage/snapshot_file.h"

/* Hashing more of a long entry would cost a percent of an append. */
#define HASHED_BYTES_MAX (16u << 10)

int zn_state_machine_open(struct zn_state_machine *machine)
{
    return zn_sessions_open(&machine->sessions, ZN_RAFT_ANSWERS_MAX, ZN_RAFT_ANSWER_BYTES_MAX,
                            zn_rand_incarnation());
}

void zn_state_machine_close(struct zn_state_machine *machine)
{
    zn_sessions_close(&machine->sessions);
    zn_raft_command_drop(&machine->configuration);
}

static void set_configuration(struct zn_state_machine *machine,
                              struct zn_raft_command *configuration)
{
    zn_raft_command_drop(&machine->configuration);
    machine->configuration = zn_raft_command_ref(configuration);
}

/* ---- entries ---- */

static uint64_t hash_entry(const struct zn_raft_command *command,
                           const struct zn_session_result *result, uint64_t digest)
{
    uint64_t seed = result->index + command->id.origin + command->id.seq + digest;
    seed += (uint64_t)result->code << 48;
    if (result->bytes > 0)
        seed += XXH3_64bits(result->reply, result->bytes);
    size_t bytes = command->bytes < HASHED_BYTES_MAX ? command->bytes : HASHED_BYTES_MAX;
    return XXH3_64bits_withSeed(command->body, bytes, seed);
}

static struct zn_session_result call_apply(struct zmqnet_raft *group, uint64_t index,
                                           const struct zn_raft_command *command)
{
    const struct zmqnet_raft_options *options = &group->options;
    const struct zmqnet_entry entry = {
        .index = index,
        .id = command->id,
        .body = command->bytes > 0 ? command->body : NULL,
        .body_bytes = command->bytes,
    };
    const void *reply = NULL;
    size_t reply_bytes = 0;
    int code = options->apply(&entry, &reply, &reply_bytes, options->arg);

    struct zn_session_result result = {.index = index, .code = zn_application_code(code)};
    if (0 < reply_bytes && reply_bytes <= ZMQNET_ENTRY_MAX) {
        result.reply = reply;
        result.bytes = (uint32_t)reply_bytes;
    }
    uint64_t digest = options->digest ? options->digest(options->arg) : 0;
    group->state_machine.checksum += hash_entry(command, &result, digest);
    return result;
}

static int apply_command(struct zmqnet_raft *group, uint64_t index,
                         const struct zn_raft_command *command, struct zmqnet_applied *applied)
{
    struct zn_state_machine *machine = &group->state_machine;
    struct zn_session_result result = {0};
    *applied = zn_applied_failure(command, ZMQNET_EUNKNOWN);
    switch (zn_sessions_find(machine->sessions, command->id, command->since, &result)) {
    case ZN_SESSION_EXPIRED: return 0;
    case ZN_SESSION_APPLIED: break;
    case ZN_SESSION_NEW:
        if (index <= machine->on_disk_index)
            result = (struct zn_session_result){.index = index, .is_lost = true};
        else
            result = call_apply(group, index, command);
        int rc = zn_sessions_add(machine->sessions, command->id, &result);
        if (rc != 0 || result.is_lost)
            return rc;
        break;
    }
    *applied = (struct zmqnet_applied){
        .id = command->id,
        .index = result.index,
        .code = result.code,
        .reply = result.reply,
        .reply_bytes = result.bytes,
    };
    return 0;
}

int zn_state_machine_apply(struct zmqnet_raft *group, uint64_t index,
                           const struct zn_raft_entry *entry, struct zmqnet_applied *applied)
{
    struct zn_state_machine *machine = &group->state_machine;
    assert(index == zn_group_applied_index(group) + 1);
    if (zn_raft_is_configuration(entry->command)) {
        set_configuration(machine, entry->command);
    } else if (entry->command) {
        int rc = apply_command(group, index, entry->command, applied);
        if (rc != 0)
            return rc;
    }
    machine->applied_term = entry->term;
    atomic_store(&group->shared.applied_index, index);
    return 0;
}

/* ---- snapshots ---- */

static int read_stream(void *data, size_t bytes, void *stream)
{
    return fread(data, bytes, 1, stream) == 1 ? 0 : ZMQNET_EINVAL;
}

/* A state on disk may have everything already. Returns ZMQNET_ESTATE if it is older than a snapshot
 * that has only the sessions, and ZMQNET_EINVAL if the program has failed. */
static int load_state_on_disk(struct zmqnet_raft *group, FILE *stream)
{
    const struct zmqnet_raft_options *options = &group->options;
    struct zn_state_machine *machine = &group->state_machine;
    uint64_t needed_index = zn_sessions_last_index(machine->sessions);
    /* An empty state takes what there is: that of a backup may be ahead of its sessions. */
    if (machine->on_disk_index > 0 && machine->on_disk_index >= needed_index)
        return 0;
    int first = fgetc(stream);
    if (first == EOF || ungetc(first, stream) == EOF)
        return needed_index == 0 ? 0 : ZMQNET_ESTATE;
    machine->was_replaced = true;
    if (options->load(stream, options->arg) != 0 || ferror(stream))
        return ZMQNET_EINVAL;
    if (options->sync(&machine->on_disk_index, options->arg) != 0)
        return ZMQNET_EINVAL;
    return machine->on_disk_index >= needed_index ? 0 : ZMQNET_EINVAL;
}

static int load_program_state(struct zmqnet_raft *group, FILE *stream)
{
    const struct zmqnet_raft_options *options = &group->options;
    group->state_machine.was_replaced = !options->sync;
    if (options->sync)
        return load_state_on_disk(group, stream);
    return options->load(stream, options->arg) == 0 ? 0 : ZMQNET_EINVAL;
}

/* A leaderless backup ends with the entries that were not applied yet, a WAL record for each. */
static int apply_log_tail(struct zmqnet_raft *group, const struct zn_bytes *records)
{
    struct zn_reader in = {records->data, records->data + records->n};
    int rc = 0;
    while (rc == 0 && zn_reader_left(&in) > 0) {
        struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
        struct zn_raft_record record;
        struct zn_entries entries = {0};
        struct zmqnet_applied applied;
        rc = zn_raft_record_decode(&in, &record, &entries, promises);
        if (rc == 0 && (entries.n != 1 || !entries.at[0].command))
            rc = ZMQNET_EINVAL;
        if (rc == 0)
            rc = apply_command(group, record.first_index, entries.at[0].command, &applied);
        zn_entries_free(&entries);
    }
    return rc;
}

static int load_payload(struct zmqnet_raft *group, struct zn_snapshot_reader *reader,
                        struct zn_fault *fault)
{
    const char *name = reader->file.name;
    int rc = zn_sessions_load(group->state_machine.sessions, read_stream, reader->stream);
    if (rc == 0)
        rc = load_program_state(group, reader->stream);
    if (reader->failed.code != 0) { /* even if `load` has taken that for the end of the file */
        *fault = reader->failed;
        return fault->code;
    }
    if (rc == 0 && reader->unapplied.n > 0)
        rc = apply_log_tail(group, &reader->unapplied);
    switch (rc) {
    case 0: return 0;
    case ZMQNET_ENOMEM: return zn_fault_io(fault, name, ENOMEM);
    case ZMQNET_ESTATE:
        return zn_fault_refused(fault, "",
                                "the program's state is older than the log: bring the state back; "
                                "or, if other members have it, keep this directory and start with "
                                "a new one");
    default:
        return zn_fault_refused(fault, name,
                                "the snapshot cannot be loaded; if it is that of a different "
                                "program, start that one again");
    }
}

int zn_state_machine_load(struct zmqnet_raft *group, const struct zn_raft_snapshot *snapshot,
                          struct zn_fault *fault)
{
    assert(snapshot->index > 0);
    struct zn_snapshot_reader reader;
    int rc = zn_snapshot_open(&reader, group->dir.fd, zn_datafile_snapshot(snapshot->index),
                              ZN_IO_CACHED, fault);
    if (rc == 0)
        rc = zn_snapshot_begin_payload(&reader, fault);
    if (rc == 0)
        rc = load_payload(group, &reader, fault);
    set_configuration(&group->state_machine, reader.members);
    zn_snapshot_close(&reader);
    if (rc != 0)
        return rc;
    group->state_machine.applied_term = snapshot->term;
    atomic_store(&group->shared.applied_index, snapshot->index);
    return 0;
}
