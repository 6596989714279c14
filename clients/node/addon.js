// SPDX-License-Identifier: MIT
/* Loads zmqnet.node, which contains the C library. addon/addon.h lists its functions. */
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);
const { version } = require("./package.json");

function load() {
    try {
        return require("./zmqnet.node");
    } catch (error) {
        throw new Error(
            `zmqnet.node cannot be loaded on ${process.platform} ${process.arch}: ` +
                "install the package that `make npm` builds on this machine",
            { cause: error },
        );
    }
}

export const addon = load();

if (addon.version !== version)
    throw new Error(
        `zmqnet.node has the library ${addon.version}, and this package is ${version}: ` +
            "install the package again",
    );
