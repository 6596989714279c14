// SPDX-License-Identifier: MIT
// The services of test_node_upgrades.py.

import * as fs from "node:fs";
import { index, service, table } from "zmqnet";

/** Counts an attempt to migrate in the file "attempts". */
export const countAttempt = () => fs.appendFileSync("attempts", `${process.pid}\n`);

/** Blocks the event loop for as long as the file "hold" exists. */
export function hold() {
    const cell = new Int32Array(new SharedArrayBuffer(4));
    while (fs.existsSync("hold")) Atomics.wait(cell, 0, 0, 10);
}

/** The second release keeps cents instead of euros. Its migration fails at the amount "n/a". The
 * third one has the same migration, but need not wait for the back-off of the second one. */
export const bank = (release = 1, { name = "Bank", before = () => {} } = {}) =>
    service({
        name,
        state: () => ({ accounts: table() }),
        commands: {
            create({ name, euros }) {
                this.accounts.set(name, release === 1 ? { euros } : { cents: 100 * euros });
            },
            remove({ name }) {
                this.accounts.delete(name);
            },
            deposit({ name, euros }) {
                const account = this.accounts.get(name);
                if (release > 1) return (account.cents += 100 * euros) / 100;
                return Number((account.euros = String(Number(account.euros) + euros)));
            },
        },
        queries: { release: () => release, ...(release === 3 && { added() {} }) },
        migrations:
            release === 1
                ? {}
                : {
                      2(data) {
                          before();
                          data.table("accounts").update(({ euros }) => ({
                              cents: 100 * Number(BigInt(euros)),
                          }));
                      },
                  },
    });

export const orders = ({ unique = false, ...more } = {}) =>
    service({
        name: "Orders",
        state() {
            const orders = table();
            return { orders, byCustomer: index(orders, ["customer"], { unique }) };
        },
        commands: {
            order({ customer, size = 0 }) {
                return this.orders.set(this.orders.size, { customer, note: "x".repeat(size) }).size;
            },
            fill({ start }) {
                for (let id = start; id < start + 2000; id++)
                    this.orders.set(id, { customer: id % 997, state: "paid", price: 12 });
            },
            purge() {
                this.orders.clear();
            },
        },
        queries: {
            count() {
                return this.orders.size;
            },
            last() {
                return this.byCustomer.all().reverse().first();
            },
        },
        ...more,
    });
