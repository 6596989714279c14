/* SPDX-License-Identifier: MIT */
#include "base/buffer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/le64.h"

#define LARGE_BYTES (1u << 20)

/* When glibc frees a mapped block, it lets each arena of the process keep twice that size from then
 * on, out of reach of malloc_trim(): see M_MMAP_THRESHOLD in mallopt(3). So shrink it first. */
static void release(const struct zn_bytes *b)
{
    void *rest = b->max > LARGE_BYTES ? realloc(b->data, 1) : NULL;
    free(rest ? rest : b->data);
}

uint8_t *zn_bytes_add(struct zn_bytes *b, size_t n)
{
    assert(b->n <= b->max);
    if (n > b->max - b->n) {
        size_t max = b->max ? b->max : ZN_BLOCK_BYTES;
        while (max - b->n < n)
            max *= 2;
        uint8_t *data = aligned_alloc(ZN_BLOCK_BYTES, max);
        if (!data)
            return NULL;
        if (b->n > 0)
            memcpy(data, b->data, b->n);
        release(b);
        b->data = data;
        b->max = max;
    }
    b->n += n;
    return b->data + b->n - n;
}

void zn_bytes_free(struct zn_bytes *b)
{
    release(b);
    *b = (struct zn_bytes){0};
}

void zn_put_all(uint8_t **at, const uint64_t *numbers, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        zn_le64_put(*at, numbers[i]);
        *at += 8;
    }
}

bool zn_get_all(struct zn_reader *r, uint64_t *numbers, size_t n)
{
    assert(r->at <= r->end);
    if (zn_reader_left(r) / 8 < n)
        return false;
    for (size_t i = 0; i < n; i++) {
        numbers[i] = zn_le64_get(r->at);
        r->at += 8;
    }
    return true;
}
