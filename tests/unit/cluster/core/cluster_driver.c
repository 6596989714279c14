/* SPDX-License-Identifier: MIT */
#include "cluster_driver.h"

#include "unit.h"

#include "base/le64.h"

const uint8_t *key(size_t number)
{
    static uint8_t keys[KEYS_N][ZN_KEY_BYTES];
    assert_true(number < KEYS_N);
    memset(keys[number], 'k', ZN_KEY_BYTES);
    zn_le64_put(keys[number], number);
    return keys[number];
}

static enum zmqnet_role role_of(char letter)
{
    switch (letter) {
    case 'm': return ZMQNET_ROLE_MEMBER;
    case 'o': return ZMQNET_ROLE_OBSERVER;
    case 'w': return ZMQNET_ROLE_WITNESS;
    case 'n': return ZMQNET_ROLE_NONE;
    default: return ZN_ROLE_DEFAULT;
    }
}

void make_document(struct zn_document *document, const char *roles)
{
    memset(document, 0, sizeof *document);
    document->machines_n = strlen(roles);
    document->lineage = (struct zn_lineage){CLUSTER_ID, {FIRST_EPOCH}, 1, 100};
    for (unsigned i = 0; i < document->machines_n; i++) {
        struct zn_machine *machine = &document->machines[i];
        *machine = (struct zn_machine){
            .keys.n = 1, .since = 1 + i, .role = role_of(roles[i]), .phase = ZN_MACHINE_SETTLED};
        snprintf(machine->name, sizeof machine->name, "m%u", i);
        snprintf(machine->address, sizeof machine->address, "10.0.0.%u:3264", i);
        stpcpy(machine->first_address, machine->address);
        memcpy(machine->keys.bytes[0], key(MACHINE_KEY + i), ZN_KEY_BYTES);
    }
}

void add_client(struct zn_document *document)
{
    size_t i = document->clients_n++;
    struct zn_owner *client = &document->clients[i];
    *client = (struct zn_owner){.may = ZMQNET_RIGHT_OPERATE, .keys.n = 1};
    snprintf(client->name, sizeof client->name, "c%zu", i);
    memcpy(client->keys.bytes[0], key(CLIENT_KEY + i), ZN_KEY_BYTES);
}

void add_invitation(struct zn_document *document, enum zmqnet_role role)
{
    size_t i = document->invitations_n++;
    document->invitations[i] = (struct zn_invitation){.role = role, .issued_s = NOW_S};
    memcpy(document->invitations[i].key, key(INVITATION_KEY + i), ZN_KEY_BYTES);
}

void add_retired(struct zn_document *document, bool is_of_client)
{
    size_t i = document->retired_n++;
    struct zn_retired_key *retired = &document->retired[i];
    *retired = (struct zn_retired_key){.is_of_client = is_of_client};
    snprintf(retired->name, sizeof retired->name, "r%zu", i);
    memcpy(retired->key, key(RETIRED_KEY + i), ZN_KEY_BYTES);
}

void write_longest_name(char name[ZN_NAME_MAX + 1], size_t number)
{
    snprintf(name, ZN_NAME_MAX + 1, "n%0*zu", ZN_NAME_MAX - 1, number);
}

/* A port may have leading zeros, so an address can fill the whole array. */
void write_longest_address(char address[ZN_ENDPOINT_MAX + 1], size_t number)
{
    snprintf(address, ZN_ENDPOINT_MAX + 1, "h%0*zu:%0*d", ZN_HOST_MAX - 1, number,
             ZN_ENDPOINT_MAX - ZN_HOST_MAX - 1, 65535);
}

void make_largest_document(struct zn_document *document)
{
    char roles[ZN_MACHINES_MAX + 1] = "";
    memset(roles, 'o', ZN_MACHINES_MAX);
    roles[0] = 'm';
    make_document(document, roles);
    document->lineage.version = ZN_DOCUMENT_VERSION_MAX;
    for (; document->lineage.epochs_n < ZN_EPOCHS_MAX; document->lineage.epochs_n++)
        document->lineage.epochs[document->lineage.epochs_n] = ~document->lineage.epochs_n;
    for (size_t i = 0; i < ZN_MACHINES_MAX; i++) {
        struct zn_machine *machine = &document->machines[i];
        write_longest_name(machine->name, MACHINE_KEY + i);
        write_longest_address(machine->address, i);
        stpcpy(machine->first_address, machine->address);
        memcpy(machine->keys.bytes[machine->keys.n++], key(SECOND_KEY + i), ZN_KEY_BYTES);
        machine->since = ZN_DOCUMENT_VERSION_MAX;
        machine->phase = i == 0 ? ZN_MACHINE_SETTLED : ZN_MACHINE_JOINING;
    }
    for (size_t i = 0; i < ZN_KEYED_CLIENTS_MAX; i++) {
        add_client(document);
        write_longest_name(document->clients[i].name, CLIENT_KEY + i);
    }
    for (size_t i = 0; i < ZN_INVITATIONS_MAX; i++) {
        add_invitation(document, ZMQNET_ROLE_OBSERVER);
        document->invitations[i].is_used = true;
        memcpy(document->invitations[i].admitted, key(MACHINE_KEY + i), ZN_KEY_BYTES);
    }
    for (size_t i = 0; i < ZN_RETIRED_KEYS_MAX; i++) {
        add_retired(document, false);
        write_longest_name(document->retired[i].name, RETIRED_KEY + i);
    }
}

json_t *parse_json(const char *text)
{
    char *copy = strdup(text);
    assert_non_null(copy);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    json_t *json = json_loads(copy, JSON_DECODE_ANY, NULL);
    free(copy);
    if (!json)
        fail_msg("%s is not JSON", text);
    return json;
}
