// SPDX-License-Identifier: MIT
// The counterpart of PREAMBLE in test_packages.py.

import { Client, Replica } from "zmqnet";

export const say = async (call) => {
    try {
        console.log(await call());
    } catch (error) {
        console.log(String(error));
    }
};
export const state = (more) => ({ apply() {}, save: () => "", load() {}, ...more });
export const alpha = (more) => new Replica("peers.json", "alpha", more);
export const client = new Client("peers.json", { timeout: 20000 });
