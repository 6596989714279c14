/* SPDX-License-Identifier: MIT */
#include "sim/managed/gate.h"

#include <inttypes.h>

#include "base/units.h"
#include "mesh/peers/managed.h"
#include "mesh/transport/exchange.h"
#include "os/clock.h"
#include "sim/kernel/memory.h"
#include "sim/managed/admission.h"
#include "sim/managed/documents.h"
#include "sim/managed/thief.h"
#include "sim/verdict.h"

constexpr uint64_t TIMEOUT_US = ZN_SECOND;
constexpr unsigned REQUESTS_PER_KEY = 2;

enum request {
    REQUEST_SYNC,
    REQUEST_PEERS,
    REQUEST_EDIT,
    REQUEST_FOREIGN_KEY, /* an edit of the keys of another machine */
    REQUEST_OPERATION,   /* only the local socket accepts it */
    REQUEST_ADMISSION,
    REQUESTS_N,
};

static const struct {
    const char *op;
    unsigned standings; /* a bit for each standing that may make the request */
} rules[REQUESTS_N] = {
    [REQUEST_SYNC] = {"sync", 1u << SIM_STANDING_MACHINE},
    [REQUEST_PEERS] = {"peers", 1u << SIM_STANDING_CLIENT},
    [REQUEST_EDIT] = {"forward", 1u << SIM_STANDING_MACHINE},
    [REQUEST_FOREIGN_KEY] = {"forward", 0},
    [REQUEST_OPERATION] = {"invite", 0},
    [REQUEST_ADMISSION] = {"admit", 1u << SIM_STANDING_INVITATION},
};

/* The machine that is asked. */
struct gate {
    const struct sim_host *host;
    const struct sim_key *key;
    const struct sim_roster *roster; /* its node uses this version, or a later one */
};

/* Returns the answer, or NULL if there is none. Takes over the request. */
static json_t *ask(const struct gate *gate, const struct sim_key *key, json_t *request)
{
    struct zn_key_pair keys = {};
    memcpy(keys.public_key, key->public_key, ZN_KEY_BYTES);
    memcpy(keys.secret_key, key->secret, ZN_KEY_BYTES);
    struct zn_exchange exchange = {};
    uint32_t address = gate->host->machine->address;
    snprintf(exchange.address, sizeof exchange.address, "10.0.%u.%u:%d", (address >> 8) & 255,
             address & 255, ZMQNET_CLUSTER_PORT);
    memcpy(exchange.key, gate->key->public_key, ZN_KEY_BYTES);

    char *text = zn_json_to_text(request);
    struct zn_blob body = {.refs = 1, .data = (uint8_t *)text, .bytes = strlen(text)};
    const struct zn_msg message = {.kind = ZN_CLUSTER, .body = &body};
    const struct zn_exchange_options options = {
        .keys = &keys, .message = &message, .until_us = zn_clock_us() + TIMEOUT_US};
    zn_exchange_run(&exchange, 1, &options);
    free(text);
    const struct zn_blob *blob = exchange.answer;
    json_t *answer = blob ? json_loadb((const char *)blob->data, blob->bytes, 0, nullptr) : nullptr;
    zn_blob_drop(&exchange.answer);
    return answer;
}

/* ---- requests ---- */

static json_t *new_key(void)
{
    uint8_t public_key[ZN_KEY_BYTES];
    uint8_t secret[ZN_KEY_BYTES];
    zn_key_pair_generate(public_key, secret);
    return zn_json_key(public_key);
}

/* Returns a random entry with one of these standings, or NULL. */
static const struct sim_entry *choose(const struct sim_roster *roster, unsigned standings)
{
    const struct sim_entry *chosen = nullptr;
    uint32_t n = 0;
    SIM_EACH_ENTRY (entry, roster)
        if ((standings & (1u << entry->standing)) && sim_one_in(++n))
            chosen = entry;
    return chosen;
}

/* Each applicant gives even an open invitation a reason to refuse: its key has been used, its name
 * is taken, or it lacks the cluster's services. Returns its entry if its key has been used. */
static const struct sim_entry *add_applicant(json_t *request, const struct gate *gate,
                                             const struct sim_entry *token)
{
    const struct sim_entry *known = nullptr;
    if (token && token->admitted && sim_one_in(3))
        known = sim_roster_find(gate->roster, token->admitted);
    else if (sim_one_in(3))
        known = choose(gate->roster, (1u << SIM_STANDING_MACHINE) | (1u << SIM_STANDING_RETIRED));
    bool admits_any_program =
        token && !token->admitted && (token->role == ZMQNET_ROLE_NONE || !sim_fleet_has_log());
    const char *name = admits_any_program || sim_one_in(4) ? gate->host->name : "stranger";
    json_object_set_new(request, "name", json_string(known ? known->name : name));
    json_object_set_new(request, "key", known ? zn_json_key(known->key->public_key) : new_key());
    json_object_set_new(request, "port", json_integer(ZMQNET_CLUSTER_PORT));
    /* The machine must take the invitation from the connection, and ignore this member. */
    const struct sim_entry *other = choose(gate->roster, 1u << SIM_STANDING_INVITATION);
    if (other)
        json_object_set_new(request, "invitation", zn_json_key(other->key->public_key));
    return known;
}

static json_t *new_request(enum request kind)
{
    json_t *request = json_pack("{ss}", "op", rules[kind].op);
    if (kind == REQUEST_EDIT)
        json_object_set_new(request, "edit",
                            json_pack("{ss ss}", "op", "revoke", "name", "nobody"));
    if (kind == REQUEST_FOREIGN_KEY) {
        const char *op = sim_one_in(2) ? "add_key" : "retire_key";
        json_object_set_new(request, "edit",
                            json_pack("{ss ss so}", "op", op, "name", "nobody", "key", new_key()));
    }
    return request;
}

/* ---- answers ---- */

static bool may_ask(const struct sim_roster *roster, const struct sim_key *key, enum request kind)
{
    const struct sim_entry *entry = roster ? sim_roster_find(roster, key) : nullptr;
    return entry && (rules[kind].standings & (1u << entry->standing));
}

/* After a recovery, an unknown key counts as retired. */
static bool gets_notice(const struct sim_roster *roster, const struct sim_key *key)
{
    const struct sim_entry *entry = sim_roster_find(roster, key);
    return entry ? entry->standing == SIM_STANDING_RETIRED : roster->parent_epoch != 0;
}

static json_int_t code_of(const json_t *answer)
{
    return json_integer_value(json_object_get(answer, "code"));
}

static const char *text_of(const json_t *answer)
{
    const char *text = json_string_value(json_object_get(answer, "text"));
    return text && *text ? text : "success";
}

static void check_right(const struct gate *gate, const struct sim_key *key, enum request kind,
                        const json_t *answer)
{
    const struct sim_roster *stored = sim_documents_roster(gate->host);
    const struct sim_entry *entry = sim_roster_find(gate->roster, key);
    const struct sim_entry_text who =
        entry ? sim_entry_text(entry) : (struct sim_entry_text){"an unknown key"};
    if (zn_json_is_set(answer, "is_notice")) {
        if (!gets_notice(gate->roster, key) && !gets_notice(stored, key))
            SIM_FAIL(CLUSTER, gate->host, "sends a notice to %s", who.text);
        return;
    }
    bool is_allowed = may_ask(gate->roster, key, kind) || may_ask(stored, key, kind);
    bool is_refused = code_of(answer) == ZMQNET_ESECURITY || code_of(answer) == ZMQNET_ENOMEM;
    bool is_dead = entry && entry->standing >= SIM_STANDING_RETIRED;
    if (is_dead || (!is_allowed && !is_refused))
        SIM_FAIL(REVOKED_KEY, gate->host, "answers `%s` from %s with: %s", rules[kind].op, who.text,
                 text_of(answer));
}

/* Only the machine that a token has admitted may repeat its request. Otherwise a used token or a
 * used key must not get as far as the checks of the name and the services. */
static void check_admission(const struct gate *gate, const struct sim_entry *token,
                            const struct sim_entry *applicant, const json_t *answer)
{
    bool is_retry = applicant && applicant->key == token->admitted &&
                    applicant->standing == SIM_STANDING_MACHINE;
    bool is_admitted = json_object_get(answer, "document") != nullptr;
    if (!is_retry &&
        (is_admitted || ((token->admitted || applicant) && code_of(answer) == ZMQNET_ECONFIG)))
        SIM_FAIL(CLUSTER, gate->host, "answers a false applicant for %s with: %s",
                 sim_entry_text(token).text, text_of(answer));
}

/* ---- a visit ---- */

struct visitor {
    const struct gate *gate;
    const struct sim_key *key;
    uintptr_t thread;
};

static void *visitor_main(void *arg)
{
    const struct visitor *visitor = arg;
    const struct gate *gate = visitor->gate;
    const struct sim_key *key = visitor->key;
    const struct sim_entry *token = key->is_of_token ? sim_roster_find(gate->roster, key) : nullptr;
    for (unsigned i = 0; i < REQUESTS_PER_KEY; i++) {
        enum request kind =
            key->is_of_token && i == 0 ? REQUEST_ADMISSION : sim_random_below(REQUESTS_N);
        json_t *request = new_request(kind);
        const struct sim_entry *applicant =
            kind == REQUEST_ADMISSION ? add_applicant(request, gate, token) : nullptr;
        json_t *answer = ask(gate, key, request);
        if (answer)
            check_right(gate, key, kind, answer);
        if (answer && token && kind == REQUEST_ADMISSION)
            check_admission(gate, token, applicant, answer);
        json_decref(answer);
    }
    return nullptr;
}

/* Whoever dials a former key of the machine may get the document, but may change nothing. */
static void try_former_key(const struct gate *gate)
{
    struct gate former = *gate;
    SIM_EACH_ENTRY (entry, gate->roster)
        if (entry->standing == SIM_STANDING_RETIRED && entry->key->host == gate->host)
            former.key = entry->key;
    if (former.key == gate->key)
        return;
    json_t *answer = ask(&former, gate->key, new_request(REQUEST_EDIT));
    if (code_of(answer) == ZMQNET_ENOPEER)
        SIM_FAIL(REVOKED_KEY, gate->host, "judges an edit that was sent to its former key");
    json_decref(answer);
}

/* A machine passes a version to its node only after it has stored it. */
static struct gate await_installation(const struct sim_host *host)
{
    const struct sim_wait wait = sim_wait_for(host);
    for (;;) {
        const struct gate gate = {
            .host = host,
            .key = sim_documents_key(host, SIM_MACHINE_DIR "/" ZN_MACHINE_FILE),
            .roster = sim_documents_roster(host),
        };
        json_t *answer = ask(&gate, gate.key, new_request(REQUEST_SYNC));
        uint64_t version = (uint64_t)json_integer_value(json_object_get(answer, "version"));
        json_decref(answer);
        if (version == gate.roster->version)
            return gate;
        sim_keep_waiting(&wait, "has stored version %" PRIu64 ", but does not use it",
                         gate.roster->version);
    }
}

/* The handlers and the logs have a gate of their own, which is the mesh. */
static void call_with_void_key(const struct sim_roster *roster)
{
    const struct sim_entry *entry =
        choose(roster, ~((1u << SIM_STANDING_MACHINE) | (1u << SIM_STANDING_CLIENT)));
    if (!entry || !entry->key->has_secret)
        return;
    bool is_of_machine = entry->standing == SIM_STANDING_RETIRED;
    struct sim_stolen_key key = {.owner = is_of_machine ? entry->name : "stranger"};
    memcpy(key.secret, entry->key->secret, sizeof key.secret);
    sim_use_stolen_key(&key);
}

void sim_gate_try_all_keys(void)
{
    const struct gate gate = await_installation(sim_fleet_any(nullptr));
    sim_note(SIM_STORY, "THIEF", "tries all keys at %s", gate.host->name);
    struct visitor *visitors = sim_alloc(sim_keyring_newest()->number * sizeof *visitors);
    size_t n = 0;
    for (const struct sim_key *key = sim_keyring_newest(); key; key = key->next)
        if (key->has_secret)
            visitors[n++] = (struct visitor){.gate = &gate, .key = key};
    for (size_t i = 0; i < n; i++)
        visitors[i].thread = sim_thread_start(visitor_main, &visitors[i]);
    for (size_t i = 0; i < n; i++)
        sim_thread_join(visitors[i].thread);
    sim_free(visitors);
    try_former_key(&gate);
    if (sim_one_in(5))
        call_with_void_key(gate.roster);
}
