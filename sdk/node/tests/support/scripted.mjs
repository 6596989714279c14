// SPDX-License-Identifier: MIT
// define() adds a command and a query to a service. They run the functions that a test passes to
// command() and look().

import assert from "node:assert/strict";
import { Failed, service, table } from "zmqnet";

let action, seen;
function scripted() {
    seen = action(this);
}
export const define = (state, more = {}) =>
    service({
        name: "S",
        state,
        ...more,
        commands: { do: scripted, ...more.commands },
        queries: { look: scripted, ...more.queries },
    });
export const command = (box, given) => ((action = given), box.do(), seen);
export const look = (box, given) => ((action = given), box.look(), seen);
export const rows = (box) => look(box, (s) => Object.fromEntries(s.t));
export const fails = (run, message) =>
    assert.throws(
        run,
        (error) => error instanceof Failed && (assert.match(error.message, message), true),
    );
export const withTable = (options, indexes = () => ({}), more = {}) =>
    define(() => {
        const t = table(options);
        return { t, ...indexes(t) };
    }, more);
