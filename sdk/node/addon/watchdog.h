/* SPDX-License-Identifier: MIT */
#ifndef ZN_ADDON_WATCHDOG_H
#define ZN_ADDON_WATCHDOG_H

#include <stdatomic.h>

#include "values.h"

/* As runWatched(), but `run` has no time limit, and is interrupted once the flag is set. With NULL,
 * it is never interrupted. */
napi_value watchdog_run_until(napi_env env, napi_value watchdog, napi_value run,
                              const atomic_bool *is_cancelled);
/* Makes the watchdog of the calling thread stop reading that flag. */
void watchdog_forget_flag(void);

#endif
