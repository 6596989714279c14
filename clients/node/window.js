// SPDX-License-Identifier: MIT
/*
 * Flow control for calls. The library refuses a call at once when its queues are full, so only a
 * window of calls is in flight, and the others wait here, in order.
 *
 * A call has `bytes`, `patience`, `start()` and `reject(error)`. Its timeout begins at its start.
 * So that an outage does not take one timeout for each window, a call that has waited `patience`
 * milliseconds in which no other call was answered is not started at all.
 */
import { Full, STATUS, errorOf } from "./errors.js";

const WAITING_CALLS_MAX = 1 << 20;
const WAITING_BYTES_MAX = 1 << 30;

export class Window {
    #callsMax;
    #bytesMax;
    #inFlight = 0;
    #inFlightBytes = 0;
    /* By position. Unlike an array, a Map gives up its first item, or any, in constant time. */
    #waiting = new Map();
    #waitingBytes = 0;
    #first = 0;
    #end = 0;
    #answeredAt = -Infinity;

    constructor(callsMax, bytesMax = Infinity) {
        this.#callsMax = callsMax;
        this.#bytesMax = bytesMax;
    }

    add(call) {
        if (this.#waiting.size >= WAITING_CALLS_MAX || this.#waitingBytes >= WAITING_BYTES_MAX) {
            call.reject(errorOf(STATUS.EFULL, "too many calls are waiting for their turn"));
            return;
        }
        call.position = this.#end++;
        this.#waiting.set(call.position, call);
        this.#waitingBytes += call.bytes;
        this.#advance();
        if (this.#waiting.has(call.position) && call.patience < Infinity)
            this.#expireAfter(call, call.patience);
    }

    /* A call that is in flight keeps its place until it is complete. */
    cancel(call) {
        clearTimeout(call.timer);
        if (this.#waiting.delete(call.position)) this.#waitingBytes -= call.bytes;
    }

    complete(call, isAnswered) {
        this.#inFlight--;
        this.#inFlightBytes -= call.bytes;
        if (isAnswered) this.#answeredAt = performance.now();
        this.#advance();
    }

    #hasRoom() {
        return this.#inFlight < this.#callsMax && this.#inFlightBytes < this.#bytesMax;
    }

    #advance() {
        while (this.#waiting.size > 0 && this.#hasRoom()) {
            const call = this.#waiting.get(this.#first);
            if (call && !this.#start(call)) return;
            this.#first++;
        }
    }

    /* Returns false if the library has no room after all, and the call goes on waiting. */
    #start(call) {
        try {
            call.start();
            this.#inFlight++;
            this.#inFlightBytes += call.bytes;
        } catch (error) {
            if (error instanceof Full && this.#inFlight > 0) return false;
            call.reject(error);
        }
        this.cancel(call);
        return true;
    }

    /* If the event loop was blocked, the answers of that time come before the immediate. */
    #expireAfter(call, ms) {
        call.timer = setTimeout(setImmediate, Math.ceil(ms), () => this.#expire(call));
    }

    #expire(call) {
        if (!this.#waiting.has(call.position)) return;
        const left = this.#answeredAt + call.patience - performance.now();
        if (left > 0) {
            this.#expireAfter(call, left);
            return;
        }
        this.cancel(call);
        call.reject(errorOf(STATUS.EFULL, "not sent: the calls before it got no answer"));
    }
}
