// SPDX-License-Identifier: MIT
/* The replica of one or more services, from its start in this process to its stop. */
import { join } from "node:path";
import { Transactions } from "../arguments.js";
import { CODE_FAILED, MeshError, Refused, STATUS, errorOf, printError } from "../errors.js";
import { Replica } from "../nodes.js";
import { Release, failureOf } from "./deploy.js";
import { ABORTED, Executor, SCHEMA_QUERY } from "./executor.js";
import { Store } from "./store.js";
import { Runner } from "./tasks.js";
import { withExcuse } from "./watchdog.js";

/* The timeout of the replica's own calls. It is short, so that the host soon notices a close(). */
export const ASK_MS = 1000;
/* Only replicas may send on this channel. It carries steps to the leader. */
const STEPS_CHANNEL = 254;
export const STEP_MS = 300000; // ZMQNET_TIMEOUT_MAX_MS
const REVIEW_MS = 1000; // while a migration or an import is pending, or the replica is joining
export const STARTING = "the service is starting";
const PROBLEM_PROGRAM = 27; // ZMQNET_PROBLEM_PROGRAM
const PROBLEM_QUERY_SUSPENDED = 28; // ZMQNET_PROBLEM_QUERY_SUSPENDED
const PROBLEM_STARTING = 41; // ZMQNET_PROBLEM_STARTING
const ROUTINE = ["bootstrapped", "recovered"];
const STATELESS_ROLES = ["witness", "none"];
const NO_HANDLER =
    "this replica has no message handler. To call its replicated log, " +
    "use `zmqnet send --ordered`, or ordered=1 over HTTP";

function transactionsOf(executor, runner, { definition, isPaused, recordsBytesMax }) {
    const inStore = (run) => (request, native, log) => {
        const store = new Store(native, log);
        try {
            const { code, reply } = withExcuse(true, () => run(request, store));
            return code === 0 ? reply : { code, reply };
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
        runner,
        functions: definition.functions,
        isPaused,
        recordsBytesMax,
    });
}

export class RunningReplica {
    isReady = false; // it has been, and then stays so
    waitsFor = STARTING; // a step of the deploy. The health report has all other reasons
    #services;
    #replica;
    #failure;

    /* `hosted` are the services of the Host. */
    constructor(hosted, settings) {
        const names = hosted.map(({ program }) => program);
        this.#services = hosted.map(
            (one) =>
                new RunningService(
                    one,
                    new Release(one.definition, settings.name, names, one.isPaused),
                ),
        );
        const options = settings.ofReplica;
        this.#replica = new Replica(settings.peers, settings.name, {
            ...options,
            key: settings.keyFile,
            logs: this.#services.map((service) => service.logIn(join(settings.directory, "log"))),
            channels: [STEPS_CHANNEL],
        });
        this.#replica.setReady(false);
        for (const service of this.#services) service.start(this.#replica);
        this.#replica.on("leadership", (leadership) => {
            this.service(leadership.log).leadership = leadership;
        });
        this.#replica.on("error", (error) => (this.#failure = error));
        this.#replica.on("logEvent", ({ kind, fatal, text }) => {
            const isQuiet = ROUTINE.includes(kind) && ["warn", "error"].includes(options.logLevel);
            if (!fatal && !isQuiet) printError(text);
        });
        this.#serveMessages();
    }

    service(name) {
        return this.#services.find((service) => service.name === name);
    }

    health(options) {
        return this.#replica.health(options);
    }

    get schemas() {
        const known = this.#services.filter(({ schema }) => schema);
        return Object.fromEntries(known.map(({ name, schema }) => [name, schema]));
    }

    beginStop() {
        for (const { runner } of this.#services) runner.beginStop();
    }

    /* The replica serves until the tasks have ended, because they may make calls. */
    async stop() {
        await Promise.all(this.#services.map(({ runner }) => runner.stop()));
        await this.#replica.close();
    }

    /* Takes the steps that are due. Returns whether it has taken one. Throws if the replica cannot
     * continue. */
    async tend() {
        if (this.#failure) throw this.#failure;
        const progress = await Promise.all(this.#services.map((service) => service.tend()));
        if (!this.isReady) this.#checkReadiness();
        if (this.isReady) for (const service of this.#services) service.startWork();
        return progress.includes(true);
    }

    /* The log of a new service starts only when all replicas have opened it. The replica must not
     * wait for that, because a rolling deploy would then never reach the other replicas. */
    #checkReadiness() {
        const members = Object.values(this.schemas).flatMap((s) => Object.values(s.members));
        const waiting = this.#services.filter(({ isReady }) => !isReady);
        const needed = waiting.find(
            ({ name, schema }) =>
                schema || members.every(({ services }) => services?.includes(name)),
        );
        if (needed) {
            this.waitsFor = (this.#services.length > 1 ? `${needed.name}: ` : "") + needed.waitsFor;
            return;
        }
        for (const { name } of waiting)
            printError(`${name} will take calls when all replicas run a release that opens it`);
        this.#replica.setReady(true);
        this.isReady = true;
    }

    async #serveMessages() {
        // Without waiting, so that the migration of one service does not delay the other services.
        for await (const message of this.#replica) this.#serve(message);
    }

    async #serve(message) {
        try {
            if (message.channel !== STEPS_CHANNEL) return message.refuse(1, NO_HANDLER);
            await this.#relay(JSON.parse(message.body));
            message.answer();
        } catch (error) {
            message.refuse(1, error.message);
        }
    }

    #relay(step) {
        const service = this.service(step.service);
        if (service) return service.runStep(step);
        const names = this.#services.map(({ name }) => name).join(", ");
        throw errorOf(STATUS.ENOLOG, `this replica runs ${names}, and not ${step.service}`);
    }
}

/* One service at the running replica. */
class RunningService {
    name;
    /* The latest; its signal says whether it has ended. */
    leadership;
    isReady = false; // it has been, and then stays so
    waitsFor = STARTING; // a step of the deploy. The health report has all other reasons
    schema; // as last read
    runner;
    #hosted;
    #executor;
    #release;
    #replica;
    #plan = { waitsFor: STARTING };
    #isMember = false; // it keeps the state. A replica that joins does so only later
    #reviewed = {}; // the revision, and the time
    #hasStartedWork = false;
    #lastStep = Promise.resolve();

    constructor(hosted, release) {
        this.name = hosted.program;
        this.#hosted = hosted;
        this.#release = release;
        this.#executor = new Executor(
            hosted.definition,
            (name, error) => printError(`${hosted.definition.name}: ${name} has failed:`, error),
            hosted.runTimeout,
        );
        this.#executor.onImport = (text) => printError(`${this.name}: ${text}`);
        this.runner = new Runner(hosted.definition, hosted.taskCaller);
    }

    /* The options of its log. */
    logIn(dataDir) {
        const { program, replace, restore, restoreAsCopy, backups } = this.#hosted;
        const state = transactionsOf(this.#executor, this.runner, this.#hosted);
        return { state, dataDir, log: program, program, replace, restore, restoreAsCopy, backups };
    }

    start(replica) {
        this.#replica = replica;
        this.#reportProblem();
        if (this.#hosted.isPaused)
            printError(`${this.name}: timers and tasks are paused in this process`);
    }

    /* Does nothing before the release has taken effect. */
    startWork() {
        if (!this.isReady || this.#hasStartedWork) return;
        this.#hasStartedWork = true;
        this.#hosted.whenImported().then(() => this.runner.startWork());
    }

    get #leader() {
        return this.#replica.logStatus(this.name).leader;
    }

    async #read(query) {
        const { reply } = await this.#replica.read(query, { log: this.name, timeout: ASK_MS });
        return JSON.parse(reply);
    }

    #append(step, timeout = undefined) {
        return this.#replica.append(this.#executor.entryOf(step), { log: this.name, timeout });
    }

    /* Whether the replica leads, and its release has taken effect. */
    get isLeading() {
        return this.isReady && this.leadership?.signal.aborted === false;
    }

    /* To the leader, wherever it is. */
    async #sendStep(step) {
        const leader = this.#leader;
        if (!leader) throw errorOf(STATUS.ENOLEADER, "there is no leader");
        const message = JSON.stringify({ ...step, service: this.name });
        await this.#replica.ask(leader, message, { channel: STEPS_CHANNEL, timeout: ASK_MS });
    }

    /* ---- the steps of a deploy ---- */

    /* As RunningReplica.tend(). */
    async tend() {
        this.#reportProblem();
        if (!this.#isReviewDue()) return false;
        try {
            await this.#review();
            if (!this.#plan.step) return false;
            await this.#sendStep(this.#plan.step);
            return true;
        } catch (error) {
            if (!(error instanceof MeshError) || error.status === STATUS.ECONFIG) throw error;
            if (error instanceof Refused) this.waitsFor += `: ${error.message}`;
            return false; // an outage, or a long migration
        }
    }

    #isReviewDue() {
        const { revision, at } = this.#reviewed;
        if (!this.isReady || this.#plan.step || this.#executor.revision !== revision) return true;
        const isPending = this.#isMember
            ? this.schema.version < this.#executor.definition.version || this.schema.import
            : this.#replica.logStatus(this.name).records > 0;
        return isPending && performance.now() > at + REVIEW_MS;
    }

    async #review() {
        const [replica, { revision }] = [this.#replica, this.#executor];
        const schema = await this.#read(SCHEMA_QUERY);
        // After the read, so that the configuration is at least as new as the schema.
        const { logs } = await replica.status(undefined, { timeout: ASK_MS });
        const { members } = logs.find(({ name }) => name === this.name);
        const names = members
            .filter(({ role }) => !STATELESS_ROLES.includes(role))
            .map((m) => m.name);
        const plan = this.#release.plan(schema, names);
        if (plan.problem && plan.problem !== this.#plan.problem)
            printError(`${this.name}: ${plan.problem}`);
        this.#plan = plan;
        this.#reviewed = { revision, at: performance.now() };
        this.schema = schema;
        this.#isMember = names.includes(replica.name);
        this.waitsFor = plan.waitsFor;
        this.#reportProblem();
        if (!plan.waitsFor) this.isReady = true;
    }

    /* A log has room for one problem of its program, so this chooses the most important one. */
    #reportProblem() {
        const [text, code] = [
            [this.#plan.problem, PROBLEM_PROGRAM],
            [this.#plan.waitsFor, PROBLEM_STARTING],
            [this.#executor.quarantine?.problem, PROBLEM_QUERY_SUSPENDED],
        ].find(([text]) => text) ?? [""];
        this.#replica.setProblem(text.replaceAll("\0", ""), this.name, code);
    }

    /* At the leader: runs a step for another replica, or for this one. Steps run one at a time, so
     * that the failure of a migration is stored before a repeated request could run it again. */
    runStep(step) {
        const done = this.#lastStep.then(() => this.#runStep(step));
        this.#lastStep = done.catch(() => {});
        return done;
    }

    async #runStep(step) {
        try {
            await this.#append(step, STEP_MS);
        } catch (error) {
            const isAborted = ABORTED.includes(error.status);
            const what = isAborted
                ? `the step ${step.step} has failed, and nothing was changed: `
                : "";
            const failure = failureOf(step, what + error.message);
            if (!failure || !(isAborted || error.code === CODE_FAILED)) throw error;
            await this.#append(failure);
        }
    }
}
