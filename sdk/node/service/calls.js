// SPDX-License-Identifier: MIT
/* Commands, queries and watches as functions, on one Client that outlives any replica. */
import { setTimeout as sleep } from "node:timers/promises";
import { AUTHORITIES, AUTHORITY, SERVICE_RULES, checkOptions, ownOptions } from "../arguments.js";
import { CODE_FAILED, Failed, NeverSent, Refused, STATUS, Unknown, errorOf } from "../errors.js";
import { explain, reword } from "../explain.js";
import { isOutage } from "../watch.js";
import { ABORTED, MALFORMED, NOT_YET } from "./executor.js";
import { makeOperator } from "./operator.js";
import { runningTask } from "./tasks.js";
import { findInexactInteger, roundedInteger, writeArguments } from "./values.js";

const RETRY_MS = 50;

/* ECLOSED may be that of a replica. */
export const isTransient = (error) =>
    isOutage(error) || ["EAPPLY", "ECLOSED"].includes(error.kind) || error.code === NOT_YET;

/* Calls attempt(timeout) until it succeeds, fails for good, or the time is up. */
async function persist(host, noun, body, { timeout, signal }, attempt, mayRetry = () => true) {
    const deadline = performance.now() + timeout;
    // After `wait: false`. An older release might answer while this one is starting.
    while (host.mustWait?.(deadline - performance.now() < 2 * RETRY_MS)) {
        signal?.throwIfAborted();
        await sleep(RETRY_MS);
    }
    for (;;) {
        try {
            return await attempt(Math.max(1, Math.floor(deadline - performance.now())));
        } catch (error) {
            signal?.throwIfAborted();
            const hasTime = deadline - performance.now() > 2 * RETRY_MS;
            if (!hasTime || host.isClosed || !isTransient(error) || !mayRetry(error)) {
                const size = Buffer.byteLength(body);
                explain(error, { noun, timeout, size, target: host.program, isService: true });
                const why = error instanceof NeverSent && host.whyNoReplica?.();
                const hint = `This process does not run the replica, because ${why}`;
                throw why ? reword(error, `${error.message}. ${hint}`) : error;
            }
        }
        await sleep(RETRY_MS);
    }
}

/* After Unknown, only its retry token keeps the next try from being applied too. */
export function append(host, body, options) {
    const { signal, authority } = options;
    let retry;
    const attempt = (timeout) =>
        host.client.append(body, { timeout, signal, retry, [AUTHORITY]: authority });
    return persist(host, "command", body, options, attempt, (error) => {
        if (error instanceof Refused) retry = undefined;
        if (!(error instanceof Unknown)) return true;
        retry = error;
        return error.receipt?.retryToken !== undefined && error.receipt.cause !== "TOO_OLD";
    });
}

export function read(host, body, options) {
    return persist(host, "query", body, options, (timeout) =>
        host.client.read(body, { timeout, signal: options.signal, [AUTHORITY]: options.authority }),
    );
}

/* `values` are all that the program has passed. A second one may be the index from map(). */
export function bodyOf({ version, since }, name, [args = {}, more], key, task) {
    if (typeof more === "object" && more !== null)
        throw new TypeError(
            `${name} takes one object with its arguments. Pass call options to using()`,
        );
    let tail = key === undefined ? "" : `,"key":${JSON.stringify(key)}`;
    if (key !== undefined && task) tail += `,"task":${JSON.stringify(task)}`;
    if (version > 1) tail += `,"version":${version}`;
    if (since.has(name)) tail += `,"since":${since.get(name)}`;
    return `{"call":"${name}","args":${writeArguments(args)}${tail}}`;
}

function translate(error) {
    if (ABORTED.includes(error?.status)) {
        const text = `the command has failed, and nothing was changed: ${error.message}`;
        return new Failed(text, error.status, error.receipt);
    }
    const hasFailed = error instanceof Refused && error.code === CODE_FAILED;
    return hasFailed ? new Failed(error.text, error.status, error.receipt) : error;
}

function valueOf(answer) {
    const text = String(answer.reply);
    const integer = findInexactInteger(text);
    if (!integer) return JSON.parse(text);
    const { message } = roundedInteger(integer).at("the call has run, but its result");
    throw errorOf(STATUS.EREPLY, message, answer);
}

async function resultOf(answer) {
    try {
        return valueOf(await answer);
    } catch (error) {
        throw translate(error);
    }
}

/* Not just a generator, for the same reason as Watch. */
function watch(host, body, options) {
    let answers;
    let hasEnded = false;

    function begin(timeout) {
        if (hasEnded || host.isClosed) return { done: true };
        answers = host.client.watch(body, { timeout, signal: options.signal });
        return answers.next();
    }

    async function* generate() {
        try {
            const first = await persist(host, "query", body, options, begin);
            if (first.done) return;
            yield valueOf(first.value);
            for await (const answer of answers) yield valueOf(answer);
        } catch (error) {
            throw translate(error);
        }
    }

    const results = generate();
    return {
        [Symbol.asyncIterator]() {
            return this;
        },
        next: () => results.next(),
        async return(value) {
            hasEnded = true;
            await answers?.return();
            return results.return(value);
        },
    };
}

/* A call with a key names the running task, if any, so that the service keeps the key for it. */
function command(definition, host, options, name, values) {
    const body = bodyOf(definition, name, values, options.key);
    const task = options.key !== undefined && (runningTask.getStore() ?? options.task);
    if (!task) return append(host, body, options);
    return append(host, bodyOf(definition, name, values, options.key, task), options).catch(
        (error) => {
            if (!(error instanceof Refused) || error.code !== MALFORMED) throw error;
            return append(host, body, options); // a leader of 0.5.0 refuses the member `task`
        },
    );
}

/* `options` are those of using(), with a timeout, and perhaps an authority and a task's id.
 * `host` is a service of the Host. */
export function makeCaller(definition, host, options) {
    const caller = {
        watch: {},
        using(given) {
            const more = checkOptions(given, ["key", "timeout", "signal"], SERVICE_RULES);
            const { key = options.key, timeout = options.timeout, signal = options.signal } = more;
            const task = runningTask.getStore() ?? options.task;
            return makeCaller(
                definition,
                host,
                ownOptions({ ...options, key, timeout, signal, task }),
            );
        },
    };
    for (const name of definition.commands.keys())
        caller[name] = async (...values) =>
            resultOf(command(definition, host, options, name, values));
    for (const name of definition.queries.keys()) {
        caller[name] = async (...values) =>
            resultOf(read(host, bodyOf(definition, name, values), options));
        caller.watch[name] = (...values) => watch(host, bodyOf(definition, name, values), options);
    }
    return caller;
}

export function operatorOf(host, timeout) {
    const options = ownOptions({ timeout, authority: AUTHORITIES.operator });
    const sender = (send) => (request) => resultOf(send(host, JSON.stringify(request), options));
    return makeOperator(sender(read), sender(append));
}
