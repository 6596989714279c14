/* SPDX-License-Identifier: MIT */
/* The sandbox of the service core, for service/world.js. */
#ifndef ZN_ADDON_SANDBOX_H
#define ZN_ADDON_SANDBOX_H

#include "values.h"

/* The transaction of the call that a world is running. Between calls, a read-only view. */
zmqnet_txn *sandbox_txn(napi_env env, napi_value world);

#endif
