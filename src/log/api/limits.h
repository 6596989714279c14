/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_API_LIMITS_H
#define ZN_LOG_API_LIMITS_H

#include "base/units.h"

/* A blocking query with no other replica to try fails once it has been refused for this long. */
#define ZN_UNHELD_US (3 * ZN_SECOND)
/* The maximum total size of the bodies of a client's appends that share one message. With this
 * limit, the whole request does not count as a long message. */
#define ZN_BATCH_BYTES_MAX (15u << 10)
/* A replica sends the collected results of a batch of appends once they have reached this size. */
#define ZN_BATCH_RESULT_BYTES (64u << 10)

#endif
