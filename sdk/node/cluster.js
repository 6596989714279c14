// SPDX-License-Identifier: MIT
/* Managed clusters. All rules are in the library: zmqnet_cluster.h. index.d.ts documents all that
 * is public here. */
import { isAbsolute } from "node:path";
import { addon } from "./addon.cjs";
import { CLUSTER_RULES, checkOptions, checkRequired } from "./arguments.js";
import { STATUS, errorOf, respell } from "./errors.js";

/* The program may change its directory. resolve() would be wrong about "link/..". */
const absolute = (path) => (isAbsolute(path) ? path : `${process.cwd()}/${path}`);

/* Runs a function of the library in its own thread. */
export function operate(operation, values) {
    return new Promise((resolve, reject) => {
        addon.operate(operation, values, (status, result) =>
            status === 0 ? resolve(result) : reject(errorOf(status, respell(result))),
        );
    });
}

/* The operations. run(operation, values) gets their checked arguments, and returns the result. */
export class Operations {
    #run;

    constructor(run) {
        this.#run = run;
    }

    #call(operation, required, given, names = []) {
        checkRequired(required, CLUSTER_RULES);
        const options = checkOptions(given, [...names, "timeout"], CLUSTER_RULES);
        const path = required.path ?? options.backup;
        return this.#run(operation, { ...required, ...options, path: path && absolute(path) });
    }

    async create(options) {
        return this.#call("create", {}, options);
    }

    async invite(options) {
        return this.#call("invite", {}, options, ["role"]);
    }

    async join(token, options) {
        return this.#call("join", { token }, options, ["name", "setAside"]);
    }

    async wait(options) {
        return this.#call("wait", {}, options);
    }

    async remove(name, options) {
        return this.#call("remove", { name }, options, ["stolen"]);
    }

    async meet(addresses, options) {
        return this.#call("meet", { addresses }, options);
    }

    async rotate(options) {
        return this.#call("rotate", {}, options);
    }

    async grant(name, right, path, options) {
        return this.#call("grant", { name, right, path }, options);
    }

    async revoke(name, options) {
        return this.#call("revoke", { name }, options);
    }

    async recover(options) {
        return this.#call("recover", {}, options, ["backup", "setAside"]);
    }

    async oldCopies(options) {
        const found = await this.#run(
            "oldCopies",
            checkOptions(options, ["delete"], CLUSTER_RULES),
        );
        return found.map(({ name, size, timeUs }) => ({
            path: name,
            size,
            time: new Date(timeUs / 1000),
        }));
    }
}

export class Cluster extends Operations {
    constructor(dataDir) {
        checkRequired({ dataDir });
        super((operation, values) => operate(operation, { ...values, dataDir: this.dataDir }));
        this.dataDir = absolute(dataDir);
    }
}

/* The `cluster` of a replica or a service that uses a peers file. It supports only "create", which
 * it passes to run(). A process without a data directory has no `run`. */
export function noCluster(peers, run) {
    const file = typeof peers === "string" ? `the peers file ${peers}` : "a peers file";
    return new Operations((operation, values) => {
        if (operation === "create" && run) return run(operation, values);
        if (operation === "create")
            throw errorOf(
                STATUS.ECONFIG,
                "this process has no data directory. Call cluster.create() at a replica with a log",
            );
        throw errorOf(
            STATUS.ECONFIG,
            `cluster.${operation}() works only on a machine of a managed cluster, but this ` +
                `process uses ${file}. Edit that file, or make the call on such a machine`,
        );
    });
}
