/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet inspect PATH`: verifies and describes a data directory or a backup, without a mesh.
 *
 * Exit 0: every file is valid. 1: one is not. 2: PATH is nothing to inspect.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "disk/files/inspect.h"
#include "log/protocols/contact.h"
#include "raft/limits.h"
#include "records/records.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/text/json.h"
#include "zmqnet_service.h"

/* A running replica may delete a file after we have read the manifest that lists it. */
#define TRIES 5

static const char *const verdicts[] = {
#define WORD(name, word, is_healthy) word,
    ZN_INTEGRITIES(WORD)
#undef WORD
};

static const char *const kinds[] = {
    [ZN_INSPECTED_DATADIR] = "data directory",
    [ZN_INSPECTED_BACKUP] = "backup",
    [ZN_INSPECTED_SEGMENT] = "WAL segment",
};

static uint64_t first_index(const struct zn_inspected_log *log)
{
    return log->entries_n > 0 ? log->entries[0].index : 0;
}

static uint64_t last_index(const struct zn_inspected_log *log)
{
    uint64_t last = log->entries_n > 0 ? log->entries[log->entries_n - 1].last_index : 0;
    return last > log->snapshot.index ? last : log->snapshot.index;
}

static void put_members(const struct zn_raft_command *configuration, bool json, struct zn_text *out)
{
    struct zn_raft_configuration members;
    zn_raft_configuration_decode(configuration, &members);
    if (json)
        zn_json_add(out, "'members':[");
    for (int i = 0; i < members.n; i++) {
        const char *role = zmqnet_role_name(members.members[i].role);
        const struct zn_contact contact = zn_contact_of_member(&members.members[i]);
        const char *name = contact.name[0] != '\0' ? contact.name : "?"; /* a malformed one */
        if (json) {
            zn_json_add(out, "{'name':%s,'role':%s}", name, role);
            continue;
        }
        zn_text_printf(out, "%s%s", i > 0 ? ", " : "", name);
        if (members.members[i].role != ZMQNET_ROLE_MEMBER)
            zn_text_printf(out, " (%s)", role);
    }
    if (json)
        zn_json_add(out, "]");
}

/* ---- the summary ---- */

static void put_log(const struct zn_inspection *x, const struct zn_inspected_log *log,
                    struct zn_text *out)
{
    if (log->metadata.storage_id != 0)
        zn_text_printf(out, "replica\t%s\n", log->metadata.replica);
    if (log->name[0] != '\0')
        zn_text_printf(out, "log\t%s\n", log->name);
    else if (x->logs_n > 1 && log->names_log)
        zn_text_add(out, "log\twithout a name\n");
    if (x->logs_n > 1)
        zn_text_printf(out, "storage id\t%016" PRIx64 "\n", log->storage_id);
    if (log->identity.log_id != 0)
        zn_text_printf(out, "log id\t%016" PRIx64 "\n", log->identity.log_id);
    else if (log->metadata.storage_id != 0)
        zn_text_add(out, "log id\tnone yet\n");
    for (int i = 0; i < zn_identity_real_ancestors_n(&log->identity); i++)
        zn_text_printf(out, "ancestor\t%016" PRIx64 "\n", log->identity.ancestors.ids[i]);
    if (log->metadata.shards_n != 0)
        zn_text_printf(out, "shards\t%ju\n", log->metadata.shards_n);
    if (log->identity.generation != 0)
        zn_text_printf(out, "generation\t%ju\n", log->identity.generation);
    if (log->metadata.bootstrap.has_yielded)
        zn_text_add(out, "yielded\tyes: another copy has replaced this one\n");
    const struct zn_program program = zn_raft_configuration_program(log->members);
    if (program.version != 0)
        zn_text_printf(out, "program\t%s, version %u\n", zn_program_phrase(&program).text,
                       program.version);
    if (log->members) {
        zn_text_add(out, "members\t");
        put_members(log->members, false, out);
        zn_text_add(out, "\n");
    }
    if (log->term != 0)
        zn_text_printf(out, "term\t%ju\n", log->term);
    if (log->snapshot.index != 0)
        zn_text_printf(out, "snapshot\tup to entry %ju\n", log->snapshot.index);
    if (log->entries_n > 0)
        zn_text_printf(out, "entries\t%ju..%ju%s\n", first_index(log),
                       log->entries[log->entries_n - 1].last_index,
                       log->is_whole ? "" : ", as far as they can be read");
}

static void put_summary(const struct zn_inspection *x, struct zn_text *out)
{
    size_t block = 0;
    zn_text_printf(out, "kind\t%s\n", kinds[x->kind]);
    for (size_t i = 0; i < x->logs_n; i++) {
        if (x->logs_n > 1) {
            zn_text_columns(out, block);
            zn_text_add(out, "\n");
            block = out->n;
        }
        put_log(x, &x->logs[i], out);
    }
    zn_text_columns(out, block);
    zn_text_add(out, "\n");

    size_t table = out->n;
    for (const struct zn_inspected_file *f = x->files; f < x->files + x->files_n; f++)
        zn_text_printf(out, "%s\t%s\t%s\n", f->name, verdicts[f->verdict], f->detail);
    zn_text_columns(out, table);
}

struct id_text {
    char text[17];
};

/* Empty for 0. */
static struct id_text id_text(uint64_t id)
{
    struct id_text hex = {""};
    if (id != 0)
        snprintf(hex.text, sizeof hex.text, "%016" PRIx64, id);
    return hex;
}

static void put_log_json(const struct zn_inspected_log *log, struct zn_text *out)
{
    zn_json_add(out, "'replica':%s,'log_id':%s", log->metadata.replica,
                id_text(log->identity.log_id).text);
    if (log->names_log)
        zn_json_add(out, "'name':%s", log->name);
    if (log->identity.generation != 0)
        zn_json_add(out, "'generation':%ju", log->identity.generation);
    zn_json_add(out, "'ancestors':[");
    for (int i = 0; i < zn_identity_real_ancestors_n(&log->identity); i++)
        zn_json_add(out, "%s", id_text(log->identity.ancestors.ids[i]).text);
    zn_json_add(out, "]");
    if (log->metadata.bootstrap.has_yielded)
        zn_json_add(out, "'yielded':%hhd", log->metadata.bootstrap.has_yielded);
    put_members(log->members, true, out);
    const struct zn_program program = zn_raft_configuration_program(log->members);
    if (program.version != 0)
        zn_json_add(out, "'program':%s,'version':%u", program.name, program.version);
    if (program.is_transactional)
        zn_json_add(out, "'transactional':true");
    zn_json_add(out, "'term':%ju,'snapshot_index':%ju,'first_index':%ju,'last_index':%ju",
                log->term, log->snapshot.index, first_index(log), last_index(log));
}

static void put_summary_json(const struct zn_inspection *x, struct zn_text *out)
{
    zn_json_add(out, "{'v':1,'ok':%hhd,'kind':%s", x->is_valid, kinds[x->kind]);
    zn_json_add(out, "'logs':[");
    for (size_t i = 0; i < x->logs_n; i++) {
        zn_json_add(out, "{");
        put_log_json(&x->logs[i], out);
        zn_json_add(out, "'storage_id':%s}", id_text(x->logs[i].storage_id).text);
    }
    zn_json_add(out, "]");
    zn_json_add(out, "'files':[");
    for (const struct zn_inspected_file *f = x->files; f < x->files + x->files_n; f++)
        zn_json_add(out, "{'name':%s,'verdict':%s,'detail':%s}", f->name, verdicts[f->verdict],
                    f->detail);
    zn_json_add(out, "]");
}

/* ---- entries ---- */

static void put_effects(struct zn_effects effects, struct zn_text *out)
{
    if (effects.flags == ZN_EFFECTS_RETRY)
        zn_text_add(out, "a retry, which was not executed");
    else if (!(effects.flags & ZN_EFFECTS_LAST))
        zn_text_add(out, "staged");
    else if (effects.outcome.code < 0)
        zn_text_printf(out, "%s  ", zmqnet_error_name(effects.outcome.code));
    else
        zn_text_printf(out, "code %d  ", effects.outcome.code);
    zn_text_escaped(out, effects.outcome.reply, effects.outcome.reply_bytes);
    for (struct zn_write write; zn_write_take(&effects.writes, &write);) {
        zn_text_add(out, write.is_delete ? "\n    delete " : "\n    put ");
        zn_text_escaped(out, write.key, write.key_bytes);
        zn_text_add(out, write.is_delete ? "" : " = ");
        zn_text_escaped(out, write.value, write.value_bytes);
    }
}

static void put_effects_json(struct zn_effects effects, struct zn_text *out)
{
    if (effects.flags == ZN_EFFECTS_RETRY) {
        zn_json_add(out, "'retry':true");
    } else if (!(effects.flags & ZN_EFFECTS_LAST)) {
        zn_json_add(out, "'staged':true");
    } else {
        if (effects.outcome.code < 0)
            zn_json_add(out, "'aborted':%s", zmqnet_error_name(effects.outcome.code));
        else
            zn_json_add(out, "'code':%d", effects.outcome.code);
        zn_json_body(out, "reply", effects.outcome.reply, effects.outcome.reply_bytes);
    }
    zn_json_add(out, "'writes':[");
    for (struct zn_write write; zn_write_take(&effects.writes, &write);) {
        zn_json_add(out, "{");
        zn_json_body(out, "key", write.key, write.key_bytes);
        if (!write.is_delete)
            zn_json_body(out, "value", write.value, write.value_bytes);
        zn_json_add(out, "}");
    }
    zn_json_add(out, "]");
}

/* Returns false unless the command is a valid entry of a transactional log. */
static bool find_effects(const struct zn_inspected_log *log, const struct zn_raft_command *command,
                         struct zn_effects *effects)
{
    return zn_raft_configuration_program(log->members).is_transactional &&
           zn_effects_decode(command->body, command->bytes, effects);
}

/* `names_log`: there are several logs. */
static void put_entry(const struct zn_inspected_entry *entry, const struct zn_inspected_log *log,
                      bool names_log, struct zn_text *out)
{
    const struct zn_raft_command *command = entry->command;
    struct zn_effects effects;
    if (names_log)
        zn_text_printf(out, "%s  ", log->name[0] ? log->name : id_text(log->storage_id).text);
    zn_text_printf(out, "%ju  ", entry->index);
    if (entry->term != 0)
        zn_text_printf(out, "term %ju  ", entry->term);
    if (!command) {
        zn_text_add(out, "no-op");
    } else if (zn_raft_is_configuration(command)) {
        zn_text_add(out, "configuration  ");
        put_members(command, false, out);
    } else {
        zn_text_printf(out, "%s  ", ZN_ID(command->id));
        if (find_effects(log, command, &effects))
            put_effects(effects, out);
        else
            zn_text_escaped(out, command->body, command->bytes);
    }
    zn_text_add(out, "\n");
}

static void put_entry_json(const struct zn_inspected_entry *entry,
                           const struct zn_inspected_log *log, bool names_log, struct zn_text *out)
{
    const struct zn_raft_command *command = entry->command;
    struct zn_effects effects;
    zn_json_add(out, "{'v':1,'index':%ju,'term':%ju", entry->index, entry->term);
    if (names_log && log->names_log)
        zn_json_add(out, "'log':%s", log->name);
    if (names_log)
        zn_json_add(out, "'storage_id':%s", id_text(log->storage_id).text);
    if (zn_raft_is_configuration(command)) {
        put_members(command, true, out);
    } else if (command) {
        zn_json_add(out, "'id':%s,'bytes':%u", ZN_ID(command->id), command->bytes);
        if (find_effects(log, command, &effects))
            put_effects_json(effects, out);
        else
            zn_json_body(out, "message", command->body, command->bytes);
    }
    zn_json_add(out, "}\n");
}

/* Returns whether there is any. */
static bool print_entries_of(const struct zn_inspection *x, const struct zn_inspected_log *log,
                             bool json)
{
    bool has_any = false;
    for (size_t i = 0; i < log->entries_n && !zn_output_gone(); i++) {
        const struct zn_inspected_entry *entry = &log->entries[i];
        struct zn_text out = {0};
        if (entry->index < x->wanted_first || entry->index > x->wanted_last)
            continue;
        if (json)
            put_entry_json(entry, log, x->logs_n > 1, &out);
        else
            put_entry(entry, log, x->logs_n > 1, &out);
        zn_output_text(&out);
        has_any = true;
    }
    return has_any;
}

static void print_entries(const struct zn_inspection *x, const struct zn_options *o)
{
    const char *reason = "";
    bool has_any = false;
    for (size_t i = 0; i < x->logs_n; i++) {
        has_any |= print_entries_of(x, &x->logs[i], o->json);
        if (x->wanted_first <= x->logs[i].snapshot.index)
            reason = ", because they were compacted into a snapshot";
    }
    if (has_any)
        return;
    zn_output_warn("%s: none of the entries %s was found%s", o->args[0], o->entries, reason);
}

/* ---- records ---- */

static void print_record(const struct zmqnet_record *record, bool json)
{
    struct zn_text out = {0};
    if (json) {
        zn_json_add(&out, "{'v':1");
        zn_json_body(&out, "key", record->key, record->key_bytes);
        zn_json_body(&out, "value", record->value, record->value_bytes);
        zn_json_add(&out, "}\n");
    } else {
        zn_text_escaped(&out, record->key, record->key_bytes);
        zn_text_add(&out, "\t");
        zn_text_escaped(&out, record->value, record->value_bytes);
        zn_text_add(&out, "\n");
    }
    zn_output_text(&out);
}

/* Returns the exit code. */
static int print_records(const struct zn_options *o)
{
    zmqnet_backup *backup;
    struct zmqnet_diag diag;
    if (zmqnet_backup_open(&backup, o->args[0], &diag) != 0)
        return zn_command_problem(o, ZN_PROBLEM_FAILED, "", "%s", diag.text);
    struct zmqnet_record record = {0};
    while (!zn_output_gone() &&
           zmqnet_txn_next(backup->txn, &(struct zmqnet_key_range){0}, &record))
        print_record(&record, o->json);
    zmqnet_backup_close(&backup);
    return 0;
}

static void check_that_it_has_records(const struct zn_inspection *x, const struct zn_options *o)
{
    if (x->kind != ZN_INSPECTED_BACKUP)
        zn_command_fail(
            o, ZN_PROBLEM_USAGE, "take a backup with `zmqnet backup FILE`, and inspect that file",
            "%s: --records needs a backup, but this is a %s", o->args[0], kinds[x->kind]);
    if (x->is_valid && !zn_raft_configuration_program(x->logs[0].members).is_transactional)
        zn_command_fail(
            o, ZN_PROBLEM_USAGE, "leave out --records",
            "%s: the log is not transactional, so only its own program can read its state",
            o->args[0]);
}

/* ---- the command ---- */

static void inspect(const struct zn_options *o, struct zn_inspection *x)
{
    uint64_t first = 1;
    uint64_t last = 0;
    uint64_t updates_n = 0;
    if (o->entries)
        zn_command_range(o, o->entries, &first, &last);
    for (int tries = 1;; tries++) {
        struct zn_fault fault;
        *x = (struct zn_inspection){.wanted_first = first, .wanted_last = last};
        if (zn_inspect(x, o->args[0], &fault) != 0) {
            if (fault.error == 0 || fault.error == ENOENT)
                zn_command_fail(o, ZN_PROBLEM_USAGE,
                                "pass the path of a data directory or a backup. For a service, "
                                "pass the subdirectory `log` of its directory",
                                "%s: %s", o->args[0], fault.what);
            zn_command_fail(o, ZN_PROBLEM_FAILED, "", "%s: %s", o->args[0], fault.what);
        }
        if (x->is_valid || x->updates_n == updates_n || tries == TRIES)
            return;
        updates_n = x->updates_n;
        zn_inspection_free(x);
    }
}

int zn_cmd_inspect(const struct zn_options *o)
{
    struct zn_inspection x;
    struct zn_text out = {0};
    struct zn_problem problem = {0};
    inspect(o, &x);
    if (o->records)
        check_that_it_has_records(&x, o);
    if (!x.is_valid)
        zn_problem_set(&problem, ZN_PROBLEM_FAILED, "", "%s: some files did not pass verification",
                       o->args[0]);
    if (o->json) {
        put_summary_json(&x, &out);
        zn_problem_json_end(x.is_valid ? NULL : &problem, &out);
    } else {
        put_summary(&x, &out);
        if (o->entries || o->records)
            zn_text_add(&out, "\n");
    }
    zn_output_text(&out);
    if (o->entries)
        print_entries(&x, o);
    if (!x.is_valid)
        zn_output_problem(&problem);
    else if (o->records)
        problem.exit = print_records(o);
    zn_inspection_free(&x);
    return problem.exit;
}
