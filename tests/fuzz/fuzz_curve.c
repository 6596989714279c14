/* SPDX-License-Identifier: MIT */
/*
 * Somebody in between changes what two sides with CURVE say to each other. The input is a list of
 * changes: the direction and the upper bits of the place, the lower bits of the place, and the bits
 * that are flipped there.
 *
 * Neither side hears anything but the beginning of what the other one said.
 */
#include "fuzz.h"

#include <sodium.h>

#include "unit/mesh/curve/curve_driver.h"

/* The same input has to do the same again. */
static const char *name(void) { return "the same bytes each time"; }
static uint32_t number(void) { return 7; }
static void fill(void *out, size_t n) { memset(out, 7, n); }

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static randombytes_implementation same = {
        .implementation_name = name, .random = number, .buf = fill};
    static struct wire wires[2];
    struct fuzz_in in = {data, data + n};
    char *heard[2];
    int rc = randombytes_set_implementation(&same);
    assert(rc == 0);
    for (int i = 0; i < 2; i++)
        memset(wires[i].change, 0, sizeof wires[i].change);
    while (fuzz_left(&in) > 0) {
        uint8_t upper = fuzz_u8(&in);
        size_t at = (size_t)(upper >> 1) << 8 | fuzz_u8(&in);
        wires[upper & 1].change[at % sizeof wires[0].change] ^= fuzz_u8(&in);
    }
    curve_talk(wires, heard);
    for (int i = 0; i < 2; i++) {
        assert(curve_talk_begins(heard[i]));
        free(heard[i]);
    }
    return 0;
}
