/* SPDX-License-Identifier: MIT */
/* The text of a token: round trips, typing errors, and well-formed tokens with invalid contents. */
#include "unit.h"

#include <sodium.h>

#include "cluster/core/token.h"
#include "cluster_driver.h"

#define ALPHABET "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
#define MISTYPED                                                                                   \
    "the token is mistyped or incomplete. Copy the whole token again. For a file with the token, " \
    "use ZMQNET_JOIN_FILE"
#define OF_ANOTHER_RELEASE                                                                         \
    "the token was made by another release. Install the same release as on the other machines"

static void add_contact(struct zn_token *token, size_t key_number, const char *address)
{
    memcpy(token->contacts[token->contacts_n].key, key(key_number), ZN_KEY_BYTES);
    stpcpy(token->contacts[token->contacts_n++].address, address);
}

/* The secret key has all bits set, so that the text contains the last character of the alphabet. */
static struct zn_token sample(void)
{
    struct zn_token token = {.cluster_id = CLUSTER_ID};
    memset(token.secret_key, 0xff, ZN_KEY_BYTES);
    add_contact(&token, 1, "10.0.0.1:3264");
    add_contact(&token, 1, "[fd00::1]:3264");
    add_contact(&token, 2, "bravo.example:1");
    return token;
}

static void assert_parses_to(const char *text, const struct zn_token *wanted, size_t contacts_n)
{
    struct zn_token token;
    struct zmqnet_diag diag;
    assert_int_equal(zn_token_parse(text, &token, &diag), 0);
    assert_int_equal(token.cluster_id, wanted->cluster_id);
    assert_memory_equal(token.secret_key, wanted->secret_key, ZN_KEY_BYTES);
    assert_int_equal(token.contacts_n, contacts_n);
    for (size_t i = 0; i < contacts_n; i++) {
        assert_string_equal(token.contacts[i].address, wanted->contacts[i].address);
        assert_memory_equal(token.contacts[i].key, wanted->contacts[i].key, ZN_KEY_BYTES);
    }
}

/* The diagnostic is compared with a fixed text, so it cannot cite any part of the token. */
static void assert_refused(const char *text, const char *why)
{
    struct zn_token token;
    struct zmqnet_diag diag;
    if (zn_token_parse(text, &token, &diag) != ZMQNET_EINVAL)
        fail_msg("%s is accepted", text);
    assert_int_equal(diag.code, ZMQNET_EINVAL);
    assert_string_equal(diag.text, why);
    assert_true(sodium_is_zero(token.secret_key, ZN_KEY_BYTES));
}

/* ---- valid tokens ---- */

TEST(a_token_survives_a_round_trip)
{
    const struct zn_token token = sample();
    char text[ZMQNET_TOKEN_MAX];
    zn_token_write(&token, text);
    assert_parses_to(text, &token, 3);
}

/* The text was computed with Python's base64 and hashlib. */
TEST(the_format_of_a_token_is_stable)
{
    const struct zn_token token = sample();
    char text[ZMQNET_TOKEN_MAX];
    zn_token_write(&token, text);
    assert_string_equal(text, "ARAyVHaYutz-__________________________________________8ADTEwLjAu"
                              "MC4xOjMyNjQBAQAAAAAAAABra2tra2tra2tra2tra2tra2tra2tra2sADltmZDAw"
                              "OjoxXTozMjY0AAAPYnJhdm8uZXhhbXBsZToxAQIAAAAAAAAAa2tra2tra2tra2tr"
                              "a2tra2tra2tra2trOVVj4Q");
}

TEST(a_token_needs_no_quotes_and_never_looks_like_an_option)
{
    struct zn_token token = sample();
    char text[ZMQNET_TOKEN_MAX];
    for (token.cluster_id = 0; token.cluster_id < 256; token.cluster_id++) {
        zn_token_write(&token, text);
        assert_int_equal(text[0], 'A');
        assert_int_equal(strspn(text, ALPHABET), strlen(text));
    }
}

TEST(white_space_is_ignored_everywhere)
{
    const struct zn_token token = sample();
    char text[ZMQNET_TOKEN_MAX], spaced[ZMQNET_TOKEN_MAX + 4];
    zn_token_write(&token, text);
    for (size_t at = 0; at <= strlen(text); at++) {
        snprintf(spaced, sizeof spaced, "%.*s \t\r\n%s", (int)at, text, text + at);
        assert_parses_to(spaced, &token, 3);
    }
}

TEST(the_most_contacts_fit_if_their_addresses_are_numeric)
{
    struct zn_token token = {.cluster_id = 1};
    char text[ZMQNET_TOKEN_MAX];
    while (token.contacts_n < ZN_TOKEN_CONTACTS_MAX)
        add_contact(&token, token.contacts_n, "[fd00:1111:2222:3333:4444:5555:6666:7777]:65535");
    zn_token_write(&token, text);
    assert_parses_to(text, &token, ZN_TOKEN_CONTACTS_MAX);
}

TEST(the_last_contacts_are_left_out_if_they_do_not_fit)
{
    /* The third address has every length, so that one of the tokens fills the whole buffer. */
    size_t longest = 0;
    for (int host_bytes = 1; host_bytes <= ZN_HOST_MAX; host_bytes++) {
        struct zn_token token = {.cluster_id = 1};
        char text[ZMQNET_TOKEN_MAX], address[ZN_ENDPOINT_MAX + 1];
        write_longest_address(address, 0);
        add_contact(&token, 0, address);
        add_contact(&token, 1, address);
        stpcpy(address + host_bytes, ":1");
        add_contact(&token, 2, address);
        zn_token_write(&token, text);
        assert_parses_to(text, &token, host_bytes <= 77 ? 3 : 2);
        longest = strlen(text) > longest ? strlen(text) : longest;
    }
    assert_int_equal(longest, ZMQNET_TOKEN_MAX - 4);
}

/* ---- typing errors ---- */

/* The three lengths leave each possible number of unused bits in the last character. */
TEST(every_change_of_one_character_is_refused)
{
    static const char *const addresses[] = {"h:1", "h:12", "h:123"};
    for (size_t i = 0; i < 3; i++) {
        struct zn_token token = sample();
        char text[ZMQNET_TOKEN_MAX];
        token.contacts_n = 0;
        add_contact(&token, 1, addresses[i]);
        zn_token_write(&token, text);
        for (char *at = text; *at; at++) {
            char original = *at;
            for (int c = 0; c < 256; c++) {
                *at = (char)c;
                if (*at != original)
                    assert_refused(text, MISTYPED);
            }
            *at = original;
        }
    }
}

TEST(a_missing_added_or_swapped_character_is_refused)
{
    const struct zn_token token = sample();
    char text[ZMQNET_TOKEN_MAX], changed[ZMQNET_TOKEN_MAX + 1];
    zn_token_write(&token, text);
    for (int at = 0; text[at]; at++) {
        snprintf(changed, sizeof changed, "%.*s%s", at, text, text + at + 1);
        assert_refused(changed, MISTYPED);
        assert_refused(text + at + 1, MISTYPED);
        snprintf(changed, sizeof changed, "%.*sA%s", at + 1, text, text + at + 1);
        assert_refused(changed, MISTYPED);
        stpcpy(changed, text);
        changed[at] = text[at + 1];
        changed[at + 1] = text[at];
        if (text[at] != text[at + 1])
            assert_refused(changed, MISTYPED);
    }
}

TEST(an_empty_or_overlong_text_is_refused)
{
    char text[4 * ZMQNET_TOKEN_MAX] = "";
    assert_refused(text, MISTYPED);
    memset(text, 'A', sizeof text - 4);
    assert_refused(text, MISTYPED);
}

/* ---- invalid contents behind a valid checksum ---- */

#define KEY "0123456789abcdef0123456789abcdef"
#define FIRST "\0\3h:1\1" KEY
#define NEXT "\0\3h:2\0"
#define TEXT_OF(format, contacts) text_of(format, contacts, sizeof contacts - 1)

static const char *text_of(uint8_t format, const char *contacts, size_t contacts_bytes)
{
    static char text[ZMQNET_TOKEN_MAX];
    uint8_t bytes[700] = {format};
    size_t n = 1 + 8 + ZN_KEY_BYTES;
    memset(bytes + 1, 's', n - 1);
    memcpy(bytes + n, contacts, contacts_bytes);
    n += contacts_bytes;
    crypto_hash_sha256(bytes + n, bytes, n);
    return sodium_bin2base64(text, sizeof text, bytes, n + 4,
                             sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

TEST(a_token_in_another_format_is_told_from_a_mistyped_token)
{
    assert_refused(TEXT_OF(0, FIRST), OF_ANOTHER_RELEASE);
    assert_refused(TEXT_OF(2, FIRST), OF_ANOTHER_RELEASE);
}

TEST(invalid_contacts_are_refused)
{
    struct zn_token token;
    struct zmqnet_diag diag;
    assert_int_equal(zn_token_parse(TEXT_OF(1, FIRST NEXT NEXT NEXT NEXT NEXT), &token, &diag), 0);
    assert_refused(TEXT_OF(1, FIRST NEXT NEXT NEXT NEXT NEXT NEXT), OF_ANOTHER_RELEASE);
    assert_refused(TEXT_OF(1, NEXT), OF_ANOTHER_RELEASE); /* no key precedes it */
    assert_refused(TEXT_OF(1, "\0\1h\1" KEY), OF_ANOTHER_RELEASE);
    assert_refused(TEXT_OF(1, "\0\0110.0.0.0:1\1" KEY), OF_ANOTHER_RELEASE);
    assert_refused(TEXT_OF(1, "\377\377h:1\1" KEY), OF_ANOTHER_RELEASE);
    assert_refused(TEXT_OF(1, FIRST "\0"), OF_ANOTHER_RELEASE);
    for (size_t n = 0; n < sizeof FIRST - 1; n++)
        assert_refused(text_of(1, FIRST, n), OF_ANOTHER_RELEASE);
}
