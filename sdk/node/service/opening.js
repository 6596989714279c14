// SPDX-License-Identifier: MIT
/* open() and openAll(), and how their options and the environment become settings. */
import { existsSync, readdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { SERVICE_RULES, checkOptions, ownOptions } from "../arguments.js";
import { STATUS, errorOf, printError } from "../errors.js";
import { makeCaller } from "./calls.js";
import { own } from "./catalog.js";
import { Definition } from "./definition.js";
import { SOLO, servicesIn } from "./election.js";
import { Host } from "./host.js";
import { optionsFor, places } from "./reports.js";
import { isPlainObject } from "./values.js";

const OPTIONS = [
    "peers",
    "name",
    "dataDir",
    "keyFile",
    "replica",
    "timeout",
    "wait",
    "readyTimeout",
    "runTimeout",
    "listen",
    "http",
    "httpToken",
    "replace",
    "restore",
    "restoreAsCopy",
    "program",
    "recordsBytesMax",
    "paused",
    "logLevel",
    "stopSnapshotTimeout",
];
/* These may also be objects, with a value for some of the services. */
const OF_EACH = ["program", "replace", "restore", "recordsBytesMax", "runTimeout", "paused"];
/* zmqnet-service sets this environment variable, so it also reaches the program's threads and child
 * processes. In the main thread, the global symbol with this name has a replacement for openAll().
 * A variable of this module would not do, because the program may use its CommonJS copy. */
export const TOOL = "ZMQNET_IN_TOOL";
const TIMEOUT_MS = 10000;
const RUN_TIMEOUT_MS = 10000;
/* Before 18.18 and 20.4, Node.js has no name for it. */
const ASYNC_DISPOSE = Symbol.asyncDispose ?? Symbol.for("nodejs.asyncDispose");

const variable = (name) => process.env[name] || undefined;
const flag = (name) => !/^(0|false)$/i.test(variable(name) ?? "0");
/* The replica may start here long after the program has changed its directory. */
const absolute = (path) => path && resolve(path);

/* Whether there is a ./peers.json, and no sole replica has written its own into this directory. */
const hasOnlyOuterPeers = (directory) =>
    existsSync("peers.json") && !existsSync(join(directory, "peers.json"));

function placeOf(options, directory) {
    const name = options.name || variable("ZMQNET_NAME");
    const named = options.peers || variable("ZMQNET_PEERS") || variable("PEERS_PATH");
    let keyFile = absolute(options.keyFile || variable("ZMQNET_KEY"));
    const isOfNamed =
        existsSync(join(directory, "log")) && !existsSync(join(directory, "peers.json"));
    const hasOnlyDirectory = !name && !named && !keyFile && options.replica === false;
    // `peers` is then used only in messages.
    if (hasOnlyDirectory && isOfNamed && (options.dataDir || !existsSync("peers.json")))
        return { isSolo: false, peers: directory, asksForPeers: true };
    // A client has no other service to mean.
    const isClientOfFile = options.replica === false && hasOnlyOuterPeers(directory);
    if (name === undefined && named === undefined && !isClientOfFile) {
        keyFile = join(directory, "keys", `${SOLO}.key`);
        const peers = join(directory, "peers.json");
        return { isSolo: true, name: SOLO, peers, keyFile, usesSocket: true };
    }
    const peers = resolve(named ?? "peers.json");
    // A peers file or a key may mean another mesh, or fewer rights, than ZMQNET_DATA does.
    const meansDirectory = Boolean(options.dataDir) || (!named && !keyFile);
    const usesSocket = name !== undefined && (options.replica !== false || meansDirectory);
    const beside = join(dirname(peers), "keys", `${name}.key`);
    if (name !== undefined && existsSync(beside)) keyFile ??= beside;
    return { isSolo: false, name, peers, keyFile, usesSocket };
}

/* Checks the options, and returns what is particular to each service. */
export function hostedOf(definitions, given = {}) {
    const byName = OF_EACH.filter((option) => isPlainObject(own(given ?? {}, option)));
    for (const option of byName)
        for (const key of Object.keys(given[option]))
            if (!definitions.some(({ name }) => name === key))
                throw new TypeError(`\`${option}\` has ${key}, which is not one of the services`);
    const programs = new Set();
    return definitions.map((definition) => {
        const chosen = byName.map((option) => [option, own(given[option], definition.name)]);
        const merged = chosen.length > 0 ? { ...given, ...Object.fromEntries(chosen) } : given;
        const options = checkOptions(merged, OPTIONS, SERVICE_RULES);
        const program = options.program || definition.name;
        if (!/^[\w.-]{1,64}$/.test(program))
            throw new TypeError(
                `the name of a service must be 1 to 64 of A-Za-z0-9._-, not "${program}"`,
            );
        if (programs.has(program))
            throw new TypeError(
                `two services are both named ${program}. Give one of them another name`,
            );
        programs.add(program);
        return {
            definition,
            program,
            replace: options.replace ?? flag("ZMQNET_REPLACE"),
            restore: absolute(options.restore || variable("ZMQNET_RESTORE")),
            restoreAsCopy: options.restoreAsCopy ?? flag("ZMQNET_RESTORE_AS_COPY"),
            recordsBytesMax: options.recordsBytesMax,
            runTimeout: options.runTimeout ?? RUN_TIMEOUT_MS,
            isPaused: options.paused ?? flag("ZMQNET_PAUSED"),
        };
    });
}

/* The directories here that have one of these services, and are named after any of their own. */
function sharedDirectories(hosted) {
    const readable = (list, path) => {
        try {
            return list(path);
        } catch {
            return []; // it may belong to another user
        }
    };
    const names = readable(readdirSync, ".").filter((name) => {
        const stored = name.endsWith(".data") ? readable(servicesIn, name) : [];
        const isDefault = stored.some((service) => name === `${service.toLowerCase()}.data`);
        return isDefault && hosted.some(({ program }) => stored.includes(program));
    });
    return names.map((name) => resolve(name));
}

/* Reordering, adding or removing a service must not leave the data behind. */
function defaultDirectory(hosted) {
    const candidates = hosted.map(({ program }) => resolve(`${program.toLowerCase()}.data`));
    const [first, second] = [...new Set([...candidates, ...sharedDirectories(hosted)])].filter(
        (path) => existsSync(join(path, "log")),
    );
    if (second)
        throw errorOf(
            STATUS.ECONFIG,
            `both ${first} and ${second} have data, but services opened together share one ` +
                "directory. Choose it with `dataDir`, and move the other service there with a " +
                "backup and `restore`",
        );
    return first ?? candidates[0];
}

/* What the services share. */
export function settingsOf(hosted, given) {
    const options = ownOptions(given);
    const directory = resolve(
        options.dataDir || variable("ZMQNET_DATA") || defaultDirectory(hosted),
    );
    const place = placeOf(options, directory);
    return {
        ...place,
        directory,
        isCandidate: place.name !== undefined && options.replica !== false,
        waits: options.wait !== false,
        readyTimeout: options.readyTimeout,
        ofReplica: {
            listen: options.listen || variable("ZMQNET_LISTEN"),
            http: options.http || variable("ZMQNET_HTTP"),
            httpToken: absolute(options.httpToken || variable("ZMQNET_HTTP_TOKEN")),
            logLevel: options.logLevel,
            stopSnapshotTimeout: options.stopSnapshotTimeout,
        },
    };
}

/* As openAll(), but also in a tool. */
export async function start(definitions, options) {
    const hosted = hostedOf(definitions, options);
    const settings = settingsOf(hosted, options);
    if (settings.isSolo && hasOnlyOuterPeers(settings.directory))
        printError(
            `${hosted.map(({ program }) => program).join(", ")} is starting as a new service in ` +
                `${settings.directory}, and ignores ./peers.json. To run one of the replicas in ` +
                "that file, set `name` or ZMQNET_NAME. To be their client, pass `replica: false`",
        );
    const host = new Host(hosted, settings);
    const { timeout = TIMEOUT_MS } = ownOptions(options);
    for (const service of hosted)
        service.caller = makeCaller(service.definition, service, ownOptions({ timeout }));
    await host.open();
    for (const { client, program } of hosted) places.set(client, optionsFor(settings, program));
    return hosted.map(({ caller, client, program }) => ({
        ...caller,
        client,
        get isReplica() {
            return host.isReplica;
        },
        health: async (given) => host.health(program, checkOptions(given, ["timeout"]).timeout),
        whileLeading: (task) => host.whileLeading(program, task),
        close: () => host.close(),
        [ASYNC_DISPOSE]: () => host.close(),
    }));
}

export async function openAll(definitions, options = {}) {
    const isList = Array.isArray(definitions) && definitions.length > 0;
    if (!isList || !definitions.every((definition) => definition instanceof Definition))
        throw new TypeError("openAll() needs an array of definitions from service()");
    if (!process.env[TOOL]) return start(definitions, options);
    return globalThis[Symbol.for(TOOL)]?.(definitions, options) ?? new Promise(() => {});
}

export async function open(definition, options) {
    if (!(definition instanceof Definition))
        throw new TypeError("open() needs a definition from service()");
    return (await openAll([definition], options))[0];
}
