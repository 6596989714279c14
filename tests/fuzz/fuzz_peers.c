/* SPDX-License-Identifier: MIT */
/*
 * The peers file. The input is its text: good or bad, but never both, and bad with a sentence for
 * every error. What was read is written as a file of the plainest form, which must be read as the same
 * mesh.
 */
#include "fuzz.h"

#include <stdio.h>

#include "base/limits.h"
#include "mesh/peers/json.h"
#include "mesh/peers/parse.h"
#include "mesh/peers/peers.h"

#define DIAGS_MAX 8
#define MEMBERS_BY_DEFAULT 7

static void diags_check(int rc, const struct zmqnet_diag *diags, size_t n)
{
    size_t errors = 0;
    for (size_t i = 0; i < n && i < DIAGS_MAX; i++) {
        const struct zmqnet_diag *d = &diags[i];
        size_t bytes = strnlen(d->text, sizeof d->text);
        assert(bytes > 0 && bytes < sizeof d->text && zn_utf8_valid(d->text, bytes));
        assert(!strchr(d->text, '\n') && d->line >= 0 && d->column >= 0);
        assert((d->line == 0) == (d->column == 0));
        assert(d->code == 0 || d->code == ZMQNET_ECONFIG);
        errors += d->code != 0;
    }
    assert(rc == 0 || rc == ZMQNET_ECONFIG);
    assert(rc == 0 ? errors == 0 : errors > 0 || n > DIAGS_MAX);
}

static void replica_check(const zmqnet_peers *peers, size_t i)
{
    const struct zmqnet_replica *r = zmqnet_peers_get(peers, i);
    char endpoint[ZN_HOST_MAX + 16];
    bool brackets = strchr(r->host, ':') != NULL;
    snprintf(endpoint, sizeof endpoint, "tcp://%s%s%s:%u", brackets ? "[" : "", r->host,
             brackets ? "]" : "", (unsigned)r->port);
    assert(strcmp(endpoint, r->endpoint) == 0);
    assert(r->name[0] && strlen(r->name) <= ZN_NAME_MAX && strlen(r->host) <= ZN_HOST_MAX);
    assert(zmqnet_peers_find(peers, r->name) == (int)i);
    assert(r->port > 0);
}

/* Returns a new object with those of the named members that `object` has. */
static json_t *copy_members(const json_t *object, const char *const *names)
{
    json_t *copy = json_object();
    for (; *names; names++)
        if (json_object_get(object, *names))
            json_object_set(copy, *names, json_object_get(object, *names));
    return copy;
}

/* The same mesh in another order and in other words. The order stays if it decides the roles. The
 * machines of a managed cluster all move to one address, because its hashes cover no address. */
static char *write_plain(const zmqnet_peers *peers)
{
    static const char *const of_root[] = {"clients",         "logs", "mesh", "security",
                                          ZN_MANAGED_MEMBER, NULL};
    static const char *const of_replica[] = {"name", "key", "log", "lead", "zone", NULL};
    struct zn_diagnostics unread = {0};
    json_t *root, *replicas = json_array();
    int rc = zn_peers_json(peers->text, peers->text_bytes, &unread, &root);
    assert(rc == 0);
    for (size_t i = 0; i < peers->n; i++) {
        const char *address = zmqnet_peers_get(peers, i)->endpoint + strlen("tcp://");
        json_t *replica =
            copy_members(json_array_get(json_object_get(root, "replicas"), i), of_replica);
        zn_json_put(&replica, "address", json_string(peers->managed.is_on ? "moved:1" : address));
        json_array_insert_new(replicas, peers->n <= MEMBERS_BY_DEFAULT ? 0 : i, replica);
    }
    json_t *plain = copy_members(root, of_root);
    zn_json_put(&plain, "replicas", replicas);
    json_decref(root);
    return zn_json_to_text(plain);
}

static void read_back(const zmqnet_peers *peers)
{
    zmqnet_peers *same;
    char *text = write_plain(peers);
    assert(text);
    int rc = zmqnet_peers_parse(text, strlen(text), &same, NULL, 0, NULL);
    assert(rc == 0 && same->hash == peers->hash && same->n == peers->n);
    assert(same->names_hash == peers->names_hash && same->keys_hash == peers->keys_hash);
    zmqnet_peers_free(&same);
    free(text);
}

static void managed_check(const zmqnet_peers *peers)
{
    const struct zn_managed *managed = &peers->managed;
    assert(peers->security != ZMQNET_SECURITY_MOVING && peers->joining_n <= peers->n);
    assert((managed->lineage.cluster_id == 0) == (managed->lineage.epochs_n == 0));
    for (size_t i = 0; i < managed->guests_n; i++) {
        struct zn_principal who;
        bool is_known = zn_peers_owner(peers, managed->guests[i].key, &who);
        assert(is_known && (who.proof < ZN_PROOF_INVITED || who.may == ZMQNET_RIGHT_NONE));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct zmqnet_diag diags[DIAGS_MAX];
    zmqnet_peers *peers, *again;
    size_t found, found_again;
    const char *text = n > 0 ? (const char *)data : "";
    int rc = zmqnet_peers_parse(text, n, &peers, diags, DIAGS_MAX, &found);
    int rc_again = zmqnet_peers_parse(text, n, &again, NULL, 0, &found_again);
    assert(rc == rc_again && found == found_again && !peers == !again && (rc == 0) == (peers != 0));
    diags_check(rc, diags, found);
    if (rc != 0)
        return 0;
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++)
        replica_check(peers, i);
    if (peers->managed.is_on)
        managed_check(peers);
    read_back(peers);
    zmqnet_peers_free(&peers);
    zmqnet_peers_free(&again);
    return 0;
}
