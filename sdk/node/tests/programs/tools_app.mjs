// SPDX-License-Identifier: MIT
// Prints, listens and opens its service on import. Its arguments are the data directory, and
// whether to fill it. The file "port" contains the port to listen on.

import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { enqueue, index, open, service, setTimer, table } from "zmqnet";
import { z } from "zod";

console.log("loading");
createServer()
    .on("error", (error) => {
        if (process.argv[1].endsWith("main.mjs")) throw error;
    })
    .listen(Number(readFileSync("port", "utf8")), "127.0.0.1");
const User = z.object({ name: z.string(), born: z.date().optional() });
const define = (more, schema = User) =>
    service({
        name: "App",
        state() {
            const users = table({ schema });
            return {
                note: null,
                any: table(),
                users,
                byName: index(users, ["name"], { unique: true }),
            };
        },
        commands: {
            fill() {
                this.note = [
                    new Map([[1n, new Set([NaN])]]),
                    -0,
                    1e20,
                    undefined,
                    { $date: 1 },
                    "\\ud800\u2028",
                    JSON.parse('{"__proto__": 1}'),
                ];
                for (const key of [
                    "__proto__",
                    "é\0\n",
                    2n ** 70n,
                    -Infinity,
                    new Date(-1e14),
                    Buffer.from([255]),
                    null,
                    [true, 0.5],
                ])
                    this.any.set(key, key);
                for (const pad of ["", "x"])
                    this.any.set(`long${pad}`, pad + pad + "😀".repeat(100000));
                this.users.set("é", { name: "ada", born: new Date(0) });
                setTimer("é\x1b\0", 1e9, "tick", { text: 'a,"b":😀\u200b', list: [1, {}] });
                return [enqueue("send", { n: 1 }), enqueue("send", { n: 2 })];
            },
            tick() {},
        },
        periodic: { tick: 1e9 },
        tasks: {
            send: {
                attempts: 1,
                run() {
                    if (!existsSync("fixed")) throw new Error("down\n\ud800");
                },
            },
        },
        ...more,
    });
export const Next = define({
    migrations: {
        2(data) {
            data.table("users").update((user) => ({ ...user, name: "Ada" }));
        },
    },
});
export const Broken = define({
    migrations: {
        2() {
            null.x;
        },
    },
});
export const Hiding = define({ migrations: { 2: (data) => data.renameTable("any", "typo") } });
export const Unfit = define({ tasks: {} }, User.extend({ age: z.number() }));
const isTool = process.argv[1].endsWith("main.mjs");
const app = await open(define(), { dataDir: isTool ? "first" : process.argv[2], timeout: 60000 });
if (process.argv[3] === "fill") {
    await app.using({ key: "k\0" }).fill();
    await app.client.backup("last.backup");
}
console.log("ready");
