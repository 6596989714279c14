// SPDX-License-Identifier: MIT
// As Jest does: the package is loaded by its "require" condition, into a context of its own, and
// gets objects from outside.

const fs = require("node:fs"),
    path = require("node:path"),
    vm = require("node:vm");
const realm = vm.createContext({
    process,
    console,
    Buffer,
    TextDecoder,
    AbortController,
    AbortSignal,
    URL,
    performance,
    setTimeout,
    clearTimeout,
    setImmediate,
    structuredClone,
});
const modules = new Map();
function load(file) {
    if (!/[.]c?js$/.test(file)) return require(file);
    if (!modules.has(file)) {
        const module = modules.set(file, { exports: {} }).get(file);
        const inner = (name) =>
            load(name.startsWith(".") ? path.resolve(path.dirname(file), name) : name);
        vm.compileFunction(fs.readFileSync(file, "utf8"), ["module", "exports", "require"], {
            parsingContext: realm,
            filename: file,
        })(module, module.exports, inner);
    }
    return modules.get(file).exports;
}
const { exports: paths } = require("./node_modules/zmqnet/package.json");
[realm.zmqnet, realm.testing] = [".", "./testing"].map((name) =>
    load(path.resolve("node_modules/zmqnet", paths[name].require)),
);
vm.runInContext(
    `(async () => {
    const Counter = zmqnet.service({ name: "Counter", state: () => structuredClone({ seen: new Map(), at: [new Date(0)] }),
                                     commands: { add({ n }) { return structuredClone([this.seen.set(n, structuredClone({})).size + n]); } } });
    const counter = await zmqnet.open(Counter, { timeout: 60000 });
    console.log(...testing.sandbox(Counter).add(structuredClone({ n: 1 })), ...(await counter.add(structuredClone({ n: 2 }))));
    await counter.client.backup("last.backup");
    await counter.close();
})()`,
    realm,
);
