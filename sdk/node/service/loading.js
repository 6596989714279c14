// SPDX-License-Identifier: MIT
/* Turns the lines of a file into the requests of an import. */
import { randomBytes } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";
import { MeshError } from "../errors.js";
import { END } from "./exchange.js";

/* Of one request. A character takes at most 6 bytes in JSON, so it fits into 1 MiB. */
const BATCH_CHARACTERS = 128 << 10;
const CHUNK_BYTES = 64 << 10;
const NEWLINE = 10;

/* node:readline would hide invalid UTF-8, and also ends a line at other characters. */
export class LineReader {
    #utf8 = new TextDecoder("utf-8", { fatal: true }); // which drops a byte order mark
    #parts = [];
    #number = 0;

    *add(chunk) {
        let start = 0;
        for (let end; (end = chunk.indexOf(NEWLINE, start)) >= 0; start = end + 1) {
            this.#parts.push(chunk.subarray(start, end));
            yield this.#take();
        }
        if (start < chunk.length) this.#parts.push(chunk.subarray(start));
    }

    *end() {
        if (this.#parts.length > 0) yield this.#take();
    }

    #take() {
        this.#number++;
        try {
            return this.#utf8.decode(Buffer.concat(this.#parts.splice(0)));
        } catch {
            throw new MeshError(`line ${this.#number} is not valid UTF-8`);
        }
    }
}

export function* linesOfFile(path) {
    const reader = new LineReader();
    const fd = openSync(path, "r");
    try {
        for (;;) {
            const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
            const length = readSync(fd, chunk);
            if (length === 0) return yield* reader.end();
            yield* reader.add(chunk.subarray(0, length));
        }
    } finally {
        closeSync(fd);
    }
}

/* Returns the line of the type schema, or null for any other line. */
export function parseHeader(line) {
    try {
        const header = JSON.parse(line);
        return header?.type === "schema" ? header : null;
    } catch {
        return null; // the error is reported when the line is loaded
    }
}

/* Each method yields requests. A request whose reply is `false` must be sent again. */
export class ImportRequests {
    #id = randomBytes(8).toString("hex");
    #header;
    #number = 0; // of the last line
    #first = 1; // the number of the first line of `#text`
    #text = "";
    #hasEnded = false;

    *add(line) {
        if (++this.#number === 1) {
            this.#header = parseHeader(line);
            yield { admin: "begin_import", id: this.#id, header: this.#header };
            if (this.#header) line = ""; // an empty line keeps the numbers of the others
        }
        if (this.#hasEnded && line.trim())
            throw new MeshError(`line ${this.#number} follows the line of the type end`);
        this.#hasEnded ||= /^\s*\{\s*"type"\s*:\s*"end"\s*\}\s*$/.test(line);
        if (this.#hasEnded) return;
        if (this.#text && this.#text.length + line.length >= BATCH_CHARACTERS) yield* this.#flush();
        this.#text += `${line}\n`;
    }

    *end() {
        if (this.#number === 0) yield* this.add("");
        if (this.#header && !this.#hasEnded)
            throw new MeshError(`the file is incomplete, because it does not end with ${END}`);
        yield* this.#flush();
        yield { admin: "finish_import", id: this.#id };
    }

    /* A part is stored as UTF-8, so it must not end inside of a surrogate pair. */
    *#flush() {
        const [text, line] = [this.#text, this.#first];
        [this.#text, this.#first] = ["", this.#number];
        for (let start = 0, end; start < text.length; start = end) {
            end = start + BATCH_CHARACTERS;
            if (text.codePointAt(end - 1) > 0xffff) end++;
            yield { admin: "import", id: this.#id, line, text: text.slice(start, end) };
        }
    }
}
