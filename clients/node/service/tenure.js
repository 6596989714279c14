// SPDX-License-Identifier: MIT
/* The replica of a service, from its start in this process to its stop. */
import { join } from "node:path";
import { MeshError, STATUS, errorOf, printError } from "../errors.js";
import { Replica } from "../nodes.js";
import { Machine, SCHEMA_QUERY } from "./machine.js";
import { checkFit, isSame, removals } from "./schema.js";

/* Of the host's own calls: it also has to notice that it is no longer wanted. */
export const ASK_MS = 1000;
const NEEDS_OPERATOR = ["waiting", "mismatch", "diverged", "cannot_apply"];

export const hasOneMember = (peers) =>
    peers.replicas.filter(({ role }) => role !== "none").length === 1;

export class Tenure {
    /* The latest; its signal says whether it has ended. */
    leadership;
    /* The schema in effect when it was last ready; undefined until it is. */
    settled;
    waitsFor = "its replica is starting";
    #definition;
    #machine;
    #replica;
    #problem; // the text of the last event that needs an operator
    #failure;

    constructor(definition, settings) {
        this.#definition = definition;
        this.#machine = new Machine(definition);
        this.#replica = new Replica(settings.peers, settings.name, {
            ...settings.ofReplica,
            key: settings.keyFile,
            state: this.#machine,
            dataDir: join(settings.directory, "log"),
            program: definition.name,
            version: definition.version,
        });
        this.#replica.on("leadership", (leadership) => (this.leadership = leadership));
        this.#replica.on("error", (error) => (this.#failure = error));
        this.#replica.on("logEvent", ({ kind, fatal, text }) => {
            if (NEEDS_OPERATOR.includes(kind)) this.#problem = text;
            // It needs a later version, or another program. replica.json may lag behind that.
            if (kind === "cannot_apply" && !this.#machine.hasStopped)
                this.#failure = errorOf(STATUS.ECONFIG, text);
            else if (!fatal) printError(text);
        });
    }

    stop() {
        return this.#replica.close();
    }

    /* One step towards the schema of this program. Throws if the replica cannot go on. */
    async tend() {
        if (this.#failure) throw this.#failure;
        const { version, schema } = this.#definition;
        const isDue = this.#replica.logStatus().version >= version;
        if (this.settled && !(isDue && this.settled.version < version)) return;

        const view = await this.#look();
        if (!view) return;
        const { inEffect, isSole } = view;
        if (inEffect) this.#checkFit(inEffect, isSole);
        const isBehind = !inEffect || !isSame(inEffect, schema);
        if (isBehind && isDue) await this.#appendSchema(inEffect, isSole);
        else if (inEffect && !(isBehind && isSole)) this.settled = inEffect;
        else this.waitsFor = `version ${version} is not in effect: see \`announcedVersion\``;
    }

    /* By a query, which is linearizable, and works at a witness too. Undefined: no answer. */
    async #look() {
        const isAlone = hasOneMember(this.#replica.peers());
        try {
            const status = () => this.#replica.status(undefined, { timeout: ASK_MS });
            this.waitsFor = this.#problem ?? whyNotReady(await status());
            const { reply } = await this.#replica.read(SCHEMA_QUERY, { timeout: ASK_MS });
            // After the read, so the configuration is the latest.
            const isSole = isAlone && (await status()).logs[0].members.length === 1;
            return { inEffect: JSON.parse(reply), isSole };
        } catch (error) {
            if (!(error instanceof MeshError)) throw error;
            // An impaired member of several still votes, and the others may repair it.
            const isImpaired = [STATUS.EDIVERGED, STATUS.EAPPLY].includes(error.status);
            if (isImpaired && isAlone && this.#problem) throw errorOf(error.status, this.#problem);
            return undefined;
        }
    }

    #checkFit(inEffect, isSole) {
        try {
            checkFit(this.#definition, inEffect, isSole);
        } catch (error) {
            this.#machine.objection = error;
            throw error;
        }
    }

    async #appendSchema(inEffect, isSole) {
        const { name, schema } = this.#definition;
        const entry = isSole ? { schema, sole: true } : { schema };
        try {
            await this.#replica.append(JSON.stringify(entry), { timeout: ASK_MS });
        } catch (error) {
            // Another replica may have been first. The next look shows what has become of it.
            if (!(error instanceof MeshError)) throw error;
        }
        if (!inEffect || !isSole) return;
        this.#replica.snapshot(); // the next program could not replay that entry
        for (const { text } of removals(inEffect, schema))
            printError(`${name} has changed, and discards any data that goes with it: ${text}`);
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
