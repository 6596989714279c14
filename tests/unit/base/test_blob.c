/* SPDX-License-Identifier: MIT */
/*
 * Holds blobs: copies, empty ones, and references. That the memory goes exactly once is seen by the address sanitizer.
 */
#include "unit.h"

#include <string.h>

#include "base/blob.h"
#include "zmqnet.h"

TEST(copy_is_independent)
{
    char text[] = "hello";
    struct zn_blob *b;
    assert_int_equal(zn_blob_copy(text, 5, &b), 0);
    text[0] = 'j';
    assert_int_equal(zn_blob_bytes(b), 5);
    assert_memory_equal(zn_blob_data(b), "hello", 5);
    zn_blob_drop(&b);
    assert_null(b);
    zn_blob_drop(&b);
}

TEST(empty_is_null)
{
    struct zn_blob *b = (struct zn_blob *)1;
    assert_int_equal(zn_blob_copy(NULL, 0, &b), 0);
    assert_null(b);
    assert_int_equal(zn_blob_bytes(b), 0);
    assert_null(zn_blob_data(b));
    assert_null(zn_blob_ref(b));
}

TEST(last_reference_frees)
{
    struct zn_blob *b;
    assert_int_equal(zn_blob_make(3, &b), 0);
    memcpy(b->data, "abc", 3);
    struct zn_blob *other = zn_blob_ref(b);
    assert_ptr_equal(other, b);
    zn_blob_drop(&b);
    assert_memory_equal(zn_blob_data(other), "abc", 3);
    zn_blob_drop(&other);
}

TEST(too_much_memory_is_an_error)
{
    struct zn_blob *b;
    assert_int_equal(zn_blob_make(SIZE_MAX - 8, &b), ZMQNET_ENOMEM);
    assert_null(b);
}
