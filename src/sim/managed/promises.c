/* SPDX-License-Identifier: MIT */
#include "sim/managed/promises.h"

#include <string.h>

#include "sim/managed/admission.h"
#include "sim/managed/documents.h"
#include "sim/verdict.h"

/* The invitation may already have been deleted, if the clock of a new leader is wrong. */
static void check_invited(const struct sim_operation *operation, const struct sim_host *host)
{
    const struct sim_key *key = sim_keyring_learn_token(operation->token);
    const struct sim_entry *entry = sim_admission_last_entry(key);
    if (!entry)
        SIM_FAIL(CLUSTER, host, "returns a token that no machine has stored");
    if (entry->role == ZN_ROLE_DEFAULT
            ? operation->name != nullptr
            : !operation->name || strcmp(operation->name, zmqnet_role_name(entry->role)) != 0)
        SIM_FAIL(CLUSTER, host, "was asked for another role than %s", sim_entry_text(entry).text);
}

static void check_granted(const struct sim_operation *operation, const struct sim_host *host,
                          const struct sim_roster *now)
{
    const struct sim_entry *entry = sim_roster_find(now, sim_documents_key(host, operation->path));
    if (!entry || entry->standing != SIM_STANDING_CLIENT ||
        strcmp(entry->name, operation->name) != 0)
        SIM_FAIL(CLUSTER, host, "the grant for %s has a key that is not that client's",
                 operation->name);
}

/* During a rotation that was already running, the operation retires one of the two keys. */
static void check_rotated(const struct sim_host *host, const struct sim_roster *before,
                          const struct sim_roster *now)
{
    SIM_EACH_ENTRY (old, before)
        if (old->standing == SIM_STANDING_MACHINE && old->key->host == host &&
            sim_roster_find(now, old->key)->standing == SIM_STANDING_RETIRED)
            return;
    SIM_FAIL(CLUSTER, host, "has rotated its key, but no key is retired");
}

/* Checks that no machine of `now` still accepts a key of the machine or the client `name`. */
static void check_known_everywhere(const struct sim_roster *now, enum sim_standing standing,
                                   const char *name)
{
    SIM_EACH_ENTRY (machine, now) {
        if (machine->standing != SIM_STANDING_MACHINE || machine->phase == ZN_MACHINE_STOLEN)
            continue;
        const struct sim_roster *stored = sim_documents_roster(machine->key->host);
        const struct sim_entry *entry =
            stored ? sim_roster_find_name(stored, standing, name) : nullptr;
        if (entry && entry->phase != ZN_MACHINE_STOLEN)
            SIM_FAIL(REVOKED_KEY, machine->key->host,
                     "still has %s, although its revocation is called complete",
                     sim_entry_text(entry).text);
    }
}

static void check_removed(const struct sim_operation *operation, const struct sim_host *host,
                          const struct sim_roster *before, const struct sim_roster *now)
{
    const struct sim_entry *entry =
        sim_roster_find_name(now, SIM_STANDING_MACHINE, operation->name);
    if (entry)
        SIM_FAIL(CLUSTER, host, "reports a removal, but the cluster still has %s",
                 sim_entry_text(entry).text);
    if (!operation->is_stolen)
        return;
    check_known_everywhere(now, SIM_STANDING_MACHINE, operation->name);
    /* A failed attempt to invite may commit during the removal, but yields no token. */
    SIM_EACH_ENTRY (old, before)
        if (old->key->is_of_token && sim_roster_find(now, old->key))
            SIM_FAIL(CLUSTER, host, "has removed a stolen machine, but the cluster still has %s",
                     sim_entry_text(old).text);
}

/* A machine that has removed itself learns the last version from another machine, and need not have
 * stored it. */
static const struct sim_host *best_informed(const struct sim_host *best)
{
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && sim_documents_at(host).version > sim_documents_at(best).version)
            best = host;
    return best;
}

void sim_promises_check(const struct sim_operation *operation, const struct sim_host *host,
                        const struct sim_roster *before)
{
    const bool has_left =
        operation->kind == SIM_OPERATION_REMOVE && strcmp(operation->name, host->name) == 0;
    const struct sim_roster *now = sim_documents_roster(has_left ? best_informed(host) : host);
    if (!now) /* the machine is fenced */
        return;
    if (operation->kind == SIM_OPERATION_INVITE)
        check_invited(operation, host);
    else if (operation->kind == SIM_OPERATION_GRANT)
        check_granted(operation, host, now);
    else if (operation->kind == SIM_OPERATION_REVOKE)
        check_known_everywhere(now, SIM_STANDING_CLIENT, operation->name);
    else if (operation->kind == SIM_OPERATION_ROTATE && before)
        check_rotated(host, before, now);
    else if (operation->kind == SIM_OPERATION_REMOVE && before)
        check_removed(operation, host, before, now);
}
