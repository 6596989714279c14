/* SPDX-License-Identifier: MIT */
#include "mesh/peers/contact.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/host_port.h"
#include "mesh/peers/parse.h"

struct zn_contact zn_contact_from_peers(const zmqnet_peers *peers, int index)
{
    assert(0 <= index && (size_t)index < peers->n);
    const struct zn_peers_replica *replica = &peers->replicas[index];
    struct zn_contact contact = {.port = replica->shown.port, .keys = replica->owner.keys};
    memcpy(contact.name, replica->owner.name, sizeof contact.name);
    memcpy(contact.host, replica->host, sizeof contact.host);
    return contact;
}

bool zn_contact_is_valid(const struct zn_contact *contact)
{
    return zn_name_valid(contact->name) && zn_host_valid(contact->host) && contact->port != 0;
}

bool zn_contact_equal(const struct zn_contact *a, const struct zn_contact *b)
{
    if (strcmp(a->name, b->name) != 0 || strcmp(a->host, b->host) != 0 || a->port != b->port)
        return false;
    return a->keys.n == b->keys.n &&
           memcmp(a->keys.bytes, b->keys.bytes, a->keys.n * ZN_KEY_BYTES) == 0;
}

const zmqnet_peers *zn_contacts_to_peers(const struct zn_contact *contacts, size_t n)
{
    assert(1 <= n && n <= ZN_REPLICAS_MAX);
    zmqnet_peers *peers = calloc(1, sizeof *peers);
    if (!peers)
        return NULL;
    peers->n = n;
    for (size_t i = 0; i < n; i++) {
        struct zn_peers_replica *replica = &peers->replicas[i];
        assert(zn_contact_is_valid(&contacts[i]));
        memcpy(replica->owner.name, contacts[i].name, sizeof replica->owner.name);
        memcpy(replica->host, contacts[i].host, sizeof replica->host);
        replica->owner.keys = contacts[i].keys;
        replica->shown.port = contacts[i].port;
        replica->shown.pid = -1;
    }
    zn_peers_complete(peers);
    return peers;
}
