// SPDX-License-Identifier: MIT
// Timers, tasks, metrics and several services in one process. test_node_unit.py says how to run
// this file.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import * as fs from "node:fs";
import { beforeEach, test } from "node:test";
import * as zmqnet from "zmqnet";
import { Failed, Refused, cancelTimer, context, enqueue, open, openAll, setTimer } from "zmqnet";
import { PermanentFailure, Retry } from "zmqnet";
import { sandbox } from "zmqnet/testing";
import { bells, drained, list, patient, within } from "./support/bells.mjs";
import { until } from "./support/replicas.mjs";
import { enterScratchDirectory, freeAddress } from "./support/scratch.mjs";
import { fails, look, withTable } from "./support/scripted.mjs";

beforeEach(enterScratchDirectory);

// pytest: quick
test("timers fire when due, and can be replaced, cancelled and periodic", () => {
    const box = sandbox(
        bells({
            commands: {
                refuse() {
                    this.rung.set("refused", 1);
                    throw new Refused(409);
                },
                again({ n }) {
                    this.rung.set("at", context().time.toISOString());
                    if (n) setTimer("again", 1000, "again", { n: n - 1 });
                },
            },
        }),
    );
    within(box, () => {
        for (const id of ["replaced", "a"]) setTimer("é\0\n", 1000, "ring", { id });
        setTimer(null, new Date("2030-01-01T00:00:02Z"), "ring", { id: "b" });
        setTimer("gone", 0, "ring");
        assert.deepEqual([cancelTimer("gone"), cancelTimer("gone")], [true, false]);
        setTimer(null, 0, "refuse");
    });
    fails(() => within(box, () => (setTimer(null, 0, "ring"), null.x)), /TypeError/);
    assert.equal(box.advance(999.999), undefined);
    assert.deepEqual(box.rung(), {});
    assert.deepEqual(box.work()[0], {
        id: "timer:é\0\n",
        kind: "timer",
        call: "ring",
        args: { id: "a" },
        state: "pending",
        due: "2030-01-01T00:00:01Z",
        failures: 0,
        error: "",
    });
    box.advance(0.001);
    assert.deepEqual(box.rung(), { a: 1 });
    within(box, () => setTimer("again", 0, "again", { n: 3 }));
    box.advance(60000);
    assert.deepEqual(
        [box.rung(), box.work()],
        [{ a: 1, b: 1, at: "2030-01-01T00:00:04.000Z" }, []],
    );

    for (const [message, ...args] of [
        [/not the name of a command/, null, 0, "rung"],
        [/key of a timer/, undefined, 0, "ring"],
        [/key of a timer/, "\ud800", 0, "ring"],
        [/a Date or a delay/, null, "5", "ring"],
        [/a Date or a delay/, null, new Date(NaN), "ring"],
        [/2255/, null, new Date(1e15), "ring"],
        [/JSON cannot carry/, null, 0, "ring", { id: 1n }],
        [/surrogate/, null, 0, "ring", { id: "\\\ud800" }],
        [/256 KiB/, null, 0, "ring", { id: "x".repeat(300000) }],
        [/looks like a timestamp/, null, Date.now(), "ring"],
    ])
        fails(() => within(box, () => setTimer(...args)), message);
    fails(
        () => look(sandbox(withTable()), () => cancelTimer("k")),
        /a query cannot call cancelTimer/,
    );
    assert.throws(() => enqueue("send"), /only while a service runs a call/);

    box.upgrade(bells({ periodic: { ring: 1000 } })).advance(2500);
    box.upgrade(bells({ periodic: { ring: 1000 } })).advance(500);
    box.upgrade(bells()).advance(5000);
    assert.deepEqual([box.rung().tick, box.work()], [3, []]);
    for (const wrong of [
        { periodic: { rung: 1000 } },
        { periodic: { ring: 1 } },
        { periodic: { ring: { every: 1000, timezone: "UTC" } } },
        { periodic: { ring: { every: 1000, cron: "* * * * *" } } },
        { internal: ["rung"] },
        { commands: { operator() {} } },
        { tasks: { a: { run() {}, rate: 0 } } },
        { tasks: { ring() {} } },
        { tasks: { a: {} } },
        { tasks: { a: { run() {}, retries: 1 } } },
        { tasks: { a: { run() {}, concurrency: 0 } } },
    ])
        assert.throws(() => bells(wrong), TypeError);
});

// pytest: zod
test("tasks are checked, retried, suspended, and kept for a later release", async () => {
    const { z } = await import("zod");
    const attempts = [],
        down = new Error("down");
    const tasks = {
        async send({ id }, task) {
            await null;
            await task.service.using({ key: task.id }).ring({ id });
        },
        flaky: {
            attempts: 3,
            run(_, { id, attempt }) {
                attempts.push([id, attempt, box.time - Date.UTC(2030, 0)]);
                throw down;
            },
        },
        reject: { attempts: 1, run: () => Promise.reject(undefined) },
    };
    const Bells = bells({ tasks, args: { send: z.object({ id: z.string().default("sent") }) } }),
        box = sandbox(Bells);
    fails(() => within(box, () => enqueue("send", { id: 1 })), /send.id is not valid/);
    fails(() => within(box, () => enqueue("send", { di: "a" })), /send.di does not exist/);
    fails(() => within(box, () => enqueue("ring")), /not the name of a task/);

    const id = within(box, () => enqueue("flaky"));
    assert.throws(() => box.advance(9000), { message: "the task flaky: Error: down", cause: down });
    box.advance(9000, { ignoreFailures: true });
    assert.deepEqual(
        attempts.map(([taskId, attempt]) => [taskId, attempt]),
        [1, 2, 3].map((attempt) => [id, attempt]),
    );
    // Jitter shortens the pauses of 1 s and 2 s by up to half.
    const [first, second, third] = attempts.map(([, , ms]) => ms);
    assert.ok(first === 0 && 500 <= second && second <= 1000);
    assert.ok(1000 <= third - second && third - second <= 2000);
    within(box, () => enqueue("reject"));
    await assert.rejects(box.advance(), Failed);

    // A release without the task, or without its argument, leaves it for a later release.
    within(box, () => [enqueue("send", { id: "new" })]);
    box.upgrade(bells()).advance(60000);
    box.upgrade(bells({ tasks, args: { send: z.object({}) } })).advance(60000);
    within(box, () => enqueue("send"));
    const advancing = box.upgrade(Bells).advance(10000);
    assert.throws(() => box.advance(), /Await its result/);
    await advancing;
    assert.deepEqual(box.rung(), { new: 1, sent: 1 });
    assert.deepEqual(
        box.work().map((item) => [item.state, item.failures]),
        [
            ["suspended", 3],
            ["suspended", 1],
        ],
    );
});

// pytest: quick
test("tasks obey their timeout and their concurrency limit", async () => {
    let release,
        reason,
        runningN = 0,
        mostN = 0;
    const gate = new Promise((resolve) => (release = resolve));
    const s = await open(
        bells({
            tasks: {
                slow: {
                    concurrency: 2,
                    async run() {
                        mostN = Math.max(mostN, ++runningN);
                        await gate;
                        runningN--;
                    },
                },
                late: {
                    timeout: 50,
                    attempts: 1,
                    async run(_, { signal }) {
                        await gate;
                        reason = signal.reason;
                        throw new Error("late");
                    },
                },
                quick: (args, task) => task.service.ring(args),
            },
        }),
        patient,
    );
    await within(s, () =>
        ["slow", "slow", "slow", "slow", "late", "quick"].map((name) => enqueue(name)),
    );
    await until(async () => (await s.rung()).tick && (await list(s, "suspended")).length);
    release();
    await drained(s);
    assert.equal(mostN, 2);
    assert.match(
        (await list(s, "suspended"))[0].error,
        /its timeout of 0.05 s|interrupted .* 0.05 s/,
    );
    assert.ok(!reason || reason.name === "TimeoutError"); // a stall may interrupt the task before it waits
    await s.close();
});

test("an attempt keeps its slot after its timeout, until its promise settles", async () => {
    const events = [];
    let release;
    const gate = new Promise((resolve) => (release = resolve));
    const stuck = {
        timeout: 1000,
        concurrency: 1,
        attempts: 1,
        async run({ id }, { signal }) {
            events.push(`start ${id}`);
            signal.onabort = () => events.push(`${signal.reason.name} ${id}`);
            await gate;
        },
    };
    const tasks = { stuck, quick: (args, task) => task.service.ring(args) };
    const s = await open(bells({ tasks }), patient);
    await within(s, () => [enqueue("stuck", { id: 1 }), enqueue("stuck", { id: 2 })]);
    await until(async () => (await list(s, "suspended")).length > 0);
    await within(s, () => enqueue("quick")); // its dispatch would also start the second task
    await until(async () => (await s.rung()).tick);
    assert.deepEqual(events, ["start 1", "TimeoutError 1"]);
    release();
    await drained(s);
    assert.equal(events[2], "start 2");
    await s.close();
});

test("each attempt has an async context of its own", async () => {
    const tenant = new AsyncLocalStorage();
    const found = [];
    const Bells = bells({
        tasks: {
            enter({ name }) {
                found.push(tenant.getStore());
                tenant.enterWith(name);
            },
        },
    });
    await tenant.run("opener", async () => {
        const s = await open(Bells, patient);
        for (const name of ["first", "second"]) {
            await within(s, () => [enqueue("enter", { name }), enqueue("enter", { name })]);
            await drained(s);
        }
        await s.close();
        const box = sandbox(Bells);
        within(box, () => enqueue("enter", { name: "third" }));
        box.advance();
        assert.equal(tenant.getStore(), "opener");
    });
    assert.deepEqual(found, Array(5).fill(undefined));
});

test("a task chooses its retry or fails for good, and starts at its rate", () => {
    const starts = [];
    const errors = [
        new Retry(90000),
        new Retry(new Date("2030-01-02")),
        new PermanentFailure("no"),
    ];
    const tasks = {
        choose(_, { attempt }) {
            starts.push(box.time.toISOString().slice(8, 19));
            throw errors[attempt - 1];
        },
        limited: { rate: 0.5, run: () => starts.push(box.time.getUTCSeconds()) },
    };
    const box = sandbox(bells({ tasks }));
    within(box, () => enqueue("choose"));
    box.advance(2 * 86400000, { ignoreFailures: true });
    assert.deepEqual(starts.splice(0), ["01T00:00:00", "01T00:01:30", "02T00:00:00"]);
    const [{ state, failures, error }] = box.work();
    assert.deepEqual([state, failures, error], ["suspended", 3, "PermanentFailure: no"]);
    within(box, () => [1, 2, 3].map(() => enqueue("limited")));
    box.advance(60000);
    assert.deepEqual(starts, [0, 2, 4]);
    for (const after of [-1, NaN, "1", new Date(NaN)])
        assert.throws(() => new Retry(after), TypeError);
});

// pytest: zod
test("a timer waits for the release that can read its arguments and its rows", async () => {
    const { z } = await import("zod");
    const define = (...names) => {
        const plan = z.enum(names);
        return zmqnet.service({
            name: "Club",
            state: () => ({ members: zmqnet.table({ schema: z.object({ plan, n: z.number() }) }) }),
            args: { renew: z.object({ plan }) },
            commands: {
                join({ plan }) {
                    this.members.set(1, { plan, n: 0 });
                    setTimer("a", 0, "renew", { plan });
                    setTimer("b", 0, "count");
                },
                renew() {},
                count() {
                    this.members.get(1).n++;
                },
            },
        });
    };
    const box = sandbox(define("basic", "gold"));
    box.join({ plan: "gold" });
    box.upgrade(define("basic")).advance(60000);
    assert.deepEqual(
        box.work().map(({ state, failures }) => [state, failures]),
        Array(2).fill(["pending", 0]),
    );
    box.upgrade(define("basic", "gold")).advance(60000);
    assert.deepEqual(box.work(), []);
});

test("only timers and tasks call internal commands, and only operators change work", async () => {
    let isFixed = false;
    const s = await open(
        bells({
            commands: { hourly() {}, shared() {} },
            internal: ["ring"],
            periodic: { hourly: 3600000, shared: { every: 3600000, internal: false } },
            tasks: {
                send(args, task) {
                    if (!isFixed) throw new PermanentFailure("down");
                    return task.service.using({ key: "k" }).ring(args);
                },
            },
        }),
        patient,
    );
    for (const call of [s.ring, s.hourly]) await assert.rejects(call(), { code: 403 });
    await s.shared();
    for (const method of ["read", "append"])
        await assert.rejects(s.client[method]('{"admin":"backlog"}'), { code: 400 });

    const ids = await within(s, () => {
        setTimer(null, 0, "ring");
        return ["a", "b", "c"].map((id) => enqueue("send", { id }));
    });
    await until(async () => (await s.operator.work({ call: "send" })).length === 3);
    isFixed = true;
    await assert.rejects(s.operator.discard({}), TypeError);
    await assert.rejects(s.operator.retry({ ids: ["none"] }), { code: 404 });
    assert.equal(await s.operator.discard({ ids: ids.slice(1) }), 2);
    assert.equal(await s.operator.retry({ all: true }), 1);
    await until(async () => (await s.rung()).a);
    assert.deepEqual(await s.rung(), { a: 1, tick: 1 });
    await assert.rejects(s.using({ key: "k" }).ring({ id: "a" }), { code: 403 });
    assert.ok((await s.operator.resetClock()) >= 0);
    await s.close();
});

test("paused work waits and then drains a full store", async (t) => {
    const sent = new Set();
    const Bells = bells({
        commands: { nothing() {} },
        tasks: {
            send: (_, { id }) => sent.add(id),
            bad: {
                attempts: 1,
                run() {
                    throw new Error("x".repeat(400));
                },
            },
        },
    });
    process.env.ZMQNET_PAUSED = "1";
    t.after(() => delete process.env.ZMQNET_PAUSED);
    let s = await open(Bells, patient);
    await within(s, (state) => {
        state.rung.set("ballast", "x".repeat(200000));
        for (let i = 0; i < 300; i++) [enqueue("send"), setTimer(null, 0, "nothing")];
        enqueue("bad");
    });
    await s.ring();
    assert.deepEqual(
        (await s.operator.backlog()).map((row) => row.pending),
        [1, 300, 300],
    );
    await s.close();
    assert.equal(sent.size, 0);

    s = await open(Bells, { ...patient, paused: false, recordsBytesMax: 100000 });
    await drained(s);
    await assert.rejects(
        within(s, () => enqueue("send")),
        zmqnet.Failed,
    );
    assert.deepEqual(
        [sent.size, (await list(s, "suspended")).map((item) => item.call)],
        [300, ["bad"]],
    );
    await s.close();
});

// pytest: slow, limit(120)
test("endless loops are interrupted", async () => {
    let kept, signal;
    const s = await open(
        bells({
            commands: {
                spin() {
                    kept = this;
                    this.rung.set("spun", 1);
                    for (;;)
                        try {
                            [...this.rung];
                        } catch {}
                },
            },
            tasks: {
                busy: {
                    timeout: 200,
                    attempts: 1,
                    async run() {
                        for (;;);
                    },
                },
                wait: (_, task) => new Promise(() => (signal = task.signal)),
            },
        }),
        patient,
    );
    await within(
        s,
        () => void [enqueue("busy"), setTimer("spin", 0, "spin"), setTimer(null, 0, "ring")],
    );
    await until(async () =>
        (await list(s, "pending")).some((item) => /interrupted .* 5 s/.test(item.error)),
    );
    assert.throws(() => zmqnet.context(), /only while/);
    assert.throws(() => kept.rung, /only while/);
    await within(s, () => cancelTimer("spin"));
    await drained(s);
    assert.deepEqual(await s.rung(), { tick: 1 });
    assert.match((await list(s, "suspended"))[0].error, /interrupted|its timeout of 0.2 s/);

    await within(s, () => enqueue("wait"));
    await until(() => signal);
    await s.close();
    assert.ok(signal.aborted);
});

test("two services share one replica, and each has its own metrics", async () => {
    const [Jobs, Rota] = ["Jobs", "Rota"].map((name) =>
        bells({ name, tasks: { send: (args, task) => task.service.ring(args) } }),
    );
    const options = { ...patient, name: "alpha" },
        http = await freeAddress();
    const alone = await open(Jobs, options);
    await alone.ring({ id: "old" });
    for (const dataDir of ["jobs.data", "rota.data"])
        await assert.rejects(open(Rota, { ...options, dataDir }), /one peers file.*openAll/);
    await alone.close();
    await assert.rejects(openAll([Jobs, Jobs]), /both named Jobs/);
    await assert.rejects(
        openAll([Jobs, Rota], { paused: { Rote: true } }),
        /Rote, which is not one of the services/,
    );

    const [rota, jobs] = await openAll([Rota, Jobs], { ...options, http, paused: { Jobs: true } });
    for (const s of [jobs, rota]) await within(s, () => enqueue("send"));
    await drained(rota);
    assert.deepEqual(
        [await jobs.rung(), await rota.rung(), fs.existsSync("rota.data")],
        [{ old: 1 }, { tick: 1 }, false],
    );
    for (const error of [new Refused(), new Error()])
        await assert.rejects(
            within(jobs, () => {
                throw error;
            }),
        );

    const expected = [
        'paused{log="Jobs"} 1',
        'paused{log="Rota"} 0',
        'calls_total{log="Rota",kind="task",call="send"} 1',
        'calls_total{log="Jobs",kind="command",call="do"} 3',
        'refusals_total{log="Jobs",kind="command",call="do"} 1',
        'failures_total{log="Jobs",kind="command",call="do"} 1',
        'work_due{log="Jobs",kind="task",call="send"} 1',
    ];
    await until(async () => {
        const text = await (await fetch(`http://${http}/metrics`)).text();
        return expected.every((line) => text.includes(`\nzmqnet_service_${line}\n`));
    });
    await jobs.close();
    await assert.rejects(rota.rung(), { kind: "ECLOSED" });

    // A script finds the shared directory, and gives the replica back when it closes.
    const [again] = await openAll([Jobs, Rota], { ...options, paused: true });
    const visitor = await open(bells({ name: "Rota" }), options);
    assert.deepEqual(await visitor.rung(), { tick: 1 });
    await visitor.close();
    await until(() => again.isReplica);
    assert.deepEqual(await again.rung(), { old: 1 });
    await again.close();
});
