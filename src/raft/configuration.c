/* SPDX-License-Identifier: MIT */
#include "raft/configuration.h"

#include <assert.h>
#include <string.h>

#include "base/le64.h"
#include "base/names.h"

/* Each member is three 64-bit words, followed by its context. */
enum { ID_AT = 0, ROLE_AT = 8, CONTEXT_BYTES_AT = 16, HEADER_BYTES = 24 };
/* A known program comes first, in the same shape: its version, one of these tags, and its name. */
#define PROGRAM_TAG 256u
#define TRANSACTIONAL_PROGRAM_TAG 257u

static uint8_t *put_record(uint8_t *at, uint64_t id, uint64_t role, const void *context,
                           uint32_t context_bytes)
{
    zn_le64_put(at + ID_AT, id);
    zn_le64_put(at + ROLE_AT, role);
    zn_le64_put(at + CONTEXT_BYTES_AT, context_bytes);
    if (context_bytes > 0)
        memcpy(at + HEADER_BYTES, context, context_bytes);
    return at + HEADER_BYTES + context_bytes;
}

struct zn_raft_command *zn_raft_configuration_encode(const struct zn_raft_configuration *conf)
{
    assert(conf->n <= ZN_RAFT_MEMBERS_MAX);
    const struct zn_program *program = &conf->program;
    uint32_t name_bytes = (uint32_t)strlen(program->name);
    uint32_t bytes = program->version != 0 ? HEADER_BYTES + name_bytes : 0;
    for (int i = 0; i < conf->n; i++)
        bytes += HEADER_BYTES + conf->members[i].context_bytes;
    struct zn_raft_command *c = zn_raft_command_new((struct zmqnet_id){0, 0}, 0, NULL, bytes);
    if (!c)
        return NULL;
    uint8_t *at = c->body;
    uint64_t tag = program->is_transactional ? TRANSACTIONAL_PROGRAM_TAG : PROGRAM_TAG;
    if (program->version != 0)
        at = put_record(at, program->version, tag, program->name, name_bytes);
    for (int i = 0; i < conf->n; i++) {
        const struct zn_raft_member *m = &conf->members[i];
        at = put_record(at, m->id, (uint64_t)m->role, m->context, m->context_bytes);
    }
    assert(at == c->body + bytes);
    return c;
}

/* Returns where the members begin; NULL: it is malformed. */
static const uint8_t *take_program(const struct zn_raft_command *c, struct zn_program *program)
{
    uint64_t tag = c->bytes < HEADER_BYTES ? 0 : zn_le64_get(c->body + ROLE_AT);
    if (tag != PROGRAM_TAG && tag != TRANSACTIONAL_PROGRAM_TAG)
        return c->body;
    uint64_t version = zn_le64_get(c->body + ID_AT);
    uint64_t name_bytes = zn_le64_get(c->body + CONTEXT_BYTES_AT);
    if (version == 0 || version > UINT32_MAX || name_bytes > c->bytes - HEADER_BYTES)
        return NULL;
    if (!zn_name_copy(program->name, c->body + HEADER_BYTES, (size_t)name_bytes))
        return NULL;
    program->version = (uint32_t)version;
    program->is_transactional = tag == TRANSACTIONAL_PROGRAM_TAG;
    return c->body + HEADER_BYTES + name_bytes;
}

struct zn_program zn_raft_configuration_program(const struct zn_raft_command *c)
{
    struct zn_program program = {0};
    if (c)
        (void)take_program(c, &program);
    return program;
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
    conf->program = (struct zn_program){0};
    if (!c)
        return true;
    const uint8_t *at = take_program(c, &conf->program);
    const uint8_t *end = c->body + c->bytes;
    if (!at)
        return false;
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
