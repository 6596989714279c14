/* SPDX-License-Identifier: MIT */
#include "base/array.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

bool zn_array_resize(void *pointer, size_t item_bytes, size_t n, size_t new_n)
{
    assert(new_n > 0);
    char *array;
    memcpy(&array, pointer, sizeof array);
    array = realloc(array, new_n * item_bytes);
    if (!array)
        return new_n <= n;
    if (new_n > n)
        memset(array + n * item_bytes, 0, (new_n - n) * item_bytes);
    memcpy(pointer, &array, sizeof array);
    return true;
}
