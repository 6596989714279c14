// SPDX-License-Identifier: MIT
/* What became of a message or an entry, and the errors that carry it. */
import { bytesAt, functions, read, readAll } from "./library.js";

export const CLOSED = -11;
const INVALID = -1;
const NO_QUORUM = -14;
const UNKNOWN = -15;
const NEVER_SENT = -16;
const REFUSED = -17;
const CODE_MAX = 65532; // of a refusal

/* A call has failed. `status`: the error of zmqnet.h. `receipt`: what became of the message or
 * entry; undefined: it never left this program. */
export class MeshError extends Error {
    constructor(text, status = 0, receipt = undefined) {
        super(text);
        this.name = new.target.name;
        this.status = status;
        this.receipt = receipt;
    }
}

export class NoQuorum extends MeshError {}
export class Unknown extends MeshError {}
export class NeverSent extends MeshError {}

/* A handler or `apply` throws this to refuse, and the caller gets it with the same code and
 * text. */
export class Refused extends MeshError {
    constructor(code = 1, text = "", receipt = undefined) {
        if (!Number.isInteger(code))
            throw new TypeError(
                "the code of Refused has to be a whole number, and its text comes second",
            );
        if (receipt === undefined && (code < 1 || code > CODE_MAX))
            throw new RangeError(`the code of a refusal is 1 to ${CODE_MAX}, not ${code}`);
        text = String(text);
        super(text || `refused with code ${code}`, REFUSED, receipt);
        this.code = code;
        this.text = text;
    }
}

const ERRORS = { [NO_QUORUM]: NoQuorum, [UNKNOWN]: Unknown, [NEVER_SENT]: NeverSent };
const OUTCOMES = Array.from({ length: 6 }, (_, outcome) => functions.outcome_name(outcome));

export const idText = ({ origin, seq }) =>
    `${BigInt(origin).toString(16).padStart(16, "0")}-${seq}`;

export function toBytes(value, what) {
    if (typeof value === "string" || value instanceof Uint8Array) return Buffer.from(value);
    throw new TypeError(`${what} is ${value?.constructor?.name ?? value}, not a string or Buffer`);
}

/* The code and the reply. Checked again: a subclass may have set them, or the library, which has
 * more codes. */
export function refusalOf({ code, text }) {
    const valid = new Refused(code, text);
    return [valid.code, Buffer.from(valid.text)];
}

export function failure(status, receipt) {
    const failed = Object.values(receipt?.deliveries ?? {}).filter(
        (d) => d.outcome !== "self" && d.outcome !== "acked",
    );
    if (status === REFUSED && failed[0]?.outcome === "refused")
        return new Refused(failed[0].code, String(failed[0].reply), receipt);
    const why =
        status === INVALID && receipt?.deliveries
            ? ": `quorum` can be at most the number of replicas in the peers file"
            : failed.map((d) => `; ${d.name}: ${d.why || d.outcome}`).join("");
    return new (ERRORS[status] ?? MeshError)(functions.error_text(status) + why, status, receipt);
}

function checked(result) {
    if (result.status !== 0) throw failure(result.status, result);
    return result;
}

/* Returns undefined if another receipt follows. */
export function readReceipt(address) {
    const r = read(address, "zmqnet_receipt");
    if (r.follows) return undefined;
    const deliveries = Object.fromEntries(
        readAll(r.deliveries, "zmqnet_delivery", r.deliveries_n).map((d) => [
            d.name,
            {
                name: d.name,
                outcome: OUTCOMES[d.outcome],
                rttUs: d.rtt_us,
                code: d.code,
                why: functions.cause_text(d.cause),
                reply: bytesAt(d.reply, d.reply_bytes),
            },
        ]),
    );
    const all = Object.values(deliveries);
    return checked({
        status: r.status,
        id: idText(r.id),
        via: r.via,
        why: functions.cause_text(r.cause),
        need: r.need,
        have: r.have,
        deliveries,
        reply: all.length === 1 ? all[0].reply : Buffer.alloc(0),
    });
}

export function readApplied(address) {
    const a = read(address, "zmqnet_applied");
    return answered(
        checked({
            status: a.status,
            id: idText(a.id),
            index: a.index,
            code: a.code,
            reply: bytesAt(a.reply, a.reply_bytes),
        }),
    );
}

export function answered(applied) {
    if (applied.code !== 0) throw new Refused(applied.code, String(applied.reply), applied);
    return applied;
}

/* An append that was Unknown, for the library. */
export function retryOf({ receipt: { id, index } }) {
    const [origin, seq] = id.split("-");
    return { id: { origin: BigInt(`0x${origin}`), seq: BigInt(seq) }, index };
}
