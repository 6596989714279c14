// SPDX-License-Identifier: MIT
// A replica that stores one value, for the watch_*.mjs programs. Their argument says who watches:
// "replica" or "client".

import { Refused, Stop } from "zmqnet";
import { alpha, client, state, until } from "../../node/tests/support/replicas.mjs";

let value = "0";
export const queries = { runs: 0 };
export const replica = alpha({
    state: state({
        apply({ body }) {
            value = String(body);
        },
        query() {
            queries.runs++;
            if (value === "gone") throw new Refused(404, "gone");
            if (value === "fail") throw new Stop("no disk");
            return value;
        },
    }),
});
export const node = process.argv[2] === "replica" ? replica : client();
export const next = async (watch) => String((await watch.next()).value?.reply ?? "the end");
export async function held(options) {
    const watch = node.watch("", options);
    await watch.next();
    const before = queries.runs,
        change = next(watch);
    await until(() => queries.runs > before);
    return { watch, change };
}
