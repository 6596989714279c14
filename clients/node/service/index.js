// SPDX-License-Identifier: MIT
/*
 * A replicated service as one object, on top of Client and Replica. index.d.ts documents all that
 * is public, and docs/reference/service-protocol.md the formats. A module uses only later ones:
 *
 *     calls       commands, queries and watches, with their retries
 *     host        runs the replica while this worker is elected; the leader's tasks
 *     election    which worker that is: the locks and files in the service's directory
 *     tenure      that replica, and how its schema takes effect
 *     machine     the state behind the log: entries, queries, and the start of a version
 *     definition  service()
 *     context     context()
 *     keys        idempotency keys
 *     snapshot    snapshots, which are read back before they count
 *     schema      one schema against another
 *     values      what JSON and snapshots can carry
 */
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { isMainThread } from "node:worker_threads";
import { SERVICE_RULES, checkOptions } from "../arguments.js";
import { makeCaller } from "./calls.js";
import { Definition } from "./definition.js";
import { SOLO } from "./election.js";
import { Host } from "./host.js";

export { context } from "./context.js";
export { service } from "./definition.js";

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
    "announcedVersion",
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
    const directory = resolve(
        options.dataDir ?? variable("ZMQNET_DATA") ?? `${definition.name.toLowerCase()}.data`,
    );
    const place = placeOf(options, directory);
    return {
        ...place,
        directory,
        // A thread may be ended at any moment, and pools start many.
        isCandidate: place.name !== undefined && options.replica !== false && isMainThread,
        readyTimeout: options.readyTimeout,
        ofReplica: {
            listen: options.listen ?? variable("ZMQNET_LISTEN"),
            http: options.http ?? variable("ZMQNET_HTTP"),
            httpToken: absolute(options.httpToken ?? variable("ZMQNET_HTTP_TOKEN")),
            replace: options.replace ?? !/^(0|false)$/i.test(variable("ZMQNET_REPLACE") ?? "0"),
            restore: absolute(options.restore ?? variable("ZMQNET_RESTORE")),
            announcedVersion: options.announcedVersion,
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
