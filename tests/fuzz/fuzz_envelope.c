/* SPDX-License-Identifier: MIT */
/*
 * The frames in front of a message's body, as any client may send them. Each message of the input is
 * judged once more here, with all frames at hand, and its envelope must come back as it was kept.
 */
#include "fuzz.h"

#include "mesh/transport/envelope.h"
#include "mesh/transport/limits.h"

#define FRAMES_MAX 14
#define FRAME_MAX 600

struct frames {
    size_t n;
    size_t bytes[FRAMES_MAX];
    uint8_t *at[FRAMES_MAX];
};

static void frames_take(struct fuzz_in *in, struct frames *f)
{
    f->n = 1 + fuzz_u8(in) % FRAMES_MAX;
    for (size_t i = 0; i < f->n; i++)
        f->bytes[i] = fuzz_bytes(in, FRAME_MAX, &f->at[i]);
}

/* How many frames stand before the first empty one, and the verdict on the message. */
static enum zn_refusal judge(const struct frames *f, size_t *kept)
{
    size_t bytes = 0, at = 0;
    *kept = 0;
    for (; at < f->n && f->bytes[at] > 0; at++)
        bytes += f->bytes[at];
    *kept = at;
    if (at == f->n || f->n - at > 2)
        return ZN_REFUSED_extra_frames;
    if (at > ZN_ENVELOPE_FRAMES_MAX - 1 || bytes > ZN_ENVELOPE_BYTES_MAX)
        return ZN_REFUSED_bad_envelope;
    return f->n - at == 2 && f->bytes[at + 1] > 0 ? ZN_REFUSED_NOT : ZN_REFUSED_empty_message;
}

static void kept_check(const uint8_t *kept, size_t bytes, const struct frames *f, size_t n)
{
    const uint8_t *at = kept;
    for (size_t i = 0; i < n; i++) {
        uint16_t length;
        memcpy(&length, at, sizeof length);
        assert(length == f->bytes[i] && memcmp(at + sizeof length, f->at[i], length) == 0);
        at += sizeof length + length;
    }
    assert(at == kept + bytes);
}

static void message(struct fuzz_in *in, struct zn_envelopes *all)
{
    struct zn_envelope e = {0};
    struct frames f;
    size_t kept, bytes;
    enum zn_refusal refusal = ZN_REFUSED_NOT;
    frames_take(in, &f);
    for (size_t i = 0; i < f.n; i++)
        refusal = zn_envelope_frame(&e, f.at[i], f.bytes[i], i + 1 < f.n);
    assert(refusal == judge(&f, &kept));
    if (refusal == ZN_REFUSED_NOT && kept > 0) {
        uint32_t number = zn_envelopes_put(all, &e);
        zn_envelopes_remove(all, number - 1 - e.bytes % 4); /* an earlier one, or none */
        const uint8_t *found = zn_envelopes_get(all, number, &bytes);
        assert(found);
        kept_check(found, bytes, &f, kept);
    }
    while (f.n > 0)
        free(f.at[--f.n]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct fuzz_in in = {data, data + n};
    struct zn_envelopes all = {0};
    while (fuzz_left(&in) > 0)
        message(&in, &all);
    zn_envelopes_free(&all);
    return 0;
}
