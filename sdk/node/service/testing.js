// SPDX-License-Identifier: MIT
/* sandbox(): runs a service in the calling thread, for a unit test. */
import { SERVICE_RULES, checkOptions } from "../arguments.js";
import { CODE_FAILED, Failed, Refused, STATUS, errorOf } from "../errors.js";
import { tooLarge } from "../explain.js";
import { bodyOf } from "./calls.js";
import { readSchema } from "./catalog.js";
import { Definition } from "./definition.js";
import { Release, failureOf } from "./deploy.js";
import { Executor, timerOutcome } from "./executor.js";
import { MemoryStore } from "./store.js";
import { invoke, outcomeOfError } from "./tasks.js";
import * as work from "./work.js";

const START_MS = Date.UTC(2030, 0, 1);
const MEMBER = "sandbox";
const ENTRY_MAX = 1 << 20; // ZMQNET_ENTRY_MAX
const DISPATCHES_MAX = 10000; // at one instant, after which advance() assumes an endless loop

const failed = (text, cause) => Object.assign(new Failed(text, STATUS.EREFUSED), { cause });

/* Runs a generator that yields promises, as an async function would await them. But it returns a
 * promise only if the generator has yielded one. */
function drive(generator, { done, value } = generator.next()) {
    if (done) return undefined;
    return Promise.resolve(value).then(
        () => drive(generator),
        (error) => drive(generator, generator.throw(error)),
    );
}

export const worldOf = (store, timeMs) => ({
    store,
    timeUs: 1000 * timeMs,
    entriesN: 0,
    isAdvancing: false,
});

/* One release. `world` is what all releases of the service share. */
export class Sandbox {
    #world;
    #executor;
    #lastError;

    constructor(definition, world) {
        if (!(definition instanceof Definition))
            throw new TypeError("a sandbox needs a definition from service()");
        this.#world = world;
        this.#executor = new Executor(definition, (_name, error) => (this.#lastError = error));
        this.#deploy();
    }

    handle(key = undefined) {
        const world = this.#world;
        const handle = {
            get time() {
                return new Date(world.timeUs / 1000);
            },
            advance: (ms = 0, options) => drive(this.#advance(ms, options)),
            work: () => work.itemsInOrder(world.store).map(work.describe),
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
        return this.#resultOf(this.#execute(JSON.stringify(request)));
    }

    #calls(key) {
        const [world, { commands, queries }] = [this.#world, this.#executor.definition];
        const calls = {};
        for (const name of commands.keys())
            calls[name] = (...values) => this.#resultOf(this.#execute(bodyOf(name, values, key)));
        for (const name of queries.keys())
            calls[name] = (...values) =>
                this.#resultOf(
                    this.#executor.query(Buffer.from(bodyOf(name, values)), world.store),
                );
        return calls;
    }

    /* `task.service`, whose calls return promises, as in production. */
    #callerOfTask(key = undefined) {
        const names = ["key", "timeout", "signal"];
        const caller = {
            using: (given) =>
                this.#callerOfTask(checkOptions(given, names, SERVICE_RULES).key ?? key),
        };
        for (const [name, call] of Object.entries(this.#calls(key)))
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
        const endUs = world.timeUs + Math.ceil(1000 * ms);
        world.isAdvancing = true;
        try {
            let nextUs;
            while ((nextUs = yield* this.#runDue(ignoreFailures)) <= endUs) world.timeUs = nextUs;
            world.timeUs = endUs;
        } finally {
            world.isAdvancing = false;
        }
    }

    /* Plays the scheduler until nothing is due. Returns the next due time. */
    *#runDue(ignoresFailures) {
        const run = (step) => this.#resultOf(this.#execute(this.#executor.entryOf(step)));
        const dispatch = { step: "dispatch", outcomes: [], held: [], takes_suspect: true };
        let reply;
        for (let i = 0; i < DISPATCHES_MAX; i++) {
            reply = run({ ...dispatch, slots: {} });
            if (reply.claims.length === 0) return reply.next_us ?? Infinity;
            for (const claim of reply.claims) {
                const [outcome, cause] = yield* this.#attempt(claim);
                if (outcome) run({ step: "settle", outcomes: [outcome] });
                if (outcome?.result !== work.FAILED || ignoresFailures) continue;
                run(dispatch); // requeues the other claims
                throw failed(
                    `the ${work.NOUNS[claim.kind]} ${claim.name}: ${outcome.error}`,
                    cause,
                );
            }
        }
        const { name } = reply.claims.at(-1);
        throw failed(`${name} keeps adding work without a delay, so no time can pass`);
    }

    /* Returns the outcome that must be stored, if any, and the exception. */
    *#attempt(claim) {
        const executor = this.#executor;
        if (claim.kind !== work.TASK) {
            const entry = executor.entryOf({ step: "fire", id: claim.id, serial: claim.serial });
            return [timerOutcome(claim, this.#execute(entry)), this.#lastError];
        }
        try {
            const { signal } = new AbortController();
            const result = invoke(executor.definition, claim, this.#callerOfTask(), signal);
            if (typeof result?.then === "function") yield result;
            return [work.outcomeOf(claim, work.DONE)];
        } catch (error) {
            return [outcomeOfError(claim, error), error];
        }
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

    #execute(text) {
        const [world, body] = [this.#world, Buffer.from(text)];
        if (body.length > ENTRY_MAX) throw errorOf(STATUS.ETOOBIG, tooLarge("call", body.length));
        const stamp = { timeUs: world.timeUs, term: 1, index: ++world.entriesN };
        const outcome = this.#executor.execute(body, world.store, stamp);
        world.store.end(outcome.code === 0);
        return outcome;
    }

    #resultOf({ code, reply }) {
        if (code === CODE_FAILED) throw failed(reply, this.#lastError);
        if (code < 0) throw errorOf(STATUS.EAPPLY, reply);
        if (code > 0) throw new Refused(code, reply);
        return JSON.parse(reply);
    }
}

export function sandbox(definition, options) {
    const { time = new Date(START_MS) } = checkOptions(options, ["time"], SERVICE_RULES);
    const world = worldOf(new MemoryStore(), time.getTime());
    return new Sandbox(definition, world).handle();
}
