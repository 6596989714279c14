// SPDX-License-Identifier: MIT
/* The driver of the package for Node.js. ../README.md describes its requests and instructions. */
import { AsyncLocalStorage } from "node:async_hooks";
import { execFileSync } from "node:child_process";
import { appendFileSync, existsSync, readFileSync, unlinkSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import * as zmqnet from "zmqnet";
import { Refused, index, open, service, sql, table } from "zmqnet";
import { checkUpgrades, sandbox } from "zmqnet/testing";
import { importInternal } from "../../../node/tests/support/scratch.mjs";

const ROUNDS_MAX = 1000000;
const POLL_MS = 20;
const BOUNDS = { gt: "gt", ge: "gte", lt: "lt", le: "lte" };

const mapValues = (object, convert) =>
    Object.fromEntries(Object.entries(object).map(([name, value]) => [name, convert(value)]));

/* ---- the service ---- */

/* Returns a function that says what is wrong with a value, if the type has a constraint. */
function checkOf(type) {
    if (type === "natural") return (value) => !(value >= 0) && "it is negative";
    if (typeof type !== "string" || !type.includes("|")) return undefined;
    return (value) => value != null && !type.split("|").includes(value) && `it is not ${type}`;
}

/* Node.js has no types at run time. So only constraints and enums need a schema. */
function schemaOf(row) {
    const checks = Object.entries(mapValues(row, checkOf)).filter(([, check]) => check);
    if (checks.length === 0) return undefined;
    const validate = (value) => {
        const issues = checks
            .map(([name, check]) => ({ message: check(value[name]), path: [name] }))
            .filter(({ message }) => message);
        return issues.length > 0 ? { issues } : { value };
    };
    return { "~standard": { version: 1, vendor: "suite", validate } };
}

function failIfBroken() {
    if (existsSync("broken-migration")) throw new Error("the migration is broken");
}

function migrate(data, moves = []) {
    failIfBroken();
    for (const [kind, from, to, table] of moves) {
        if (kind === "table") {
            data.renameTable(from, to);
        } else if (kind === "field") {
            data.fields.set(to, data.fields.get(from));
            data.fields.delete(from);
        } else {
            data.table(table).update(({ [from]: value, ...row }) => ({ ...row, [to]: value }));
        }
    }
}

const tenant = new AsyncLocalStorage();

function record(event, { id, attempt }, members) {
    const line = JSON.stringify({ event, id, attempt, pid: process.pid, ...members });
    appendFileSync("attempts", `${line}\n`);
}

/* The interpreter is synchronous, so only the instructions at the top of a program can wait. */
async function attempt({ program }, task) {
    record("start", task, { inherited: tenant.getStore() ?? null });
    tenant.enterWith(task.id);
    const evaluate = interpreter(null, new Map(), program, task);
    try {
        for (const instruction of JSON.parse(program).slice(1)) await evaluate(instruction);
    } catch (error) {
        record("raise", task);
        throw error;
    }
    record("return", task);
}

/* The options of service() for the further commands, the periodic commands and the tasks. */
function makeWork({ commands = {}, periodic = {}, tasks = {}, choice }) {
    const run = (state, program) =>
        void interpreter(state, new Map(), program)(JSON.parse(program));
    const work = { commands: {}, periodic: {}, tasks: {}, args: {} };
    for (const [name, { internal, since }] of Object.entries(commands)) {
        if (since) (work.since ??= {})[name] = since;
        work.commands[name] = function ({ program }) {
            run(this, program);
        };
        if (internal) (work.internal ??= []).push(name);
    }
    for (const [name, { program, ...options }] of Object.entries(periodic)) {
        work.commands[name] = function () {
            run(this, JSON.stringify(program));
        };
        work.periodic[name] = options.every ? { ...options, every: 1000 * options.every } : options;
    }
    for (const [name, options] of Object.entries(tasks))
        work.tasks[name] = { ...translate(options), run: attempt };
    if (checkOf(choice))
        for (const name of Object.keys({ ...commands, ...tasks }))
            work.args[name] = schemaOf({ choice });
    return work;
}

function makeService({ name = "Suite", tables, fields = {}, indexes = {}, version = 1, ...more }) {
    const work = makeWork(more);
    for (let to = 2; to <= version; to++)
        (work.migrations ??= {})[to] = (data) => migrate(data, more.moves);
    function interpret({ program }) {
        return JSON.stringify(plain(interpreter(this, new Map(), program)(JSON.parse(program))));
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
        storedAs: more.stored_as,
        ...(more.removed && { removed: more.removed }),
        ...work,
        ...(more.key_lifetime && { keyLifetime: 1000 * more.key_lifetime }),
        commands: { command: interpret, relay, ...work.commands },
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

async function until(path, signal = undefined) {
    while (!existsSync(path)) await sleep(POLL_MS, null, { signal });
}

function raise(error) {
    throw error;
}

const whenOf = (when) => (when instanceof Date ? when : 1000 * when);

function interpreter(state, variables, program = undefined, task = undefined) {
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
        now: () => zmqnet.context().time,
        log_id: () => zmqnet.context().logId,
        program: () => program,
        exists: existsSync,
        raise: (text) => raise(new Error(text)),
        set_timer: (key, when, name, args) => zmqnet.setTimer(key, whenOf(when), name, args),
        enqueue: zmqnet.enqueue,
        attempt_number: () => task.attempt,
        call: (name, args) => task.service[name](args),
        call_once: (key, name, args) =>
            task.service.using({ key: key.replace("{id}", task.id) })[name](args),
        call_as_program: (key, name, args) => handle.using({ key })[name](args),
        retry: (after, text) => raise(new zmqnet.Retry(whenOf(after), text)),
        fail_for_good: (text) => raise(new zmqnet.PermanentFailure(text)),
        until: (path) => until(path, task.signal),
        until_interrupted: () => until("", task.signal).catch(() => {}),
        hang: (path) => until(path),
        die: () => process.kill(process.pid, "SIGKILL"),
        exit: () => process.exit(1),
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

function withSnakeCase(result) {
    const snakeCase = (key) => key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    return JSON.parse(JSON.stringify(result).replace(/"\w+":/g, snakeCase));
}

let handle;
let pending; // the command of `begin`

async function call({ request, program, options }) {
    const caller = Object.keys(options).length > 0 ? handle.using(translate(options)) : handle;
    return JSON.parse(await caller[request]({ program: JSON.stringify(program) }));
}

const requests = {
    sandbox({ service, time }) {
        const options = time ? { time: new Date(time) } : {};
        handle = (handle && !time ? handle.upgrade : sandbox)(makeService(service), options);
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
    follow({ program }) {
        void (async () => {
            for await (const answer of handle.watch.query({ program: JSON.stringify(program) }))
                console.error(`followed ${answer}`);
        })();
    },
    lead: () => void handle.whileLeading(async () => console.error("leading")),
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
    save: ({ path }) => handle.save(path),
    check_upgrades: ({ service, directory }) => checkUpgrades(makeService(service), directory),
    async rehearse({ service, source, options = {} }) {
        return withSnakeCase(
            await zmqnet.rehearse(makeService(service), source, translate(options)),
        );
    },
    sql: ({ query }) => sql(handle, query),
    async health({ request: _, ...options }) {
        return withSnakeCase(await handle.health(translate(options)));
    },
    is_replica: () => handle.isReplica,
    advance: ({ request: _, seconds, ...options }) =>
        handle.advance(1000 * seconds, translate(options)),
    work: () => handle.work(),
    call: ({ name, args }) => handle[name](args),
    async operator({ name, options }) {
        if (name === "reset_clock") return (await handle.operator.resetClock()) / 1000;
        if (name === "shorten_keys")
            return (
                (await handle.operator.shortenKeys(options.lifetime && 1000 * options.lifetime)) /
                1000
            );
        return withSnakeCase(await handle.operator[name](options));
    },
    async cluster({ name, args, options }) {
        const operands = name === "meet" ? [args] : args;
        const method = name === "old_copies" ? "oldCopies" : name;
        return withSnakeCase(
            (await handle.cluster[method](...operands, translate(options))) ?? null,
        );
    },
    async gate({ path }) {
        const { Release } = await importInternal("service/release.js");
        const { run } = Release.prototype;
        Release.prototype.run = function (job, store) {
            const cursor = `at ${job.cursor.toString("hex")}`;
            if (job.name !== "buildIndex" || ["*", cursor].includes(readFileSync(path, "utf8")))
                return run.call(this, job, store);
            appendFileSync(`${path}.waiting`, `${cursor}\n`);
            return { code: 501, reply: "the gate is closed" };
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
