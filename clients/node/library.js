// SPDX-License-Identifier: MIT
/* The C library: the structures and functions that include/zmqnet.h and zmqnet_raft.h describe, as
 * far as they are used. */
import koffi from "koffi";

const path = process.env.ZMQNET_LIBRARY ?? "libzmqnet.so.1";

function load(name) {
    try {
        return koffi.load(name);
    } catch (error) {
        throw new Error(
            `${name} cannot be loaded: install zmqnet, ` +
                "or set ZMQNET_LIBRARY to the path of libzmqnet.so.1",
            { cause: error },
        );
    }
}

const library = load(path);
const libc = koffi.load("libc.so.6");

const structs = {
    zmqnet_id: { origin: "uint64_t", seq: "uint64_t" },
    zmqnet_diag: {
        code: "int",
        line: "int",
        column: "int",
        text: koffi.array("char", 512, "String"),
    },
    zmqnet_message: {
        from: "const char *",
        sender: "int",
        id: "zmqnet_id",
        body: "void *",
        body_bytes: "size_t",
        token: "uint64_t",
    },
    zmqnet_delivery: {
        name: "const char *",
        outcome: "int",
        rtt_us: "uint32_t",
        code: "int32_t",
        cause: "int",
        reply: "void *",
        reply_bytes: "size_t",
    },
    zmqnet_receipt: {
        status: "int",
        cause: "int",
        id: "zmqnet_id",
        via: "const char *",
        need: "uint32_t",
        have: "uint32_t",
        of: "uint32_t",
        elapsed_us: "uint64_t",
        attempts: "uint32_t",
        follows: "bool",
        peers_hash: "uint64_t",
        config_differs: "bool",
        deliveries_n: "size_t",
        private_deliveries: "void *",
    },
    zmqnet_call: {
        size: "size_t",
        timeout_ms: "uint32_t",
        attempts: "uint32_t",
        quorum: "int",
        idempotent: "bool",
        channel: "uint",
        progress: "void *",
        progress_arg: "void *",
        follow_up: "bool",
    },
    zmqnet_options: {
        size: "size_t",
        name: "const char *",
        via: "const char *",
        key: "const char *",
        listen: "const char *",
        message_max: "size_t",
        handler: "void *",
        handler_arg: "void *",
        log: "void *",
        log_arg: "void *",
        log_level: "int",
        on_event: "void *",
        event_arg: "void *",
        on_reload: "void *",
        reload_arg: "void *",
        queued: "bool",
    },
    zmqnet_item: { kind: "int", status: "int", arg: "size_t", data: "void *" },
    zmqnet_entry: { index: "uint64_t", id: "zmqnet_id", body: "void *", body_bytes: "size_t" },
    zmqnet_query: { body: "void *", body_bytes: "size_t" },
    zmqnet_raft_event: { kind: "int", fatal: "bool", index: "uint64_t", text: "const char *" },
    zmqnet_ticket: { id: "zmqnet_id", since: "uint64_t" },
    zmqnet_raft_call: { size: "size_t", timeout_ms: "uint32_t", retry: "zmqnet_ticket" },
    zmqnet_result: {
        status: "int",
        cause: "int",
        id: "zmqnet_id",
        index: "uint64_t",
        code: "int",
        reply: "void *",
        reply_bytes: "size_t",
        ticket: "zmqnet_ticket",
    },
};
for (const [name, fields] of Object.entries(structs)) koffi.struct(name, fields);

const callbacks = {
    apply: "int apply(void *entry, void *reply, void *reply_bytes, void *arg)",
    query: "int query(void *query, void *reply, void *reply_bytes, void *arg)",
    save: "int save(void *file, void *arg)",
    save_begin: "int save_begin(void *arg)",
    load: "int load(void *file, void *snapshot, void *arg)",
    on_event: "void on_event(void *event, void *arg)",
    reader: "void reader(int status, void *arg)",
};
for (const prototype of Object.values(callbacks)) koffi.proto(prototype);
koffi.struct("zmqnet_raft_options", {
    size: "size_t",
    data_dir: "const char *",
    name: "const char *",
    program: "const char *",
    version: "uint32_t",
    announced_version: "uint32_t",
    replace: "bool",
    restore: "const char *",
    apply: "void *",
    query: "void *",
    save: "void *",
    save_begin: "void *",
    sync: "void *",
    load: "void *",
    digest: "void *",
    on_leadership: "void *",
    on_event: "void *",
    arg: "void *",
    clients: "bool",
    apply_in_loop: "bool",
    leases: "bool",
    stop_on_difference: "bool",
});

const named = (from) => (prototype) => [/zmqnet_(\w+)\(/.exec(prototype)[1], from.func(prototype)];

export const functions = Object.fromEntries(
    [
        "const char *zmqnet_error_text(int code)",
        "const char *zmqnet_cause_text(int cause)",
        "const char *zmqnet_outcome_name(int outcome)",
        "int zmqnet_peers_load(const char *path, _Out_ void **peers, " +
            "_Out_ zmqnet_diag *diags, size_t max, void *n)",
        "void zmqnet_peers_free(_Inout_ void **peers)",
        "int zmqnet_raft_open_node(_Out_ void **node, void *peers, " +
            "const zmqnet_options *options, const char *data_dir, _Out_ zmqnet_diag *diag)",
        "int zmqnet_start(void *node)",
        "int zmqnet_stop(void *node, uint32_t grace_ms)",
        "void zmqnet_close(_Inout_ void **node)",
        "int zmqnet_queue_fd(void *node, int queue)",
        "int zmqnet_take(void *node, int queue, _Out_ void *items, size_t max, int timeout_ms)",
        "void zmqnet_item_free(void *item)",
        "void *zmqnet_receipt_delivery(size_t receipt, size_t i)",
        "int zmqnet_answer(void *node, uint64_t token, int code, const void *reply, size_t bytes)",
        "int zmqnet_broadcast_async(void *node, const void *body, size_t n, " +
            "const zmqnet_call *call, void *done, size_t arg)",
        "int zmqnet_request_async(void *node, const char *peer, const void *body, size_t n, " +
            "const zmqnet_call *call, void *done, size_t arg)",
        "int zmqnet_raft_open(_Out_ void **raft, void *node, " +
            "const zmqnet_raft_options *options, _Out_ zmqnet_diag *diag)",
        "void zmqnet_raft_transfer_leadership(void *raft)",
        "void zmqnet_raft_close(_Inout_ void **raft)",
        "int zmqnet_raft_append_async(void *raft, const void *body, size_t n, " +
            "const zmqnet_raft_call *call, void *done, size_t arg)",
        "int zmqnet_raft_submit_async(void *node, const char *log, const void *body, size_t n, " +
            "const zmqnet_raft_call *call, void *done, size_t arg)",
        "int zmqnet_raft_query_async(void *node, const char *log, const void *body, size_t n, " +
            "const zmqnet_raft_call *call, void *done, size_t arg)",
        "int zmqnet_raft_read_async(void *raft, const zmqnet_raft_call *call, void *reader, " +
            "void *arg)",
    ].map(named(library)),
);

/* Of a library of its own, which only programs with HTTP need. */
let http;
export const httpFunctions = () =>
    (http ??= Object.fromEntries(
        [
            "int zmqnet_http_open(_Out_ void **http, void *node, void *raft, " +
                "const char *address, const char *token_file, _Out_ zmqnet_diag *diag)",
            "void zmqnet_http_close(_Inout_ void **http)",
            "void zmqnet_http_ready(void *http, bool ready)",
            "int zmqnet_http_number(void *http, const char *name, const char *help, double value)",
        ].map(named(load(path.replace(/libzmqnet(?=[^/]*$)/, "libzmqnet-http")))),
    ));

const ferror = libc.func("int ferror(void *file)");
const fread = libc.func("size_t fread(_Out_ void *to, size_t size, size_t n, void *file)");
const fwrite = libc.func("size_t fwrite(const void *from, size_t size, size_t n, void *file)");
export const dup = libc.func("int dup(int fd)");

/* For options.on_reload, whose argument stays in memory as long as the program. */
export function reloadFile(path) {
    const bytes = Buffer.from(`${path}\0`);
    const arg = koffi.alloc("uint8_t", bytes.length);
    koffi.encode(arg, "uint8_t", bytes, bytes.length);
    return { on_reload: library.symbol("zmqnet_reload_file"), reload_arg: arg };
}

/* A callback that any thread of the library may call: it runs here, while that thread waits. */
export const callback = (name, run) => koffi.register(run, `${name} *`);
export const forget = (registered) => koffi.unregister(registered);

/* A structure that we fill in. Its size tells a later library which members we know. */
export const sized = (type, members) => ({ size: koffi.sizeof(type), ...members });

export const read = (address, type) => koffi.decode(address, type);
const readAll = (address, type, n) => (n > 0 ? koffi.decode(address, type, n) : []);
export const textAt = (address) => koffi.decode.string(address);
export const bytesAt = (address, n) => Buffer.from(readAll(address, "uint8_t", n));

/* Memory that the library reads later. */
export class ReplyBuffer {
    #address = null;

    set(bytes, address, size) {
        if (this.#address !== null) koffi.free(this.#address);
        this.#address = bytes.length > 0 ? koffi.alloc("uint8_t", bytes.length) : null;
        if (this.#address !== null) koffi.encode(this.#address, "uint8_t", bytes, bytes.length);
        koffi.encode(address, "void *", this.#address);
        koffi.encode(size, "size_t", bytes.length);
    }
}

export function readFile(file) {
    const chunks = [];
    for (let n = 1; n > 0; ) {
        const chunk = Buffer.alloc(1 << 16);
        n = fread(chunk, 1, chunk.length, file);
        chunks.push(chunk.subarray(0, n));
    }
    if (ferror(file)) throw new Error("the state cannot be read");
    return Buffer.concat(chunks);
}

export const writeFile = (file, bytes) => fwrite(bytes, 1, bytes.length, file) === bytes.length;
