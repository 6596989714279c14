/* SPDX-License-Identifier: MIT */
#include "cluster/core/document.h"

#include "base/host_port.h"

/* A release refuses a document in a later format, because its edits would drop what it does not
 * know. */
#define FORMAT 1
#define TIME_MAX_S (UINT64_C(1) << 52)

static const char *const phase_names[] = {"joining", "settled", "leaving", "stolen"};

static bool is_same_key(const uint8_t *a, const uint8_t *b)
{
    return memcmp(a, b, ZN_KEY_BYTES) == 0;
}

/* ---- lookups ---- */

int zn_document_find(const struct zn_document *document, const char *name)
{
    for (size_t i = 0; i < document->machines_n; i++)
        if (strcmp(document->machines[i].name, name) == 0)
            return (int)i;
    return -1;
}

int zn_listed_logs_find(const struct zn_listed_logs *logs, const char *name)
{
    for (size_t i = 0; i < logs->n; i++)
        if (strcmp(logs->at[i].name, name) == 0)
            return (int)i;
    return -1;
}

void zn_listed_logs_erase(struct zn_listed_logs *logs, const char *name)
{
    const int index = zn_listed_logs_find(logs, name);
    if (index >= 0)
        logs->at[index] = logs->at[--logs->n];
}

int zn_document_find_key(const struct zn_document *document, const uint8_t key[ZN_KEY_BYTES])
{
    for (size_t i = 0; i < document->machines_n; i++)
        if (zn_keys_have(&document->machines[i].keys, key))
            return (int)i;
    return -1;
}

int zn_document_find_client(const struct zn_document *document, const char *name)
{
    for (size_t i = 0; i < document->clients_n; i++)
        if (strcmp(document->clients[i].name, name) == 0)
            return (int)i;
    return -1;
}

int zn_document_find_invitation(const struct zn_document *document, const uint8_t key[ZN_KEY_BYTES])
{
    for (size_t i = 0; i < document->invitations_n; i++)
        if (is_same_key(document->invitations[i].key, key))
            return (int)i;
    return -1;
}

size_t zn_document_count_key(const struct zn_document *document, const uint8_t key[ZN_KEY_BYTES])
{
    size_t n = 0;
    for (size_t i = 0; i < document->machines_n; i++)
        for (size_t k = 0; k < document->machines[i].keys.n; k++)
            n += is_same_key(document->machines[i].keys.bytes[k], key);
    for (size_t i = 0; i < document->clients_n; i++)
        n += is_same_key(document->clients[i].keys.bytes[0], key);
    for (size_t i = 0; i < document->invitations_n; i++)
        n += is_same_key(document->invitations[i].key, key);
    for (size_t i = 0; i < document->retired_n; i++)
        n += is_same_key(document->retired[i].key, key);
    return n;
}

/* ---- roles ---- */

/* The role that the machine has once it is settled. */
static enum zmqnet_role settled_role(const struct zn_document *document, size_t index)
{
    const struct zn_machine *machine = &document->machines[index];
    if (zn_machine_is_leaving(machine))
        return ZMQNET_ROLE_NONE;
    if (machine->role != ZN_ROLE_DEFAULT)
        return machine->role;
    size_t before_n = 0;
    for (const struct zn_machine *other = document->machines; other < machine; other++)
        before_n += !zn_machine_is_leaving(other) &&
                    (other->role == ZN_ROLE_DEFAULT || other->role == ZMQNET_ROLE_MEMBER);
    return before_n < ZN_DEFAULT_VOTERS ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
}

enum zmqnet_role zn_document_role(const struct zn_document *document, size_t machine)
{
    enum zmqnet_role role = settled_role(document, machine);
    if (document->machines[machine].phase == ZN_MACHINE_JOINING)
        return role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_OBSERVER ? ZMQNET_ROLE_OBSERVER
                                                                          : ZMQNET_ROLE_NONE;
    if (role != ZMQNET_ROLE_WITNESS)
        return role;
    /* Beside a single member, a witness would only be one more point of failure. */
    size_t members_n = 0;
    for (size_t i = 0; i < document->machines_n; i++)
        members_n += document->machines[i].phase == ZN_MACHINE_SETTLED &&
                     settled_role(document, i) == ZMQNET_ROLE_MEMBER;
    return members_n >= 2 ? ZMQNET_ROLE_WITNESS : ZMQNET_ROLE_NONE;
}

uint64_t zn_document_with_role(const struct zn_document *document, enum zmqnet_role role)
{
    uint64_t set = 0;
    for (size_t i = 0; i < document->machines_n; i++)
        if (zn_document_role(document, i) == role)
            set |= zn_machine_bit(i);
    return set;
}

static const char *role_text(enum zmqnet_role role)
{
    return role == ZN_ROLE_DEFAULT ? "" : zmqnet_role_name(role);
}

bool zn_role_parse(const char *text, enum zmqnet_role *role)
{
    for (*role = ZMQNET_ROLE_NONE; text && *role <= ZMQNET_ROLE_WITNESS; ++*role)
        if (strcmp(text, role_text(*role)) == 0)
            return true;
    return false;
}

/* ---- writing JSON ---- */

static json_t *keys_to_json(const struct zn_keys *keys)
{
    json_t *list = json_array();
    for (size_t i = 0; i < keys->n; i++)
        zn_json_append(&list, zn_json_key(keys->bytes[i]));
    return list;
}

static json_t *machine_to_json(const struct zn_machine *machine)
{
    json_t *object = json_object();
    zn_json_put(&object, "name", json_string(machine->name));
    zn_json_put(&object, "keys", keys_to_json(&machine->keys));
    zn_json_put(&object, "since", json_integer((json_int_t)machine->since));
    zn_json_put(&object, "role", json_string(role_text(machine->role)));
    zn_json_put(&object, "phase", json_string(phase_names[machine->phase]));
    zn_json_put(&object, "first_address", json_string(machine->first_address));
    return object;
}

/* A peers file lists its clients in the same form. */
static json_t *clients_to_json(const struct zn_document *document)
{
    json_t *list = json_array();
    for (size_t i = 0; i < document->clients_n; i++) {
        const struct zn_owner *client = &document->clients[i];
        json_t *object = json_object();
        zn_json_put(&object, "name", json_string(client->name));
        zn_json_put(&object, "key", zn_json_key(client->keys.bytes[0]));
        zn_json_put(&object, "may", json_string(zmqnet_right_name(client->may)));
        zn_json_append(&list, object);
    }
    return list;
}

static json_t *invitation_to_json(const struct zn_invitation *invitation)
{
    json_t *object = json_object();
    zn_json_put(&object, "key", zn_json_key(invitation->key));
    zn_json_put(&object, "role", json_string(role_text(invitation->role)));
    zn_json_put(&object, "issued_s", json_integer((json_int_t)invitation->issued_s));
    if (invitation->is_used)
        zn_json_put(&object, "admitted", zn_json_key(invitation->admitted));
    return object;
}

static json_t *retired_to_json(const struct zn_retired_key *retired)
{
    json_t *object = json_object();
    zn_json_put(&object, "key", zn_json_key(retired->key));
    zn_json_put(&object, "name", json_string(retired->name));
    zn_json_put(&object, "is_of_client", json_boolean(retired->is_of_client));
    return object;
}

static json_t *logs_to_json(const struct zn_listed_logs *logs)
{
    json_t *list = json_array();
    for (size_t i = 0; i < logs->n; i++) {
        json_t *object = json_object();
        zn_json_put(&object, "name", json_string(logs->at[i].name));
        zn_json_put(&object, "is_orphan", json_boolean(logs->at[i].is_orphan));
        zn_json_append(&list, object);
    }
    return list;
}

json_t *zn_document_to_json(const struct zn_document *document)
{
    json_t *object = zn_lineage_to_json(&document->lineage);
    json_t *machines = json_array(), *invitations = json_array(), *retired = json_array();
    for (size_t i = 0; i < document->machines_n; i++)
        zn_json_append(&machines, machine_to_json(&document->machines[i]));
    for (size_t i = 0; i < document->invitations_n; i++)
        zn_json_append(&invitations, invitation_to_json(&document->invitations[i]));
    for (size_t i = 0; i < document->retired_n; i++)
        zn_json_append(&retired, retired_to_json(&document->retired[i]));
    zn_json_put(&object, "format", json_integer(FORMAT));
    zn_json_put(&object, "machines", machines);
    zn_json_put(&object, "clients", clients_to_json(document));
    zn_json_put(&object, "invitations", invitations);
    zn_json_put(&object, "retired", retired);
    if (document->logs.n > 0)
        zn_json_put(&object, "logs", logs_to_json(&document->logs));
    return object;
}

/* ---- reading JSON ---- */

static bool read_name(const json_t *object, char name[ZN_NAME_MAX + 1])
{
    return zn_json_get_name(object, "name", name) && name[0] != '\0';
}

static bool read_role(const json_t *object, enum zmqnet_role *role)
{
    return zn_role_parse(json_string_value(json_object_get(object, "role")), role);
}

static bool read_machine(const json_t *object, struct zn_machine *machine)
{
    const json_t *keys = json_object_get(object, "keys");
    struct zn_host_port address;
    char phase[16];
    if (json_array_size(keys) == 0 || json_array_size(keys) > ZMQNET_KEYS_MAX ||
        !zn_json_get_text(object, "phase", phase, sizeof phase))
        return false;
    for (; machine->keys.n < json_array_size(keys); machine->keys.n++)
        if (!zn_json_read_key(json_array_get(keys, machine->keys.n),
                              machine->keys.bytes[machine->keys.n]))
            return false;
    while (strcmp(phase, phase_names[machine->phase]) != 0)
        if (machine->phase++ == ZN_MACHINE_STOLEN)
            return false;
    if (!zn_json_get_text(object, "first_address", machine->address, sizeof machine->address))
        return false;
    stpcpy(machine->first_address, machine->address);
    return zn_host_port_parse(machine->address, 0, &address) && read_name(object, machine->name) &&
           zn_json_get_number(object, "since", ZN_DOCUMENT_VERSION_MAX, &machine->since) &&
           read_role(object, &machine->role);
}

static bool read_client(const json_t *object, struct zn_owner *client)
{
    const char *may = json_string_value(json_object_get(object, "may"));
    client->keys.n = 1;
    for (client->may = ZMQNET_RIGHT_OPERATE; may && client->may > ZMQNET_RIGHT_NONE; client->may--)
        if (strcmp(may, zmqnet_right_name(client->may)) == 0)
            return read_name(object, client->name) &&
                   zn_json_read_key(json_object_get(object, "key"), client->keys.bytes[0]);
    return false;
}

static bool read_invitation(const json_t *object, struct zn_invitation *invitation)
{
    const json_t *admitted = json_object_get(object, "admitted");
    invitation->is_used = admitted != NULL;
    return zn_json_read_key(json_object_get(object, "key"), invitation->key) &&
           read_role(object, &invitation->role) &&
           zn_json_get_number(object, "issued_s", TIME_MAX_S, &invitation->issued_s) &&
           (!admitted || zn_json_read_key(admitted, invitation->admitted));
}

static bool read_retired(const json_t *object, struct zn_retired_key *retired)
{
    retired->is_of_client = zn_json_is_set(object, "is_of_client");
    return zn_json_read_key(json_object_get(object, "key"), retired->key) &&
           read_name(object, retired->name);
}

static bool read_logs(const json_t *list, struct zn_listed_logs *logs)
{
    if (json_array_size(list) > ZN_RAFT_LOGS_MAX)
        return false;
    for (; logs->n < json_array_size(list); logs->n++) {
        const json_t *object = json_array_get(list, logs->n);
        struct zn_listed_log *log = &logs->at[logs->n];
        log->is_orphan = zn_json_is_set(object, "is_orphan");
        if (!zn_json_get_name(object, "name", log->name) ||
            zn_listed_logs_find(logs, log->name) >= 0)
            return false;
    }
    return true;
}

static bool is_consistent(const struct zn_document *document)
{
    size_t witnesses_n = 0;
    for (size_t i = 0; i < document->machines_n; i++) {
        const struct zn_machine *machine = &document->machines[i];
        witnesses_n += machine->role == ZMQNET_ROLE_WITNESS && !zn_machine_is_leaving(machine);
        if (zn_document_find(document, machine->name) != (int)i)
            return false;
        for (size_t k = 0; k < machine->keys.n; k++)
            if (zn_document_count_key(document, machine->keys.bytes[k]) != 1)
                return false;
    }
    for (size_t i = 0; i < document->clients_n; i++) {
        const struct zn_owner *client = &document->clients[i];
        if (zn_document_find(document, client->name) >= 0 ||
            zn_document_find_client(document, client->name) != (int)i ||
            zn_document_count_key(document, client->keys.bytes[0]) != 1)
            return false;
    }
    for (size_t i = 0; i < document->invitations_n; i++)
        if (zn_document_count_key(document, document->invitations[i].key) != 1)
            return false;
    for (size_t i = 0; i < document->retired_n; i++)
        if (zn_document_count_key(document, document->retired[i].key) != 1)
            return false;
    return witnesses_n <= 1 && zn_document_with_role(document, ZMQNET_ROLE_MEMBER) != 0;
}

bool zn_document_from_json(const json_t *object, struct zn_document *document)
{
    const json_t *machines = json_object_get(object, "machines");
    const json_t *clients = json_object_get(object, "clients");
    const json_t *invitations = json_object_get(object, "invitations");
    const json_t *retired = json_object_get(object, "retired");
    uint64_t format;
    memset(document, 0, sizeof *document);
    bool is_valid = zn_json_get_number(object, "format", FORMAT, &format) &&
                    zn_lineage_from_json(object, &document->lineage) &&
                    document->lineage.cluster_id != 0 &&
                    json_array_size(machines) <= ZN_MACHINES_MAX &&
                    json_array_size(clients) <= ZN_KEYED_CLIENTS_MAX &&
                    json_array_size(invitations) <= ZN_INVITATIONS_MAX &&
                    json_array_size(retired) <= ZN_RETIRED_KEYS_MAX;
    for (size_t *i = &document->machines_n; is_valid && *i < json_array_size(machines); ++*i)
        is_valid = read_machine(json_array_get(machines, *i), &document->machines[*i]);
    for (size_t *i = &document->clients_n; is_valid && *i < json_array_size(clients); ++*i)
        is_valid = read_client(json_array_get(clients, *i), &document->clients[*i]);
    for (size_t *i = &document->invitations_n; is_valid && *i < json_array_size(invitations); ++*i)
        is_valid = read_invitation(json_array_get(invitations, *i), &document->invitations[*i]);
    for (size_t *i = &document->retired_n; is_valid && *i < json_array_size(retired); ++*i)
        is_valid = read_retired(json_array_get(retired, *i), &document->retired[*i]);
    return is_valid && read_logs(json_object_get(object, "logs"), &document->logs) &&
           is_consistent(document);
}

/* ---- addresses ---- */

void zn_document_keep_addresses(struct zn_document *next, const struct zn_document *last)
{
    for (struct zn_machine *m = next->machines; m < next->machines + next->machines_n; m++) {
        int known = zn_document_find(last, m->name);
        if (known >= 0 && last->machines[known].since == m->since)
            stpcpy(m->address, last->machines[known].address);
    }
}

static bool is_loopback(const char *host)
{
    return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0;
}

static json_t *address_for(const struct zn_machine *machine, struct zn_audience audience)
{
    struct zn_host_port address;
    char text[ZN_ENDPOINT_MAX + 1];
    if (audience.advertised && audience.advertised[0] && strcmp(machine->name, audience.self) == 0)
        return json_string(audience.advertised);
    if (!audience.host || is_loopback(audience.host) ||
        !zn_host_port_parse(machine->address, 0, &address) || !is_loopback(address.host))
        return json_string(machine->address);
    snprintf(address.host, sizeof address.host, "%s", audience.host);
    zn_host_port_write(&address, text);
    return json_string(text);
}

json_t *zn_document_addresses(const struct zn_document *document, struct zn_audience audience)
{
    json_t *object = json_object();
    for (size_t i = 0; i < document->machines_n; i++)
        zn_json_put(&object, document->machines[i].name,
                    address_for(&document->machines[i], audience));
    return object;
}

void zn_document_set_addresses(struct zn_document *document, const json_t *addresses)
{
    for (size_t i = 0; i < document->machines_n; i++) {
        struct zn_machine *machine = &document->machines[i];
        const char *text = json_string_value(json_object_get(addresses, machine->name));
        struct zn_host_port address;
        if (text && zn_host_port_parse(text, 0, &address))
            zn_host_port_write(&address, machine->address);
    }
}

/* ---- the peers file ---- */

static void put_guests(json_t **managed, const struct zn_document *document)
{
    json_t *invited = json_array(), *retired = json_array(), *revoked = json_array();
    for (size_t i = 0; i < document->invitations_n; i++)
        zn_json_append(&invited, zn_json_key(document->invitations[i].key));
    for (size_t i = 0; i < document->retired_n; i++)
        zn_json_append(document->retired[i].is_of_client ? &revoked : &retired,
                       zn_json_key(document->retired[i].key));
    zn_json_put(managed, "invited", invited);
    zn_json_put(managed, "retired", retired);
    zn_json_put(managed, "revoked", revoked);
    zn_json_put(managed, "retires_strangers", json_boolean(document->lineage.epochs_n > 1));
}

json_t *zn_document_to_peers(const struct zn_document *document, struct zn_audience audience,
                             bool is_for_machine)
{
    json_t *root = json_object(), *replicas = json_array(), *joining = json_array();
    json_t *managed = zn_lineage_to_json(&document->lineage);
    for (size_t i = 0; i < document->machines_n; i++) {
        const struct zn_machine *machine = &document->machines[i];
        json_t *replica = json_object();
        zn_json_put(&replica, "name", json_string(machine->name));
        zn_json_put(&replica, "address", address_for(machine, audience));
        zn_json_put(&replica, "key", keys_to_json(&machine->keys));
        zn_json_put(&replica, "log", json_string(zmqnet_role_name(zn_document_role(document, i))));
        zn_json_append(&replicas, replica);
        if (machine->phase == ZN_MACHINE_JOINING)
            zn_json_append(&joining, json_string(machine->name));
    }
    zn_json_put(&managed, "joining", joining);
    if (is_for_machine)
        put_guests(&managed, document);
    zn_json_put(&root, "replicas", replicas);
    zn_json_put(&root, "clients", clients_to_json(document));
    zn_json_put(&root, ZN_MANAGED_MEMBER, managed);
    return root;
}
