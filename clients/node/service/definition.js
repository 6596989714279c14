// SPDX-License-Identifier: MIT
/* service(): checks what a program defines, before anything runs. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { types } from "node:util";
import { SERVICE_RULES, checkOptions } from "../arguments.js";
import { isName, makeSchema } from "./schema.js";
import { writeSnapshot } from "./snapshot.js";
import { checkArguments, encode, isPlainObject } from "./values.js";

const OPTIONS = ["name", "version", "state", "commands", "queries", "migrations"];
const ENTRY_MAX = 1 << 20; // ZMQNET_ENTRY_MAX
/* Members of the handle. With `then`, it would pass for a promise. */
const RESERVED = ["using", "watch", "isReplica", "client", "whileLeading", "close", "then"];

function checkName(name, noun) {
    if (!isName(name))
        throw new TypeError(`"${name}" is no name for a ${noun}: use letters, digits and "_"`);
}

function functionsOf(given = {}, noun) {
    for (const [name, run] of Object.entries(given)) {
        if (typeof run !== "function") throw new TypeError(`the ${noun} ${name} is no function`);
        if (types.isAsyncFunction(run) || types.isGeneratorFunction(run))
            throw new TypeError(
                `the ${noun} ${name} is async or a generator, and the log awaits nothing: ` +
                    "make it a plain function, and wait in its caller",
            );
    }
    return new Map(Object.entries(given));
}

function methodsOf(given, noun, taken) {
    const methods = functionsOf(given, noun);
    for (const name of methods.keys()) {
        checkName(name, noun);
        if (taken.includes(name))
            throw new TypeError(`the handle has a \`${name}\` already: rename the ${noun}`);
    }
    return methods;
}

function migrationsOf(given, version) {
    const migrations = functionsOf(given, "migration");
    for (const to of migrations.keys())
        if (!/^[1-9]\d*$/.test(to) || to < 2 || to > version)
            throw new TypeError(
                `the migration ${to} would never run: name it after the version that it leads ` +
                    `to, from 2 up to \`version\`, which is ${version}`,
            );
    return new Map(Array.from(migrations, ([to, run]) => [Number(to), run]));
}

function defaultsOf(state) {
    if (!isPlainObject(state))
        throw new TypeError("`state` has to return a plain object, as in `() => ({ total: 0 })`");
    const fields = new Map(Object.entries(state));
    for (const name of fields.keys()) checkName(name, "field");
    Array.from(writeSnapshot({}, fields)); // only for its checks
    return new Map(Array.from(fields, ([name, value]) => [name, encode(value)]));
}

function steadyDefaultsOf(state) {
    const first = defaultsOf(state());
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2); // 2 ms, so that a time shows
    for (const [name, encoded] of defaultsOf(state()))
        if (JSON.stringify(encoded) !== JSON.stringify(first.get(name)))
            throw new TypeError(
                `the default of the field ${name} is another one each time, and so at each ` +
                    "replica: set it in a command, from context()",
            );
    return first;
}

/* The schema is an entry, and has to pass as one. */
function checkSize(schema) {
    checkArguments({ schema });
    if (Buffer.byteLength(JSON.stringify({ schema, sole: true })) > ENTRY_MAX)
        throw new TypeError("the initial state has more than 1 MiB: fill it by commands");
}

/* The text of the module that has called service(), with its helpers and constants. */
function sourceOfCaller() {
    const { prepareStackTrace } = Error;
    try {
        const trace = {};
        Error.prepareStackTrace = (_, callSites) => callSites;
        Error.captureStackTrace(trace, service);
        const file = trace.stack[0].getFileName();
        return readFileSync(file.startsWith("file:") ? new URL(file) : file);
    } catch {
        return ""; // it has no file, as in `node --eval`
    } finally {
        Error.prepareStackTrace = prepareStackTrace;
    }
}

export class Definition {
    name;
    version;
    /* Maps: by name, the encoded default or the function; migrations by version. */
    defaults;
    commands;
    queries;
    migrations;
    schema;
    /* For the election: { hash, loadedNs }, by the monotonic clock that all processes share. */
    code;

    constructor({ name, version = 1, state, commands, queries, migrations }, source) {
        this.name = name;
        this.version = version;
        this.defaults = steadyDefaultsOf(state);
        this.commands = methodsOf(commands, "command", RESERVED);
        this.queries = methodsOf(queries, "query", [...RESERVED, ...this.commands.keys()]);
        this.migrations = migrationsOf(migrations, version);
        this.schema = makeSchema(this);
        checkSize(this.schema);

        const functions = [...this.commands, ...this.queries, ...this.migrations];
        const hash = createHash("sha256").update(source).update(functions.join());
        this.code = {
            hash: hash.update(JSON.stringify(this.schema)).digest("hex"),
            loadedNs: Number(process.hrtime.bigint()),
        };
    }
}

export function service(given) {
    const options = checkOptions(given, OPTIONS, SERVICE_RULES);
    if (!options.name || !options.state)
        throw new TypeError("a service needs a `name` and a `state`");
    return Object.freeze(new Definition(options, sourceOfCaller()));
}
