// SPDX-License-Identifier: MIT
// Migrations, and the tools that try them, without a log. test_node_upgrades.py has the rollouts
// with replicas, and test_node_unit.py says how to run this file.

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { beforeEach, test } from "node:test";
import { pathToFileURL } from "node:url";
import { context, enqueue, index, open, openBackup, rehearse, setTimer, table } from "zmqnet";
import { checkUpgrades, sandbox } from "zmqnet/testing";
import { enterScratchDirectory } from "./support/scratch.mjs";
import { command, define, fails, look, rows, withTable } from "./support/scripted.mjs";
import { oneTea, shop, tea } from "./support/shop.mjs";

beforeEach(enterScratchDirectory);

const none = () => ({});
const migrating = (run, options, more = none) =>
    withTable(options, more, { migrations: { 2: run } });

function filled(definition, ...values) {
    const box = sandbox(definition);
    command(box, (s) => values.forEach((value, key) => s.t.set(key, value)));
    return box;
}

function saved(box) {
    box.save("saved.json");
    return fs.readFileSync("saved.json", "utf8");
}

// pytest: quick
test("all pending migrations take effect, or none does", () => {
    const Old = withTable({}, () => ({ log: [], old: table() }));
    const New = (parse) =>
        withTable({}, () => ({ log: table() }), {
            migrations: {
                2(data) {
                    const notes = [...data.fields.get("log"), ...data.table("old").values()];
                    notes.forEach((note, i) => data.createTable("log").set(i, note));
                    data.fields.delete("log");
                    data.dropTable("old");
                },
                3: (data) => data.table("t").update(({ price }) => ({ price: parse(price) })),
            },
        });
    const old = filled(Old, { price: "15" }, { price: "n/a" });
    command(old, (s) => (s.log.push("a"), s.old.set(1, "b")));
    const before = saved(old);
    assert.throws(
        () => old.upgrade(New(BigInt)),
        ({ name, message, cause }) =>
            name === "Failed" &&
            /migration 3.*SyntaxError.*\(at t\[1\]\)/.test(message) &&
            cause instanceof SyntaxError,
    );
    assert.equal(saved(old), before);
    command(old, (s) => s.log.push("c"));

    const Corrected = New((price) => Number(price) || 9);
    const next = old.upgrade(Corrected).upgrade(Corrected);
    assert.deepEqual(rows(next), { 0: { price: 15 }, 1: { price: 9 } });
    assert.deepEqual(
        look(next, (s) => [...s.log.values()]),
        ["a", "c", "b"],
    );
    assert.doesNotMatch(saved(next), /"old"/);
    assert.throws(() => command(old, none), { code: 501 });
    assert.throws(() => next.upgrade(Old), { kind: "ECONFIG", message: /version 3/ });
    const Late = withTable({}, none, { migrations: { 3() {} } });
    assert.throws(() => sandbox(Old).upgrade(Late), { kind: "ECONFIG", message: /migration 2/ });
    assert.match(saved(sandbox(New(assert.fail))), /"version":3/);
});

test("a migration sees exactly what is stored", () => {
    const state = () => ({ n: 5, m: 0 });
    const options = { defaults: { b: 1 }, storedAs: { name: "stored" } };
    const exact = { big: 2n ** 70n, zero: -0, map: new Map([[NaN, new Date(1)]]), $set: 1 };
    const old = filled(withTable(options, state), { name: "x" }, exact);
    command(old, (s) => (s.m = undefined));
    let seen;
    const next = old.upgrade(
        migrating(
            (data) => {
                seen = [[...data.fields], [...data.table("t")], data.table("missing").size];
                data.table("t").update((row) => row);
                data.renameTable("missing", "t");
                data.dropTable("missing");
            },
            options,
            state,
        ),
    );
    const stored = [{ stored: "x" }, exact].map((row, key) => [key, row]);
    assert.deepEqual(seen, [[["m", undefined]], stored, 0]);
    assert.deepEqual(rows(next), { 0: { name: "x", b: 1 }, 1: { ...exact, b: 1 } });
    assert.doesNotMatch(saved(next), /"b":1|"name":"n"/);
});

test("a mistake in a migration is explained", () => {
    const old = filled(
        withTable({}, () => ({ u: table(), n: 0 })),
        { a: 1 },
    );
    command(old, (s) => (s.u.set(1, 1), (s.n = 1)));
    let kept;
    for (const [run, message] of [
        [
            function () {
                this.t.clear();
            },
            /cannot use this.t.*Use its argument/,
        ],
        [(data) => data.table("t").update((row) => void row.a++), /must return the row/],
        [(data) => data.table("t").update(async (row) => row), /cannot wait/],
        [(data) => data.table("t").deleteWhere(async () => false), /cannot wait/],
        [() => Promise.resolve(), /cannot wait/],
        [(data) => (data.fields.n = 2), /n would store nothing/],
        [(data) => data.renameTable("t", "u"), /both have rows/],
        [(data) => data.table("t").set(1, "x".repeat(1 << 20)), /t\[1\] has \d+ bytes/],
        [(data) => data.fields.set("t", 1), /data.fields.delete\("t"\)/],
        [(data) => (kept = data).table(undefined), /not the stored name of a table/],
        [() => context(), /has no context/],
    ])
        fails(() => old.upgrade(migrating(run)), message);
    assert.throws(() => kept.table("t").size, /only while/);
});

test("data that a release lacks keeps its name and stays in exports", () => {
    const old = filled(
        withTable({}, () => ({ n: 0, never: 0, u: table() })),
        1,
    );
    command(old, (s) => (s.n++, s.u.set(1, 2)));
    const rename = (data) => data.renameTable("u", "v");
    const next = old.upgrade(migrating(rename));
    const { fields } = JSON.parse(saved(next).split("\n")[0]);
    assert.deepEqual(Object.keys(fields).sort(), ["n", "t", "v"]);
    assert.match(saved(next), /"table":"v","key":1,"value":2/);
    const reusing = migrating(rename, {}, () => ({ v: 0 }));
    assert.throws(() => next.upgrade(reusing), /S.v is stored as a table.*in a migration/);
});

test("a customer who skips a release gets the same data", () => {
    const migrations = {
        2(data) {
            const seen = new Set();
            data.table("t").deleteWhere(({ serial }) => seen.size === seen.add(serial).size);
        },
        3(data) {
            data.table("t").update(({ price = "0", ...row }) => ({ ...row, cents: 100 * price }));
            data.renameTable("added", "renamed");
        },
    };
    const Second = migrating(migrations[2], { defaults: { price: "0" } }, () => ({
        added: table(),
    }));
    const Third = withTable(
        {},
        (t) => ({ renamed: table(), bySerial: index(t, ["serial"], { unique: true }) }),
        { migrations },
    );
    const first = () =>
        filled(withTable(), { serial: 4, price: "4" }, { serial: 4 }, { serial: 5 });
    const skipping = first().upgrade(Third);
    assert.equal(saved(skipping), saved(first().upgrade(Second).upgrade(Third)));
    assert.deepEqual(rows(skipping), { 0: { serial: 4, cents: 400 }, 2: { serial: 5, cents: 0 } });
    assert.throws(() => command(skipping, (s) => s.t.set(3, { serial: 5 })), { code: 409 });
});

test("a refused release leaves no trace", () => {
    const release = (email) =>
        withTable({ defaults: { email } }, (t) => ({ i: index(t, ["email"], { unique: true }) }));
    const old = filled(withTable(), { name: "ada" }, { name: "bob" });
    const before = saved(old);
    assert.throws(() => old.upgrade(release("")), /email must be unique in t/);
    assert.equal(saved(old), before);
    assert.deepEqual(rows(old.upgrade(release(null)))[1], { name: "bob", email: null });
});

test("the value of an absent field never changes", () => {
    const release = (b, n, migrations) =>
        withTable({ defaults: { b } }, () => ({ n }), { migrations });
    const old = filled(release(1, 1), { b: 7 }, {});
    for (const migrations of [{}, { 2() {} }]) {
        const refuses = (b, n, text) =>
            assert.throws(() => old.upgrade(release(b, n, migrations)), text);
        refuses(2, 1, /S.t\[\].b has changed from 1 to 2. t\[1\] lacks the field/);
        refuses(undefined, 1, /from 1 to undefined/);
        refuses(1, 2, /S.n has changed from 1 to 2. n has never been written/);
    }
    const Filling = release(2, 2, {
        2(data) {
            data.table("t").update((row) => ({ b: 1, ...row }));
            if (!data.fields.has("n")) data.fields.set("n", 1);
        },
    });
    const values = (box) => look(box, (s) => [s.n, s.t.get(1).b]);
    assert.deepEqual(values(old.upgrade(Filling)), [1, 1]);

    const present = filled(release(1, 1), { b: 7 });
    command(present, (s) => (s.n = 5));
    const next = present.upgrade(release(1, 2)).upgrade(release(2, 2, { 2() {} }));
    command(next, (s) => s.t.set(1, {}));
    assert.deepEqual(values(next), [5, 2]);
    assert.throws(() => next.upgrade(release(1, 2, { 2() {} })), /from 2 to 1/);
});

const tiered = (name, tier, migrations) =>
    define(() => ({ n: 0, [name]: table({ defaults: tier ? { tier } : {} }) }), { migrations });

test("the default of a row changes only in a migration, even if no row lacks the field yet", () => {
    const old = filled(tiered("t", "basic"), { tier: "gold" });
    assert.throws(() => old.upgrade(tiered("t", "pro")), /may still store rows without/);
    old.upgrade(tiered("t", "pro", { 2() {} }));
});

test("copied rows keep the defaults of their old table", () => {
    for (const [name, run] of [
        ["t", (data, copy) => (copy("t", "u"), data.dropTable("t"), data.renameTable("u", "t"))],
        ["t", (data, copy) => (data.renameTable("t", "u"), copy("u", "t"), data.dropTable("u"))],
        ["u", (data, copy) => (copy("t", "u"), data.dropTable("t"))],
        ["u", (data, copy) => (copy("t", "u"), data.table("t").clear())],
        ["u", (_data, copy) => copy("t", "u")],
    ]) {
        const upgraded = (tier, fill) => {
            const migrate = (data) =>
                run(data, (from, to) => {
                    for (const [key, row] of data.table(from))
                        data.table(to).set(String(key), { ...fill, ...row });
                });
            const old = filled(tiered("t"), {}).upgrade(tiered("t", "basic"));
            return old.upgrade(tiered(name, tier, { 2: migrate }));
        };
        fails(() => upgraded("pro"), /from "basic" to "pro". .\["0"\] lacks the field/);
        for (const next of [upgraded("basic"), upgraded("pro", { tier: "basic" })])
            assert.equal(
                look(next, (s) => s[name].get("0").tier),
                "basic",
            );
    }
});

// pytest: zod
test("migrated rows and calls must fit the schemas", async () => {
    const { z } = await import("zod");
    const schema = z.object({ n: z.number() });
    const release = (more) =>
        withTable(more.table, none, { commands: { ring() {} }, ...more.service });
    const old = filled(release({}), { n: 1 }, { n: "2" });
    command(old, () => setTimer("k", 1000, "ring", { n: "3" }));
    const toNumber = ({ n }) => ({ n: Number(n) });
    const next = (run) =>
        release({ table: { schema }, service: { args: { ring: schema }, migrations: { 2: run } } });
    fails(() => old.upgrade(next(none)), /t\[1\].n is not valid/);
    const convertRows = (data) => data.table("t").update(toNumber);
    fails(() => old.upgrade(next(convertRows)), /timer:k could not run: ring.n is not valid/);
    old.upgrade(next((data) => (convertRows(data), data.work("ring").update(toNumber))));
});

test("a migration converts the stored work of a function whose meaning has changed", () => {
    const paid = [];
    const release = (task, more) =>
        withTable({}, none, {
            commands: { refund: ({ amount }) => paid.push(amount) },
            tasks: { [task]: ({ to }) => paid.push(to) },
            ...more,
        });
    const old = sandbox(release("mail"));
    old.using({ key: "k" }).refund({ amount: 0 });
    command(old, () => {
        setTimer("a", 1000, "refund", { amount: 2 });
        for (const to of ["ada", "spam"]) enqueue("mail", { to });
    });
    const [{ id }] = old.work();
    const next = (run) => release("send", { since: { refund: 2 }, migrations: { 2: run } });
    const toCents = (data) =>
        data.work("refund").update(({ amount }) => ({ amount: 100 * amount }));
    const toSend = (data) => {
        data.work("mail").discard(({ to }) => to === "spam");
        data.work("mail").rename("send");
    };
    fails(() => old.upgrade(next(toSend)), /refund/);
    fails(() => old.upgrade(next(toCents)), /mail/);
    const both = { since: { refund: 2, send: 2 } };
    const renamesOnly = release("send", {
        ...both,
        migrations: { 2: (d) => void (toCents(d), toSend(d)) },
    });
    fails(() => old.upgrade(renamesOnly), /send has changed/);
    const discardsNone = (data) => (toSend(data), data.work("refund").discard(() => false));
    fails(() => old.upgrade(next(discardsNone)), /refund has changed/);
    fails(
        () => old.upgrade(next((data) => data.work("refund").update(() => {}))),
        /returned nothing/,
    );
    const box = old.upgrade(
        next((data) => {
            (toCents(data), toSend(data));
            setTimer(null, 2000, "refund", { amount: 7 });
        }),
    );
    assert.equal(box.work()[0].id, id);
    box.advance(2000);
    assert.deepEqual(paid, [0, "ada", 200, 7]);
    assert.throws(() => box.using({ key: "k" }).refund({ amount: 0 }), { code: 410 });
    assert.match(saved(box), /"type":"idempotency_key".*"version":1/);
    assert.throws(() => release("mail", { since: { refund: 2 } }), /Add that migration/);
    assert.throws(() => release("mail", { since: { refnud: 2 } }), /no such command/);
});

test("a caller that means something else by a function is refused", async () => {
    const migrations = { 2() {}, 3() {} };
    const Shop = (more) =>
        define(none, {
            commands: { add: () => 1, other: () => 2 },
            queries: { left: () => 3 },
            ...more,
        });
    const s = await open(Shop({ migrations, since: { add: 2, left: 2 } }), { timeout: 60000 });
    assert.deepEqual([await s.add(), await s.left()], [1, 3]);
    const codeOf = (kind, call) =>
        s.client[kind](JSON.stringify(call), { timeout: 60000 }).then(
            () => 0,
            ({ code }) => code,
        );
    for (const [more, code] of [
        [{}, 501],
        [{ version: 2, since: 2 }, 0],
        [{ version: 9, since: 2 }, 0],
        [{ version: 4, since: 4 }, 501],
        [{ version: "2" }, 400],
    ]) {
        assert.equal(await codeOf("append", { call: "add", ...more }), code);
        assert.equal(await codeOf("read", { call: "left", ...more }), code);
    }
    assert.equal(await codeOf("append", { call: "other" }), 0);
    await s.close();
});

test("every saved release is checked", () => {
    assert.throws(() => checkUpgrades(withTable(), "releases"), /has no saved release/);
    const release = (enforce, migrations) =>
        withTable({ defaults: { enforce } }, none, { migrations });
    const first = filled(
        withTable({}, () => ({ old: 0 })),
        { price: "n/a" },
    );
    command(first, (s) => s.old++);
    first.save("releases/1.json");
    filled(release(false), { price: "1", enforce: true }).save("releases/2.json");

    const reports = (definition, ...patterns) =>
        assert.throws(
            () => checkUpgrades(definition, "releases"),
            ({ code, message }) => {
                const lines = message.split("\n").slice(1);
                assert.equal(lines.length, patterns.length, message);
                patterns.forEach((pattern, i) => assert.match(lines[i], pattern));
                return code === "ERR_ASSERTION";
            },
        );
    reports(
        release(true),
        /1.json: the default of t\[\].enforce is false in 2.json, but true now/,
        /1.json: S.old is stored, but unknown/,
        /2.json: the default of S.t\[\].enforce has changed/,
    );
    reports(
        define(() => ({ t: 0 })),
        /1.json: .*stored as a table/,
        /2.json: .*stored as a table/,
    );
    const migration = (parse) => (data) => {
        data.fields.delete("old");
        data.table("t").update((row) => ({ enforce: false, ...row, price: parse(row.price) }));
    };
    reports(release(true, { 2: migration(BigInt) }), /1.json: .*SyntaxError/);
    reports(
        withTable({}, none, { migrations: { 2: migration(String) } }),
        /2.json: S.t\[\].enforce is stored/,
    );
    checkUpgrades(release(true, { 2: migration(String) }), "releases");
});

test("old rows are also migrated by way of each later release", () => {
    for (const before of [{}, { 2() {} }]) {
        filled(tiered("t"), {}).save("releases/1.json");
        sandbox(tiered("t", "basic", before)).save("releases/2.json");
        const renaming = (fill) =>
            tiered("u", "pro", {
                ...before,
                [before[2] ? 3 : 2](data) {
                    data.table("t").update((row) => ({ ...fill, ...row }));
                    data.renameTable("t", "u");
                },
            });
        assert.throws(
            () => checkUpgrades(renaming(), "releases"),
            /1.json: by way of 2.json, .*from "basic" to "pro"/,
        );
        checkUpgrades(renaming({ tier: "basic" }), "releases");
    }
});

test("a table that the release lacks is a problem unless it is listed as unused", async () => {
    filled(
        withTable({}, () => ({ n: 0 })),
        {},
    ).save("releases/1.json");
    for (const migrations of [{}, { 2() {} }]) {
        const Next = define(() => ({ n: 0 }), { migrations });
        assert.match(String((await rehearse(Next, "releases/1.json")).problems), /S.t is stored/);
        assert.throws(() => checkUpgrades(Next, "releases"), /S.t is stored/);
        const options = { unused: ["S.t"] };
        assert.deepEqual((await rehearse(Next, "releases/1.json", options)).problems, []);
        checkUpgrades(Next, "releases", options);
    }
});

test("a migration that leaves the rows of a removed table is warned", (t) => {
    const printed = t.mock.method(console, "error", () => {});
    const more = () => ({ n: 0 });
    filled(withTable({}, more), {}).upgrade(define(more, { migrations: { 2() {} } }));
    assert.match(printed.mock.calls.at(-1).arguments[0], /the table t has rows/);
});

test("a release differs from another one if only an imported file has changed", async () => {
    const source = `import "./helper.mjs";
        import { service } from ${JSON.stringify(import.meta.resolve("zmqnet"))};
        export default service({ name: "S", state: () => ({ n: 0 }) });`;
    fs.writeFileSync("app.mjs", source);
    const hashes = [];
    for (const helper of ["// wrong", "// wrong", "// corrected"]) {
        fs.writeFileSync("helper.mjs", helper);
        const app = await import(`${pathToFileURL("app.mjs")}?${hashes.length}`);
        hashes.push(app.default.code.hash);
    }
    assert.ok(hashes[0] === hashes[1] && hashes[1] !== hashes[2]);
});

test("a rehearsal and an opened backup migrate a copy", async () => {
    const s = await open(shop(), { timeout: 60000 });
    await s.add(oneTea);
    await s.client.backup("last.backup");
    const box = sandbox(shop());
    box.add(oneTea);
    box.save("export.json");
    for (const source of ["last.backup", "export.json", "shop.data"]) {
        const result = await rehearse(shop(2), source);
        const { fromVersion, toVersion, problems } = result;
        assert.deepEqual([fromVersion, toVersion, problems], [1, 2, []]);
        assert.ok(result.pause > 0 && result.peakMemoryBytes >= 0 && result.finalBytes > 0);
    }
    const growing = shop(2, {
        migrations: { 2: (data) => data.fields.set("opened", "x".repeat(9999)) },
    });
    await assert.rejects(rehearse(growing, "last.backup", { recordsBytesMax: 9999 }), /would grow/);
    const broken = shop(2, { migrations: { 2: () => null.x } });
    await assert.rejects(rehearse(broken, "shop.data"), { name: "Failed" });
    assert.deepEqual(openBackup(shop(2), "last.backup").news(), [0, 1]);
    assert.equal(await s.left(tea), 1);
    await s.close();
    await assert.rejects(rehearse(broken, "shop.data"), { name: "Failed" }); // from its files
    await assert.rejects(rehearse(shop(2), "."), /not a data directory of Shop/);
});
