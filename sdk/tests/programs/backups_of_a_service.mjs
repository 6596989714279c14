// SPDX-License-Identifier: MIT
/* usage: backups_of_a_service.mjs option|variable. test_service_backups.py has the same in Python. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster, enqueue, open, openBackup, service, setTimer, table } from "zmqnet";

const definition = {
    name: "Notes",
    state: () => ({ notes: table() }),
    commands: {
        put({ key, text }) {
            this.notes.set(key, text);
            setTimer(key, 0, "drop", { key });
            enqueue("mark");
        },
        drop({ key }) {
            this.notes.delete(key);
        },
    },
    queries: {
        get({ key }) {
            return this.notes.get(key) ?? null;
        },
    },
    tasks: { mark: () => writeFileSync("marked", "") },
};
const Notes = service(definition);

for (const backups of ["backups", {}, { dir: "b", every: 1500 }, { dir: "b", often: 1 }])
    await assert.rejects(open(Notes, { backups }), TypeError);

const backups =
    process.argv[2] === "option" ? { dir: "backups", every: 1000, keep: 500 } : undefined;
const notes = await open(Notes, { name: "alpha", backups, paused: true, timeout: 60000 });
await notes.put({ key: "a", text: "kept" });
assert.equal(await notes.operator.machineName(), "alpha");
const newest = () => {
    const names = existsSync("backups") ? readdirSync("backups") : [];
    return `backups/${names
        .filter((name) => name.startsWith("Notes-alpha-"))
        .sort()
        .at(-1)}`;
};
const logStatus = async () => (await notes.client.status("alpha")).logs[0];
const { appliedIndex } = await logStatus();
while ((await logStatus()).backupIndex < appliedIndex) await sleep(10);
await notes.close();
const [listed] = await notes.operator.backups();
assert.ok(listed.path.endsWith(newest()) && listed.index >= appliedIndex);
assert.equal(listed.size, readFileSync(newest()).length);

const before = readFileSync(newest());
const backup = openBackup(Notes, newest());
await sleep(0);
assert.equal(backup.get({ key: "a" }), "kept");
assert.throws(() => backup.drop({ key: "a" }), /a backup is read-only/);
assert.ok(!existsSync("marked") && before.equals(readFileSync(newest())));

const Renamed = service({ ...definition, name: "Renamed" });
assert.throws(() => openBackup(Renamed, newest()), /is a backup of Notes/);
assert.equal(openBackup(Renamed, newest(), { program: "Notes" }).get({ key: "a" }), "kept");
before[before.length - 20] ^= 1;
writeFileSync("corrupt", before);
for (const path of ["corrupt", "missing"])
    assert.throws(() => openBackup(Notes, path), /cannot be read as a backup/);

const isForeign = async ({ operator }) =>
    (await operator.backups()).find(({ path }) => path === listed.path).isForeign;
assert.equal(listed.isForeign, false);
await new Cluster("other").create();
const other = await open(Notes, { dataDir: "other", backups, paused: true, timeout: 60000 });
const name = await other.operator.machineName();
assert.ok((await other.health()).members.some((member) => member.name === name));
assert.equal(await isForeign(other), true);
await other.cluster.recover({ backup: listed.path });
assert.equal(await isForeign(other), false);
await other.close();
console.log("the end");
