// SPDX-License-Identifier: MIT
/* A definition as the service core's rollout sees it: src/service/core/release.h. The core decides
 * when each callback runs. */
import { types } from "node:util";
import { promiseHooks } from "node:v8";
import { CODE_FAILED, MeshError, Refused, STATUS, printError } from "../errors.js";
import { StoredIndex } from "./catalog.js";
import { abandonContext, withContext } from "./context.js";
import { runUntilCancelled } from "./deadline.js";
import { checkConstants } from "./foreign.js";
import { Attempt, StoredData, isIterator } from "./migration.js";
import { declaredBy, findRefusal, suspectsOf } from "./renames.js";
import { FORMAT, checkDefaults, checkFormat, merge, misfit, pathOf } from "./schema.js";
import { readSchema, textOfSchema } from "./schema.js";
import { WriteFailed } from "./store.js";
import { validate } from "./validation.js";
import { Mismatch, isA, textOf } from "./values.js";

function refuseThis(_target, name) {
    throw new TypeError(
        `a migration cannot use this.${String(name)}, because it sees only what is stored, and ` +
            "not the state of this release. Use its argument, as in " +
            '2(data) { data.table("orders").update((row) => ...) }',
    );
}

const NO_THIS = new Proxy({}, { get: refuseThis, set: refuseThis });

/* Whether the error is about the stored data, so that its stack would not help. */
const isAboutData = (error) =>
    isA(error, Mismatch) ||
    isA(error, Refused) ||
    (isA(error, MeshError) && error.status === STATUS.ECONFIG);

/* Counts the promises that a migration has created, and that are still pending. Whatever waits for
 * one of them would change the data only after the migration has ended. */
class PendingPromises {
    n = 0;
    #own = new WeakSet();
    stop = promiseHooks.createHook({
        init: (promise) => {
            this.#own.add(promise);
            this.n++;
        },
        settled: (promise) => {
            if (this.#own.delete(promise)) this.n--;
        },
    });
}

/* The schema with which the definition can run on data of its own version. Throws otherwise. */
function compare(definition, store) {
    const { version, described } = definition;
    const schema = readSchema(store) ?? { format: FORMAT, fields: {} };
    checkConstants(schema.fields);
    // A copy, because the result shares its objects with the definition.
    const fields = JSON.parse(JSON.stringify(merge(definition, schema)));
    for (const change of checkDefaults(store, schema.fields, definition)) {
        // Unlike an ordinary field, a field of a row can become absent again.
        if (change.table)
            throw misfit(
                `the default of ${definition.name}.${pathOf(change)} has changed. The previous ` +
                    "release may still store rows without that field, whose value would change " +
                    "too. Keep the old default, or store the value in a migration",
            );
        const { default: value, optional } = described[change.name];
        Object.assign(fields[change.name], { default: value, optional });
    }
    const refusal = findRefusal(store, suspectsOf(definition, schema));
    if (refusal && schema.declared) throw misfit(refusal);
    if (refusal) printError(`${refusal}. The release is accepted, because that removal may be old`);
    return textOfSchema({ ...schema, version, fields, declared: declaredBy(definition) });
}

export class Release {
    /* For addon/core.c. */
    options;
    #definition;
    #onFailure;
    #via;
    #attempt; // from the first migration to the validation
    #pending; // while a migration runs

    /* onFailure(name, error) gets each unexpected exception. The replica runs all of `services`.
     * `via` is the schema of an earlier release, for checkUpgrades(). The migrations after its
     * version run as if that release had been installed in between. */
    constructor(definition, onFailure, { services = [], isPaused, upgradeBackup, id, via } = {}) {
        this.#definition = definition;
        this.#onFailure = onFailure;
        this.#via = via;
        const { version, migrations, queries, indexes, code } = definition;
        const declarations = new Set(Array.from(indexes.values(), (index) => index.identity));
        const info = { queries: [...queries.keys()], services, paused: isPaused ? 1 : 0 };
        this.options = {
            version,
            oldestVersion: version - migrations.size,
            id: Buffer.from(id ?? code.hash.slice(0, 16)),
            info: Buffer.from(JSON.stringify(info)),
            indexes: Array.from(declarations, (text) => Buffer.from(text)),
            skipsBackup: upgradeBackup === false,
            keyLifetime: definition.keyLifetime,
        };
    }

    /* Runs the callback `job.name`. Returns { code, reply }. */
    run(job, store) {
        const outcome = runUntilCancelled(store, () => {
            try {
                return { code: 0, reply: this.#dispatch(job, store) };
            } catch (error) {
                return this.#failure(job, error);
            }
        });
        this.#pending?.stop();
        this.#pending = undefined;
        if (!outcome) abandonContext();
        if (outcome?.code !== 0 && job.name !== "buildIndex") this.#attempt = undefined;
        return outcome ?? { code: CODE_FAILED, reply: "it was interrupted" };
    }

    #dispatch(job, store) {
        if (job.name === "compare") return compare(this.#definition, store);
        if (job.name === "migrate") return this.#migrate(job.number, store);
        // The stored `declared` says nothing about `via`, whose own data is checked too.
        if (job.name === "validate")
            return validate(this.#definition, Object.assign(this.#attempt, { store }), !this.#via);
        const index = new StoredIndex({ id: job.number, declaration: String(job.declaration) });
        return Buffer.from(index.build(store, job.cursor.toString("latin1")), "latin1");
    }

    #migrate(version, store) {
        const definition = this.#definition;
        const schema = readSchema(store) ?? { format: FORMAT, version: version - 1, fields: {} };
        checkFormat(definition.name, schema);
        if (version === schema.version + 1 || !this.#attempt) this.#attempt = new Attempt(schema);
        if (this.#via?.version === version - 1) {
            const known = Object.fromEntries([...this.#attempt.tables, ...this.#attempt.fields]);
            this.#attempt.beginWith({ ...known, ...this.#via.fields });
        }
        const attempt = Object.assign(this.#attempt, { store, version });
        const call = { definition, store, isMigration: true };
        this.#pending = new PendingPromises();
        const result = withContext(call, { timeUs: 1000 * Date.now() }, () =>
            definition.migrations.get(version).call(NO_THIS, new StoredData(attempt)),
        );
        if (types.isPromise(result)) {
            result.catch(() => {});
            throw new TypeError("it has returned a promise, but a migration cannot wait");
        }
        if (this.#pending.n > 0)
            throw new TypeError(
                "it has started an async function or a promise, but a migration cannot wait",
            );
        if (isIterator(result))
            throw new TypeError("it has returned an iterator, which has not run. Use a loop");
        attempt.loans.closeAll();
        if (version === definition.version)
            for (const names of Object.values(attempt.names)) names.check(definition);
        return "";
    }

    #failure(job, error) {
        if (isA(error, WriteFailed)) return { code: error.status, reply: error.message };
        if (job.name === "migrate") {
            this.#onFailure(`migration ${job.number}`, error);
            const record = this.#attempt?.culpritOf(error);
            return { code: CODE_FAILED, reply: textOf(error) + (record ? ` (at ${record})` : "") };
        }
        if (!isAboutData(error)) this.#onFailure(`the step ${job.name} of the upgrade`, error);
        const text = isAboutData(error) ? error.message : textOf(error);
        return { code: CODE_FAILED, reply: text };
    }
}
