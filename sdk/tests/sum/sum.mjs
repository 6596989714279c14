// SPDX-License-Identifier: MIT
/* The service of test_scenarios.py, which describes it, in Node.js. */
import { createInterface } from "node:readline";
import { MeshError, Refused, Replica, Stop } from "zmqnet";

const { env } = process;
const numberOf = (variable) => (env[variable] ? Number(env[variable]) : undefined);

class Sum {
    sum = 0;

    apply({ body, version }) {
        if (String(body) === "increment") {
            if (env.FAILS) throw new Stop("the disk is full");
            if (env.REFUSES) throw new Refused(403, "no more");
            this.sum += 1 + (numberOf("SKEW") ?? 0);
        } else if (String(body) === "double" && version >= 2) {
            this.sum *= 2;
        } else {
            throw new Refused(404, "no such entry");
        }
        return "done";
    }

    query(body) {
        const text = String(this.sum);
        return String(body) === "later" ? new Promise((done) => setImmediate(done, text)) : text;
    }

    save() {
        return String(this.sum);
    }

    load(saved) {
        this.sum = Number(saved);
    }

    digest() {
        return this.sum;
    }
}

const [name, dataDir] = process.argv.slice(2);
const replica = new Replica("peers.json", name, {
    state: new Sum(),
    dataDir,
    key: env.KEY,
    program: "sum",
    version: numberOf("VERSION"),
    announcedVersion: numberOf("ANNOUNCED"),
    replace: Boolean(env.REPLACE),
    restore: env.RESTORE,
    stopSnapshotTimeout: env.NO_SNAPSHOT ? 0 : undefined,
});
replica.on("peer", ({ name, state }) => console.log("peer", name, state));
replica.on("logEvent", ({ kind, text }) => console.log("event", kind, text));
replica.on("leadership", ({ term, signal }) => {
    console.log(`leads ${term}`);
    signal.addEventListener("abort", () => console.log("leads 0"));
});

async function answerMessages() {
    for await (const message of replica)
        if (String(message.body) === "refuse") message.refuse(42, "no thanks");
        else message.answer(name);
}

async function run(verb, body, peer) {
    if (verb === "append") return `0 ${(await replica.append(body, { timeout: 60000 })).reply}`;
    if (verb === "read") return `0 ${(await replica.read(body)).reply}`;
    if (verb === "ask") return `0 ${(await replica.ask(peer, body)).reply}`;
    if (verb === "send") {
        const { have, of } = await replica.send(body);
        return `${have} of ${of}`;
    }
    const { version, stoppedIndex, diverged } = replica.logStatus();
    return `version ${version} stopped ${Number(stoppedIndex !== 0)} diverged ${Number(diverged)}`;
}

function describe(error) {
    if (!(error instanceof MeshError)) throw error;
    return error instanceof Refused ? `${error.code} ${error.text}` : error.kind;
}

answerMessages();
console.log("ready", name);
for await (const line of createInterface({ input: process.stdin }))
    console.log("=", await run(...line.split(" ")).catch(describe));
await replica.close();
