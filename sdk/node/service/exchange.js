// SPDX-License-Identifier: MIT
/*
 * Imports JSON Lines: docs/guides/service-data.md has the format.
 *
 * An import takes many transactions, so the stored schema marks it as unfinished until the last
 * one. Meanwhile the service runs no calls and no work. The leader checks each line and computes
 * the index entries itself, so a client never writes raw records.
 */
import { randomUUID } from "node:crypto";
import { isKey } from "../arguments.js";
import { MeshError, Refused } from "../errors.js";
import { BATCH_MS, Catalog } from "./catalog.js";
import { checkBody, checkDue } from "./deferred.js";
import { checkConstants, checkKeys } from "./foreign.js";
import * as layout from "./layout.js";
import { bytesOf, fromBytes, rangeOf, splitRow, tablePrefix } from "./layout.js";
import { declaredBy, findRefusal, suspectsOf } from "./renames.js";
import { Rows, checkKeySize, checkValueSize, encodeKey } from "./rows.js";
import { FORMAT, checkFormat, defaultTextOf, merge, misfit, own } from "./schema.js";
import { readSchema, textOfSchema } from "./schema.js";
import { checkTypes } from "./types.js";
import { Mismatch, at, findRoundedInteger, isPlainObject, isUnicode } from "./values.js";
import { parseInstant, rawMember, readForeign, show, validateStrictly } from "./values.js";
import { halfPair, readStored, writeArguments, writeInstant, writeStored } from "./values.js";

export const CONFLICT = 409;
export const END = '{"type":"end"}';
const DATA = [layout.FIELD, layout.TABLE];
const DERIVED = [layout.INDEX, layout.PART];
const NOUNS = { timer: "command", periodic: "periodic command", task: "task" };
const TIMER_ID = "timer:"; // followed by the key
const FAILURES_MAX = 1000; // ZN_WORK_ATTEMPTS_MAX
const PARTS_MAX = 128;
const TWICE = "appears twice in the file";

/* A rule is a test, and what it wants. */
export const OBJECT = [isPlainObject, "an object"];
const ARRAY = [Array.isArray, "an array"];
export const INTEGER = [Number.isInteger, "an integer"];
export const STRING = [(value) => typeof value === "string", "a string"];
const FLAG = [(value) => typeof value === "boolean", "true or false"];
const ANY = [() => true];

/* The required and the optional members of each type of line. */
const OF_WORK = {
    args: OBJECT,
    optional: ARRAY,
    failures: INTEGER,
    suspended: FLAG,
    error: STRING,
};
const MEMBERS = {
    schema: [{ format: INTEGER, version: INTEGER, fields: OBJECT }, { declared: OBJECT }],
    field: [{ name: STRING, value: ANY }],
    row: [{ table: STRING, key: ANY, value: ANY }],
    timer: [
        { call: STRING, due: STRING },
        { ...OF_WORK, id: STRING, key: STRING },
    ],
    periodic: [{ call: STRING, due: STRING }, OF_WORK],
    task: [{ call: STRING }, { ...OF_WORK, id: STRING, due: STRING }],
    idempotency_key: [
        { key: STRING, time: STRING, code: INTEGER, hashes: ARRAY, reply: STRING },
        { version: INTEGER },
    ],
    key_hold: [{ key: STRING, task: STRING }, { until: STRING }],
    end: [{}],
};

const countRecords = (store) => DATA.reduce((n, prefix) => n + store.count(...rangeOf(prefix)), 0);

/* ---- from the checked copy to the service ---- */

export function countLines(world) {
    const { items, keys, holds } = world.count();
    return 2 + countRecords(world.store) + items + keys + holds;
}

/* The lines that an import sends to the service, after it has checked and migrated the file in
 * memory. They are those that `zmqnet export` would write for this World. */
export function* linesOfWorld(world) {
    const { store } = world;
    const { format, version, fields, declared } = readSchema(store);
    const fieldsText = rawMember(store.get(layout.SCHEMA), "fields");
    const rest = declared ? `,"declared":${JSON.stringify(declared)}` : "";
    yield `{"type":"schema","format":${format},"version":${version},"fields":${fieldsText}${rest}}`;
    for (const [key, text] of store.scan(...rangeOf(layout.FIELD)))
        yield `{"type":"field","name":${JSON.stringify(fromBytes(key.slice(1)))},"value":${text}}`;
    for (const name of Object.keys(fields).sort()) {
        for (const [, record] of store.scan(...rangeOf(tablePrefix(name)))) {
            const [key, row] = splitRow(record);
            yield `{"type":"row","table":${JSON.stringify(name)},"key":${key},"value":${row}}`;
        }
    }
    for (const item of world.items()) yield lineOf(item);
    for (const { key, time_us: timeUs, code, hashes, reply, version } of world.keys()) {
        const time = writeInstant(timeUs);
        yield JSON.stringify({ type: "idempotency_key", key, time, code, hashes, reply, version });
    }
    for (const { key, task, until_us: untilUs } of world.holds()) {
        const until = untilUs ? writeInstant(untilUs) : undefined;
        yield JSON.stringify({ type: "key_hold", key, task, until });
    }
    yield END;
}

function lineOf(item) {
    const head = { type: item.kind };
    if (item.id.startsWith(TIMER_ID)) head.key = item.id.slice(TIMER_ID.length);
    else if (item.kind !== "periodic") head.id = item.id;
    const tail = {
        due: writeInstant(item.due_us),
        failures: item.failures || undefined,
        suspended: item.state === "suspended" || undefined,
        error: item.error || undefined,
    };
    const objects = [JSON.stringify(head), item.body, JSON.stringify(tail)];
    return `{${objects.map((text) => text.slice(1, -1))}}`;
}

/* ---- import ---- */

export function parseJson(text) {
    try {
        return JSON.parse(text);
    } catch (error) {
        throw new Mismatch(`is not valid JSON: ${error.message}`).at("it");
    }
}

export function parseLine(text) {
    const line = parseJson(text);
    const rounded = findRoundedInteger(text);
    if (!rounded) return line;
    const remedy = 'Write it as a string, or as {"$bigint": "DIGITS"}';
    throw new Mismatch(`would be rounded. ${remedy}`).at(`the integer ${rounded}`);
}

/* Returns whole lines. The line of a large record does not fit into one request. So a text that
 * does not end with a newline is stored, until the rest arrives. */
export function joinParts(store, text) {
    const parts = [...store.scan(...rangeOf(layout.PART))];
    if (!text.endsWith("\n")) {
        if (parts.length === PARTS_MAX)
            throw new Mismatch("is much longer than a record may be, which is 1 MiB").at("a line");
        store.put(layout.PART + String.fromCharCode(parts.length), text);
        return "";
    }
    for (const [key] of parts) store.delete(key);
    return parts.map(([, part]) => part).join("") + text;
}

/* Returns its type. Throws Mismatch. */
export function checkLine(line) {
    const type = line?.type;
    if (typeof type !== "string" || !own(MEMBERS, type)) {
        const types = Object.keys(MEMBERS).join(", ");
        const found = type === undefined ? "" : `, and not ${show(type)}`;
        throw new Mismatch(`must be an object whose "type" is one of ${types}${found}`).at(
            "a line",
        );
    }
    const [required, optional = {}] = MEMBERS[type];
    const subject = `a line of the type ${type}`;
    for (const name of Object.keys(required))
        if (!Object.hasOwn(line, name))
            throw new Mismatch(`needs the member "${name}"`).at(subject);
    for (const [name, value] of Object.entries(line)) {
        if (name === "type") continue;
        const [isRight, what] = own(required, name) ?? own(optional, name) ?? [];
        if (!isRight) throw new Mismatch(`cannot have the member ${show(name)}`).at(subject);
        if (!isRight(value))
            throw new Mismatch(`must be ${what}, but it is ${show(value)}`).at(`"${name}"`);
    }
    return type;
}

/* Periodic commands do not count as data, and neither does an unfinished import. */
export function checkEmpty(store, name) {
    const { items, periodic, keys } = store.ask({ admin: "count" });
    if (countRecords(store) + items + keys > periodic && !readSchema(store)?.import)
        throw new Refused(
            CONFLICT,
            `${name} already has data, and an import needs an empty service. Nothing was ` +
                "changed. Start the service with new data directories. If its periodic commands " +
                "write data, start it with ZMQNET_PAUSED=1",
        );
}

/* While the schema has the member `import`, no timer or task runs. */
function writeSchema(store, schema) {
    store.ask({ admin: "set_schema", version: schema.version, schema: textOfSchema(schema) });
    store.ask({ admin: "hold", held: Boolean(schema.import) });
}

function checkVersion({ name, version: own }, version, importsOlder) {
    if (version === own || (importsOlder && version >= 1 && version < own)) return;
    const remedy =
        version > own
            ? `Import it with a release that has migration ${version}`
            : "Import it with the module of the running release, which migrates it";
    throw misfit(`the file has version ${version}, but ${name} has version ${own}. ${remedy}`);
}

/* Returns false if it must be called again, to delete more of what an interrupted import has left
 * behind. `header` is the line of the type schema, if the file has one. */
export function beginImport(store, definition, id, header, importsOlder) {
    checkEmpty(store, definition.name);
    if (header && checkLine(header) !== "schema")
        throw new Mismatch("must be a line of the type schema").at('"header"');
    const { format = FORMAT, version = definition.version, fields = {}, declared } = header ?? {};
    const schema = { format, version, fields, declared };
    let suspects = [];
    checkFormat(definition.name, schema);
    checkVersion(definition, version, importsOlder);
    try {
        checkConstants(fields);
        if (version === definition.version) {
            if (declared) suspects = suspectsOf(definition, schema);
            schema.fields = merge(definition, schema);
            schema.declared = declaredBy(definition);
        }
        new Catalog(schema);
    } catch (error) {
        if (error instanceof MeshError) throw error;
        throw new Mismatch("do not match the export format").at('the "fields" of the schema');
    }
    writeSchema(store, { ...schema, import: { id, is_export: Boolean(header), suspects } });

    const end = performance.now() + BATCH_MS;
    for (const prefix of [...DATA, ...DERIVED]) {
        for (const [key] of store.scan(...rangeOf(prefix))) {
            store.delete(key);
            if (performance.now() > end) return false;
        }
    }
    return store.ask({ admin: "clear" });
}

export function finishImport(store) {
    const schema = readSchema(store);
    const refusal = findRefusal(store, schema.import.suspects ?? []);
    if (refusal) throw new Refused(CONFLICT, refusal);
    writeSchema(store, { ...schema, import: undefined });
}

/* Stores the lines of an import. It throws Mismatch, or Refused for a unique index.
 *
 * An export may contain whatever a service can store: removed fields, rows from before a schema
 * became stricter, and work for functions of another release. In any other file, those are
 * mistakes. */
export class Loader {
    #store;
    #definition;
    #catalog;
    #nowUs;
    #isExport;
    #tables = new Map(); // Rows, by the stored name

    constructor(store, definition, catalog, nowUs) {
        this.#store = store;
        this.#definition = definition;
        this.#catalog = catalog;
        this.#nowUs = nowUs;
        this.#isExport = catalog.schema.import.is_export;
        for (const type of definition.tables.values())
            this.#tables.set(type.storedName, new Rows(type, { catalog }, false));
    }

    load(line) {
        const type = checkLine(line);
        if (type === "row") return this.#loadRow(line);
        if (type === "field") return this.#loadField(line);
        if (type === "idempotency_key") return this.#loadOutcome(line);
        if (type === "key_hold") return this.#loadHold(line);
        if (type in NOUNS) return this.#loadWork(line);
        const place = type === "schema" ? "first" : "last";
        throw new Mismatch(`must be the ${place} line`).at(`the line of the type ${type}`);
    }

    #checkName(name, isTable) {
        const { fields } = this.#catalog.schema;
        const fits = (n) => own(fields, n) && (fields[n].type[0].kind === "table") === isTable;
        if (fits(name)) return;
        const names = Object.keys(fields).filter(fits).join(", ");
        const noun = isTable ? "table" : "ordinary field";
        const known = names ? `Its ${noun}s are stored as ${names}` : "It has none";
        throw new Mismatch(`has no ${noun} ${show(name)}. ${known}`).at(this.#definition.name);
    }

    #add(key, record) {
        checkKeySize(key);
        checkValueSize(record);
        if (this.#store.get(key) !== undefined) throw new Mismatch(TWICE);
        this.#store.put(key, record);
    }

    /* An export of 0.4.0 may have half of a surrogate pair, which is then not a new one. */
    #textOf(name, value) {
        const text = writeStored(value);
        this.#catalog.checkWrite(name, text, this.#isExport ? text : "");
        return text;
    }

    #loadField({ name, value: json }) {
        this.#checkName(name, false);
        at(name, () => {
            const value = readForeign(json);
            this.#add(layout.FIELD + bytesOf(name), this.#textOf(name, value));
            if (!this.#isExport) checkField(this.#definition, name, value);
        });
    }

    #loadRow({ table, key: keyJson, value }) {
        this.#checkName(table, true);
        checkKeys(this.#catalog.schema.fields[table], table);
        const key = at(`a key of ${table}`, () => readForeign(keyJson));
        const rowKey = encodeKey(key, table);
        const keyText = at(`a key of ${table}`, () => this.#textOf(table, key));
        at(`${table}[${keyText.slice(0, 100)}]`, () => {
            const row = readForeign(value);
            if (row === undefined) throw new Mismatch("is undefined");
            const rows = this.#isExport ? undefined : this.#tables.get(table);
            fillDefaults(row, rows?.checkStored(writeStored(row), validateStrictly));
            rows?.checkNew(row);
            this.#add(tablePrefix(table) + rowKey, `${keyText}\n${this.#textOf(table, row)}`);
            for (const index of this.#catalog.indexesOf.get(table) ?? [])
                index.maintain(this.#store, "", () => index.add(this.#store, rowKey, row));
        });
    }

    #loadWork(line) {
        const { type: kind, call: name, args = {}, optional } = line;
        if (!/^[\p{XID_Start}_]\p{XID_Continue}{0,254}$/u.test(name))
            throw new Mismatch("is not the name of a function").at(show(name));
        const tail = optional ? `,"optional":${JSON.stringify(optional)}` : "";
        const body = `{"call":"${name}","args":${writeArguments(args)}${tail}}`;
        if (!this.#isExport) this.#checkCall(kind, name, args);
        const dueUs = "due" in line ? Math.max(parseTime(line, "due"), 0) : this.#nowUs;
        const id = idOf(line);
        checkBody(kind, name, body);
        checkDue(kind, name, dueUs);
        at(`the id ${show(id)}`, () =>
            this.#put({
                admin: "put_item",
                id,
                kind,
                call: name,
                body,
                due_us: dueUs,
                failures: Math.min(Math.max(line.failures ?? 0, 0), FAILURES_MAX),
                error: Buffer.from(line.error ?? "").toString(), // without half of a pair
                suspended: line.suspended,
            }),
        );
    }

    #put(request) {
        try {
            this.#store.ask(request);
        } catch (error) {
            if (!(error instanceof Refused)) throw error;
            throw new Mismatch(
                error.code === CONFLICT ? TWICE : "does not match the export format",
            );
        }
    }

    #checkCall(kind, name, args) {
        if (!this.#definition.canRun(kind, name))
            throw new Mismatch(`has no ${NOUNS[kind]} ${name}`).at(this.#definition.name);
        this.#definition.checkArguments(name, args);
    }

    #loadHold(line) {
        const [key, { task }] = [parseKey(line), line];
        const untilUs = line.until === undefined ? 0 : Math.max(parseTime(line, "until"), 1);
        at(`the hold on the key ${show(key)}`, () =>
            this.#put({ admin: "put_hold", key, task, until_us: untilUs }),
        );
    }

    #loadOutcome(line) {
        const { code, hashes, reply, version } = line;
        const [key, timeUs] = [parseKey(line), Math.max(parseTime(line, "time"), 0)];
        at(`the idempotency key ${show(key)}`, () => {
            if (!isUnicode(reply)) throw halfPair();
            this.#put({ admin: "put_key", key, time_us: timeUs, code, hashes, reply, version });
        });
    }
}

function checkField({ described }, name, value) {
    const text = defaultTextOf(own(described, name));
    if (text !== undefined) checkTypes(readStored(text), value);
}

/* Throws Mismatch if a loaded export contradicts the types of the definition's defaults. The Loader
 * cannot check that, because it also gets the exports of data that a migration has just changed. */
export function checkExportedTypes(store, definition) {
    const schema = readSchema(store);
    if (schema.version !== definition.version) return;
    const catalog = new Catalog(schema);
    for (const name of definition.fields.values()) {
        const text = store.get(layout.FIELD + bytesOf(name));
        if (text) at(name, () => checkField(definition, name, catalog.read(name, text)));
    }
    for (const type of definition.tables.values()) {
        const rows = new Rows(type, { catalog }, false);
        for (const [, record] of type.declared.size > 0
            ? store.scan(...rangeOf(type.prefix))
            : []) {
            const [key, text] = splitRow(record);
            at(`${type.storedName}[${key.slice(0, 100)}]`, () =>
                rows.checkNew(catalog.read(type.storedName, text)),
            );
        }
    }
}

/* Adds the fields that only the output of a schema has. No schema runs when the row is read. */
function fillDefaults(given, parsed) {
    if (Array.isArray(given) && Array.isArray(parsed))
        given.forEach((item, i) => fillDefaults(item, parsed[i]));
    if (!isPlainObject(given) || !isPlainObject(parsed)) return;
    for (const [name, value] of Object.entries(parsed)) {
        if (Object.hasOwn(given, name)) fillDefaults(given[name], value);
        else if (value !== undefined) given[name] = value;
    }
}

function idOf(line) {
    if (line.type === "periodic") return `periodic:${line.call}`;
    if ("key" in line) return TIMER_ID + parseKey(line);
    const { id = randomUUID() } = line;
    if (/^[\w.-]{1,255}$/.test(id)) return id;
    throw new Mismatch(`must have 1 to 255 characters from A-Za-z0-9._-, but it is ${show(id)}`).at(
        '"id"',
    );
}

function parseKey({ key }) {
    if (!isUnicode(key)) throw halfPair().at('"key"');
    if (!isKey(key)) throw new Mismatch("must have 1 to 255 characters").at('"key"');
    return key;
}

function parseTime(line, member) {
    const timeUs = parseInstant(line[member]);
    if (!Number.isNaN(timeUs)) return timeUs;
    const problem = `must be a time such as 2030-01-01T12:00:00Z, but it is ${show(line[member])}`;
    throw new Mismatch(problem).at(`"${member}"`);
}
