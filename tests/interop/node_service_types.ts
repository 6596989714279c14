// SPDX-License-Identifier: MIT
/* Never runs: `tsc --strict` has to accept it, which needs an error at each marked line. */
import { Failed, Refused, Service, context, open, service } from "zmqnet";

interface Order {
    item: string;
    n: number;
    notes?: string[];
}

const Shop = service({
    name: "Shop",
    version: 2,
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
        2() {
            this.stock.clear();
        },
    },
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
