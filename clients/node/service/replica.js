// SPDX-License-Identifier: MIT
/* The replica of a service, from its start in this process to its stop. */
import { join } from "node:path";
import { Transactions } from "../arguments.js";
import { CODE_FAILED, MeshError, Refused, STATUS, errorOf, printError } from "../errors.js";
import { Replica } from "../nodes.js";
import { Release, failureOf } from "./deploy.js";
import { Executor, SCHEMA_QUERY } from "./executor.js";
import { LogStore } from "./store.js";

/* The timeout of the replica's own calls. It is short, so that the host soon notices a close(). */
export const ASK_MS = 1000;
export const ABORTED = [STATUS.ENOSPACE, STATUS.EABORTED];
/* Only replicas may send on this channel. It carries the steps of a deploy to the leader. */
const STEPS_CHANNEL = 254;
const STEP_MS = 300000; // ZMQNET_TIMEOUT_MAX_MS
const REVIEW_MS = 1000; // while a migration is pending, or the replica is joining
const NEEDS_OPERATOR = ["waiting", "mismatch", "diverged", "cannot_apply"];
const ROUTINE = ["bootstrapped", "recovered"];
const STATELESS_ROLES = ["witness", "none"];

function transactionsOf(executor, recordsBytesMax) {
    const inStore = (run) => (request, native, log) => {
        const store = new LogStore(native, log);
        try {
            const { code, reply } = run(request, store);
            return { code, reply: Buffer.from(reply) };
        } catch {
            const reply = Buffer.from("the call has thrown something that cannot even be printed");
            return { code: CODE_FAILED, reply };
        } finally {
            store.end();
        }
    };
    return new Transactions(
        inStore((request, store) => executor.execute(request.body, store, request)),
        inStore((query, store) => executor.query(query.body, store)),
        recordsBytesMax,
    );
}

export class RunningReplica {
    /* The latest; its signal says whether it has ended. */
    leadership;
    isReady = false; // it has been, and then stays so
    waitsFor = "its replica is starting";
    schema; // as last read
    #name;
    #executor;
    #release;
    #replica;
    #plan = {};
    #isMember = false; // it keeps the state. A replica that joins does so only later
    #reviewed = {}; // the revision, and the time
    #event; // the text of the last one that needs an operator
    #failure;

    constructor(definition, settings) {
        const { recordsBytesMax, ...options } = settings.ofReplica;
        this.#name = settings.program;
        this.#release = new Release(definition, settings.name);
        this.#executor = new Executor(definition, (name, error) =>
            printError(`${definition.name}: ${name} has failed:`, error),
        );
        this.#replica = new Replica(settings.peers, settings.name, {
            ...options,
            key: settings.keyFile,
            state: transactionsOf(this.#executor, recordsBytesMax),
            dataDir: join(settings.directory, "log"),
            log: this.#name,
            program: this.#name,
            channels: [STEPS_CHANNEL],
        });
        this.#replica.setProblem("the service is starting");
        this.#replica.setReady(false);
        this.#replica.on("leadership", (leadership) => (this.leadership = leadership));
        this.#replica.on("error", (error) => (this.#failure = error));
        this.#replica.on("logEvent", ({ kind, fatal, text }) => {
            if (NEEDS_OPERATOR.includes(kind)) this.#event = text;
            const isQuiet = ROUTINE.includes(kind) && ["warn", "error"].includes(options.logLevel);
            if (!fatal && !isQuiet) printError(text);
        });
        this.#serveMessages();
    }

    stop() {
        return this.#replica.close();
    }

    /* Takes the next step, if one is due. Returns whether it has taken one. Throws if the replica
     * cannot continue. */
    async tend() {
        if (this.#failure) throw this.#failure;
        if (!this.#isReviewDue()) return false;
        try {
            await this.#review();
            const { leader } = this.#replica.logStatus();
            if (!this.#plan.step || !leader) return false;
            const message = JSON.stringify({ ...this.#plan.step, service: this.#name });
            await this.#replica.ask(leader, message, { channel: STEPS_CHANNEL, timeout: ASK_MS });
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
            ? this.schema.version < this.#executor.definition.version
            : this.#replica.logStatus().records > 0;
        return isPending && performance.now() > at + REVIEW_MS;
    }

    async #review() {
        const [replica, { revision }] = [this.#replica, this.#executor];
        const status = () => replica.status(undefined, { timeout: ASK_MS });
        if (!this.isReady && !this.#plan.waitsFor)
            this.waitsFor = this.#event ?? whyNotReady(await status());
        const schema = JSON.parse((await replica.read(SCHEMA_QUERY, { timeout: ASK_MS })).reply);
        // After the read, so that the configuration is at least as new as the schema.
        const { members } = (await status()).logs[0];
        const names = members
            .filter(({ role }) => !STATELESS_ROLES.includes(role))
            .map((m) => m.name);
        const plan = this.#release.plan(schema, names);
        if (plan.problem && plan.problem !== this.#plan.problem)
            printError(`${this.#name}: ${plan.problem}`);
        this.#plan = plan;
        this.#reviewed = { revision, at: performance.now() };
        this.schema = schema;
        this.#isMember = names.includes(replica.name);
        this.waitsFor = plan.waitsFor;
        replica.setProblem((plan.problem ?? plan.waitsFor ?? "").replaceAll("\0", ""));
        if (this.isReady || plan.waitsFor) return;
        replica.setReady(true);
        this.isReady = true;
    }

    async #serveMessages() {
        for await (const message of this.#replica) {
            try {
                if (message.channel === STEPS_CHANNEL) await this.#relay(JSON.parse(message.body));
                message.answer();
            } catch (error) {
                message.refuse(1, error.message);
            }
        }
    }

    /* At the leader: runs a step for another replica, or for this one. */
    async #relay(step) {
        if (step.service !== this.#name)
            throw errorOf(
                STATUS.ENOLOG,
                `this replica runs ${this.#name}, and not ${step.service}`,
            );
        try {
            await this.#replica.append(this.#executor.entryOf(step), { timeout: STEP_MS });
        } catch (error) {
            const isAborted = ABORTED.includes(error.status);
            const what = isAborted
                ? `the step ${step.step} has failed, and nothing was changed: `
                : "";
            const failure = failureOf(step, what + error.message);
            if (!failure || !(isAborted || error.code === CODE_FAILED)) throw error;
            await this.#replica.append(this.#executor.entryOf(failure));
        }
    }
}

function whyNotReady(status) {
    const down = status.peers.filter(({ why }) => why).map(({ name, why }) => `${name} (${why})`);
    if (down.length === 0) return "its replica is catching up; `zmqnet status` shows how far it is";
    return (
        `it does not reach ${down.join(", ")}. ` +
        "It needs a majority of the replicas, and all of them for its very first start"
    );
}
