// SPDX-License-Identifier: MIT
/*
 * The services that a process has opened together: their clients, and a loop that runs their
 * replica while this process is elected.
 *
 * All calls go through a client, also in the process that is the replica. So their retries, with
 * the retry tokens that make them count once, outlast any number of takeovers. The client reaches
 * that replica through the socket in the data directory, and the other replicas over the network.
 *
 * The library decides what happens next (src/service/election.h). This module supplies the facts
 * that only Node.js knows, and carries out the actions.
 */
import cluster from "node:cluster";
import { createHash } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isMainThread } from "node:worker_threads";
import { addon } from "../addon.cjs";
import { AUTHORITIES } from "../arguments.js";
import { Cluster } from "../cluster.js";
import { MeshError, STATUS, errorOf, printError } from "../errors.js";
import { explain } from "../explain.js";
import { Client, readPeers } from "../nodes.js";
import { isOutage } from "../watch.js";
import { read } from "./calls.js";
import { SCHEMA_QUERY } from "./executor.js";
import { programName } from "./program.js";
import { suspectsOf } from "./renames.js";
import { ASK_MS, RunningReplica, STARTING } from "./replica.js";
import { merge, misfit, own } from "./schema.js";

const POLL_MS = 100;
const OPENING_POLL_MS = 10;
const JOB_RETRY_MS = 1000;
const RESTART_MS = 10000; // how long a client without a peers file waits for the local replica
const HEALTH_MS = 1000; // between two health reports while the service is not ready
const START_MS = 2000; // for which health() waits until a worker has started the replica
const REMEDIES_MAX = 3; // in one log line
const UNFIT_CODES = ["migration_failed", "release_refused"];

const pause = (ms, options) => sleep(ms, undefined, options).catch(() => {});
const identity = (value) => value;

/* Only the replica that runs in the directory knows whether a suspected rename would hide data. If
 * it does not answer, the rollout decides. */
async function askForRefusal(definition, log, dataDir) {
    let client;
    try {
        client = new Client(null, { dataDir, log });
        const schema = JSON.parse((await client.read(SCHEMA_QUERY, { timeout: ASK_MS })).reply);
        if (!schema?.declared || schema.version !== definition.version) return undefined;
        const options = { timeout: ASK_MS, authority: AUTHORITIES.operator };
        for (const [name, member, refusal] of suspectsOf(definition, schema)) {
            const request = JSON.stringify({ admin: "has_data", name, member });
            if (JSON.parse((await read({ client }, request, options)).reply)) return refusal;
        }
    } catch (error) {
        if (!(error instanceof MeshError)) throw error;
    } finally {
        await client?.close();
    }
    return undefined;
}

/* Those of this thread that take part in an election, in the order in which they have entered. */
const candidates = new Set();

export class Host {
    #services;
    #name;
    #programs;
    #settings;
    #election;
    #last = { isStarting: true }; // the results of its last step
    #replica; // undefined: the replica does not run here
    #isReady = false; // it has been, and then stays so
    #hasStarted = false; // the replica has been open in some worker, or none may open it
    #isServed = false; // for a client: the service has answered
    #clientError = ""; // or why it has not
    #health; // the last report during the wait
    #healthAt = performance.now() + HEALTH_MS;
    #failure; // of the startup
    #peersStamp;
    /* Of whileLeading(): { program, job, leadership, done }, the last two of its latest run. */
    #jobs = [];
    #closing = new AbortController();
    #running;

    /* `services` are from hostedOf(). The host sets their `client`, `isClosed`,
     * `whyNoReplica` and `mustWait`. */
    constructor(services, settings) {
        this.#services = services;
        this.#name = services.map(({ definition }) => definition.name).join(", ");
        this.#programs = services.map(({ program }) => program);
        this.#settings = settings;
        this.#election = addon.newElection(settings.waits, Boolean(settings.join));
        for (const service of services) {
            service.whyNoReplica = () => this.#last.whyNot;
            if (!settings.waits) service.mustWait = (isLate) => this.#mustWait(isLate);
        }
    }

    get isReplica() {
        return this.#replica !== undefined;
    }

    get isClosed() {
        return this.#closing.signal.aborted;
    }

    async open() {
        const { waits, readyTimeout = Infinity } = this.#settings;
        try {
            await this.#enter();
            const deadline = performance.now() + readyTimeout;
            while (waits) {
                await this.#turn();
                if (this.#failure) throw this.#failure;
                if (this.#isReady) break;
                if (performance.now() > deadline) throw this.#notReady();
                await pause(OPENING_POLL_MS);
            }
        } catch (error) {
            await this.#leave();
            await this.#disconnect();
            throw error;
        }
        this.#running = this.#run();
    }

    /* Right after `wait: false`, a worker may be about to start the replica. */
    async awaitStart(timeout = START_MS) {
        const until = performance.now() + timeout;
        while (candidates.has(this) && !this.#hasStarted && performance.now() < until)
            await pause(OPENING_POLL_MS);
        if (this.#failure) throw this.#failure;
    }

    /* Of one service, or of all. */
    async health(log, timeout) {
        await this.awaitStart(timeout); // or the report would ask a person to start the replica
        return this.#askHealth(log, timeout);
    }

    /* The replica is asked if it runs here, because only the replica can report on itself after it
     * was removed from the peers file. It fails only if it is just stopping. */
    async #askHealth(log, timeout) {
        const report = await this.#replica?.health({ log, timeout }).catch(() => undefined);
        return report ?? this.#services[0].client.health({ log, timeout });
    }

    /* Whether a call must wait for the startup. Throws if the call cannot wait any longer. */
    #mustWait(isLate) {
        if (this.#failure) throw this.#failure;
        if (this.#isReady || this.#closing.signal.aborted || this.#forwardsCalls()) return false;
        if (isLate) throw this.#notReady();
        return true;
    }

    /* Whether this replica's release cannot run, and another release serves instead. The health
     * report decides, because a worker that does not run the replica has no other source. */
    #forwardsCalls() {
        if (!this.#health || this.#health.verdict === "unavailable") return false;
        const name = this.machineName();
        return this.#health.problems.some(
            ({ code, machine }) => UNFIT_CODES.includes(code) && machine === name,
        );
    }

    machineName() {
        const isRenamable = this.#settings.isManaged && candidates.has(this);
        return (isRenamable && this.#read("machine.json")) || this.#settings.name || "";
    }

    /* The message has no remedy, because the users of a product may see it. */
    #notReady() {
        const health = this.#health;
        let text = this.#waitsFor();
        if (health && health.verdict !== "healthy")
            text =
                text === STARTING || health.summary.includes(text)
                    ? health.summary
                    : `${health.summary} (${text})`;
        const error = errorOf(STATUS.ENOLEADER, `${this.#name} is not ready: ${text}`);
        return Object.assign(error, { health });
    }

    /* What only this process knows about the wait. */
    #waitsFor() {
        if (this.#replica) return this.#replica.waitsFor;
        if (!candidates.has(this))
            return `this process is only a client of ${this.#settings.peers}${this.#clientError}`;
        if (this.#last.isStarting) return STARTING;
        const why = this.#last.whyNot || "another worker runs the replica";
        return `it is waiting for its replica, because ${why}`;
    }

    close() {
        this.#closing.abort();
        this.#replica?.beginStop(); // the program may now close what its tasks need
        for (const service of this.#services) service.isClosed = true;
        return this.#running;
    }

    whileLeading(program, job) {
        if (typeof job !== "function") throw new TypeError("the job must be a function");
        this.#jobs.push({ program, job, leadership: undefined, done: Promise.resolve() });
    }

    async #enter() {
        const { peers, name, directory, isManaged, isCandidate, asksForPeers } = this.#settings;
        // The removal of an unlisted member may need its vote. Only the log knows its members.
        const mayBeMember = isCandidate && addon.storedServices(directory).length > 0;
        // Before anything is created.
        if (!isManaged && !asksForPeers && !mayBeMember) checkListed(peers, name);
        if (isCandidate) this.#checkNeighbours();
        if (isManaged || isCandidate) addon.checkDirectory(directory, this.#programs);
        if (isCandidate)
            addon.stand(this.#election, {
                ...codeOf(this.#services),
                directory,
                name,
                services: this.#programs,
                isThread: !isMainThread,
                isOfCluster: cluster.isWorker,
            });
        this.#peersStamp = stampOf(peers);
        for (const service of this.#services)
            service.client = await connect(this.#settings, service.program);
        if (!isCandidate) return;
        // Refuse a definition before it takes the replica away from a running release. The replica
        // checks again, because this copy of the schema may be out of date.
        const record = addon.hasPredecessor(this.#election) && this.#read("replica.json");
        for (const { definition, program } of this.#services) {
            const last = own(record?.schemas ?? {}, program);
            if (last?.version > definition.version) throw outdated(definition, last.version);
            if (last?.version !== definition.version) continue;
            merge(definition, last);
            if (!last.declared || suspectsOf(definition, last).length === 0) continue;
            const refusal = await askForRefusal(definition, program, directory);
            if (refusal) throw misfit(refusal);
        }
        this.#checkNeighbours(); // another open() may have entered meanwhile
        candidates.add(this);
    }

    /* A file of the election, or undefined if it is missing or torn. */
    #read(name) {
        try {
            return JSON.parse(readFileSync(join(this.#settings.directory, name), "utf8"));
        } catch (error) {
            if (error.code === "ENOENT" || error.name === "SyntaxError") return undefined;
            throw error;
        }
    }

    /* Otherwise the second service would only find that its port is taken. */
    #checkNeighbours() {
        const { peers, name } = this.#settings;
        for (const other of candidates) {
            if (other.#settings.peers !== peers || other.#settings.name !== name) continue;
            if (other.#programs.some((program) => this.#programs.includes(program))) continue;
            throw errorOf(
                STATUS.ECONFIG,
                `this process has already opened ${other.#name} as the replica ` +
                    `${name ? `${name} ` : ""}of ${peers}. To run several services with one ` +
                    "peers file, open them in one call, as in openAll([Jobs, Rota])",
            );
        }
    }

    async #run() {
        const { signal } = this.#closing;
        while (!signal.aborted) {
            await this.#turn();
            if (this.#last.action === "FAIL" && this.#failure) break;
            const ref = candidates.has(this) || !this.#isReady;
            await pause(this.#isReady ? POLL_MS : OPENING_POLL_MS, { signal, ref });
        }
        await this.#leave();
        await this.#disconnect();
    }

    /* Steps until the library has nothing more to do. */
    async #turn() {
        let error = await this.#look().catch(identity);
        while (!this.isClosed) {
            error = await this.#step(error);
            if (this.#last.action === "FAIL" || (this.#last.action === "WAIT" && !error)) return;
        }
    }

    async #look() {
        this.#followPeers();
        if (this.#replica) await this.#replica.tend();
        else if (!candidates.has(this) && !this.#isReady) await this.#askService();
        if (!this.#isReady && performance.now() > this.#healthAt) await this.#refreshHealth();
    }

    /* Takes the failure of the last action, and returns that of the next one. */
    async #step(error) {
        const rivals = this.#rivals();
        const step = (this.#last = addon.step(this.#election, {
            ...this.#replica?.facts,
            status: error && (error.status < 0 ? error.status : STATUS.ECLOSED),
            program: programName(),
            isSuperseded: rivals.newer.length > 0,
            supersedes: rivals.all.some((other) => other.isReplica),
            isServed: this.#isServed,
        }));
        if (step.mustWarn)
            printError(`${this.#name}: this process is only a client, because ${step.whyNot}`);
        if (step.isReady) [this.#failure, this.#isReady] = [undefined, true];
        if (step.action === "RETRY" || step.action === "FAIL") {
            const ofElection = step.status ? errorOf(step.status, step.text) : undefined;
            return this.#giveUp(error ?? ofElection ?? this.#replica.obstacle);
        }
        this.#hasStarted ||= !step.isStarting;
        return this.#act(step.action).catch(identity);
    }

    async #act(action) {
        if (action === "REOPEN" || action === "RESIGN") await this.#stopReplica();
        if (action === "OPEN" || action === "REOPEN") await this.#startReplica();
        else if (action === "EXPLAIN") await this.#explainWait();
        else if (this.#replica?.isReady) this.#startJobs(this.#replica);
    }

    /* A worker that has been ready does not fail, because other replicas may serve it. */
    async #giveUp(error) {
        if (this.#isReady || !this.#settings.waits)
            printError(`${this.#name}:`, error instanceof MeshError ? error.message : error);
        if (!this.#isReady) this.#failure = error;
        this.#hasStarted = true;
        await (this.#last.action === "FAIL" ? this.#leave() : this.#stopReplica());
    }

    async #refreshHealth() {
        const log = this.#programs.length === 1 ? this.#programs[0] : undefined;
        this.#health = await this.#askHealth(log, ASK_MS).catch(() => undefined);
        this.#healthAt = performance.now() + HEALTH_MS;
    }

    async #explainWait() {
        if (this.#isReady || !this.#health) await this.#refreshHealth();
        const problems = this.#health?.problems.slice(0, REMEDIES_MAX) ?? [];
        const remedies = problems.map(({ code, remedy }) => ` [${code}] ${remedy}`);
        printError(this.#notReady().message + remedies.join(""));
    }

    /* `zmqnet reload` reaches only replicas. A client of a managed cluster needs no help. */
    #followPeers() {
        if (this.#settings.isManaged || this.#settings.asksForPeers) return;
        const stamp = stampOf(this.#settings.peers);
        if (stamp === this.#peersStamp) return;
        this.#peersStamp = stamp;
        if (this.#services[0].client.peers().isManaged) return; // the file is from grant()
        try {
            for (const { client } of this.#services)
                client.updatePeers(this.#settings.peers, { force: true });
        } catch (error) {
            // It may be half written. The replica reports a wrong one.
            if (!(error instanceof MeshError)) throw error;
        }
    }

    async #askService() {
        try {
            const ask = ({ client }) => client.read(SCHEMA_QUERY, { timeout: ASK_MS });
            const results = await Promise.all(this.#services.map(ask));
            this.#isServed = results.every(({ reply }) => JSON.parse(reply) !== null);
        } catch (error) {
            explain(error, { noun: "query", target: this.#programs.join(" or "), isService: true });
            if (error.receipt?.cause === "STRANGER") throw error; // waiting would not help
            this.#clientError = isOutage(error) ? "" : `: ${error.message}`;
            // The program of a fenced machine must be able to show the problem, and to join.
            const isFenced = this.#health?.problems.some(({ code }) => code === "fenced");
            this.#isServed = Boolean(this.#settings.isManaged && isFenced);
        }
    }

    /* The handles of this thread that compete for the same replica with another definition. A hot
     * reloader defines the service again, and never closes the old handle. */
    #rivals() {
        const isOurs = (one) =>
            this.#services.some(({ definition }) => definition === one.definition);
        const isRival = (other) =>
            other.#settings.directory === this.#settings.directory &&
            (other.#services.length !== this.#services.length || !other.#services.every(isOurs));
        const all = [...candidates];
        return { all: all.filter(isRival), newer: all.slice(all.indexOf(this)).filter(isRival) };
    }

    async #startReplica() {
        if (this.isClosed) return;
        const { peers, isManaged, join: token } = this.#settings;
        const name = isManaged && !this.#last.usesName ? undefined : this.#settings.name;
        const settings = {
            ...this.#settings,
            name,
            token: this.#last.usesToken ? token : undefined,
        };
        try {
            this.#replica = await RunningReplica.start(this.#services, settings);
        } catch (error) {
            if (!isManaged && error.status === STATUS.ENOPEER) checkListed(peers, name);
            throw error;
        }
        this.#failure = undefined;
    }

    #startJobs(replica) {
        for (const run of this.#jobs) {
            const { leadership, isLeading } = replica.service(run.program);
            if (!isLeading || run.leadership === leadership) continue;
            run.leadership = leadership;
            run.done = run.done.then(() => lead(run.job, leadership));
        }
    }

    async #stopReplica() {
        const replica = this.#replica;
        this.#replica = undefined;
        await replica?.stop().catch((error) => printError(error.message));
    }

    async #leave() {
        addon.withdraw(this.#election);
        await this.#stopReplica();
        candidates.delete(this);
        addon.leave(this.#election);
    }

    async #disconnect() {
        await Promise.all(this.#services.map(({ client }) => client?.close()));
    }
}

/* Opens a client. With `usesSocket`, it reaches the replica `name` through the socket in the
 * directory. With `asksForPeers`, all calls go through that socket, and the replica there supplies
 * the peers file. It throws NeverSent if that replica does not start in time. */
export async function connect(settings, log) {
    const { peers, name, keyFile, directory, isManaged, usesSocket, asksForPeers } = settings;
    if (isManaged && !asksForPeers) return new Client(new Cluster(directory), { log });
    const local = usesSocket ? { dataDir: directory, localReplica: name } : {};
    if (!asksForPeers) return new Client(peers, { key: keyFile, log, ...local });
    for (const deadline = performance.now() + RESTART_MS; ; await pause(POLL_MS)) {
        try {
            return new Client(null, { dataDir: directory, log });
        } catch (error) {
            if (error.status !== STATUS.ENEVERSENT || performance.now() > deadline) throw error;
        }
    }
}

const outdated = ({ name }, version) =>
    errorOf(
        STATUS.ECONFIG,
        `the data of ${name} has been migrated to version ${version}, but this release does not ` +
            `have migration ${version}. Deploy a release that has it, or restore a backup from ` +
            "before the migration",
    );

function codeOf(services) {
    const codes = services.map(({ definition }) => definition.code);
    const hashes = codes.map(({ hash }) => hash).sort();
    return {
        hash: createHash("sha256").update(hashes.join("")).digest("hex"),
        loadedNs: Math.max(...codes.map(({ loadedNs }) => loadedNs)),
    };
}

async function lead(job, { term, signal }) {
    while (!signal.aborted) {
        try {
            await job({ token: term, signal });
            return;
        } catch (error) {
            if (!signal.aborted)
                printError("the leader's job has failed, and will run again:", error);
        }
        await pause(JOB_RETRY_MS, { signal });
    }
}

function checkListed(peers, name) {
    const names = readPeers(peers).replicas.map((replica) => replica.name);
    if (name !== undefined && !names.includes(name))
        throw errorOf(STATUS.ECONFIG, `${peers} has no replica ${name}, only ${names.join(", ")}`);
}

function stampOf(path) {
    try {
        const { ino, mtimeMs, size } = statSync(path);
        return `${ino} ${mtimeMs} ${size}`;
    } catch {
        return undefined; // the replica and the clients keep the peers that they have
    }
}
