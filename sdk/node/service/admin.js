// SPDX-License-Identifier: MIT
/* The requests of an import and of a new worker, as a replica answers them. The service core
 * answers all other requests of an operator. docs/reference/service-protocol.md lists them. */
import { MeshError, Refused } from "../errors.js";
import * as exchange from "./exchange.js";
import { CONFLICT, INTEGER, OBJECT, STRING } from "./exchange.js";
import { hasData } from "./renames.js";
import { Mismatch, isPlainObject, show } from "./values.js";

const MALFORMED = 400;

export const isRequest = (message) =>
    isPlainObject(message) && typeof message.admin === "string" && !("call" in message);

function required(request, name, [isRight, what]) {
    if (!isRight(request[name])) throw new Refused(MALFORMED, `"${name}" must be ${what}`);
    return request[name];
}

const optional = (request, name, rule) =>
    (request[name] ?? null) === null ? undefined : required(request, name, rule);

export function answer(request, store, definition) {
    if (request.admin === "has_data")
        return hasData(
            store,
            required(request, "name", STRING),
            optional(request, "member", STRING),
        );
    if (request.admin !== "check_import")
        throw new Refused(MALFORMED, `there is no query ${show(request.admin)} for operators`);
    return exchange.checkEmpty(store, definition.name);
}

export function perform(request, store, { definition, catalog, importsOlder }, nowUs) {
    const action = request.admin;
    if (!["begin_import", "import", "finish_import"].includes(action))
        throw new Refused(MALFORMED, `there is no command ${show(action)} for operators`);

    const id = required(request, "id", STRING);
    if (action === "begin_import") {
        const given = optional(request, "header", OBJECT);
        const declared = optional(request, "declared", OBJECT);
        const header = given && declared ? { ...given, declared } : given;
        return refusing(CONFLICT, "", () =>
            exchange.beginImport(store, definition, id, header, importsOlder),
        );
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
