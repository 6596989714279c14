// SPDX-License-Identifier: MIT
/* What became of a message or an entry, and the errors that carry it. */
import { bytesAt, functions, read } from "./library.js";

export const CLOSED = -11;
const INVALID = -1;
const NO_QUORUM = -14;
const UNKNOWN = -15;
const NEVER_SENT = -16;
const REFUSED = -17;
const NO_LEADER = -25;
const REPLY_LOST = -28;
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
export class NoLeader extends MeshError {}
export class ReplyLost extends MeshError {}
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

const ERRORS = {
    [NO_QUORUM]: NoQuorum,
    [UNKNOWN]: Unknown,
    [NEVER_SENT]: NeverSent,
    [NO_LEADER]: NoLeader,
    [REPLY_LOST]: ReplyLost,
};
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
    const delivery = (_, i) => read(functions.receipt_delivery(address, i), "zmqnet_delivery");
    const deliveries = Object.fromEntries(
        Array.from({ length: r.deliveries_n }, delivery).map((d) => [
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

export function readResult(address) {
    const r = read(address, "zmqnet_result");
    return answered(
        checked({
            status: r.status,
            id: idText(r.id),
            index: r.index,
            code: r.code,
            reply: bytesAt(r.reply, r.reply_bytes),
            ...(r.ticket.since ? { ticket: ticketText(r.ticket) } : {}),
        }),
    );
}

export function answered(result) {
    if (result.code !== 0) throw new Refused(result.code, String(result.reply), result);
    return result;
}

/* As text, since JSON.stringify() refuses a BigInt. */
const ticketText = ({ id, since }) => `${idText(id)}-${since}`;

/* Of an append that was Unknown, for the library. */
export function ticketOf({ receipt: { ticket } }) {
    const [origin, seq, since] = ticket.split("-");
    return { id: { origin: BigInt(`0x${origin}`), seq: BigInt(seq) }, since: BigInt(since) };
}
