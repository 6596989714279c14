// SPDX-License-Identifier: MIT
/* `service.cluster`. The host reopens the replica after a join or a recovery, so these operations
 * also wait until the machine serves again. */
import { Operations, noCluster, operate } from "../cluster.js";
import { STATUS, errorOf } from "../errors.js";

const TIMEOUT_MS = 30000; // ZMQNET_CLUSTER_TIMEOUT_MS
const START_FACTOR = 20; // the next start may take this many times as long as the recovery
const SLICE_MS = 1000; // of a wait, after which it notices a close()

export function clusterOf(host, settings) {
    const { isManaged, peers, directory: dataDir } = settings;
    const run = async (operation, values) => {
        const { timeout = operation === "recover" ? Infinity : TIMEOUT_MS } = values;
        const since = performance.now();
        let deadline = since + timeout;
        if (host.isClosed) throw errorOf(STATUS.ECLOSED, "the service is closed");
        await host.awaitStart(timeout);
        const result = await operate(operation, { ...values, dataDir });
        // The start takes longer the more data was copied.
        if (deadline === Infinity)
            deadline = since + TIMEOUT_MS + START_FACTOR * (performance.now() - since);
        if (operation === "create" && isManaged)
            await awaitServing(host, dataDir, deadline, "is set up");
        if (operation === "join") await awaitServing(host, dataDir, deadline, "has joined");
        if (operation === "recover")
            await awaitServing(host, dataDir, deadline, `has recovered (${result.text})`);
        return result;
    };
    const isAtReplica = settings.isCandidate || settings.usesSocket || settings.asksForPeers;
    return isManaged ? new Operations(run) : noCluster(peers, isAtReplica && run);
}

/* `done` says what has succeeded, so that nobody takes a timeout for its failure. */
async function awaitServing(host, dataDir, deadline, done) {
    for (;;) {
        const left = Math.max(1, Math.ceil(deadline - performance.now()));
        try {
            return await operate("wait", { dataDir, timeout: Math.min(left, SLICE_MS) });
        } catch (error) {
            // NeverSent: the old replica has stopped, and the new one has not started yet.
            if (!["EUNKNOWN", "ENEVERSENT"].includes(error.kind)) {
                error.message = `this machine ${done}, but it cannot serve: ${error.message}`;
                throw error;
            }
            if (left > SLICE_MS && !host.isClosed) continue;
            const text = `this machine ${done}, but it does not serve yet: ${error.message}`;
            throw errorOf(STATUS.EUNKNOWN, text);
        }
    }
}
