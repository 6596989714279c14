// SPDX-License-Identifier: MIT
/* openBackup(): a copy of a service's state in this process. */
import { statSync } from "node:fs";
import { SERVICE_RULES, checkOptions, checkRequired } from "../arguments.js";
import { MeshError, STATUS, errorOf } from "../errors.js";
import { Definition } from "./definition.js";
import { FORMAT, readSchema } from "./schema.js";
import { Sandbox } from "./testing.js";
import { World } from "./world.js";

/* Returns a World. A Sandbox on it builds the indexes of its definition, and runs the migrations.
 * No timer or task runs unless the caller advances the clock. */
export function readBackup(path, name) {
    if (statSync(path, { throwIfNoEntry: false })?.isDirectory())
        throw errorOf(STATUS.ECONFIG, `${path} is a directory. Name the backup file of ${name}`);
    return readRecords(path, name);
}

/* `path` is a backup, or the subdirectory of a log whose replica is not running. */
export function readRecords(path, name) {
    const world = new World(Date.now(), path);
    const { program, store } = world;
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
    return world;
}

export function openBackup(definition, path, options) {
    if (!(definition instanceof Definition))
        throw new TypeError("openBackup() needs a definition from service()");
    checkRequired({ path });
    const { program } = checkOptions(options, ["program"], SERVICE_RULES);
    const calls = new Sandbox(definition, readBackup(path, program || definition.name)).handle();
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
