/* SPDX-License-Identifier: MIT */
/* Keys and documents for the tests of managed clusters. */
#ifndef ZN_TESTS_CLUSTER_DRIVER_H
#define ZN_TESTS_CLUSTER_DRIVER_H

#include "cluster/core/document.h"
#include "fuzz/documents.h"

#define CLUSTER_ID 0xfedcba9876543210u
#define FIRST_EPOCH 0xe1u
#define NOW_S 1800000000u

/* The first number of each range of keys. Tests use numbers below MACHINE_KEY for new keys. */
enum {
    MACHINE_KEY = 1000,
    SECOND_KEY = 1100,
    INVITATION_KEY = 1200,
    CLIENT_KEY = 2000,
    RETIRED_KEY = 3000,
    KEYS_N = 4000,
};

/* Returns another key for each number below KEYS_N. The pointer stays valid. */
const uint8_t *key(size_t number);

/* Makes a document with the settled machines m0, m1 and so on. Each letter is the role of one
 * machine: d(efault), m(ember), o(bserver), w(itness) or n(one). */
void make_document(struct zn_document *document, const char *roles);
/* These append an entry, whose name and key follow from its index. The clients are c0, c1 and so
 * on, and the owners of the retired keys are r0, r1 and so on. */
void add_client(struct zn_document *document);
void add_invitation(struct zn_document *document, enum zmqnet_role role);
void add_retired(struct zn_document *document, bool is_of_client);
/* Makes a document that reaches every limit, with the longest names and addresses. */
void make_largest_document(struct zn_document *document);

/* Writes the longest name or address, which differs for each number. */
void write_longest_name(char name[ZN_NAME_MAX + 1], size_t number);
void write_longest_address(char address[ZN_ENDPOINT_MAX + 1], size_t number);

/* Parses JSON in which ' stands for ". */
json_t *parse_json(const char *text);

#define assert_contains(text, part)                                                                \
    do {                                                                                           \
        if (!strstr(text, part))                                                                   \
            fail_msg("\"%s\" does not contain \"%s\"", text, part);                                \
    } while (0)

#endif
