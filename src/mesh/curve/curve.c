/* SPDX-License-Identifier: MIT */
/*
 * The mechanism CURVE, compatible with libzmq (rfc.zeromq.org/spec/26). Each side has a long-term
 * key pair, and makes a short-term pair for each connection. So a stolen key cannot decrypt
 * recorded connections.
 *
 *     dialer                                              listener
 *     HELLO     its short-term key                   ->
 *                                                    <-   WELCOME  its short-term key, a cookie
 *     INITIATE  the cookie, its long-term key, and
 *               its vouch for the short-term key     ->
 *                                                    <-   READY
 *
 * The listener needs its long-term key to open HELLO and to seal WELCOME, so a valid WELCOME proves
 * this key. INITIATE proves the key of the dialer. The cookie contains both short-term keys. Until
 * INITIATE the listener stores only the key of the cookie, which is new for each connection. So a
 * recorded INITIATE is useless on another connection.
 */
#include "mesh/curve/curve.h"

#include <assert.h>
#include <sodium.h>
#include <string.h>

#include "os/entropy.h"

/* ---- command bodies ---- */

#define MAC crypto_box_MACBYTES
#define RANDOM_BYTES 16 /* of a nonce under a key for several connections */
#define NUMBER_BYTES 8  /* of all other nonces */

struct hello {
    uint8_t version[2], zeros[72]; /* HELLO is longer than WELCOME, so floods are not amplified */
    uint8_t dialer[ZN_KEY_BYTES], number[NUMBER_BYTES];
    uint8_t box[MAC + 64]; /* of zeros */
};

struct short_keys {
    uint8_t dialer[ZN_KEY_BYTES], listener_secret[ZN_KEY_BYTES];
};

struct cookie {
    uint8_t random[RANDOM_BYTES];
    uint8_t box[MAC + sizeof(struct short_keys)];
};

struct offer {
    uint8_t listener[ZN_KEY_BYTES];
    struct cookie cookie;
};

struct welcome {
    uint8_t random[RANDOM_BYTES];
    uint8_t box[MAC + sizeof(struct offer)];
};

struct vouched {
    uint8_t dialer[ZN_KEY_BYTES], listener_long_term[ZN_KEY_BYTES];
};

struct identity {
    uint8_t dialer_long_term[ZN_KEY_BYTES];
    uint8_t random[RANDOM_BYTES];
    uint8_t vouch[MAC + sizeof(struct vouched)];
};

struct initiate {
    struct cookie cookie;
    uint8_t number[NUMBER_BYTES];
    uint8_t box[MAC]; /* the identity and the metadata follow in it */
};

struct ready {
    uint8_t number[NUMBER_BYTES];
    uint8_t box[MAC]; /* the metadata follow in it */
};

/* In front of the body of a frame. */
struct message {
    uint8_t name[8];
    uint8_t number[NUMBER_BYTES];
    uint8_t mac[MAC];
    uint8_t flags; /* sealed, as the body is */
};

#define FLAG_MORE 1u
#define FLAG_COMMAND 2u

static_assert(sizeof(struct hello) == 194 && sizeof(struct welcome) == 160 &&
                  sizeof(struct identity) == 128 && sizeof(struct message) == 33,
              "the lengths on the wire");

/* ---- nonces ---- */

struct nonce {
    uint8_t bytes[crypto_box_NONCEBYTES];
};

/* A nonce is the prefix `purpose`, followed by `tail`. */
static struct nonce nonce_of(const char *purpose, const uint8_t *tail, size_t tail_bytes)
{
    struct nonce n;
    memcpy(n.bytes, purpose, sizeof n.bytes - tail_bytes);
    memcpy(n.bytes + sizeof n.bytes - tail_bytes, tail, tail_bytes);
    return n;
}

static struct nonce nonce_random(const char *purpose, uint8_t random[RANDOM_BYTES])
{
    zn_entropy(random, RANDOM_BYTES);
    return nonce_of(purpose, random, RANDOM_BYTES);
}

static struct nonce nonce_next(struct zn_curve *c, const char *purpose, uint8_t *number)
{
    c->sent++;
    zn_number_write(number, NUMBER_BYTES, c->sent);
    return nonce_of(purpose, number, NUMBER_BYTES);
}

/* ---- metadata ---- */

/* A dialer offers AES for the messages, and a listener accepts. Other programs ignore properties
 * with X-. */
#define CIPHER "X-Cipher"
#define AES "AES-256-GCM"

static size_t metadata_write(uint8_t *out, bool dialer, bool aes)
{
    size_t n = zn_properties_write(out, dialer);
    if (aes)
        n += zn_property_write(out + n, CIPHER, AES);
    assert(n <= ZN_METADATA_BYTES_MAX);
    return n;
}

/* ---- dialer ---- */

static enum zn_refusal hello_write(struct zn_curve *c, struct zn_zmtp_step *step)
{
    static const uint8_t zeros[64];
    step->out_bytes = zn_zmtp_command_write_name(step->out, "HELLO");
    struct hello *h = (struct hello *)(step->out + step->out_bytes);
    step->out_bytes += sizeof *h;
    *h = (struct hello){.version = {1, 0}};
    zn_key_pair_generate(h->dialer, c->secret_key);
    struct nonce n = nonce_next(c, "CurveZMQHELLO---", h->number);
    int rc = crypto_box_easy(h->box, zeros, sizeof zeros, n.bytes, c->their_key, c->secret_key);
    return rc == 0 ? ZN_REFUSED_NOT : ZN_REFUSED_wrong_key;
}

/* Answers a WELCOME. */
static enum zn_refusal initiate_write(struct zn_curve *c, struct zn_zmtp_step *step)
{
    const struct welcome *w = (const struct welcome *)step->in.data;
    struct offer offer;
    struct vouched vouched;
    struct {
        struct identity who;
        uint8_t metadata[ZN_METADATA_BYTES_MAX];
    } plain;
    if (!zn_zmtp_command_is(&step->in, "WELCOME") || step->in.data_bytes != sizeof *w)
        return ZN_REFUSED_bad_command;
    struct nonce n = nonce_of("WELCOME-", w->random, RANDOM_BYTES);
    if (crypto_box_open_easy((uint8_t *)&offer, w->box, sizeof w->box, n.bytes, c->their_key,
                             c->secret_key) != 0)
        return ZN_REFUSED_wrong_key;

    memcpy(plain.who.dialer_long_term, c->own->public_key, ZN_KEY_BYTES);
    crypto_scalarmult_base(vouched.dialer, c->secret_key);
    memcpy(vouched.listener_long_term, c->their_key, ZN_KEY_BYTES);
    n = nonce_random("VOUCH---", plain.who.random);
    if (crypto_box_easy(plain.who.vouch, (uint8_t *)&vouched, sizeof vouched, n.bytes,
                        offer.listener, c->own->secret_key) != 0 ||
        crypto_box_beforenm(c->secret_key, offer.listener, c->secret_key) != 0)
        return ZN_REFUSED_wrong_key;

    step->out_bytes = zn_zmtp_command_write_name(step->out, "INITIATE");
    struct initiate *i = (struct initiate *)(step->out + step->out_bytes);
    bool aes = zn_cipher_begin(&c->aes, c->secret_key, true);
    size_t plain_bytes = sizeof plain.who + metadata_write(plain.metadata, true, aes);
    i->cookie = offer.cookie;
    n = nonce_next(c, "CurveZMQINITIATE", i->number);
    crypto_box_easy_afternm(i->box, (uint8_t *)&plain, plain_bytes, n.bytes, c->secret_key);
    step->out_bytes += sizeof *i + plain_bytes;
    return ZN_REFUSED_NOT;
}

static enum zn_refusal ready_read(struct zn_curve *c, struct zn_zmtp_step *step)
{
    const struct ready *r = (const struct ready *)step->in.data;
    uint8_t metadata[ZN_ZMTP_COMMAND_MAX];
    if (!zn_zmtp_command_is(&step->in, "READY") || step->in.data_bytes < sizeof *r)
        return ZN_REFUSED_bad_command;
    size_t n = step->in.data_bytes - sizeof *r;
    struct nonce nonce = nonce_of("CurveZMQREADY---", r->number, NUMBER_BYTES);
    c->heard = zn_number_read(r->number, NUMBER_BYTES);
    if (crypto_box_open_easy_afternm(metadata, r->box, n + MAC, nonce.bytes, c->secret_key) != 0)
        return ZN_REFUSED_wrong_key;
    if (!zn_properties_has(metadata, n, CIPHER, AES))
        zn_cipher_end(&c->aes);
    step->done = true;
    return zn_properties_check(metadata, n, true);
}

/* ---- listener ---- */

static bool hello_open(struct zn_curve *c, const struct hello *h, uint8_t shared_key[ZN_KEY_BYTES])
{
    uint8_t zeros[64];
    struct nonce n = nonce_of("CurveZMQHELLO---", h->number, NUMBER_BYTES);
    for (size_t i = 0; i <= c->own->former_n; i++) {
        const uint8_t *secret_key = i == 0 ? c->own->secret_key : c->own->former[i - 1];
        if (crypto_box_beforenm(shared_key, h->dialer, secret_key) != 0 ||
            crypto_box_open_easy_afternm(zeros, h->box, sizeof h->box, n.bytes, shared_key) != 0)
            continue;
        if (i == 0)
            memcpy(c->listener_key, c->own->public_key, ZN_KEY_BYTES);
        else
            zn_key_derive(c->listener_key, secret_key);
        return true;
    }
    return false;
}

static enum zn_refusal welcome_write(struct zn_curve *c, struct zn_zmtp_step *step)
{
    const struct hello *h = (const struct hello *)step->in.data;
    struct short_keys keys;
    struct offer offer;
    uint8_t shared_key[ZN_KEY_BYTES];
    if (!zn_zmtp_command_is(&step->in, "HELLO") || step->in.data_bytes != sizeof *h ||
        h->version[0] != 1)
        return ZN_REFUSED_bad_command;
    if (!hello_open(c, h, shared_key))
        return ZN_REFUSED_wrong_key;

    memcpy(keys.dialer, h->dialer, ZN_KEY_BYTES);
    zn_key_pair_generate(offer.listener, keys.listener_secret);
    zn_entropy(c->secret_key, ZN_KEY_BYTES);
    struct nonce n = nonce_random("COOKIE--", offer.cookie.random);
    crypto_secretbox_easy(offer.cookie.box, (uint8_t *)&keys, sizeof keys, n.bytes, c->secret_key);
    sodium_memzero(&keys, sizeof keys);

    step->out_bytes = zn_zmtp_command_write_name(step->out, "WELCOME");
    struct welcome *w = (struct welcome *)(step->out + step->out_bytes);
    step->out_bytes += sizeof *w;
    n = nonce_random("WELCOME-", w->random);
    crypto_box_easy_afternm(w->box, (uint8_t *)&offer, sizeof offer, n.bytes, shared_key);
    sodium_memzero(shared_key, sizeof shared_key);
    return ZN_REFUSED_NOT;
}

/* Does the long-term key vouch for the short-term one, and for a connection to us? */
static bool vouch_holds(const struct zn_curve *c, const struct identity *who,
                        const struct short_keys *keys)
{
    struct vouched vouched;
    struct nonce n = nonce_of("VOUCH---", who->random, RANDOM_BYTES);
    return crypto_box_open_easy((uint8_t *)&vouched, who->vouch, sizeof who->vouch, n.bytes,
                                who->dialer_long_term, keys->listener_secret) == 0 &&
           sodium_memcmp(vouched.dialer, keys->dialer, ZN_KEY_BYTES) == 0 &&
           sodium_memcmp(vouched.listener_long_term, c->listener_key, ZN_KEY_BYTES) == 0;
}

/* Opens an INITIATE into `plain`, n bytes. */
static bool initiate_open(struct zn_curve *c, const struct initiate *i, uint8_t *plain, size_t n)
{
    struct short_keys keys;
    struct nonce nonce = nonce_of("COOKIE--", i->cookie.random, RANDOM_BYTES);
    bool good = crypto_secretbox_open_easy((uint8_t *)&keys, i->cookie.box, sizeof i->cookie.box,
                                           nonce.bytes, c->secret_key) == 0 &&
                crypto_box_beforenm(c->secret_key, keys.dialer, keys.listener_secret) == 0;
    nonce = nonce_of("CurveZMQINITIATE", i->number, NUMBER_BYTES);
    c->heard = zn_number_read(i->number, NUMBER_BYTES);
    good = good &&
           crypto_box_open_easy_afternm(plain, i->box, n + MAC, nonce.bytes, c->secret_key) == 0 &&
           vouch_holds(c, (const struct identity *)plain, &keys);
    sodium_memzero(&keys, sizeof keys);
    return good;
}

/* Answers an INITIATE. */
static enum zn_refusal ready_write(struct zn_curve *c, struct zn_zmtp_step *step)
{
    const struct initiate *i = (const struct initiate *)step->in.data;
    uint8_t plain[ZN_ZMTP_COMMAND_MAX], metadata[ZN_METADATA_BYTES_MAX];
    const struct identity *who = (const struct identity *)plain;
    if (!zn_zmtp_command_is(&step->in, "INITIATE") ||
        step->in.data_bytes < sizeof *i + sizeof(struct identity))
        return ZN_REFUSED_bad_command;
    size_t n = step->in.data_bytes - sizeof *i;
    if (!initiate_open(c, i, plain, n))
        return ZN_REFUSED_wrong_key;
    memcpy(c->their_key, who->dialer_long_term, ZN_KEY_BYTES);
    enum zn_refusal error = zn_properties_check(plain + sizeof *who, n - sizeof *who, false);
    if (error)
        return error;

    step->out_bytes = zn_zmtp_command_write_name(step->out, "READY");
    struct ready *r = (struct ready *)(step->out + step->out_bytes);
    bool aes = zn_properties_has(plain + sizeof *who, n - sizeof *who, CIPHER, AES) &&
               zn_cipher_begin(&c->aes, c->secret_key, false);
    n = metadata_write(metadata, false, aes);
    struct nonce nonce = nonce_next(c, "CurveZMQREADY---", r->number);
    crypto_box_easy_afternm(r->box, metadata, n, nonce.bytes, c->secret_key);
    step->out_bytes += sizeof *r + n;
    step->done = true;
    return ZN_REFUSED_NOT;
}

/* ---- the mechanism ---- */

static enum zn_refusal curve_handshake(struct zn_zmtp *z, struct zn_zmtp_step *step)
{
    struct zn_curve *c = z->keys;
    if (step->in.name_bytes == 0)
        return hello_write(c, step);
    bool first = c->commands == 0;
    c->commands++;
    if (z->dialer)
        return first ? initiate_write(c, step) : ready_read(c, step);
    return first ? welcome_write(c, step) : ready_write(c, step);
}

static const char *message_purpose(bool from_dialer)
{
    return from_dialer ? "CurveZMQMESSAGEC" : "CurveZMQMESSAGES";
}

static void curve_seal(struct zn_zmtp *z, uint8_t *frame, size_t n, unsigned flags)
{
    struct zn_curve *c = z->keys;
    struct message *m = (struct message *)frame;
    memcpy(m->name, "\7MESSAGE", sizeof m->name);
    m->flags = 0;
    if (flags & ZN_FRAME_MORE)
        m->flags |= FLAG_MORE;
    if (flags & ZN_FRAME_COMMAND)
        m->flags |= FLAG_COMMAND;
    struct nonce nonce = nonce_next(c, message_purpose(z->dialer), m->number);
    if (c->aes.seal)
        zn_cipher_seal(&c->aes, m->number, &m->flags, 1 + n, m->mac);
    else
        crypto_box_detached_afternm(&m->flags, m->mac, &m->flags, 1 + n, nonce.bytes,
                                    c->secret_key);
}

static bool curve_open(struct zn_zmtp *z, uint8_t *frame, size_t n, unsigned *flags)
{
    struct zn_curve *c = z->keys;
    struct message *m = (struct message *)frame;
    struct nonce nonce = nonce_of(message_purpose(!z->dialer), m->number, NUMBER_BYTES);
    size_t text_bytes = n - offsetof(struct message, flags);
    if (memcmp(m->name, "\7MESSAGE", sizeof m->name) != 0)
        return false;
    /* Nonces count up by one, unless an attacker has replayed or dropped a frame. Without this
     * check two long messages could be spliced into one. */
    c->heard++;
    if (zn_number_read(m->number, NUMBER_BYTES) != c->heard)
        return false;
    bool good;
    if (c->aes.open)
        good = zn_cipher_open(&c->aes, m->number, &m->flags, text_bytes, m->mac);
    else
        good = crypto_box_open_detached_afternm(&m->flags, &m->flags, m->mac, text_bytes,
                                                nonce.bytes, c->secret_key) == 0;
    if (!good)
        return false;
    *flags = 0;
    if (m->flags & FLAG_MORE)
        *flags |= ZN_FRAME_MORE;
    if (m->flags & FLAG_COMMAND)
        *flags |= ZN_FRAME_COMMAND;
    return true;
}

const struct zn_mechanism zn_mechanism_curve = {
    .name = "CURVE",
    .handshake = curve_handshake,
    .overhead = sizeof(struct message),
    .seal = curve_seal,
    .open = curve_open,
};

void zn_curve_begin(struct zn_curve *c, const struct zn_key_pair *own, const uint8_t *their_key)
{
    *c = (struct zn_curve){.own = own};
    if (their_key)
        memcpy(c->their_key, their_key, ZN_KEY_BYTES);
}

void zn_curve_end(struct zn_curve *c)
{
    zn_cipher_end(&c->aes);
    sodium_memzero(c, sizeof *c);
}
