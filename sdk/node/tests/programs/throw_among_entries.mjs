// SPDX-License-Identifier: MIT
// A listener throws while the event loop is applying a series of entries.

import { alpha, state } from "../support/replicas.mjs";

if (process.argv[2] === "prepare") {
    const replica = alpha({ state: state() });
    await Promise.all(Array.from({ length: 64 }, () => replica.append("x")));
    process.kill(process.pid, "SIGKILL"); // a clean stop would replace the entries by a snapshot
}

// The replica announces its leadership right after it has replayed the entries.
alpha({ state: state() }).on("leadership", () => {
    throw new Error("oops");
});
