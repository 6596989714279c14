/* SPDX-License-Identifier: MIT */
#include "documents.h"

#include "fuzz.h"

static void same_key(const uint8_t *a, const uint8_t *b)
{
    assert(memcmp(a, b, ZN_KEY_BYTES) == 0);
}

static void same_keys(const struct zn_keys *a, const struct zn_keys *b)
{
    assert(a->n == b->n);
    for (size_t i = 0; i < a->n; i++)
        same_key(a->bytes[i], b->bytes[i]);
}

static void same_lineage(const struct zn_lineage *a, const struct zn_lineage *b)
{
    assert(a->cluster_id == b->cluster_id && a->version == b->version);
    assert(a->epochs_n == b->epochs_n);
    assert(memcmp(a->epochs, b->epochs, a->epochs_n * sizeof *a->epochs) == 0);
}

void same_document(const struct zn_document *a, const struct zn_document *b)
{
    same_lineage(&a->lineage, &b->lineage);
    assert(a->machines_n == b->machines_n && a->clients_n == b->clients_n);
    assert(a->invitations_n == b->invitations_n && a->retired_n == b->retired_n);
    for (size_t i = 0; i < a->machines_n; i++) {
        const struct zn_machine *x = &a->machines[i], *y = &b->machines[i];
        assert(strcmp(x->name, y->name) == 0 && x->since == y->since);
        assert(x->role == y->role && x->phase == y->phase);
        assert(strcmp(x->first_address, y->first_address) == 0);
        assert(strcmp(x->address, y->address) == 0);
        same_keys(&x->keys, &y->keys);
    }
    for (size_t i = 0; i < a->clients_n; i++) {
        const struct zn_owner *x = &a->clients[i], *y = &b->clients[i];
        assert(strcmp(x->name, y->name) == 0 && x->may == y->may);
        same_keys(&x->keys, &y->keys);
    }
    for (size_t i = 0; i < a->invitations_n; i++) {
        const struct zn_invitation *x = &a->invitations[i], *y = &b->invitations[i];
        assert(x->role == y->role && x->issued_s == y->issued_s && x->is_used == y->is_used);
        same_key(x->key, y->key);
        if (x->is_used)
            same_key(x->admitted, y->admitted);
    }
    assert(a->logs.n == b->logs.n);
    for (size_t i = 0; i < a->logs.n; i++) {
        const struct zn_listed_log *x = &a->logs.at[i], *y = &b->logs.at[i];
        assert(strcmp(x->name, y->name) == 0 && x->is_orphan == y->is_orphan);
    }
    for (size_t i = 0; i < a->retired_n; i++) {
        const struct zn_retired_key *x = &a->retired[i], *y = &b->retired[i];
        assert(strcmp(x->name, y->name) == 0 && x->is_of_client == y->is_of_client);
        same_key(x->key, y->key);
    }
}

static void check_round_trip(const struct zn_document *document)
{
    static struct zn_document back;
    char *text = zn_json_to_text(zn_document_to_json(document));
    assert(text);
    json_t *json = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    bool is_valid = zn_document_from_json(json, &back);
    assert(is_valid);
    zn_document_keep_addresses(&back, document);
    same_document(document, &back);
    json_decref(json);
    free(text);
}

/* ZN_PROOF_NONE stands for a key that is refused. */
static void check_key(const struct zn_document *document, const zmqnet_peers *peers,
                      const uint8_t key[ZN_KEY_BYTES], enum zn_proof proof, size_t index)
{
    struct zn_principal who;
    bool is_known = zn_peers_owner(peers, key, &who);
    assert(zn_document_count_key(document, key) == 1);
    assert(is_known == (proof != ZN_PROOF_NONE));
    assert(!is_known || who.proof == proof);
    if (proof == ZN_PROOF_REPLICA || proof == ZN_PROOF_CLIENT)
        assert(who.index == (int)index);
    if (proof == ZN_PROOF_CLIENT)
        assert(who.may == document->clients[index].may);
}

/* Returns the hash of the file. */
static uint64_t check_peers_file(const struct zn_document *document, bool is_for_machine)
{
    const struct zn_audience audience = {.host = is_for_machine ? NULL : "fd00::1"};
    char *text = zn_json_to_text(zn_document_to_peers(document, audience, is_for_machine));
    zmqnet_peers *peers;
    size_t diags_n;
    assert(text);
    int rc = zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, &diags_n);
    assert(rc == 0 && diags_n == 0);
    assert(peers->managed.is_on && peers->security == ZMQNET_SECURITY_REQUIRED);
    assert(peers->n == document->machines_n && peers->clients_n == document->clients_n);
    same_lineage(&peers->managed.lineage, &document->lineage);
    for (size_t i = 0; i < document->machines_n; i++) {
        const struct zn_machine *machine = &document->machines[i];
        const struct zn_peers_replica *replica = &peers->replicas[i];
        assert(strcmp(replica->owner.name, machine->name) == 0);
        assert(replica->shown.role == zn_document_role(document, i));
        assert(replica->is_joining == (machine->phase == ZN_MACHINE_JOINING));
        for (size_t k = 0; k < machine->keys.n; k++)
            check_key(document, peers, machine->keys.bytes[k], ZN_PROOF_REPLICA, i);
    }
    for (size_t i = 0; i < document->clients_n; i++)
        check_key(document, peers, document->clients[i].keys.bytes[0], ZN_PROOF_CLIENT, i);
    for (size_t i = 0; i < document->invitations_n; i++)
        check_key(document, peers, document->invitations[i].key,
                  is_for_machine ? ZN_PROOF_INVITED : ZN_PROOF_NONE, 0);
    for (size_t i = 0; i < document->retired_n; i++) {
        bool gets_notice = is_for_machine && !document->retired[i].is_of_client;
        check_key(document, peers, document->retired[i].key,
                  gets_notice ? ZN_PROOF_RETIRED : ZN_PROOF_NONE, 0);
    }
    uint64_t hash = peers->hash;
    zmqnet_peers_free(&peers);
    free(text);
    return hash;
}

void check_document(const struct zn_document *document)
{
    check_round_trip(document);
    uint64_t of_machine = check_peers_file(document, true);
    uint64_t of_client = check_peers_file(document, false);
    assert(of_machine == of_client);
}
