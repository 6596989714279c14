/* SPDX-License-Identifier: MIT */
#include "records/effects.h"

#include <assert.h>
#include <string.h>

#include "base/errors.h"
#include "base/limits.h"
#include "zmqnet_raft.h"

#define FLAGS_BYTES 1
#define OUTCOME_HEADER_BYTES 8

static_assert(FLAGS_BYTES + ZN_WRITE_HEADER_BYTES + ZMQNET_RECORD_KEY_MAX +
                      ZMQNET_RECORD_VALUE_MAX <=
                  ZN_RAFT_ENTRY_BYTES_MAX,
              "the longest write fits into an entry");
static_assert(FLAGS_BYTES + OUTCOME_HEADER_BYTES + ZMQNET_ENTRY_MAX <= ZN_RAFT_ENTRY_BYTES_MAX,
              "the longest reply fits into an entry");

static uint8_t *put_number(uint8_t *to, uint32_t number, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        to[i] = (uint8_t)(number >> (8 * i));
    return to + bytes;
}

static uint32_t get_number(const uint8_t *from, size_t bytes)
{
    uint32_t number = 0;
    for (size_t i = 0; i < bytes; i++)
        number |= (uint32_t)from[i] << (8 * i);
    return number;
}

static uint8_t *put_bytes(uint8_t *to, const void *data, size_t bytes)
{
    if (bytes > 0)
        memcpy(to, data, bytes);
    return to + bytes;
}

/* ---- writes ---- */

void zn_write_encode_header(const struct zn_write *write, uint8_t to[ZN_WRITE_HEADER_BYTES])
{
    put_number(put_number(to, write->key_bytes, 2), write->is_delete ? 0 : write->value_bytes + 1,
               4);
}

struct zn_write zn_write_decode_header(const uint8_t from[ZN_WRITE_HEADER_BYTES])
{
    uint32_t tag = get_number(from + 2, 4);
    return (struct zn_write){
        .key_bytes = (uint16_t)get_number(from, 2),
        .value_bytes = tag == 0 ? 0 : tag - 1,
        .is_delete = tag == 0,
    };
}

void zn_write_encode(const struct zn_write *write, uint8_t *to)
{
    zn_write_encode_header(write, to);
    to = put_bytes(to + ZN_WRITE_HEADER_BYTES, write->key, write->key_bytes);
    put_bytes(to, write->value, write->value_bytes);
}

bool zn_write_take(struct zn_reader *writes, struct zn_write *write)
{
    if (zn_reader_left(writes) < ZN_WRITE_HEADER_BYTES)
        return false;
    *write = zn_write_decode_header(writes->at);
    if (write->key_bytes > ZMQNET_RECORD_KEY_MAX || write->value_bytes > ZMQNET_RECORD_VALUE_MAX ||
        zn_write_bytes(write) > zn_reader_left(writes))
        return false;
    write->key = writes->at + ZN_WRITE_HEADER_BYTES;
    write->value = writes->at + ZN_WRITE_HEADER_BYTES + write->key_bytes;
    writes->at += zn_write_bytes(write);
    return true;
}

/* ---- entries ---- */

size_t zn_effects_bytes(const struct zn_effects *effects)
{
    size_t bytes = FLAGS_BYTES + zn_reader_left(&effects->writes);
    if (effects->flags & ZN_EFFECTS_LAST)
        bytes += OUTCOME_HEADER_BYTES + effects->outcome.reply_bytes;
    return bytes;
}

void zn_effects_encode(const struct zn_effects *effects, uint8_t *to)
{
    const struct zn_outcome *outcome = &effects->outcome;
    to = put_number(to, effects->flags, FLAGS_BYTES);
    if (effects->flags & ZN_EFFECTS_LAST) {
        to = put_number(to, (uint32_t)outcome->code, 4);
        to = put_number(to, outcome->reply_bytes, 4);
        to = put_bytes(to, outcome->reply, outcome->reply_bytes);
    }
    put_bytes(to, effects->writes.at, zn_reader_left(&effects->writes));
}

static bool take_outcome(struct zn_reader *in, struct zn_outcome *outcome)
{
    if (zn_reader_left(in) < OUTCOME_HEADER_BYTES)
        return false;
    outcome->code = (int32_t)get_number(in->at, 4);
    outcome->reply_bytes = get_number(in->at + 4, 4);
    in->at += OUTCOME_HEADER_BYTES;
    if (outcome->reply_bytes > ZMQNET_ENTRY_MAX || outcome->reply_bytes > zn_reader_left(in))
        return false;
    outcome->reply = outcome->reply_bytes > 0 ? in->at : NULL;
    in->at += outcome->reply_bytes;
    return (0 <= outcome->code && outcome->code <= ZMQNET_CODE_MAX) ||
           zn_error_is_abort(outcome->code);
}

bool zn_effects_decode(const uint8_t *body, size_t bytes, struct zn_effects *effects)
{
    if (bytes < FLAGS_BYTES)
        return false;
    *effects = (struct zn_effects){.flags = body[0], .writes = {body + FLAGS_BYTES, body + bytes}};
    const unsigned whole = ZN_EFFECTS_FIRST | ZN_EFFECTS_LAST;
    if (effects->flags > whole && effects->flags != (whole | ZN_EFFECTS_RESETS_TIME))
        return effects->flags == ZN_EFFECTS_RETRY && bytes == FLAGS_BYTES;
    if ((effects->flags & ZN_EFFECTS_LAST) && !take_outcome(&effects->writes, &effects->outcome))
        return false;
    struct zn_reader rest = effects->writes;
    struct zn_write write;
    while (zn_write_take(&rest, &write))
        continue;
    return zn_reader_left(&rest) == 0;
}

struct zn_effects zn_effects_take_entry(struct zn_effects *rest, size_t bytes_max)
{
    size_t writes_bytes = zn_reader_left(&rest->writes);
    if (writes_bytes == 0 || writes_bytes + rest->outcome.reply_bytes <= bytes_max)
        return *rest;

    const uint8_t *start = rest->writes.at;
    struct zn_reader ahead = rest->writes;
    struct zn_write write;
    while (zn_write_take(&ahead, &write) &&
           (rest->writes.at == start || (size_t)(ahead.at - start) <= bytes_max))
        rest->writes.at = ahead.at;
    assert(rest->writes.at > start);
    const struct zn_effects entry = {
        .flags = rest->flags & ZN_EFFECTS_FIRST,
        .writes = {start, rest->writes.at},
    };
    rest->flags = ZN_EFFECTS_LAST;
    return entry;
}
