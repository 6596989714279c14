// SPDX-License-Identifier: MIT
/* test_service_backups.py has the same in Python. */
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { open, service, table } from "zmqnet";

const Notes = service({
    name: "Notes",
    state: () => ({ notes: table() }),
    commands: {
        put({ key }) {
            this.notes.set(key, key);
        },
    },
});

let notes = await open(Notes, { name: "alpha", timeout: 60000 });
while (!existsSync("share.hung")) await sleep(10);
writeFileSync("share.hang", "list");
notes.operator.backups().finally(() => assert.fail("the listing has ended"));
while (existsSync("share.hang")) await sleep(10);
await notes.put({ key: "a" });
await notes.close();

notes = await open(Notes, { name: "alpha", timeout: 60000 });
await notes.put({ key: "b" });
await notes.close();
console.log("the end");
process.exit(0);
