// SPDX-License-Identifier: MIT
/* The messages for a replica, from their arrival until the program takes them. */
import { addon } from "./addon.cjs";
import { toBytes } from "./arguments.js";
import { MAYBE_DONE, STATUS, TRY_ANOTHER, checkCode, errorOf } from "./errors.js";
import { tooLarge } from "./explain.js";

const UNREAD_BYTES_MAX = 64 << 20;
const OVERHEAD_BYTES = 4096; // charged for each message, so at most 16384 wait
const LOOP_WAIT_MS = 1000; // less than the default timeout of a call
const END = { value: undefined, done: true };

export class Message {
    #handle;
    #token;

    constructor(handle, channel, { origin, sender, id, body, token }) {
        this.#handle = handle;
        this.#token = token;
        Object.assign(this, { origin, sender, id, channel, body });
    }

    answer(reply = "") {
        this.#give(0, toBytes(reply, "the answer"));
    }

    refuse(code = 1, text = "") {
        if (code !== TRY_ANOTHER && code !== MAYBE_DONE) checkCode(code);
        this.#give(code, Buffer.from(String(text)));
    }

    /* After close() the sender has its outcome already, and the answer is dropped. */
    #give(code, reply) {
        try {
            addon.answer(this.#handle.native, this.#token, code, reply);
        } catch (error) {
            if (error.status === STATUS.ETOOBIG)
                throw errorOf(
                    error.status,
                    tooLarge("reply", reply.length, this.#handle.messageMax),
                );
            if (error.status !== STATUS.ECLOSED) throw error;
        }
    }
}

const sizeOf = (message) => OVERHEAD_BYTES + message.body.length;

/* The program's loops over the replica are its message handler. Without one, messages are refused,
 * as in the C library. They first wait briefly, because a loop may be about to begin. */
export class Inbox {
    #unread = [];
    #unreadBytes = 0;
    #readers = [];
    #loopCount = 0;
    #hasEnded = false;
    #refusal;
    #timer; // runs while messages wait without a loop

    constructor(hasLog) {
        const remedy = hasLog
            ? "To call its replicated log, use `zmqnet send --ordered`, or ordered=1 over HTTP"
            : "Its program must set one, even if it only sends broadcasts";
        this.#refusal = `this replica has no message handler. ${remedy}`;
    }

    add(message) {
        if (this.#readers.length > 0) {
            this.#readers.shift()({ value: message, done: false });
        } else if (this.#unreadBytes >= UNREAD_BYTES_MAX) {
            message.refuse(TRY_ANOTHER);
        } else {
            this.#unread.push(message);
            this.#unreadBytes += sizeOf(message);
            this.#awaitLoop();
        }
    }

    /* The text may exceed `messageMax`, or not fit at the moment. A bare refusal always fits. */
    #refuse(message) {
        try {
            message.refuse(1, this.#refusal);
        } catch {
            message.refuse(1);
        }
    }

    /* Returns an async iterator. `for await` calls its return() when the loop is left early. */
    openLoop() {
        let isOpen = true;
        this.#loopCount++;
        return {
            next: async () => (isOpen ? this.#next() : END),
            return: async () => {
                if (isOpen) this.#closeLoop();
                isOpen = false;
                return END;
            },
        };
    }

    #closeLoop() {
        this.#loopCount--;
        this.#awaitLoop();
    }

    #awaitLoop() {
        if (this.#loopCount > 0 || this.#unread.length === 0) return;
        this.#timer ??= setTimeout(() => {
            this.#timer = undefined;
            if (this.#loopCount > 0 || this.#hasEnded) return;
            this.#unreadBytes = 0;
            for (const message of this.#unread.splice(0)) this.#refuse(message);
        }, LOOP_WAIT_MS).unref();
    }

    #next() {
        if (this.#hasEnded) return END;
        if (this.#unread.length === 0) return new Promise((resolve) => this.#readers.push(resolve));
        const message = this.#unread.shift();
        this.#unreadBytes -= sizeOf(message);
        return { value: message, done: false };
    }

    end() {
        this.#hasEnded = true;
        this.#unread = [];
        for (const reader of this.#readers.splice(0)) reader(END);
    }
}
