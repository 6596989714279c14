// SPDX-License-Identifier: MIT
// Exits with 7 while it saves its state. The argument is who asks for the backup: "replica" or
// "client".

import { alpha, client, state } from "../support/replicas.mjs";

const replica = alpha({ state: state({ save: () => process.exit(7) }), dataDir: "data" });
await replica.append("one");
const node = process.argv[2] === "replica" ? replica : client();
await node.backup("copy");
