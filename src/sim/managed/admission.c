/* SPDX-License-Identifier: MIT */
#include "sim/managed/admission.h"

#include <inttypes.h>

#include "base/units.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"

constexpr int64_t TOKEN_WINDOW_S = 3600;
constexpr size_t INVITATIONS_MAX = 32;

static struct version {
    struct version *next; /* the one that was stored before, in any epoch */
    uint64_t seen_us;
    struct sim_roster roster;
} * versions;

static struct request {
    struct request *next;
    enum sim_operation_kind kind;
    char name[ZN_NAME_MAX + 1]; /* of a machine or a client; for INVITE, of a role */
    bool is_stolen;
} * requests;

/* The version in each host's last attempt to store a document. */
static struct {
    uint64_t epoch, version;
} last_stores[SIM_REPLICAS_MAX];

/* ---- versions ---- */

/* A version has two rosters after all machines were reverted. The one stored last counts. */
static const struct version *find_version(uint64_t epoch, uint64_t number)
{
    const struct version *version = versions;
    while (version && (version->roster.epoch != epoch || version->roster.version != number))
        version = version->next;
    return version;
}

const struct sim_roster *sim_admission_roster(uint64_t epoch, uint64_t version)
{
    const struct version *found = find_version(epoch, version);
    return found ? &found->roster : nullptr;
}

const struct sim_entry *sim_admission_last_entry(const struct sim_key *key)
{
    const struct sim_entry *entry = nullptr;
    for (const struct version *version = versions; version && !entry; version = version->next)
        entry = sim_roster_find(&version->roster, key);
    return entry;
}

/* ---- requests ---- */

void sim_admission_allow(const struct sim_operation *operation, const struct sim_host *host)
{
    const char *name = operation->name ? operation->name : "";
    if (operation->kind == SIM_OPERATION_ROTATE || operation->kind == SIM_OPERATION_RECOVER)
        name = sim_fleet_identity(host)->name;
    struct request *request = sim_alloc(sizeof *request);
    request->next = requests;
    request->kind = operation->kind;
    request->is_stolen = operation->is_stolen;
    snprintf(request->name, sizeof request->name, "%s", name);
    requests = request;
}

static bool was_asked(enum sim_operation_kind kind, const char *name, bool is_stolen)
{
    for (const struct request *request = requests; request; request = request->next)
        if (request->kind == kind && request->is_stolen == is_stolen &&
            strcmp(request->name, name) == 0)
            return true;
    return false;
}

/* ---- clocks ---- */

struct span {
    int64_t from_s, to_s;
};

/* Returns bounds for all that the machines' wall clocks have shown since `since_us`. */
static struct span read_clocks(uint64_t since_us)
{
    struct span span = {INT64_MAX, INT64_MIN};
    SIM_EACH_REPLICA (host) {
        const struct sim_machine *machine = host->machine;
        bool was_set = machine->realtime_set_us > since_us;
        int64_t from_us = was_set ? machine->realtime_error_min_us : machine->realtime_error_us;
        int64_t to_us = was_set ? machine->realtime_error_max_us : machine->realtime_error_us;
        from_us += (int64_t)(SIM_EPOCH_US + sim_machine_to_local_us(machine, since_us));
        to_us += (int64_t)(SIM_EPOCH_US + sim_machine_to_local_us(machine, sim_now_us()) +
                           sim_machine_gained_us(machine));
        int64_t from_s = from_us / (int64_t)ZN_SECOND;
        int64_t to_s = (to_us / (int64_t)ZN_SECOND) + 1;
        span.from_s = from_s < span.from_s ? from_s : span.from_s;
        span.to_s = to_s > span.to_s ? to_s : span.to_s;
    }
    return span;
}

enum sim_expiry sim_admission_expiry(const struct sim_entry *invitation, uint64_t since_us)
{
    const struct span clocks = read_clocks(since_us);
    int64_t first_s = (int64_t)invitation->issued_s - TOKEN_WINDOW_S;
    int64_t last_s = (int64_t)invitation->issued_s + TOKEN_WINDOW_S;
    if (clocks.to_s < first_s || clocks.from_s > last_s)
        return SIM_EXPIRY_CERTAIN;
    return clocks.from_s < first_s || clocks.to_s > last_s ? SIM_EXPIRY_POSSIBLE : SIM_EXPIRY_NONE;
}

/* ---- edits ---- */

/* The step from one version to the next. */
struct step {
    const struct sim_host *host; /* the first machine that stores the new version */
    const struct sim_roster *before, *after;
    uint64_t since_us; /* the edit was computed after this time */
    struct sim_roster expected;
};

[[noreturn]] static void reject(const struct step *step, const struct sim_entry *entry,
                                const char *reason)
{
    SIM_FAIL(CLUSTER, step->host, "version %" PRIu64 " has %s, but %s", step->after->version,
             sim_entry_text(entry).text, reason);
}

#define REQUIRE(step, holds, entry, otherwise) ((holds) ? (void)0 : reject(step, entry, otherwise))

static size_t count(const struct sim_roster *roster, enum sim_standing standing, const char *name)
{
    size_t n = 0;
    SIM_EACH_ENTRY (entry, roster)
        n += entry->standing == standing && strcmp(entry->name, name) == 0;
    return n;
}

static void require_free_name(const struct step *step, const struct sim_entry *entry)
{
    REQUIRE(step,
            !sim_roster_find_name(step->before, SIM_STANDING_MACHINE, entry->name) &&
                !sim_roster_find_name(step->before, SIM_STANDING_CLIENT, entry->name),
            entry, "that name is taken");
}

static void retire_key(struct step *step, const struct sim_entry *owner)
{
    struct sim_entry entry = {.key = owner->key, .standing = SIM_STANDING_RETIRED};
    if (owner->standing == SIM_STANDING_CLIENT)
        entry.standing = SIM_STANDING_REVOKED;
    memcpy(entry.name, owner->name, sizeof entry.name);
    sim_roster_erase(&step->expected, owner->key);
    if (owner->phase != ZN_MACHINE_STOLEN) /* nobody has the key that replaced the stolen one */
        sim_roster_add(&step->expected, &entry);
}

static void retire_machine(struct step *step, const char *name)
{
    SIM_EACH_ENTRY (entry, step->before)
        if (entry->standing == SIM_STANDING_MACHINE && strcmp(entry->name, name) == 0)
            retire_key(step, entry);
}

static void set_phase(struct step *step, const char *name, enum zn_machine_phase phase)
{
    SIM_EACH_ENTRY (entry, &step->expected)
        if (entry->standing == SIM_STANDING_MACHINE && strcmp(entry->name, name) == 0)
            entry->phase = phase;
}

static void cancel_invitations(struct step *step)
{
    for (const struct sim_entry *entry;
         (entry = sim_roster_find_name(&step->expected, SIM_STANDING_INVITATION, ""));)
        sim_roster_erase(&step->expected, entry->key);
}

/* The leader may delete an expired invitation at any time, and a used one if it needs the room. */
static void delete_spent_invitations(struct step *step)
{
    bool is_full = count(step->before, SIM_STANDING_INVITATION, "") == INVITATIONS_MAX;
    SIM_EACH_ENTRY (entry, step->before) {
        if (entry->standing != SIM_STANDING_INVITATION || sim_roster_find(step->after, entry->key))
            continue;
        if ((is_full && entry->admitted) ||
            sim_admission_expiry(entry, step->since_us) != SIM_EXPIRY_NONE)
            sim_roster_erase(&step->expected, entry->key);
    }
}

static void invite(struct step *step, const struct sim_entry *invitation)
{
    const char *role =
        invitation->role == ZN_ROLE_DEFAULT ? "" : zmqnet_role_name(invitation->role);
    const struct span clocks = read_clocks(step->since_us);
    int64_t issued_s = (int64_t)invitation->issued_s;
    REQUIRE(step, was_asked(SIM_OPERATION_INVITE, role, false), invitation, "nobody asked for it");
    REQUIRE(step, clocks.from_s <= issued_s && issued_s <= clocks.to_s, invitation,
            "no clock has shown that time");
    REQUIRE(step, !invitation->admitted, invitation, "that invitation is new");
    sim_roster_add(&step->expected, invitation);
}

static void admit(struct step *step, const struct sim_entry *joiner)
{
    const struct sim_key *key = joiner->key;
    REQUIRE(step, key->invitation && strcmp(key->host->name, joiner->name) == 0, joiner,
            "no machine of that name has asked to join with that key");
    const struct sim_entry *found = sim_roster_find(step->before, key->invitation);
    REQUIRE(step, found && found->standing == SIM_STANDING_INVITATION, joiner,
            "its token is cancelled, or is of another cluster");
    REQUIRE(step, !found->admitted, joiner, "its token was already used");
    REQUIRE(step, sim_admission_expiry(found, step->since_us) != SIM_EXPIRY_CERTAIN, joiner,
            "its token has expired");
    require_free_name(step, joiner);

    SIM_EACH_ENTRY (entry, &step->expected)
        if (entry->key == found->key)
            entry->admitted = key;
    struct sim_entry machine = *joiner;
    machine.role = found->role;
    machine.phase = ZN_MACHINE_JOINING;
    machine.since = step->after->version;
    sim_roster_add(&step->expected, &machine);
}

static void promote(struct step *step, const struct sim_entry *machine)
{
    auto stored = &last_stores[machine->key->host->number];
    REQUIRE(step, stored->epoch == step->before->epoch && stored->version >= step->before->version,
            machine, "that machine has not stored the previous version");
    set_phase(step, machine->name, ZN_MACHINE_SETTLED);
}

static void begin_removal(struct step *step, const struct sim_entry *machine)
{
    REQUIRE(step, was_asked(SIM_OPERATION_REMOVE, machine->name, false), machine,
            "nobody asked for its removal");
    set_phase(step, machine->name, ZN_MACHINE_LEAVING);
}

static void remove_stolen(struct step *step, const struct sim_entry *old,
                          const struct sim_entry *replacement)
{
    REQUIRE(step, was_asked(SIM_OPERATION_REMOVE, old->name, true), replacement,
            "nobody has reported a theft");
    REQUIRE(step, !replacement->key->has_secret, replacement, "that key can still be used");
    retire_machine(step, old->name);
    struct sim_entry machine = *old;
    machine.key = replacement->key;
    machine.phase = ZN_MACHINE_STOLEN;
    sim_roster_add(&step->expected, &machine);
    cancel_invitations(step);
}

static void add_key(struct step *step, const struct sim_entry *old, const struct sim_entry *added)
{
    REQUIRE(step, was_asked(SIM_OPERATION_ROTATE, old->name, false), added,
            "nobody asked for a rotation");
    REQUIRE(step, added->key->host && added->key->host == old->key->host, added,
            "that machine has not stored the secret");
    REQUIRE(step, old->phase < ZN_MACHINE_LEAVING, added, "that machine is being removed");
    REQUIRE(step, count(step->before, SIM_STANDING_MACHINE, old->name) == 1, added,
            "that machine already has two keys");
    struct sim_entry machine = *old;
    machine.key = added->key;
    sim_roster_add(&step->expected, &machine);
}

static void end_rotation(struct step *step, const struct sim_entry *old)
{
    const struct sim_entry *kept =
        sim_roster_find_name(step->after, SIM_STANDING_MACHINE, old->name);
    REQUIRE(step, kept->key->was_used, kept, "that machine has not switched to it");
    retire_key(step, old);
}

static void grant(struct step *step, const struct sim_entry *client)
{
    REQUIRE(step,
            was_asked(SIM_OPERATION_GRANT, client->name, false) &&
                client->right == ZMQNET_RIGHT_SEND,
            client, "nobody asked for that grant");
    require_free_name(step, client);
    sim_roster_add(&step->expected, client);
}

static void revoke_client(struct step *step, const struct sim_entry *client)
{
    if (was_asked(SIM_OPERATION_REVOKE, client->name, false))
        retire_key(step, client);
}

/* A theft may be reported after its machine has been removed. */
static void cancel_after_late_theft(struct step *step)
{
    if (sim_roster_find_name(step->after, SIM_STANDING_INVITATION, ""))
        return;
    SIM_EACH_ENTRY (entry, step->before)
        if (entry->standing == SIM_STANDING_RETIRED &&
            !sim_roster_find_name(step->before, SIM_STANDING_MACHINE, entry->name) &&
            was_asked(SIM_OPERATION_REMOVE, entry->name, true))
            cancel_invitations(step);
}

/* The next two functions apply the edit that explains the entry, and return false if none does. */

/* `entry` has a key that the previous version lacks. */
static bool apply_addition(struct step *step, const struct sim_entry *entry)
{
    const struct sim_entry *old =
        sim_roster_find_name(step->before, SIM_STANDING_MACHINE, entry->name);
    if (entry->standing == SIM_STANDING_INVITATION)
        invite(step, entry);
    else if (entry->standing == SIM_STANDING_CLIENT)
        grant(step, entry);
    else if (entry->standing != SIM_STANDING_MACHINE)
        return false;
    else if (!old || old->since != entry->since)
        admit(step, entry);
    else if (entry->phase == ZN_MACHINE_STOLEN)
        remove_stolen(step, old, entry);
    else
        add_key(step, old, entry);
    return true;
}

/* `old` is an entry of the previous version. */
static bool apply_change(struct step *step, const struct sim_entry *old)
{
    const struct sim_entry *now = sim_roster_find(step->after, old->key);
    bool stays = now && now->standing == old->standing;
    if (old->standing == SIM_STANDING_CLIENT && !stays) {
        revoke_client(step, old);
        return true;
    }
    if (old->standing != SIM_STANDING_MACHINE)
        return false;
    if (!stays && old->phase >= ZN_MACHINE_LEAVING)
        retire_machine(step, old->name);
    else if (!stays && sim_roster_find_name(step->after, SIM_STANDING_MACHINE, old->name))
        end_rotation(step, old);
    else if (stays && old->phase < ZN_MACHINE_LEAVING && now->phase == ZN_MACHINE_LEAVING)
        begin_removal(step, now);
    else if (stays && old->phase == ZN_MACHINE_JOINING && now->phase == ZN_MACHINE_SETTLED)
        promote(step, now);
    else
        return false;
    return true;
}

/* A version contains one edit. */
static void apply_edit(struct step *step)
{
    delete_spent_invitations(step);
    SIM_EACH_ENTRY (entry, step->after)
        if (!sim_roster_find(step->before, entry->key) && apply_addition(step, entry))
            return;
    SIM_EACH_ENTRY (entry, step->before)
        if (apply_change(step, entry))
            return;
    cancel_after_late_theft(step);
}

static void recover(struct step *step)
{
    const char *survivor = sim_fleet_identity(step->host)->name;
    if (!was_asked(SIM_OPERATION_RECOVER, survivor, false))
        SIM_FAIL(CLUSTER, step->host, "begins an epoch, but nobody asked it to recover");
    cancel_invitations(step);
    SIM_EACH_ENTRY (entry, step->before)
        if (entry->standing == SIM_STANDING_MACHINE && strcmp(entry->name, survivor) != 0)
            retire_key(step, entry);
    SIM_EACH_ENTRY (entry, &step->expected) {
        if (entry->standing != SIM_STANDING_MACHINE)
            continue;
        entry->role = ZN_ROLE_DEFAULT;
        entry->phase = ZN_MACHINE_SETTLED;
        entry->since = step->after->version;
    }
}

/* ---- checking a version ---- */

static void compare(const struct step *step)
{
    const struct sim_entry *surplus = sim_roster_find_surplus(step->after, &step->expected);
    const struct sim_entry *missing = sim_roster_find_surplus(&step->expected, step->after);
    if (surplus) {
        missing = sim_roster_find(&step->expected, surplus->key);
        SIM_FAIL(CLUSTER, step->host, "version %" PRIu64 " has %s, but the model has %s",
                 step->after->version, sim_entry_text(surplus).text,
                 missing ? sim_entry_text(missing).text : "no such key");
    }
    if (missing)
        SIM_FAIL(CLUSTER, step->host, "version %" PRIu64 " lacks %s", step->after->version,
                 sim_entry_text(missing).text);
}

static void check_step(const struct sim_host *host, const struct sim_roster *after)
{
    static struct step step; /* too large for the stack of a thread */
    const struct version *previous = find_version(after->epoch, after->version - 1);
    bool is_recovery = !previous;
    if (is_recovery)
        previous = find_version(after->parent_epoch, after->version - 1);
    if (!previous)
        SIM_FAIL(CLUSTER, host, "stores version %" PRIu64 ", which has no predecessor",
                 after->version);
    step.host = host;
    step.before = &previous->roster;
    step.after = after;
    step.since_us = previous->seen_us;
    step.expected = previous->roster;
    if (is_recovery)
        recover(&step);
    else
        apply_edit(&step);
    compare(&step);
}

/* Takes the version with this roster out of the list. Returns NULL if the roster is new. */
static struct version *unlink_known(const struct sim_roster *roster)
{
    for (struct version **link = &versions; *link; link = &(*link)->next) {
        struct version *version = *link;
        const struct sim_roster *known = &version->roster;
        if (known->epoch == roster->epoch && known->version == roster->version &&
            known->entries_n == roster->entries_n && !sim_roster_find_surplus(roster, known)) {
            *link = version->next;
            return version;
        }
    }
    return nullptr;
}

void sim_admission_check_store(const struct sim_host *host, const struct zn_document *document)
{
    static struct sim_roster roster;
    sim_roster_read(&roster, document);
    struct version *version = unlink_known(&roster);
    if (!version) {
        bool is_new_cluster = roster.version == 1 && roster.entries_n == 1;
        if (!is_new_cluster)
            check_step(host, &roster);
        version = sim_alloc(sizeof *version);
        version->seen_us = sim_now_us();
        version->roster = roster;
    }
    version->next = versions;
    versions = version;
    last_stores[host->number].epoch = roster.epoch;
    last_stores[host->number].version = roster.version;
}
