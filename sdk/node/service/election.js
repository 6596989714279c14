// SPDX-License-Identifier: MIT
/*
 * Which of the processes that have opened a service's directory runs its replica. The kernel is the
 * arbiter: each fact is a lock on one byte of a file, and ends with its process.
 *
 *  1. The replica is whoever holds REPLICA. The others try again and again.
 *  2. Only the latest code is eligible. Each process that opens claims that for its own code, if
 *     that was loaded later. When the last process with the claimed code is gone, the remaining
 *     processes claim again, so the latest of them takes the replica back.
 *  3. The primary of a cluster is not eligible while a worker of it is, nor for a while afterwards.
 *  4. A worker thread is not eligible while a main thread takes part, because pools start and end
 *     their threads at any time. This takes precedence over rule 2, because a bundler may give the
 *     same release one file for its main thread and another one for its worker threads.
 *
 * The directory is that of the package for Python:
 *
 *     log/           the data directory of the log
 *     workers.lock   the locks
 *     claim.json     rule 2: the latest code, and the replica and services that it has opened
 *     replica.json   the code of the replica when it was last ready, and the schemas that it ran on
 *     machine.json   in a managed cluster: the name under which the replica was last started
 *
 * The library creates the directory and these files, because it decides their modes. In a managed
 * cluster, it keeps the machine's key and the list of members there too.
 */
import cluster from "node:cluster";
import * as fs from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { isMainThread } from "node:worker_threads";
import { addon } from "../addon.cjs";
import { STATUS, errorOf } from "../errors.js";
import { own } from "./schema.js";

const RESPAWN_MS = 3000; // rule 3: a server replaces a worker sooner
const SETTLE_MS = 300; // rule 2: the time for other remaining processes to outbid a new claim
const SET_UP_POLL_MS = 5;
export const SEVERAL =
    "To run several services with one peers file, open them in one call, as in " +
    "openAll([Jobs, Rota])";

/* The bytes of the lock file. */
const REPLICA = 0;
const READY = 1; // it serves, and replica.json is its own
const OPEN = 2; // shared by all who have the directory open
const SET_UP = 4; // for a moment, while claim.json is written
const MAIN_THREADS = 5; // shared by those that are eligible
const CODES = 2 ** 32; // plus the beginning of a hash: shared by the processes with that code
const PARENTS = 2 ** 49; // plus a pid and its namespace: shared by the eligible workers of that pid

/* The name is "" if the library chooses it, as it can in a managed cluster. */
export const titleOf = (replica) => (replica ? `the replica ${replica}` : "the replica");

const byteOf = (hash) => CODES + parseInt(hash.slice(0, 12), 16);

/* Containers on one volume have the same pids, each in its own namespace. */
function byteOfProcess(pid) {
    let namespace = 0;
    try {
        namespace = fs.statSync("/proc/self/ns/pid").ino % 2 ** 26;
    } catch {
        // /proc is not mounted
    }
    return PARENTS + namespace * 2 ** 22 + pid;
}

export class Election {
    /* Why this process was not eligible when it last looked; "" if it was. */
    whyNot = "";
    #directory;
    #code;
    #claim; // what this process writes into claim.json
    #settledAt = -Infinity;
    #hasWon = false;
    #fd;
    #own = byteOfProcess(process.pid);
    #parent = byteOfProcess(process.ppid);
    #workerSeenAt = -Infinity;
    #announced; // the schemas in replica.json, while we hold READY

    constructor(directory, code) {
        this.#directory = directory;
        this.#code = code;
        addon.makeDirectory(directory);
        const { O_RDWR, O_NOFOLLOW } = fs.constants;
        this.#fd = fs.openSync(this.#path("workers.lock"), O_RDWR | O_NOFOLLOW);
    }

    leave() {
        fs.closeSync(this.#fd);
    }

    /* ---- who is eligible ---- */

    /* Throws if the directory is open for another replica, or only for other services. A new
     * release may add a service, or leave one out. */
    enter(replica, services) {
        const { hash, loadedNs } = this.#code;
        this.#claim = {
            replica,
            services,
            hash,
            loaded_ns: loadedNs,
            is_worker_thread: !isMainThread,
        };
        return this.#setUp(() => {
            const claim = addon.isLocked(this.#fd, OPEN) ? this.#read("claim.json") : undefined;
            if (claim) this.#checkClaim(claim, replica, services);
            addon.setLock(this.#fd, OPEN, "shared");
            addon.setLock(this.#fd, byteOf(hash), "shared");
            if (isMainThread) addon.setLock(this.#fd, MAIN_THREADS, "shared");
            if (!claim || this.#mayReplace(claim)) this.#write("claim.json", this.#claim);
        });
    }

    #checkClaim({ replica: owner, services: opened = [] }, replica, services) {
        if (owner === replica && services.some((name) => opened.includes(name))) return;
        const remedy =
            owner === replica
                ? SEVERAL
                : "Give each replica its own `dataDir`, or stop the other program. All workers " +
                  "of one replica need the same `name`";
        throw errorOf(
            STATUS.ECONFIG,
            `${this.#directory} is in use for ${titleOf(owner)} of ${opened.join(", ")}, so ` +
                `it cannot serve ${titleOf(replica)} of ${services.join(", ")}. ${remedy}`,
        );
    }

    #mayReplace(claim) {
        if (isMainThread && claim.is_worker_thread) return true;
        if (!isMainThread && addon.isLocked(this.#fd, MAIN_THREADS)) return false;
        return claim.loaded_ns < this.#code.loadedNs;
    }

    /* `isSuperseded`: this thread has opened the service again, with another definition. */
    isEligible(isSuperseded) {
        this.whyNot = this.#blockedReason(isSuperseded);
        if (isMainThread) addon.setLock(this.#fd, MAIN_THREADS, this.whyNot ? "none" : "shared");
        if (cluster.isWorker)
            addon.setLock(this.#fd, this.#parent, this.whyNot ? "none" : "shared");
        return !this.whyNot;
    }

    #blockedReason(isSuperseded) {
        if (addon.isLocked(this.#fd, this.#own)) this.#workerSeenAt = performance.now();
        if (isSuperseded)
            return (
                "the service was opened again with another definition, and the newer handle " +
                "runs the replica"
            );
        if (!isMainThread && addon.isLocked(this.#fd, MAIN_THREADS))
            return "this worker thread leaves the replica to a main thread";
        if (performance.now() - this.#workerSeenAt < RESPAWN_MS)
            return "this process leaves the replica to its workers";
        if (!this.#isLatest())
            return (
                "a process with newer code has opened the service. Restart this process to " +
                "load the new code"
            );
        return "";
    }

    /* A new claim waits for higher bids. A running replica does not stop for that wait. */
    #isLatest() {
        const claim = this.#read("claim.json");
        if (claim && claim.hash !== this.#code.hash) {
            if (!this.#outbids(claim)) return false;
            this.#replaceClaim(claim);
            this.#settledAt = performance.now() + SETTLE_MS;
        }
        return this.#hasWon || performance.now() >= this.#settledAt;
    }

    /* Does nothing if another process interferes. The next poll looks again. */
    #replaceClaim(claim) {
        if (!addon.setLock(this.#fd, SET_UP, "exclusive")) return;
        try {
            if (isDeepStrictEqual(this.#read("claim.json"), claim))
                this.#write("claim.json", this.#claim);
        } finally {
            addon.setLock(this.#fd, SET_UP, "none");
        }
    }

    /* The order is total, or two processes would outbid each other for ever. */
    #outbids(claim) {
        if (!addon.isLocked(this.#fd, byteOf(claim.hash))) return true;
        if (Boolean(claim.is_worker_thread) === isMainThread) return isMainThread; // rule 4
        return claim.loaded_ns < this.#code.loadedNs;
    }

    /* ---- the replica ---- */

    win() {
        this.#hasWon = addon.setLock(this.#fd, REPLICA, "exclusive");
        return this.#hasWon;
    }

    publishName(name) {
        this.#write("machine.json", name);
    }

    get publishedName() {
        return this.#read("machine.json");
    }

    /* The replica in this process is ready. `schemas` are those of the services that it executes,
     * by their names. */
    announce(schemas) {
        const all = Object.values(schemas);
        const isKnown = (schema, i) => schema === this.#announced[i];
        if (all.length === this.#announced?.length && all.every(isKnown)) return;
        this.#announced = all;
        const { hash, loadedNs } = this.#code;
        this.#write("replica.json", { hash, loaded_ns: loadedNs, schemas });
        addon.setLock(this.#fd, READY, "exclusive");
    }

    /* The replica is about to stop. */
    withdraw() {
        addon.setLock(this.#fd, READY, "none");
        this.#announced = undefined;
    }

    resign() {
        addon.setLock(this.#fd, REPLICA, "none");
        this.#hasWon = false;
    }

    isOtherReady(runsAnyCode) {
        if (!addon.isLocked(this.#fd, READY)) return false;
        return runsAnyCode || this.#read("replica.json")?.hash === this.#code.hash;
    }

    /* The schemas on which other code was running when the replica was last ready here, if a worker
     * with that code is left. That worker can take the replica back. */
    #schemasOfPredecessor() {
        const { hash, schemas = {} } = this.#read("replica.json") ?? {};
        return hash && hash !== this.#code.hash && addon.isLocked(this.#fd, byteOf(hash))
            ? schemas
            : {};
    }

    get hasPredecessor() {
        return Object.keys(this.#schemasOfPredecessor()).length > 0;
    }

    schemaOfPredecessor(service) {
        return own(this.#schemasOfPredecessor(), service);
    }

    /* ---- files ---- */

    async #setUp(change) {
        while (!addon.setLock(this.#fd, SET_UP, "exclusive")) await sleep(SET_UP_POLL_MS);
        try {
            await change();
        } finally {
            addon.setLock(this.#fd, SET_UP, "none");
        }
    }

    #path(name) {
        return join(this.#directory, name);
    }

    /* Undefined if it is missing, or torn by a loss of power. Nothing here is needed after that. */
    #read(name) {
        try {
            return JSON.parse(fs.readFileSync(this.#path(name), "utf8"));
        } catch (error) {
            if (error.code === "ENOENT" || error.name === "SyntaxError") return undefined;
            throw error;
        }
    }

    #write(name, value) {
        addon.writeFile(this.#directory, name, Buffer.from(JSON.stringify(value, null, 4) + "\n"));
    }
}

export function servicesIn(directory) {
    const log = join(directory, "log");
    const entries = fs.existsSync(log) ? fs.readdirSync(log) : [];
    return entries.filter((name) => name.startsWith("raft-")).map((name) => name.slice(5));
}
