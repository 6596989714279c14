// SPDX-License-Identifier: MIT
// A command calls process.exit(), which a listener then cancels. The argument says how: the
// listener throws, or it runs until the command is interrupted.

import { open, service } from "zmqnet";

const LISTENERS = {
    throws() {
        throw new Error("of a listener");
    },
    hangs() {
        for (;;);
    },
};

const Quitter = service({
    name: "Quitter",
    state: () => ({}),
    commands: { quit: () => process.exit(7) },
});

const s = await open(Quitter, { timeout: 60000, runTimeout: 2000 });
process.on("exit", LISTENERS[process.argv[2]]);
setInterval(() => {}, 1000); // like a web server, which keeps the process alive
await s.quit();
