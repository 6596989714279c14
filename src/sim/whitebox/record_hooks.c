/* SPDX-License-Identifier: MIT */
#include "sim/record_hooks.h"

#include <assert.h>

#include "base/hook.h"
#include "log/apply/state_machine.h"

ZN_DECLARE_REAL(zn_records_open);
ZN_DECLARE_REAL(zn_state_machine_apply);
ZN_DECLARE_REAL(zn_state_machine_apply_tail);
ZN_DECLARE_REAL(zn_state_machine_load);

/* With the limit of production, only transactions of several MiB would be staged. */
void zn_records_open(struct zn_records *records, struct zn_records_quota *quota,
                     size_t entry_bytes_max)
{
    uint32_t staged_bytes = sim_world.plan->staged_bytes;
    real_zn_records_open(records, quota, staged_bytes > 0 ? staged_bytes : entry_bytes_max);
}

static struct sim_effects describe(const struct zn_state_machine *machine, uint64_t index,
                                   const struct zn_raft_entry *entry)
{
    struct zn_effects effects = {0};
    (void)zn_effects_decode(entry->command->body, entry->command->bytes, &effects);
    return (struct sim_effects){
        .entry.index = index,
        .entry.id = entry->command->id,
        .entry.term = entry->term,
        .entry.log_id = machine->group_id,
        .entry.version = machine->version,
        .entry.time_us = entry->time_us,
        .is_first = (effects.flags & ZN_EFFECTS_FIRST) != 0,
        .is_last = (effects.flags & ZN_EFFECTS_LAST) != 0,
        .is_staged = !(effects.flags & (ZN_EFFECTS_LAST | ZN_EFFECTS_RETRY)),
        .resets_time = (effects.flags & ZN_EFFECTS_RESETS_TIME) != 0,
        .code = effects.outcome.code,
        .reply = effects.outcome.reply,
        .reply_bytes = effects.outcome.reply_bytes,
    };
}

int zn_state_machine_apply(struct zn_state_machine *machine, uint64_t index,
                           const struct zn_raft_entry *entry, zmqnet_result *result)
{
    const struct sim_record_observer *observer = sim_world.subject->records;
    zmqnet_txn *txn = zn_state_machine_txn(machine);
    if (!txn || !entry->command || zn_raft_is_configuration(entry->command))
        return real_zn_state_machine_apply(machine, index, entry, result);
    const struct sim_effects effects = describe(machine, index, entry);
    if (!observer->before_entry(machine->options->arg, &effects, txn))
        return ZMQNET_EAPPLY;
    int rc = real_zn_state_machine_apply(machine, index, entry, result);
    if (rc == 0)
        observer->after_entry(machine->options->arg, &effects, txn);
    return rc;
}

int zn_state_machine_apply_tail(struct zn_state_machine *machine, struct zn_fault *fault)
{
    zmqnet_txn *txn = zn_state_machine_txn(machine);
    int rc = real_zn_state_machine_apply_tail(machine, fault);
    if (rc == 0 && txn)
        sim_world.subject->records->after_entry(machine->options->arg, &(struct sim_effects){0},
                                                txn);
    return rc;
}

int zn_state_machine_load(struct zn_state_machine *machine, const struct zn_raft_snapshot *snapshot,
                          bool must_replace, struct zn_fault *fault)
{
    const struct sim_record_observer *observer = sim_world.subject->records;
    zmqnet_txn *txn = zn_state_machine_txn(machine);
    const struct zmqnet_snapshot shown = {snapshot->index, machine->group_id, machine->version};
    if (txn && observer->before_load)
        observer->before_load(machine->options->arg, &shown);
    int rc = real_zn_state_machine_load(machine, snapshot, must_replace, fault);
    if (txn)
        observer->after_load(machine->options->arg, &shown, rc == 0 ? txn : NULL);
    return rc;
}

void sim_records_spoil(zmqnet_txn *txn, const char *key, uint64_t value)
{
    struct zn_kv *old = NULL;
    struct zn_kv *record = zn_kv_new(key, (uint16_t)strlen(key), &value, sizeof value);
    bool is_done = record && zn_tree_put(txn->tree, record, &old);
    assert(is_done); /* the recipes that spoil a state suspend all faults */
    zn_kv_drop(&old);
}
