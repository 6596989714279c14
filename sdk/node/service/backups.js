// SPDX-License-Identifier: MIT
/* openBackup(): a copy of a service's state in this process. */
import { statSync } from "node:fs";
import { addon } from "../addon.cjs";
import { SERVICE_RULES, checkOptions, checkRequired } from "../arguments.js";
import { MeshError, STATUS, errorOf } from "../errors.js";
import { FORMAT, readSchema } from "./catalog.js";
import { Definition } from "./definition.js";
import { INDEX } from "./layout.js";
import { MemoryStore } from "./store.js";
import { Sandbox, worldOf } from "./testing.js";

export function readBackup(path, name) {
    if (statSync(path, { throwIfNoEntry: false })?.isDirectory())
        throw errorOf(STATUS.ECONFIG, `${path} is a directory. Name the backup file of ${name}`);
    const store = new MemoryStore();
    const program = addon.readBackup(path, (key, value) => {
        store.put(key, value.toString(key.startsWith(INDEX) ? "latin1" : "utf8"));
        store.end(true);
    });
    if (program !== name)
        throw errorOf(
            STATUS.ECONFIG,
            `${path} is a backup of ${program}, and not of ${name}. If you have renamed the ` +
                `service, set the option \`program\` to ${program}`,
        );
    const schema = readSchema(store);
    if (schema?.format !== FORMAT)
        throw new MeshError(
            `${path} does not contain a service that this version of zmqnet can read`,
        );
    if (schema.import)
        throw new MeshError(
            `the data of ${name} is incomplete, because an import had not finished`,
        );
    return store;
}

/* Builds the indexes of the definition, and runs its migrations. No timer or task runs unless the
 * caller advances the clock of the sandbox. */
export const deployOn = (store, definition) => new Sandbox(definition, worldOf(store, Date.now()));

export function openBackup(definition, path, options) {
    if (!(definition instanceof Definition))
        throw new TypeError("openBackup() needs a definition from service()");
    checkRequired({ path });
    const { program } = checkOptions(options, ["program"], SERVICE_RULES);
    const calls = deployOn(readBackup(path, program || definition.name), definition).handle();
    const backup = {};
    for (const name of definition.queries.keys()) backup[name] = calls[name];
    for (const name of definition.commands.keys())
        backup[name] = () => {
            throw new TypeError(
                `${name} is a command, but a backup is read-only. Read the data with a query, ` +
                    "and pass it to a command of the running service",
            );
        };
    return backup;
}
