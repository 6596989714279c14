// SPDX-License-Identifier: MIT
// Calls of a replica and of a client: their bounds, timeouts and batches. test_node_unit.py says
// how to run this file.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import * as zmqnet from "zmqnet";
import { Refused } from "zmqnet";
import { alpha, client, serve, state } from "./support/replicas.mjs";
import { enterScratchDirectory, importInternal } from "./support/scratch.mjs";

beforeEach(enterScratchDirectory);

// A replica whose loop over the messages is open, but takes none.
function holding(options) {
    const replica = alpha(options);
    replica[Symbol.asyncIterator]();
    return replica;
}

// Nobody answers, and the timeouts are longer than the test may take.
test("an abort rejects all calls, and the waiting ones are never sent", async () => {
    const replica = holding({ timeout: 300000 }),
        controller = new AbortController(),
        { signal } = controller;
    await assert.rejects(replica.send("aborted before", { signal: AbortSignal.abort() }), {
        name: "AbortError",
    });
    const calls = Array.from({ length: 2000 }, (_, i) => replica.send(String(i), { signal }));
    const last = replica.send("last");
    controller.abort("enough");
    assert.ok((await Promise.allSettled(calls)).every(({ reason }) => reason === "enough"));

    const seen = [];
    serve(replica, (message) => {
        seen.push(String(message.body));
        message.answer();
    });
    await last;
    assert.deepEqual(seen, [...Array(1024).keys(), "last"].map(String)); // those that waited never left
    await replica.close();
});

// The first window times out, and the second stays in flight. The package's clock is the test's.
// pytest: slow
test("an outage does not take a timeout for each window", async (t) => {
    let now = 0;
    Object.defineProperty(performance, "now", { value: () => now, configurable: true });
    t.after(() => delete performance.now);
    const replica = holding({ timeout: undefined }); // it never answers
    const send = (length, timeout) =>
        Promise.allSettled(Array.from({ length }, () => replica.send("x", { timeout })));
    const failures = async (calls) => [...new Set((await calls).map(({ reason }) => reason?.name))];
    const first = send(1024, 200),
        second = send(1024, 300000),
        others = send(18000);
    now = 6000; // if a timeout counted as an answer, the others would wait for ever
    assert.deepEqual(await failures(first), ["NoQuorum"]);
    assert.deepEqual(await failures(others), ["Full"]);
    await replica.close({ grace: 0 });
    await second;
});

test("a timeout includes the wait for its turn", async (t) => {
    let now = 0;
    Object.defineProperty(performance, "now", { value: () => now, configurable: true });
    t.after(() => delete performance.now);
    const replica = holding({ timeout: undefined });
    const first = Array.from({ length: 1024 }, () => replica.send("x", { timeout: 300000 }));
    const others = [
        replica.send("x", { timeout: 100000 }),
        replica.send("", { timeout: 150200 }),
        replica.send("x"),
    ];
    now = 150000;
    serve(replica, (message) => message.body.length && message.answer());
    assert.deepEqual(
        (await Promise.allSettled(others)).map(({ reason }) => reason?.name),
        ["Full", "NoQuorum", undefined],
    );
    await Promise.all(first);
    await replica.close();
});

// The library turns reads away while an entry takes more than two seconds.
// pytest: slow
test("a call with time left is not full", async () => {
    let read;
    const replica = alpha({
        state: state({
            query() {},
            apply() {
                read = replica.read("");
                while (!(replica.logStatus().stuckS > 2))
                    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
            },
        }),
    });
    await replica.append("x");
    await read;
    await replica.close();
});

test("a reply of the wrong type is no refusal", async () => {
    const wrong = state({
        apply: ({ body }) => eval(String(body)),
        query: (body) => eval(String(body)),
    });
    const replica = alpha({ state: wrong, dataDir: "with/its/parents" });
    for (const node of [replica, client()])
        for (const result of ["0", "null", "new Map()", "Promise.resolve(1)"]) {
            await assert.rejects(node.append(result), { name: "ReplyLost" });
            await assert.rejects(node.read(result), { name: "ReplyLost" });
        }
    await replica.close();
});

test("a waiting call does not wait for the timeouts of others", async () => {
    const replica = holding({ timeout: 300000 }); // it never answers
    const calls = Promise.allSettled(Array.from({ length: 2000 }, () => replica.send("x")));
    await assert.rejects(replica.send("x", { timeout: 50 }), { name: "Full" });
    await replica.close({ grace: 0 });
    await calls;
});

test("close ends all calls", async () => {
    const replica = holding({ timeout: 300000 });
    const calls = Promise.allSettled(Array.from({ length: 3000 }, () => replica.send("x")));
    await replica.close({ grace: 0 });
    assert.ok((await calls).every(({ reason }) => reason instanceof zmqnet.MeshError));
    assert.equal((await calls).at(-1).reason.kind, "ECLOSED");
});

// The bound leaves room for retries on a busy machine.
test("appends that are made together share messages", async () => {
    const replica = alpha({ state: state({ apply: ({ body }) => body }) }),
        outside = client();
    const sent = async () => (await outside.status()).peers[0].sent;
    await outside.append("first");
    const before = await sent(),
        bodies = Array.from({ length: 640 }, (_, i) => String(i));
    const results = await Promise.all(bodies.map((body) => outside.append(body)));
    assert.deepEqual(
        results.map(({ reply }) => String(reply)),
        bodies,
    );
    assert.ok((await sent()) - before < bodies.length / 4);
    await replica.close();
});

test("each append of a batch has its own outcome", async () => {
    const apply = ({ body }) => {
        if (String(body) === "bad") throw new Refused(409);
        return String(body.length);
    };
    const replica = alpha({ state: state({ apply }) }),
        outside = client(),
        controller = new AbortController();
    Error.stackTraceLimit = 50;
    async function appendTooMuch() {
        await outside.append(Buffer.alloc(2 ** 20 + 1));
    }
    const calls = [
        outside.append("first"),
        outside.append(""),
        outside.append("bad"),
        outside.append(Buffer.alloc(2 ** 20)),
        outside.append("x", { shardKey: "" }),
        outside.append("x", { log: "no name" }),
        outside.append("x", { signal: controller.signal }),
        appendTooMuch(),
        outside.append("last"),
    ];
    controller.abort({ kind: "aborted" });
    const outcomes = await Promise.allSettled(calls);
    assert.deepEqual(
        outcomes.map(({ value, reason }) => reason?.kind ?? String(value.reply)),
        ["5", "0", "EREFUSED", "1048576", "ENOLOG", "EINVAL", "aborted", "ETOOBIG", "4"],
    );
    assert.match(outcomes[7].reason.stack, /appendTooMuch/);
    await replica.close();
});

test("a string is the same reply as its buffer", async () => {
    const replies = [
        "",
        "a\0b",
        "\u00e4\u20ac\u{1f600}",
        "half \ud800",
        "\u20ac".repeat(349525),
        "x".repeat(2 ** 20),
        "\u20ac".repeat(349526),
    ];
    let entry;
    const replica = alpha({ state: state({ apply: (given) => replies[(entry = given).body] }) });
    for (let i = 0; i < replies.length - 1; i++) {
        const { id, index, reply } = await replica.append(String(i));
        assert.ok(reply.equals(Buffer.from(replies[i])));
        assert.deepEqual([id, index], [entry.id, entry.index]);
        assert.match(id, /^[0-9a-f]{16}-[1-9]\d*$/);
    }
    await assert.rejects(replica.append(String(replies.length - 1)), { name: "ReplyLost" });
    await replica.close();
});

// pytest: slow
test("unread messages are bounded", async () => {
    const replica = holding(),
        body = Buffer.alloc(4 << 20);
    const asks = Array.from({ length: 20 }, () =>
        client()
            .ask("alpha", body)
            .catch((error) => error),
    );
    assert.equal((await Promise.race(asks)).code, zmqnet.TRY_ANOTHER);
    serve(replica);
    await Promise.all(asks);
    await client().ask("alpha", body);
    await replica.close();
});

// With a script in place of the library, which takes 30 s for each of these.
test("a watch asks again after a temporary failure", async () => {
    const { STATUS, errorOf } = await importInternal("errors.js");
    const { Watch } = await importInternal("watch.js");
    const script = ["a", "EUNCHANGED", "ENOLEADER", "a", "EFULL", "b", "ENOLOG"],
        asked = [];
    const watch = new Watch(
        {},
        false,
        async ({ knownHash = "-" }) => {
            const step = script[asked.push(knownHash) - 1];
            if (step in STATUS) throw errorOf(STATUS[step]);
            return { code: 0, hash: step };
        },
        {},
    );
    for (const hash of "ab") assert.equal((await watch.next()).value.hash, hash);
    await assert.rejects(watch.next(), { kind: "ENOLOG" });
    assert.equal(asked.join(""), "-aa-a-b");
});
