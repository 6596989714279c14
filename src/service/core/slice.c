/* SPDX-License-Identifier: MIT */
#include "service/core/slice.h"

#include <sodium.h>

#include "base/le64.h"
#include "service/core/limits.h"

#define KEPT_BYTES_MAX (64u << 10)

uint64_t zn_slice_hash(struct zn_slice slice)
{
    static const unsigned char key[crypto_shorthash_KEYBYTES];
    unsigned char hash[crypto_shorthash_BYTES];
    crypto_shorthash(hash, (const unsigned char *)(slice.n > 0 ? slice.at : ""), slice.n, key);
    return zn_le64_get(hash);
}

void zn_writer_reset(struct zn_writer *writer)
{
    if (writer->bytes.max > KEPT_BYTES_MAX)
        zn_bytes_free(&writer->bytes);
    writer->bytes.n = 0;
    writer->has_failed = false;
}

void zn_writer_add(struct zn_writer *writer, struct zn_slice slice)
{
    if (slice.n == 0)
        return;
    uint8_t *to = zn_bytes_add(&writer->bytes, slice.n);
    if (to)
        memcpy(to, slice.at, slice.n);
    else
        writer->has_failed = true;
}

void zn_writer_add_field(struct zn_writer *writer, uint64_t number, int digits_n, char separator)
{
    char text[24];
    char *end = text + sizeof text;
    char *at = end;
    if (separator != '\0')
        *--at = separator;
    do {
        *--at = (char)('0' + number % 10);
        number /= 10;
    } while (--digits_n > 0 || number > 0);
    zn_writer_add(writer, (struct zn_slice){at, (size_t)(end - at)});
}

void zn_writer_add_word(struct zn_writer *writer, uint64_t word)
{
    uint8_t bytes[8];
    zn_le64_put(bytes, word);
    zn_writer_add(writer, (struct zn_slice){(const char *)bytes, sizeof bytes});
}

void zn_writer_add_sized(struct zn_writer *writer, struct zn_slice slice)
{
    zn_writer_add_word(writer, slice.n);
    zn_writer_add(writer, slice);
}

struct zn_slice zn_slice_take_until(struct zn_slice *in, char separator)
{
    if (in->n == 0)
        return *in;
    const char *found = memchr(in->at, separator, in->n);
    const struct zn_slice part = {in->at, found ? (size_t)(found - in->at) : in->n};
    *in = zn_slice_after(*in, part.n + (found != NULL));
    return part;
}

bool zn_slice_take_field(struct zn_slice *in, uint64_t *number)
{
    const struct zn_slice digits = zn_slice_take_until(in, ' ');
    *number = 0;
    for (size_t i = 0; i < digits.n; i++) {
        if (digits.at[i] < '0' || digits.at[i] > '9' || *number > ZN_WORK_TIME_MAX_US)
            return false;
        *number = 10 * *number + (uint64_t)(digits.at[i] - '0');
    }
    return digits.n > 0 && *number <= ZN_WORK_TIME_MAX_US;
}

bool zn_slice_take_words(struct zn_slice *in, uint64_t *words, size_t n)
{
    if (in->n / 8 < n)
        return false;
    for (size_t i = 0; i < n; i++) {
        words[i] = zn_le64_get((const uint8_t *)in->at);
        *in = zn_slice_after(*in, 8);
    }
    return true;
}

bool zn_slice_take_sized(struct zn_slice *in, struct zn_slice *slice)
{
    uint64_t n;
    if (!zn_slice_take_words(in, &n, 1) || n > in->n)
        return false;
    *slice = (struct zn_slice){in->at, (size_t)n};
    *in = zn_slice_after(*in, slice->n);
    return true;
}

bool zn_slice_has_word(struct zn_slice words, uint64_t wanted)
{
    for (uint64_t word; zn_slice_take_words(&words, &word, 1);)
        if (word == wanted)
            return true;
    return false;
}
