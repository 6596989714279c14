// SPDX-License-Identifier: MIT
/* The command line of zmqnet-service. */
import { parseArgs } from "node:util";
import { usageError } from "./target.js";

const OPTIONS = {
    peers: { short: "p", value: "FILE", text: "the peers file" },
    name: { short: "n", value: "NAME", text: "the name of this machine's replica" },
    data: { value: "DIR", text: "the data directory, in place of a peers file and a key" },
    key: { value: "FILE", text: "the secret key file" },
    program: { value: "NAME", text: "the name under which the service is stored" },
    backup: { value: "BACKUP", text: "read this backup instead of the running service" },
    force: { text: "replace FILE even if it is not an export" },
    unused: {
        value: "NAME",
        multiple: true,
        text: "allow this unknown table, as in Shop.coupons (repeatable)",
    },
    help: { short: "h", text: "show this text" },
};
const PLACE = ["peers", "name", "data", "key", "program"];

/* `run` is a module and its function. The `operands` follow the service. */
const SUBCOMMANDS = {
    export: {
        run: ["data.js", "exportData"],
        operands: ["file"],
        options: [...PLACE, "backup", "force"],
        text: "Write a running service or a backup as JSON Lines.",
        more:
            "The file includes timers, tasks, idempotency keys, the version and removed fields. " +
            "If FILE is -, it writes to standard output.",
    },
    import: {
        run: ["data.js", "importData"],
        needsModule: true,
        operands: ["file"],
        options: PLACE,
        text: "Load a file of JSON Lines into an empty service.",
        more:
            "The whole file is checked first. The service must be running, unless it is a new " +
            "one without a peers file. If FILE is -, it reads standard input.",
    },
    rehearse: {
        run: ["data.js", "rehearse"],
        needsModule: true,
        operands: ["source"],
        options: ["program", "unused"],
        text: "Try a release and its migrations on a copy of the data.",
        more:
            "SOURCE is a backup, an export, or a data directory. It reports " +
            "the pause, the peak memory and the final size, and exits with 1 if the release " +
            "does not fit the data.",
    },
};

const EPILOG =
    "MODULE:NAME is a file and a service that it exports or opens, as in ./app.mjs:Jobs. The " +
    "options may also come from the environment variables of open(). If the module opens the " +
    "service on import, the options of that call are their defaults. The exit code is 0 for " +
    "success, 2 for wrong usage or configuration, and 1 for any other failure.";

const wrap = (text) => text.replace(/(.{1,79})( |$)/g, "$1\n").trimEnd();

function overview() {
    const rows = Object.entries(SUBCOMMANDS).map(
        ([name, { text }]) => `  ${name.padEnd(10)}${text}`,
    );
    return ["usage: zmqnet-service SUBCOMMAND [--help] ...", "", ...rows].join("\n");
}

function usageOf(name) {
    const { needsModule, operands = [] } = SUBCOMMANDS[name];
    const words = [needsModule ? "MODULE:NAME" : "[MODULE:]NAME", ...operands];
    return `usage: zmqnet-service ${name} [OPTIONS] ${words.join(" ").toUpperCase()}`;
}

function helpOf(name) {
    const { text, more, options } = SUBCOMMANDS[name];
    const rows = options.map((option) => {
        const { short, value = "", text } = OPTIONS[option];
        const alias = short ? `-${short}, ` : "";
        return `  ${alias}--${option} ${value}`.padEnd(21) + text;
    });
    return [usageOf(name), wrap(`${text} ${more}`), rows.join("\n"), wrap(EPILOG)].join("\n\n");
}

function parseOptions(name, words) {
    const options = {};
    for (const option of [...SUBCOMMANDS[name].options, "help"])
        options[option] = {
            ...OPTIONS[option],
            type: OPTIONS[option].value ? "string" : "boolean",
        };
    try {
        return parseArgs({ args: words, options, allowPositionals: true });
    } catch (error) {
        throw usageError(`${error.message}\n${usageOf(name)}`);
    }
}

/* Returns { subcommand, args }, or { help } with a text to print. */
export function parseCommandLine([name, ...words]) {
    if (["-h", "--help"].includes(name)) return { help: overview() };
    if (!Object.hasOwn(SUBCOMMANDS, name))
        throw usageError(`the first argument must be a subcommand\n${overview()}`);
    const { values, positionals } = parseOptions(name, words);
    if (values.help) return { help: helpOf(name) };

    const subcommand = SUBCOMMANDS[name];
    const operands = ["service", ...(subcommand.operands ?? [])];
    const args = { ...values };
    if (positionals.length !== operands.length)
        throw usageError(
            `expected ${operands.length} argument(s), but got ` +
                `${positionals.length}\n${usageOf(name)}`,
        );
    for (const [i, operand] of operands.entries()) args[operand] = positionals[i];
    return { subcommand, args };
}
