// SPDX-License-Identifier: MIT
/*
 * Flow control for calls. The library refuses a call at once when its queues are full, so only a
 * window of calls is in flight, and the others wait here, in order. Only time limits those that
 * wait: they are the program's, like the waiters of a semaphore.
 *
 * A call has `bytes`, `timeout`, `isSettled`, `start(timeout)` and `reject(error)`. Its timeout
 * includes the wait. If that is undefined, the library's default begins at its start; and so that
 * an outage does not take one timeout for each window, it fails once it has waited that long
 * without an answer to any other call.
 */
import { STATUS, errorOf } from "./errors.js";

export const TIMEOUT_MS = 6000; // ZMQNET_TIMEOUT_MS
const TIMER_MAX_MS = 2 ** 31 - 1;
const PAUSE_MS = 100; // after "full"
const FAR_MS = 1000; // with less time left, "full" is the result
const LATE_MS = 100; // with less, or an eighth of its timeout, a call would only end as Unknown

const timeLeft = (call) => call.deadline - performance.now();
const noTurn = () =>
    errorOf(
        STATUS.EFULL,
        "the call was never sent, because the calls queued before it were not answered in " +
            "time. Make fewer calls at a time, or raise `timeout`. To check the replicas, call " +
            "health()",
    );

export class Window {
    #callsMax;
    #bytesMax;
    #inFlight = 0;
    #inFlightBytes = 0;
    /* By position. Unlike an array, a Map gives up its first item, or any, in constant time. */
    #waiting = new Map();
    #first = 0;
    #end = 0;
    #answeredAt = -Infinity;

    constructor(callsMax, bytesMax = Infinity) {
        this.#callsMax = callsMax;
        this.#bytesMax = bytesMax;
    }

    get inFlight() {
        return this.#inFlight;
    }

    add(call) {
        call.deadline = performance.now() + (call.timeout ?? TIMEOUT_MS);
        if (this.#waiting.size === 0 && this.#hasRoom()) {
            this.#start(call, call.timeout);
            return;
        }
        call.position = this.#end++;
        this.#waiting.set(call.position, call);
        this.#expire(call);
    }

    /* A call that is in flight keeps its place until it is complete. */
    cancel(call) {
        clearTimeout(call.timer);
        this.#waiting.delete(call.position);
    }

    complete(call, isAnswered) {
        this.#remove(call);
        if (isAnswered) this.#answeredAt = performance.now();
        this.#advance();
    }

    /* Whether the call keeps its place, and starts again later. "Full" means that it has done
     * nothing. Others may have taken the room, so there may be no completion to wait for. */
    pause(call, status) {
        if (status !== STATUS.EFULL || !call.mayRestart || timeLeft(call) < FAR_MS) return false;
        setTimeout(() => {
            this.#remove(call);
            if (!call.isSettled) this.#startLate(call);
            this.#advance();
        }, PAUSE_MS);
        return true;
    }

    #hasRoom() {
        return this.#inFlight < this.#callsMax && this.#inFlightBytes < this.#bytesMax;
    }

    #advance() {
        while (this.#waiting.size > 0 && this.#hasRoom()) {
            const call = this.#waiting.get(this.#first++);
            if (!call) continue;
            this.cancel(call);
            if (call.timeout === undefined) {
                call.deadline = performance.now() + TIMEOUT_MS;
                this.#start(call, undefined);
            } else {
                this.#startLate(call);
            }
        }
    }

    #startLate(call) {
        const left = Math.floor(timeLeft(call));
        if (left > Math.min(LATE_MS, (call.timeout ?? TIMEOUT_MS) / 8)) this.#start(call, left);
        else call.reject(noTurn());
    }

    #start(call, timeout) {
        this.#inFlight++;
        this.#inFlightBytes += call.bytes;
        try {
            call.start(timeout === Infinity ? undefined : timeout);
        } catch (error) {
            if (this.pause(call, error.status)) return;
            this.#remove(call);
            call.reject(error);
        }
    }

    #remove(call) {
        this.#inFlight--;
        this.#inFlightBytes -= call.bytes;
    }

    #expire(call) {
        if (!this.#waiting.has(call.position)) return;
        if (call.timeout === undefined)
            call.deadline = Math.max(call.deadline, this.#answeredAt + TIMEOUT_MS);
        const left = Math.min(Math.ceil(timeLeft(call)), TIMER_MAX_MS);
        if (left > 0) {
            // If the event loop was blocked, the answers of that time come before the immediate.
            call.timer = setTimeout(setImmediate, left, () => this.#expire(call));
            return;
        }
        this.cancel(call);
        call.reject(noTurn());
    }
}
