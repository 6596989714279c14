/* SPDX-License-Identifier: MIT */
#include "base/key.h"

#include <string.h>

static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                             ".-:+=^!/*?&<>()[]{}@%$#";

/* Five base-85 digits encode four bytes; both are big-endian. */
bool zn_key_read(const char *text, size_t n, uint8_t key[ZN_KEY_BYTES])
{
    if (n != ZMQNET_KEY_TEXT_MAX - 1)
        return false;
    for (size_t word = 0; word < ZN_KEY_BYTES / 4; word++) {
        uint64_t value = 0;
        for (size_t i = 0; i < 5; i++) {
            const char *digit = memchr(digits, text[5 * word + i], sizeof digits - 1);
            if (!digit)
                return false;
            value = 85 * value + (uint64_t)(digit - digits);
        }
        if (value > UINT32_MAX)
            return false;
        for (size_t i = 0; i < 4; i++)
            key[4 * word + i] = (uint8_t)(value >> (24 - 8 * i));
    }
    return true;
}

void zn_key_write(const uint8_t key[ZN_KEY_BYTES], char text[ZMQNET_KEY_TEXT_MAX])
{
    for (size_t word = 0; word < ZN_KEY_BYTES / 4; word++) {
        const uint8_t *at = key + 4 * word;
        uint32_t value =
            (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
        for (size_t i = 5; i > 0; i--) {
            text[5 * word + i - 1] = digits[value % 85];
            value /= 85;
        }
    }
    text[ZMQNET_KEY_TEXT_MAX - 1] = '\0';
}
