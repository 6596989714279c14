/* SPDX-License-Identifier: MIT */
/*
 * What a managed cluster reads from outside. The first byte of the input says what the rest is:
 *
 *     t  the text of a token
 *     b  the bytes of a token. The target adds the checksum and the encoding
 *     d  the JSON of a document
 *     e  lines of JSON, which are applied to a cluster with three machines. A line with the member
 *        "op" is an edit. A line with "from" is that machine's answer to a sync. A line with
 *        "recover" is a recovery by that machine, and a line with "document" replaces the document.
 *        Any other line asks for a second step.
 *
 * A line may also set "wall_s". If it has the member "down", the view is first replaced by a view in
 * which every log agrees with the document, and all machines outside of that set have answered.
 * A key may be written as a small number, so that the fuzzer can easily repeat and change keys.
 */
#include "base/host_port.h"
#include "documents.h"
#include "fuzz.h"

#include <sodium.h>

#include "base/le64.h"
#include "cluster/core/edit.h"
#include "cluster/core/token.h"

#define CHECKSUM_BYTES 4
#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING

static void check_diag(const struct zmqnet_diag *diag)
{
    size_t bytes = strnlen(diag->text, sizeof diag->text);
    assert(diag->code < 0 && bytes > 0 && bytes < sizeof diag->text);
    assert(zn_utf8_valid(diag->text, bytes) && !strchr(diag->text, '\n'));
}

/* ---- tokens ---- */

static void check_address(const char *text)
{
    struct zn_host_port address, again;
    char written[ZN_ENDPOINT_MAX + 1];
    bool is_valid = zn_host_port_parse(text, 0, &address);
    assert(is_valid && address.port != 0);
    zn_host_port_write(&address, written);
    is_valid = zn_host_port_parse(written, 0, &again);
    assert(is_valid && again.port == address.port && strcmp(again.host, address.host) == 0);
}

static void try_token(const char *text)
{
    struct zn_token token, back;
    struct zmqnet_diag diag = {0};
    char written[ZMQNET_TOKEN_MAX];
    int rc = zn_token_parse(text, &token, &diag);
    if (rc != 0) {
        assert(rc == ZMQNET_EINVAL && sodium_is_zero(token.secret_key, ZN_KEY_BYTES));
        check_diag(&diag);
        return;
    }
    assert(token.contacts_n >= 1 && token.contacts_n <= ZN_TOKEN_CONTACTS_MAX);
    zn_token_write(&token, written);
    rc = zn_token_parse(written, &back, &diag);
    assert(rc == 0 && back.cluster_id == token.cluster_id && back.contacts_n <= token.contacts_n);
    assert(memcmp(back.secret_key, token.secret_key, ZN_KEY_BYTES) == 0);
    for (size_t i = 0; i < token.contacts_n; i++)
        check_address(token.contacts[i].address);
    for (size_t i = 0; i < back.contacts_n; i++) {
        assert(strcmp(back.contacts[i].address, token.contacts[i].address) == 0);
        assert(memcmp(back.contacts[i].key, token.contacts[i].key, ZN_KEY_BYTES) == 0);
    }
}

static void try_token_bytes(const uint8_t *data, size_t n)
{
    size_t size = sodium_base64_ENCODED_LEN(n + CHECKSUM_BYTES, BASE64);
    uint8_t *bytes = malloc(n + crypto_hash_sha256_BYTES);
    char *text = malloc(size);
    assert(bytes && text);
    memcpy(bytes, data, n);
    crypto_hash_sha256(bytes + n, data, n);
    try_token(sodium_bin2base64(text, size, bytes, n + CHECKSUM_BYTES, BASE64));
    free(text);
    free(bytes);
}

/* ---- documents ---- */

static const uint8_t *key_of(uint64_t number)
{
    static uint8_t key[ZN_KEY_BYTES];
    zn_le64_put(key, number);
    return key;
}

static bool is_key_member(const char *name)
{
    return strcmp(name, "key") == 0 || strcmp(name, "keys") == 0 ||
           strcmp(name, "invitation") == 0 || strcmp(name, "admitted") == 0;
}

/* Replaces the numbers that stand for keys. */
static void expand_keys(json_t *json, bool holds_keys)
{
    const char *name;
    size_t i;
    json_t *value;
    json_array_foreach(json, i, value)
    {
        if (holds_keys && json_is_integer(value))
            json_array_set_new(json, i, zn_json_key(key_of((uint64_t)json_integer_value(value))));
        else
            expand_keys(value, false);
    }
    json_object_foreach(json, name, value)
    {
        if (is_key_member(name) && json_is_integer(value))
            json_object_set_new(json, name,
                                zn_json_key(key_of((uint64_t)json_integer_value(value))));
        else
            expand_keys(value, is_key_member(name));
    }
}

static json_t *parse(const char *text, size_t n)
{
    json_t *json = json_loadb(text, n, 0, NULL);
    expand_keys(json, false);
    return json;
}

static bool read_document(const json_t *json, struct zn_document *document)
{
    if (!zn_document_from_json(json, document))
        return false;
    zn_document_set_addresses(document, json_object_get(json, "addresses"));
    for (size_t i = 0; i < document->machines_n; i++)
        check_address(document->machines[i].address);
    check_document(document);
    return true;
}

/* ---- edits ---- */

struct world {
    struct zn_document document, next;
    struct zn_cluster_view view;
    struct zn_edit_facts facts;
    uint64_t random; /* takes the place of random ids and keys */
};

static void view_from_document(struct world *w, uint64_t down)
{
    const struct zn_document *document = &w->document;
    uint64_t all = zn_machine_bit(document->machines_n) - 1, running = all & ~down;
    uint64_t members = zn_document_with_role(document, ZMQNET_ROLE_MEMBER);
    w->view = (struct zn_cluster_view){.answered = running, .current = running, .logs_n = 2};
    w->view.logs[0] = w->view.logs[1] = (struct zn_log_view){
        .name = "seats",
        .program = "seats",
        .caught_up = running,
        .executing = running,
        .intact = running,
        .leader = members & running ? __builtin_ctzll(members & running) : -1,
        .term = 1,
        .members = all & ~zn_document_with_role(document, ZMQNET_ROLE_NONE),
        .voters = members | zn_document_with_role(document, ZMQNET_ROLE_WITNESS),
        .is_committed = true,
        .version = 1,
    };
    stpcpy(w->view.logs[1].name, ZN_SYSTEM_LOG);
}

static void world_begin(struct world *w)
{
    static const char *const names[] = {"a", "b", "c"};
    struct zn_machine machine = {.name = "a", .keys.n = 1, .address = "127.0.0.1:1"};
    zn_edit_create(&w->document, &machine, 1, 1);
    for (size_t i = 0; i < 3; i++) {
        w->document.machines[i] = w->document.machines[0];
        stpcpy(w->document.machines[i].name, names[i]);
        memcpy(w->document.machines[i].keys.bytes[0], key_of(1 + i), ZN_KEY_BYTES);
    }
    w->document.machines_n = 3;
    w->facts = (struct zn_edit_facts){.view = &w->view, .wall_s = 5000};
    w->random = 1;
    view_from_document(w, 0);
}

static void add_answer(struct world *w, size_t machine, const json_t *answer)
{
    const struct zn_cluster_view *view = &w->view;
    struct zn_lineage lineage;
    if (!zn_lineage_from_json(answer, &lineage))
        lineage = w->document.lineage;
    enum zn_news news =
        zn_view_judge(&lineage, &w->document.lineage, zn_json_is_set(answer, "is_notice"));
    assert(news <= ZN_NEWS_DOCUMENT || lineage.cluster_id == w->document.lineage.cluster_id);
    zn_view_add(&w->view, &w->document, machine, &lineage, json_object_get(answer, "logs"));
    assert(view->logs_n <= sizeof view->logs / sizeof *view->logs);
    assert(!(view->current & ~view->answered));
    assert(!zn_view_has_leaders(view) || zn_view_has_majorities(view));
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++) {
        assert(zn_view_find(view, log->name) == log);
        assert(zn_name_is_valid(log->name) && zn_name_is_valid(log->program));
        assert(!(log->voters & ~log->members) && log->members >> w->document.machines_n == 0);
        assert(log->leader < 0 || (view->answered & zn_machine_bit((size_t)log->leader)));
        assert(!zn_view_has_all_writes(&w->document, log, machine) ||
               __builtin_popcountll(log->voters) <= 2);
    }
}

/* A key that a machine or a client has lost must be retired, and a retired key must stay so. */
static void check_keys_are_kept(const struct zn_document *last, const struct zn_document *next)
{
    if (next->retired_n == ZN_RETIRED_KEYS_MAX)
        return;
    for (const struct zn_machine *m = last->machines; m < last->machines + last->machines_n; m++)
        for (size_t k = 0; m->phase != ZN_MACHINE_STOLEN && k < m->keys.n; k++)
            assert(zn_document_count_key(next, m->keys.bytes[k]) == 1);
    for (size_t i = 0; i < last->clients_n; i++)
        assert(zn_document_count_key(next, last->clients[i].keys.bytes[0]) == 1);
    for (size_t i = 0; i < last->retired_n; i++)
        assert(memcmp(last->retired[i].key, next->retired[i].key, ZN_KEY_BYTES) == 0);
}

/* As in a machine, the view is void once the document has changed. */
static void commit(struct world *w, enum zn_kinship kinship)
{
    assert(zn_lineage_compare(&w->next.lineage, &w->document.lineage) == kinship);
    assert(kinship != ZN_KIN_NEWER || w->next.lineage.version == w->document.lineage.version + 1);
    check_document(&w->next);
    check_keys_are_kept(&w->document, &w->next);
    w->document = w->next;
    memset(&w->view, 0, sizeof w->view);
}

static void check_admission(const struct world *w, const struct zn_edit *edit)
{
    int index = zn_document_find_invitation(&w->document, edit->invitation);
    assert(index >= 0);
    const struct zn_invitation *invitation = &w->document.invitations[index];
    int64_t age_s = (int64_t)w->facts.wall_s - (int64_t)invitation->issued_s;
    assert(!invitation->is_used && w->next.invitations[index].is_used);
    assert(w->facts.wall_s == 0 || llabs(age_s) <= ZN_TOKEN_WINDOW_S);
    assert(zn_document_with_role(&w->next, ZMQNET_ROLE_MEMBER) ==
           zn_document_with_role(&w->document, ZMQNET_ROLE_MEMBER));
}

static void try_edit(struct world *w, const json_t *request)
{
    struct zn_edit edit;
    struct zmqnet_diag diag = {0};
    if (!zn_edit_from_json(request, &edit))
        return;
    w->next = w->document;
    enum zn_edit_verdict verdict = zn_edit_apply(&w->next, &edit, &w->facts, &diag);
    if (verdict > ZN_VERDICT_CHANGED)
        check_diag(&diag);
    if (verdict != ZN_VERDICT_CHANGED)
        return;
    assert(zn_view_has_majorities(&w->view));
    assert(w->next.machines_n == w->document.machines_n + (edit.kind == ZN_EDIT_ADMIT));
    if (edit.kind == ZN_EDIT_ADMIT)
        check_admission(w, &edit);
    assert(!edit.is_stolen || w->next.invitations_n == 0);
    commit(w, ZN_KIN_NEWER);
    /* Repeating an edit must neither change the document again, nor be refused. */
    verdict = zn_edit_apply(&w->next, &edit, &w->facts, &diag);
    assert(verdict != ZN_VERDICT_CHANGED && verdict != ZN_VERDICT_REFUSED);
}

static void try_step(struct world *w)
{
    w->next = w->document;
    if (!zn_edit_take_step(&w->next, &w->facts)) {
        same_document(&w->next, &w->document);
        return;
    }
    assert(zn_edit_has_open_step(&w->document, w->facts.view, w->facts.wall_s));
    commit(w, ZN_KIN_NEWER);
}

static void try_recovery(struct world *w, size_t machine)
{
    const struct zn_lineage *lineage = &w->document.lineage;
    uint64_t epoch = ++w->random;
    if (epoch == lineage->epochs[lineage->epochs_n - 1])
        epoch = ++w->random;
    w->next = w->document;
    zn_edit_recover(&w->next, machine, epoch);
    assert(w->next.machines_n == 1 && w->next.clients_n == w->document.clients_n);
    commit(w, ZN_KIN_DESCENDANT);
}

static void run_line(struct world *w, const json_t *line)
{
    uint64_t number, last = w->document.machines_n - 1;
    if (zn_json_get_number(line, "wall_s", UINT32_MAX, &number))
        w->facts.wall_s = number;
    if (zn_json_get_number(line, "down", UINT64_MAX, &number))
        view_from_document(w, number);
    crypto_hash_sha256(w->facts.unusable_key, key_of(++w->random), ZN_KEY_BYTES);
    if (json_object_get(line, "op")) {
        try_edit(w, line);
    } else if (zn_json_get_number(line, "from", last, &number)) {
        add_answer(w, (size_t)number, line);
    } else if (zn_json_get_number(line, "recover", last, &number)) {
        try_recovery(w, (size_t)number);
    } else if (read_document(json_object_get(line, "document"), &w->next)) {
        w->document = w->next;
        memset(&w->view, 0, sizeof w->view);
    } else {
        try_step(w);
    }
}

static void run_lines(struct world *w, const char *text)
{
    world_begin(w);
    while (*text) {
        size_t n = strcspn(text, "\n");
        json_t *line = parse(text, n);
        if (line)
            run_line(w, line);
        json_decref(line);
        text += n + (text[n] == '\n');
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static struct world world;
    if (n == 0)
        return 0;
    char *text = calloc(1, n);
    assert(text);
    memcpy(text, data + 1, n - 1);
    if (data[0] == 't') {
        try_token(text);
    } else if (data[0] == 'b') {
        try_token_bytes(data + 1, n - 1);
    } else if (data[0] == 'd') {
        json_t *json = parse(text, n - 1);
        (void)read_document(json, &world.document);
        json_decref(json);
    } else {
        run_lines(&world, text);
    }
    free(text);
    return 0;
}
