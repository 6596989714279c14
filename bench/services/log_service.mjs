// SPDX-License-Identifier: MIT
/* A service in Node.js beside a state by hand that does the same. Arguments and results are those of log_service.py. */
import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import { Client, Replica, open, service, table } from "zmqnet";

const WARMUP_SECONDS = 0.5;
const FILL_RECORDS = 5000; // by one command
const TIMEOUT_MS = 60000;
const PAGE_MS = 10; // of computing, for each request to the busy web server

const Shop = service({
    name: "Shop",
    state: () => ({ stock: new Map(), orders: table() }),
    commands: {
        add({ item, n }) {
            this.stock.set(item, (this.stock.get(item) ?? 0) + n);
            return this.stock.get(item);
        },
        fill({ n }) {
            for (let i = this.orders.size, end = i + n; i < end; i++) {
                const lines = [
                    { item: "tea", n: i },
                    { item: "rum", n: 1 },
                ];
                this.orders.set(i, { customer: `customer ${i}`, total: i / 4, lines });
            }
        },
        scanInCommand: scan,
    },
    queries: { scanInQuery: scan },
});

function scan() {
    let total = 0;
    for (const order of this.orders.values()) total += order.total;
    return total;
}

class RawShop {
    #stock = new Map();

    apply(entry) {
        const [item, n] = String(entry.body).split(" ");
        this.#stock.set(item, (this.#stock.get(item) ?? 0) + Number(n));
        return String(this.#stock.get(item));
    }

    save() {
        return JSON.stringify([...this.#stock]);
    }

    load(saved) {
        this.#stock = new Map(JSON.parse(saved));
    }
}

const openShop = (peers, dataDir, name) =>
    open(Shop, {
        peers,
        name: name || undefined,
        dataDir,
        timeout: TIMEOUT_MS,
        runTimeout: TIMEOUT_MS,
    });

async function typed(peers, dataDir, name) {
    const shop = await openShop(peers, dataDir, name);
    return () => shop.add({ item: "tea", n: 1 });
}

function raw(peers, dataDir, name) {
    if (name) new Replica(peers, name, { state: new RawShop(), dataDir });
    const client = new Client(peers, { timeout: TIMEOUT_MS });
    return () => client.append("tea 1");
}

/* The server's own event loop also makes the requests, so that the server is never idle. */
async function busy(peers, dataDir, name) {
    const call = await typed(peers, dataDir, name);
    const server = createServer((request, response) => {
        for (const end = performance.now() + PAGE_MS; performance.now() < end;);
        response.writeHead(204).end();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const browser = connect(server.address().port, "127.0.0.1");
    const browse = () => browser.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    browser.on("connect", browse).on("data", browse);
    return call;
}

const now = () => performance.now() / 1000;

async function rate(call, openCalls, seconds) {
    const begin = now();
    let calls = 0;
    async function caller() {
        for (; now() < begin + seconds; calls++) await call();
    }
    await Promise.all(Array.from({ length: openCalls }, caller));
    return calls / (now() - begin);
}

async function calls(kind, peers, dataDir, name, openCalls, seconds) {
    const call = await kind(peers, dataDir, name);
    if (!openCalls) await new Promise(() => {}); // the replica keeps the process alive
    await call();
    await rate(call, Number(openCalls), WARMUP_SECONDS);
    return { rate: await rate(call, Number(openCalls), Number(seconds)) };
}

async function snapshot(peers, dataDir, name, records) {
    const shop = await openShop(peers, dataDir, name);
    for (let i = 0; i < records / FILL_RECORDS; i++) await shop.fill({ n: FILL_RECORDS });
    const begin = now();
    let longest = 0;
    let seconds;
    // A service does not show its Replica, so a backup forces the snapshot.
    shop.client.backup(`${dataDir}.backup`).then(() => (seconds = now() - begin));
    while (seconds === undefined) {
        const before = now();
        await shop.add({ item: "tea", n: 1 });
        longest = Math.max(longest, now() - before);
    }
    const result = { longest_ms: 1000 * longest, seconds };
    for (const [name, call] of [
        ["query_scan_s", shop.scanInQuery],
        ["command_scan_s", shop.scanInCommand],
    ]) {
        const before = now();
        await call();
        result[name] = now() - before;
    }
    return result;
}

const [kind, ...rest] = process.argv.slice(2);
console.log(
    JSON.stringify(
        await (kind === "snapshot"
            ? snapshot(...rest)
            : calls({ typed, raw, busy }[kind], ...rest)),
    ),
);
process.exit();
