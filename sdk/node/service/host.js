// SPDX-License-Identifier: MIT
/*
 * The services that a process has opened together: their clients, and a loop that runs their
 * replica while this process is elected.
 *
 * All calls go through a client, also in the process that is the replica. So their retries, with
 * the retry tokens that make them count once, outlast any number of takeovers. The client reaches
 * that replica through the socket in the data directory, and the other replicas over the network.
 */
import { createHash } from "node:crypto";
import { statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { addon } from "../addon.cjs";
import { AUTHORITIES } from "../arguments.js";
import { Cluster } from "../cluster.js";
import { MeshError, STATUS, errorOf, printError } from "../errors.js";
import { explain } from "../explain.js";
import { Client, readPeers } from "../nodes.js";
import { isOutage } from "../watch.js";
import { read } from "./calls.js";
import { Election, SEVERAL, servicesIn, titleOf } from "./election.js";
import { SCHEMA_QUERY } from "./executor.js";
import { suspectsOf } from "./renames.js";
import { ASK_MS, RunningReplica, STARTING } from "./replica.js";
import { merge, misfit } from "./schema.js";

const POLL_MS = 100;
const OPENING_POLL_MS = 10;
const RETRY_MS = 2000; // after a failure of the replica
const JOB_RETRY_MS = 1000;
const FIRST_REPORT_MS = 2000; // of what open() waits for
const REPORT_MS = 5000;
const RESTART_MS = 10000; // how long a client without a peers file waits for the local replica
const HEALTH_MS = 1000; // between two health reports during that wait
const START_MS = 2000; // for which health() waits until this process has started its replica
const REMEDIES_MAX = 3; // in one log line
const UNFIT_CODES = ["migration_failed", "release_refused"];
const TRANSIENT = ["EADDRINUSE", "EADDR", "ESYSTEM", "ENOFILE"]; // errors of a replica's start

const pause = (ms, options) => sleep(ms, undefined, options).catch(() => {});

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
    #election; // undefined: only a client
    #replica; // undefined: the replica does not run here
    #isReady = false; // it has been, and then stays so
    #waitsFor = STARTING; // what only this process knows about the wait
    #hasCompeted = false; // it has started the replica, or has found that it must not
    #health; // the last report during the wait
    #failure; // of a startup that open() has not waited for
    #peersStamp;
    #token; // of the option `join`, until it is no longer needed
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
        this.#token = settings.join;
        for (const service of services) {
            service.whyNoReplica = () => this.#election?.whyNot;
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
        try {
            await this.#enter();
            if (this.#settings.waits) await this.#becomeReady(this.#settings.readyTimeout);
        } catch (error) {
            await this.#resign();
            await this.#leave();
            throw error;
        }
        this.#running = this.#run();
    }

    /* Right after `wait: false`, this process may be about to start the replica. */
    async awaitStart(timeout = START_MS) {
        const until = performance.now() + timeout;
        while (this.#election && !this.#hasCompeted && !this.#failure && performance.now() < until)
            await pause(OPENING_POLL_MS);
        if (this.#failure) throw this.#failure;
    }

    /* Of one service, or of all. The replica is asked if it runs here, because only the replica can
     * report on itself after it was removed from the peers file. */
    async health(log, timeout) {
        await this.awaitStart(timeout); // or the report would ask a person to start the replica
        // The replica fails only if it is just stopping.
        const own = await this.#replica?.health({ log, timeout }).catch(() => undefined);
        return own ?? this.#services[0].client.health({ log, timeout });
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
        const name = this.#settings.isManaged ? this.#election?.publishedName : this.#settings.name;
        return this.#health.problems.some(
            ({ code, machine }) => UNFIT_CODES.includes(code) && machine === name,
        );
    }

    /* The message has no remedy, because the users of a product may see it. */
    #notReady() {
        const health = this.#health;
        let text = this.#waitsFor;
        if (health && health.verdict !== "healthy")
            text =
                text === STARTING || health.summary.includes(text)
                    ? health.summary
                    : `${health.summary} (${text})`;
        const error = errorOf(STATUS.ENOLEADER, `${this.#name} is not ready: ${text}`);
        return Object.assign(error, { health });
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
        const mayBeMember = isCandidate && servicesIn(directory).length > 0;
        // Before anything is created.
        if (!isManaged && !asksForPeers && !mayBeMember) checkListed(peers, name);
        if (isCandidate) this.#checkNeighbours();
        if (isManaged || isCandidate) addon.checkDirectory(directory, this.#programs);
        if (isCandidate) this.#election = new Election(directory, codeOf(this.#services));
        this.#peersStamp = stampOf(peers);
        for (const service of this.#services)
            service.client = await connect(this.#settings, service.program);
        if (!isCandidate) return;
        // Refuse a definition before it takes the replica away from a running release. The replica
        // checks again, because this copy of the schema may be out of date.
        for (const { definition, program } of this.#services) {
            const last = this.#election.schemaOfPredecessor(program);
            if (last?.version > definition.version) throw outdated(definition, last.version);
            if (last?.version !== definition.version) continue;
            merge(definition, last);
            if (!last.declared || suspectsOf(definition, last).length === 0) continue;
            const refusal = await askForRefusal(definition, program, directory);
            if (refusal) throw misfit(refusal);
        }
        await this.#election.enter(name ?? "", this.#programs);
        this.#checkNeighbours(); // another open() may have entered meanwhile
        candidates.add(this);
    }

    /* Otherwise the second service would only find that its port is taken. */
    #checkNeighbours() {
        const { peers, name } = this.#settings;
        for (const other of candidates) {
            if (other.#settings.peers !== peers || other.#settings.name !== name) continue;
            if (other.#programs.some((program) => this.#programs.includes(program))) continue;
            const text = `this process has already opened ${other.#name} as ${titleOf(name)}`;
            throw errorOf(STATUS.ECONFIG, `${text} of ${peers}. ${SEVERAL}`);
        }
    }

    async #becomeReady(timeout = Infinity) {
        const deadline = performance.now() + timeout;
        const log = this.#programs.length === 1 ? this.#programs[0] : undefined;
        let reportAt = performance.now() + FIRST_REPORT_MS;
        let healthAt = performance.now() + HEALTH_MS;
        while (!this.#isReady && !this.#closing.signal.aborted) {
            await this.#turn();
            if (this.#isReady) return;
            if (performance.now() > healthAt) {
                this.#health = await this.health(log, ASK_MS).catch(() => undefined);
                healthAt = performance.now() + HEALTH_MS;
            }
            if (performance.now() > deadline) throw this.#notReady();
            if (performance.now() > reportAt) {
                const problems = this.#health?.problems.slice(0, REMEDIES_MAX) ?? [];
                const remedies = problems.map(({ code, remedy }) => ` [${code}] ${remedy}`);
                printError(this.#notReady().message + remedies.join(""));
                reportAt = performance.now() + REPORT_MS;
            }
            await pause(OPENING_POLL_MS);
        }
    }

    /* A failure of the replica does not end the process, whose calls other replicas may serve. */
    async #run() {
        const { signal } = this.#closing;
        const ref = this.#election !== undefined;
        while (!this.#isReady && !signal.aborted) {
            try {
                await this.#becomeReady();
                this.#failure = undefined;
            } catch (error) {
                this.#failure = error;
                printError(`${this.#name}:`, error instanceof MeshError ? error.message : error);
                // A program that does not wait keeps running, so no supervisor restarts it.
                if (!TRANSIENT.includes(error.kind)) break;
                await this.#resign();
                await pause(RETRY_MS, { signal, ref });
            }
        }
        while (!signal.aborted && !this.#failure) {
            try {
                await this.#turn();
                await pause(POLL_MS, { signal, ref });
            } catch (error) {
                const shown = error instanceof MeshError ? error.message : error;
                printError(`${this.#name}:`, shown);
                await this.#resign();
                await pause(RETRY_MS, { signal, ref });
            }
        }
        await this.#resign();
        await this.#leave();
    }

    async #turn() {
        this.#followPeers();
        if (this.#election) await this.#takePart();
        else if (!this.#isReady) await this.#askService();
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
            this.#isReady = results.every(({ reply }) => JSON.parse(reply) !== null);
        } catch (error) {
            explain(error, { noun: "query", target: this.#programs.join(" or "), isService: true });
            if (error.receipt?.cause === "STRANGER") throw error; // waiting would not help
            const { peers } = this.#settings;
            const detail = isOutage(error) ? "" : `: ${error.message}`;
            this.#waitsFor = `this process is only a client of ${peers}${detail}`;
            // As in #tend().
            const isFenced = this.#health?.problems.some(({ code }) => code === "fenced");
            this.#isReady = Boolean(this.#settings.isManaged && isFenced);
        }
    }

    /* The handles of this thread that compete for the same replica with another definition. A hot
     * reloader defines the service again, and never closes the old handle. */
    #siblings() {
        const isOurs = (one) =>
            this.#services.some(({ definition }) => definition === one.definition);
        const isRival = (other) =>
            other.#settings.directory === this.#settings.directory &&
            (other.#services.length !== this.#services.length || !other.#services.every(isOurs));
        const all = [...candidates];
        return { all: all.filter(isRival), newer: all.slice(all.indexOf(this)).filter(isRival) };
    }

    async #takePart() {
        const election = this.#election;
        const siblings = this.#siblings();
        const isEligible = election.isEligible(siblings.newer.length > 0);
        if (this.#replica && !isEligible) await this.#resign();
        else if (!this.#replica && isEligible && election.win()) await this.#startReplica();
        this.#hasCompeted = true;

        if (this.#replica) {
            await this.#tend(this.#replica);
        } else if (!this.#isReady) {
            const why = election.whyNot || "another worker runs the replica";
            this.#waitsFor = `it is waiting for its replica, because ${why}`;
            const isAboutToWin = isEligible && siblings.all.some((other) => other.isReplica);
            this.#isReady = !isAboutToWin && election.isOtherReady(!isEligible);
        }
    }

    async #startReplica() {
        const { peers, isManaged } = this.#settings;
        // A join may have renamed the machine since open() has checked its name.
        const name = isManaged && this.#isReady ? undefined : this.#settings.name;
        const settings = { ...this.#settings, name, token: this.#token };
        try {
            this.#replica = await RunningReplica.start(this.#services, settings);
        } catch (error) {
            if (!isManaged && error.status === STATUS.ENOPEER) checkListed(peers, name);
            if (error.status === STATUS.EINVAL) this.#token = undefined; // it may be mistyped
            throw error;
        }
        this.#failure = undefined;
        if (isManaged) this.#election.publishName(this.#replica.name);
    }

    /* After a join or a recovery. This process stays elected. */
    async #reopen() {
        await this.#stopReplica();
        if (!this.#closing.signal.aborted) await this.#startReplica();
    }

    async #tend(replica) {
        try {
            await replica.tend();
        } catch (error) {
            if (error.status === STATUS.EREOPEN) return this.#reopen();
            // After a takeover, the service must keep running even if this worker's token is bad.
            this.#token = undefined;
            throw error;
        }
        if (replica.state === "member") this.#token = undefined;
        // The error helps only if open() reports it, or if another worker takes over. Otherwise
        // the replica keeps running, so that health() reports the problem and a recovery works.
        const isOpening = this.#settings.waits && !this.#isReady;
        if (replica.fatalObstacle && (isOpening || this.#election.hasPredecessor))
            throw replica.fatalObstacle;
        // Unless an older worker takes it back, the replica stays, because its vote may be needed.
        if (!this.#isReady && replica.obstacle && this.#election.hasPredecessor)
            throw replica.obstacle;
        this.#waitsFor = replica.waitsFor;
        // On a fenced machine, the program must be able to show the problem, and to call join().
        if (!replica.isReady && replica.state !== "fenced") return;
        this.#election.announce(replica.schemas);
        this.#isReady = true;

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
        this.#election?.withdraw();
        await replica?.stop().catch((error) => printError(error.message));
    }

    async #resign() {
        await this.#stopReplica();
        this.#election?.resign();
    }

    async #leave() {
        candidates.delete(this);
        this.#election?.leave();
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
