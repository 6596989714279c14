// SPDX-License-Identifier: MIT
/* The requests of the operator's tools, as a replica answers them. They have the form
 * {"admin": "name", ...}, and docs/reference/service-protocol.md lists them. */
import { MeshError, Refused } from "../errors.js";
import * as exchange from "./exchange.js";
import { ARRAY, CONFLICT, INTEGER, OBJECT, STRING } from "./exchange.js";
import { Mismatch, isPlainObject, show } from "./values.js";
import * as work from "./work.js";

const MALFORMED = 400;
const NOT_FOUND = 404;

export const isRequest = (message) =>
    isPlainObject(message) && typeof message.admin === "string" && !("call" in message);

function required(request, name, [isRight, what]) {
    if (!isRight(request[name])) throw new Refused(MALFORMED, `"${name}" must be ${what}`);
    return request[name];
}

const optional = (request, name, rule) =>
    (request[name] ?? null) === null ? undefined : required(request, name, rule);

export function answer(request, store, definition) {
    if (request.admin === "backlog") {
        const rows = work.backlog(store, 1000 * Date.now());
        return rows.map((row) => ({ ...row, is_missing: !definition.canRun(row.kind, row.call) }));
    }
    if (request.admin === "check_import") return exchange.checkEmpty(store, definition.name);
    if (request.admin !== "list")
        throw new Refused(MALFORMED, `there is no query ${show(request.admin)} for operators`);
    const items = select(request, store);
    const after = items.length ? Buffer.from(items.at(-1).entry, "latin1").toString("hex") : null;
    return { items: items.map(work.describe), after };
}

function select(request, store) {
    const id = optional(request, "id", STRING);
    if (id !== undefined) {
        const item = work.find(store, id);
        if (!item)
            throw new Refused(NOT_FOUND, `there is no timer or task with the id ${show(id)}`);
        return [item];
    }
    const state = required(request, "state", STRING);
    const cursor = optional(request, "after", STRING) ?? "";
    const after = Buffer.from(cursor, "hex").toString("latin1");
    if (2 * after.length !== cursor.length)
        throw new Refused(MALFORMED, '"after" must be from the previous reply');
    return work.select(store, state, optional(request, "name", STRING), after);
}

export function perform(request, store, definition, catalog, nowUs) {
    const action = request.admin;
    if (["retry", "discard"].includes(action)) return changeWork(request, store, nowUs);
    if (!["begin_import", "import", "finish_import"].includes(action))
        throw new Refused(MALFORMED, `there is no command ${show(action)} for operators`);

    const id = required(request, "id", STRING);
    if (action === "begin_import") {
        const header = optional(request, "header", OBJECT);
        return refusing(CONFLICT, "", () => exchange.beginImport(store, definition, id, header));
    }
    if (catalog.schema.import?.id !== id)
        throw new Refused(CONFLICT, "another import has replaced this one");
    if (action === "finish_import") return exchange.finishImport(store);
    const text = exchange.joinParts(store, required(request, "text", STRING));
    const loader = new exchange.Loader(store, definition, catalog, nowUs);
    const first = optional(request, "line", INTEGER) || 1;
    for (const [i, line] of text.split("\n").entries())
        if (line.trim())
            refusing(MALFORMED, `line ${first + i}: `, () => loader.load(exchange.parseLine(line)));
    return null;
}

/* Turns an error about the data into a refusal. */
function refusing(code, prefix, run) {
    try {
        return run();
    } catch (error) {
        const isAboutData = error instanceof Mismatch || error instanceof MeshError;
        throw isAboutData ? new Refused(code, prefix + error.message) : error;
    }
}

/* Returns the number of items that it has changed. Only a suspended item can be retried, because a
 * pending timer must not fire early. */
function changeWork(request, store, nowUs) {
    const isRetry = request.admin === "retry";
    const state = isRetry ? "suspended" : optional(request, "state", STRING);
    let changedN = 0;
    for (const id of new Set(required(request, "ids", ARRAY))) {
        const item = typeof id === "string" && work.find(store, id);
        if (!item || (state !== undefined && state !== work.STATE_NAMES[item.state])) continue;
        if (isRetry) work.resume(store, item, nowUs);
        else work.remove(store, item);
        changedN++;
    }
    return changedN;
}
