// SPDX-License-Identifier: MIT
/* The service core and the record store without a log: src/service/core/sandbox.h. */
import { statSync } from "node:fs";
import { addon } from "../addon.cjs";
import { AUTHORITIES } from "../arguments.js";
import { errorOf } from "../errors.js";
import "../structs.js";
import { byDueTime } from "./operator.js";
import { Store } from "./store.js";

/* The records and the clock, which all releases of a service share. */
export class World {
    isAdvancing = false;
    /* Reads the records between two calls. */
    store;
    /* Of the backup, if there is one. */
    program;
    /* The size of the records after the last batch of an index, or 0. */
    indexedBytes = 0;
    #native;
    #reader;

    constructor(timeMs, backup = undefined) {
        const bytes = backup && statSync(backup, { throwIfNoEntry: false })?.size;
        ({ native: this.#native, program: this.program } = addon.newWorld(
            1000 * timeMs,
            backup,
            bytes,
        ));
        this.store = new Store(this.#native, 0);
    }

    get timeUs() {
        return addon.worldTime(this.#native);
    }

    /* The size of the records, as their limit counts it. */
    get bytes() {
        return addon.worldBytes(this.#native);
    }

    setLimit(bytes) {
        addon.worldSetLimit(this.#native, bytes);
    }

    /* Adds a release. Its `executor` has the methods execute(), query() and nextTime(). A call of
     * the result returns { status, code, reply }. Only with a Release can it be deployed. */
    join(functions, executor, described = undefined) {
        const inStore = (owner, method) => (request) => {
            const store = new Store(this.#native, 0);
            try {
                return owner[method](request, store);
            } finally {
                store.end();
            }
        };
        const run = inStore(described, "run");
        const handlers = {
            execute: inStore(executor, "execute"),
            query: inStore(executor, "query"),
            rollout: (job) => {
                const outcome = run(job);
                if (job.name === "buildIndex") this.indexedBytes = this.bytes;
                return outcome;
            },
            nextTime: (question) => executor.nextTime(question),
        };
        const release = [addon.joinWorld(this.#native, functions, described?.options), handlers];
        return {
            deploy: () => addon.sandboxDeploy(...release),
            execute: (body, authority) => addon.sandboxCall(...release, body, authority, true),
            query: (body, authority) => addon.sandboxCall(...release, body, authority, false),
            advance: (endUs) => addon.sandboxAdvance(...release, endUs),
            finish: (number, outcome) => addon.sandboxFinish(...release, number, outcome),
        };
    }

    /* Answers a request of src/service/core/requests.h that changes nothing. */
    #ask(request) {
        this.#reader ??= this.join([], { query: ({ body }, store) => store.request(body) });
        const body = Buffer.from(JSON.stringify(request));
        const { status, reply } = this.#reader.query(body, AUTHORITIES.operator);
        if (status !== 0) throw errorOf(status);
        return JSON.parse(reply);
    }

    *#all(member, request) {
        let page;
        do {
            page = this.#ask({ ...request, after: page?.after });
            yield* page[member];
        } while (page.after);
    }

    /* Returns { items, periodic, keys, holds }. */
    count() {
        return this.#ask({ admin: "count" });
    }

    /* The timers and tasks, in the order in which they run. */
    items() {
        return [...this.#all("items", { admin: "list", state: "any" })].sort(byDueTime);
    }

    /* The idempotency keys with their outcomes, the oldest first. */
    keys() {
        return this.#all("keys", { admin: "list_keys" });
    }

    /* The holds of tasks on those keys. */
    holds() {
        return this.#all("holds", { admin: "list_holds" });
    }
}
