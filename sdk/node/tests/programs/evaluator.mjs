// SPDX-License-Identifier: MIT
// Evaluates each line of its input, and prints the result. Worker in tests/support/nodejs.py
// drives it. Most of the imports and functions are used only by those lines.

import * as fs from "node:fs";
import { createInterface } from "node:readline";
import * as zmqnet from "zmqnet";
import { open, service } from "zmqnet";
import { chains } from "../support/chains.mjs";
import { bank, countAttempt, hold, orders } from "../support/releases.mjs";
import { oneTea, shop, tea } from "../support/shop.mjs";

let s, all, load;
const leaderships = [],
    watched = [];
function startLoad() {
    load = { results: [], isOn: true };
    const loop = async () => {
        while (load.isOn) load.results.push(await s.add(oneTea));
    };
    load.done = Promise.all([loop(), loop(), loop()]);
}
async function stopLoad() {
    load.isOn = false;
    await load.done;
    return load.results;
}
async function watchTea() {
    for await (const n of s.watch.left(tea)) watched.push(n);
}
process.on("SIGTERM", () => s.close().then(() => process.exit()));
for await (const line of createInterface({ input: process.stdin })) {
    try {
        console.log(JSON.stringify({ value: (await eval(line)) ?? null }));
    } catch (error) {
        console.log(JSON.stringify({ error: `${error.code ?? error.name}: ${error.message}` }));
    }
}
