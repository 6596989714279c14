// SPDX-License-Identifier: MIT
/*
 * Creates the objects that the addon needs for every append. An object literal is many times faster
 * than setting each property through Node-API. addon/structs.c creates all other objects itself.
 */
import { addon } from "./addon.cjs";

addon.setFactories({
    entry(index, id, body, term, logId, version, timeUs) {
        return { index, id, body, term, logId, version, timeUs };
    },
    request(body, term, index, timeUs, timeoutMs) {
        return { body, term, index, timeUs, timeoutMs };
    },
    result(status, cause, why, id, index, code, reply) {
        return { status, cause, why, id, index, code, reply };
    },
});
