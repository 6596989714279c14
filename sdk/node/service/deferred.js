// SPDX-License-Identifier: MIT
/* How a command sets timers and enqueues tasks. */
import { types } from "node:util";
import { isKey } from "../arguments.js";
import { runningCommand } from "./context.js";
import { NotYet } from "./rows.js";
import { Mismatch, findRoundedInteger, hasHalfPair, show, textOf } from "./values.js";
import { writeArguments } from "./values.js";

const TIMESTAMP_MS_MIN = 1.5e12; // as a delay, this would be 47 years
const BODY_BYTES_MAX = 256 << 10; // ZN_WORK_BODY_MAX
const LATER = "To start a task later, set a timer for a command that enqueues it";

function checkKey(key) {
    if (isKey(key)) return;
    throw new TypeError(
        `the key of a timer must be a string of 1 to 255 whole characters, not ${show(key)}`,
    );
}

/* Throws Mismatch unless the call can be stored. The core would refuse a long call too, but with an
 * error that a command cannot catch. */
export function checkBody(kind, name, body) {
    const mismatch = (problem) => new Mismatch(problem).at(`the ${kind} ${name}`);
    const size = Buffer.byteLength(body);
    if (size > BODY_BYTES_MAX)
        throw mismatch(
            `has ${size} bytes of arguments, but the limit is 256 KiB. Store the data in a ` +
                "table, and pass its key",
        );
    // The tools of the package for Python could not read such an item.
    if (hasHalfPair(body)) throw mismatch("has half of a surrogate pair in its arguments");
}

export function checkDue(kind, name, dueUs) {
    if (dueUs > Number.MAX_SAFE_INTEGER)
        throw new Mismatch("must be due before the year 2255").at(`the ${kind} ${name}`);
}

/* The arguments in the stored `body` of a timer or a task. The release that has stored them has
 * accepted them. So if this release does not, it throws NotYet, and the item waits for that one. */
export function storedArguments(definition, body) {
    try {
        const { call: name, args } = JSON.parse(body);
        const rounded = findRoundedInteger(body);
        if (rounded) throw new Mismatch(`would get a rounded value for ${rounded}`).at(name);
        return definition.checkArguments(name, args);
    } catch (error) {
        throw new NotYet(textOf(error));
    }
}

/* Checks the arguments now, because later there is no caller who could be told. Those of a
 * migration are checked after the last migration, which may still convert them. */
function bodyOf({ definition, isMigration }, kind, name, args) {
    const noun = kind === "task" ? "task" : "command";
    if (kind === "timer" && definition.tasks.has(name))
        throw new TypeError(`${name} is a task. ${LATER}`);
    if (typeof name !== "string" || !definition.canRun(kind, name))
        throw new TypeError(`${show(name)} is not the name of a ${noun} of ${definition.name}`);
    const text = writeArguments(args);
    if (!isMigration) definition.checkArguments(name, JSON.parse(text));
    const body = `{"call":"${name}","args":${text}}`;
    checkBody(kind, name, body);
    return body;
}

export function setTimer(key, when, command, args = {}) {
    const { call, stamp } = runningCommand("setTimer");
    const isDate = types.isDate(when);
    const ms = isDate ? when.getTime() : when;
    if (!Number.isFinite(ms))
        throw new TypeError(
            `the time of a timer must be a Date or a delay in milliseconds, not ${show(when)}`,
        );
    if (!isDate && when >= TIMESTAMP_MS_MIN)
        throw new TypeError(
            `${when} looks like a timestamp, but a number is a delay in milliseconds. Pass a Date`,
        );
    if (key !== null) checkKey(key);
    const body = bodyOf(call, "timer", command, args);
    const us = Math.max(0, Math.ceil(1000 * ms));
    checkDue("timer", command, isDate ? us : stamp.timeUs + us);
    call.store.setTimer(key, command, body, isDate ? 0 : us, isDate ? Math.max(1, us) : 0);
}

export function cancelTimer(key) {
    const { store } = runningCommand("cancelTimer").call;
    checkKey(key);
    return store.cancelTimer(key);
}

export function enqueue(task, args = {}, ...options) {
    if (options.length > 0) throw new TypeError(`enqueue() takes no options. ${LATER}`);
    const { call } = runningCommand("enqueue");
    return call.store.enqueue(task, bodyOf(call, "task", task, args));
}
