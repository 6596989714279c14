// SPDX-License-Identifier: MIT
/*
 * Hands a message to a replica and prints the outcome at each replica; see README.md.
 *
 *     node client.mjs req|dealer ENDPOINT MESSAGE [KEY_FILE PUBLIC_KEY]
 *
 * The replica has 2 s for the receipt. The client waits a little longer, so a late receipt still
 * arrives. Exit codes: 0 all replicas ran the message, 4 not all, 5 unknown, 1 another error.
 */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import protobuf from "protobufjs";
import { Dealer, Request } from "zeromq";

const LOG_CHANNEL = 127;
const proto = (name) => fileURLToPath(new URL(`../../proto/${name}`, import.meta.url));
const schema = protobuf.loadSync([proto("zmqnet.proto"), proto("zmqnet_log.proto")]);
const Body = schema.lookupType("zmqnet.wire.Body");
const LogRequest = schema.lookupType("zmqnet.log.Request");
const LogResponse = schema.lookupType("zmqnet.log.Response");
// The replica that appends the message to the replicated log.
const { APPEND_TO: target } = process.env;
const [sort, endpoint, message, keyFile, curveServerKey] = process.argv.slice(2);
const socket = new { req: Request, dealer: Dealer }[sort]({ linger: 0, receiveTimeout: 2500 });
if (keyFile) {
    // the file with our own keys; then comes the public key of the replica
    const [curvePublicKey, curveSecretKey] = readFileSync(keyFile, "utf8").match(
        /(?<=")[^"]{40}(?=")/g,
    );
    Object.assign(socket, { curveServerKey, curvePublicKey, curveSecretKey });
}
socket.connect(endpoint);
// The highest bit of an origin is for clients that say HELLO.
const origin = protobuf.util.Long.fromString(randomBytes(8).toString("hex"), true, 16).shru(1);

async function submit(seq, fields) {
    const ask = { kind: "SUBMIT", origin, seq, budgetMs: 2000, ...fields };
    await socket.send(Body.encode(Body.fromObject(ask)).finish());
    const [answer] = await socket.receive().catch(() => {
        console.error("unknown: no answer in time, it may have happened");
        process.exit(5);
    });
    return Body.toObject(Body.decode(answer), { enums: String, defaults: true });
}

function askLog(seq, fields) {
    // We ask no other replica, so this one should wait for a leader.
    const request = LogRequest.fromObject({ timeoutMs: 1750, leaderWaitMs: 1750, ...fields });
    return submit(seq, {
        message: LogRequest.encode(request).finish(),
        target,
        channel: LOG_CHANNEL,
    });
}

// An append names an entry that was committed before it, so the first one asks for that.
async function append(body) {
    const receipt = await askLog(1, { operation: "COMMIT_INDEX" });
    if (receipt.code !== 0) return receipt;
    const since = LogResponse.decode(receipt.deliveries[0].reply).index;
    return askLog(2, { operation: "APPEND", since, body });
}

const body = Buffer.from(message);
const receipt = target ? await append(body) : await submit(1, { message: body });
for (const { name, outcome, cause } of receipt.deliveries)
    console.log(
        name.padEnd(10),
        outcome.padEnd(10),
        cause === "NONE" ? "" : String(cause).toLowerCase(),
    );
console.log(`${receipt.have} of ${receipt.need} said yes`, receipt.message.toString());
process.exitCode = { 0: 0, "-14": 4 }[receipt.code] ?? 1;
