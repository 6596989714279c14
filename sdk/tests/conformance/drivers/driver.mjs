// SPDX-License-Identifier: MIT
/* The driver of the package for Node.js. ../README.md describes its requests and instructions. */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, unlinkSync } from "node:fs";
import { createInterface } from "node:readline";
import { MeshError, Refused, Replica, index, open, service, sql, table } from "zmqnet";
import { sandbox } from "zmqnet/testing";

const ROUNDS_MAX = 1000000;
const BOUNDS = { gt: "gt", ge: "gte", lt: "lt", le: "lte" };

const mapValues = (object, convert) =>
    Object.fromEntries(Object.entries(object).map(([name, value]) => [name, convert(value)]));

/* ---- the service ---- */

/* Node.js has no types at run time. So only the constraint "natural" needs a schema. */
function schemaOf(row) {
    const naturals = Object.keys(row).filter((name) => row[name] === "natural");
    if (naturals.length === 0) return undefined;
    const validate = (value) => {
        const name = naturals.find((name) => !(value[name] >= 0));
        return name ? { issues: [{ message: "it is negative", path: [name] }] } : { value };
    };
    return { "~standard": { version: 1, vendor: "suite", validate } };
}

function makeService({ name = "Suite", tables, fields = {}, indexes = {} }) {
    function interpret({ program }) {
        return JSON.stringify(plain(interpreter(this)(JSON.parse(program))));
    }
    function relay({ program, value }) {
        return interpreter(this, new Map([["value", value]]))(JSON.parse(program));
    }
    return service({
        name,
        state() {
            const state = mapValues(tables, ({ row, defaults }) =>
                table({ schema: schemaOf(row), defaults }),
            );
            for (const [name, [, value]] of Object.entries(fields)) state[name] = value;
            const declare = ({ table, fields, unique }) => index(state[table], fields, { unique });
            return { ...state, ...mapValues(indexes, declare) };
        },
        commands: { command: interpret, relay },
        queries: { query: interpret },
    });
}

/* ---- instructions ---- */

/* The JSON that stands for a result. */
function plain(value) {
    if (Array.isArray(value)) return value.map(plain);
    if (value instanceof Date) return ["time", value.getTime()];
    if (Buffer.isBuffer(value)) return ["bytes", value.toString("hex")];
    return typeof value === "object" && value !== null ? mapValues(value, plain) : (value ?? null);
}

function search(source, values, { reverse, ...bounds }) {
    let range = values.length > 0 ? source.range(...values) : source.all();
    for (const [name, value] of Object.entries(bounds)) range = range[BOUNDS[name]](value);
    return reverse ? range.reverse() : range;
}

function interpreter(state, variables = new Map()) {
    /* These get the values of their operands. */
    const functions = {
        do: (...values) => values.at(-1),
        list: (...values) => values,
        key: (...values) => values,
        time: (ms) => new Date(ms),
        bytes: (hex) => Buffer.from(hex, "hex"),
        missing: () => undefined,
        json: JSON.parse,
        state: () => state,
        refuse(code, text) {
            throw new Refused(code, text);
        },
        add: (a, b) => a + b,
        let: (name, value) => void variables.set(name, value),
        var: (name) => variables.get(name),
        same: (a, b) => a === b,
        copy: plain,
        field: (owner, name) => owner[name],
        assign: (owner, name, value) => void (owner[name] = value),
        push: (list, value) => void list.push(value),
        get: (table, key) => state[table].get(key),
        has: (table, key) => state[table].has(key),
        set: (table, key, row) => void state[table].set(key, row),
        delete: (table, key) => state[table].delete(key),
        clear: (table) => state[table].clear(),
        size: (table) => state[table].size,
        search: (name, values, bounds) => search(state[name], values, bounds),
        first_of: (name, ...values) => state[name].first(...values),
        count_of: (name, ...values) => state[name].count(...values),
        block: () => void execFileSync("tail", ["-f", "/dev/null", `--pid=${process.pid}`]),
        backtrack: () => /(a+)+b/.test("a".repeat(100)),
        stop: () => void process.kill(process.pid, "SIGSTOP"),
        raise_endless() {
            throw Object.defineProperty(new Error(), "message", { get: () => forms.forever(null) });
        },
        first: (found) => found.first(),
        count: (found) => found.size,
        keys: (found) => [...found.keys()],
        rows: (found) => [...found],
        page: (found, limit, cursor) => Object.values(found.keys().page(limit, cursor)),
    };

    /* These evaluate their operands by themselves. */
    const forms = {
        each(search, keyName, rowName, body) {
            let roundsN = 0;
            for (const [key, row] of evaluate(search).entries()) {
                variables.set(keyName, key).set(rowName, row);
                evaluate(body);
                if (++roundsN === ROUNDS_MAX) break;
            }
            return roundsN;
        },
        repeat(low, high, name, body) {
            for (let i = low; i < high; i++) {
                variables.set(name, i);
                evaluate(body);
            }
        },
        forever(body) {
            for (;;) evaluate(body);
        },
        when: (a, b, body) => (evaluate(a) === evaluate(b) ? evaluate(body) : null),
        attempt(body) {
            try {
                return { value: evaluate(body) };
            } catch (error) {
                return { error: error.message };
            }
        },
        crash(path) {
            if (!existsSync(path)) return;
            unlinkSync(path);
            process.kill(process.pid, "SIGKILL");
        },
    };

    function evaluate(expression) {
        if (typeof expression !== "object" || expression === null) return expression;
        if (!Array.isArray(expression)) return mapValues(expression, evaluate);
        const [name, ...operands] = expression;
        return name in functions
            ? functions[name](...operands.map(evaluate))
            : forms[name](...operands);
    }
    return evaluate;
}

/* ---- requests ---- */

/* A request has the names and the units of Python. */
function translate(options) {
    const entries = Object.entries(options).map(([name, value]) => [
        name.replace(/_(.)/g, (_, letter) => letter.toUpperCase()),
        name.endsWith("timeout") ? 1000 * value : value,
    ]);
    return Object.fromEntries(entries);
}

let handle;
let pending; // the command of `begin`

async function call({ request, program, options }) {
    const caller = Object.keys(options).length > 0 ? handle.using(translate(options)) : handle;
    return JSON.parse(await caller[request]({ program: JSON.stringify(program) }));
}

const requests = {
    sandbox({ service }) {
        handle = (handle ? handle.upgrade : sandbox)(makeService(service));
    },
    async open({ service, options }) {
        handle = await open(makeService(service), translate(options));
    },
    close: () => handle.close(),
    command: call,
    query: call,
    async watch({ program }) {
        for await (const _ of handle.watch.query({ program: JSON.stringify(program) }))
            console.error("answered");
    },
    relay: ({ program, value, options }) =>
        handle.using(translate(options)).relay({ program: JSON.stringify(program), value }),
    begin(members) {
        pending = call({ ...members, request: "command" });
        pending.catch(() => {});
    },
    finish: () => pending,
    async raw({ kind, hex }) {
        const { reply } = await handle.client[kind](Buffer.from(hex, "hex"), { timeout: 120000 });
        return String(reply);
    },
    backup: ({ path }) => handle.client.backup(path),
    sql: ({ query }) => sql(handle, query),
    async health({ request: _, ...options }) {
        const snakeCase = (key) => key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
        const health = await handle.health(translate(options));
        return JSON.parse(JSON.stringify(health).replace(/"\w+":/g, snakeCase));
    },
    is_replica: () => handle.isReplica,
    advance: ({ seconds }) => handle.advance(1000 * seconds),
    gate({ path }) {
        const { ask } = Replica.prototype;
        Replica.prototype.ask = async function (name, message, options) {
            const { step, revision } = JSON.parse(message);
            if (step === "build" && !["*", revision].includes(readFileSync(path, "utf8")))
                throw new MeshError("the gate is closed");
            return ask.call(this, name, message, options);
        };
    },
};

for await (const line of createInterface({ input: process.stdin })) {
    const members = JSON.parse(line);
    try {
        console.log(JSON.stringify({ value: (await requests[members.request](members)) ?? null }));
    } catch (error) {
        const code = error instanceof Refused ? error.code : null;
        const { name: kind, message: text, kind: status } = error;
        console.log(JSON.stringify({ error: { kind, code, text, status } }));
    }
}
