/* SPDX-License-Identifier: MIT */
#include "sim/managed/thief.h"

#include <assert.h>

#include "base/units.h"
#include "cluster/core/token.h"
#include "mesh/loop/manager.h"
#include "mesh/peers/json.h"
#include "mesh/peers/managed.h"
#include "sim/managed/documents.h"
#include "sim/managed/ledger.h"

#define ROUNDS 2
#define ROUND_MS 700

struct sim_stolen_key sim_steal_machine_key(const struct sim_host *host)
{
    struct sim_stolen_key key = {.owner = host->name};
    json_t *root = sim_documents_read(host);
    const json_t *managed = json_object_get(root, ZN_MANAGED_MEMBER);
    bool is_read = zn_json_read_key(json_object_get(managed, "secret_key"), key.secret);
    assert(is_read);
    json_decref(root);
    return key;
}

struct sim_stolen_key sim_steal_invitation(const char *text)
{
    struct sim_stolen_key key = {.owner = "invitation"};
    struct zn_token token;
    struct zmqnet_diag diag;
    int rc = zn_token_parse(text, &token, &diag);
    assert(rc == 0);
    memcpy(key.secret, token.secret_key, sizeof key.secret);
    return key;
}

/* An ordinary peers file with the present machines, in which the key belongs to its former owner.
 * A node with that file takes no notice of what the cluster module answers. */
static zmqnet_peers *forge_peers(const char *owner, const uint8_t public_key[ZN_KEY_BYTES])
{
    json_t *root = sim_documents_read(sim_fleet_any(NULL));
    json_t *replicas = json_object_get(root, "replicas");
    json_object_del(root, ZN_MANAGED_MEMBER);
    for (size_t i = json_array_size(replicas); i-- > 0;) {
        json_t *replica = json_array_get(replicas, i);
        const char *name = json_string_value(json_object_get(replica, "name"));
        if (strcmp(name, owner) == 0)
            json_array_remove(replicas, i);
        else
            json_object_set_new(replica, "address",
                                json_sprintf("%s:%d", name, ZMQNET_CLUSTER_PORT));
    }
    json_array_append_new(replicas, json_pack("{ss ss so}", "name", owner, "address",
                                              "operator:1000", "key", zn_json_key(public_key)));
    char *text = zn_json_to_text(root);
    zmqnet_peers *peers;
    int rc = zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL);
    assert(rc == 0);
    free(text);
    return peers;
}

static void ignore_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)node;
    (void)receipt;
    (void)arg;
}

static void ignore_result(const zmqnet_result *result, void *arg)
{
    (void)result;
    (void)arg;
}

/* `name` is NULL for a client. */
static zmqnet_node *open_node(const zmqnet_peers *peers, const struct zn_key_pair *keys,
                              const char *name)
{
    const struct zmqnet_options options = {.name = name, .listen = "0.0.0.0"};
    struct zmqnet_diag diag;
    zmqnet_node *node;
    int rc = zn_node_open_with_keys(&node, peers, keys, &options, &diag);
    assert(rc == 0);
    rc = zmqnet_start(node);
    assert(rc == 0);
    return node;
}

static void make_calls(zmqnet_node *node, const struct sim_credential *credential)
{
    const struct zmqnet_call to_any = {.timeout_ms = ROUND_MS, .quorum = 1};
    const struct zmqnet_raft_call append = {.timeout_ms = ROUND_MS};
    const struct sim_call *call = sim_ledger_call_new(NULL, credential);
    int rc =
        zmqnet_broadcast_async(node, &call->id, sizeof call->id, &to_any, ignore_receipt, NULL);
    assert(rc == 0);
    rc = zmqnet_raft_submit_async(node, sim_log_name(0), &call->id, sizeof call->id, &append,
                                  ignore_result, NULL);
    assert(rc == 0);
}

void sim_use_stolen_key(const struct sim_stolen_key *key)
{
    struct sim_credential *credential = sim_credential_new(key->owner);
    struct zn_key_pair keys = {0};
    sim_note(SIM_STORY, "THIEF", "tries the key of %s", key->owner);
    sim_credential_revoke(credential);
    memcpy(keys.secret_key, key->secret, sizeof key->secret);
    zn_key_derive(keys.public_key, keys.secret_key);
    zmqnet_peers *peers = forge_peers(key->owner, keys.public_key);
    zmqnet_node *replica = open_node(peers, &keys, key->owner);
    zmqnet_node *client = open_node(peers, &keys, NULL);
    for (int round = 0; round < ROUNDS; round++) {
        sim_sleep(ZN_MS);
        make_calls(replica, credential);
        make_calls(client, credential);
        sim_sleep(ROUND_MS * ZN_MS);
    }
    zmqnet_close(&client);
    zmqnet_close(&replica);
    zmqnet_peers_free(&peers);
}
