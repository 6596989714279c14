// SPDX-License-Identifier: MIT
/* sandbox(): runs a service in the calling thread, for a unit test. */
import { types } from "node:util";
import { SERVICE_RULES, checkOptions } from "../arguments.js";
import { CODE_FAILED, Failed, Refused, STATUS, errorOf } from "../errors.js";
import { bodyOf } from "./calls.js";
import { readSchema } from "./catalog.js";
import { Definition } from "./definition.js";
import { Release, failureOf } from "./deploy.js";
import { Executor } from "./executor.js";
import { MemoryStore } from "./store.js";

const START_MS = Date.UTC(2030, 0, 1);
const MEMBER = "sandbox";
const ENTRY_MAX = 1 << 20; // ZMQNET_ENTRY_MAX

/* One release. `world` is what all releases of the service share. */
class Sandbox {
    #world;
    #executor;
    #lastError;

    constructor(definition, world) {
        if (!(definition instanceof Definition))
            throw new TypeError("a sandbox takes what service() has returned");
        this.#world = world;
        this.#executor = new Executor(definition, (_name, error) => (this.#lastError = error));
        this.#deploy();
    }

    handle(key = undefined) {
        const [world, { commands, queries }] = [this.#world, this.#executor.definition];
        const handle = {
            get time() {
                return new Date(world.timeMs);
            },
            advance(ms) {
                if (!(ms >= 0 && Number.isFinite(ms)))
                    throw new RangeError(`advance() takes milliseconds from 0, not ${ms}`);
                world.timeMs += ms;
            },
            using: (given) => this.handle(checkOptions(given, ["key"], SERVICE_RULES).key),
            upgrade: (definition) => this.#upgrade(definition),
        };
        const calls = {};
        for (const name of commands.keys())
            calls[name] = (args) => this.#resultOf(this.#execute(bodyOf(name, args, key)));
        for (const name of queries.keys())
            calls[name] = (args) =>
                this.#resultOf(this.#executor.query(Buffer.from(bodyOf(name, args)), world.store));
        // Unlike those of a real handle, these names are not reserved. So a method may hide one.
        return Object.defineProperties(calls, {
            ...Object.getOwnPropertyDescriptors(handle),
            ...Object.getOwnPropertyDescriptors(calls),
        });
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
        if (body.length > ENTRY_MAX) throw errorOf(STATUS.ETOOBIG);
        const stamp = { timeUs: Math.round(1000 * world.timeMs), term: 1, index: ++world.entriesN };
        const outcome = this.#executor.execute(body, world.store, stamp);
        world.store.end(outcome.code === 0);
        return outcome;
    }

    #resultOf({ code, reply }) {
        if (code === CODE_FAILED)
            throw Object.assign(new Failed(reply, STATUS.EREFUSED), { cause: this.#lastError });
        if (code < 0) throw errorOf(STATUS.EAPPLY, reply);
        if (code > 0) throw new Refused(code, reply);
        return JSON.parse(reply);
    }
}

export function sandbox(definition, { time = new Date(START_MS) } = {}) {
    if (!types.isDate(time) || !(time.getTime() >= 0))
        throw new TypeError("`time` must be a Date from 1970 on");
    const world = { store: new MemoryStore(), timeMs: time.getTime(), entriesN: 0 };
    return new Sandbox(definition, world).handle();
}
