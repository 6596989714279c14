// SPDX-License-Identifier: MIT
// Refuses with an invalid code, and with a text that is no string.

import { Refused } from "zmqnet";
import { alpha, client, say, state } from "./preamble.mjs";

const replica = alpha({
    state: state({
        apply(entry) {
            throw new Refused(Number(entry.body), { a: 1 });
        },
    }),
});
await say(() => client.append("0"));
await say(() => client.append("404"));
await replica.close();
