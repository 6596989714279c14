/* SPDX-License-Identifier: MIT */
#include "cluster/state.h"

#include <errno.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "mesh/peers/keyed.h"

/* The file is written twice, because a machine that has lost its key must join again. The copy is
 * written first, so it is never older. */

static const char *const standings[] = {"unjoined", "joined", "removed", "superseded"};

void zn_state_clear(struct zn_machine_state *state)
{
    zn_key_pair_free(&state->keys);
    zn_key_pair_free(&state->next_keys);
    zn_key_pair_free(&state->join_keys);
}

enum zn_life zn_state_life(const struct zn_machine_state *state)
{
    const struct zn_document *document = &state->document;
    if (state->standing == ZN_UNJOINED)
        return ZN_LIFE_APPLYING;
    if (state->aside_id != 0)
        return ZN_LIFE_SWITCH_DUE;
    if (state->standing != ZN_JOINED)
        return ZN_LIFE_FENCED;
    if (state->restores)
        return ZN_LIFE_RESTORING;
    if (document->machines[zn_document_find(document, state->name)].phase == ZN_MACHINE_JOINING)
        return ZN_LIFE_CATCHING_UP;
    return state->awaits_set_up ? ZN_LIFE_NOT_SET_UP : ZN_LIFE_MEMBER;
}

bool zn_state_is_new_cluster(const struct zn_machine_state *state)
{
    const struct zn_document *document = &state->document;
    return state->standing == ZN_JOINED && document->machines_n == 1 &&
           document->clients_n + document->invitations_n + document->retired_n == 0;
}

/* ---- the peers file ---- */

/* The machines and the clients of a fenced machine's former cluster may still dial it. They are
 * refused like revoked clients, but they are no strangers. */
static json_t *list_former_keys(const struct zn_machine_state *state)
{
    const struct zn_document *document = &state->document;
    const size_t owners_n =
        state->standing == ZN_UNJOINED ? 0 : document->machines_n + document->clients_n;
    json_t *list = json_array();
    for (size_t i = 0; i < owners_n; i++) {
        const struct zn_keys *keys = i < document->machines_n
                                         ? &document->machines[i].keys
                                         : &document->clients[i - document->machines_n].keys;
        for (size_t k = 0; k < keys->n && json_array_size(list) < ZN_RETIRED_KEYS_MAX; k++)
            zn_json_append(&list, zn_json_key(keys->bytes[k]));
    }
    return list;
}

/* A superseded machine may have the only copy of some writes. It keeps its role, because only then
 * does it load its state, from which an operator can take a backup. */
static json_t *peers_of_outsider(const struct zn_machine_state *state)
{
    const struct zn_document *document = &state->document;
    enum zmqnet_role role = ZMQNET_ROLE_NONE;
    if (state->standing == ZN_SUPERSEDED &&
        zn_document_role(document, (size_t)zn_document_find(document, state->name)) ==
            ZMQNET_ROLE_MEMBER)
        role = ZMQNET_ROLE_MEMBER;
    json_t *root = json_object(), *replicas = json_array(), *replica = json_object();
    json_t *managed = zn_lineage_to_json(&(struct zn_lineage){0}), *joining = json_array();
    zn_json_put(&replica, "name", json_string(state->name));
    zn_json_put(&replica, "address", json_string(state->address));
    zn_json_put(&replica, "key", zn_json_key(state->keys->public_key));
    zn_json_put(&replica, "log", json_string(zmqnet_role_name(role)));
    zn_json_append(&replicas, replica);
    zn_json_append(&joining, json_string(state->name));
    zn_json_put(&managed, "joining", joining);
    zn_json_put(&managed, "revoked", list_former_keys(state));
    zn_json_put(&root, "replicas", replicas);
    zn_json_put(&root, ZN_MANAGED_MEMBER, managed);
    return root;
}

static json_t *peers_of(const struct zn_machine_state *state)
{
    if (state->standing != ZN_JOINED)
        return peers_of_outsider(state);
    return zn_document_to_peers(&state->document, (struct zn_audience){0}, true);
}

int zn_state_peers(const struct zn_machine_state *state, zmqnet_peers **peers)
{
    char *text = zn_json_to_text(peers_of(state));
    /* Every valid document gives a valid peers file, so only memory can be the problem. */
    int rc = text ? zmqnet_peers_parse(text, strlen(text), peers, NULL, 0, NULL) : ZMQNET_ENOMEM;
    free(text);
    return rc == 0 ? 0 : ZMQNET_ENOMEM;
}

/* ---- writing ---- */

/* In the order in which they are written. */
static const char *const files[] = {ZN_MACHINE_FILE_COPY, ZN_MACHINE_FILE};
#define FILES_N (sizeof files / sizeof *files)

static json_t *dropped_to_json(const struct zn_machine_state *state)
{
    json_t *list = json_array();
    for (size_t i = 0; i < state->dropped_n; i++) {
        json_t *object = json_object();
        zn_json_put(&object, "name", json_string(state->dropped[i].name));
        zn_json_put(&object, "key", zn_json_key(state->dropped[i].key));
        zn_json_put(&object, "address", json_string(state->dropped[i].address));
        zn_json_append(&list, object);
    }
    return list;
}

static void put_catalog(json_t **object, const struct zn_catalog *catalog)
{
    json_t *known = json_array(), *lost = json_array();
    ZN_EACH_LOG (row, catalog) {
        if (row->is_known)
            zn_json_append(&known, json_string(row->name));
        if (row->data == ZN_DATA_LOST)
            zn_json_append(&lost, json_string(row->name));
    }
    zn_json_put(object, "known_logs", known);
    zn_json_put(object, "lost_logs", lost);
}

static json_t *state_to_json(const struct zn_machine_state *state)
{
    json_t *object = json_object(), *former = json_array();
    for (size_t i = 0; i < state->keys->former_n; i++)
        zn_json_append(&former, zn_json_key(state->keys->former[i]));
    zn_json_put(&object, "standing", json_string(standings[state->standing]));
    zn_json_put(&object, "given_name", json_string(state->given_name));
    zn_json_put(&object, "listen_host", json_string(state->listen_host));
    zn_json_put(&object, "address", json_string(state->address));
    zn_json_put(&object, "former_secret_keys", former);
    if (state->next_keys)
        zn_json_put(&object, "next_secret_key", zn_json_key(state->next_keys->secret_key));
    if (state->join_keys)
        zn_json_put(&object, "join_secret_key", zn_json_key(state->join_keys->secret_key));
    zn_json_put(&object, "join_invitation", zn_json_key(state->join_invitation));
    zn_json_put(&object, "used_invitation", zn_json_key(state->used_invitation));
    zn_json_put(&object, "aside_id", zn_json_id(state->aside_id));
    zn_json_put(&object, "resets_system_log", json_boolean(state->resets_system_log));
    zn_json_put(&object, "wal_id", zn_json_id(state->wal_id));
    put_catalog(&object, &state->catalog);
    if (state->awaits_set_up)
        zn_json_put(&object, "awaits_set_up", json_true());
    zn_json_put(&object, "restores", json_boolean(state->restores));
    if (state->restores && state->restores_as_copy)
        zn_json_put(&object, "restores_as_copy", json_true());
    zn_json_put(&object, "dropped", dropped_to_json(state));
    if (state->rejected.n > 0)
        zn_json_put(&object, "rejected_epochs", zn_rejected_to_json(&state->rejected));
    if (state->standing == ZN_UNJOINED)
        return object;
    zn_json_put(&object, "document", zn_document_to_json(&state->document));
    zn_json_put(&object, "addresses",
                zn_document_addresses(&state->document, (struct zn_audience){0}));
    return object;
}

int zn_state_store(const struct zn_machine_state *state, const char *dir)
{
    json_t *root = peers_of(state);
    json_t *managed = json_object_get(root, ZN_MANAGED_MEMBER);
    int error = 0;
    if (json_object_set_new(managed, "machine", json_string(state->name)) != 0 ||
        json_object_set_new(managed, "state", state_to_json(state)) != 0)
        error = ENOMEM;
    for (size_t i = 0; i < FILES_N && error == 0; i++) {
        char path[PATH_MAX + sizeof "/" ZN_MACHINE_FILE_COPY];
        snprintf(path, sizeof path, "%s/%s", dir, files[i]);
        error = zn_keyed_peers_write(path, root, state->keys->secret_key);
    }
    json_decref(root);
    return error;
}

/* ---- reading ---- */

/* The functions of this section return 0, ZMQNET_ECONFIG or ZMQNET_ENOMEM. */

static int read_optional_keys(const json_t *value, struct zn_key_pair **keys)
{
    if (!value)
        return 0;
    *keys = zn_key_pair_new();
    if (!*keys)
        return ZMQNET_ENOMEM;
    if (!zn_json_read_key(value, (*keys)->secret_key))
        return ZMQNET_ECONFIG;
    zn_key_derive((*keys)->public_key, (*keys)->secret_key);
    return 0;
}

static bool read_lists(const json_t *object, struct zn_machine_state *state)
{
    const json_t *former = json_object_get(object, "former_secret_keys");
    const json_t *dropped = json_object_get(object, "dropped");
    struct zn_key_pair *keys = state->keys;
    if (json_array_size(former) > ZN_FORMER_KEYS_MAX || json_array_size(dropped) > ZN_MACHINES_MAX)
        return false;
    for (; keys->former_n < json_array_size(former); keys->former_n++)
        if (!zn_json_read_key(json_array_get(former, keys->former_n), keys->former[keys->former_n]))
            return false;
    for (; state->dropped_n < json_array_size(dropped); state->dropped_n++) {
        const json_t *element = json_array_get(dropped, state->dropped_n);
        struct zn_dropped_machine *machine = &state->dropped[state->dropped_n];
        if (!zn_json_get_name(element, "name", machine->name) ||
            !zn_json_read_key(json_object_get(element, "key"), machine->key) ||
            !zn_json_get_text(element, "address", machine->address, sizeof machine->address))
            return false;
    }
    return true;
}

static bool read_logs(const json_t *list, bool are_lost, struct zn_catalog *catalog)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *name = json_string_value(json_array_get(list, i));
        auto row = name && zn_name_is_valid(name) ? zn_catalog_add(catalog, name) : nullptr;
        if (!row)
            return false;
        if (are_lost)
            row->data = ZN_DATA_LOST;
        else
            row->is_known = true;
    }
    return true;
}

static bool read_membership(const json_t *object, struct zn_machine_state *state)
{
    const char *standing = json_string_value(json_object_get(object, "standing"));
    for (state->standing = ZN_UNJOINED; !standing || strcmp(standing, standings[state->standing]);)
        if (state->standing++ == ZN_SUPERSEDED)
            return false;
    if (state->standing == ZN_UNJOINED)
        return true;
    if (!zn_document_from_json(json_object_get(object, "document"), &state->document))
        return false;
    zn_document_set_addresses(&state->document, json_object_get(object, "addresses"));
    int self = zn_document_find(&state->document, state->name);
    return self >= 0 && self == zn_document_find_key(&state->document, state->keys->public_key);
}

static int decode(const json_t *managed, struct zn_machine_state *state)
{
    const json_t *object = json_object_get(managed, "state");
    struct zn_host_port address;
    zn_key_derive(state->keys->public_key, state->keys->secret_key);
    state->resets_system_log = zn_json_is_set(object, "resets_system_log");
    state->awaits_set_up = zn_json_is_set(object, "awaits_set_up");
    state->restores = zn_json_is_set(object, "restores");
    state->restores_as_copy = zn_json_is_set(object, "restores_as_copy");
    zn_rejected_merge(&state->rejected, json_object_get(object, "rejected_epochs"));
    bool is_valid =
        zn_json_get_name(managed, "machine", state->name) && state->name[0] &&
        zn_json_get_name(object, "given_name", state->given_name) &&
        zn_json_get_text(object, "listen_host", state->listen_host, sizeof state->listen_host) &&
        zn_json_get_text(object, "address", state->address, sizeof state->address) &&
        zn_host_port_parse(state->address, 0, &address) &&
        zn_json_read_key(json_object_get(object, "join_invitation"), state->join_invitation) &&
        zn_json_read_key(json_object_get(object, "used_invitation"), state->used_invitation) &&
        zn_json_read_id(json_object_get(object, "aside_id"), &state->aside_id) &&
        read_logs(json_object_get(object, "known_logs"), false, &state->catalog) &&
        (state->catalog.n == 0 ||
         zn_json_read_id(json_object_get(object, "wal_id"), &state->wal_id)) &&
        read_logs(json_object_get(object, "lost_logs"), true, &state->catalog) &&
        read_lists(object, state) && read_membership(object, state);
    int rc = is_valid ? 0 : ZMQNET_ECONFIG;
    if (rc == 0)
        rc = read_optional_keys(json_object_get(object, "next_secret_key"), &state->next_keys);
    if (rc == 0)
        rc = read_optional_keys(json_object_get(object, "join_secret_key"), &state->join_keys);
    return rc;
}

/* Returns like zn_state_load(). */
static int load_file(struct zn_machine_state *state, const char *dir, const char *name,
                     struct zmqnet_diag *diag)
{
    char path[PATH_MAX + sizeof "/" ZN_MACHINE_FILE_COPY];
    json_t *root;
    snprintf(path, sizeof path, "%s/%s", dir, name);
    zn_state_clear(state);
    memset(state, 0, sizeof *state);
    state->keys = zn_key_pair_new();
    if (!state->keys)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    int rc = zn_keyed_peers_read(path, &root, state->keys->secret_key, diag);
    if (rc == ZMQNET_ESYSTEM && (errno == ENOENT || errno == ENOTDIR))
        return 1;
    if (rc == 0)
        rc = decode(json_object_get(root, ZN_MANAGED_MEMBER), state);
    json_decref(root);
    if (rc == ZMQNET_ENOMEM)
        return zn_error_set(diag, rc, "out of memory");
    if (rc != ZMQNET_ECONFIG)
        return rc;
    return zn_error_set_for_path(diag, rc, path,
                                 " is damaged, or is from a later release. If you have no later "
                                 "release, move it and " ZN_MACHINE_FILE_COPY
                                 " away. A machine that was alone then "
                                 "continues with its data, and any other machine must join again");
}

bool zn_state_needs_repair(const char *dir)
{
    json_t *roots[FILES_N];
    bool is_damaged = false;
    for (size_t i = 0; i < FILES_N; i++) {
        char path[PATH_MAX + sizeof "/" ZN_MACHINE_FILE_COPY];
        uint8_t secret_key[ZN_KEY_BYTES];
        struct zmqnet_diag unread;
        snprintf(path, sizeof path, "%s/%s", dir, files[i]);
        is_damaged |= zn_keyed_peers_read(path, &roots[i], secret_key, &unread) != 0;
        zn_secret_wipe(secret_key, sizeof secret_key);
    }
    /* After a crash between the two writes, the state may have been loaded from either file. */
    is_damaged = is_damaged || !json_equal(roots[0], roots[1]);
    for (size_t i = 0; i < FILES_N; i++)
        json_decref(roots[i]);
    return is_damaged;
}

int zn_state_load(struct zn_machine_state *state, const char *dir, struct zmqnet_diag *diag)
{
    struct zmqnet_diag of_file, of_copy;
    int rc = load_file(state, dir, ZN_MACHINE_FILE, &of_file);
    if (rc == 0)
        return 0;
    bool may_be_damaged = rc == 1 || rc == ZMQNET_ECONFIG || rc == ZMQNET_ESYSTEM;
    int copy_rc = may_be_damaged ? load_file(state, dir, ZN_MACHINE_FILE_COPY, &of_copy) : 1;
    if (copy_rc == 0)
        return 0;
    zn_state_clear(state);
    memset(state, 0, sizeof *state);
    if (rc == 1 && copy_rc == 1)
        return 1;
    *diag = rc == 1 ? of_copy : of_file;
    return diag->code;
}
