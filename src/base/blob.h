/* SPDX-License-Identifier: MIT */
/*
 * A blob: immutable bytes with a reference count. Many queues can share a body or an encoding
 * without a copy. A NULL blob is empty everywhere.
 *
 * One thread at a time holds all references of a blob. Another thread gets the blob through a lock.
 */
#ifndef ZN_BASE_BLOB_H
#define ZN_BASE_BLOB_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

struct zn_blob {
    uint32_t refs;
    size_t bytes;
    uint8_t *data; /* in the same block of memory, which begins with this struct */
};

/* Sets *out to a new blob with one reference and a copy of the data, or to NULL if `bytes` is 0.
 * Returns 0 or ZMQNET_ENOMEM. */
int zn_blob_copy(const void *data, size_t bytes, struct zn_blob **out);
/* An uninitialised blob of `bytes` > 0 bytes; fill it before sharing it. Returns 0,
 * ZMQNET_ENOMEM. */
int zn_blob_make(size_t bytes, struct zn_blob **out);

/* Adds a reference to the blob, which may be NULL, and returns the blob. */
static inline struct zn_blob *zn_blob_ref(struct zn_blob *b)
{
    if (b) {
        assert(b->refs > 0 && b->refs < UINT32_MAX);
        b->refs++;
    }
    return b;
}

/* Drops the reference in *b and leaves NULL. *b may be NULL. */
static inline void zn_blob_drop(struct zn_blob **b)
{
    struct zn_blob *blob = *b;
    *b = NULL;
    if (!blob)
        return;
    assert(blob->refs > 0);
    if (--blob->refs == 0)
        free(blob);
}

static inline size_t zn_blob_bytes(const struct zn_blob *b) { return b ? b->bytes : 0; }
static inline const uint8_t *zn_blob_data(const struct zn_blob *b) { return b ? b->data : NULL; }

#endif
