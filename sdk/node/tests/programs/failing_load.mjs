// SPDX-License-Identifier: MIT
// Fails to load the snapshot of take_snapshot.mjs.

import { alpha, state } from "../support/replicas.mjs";

alpha({
    state: state({
        load() {
            throw new Error("no");
        },
    }),
});
