// SPDX-License-Identifier: MIT
/* Runs each case of the file in the argument (test_migrations.py) in a sandbox of its own. */
import { readFileSync } from "node:fs";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Failed, service, setTimer, table } from "zmqnet";
import { sandbox } from "zmqnet/testing";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc");

function heapMib() {
    collectGarbage();
    return process.memoryUsage().heapUsed >> 20;
}

/* The migrations are not in strict mode, as in a CommonJS module. */
function release(sources) {
    const kept = [];
    const compile = (source) =>
        new Function(
            "kept, heapMib",
            `return (data) => { const orders = data.table("orders"); ${source} }`,
        )(kept, heapMib);
    return service({
        name: "Shop",
        state: () => ({ orders: table(), archive: table(), pairs: table(), notes: [], total: 0 }),
        migrations: Object.fromEntries(sources.map((source, i) => [i + 2, compile(source)])),
        commands: {
            fill() {
                this.orders.set(1, { price: 4, tags: [] });
                this.orders.set(2, { price: 5, tags: [] });
                this.pairs.set([1, 2], 3);
                this.notes.push("a");
                setTimer("k", 60000, "remind", { tags: [] });
            },
            remind() {},
        },
    });
}

for (const [number, one] of JSON.parse(readFileSync(process.argv[2], "utf8")).entries()) {
    const old = sandbox(release(one.migrations.slice(0, one.applied_n)));
    old.fill();
    try {
        old.upgrade(release(one.migrations)).save(`${number}.json`);
        console.log("null");
    } catch (error) {
        if (!(error instanceof Failed)) throw error;
        console.log(JSON.stringify(error.message));
    }
}
