// SPDX-License-Identifier: MIT
/* table() and index(), and the types that a service makes of them. */
import { SERVICE_RULES, checkOptions } from "../arguments.js";
import { tablePrefix } from "./layout.js";
import { defaultTextOf, own, rowFieldsOf } from "./schema.js";
import { at, halfPair, hasHalfPair, isSchema, stepOf, writeStored } from "./values.js";

/* Node.js has no types at run time. */
export const UNKNOWN = { kind: "unknown" };

export class TableDeclaration {
    constructor(options) {
        this.options = options;
    }
}

export class IndexDeclaration {
    constructor(table, fields, unique) {
        Object.assign(this, { table, fields, unique });
    }
}

export function table(given) {
    const options = checkOptions(given, ["schema", "defaults", "storedAs"], SERVICE_RULES);
    if (options.schema && !isSchema(options.schema))
        throw new TypeError("`schema` must be a Standard Schema, as zod and valibot make them");
    return new TableDeclaration(options);
}

export function index(table, fields, given) {
    if (!(table instanceof TableDeclaration))
        throw new TypeError("the first argument of index() must be the result of table()");
    const isPath = (field) => typeof field === "string" && /^-?[^.-][^.]*(\.[^.]+)*$/.test(field);
    if (!Array.isArray(fields) || fields.length === 0 || !fields.every(isPath))
        throw new TypeError('an index needs the names of its fields, as in ["state", "-priority"]');
    return new IndexDeclaration(
        table,
        fields,
        checkOptions(given, ["unique"], SERVICE_RULES).unique,
    );
}

/* The description of a field for the stored schema. */
export function describeField(name, value) {
    const text = at(name, () => writeStored(value));
    if (hasHalfPair(text)) throw halfPair().at(name);
    // The schema passes through JSON.stringify(), which writes -0 as 0.
    const json = JSON.parse(text, (_, item) => (Object.is(item, -0) ? { $number: "-0" } : item));
    return { type: [UNKNOWN], default: json };
}

export class TableType {
    /* From each name in the program to its stored name, and back. */
    renames = new Map();
    /* The JSON of each of the `defaults`, or undefined, by the stored name of its field. */
    declared;
    #fields;

    constructor(name, storedName, { schema, defaults = {}, storedAs = {} } = {}) {
        Object.assign(this, { name, storedName, schema, prefix: tablePrefix(storedName) });
        for (const [field, stored] of Object.entries(storedAs)) {
            if (this.renames.has(field) || this.renames.has(stored))
                throw new TypeError(`\`storedAs\` of ${name} uses a name twice`);
            this.renames.set(field, stored).set(stored, field);
        }
        this.#fields = Object.entries(defaults).map(([field, value]) => {
            const stored = this.renames.get(field) ?? field;
            if (value === undefined) return [stored, { type: [UNKNOWN], optional: true }];
            return [stored, describeField(`${name}'s default${stepOf(field)}`, value)];
        });
        this.declared = new Map(this.#fields.map(([n, field]) => [n, defaultTextOf(field)]));
        this.described = this.describedWith([]);
    }

    /* The table's part of the stored schema, with further [name, field] of its rows. */
    describedWith(more) {
        const item = [{ ...UNKNOWN, fields: Object.fromEntries([...this.#fields, ...more]) }];
        return { type: [{ kind: "table", key: [UNKNOWN], item }], optional: true };
    }
}

export class IndexType {
    constructor(name, table, { fields, unique = false }) {
        Object.assign(this, { name, table, isUnique: unique });
        /* With the names in the program. `parts` has the stored names. */
        this.paths = fields.map((field) => field.replace(/^-/, "").split("."));
        this.parts = this.paths.map(([first, ...rest], i) => {
            const path = [table.renames.get(first) ?? first, ...rest];
            const fallback = own(rowFieldsOf(table.described), path[0])?.default ?? null;
            const defaults = [fallback, ...rest.map(() => null)];
            return { path, defaults, order: "", descending: fields[i].startsWith("-") };
        });
        /* The stored declaration. It has no name, so renaming an index costs nothing. */
        this.identity = JSON.stringify({ table: table.storedName, unique, parts: this.parts });
    }
}
