// SPDX-License-Identifier: MIT
/* Takes a sandbox along each path of the plan in the argument (test_upgrades.py), and saves it. */
import { readFileSync } from "node:fs";
import { index, service, setTimer, table } from "zmqnet";
import { sandbox } from "zmqnet/testing";

function convert(row, operation, field, other) {
    if (operation === "fill") row[field] ??= other;
    else if (operation === "to_str") row[field] = String(row[field]);
    else if (operation === "to_int") row[field] = Number(row[field]);
    else if (field in row) {
        if (operation === "rename_field") row[other] = row[field];
        delete row[field];
    }
    return row;
}

function migrate(data, operations) {
    for (const [operation, name, ...more] of operations) {
        const seen = new Set();
        if (operation === "rename_table") data.renameTable(name, more[0]);
        else if (operation === "drop_table") data.dropTable(name);
        else if (operation === "raise_setting")
            data.fields.set(name, (data.fields.get(name) ?? more[0]) + 1);
        else if (operation === "change_argument")
            data.work("fire").update((args) => ({ [more[0]]: 10 * args[name] }));
        else if (operation === "deduplicate")
            data.table(name).deleteWhere(
                (row) => seen.size === seen.add(row[more[0]] ?? more[1]).size,
            );
        else data.table(name).update((row) => convert(row, operation, ...more));
    }
}

const mapValues = (object, to) =>
    Object.fromEntries(Object.entries(object).map(([name, value]) => [name, to(value, name)]));

function define({ tables, indexes, settings, removed, migrations, argument, since }) {
    return service({
        name: "App",
        state() {
            const state = mapValues(tables, ({ defaults, filled }) =>
                table({
                    defaults: {
                        ...Object.fromEntries(filled.map((name) => [name, undefined])),
                        ...defaults,
                    },
                }),
            );
            for (const [i, [name, field, unique]] of indexes.entries())
                state[`i${i}`] = index(state[name], [field], { unique });
            return { ...state, ...settings, fired: 0 };
        },
        removed,
        migrations: Object.fromEntries(
            migrations.map((operations, i) => [i + 2, (data) => migrate(data, operations)]),
        ),
        since: since ? { fire: since } : {},
        commands: {
            put({ table, key, row }) {
                this[table].set(key, JSON.parse(row));
            },
            assign({ name, value }) {
                this[name] = value;
            },
            schedule({ key, value }) {
                setTimer(key, 60000, "fire", { [argument]: value });
            },
            fire(args) {
                this.fired += args[argument];
            },
        },
        queries: {
            show() {
                const rowsOf = ({ fields }, name) =>
                    [...this[name]].map(([key, row]) => [
                        key,
                        Object.fromEntries(fields.map((field) => [field, row[field]])),
                    ]);
                return JSON.stringify({
                    tables: mapValues(tables, rowsOf),
                    indexes: indexes.map((_, i) => [...this[`i${i}`].all().keys()]),
                    settings: mapValues(settings, (_, name) => this[name]),
                    fired: this.fired,
                });
            },
        },
    });
}

for (const [seed, history] of Object.entries(JSON.parse(readFileSync(process.argv[2], "utf8")))) {
    const apps = history.releases.map(define);
    for (const [number, path] of history.paths.entries()) {
        console.error("seed", seed, "path", path.map(([release]) => release).join());
        let app;
        for (const [release, calls] of path) {
            app = app ? app.upgrade(apps[release]) : sandbox(apps[release]);
            for (const [name, args] of calls) app[name](args);
        }
        app.save(`${seed}-${number}.json`);
        await app.advance(60000);
        console.log(app.show());
    }
}
