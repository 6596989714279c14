// SPDX-License-Identifier: MIT
/* sql() and exportData(). They run the command `zmqnet`, because only the command contains
 * SQLite. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { isAbsolute } from "node:path";
import { findCommand } from "../addon.cjs";
import { SERVICE_RULES, checkOptions } from "../arguments.js";
import { STATUS, brief, errorOf } from "../errors.js";
import { at, revive, tagBigInts, writeStored } from "./values.js";

/* For the codes of the command's errors. */
const STATUSES = new Map([
    ["usage", STATUS.EINVAL],
    ["config", STATUS.ECONFIG],
    ["no_quorum", STATUS.ENOLEADER],
    ["unknown", STATUS.EUNKNOWN],
    ["never_sent", STATUS.ENEVERSENT],
    ["security", STATUS.ESECURITY],
]);

/* The result of routesTo() for each open service, by its client. These functions are not methods
 * of a service, because they would take their names from the service's own commands. */
export const places = new WeakMap();

export async function sql(source, query, values = [], options = {}) {
    if (typeof query !== "string" || !Array.isArray(values))
        throw new TypeError('sql() needs a query and an array, as in (shop, "SELECT ?", [1])');
    const texts = Array.from(values, (value, i) => at(`values[${i}]`, () => jsonOf(value)));
    const request = `[${[JSON.stringify(query), ...texts]}]`;
    const lines = await run("sql", source, "-", request, options);
    return lines.map(({ row }) => {
        for (const name of Object.keys(row)) row[name] = revive(row[name]);
        return row;
    });
}

export async function exportData(source, path, options = {}) {
    if (typeof path !== "string")
        throw new TypeError(`the path must be a string, not ${brief(path)}`);
    await run("export", source, isAbsolute(path) ? path : `./${path}`, "", options);
}

function jsonOf(value) {
    if (value === undefined) throw new TypeError("a value in SQL cannot be undefined. Use null");
    // The command would take the digits of a large number for an exact integer.
    const isLarge = Number.isInteger(value) && !Number.isSafeInteger(value);
    return isLarge ? value.toExponential() : writeStored(value);
}

/* ---- the command ---- */

/* The options with which the command reaches this running service, in the order of preference. Like
 * a call, the command uses the network while the local replica is down. */
export function routesTo({ peers, keyFile, directory, isManaged, usesSocket, asksForPeers }, name) {
    const key = keyFile ? [`--key=${keyFile}`] : [];
    const local = [`--data=${directory}`, `--log-name=${name}`];
    const network = [`--peers=${peers}`, `--log-name=${name}`, ...key];
    if (asksForPeers || isManaged) return [local];
    return usesSocket ? [local, network] : [network];
}

/* Starts the command, without the variables that it would take for its own options. */
export async function startCommand(words, stdio) {
    const variables = Object.entries(process.env).filter(([name]) => !name.startsWith("ZMQNET_"));
    const child = spawn(findCommand(), words, { env: Object.fromEntries(variables), stdio });
    await once(child, "spawn").catch((error) => {
        if (error.code !== "ENOENT") throw error;
        const text = "SQL and exports need the command `zmqnet`, which is not in the PATH";
        throw errorOf(STATUS.ECONFIG, text);
    });
    return child;
}

/* The last item is the text after the last newline. */
async function readLines(stream) {
    const lines = [""];
    for await (const chunk of stream.setEncoding("utf8")) {
        const [first, ...others] = chunk.split("\n");
        lines[lines.length - 1] += first;
        for (const line of others) lines.push(line);
    }
    return lines;
}

/* Returns the objects that the command prints before its verdict. The user's data belongs in
 * `input`, because other users can see the arguments of a process. */
async function run(verb, source, operand, input, given) {
    const { signal } = checkOptions(given, ["signal"], SERVICE_RULES);
    const routes =
        typeof source === "string" ? [[`--backup=${source}`]] : places.get(source?.client);
    if (!routes)
        throw new TypeError("the source must be a result of open(), or the path of a backup");
    for (const route of routes) {
        try {
            return await runWith(route, verb, operand, input, signal);
        } catch (error) {
            if (error?.status !== STATUS.ENEVERSENT || route === routes.at(-1)) throw error;
        }
    }
}

async function runWith(route, verb, operand, input, signal) {
    signal?.throwIfAborted();
    const words = [verb, "--json", "--quiet", ...route, "--", operand];
    const child = await startCommand(words, "pipe");
    child.stdin.on("error", () => {}); // the command has ended early, and its output says why
    child.stdin.end(input);
    const stop = () => child.kill(); // SIGTERM lets the command remove its temporary files
    if (signal?.aborted) stop();
    signal?.addEventListener("abort", stop);
    const [lines, errors, [code, killedBy]] = await Promise.all([
        readLines(child.stdout),
        readLines(child.stderr),
        once(child, "close"),
    ]).finally(() => signal?.removeEventListener("abort", stop));
    signal?.throwIfAborted();

    const objects = lines.slice(0, -1).map((line) => JSON.parse(tagBigInts(line)));
    const { ok, error, warnings } = objects.pop() ?? {};
    if (ok === undefined) {
        const text = `\`zmqnet ${verb}\` has ended with the code ${code ?? killedBy}.`;
        throw errorOf(STATUS.ESYSTEM, [text, ...errors].join(" ").trim());
    }
    if (error) {
        const hint = error.hint && `. ${error.hint[0].toUpperCase()}${error.hint.slice(1)}`;
        throw errorOf(STATUSES.get(error.code) ?? STATUS.ESYSTEM, error.message + hint);
    }
    for (const warning of warnings) process.emitWarning(warning, "ZmqnetWarning");
    return objects;
}
