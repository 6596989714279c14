/* SPDX-License-Identifier: MIT */
#include "curve_driver.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

/* ---- keys ---- */

static struct zn_key_pair link_of(uint8_t secret)
{
    struct zn_key_pair keys = {0};
    memset(keys.secret_key, secret, sizeof keys.secret_key);
    int rc = crypto_scalarmult_base(keys.public_key, keys.secret_key);
    assert(rc == 0);
    return keys;
}

const struct zn_key_pair *test_keys(bool dialer)
{
    static struct zn_key_pair keys[2];
    if (keys[0].secret_key[0] == 0) {
        keys[0] = link_of('l');
        keys[1] = link_of('d');
    }
    return &keys[dialer];
}

/* ---- sides ---- */

static void keys_end(void *keys)
{
    zn_curve_end(keys);
    free(keys);
}

void curve_begin(struct side *s, bool dialer)
{
    struct zn_curve *c = malloc(sizeof *c);
    assert(c);
    zn_curve_begin(c, test_keys(dialer), dialer ? test_keys(false)->public_key : NULL);
    side_begin(s, dialer, &zn_mechanism_curve, c);
    s->keys_end = keys_end;
}

struct zn_curve *curve_of(const struct side *s) { return s->z.keys; }

/* ---- somebody in between ---- */

static void carry(struct side *from, struct side *to, struct wire *w)
{
    size_t n = from->sent_bytes, start = w->bytes;
    assert(start + n <= sizeof w->all);
    for (size_t i = 0; i < n; i++, w->bytes++)
        w->all[w->bytes] = from->sent[i] ^ w->change[w->bytes];
    from->sent_bytes = 0;
    side_read(to, w->all + start, n);
}

void curve_talk(struct wire wires[2], char *heard[2])
{
    struct side dialer, listener, *sides[] = {&listener, &dialer};
    curve_begin(&dialer, true);
    curve_begin(&listener, false);
    wires[0].bytes = wires[1].bytes = 0;
    while (dialer.sent_bytes + listener.sent_bytes > 0) {
        carry(&dialer, &listener, &wires[0]);
        carry(&listener, &dialer, &wires[1]);
    }
    for (int i = 0; i < 2; i++)
        if (sides[i]->z.open) {
            side_write(sides[i], "one");
            side_write(sides[i], "two");
        }
    carry(&dialer, &listener, &wires[0]);
    carry(&listener, &dialer, &wires[1]);
    for (int i = 0; i < 2; i++)
        heard[i] = side_heard(sides[i]);
}

bool curve_talk_begins(const char *heard)
{
    const char *failed = strstr(heard, "failed ");
    return strncmp(heard, CURVE_TALK, failed ? (size_t)(failed - heard) : strlen(heard)) == 0;
}
