/* SPDX-License-Identifier: MIT */
/* Tests the envelopes that a connection stores for its answers. */
#include "unit.h"

#include <string.h>

#include "mesh/transport/envelope.h"

static uint32_t put(struct zn_envelopes *all, uint32_t client)
{
    struct zn_envelope e = {0};
    zn_envelope_frame(&e, (const uint8_t *)&client, sizeof client, true);
    return zn_envelopes_put(all, &e);
}

static bool leads_to(const struct zn_envelopes *all, uint32_t number, uint32_t client)
{
    size_t bytes;
    const uint8_t *frames = zn_envelopes_get(all, number, &bytes);
    return frames && memcmp(frames + bytes - sizeof client, &client, sizeof client) == 0;
}

TEST(an_unanswered_envelope_outlives_a_wrap_of_the_numbers)
{
    struct zn_envelopes all = {};
    uint32_t slow = put(&all, 1);
    all.last_number = (1u << ZN_ENVELOPE_BITS) - 1000;
    for (uint32_t client = 2; client < 200'000; client++) {
        uint32_t quick = put(&all, client);
        assert_true(quick != slow && quick > ZN_ENVELOPE_DELIMITER);
        zn_envelopes_remove(&all, quick);
        assert_false(leads_to(&all, quick, client));
    }
    assert_true(leads_to(&all, slow, 1));
    assert_true(zn_envelopes_memory(&all) < 1024);
    zn_envelopes_free(&all);
}

TEST(messages_without_answers_take_bounded_memory)
{
    struct zn_envelopes all = {};
    uint32_t first = put(&all, 0);
    uint32_t recent = 0;
    for (uint32_t client = 1; client < 400'000; client++) {
        uint32_t number = put(&all, client);
        if (client == 300'000)
            recent = number;
    }
    assert_true(zn_envelopes_memory(&all) <= 2 * (size_t)ZN_ENVELOPES_BYTES);
    assert_null(zn_envelopes_get(&all, first, &(size_t){0}));
    assert_true(leads_to(&all, recent, 300'000));
    zn_envelopes_free(&all);
}
