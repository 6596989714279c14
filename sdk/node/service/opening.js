// SPDX-License-Identifier: MIT
/* open() and openAll(), and how their options and the environment become settings. */
import { resolve } from "node:path";
import { addon } from "../addon.cjs";
import {
    AUTHORITIES,
    SERVICE_RULES,
    checkBackups,
    checkOptions,
    ownOptions,
} from "../arguments.js";
import { printError } from "../errors.js";
import { makeCaller, operatorOf } from "./calls.js";
import { backupsOf } from "./operator.js";
import { clusterOf } from "./cluster.js";
import { Definition } from "./definition.js";
import { Host } from "./host.js";
import { watchImports } from "./importing.js";
import { routesTo, places } from "./reports.js";
import { own } from "./schema.js";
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
    "join",
    "advertise",
    "setAside",
    "http",
    "httpToken",
    "httpWriteToken",
    "replace",
    "restore",
    "restoreAsCopy",
    "backups",
    "upgradeBackup",
    "program",
    "recordsBytesMax",
    "paused",
    "logLevel",
    "stopSnapshotTimeout",
];
/* These may also be objects, with a value for some of the services. */
const OF_EACH = [
    "program",
    "replace",
    "restore",
    "recordsBytesMax",
    "runTimeout",
    "paused",
    "upgradeBackup",
];
/* zmqnet-service sets this environment variable, so it also reaches the program's threads and child
 * processes. In the main thread, the global symbol with this name has a replacement for openAll().
 * A variable of this module would not do, because the program may use its CommonJS copy. */
export const TOOL = "ZMQNET_IN_TOOL";
const TIMEOUT_MS = 10000;
const RUN_TIMEOUT_MS = 10000;

/* The replica may start here long after the program has changed its directory. */
const absolute = (path) => path && resolve(path);

/* For the addon. In a worker thread, process.env is not the environment of the process. */
function variables() {
    const entries = Object.entries(process.env).map(([name, value]) => `${name}=${value}\0`);
    return Buffer.from(entries.join(""));
}

/* Checks the options, and returns what is particular to each service. */
export function hostedOf(definitions, given = {}) {
    const byName = OF_EACH.filter((option) => isPlainObject(own(given ?? {}, option)));
    for (const option of byName)
        for (const key of Object.keys(given[option]))
            if (!definitions.some(({ name }) => name === key))
                throw new TypeError(`\`${option}\` has ${key}, which is not one of the services`);
    const defaults = addon.findLogDefaults(variables());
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
        const backups = checkBackups(options.backups) ?? defaults.backups;
        return {
            definition,
            program,
            replace: options.replace ?? defaults.replace,
            restore: absolute(options.restore || defaults.restore),
            restoreAsCopy: options.restoreAsCopy ?? defaults.restoreAsCopy,
            backups: backups && { ...backups, dir: absolute(backups.dir) },
            upgradeBackup: options.upgradeBackup,
            recordsBytesMax: options.recordsBytesMax,
            runTimeout: options.runTimeout ?? RUN_TIMEOUT_MS,
            isPaused: options.paused ?? defaults.paused,
        };
    });
}

/* What the services share. The defaults and the environment variables are in
 * src/service/settings.c. */
export function settingsOf(hosted, given) {
    const options = ownOptions(given);
    const isClient = options.replica === false;
    const { listen, http, httpToken, httpWriteToken, ...place } = addon.findSettings(
        hosted.map(({ program }) => program),
        ownOptions({ ...options, isClient }),
        variables(),
    );
    const { logLevel, stopSnapshotTimeout, readyTimeout } = options;
    return {
        ...place,
        peers: resolve(place.peers),
        directory: resolve(place.directory),
        isCandidate: (place.isManaged || place.name !== undefined) && !place.isClient,
        waits: options.wait !== false,
        readyTimeout,
        ofReplica: { listen, http, httpToken, httpWriteToken, logLevel, stopSnapshotTimeout },
    };
}

/* As openAll(), but also in a tool. */
export async function start(definitions, options) {
    const hosted = hostedOf(definitions, options);
    const settings = settingsOf(hosted, options);
    if (settings.warning) printError(settings.warning);
    if (settings.ignoresPeers)
        printError(
            `${hosted.map(({ program }) => program).join(", ")} is starting as a new service in ` +
                `${settings.directory}, and ignores ./peers.json. To run one of the replicas in ` +
                "that file, set `name` or ZMQNET_NAME. To be their client, pass `replica: false`",
        );
    const host = new Host(hosted, settings);
    const { timeout = TIMEOUT_MS } = ownOptions(options);
    const whenImported = watchImports(start);
    const callerOf = (service, authority) =>
        makeCaller(service.definition, service, ownOptions({ timeout, authority }));
    for (const service of hosted)
        Object.assign(service, { whenImported, taskCaller: callerOf(service, AUTHORITIES.task) });
    await host.open();
    for (const { client, program } of hosted) places.set(client, routesTo(settings, program));
    const cluster = clusterOf(host, settings);
    return hosted.map((service) => ({
        ...callerOf(service, AUTHORITIES.ordinary),
        client: service.client,
        operator: {
            ...operatorOf(service, timeout),
            machineName: async () => host.machineName(),
            backups: () => backupsOf(service, settings.directory),
        },
        cluster,
        get isReplica() {
            return host.isReplica;
        },
        health: async (given) =>
            host.health(service.program, checkOptions(given, ["timeout"]).timeout),
        whileLeading: (task) => host.whileLeading(service.program, task),
        close: () => host.close(),
        [Symbol.asyncDispose]: () => host.close(),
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
