// SPDX-License-Identifier: MIT
// Replicas and clients of the peers file in the working directory.

import { Client, Replica } from "zmqnet";

export const state = (more) => ({ apply() {}, save: () => "", load() {}, ...more });
export const alpha = (more) => new Replica("peers.json", "alpha", { timeout: 60000, ...more });
export const client = (more) => new Client("peers.json", { timeout: 60000, ...more });
export const serve = async (replica, handle = (message) => message.answer()) => {
    for await (const message of replica) handle(message);
};
export const until = async (holds) => {
    while (!(await holds())) await new Promise((resolve) => setTimeout(resolve, 5));
};
