// SPDX-License-Identifier: MIT
/*
 * A watch: one blocking query after the other, each with the hash of the last answer.
 *
 * The first query, and the one after a failure, is an ordinary one. So a watch for which the
 * replicas have no room degrades to polling.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { addon } from "./addon.cjs";
import { Refused, Unchanged } from "./errors.js";
import { callsOf } from "./handle.js";

const HOLD_MS = 30000; // the timeout of each blocking query
const RETRY_MS = 500;

const IMPAIRMENTS = ["EDIVERGED", "EAPPLY"];

export const isOutage = ({ status, receipt }) => addon.isOutage(status, receipt?.cause);

/* Not just a generator, whose return() would wait behind a next() until the answer changes. */
export class Watch {
    #handle;
    #isOfReplica;
    #query;
    #answers;
    #end = new AbortController();

    /* query(options) is read(), with the body and the log of this watch. */
    constructor(handle, isOfReplica, query, options) {
        this.#handle = handle;
        this.#isOfReplica = isOfReplica;
        this.#query = query;
        this.#answers = this.#generate(options);
    }

    [Symbol.asyncIterator]() {
        return this;
    }

    next() {
        return this.#answers.next();
    }

    return(value) {
        this.#end.abort();
        return this.#answers.return(value);
    }

    async *#generate({ timeout, signal, refusals }) {
        signal?.throwIfAborted();
        if (signal) callsOf(signal).add(this.#end);
        try {
            let result = await this.#ask({ timeout });
            for (;;) {
                const { code, reply, hash } = result;
                if (code !== 0 && !refusals) throw new Refused(code, reply, result);
                yield result;
                result = await this.#nextAnswer(hash);
            }
        } catch (error) {
            signal?.throwIfAborted();
            if (!this.#hasEnded()) throw error;
        } finally {
            if (signal) callsOf(signal).delete(this.#end);
        }
    }

    async #nextAnswer(knownHash) {
        const blocking = { knownHash, timeout: HOLD_MS, mayRestart: false };
        let hasFailed = false;
        for (;;) {
            try {
                const result = await this.#ask(hasFailed ? {} : blocking);
                if (result.hash !== knownHash) return result;
                hasFailed = false;
            } catch (error) {
                if (this.#hasEnded()) throw error;
                if (error instanceof Unchanged) continue;
                if (!this.#isTransient(error)) throw error;
                hasFailed = true;
                await sleep(RETRY_MS, undefined, { signal: this.#end.signal });
            }
        }
    }

    /* A refusal is an answer, too. */
    async #ask(options) {
        try {
            return await this.#query({ ...options, signal: this.#end.signal });
        } catch (error) {
            if (error instanceof Refused && !this.#hasEnded()) return error.receipt;
            throw error;
        }
    }

    #hasEnded() {
        return this.#end.signal.aborted || this.#handle.isClosing;
    }

    #isTransient(error) {
        // A replica has no other one to turn to.
        return IMPAIRMENTS.includes(error.kind) ? !this.#isOfReplica : isOutage(error);
    }
}
