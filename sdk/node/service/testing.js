// SPDX-License-Identifier: MIT
/* sandbox(): runs a service in the calling thread, for a unit test. */
import * as fs from "node:fs";
import { dirname } from "node:path";
import { addon } from "../addon.cjs";
import { AUTHORITIES, SERVICE_RULES, checkOptions, checkRequired } from "../arguments.js";
import { CODE_FAILED, Failed, Refused, STATUS, errorOf } from "../errors.js";
import { tooLarge } from "../explain.js";
import { bodyOf } from "./calls.js";
import { Definition } from "./definition.js";
import { linesOfWorld } from "./exchange.js";
import { ABORTED, Executor } from "./executor.js";
import { ImportRequests } from "./loading.js";
import { describeItem } from "./operator.js";
import { Release } from "./release.js";
import { SUCCESS, freshContext, invoke, isFailure, outcomeOfError, runningTask } from "./tasks.js";
import { World } from "./world.js";

const START_MS = Date.UTC(2030, 0, 1);
const ENTRY_MAX = 1 << 20; // ZMQNET_ENTRY_MAX

const failed = (text, cause) => Object.assign(new Failed(text, STATUS.EREFUSED), { cause });

function bytesOf(text) {
    const body = Buffer.from(text);
    if (body.length > ENTRY_MAX) throw errorOf(STATUS.ETOOBIG, tooLarge("call", body.length));
    return body;
}

function save(world, path) {
    checkRequired({ path });
    addon.checkExportPath(path);
    fs.mkdirSync(dirname(path), { recursive: true });
    const fd = fs.openSync(path, "w");
    try {
        for (const line of linesOfWorld(world)) fs.writeFileSync(fd, `${line}\n`);
    } finally {
        fs.closeSync(fd);
    }
}

/* Runs a generator that yields promises, as an async function would await them. But it returns a
 * promise only if the generator has yielded one. */
function drive(generator, { done, value } = generator.next()) {
    if (done) return undefined;
    return Promise.resolve(value).then(
        () => drive(generator),
        (error) => drive(generator, generator.throw(error)),
    );
}

/* One release. It runs on the same service core and record store as a replica. */
export class Sandbox {
    #world;
    #executor;
    #core;
    #lastError;

    /* `id` takes the place of the id of the definition's release. Release explains `via`. */
    constructor(definition, world, { id, via } = {}) {
        if (!(definition instanceof Definition))
            throw new TypeError("a sandbox needs a definition from service()");
        this.#world = world;
        const onFailure = (_name, error) => (this.#lastError = error);
        this.#executor = new Executor(definition, onFailure);
        this.#executor.importsOlder = true;
        const release = new Release(definition, onFailure, { id, via });
        this.#core = world.join(definition.functions, this.#executor, release);
        const { executes, hasFailed, why } = this.#core.deploy();
        if (hasFailed) throw failed(why, this.#lastError);
        if (!executes) throw errorOf(STATUS.ECONFIG, why);
    }

    handle(key = undefined) {
        const world = this.#world;
        const handle = {
            get time() {
                return new Date(world.timeUs / 1000);
            },
            advance: (ms = 0, options) => drive(this.#advance(ms, options)),
            work: () => world.items().map(describeItem),
            using: (given) => this.handle(checkOptions(given, ["key"], SERVICE_RULES).key ?? key),
            upgrade: (definition) => new Sandbox(definition, world).handle(),
            save: (path) => save(world, path),
        };
        const calls = this.#calls(key);
        // Unlike those of a real handle, these names are not reserved. So a method may hide one.
        return Object.defineProperties(calls, {
            ...Object.getOwnPropertyDescriptors(handle),
            ...Object.getOwnPropertyDescriptors(calls),
        });
    }

    /* Runs a request of an operator. */
    administer(request) {
        return this.#resultOf(this.#execute(JSON.stringify(request), AUTHORITIES.operator));
    }

    #calls(key, authority = AUTHORITIES.ordinary, task = undefined) {
        const { definition } = this.#executor;
        const { commands, queries } = definition;
        const calls = {};
        for (const name of commands.keys())
            calls[name] = (...values) =>
                this.#resultOf(
                    this.#execute(
                        bodyOf(definition, name, values, key, task ?? runningTask.getStore()),
                        authority,
                    ),
                );
        for (const name of queries.keys())
            calls[name] = (...values) =>
                this.#resultOf(
                    this.#core.query(bytesOf(bodyOf(definition, name, values)), authority),
                );
        return calls;
    }

    /* `task.service`, whose calls return promises, as in production. */
    #callerOfTask(task, key = undefined) {
        const names = ["key", "timeout", "signal"];
        const caller = {
            using: (given) =>
                this.#callerOfTask(task, checkOptions(given, names, SERVICE_RULES).key ?? key),
        };
        for (const [name, call] of Object.entries(this.#calls(key, AUTHORITIES.task, task)))
            caller[name] = async (...values) => call(...values);
        return caller;
    }

    *#advance(ms, options) {
        const world = this.#world;
        const { ignoreFailures } = checkOptions(options, ["ignoreFailures"], SERVICE_RULES);
        if (!(ms >= 0 && Number.isFinite(ms)))
            throw new RangeError(`advance() needs at least 0 milliseconds, not ${ms}`);
        if (world.isAdvancing)
            throw new Error("the previous advance() still runs an async task. Await its result");
        const endUs = Math.min(world.timeUs + Math.ceil(1000 * ms), Number.MAX_SAFE_INTEGER);
        world.isAdvancing = true;
        try {
            for (let event; (event = this.#core.advance(endUs));) {
                if (event.order) yield* this.#attempt(event.order, ignoreFailures);
                else if (!event.isOfTimer) throw failed(event.text);
                else if (!ignoreFailures) throw failed(event.text, this.#lastError);
            }
        } finally {
            world.isAdvancing = false;
        }
    }

    *#attempt(order, ignoresFailures) {
        const { definition } = this.#executor;
        const [caller, { signal }] = [this.#callerOfTask(order.id), new AbortController()];
        let [outcome, cause] = [SUCCESS];
        try {
            const result = freshContext().runInAsyncScope(() =>
                invoke(definition, order, caller, signal),
            );
            if (typeof result?.then === "function") yield result;
        } catch (error) {
            [outcome, cause] = [outcomeOfError(error), error];
        }
        this.#core.finish(order.number, outcome);
        if (!isFailure(outcome) || ignoresFailures) return;
        const { name } = definition.functions[order.functionNumber];
        throw failed(`the task ${name}: ${outcome.error}`, cause);
    }

    #execute(text, authority = AUTHORITIES.ordinary) {
        return this.#core.execute(bytesOf(text), authority);
    }

    #resultOf({ status, code, reply }) {
        if (ABORTED.includes(status))
            throw new Failed(`the command has failed, and nothing was changed: ${reply}`, status);
        if (status !== 0) throw errorOf(status, reply);
        if (code === CODE_FAILED) throw failed(reply, this.#lastError);
        if (code > 0) throw new Refused(code, reply);
        return JSON.parse(reply);
    }
}

/* Loads the lines of a file into a new World. The data keeps the version of the file, and a new
 * Sandbox on that World then migrates it, or compares its schema. */
export class WorldLoader {
    #world = new World(Date.now());
    #requests = new ImportRequests();
    #sandbox;

    constructor(definition) {
        this.#sandbox = new Sandbox(definition, this.#world, { id: "import" });
    }

    add(line) {
        this.#send(this.#requests.add(line));
    }

    /* Returns the World. */
    end() {
        this.#send(this.#requests.end());
        return this.#world;
    }

    #send(requests) {
        for (const request of requests) while (this.#sandbox.administer(request) === false);
    }
}

export function sandbox(definition, options) {
    const { time = new Date(START_MS) } = checkOptions(options, ["time"], SERVICE_RULES);
    return new Sandbox(definition, new World(time.getTime())).handle();
}
