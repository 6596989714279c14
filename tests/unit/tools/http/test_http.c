/* SPDX-License-Identifier: MIT */
/* Which HTTP requests a replica refuses: those of foreign web pages, and those without the token.
 * Which connections it closes: those of whoever holds the most. Which events it remembers. */
#include "unit.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tools/http/events.h"
#include "tools/http/guard.h"
#include "tools/http/limits.h"
#include "tools/http/slots.h"

static const char *const names[] = {"apollo", "shop.example.com", NULL};

static void is_welcome(const char *host, const char *origin, const char *site)
{
    const char *why = zn_http_check_origin(host, origin, site, names);
    if (why != NULL)
        fail_msg("%s", why);
}

static void is_foreign(const char *host, const char *origin, const char *site)
{
    assert_non_null(zn_http_check_origin(host, origin, site, names));
}

TEST(test_programs_and_own_pages)
{
    is_welcome(NULL, NULL, NULL);
    is_welcome("localhost:8080", NULL, NULL);
    is_welcome("LOCALHOST", NULL, NULL);
    is_welcome("127.0.0.1:8080", NULL, NULL);
    is_welcome("[::1]:8080", NULL, NULL);
    is_welcome("[::1]", NULL, NULL);
    is_welcome("10.0.0.7", NULL, NULL);
    is_welcome("apollo:8080", NULL, NULL);
    is_welcome("shop.example.com:8080", NULL, NULL);
    is_welcome("localhost:8080", "http://localhost:8080", "same-origin");
    is_welcome("apollo", "https://apollo", "same-origin");
    is_welcome("localhost:8080", NULL, "none");
}

TEST(test_cross_site_requests_are_recognised)
{
    is_foreign("evil.example", NULL, NULL);
    is_foreign("localhost.evil.example:8080", NULL, NULL);
    is_foreign("127.0.0.1.evil.example", NULL, NULL);
    is_foreign("127.1", NULL, NULL);
    is_foreign("[::1", NULL, NULL);
    is_foreign("", NULL, NULL);
    is_foreign("localhost:8080", "http://evil.example", NULL);
    is_foreign("localhost:8080", "http://localhost:3000", NULL);
    is_foreign("localhost:8080", "null", NULL);
    is_foreign("localhost:8080", "", NULL);
    is_foreign(NULL, "http://localhost:8080", NULL);
    is_foreign("localhost:8080", NULL, "cross-site");
    is_foreign("localhost:8080", NULL, "same-site");
}

#define READS "0123456789abcdef"
#define WRITES "fedcba9876543210"

TEST(test_only_the_exact_token_is_accepted)
{
    static const struct zn_http_tokens tokens = {.read = READS};
    static const char *const wrong[] = {"", " ", "0123456789abcdeF", READS "0", READS READS, "0"};
    assert_int_equal(zn_http_right_of(&tokens, READS, false), ZN_HTTP_READ);
    assert_int_equal(zn_http_right_of(&tokens, "\xef\xbb\xbf " READS "\r", false), ZN_HTTP_READ);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        assert_int_equal(zn_http_right_of(&tokens, wrong[i], false), ZN_HTTP_HEALTH);
}

TEST(trust_counts_only_while_no_token_is_set)
{
    static const struct {
        struct zn_http_tokens tokens;
        const char *credentials;
        enum zn_http_right stranger, trusted;
    } rows[] = {
        {{"", ""}, "", ZN_HTTP_HEALTH, ZN_HTTP_WRITE},
        {{"", ""}, READS, ZN_HTTP_HEALTH, ZN_HTTP_WRITE},
        {{READS, ""}, "", ZN_HTTP_HEALTH, ZN_HTTP_HEALTH},
        {{READS, ""}, READS, ZN_HTTP_READ, ZN_HTTP_READ},
        {{"", WRITES}, "", ZN_HTTP_HEALTH, ZN_HTTP_HEALTH},
        {{"", WRITES}, WRITES, ZN_HTTP_WRITE, ZN_HTTP_WRITE},
        {{READS, WRITES}, READS, ZN_HTTP_READ, ZN_HTTP_READ},
        {{READS, WRITES}, WRITES, ZN_HTTP_WRITE, ZN_HTTP_WRITE},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct zn_http_tokens *tokens = &rows[i].tokens;
        assert_int_equal(zn_http_right_of(tokens, rows[i].credentials, false), rows[i].stranger);
        assert_int_equal(zn_http_right_of(tokens, rows[i].credentials, true), rows[i].trusted);
    }
}

#define CAPACITY 17 /* 14 are kept open, the others are on their way out */

struct connection {
    int theirs;
    struct zn_http_slot *slot;
};

static struct connection take(struct zn_http_slots *p, uint8_t machine, uint64_t now_us)
{
    const union zn_address from = {.v4.sin_family = AF_INET,
                                   .v4.sin_addr.s_addr = htonl(0x0a000000u + machine)};
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    return (struct connection){fds[0], zn_http_slots_acquire(p, fds[1], &from, now_us)};
}

static bool is_closed(const struct connection *c)
{
    char byte;
    return recv(c->theirs, &byte, 1, MSG_DONTWAIT) == 0;
}

static void close_both(struct connection *c)
{
    close(c->slot->fd);
    close(c->theirs);
    c->slot->fd = -1;
}

TEST(test_the_largest_network_is_evicted_from)
{
    struct zn_http_slots p;
    struct connection many[14], one;
    zn_http_slots_init(&p, CAPACITY);
    one = take(&p, 1, 1); /* the oldest of all */
    for (int i = 0; i < 13; i++)
        many[i] = take(&p, 2, 2 + (uint64_t)i);
    many[0].slot->is_pinned = true;
    zn_http_slot_reset(many[1].slot, 100); /* has been answered since */
    for (int i = 0; i < 13; i++)
        assert_false(is_closed(&many[i]));
    many[13] = take(&p, 3, 101);
    for (int i = 0; i < 14; i++)
        assert_int_equal(is_closed(&many[i]), i == 2);
    assert_false(is_closed(&one));
    close_both(&one);
    for (int i = 0; i < 14; i++)
        close_both(&many[i]);
}

/* One machine sends messages whose receipts take long. Others still find slots. */
TEST(test_half_of_the_slots_can_be_pinned)
{
    struct zn_http_slots p;
    struct connection all[CAPACITY];
    zn_http_slots_init(&p, CAPACITY);
    for (int i = 0; i < CAPACITY; i++) {
        all[i] = take(&p, i < CAPACITY - 2 ? 1 : 2, 1);
        assert_int_equal(zn_http_slot_pin(&p, all[i].slot),
                         i < (CAPACITY + 1) / 2 || i >= CAPACITY - 2);
    }
    assert_true(zn_http_slot_pin(&p, all[0].slot));
    for (int i = 0; i < CAPACITY; i++)
        close_both(&all[i]);
}

/* However many bytes it moves. */
TEST(every_phase_has_a_deadline)
{
    struct zn_http_slots p;
    zn_http_slots_init(&p, CAPACITY);
    struct connection slow = take(&p, 1, 5), reader = take(&p, 1, 6);
    reader.slot->deadline_us = UINT64_MAX;
    struct connection next = take(&p, 1, 4 + ZN_HTTP_HEAD_US);
    assert_false(is_closed(&slow));
    struct connection last = take(&p, 1, 5 + ZN_HTTP_HEAD_US);
    assert_true(is_closed(&slow));
    assert_false(is_closed(&reader));
    close_both(&slow);
    close_both(&reader);
    close_both(&next);
    close_both(&last);
}

/* A peer goes down, and then every delivery to another one fails. Whoever looks later still sees
 * both. */
TEST(test_frequent_events_keep_rare_ones)
{
    static struct zn_http_events e;
    zn_http_events_open(&e);
    zn_http_events_log(&e, ZMQNET_LEVEL_WARN, "peer.down", "peer=charlie");
    for (int i = 0; i < 3 * ZN_HTTP_EVENTS_MAX; i++)
        zn_http_events_log(&e, ZMQNET_LEVEL_WARN, "delivery.failed", "peer=bravo");
    assert_int_equal(e.n, ZN_HTTP_EVENTS_MAX);
    assert_string_equal(e.at[0].kind, "peer.down");
    for (size_t i = 1; i < e.n; i++)
        assert_true(e.at[i].id > e.at[i - 1].id);
    zn_http_events_close(&e);
}

TEST(test_a_slow_reader_is_told_how_many_events_it_has_missed)
{
    static struct zn_http_events e;
    zn_http_events_open(&e);
    struct zn_http_cursor cursor = zn_http_events_begin(&e, 0);
    for (int i = 0; i < ZN_HTTP_EVENTS_MAX + 7; i++)
        zn_http_events_log(&e, ZMQNET_LEVEL_WARN, "delivery.failed", "peer=bravo");
    for (int i = 0; i < ZN_HTTP_EVENTS_MAX; i++) {
        struct zn_text chunk = {0};
        zn_http_events_next(&e, &cursor, &chunk);
        const char *notice = "\"id\":\"http.dropped\",\"text\":\"count=7\"}\n\nid: ";
        assert_int_equal(strstr(zn_text_string(&chunk), i == 0 ? notice : "dropped") != NULL,
                         i == 0);
        zn_text_free(&chunk);
    }
    zn_http_events_close(&e);
}
