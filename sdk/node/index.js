// SPDX-License-Identifier: MIT
/* All that is public. index.d.ts documents it. */
export {
    Failed,
    Full,
    HasData,
    MAYBE_DONE,
    MeshError,
    NeverSent,
    NoLeader,
    NoQuorum,
    PermanentFailure,
    Refused,
    ReplyLost,
    Retry,
    Stop,
    TRY_ANOTHER,
    Unchanged,
    Unknown,
} from "./errors.js";
export { Shards } from "./arguments.js";
export { Cluster } from "./cluster.js";
export { Client, Replica, initKeys, newKey, readPeers, shardOf, version } from "./nodes.js";
export {
    cancelTimer,
    context,
    enqueue,
    exportData,
    index,
    open,
    openAll,
    openBackup,
    rehearse,
    service,
    setTimer,
    sql,
    table,
} from "./service/index.js";
