/* SPDX-License-Identifier: MIT */
#include "base/blob.h"

#include "zmqnet.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int zn_blob_copy(const void *data, size_t bytes, struct zn_blob **out)
{
    *out = NULL;
    if (bytes == 0)
        return 0;
    int rc = zn_blob_make(bytes, out);
    if (rc == 0)
        memcpy((*out)->data, data, bytes);
    return rc;
}

int zn_blob_make(size_t bytes, struct zn_blob **out)
{
    assert(bytes > 0);
    struct zn_blob *b = bytes > SIZE_MAX - sizeof *b ? NULL : malloc(sizeof *b + bytes);
    *out = b;
    if (!b)
        return ZMQNET_ENOMEM;
    b->refs = 1;
    b->bytes = bytes;
    b->data = (uint8_t *)(b + 1);
    return 0;
}
