// SPDX-License-Identifier: MIT
/* service(): checks what a program defines, before anything runs. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { types } from "node:util";
import {
    PERIODIC_RULES,
    SERVICE_RULES,
    TASK_RULES,
    checkOptions,
    ownOptions,
} from "../arguments.js";
import { Schedule } from "./cron.js";
import { IndexDeclaration, IndexType, TableDeclaration, TableType } from "./declarations.js";
import { describeField } from "./declarations.js";
import { callingFiles } from "./importing.js";
import { at, canonicalJson, isPlainObject, isSchema, show, validateStrictly } from "./values.js";

const OPTIONS = [
    "name",
    "state",
    "commands",
    "queries",
    "periodic",
    "internal",
    "tasks",
    "args",
    "migrations",
    "since",
    "storedAs",
    "removed",
    "keyLifetime",
];
const SCHEMA_BYTES_MAX = 512 << 10; // leaves half of the record to the fields of other releases
const INTERVAL_MS_MIN = 10;
const INTERVAL_MS_MAX = 3660 * 86400000;
const FUNCTIONS_MAX = 1024; // ZMQNET_FUNCTIONS_MAX
const [COMMAND, QUERY, TASK] = [0, 1, 2]; // enum zmqnet_function_kind
/* Members of the handle. With `then`, it would pass for a promise. */
const RESERVED = [
    "using",
    "watch",
    "isReplica",
    "client",
    "operator",
    "cluster",
    "health",
    "whileLeading",
    "close",
    "then",
];

const isName = (name) => /^[A-Za-z_]\w{0,254}$/.test(name) && name !== "__proto__";

export function checkName(name, noun) {
    if (typeof name !== "string" || !isName(name))
        throw new TypeError(
            `"${name}" is not a valid name for a ${noun}. Use letters, digits and "_"`,
        );
}

function functionsOf(given = {}, noun) {
    for (const [name, run] of Object.entries(given)) {
        if (typeof run !== "function")
            throw new TypeError(`the ${noun} ${name} must be a function`);
        if (types.isAsyncFunction(run) || types.isGeneratorFunction(run))
            throw new TypeError(
                `the ${noun} ${name} is async or a generator, but a transaction cannot wait. ` +
                    "Make it a plain function, and wait in its caller",
            );
    }
    return new Map(Object.entries(given));
}

function methodsOf(given, noun, taken) {
    const methods = functionsOf(given, noun);
    for (const name of methods.keys()) {
        checkName(name, noun);
        if (taken.includes(name))
            throw new TypeError(
                `the name \`${name}\` is reserved by the service's handle. Rename the ${noun}`,
            );
    }
    return methods;
}

function tasksOf(given = {}, taken) {
    const entries = Object.entries(given).map(([name, task]) => {
        checkName(name, "task");
        if (taken.includes(name))
            throw new TypeError(`${name} is already a command or a query. Rename the task`);
        const options = typeof task === "function" ? { run: task } : task;
        if (typeof options?.run !== "function" || types.isGeneratorFunction(options.run))
            throw new TypeError(
                `the task ${name} must be a plain or an async function, or an object that has ` +
                    "such a function as `run`",
            );
        checkOptions(options, Object.keys(TASK_RULES), TASK_RULES);
        const { run, timeout = 60000, concurrency = 10, attempts, rate } = options;
        return [name, { run, timeout, concurrency, attempts, rate }];
    });
    return new Map(entries);
}

/* Returns { every } or { cron, timezone, schedule }, and `internal`. */
function timesOf(name, given) {
    const options = isPlainObject(given)
        ? checkOptions(given, Object.keys(PERIODIC_RULES), PERIODIC_RULES)
        : { every: given };
    const { every, cron, timezone = "UTC", internal = true } = options;
    if (cron === undefined) {
        if (options.timezone !== undefined)
            throw new TypeError(`${name} has a \`timezone\`, which only \`cron\` uses`);
        if (!Number.isFinite(every) || every < INTERVAL_MS_MIN || every > INTERVAL_MS_MAX)
            throw new TypeError(
                `the interval of ${name} must be a number of milliseconds, from 10 ms to 10 ` +
                    `years, not ${show(every)}. Or write { cron: "0 3 * * *" }`,
            );
        return { every: Math.ceil(every), internal };
    }
    if (every !== undefined)
        throw new TypeError(`${name} has both \`every\` and \`cron\`. Remove one of them`);
    return { cron, timezone, internal, schedule: new Schedule(cron, timezone) };
}

function periodicOf(given = {}, definition) {
    const entries = Object.entries(given).map(([name, times]) => {
        if (!definition.commands.has(name))
            throw new TypeError(`\`periodic\` has ${name}, but there is no such command`);
        const checked = timesOf(name, times);
        at("a periodic command gets no arguments, so ", () => definition.checkArguments(name, {}));
        return [name, checked];
    });
    return new Map(entries);
}

/* For the service core, as addon/core.c reads them. */
function declare({ commands, queries, tasks, periodic, since }, internal = []) {
    for (const name of internal)
        if (!commands.has(name))
            throw new TypeError(`\`internal\` has ${name}, but there is no such command`);
    const ofCommand = (name) => {
        const times = periodic.get(name);
        const isInternal = internal.includes(name) || Boolean(times?.internal);
        return { name, kind: COMMAND, isInternal, every: times?.every, hasCron: !!times?.cron };
    };
    const functions = [
        ...Array.from(commands.keys(), ofCommand),
        ...Array.from(queries.keys(), (name) => ({ name, kind: QUERY })),
        ...Array.from(tasks, ([name, task]) => ({ ...task, name, kind: TASK })),
    ];
    if (functions.length > FUNCTIONS_MAX)
        throw new TypeError(
            `the service has ${functions.length} commands, queries and tasks, but the limit is ` +
                `${FUNCTIONS_MAX}. Split it into several services`,
        );
    return functions.map((one) => ownOptions({ ...one, since: since.get(one.name) }));
}

function migrationsOf(given) {
    const entries = Array.from(functionsOf(given, "migration"), ([to, run]) => {
        if (!/^[1-9]\d*$/.test(to) || to < 2)
            throw new TypeError(
                `the migration ${to} would never run. Name it after the version of the data that ` +
                    "it produces. The data starts at version 1, so the first migration is 2",
            );
        return [Number(to), run];
    });
    const gap = entries.find(([to], i) => i + 1 < entries.length && entries[i + 1][0] !== to + 1);
    if (gap) throw new TypeError(`the service lacks migration ${gap[0] + 1}`);
    return new Map(entries);
}

function sinceOf(given = {}, names, version) {
    for (const [name, since] of Object.entries(given)) {
        if (!names.includes(name))
            throw new TypeError(
                `\`since\` has ${name}, but there is no such command, query or task`,
            );
        if (!Number.isInteger(since) || since < 2 || since > version)
            throw new TypeError(
                `since.${name} must be the number of the migration with which the meaning of ` +
                    `${name} has changed, but it is ${show(since)}, and the service has version ` +
                    `${version}. Add that migration, even if it has nothing to convert`,
            );
    }
    return new Map(Object.entries(given));
}

function schemasOf(given = {}, names) {
    for (const [name, schema] of Object.entries(given)) {
        if (!names.includes(name))
            throw new TypeError(
                `\`args\` has ${name}, but there is no such command, query or task`,
            );
        if (!isSchema(schema))
            throw new TypeError(
                `args.${name} must be a Standard Schema, as zod and valibot make them`,
            );
    }
    return new Map(Object.entries(given));
}

/* The parts of a Definition that describe the state. */
function layoutOf(state, storedAs) {
    if (!isPlainObject(state))
        throw new TypeError("`state` must return a plain object, as in `() => ({ total: 0 })`");
    const [fields, tables, indexes, described] = [new Map(), new Map(), new Map(), {}];
    const types = new Map(); // by declaration
    for (const [name, value] of Object.entries(state)) {
        checkName(name, "field");
        if (value instanceof IndexDeclaration) continue;
        const storedName = Object.hasOwn(storedAs, name) ? storedAs[name] : name;
        checkName(storedName, "field");
        if (Object.hasOwn(described, storedName))
            throw new TypeError(`two fields are both stored as ${storedName}`);
        if (value instanceof TableDeclaration) {
            tables.set(name, new TableType(name, storedName, value.options));
            types.set(value, tables.get(name));
        } else {
            fields.set(name, storedName);
        }
        described[storedName] = tables.get(name)?.described ?? describeField(name, value);
    }
    for (const [name, value] of Object.entries(state).filter(
        ([, v]) => v instanceof IndexDeclaration,
    )) {
        if (!types.has(value.table))
            throw new TypeError(`the table of the index ${name} must be a field of the same state`);
        indexes.set(name, new IndexType(name, types.get(value.table), value));
    }
    for (const name of Object.keys(storedAs))
        if (!fields.has(name) && !tables.has(name))
            throw new TypeError(`\`storedAs\` has ${name}, but the state has no such field`);
    return { names: Object.keys(state), fields, tables, indexes, described };
}

function constantLayoutOf(state, storedAs) {
    const first = layoutOf(state(), storedAs);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2); // 2 ms, so that a time shows
    for (const [name, field] of Object.entries(layoutOf(state(), storedAs).described))
        if (canonicalJson(field) !== canonicalJson(first.described[name] ?? null))
            throw new TypeError(
                `${name} needs a constant default. Use null, and set it in a command`,
            );
    const size = Buffer.byteLength(JSON.stringify(first.described));
    if (size > SCHEMA_BYTES_MAX)
        throw new TypeError(
            `the initial state takes ${size} bytes, but the limit is ${SCHEMA_BYTES_MAX}. Let a ` +
                "command fill the state",
        );
    return first;
}

const RELATIVE_IMPORT = /\b(?:from|import|require)\s*\(?\s*["'](\.\.?\/[^"'\n]+)["']/g;

function importedSource(file, specifier) {
    try {
        return readFileSync(createRequire(file).resolve(specifier), "utf8");
    } catch {
        return ""; // the match was a comment, or only a loader can resolve it
    }
}

/* The text of the module that has called service(), and of the files that it imports by a relative
 * path. Only the stack names that module. Without these texts, a release that changes only a helper
 * function would look like the previous one. */
function sourceOfCaller() {
    try {
        const [file] = callingFiles(service);
        const text = readFileSync(file.startsWith("file:") ? new URL(file) : file, "utf8");
        const imports = Array.from(text.matchAll(RELATIVE_IMPORT), (match) => match[1]);
        return [text, ...imports.map((specifier) => importedSource(file, specifier))].join();
    } catch {
        return ""; // it has no file, as in `node --eval`
    }
}

export class Definition {
    name;
    /* Of the data: 1, or the number of the last migration. */
    version;
    /* Of the state: all `names`; Maps by name with the stored names of the ordinary `fields`, the
     * TableTypes and the IndexTypes; and what the stored schema needs, in `described`. */
    names;
    fields;
    tables;
    indexes;
    described;
    /* The paths of the tables and fields that were removed on purpose. */
    removed;
    /* Maps by name. Migrations are by version. */
    commands;
    queries;
    tasks;
    periodic;
    argumentSchemas;
    since;
    migrations;
    /* Of an idempotency key, in milliseconds. 0 selects the default. */
    keyLifetime;
    /* All commands, queries and tasks, by their number in the service core. */
    functions;
    /* { hash, loadedNs }. The hash identifies the release. The time is for the election, by
     * the monotonic clock that all processes share. */
    code;

    constructor(options, source) {
        const { name, state, commands, queries, args, migrations, storedAs = {} } = options;
        this.name = name;
        Object.assign(this, constantLayoutOf(state, storedAs));
        this.removed = [...(options.removed ?? [])];
        const kept = this.removed.find((path) => Object.hasOwn(this.described, path));
        if (kept)
            throw new TypeError(`${name} declares ${kept} as removed, but still has that name`);
        this.commands = methodsOf(commands, "command", RESERVED);
        this.queries = methodsOf(queries, "query", [...RESERVED, ...this.commands.keys()]);
        const methods = [...this.commands.keys(), ...this.queries.keys()];
        this.tasks = tasksOf(options.tasks, methods);
        this.argumentSchemas = schemasOf(args, [...methods, ...this.tasks.keys()]);
        this.periodic = periodicOf(options.periodic, this);
        this.migrations = migrationsOf(migrations);
        this.version = Math.max(1, ...this.migrations.keys());
        this.since = sinceOf(options.since, [...methods, ...this.tasks.keys()], this.version);
        this.keyLifetime = options.keyLifetime ?? 0;
        this.functions = declare(this, options.internal);

        const functions = [state, ...this.commands, ...this.queries, ...this.migrations];
        for (const [name, task] of this.tasks) functions.push(name, Object.values(task));
        functions.push(JSON.stringify([[...this.periodic], options.internal, [...this.since]]));
        functions.push(Array.from(this.indexes.values(), (index) => index.identity));
        functions.push(JSON.stringify(this.removed));
        functions.push(this.keyLifetime);
        const hash = createHash("sha256").update(source).update(functions.join());
        this.code = {
            hash: hash.update(JSON.stringify(this.described)).digest("hex"),
            loadedNs: Number(process.hrtime.bigint()),
        };
    }

    /* `kind` is that of an item of work. */
    canRun(kind, name) {
        return { timer: this.commands, periodic: this.periodic, task: this.tasks }[kind].has(name);
    }

    /* Returns the arguments as the function `name` gets them. Throws Mismatch. */
    checkArguments(name, args) {
        const schema = this.argumentSchemas.get(name);
        return schema ? at(name, () => validateStrictly(schema, args)) : args;
    }
}

export function service(given) {
    const options = checkOptions(given, OPTIONS, SERVICE_RULES);
    if (!options.name || !options.state)
        throw new TypeError("a service needs a `name` and a `state`");
    return Object.freeze(new Definition(options, sourceOfCaller()));
}
