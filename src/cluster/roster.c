/* SPDX-License-Identifier: MIT */
/* Finds a replica by its name or its number, and reads what the list of members says of it. */
#include <stdio.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "rsm/group.h"

uint64_t zn_name_hash(const char *name, uint64_t seed)
{
    return XXH3_64bits_withSeed(name, strlen(name), seed);
}

int zn_ordered_find_name(const struct zmqnet_raft *r, const char *name)
{
    for (int i = 0; i < r->n; i++)
        if (strcmp(r->peers[i].name, name) == 0)
            return i;
    return -1;
}

int zn_ordered_find(const struct zmqnet_raft *r, uint64_t member)
{
    for (int i = 0; i < r->n; i++)
        if (member != 0 && r->peers[i].member == member)
            return i;
    return -1;
}

int zn_ordered_leader(const struct zmqnet_raft *r)
{
    return zn_ordered_find(r, zn_ordered_state(r).leader_id);
}

/* ---- the list of members ---- */

int zn_ordered_contact(const zmqnet_peers *file, int i, char text[ZN_ORDERED_CONTACT_MAX])
{
    const struct zmqnet_replica *replica = zmqnet_peers_get(file, (size_t)i);
    struct zmqnet_key_owner owner;
    zmqnet_peers_owner(file, (size_t)i, &owner);
    const char *first = owner.keys[0], *second = owner.keys[1];
    return snprintf(text, ZN_ORDERED_CONTACT_MAX,
                    "{\"name\":\"%s\",\"ipaddr\":\"%s\",\"port\":%u%s%s%s%s%s}", replica->name,
                    replica->host, replica->port, *first ? ",\"key\":[\"" : "", first,
                    *second ? "\",\"" : "", second, *first ? "\"]" : "");
}

void zn_ordered_text_of(const struct zn_raft_member *m, char text[ZN_ORDERED_CONTACT_MAX])
{
    snprintf(text, ZN_ORDERED_CONTACT_MAX, "%.*s", (int)m->context_bytes, (const char *)m->context);
}

int zn_ordered_find_member(const struct zn_raft_configuration *list, const char *name)
{
    char other[ZN_NAME_MAX + 1];
    for (int i = 0; i < list->n; i++) {
        zn_raft_member_name(&list->members[i], other);
        if (strcmp(name, other) == 0)
            return i;
    }
    return -1;
}

bool zn_ordered_is_at_address_of(const struct zn_raft_member *a, const struct zn_raft_member *b)
{
    static_assert(ZN_HOST_MAX == 253, "the format");
    static const char format[] = "{\"name\":\"%*[^\"]\",\"ipaddr\":\"%253[^\"]\",\"port\":%u";
    char hosts[2][ZN_HOST_MAX + 1] = {"", ""}, text[ZN_ORDERED_CONTACT_MAX];
    unsigned ports[2] = {0, 0};
    zn_ordered_text_of(a, text);
    (void)!sscanf(text, format, hosts[0], &ports[0]);
    zn_ordered_text_of(b, text);
    (void)!sscanf(text, format, hosts[1], &ports[1]);
    return ports[0] == ports[1] && strcmp(hosts[0], hosts[1]) == 0;
}
