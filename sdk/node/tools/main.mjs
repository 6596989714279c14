#!/usr/bin/env node
// SPDX-License-Identifier: MIT
/*
 * The command zmqnet-service. This file loads the program's module, and is the only one that has no
 * CommonJS copy. A module uses only later ones:
 *
 *     usage     the command line
 *     data      the subcommands export, import and rehearse
 *     target    the service that a subcommand names
 *     output    standard output, and reports of progress
 */
import cluster from "node:cluster";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { TOOL } from "../service/opening.js";
import { divertOutput, print, say } from "./output.js";
import { usageError } from "./target.js";
import { parseCommandLine } from "./usage.js";

const EXIT_FAILURE = 1;
const EXIT_USAGE = 2;

const inPackage = (path) => new URL(`../${path}`, import.meta.url);

/* What a module gets from open() if the tool needs it to continue. */
function unopened({ commands, queries }) {
    const refuse = () => {
        throw usageError(
            "the module uses its service on import, but this tool does not open the service. " +
                "Write the `name` of the service after the colon, or use a module that only " +
                "defines the service",
        );
    };
    const names = [...commands.keys(), ...queries.keys()];
    const calls = Object.fromEntries(names.map((name) => [name, refuse]));
    const ignore = async () => {};
    const handle = { ...calls, watch: calls, isReplica: false, using: () => handle };
    return Object.assign(handle, {
        whileLeading: ignore,
        close: ignore,
        [Symbol.asyncDispose]: ignore,
    });
}

/* Returns the `definition`, and the `definitions` and `options` with which the module opens it.
 *
 * A tool must not start the replica, because that would deploy the module's release and run its
 * timers and tasks. So the module's open() of the named service never returns, which also keeps the
 * rest of the program from starting. */
async function load(service) {
    const [, path, name] = /^(.+):([^:]+)$/.exec(service) ?? [];
    if (!path)
        throw usageError(
            `'${service}' does not name a module. Write MODULE:NAME, as in ./app.mjs:Shop`,
        );
    if (!existsSync(path)) throw usageError(`there is no file ${resolve(path)}`);
    const calls = [];
    const findIn = (definitions) => definitions.find((definition) => definition.name === name);
    process.env[TOOL] = "1";
    const exported = await new Promise((done, fail) => {
        globalThis[Symbol.for(TOOL)] = (definitions, options) => {
            calls.push({ definitions, options });
            if (!findIn(definitions)) return definitions.map(unopened);
            setImmediate(done, {}); // a module that does not wait for open() finishes before
            return undefined;
        };
        import(pathToFileURL(path)).then(done, (error) => {
            const isTypeScript = error?.code === "ERR_UNKNOWN_FILE_EXTENSION";
            fail(isTypeScript ? usageError(`${error.message}. Name the compiled file`) : error);
        });
    });
    delete globalThis[Symbol.for(TOOL)];
    for (const signal of ["SIGINT", "SIGTERM"]) process.removeAllListeners(signal);

    const opened = findIn(calls.flatMap(({ definitions }) => definitions));
    const definition = exported[name] ?? exported.default?.[name] ?? opened;
    if (!definition)
        throw usageError(`the module ${path} does not export or open a service ${name}`);
    const call = calls.find(({ definitions }) => definitions.includes(definition));
    return { definition, definitions: [definition], ...call };
}

/* The code of a service works only with the copy of this package that has defined it. */
async function copyOf(definition, service) {
    for (const copy of ["", "cjs/"]) {
        const url = inPackage(`${copy}service/definition.js`);
        if (existsSync(url) && definition instanceof (await import(url)).Definition) return copy;
    }
    throw usageError(
        `${service} is not a result of service() from ${fileURLToPath(inPackage(""))}. Name the ` +
            "definition, and run the zmqnet-service of the program's own node_modules",
    );
}

async function main() {
    const { help, subcommand, args } = parseCommandLine(process.argv.slice(2));
    if (help) return print(help);
    const hasModule = subcommand.needsModule || args.service.includes(":");
    const loaded = hasModule ? await load(args.service) : {};
    const copy = hasModule ? await copyOf(loaded.definition, args.service) : "";
    const { Target } = await import(inPackage(`${copy}tools/target.js`));
    const [module, name] = subcommand.run;
    const functions = await import(inPackage(`${copy}tools/${module}`));
    await functions[name](new Target(args, loaded), args);
}

/* The module may have started servers and timers, which would keep the process running. */
const exit = (code) => process.stderr.write("", () => process.exit(code));

function fail(error) {
    const isExpected = error?.kind !== undefined || error?.syscall !== undefined;
    if (isExpected && error.cause) say(error.cause); // the exception of a migration
    if (error?.code !== "EPIPE") say(isExpected ? `zmqnet: ${error.message}` : error);
    exit(error?.kind === "ECONFIG" ? EXIT_USAGE : EXIT_FAILURE);
}

if (cluster.isPrimary) {
    divertOutput();
    // The port of the module's server is taken if the program is also running.
    process.on("uncaughtException", (error) => error?.syscall === "listen" || fail(error));
    process.once("beforeExit", () => fail(usageError("the module never finishes loading")));
    process.on("exit", () => Object.values(cluster.workers).forEach((one) => one.process.kill()));
    main().then(() => exit(0), fail);
} else {
    // The module has called cluster.fork(), which starts this file again.
    process.on("disconnect", () => process.exit());
}
