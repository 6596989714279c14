// SPDX-License-Identifier: MIT
// Uses the CommonJS copy, as require("zmqnet") does under Jest. Its migration works only
// with the tools of that copy.

const { open, service, setTimer } = require("./node_modules/zmqnet/cjs/index.js");
exports.App = service({
    name: "App",
    state: () => ({ n: 0 }),
    commands: { ring() {} },
    periodic: { ring: { cron: "0 3 * * *" } },
    migrations: {
        2() {
            setTimer("k", 0, "ring");
        },
    },
});
open(exports.App).then(() => process.exit(9));
