// SPDX-License-Identifier: MIT
// A service that greets and refuses insults. The argument is its HTTP address.

import { Refused, open, service } from "zmqnet";

const commands = {
    greet() {
        return "hello";
    },
    insult() {
        throw new Refused(403, "go away");
    },
};
await open(service({ name: "Greeter", state: () => ({}), commands }), {
    name: "alpha",
    http: process.argv[2],
    timeout: 60000,
});
process.stdin.resume();
