// SPDX-License-Identifier: MIT
/* The subcommands work, retry and discard: docs/guides/timers-and-tasks.md. Their output is the
 * same as that of `python -m zmqnet`. */
import { MeshError } from "../errors.js";
import { rawItems, rawMember, spaced } from "../service/values.js";
import { BATCH_MAX } from "../service/work.js";
import { print, say, withCommas } from "./output.js";
import { usageError } from "./target.js";

const COLUMNS = ["kind", "call", "pending", "due", "running", "suspended"];
const ITEMS_SHOWN = 20;
const ARGS_CHARACTERS_MAX = 200;
const ESCAPES = { " ": " ", "\n": "\\n", "\r": "\\r", "\t": "\\t" };

const statesOf = (state) => (state === "any" ? ["suspended", "pending", "running"] : [state]);
const count = (rows, state) =>
    rows.flatMap((row) => statesOf(state).map((each) => row[each])).reduce((a, b) => a + b, 0);

async function backlogOf(target, name) {
    const rows = await target.query({ admin: "backlog" });
    return rows.filter((row) => name === undefined || row.call === name);
}

/* As JSON texts, because parsing would round the large integers of a service in Python. */
async function* itemsOf(target, state, name) {
    for (const each of statesOf(state)) {
        const request = { admin: "list", state: each, name };
        do {
            const page = await target.queryText(request);
            yield* rawItems(rawMember(page, "items"));
            request.after = JSON.parse(page).after;
        } while (request.after);
    }
}

const hexOf = (character, digits) => character.codePointAt(0).toString(16).padStart(digits, "0");
const asAscii = (json) => json.replace(/[^ -~]/g, (character) => `\\u${hexOf(character, 4)}`);

/* Keys and errors may come from the users of the service, and must not control the terminal. */
const printable = (text) =>
    text.replace(/[\p{C}\p{Z}]/gu, (character) => {
        if (character <= "\xff") return ESCAPES[character] ?? `\\x${hexOf(character, 2)}`;
        return character.length === 1 ? asAscii(character) : `\\U${hexOf(character, 8)}`;
    });

async function printTable(rows) {
    const table = [COLUMNS, ...rows.map((row) => COLUMNS.map((column) => String(row[column])))];
    const widths = COLUMNS.map((_, i) => Math.max(...table.map((cells) => cells[i].length)));
    const align = (cell, i) => (i < 2 ? cell.padEnd(widths[i]) : cell.padStart(widths[i]));
    for (const cells of table) await print(cells.map(align).join("  "));
    for (const row of rows)
        if (row.is_missing) await print(`${row.call} waits for a release that has it`);
}

async function printItem(text) {
    const { id, kind, call, state, due, error } = JSON.parse(text);
    const args = Array.from(spaced(rawMember(text, "args")));
    if (args.length > ARGS_CHARACTERS_MAX) args.splice(ARGS_CHARACTERS_MAX, Infinity, " ...");
    const when = state === "suspended" ? "suspended since" : `${state}, due at`;
    await print(`\n${printable(id)}  ${when} ${due}`);
    await print(`  ${kind} ${call} ${printable(args.join(""))}`);
    if (error) await print(`  ${printable(error)}`);
}

export async function work(target, { state, call, json }) {
    if (json) {
        for await (const item of itemsOf(target, state, call)) await print(asAscii(spaced(item)));
        return;
    }
    const rows = await backlogOf(target, call);
    if (rows.length > 0) await printTable(rows);
    else await print(`${call || target.name} has no timers or tasks`);
    const { members = {} } = (await target.query({ schema: null })) ?? {};
    const paused = Object.keys(members).filter((name) => members[name].paused);
    if (paused.length > 0)
        await print(`timers and tasks are paused at ${paused.sort().join(", ")}`);
    let shownN = 0;
    for await (const item of itemsOf(target, state, call)) {
        await printItem(item);
        if (++shownN === ITEMS_SHOWN) break;
    }
    const moreN = count(rows, state) - ITEMS_SHOWN;
    if (moreN > 0)
        await print(
            `\n${withCommas(moreN)} more are not shown. The option --json lists all of them`,
        );
}

async function chosenIds(target, { ids, all, call, state }, action) {
    if ([ids.length, all, call].filter(Boolean).length !== 1)
        throw usageError(`nothing is selected to ${action}. Pass ids, --call NAME, or --all`);
    for (const id of ids) {
        const [item] = (await target.query({ admin: "list", id })).items;
        if (action === "retry" && item.state !== "suspended")
            throw new MeshError(
                `${id} is ${item.state}. Only a suspended timer or task can be retried`,
            );
    }
    if (ids.length > 0) return ids;
    const rows = await backlogOf(target, call);
    if (call && rows.length === 0)
        throw new MeshError(`${target.name} has no timers or tasks for a function ${call}`);
    const othersN = count(rows, "any") - count(rows, state);
    if (action === "discard" && othersN > 0)
        say(
            `items that are kept because they are not ${state}: ${withCommas(othersN)}. ` +
                "To discard them too, add --state any",
        );
    const found = [];
    for await (const item of itemsOf(target, state, call)) found.push(JSON.parse(item).id);
    return found;
}

async function change(target, args, action) {
    const ids = await chosenIds(target, args, action);
    // A command may replace a timer meanwhile, and the new timer must not be discarded with it.
    const state = args.ids.length > 0 || args.state === "any" ? null : args.state;
    let changedN = 0;
    for (let start = 0; start < ids.length; start += BATCH_MAX) {
        const batch = ids.slice(start, start + BATCH_MAX);
        changedN += await target.command({ admin: action, ids: batch, state });
    }
    return changedN;
}

export async function retry(target, args) {
    await print(`${withCommas(await change(target, args, "retry"))} will be retried`);
}

export async function discard(target, args) {
    await print(`${withCommas(await change(target, args, "discard"))} discarded`);
}
