// SPDX-License-Identifier: MIT
/* sandbox(): runs a service in the calling thread, for a unit test. */
import { AUTHORITIES, SERVICE_RULES, checkOptions } from "../arguments.js";
import { CODE_FAILED, Failed, Refused, STATUS, errorOf } from "../errors.js";
import { tooLarge } from "../explain.js";
import { bodyOf } from "./calls.js";
import { readSchema } from "./catalog.js";
import { Definition } from "./definition.js";
import { Release, failureOf } from "./deploy.js";
import { ABORTED, Executor } from "./executor.js";
import { describeItem } from "./operator.js";
import { SUCCESS, freshContext, invoke, isFailure, outcomeOfError } from "./tasks.js";
import { World } from "./world.js";

const START_MS = Date.UTC(2030, 0, 1);
const MEMBER = "sandbox";
const ENTRY_MAX = 1 << 20; // ZMQNET_ENTRY_MAX

const failed = (text, cause) => Object.assign(new Failed(text, STATUS.EREFUSED), { cause });

function bytesOf(text) {
    const body = Buffer.from(text);
    if (body.length > ENTRY_MAX) throw errorOf(STATUS.ETOOBIG, tooLarge("call", body.length));
    return body;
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

    constructor(definition, world) {
        if (!(definition instanceof Definition))
            throw new TypeError("a sandbox needs a definition from service()");
        this.#world = world;
        this.#executor = new Executor(definition, (_name, error) => (this.#lastError = error));
        this.#core = world.join(definition.functions, this.#executor);
        this.#deploy();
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
            upgrade: (definition) => this.#upgrade(definition),
        };
        const calls = this.#calls(key);
        // Unlike those of a real handle, these names are not reserved. So a method may hide one.
        return Object.defineProperties(calls, {
            ...Object.getOwnPropertyDescriptors(handle),
            ...Object.getOwnPropertyDescriptors(calls),
        });
    }

    /* For a tool: runs a request of an operator. */
    administer(request) {
        return this.#resultOf(this.#execute(JSON.stringify(request), AUTHORITIES.operator));
    }

    #calls(key, authority = AUTHORITIES.ordinary) {
        const { commands, queries } = this.#executor.definition;
        const calls = {};
        for (const name of commands.keys())
            calls[name] = (...values) =>
                this.#resultOf(this.#execute(bodyOf(name, values, key), authority));
        for (const name of queries.keys())
            calls[name] = (...values) =>
                this.#resultOf(this.#core.query(bytesOf(bodyOf(name, values)), authority));
        return calls;
    }

    /* `task.service`, whose calls return promises, as in production. */
    #callerOfTask(key = undefined) {
        const names = ["key", "timeout", "signal"];
        const caller = {
            using: (given) =>
                this.#callerOfTask(checkOptions(given, names, SERVICE_RULES).key ?? key),
        };
        for (const [name, call] of Object.entries(this.#calls(key, AUTHORITIES.task)))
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
            for (let event; (event = this.#core.advance(endUs)); ) {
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
        const [caller, { signal }] = [this.#callerOfTask(), new AbortController()];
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

    #upgrade(definition) {
        try {
            return new Sandbox(definition, this.#world).handle();
        } catch (error) {
            this.#deploy(); // as an operator would roll back
            throw error;
        }
    }

    #deploy() {
        const release = new Release(this.#executor.definition, MEMBER);
        let step;
        while ((step = release.plan(readSchema(this.#world.store), [MEMBER]).step)) {
            const outcome = this.#execute(this.#executor.entryOf(step));
            if (outcome.code === CODE_FAILED && step.step === "build")
                this.#execute(this.#executor.entryOf(failureOf(step, outcome.reply)));
            else this.#resultOf(outcome);
        }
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

export function sandbox(definition, options) {
    const { time = new Date(START_MS) } = checkOptions(options, ["time"], SERVICE_RULES);
    return new Sandbox(definition, new World(time.getTime())).handle();
}
