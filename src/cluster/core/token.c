/* SPDX-License-Identifier: MIT */
/*
 *     token    = FORMAT, cluster id (8), secret key (32), contact..., checksum (4)
 *     contact  = the length of the address (2), the address, and then either 0 for the key of the
 *                previous contact, or 1 and a public key (32)
 */
#include "cluster/core/token.h"

#include <sodium.h>
#include <string.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "base/le64.h"

#define FORMAT 1 /* the text then begins with "A", and so never looks like an option */
#define HEAD_BYTES (1 + 8 + ZN_KEY_BYTES)
#define CHECKSUM_BYTES 4
#define BYTES_MAX ((ZMQNET_TOKEN_MAX - 1) / 4 * 3)
#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING

static void compute_checksum(const uint8_t *bytes, size_t n, uint8_t checksum[CHECKSUM_BYTES])
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(hash, bytes, n);
    memcpy(checksum, hash, CHECKSUM_BYTES);
}

void zn_token_write(const struct zn_token *token, char text[ZMQNET_TOKEN_MAX])
{
    uint8_t bytes[BYTES_MAX] = {FORMAT};
    size_t n = HEAD_BYTES;
    zn_le64_put(bytes + 1, token->cluster_id);
    memcpy(bytes + 9, token->secret_key, ZN_KEY_BYTES);
    for (size_t i = 0; i < token->contacts_n; i++) {
        const struct zn_token_contact *contact = &token->contacts[i];
        size_t length = strlen(contact->address);
        bool has_key = i == 0 || memcmp(contact->key, contact[-1].key, ZN_KEY_BYTES) != 0;
        if (n + 3 + length + ZN_KEY_BYTES + CHECKSUM_BYTES > sizeof bytes)
            break;
        bytes[n++] = (uint8_t)(length >> 8);
        bytes[n++] = (uint8_t)length;
        memcpy(bytes + n, contact->address, length);
        n += length;
        bytes[n++] = has_key;
        memcpy(bytes + n, contact->key, ZN_KEY_BYTES);
        n += has_key ? ZN_KEY_BYTES : 0;
    }
    compute_checksum(bytes, n, bytes + n);
    sodium_bin2base64(text, ZMQNET_TOKEN_MAX, bytes, n + CHECKSUM_BYTES, BASE64);
    sodium_memzero(bytes, sizeof bytes);
}

static bool read_contacts(const uint8_t *at, const uint8_t *end, struct zn_token *token)
{
    while (at < end) {
        struct zn_token_contact *contact = &token->contacts[token->contacts_n];
        struct zn_host_port address;
        size_t length = end - at > 2 ? (size_t)at[0] << 8 | at[1] : SIZE_MAX;
        if (token->contacts_n == ZN_TOKEN_CONTACTS_MAX || length > ZN_ENDPOINT_MAX ||
            length + 3 > (size_t)(end - at))
            return false;
        memcpy(contact->address, at + 2, length);
        at += 2 + length;
        bool has_key = *at++ != 0;
        if (has_key ? end - at < ZN_KEY_BYTES : token->contacts_n == 0)
            return false;
        memcpy(contact->key, has_key ? at : contact[-1].key, ZN_KEY_BYTES);
        at += has_key ? ZN_KEY_BYTES : 0;
        if (!zn_host_port_parse(contact->address, 0, &address))
            return false;
        token->contacts_n++;
    }
    return token->contacts_n > 0;
}

static int decode(const uint8_t *bytes, size_t n, struct zn_token *token, struct zmqnet_diag *diag)
{
    uint8_t checksum[CHECKSUM_BYTES];
    bool is_whole = n >= HEAD_BYTES + CHECKSUM_BYTES;
    if (is_whole)
        compute_checksum(bytes, n - CHECKSUM_BYTES, checksum);
    if (!is_whole || memcmp(checksum, bytes + n - CHECKSUM_BYTES, CHECKSUM_BYTES) != 0)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the token is mistyped or incomplete. Copy the whole token again. "
                            "For a file with the token, use ZMQNET_JOIN_FILE");
    if (bytes[0] != FORMAT || !read_contacts(bytes + HEAD_BYTES, bytes + n - CHECKSUM_BYTES, token))
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the token was made by another release. Install the same release as "
                            "on the other machines");
    token->cluster_id = zn_le64_get(bytes + 1);
    memcpy(token->secret_key, bytes + 9, ZN_KEY_BYTES);
    return 0;
}

/* libsodium 1.0.18 decodes every byte above 127 as if it were "_". */
static bool is_ascii(const char *text)
{
    unsigned char all = 0;
    for (; *text; text++)
        all |= (unsigned char)*text;
    return all < 0x80;
}

int zn_token_parse(const char *text, struct zn_token *token, struct zmqnet_diag *diag)
{
    uint8_t bytes[BYTES_MAX];
    size_t n = 0;
    *token = (struct zn_token){0};
    if (!is_ascii(text) ||
        sodium_base642bin(bytes, sizeof bytes, text, strlen(text), " \t\r\n", &n, NULL, BASE64))
        n = 0;
    int rc = decode(bytes, n, token, diag);
    sodium_memzero(bytes, sizeof bytes);
    return rc;
}
