// SPDX-License-Identifier: MIT
/* An operator's requests to the service core: docs/reference/service-protocol.md. */
import { join } from "node:path";
import { OPERATOR_RULES, checkOptions } from "../arguments.js";
import { operate } from "../cluster.js";
import { writeInstant } from "./values.js";

/* The order in which items run. */
export const byDueTime = (a, b) => a.due_us - b.due_us || a.serial - b.serial;

/* An item of the request `list`, as programs see it. */
export const describeItem = ({ id, kind, call, body, state, due_us, failures, error }) => ({
    id,
    kind,
    call,
    args: JSON.parse(body).args,
    state,
    due: writeInstant(due_us),
    failures,
    error,
});

const describeRow = ({ late_us, is_missing, is_tentative: _, ...counts }) => ({
    ...counts,
    lateUs: late_us,
    isMissing: is_missing,
});

async function* pagesOf(send, request) {
    let after;
    do {
        const page = await send({ ...request, after });
        yield page;
        ({ after } = page);
    } while (after);
}

/* `service` is from hostedOf(), and `directory` is its data directory. */
export async function backupsOf({ program, backups }, directory) {
    const list = async (dir, isBeforeUpgrade) =>
        (await operate("listBackups", { path: dir, name: program, dataDir: directory })).map(
            ({ name, timeUs, index, size, isForeign }) => ({
                path: join(dir, name),
                time: new Date(timeUs / 1000),
                index,
                size,
                isBeforeUpgrade,
                isForeign,
            }),
        );
    const files = await list(join(directory, "upgrades"), true);
    if (backups) files.push(...(await list(backups.dir, false)));
    return files.sort((a, b) => b.time - a.time || b.index - a.index);
}

/* `query` and `command` send a request, and return a promise of the parsed reply. */
export function makeOperator(query, command) {
    async function change(admin, { ids, call, all }, state) {
        if ([ids, call, all].filter(Boolean).length !== 1)
            throw new TypeError(`${admin}() needs exactly one of \`ids\`, \`call\` and \`all\``);
        let changedN = 0;
        for await (const { changed } of pagesOf(command, { admin, ids, call, state }))
            changedN += changed;
        return changedN;
    }

    return {
        async backlog() {
            let rows = await query({ admin: "backlog" });
            /* While the releases differ, only the leader knows what it can run. */
            if (rows[0]?.is_tentative) rows = await command({ admin: "backlog" }).catch(() => rows);
            return rows.map(describeRow);
        },
        async work(given) {
            const options = checkOptions(given, ["state", "call"], OPERATOR_RULES);
            const request = {
                admin: "list",
                state: options.state ?? "failing",
                call: options.call,
            };
            const all = [];
            for await (const { items } of pagesOf(query, request)) all.push(...items);
            return all.sort(byDueTime).map(describeItem);
        },
        async retry(given) {
            const options = checkOptions(given, ["ids", "call", "all"], OPERATOR_RULES);
            return change("retry", options, "failing");
        },
        async discard(given) {
            const options = checkOptions(given, ["ids", "call", "all", "state"], OPERATOR_RULES);
            return change("discard", options, options.state ?? "suspended");
        },
        async resume() {
            return (await command({ admin: "resume" })).was_paused;
        },
        async resetClock() {
            const { from_us: fromUs, to_us: toUs } = await command({ admin: "reset_clock" });
            return (fromUs - toUs) / 1000;
        },
        async shortenKeys(lifetime) {
            if (lifetime === undefined)
                throw new TypeError("shortenKeys() needs a lifetime in milliseconds, or null");
            if (lifetime !== null) checkOptions({ lifetime }, ["lifetime"], OPERATOR_RULES);
            const request = { admin: "shorten_keys", lifetime_us: lifetime && 1000 * lifetime };
            return (await command(request)).lifetime_us / 1000;
        },
    };
}
