// SPDX-License-Identifier: MIT
/*
 * Runs the calls of a service as transactions: docs/reference/service-protocol.md. Each public
 * method returns { code, reply }, where the code of a result is 0.
 */
import { randomBytes, timingSafeEqual } from "node:crypto";
import { inspect, isDeepStrictEqual, types } from "node:util";
import { isKey } from "../arguments.js";
import { CODE_FAILED, MeshError, Refused } from "../errors.js";
import { CANNOT_APPLY } from "../log.js";
import { Catalog, readSchema } from "./catalog.js";
import { withContext } from "./context.js";
import { isSame, merge, perform } from "./deploy.js";
import { HEADER_BYTES_MAX, addOutcome, findOutcome, hashOf } from "./idempotency.js";
import { REVISION, SCHEMA, VALUE_BYTES_MAX } from "./layout.js";
import { NotYet } from "./rows.js";
import { Call } from "./state.js";
import { WriteFailed } from "./store.js";
import { Mismatch, findRoundedInteger, isPlainObject, stepOf, tryValidate } from "./values.js";
import { validate, writeArguments, writeResult } from "./values.js";

const MALFORMED = 400;
const KEY_REUSED = 422;
export const NOT_YET = 501; // the caller tries again

export const SCHEMA_QUERY = '{"schema":null}';
const QUERY_MEMBERS = ["call", "args", "optional"];
const COMMAND_MEMBERS = [...QUERY_MEMBERS, "key"];
const FORM = {
    code: MALFORMED,
    reply: 'a call is JSON of the form {"call": "name", "args": {...}}',
};
const NAME_CHARACTERS_MAX = 100;
const TEXT_CHARACTERS_MAX = 1000;

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/* Returns the message, and an integer of it that is too long for a number, if there is one. */
function parse(body) {
    try {
        const text = utf8.decode(body);
        return [JSON.parse(text), findRoundedInteger(text)];
    } catch {
        return [];
    }
}

const isCall = (message, members) =>
    isPlainObject(message) &&
    typeof message.call === "string" &&
    Object.keys(message).every((name) => members.includes(name));

/* Anything can be thrown, and `instanceof` itself throws for a revoked proxy. */
const isA = (error, type) => !types.isProxy(error) && error instanceof type;

/* Undefined if the error is a failure. That includes a Refused with a code that is reserved. */
function refusalOf(error) {
    const isRefusal = isA(error, Refused) && Number.isInteger(error.code);
    if (!isRefusal || error.code < 1 || error.code >= CODE_FAILED) return undefined;
    return { code: error.code, reply: String(error.text) };
}

/* `given` without the keys that a schema has dropped from it. Their paths go to `dropped`. */
function withoutDropped(given, parsed, path, dropped) {
    const keep = (key) => withoutDropped(given[key], parsed[key], path + stepOf(key), dropped);
    if (Array.isArray(given) && Array.isArray(parsed)) return given.map((_, i) => keep(i));
    if (!isPlainObject(given) || !isPlainObject(parsed)) return given;
    const keys = Object.keys(given);
    dropped.push(
        ...keys.filter((key) => !Object.hasOwn(parsed, key)).map((key) => path + stepOf(key)),
    );
    return Object.fromEntries(
        keys.filter((key) => Object.hasOwn(parsed, key)).map((k) => [k, keep(k)]),
    );
}

/* Most schemas silently drop the keys that they do not know. But such a key may come from a newer
 * release, so the call must wait for that release. A transformation may drop keys too, but it does
 * not ignore them. */
function checkArguments(name, schema, args) {
    const parsed = validate(schema, args);
    const dropped = [];
    const known = withoutDropped(args, parsed, name, dropped);
    if (dropped.length > 0 && isDeepStrictEqual(tryValidate(schema, known).value, parsed))
        throw new Refused(NOT_YET, `${dropped[0]} does not exist in this release`);
    return parsed;
}

/* Runs one call at a time. onFailure(name, error) gets each unexpected exception. */
export class Executor {
    /* Of the schema, as the last call saw it. */
    revision;
    #onFailure;
    /* Only this process can have its leader run a step of a deploy. No client knows the secret. */
    #secret = randomBytes(16).toString("hex");
    #catalog;
    #whyNotYet;
    #warnedBytes = new Map();

    constructor(definition, onFailure) {
        this.definition = definition;
        this.#onFailure = onFailure;
        this.#whyNotYet = `${definition.name} is starting`;
    }

    entryOf(step) {
        return JSON.stringify({ ...step, secret: this.#secret });
    }

    /* `stamp` has the timeUs, term and index of the transaction. */
    execute(body, store, stamp) {
        const [message, rounded] = parse(body);
        if (isCall(message, COMMAND_MEMBERS))
            return this.#attempt(message.call, true, () =>
                this.#command(message, rounded, store, stamp),
            );
        const [given, secret] = [
            Buffer.from(typeof message?.secret === "string" ? message.secret : ""),
            Buffer.from(this.#secret),
        ];
        if (given.length !== secret.length || !timingSafeEqual(given, secret)) return FORM;
        const title =
            message.step === "migrate"
                ? `migration ${readSchema(store).version + 1}`
                : `the step ${message.step}`;
        return this.#attempt(title, true, () => this.#step(message, store, stamp));
    }

    /* Returns CANNOT_APPLY for a query that another replica can answer. */
    query(body, store) {
        const [message, rounded] = parse(body);
        if (message?.schema === null && Object.keys(message).length === 1)
            return { code: 0, reply: store.get(SCHEMA) ?? "null" };
        if (!isCall(message, QUERY_MEMBERS)) return FORM;
        return this.#attempt(message.call, false, () => {
            const { call: name } = message;
            const catalog = this.#currentCatalog(store);
            const isElsewhere = () =>
                Object.values(catalog.schema.members).some((m) => m.queries.includes(name));
            if (!this.definition.queries.has(name) && isElsewhere())
                throw new NotYet(`another replica has the query ${name}`);
            const query = this.#prepare(message, rounded, this.definition.queries);
            return {
                code: 0,
                reply: this.#run(query, new Call(this.definition, store, catalog, false)),
            };
        });
    }

    #attempt(name, isCommand, run) {
        try {
            return run();
        } catch (error) {
            if (isA(error, NotYet))
                return { code: isCommand ? NOT_YET : CANNOT_APPLY, reply: error.message };
            if (isA(error, WriteFailed)) return { code: error.status, reply: "" };
            return refusalOf(error) ?? this.#failure(name, isCommand, error);
        }
    }

    #failure(name, isCommand, error) {
        this.#onFailure(name, error);
        let why = types.isNativeError(error) ? `${error.name}: ${error.message}` : inspect(error);
        if (isA(error, Mismatch)) why = error.message;
        const text = `${name} has failed${isCommand ? ", and nothing was changed" : ""}: ${why}`;
        return { code: CODE_FAILED, reply: text.slice(0, TEXT_CHARACTERS_MAX) };
    }

    /* ---- calls ---- */

    #command(message, rounded, store, stamp) {
        const { call: name, args = {}, key } = message;
        if (key !== undefined && !isKey(key))
            throw new Refused(MALFORMED, "a key must be a string of 1 to 255 characters");
        if (key !== undefined) this.#checkValues(name, args, rounded);
        // A repeat gets its outcome even if this release would no longer accept the call.
        const hash = key && hashOf(name, args);
        const first = key && findOutcome(store, key, stamp.timeUs);
        if (first && !first.hashes.includes(hash))
            throw new Refused(
                KEY_REUSED,
                "this key was used for another command or other arguments",
            );
        if (first) return first;

        const call = new Call(this.definition, store, this.#currentCatalog(store), true);
        const command = this.#prepare(message, rounded, this.definition.commands);
        if (key === undefined) return { code: 0, reply: this.#run(command, call, stamp) };
        let outcome;
        try {
            outcome = { code: 0, reply: this.#run(command, call, stamp) };
        } catch (error) {
            outcome = refusalOf(error);
            if (!outcome || outcome.code === NOT_YET) throw error;
            store.refuseButCommit();
        }
        const size = Buffer.byteLength(outcome.reply);
        if (size > VALUE_BYTES_MAX - HEADER_BYTES_MAX)
            throw new Mismatch(`has ${size} bytes, which is too much to store with a key`).at(
                "the result",
            );
        addOutcome(store, key, { ...outcome, timeUs: stamp.timeUs, hashes: [hash] });
        return outcome;
    }

    #checkValues(name, args, rounded) {
        if (rounded)
            throw new Refused(
                MALFORMED,
                `${name} would get a rounded value for ${rounded.slice(0, NAME_CHARACTERS_MAX)}. ` +
                    "Send that integer as a string",
            );
        try {
            writeArguments(args);
        } catch (error) {
            throw new Refused(MALFORMED, error.message);
        }
    }

    /* Returns a function of the state that runs the method with its arguments. */
    #prepare({ call: name, args = {} }, rounded, methods) {
        const { name: service, commands, queries, argumentSchemas } = this.definition;
        const method = methods.get(name);
        if (!method) {
            const shown = JSON.stringify(name.slice(0, NAME_CHARACTERS_MAX));
            if (commands.has(name))
                throw new Refused(
                    MALFORMED,
                    `${name} is a command. Send it with \`zmqnet send --ordered\``,
                );
            if (queries.has(name))
                throw new Refused(MALFORMED, `${name} is a query. Send it with \`zmqnet query\``);
            if (methods === queries)
                throw new Refused(
                    NOT_YET,
                    `no running release of ${service} has the query ${shown}`,
                );
            throw new Refused(
                NOT_YET,
                `the leader runs a release of ${service} that has no command ${shown}. If you ` +
                    "are deploying it, try again when the leader has been restarted",
            );
        }
        this.#checkValues(name, args, rounded);
        try {
            const schema = argumentSchemas.get(name);
            const checked = schema ? checkArguments(name, schema, args) : args;
            return (state) => method.call(state, checked);
        } catch (error) {
            throw isA(error, Mismatch) ? new Refused(MALFORMED, error.at(name).message) : error;
        }
    }

    /* A query has no `stamp`. */
    #run(method, call, stamp = undefined) {
        try {
            const result = withContext(stamp, call.catalog.version, () => method(call.state));
            // A promise is refused below, and its rejection must not end the process.
            if (types.isPromise(result)) result.catch(() => {});
            const reply = writeResult(result);
            if (
                stamp &&
                3 * reply.length > VALUE_BYTES_MAX &&
                Buffer.byteLength(reply) > VALUE_BYTES_MAX
            )
                throw new Mismatch(
                    `has ${Buffer.byteLength(reply)} bytes, but the limit is 1 MiB`,
                ).at("the result");
            if (stamp) call.commit(this.#warnedBytes);
            return reply;
        } finally {
            call.end();
        }
    }

    /* ---- the stored schema ---- */

    /* Throws NotYet unless the stored schema has all the fields of this release. */
    #currentCatalog(store) {
        const revision = store.get(REVISION);
        if (revision !== this.revision) {
            this.#catalog = undefined;
            this.#whyNotYet = `this release of ${this.definition.name} is starting`;
            const schema = readSchema(store);
            try {
                if (isSame(schema.fields, merge(this.definition, schema)))
                    this.#catalog = new Catalog(schema);
            } catch (error) {
                if (!(error instanceof MeshError)) throw error;
                this.#whyNotYet = error.message;
            }
            this.revision = revision;
        }
        if (!this.#catalog) throw new NotYet(this.#whyNotYet);
        return this.#catalog;
    }

    #step(step, store, stamp) {
        const migrate = (version) => {
            const call = new Call(this.definition, store, this.#currentCatalog(store), true);
            const migration = this.definition.migrations.get(version);
            if (!migration) throw new NotYet("the leader's release does not have the migration");
            call.isMigration = true;
            const run = (state) => {
                const result = migration.call(state);
                return types.isPromise(result) ? result : undefined;
            };
            this.#run(run, call, stamp);
        };
        try {
            perform(step, readSchema(store), store, migrate);
        } catch (error) {
            const isAboutData = isA(error, Refused) || isA(error, Mismatch);
            if (step.step === "build" && isAboutData)
                return { code: CODE_FAILED, reply: error.message };
            if (!isA(error, Refused)) throw error;
            throw new Error(`it was refused with ${error.code}: ${error.message}`, {
                cause: error,
            });
        }
        return { code: 0, reply: "null" };
    }
}
