// SPDX-License-Identifier: MIT
/*
 * A service in one process: its client, and a loop that runs its replica while it is elected.
 *
 * All calls go through the client, also in the process that is the replica. So their retries, with
 * the retry tokens that make them count once, outlast any number of takeovers.
 */
import { statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { MeshError, STATUS, errorOf, printError } from "../errors.js";
import { Client, readPeers } from "../nodes.js";
import { merge } from "./deploy.js";
import { Election, checkDirectory } from "./election.js";
import { SCHEMA_QUERY } from "./executor.js";
import { ASK_MS, RunningReplica } from "./replica.js";

const POLL_MS = 100;
const OPENING_POLL_MS = 10;
const RETRY_MS = 2000; // after a failure of the replica
const TASK_RETRY_MS = 1000;
const FIRST_REPORT_MS = 2000; // of what open() waits for
const REPORT_MS = 5000;

const pause = (ms, options) => sleep(ms, undefined, options).catch(() => {});

/* Those of this thread that take part in an election, in the order in which they have entered. */
const candidates = new Set();

export class Host {
    client;
    #definition;
    #settings;
    #election; // undefined: only a client
    #replica; // undefined: the replica does not run here
    #isReady = false; // it has been, and then stays so
    #waitsFor = "its replica is starting";
    #peersStamp;
    /* Of whileLeading(): { task, leadership, done }, the last two of its latest run. */
    #tasks = [];
    #closing = new AbortController();
    #running;

    constructor(definition, settings) {
        this.#definition = definition;
        this.#settings = settings;
    }

    get isReplica() {
        return this.#replica !== undefined;
    }

    get isClosed() {
        return this.#closing.signal.aborted;
    }

    async open() {
        try {
            await this.#enter();
            await this.#becomeReady();
        } catch (error) {
            await this.#resign();
            await this.#leave();
            throw error;
        }
        this.#running = this.#run();
    }

    close() {
        this.#closing.abort();
        return this.#running;
    }

    whileLeading(task) {
        if (typeof task !== "function") throw new TypeError("the task has to be a function");
        this.#tasks.push({ task, leadership: undefined, done: Promise.resolve() });
    }

    async #enter() {
        const { peers, name, keyFile, directory, program, isSolo, isCandidate } = this.#settings;
        if (!isSolo) checkListed(peers, name); // before anything is created
        if (isSolo || isCandidate) {
            checkDirectory(directory, program);
            this.#election = new Election(directory, this.#definition.code);
        }
        if (isSolo) await this.#election.makePeers({ needsPort: false });
        this.#peersStamp = stampOf(peers);
        this.client = new Client(peers, { key: keyFile, log: program });
        if (!isCandidate) {
            this.#election?.leave();
            this.#election = undefined;
            return;
        }
        // Refuse a definition before it takes the replica away from a running release. The replica
        // checks again, because this copy of the schema may be out of date.
        const last = this.#election.lastSchema();
        if (last) merge(this.#definition, last);
        await this.#election.enter(`the replica ${name} of ${program}`);
        candidates.add(this);
    }

    async #becomeReady() {
        const deadline = performance.now() + (this.#settings.readyTimeout ?? Infinity);
        let reportAt = performance.now() + FIRST_REPORT_MS;
        for (;;) {
            const hasProgressed = await this.#turn();
            if (this.#isReady) return;
            const text = `${this.#definition.name} is not ready: ${this.#waitsFor}`;
            if (performance.now() > deadline) throw errorOf(STATUS.ENOLEADER, text);
            if (performance.now() > reportAt) {
                printError(text);
                reportAt = performance.now() + REPORT_MS;
            }
            if (!hasProgressed) await pause(OPENING_POLL_MS);
        }
    }

    /* A failure of the replica does not end the process, whose calls other replicas may serve. */
    async #run() {
        const { signal } = this.#closing;
        const ref = this.#election !== undefined;
        while (!signal.aborted) {
            try {
                if (!(await this.#turn())) await pause(POLL_MS, { signal, ref });
            } catch (error) {
                const shown = error instanceof MeshError ? error.message : error;
                printError(`${this.#definition.name}:`, shown);
                await this.#resign();
                await pause(RETRY_MS, { signal, ref });
            }
        }
        await this.#resign();
        await this.#leave();
    }

    /* Returns whether there is more to do at once. */
    async #turn() {
        this.#followPeers();
        if (this.#election) return this.#takePart();
        if (!this.#isReady) await this.#askService();
        return false;
    }

    /* `zmqnet reload` reaches only replicas. */
    #followPeers() {
        const stamp = stampOf(this.#settings.peers);
        if (stamp === this.#peersStamp) return;
        this.#peersStamp = stamp;
        try {
            this.client.updatePeers(this.#settings.peers, { force: true });
        } catch (error) {
            // It may be half written. The replica reports a wrong one.
            if (!(error instanceof MeshError)) throw error;
        }
    }

    async #askService() {
        try {
            const { reply } = await this.client.read(SCHEMA_QUERY, { timeout: ASK_MS });
            this.#isReady = JSON.parse(reply) !== null;
        } catch (error) {
            this.#waitsFor = `it is only a client of ${this.#settings.peers}: ${error.message}`;
        }
    }

    /* The handles of this thread that compete for the same replica with another definition. A hot
     * reloader defines the service again, and never closes the old handle. */
    #siblings() {
        const isRival = (other) =>
            other.#settings.directory === this.#settings.directory &&
            other.#definition !== this.#definition;
        const all = [...candidates];
        return { all: all.filter(isRival), newer: all.slice(all.indexOf(this)).filter(isRival) };
    }

    async #takePart() {
        const election = this.#election;
        const siblings = this.#siblings();
        const isEligible = election.isEligible(siblings.newer.length > 0);
        if (this.#replica && !isEligible) await this.#resign();
        else if (!this.#replica && isEligible && election.win()) await this.#startReplica();

        if (this.#replica) return this.#tend(this.#replica);
        if (!this.#isReady) {
            const why = election.whyNot || "another worker runs it, whose log says more";
            this.#waitsFor = `it waits for its replica, since ${why}`;
            const isAboutToWin = isEligible && siblings.all.some((other) => other.isReplica);
            this.#isReady = !isAboutToWin && election.isOtherReady(!isEligible);
        }
        return false;
    }

    async #startReplica() {
        if (this.#settings.isSolo) {
            await this.#election.makePeers({ needsPort: true });
            this.#followPeers();
        }
        this.#replica = new RunningReplica(this.#definition, this.#settings);
    }

    async #tend(replica) {
        const hasProgressed = await replica.tend();
        this.#waitsFor = replica.waitsFor;
        if (!replica.isReady) return hasProgressed;
        this.#election.announce(replica.schema);
        this.#isReady = true;

        const { leadership } = replica;
        for (const run of this.#tasks.filter(
            (run) => leadership && run.leadership !== leadership,
        )) {
            run.leadership = leadership;
            run.done = run.done.then(() => lead(run.task, leadership));
        }
        return hasProgressed;
    }

    async #resign() {
        const replica = this.#replica;
        this.#replica = undefined;
        this.#election?.withdraw();
        await replica?.stop().catch((error) => printError(error.message));
        this.#election?.resign();
    }

    async #leave() {
        candidates.delete(this);
        this.#election?.leave();
        await this.client?.close();
    }
}

async function lead(task, { term, signal }) {
    while (!signal.aborted) {
        try {
            await task({ token: term, signal });
            return;
        } catch (error) {
            if (!signal.aborted)
                printError("the leader's task has failed, and will run again:", error);
        }
        await pause(TASK_RETRY_MS, { signal });
    }
}

function checkListed(peers, name) {
    const names = readPeers(peers).replicas.map((replica) => replica.name);
    if (name !== undefined && !names.includes(name))
        throw errorOf(STATUS.ECONFIG, `${peers} has no replica ${name}, only ${names.join(", ")}`);
}

function stampOf(path) {
    const status = statSync(path, { throwIfNoEntry: false });
    return status && `${status.ino} ${status.mtimeMs} ${status.size}`;
}
