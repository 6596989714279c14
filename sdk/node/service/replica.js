// SPDX-License-Identifier: MIT
/* The replica of one or more services, from its start in this process to its stop. */
import { join } from "node:path";
import { addon } from "../addon.cjs";
import { Transactions } from "../arguments.js";
import { Cluster } from "../cluster.js";
import { CODE_FAILED, MeshError, STATUS, errorOf, printError } from "../errors.js";
import { DEFERRED, Replica, STARTED } from "../nodes.js";
import { announcementsOf } from "./catalog.js";
import { Executor, SCHEMA_QUERY } from "./executor.js";
import { Release } from "./release.js";
import { IMPORTING } from "./schema.js";
import { Store } from "./store.js";
import { Runner } from "./tasks.js";
import { withExcuse } from "./watchdog.js";

/* The timeout of the replica's own calls. It is short, so that the host soon notices a close(). */
export const ASK_MS = 1000;
const REVIEW_MS = 1000; // between two reads of the schema, while an import is running
export const STARTING = "the service is starting";
const JOINING = "this machine is joining its cluster";
/* The kinds of addon_set_problem(). */
const PROBLEM_IMPORTING = 1;
const PROBLEM_QUERY_SUSPENDED = 2;

function transactionsOf(executor, release, runner, { definition, isPaused, recordsBytesMax }) {
    const inStore = (run) => (request, native, log) => {
        const store = new Store(native, log);
        try {
            const { code, reply } = withExcuse(true, () => run(request, store));
            return code === 0 && typeof reply === "string" ? reply : { code, reply };
        } catch {
            const reply = "the call has thrown something that cannot even be printed";
            return { code: CODE_FAILED, reply };
        } finally {
            store.end();
        }
    };
    return new Transactions({
        execute: inStore((request, store) => executor.execute(request, store)),
        query: inStore((query, store) => executor.query(query, store)),
        nextTime: (question) => executor.nextTime(question),
        rollout: inStore((job, store) => release.run(job, store)),
        runner,
        release: release.options,
        functions: definition.functions,
        isPaused,
        recordsBytesMax,
    });
}

export class RunningReplica {
    isReady = false; // it has been, and then stays so
    waitsFor = STARTING; // a part of the rollout. The health report has all other reasons
    state; // of the machine, as in ZMQNET_CLUSTER_STATES
    #services;
    #replica;
    #failure;

    /* `hosted` are the services of the Host. */
    static async start(hosted, settings) {
        const running = new RunningReplica(hosted, settings);
        const replica = running.#replica;
        if (settings.isManaged) await replica[STARTED];
        else addon.dissolveMachine(settings.directory);
        replica.setReady(false);
        for (const service of running.#services) service.start(replica);
        return running;
    }

    constructor(hosted, settings) {
        const names = hosted.map(({ program }) => program);
        this.#services = hosted.map((one) => new RunningService(one, names));
        const options = settings.ofReplica;
        const { isManaged, directory, create, awaitSetUp, token, advertise, setAside } = settings;
        const dataDir = isManaged ? undefined : join(directory, "log");
        // Deferred, because a machine may wait for a second until the other machines answer.
        const ofMachine = { awaitSetUp, join: token, advertise, setAside, [DEFERRED]: true };
        this.#replica = new Replica(
            isManaged ? new Cluster(directory) : settings.peers,
            settings.name,
            {
                ...options,
                ...(isManaged && ofMachine),
                create,
                key: settings.keyFile,
                logs: this.#services.map((service) => service.logIn(dataDir)),
            },
        );
        this.#replica.on("leadership", (leadership) => {
            this.service(leadership.log).leadership = leadership;
        });
        this.#replica.on("error", (error) => (this.#failure = error));
        this.#replica.on("logEvent", ({ kind, fatal, text }) => {
            const isQuiet = kind === "recovered" && ["warn", "error"].includes(options.logLevel);
            if (!fatal && !isQuiet) printError(text);
        });
    }

    service(name) {
        return this.#services.find((service) => service.name === name);
    }

    health(options) {
        return this.#replica.health(options);
    }

    /* An error if a release cannot execute, although the replica can keep running. */
    get obstacle() {
        const unfit = this.#services.filter(({ obstacle }) => obstacle);
        return (unfit.find(({ isFatal }) => isFatal) ?? unfit[0])?.obstacle;
    }

    /* Those about the replica in struct zn_worker_facts. */
    get facts() {
        const known = this.#services.filter(({ schema, obstacle }) => schema && !obstacle);
        const schemas = Object.fromEntries(known.map(({ name, schema }) => [name, schema]));
        return {
            isOpen: true,
            isReady: this.isReady,
            isUnfit: this.obstacle !== undefined,
            isFatal: this.#services.some(({ isFatal }) => isFatal),
            state: this.state,
            name: this.#replica.name,
            schemas: Buffer.from(`${JSON.stringify(schemas)}\0`),
        };
    }

    beginStop() {
        for (const { runner } of this.#services) runner.beginStop();
    }

    /* The replica serves until the tasks have ended, because they may make calls. */
    async stop() {
        await Promise.all(this.#services.map(({ runner }) => runner.stop()));
        await this.#replica.close();
    }

    /* Follows the rollouts. Throws if the replica cannot continue, with EREOPEN if a new replica
     * must replace it. */
    async tend() {
        this.state = this.#replica.clusterState();
        if (this.#failure) throw this.#failure;
        if (this.state === "joining") this.waitsFor = JOINING;
        if (["joining", "fenced", "not_set_up"].includes(this.state)) return;
        await Promise.all(this.#services.map((service) => service.tend()));
        if (!this.isReady) this.#checkReadiness();
        if (this.isReady) for (const service of this.#services) service.startWork();
    }

    /* The log of a new service starts only when all replicas have opened it. The replica must not
     * wait for that, because a rolling deploy would then never reach the other replicas. */
    #checkReadiness() {
        const members = this.#services.flatMap(({ schema }) =>
            schema ? announcementsOf(schema) : [],
        );
        const waiting = this.#services.filter(({ isReady }) => !isReady);
        const isNeeded = ({ name, hasData }) =>
            hasData || members.every(({ services }) => services?.includes(name));
        const needed = waiting.find(({ obstacle }) => obstacle) ?? waiting.find(isNeeded);
        if (needed) {
            this.waitsFor = (this.#services.length > 1 ? `${needed.name}: ` : "") + needed.waitsFor;
            return;
        }
        for (const { name } of waiting)
            printError(`${name} will take calls when all replicas run a release that opens it`);
        this.#replica.setReady(true);
        this.isReady = true;
    }
}

/* One service at the running replica. */
class RunningService {
    name;
    /* The latest; its signal says whether it has ended. */
    leadership;
    isReady = false; // it has been, and then stays so
    schema; // as last read
    runner;
    #hosted;
    #executor;
    #release;
    #replica;
    #report = {}; // of the rollout
    #reviewed = {}; // the revision, and the time
    #hasStartedWork = false;

    /* The replica runs all of `services`. */
    constructor(hosted, services) {
        const { definition, isPaused, upgradeBackup } = hosted;
        const onFailure = (name, error) =>
            printError(`${definition.name}: ${name} has failed:`, error);
        this.name = hosted.program;
        this.#hosted = hosted;
        this.#release = new Release(definition, onFailure, { services, isPaused, upgradeBackup });
        this.#executor = new Executor(definition, onFailure, hosted.runTimeout);
        this.#executor.onImport = (text) => printError(`${this.name}: ${text}`);
        this.runner = new Runner(hosted.definition, hosted.taskCaller);
    }

    /* The options of its log. */
    logIn(dataDir) {
        const { program, replace, restore, restoreAsCopy, backups } = this.#hosted;
        const state = transactionsOf(this.#executor, this.#release, this.runner, this.#hosted);
        return { state, dataDir, log: program, program, replace, restore, restoreAsCopy, backups };
    }

    start(replica) {
        this.#replica = replica;
        if (this.#hosted.isPaused)
            printError(`${this.name}: timers and tasks are paused in this process`);
    }

    /* Does nothing before the release has taken effect. */
    startWork() {
        if (!this.isReady || this.#hasStartedWork) return;
        this.#hasStartedWork = true;
        this.#hosted.whenImported().then(() => this.runner.startWork());
    }

    /* Whether the replica leads, and its release has taken effect. */
    get isLeading() {
        return this.isReady && this.leadership?.signal.aborted === false;
    }

    get waitsFor() {
        return this.#report.why || STARTING;
    }

    get isFatal() {
        return Boolean(this.#report.isFatal);
    }

    get hasData() {
        return this.#report.dataVersion > 0;
    }

    get obstacle() {
        const { isMisfit, why } = this.#report;
        return isMisfit ? errorOf(STATUS.ECONFIG, why) : undefined;
    }

    /* As RunningReplica.tend(). */
    async tend() {
        this.#report = addon.rolloutReport(...this.runner.log) ?? this.#report;
        const { isReady } = this.#report;
        if (isReady && this.#isReviewDue()) await this.#review();
        // Calls need a quorum too, so the service is not ready until the schema could be read.
        this.isReady ||= Boolean(isReady && this.schema);
        this.#reportProblem();
    }

    #isReviewDue() {
        const { revision, standing, leadership, at } = this.#reviewed;
        // A new leader may not know of an import, because it executed nothing as a follower.
        if (this.leadership !== leadership) return true;
        if (!this.schema || this.#executor.revision !== revision) return true;
        if (this.#report.standing !== standing) return true;
        const isPolling = this.schema.import || this.#executor.expectsImport;
        return isPolling && performance.now() > at + REVIEW_MS;
    }

    async #review() {
        const { revision } = this.#executor;
        const { standing } = this.#report;
        const leadership = this.leadership;
        try {
            const options = { log: this.name, timeout: ASK_MS };
            const schema = JSON.parse((await this.#replica.read(SCHEMA_QUERY, options)).reply);
            if (schema?.import && !this.schema?.import) printError(`${this.name}: ${IMPORTING}`);
            if (schema?.import) this.#executor.expectsImport = false;
            this.schema = schema;
            this.#reviewed = { revision, standing, leadership, at: performance.now() };
        } catch (error) {
            if (!(error instanceof MeshError)) throw error; // otherwise it is an outage
        }
    }

    /* A log has room for one problem of its program, so this chooses the most important one. */
    #reportProblem() {
        const [text, code] = [
            [this.schema?.import && IMPORTING, PROBLEM_IMPORTING],
            [this.#executor.quarantine?.problem, PROBLEM_QUERY_SUSPENDED],
        ].find(([text]) => text) ?? [""];
        this.#replica.setProblem(text.replaceAll("\0", ""), this.name, code);
    }
}
