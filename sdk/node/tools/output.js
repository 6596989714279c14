// SPDX-License-Identifier: MIT
/* Standard output, and reports of progress on standard error. */
import { Writable } from "node:stream";
import { printError } from "../errors.js";

const PROGRESS_MS = 2000;

export const say = printError;
export const withCommas = (n) => n.toLocaleString("en-US");

/* Sends what the program's module prints to standard error, because standard output may carry an
 * export. */
export function divertOutput() {
    process.stdout.write = (...args) => process.stderr.write(...args);
    process.stdout.on("error", () => {}); // write() reports it
}

/* To the real standard output. */
const write = (text) =>
    new Promise((resolve, reject) => {
        const done = (error) => (error ? reject(error) : resolve());
        Writable.prototype.write.call(process.stdout, text, done);
    });

export const print = (line) => write(`${line}\n`);

/* `what` has a place for the number, as in "read {} records". */
export async function* progress(items, what, total = 0) {
    let reportAt = performance.now() + PROGRESS_MS;
    let doneN = 0;
    for await (const item of items) {
        if (performance.now() > reportAt) {
            const count = withCommas(doneN) + (total ? ` of ${withCommas(total)}` : "");
            say(`${what.replace("{}", count)} ...`);
            reportAt = performance.now() + PROGRESS_MS;
        }
        doneN++;
        yield item;
    }
}
