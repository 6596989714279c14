// SPDX-License-Identifier: MIT
// Opens a service of its own, as a child of tools_parent.mjs.

import { open, service } from "zmqnet";

await (await open(service({ name: "Child", state: () => ({ n: 0 }) }))).close();
