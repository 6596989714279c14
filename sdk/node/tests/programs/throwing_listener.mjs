// SPDX-License-Identifier: MIT
// Throws in a listener.

import { alpha, state } from "../support/replicas.mjs";

alpha({ state: state() }).on("leadership", () => {
    throw new Error("oops");
});
