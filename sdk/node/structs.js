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
    order(kind, number, functionNumber, attempt, id, body) {
        return { kind, number, functionNumber, attempt, id, body };
    },
    request(body, term, index, logId, timeUs, timeoutMs, authority) {
        return { body, term, index, logId, timeUs, timeoutMs, authority };
    },
    result(status, cause, why, id, index, code, reply) {
        return { status, cause, why, id, index, code, reply };
    },
});
