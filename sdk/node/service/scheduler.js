// SPDX-License-Identifier: MIT
/*
 * The loop that runs the timers and tasks of a service while its replica leads. It appends two
 * kinds of steps, which the executor runs as transactions:
 *
 *     dispatch  Stores the outcomes of finished attempts, and claims a batch of the due items.
 *     fire      Runs the command of one claimed timer, and deletes that timer.
 *
 * All decisions are made in those transactions, by the log's time. So a step that is early, late or
 * repeated does no harm, and this loop only chooses when to ask. It does not poll: a dispatch
 * returns the next due time, and the leader's executor reports each command that adds work.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { MeshError, STATUS, printError } from "../errors.js";
import { BLOCKING_MS_MAX } from "./deadline.js";
import { timerOutcome } from "./executor.js";
import { BATCH_MAX, DONE, TASK } from "./work.js";

/* Less than two timers may take. So a batch of timers that hang blocks other commands only once. */
const STEP_MS = 2 * BLOCKING_MS_MAX;
const RETRY_MS = 200;
const GRACE_MS = 5000; // for the running tasks, when the replica stops
const LAST_STEP_MS = 2000;
const SLOW_MS = 1000; // between dispatches, while the store is full or the log's time stands still
const CLOCK_JUMP_MS = 1000;
const SLEEP_MS_MAX = 60000; // while work is pending, because the log's clock may drift from ours

export class Scheduler {
    #service;
    #name;
    #runner;
    #outcomes = []; // that the log does not have yet
    #mayHaveClaims = false; // the log may have RUNNING items of this scheduler
    #dispatchAt = 0; // all times are of performance.now()
    #retryAt = 0;
    #stopAt = Infinity;
    #clockOffsetMs = Infinity;
    #logTimeUs = 0; // of the last dispatch
    #sleepMinMs = 1;
    #endSleep = () => {};
    #ended;

    /* `service` is a RunningService. */
    constructor(service, executor, runner) {
        this.#service = service;
        this.#name = executor.definition.name;
        this.#runner = runner;
        executor.onDue = (ms) => this.#wake(ms);
        runner.onEnd = (outcome) => {
            this.#outcomes.push(outcome);
            this.#endSleep();
        };
        this.#ended = this.#run();
    }

    /* Timers may have become due if the wall clock has been set forward since the last call. */
    checkClock() {
        const offsetMs = Date.now() - performance.now();
        if (offsetMs > this.#clockOffsetMs + CLOCK_JUMP_MS) this.#wake(0);
        this.#clockOffsetMs = offsetMs;
    }

    /* A step that still waits for a majority after this ends when the replica stops. */
    async stop() {
        const graceMs = this.#runner.claims.length > 0 ? GRACE_MS : 0;
        this.#stopAt = performance.now() + graceMs;
        this.#endSleep();
        let timer;
        const timeout = new Promise(
            (resolve) => (timer = setTimeout(resolve, graceMs + LAST_STEP_MS)),
        );
        await Promise.race([this.#ended, timeout]);
        clearTimeout(timer);
        this.#runner.close();
    }

    get #isStopping() {
        return this.#stopAt < Infinity;
    }

    get #stepAt() {
        return Math.max(this.#retryAt, this.#outcomes.length > 0 ? 0 : this.#dispatchAt);
    }

    /* Dispatches within so many milliseconds. */
    #wake(ms) {
        const at = performance.now() + Math.min(ms, SLEEP_MS_MAX);
        if (at >= this.#dispatchAt) return;
        this.#dispatchAt = at;
        this.#endSleep();
    }

    async #run() {
        const isInGrace = () => this.#runner.claims.length > 0 && performance.now() < this.#stopAt;
        while (!this.#isStopping || isInGrace()) {
            if (performance.now() >= this.#stepAt) await this.#step();
            else await this.#sleepUntil(Math.min(this.#stepAt, this.#stopAt));
        }
        this.#runner.close();
        if (this.#outcomes.length > 0 || this.#mayHaveClaims) await this.#step();
    }

    async #sleepUntil(time) {
        let timer;
        await new Promise((resolve) => {
            this.#endSleep = resolve;
            if (time < Infinity)
                timer = setTimeout(resolve, Math.max(1, Math.ceil(time - performance.now())));
        });
        clearTimeout(timer);
    }

    async #step() {
        this.#dispatchAt = Infinity;
        const batch = this.#outcomes.slice(0, BATCH_MAX);
        try {
            if (this.#service.isLeading) return await this.#dispatch(batch);
            // The new leader need not repeat a task that has succeeded.
            const outcomes = batch.filter(({ result }) => result === DONE);
            if (outcomes.length > 0) await this.#service.sendStep({ step: "settle", outcomes });
            this.#outcomes.splice(0, batch.length);
        } catch (error) {
            if (!(error instanceof MeshError))
                printError(`${this.#name}: timers and tasks are delayed:`, error);
            this.#dispatchAt = this.#retryAt = performance.now() + RETRY_MS;
        }
    }

    async #dispatch(outcomes) {
        const running = this.#runner.claims;
        const step = {
            step: "dispatch",
            outcomes,
            held: [...running, ...this.#outcomes.slice(outcomes.length)].map((held) => held.serial),
            slots: this.#isStopping ? null : this.#runner.slots(),
            takes_suspect: !running.some((claim) => claim.is_suspect),
        };
        this.#mayHaveClaims = true;
        let answer = await this.#service.appendStep(step, STEP_MS);
        if (answer.code === STATUS.ENOSPACE) {
            this.#wake(SLOW_MS); // to add a new periodic command once there is room
            answer = await this.#service.appendStep({ ...step, is_full: true }, STEP_MS);
        }
        if (answer.code !== 0) throw new MeshError(answer.reply);
        this.#outcomes.splice(0, outcomes.length);

        const { claims, suspended, time_us: nowUs, next_us: nextUs } = JSON.parse(answer.reply);
        this.#mayHaveClaims = running.length + claims.length > 0;
        this.#planNext(nowUs, nextUs);
        for (const report of suspended)
            printError(`${this.#name}: ${report}. See \`npx zmqnet-service work --help\``);
        await this.#startTasks(claims.filter(({ kind }) => kind === TASK));
        await Promise.all(
            claims.filter(({ kind }) => kind !== TASK).map((claim) => this.#fire(claim)),
        );
    }

    /* The log's time stands still after the clocks have been set back. Asking again at once would
     * then fill the log with useless entries. */
    #planNext(nowUs, nextUs) {
        this.#sleepMinMs = nowUs === this.#logTimeUs ? Math.min(2 * this.#sleepMinMs, SLOW_MS) : 1;
        this.#logTimeUs = nowUs;
        if (nextUs === null) return;
        this.#wake(nextUs > nowUs ? Math.max((nextUs - nowUs) / 1000, this.#sleepMinMs) : 0);
    }

    /* Each task may block the event loop, so calls get a turn between two starts. The next dispatch
     * requeues the tasks that were not started. */
    async #startTasks(claims) {
        for (const claim of claims) {
            if (this.#isStopping || !this.#service.isLeading) return;
            this.#runner.run(claim);
            await nextTurn();
        }
    }

    async #fire(claim) {
        const step = { step: "fire", id: claim.id, serial: claim.serial };
        const answer = await this.#service.appendStep(step, STEP_MS);
        const outcome = timerOutcome(claim, answer);
        if (outcome) this.#outcomes.push(outcome);
        // The timer may not have run, so the next dispatch requeues it.
        else if (answer.code !== 0 || answer.reply !== "true") this.#wake(RETRY_MS);
    }
}
