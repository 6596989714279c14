/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_API_LIMITS_H
#define ZN_LOG_API_LIMITS_H

#include "base/units.h"

/* A blocking query that has no other replica to go to fails when it was turned away for so long. */
#define ZN_UNHELD_US (3 * ZN_SECOND)
/* Their bodies. With the rest of the request, that is no long message. */
#define ZN_BATCH_BYTES_MAX (15u << 10)
/* Their results leave the replica as soon as there are so many. */
#define ZN_BATCH_RESULT_BYTES (64u << 10)

#endif
