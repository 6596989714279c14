/* SPDX-License-Identifier: MIT */
#include "mesh/zmtp/command.h"

#include <string.h>
#include <strings.h>

#include "mesh/zmtp/frame.h"

#define VALUE_LENGTH_BYTES 4u
#define TYPE "Socket-Type"

/* ---- commands ---- */

bool zn_zmtp_command_read(const uint8_t *in, size_t n, struct zn_zmtp_command *command)
{
    if (n < 2 || in[0] == 0 || in[0] > n - 1)
        return false;
    command->name = (const char *)in + 1;
    command->name_bytes = in[0];
    command->data = in + 1 + in[0];
    command->data_bytes = n - 1 - in[0];
    return true;
}

bool zn_zmtp_command_is(const struct zn_zmtp_command *command, const char *name)
{
    return command->name_bytes == strlen(name) &&
           memcmp(command->name, name, command->name_bytes) == 0;
}

size_t zn_zmtp_command_write_name(uint8_t *out, const char *name)
{
    size_t n = strlen(name);
    out[0] = (uint8_t)n;
    memcpy(out + 1, name, n);
    return 1 + n;
}

/* ---- metadata: a list of properties, each a name as a command has it, and a value ---- */

size_t zn_property_write(uint8_t *out, const char *name, const char *value)
{
    size_t at = zn_zmtp_command_write_name(out, name);
    size_t n = strlen(value);
    zn_number_write(out + at, VALUE_LENGTH_BYTES, n);
    memcpy(out + at + VALUE_LENGTH_BYTES, value, n);
    return at + VALUE_LENGTH_BYTES + n;
}

size_t zn_properties_write(uint8_t *out, bool dialer)
{
    size_t n = zn_property_write(out, TYPE, dialer ? "DEALER" : "ROUTER");
    return n + zn_property_write(out + n, "Identity", "");
}

/* Reads a property, with its value as `data`, and advances to the next. */
static bool property_read(const uint8_t **in, size_t *n, struct zn_zmtp_command *property)
{
    if (!zn_zmtp_command_read(*in, *n, property) || property->data_bytes < VALUE_LENGTH_BYTES)
        return false;
    uint64_t bytes = zn_number_read(property->data, VALUE_LENGTH_BYTES);
    size_t left = property->data_bytes - VALUE_LENGTH_BYTES;
    if (bytes > left)
        return false;
    property->data += VALUE_LENGTH_BYTES;
    property->data_bytes = (size_t)bytes;
    *in = property->data + bytes;
    *n = left - (size_t)bytes;
    return true;
}

/* Names are case-insensitive, values are case-sensitive. */
bool zn_properties_has(const uint8_t *in, size_t n, const char *name, const char *value)
{
    struct zn_zmtp_command p;
    while (n > 0 && property_read(&in, &n, &p))
        if (p.name_bytes == strlen(name) && strncasecmp(p.name, name, p.name_bytes) == 0)
            return p.data_bytes == strlen(value) && memcmp(p.data, value, p.data_bytes) == 0;
    return false;
}

enum zn_refusal zn_properties_check(const uint8_t *in, size_t n, bool dialer)
{
    const uint8_t *at = in;
    size_t left = n;
    struct zn_zmtp_command property;
    while (left > 0)
        if (!property_read(&at, &left, &property))
            return ZN_REFUSED_bad_command;
    bool fits = zn_properties_has(in, n, TYPE, "DEALER") ||
                zn_properties_has(in, n, TYPE, "ROUTER") ||
                zn_properties_has(in, n, TYPE, dialer ? "REP" : "REQ");
    return fits ? ZN_REFUSED_NOT : ZN_REFUSED_wrong_socket;
}
