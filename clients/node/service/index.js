// SPDX-License-Identifier: MIT
/*
 * A replicated service as one object, on top of Client and Replica. index.d.ts documents all that
 * is public, and docs/reference/service-protocol.md the formats. A module uses only later ones:
 *
 *     testing       sandbox(), which runs a service in a unit test
 *     calls         commands, queries and watches, with their retries
 *     host          runs the replica while this worker is elected; the leader's tasks
 *     election      which worker that is: the locks and files in the service's directory
 *     replica       the running replica: its transactional log, and the steps of its deploy
 *
 *     executor      runs each call as a transaction, and turns exceptions into outcomes
 *     idempotency   idempotency keys
 *     deploy        how a release takes effect: new fields, indexes and migrations
 *     state         `this` of a call, its commit, and removed fields
 *     definition    service()
 *     declarations  table() and index()
 *     tables        tables, indexes and ranges, as a call sees them
 *     rows          the rows that a call has used, and their changes
 *
 *     catalog       the stored schema, and the entries of stored indexes
 *     layout        the keys of the records
 *     values        values to JSON and back
 *     store         the record store, in a log or in memory
 *     context       context()
 */
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { SERVICE_RULES, checkOptions } from "../arguments.js";
import { makeCaller } from "./calls.js";
import { Definition } from "./definition.js";
import { SOLO } from "./election.js";
import { Host } from "./host.js";

export { context } from "./context.js";
export { index, table } from "./declarations.js";
export { service } from "./definition.js";
export { deleteRemoved, removed } from "./state.js";

const OPTIONS = [
    "peers",
    "name",
    "dataDir",
    "keyFile",
    "replica",
    "timeout",
    "readyTimeout",
    "listen",
    "http",
    "httpToken",
    "replace",
    "restore",
    "program",
    "recordsBytesMax",
    "logLevel",
    "stopSnapshotTimeout",
];
const TIMEOUT_MS = 10000;
/* Before 18.18 and 20.4, Node.js has no name for it. */
const ASYNC_DISPOSE = Symbol.asyncDispose ?? Symbol.for("nodejs.asyncDispose");

const variable = (name) => process.env[name] || undefined;
/* The replica may start here long after the program has changed its directory. */
const absolute = (path) => path && resolve(path);

function placeOf(options, directory) {
    const name = options.name ?? variable("ZMQNET_NAME");
    const named = options.peers ?? variable("ZMQNET_PEERS") ?? variable("PEERS_PATH");
    if (name === undefined && named === undefined) {
        const keyFile = join(directory, "keys", `${SOLO}.key`);
        return { isSolo: true, name: SOLO, peers: join(directory, "peers.json"), keyFile };
    }
    const peers = resolve(named ?? "peers.json");
    let keyFile = absolute(options.keyFile ?? variable("ZMQNET_KEY"));
    const beside = join(dirname(peers), "keys", `${name}.key`);
    if (name !== undefined && existsSync(beside)) keyFile ??= beside;
    return { isSolo: false, name, peers, keyFile };
}

function settingsOf(definition, options) {
    const program = options.program ?? definition.name;
    if (!/^[\w.-]{1,64}$/.test(program))
        throw new TypeError(
            `the name of a service must be 1 to 64 of A-Za-z0-9._-, not "${program}"`,
        );
    const directory = resolve(
        options.dataDir ?? variable("ZMQNET_DATA") ?? `${program.toLowerCase()}.data`,
    );
    const place = placeOf(options, directory);
    return {
        ...place,
        directory,
        program,
        isCandidate: place.name !== undefined && options.replica !== false,
        readyTimeout: options.readyTimeout,
        ofReplica: {
            listen: options.listen ?? variable("ZMQNET_LISTEN"),
            http: options.http ?? variable("ZMQNET_HTTP"),
            httpToken: absolute(options.httpToken ?? variable("ZMQNET_HTTP_TOKEN")),
            replace: options.replace ?? !/^(0|false)$/i.test(variable("ZMQNET_REPLACE") ?? "0"),
            restore: absolute(options.restore ?? variable("ZMQNET_RESTORE")),
            recordsBytesMax: options.recordsBytesMax,
            logLevel: options.logLevel,
            stopSnapshotTimeout: options.stopSnapshotTimeout,
        },
    };
}

export async function open(definition, given) {
    if (!(definition instanceof Definition))
        throw new TypeError("open() takes what service() has returned");
    const options = checkOptions(given, OPTIONS, SERVICE_RULES);
    const host = new Host(definition, settingsOf(definition, options));
    await host.open();
    return {
        ...makeCaller(definition, host, { timeout: options.timeout ?? TIMEOUT_MS }),
        client: host.client,
        get isReplica() {
            return host.isReplica;
        },
        whileLeading: (task) => host.whileLeading(task),
        close: () => host.close(),
        [ASYNC_DISPOSE]: () => host.close(),
    };
}
