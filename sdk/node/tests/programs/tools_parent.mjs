// SPDX-License-Identifier: MIT
// Runs a child process on import, and then imports the application.

(await import("node:child_process")).spawnSync("node", ["child.mjs"]);
await import("./app.mjs");
