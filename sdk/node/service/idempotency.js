// SPDX-License-Identifier: MIT
/*
 * Idempotency keys, as in the IETF's draft of the Idempotency-Key header. Each key has a record
 * with the outcome of its call, which is written in the same transaction as the call's changes.
 * An outcome is { timeUs, code, hashes, reply }.
 */
import { createHash } from "node:crypto";
import { OUTCOME, OUTCOME_BYTES, OUTCOME_BY_TIME, bigEndian, bytesOf, endOf } from "./layout.js";
import { canonicalJson } from "./values.js";

export const HEADER_BYTES_MAX = 100;
const KEYS_MAX = 100000;
const AGE_MAX_US = 24 * 3600 * 1e6;
const BYTES_MAX = 64 << 20; // of all outcomes together
const EXPIRED_MAX = 8; // deleted by one call, so that the first call after a quiet day is not slow

const BY_TIME = [OUTCOME_BY_TIME, endOf(OUTCOME_BY_TIME)];
const timeKey = (timeUs, name) => OUTCOME_BY_TIME + bigEndian(timeUs, 8) + name;

export const hashOf = (name, args) =>
    createHash("sha256")
        .update(canonicalJson([name, args]))
        .digest("hex")
        .slice(0, 24);

export function findOutcome(store, key, nowUs) {
    const record = store.get(OUTCOME + bytesOf(key));
    if (record === undefined) return undefined;
    const end = record.indexOf("\n");
    const [timeUs, code, ...hashes] = record.slice(0, end).split(" ");
    if (Number(timeUs) + AGE_MAX_US < nowUs) return undefined;
    return { code: Number(code), hashes, reply: record.slice(end + 1) };
}

/* Also deletes the oldest outcomes, if they have expired or if a limit is exceeded. */
export function addOutcome(store, key, { timeUs, code, hashes, reply }, expiredMax = EXPIRED_MAX) {
    const name = bytesOf(key);
    const record = `${timeUs} ${code} ${hashes.join(" ")}\n${reply}`;
    let total = Number(store.get(OUTCOME_BYTES) ?? 0) - remove(store, name);
    total += Buffer.byteLength(record);
    const excess = store.count(...BY_TIME) + 1 - KEYS_MAX;
    const firstAlive = timeKey(Math.max(0, timeUs - AGE_MAX_US), "");
    let deletedN = 0;
    for (const [entry] of store.scan(...BY_TIME)) {
        const isNeeded = deletedN < excess || total > BYTES_MAX;
        if (!isNeeded && !(entry < firstAlive && deletedN < expiredMax)) break;
        total -= remove(store, entry.slice(9));
        deletedN++;
    }
    store.put(OUTCOME + name, record);
    store.put(timeKey(timeUs, name), "");
    store.put(OUTCOME_BYTES, String(total));
}

/* Returns the size of the record, or 0 if there was none. */
function remove(store, name) {
    const record = store.get(OUTCOME + name);
    if (record === undefined) return 0;
    store.delete(OUTCOME + name);
    store.delete(timeKey(parseInt(record), name));
    return Buffer.byteLength(record);
}
