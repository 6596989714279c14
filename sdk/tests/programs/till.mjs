// SPDX-License-Identifier: MIT
// The counterpart of till.py.

import { open, service } from "zmqnet";

const Till = service({
    name: "Till",
    state: () => ({ total: 0 }),
    commands: {
        ring() {
            return ++this.total;
        },
    },
});

const [user, group, umask] = process.argv.slice(2, 5).map(Number);
const given = Object.fromEntries(process.argv.slice(5).map((argument) => argument.split("=")));
if (user !== 0) {
    process.setgroups([group]);
    process.setgid(user);
    process.setuid(user);
}
process.umask(umask);
try {
    const till = await open(Till, {
        dataDir: given.dir,
        peers: given.peers,
        name: given.name,
        restore: given.restore,
        backups: given.backups && { dir: given.backups },
        replica: !given.replica,
        timeout: 60000,
    });
    console.log(String(await till.ring({})));
} catch (error) {
    console.log(error.message);
}
