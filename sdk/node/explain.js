// SPDX-License-Identifier: MIT
/*
 * The messages of failed calls. The library reports only a code, so the values and the advice are
 * added here. Keep this file in step with _explain.py in the Python package, whose class Facts
 * describes the `facts`. Here the timeout is in milliseconds.
 */
import { genericErrors, textOf } from "./errors.js";

const MIB = 1 << 20;
const CHANNEL_REPLICAS = 128; // ZMQNET_CHANNEL_REPLICAS
const SEE_STATUS = "health() reports the cause";
const KEY_ADVICE =
    "Check that this process uses the right key file, and the replicas' peers file. In a managed " +
    "cluster, the client may have been revoked, and then needs a new grant";
const ADVICE = {
    MESH: KEY_ADVICE,
    SECURITY: KEY_ADVICE,
    ITS_KEY: KEY_ADVICE,
    OUR_KEY: KEY_ADVICE,
    NO_RIGHT: 'Use a key whose "may" in the peers file, or whose grant, allows this call',
    STRANGER:
        "Give the mesh keys with `zmqnet keys init`, or admit every client with " +
        `"security": "none" in the replicas' peers file. Then restart the replicas`,
    LEGACY: "Retrying will not help. Set `via` to a replica that runs zmqnet, or leave `via` out",
};

/* Replaces the message of an error that was made from a code alone. */
export function explain(error, facts) {
    if (!genericErrors.has(error)) return error;
    const why = error.receipt?.why ?? genericErrors.get(error);
    return reword(error, mistakeText(error.kind, facts) || outcomeText(error, facts, why));
}

/* Also changes the stack, because Node.js prints that for an uncaught error. Returns the error. */
export function reword(error, text) {
    if (typeof error.stack === "string")
        error.stack = error.stack.replace(error.message, () => text);
    error.message = text;
    return error;
}

const bytes = (n) => `${n.toLocaleString("en-US")} bytes`;

export function tooLarge(noun, size, limit = MIB) {
    let shown = limit % MIB ? bytes(limit) : `${limit / MIB} MiB (${bytes(limit)})`;
    if (size <= limit) shown += ", including a header";
    let advice = "Split it into smaller calls";
    if (noun === "message" || noun === "reply")
        advice = "Send less data, or raise `messageMax` at both the sender and the receiver";
    else if (limit < MIB) advice = "Raise `messageMax`";
    return `the ${noun} is ${bytes(size)}, but the limit is ${shown}. ${advice}`;
}

function logTitle({ isService, target }) {
    const kind = isService ? "service" : "replicated log";
    return target ? `the ${kind} "${target}"` : `the ${kind}`;
}

/* For a call whose arguments are wrong. Returns "" for any other failure. */
function mistakeText(kind, facts) {
    const { noun, target, replicas, ownName, isService, quorum, channel } = facts;
    if (kind === "ETOOBIG") return tooLarge(noun, facts.size, facts.limit);
    if (kind === "ENOPEER" && replicas) {
        const name = replicas.includes(target) ? ownName : (target ?? ownName);
        return `the peers file lists no replica "${name}". Its replicas are ${replicas.join(", ")}`;
    }
    if (kind === "ENOLOG" && isService)
        return `the replicas do not run ${logTitle(facts)}. Check its name and the peers file`;
    if (kind === "ENOLOG")
        return (
            `${logTitle(facts)} was not found, or does not accept this ${noun}. If there are ` +
            "several logs, select one with `log`. Pass `shardKey` if and only if the log is " +
            "sharded, and use a peers file with the same number of shards as the replicas. A log " +
            "also rejects clients if `clients` is false, and queries if its state lacks `query`"
        );
    if (kind !== "EINVAL" || isService) return "";
    if (channel >= CHANNEL_REPLICAS && !ownName)
        return `channel ${channel} is reserved for replicas. Use a channel below 127`;
    if (quorum > 0)
        return (
            `\`quorum\` is ${quorum}, but it can be at most the number of replicas in the ` +
            "peers file"
        );
    if (noun === "request" && ownName && target)
        return `a replica cannot make this request to "${target}". Omit the name, or use a Client`;
    if (noun === "read")
        return (
            `this replica cannot read ${logTitle(facts)} locally, because the log is sharded or ` +
            "its state is not stored here. Use read(), or pass the name of a local shard as `log`"
        );
    if ((noun === "entry" || noun === "query") && target)
        return `\`log\` must be at most 64 characters of A-Za-z0-9._-, not "${target}"`;
    return "";
}

function reasonsOf(receipt, { noun, target }, why) {
    if (!receipt?.via) return noun === "request" && target && why ? `${target}: ${why}` : why;
    const failed = Object.values(receipt.deliveries).filter(
        ({ outcome }) => outcome !== "self" && outcome !== "acked",
    );
    if (why && !failed.some((delivery) => delivery.why === why)) return `${receipt.via}: ${why}`;
    return failed.map(({ name, why, outcome }) => `${name}: ${why || outcome}`).join("; ");
}

function outcomeText({ kind, status, receipt }, facts, why) {
    const { noun } = facts;
    const log = logTitle(facts);
    const reasons = reasonsOf(receipt, facts, why);
    const detail = reasons ? ` (${reasons})` : "";
    const timeout = Number.isFinite(facts.timeout) ? ` The timeout was ${facts.timeout} ms.` : "";

    if (kind === "ENOQUORUM" && receipt)
        return (
            `the quorum was not reached: ${receipt.have} of ${receipt.of} replicas acknowledged ` +
            `the message, but the quorum is ${receipt.need}${detail}. If you send it again, ` +
            `replicas that have handled it will handle it twice. ${SEE_STATUS}`
        );
    if (kind === "ECLUSTER" && receipt?.cause === "REMOVED")
        return (
            `the ${noun} was not run, because the machine no longer belongs to its cluster. Use ` +
            "another machine, or join this one with a new token"
        );
    const texts = {
        ENEVERSENT: `the ${noun} was never sent${detail}. ${ADVICE[receipt?.cause] ?? SEE_STATUS}`,
        EUNKNOWN:
            `the ${noun} was not answered${detail}.${timeout} ` + unknownAdvice(receipt, noun),
        ENOLEADER:
            `${log} has no leader that could be reached, so the ${noun} was not run.${timeout} ` +
            `A majority of the members must be running and connected. ${SEE_STATUS}`,
        EFULL:
            `the ${noun} was not run, because a queue or a disk is full${detail}. Make fewer ` +
            `calls at a time, or try again later. ${SEE_STATUS}`,
        ECLOSED: `the ${noun} was not run, because the client or the replica is closing`,
        ESECURITY:
            `the ${noun} was refused for security reasons${detail}. ${KEY_ADVICE}. The tools and ` +
            'the calls of `operator` need a key with the right "operate"',
        ECONFLICT:
            `the ${noun} was not run, because the replicas have unrelated copies of ${log}. ` +
            `Choose one copy, and stop the replicas that have the other. ${SEE_STATUS}`,
        ECLUSTER:
            `the ${noun} was not run, because the machine is not set up, is joining a cluster, ` +
            "is recovering, or has left its cluster. A new installation needs `zmqnet cluster " +
            `create\`. ${SEE_STATUS}`,
        EDIVERGED:
            `the ${noun} was not run, because the replica's state of ${log} has diverged, or ` +
            `is disputed by another member. ${SEE_STATUS}`,
        EAPPLY:
            `the replica could not run the ${noun}, because its release does not fit the data, ` +
            "it has stopped applying entries, or a query failed there. " +
            `The replica logs the cause. ${SEE_STATUS}`,
        EREPLY:
            `the ${noun} was run, but its reply was lost, because the reply was too large or ` +
            "could not be encoded. Check the size and the type of the returned value",
        EUNCHANGED: `the answer to the query did not change within ${facts.timeout} ms`,
    };
    return texts[kind] ?? `the ${noun} failed: ${textOf(status)}${detail}`;
}

function unknownAdvice(receipt, noun) {
    if (receipt?.cause === "CRASHED") {
        const effect = noun === "query" ? "" : "It may have taken effect. ";
        return `${effect}It may be what ended them, so do not repeat it in a loop. ${SEE_STATUS}`;
    }
    if (noun === "request") return `It may still have been carried out. ${SEE_STATUS}`;
    if (!["message", "entry", "command"].includes(noun)) return SEE_STATUS;
    const text = "It may have taken effect, or may still do so";
    if (noun === "command")
        return `${text}. Repeating it is safe only if both calls use the same using({ key })`;
    if (receipt?.retryToken !== undefined && receipt.cause !== "TOO_OLD")
        return `${text}. To retry safely, pass this error to append() as \`retry\``;
    return `${text}. Check for its effect before you send it again`;
}
