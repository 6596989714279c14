// SPDX-License-Identifier: MIT
/*
 * The stored timers and tasks, which together are called work.
 *
 * An item of work is a stored call. It has one record under its id, and one entry in a queue. There
 * is a queue for each state and function, sorted by due time. So a function that is busy or missing
 * never blocks the items of another function, and items that are not due cost nothing.
 *
 *     PENDING or SUSPECT --> RUNNING --> deleted
 *              ^              |   |
 *              '--------------'   '--> SUSPENDED, until an operator retries or discards it
 *
 *  1. RUNNING is committed before an attempt starts. So the next leader can count an attempt that
 *     has killed its process. Such an attempt is called lost.
 *  2. A crash loses all attempts that are running, and not only the one that caused it. So an item
 *     that is lost repeatedly becomes a SUSPECT, and only one suspect runs at a time.
 *  3. A change of state does not change the size of the records, except for the text of an error.
 *     So the queues keep draining while the store is full.
 */
import { LAST_SERIAL, QUEUE, WORK, bigEndian, bytesOf, endOf } from "./layout.js";
import { fromBigEndian, fromBytes, rangeOf } from "./layout.js";
import { Mismatch, hasHalfPair } from "./values.js";

export const [TIMER, PERIODIC, TASK] = ["timer", "periodic", "task"];
export const NOUNS = { [TIMER]: "timer", [PERIODIC]: "periodic command", [TASK]: "task" };
export const [PENDING, SUSPECT, RUNNING, SUSPENDED] = ["p", "q", "r", "s"];
export const STATE_NAMES = {
    [PENDING]: "pending",
    [SUSPECT]: "pending",
    [RUNNING]: "running",
    [SUSPENDED]: "suspended",
};
/* The results of an attempt. POSTPONED means that the call needs another release. */
export const [DONE, FAILED, POSTPONED] = ["done", "failed", "postponed"];

export const TIMER_ATTEMPTS = 5;
export const ATTEMPTS_MAX = 1000;
export const BATCH_MAX = 256; // items in one transaction or one reply
const BATCH_BYTES = 256 << 10; // a batch ends with the call that exceeds this
const SECOND_US = 1e6;
const LOSSES_OF_SUSPECT = 2;
const LOSSES_MAX = 5;
const BACKOFF_MAX_US = 3600 * SECOND_US;
const POSTPONEMENT_US = 10 * SECOND_US;
const CALL_BYTES_MAX = 256 << 10;
const ERROR_CHARACTERS_MAX = 400;
const REPORTS_MAX = 20;
const LOST = "its process has died, or has lost the leadership, during the attempt";
const NOT_STORED =
    "it has failed while the store was full, so only the log of the replica says why";

/* A function is a kind of work with the name of a command or a task, such as "task notify". */
export const functionOf = (kind, name) => `${kind} ${name}`;
const queuePrefix = (state, fn) => `${QUEUE}${state}${bytesOf(fn)}\0`;
const dueOf = (entry) => fromBigEndian(entry.slice(-16, -8));
const padded = (number, digits = 16) => String(number).padStart(digits, "0");
const sizeOf = (json) => Buffer.byteLength(JSON.stringify(json));

export class Item {
    state = PENDING;
    serial = 0; // orders equal due times, and tells a timer from its replacement
    term = 0; // in which its last attempt has started
    failures = 0;
    losses = 0;
    error = ""; // of the last failure

    /* `call` is JSON text, as a client would send it. */
    constructor(id, kind, name, call, dueUs) {
        Object.assign(this, { id, kind, name, call, dueUs });
    }

    get fn() {
        return functionOf(this.kind, this.name);
    }

    get entry() {
        return (
            queuePrefix(this.state, this.fn) + bigEndian(this.dueUs, 8) + bigEndian(this.serial, 8)
        );
    }

    get why() {
        if (this.losses >= LOSSES_MAX || (this.losses > 0 && !this.error)) return LOST;
        return this.error || (this.failures > 0 ? NOT_STORED : "");
    }
}

export function timeText(timeUs) {
    const fraction = timeUs % SECOND_US;
    const seconds = new Date((timeUs - fraction) / 1000).toISOString().slice(0, -5);
    return fraction ? `${seconds}.${padded(fraction, 6)}Z` : `${seconds}Z`;
}

/* Short and valid Unicode, so that it can be stored. */
export const errorText = (text) =>
    fromBytes(
        bytesOf(
            Array.from(text.slice(0, 2 * ERROR_CHARACTERS_MAX))
                .slice(0, ERROR_CHARACTERS_MAX)
                .join(""),
        ),
    );

/* ---- records ---- */

export function find(store, id) {
    const record = store.get(WORK + bytesOf(id));
    if (record === undefined) return undefined;
    const [header, error, call] = record.split("\n");
    const [kind, name, state, ...numbers] = header.split(" ");
    const [dueUs, serial, term, failures, losses] = numbers.map(Number);
    const history = { state, serial, term, failures, losses, error: JSON.parse(error) };
    return Object.assign(new Item(id, kind, name, call, dueUs), history);
}

function write(store, item) {
    const numbers = [item.dueUs, item.serial, item.term].map((number) => padded(number));
    const header = [item.fn, item.state, ...numbers, padded(item.failures, 4), item.losses];
    store.put(
        WORK + bytesOf(item.id),
        [header.join(" "), JSON.stringify(item.error), item.call].join("\n"),
    );
    store.put(item.entry, item.id);
}

/* Replaces any item with the same id. Throws Mismatch before it writes anything. */
export function add(store, item) {
    const mismatch = (problem) => new Mismatch(problem).at(`the ${item.fn}`);
    const size = Buffer.byteLength(item.call);
    if (size > CALL_BYTES_MAX)
        throw mismatch(
            `has ${size} bytes of arguments, but the limit is 256 KiB. Store the data in a ` +
                "table, and pass its key",
        );
    if (item.dueUs > Number.MAX_SAFE_INTEGER) throw mismatch("must be due before the year 2255");
    // The tools of the package for Python could not read such an item.
    if (hasHalfPair(item.call)) throw mismatch("has half of a surrogate pair in its arguments");
    const old = find(store, item.id);
    if (old) remove(store, old);
    item.dueUs = Math.max(item.dueUs, 0);
    item.serial = Number(store.get(LAST_SERIAL) ?? 0) + 1;
    store.put(LAST_SERIAL, padded(item.serial));
    write(store, item);
}

export function remove(store, item) {
    store.delete(WORK + bytesOf(item.id));
    store.delete(item.entry);
}

function move(store, item, state, dueUs) {
    store.delete(item.entry);
    item.state = state === PENDING && item.losses >= LOSSES_OF_SUSPECT ? SUSPECT : state;
    item.dueUs = dueUs;
    write(store, item);
}

/* The function and the first entry of each queue that is not empty. */
function* queues(store, state) {
    let [low, high] = rangeOf(QUEUE + state);
    for (;;) {
        const [first] = store.scan(low, high);
        if (!first) return;
        yield [fromBytes(first[0].slice(2, -17)), first[0]];
        low = endOf(first[0].slice(0, -16));
    }
}

function dueRange(state, fn, nowUs) {
    const prefix = queuePrefix(state, fn);
    return [prefix, prefix + bigEndian(nowUs + 1, 8)];
}

/* ---- periodic commands ---- */

export const PERIODIC_RANGE = rangeOf(`${WORK}${PERIODIC}:`);

function addPeriodic(store, name, dueUs) {
    const call = JSON.stringify({ call: name, args: {} });
    add(store, new Item(`${PERIODIC}:${name}`, PERIODIC, name, call, dueUs));
}

/* `intervalsUs` come from the leader's release. A periodic command keeps its due time while any
 * member has `announced` it, so a rolling deploy does not restart its interval. */
export function declarePeriodic(store, intervalsUs, announced, nowUs) {
    for (const [name, intervalUs] of intervalsUs) {
        const item = find(store, `${PERIODIC}:${name}`);
        const isOnSchedule = item?.term === 0 && item.state === PENDING;
        if (!item || (isOnSchedule && item.dueUs > nowUs + intervalUs))
            addPeriodic(store, name, nowUs + intervalUs);
    }
    for (const [key] of store.scan(...PERIODIC_RANGE)) {
        const item = find(store, fromBytes(key.slice(1)));
        if (!announced.includes(item.name) && !intervalsUs.has(item.name)) remove(store, item);
    }
}

/* Returns the next due time, or Infinity. A periodic command does not make up for missed runs. */
export function finishTimer(store, item, intervalsUs, nowUs) {
    if (item.kind !== PERIODIC) {
        remove(store, item);
        return Infinity;
    }
    const intervalUs = intervalsUs.get(item.name);
    const startUs = item.dueUs + intervalUs > nowUs ? item.dueUs : nowUs;
    addPeriodic(store, item.name, startUs + intervalUs);
    return startUs + intervalUs;
}

/* ---- attempts ---- */

const backoffUs = (attemptsN) => Math.min(SECOND_US * 2 ** (attemptsN - 1), BACKOFF_MAX_US);

/* The report of an attempt, for settle(). The first argument is a claim from claimDue(). */
export function outcomeOf({ id, serial, term }, result, error = "") {
    return { id, serial, term, result, error: errorText(error) };
}

/* Returns the item if it is now suspended. A success counts even if a former leader reports it. A
 * failure counts only while its attempt is the current one, so it cannot count twice. */
export function settle(store, outcome, attempts, nowUs) {
    const item = find(store, outcome.id);
    if (!item || item.serial !== outcome.serial) return undefined;
    if (outcome.result === DONE) {
        remove(store, item);
        return undefined;
    }
    if (item.state !== RUNNING || item.term !== outcome.term) return undefined;
    item.error = outcome.error || item.error;
    if (outcome.result === POSTPONED) {
        move(store, item, PENDING, nowUs + POSTPONEMENT_US);
        return undefined;
    }
    item.failures++;
    item.losses = 0; // it has ended without killing its process
    if (item.failures < (attempts.get(item.fn) ?? TIMER_ATTEMPTS)) {
        move(store, item, PENDING, nowUs + backoffUs(item.failures));
        return undefined;
    }
    move(store, item, SUSPENDED, nowUs);
    return item;
}

/* Requeues the RUNNING items whose serials the leader's scheduler does not hold. Returns the items
 * that are suspended instead. An item of the leader's own term was never started, or was stopped by
 * a shutdown, so that attempt does not count. */
export function recover(store, held, term, nowUs) {
    const suspended = [];
    for (const [entry, id] of store.scan(...rangeOf(QUEUE + RUNNING))) {
        if (held.has(fromBigEndian(entry.slice(-8)))) continue;
        const item = find(store, id);
        const isLost = item.term !== term;
        if (isLost) item.losses++;
        if (item.losses >= LOSSES_MAX) {
            move(store, item, SUSPENDED, nowUs);
            suspended.push(item);
        } else if (isLost && (item.kind === TASK || item.losses >= LOSSES_OF_SUSPECT)) {
            move(store, item, PENDING, nowUs + backoffUs(item.losses));
        } else {
            move(store, item, PENDING, item.dueUs); // a failover keeps the order of the timers
        }
    }
    return suspended;
}

/* For the log of the replica. */
export function reportSuspensions(items) {
    const texts = items
        .slice(0, REPORTS_MAX)
        .map(
            ({ kind, name, id, why }) => `the ${NOUNS[kind]} ${name} (${id}) is suspended: ${why}`,
        );
    if (items.length > REPORTS_MAX)
        texts.push(`${items.length - REPORTS_MAX} further timers or tasks are suspended`);
    return texts;
}

/* Up to `limit` ids, the earliest first, and no more of each function than it has free `slots`. */
function dueIds(store, state, slots, nowUs, limit) {
    const found = [];
    for (const [fn] of queues(store, state)) {
        let freeN = Math.min(limit, slots.get(fn) ?? 0);
        for (const [entry, id] of store.scan(...dueRange(state, fn, nowUs))) {
            if (freeN-- <= 0) break;
            found.push(entry.slice(-16) + id);
        }
    }
    return found
        .sort()
        .slice(0, limit)
        .map((placeAndId) => placeAndId.slice(16));
}

/* Marks one batch of due items as RUNNING, and takes their `slots`. */
export function claimDue(store, slots, takesSuspect, term, nowUs) {
    let ids = takesSuspect ? dueIds(store, SUSPECT, slots, nowUs, 1) : [];
    if (ids.length === 0) ids = dueIds(store, PENDING, slots, nowUs, BATCH_MAX);
    const claims = [];
    let size = 0;
    for (const id of ids) {
        const item = find(store, id);
        const { serial, kind, name } = item;
        const claim = { id, serial, term, kind, name, attempt: item.failures + 1 };
        claim.is_suspect = item.state === SUSPECT;
        if (kind === TASK) {
            claim.call = item.call;
            slots.set(item.fn, slots.get(item.fn) - 1);
        }
        claims.push(claim);
        item.term = term;
        move(store, item, RUNNING, item.dueUs);
        size += sizeOf(claim) + Buffer.byteLength(item.call);
        if (size > BATCH_BYTES) break;
    }
    return claims;
}

/* Null if no item could be claimed at any time. */
export function nextDueUs(store, slots, takesSuspect) {
    const firsts = [...queues(store, PENDING), ...(takesSuspect ? queues(store, SUSPECT) : [])];
    const times = firsts.filter(([fn]) => slots.get(fn) > 0).map(([, entry]) => dueOf(entry));
    return times.length > 0 ? Math.min(...times) : null;
}

/* ---- for operators ---- */

export const describe = (item) => ({
    id: item.id,
    kind: item.kind,
    call: item.name,
    args: JSON.parse(item.call).args,
    state: STATE_NAMES[item.state],
    due: timeText(item.dueUs),
    failures: item.failures,
    error: item.why,
});

export function itemsInOrder(store) {
    const items = Array.from(store.scan(...rangeOf(QUEUE)), ([, id]) => find(store, id));
    return items.sort((a, b) => a.dueUs - b.dueUs || a.serial - b.serial);
}

/* The lengths of the queues of each function. It reads no items. */
export function backlog(store, nowUs) {
    const rows = {};
    for (const [state, stateName] of Object.entries(STATE_NAMES)) {
        for (const [fn, first] of queues(store, state)) {
            const [kind, call] = fn.split(" ");
            rows[fn] ??= { kind, call, pending: 0, due: 0, running: 0, suspended: 0, late_us: 0 };
            rows[fn][stateName] += store.count(...rangeOf(queuePrefix(state, fn)));
            if (stateName !== "pending") continue;
            rows[fn].due += store.count(...dueRange(state, fn, nowUs));
            rows[fn].late_us = Math.max(rows[fn].late_us, nowUs - dueOf(first));
        }
    }
    return Object.keys(rows)
        .sort()
        .map((fn) => rows[fn]);
}

/* One batch of the items whose state has this name, and whose entries are above `after`. With a
 * `name`, only the items of that command or task. */
export function select(store, stateName, name, after) {
    const batch = [];
    let size = 0;
    for (const state of Object.keys(STATE_NAMES).filter((s) => STATE_NAMES[s] === stateName)) {
        for (const [fn] of queues(store, state)) {
            const [low, high] = rangeOf(queuePrefix(state, fn));
            if ((name !== undefined && name !== fn.split(" ")[1]) || high <= after) continue;
            for (const [, id] of store.scan(low > after ? low : `${after}\0`, high)) {
                const item = find(store, id);
                batch.push(item);
                size += Buffer.byteLength(item.call) + sizeOf([id, item.error]);
                if (batch.length === BATCH_MAX || size > BATCH_BYTES) return batch;
            }
        }
    }
    return batch;
}

/* Gives a suspended item all of its attempts again. */
export function resume(store, item, nowUs) {
    Object.assign(item, { failures: 0, losses: 0, error: "" });
    move(store, item, PENDING, nowUs);
}
