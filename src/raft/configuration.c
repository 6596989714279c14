/* SPDX-License-Identifier: MIT */
#include "raft/configuration.h"

#include <assert.h>
#include <string.h>

#include "base/le64.h"

#define HEAD_BYTES (3 * 8) /* number, role, text_bytes */

struct zn_raft_command *zn_raft_configuration_encode(const struct zn_raft_configuration *members)
{
    uint32_t bytes = 0;
    assert(members->n <= ZN_RAFT_MEMBERS_MAX);
    for (int i = 0; i < members->n; i++)
        bytes += HEAD_BYTES + members->at[i].text_bytes;
    struct zn_raft_command *c = zn_raft_command_new((struct zmqnet_id){0, 0}, 0, NULL, bytes);
    uint8_t *at = c ? c->body : NULL;
    for (int i = 0; c && i < members->n; i++) {
        const struct zn_raft_member *m = &members->at[i];
        zn_le64_put(at, m->number);
        zn_le64_put(at + 8, (uint64_t)m->role);
        zn_le64_put(at + 16, m->text_bytes);
        if (m->text_bytes > 0)
            memcpy(at + HEAD_BYTES, m->text, m->text_bytes);
        at += HEAD_BYTES + m->text_bytes;
    }
    return c;
}

static bool has(const struct zn_raft_configuration *members, uint64_t number)
{
    for (int i = 0; i < members->n; i++)
        if (members->at[i].number == number)
            return true;
    return false;
}

bool zn_raft_configuration_decode(const struct zn_raft_command *c, struct zn_raft_configuration *members)
{
    const uint8_t *at = c ? c->body : NULL;
    uint32_t left = c ? c->bytes : 0;
    members->n = 0;
    while (left > 0) {
        if (left < HEAD_BYTES || members->n == ZN_RAFT_MEMBERS_MAX)
            return false;
        uint64_t number = zn_le64_get(at), role = zn_le64_get(at + 8), text = zn_le64_get(at + 16);
        left -= HEAD_BYTES;
        if (number == 0 || has(members, number) || role < ZMQNET_ROLE_MEMBER ||
            role > ZMQNET_ROLE_WITNESS || text > left)
            return false;
        members->at[members->n++] = (struct zn_raft_member){number, (enum zmqnet_role)role,
                                                            (uint32_t)text, at + HEAD_BYTES};
        at += HEAD_BYTES + text;
        left -= (uint32_t)text;
    }
    return true;
}

void zn_raft_member_name(const struct zn_raft_member *m, char name[ZN_NAME_MAX + 1])
{
    static const char before[] = "{\"name\":\"";
    const char *text = m->text;
    size_t at = strlen(before), n = 0;
    if (m->text_bytes > at && memcmp(text, before, at) == 0)
        while (at < m->text_bytes && text[at] != '"' && n < ZN_NAME_MAX)
            name[n++] = text[at++];
    name[n] = '\0';
}

bool zn_raft_configuration_has(const struct zn_raft_command *c, uint64_t number)
{
    struct zn_raft_configuration members;
    return zn_raft_configuration_decode(c, &members) && has(&members, number);
}
