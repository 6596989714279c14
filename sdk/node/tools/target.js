// SPDX-License-Identifier: MIT
/* The service that a subcommand names: its definition, and its running replicas. */
import { existsSync } from "node:fs";
import { STATUS, errorOf } from "../errors.js";
import { explain } from "../explain.js";
import { Client } from "../nodes.js";
import { append, isTransient, read } from "../service/calls.js";
import { hostedOf, settingsOf } from "../service/opening.js";
import { isPlainObject } from "../service/values.js";

const QUERY_MS = 10000;
const COMMAND_MS = 60000; // an import should outlast a failover

export const usageError = (text) => errorOf(STATUS.ECONFIG, text);

export class Target {
    name;
    definition; // undefined if the command line names no module
    definitions; // that are opened together
    options; // of openAll()
    #hosted;
    #client;

    /* If the module opens the service on import, that call supplies the default `options`. */
    constructor(args, { definition, definitions = [{ name: args.service }], options }) {
        const given = { peers: args.peers, name: args.name, dataDir: args.data, keyFile: args.key };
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

    get settings() {
        const settings = settingsOf(this.#hosted, this.options);
        if (!settings.isSolo || existsSync(settings.peers) || !existsSync("peers.json"))
            return settings;
        return settingsOf(this.#hosted, { ...this.options, peers: "peers.json" });
    }

    get client() {
        if (this.#client) return this.#client;
        const { isSolo, peers, directory, keyFile } = this.settings;
        if (isSolo && !existsSync(peers))
            throw usageError(
                `there is no service in ${directory}. Give the peers file of ${this.name} with ` +
                    "-p, or the directory of its only replica with --data",
            );
        this.#client = new Client(peers, { key: keyFile, log: this.name });
        return this.#client;
    }

    queryText(request) {
        return this.#send(read, request, QUERY_MS);
    }

    async query(request) {
        return JSON.parse(await this.queryText(request));
    }

    async command(request) {
        return JSON.parse(await this.#send(append, request, COMMAND_MS));
    }

    /* Retries through elections and restarts. A command takes effect at most once. */
    async #send(call, request, timeout) {
        const { client } = this;
        try {
            return String((await call({ client }, JSON.stringify(request), { timeout })).reply);
        } catch (error) {
            if (error.status === STATUS.ENOLOG)
                throw usageError(
                    `the replicas run no service named ${this.name}. ` +
                        `\`zmqnet -p ${this.settings.peers} status\` lists the services`,
                );
            explain(error, {
                noun: "request",
                size: Buffer.byteLength(JSON.stringify(request)),
                isService: true,
            });
            if (!isTransient(error)) throw error;
            const text = `${this.name} does not answer through ${this.settings.peers}`;
            throw errorOf(
                error.status,
                `${text}, but this tool needs a running service: ${error.message}`,
            );
        }
    }
}
