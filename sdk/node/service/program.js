// SPDX-License-Identifier: MIT
/* The name of the main script, by which the workers of a program know each other. */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, resolve } from "node:path";
import { isMainThread } from "node:worker_threads";

/** @type {string | undefined} */
let name;

/* In a worker thread, process.argv[1] is the thread's own file. */
function scriptOfProcess() {
    try {
        const words = readFileSync("/proc/self/cmdline", "utf8").split("\0").slice(1);
        return words.find((word) => !word.startsWith("-") && !process.execArgv.includes(word));
    } catch {
        return undefined;
    }
}

function findName() {
    const { argv, env, execArgv, pid } = process;
    if (execArgv.some((word) => /^(-e|-p|-pe|--eval|--print)(=|$)/.test(word))) return "node -e";
    let script = (isMainThread ? undefined : scriptOfProcess()) ?? argv[1] ?? "-";
    // pm2 starts every program through a script of its own.
    if (basename(script).startsWith("ProcessContainer")) script = env.pm_exec_path ?? script;
    if (script === "-") return `interactive Node.js (${pid})`;
    // `node .` names a directory, and each deploy may have another one. After a change of user, the
    // script may be out of reach.
    if (existsSync(`${script}/.`)) script = createRequire(`${resolve(script)}/`).resolve("./");
    return basename(script).replace(/\.[cm]?[jt]sx?$/, "");
}

export const programName = () => (name ??= findName());
