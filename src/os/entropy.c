/* SPDX-License-Identifier: MIT */
#include "os/entropy.h"

#include <sodium.h>

void zn_entropy(void *out, size_t bytes) { randombytes_buf(out, bytes); }
