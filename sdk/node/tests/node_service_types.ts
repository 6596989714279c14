// SPDX-License-Identifier: MIT
/* Never runs: `tsc --strict` has to accept it, which needs an error at each marked line. */
import { Failed, Refused, Service, context, index, open, rehearse, service, table } from "zmqnet";
import { PermanentFailure, Retry, Task, cancelTimer, enqueue, openAll, setTimer } from "zmqnet";
import { checkUpgrades, sandbox } from "zmqnet/testing";
import { z } from "zod";

interface Order {
    item: string;
    n: number;
    notes?: string[];
}

const Shop = service({
    name: "Shop",
    state: () => ({ stock: new Map<string, number>(), orders: [] as Order[] }),
    commands: {
        sell({ item, n }: Order) {
            const left = (this.stock.get(item) ?? 0) - n;
            if (left < 0) throw new Refused(409, "sold out");
            this.stock.set(item, left);
            return left;
        },
        clear() {
            this.orders = [];
            // @ts-expect-error: no such field
            this.order = [];
        },
        stamp: ({ prefix = "" }) => prefix + context().uuid() + context().time.toISOString(),
    },
    queries: {
        left({ item }: { item: string }) {
            return this.stock.get(item);
        },
        orders() {
            // @ts-expect-error: a query changes nothing
            this.stock.clear();
            // @ts-expect-error: at any depth
            this.orders[0].n++;
            return this.orders;
        },
    },
    migrations: {
        2(data) {
            data.dropTable("old");
            // @ts-expect-error: a migration does not see the state of this release
            this.stock.clear();
        },
    },
    since: { sell: 2 },
});

await using shop: Service<typeof Shop> = await open(Shop, { name: "alpha" });
(await shop.sell({ item: "tea", n: 2 })).toFixed();
(await shop.using({ key: "17" }).using({ timeout: 1 }).stamp({})).toUpperCase();
(await shop.orders())[0].item.toUpperCase();
const nothing: null = await shop.clear();
for await (const n of shop.watch.left({ item: "tea" })) n?.toFixed();
shop.whileLeading(async ({ token, signal }) => token > 0 && signal.aborted);
shop.clear().catch((error) => error instanceof Failed && error.message);
await shop.client.backup("last.backup");

// @ts-expect-error: the wrong type
shop.sell({ item: "tea", n: "2" });
// @ts-expect-error: an argument is missing
shop.sell({ item: "tea" });
// @ts-expect-error: no such argument
shop.left({ item: "tea", n: 1 });
// @ts-expect-error: misspelt
shop.sel({ item: "tea", n: 2 });
// @ts-expect-error: the result is a number
(await shop.sell({ item: "tea", n: 2 })).length;
// @ts-expect-error: the result may be null
(await shop.left({ item: "tea" })).toFixed();
// @ts-expect-error: only a query can be watched
shop.watch.sell({ item: "tea", n: 2 });
// @ts-expect-error: only the handle itself closes
shop.using({}).close();
// @ts-expect-error: this service has no queries
(await open(service({ name: "A", state: () => ({}) }))).left();

const base = { name: "A", state: () => ({ n: 0 }) };
// @ts-expect-error: async
service({ ...base, commands: { async add() {} } });
// @ts-expect-error: async
service({ ...base, migrations: { async 2() {} } });
// @ts-expect-error: a Map is no JSON
service({ ...base, queries: { all: () => ({ all: new Map() }) } });
// @ts-expect-error: nor is a Date
service({ ...base, commands: { set(_: { at: Date }) {} } });
// @ts-expect-error: the arguments are one object
service({ ...base, commands: { set(_n: number) {} } });
// @ts-expect-error: the handle has that name
service({ ...base, commands: { close() {} } });

const Job = z.object({
    state: z.enum(["ready", "done"]),
    priority: z.number(),
    due: z.date().optional(),
    owner: z.object({ name: z.string() }).nullable(),
    tags: z.array(z.string()),
});
type Job = z.infer<typeof Job>;

const Jobs = service({
    name: "Jobs",
    state() {
        const jobs = table<number, Job>({ schema: Job, defaults: { tags: [] } });
        // @ts-expect-error: misspelt
        index(jobs, ["state", "-prio"]);
        // @ts-expect-error: an array has no order
        index(jobs, ["tags"]);
        // @ts-expect-error: the default has the wrong type
        table<number, Job>({ defaults: { priority: "high" } });
        return {
            lastId: 0,
            jobs,
            notes: table<[number, string], string>(),
            byUrgency: index(jobs, ["state", "-priority"]),
            byOwner: index(jobs, ["owner.name", "due"], { unique: true }),
        };
    },
    args: {
        submit: z.object({ priority: z.number().default(0) }),
        page: z.object({ cursor: z.string().nullable() }),
    },
    commands: {
        submit({ priority }) {
            // @ts-expect-error: the schema gives a number
            priority.length;
            this.jobs.set(++this.lastId, { state: "ready", priority, owner: null, tags: [] });
            return this.lastId;
        },
        claim() {
            const job = this.byUrgency.range("ready").gte(1).reverse().first();
            if (job) job.state = "done";
            this.byOwner.range("ada").lte(context().time);
            this.byOwner.count(null, null);
            this.notes.range(1).gt("a");
            // @ts-expect-error: no such state
            this.byUrgency.first("redy");
            // @ts-expect-error: the bound has the wrong type
            this.byUrgency.range("ready").lt("5");
            // @ts-expect-error: a bound must not be missing
            this.jobs.all().lt(job?.priority);
            // @ts-expect-error: the key has no further part
            this.jobs.range(1).lt(2);
            // @ts-expect-error: only all() selects all rows
            this.byUrgency.range();
            // @ts-expect-error: bounds are methods
            this.jobs.range({ gt: 1 });
            // @ts-expect-error: the key is a number
            this.jobs.get("1");
            return job?.priority;
        },
    },
    queries: {
        page({ cursor }) {
            // @ts-expect-error: a query changes nothing
            this.jobs.delete(1);
            // @ts-expect-error: nor through an index
            this.byUrgency.all().first()!.priority++;
            return this.byUrgency.range("ready").keys().page(10, cursor);
        },
    },
    migrations: {
        2(data) {
            for (const note of data.fields.get<string[]>("log") ?? [])
                data.table("notes").set([0, note], note);
            data.table<number, { n: string }>("jobs").update(({ n }) => ({ n: Number(n) }));
            // @ts-expect-error: the converter must return the row
            data.table("jobs").update((row) => void row.n++);
            data.work("submit").discard(({ n }) => n > 0);
        },
    },
    storedAs: { lastId: "counter" },
});

const jobs = sandbox(Jobs, { time: new Date() });
jobs.using({ key: "k" }).submit({}).toFixed();
jobs.page({ cursor: null }).items[0].toFixed();
jobs.advance(1000);
jobs.save("releases/1.json");
checkUpgrades(Jobs, "releases");
checkUpgrades(Jobs, "releases", { unused: ["Jobs.old"] });
(await rehearse(Jobs, "jobs.data")).pause.toFixed();
jobs.upgrade(Shop).sell({ item: "tea", n: 1 }).toFixed();
// @ts-expect-error: the schema wants a number
jobs.submit({ priority: "1" });

const Mail = service({
    name: "Mail",
    state: () => ({ sent: 0 }),
    args: { send: z.object({ to: z.string() }), resend: z.object({ to: z.string() }) },
    periodic: { reset: 1000 },
    commands: {
        submit(order: Order) {
            setTimer(null, new Date(), "reset");
            setTimer("key", 1000, "submit", order);
            // @ts-expect-error: JSON has no Date
            enqueue("send", { at: new Date() });
            return cancelTimer("key") ? enqueue("send", { to: "ada" }) : "";
        },
        reset() {
            return (this.sent = 0);
        },
    },
    tasks: {
        async send({ to }, task) {
            // @ts-expect-error: the schema gives a string
            to.toFixed();
            (await task.service.using({ key: task.id, signal: task.signal }).reset()).toFixed();
            // @ts-expect-error: an argument is missing
            await task.service.submit({ item: to });
            // @ts-expect-error: a task has no state
            this.sent++;
        },
        resend: { attempts: 3, run: ({ to }, { attempt }) => to.repeat(attempt) },
        limited: {
            rate: 0.5,
            run(_: {}, { attempt }) {
                throw attempt < 3 ? new Retry(new Date(), "busy") : new PermanentFailure("gone");
            },
        },
        plain: { run: (order: Order, task) => task.service.submit(order) },
        annotated: (_: {}, task: Task) => task.service.reset(),
    },
});
// @ts-expect-error: no such command
service({ ...base, commands: { add() {} }, periodic: { ad: 1000 } });
const two = { ...base, commands: { add() {}, sweep() {} } };
service({
    ...two,
    periodic: {
        add: { cron: "0 3 * * *", timezone: "UTC" },
        sweep: { every: 10, internal: false },
    },
    internal: ["add"],
});
// @ts-expect-error: an interval has no zone
service({ ...two, periodic: { add: { every: 1000, timezone: "UTC" } } });

await sandbox(Mail).advance(0, { ignoreFailures: true });
sandbox(Mail).work()[0].failures.toFixed();
const [mail, queue] = await openAll([Mail, Jobs], { paused: { Mail: true }, replace: false });
(await mail.submit({ item: "tea", n: await queue.submit({}) })).toUpperCase();
(await mail.operator.retry({ ids: (await mail.operator.work()).map(({ id }) => id) })).toFixed();
// @ts-expect-error: nothing is selected
mail.operator.discard({ state: "any" });
// @ts-expect-error: a task is not a call
mail.send({ to: "ada" });
// @ts-expect-error: the services share their directory
openAll([Mail, Jobs], { dataDir: { Mail: "mail" } });

service({
    name: "Counts",
    state: () => ({ counts: table<string, { n: number }>() }),
    commands: {
        count({ word }: { word: string }) {
            this.counts.getOrInsert(word, { n: 0 }).n++;
            this.counts.forEach((row, key) => (row.n += key.length));
            return this.counts.getOrInsertComputed(word, (key) => ({ n: key.length })).n;
        },
    },
    queries: {
        first(): number[] {
            // @ts-expect-error: a query cannot insert
            this.counts.getOrInsert("a", { n: 0 });
            // @ts-expect-error: a query cannot change a row
            this.counts.forEach((row) => row.n++);
            const rows = this.counts.all().gte("a");
            return rows.map(({ n }) => n).toArray();
        },
    },
});
