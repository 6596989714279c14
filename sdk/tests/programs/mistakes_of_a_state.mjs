// SPDX-License-Identifier: MIT
// Returns too large a reply, reuses a state, and loads asynchronously.

import { alpha, client, say, state } from "./preamble.mjs";

const used = state({ apply: () => Buffer.alloc(2 << 20) }),
    replica = alpha({ state: used });
await say(() => client.append("x"));
await replica.close();
for (const wrong of [used, state({ async load() {} })])
    await say(() => alpha({ state: wrong }).close());
