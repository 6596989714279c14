// SPDX-License-Identifier: MIT
// shop(1) and shop(2) are two releases. In the second, an old command counts in a new field, which
// a migration sets to 0.

import { Refused, service, table } from "zmqnet";

export const shop = (release = 1, { fields, commands, queries, migrations, name = "Shop" } = {}) =>
    service({
        name,
        state: () => ({
            stock: table(),
            ...(release >= 2 && { calls: 0, opened: null }),
            ...fields,
        }),
        commands: {
            add({ item, n }) {
                const left = (this.stock.get(item) ?? 0) + n;
                this.stock.set(item, left);
                if (left < 0) throw new Refused(409, "sold out");
                if (release >= 2) this.calls++;
                return left;
            },
            ...(release >= 2 && {
                clear() {
                    this.stock.delete("rum");
                },
            }),
            ...commands,
        },
        queries: {
            left({ item }) {
                return this.stock.get(item) ?? 0;
            },
            ...(release >= 2 && {
                news() {
                    return [this.calls, this.opened];
                },
            }),
            ...queries,
        },
        migrations:
            migrations ??
            (release >= 2
                ? {
                      2(data) {
                          const opened = data.table("stock").get("tea") ?? null;
                          data.fields.set("calls", 0).set("opened", opened);
                      },
                  }
                : {}),
    });
export const tea = { item: "tea" };
export const oneTea = { item: "tea", n: 1 };
