// SPDX-License-Identifier: MIT
// Managed clusters: what is particular to Node.js. The conformance suite has the rest.

import assert from "node:assert/strict";
import { once } from "node:events";
import * as fs from "node:fs";
import { beforeEach, test } from "node:test";
import { inspect } from "node:util";
import { Worker } from "node:worker_threads";
import { Client, Cluster, HasData, NeverSent, Replica, open, service } from "zmqnet";
import { alpha, serve, until } from "./support/replicas.mjs";
import { enterScratchDirectory, freeAddress } from "./support/scratch.mjs";
import { oneTea, shop } from "./support/shop.mjs";

const patient = { timeout: 60000 };

beforeEach(enterScratchDirectory);

class Words {
    all = [];
    apply({ body }) {
        this.all.push(String(body));
    }
    query() {
        return this.all.join(" ");
    }
    save() {
        return JSON.stringify(this.all);
    }
    load(saved) {
        this.all = JSON.parse(saved);
    }
}

test("operations block neither the event loop nor its thread pool", async () => {
    fs.mkdirSync("shop.data", 0o700);
    const cluster = new Cluster("shop.data");
    const waits = Array.from({ length: 8 }, () => cluster.wait(patient));
    await assert.rejects(cluster.wait({ timeout: 1 }), NeverSent);
    await fs.promises.readdir(".");
    const s = await open(shop(), patient);
    await Promise.all(waits);
    await s.close();
});

test("a worker thread may be terminated during an operation", async () => {
    fs.mkdirSync("shop.data", 0o700);
    const worker = new Worker(new URL("programs/waiting_thread.mjs", import.meta.url));
    await once(worker, "message");
    await worker.terminate();
    // The operation ends now, and has nobody to report to.
    const s = await open(shop(), patient);
    await s.cluster.wait(patient);
    assert.equal(await s.add(oneTea), 1);
    await s.close();
});

test("a reachable replica is created before or after its start", async () => {
    const reachable = async (name) => {
        const listen = (await freeAddress()).replace("127.0.0.1", "0.0.0.0");
        const options = { ...patient, awaitSetUp: true, listen, state: new Words() };
        return new Replica(new Cluster(name), name, options);
    };
    const first = await reachable("first");
    await until(() => first.clusterState() === "not_set_up");
    await first.cluster.create(patient);

    await new Cluster("second").create();
    const second = await reachable("second");

    const listed = alpha({ listen: "0.0.0.0", state: new Words() });
    await until(() => listed.logStatus().awaitsSetUp);
    await listed.cluster.create(patient);

    for (const replica of [first, second, listed]) {
        await replica.append("tea");
        assert.equal(String((await replica.read("")).reply), "tea");
        await replica.close();
    }
});

test("a replica joins, and is then created again", async () => {
    const start = async (name) => {
        const options = { ...patient, create: true, listen: await freeAddress() };
        const cluster = new Cluster(name);
        const replica = new Replica(cluster, name, { ...options, state: new Words() });
        await replica.cluster.wait(patient);
        await replica.append(name);
        return replica;
    };
    const [first, second] = [await start("alpha"), await start("bravo")];
    const client = new Client(new Cluster("bravo"), patient);
    const token = await first.cluster.invite(patient);
    await assert.rejects(second.cluster.join(token, patient), HasData);
    assert.equal(second.clusterState(), "member");

    const ended = once(second, "error");
    await second.cluster.join(token, { ...patient, name: "charlie", setAside: true });
    assert.equal((await ended)[0].kind, "EREOPEN");
    assert.throws(() => second.clusterState(), { kind: "EREOPEN" });
    await second.close();

    const state = new Words();
    const joined = new Replica(new Cluster("bravo"), null, { ...patient, state });
    await joined.cluster.wait(patient);
    await joined.barrier();
    assert.deepEqual([joined.name, state.all], ["charlie", ["alpha"]]);
    assert.equal(String((await client.read("")).reply), "alpha");
    await Promise.all([client.close(), joined.close(), first.close()]);
});

test("machines without a log exchange messages with a granted client", async () => {
    const options = async (more) => ({ ...patient, listen: await freeAddress(), ...more });
    const first = new Replica(new Cluster("alpha"), "alpha", await options({ create: true }));
    serve(first);
    await first.cluster.wait(patient);
    await first.cluster.grant("app", "send", "app.json", patient);
    const client = new Client("app.json", patient);
    assert.equal((await client.send("hello")).have, 1);

    const ofSecond = await options({ join: await first.cluster.invite(patient) });
    let second;
    const start = () => {
        second = new Replica(new Cluster("bravo"), "bravo", ofSecond);
        serve(second);
        second.on("error", (error) => {
            assert.equal(error.kind, "EREOPEN");
            second.close().then(start);
        });
    };
    start();
    await second.cluster.wait(patient);
    await until(() => client.peers().replicas.length === 2);
    assert.deepEqual(Object.keys((await client.send("hello")).deliveries).sort(), [
        "alpha",
        "bravo",
    ]);
    await Promise.all([client.close(), second.close(), first.close()]);
});

test("no error and no handle shows a token", async () => {
    const first = await open(shop(), { ...patient, listen: await freeAddress() });
    const token = await first.cluster.invite(patient);
    const mistyped = token.slice(0, -4);
    const hasNoToken = (value) => {
        const text = inspect(value, { depth: Infinity, showHidden: true });
        assert.ok(!text.includes(token.slice(10, 30)), text);
        return true;
    };
    const other = { dataDir: "other" };
    await assert.rejects(open(shop(), token), hasNoToken);
    await assert.rejects(open(shop(), { ...other, join: [token] }), hasNoToken);
    await assert.rejects(open(shop(), { ...other, join: mistyped }), hasNoToken);
    await assert.rejects(first.cluster.join({ token }), hasNoToken);
    await assert.rejects(first.cluster.join(`${token}\0`), hasNoToken);
    await assert.rejects(first.cluster.join(mistyped), hasNoToken);

    fs.unlinkSync("peers.json");
    const listen = await freeAddress();
    const second = await open(shop(), { ...other, name: "bravo", join: token, listen });
    hasNoToken(second);
    await Promise.all([second.close(), first.close()]);
});

test("mistakes with a cluster get clear errors", async () => {
    const definition = { name: "Map", state: () => ({}), queries: { cluster: () => 1 } };
    assert.throws(() => service(definition), /`cluster` is reserved/);
    assert.throws(() => alpha({ awaitSetUp: true }), /`awaitSetUp` is not an option here/);

    const cluster = new Cluster("nothing");
    await assert.rejects(cluster.meet("alpha"), /`addresses` must be an array of 1 to 16/);
    await assert.rejects(cluster.grant("app", "write", "app.json"), /`right` must be one of/);
    await assert.rejects(cluster.recover("last.backup"), /the options must be an object/);
    await assert.rejects(cluster.rotate(), { kind: "ECONFIG" });

    const usesPeers = { kind: "ECONFIG", message: /uses the peers file .*peers.json/ };
    const s = await open(shop(), { ...patient, name: "alpha" });
    await assert.rejects(s.cluster.invite(), usesPeers);
    await s.close();
    const replica = alpha();
    assert.equal(replica.clusterState(), "unmanaged");
    await assert.rejects(replica.cluster.invite(), usesPeers);
    await replica.close();
});
