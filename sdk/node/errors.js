// SPDX-License-Identifier: MIT
/* The library's errors as exceptions, and as lines on standard error. */
import { writeSync } from "node:fs";
import { format, inspect, types } from "node:util";
import { isMainThread } from "node:worker_threads";
import { addon } from "./addon.cjs";

/* STATUS.EINVAL is -1, and so on. */
export const STATUS = Object.fromEntries(
    Object.entries(addon.errors).map(([status, { name }]) => [name, Number(status)]),
);

export const MAYBE_DONE = 65533; // ZMQNET_CODE_MAYBE_DONE
export const TRY_ANOTHER = 65534; // ZMQNET_CODE_TRY_ANOTHER
const CODE_MAX = 65532; // of those that are free for programs
export const CODE_FAILED = CODE_MAX; // a service has taken this one

export class MeshError extends Error {
    constructor(text, status = STATUS.EINVAL, receipt = undefined) {
        super(text);
        this.name = new.target.name;
        this.status = status;
        this.kind = addon.errors[status]?.name ?? "EUNLISTED";
        this.receipt = receipt;
    }
}

export class NoQuorum extends MeshError {}
export class NoLeader extends MeshError {}
export class ReplyLost extends MeshError {}
export class Unknown extends MeshError {}
export class NeverSent extends MeshError {}
export class Full extends MeshError {}
export class Unchanged extends MeshError {}
export class HasData extends MeshError {}

/* A wrong argument, for an error message. */
export const brief = (value) =>
    inspect(value, {
        depth: 0,
        maxStringLength: 60,
        maxArrayLength: 8,
        breakLength: Infinity,
    }).split("\n")[0];

export function checkCode(code) {
    if (!Number.isInteger(code))
        throw new TypeError(
            `the code of a refusal must be an integer, not ${brief(code)}. The text comes ` +
                `second, as in new Refused(1, "sold out")`,
        );
    if (code < 1 || code > CODE_MAX)
        throw new RangeError(`the code of a refusal must be from 1 to ${CODE_MAX}, not ${code}`);
}

export class Refused extends MeshError {
    constructor(code = 1, text = "", receipt = undefined) {
        if (receipt === undefined) checkCode(code); // the library has more codes
        text = String(text);
        super(text || `refused with code ${code}`, STATUS.EREFUSED, receipt);
        this.code = code;
        this.text = text;
    }
}

export class Failed extends MeshError {}

export class Stop extends Error {
    name = "Stop";
}

export class Retry extends Error {
    name = "Retry";

    constructor(after, text = "") {
        const isDelay = typeof after === "number" && after >= 0 && after < Infinity;
        if (!isDelay && !(types.isDate(after) && !Number.isNaN(after.getTime())))
            throw new TypeError(
                `Retry needs a Date or a delay of at least 0 milliseconds, not ${brief(after)}`,
            );
        super(text || (isDelay ? `after ${after / 1000} s` : `at ${after.toISOString()}`));
        this.after = after;
    }
}

export class PermanentFailure extends Error {
    name = "PermanentFailure";
}

const CLASSES = {
    [STATUS.ENOQUORUM]: NoQuorum,
    [STATUS.ENOLEADER]: NoLeader,
    [STATUS.EREPLY]: ReplyLost,
    [STATUS.EUNKNOWN]: Unknown,
    [STATUS.ENEVERSENT]: NeverSent,
    [STATUS.EFULL]: Full,
    [STATUS.EUNCHANGED]: Unchanged,
    [STATUS.EHASDATA]: HasData,
};

const FOREIGN_TOKEN =
    "an append can be retried only with the same arguments, and by the client or replica that " +
    "first sent it. The first attempt may have been applied";
const TURNED_DOWN = ["EFULL", "ECLOSED", "ENOMEM", "EUNKNOWN", "ECLUSTER"];

/* The errors that were made from a code alone, each with its cause or "". See explain.js. */
export const genericErrors = new WeakMap();

export const textOf = (status) => addon.errors[status]?.text ?? `error ${status}`;

export function errorOf(status, text, receipt) {
    const Class = CLASSES[status] ?? MeshError;
    const error = new Class(text || textOf(status), status, receipt);
    if (!text) genericErrors.set(error, "");
    return error;
}

/* The library quotes options by their names in C. Some messages also give our spelling. */
const C_OPTIONS =
    /`(message_max|data_dir|set_aside|announced_version|restore_\w+|stop_on_divergence)`/g;
export function respell(text) {
    return text?.replace(C_OPTIONS, (name) => {
        const ours = name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
        return text.includes(ours) ? name : ours;
    });
}

addon.setFactories({ error: (status, text) => errorOf(status, respell(text)) });

/* Of a broadcast or request that has failed. */
export function errorOfReceipt(receipt) {
    const failed = Object.values(receipt.deliveries).filter(
        ({ outcome }) => outcome !== "self" && outcome !== "acked",
    );
    if (receipt.status === STATUS.EREFUSED && failed[0]?.outcome === "refused")
        return new Refused(failed[0].code, failed[0].reply, receipt);
    return errorOf(receipt.status, "", receipt);
}

/* Of an append or query that has failed or was refused. */
export function errorOfResult(result) {
    if (result.status === 0) return new Refused(result.code, result.reply, result);
    if (result.status === STATUS.ENOSPACE || result.status === STATUS.EABORTED)
        return errorOf(result.status, String(result.reply), result);
    return errorOf(result.status, "", result);
}

/* A retry that the library has not taken must not say "never applied", nor lose the retry token. */
export function errorOfRetry(error, earlier) {
    if (!(error instanceof MeshError) || error.receipt !== undefined) return error;
    if (error.kind === "EINVAL") return errorOf(error.status, FOREIGN_TOKEN, earlier.receipt);
    if (!TURNED_DOWN.includes(error.kind)) return error;
    const text =
        "an earlier attempt may have been applied, and this retry failed: " + error.message;
    return errorOf(STATUS.EUNKNOWN, text, earlier.receipt);
}

/* Of a call for a status. */
export function errorOfStatus(status, { text, why }) {
    const error = errorOf(status, text);
    if (!text) genericErrors.set(error, why);
    return error;
}

let linesPending = 0;
const ignore = () => {};

/* console.error() survives only the first failed write: a later one is an unhandled "error" of
 * process.stderr, which ends the process. The stream is the program's, so we listen only while a
 * line of ours is on its way. */
export function printError(...values) {
    if (!isMainThread) return printErrorOfWorker(values);
    if (linesPending++ === 0) process.stderr.on("error", ignore);
    console.error(...values);
    const release = () => {
        if (--linesPending === 0) process.stderr.off("error", ignore);
    };
    process.stderr.write("", () => setImmediate(release)); // the event follows the callback
}

/* A worker's console fails in the main thread, where we cannot listen. */
function printErrorOfWorker(values) {
    try {
        writeSync(2, format(...values) + "\n");
    } catch {
        // The line is lost.
    }
}
