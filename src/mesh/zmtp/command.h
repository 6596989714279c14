/* SPDX-License-Identifier: MIT */
/* The bodies of ZMTP commands, and the handshake metadata, which states each side's socket type. */
#ifndef ZN_MESH_ZMTP_COMMAND_H
#define ZN_MESH_ZMTP_COMMAND_H

#include <stddef.h>
#include <stdint.h>

#include "base/refusal.h"

#define ZN_METADATA_BYTES_MAX 64      /* the longest metadata that we send */
#define ZN_PING_CONTEXT_BYTES_MAX 16u /* the longest context in a PING, which the PONG echoes */

struct zn_zmtp_command {
    const char *name; /* not terminated */
    size_t name_bytes;
    const uint8_t *data;
    size_t data_bytes;
};

/* Splits a command into its name and data. Returns false if the name is empty or longer than the
 * command. */
bool zn_zmtp_command_read(const uint8_t *in, size_t n, struct zn_zmtp_command *command);
bool zn_zmtp_command_is(const struct zn_zmtp_command *command, const char *name);
/* Writes the name of a command, and returns the number of bytes written. The caller appends the
 * command's data. */
size_t zn_zmtp_command_write_name(uint8_t *out, const char *name);

/* Writes our metadata and returns its length. A dialer's socket type is DEALER, and a listener's is
 * ROUTER. A mechanism may append properties with zn_property_write(). */
size_t zn_properties_write(uint8_t *out, bool dialer);
size_t zn_property_write(uint8_t *out, const char *name, const char *value);
/* Checks the other side's metadata: every length, and whether the two types of sockets fit.
 * `dialer`: this side is the dialer. */
enum zn_refusal zn_properties_check(const uint8_t *in, size_t n, bool dialer);
/* Returns whether the n bytes of handshake metadata at `in` contain the property `name` with this
 * value. */
bool zn_properties_has(const uint8_t *in, size_t n, const char *name, const char *value);

#endif
