/* SPDX-License-Identifier: MIT */
#include "log/protocols/contact.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"

#define PORT_BYTES 2

static_assert(ZN_NAME_MAX <= UINT8_MAX && ZN_HOST_MAX <= UINT8_MAX, "a length is one byte");

static uint8_t *put_text(uint8_t *at, const char *text)
{
    size_t bytes = strlen(text);
    *at++ = (uint8_t)bytes;
    memcpy(at, text, bytes);
    return at + bytes;
}

uint32_t zn_contact_write(const struct zn_contact *contact, uint8_t out[ZN_CONTACT_BYTES_MAX])
{
    uint8_t *at = put_text(out, contact->name);
    at = put_text(at, contact->host);
    *at++ = (uint8_t)contact->port;
    *at++ = (uint8_t)(contact->port >> 8);
    memcpy(at, contact->keys.bytes, contact->keys.n * ZN_KEY_BYTES);
    at += contact->keys.n * ZN_KEY_BYTES;
    assert(at <= out + ZN_CONTACT_BYTES_MAX);
    return (uint32_t)(at - out);
}

uint32_t zn_contact_encode(const zmqnet_peers *file, int index, uint8_t out[ZN_CONTACT_BYTES_MAX])
{
    const struct zn_contact contact = zn_contact_from_peers(file, index);
    return zn_contact_write(&contact, out);
}

/* `text` has max + 1 bytes, all zero. */
static bool get_text(struct zn_reader *in, char *text, size_t max)
{
    if (zn_reader_left(in) == 0)
        return false;
    size_t bytes = *in->at++;
    if (bytes > max || bytes > zn_reader_left(in))
        return false;
    memcpy(text, in->at, bytes);
    in->at += bytes;
    return strlen(text) == bytes;
}

static bool decode(struct zn_reader in, struct zn_contact *contact)
{
    if (!get_text(&in, contact->name, ZN_NAME_MAX) || !get_text(&in, contact->host, ZN_HOST_MAX))
        return false;
    if (zn_reader_left(&in) < PORT_BYTES)
        return false;
    contact->port = (uint16_t)(in.at[0] | in.at[1] << 8);
    in.at += PORT_BYTES;
    size_t keys_bytes = zn_reader_left(&in);
    if (keys_bytes % ZN_KEY_BYTES != 0 || keys_bytes > sizeof contact->keys.bytes)
        return false;
    contact->keys.n = keys_bytes / ZN_KEY_BYTES;
    memcpy(contact->keys.bytes, in.at, keys_bytes);
    return zn_contact_is_valid(contact);
}

struct zn_contact zn_contact_of_member(const struct zn_raft_member *member)
{
    const uint8_t *context = member->context;
    struct zn_contact contact = {0};
    if (!context || !decode((struct zn_reader){context, context + member->context_bytes}, &contact))
        return (struct zn_contact){0};
    return contact;
}

bool zn_contact_matches(const struct zn_raft_member *member, const zmqnet_peers *file, int index)
{
    const struct zn_contact configured = zn_contact_of_member(member);
    const struct zn_contact listed = zn_contact_from_peers(file, index);
    return zn_contact_equal(&configured, &listed);
}

int zn_contact_find(const struct zn_raft_configuration *conf, const char *name)
{
    for (int i = 0; i < conf->n; i++) {
        const struct zn_contact contact = zn_contact_of_member(&conf->members[i]);
        if (strcmp(name, contact.name) == 0)
            return i;
    }
    return -1;
}

static bool clashes(const struct zn_contacts *all, const struct zn_contact *contact)
{
    for (size_t i = 0; i < all->n; i++) {
        const struct zn_contact *other = &all->at[i];
        if (strcmp(other->name, contact->name) == 0)
            return true;
        if (other->port == contact->port && strcmp(other->host, contact->host) == 0)
            return true;
    }
    return false;
}

void zn_contact_add(struct zn_contacts *all, const struct zn_contact *contact)
{
    if (contact->name[0] != '\0' && all->n < ZN_REPLICAS_MAX && !clashes(all, contact))
        all->at[all->n++] = *contact;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct zn_contact *)a)->name, ((const struct zn_contact *)b)->name);
}

void zn_contact_sort(struct zn_contacts *all)
{
    qsort(all->at, all->n, sizeof *all->at, compare_names);
}

void zn_contact_merge(struct zn_contacts *all, const struct zn_raft_command *encoded)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(encoded, &conf);
    for (int i = conf.n - 1; i >= 0; i--) {
        const struct zn_contact contact = zn_contact_of_member(&conf.members[i]);
        zn_contact_add(all, &contact);
    }
}
