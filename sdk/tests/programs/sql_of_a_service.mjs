// SPDX-License-Identifier: MIT
// Queries and exports a service whose rows have no common shape.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { exportData, open, service, sql, table } from "zmqnet";

const Store = service({
    name: "Store",
    state: () => ({
        stock: new Map([["tea", { n: 1 }]]),
        note: { at: new Date(0) },
        sales: table({ defaults: { channel: "shop" } }),
        odd: table(),
        wide: table(),
        empty: table(),
        ids: table(),
    }),
    commands: {
        fill() {
            this.stock.set("honey", { n: 2 });
            this.sales.set(1, { item: "tea", price: 5, at: new Date("2030-01-01T00:00:00Z") });
            this.sales.set(2, { item: "tea", price: 0.1, paid: true, channel: "web" });
            this.sales.set(3, {
                item: "honey",
                price: 0.2,
                at: new Date("1969-12-31T23:59:59.5Z"),
                id: 2n ** 62n + 1n,
                token: Buffer.of(251, 255),
                more: new Map([[1, [new Set([7n]), new Date(0), undefined]]]),
            });
            for (const id of [2n ** 64n + 1n, 2n ** 53n + 1n, 7n, -(2n ** 64n)])
                this.ids.set(id, { inside: [id] });
            this.odd.set(["a", 1], 2 ** 60);
            this.odd.set(["a", 2], new Date(8.64e15));
            this.odd.set("escaped", { $date: 1 });
            this.odd.set(
                "names",
                JSON.parse('{"__proto__":1,"a":2,"A":3,"_json":4,"\\"\\u0000":5}'),
            );
            this.wide.set(
                0,
                Object.fromEntries(Array.from({ length: 600 }, (_, i) => [`f${i}`, i])),
            );
        },
        // These names stay free for commands.
        sql() {},
        exportData() {},
    },
});
const warnings = [];
process.removeAllListeners("warning").on("warning", ({ message }) => warnings.push(message));
const store = await open(Store, { dataDir: "store", timeout: 60000 });
await store.fill();
const rows = async (...args) => (await sql(store, ...args)).map(Object.values);

assert.deepEqual(await rows("SELECT name, type FROM pragma_table_info('sales')"), [
    ["_key", "INTEGER"],
    ["item", "TEXT"],
    ["price", "REAL"],
    ["at", "TEXT"],
    ["channel", "TEXT"],
    ["paid", "INTEGER"],
    ["id", "INTEGER"],
    ["token", "BLOB"],
    ["more", "TEXT"],
    ["_key_json", "TEXT"],
    ["_json", "TEXT"],
]);
assert.deepEqual(await rows("SELECT price / 2, at, channel, paid, id, token, more FROM sales"), [
    [2.5, "2030-01-01 00:00:00", "shop", null, null, null, null],
    [0.05, null, "web", 1, null, null, null],
    [
        0.1,
        "1969-12-31 23:59:59.500000",
        "shop",
        null,
        2n ** 62n + 1n,
        Buffer.of(251, 255),
        '{"1":[[7],"1970-01-01 00:00:00",null]}',
    ],
]);
assert.deepEqual(
    await sql(
        store,
        "SELECT sum(price) AS total, sum(n) AS n FROM sales JOIN stock ON stock._key = item WHERE price < ?",
        [1],
    ),
    [{ total: 0.3, n: 3 }],
);
assert.deepEqual(
    await rows("SELECT _key FROM sales WHERE at < ? AND id = ? AND token = ? AND item = ?", [
        new Date(0),
        2n ** 62n + 1n,
        Buffer.of(251, 255),
        "honey",
    ]),
    [[3]],
);
assert.deepEqual(await rows("SELECT _key1, _key2 FROM odd WHERE _value = ?", [2 ** 60]), [
    ["a", 1],
]);
assert.deepEqual(await rows("SELECT _value FROM odd WHERE _key2 = 2"), [
    ["9999-12-31 23:59:59.999999"],
]);
assert.deepEqual(await rows(`SELECT "$date" FROM odd WHERE _key = 'escaped'`), [[1]]);
assert.deepEqual(
    Object.entries(
        (await sql(store, `SELECT __proto__, a, A_2, _json_2, """?" FROM odd WHERE a`))[0],
    ),
    Object.entries(JSON.parse('{"__proto__":1,"a":2,"A_2":3,"_json_2":4,"\\"?":5}')),
);
assert.deepEqual(await rows("SELECT f498, json_extract(_json, '$.f599') FROM wide"), [[498, 599]]);
assert.deepEqual(
    await rows("SELECT _key, json_extract(inside, '$[0]') FROM ids WHERE _key > ? ORDER BY 1", [
        -(2n ** 64n),
    ]),
    [
        [7, 7],
        [2n ** 53n + 1n, 2n ** 53n + 1n],
        [2n ** 64n + 1n, "18446744073709551617"],
    ],
);
assert.deepEqual(await rows("SELECT count(_key) FROM empty"), [[0]]);
assert.deepEqual(await rows("SELECT value FROM _fields WHERE name = 'note'"), [
    ['{"at":"1970-01-01 00:00:00"}'],
]);
for (const part of ["some fields of wide have no column", "odd._value is rounded in 1 row", "A_2"])
    assert.ok(
        warnings.some((warning) => warning.includes(part)),
        part,
    );

await assert.rejects(sql(store, "SELECT * FROM typo"), { kind: "EINVAL", message: /typo/ });
await assert.rejects(sql({}, "SELECT 1"), TypeError);
await assert.rejects(sql(store, "SELECT ?", [undefined]), TypeError);
const large = "é\0\n".repeat(1 << 20);
assert.deepEqual(await rows("SELECT ?, ?", [large, Buffer.from(large)]), [
    [large, Buffer.from(large)],
]);
const endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT max(i) FROM n";
await assert.rejects(sql(store, endless, [], { signal: AbortSignal.timeout(200) }), {
    name: "TimeoutError",
});

await exportData(store, "store.jsonl");
assert.match(readFileSync("store.jsonl", "utf8"), /\{"type":"end"\}\n$/);
await store.client.backup("store.backup");
await store.close();
await exportData("store.backup", "-store.db");
assert.match(readFileSync("-store.db", "latin1"), /^SQLite format 3/);
assert.deepEqual(await sql("store.backup", "SELECT count(*) AS n FROM sales"), [{ n: 3 }]);
console.log("done");
