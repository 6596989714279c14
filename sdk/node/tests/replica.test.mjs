// SPDX-License-Identifier: MIT
// A single replica: its peers file, its logs, its state and its backups. test_node_unit.py says
// how to run this file.

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { beforeEach, test } from "node:test";
import * as zmqnet from "zmqnet";
import { Replica, Stop } from "zmqnet";
import { alpha, client, state, until } from "./support/replicas.mjs";
import { enterScratchDirectory, freeAddress } from "./support/scratch.mjs";

beforeEach(enterScratchDirectory);

test("peers are read and updated, and keys are created", async () => {
    const file = JSON.parse(fs.readFileSync("peers.json"));
    assert.equal(zmqnet.readPeers(file).hash, zmqnet.readPeers("peers.json").hash);
    assert.throws(() => zmqnet.readPeers({ replicas: [{ name: "a", address: "a:70000" }] }), {
        kind: "ECONFIG",
    });
    assert.equal(zmqnet.newKey("spare.key").length, 40);
    assert.throws(() => zmqnet.newKey("spare.key"), { kind: "ESTATE" });

    const replica = new Replica(file, "alpha");
    await assert.rejects(replica.reload());
    replica.updatePeers({
        replicas: [...file.replicas, { name: "bravo", address: "127.0.0.1:1", log: "observer" }],
    });
    assert.deepEqual(
        replica.peers().replicas.map(({ role }) => role),
        ["member", "observer"],
    );
    await replica.close();

    zmqnet.initKeys("peers.json");
    const { security, owners } = zmqnet.readPeers("peers.json");
    assert.deepEqual(
        [security, ...owners.map(({ may }) => may)],
        ["required", undefined, "operate"],
    );
    const keyed = alpha();
    process.chdir("/");
    assert.equal((await keyed.reload()).name, "alpha");
    await keyed.close();
});

test("a replica serves several logs, which calls select by name", async () => {
    const named = (log, more) => ({
        log,
        state: state({ apply: () => log, query: () => log }),
        ...more,
    });
    const replica = alpha({
        logs: [named("jobs", { leases: true }), named("own", { clients: false })],
    });
    for (const log of ["jobs", "own"]) {
        const { reply, index } = await replica.append("x", { log });
        await replica.barrier({ log });
        assert.equal(String(reply), log);
        assert.equal(String((await replica.read("x", { log })).reply), log);
        assert.ok(replica.logStatus(log).appliedIndex >= index);
        await until(() => replica.timings(log).fsync.counts.some((count) => count > 0));
        replica.snapshot(log);
        await until(() => replica.logStatus(log).snapshotIndex >= index);
        await replica.transferLeadership(log);
    }
    const problems = async () => (await replica.status()).logs.map((log) => log.problem);
    replica.setProblem("the migration has failed", "own");
    assert.deepEqual(await problems(), ["", "the migration has failed"]);
    replica.setProblem("", "own");
    assert.deepEqual(await problems(), ["", ""]);
    assert.equal(String((await client().append("x", { log: "jobs" })).reply), "jobs");
    await assert.rejects(client().append("x", { log: "own" }), { kind: "ENOLOG" });
    assert.throws(() => replica.logStatus(), { kind: "ENOLOG" });
    assert.equal((await replica.status()).logs[1].members[0].name, "alpha");
    await replica.close();
});

test("a state on disk gets only the entries that it lacks", async () => {
    let position;
    const applied = [];
    const onDisk = () =>
        state({
            apply({ logId, index, body }) {
                applied.push(String(body));
                position = { logId, index };
            },
            sync: () => position,
        });
    for (const entry of ["one", "two"]) {
        const replica = alpha({ state: onDisk() });
        await replica.append(entry);
        await replica.close();
    }
    assert.deepEqual(applied, ["one", "two"]);
});

test("an entry has a time", async () => {
    let timeUs;
    const replica = alpha({
        state: state({
            apply(entry) {
                timeUs = entry.timeUs;
            },
        }),
    });
    await replica.append("now");
    assert(Number.isSafeInteger(timeUs) && new Date(timeUs / 1000).getFullYear() > 2020);
    await replica.close();
});

test("a program can report that it is not ready", async () => {
    const http = await freeAddress();
    const replica = alpha({ http });
    const isReady = async () => (await fetch(`http://${http}/readyz`)).ok;
    await until(isReady);
    replica.setReady(false);
    replica.logLine("warn", "app.paused");
    assert.equal(await isReady(), false);
    await replica.close();
});

test("a retry that fails here stays unknown", async () => {
    const replica = alpha({
        state: state({
            apply() {
                throw new Stop("why");
            },
        }),
    });
    const retry = await replica.append("x").catch((error) => error);
    await assert.rejects(
        client().append("x", { retry }),
        /The first attempt may have been applied/,
    );
    await replica.close();
    await assert.rejects(replica.append("x", { retry }), {
        name: "Unknown",
        receipt: retry.receipt,
    });
});

// `save` runs in the event loop, so a backup that blocked it would never end.
test("a backup by a replica or by a client can be restored", async () => {
    const last = (text = "") =>
        state({
            apply(entry) {
                text = String(entry.body);
            },
            query: () => text,
            save: () => text,
            load(bytes) {
                text = String(bytes);
            },
        });
    const replica = alpha({ state: last(), dataDir: "data" });
    const asker = client();
    const { index } = await replica.append("kept");
    const indexes = await Promise.all([
        replica.backup("a"),
        asker.backup("b"),
        asker.backup("b", { timeout: 3600000 }),
    ]);
    assert(indexes.every((each) => each >= index));
    await assert.rejects(asker.backup("b", { log: "other" }), { kind: "ENOLOG" });
    await assert.rejects(replica.backup("no/file"), { kind: "ESYSTEM", message: /No such file/ });
    await assert.rejects(replica.backup(7), TypeError);
    await replica.close();

    const ended = ["a", "b"].map((path) =>
        assert.rejects(asker.backup(path), { kind: /ECLOSED|ENEVERSENT/ }),
    );
    await Promise.all([asker.close(), ...ended]);
    for (const restore of ["a", "b"]) {
        const restored = alpha({ state: last(), dataDir: `from-${restore}`, restore });
        assert.equal(String((await restored.read("")).reply), "kept");
        await restored.close();
    }
});

test("a backup has the name of its log and the version of its state", async () => {
    let loaded;
    const versioned = () =>
        state({
            save: ({ version }) => String(version),
            load(saved, { version }) {
                loaded = `${saved} ${version}`;
            },
        });
    const replica = alpha({
        state: versioned(),
        dataDir: "data",
        log: "jobs",
        version: 3,
        announcedVersion: 2,
    });
    await replica.append("x");
    await replica.backup("copy");
    await replica.close();
    const options = { dataDir: "new", log: "config", version: 3, restore: "copy" };
    assert.throws(() => alpha({ state: versioned(), ...options }), /a backup of the log "jobs"/);
    const restored = alpha({ state: versioned(), ...options, restoreOtherLog: true });
    await until(() => loaded === "2 2");
    await restored.close();
});

// Regression: it went on, and the next one had to wait for it.
test("an aborted backup ends", async () => {
    const controller = new AbortController();
    const replica = alpha({
        state: state({
            save() {
                controller.abort();
                return "";
            },
        }),
        dataDir: "data",
    });
    await replica.append("x");
    await assert.rejects(replica.backup("aborted", { signal: controller.signal }), {
        name: "AbortError",
    });
    await replica.backup("next");
    assert(!fs.existsSync("aborted"));
    await replica.close();
});

test("a replica refuses messages while no loop reads them", async () => {
    const refusal = { code: 1, message: /no message handler/ };
    const replica = alpha({ timeout: 60000 });
    try {
        await assert.rejects(replica.send("before"), refusal);
        const sent = replica.send("during");
        for await (const message of replica) {
            message.answer();
            break;
        }
        assert.equal((await sent).have, 1);
        await assert.rejects(replica.send("after"), refusal);
    } finally {
        await replica.close();
    }
});
