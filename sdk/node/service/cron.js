// SPDX-License-Identifier: MIT
/*
 * The schedule of a periodic command that has a cron expression. src/service/core/cron.c has the
 * rules, and this module gives it the time zones of Node.js. It uses Intl, because some builds of
 * Node.js 26 have no Temporal.
 */
import { addon } from "../addon.cjs";

/* Intl also accepts names that are not in the IANA database, and that Python therefore refuses. */
const FOREIGN_NAMES = [
    /^[^a-z]/i, // an offset
    /^(?!CET|EET|EST|GMT|HST|MET|MST|PRC|ROC|ROK|UCT|UTC|WET)[a-z]{3}$/i, // "BST" is Bangladesh
    /^(SystemV\/.*|US\/Pacific-New|Canada\/East-Saskatchewan|Etc\/Unknown|Factory)$/i,
];
const OFFSET = /GMT(?:([+-])(\d\d):(\d\d)(?::(\d\d))?)?$/;

/* Returns a function from an instant to the zone's offset, both in seconds. Returns undefined if
 * there is no such zone. */
function offsetsOf(timeZone) {
    if (FOREIGN_NAMES.some((pattern) => pattern.test(timeZone))) return undefined;
    let format;
    try {
        format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
    } catch (error) {
        if (error.name === "RangeError") return undefined;
        throw error;
    }
    return (time) => {
        const [, sign, hours = 0, minutes = 0, seconds = 0] = OFFSET.exec(
            format.format(1000 * time),
        );
        return (sign === "-" ? -1 : 1) * (3600 * hours + 60 * minutes + Number(seconds));
    };
}

export class Schedule {
    #expression;
    #offsetAt;

    /* Throws a TypeError for an expression or a time zone that is not valid. */
    constructor(expression, timeZone) {
        this.#expression = Buffer.from(expression);
        this.#offsetAt = offsetsOf(timeZone);
        const [zone, nowUs] = [Buffer.from(timeZone), 1000 * Date.now()];
        const refusal = addon.cronCheck(this.#expression, zone, this.#offsetAt, nowUs);
        if (refusal) throw new TypeError(refusal);
    }

    /* Returns a bigint. */
    nextUs(afterUs) {
        return addon.cronNextUs(this.#expression, this.#offsetAt, afterUs);
    }
}
