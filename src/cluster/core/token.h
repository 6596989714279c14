/* SPDX-License-Identifier: MIT */
/*
 * A token: all that a machine needs to ask a cluster for admission. Its text is base64url, so it
 * survives shells, URLs and forms. A checksum tells a mistyped token from one that is not valid.
 */
#ifndef ZN_CLUSTER_CORE_TOKEN_H
#define ZN_CLUSTER_CORE_TOKEN_H

#include "base/key.h"
#include "cluster/core/limits.h"
#include "zmqnet_cluster.h"

struct zn_token {
    uint64_t cluster_id;
    uint8_t secret_key[ZN_KEY_BYTES]; /* the document lists its public half as an invitation */
    size_t contacts_n;                /* at least 1 */
    struct zn_token_contact {
        uint8_t key[ZN_KEY_BYTES];
        char address[ZN_ENDPOINT_MAX + 1];
    } contacts[ZN_TOKEN_CONTACTS_MAX];
};

/* Leaves out the last contacts if they do not fit. */
void zn_token_write(const struct zn_token *token, char text[ZMQNET_TOKEN_MAX]);
/* Ignores white space. Returns 0, or ZMQNET_EINVAL with a diagnostic that does not cite the
 * text. */
int zn_token_parse(const char *text, struct zn_token *token, struct zmqnet_diag *diag);

#endif
