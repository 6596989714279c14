// SPDX-License-Identifier: MIT
/*
 * The times of a cron expression in a time zone.
 *
 * croner parses the expression, and finds the next reading of a clock that matches it. This file
 * turns readings into instants, because the days on which the clocks change must follow the same
 * rules as in Python. They are those of cron(8):
 *
 *  1. A reading that is skipped runs at the end of the gap.
 *  2. A reading that occurs twice runs the first time.
 *  3. With `*` in the hour, the expression instead runs whenever the clock shows a match.
 *
 * All times are in milliseconds. A reading is written as if the clock showed UTC.
 */
import { loadCroner } from "../croner.cjs";

const DAY_MS = 86400000; // no zone changes its offset twice within this time
const FIELDS = /^([\w*,/#-]+\s+){4}[\w*,/#-]+$/;
const PARTS = ["year", "month", "day", "hour", "minute", "second"];

export class Schedule {
    #pattern;
    #format;
    #followsClock;

    /* Throws an Error that says what is wrong. */
    constructor(expression, timeZone) {
        const text = expression.trim();
        if (!FIELDS.test(text))
            throw new Error("it needs five fields: minute, hour, day, month and day of the week");
        this.#pattern = new (loadCroner().Cron)(text, { utcOffset: 0, mode: "5-part" });
        this.#followsClock = text.split(/\s+/)[1].includes("*");
        const numeric = Object.fromEntries(PARTS.map((part) => [part, "numeric"]));
        this.#format = new Intl.DateTimeFormat("en-US", { ...numeric, hourCycle: "h23", timeZone });
        if (this.#match(0) === Infinity) throw new Error("it matches no date");
    }

    /* The first run after this instant, or Infinity. */
    next(after) {
        return this.#followsClock ? this.#nextByClock(after) : this.#nextOnce(after);
    }

    #nextOnce(after) {
        let reading = after + this.#offsetAt(after);
        while ((reading = this.#match(reading)) < Infinity) {
            const instant = this.#firstInstantOf(reading);
            if (instant > after) return instant;
        }
        return Infinity;
    }

    /* Each round searches a stretch of time in which the offset is constant. */
    #nextByClock(after) {
        for (let from = after; from < Infinity;) {
            const offset = this.#offsetAt(from + 1);
            const instant = this.#match(from + offset) - offset;
            let end = from + DAY_MS;
            if (this.#offsetAt(end) !== offset) end = this.#changeBetween(from + 1, end) - 1;
            if (instant <= end) return instant;
            from = Math.max(end, instant - DAY_MS);
        }
        return Infinity;
    }

    /* The first matching reading after this one, or Infinity. */
    #match(reading) {
        const second = new Date(1000 * Math.floor(reading / 1000));
        return this.#pattern.nextRun(second)?.getTime() ?? Infinity;
    }

    #firstInstantOf(reading) {
        const guesses = [-DAY_MS, DAY_MS].map((ms) => reading - this.#offsetAt(reading + ms));
        const instants = guesses.filter((guess) => guess + this.#offsetAt(guess) === reading);
        if (instants.length > 0) return Math.min(...instants);
        return this.#changeBetween(Math.min(...guesses), Math.max(...guesses));
    }

    /* The first instant at which the offset is no longer that of `low`. */
    #changeBetween(low, high) {
        const offset = this.#offsetAt(low);
        while (high - low > 1) {
            const middle = Math.floor((low + high) / 2);
            if (this.#offsetAt(middle) === offset) low = middle;
            else high = middle;
        }
        return high;
    }

    #offsetAt(instant) {
        const parts = this.#format.formatToParts(instant);
        const [year, month, ...rest] = PARTS.map((name) =>
            Number(parts.find(({ type }) => type === name).value),
        );
        return Date.UTC(year, month - 1, ...rest) - 1000 * Math.floor(instant / 1000);
    }
}
