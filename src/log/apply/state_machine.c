/* SPDX-License-Identifier: MIT */
#include "log/apply/state_machine.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/hook.h"
#include "base/simulation.h"
#include "log/apply/advice.h"
#include "log/apply/limits.h"
#include "log/calls/result.h"
#include "os/entropy.h"
#include "raft/codec.h"

ZN_HOOKED(zn_state_machine_apply);
ZN_HOOKED(zn_state_machine_apply_tail);
ZN_HOOKED(zn_state_machine_load);

/* Hashing more of a long entry would cost a percent of an append. */
#define HASHED_BYTES_MAX (16u << 10)

int zn_state_machine_open(struct zn_state_machine *machine, struct zn_actor *actor,
                          uint32_t answers_max, uint64_t answer_bytes_max,
                          struct zn_records_quota *quota)
{
    machine->actor = actor;
    machine->options = actor->options;
    machine->program = zn_actor_program(actor);
    if (machine->program.is_transactional)
        zn_records_open(&machine->records, quota, ZN_STAGED_ENTRY_BYTES);
    return zn_sessions_open(&machine->sessions, answers_max, answer_bytes_max,
                            zn_rand_incarnation());
}

static void free_tail(struct zn_log_tail *tail)
{
    zn_bytes_free(&tail->records);
    zn_raft_command_drop(&tail->configuration);
    *tail = (struct zn_log_tail){0};
}

static void close_snapshot(struct zn_state_machine *machine)
{
    if (machine->has_open_snapshot)
        zn_snapshot_close(&machine->reader);
    machine->has_open_snapshot = false;
}

void zn_state_machine_close(struct zn_state_machine *machine)
{
    close_snapshot(machine);
    free_tail(&machine->tail);
    zn_bytes_free(&machine->results_section);
    zn_records_clear(&machine->records);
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
    if (result->bytes > 0)
        seed += XXH3_64bits(result->reply, result->bytes);
    size_t bytes = command->bytes < HASHED_BYTES_MAX ? command->bytes : HASHED_BYTES_MAX;
    uint64_t of_all = XXH3_64bits_withSeed(command->body, bytes, seed);
    /* Include the index, or two entries that swap their codes would have the same sum. */
    uint8_t word[8];
    zn_le64_put(word, result->index + ((uint64_t)result->code << 44));
    uint64_t of_code = XXH3_64bits(word, sizeof word);
    return (of_all & ~ZN_CHECKSUM_CODES) | (of_code & ZN_CHECKSUM_CODES);
}

/* The reply of `apply` is the reason, which goes to the operator's terminal. */
static int refuse_entry(struct zn_state_machine *machine, const char *why, size_t why_bytes)
{
    if (!why || why_bytes == 0) {
        why = "the program gave no reason";
        why_bytes = strlen(why);
    }
    size_t n = 0;
    for (; n < why_bytes && n < sizeof machine->refusal - 1; n++) {
        bool is_printable = ' ' <= why[n] && why[n] <= '~';
        machine->refusal[n] = is_printable ? why[n] : '?';
    }
    machine->refusal[n] = '\0';
    return ZMQNET_EAPPLY;
}

/* The time of the log does not decrease if a clock is set back, or if a new leader's clock is
 * behind. Only a restore and ZN_EFFECTS_RESETS_TIME set it back. */
static uint64_t time_at(const struct zn_state_machine *machine, const struct zn_raft_entry *entry)
{
    uint64_t before_us = atomic_load_explicit(&machine->time_us, memory_order_relaxed);
    return entry->time_us > before_us ? entry->time_us : before_us;
}

static void set_time(struct zn_state_machine *machine, uint64_t time_us)
{
    atomic_store_explicit(&machine->time_us, time_us, memory_order_relaxed);
}

/* Returns 0 or ZMQNET_EAPPLY. */
static int call_apply(struct zn_state_machine *machine, uint64_t index,
                      const struct zn_raft_entry *committed, struct zn_session_result *result)
{
    const struct zmqnet_raft_options *options = machine->options;
    const struct zn_raft_command *command = committed->command;
    const struct zmqnet_entry entry = {
        .index = index,
        .id = command->id,
        .body = command->bytes > 0 ? command->body : NULL,
        .body_bytes = command->bytes,
        .term = committed->term,
        .log_id = machine->group_id,
        .version = machine->version,
        .time_us = time_at(machine, committed),
    };
    const void *reply = NULL;
    size_t reply_bytes = 0;
    int code = options->apply(&entry, &reply, &reply_bytes, options->arg);
    if (reply_bytes > 0 && zn_stack_has_below(__builtin_frame_address(0), reply)) {
        machine->actor->careless_callback = "apply";
        reply_bytes = 0;
        code = code == ZMQNET_CANNOT_APPLY ? code : ZMQNET_EREPLY; /* the state has changed */
    }
    if (code == ZMQNET_CANNOT_APPLY)
        return refuse_entry(machine, reply, reply_bytes);

    *result = (struct zn_session_result){.index = index, .code = zn_application_code(code)};
    if (code == ZMQNET_EREPLY || reply_bytes > ZMQNET_ENTRY_MAX) {
        result->code = ZN_SESSION_REPLY_TOO_LONG;
    } else if (reply_bytes > 0) {
        result->reply = reply;
        result->bytes = (uint32_t)reply_bytes;
    }
    return 0;
}

static void set_result(zmqnet_result *result, struct zmqnet_id id,
                       const struct zn_session_result *cached)
{
    *result = (zmqnet_result){.id = id, .index = cached->index};
    if (cached->code == ZN_SESSION_REPLY_TOO_LONG) {
        result->status = ZMQNET_EREPLY;
        return;
    }
    if (zn_error_is_abort(cached->code))
        result->status = cached->code;
    else
        result->code = cached->code;
    result->reply = cached->reply;
    result->reply_bytes = cached->bytes;
}

static zmqnet_result expired(const struct zn_raft_command *command)
{
    zmqnet_result result = zn_result_failure(zn_retry_token_of(command), ZMQNET_EUNKNOWN);
    result.cause = ZMQNET_CAUSE_TOO_OLD;
    return result;
}

bool zn_state_machine_find_result(const struct zn_state_machine *machine,
                                  const struct zn_raft_command *command, zmqnet_result *result)
{
    struct zn_session_result cached;
    enum zn_session_verdict verdict =
        zn_sessions_find(machine->sessions, command->id, command->since, &cached);
    if (verdict == ZN_SESSION_NEW)
        return false;
    ZN_SOMETIMES(verdict == ZN_SESSION_APPLIED, "a retry gets its result from the session");
    ZN_SOMETIMES(verdict == ZN_SESSION_EXPIRED, "a retry comes after its session has expired");
    if (verdict == ZN_SESSION_APPLIED)
        set_result(result, command->id, &cached);
    else
        *result = expired(command);
    return true;
}

/* A call whose `since` is not before its entry began in the log from whose backup this one was
 * restored, so its `since` proves nothing here. */
static bool is_of_former_log(const struct zn_raft_command *command, uint64_t index)
{
    return command->since >= index;
}

bool zn_state_machine_is_new(const struct zn_state_machine *machine,
                             const struct zn_raft_command *command, uint64_t index)
{
    struct zn_session_result cached;
    return zn_sessions_find(machine->sessions, command->id, command->since, &cached) ==
               ZN_SESSION_NEW &&
           !is_of_former_log(command, index);
}

static uint64_t digest_of(const struct zn_state_machine *machine)
{
    if (machine->program.is_transactional)
        return zn_records_digest(&machine->records);
    return machine->options->digest ? machine->options->digest(machine->options->arg) : 0;
}

/* Adds the result of an applied command to its session. Returns 0 or ZMQNET_ENOMEM. */
static int keep_result(struct zn_state_machine *machine, const struct zn_raft_command *command,
                       struct zn_session_result cached, zmqnet_result *result)
{
    int rc = zn_sessions_add(machine->sessions, command->id, &cached);
    if (rc == 0)
        rc = zn_sessions_confirm(machine->sessions, command->id.origin, command->confirmed);
    if (rc != 0)
        return rc;
    if (cached.is_lost) {
        *result = expired(command);
        return 0;
    }
    /* Use the session's copy: the program's reply is valid only until its next callback, be that
     * `digest` or `done`. */
    cached.reply = zn_sessions_last_reply(machine->sessions);
    machine->checksum = hash_entry(command, &cached, digest_of(machine));
    set_result(result, command->id, &cached);
    return 0;
}

static int refuse_malformed(struct zn_state_machine *machine)
{
    static const char why[] = "it is not part of a valid transaction";
    return refuse_entry(machine, why, sizeof why - 1);
}

/* Only the service core can keep a program away from data of another version. */
static int refuse_migrated(struct zn_state_machine *machine)
{
    machine->is_outdated = true;
    return refuse_entry(machine, ZN_OUTDATED_TEXT, strlen(ZN_OUTDATED_TEXT));
}

/* The leader has consulted the sessions before it executed the request, and its decision is binding
 * (rule 4 of log/group/round_driver.h). */
static int apply_effects(struct zn_state_machine *machine, uint64_t index,
                         const struct zn_raft_command *command, zmqnet_result *result)
{
    struct zn_effects effects;
    if (!zn_effects_decode(command->body, command->bytes, &effects))
        return refuse_malformed(machine);
    if (effects.flags == ZN_EFFECTS_RETRY) {
        if (!zn_state_machine_find_result(machine, command, result))
            *result = expired(command);
        return 0;
    }
    if (!machine->actor->extension && zn_records_would_migrate(&machine->records, &effects))
        return refuse_migrated(machine);
    int rc = zn_records_apply(&machine->records, &effects);
    if (rc != 0)
        return rc == ZMQNET_EPROTO ? refuse_malformed(machine) : rc;
    ZN_SOMETIMES(effects.flags & ZN_EFFECTS_RESETS_TIME, "an entry resets the log's time");
    if (effects.flags & ZN_EFFECTS_RESETS_TIME)
        set_time(machine, 0); /* apply_entry() then raises it to the time of the entry */
    if (!(effects.flags & ZN_EFFECTS_LAST)) {
        *result = expired(command); /* only a faulty client can wait for a staged entry */
        return 0;
    }
    const struct zn_session_result cached = {
        .index = index,
        .code = effects.outcome.code,
        .reply = effects.outcome.reply,
        .bytes = effects.outcome.reply_bytes,
    };
    return keep_result(machine, command, cached, result);
}

static int apply_command(struct zn_state_machine *machine, uint64_t index,
                         const struct zn_raft_entry *entry, zmqnet_result *result)
{
    const struct zn_raft_command *command = entry->command;
    if (machine->program.is_transactional)
        return apply_effects(machine, index, command, result);
    if (zn_state_machine_find_result(machine, command, result))
        return 0;
    if (is_of_former_log(command, index)) {
        *result = expired(command);
        return 0;
    }
    ZN_SOMETIMES(index <= machine->on_disk_index, "a state on disk has an entry already");
    struct zn_session_result cached = {.index = index, .is_lost = true};
    int rc = index > machine->on_disk_index ? call_apply(machine, index, entry, &cached) : 0;
    return rc != 0 ? rc : keep_result(machine, command, cached, result);
}

/* Returns 0 or ZMQNET_EAPPLY. */
static int check_program(struct zn_state_machine *machine, const struct zn_program *program)
{
    if (zn_program_is_other(program, &machine->program)) {
        machine->other_program = *program;
        snprintf(machine->refusal, sizeof machine->refusal, "the log belongs to the program %s",
                 zn_program_phrase(program).text);
        return ZMQNET_EAPPLY;
    }
    if (program->version <= machine->options->version)
        return 0;
    snprintf(machine->refusal, sizeof machine->refusal,
             "it needs version %u of the program, but this replica runs version %u",
             program->version, machine->options->version);
    return ZMQNET_EAPPLY;
}

static void raise_version(struct zn_state_machine *machine, uint32_t version)
{
    if (version > machine->version)
        machine->version = version;
    atomic_store(&machine->published_version, machine->version);
}

static int apply_configuration(struct zn_state_machine *machine,
                               struct zn_raft_command *configuration)
{
    const struct zn_program program = zn_raft_configuration_program(configuration);
    int rc = check_program(machine, &program);
    if (rc != 0)
        return rc;
    raise_version(machine, program.version);
    set_configuration(machine, configuration);
    return 0;
}

static int apply_entry(struct zn_state_machine *machine, uint64_t index,
                       const struct zn_raft_entry *entry, zmqnet_result *result)
{
    assert(zn_actor_is_in_callback(machine->actor));
    if (zn_raft_is_configuration(entry->command))
        return apply_configuration(machine, entry->command);
    if (!entry->command)
        zn_records_begin_term(&machine->records);
    int rc = entry->command ? apply_command(machine, index, entry, result) : 0;
    if (rc == 0)
        set_time(machine, time_at(machine, entry));
    return rc;
}

int zn_state_machine_apply(struct zn_state_machine *machine, uint64_t index,
                           const struct zn_raft_entry *entry, zmqnet_result *result)
{
    assert(index == zn_state_machine_applied_index(machine) + 1);
    assert(!zn_state_machine_has_tail(machine));
    if (machine->is_foreign)
        return ZMQNET_ECONFIG;
    machine->checksum = 0;
    int rc = apply_entry(machine, index, entry, result);
    if (rc != 0)
        return rc;
    machine->applied_term = entry->term;
    atomic_store_explicit(&machine->applied_index, index, memory_order_release);
    return 0;
}

/* ---- snapshots ---- */

static int call_load(struct zn_state_machine *machine, struct zn_snapshot_reader *reader)
{
    machine->was_replaced = true;
    if (machine->program.is_transactional)
        return zn_records_load(&machine->records, reader->stream);
    struct zmqnet_snapshot snapshot = {
        .index = reader->header.of.index,
        .log_id = machine->group_id,
        .version = machine->version,
    };
    if (snapshot.version < reader->label.state.version)
        snapshot.version = reader->label.state.version;
    int rc = machine->options->load(reader->stream, &snapshot, machine->options->arg);
    return rc == 0 && !ferror(reader->stream) ? 0 : ZMQNET_EINVAL;
}

/* A state on disk may have everything already. Of a snapshot that has only the sessions, returns
 * ZMQNET_ESTATE if the state is older, and ZMQNET_ECONFIG if it is foreign. ZMQNET_EINVAL: the
 * program has failed. */
static int load_state_on_disk(struct zn_state_machine *machine, struct zn_snapshot_reader *reader,
                              bool must_replace)
{
    const struct zmqnet_raft_options *options = machine->options;
    uint64_t needed_index = zn_sessions_last_index(machine->sessions);
    /* Never skip the load for an empty state: a backup's state may be ahead of its sessions. */
    if (!must_replace && machine->on_disk_index > 0 && machine->on_disk_index >= needed_index)
        return 0;
    int first = fgetc(reader->stream);
    if (first == EOF && machine->is_foreign)
        return ZMQNET_ECONFIG;
    if (first == EOF || ungetc(first, reader->stream) == EOF)
        return needed_index <= machine->on_disk_index ? 0 : ZMQNET_ESTATE;

    struct zmqnet_position position = {0};
    if (call_load(machine, reader) != 0 || options->sync(&position, options->arg) != 0)
        return ZMQNET_EINVAL;
    if (position.index > 0 && position.log_id != machine->group_id)
        return ZMQNET_ECONFIG; /* `load` has not recorded the id */
    machine->is_foreign = false;
    machine->on_disk_index = position.index;
    return position.index >= needed_index ? 0 : ZMQNET_EINVAL;
}

/* A tail begins with the configuration of the saved state, whose version may be a lower one
 * than the snapshot's. */
static int set_saved_version(struct zn_state_machine *machine,
                             const struct zn_snapshot_reader *reader, uint32_t version)
{
    int rc = 0;
    if (reader->unapplied.n > 0) {
        const struct zn_bytes *records = &reader->unapplied;
        struct zn_reader in = {records->data, records->data + records->n};
        struct zn_entries entries = {0};
        uint64_t index;
        rc = zn_snapshot_take_unapplied(&in, &index, &entries);
        if (rc == 0 && zn_raft_is_configuration(entries.at[0].command))
            version = zn_raft_configuration_program(entries.at[0].command).version;
        zn_entries_free(&entries);
    }
    machine->version = 1;
    raise_version(machine, version);
    return rc;
}

static int explain(struct zn_state_machine *machine, int rc, const char *file,
                   struct zn_fault *fault)
{
    switch (rc) {
    case 0: return 0;
    case ZMQNET_ENOMEM: return zn_fault_io(fault, file, ENOMEM);
    case ZMQNET_ECONFIG: return zn_fault_refused(fault, "", ZN_FOREIGN_STATE_TEXT);
    case ZMQNET_EAPPLY:
        return zn_fault_refused(fault, file, "an entry of the backup cannot be applied: %.100s",
                                machine->refusal);
    case ZMQNET_ESTATE:
        return zn_fault_refused(
            fault, "",
            "the program's state on disk is older than the log. Put the current state back. "
            "Alternatively, if other members have the state, move both the state and the data "
            "directory aside, and restart the replica");
    default:
        return zn_fault_refused(fault, file, "the snapshot cannot be loaded. %s",
                                zn_advice_failed_load(machine->options));
    }
}

static int explain_read(struct zn_state_machine *machine, int rc, struct zn_fault *fault)
{
    const struct zn_snapshot_reader *reader = &machine->reader;
    if (reader->failed.code != 0) { /* even if `load` has taken that for the end of the file */
        *fault = reader->failed;
        return fault->code;
    }
    return explain(machine, rc, reader->file.name, fault);
}

static void take_own_results(struct zn_state_machine *machine)
{
    struct zn_snapshot_reader *reader = &machine->reader;
    machine->results = reader->results;
    if (reader->results.storage_id != machine->storage_id)
        machine->results.checksums = (struct zn_checksum_list){0};
    zn_bytes_free(&machine->results_section);
    machine->results_section = reader->results_section;
    reader->results_section = (struct zn_bytes){0};
}

int zn_state_machine_read_snapshot(void *arg, struct zn_fault *fault)
{
    struct zn_state_machine *machine = arg;
    struct zn_snapshot_reader *reader = &machine->reader;
    assert(!machine->has_open_snapshot);
    assert(!zn_state_machine_has_tail(machine));
    const struct zn_program program = zn_raft_configuration_program(reader->members);
    int rc = check_program(machine, &reader->needed);
    if (rc != 0)
        return rc;
    machine->saved = reader->label.state;
    set_time(machine, reader->label.time_us);
    take_own_results(machine);
    rc = set_saved_version(machine, reader, program.version);
    if (rc == 0 && zn_snapshot_load_sessions(reader, machine->sessions, fault) != 0)
        return fault->code;
    if (rc == 0 && machine->options->sync) {
        /* load_state_on_disk() looks at the next byte, and must not wait for it. */
        int next = fgetc(reader->stream);
        ungetc(next, reader->stream);
    }
    rc = explain_read(machine, rc, fault);
    machine->has_open_snapshot = rc == 0;
    return rc;
}

static void finish_load(struct zn_state_machine *machine, const struct zn_raft_snapshot *snapshot,
                        struct zn_raft_command *configuration)
{
    raise_version(machine, zn_raft_configuration_program(configuration).version);
    set_configuration(machine, configuration);
    machine->applied_term = snapshot->term;
    /* A restore resets the time of the log: that is how to recover from a time in the future. */
    if (snapshot->index == machine->backup_index)
        set_time(machine, 0);
    atomic_store(&machine->applied_index, snapshot->index);
}

int zn_state_machine_load(struct zn_state_machine *machine, const struct zn_raft_snapshot *snapshot,
                          bool must_replace, struct zn_fault *fault)
{
    assert(zn_actor_is_in_worker(machine->actor));
    struct zn_snapshot_reader *reader = &machine->reader;
    assert(machine->has_open_snapshot);
    assert(reader->header.of.index == snapshot->index);
    machine->was_replaced = false;
    int rc;
    if (machine->options->sync)
        rc = load_state_on_disk(machine, reader, must_replace);
    else
        rc = call_load(machine, reader);
    rc = explain_read(machine, rc, fault);
    if (rc == 0 && !machine->actor->extension && zn_records_are_migrated(&machine->records)) {
        zn_records_clear(&machine->records);
        rc = refuse_migrated(machine);
    }
    if (rc == 0 && reader->unapplied.n == 0) {
        finish_load(machine, snapshot, reader->members);
    } else if (rc == 0) {
        machine->tail = (struct zn_log_tail){
            .records = reader->unapplied,
            .snapshot = *snapshot,
            .configuration = zn_raft_command_ref(reader->members),
        };
        reader->unapplied = (struct zn_bytes){0};
    }
    close_snapshot(machine);
    return rc;
}

int zn_state_machine_apply_tail(struct zn_state_machine *machine, struct zn_fault *fault)
{
    assert(zn_state_machine_has_tail(machine));
    struct zn_log_tail *tail = &machine->tail;
    const uint8_t *records = tail->records.data;
    struct zn_reader in = {records + tail->applied_bytes, records + tail->records.n};
    struct zn_entries entries = {0};
    uint64_t index;
    zmqnet_result result;
    int rc = zn_snapshot_take_unapplied(&in, &index, &entries);
    if (rc == 0)
        rc = apply_entry(machine, index, &entries.at[0], &result);
    zn_entries_free(&entries);
    if (rc != 0) {
        const struct zn_datafile file = zn_datafile_snapshot(tail->snapshot.index);
        return explain(machine, rc, file.name, fault);
    }
    tail->applied_bytes = (size_t)(in.at - records);
    if (zn_reader_left(&in) == 0) {
        ZN_SOMETIMES(true, "the tail of a backup is applied");
        finish_load(machine, &tail->snapshot, tail->configuration);
        free_tail(tail);
    }
    return 0;
}
