/* SPDX-License-Identifier: MIT */
/* The Node-API module zmqnet.node, which contains the library. */
#include "addon.h"

#include "handle.h"
#include "structs.h"

static void export(napi_env env, napi_value exports, const char *name, napi_callback function)
{
    napi_value value = NULL;
    napi_create_function(env, name, NAPI_AUTO_LENGTH, function, NULL, &value);
    js_set(env, exports, name, value);
}

/* The macro defines a function that it has not declared. */
#pragma GCC diagnostic ignored "-Wmissing-prototypes"
NAPI_MODULE_INIT()
{
#define EXPORT(name, js_name) export(env, exports, #js_name, addon_##name);
    ADDON_FUNCTIONS(EXPORT)
    export(env, exports, "destroy", addon_destroy);
    export(env, exports, "keepAlive", addon_keep_alive);
    export(env, exports, "work", addon_work);
    export(env, exports, "setFactories", js_set_factories);
    js_set(env, exports, "version", js_text(env, zmqnet_version()));
    js_set(env, exports, "errors", js_errors(env));
    return exports;
}
