// SPDX-License-Identifier: MIT
/* How a command sets timers and enqueues tasks. */
import { randomUUID } from "node:crypto";
import { types } from "node:util";
import { isKey } from "../arguments.js";
import { runningCommand } from "./context.js";
import { show, writeArguments } from "./values.js";
import * as work from "./work.js";

const TIMESTAMP_MS_MIN = 1.5e12; // as a delay, this would be 47 years
const LATER = "To start a task later, set a timer for a command that enqueues it";

function idOf(key) {
    if (isKey(key)) return `${work.TIMER}:${key}`;
    throw new TypeError(
        `the key of a timer must be a string of 1 to 255 whole characters, not ${show(key)}`,
    );
}

/* Checks the arguments now, because later there is no caller who could be told. */
function add(call, id, kind, name, args, dueUs) {
    const { definition } = call;
    const noun = kind === work.TASK ? "task" : "command";
    if (kind === work.TIMER && !definition.commands.has(name) && definition.tasks.has(name))
        throw new TypeError(`${name} is a task. ${LATER}`);
    if (typeof name !== "string" || !definition.canRun(kind, name))
        throw new TypeError(`${show(name)} is not the name of a ${noun} of ${definition.name}`);
    const text = writeArguments(args);
    definition.checkArguments(name, JSON.parse(text));
    work.add(call.store, new work.Item(id, kind, name, `{"call":"${name}","args":${text}}`, dueUs));
    call.firstDueUs = Math.min(call.firstDueUs, dueUs);
}

export function setTimer(key, when, command, args = {}) {
    const { call, stamp } = runningCommand("setTimer");
    const [startUs, ms] = types.isDate(when) ? [0, when.getTime()] : [stamp.timeUs, when];
    if (!Number.isFinite(ms))
        throw new TypeError(
            `the time of a timer must be a Date or a delay in milliseconds, not ${show(when)}`,
        );
    if (!types.isDate(when) && when >= TIMESTAMP_MS_MIN)
        throw new TypeError(
            `${when} looks like a timestamp, but a number is a delay in milliseconds. Pass a Date`,
        );
    const id = key === null ? randomUUID() : idOf(key);
    add(call, id, work.TIMER, command, args, startUs + Math.ceil(1000 * ms));
}

export function cancelTimer(key) {
    const { store } = runningCommand("cancelTimer").call;
    const item = work.find(store, idOf(key));
    if (item) work.remove(store, item);
    return item !== undefined;
}

export function enqueue(task, args = {}, ...options) {
    if (options.length > 0) throw new TypeError(`enqueue() takes no options. ${LATER}`);
    const { call, stamp } = runningCommand("enqueue");
    const id = randomUUID(); // a counter would start again from its old value after a restore
    add(call, id, work.TASK, task, args, stamp.timeUs);
    return id;
}
