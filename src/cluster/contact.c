/* SPDX-License-Identifier: MIT */
#include "cluster/contact.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

uint32_t zn_contact_encode(const zmqnet_peers *file, int index, char contact[ZN_CONTACT_MAX])
{
    assert(0 <= index && (size_t)index < zmqnet_peers_count(file));
    const struct zmqnet_replica *replica = zmqnet_peers_get(file, (size_t)index);
    struct zmqnet_key_owner owner;
    zmqnet_peers_owner(file, (size_t)index, &owner);

    char keys[sizeof owner.keys + sizeof ",\"key\":[\"\",\"\"]"] = "";
    if (owner.keys[1][0])
        snprintf(keys, sizeof keys, ",\"key\":[\"%s\",\"%s\"]", owner.keys[0], owner.keys[1]);
    else if (owner.keys[0][0])
        snprintf(keys, sizeof keys, ",\"key\":[\"%s\"]", owner.keys[0]);
    int n = snprintf(contact, ZN_CONTACT_MAX, "{\"name\":\"%s\",\"ipaddr\":\"%s\",\"port\":%u%s}",
                     replica->name, replica->host, replica->port, keys);
    assert(0 < n && n < ZN_CONTACT_MAX);
    return (uint32_t)n;
}

void zn_contact_of_member(const struct zn_raft_member *member, char contact[ZN_CONTACT_MAX])
{
    snprintf(contact, ZN_CONTACT_MAX, "%.*s", (int)member->context_bytes,
             (const char *)member->context);
}

bool zn_contact_matches(const struct zn_raft_member *member, const zmqnet_peers *file, int index)
{
    char contact[ZN_CONTACT_MAX];
    uint32_t bytes = zn_contact_encode(file, index, contact);
    return bytes == member->context_bytes && memcmp(contact, member->context, bytes) == 0;
}

int zn_contact_find(const struct zn_raft_configuration *conf, const char *name)
{
    for (int i = 0; i < conf->n; i++) {
        char other[ZN_NAME_MAX + 1];
        zn_raft_member_name(&conf->members[i], other);
        if (strcmp(name, other) == 0)
            return i;
    }
    return -1;
}

struct address {
    char host[ZN_HOST_MAX + 1];
    unsigned port;
};

static struct address address_of(const struct zn_raft_member *member)
{
    static_assert(ZN_HOST_MAX == 253, "the width in the format");
    struct address address = {0};
    char contact[ZN_CONTACT_MAX];
    zn_contact_of_member(member, contact);
    (void)!sscanf(contact, "{\"name\":\"%*[^\"]\",\"ipaddr\":\"%253[^\"]\",\"port\":%u",
                  address.host, &address.port);
    return address;
}

static bool has_address_of(const struct zn_raft_configuration *conf,
                           const struct zn_raft_member *member)
{
    const struct address wanted = address_of(member);
    for (int i = 0; i < conf->n; i++) {
        const struct address other = address_of(&conf->members[i]);
        if (other.port == wanted.port && strcmp(other.host, wanted.host) == 0)
            return true;
    }
    return false;
}

void zn_contact_merge(struct zn_raft_configuration *all, const struct zn_raft_command *encoded)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(encoded, &conf);
    for (int i = conf.n - 1; i >= 0 && all->n < ZN_RAFT_MEMBERS_MAX; i--) {
        const struct zn_raft_member *member = &conf.members[i];
        char name[ZN_NAME_MAX + 1];
        zn_raft_member_name(member, name);
        if (!has_address_of(all, member) && zn_contact_find(all, name) < 0)
            all->members[all->n++] = *member;
    }
}
