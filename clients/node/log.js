// SPDX-License-Identifier: MIT
/* The state behind the replicated log at a replica. The library's threads wait while these
 * functions run here. */
import {
    ReplyBuffer,
    bytesAt,
    callback,
    forget,
    functions,
    read,
    readFile,
    sized,
    writeFile,
} from "./library.js";
import { MeshError, Refused, failure, idText, refusalOf, toBytes } from "./results.js";

const REPLY_MAX = 1 << 20; // ZMQNET_ENTRY_MAX

export class Log {
    #state;
    #reply = new ReplyBuffer();
    #snapshot;
    #callbacks;
    #raft = [null];

    constructor(state, dataDir, name, node) {
        this.#state = state;
        this.#callbacks = {
            apply: callback("apply", (entry, reply, size) => {
                const e = read(entry, "zmqnet_entry");
                const [code, result] = this.run("apply", {
                    index: e.index,
                    id: idText(e.id),
                    body: bytesAt(e.body, e.body_bytes),
                });
                if (result.length > REPLY_MAX)
                    console.error(
                        `the reply of \`apply\` has ${result.length} bytes, and is lost: ` +
                            "the limit is 1 MiB",
                    );
                return this.#give([code, result], reply, size);
            }),
            query: callback("query", (query, reply, size) => {
                const q = read(query, "zmqnet_query");
                return this.#give(this.run("query", bytesAt(q.body, q.body_bytes)), reply, size);
            }),
            save_begin: callback("save_begin", () =>
                this.#try("save", () => {
                    this.#snapshot = toBytes(state.save(), "the result of `save`");
                }),
            ),
            save: callback("save", (file) => (writeFile(file, this.#snapshot) ? 0 : -1)),
            load: callback("load", (file) =>
                this.#try("load", () => {
                    if (typeof state.load(readFile(file))?.then === "function")
                        throw new TypeError(
                            "`load` has to be done when it returns: the log awaits nothing",
                        );
                }),
            ),
            on_event: callback("on_event", (event) =>
                console.error(read(event, "zmqnet_raft_event").text),
            ),
        };
        const diag = {};
        const options = sized("zmqnet_raft_options", {
            data_dir: dataDir,
            name,
            clients: true,
            ...this.#callbacks,
        });
        const status = functions.raft_open(this.#raft, node, options, diag);
        if (status !== 0) {
            this.discard();
            throw new MeshError(diag.text, status);
        }
    }

    get raft() {
        return this.#raft[0];
    }

    /* The code and the reply. */
    run(name, argument) {
        try {
            return this.#outcome(name, argument);
        } catch (error) {
            console.error(`\`${name}\` has failed:`, error);
            // The reply has to be the same at every replica.
            return [1, Buffer.from(typeof error?.name === "string" ? error.name : "Error")];
        }
    }

    #outcome(name, argument) {
        try {
            const result = this.#state[name](argument);
            return [
                0,
                result === undefined
                    ? Buffer.alloc(0)
                    : toBytes(result, `the result of \`${name}\``),
            ];
        } catch (error) {
            if (error instanceof Refused) return refusalOf(error);
            throw error;
        }
    }

    #give([code, reply], address, size) {
        this.#reply.set(reply, address, size);
        return code;
    }

    #try(name, run) {
        try {
            run();
            return 0;
        } catch (error) {
            console.error(`\`${name}\` has failed:`, error);
            return -1;
        }
    }

    /* When this replica has everything that was acknowledged before. */
    read(query, call) {
        return new Promise((resolve, reject) => {
            const reader = callback("reader", (status) => {
                setImmediate(forget, reader);
                if (status !== 0) return reject(failure(status));
                const [code, reply] = this.run("query", query);
                return resolve({ status, id: "", index: 0, code, reply });
            });
            const status = functions.raft_read_async(this.raft, call, reader, null);
            if (status !== 0) {
                forget(reader);
                reject(failure(status));
            }
        });
    }

    transferLeadership() {
        return new Promise((resolve) =>
            functions.raft_transfer_leadership.async(this.raft, resolve),
        );
    }

    /* Close a log whose node has not started: no thread waits for a callback. */
    discard() {
        functions.raft_close(this.#raft);
        Object.values(this.#callbacks).forEach(forget);
    }

    /* The callbacks run here meanwhile. */
    close() {
        return new Promise((resolve) =>
            functions.raft_close.async(this.#raft, () => {
                Object.values(this.#callbacks).forEach(forget);
                resolve();
            }),
        );
    }
}
