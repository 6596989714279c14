/* SPDX-License-Identifier: MIT */
/* The service core of a transactional log. service/tasks.js runs its tasks. */
#ifndef ZN_ADDON_DRIVER_H
#define ZN_ADDON_DRIVER_H

#include "handle.h"

/* Gives an open log its driver, which handle_close_library() closes. `options` are those of
 * openLog(). Throws after a failure. */
void driver_attach(napi_env env, struct handle *handle, struct log *log, napi_value options);

#endif
