// SPDX-License-Identifier: MIT
/* Never runs: `tsc --strict` has to accept it, which needs an error at each marked line. */
import { Client, Cluster, HasData, MeshError, Replica, State, Unknown } from "zmqnet";

const state: State = { apply: ({ term }) => String(term), save: () => "", load() {} };
const replica = new Replica("peers.json", "alpha", { state, logs: [{ log: "jobs", state }] });
const client = new Client({ replicas: [] }, { via: "alpha" });

replica.on("leadership", ({ term, signal }) => term > 0 && signal.aborted);
replica.on("error", (error: MeshError) => error.kind);
for await (const message of replica) message.answer(message.body);
try {
    await client.append("x", { signal: AbortSignal.timeout(1000) });
} catch (error) {
    if (error instanceof Unknown) await client.append("x", { retry: error });
}
(await client.backup("last.copy", { log: "jobs", timeout: 3600000 })).toFixed();
for await (const { hash } of client.watch("x", { refusals: true }))
    (await replica.read(hash, { knownHash: hash })).hash.length;
await replica.watch("x").return();

const cluster = new Cluster("alpha");
const machine = new Replica(cluster, null, { state, create: true, join: process.env.TOKEN });
new Client(cluster, { timeout: 1000 });
await machine.cluster.join(await cluster.invite({ role: "observer" })).catch((error) => {
    if (error instanceof HasData) return machine.clusterState() === "member";
});
(await cluster.recover({ backup: "last.copy" })).text.length;

// @ts-expect-error: only a machine of a managed cluster can join
new Replica("peers.json", "alpha", { join: "" });
// @ts-expect-error: no such right
cluster.grant("app", "write", "app.json");
// @ts-expect-error: only a query can block
client.append("x", { knownHash: "" });
// @ts-expect-error: misspelt
replica.apend("x");
// @ts-expect-error: no such quorum
client.send("x", { quorum: "half" });
// @ts-expect-error: only the event "leadership" has a term
client.on("peer", ({ term }) => term);
// @ts-expect-error: the term is a number
replica.on("leadership", ({ term }) => term.length);
// @ts-expect-error: `apply` may not be async
new Replica("peers.json", "alpha", { state: { ...state, apply: async () => "" } });
