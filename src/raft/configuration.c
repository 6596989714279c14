/* SPDX-License-Identifier: MIT */
#include "raft/configuration.h"

#include <assert.h>
#include <string.h>

#include "base/le64.h"

/* Each member is three 64-bit words, followed by its context. */
enum { ID_AT = 0, ROLE_AT = 8, CONTEXT_BYTES_AT = 16, HEADER_BYTES = 24 };

struct zn_raft_command *zn_raft_configuration_encode(const struct zn_raft_configuration *conf)
{
    assert(conf->n <= ZN_RAFT_MEMBERS_MAX);
    uint32_t bytes = 0;
    for (int i = 0; i < conf->n; i++)
        bytes += HEADER_BYTES + conf->members[i].context_bytes;
    struct zn_raft_command *c = zn_raft_command_new((struct zmqnet_id){0, 0}, 0, NULL, bytes);
    if (!c)
        return NULL;
    uint8_t *at = c->body;
    for (int i = 0; i < conf->n; i++) {
        const struct zn_raft_member *m = &conf->members[i];
        zn_le64_put(at + ID_AT, m->id);
        zn_le64_put(at + ROLE_AT, (uint64_t)m->role);
        zn_le64_put(at + CONTEXT_BYTES_AT, m->context_bytes);
        if (m->context_bytes > 0)
            memcpy(at + HEADER_BYTES, m->context, m->context_bytes);
        at += HEADER_BYTES + m->context_bytes;
    }
    assert(at == c->body + bytes);
    return c;
}

static bool has_member(const struct zn_raft_configuration *conf, uint64_t member_id)
{
    for (int i = 0; i < conf->n; i++)
        if (conf->members[i].id == member_id)
            return true;
    return false;
}

bool zn_raft_configuration_decode(const struct zn_raft_command *c,
                                  struct zn_raft_configuration *conf)
{
    conf->n = 0;
    if (!c)
        return true;
    const uint8_t *at = c->body;
    const uint8_t *end = at + c->bytes;
    while (at < end) {
        if (end - at < HEADER_BYTES || conf->n == ZN_RAFT_MEMBERS_MAX)
            return false;
        uint64_t id = zn_le64_get(at + ID_AT);
        uint64_t role = zn_le64_get(at + ROLE_AT);
        uint64_t context_bytes = zn_le64_get(at + CONTEXT_BYTES_AT);
        at += HEADER_BYTES;
        if (id == 0 || has_member(conf, id))
            return false;
        if (role < ZMQNET_ROLE_MEMBER || role > ZMQNET_ROLE_WITNESS)
            return false;
        if (context_bytes > (uint64_t)(end - at))
            return false;
        conf->members[conf->n++] = (struct zn_raft_member){
            .id = id,
            .role = (enum zmqnet_role)role,
            .context_bytes = (uint32_t)context_bytes,
            .context = at,
        };
        at += context_bytes;
    }
    return true;
}

bool zn_raft_configuration_is_valid(const struct zn_raft_command *c)
{
    struct zn_raft_configuration conf;
    return zn_raft_is_configuration(c) && zn_raft_configuration_decode(c, &conf);
}

bool zn_raft_configuration_has(const struct zn_raft_command *c, uint64_t member_id)
{
    struct zn_raft_configuration conf;
    return zn_raft_configuration_decode(c, &conf) && has_member(&conf, member_id);
}
