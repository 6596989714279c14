/* SPDX-License-Identifier: MIT */
#include "sim/managed/roster.h"

#include <assert.h>
#include <inttypes.h>

#include "mesh/peers/managed.h"
#include "sim/verdict.h"

void sim_roster_add(struct sim_roster *roster, const struct sim_entry *entry)
{
    assert(roster->entries_n < SIM_ROSTER_MAX);
    roster->entries[roster->entries_n++] = *entry;
}

void sim_roster_erase(struct sim_roster *roster, const struct sim_key *key)
{
    const struct sim_entry *entry = sim_roster_find(roster, key);
    assert(entry);
    roster->entries[entry - roster->entries] = roster->entries[--roster->entries_n];
}

static void add_named(struct sim_roster *roster, const uint8_t key[ZN_KEY_BYTES], const char *name,
                      struct sim_entry entry)
{
    entry.key = sim_keyring_find(key);
    snprintf(entry.name, sizeof entry.name, "%s", name);
    sim_roster_add(roster, &entry);
}

void sim_roster_read(struct sim_roster *roster, const struct zn_document *document)
{
    const struct zn_lineage *lineage = &document->lineage;
    roster->epoch = lineage->epochs[lineage->epochs_n - 1];
    roster->parent_epoch = lineage->epochs_n > 1 ? lineage->epochs[lineage->epochs_n - 2] : 0;
    roster->version = lineage->version;
    roster->entries_n = 0;
    for (size_t i = 0; i < document->machines_n; i++) {
        const struct zn_machine *machine = &document->machines[i];
        const struct sim_entry entry = {.standing = SIM_STANDING_MACHINE,
                                        .role = machine->role,
                                        .phase = machine->phase,
                                        .since = machine->since};
        for (size_t k = 0; k < machine->keys.n; k++)
            add_named(roster, machine->keys.bytes[k], machine->name, entry);
    }
    for (size_t i = 0; i < document->clients_n; i++) {
        const struct zn_owner *client = &document->clients[i];
        add_named(roster, client->keys.bytes[0], client->name,
                  (struct sim_entry){.standing = SIM_STANDING_CLIENT, .right = client->may});
    }
    for (size_t i = 0; i < document->invitations_n; i++) {
        const struct zn_invitation *invitation = &document->invitations[i];
        struct sim_entry entry = {.standing = SIM_STANDING_INVITATION,
                                  .role = invitation->role,
                                  .issued_s = invitation->issued_s};
        if (invitation->is_used)
            entry.admitted = sim_keyring_find(invitation->admitted);
        add_named(roster, invitation->key, "", entry);
    }
    for (size_t i = 0; i < document->retired_n; i++) {
        const struct zn_retired_key *retired = &document->retired[i];
        const struct sim_entry entry = {.standing = retired->is_of_client ? SIM_STANDING_REVOKED
                                                                          : SIM_STANDING_RETIRED};
        add_named(roster, retired->key, retired->name, entry);
    }
}

/* ---- lookups ---- */

const struct sim_entry *sim_roster_find(const struct sim_roster *roster, const struct sim_key *key)
{
    SIM_EACH_ENTRY (entry, roster)
        if (entry->key == key)
            return entry;
    return nullptr;
}

const struct sim_entry *sim_roster_find_name(const struct sim_roster *roster,
                                             enum sim_standing standing, const char *name)
{
    SIM_EACH_ENTRY (entry, roster)
        if (entry->standing == standing && strcmp(entry->name, name) == 0)
            return entry;
    return nullptr;
}

static bool is_same(const struct sim_entry *a, const struct sim_entry *b)
{
    return a->standing == b->standing && strcmp(a->name, b->name) == 0 && a->role == b->role &&
           a->phase == b->phase && a->since == b->since && a->right == b->right &&
           a->issued_s == b->issued_s && a->admitted == b->admitted;
}

const struct sim_entry *sim_roster_find_surplus(const struct sim_roster *roster,
                                                const struct sim_roster *other)
{
    SIM_EACH_ENTRY (entry, roster) {
        const struct sim_entry *match = sim_roster_find(other, entry->key);
        if (!match || !is_same(entry, match))
            return entry;
    }
    return nullptr;
}

struct sim_entry_text sim_entry_text(const struct sim_entry *entry)
{
    static const char *const phases[] = {"joining", "settled", "leaving", "stolen"};
    const char *role = entry->role == ZN_ROLE_DEFAULT ? "any role" : zmqnet_role_name(entry->role);
    struct sim_entry_text phrase;
    size_t used = (size_t)snprintf(phrase.text, sizeof phrase.text, "key %u ", entry->key->number);
    char *rest = phrase.text + used;
    size_t size = sizeof phrase.text - used;
    switch (entry->standing) {
    case SIM_STANDING_MACHINE:
        snprintf(rest, size, "as the machine %s (%s, %s, since version %" PRIu64 ")", entry->name,
                 role, phases[entry->phase], entry->since);
        break;
    case SIM_STANDING_CLIENT:
        snprintf(rest, size, "as the client %s (%s)", entry->name, zmqnet_right_name(entry->right));
        break;
    case SIM_STANDING_INVITATION:
        snprintf(rest, size, "as %s invitation (%s, issued at %" PRIu64 ")",
                 entry->admitted ? "a used" : "an open", role, entry->issued_s);
        break;
    case SIM_STANDING_RETIRED: snprintf(rest, size, "as a retired key of %s", entry->name); break;
    case SIM_STANDING_REVOKED: snprintf(rest, size, "as the revoked key of %s", entry->name); break;
    }
    return phrase;
}

/* ---- the peers file ---- */

/* A run has fewer machines than ZN_DEFAULT_VOTERS, so a machine with the default role votes. */
static enum zmqnet_role invited_role(const struct sim_entry *machine)
{
    return machine->role == ZN_ROLE_DEFAULT ? ZMQNET_ROLE_MEMBER : machine->role;
}

static bool has_two_members(const struct sim_roster *roster)
{
    const char *first = nullptr;
    SIM_EACH_ENTRY (entry, roster) {
        if (entry->standing != SIM_STANDING_MACHINE || entry->phase != ZN_MACHINE_SETTLED ||
            invited_role(entry) != ZMQNET_ROLE_MEMBER)
            continue;
        if (first && strcmp(first, entry->name) != 0)
            return true;
        first = entry->name;
    }
    return false;
}

/* Only a settled machine votes, and a witness votes only beside two members. */
static enum zmqnet_role present_role(const struct sim_roster *roster,
                                     const struct sim_entry *machine)
{
    enum zmqnet_role role = invited_role(machine);
    if (machine->phase >= ZN_MACHINE_LEAVING)
        return ZMQNET_ROLE_NONE;
    if (role == ZMQNET_ROLE_WITNESS &&
        (machine->phase == ZN_MACHINE_JOINING || !has_two_members(roster)))
        return ZMQNET_ROLE_NONE;
    if (role == ZMQNET_ROLE_MEMBER && machine->phase == ZN_MACHINE_JOINING)
        return ZMQNET_ROLE_OBSERVER;
    return role;
}

static bool is_text(const json_t *object, const char *member, const char *text)
{
    const char *value = json_string_value(json_object_get(object, member));
    return value && strcmp(value, text) == 0;
}

/* The comparison of a peers file with its roster. */
struct comparison {
    const struct sim_roster *roster;
    const struct sim_host *host;
    size_t keys_n; /* of the file, so far */
};

/* `owner` is the replica or the client that has the key, or NULL. */
static void compare_key(struct comparison *comparison, const json_t *text,
                        enum sim_standing standing, const json_t *owner)
{
    uint8_t key[ZN_KEY_BYTES];
    const struct sim_entry *entry = nullptr;
    if (zn_json_read_key(text, key))
        entry = sim_roster_find(comparison->roster, sim_keyring_find(key));
    if (!entry)
        SIM_FAIL(CLUSTER, comparison->host, "its peers file has a key that its document lacks");
    bool agrees = entry->standing == standing && (!owner || is_text(owner, "name", entry->name));
    if (agrees && standing == SIM_STANDING_MACHINE)
        agrees = is_text(owner, "log", zmqnet_role_name(present_role(comparison->roster, entry)));
    if (agrees && standing == SIM_STANDING_CLIENT)
        agrees = is_text(owner, "may", zmqnet_right_name(entry->right));
    if (!agrees)
        SIM_FAIL(CLUSTER, comparison->host, "its peers file has other rights for %s",
                 sim_entry_text(entry).text);
    comparison->keys_n++;
}

static void compare_keys(struct comparison *comparison, const json_t *keys,
                         enum sim_standing standing, const json_t *owner)
{
    for (size_t i = 0; i < json_array_size(keys); i++)
        compare_key(comparison, json_array_get(keys, i), standing, owner);
}

void sim_roster_check_peers(const struct sim_roster *roster, const struct sim_host *host,
                            const json_t *file)
{
    struct comparison comparison = {.roster = roster, .host = host};
    const json_t *replicas = json_object_get(file, "replicas");
    const json_t *clients = json_object_get(file, "clients");
    const json_t *guests = json_object_get(file, ZN_MANAGED_MEMBER);
    for (size_t i = 0; i < json_array_size(replicas); i++) {
        const json_t *replica = json_array_get(replicas, i);
        compare_keys(&comparison, json_object_get(replica, "key"), SIM_STANDING_MACHINE, replica);
    }
    for (size_t i = 0; i < json_array_size(clients); i++) {
        const json_t *client = json_array_get(clients, i);
        compare_key(&comparison, json_object_get(client, "key"), SIM_STANDING_CLIENT, client);
    }
    compare_keys(&comparison, json_object_get(guests, "invited"), SIM_STANDING_INVITATION, nullptr);
    compare_keys(&comparison, json_object_get(guests, "retired"), SIM_STANDING_RETIRED, nullptr);
    compare_keys(&comparison, json_object_get(guests, "revoked"), SIM_STANDING_REVOKED, nullptr);
    if (comparison.keys_n != roster->entries_n)
        SIM_FAIL(CLUSTER, host, "its peers file has %zu keys, but its document has %zu",
                 comparison.keys_n, roster->entries_n);
}
