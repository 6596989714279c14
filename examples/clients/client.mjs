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

const schema = fileURLToPath(new URL("../../proto/zmqnet.proto", import.meta.url));
const Body = protobuf.loadSync(schema).lookupType("zmqnet.wire.Body");
// The replica that appends the message to the replicated log.
const { APPEND_TO: target = "" } = process.env;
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
const body = Buffer.from((target && "0 1750\n") + message);
const channel = target ? 1 : 0;
const ask = { kind: "SUBMIT", message: body, target, channel, origin, seq: 1, budgetMs: 2000 };
await socket.send(Body.encode(Body.fromObject(ask)).finish());
const [answer] = await socket.receive().catch(() => {
    console.error("unknown: no answer in time, it may have happened");
    process.exit(5);
});
const receipt = Body.toObject(Body.decode(answer), { enums: String, defaults: true });
for (const { name, outcome, cause } of receipt.deliveries)
    console.log(
        name.padEnd(10),
        outcome.padEnd(10),
        cause === "NONE" ? "" : String(cause).toLowerCase(),
    );
console.log(`${receipt.have} of ${receipt.need} said yes`, receipt.message.toString());
process.exitCode = { 0: 0, "-14": 4 }[receipt.code] ?? 1;
