// SPDX-License-Identifier: MIT
/* The service that a subcommand names: its definition, and its running replicas. */
import { existsSync } from "node:fs";
import { AUTHORITIES } from "../arguments.js";
import { STATUS, errorOf } from "../errors.js";
import { explain } from "../explain.js";
import { append, isTransient, read } from "../service/calls.js";
import { connect } from "../service/host.js";
import { hostedOf, settingsOf } from "../service/opening.js";
import { isPlainObject } from "../service/values.js";

const QUERY_MS = 10000;
const COMMAND_MS = 60000; // an import should outlast a failover

export const usageError = (text) => errorOf(STATUS.ECONFIG, text);

/* For a suggested command, which may be pasted into a POSIX shell. */
const quoted = (word) =>
    /^[\w%+,./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

export class Target {
    name;
    definition; // undefined if the command line names no module
    definitions; // that are opened together
    options; // of openAll()
    #hosted;
    #typed; // the options of the command line
    #client;

    /* If the module opens the service on import, that call supplies the default `options`. */
    constructor(args, { definition, definitions = [{ name: args.service }], options }) {
        const given = { peers: args.peers, name: args.name, dataDir: args.data, keyFile: args.key };
        this.#typed = given;
        Object.assign(this, { definition, definitions, options: { ...options } });
        for (const [option, value] of Object.entries(given))
            if (value !== undefined) this.options[option] = value;
        const position = definition ? definitions.indexOf(definition) : 0;
        if (args.program !== undefined) {
            const others = isPlainObject(options?.program) ? options.program : {};
            this.options.program = { ...others, [definitions[position].name]: args.program };
        }
        try {
            this.#hosted = hostedOf(definitions, this.options);
        } catch (error) {
            throw usageError(error.message);
        }
        this.name = this.#hosted[position].program;
    }

    get recordsBytesMax() {
        return this.#hosted.find(({ program }) => program === this.name).recordsBytesMax;
    }

    get settings() {
        return settingsOf(this.#hosted, { ...this.options, replica: false });
    }

    /* As in the command `zmqnet`: --data outranks the environment and the module, and otherwise any
     * peers file or key outranks the data directory. */
    #usesOnlySocket(settings) {
        if (this.#typed.peers || this.#typed.keyFile) return false;
        return Boolean(this.#typed.dataDir) || settings.isManaged || settings.namesOnlyDir;
    }

    get route() {
        const { settings } = this;
        if (!this.#usesOnlySocket(settings)) return settings;
        return { ...settings, peers: settings.directory, asksForPeers: true };
    }

    /* Returns the same client each time. */
    async connect() {
        if (this.#client) return this.#client;
        const route = this.route;
        if ((route.asksForPeers || route.isManaged) && !existsSync(route.directory))
            throw usageError(
                `there is no service in ${route.directory}. Give the peers file of ${this.name} ` +
                    "with -p, or the directory of a running replica with --data",
            );
        this.#client = await connect(route, this.name).catch((error) => {
            throw error.status === STATUS.ENEVERSENT ? this.#notRunning(error) : error;
        });
        return this.#client;
    }

    #notRunning(error) {
        const text = `${this.name} does not answer through ${this.route.peers}`;
        return errorOf(
            error.status,
            `${text}, but this tool needs a running service: ${error.message}`,
        );
    }

    async query(request) {
        return JSON.parse(await this.#send(read, request, QUERY_MS));
    }

    async command(request) {
        return JSON.parse(await this.#send(append, request, COMMAND_MS));
    }

    /* Retries through elections and restarts. A command takes effect at most once. */
    async #send(call, request, timeout) {
        const client = await this.connect();
        const authority = request.admin ? AUTHORITIES.operator : AUTHORITIES.ordinary;
        try {
            return String(
                (await call({ client }, JSON.stringify(request), { timeout, authority })).reply,
            );
        } catch (error) {
            const { asksForPeers, peers } = this.route;
            const option = asksForPeers ? "--data" : "-p";
            if (error.status === STATUS.ENOLOG)
                throw usageError(
                    `the replicas run no service named ${this.name}. To list the services, run: ` +
                        `zmqnet ${option} ${quoted(peers)} status`,
                );
            explain(error, {
                noun: "request",
                size: Buffer.byteLength(JSON.stringify(request)),
                isService: true,
            });
            throw isTransient(error) ? this.#notRunning(error) : error;
        }
    }
}
