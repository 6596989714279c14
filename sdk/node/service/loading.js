// SPDX-License-Identifier: MIT
/* Turns the lines of a file into the requests of an import. */
import { isUtf8 } from "node:buffer";
import { randomBytes } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";
import { MeshError } from "../errors.js";
import { END, checkLine, parseJson } from "./exchange.js";
import { isPlainObject } from "./values.js";

/* Of one request. A character takes at most 6 bytes in JSON, so it fits into 1 MiB. */
const BATCH_CHARACTERS = 128 << 10;
const CHUNK_BYTES = 64 << 10;
const NEWLINE = 10;

/* The usual reasons why a line is not a JSON object, for its error. The first match counts. */
const UTF_16 = /^(\xff\xfe|\xfe\xff|[^\0]\0|\0[^\0])/;
const MISTAKES = [
    [
        /^\[/,
        "must be an object, but it starts a JSON array. Write one object on each line, " +
            "without the brackets and the commas between them",
    ],
    [/^(#|\/\/|\/\*)/, "is a comment, which JSON does not allow. Remove it"],
    [/^```/, "is a code fence of Markdown. Remove it"],
    [
        /\}\r\s*\{/,
        "has several objects, because a CR alone does not end a line. Convert the line ends to LF",
    ],
    [/,\s*[\]}]+$|\},$/, "has a trailing comma, which JSON does not allow. Remove it"],
    [
        /[{[,]$/,
        "has only a part of an object, as in pretty-printed JSON. Write each object on one line",
    ],
];

/* Returns the text that follows the number of an invalid line. */
function explain(bytes, hasNewline, error) {
    if (UTF_16.test(bytes.toString("latin1", 0, 2)))
        return " is in UTF-16. Convert the file to UTF-8";
    const text = bytes.toString().trim();
    const isCut = !hasNewline && text.startsWith("{") && !bytes.includes("\r");
    const ending = isCut ? ". The file ends in this line, so it may be incomplete" : "";
    if (!isUtf8(bytes))
        return ` is not valid UTF-8${ending || ". Convert the file to UTF-8, or unpack it"}`;
    for (const [pattern, mistake] of MISTAKES)
        if (pattern.test(text) && !isCut) return ` ${mistake}`;
    return `: ${error.message}${ending}`;
}

/* Checks the syntax of each line of a file, so that an error names the first mistake, and not one
 * of its consequences. node:readline would hide invalid UTF-8, and also ends a line at other
 * characters. */
export class LineReader {
    #utf8 = new TextDecoder("utf-8", { fatal: true }); // which drops a byte order mark
    #parts = [];
    #number = 0;
    #isEmpty = true;

    *add(chunk) {
        let start = 0;
        for (let end; (end = chunk.indexOf(NEWLINE, start)) >= 0; start = end + 1) {
            this.#parts.push(chunk.subarray(start, end));
            yield this.#take(true);
        }
        if (start < chunk.length) this.#parts.push(chunk.subarray(start));
    }

    *end() {
        if (this.#parts.length > 0) yield this.#take(false);
        // The producer of an empty input has probably failed.
        if (this.#isEmpty) throw new MeshError("the input is empty");
    }

    #take(hasNewline) {
        const bytes = Buffer.concat(this.#parts.splice(0));
        this.#number++;
        try {
            const line = this.#utf8.decode(bytes);
            if (!line.trim()) return line;
            this.#isEmpty = false;
            const json = parseJson(line);
            if (!isPlainObject(json) || json.type === "schema") checkLine(json);
            return line;
        } catch (error) {
            throw new MeshError(`line ${this.#number}${explain(bytes, hasNewline, error)}`);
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
    #header; // undefined until the first line that is not blank
    #number = 0; // of the last line
    #first = 1; // the number of the first line of `#text`
    #text = "";
    #hasEnded = false;

    *add(line) {
        this.#number++;
        if (this.#header === undefined) {
            if (!line.trim()) return;
            yield* this.#begin(parseHeader(line));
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
        if (this.#header === undefined) yield* this.#begin(null);
        if (this.#header && !this.#hasEnded)
            throw new MeshError(
                `the file is incomplete, because ${END} must follow line ${this.#number}`,
            );
        yield* this.#flush();
        yield { admin: "finish_import", id: this.#id };
    }

    *#begin(header) {
        [this.#header, this.#first] = [header, this.#number];
        const { declared, ...rest } = header ?? {}; // a leader of 0.5.0 refuses it in the header
        yield { admin: "begin_import", id: this.#id, header: header && rest, declared };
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
