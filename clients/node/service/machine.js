// SPDX-License-Identifier: MIT
/*
 * A service as the `state` of a Replica: docs/reference/service-protocol.md.
 *
 * What it does with an entry depends on the schema in effect, which is part of the state, and not
 * on the version of this program. No reply has a text of V8, which differs between its releases.
 */
import { createHash } from "node:crypto";
import { types } from "node:util";
import { isKey } from "../arguments.js";
import { CODE_FAILED, Refused, Stop, printError } from "../errors.js";
import { Chunks } from "../log.js";
import { withContext } from "./context.js";
import { Keys } from "./keys.js";
import { isSame, isSchema, removals } from "./schema.js";
import { readSnapshot, writeSnapshot } from "./snapshot.js";
import { canonicalJson, checkArguments, decode, isPlainObject, writeResult } from "./values.js";

const MALFORMED = 400;
const KEY_REUSED = 422;
const NOT_IN_SCHEMA = 501;
const SHOWN_MAX = 100; // characters of a name
const KEYS = "#keys";
export const SCHEMA_QUERY = '{"schema": null}';

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

function parse(body) {
    try {
        const message = JSON.parse(utf8.decode(body));
        if (isPlainObject(message)) return message;
    } catch {
        // As below.
    }
    throw new Refused(MALFORMED, 'a call is JSON of the form {"call": "name", "args": {...}}');
}

function checkMembers(message, names) {
    if (!Object.keys(message).every((name) => names.includes(name)))
        throw new Refused(MALFORMED, `the only members are ${names.join(", ")}`);
}

function checkValues(value) {
    try {
        checkArguments(value);
    } catch (error) {
        throw new Refused(MALFORMED, error.message);
    }
}

/* A subclass may have set any code. */
const isRefusal = (error) =>
    error instanceof Refused &&
    Number.isInteger(error.code) &&
    error.code >= 1 &&
    error.code < CODE_FAILED;

/* Runs a function of the program. Returns { code, reply }, and throws only Stop. */
function outcomeOf(what, run) {
    try {
        const result = run();
        // It fails below, and its rejection must not end the process.
        if (types.isPromise(result)) result.catch((error) => printError(`${what}:`, error));
        return { code: 0, reply: writeResult(result) };
    } catch (error) {
        // Anything can be thrown, and `instanceof` itself throws for a revoked proxy.
        const isError = !types.isProxy(error) && error instanceof Error;
        if (isError && error instanceof Stop) throw error;
        if (isError && isRefusal(error)) return { code: error.code, reply: String(error.text) };
        printError(`${what} has failed:`, error);
        const type = isError ? error.name : "what is no Error";
        const reply = `${what} has failed with ${type}; the log of a replica has the stack`;
        return { code: CODE_FAILED, reply };
    }
}

function replyOf({ code, reply }) {
    if (code !== 0) throw new Refused(code, reply);
    return reply;
}

export class Machine {
    /* An error, if this program does not fit the log. Its state must then get into no snapshot. */
    objection;
    /* A command or a migration has thrown Stop. */
    hasStopped = false;
    #definition;
    #schema = null; // the one in effect
    /* `this` of commands: the fields of the schema in effect, and #newFields. */
    #state;
    /* Those of this program that the schema lacks. Older replicas have no place for them. */
    #newFields;
    #keys = new Keys();

    constructor(definition) {
        this.#definition = definition;
    }

    apply(entry) {
        const message = parse(entry.body);
        if (Object.hasOwn(message, "schema")) return this.#applySchema(message, entry);
        checkMembers(message, ["call", "args", "key"]);
        const { call, args = {}, key } = message;
        if (key !== undefined && !isKey(key))
            throw new Refused(MALFORMED, "a key is a string of 1 to 255 characters");
        const command = this.#find("commands", call, args);
        const run = () => this.#change(call, entry, () => command.call(this.#state, args));
        if (key === undefined) return replyOf(run());

        const hash = createHash("sha256")
            .update(canonicalJson([call, args]))
            .digest("base64");
        let record = this.#keys.find(key, entry.timeUs);
        if (!record) {
            record = { key, timeUs: entry.timeUs, hash, ...run() };
            this.#keys.add(record);
        }
        if (record.hash !== hash)
            throw new Refused(
                KEY_REUSED,
                "this key was used for another command or other arguments",
            );
        return replyOf(record);
    }

    query(body) {
        const message = parse(body);
        if (message.schema === null) {
            checkMembers(message, ["schema"]);
            return JSON.stringify(this.#schema);
        }
        checkMembers(message, ["call", "args"]);
        const { call, args = {} } = message;
        const query = this.#find("queries", call, args);
        return replyOf(outcomeOf(call, () => query.call(this.#state, args)));
    }

    #find(part, name, args) {
        if (typeof name !== "string") throw new Refused(MALFORMED, "call has to be a string");
        checkValues(args);
        const method = this.#definition[part].get(name);
        if (method && this.#schema && Object.hasOwn(this.#schema[part], name)) return method;
        const noun = part === "commands" ? "command" : "query";
        const text = this.#schema
            ? `there is no ${noun} ${JSON.stringify(name.slice(0, SHOWN_MAX))} ` +
              `in version ${this.#schema.version}, which is in effect`
            : "the service has no schema yet";
        throw new Refused(NOT_IN_SCHEMA, text);
    }

    #change(what, entry, run) {
        this.hasStopped = true; // unless it returns
        const outcome = withContext(entry, this.#schema.version, () => outcomeOf(what, run));
        this.hasStopped = false;
        for (const name of this.#newFields)
            this.#state[name] = decode(this.#definition.defaults.get(name));
        return outcome;
    }

    /* Any client can append a schema, and a wrong one would drop fields. So after the first, one
     * counts only if it is this program's; for a later program in a replay, if it only adds. */
    #follows(schema, isOfSoleMember) {
        const [inEffect, own] = [this.#schema, this.#definition.schema];
        if (!inEffect) return true;
        if (schema.version === inEffect.version)
            return isOfSoleMember && isSame(schema, own) && !isSame(schema, inEffect);
        if (schema.version === own.version) return isSame(schema, own);
        const isBetween = inEffect.version < schema.version && schema.version < own.version;
        return isBetween && removals(inEffect, schema).length === 0;
    }

    #applySchema(message, entry) {
        checkMembers(message, ["schema", "sole"]);
        checkValues(message);
        const { schema } = message;
        if (!isSchema(schema)) throw new Refused(MALFORMED, "the schema is malformed");
        if (schema.version > entry.version || !this.#follows(schema, message.sole === true))
            throw new Refused(MALFORMED, "this schema does not follow the one in effect");

        const previous = this.#schema;
        const kept = this.#values();
        this.#install(schema, (name) =>
            kept.has(name) ? kept.get(name) : decode(schema.fields[name].default),
        );
        if (!previous) return "null";
        // The version begins even if one fails, since nothing can be rolled back.
        const outcomes = [...this.#definition.migrations]
            .filter(([version]) => previous.version < version && version <= schema.version)
            .map(([version, migrate]) =>
                this.#change(`the migration ${version}`, entry, () => migrate.call(this.#state)),
            );
        return replyOf(outcomes.find(({ code }) => code !== 0) ?? { code: 0, reply: "null" });
    }

    #install(schema, valueOf) {
        const { defaults } = this.#definition;
        const fields = Object.keys(schema?.fields ?? {});
        this.#schema = schema;
        this.#newFields = [...defaults.keys()].filter((name) => !fields.includes(name));
        const state = Object.fromEntries([
            ...fields.map((name) => [name, valueOf(name)]),
            ...this.#newFields.map((name) => [name, decode(defaults.get(name))]),
        ]);
        this.#state = Object.seal(state); // a misspelt field would be in no snapshot
    }

    #values() {
        const fields = Object.keys(this.#schema?.fields ?? {});
        return new Map(fields.map((name) => [name, this.#state[name]]));
    }

    save() {
        if (this.objection) throw this.objection;
        const values = this.#values().set(KEYS, this.#keys.toRows());
        return new Chunks(writeSnapshot({ schema: this.#schema }, values));
    }

    load(saved) {
        const { header, values } = readSnapshot(saved);
        this.#install(header.schema, (name) => {
            if (!values.has(name)) throw new Error(`the snapshot lacks the field ${name}`);
            return values.get(name);
        });
        this.#keys = new Keys(values.get(KEYS));
    }
}
