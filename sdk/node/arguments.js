// SPDX-License-Identifier: MIT
/* Checks of what programs pass. The addon would take a value of the wrong type for "default". */
import { types } from "node:util";
import { MeshError, brief } from "./errors.js";

export const LEVELS = ["debug", "info", "warn", "error"]; // enum zmqnet_level
export const QUORUMS = { all: 0, majority: -1 }; // ZMQNET_QUORUM_...
export const AUTHORITIES = { ordinary: 0, task: 1, operator: 2, timer: 3 }; // enum zmqnet_authority
/* The option of append() and read() that gives a call one of these. It is not public. */
export const AUTHORITY = Symbol("authority");
const TEXT_BYTES_MAX = 4095; // PATH_MAX, for which the addon has room

const isText = (value) =>
    typeof value === "string" &&
    !value.includes("\0") &&
    Buffer.byteLength(value) <= TEXT_BYTES_MAX;
const isBetween = (value, min, max) => Number.isInteger(value) && min <= value && value <= max;
const isFunction = (value) => typeof value === "function";
const isState = (value) => ["apply", "save", "load"].every((name) => isFunction(value?.[name]));
export const isKey = (value) => typeof value === "string" && /^\P{Surrogate}{1,255}$/u.test(value);

/* By its shape, because a test runner such as Jest makes its objects in another realm. */
function isPlain(value) {
    if (typeof value !== "object" || value === null) return false;
    const prototype = Object.getPrototypeOf(value);
    return prototype === null || Object.getPrototypeOf(prototype) === null;
}

export class Shards {
    constructor(stateClass) {
        if (!isFunction(stateClass) || !isState(stateClass.prototype))
            throw new TypeError(
                "Shards needs a class with the methods `apply`, `save` and `load`, as in " +
                    "`new Shards(Users)`, because it creates one state for each shard",
            );
        this.stateClass = stateClass;
    }
}

/* For services only: the `state` of a transactional log, which uses the service core. `execute`,
 * `query` and `rollout` get their subject, and then the handle and the number of the log for the
 * addon. `runner` is the Runner of the tasks. */
export class Transactions {
    constructor({ execute, query, nextTime, rollout, runner, ...options }) {
        Object.assign(this, { execute, query, nextTime, rollout, runner });
        this.options = { isTransactional: true, ...options };
    }
}

/* A rule is a test, and what it wants. */
const TEXT = [isText, `a string of at most ${TEXT_BYTES_MAX} bytes, without NUL`];
const FLAG = [(value) => typeof value === "boolean", "true or false"];
const TOKEN = [isText, "a token, which is the string from invite()"];
const LEVEL = [(value) => LEVELS.includes(value), `one of ${LEVELS.join(", ")}`];
const whole = (min, max, unit = "") => [
    (value) => isBetween(value, min, max),
    `an integer from ${min} to ${max}${unit && ` ${unit}`}`,
];

const RULES = {
    name: TEXT,
    path: TEXT,
    dir: TEXT,
    help: TEXT,
    text: TEXT,
    id: TEXT,
    level: LEVEL,
    value: [(value) => typeof value === "number", "a number"],
    ready: FLAG,

    via: TEXT,
    localReplica: TEXT,
    key: TEXT,
    listen: TEXT,
    create: FLAG,
    awaitSetUp: FLAG,
    join: TOKEN,
    advertise: TEXT,
    setAside: FLAG,
    stopSnapshotTimeout: whole(0, 86400000, "milliseconds"),
    messageMax: whole(1, 2 ** 30, "bytes"),
    logLevel: LEVEL,
    channels: [
        (value) => Array.isArray(value) && value.every((channel) => isBetween(channel, 1, 255)),
        "an array of integers from 1 to 255",
    ],
    http: TEXT,
    httpToken: TEXT,
    httpWriteToken: TEXT,
    logs: [Array.isArray, "an array, with the options of each log"],

    state: [
        (value) => value instanceof Shards || value instanceof Transactions || isState(value),
        "an object with the functions `apply`, `save` and `load`, such as `new State()` " +
            "(or `new Shards(State)` for a sharded log)",
    ],
    dataDir: TEXT,
    log: TEXT,
    program: TEXT,
    version: whole(1, 2 ** 32 - 1),
    announcedVersion: whole(1, 2 ** 32 - 1),
    replace: FLAG,
    restore: TEXT,
    restoreAsCopy: FLAG,
    restoreOtherLog: FLAG,
    backups: [isPlain, 'a plain object such as { dir: "/var/backups/shop" }'],
    every: [
        (value) => isBetween(value / 1000, 1, 366 * 86400) && typeof value === "number",
        "a whole number of seconds up to a year, in milliseconds",
    ],
    keep: whole(1, 1000),
    clients: FLAG,
    leases: FLAG,
    stopOnDivergence: FLAG,

    timeout: whole(1, 300000, "milliseconds"),
    signal: [(value) => value instanceof AbortSignal, "an AbortSignal"],
    attempts: whole(1, 100),
    quorum: [
        (value) => Object.keys(QUORUMS).includes(value) || isBetween(value, 1, 2 ** 31 - 1),
        '"all", "majority" or a number of replicas',
    ],
    idempotent: FLAG,
    channel: whole(0, 255),
    onProgress: [isFunction, "a function"],
    waitAll: FLAG,
    retry: [
        (value) =>
            !value || (value instanceof MeshError && value.receipt?.retryToken !== undefined),
        "the Unknown error that append() threw",
    ],
    knownHash: [(value) => isText(value) && /^[0-9a-f]{16}$/.test(value), "the `hash` of a result"],
    shardKey: [
        (value) => typeof value === "string" || types.isUint8Array(value),
        "a string or Buffer",
    ],
    shards: whole(1, 1024),
    refusals: FLAG,
    force: FLAG,
    grace: whole(0, 60000, "milliseconds"),
};

/* A backup may take longer than any call. */
export const BACKUP_RULES = { ...RULES, timeout: whole(1, 2 ** 32 - 1, "milliseconds") };

const NAMES = [(value) => Array.isArray(value) && value.every(isText), "an array of strings"];
const FUNCTIONS = [isPlain, "a plain object with functions"];

/* Of service(), table(), index(), open() and using(). */
const KEY_LIFETIME = whole(1000, 3660 * 86400000, "milliseconds");

export const SERVICE_RULES = {
    ...RULES,
    wait: FLAG,
    state: [isFunction, "a function that returns the initial state"],
    commands: FUNCTIONS,
    queries: FUNCTIONS,
    migrations: FUNCTIONS,
    since: [isPlain, "a plain object with a version for each function whose meaning has changed"],
    upgradeBackup: FLAG,
    keyLifetime: KEY_LIFETIME,
    tasks: FUNCTIONS,
    periodic: [isPlain, "a plain object with the schedule of each periodic command"],
    internal: NAMES,
    unused: NAMES,
    removed: NAMES,
    paused: FLAG,
    ignoreFailures: FLAG,
    time: [(value) => types.isDate(value) && value.getTime() >= 0, "a Date from 1970 on"],
    args: [isPlain, "a plain object with a schema for each method that has one"],
    schema: [Boolean, "a Standard Schema"],
    defaults: [isPlain, "a plain object with the default of each added field"],
    storedAs: [
        (value) => isPlain(value) && Object.values(value).every(isText),
        "a plain object with the stored name of each renamed field",
    ],
    unique: FLAG,
    recordsBytesMax: whole(1, Number.MAX_SAFE_INTEGER, "bytes"),
    peers: TEXT,
    keyFile: TEXT,
    replica: FLAG,
    runTimeout: RULES.timeout,
    readyTimeout: whole(1, 2 ** 31 - 1, "milliseconds"),
    key: [isKey, "a string of 1 to 255 characters, without half of a surrogate pair"],
};

export const TASK_RULES = {
    run: [isFunction, "a function"],
    timeout: whole(1, 86400000, "milliseconds"),
    concurrency: whole(1, 1000),
    attempts: whole(1, 1000),
    rate: [
        (value) => typeof value === "number" && 1 / 86400 <= value && value <= 1e6,
        "a number of starts per second, from one a day to a million",
    ],
};

export const PERIODIC_RULES = {
    every: [(value) => typeof value === "number", "a number of milliseconds"],
    cron: TEXT,
    timezone: TEXT,
    internal: FLAG,
};

const oneOf = (values) => [(value) => values.includes(value), `one of ${values.join(", ")}`];

/* Of the operations of a managed cluster. */
export const CLUSTER_RULES = {
    ...BACKUP_RULES,
    token: TOKEN,
    role: TEXT,
    stolen: FLAG,
    addresses: [
        (value) => NAMES[0](value) && isBetween(value.length, 1, 16),
        'an array of 1 to 16 strings such as "HOST" or "HOST:PORT"',
    ],
    right: oneOf(["status", "read", "send", "operate"]),
    backup: TEXT,
    delete: TEXT,
};

const STATES = ["failing", "suspended", "pending", "running", "future", "any"];

export const OPERATOR_RULES = {
    ids: [(value) => Array.isArray(value) && value.every((id) => typeof id === "string"), NAMES[1]],
    call: [(value) => isText(value) && value !== "", "the name of a command or a task"],
    all: FLAG,
    state: oneOf(STATES),
    lifetime: KEY_LIFETIME,
};

/* In place of brief(), for a value that may contain a token. */
const typeOf = (value) => `this value of the type ${typeof value}`;

function check(name, value, rules = RULES) {
    const [isRight, what] = rules[name];
    if (isRight(value)) return;
    const shown = rules[name] === TOKEN ? typeOf(value) : brief(value);
    throw new TypeError(`\`${name}\` must be ${what}, not ${shown}`);
}

/* checkRequired({ name, path }) */
export function checkRequired(values, rules = RULES) {
    for (const [name, value] of Object.entries(values)) check(name, value, rules);
}

/* V8 makes an object slow if it has no prototype at all. */
const NOTHING = Object.freeze(Object.create(null));

/* A copy of the object's own properties, which inherits none. */
export const ownOptions = (options) => Object.assign(Object.create(NOTHING), options);

/* Returns a copy of the options, which may have those of `names`. One that is misspelt would do
 * nothing, and so would an AbortSignal or an array in place of the options. */
export function checkOptions(given = {}, names, rules = RULES) {
    if (!isPlain(given)) {
        const what = typeof given === "object" ? "a plain object" : "an object";
        const shown = names.includes("join") && isText(given) ? typeOf(given) : brief(given);
        throw new TypeError(
            `the options must be ${what}, not ${shown}. The valid options are ${names.join(", ")}`,
        );
    }
    const options = ownOptions(given);
    for (const name of Object.keys(options))
        if (!names.includes(name))
            throw new TypeError(
                `\`${name}\` is not an option here. The valid options are ${names.join(", ")}`,
            );
    for (const name of names) if (options[name] !== undefined) check(name, options[name], rules);
    return options;
}

/* Returns a copy of the option `backups`, which may be undefined. */
export function checkBackups(given) {
    if (given === undefined) return undefined;
    const backups = checkOptions(given, ["dir", "every", "keep"]);
    if (!backups.dir) throw new TypeError("`backups` needs `dir`, the directory for the backups");
    return backups;
}

/* A copy, since a call may wait while the program reuses its buffer. */
export function toBytes(value, what) {
    if (typeof value === "string" || types.isUint8Array(value)) return Buffer.from(value);
    throw new TypeError(
        `${what} must be a string or Buffer, not ${value?.constructor?.name ?? value}`,
    );
}

/* As the addon takes them. */
export function toPeers(peers) {
    if (isText(peers)) return peers;
    if (Array.isArray(peers?.replicas)) return Buffer.from(JSON.stringify(peers));
    throw new TypeError(
        `\`peers\` must be the path of a file or an object with \`replicas\`, not ${brief(peers)}`,
    );
}
