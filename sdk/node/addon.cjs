// SPDX-License-Identifier: MIT
/*
 * Loads zmqnet.node, which contains the C library. addon/addon.h lists its functions.
 *
 * This file is CommonJS, because the CommonJS build of the package, which Jest needs, shares it.
 */
"use strict";

const { version } = require("./package.json");

function load() {
    try {
        // Not a literal, so that a bundler leaves it alone, and the program gets the advice below.
        return require([".", "zmqnet.node"].join("/"));
    } catch (error) {
        throw new Error(
            `zmqnet.node cannot be loaded on ${process.platform} ${process.arch}. Install the ` +
                "package that `make npm` builds on this machine. If you use a bundler, keep " +
                "zmqnet out of the bundle, as with `esbuild --external:zmqnet`",
            { cause: error },
        );
    }
}

const addon = load();

if (addon.version !== version)
    throw new Error(
        `zmqnet.node contains the library ${addon.version}, but this package is ${version}. ` +
            "Reinstall the package",
    );

/* A packed package contains the command. Otherwise the command is taken from the PATH. */
function findCommand() {
    const bundled = `${__dirname}/bin/zmqnet`;
    return require("node:fs").existsSync(bundled) ? bundled : "zmqnet";
}

const findAddon = () => `${__dirname}/zmqnet.node`;

module.exports = { addon, findAddon, findCommand };
