// SPDX-License-Identifier: MIT
export type Body = string | Uint8Array;

export interface Delivery {
    name: string;
    /** "unknown": it may have happened */
    outcome: "self" | "acked" | "refused" | "unknown" | "never_sent";
    rttUs: number;
    /** refused: the handler's own */
    code: number;
    /** unknown, never_sent */
    why: string;
    reply: Buffer;
}

/** What became of a message at each replica. */
export interface Receipt {
    /** 0: success, or an error of zmqnet.h */
    status: number;
    /** as logs and commands show it */
    id: string;
    /** the coordinator; "": none answered */
    via: string;
    /** of a failure, if known */
    why: string;
    /** the quorum */
    need: number;
    have: number;
    /** by the name of the replica */
    deliveries: Record<string, Delivery>;
    /** of the only replica that was asked */
    reply: Buffer;
}

/** What became of an entry of the replicated log, or of a query. */
export interface Result {
    status: number;
    id: string;
    index: number | bigint;
    code: number;
    reply: Buffer;
    /** of an append that is Unknown: what its retry needs; opaque */
    ticket?: string;
}

/** A call has failed. `receipt`: what became of the message or entry; undefined: it never left this
 * program. */
export class MeshError extends Error {
    readonly status: number;
    readonly receipt?: Receipt | Result;
}
/** Too few replicas have acked. */
export class NoQuorum extends MeshError {}
/** The replicated log has no leader. The entry was not applied, and never will be. */
export class NoLeader extends MeshError {}
/** The entry was applied, or the query answered, but the reply was too long. */
export class ReplyLost extends MeshError {}
/** It may have happened, or may still happen. */
export class Unknown extends MeshError {}
/** It has not happened, and never will. */
export class NeverSent extends MeshError {}
/** `apply` or `query` throws this to refuse. The caller gets it, as after Message.refuse(). */
export class Refused extends MeshError {
    constructor(code?: number, text?: string);
    readonly code: number;
    readonly text: string;
}

export interface CallOptions {
    /** how many have to ack: "all" (default), "majority" or a number */
    quorum?: "all" | "majority" | number;
    /** a second run does no harm, so a replica that was restarted may be asked again */
    idempotent?: boolean;
    /** only at a replica: wait for the last outcome everywhere, though the quorum is reached
     * earlier */
    waitAll?: boolean;
    /** milliseconds, 1 to 300000 */
    timeout?: number;
}

declare class Calls {
    /** Hand a message to every replica. */
    send(message: Body, options?: CallOptions): Promise<Receipt>;
    /** Ask one replica. */
    ask(name: string, message: Body, options?: Omit<CallOptions, "quorum">): Promise<Receipt>;
    /** Append an entry to the replicated log. `retry`: the error of an append that was Unknown.
     * With its ticket, all tries together are applied once at most. */
    append(entry: Body, options?: { retry?: Unknown; timeout?: number }): Promise<Result>;
    /** Ask the state behind the log, which has every entry that was acknowledged before. */
    read(query: Body, options?: { timeout?: number }): Promise<Result>;
}

export class Client extends Calls {
    /** key: the file with the client's key; else keys/client.key beside the peers file, if it is
     * there. log: the name of the replicated log to use; else the only one. */
    constructor(
        peers: string,
        options?: { via?: string; key?: string; timeout?: number; log?: string },
    );
    close(): void;
}

export interface Message {
    /** the replica that it came through */
    readonly origin: string;
    readonly body: Buffer;
    answer(reply?: Body): void;
    /** code: 1 to 65532 */
    refuse(code?: number, text?: string): void;
}

/** The same state and entry must give the same result at every replica. No function may be
 * async. */
export interface State {
    apply(entry: { index: number | bigint; id: string; body: Buffer }): Body | void;
    save(): Body;
    load(saved: Buffer): void;
    /** for read() */
    query?(body: Buffer): Body | void;
}

export class Replica extends Calls implements AsyncIterable<Message> {
    /** http: "localhost:8080": the page, health, metrics and the rest of docs/http.md, at this
     * address. Needs
     *  libzmqnet-http.so.1. httpToken: the file with the token that requests need. */
    constructor(
        peers: string,
        name: string,
        options?: {
            key?: string;
            timeout?: number;
            state?: State;
            dataDir?: string;
            /** the name of the log, if it has one */
            log?: string;
            http?: string;
            httpToken?: string;
        },
    );
    /** Show a number of the program on the page and in /metrics; "_total" ends the name if the
     * number only grows. */
    number(name: string, value: number, help?: string): void;
    [Symbol.asyncIterator](): AsyncIterator<Message>;
    close(): Promise<void>;
}
