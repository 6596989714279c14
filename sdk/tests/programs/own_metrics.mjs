// SPDX-License-Identifier: MIT
// Adds a figure of its own, and prints the metrics. The argument is the HTTP address.

import { Replica } from "zmqnet";

const replica = new Replica("peers.json", "alpha", { http: process.argv[2] });
replica.number("jobs_total", 7, "jobs that were done");
console.log(await (await fetch(`http://${process.argv[2]}/metrics`)).text());
await replica.close();
