# SPDX-License-Identifier: MIT
"""The npm package, from its file, in an empty project. `make platforms` names the portable one in ZMQNET_NPM_PACKAGE."""

import json
import os
import re

import pytest

from support import env, needs, ports, proc
from support.mesh import Mesh

PORTABLE = os.environ.get("ZMQNET_NPM_PACKAGE")
pytestmark = pytest.mark.skipif(
    env.sanitizers() != "", reason="Node.js cannot load a sanitized library"
)

# A mesh with keys encrypts through OpenSSL, and so does the TLS that runs before, beside and after it.
PROGRAM = """
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import tls from "node:tls";

async function echoOverTls() {
    const psk = Buffer.alloc(32, 7), ciphers = "PSK-AES256-GCM-SHA384";
    const server = tls.createServer({ ciphers, pskCallback: () => psk }, (socket) => socket.pipe(socket));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const socket = tls.connect({ host: "127.0.0.1", port: server.address().port, ciphers, maxVersion: "TLSv1.2",
        checkServerIdentity() {}, pskCallback: () => ({ psk, identity: "test" }) });
    socket.end("hello");
    assert.equal(String(await once(socket, "data")), "hello");
    server.close();
}
const libraries = () => new Set(readFileSync("/proc/self/maps", "utf8").match(/\\/\\S+\\.(so|node)\\b\\S*/g));

await echoOverTls();
const before = libraries();
const { Client, Replica, initKeys } = await import("zmqnet");
const loaded = [...libraries()].filter((path) => !before.has(path));

initKeys("peers.json");
const http = process.argv[2], state = () => ({ apply: ({ body }) => body, save: () => "", load() {} });
const replicas = [new Replica("peers.json", "alpha", { state: state(), http }),
                  new Replica("peers.json", "bravo", { state: state() })];
const client = new Client("peers.json", { timeout: 60000 }), entry = Buffer.alloc(100000, "x");
for (let i = 0; i < 5; i++) {
    const [{ reply }] = await Promise.all([client.append(entry), echoOverTls()]);
    assert.ok(reply.equals(entry));
}
assert.ok((await fetch(`http://${http}/livez`)).ok);
await Promise.all([client, ...replicas].map((node) => node.close()));
await echoOverTls();
console.log(JSON.stringify(loaded));
"""

# As Jest does: the package is loaded by its "require" condition, into a context of its own, and gets objects from outside.
LIKE_JEST = """
const fs = require("node:fs"), path = require("node:path"), vm = require("node:vm");
const realm = vm.createContext({ process, console, Buffer, TextDecoder, AbortController, AbortSignal, URL, performance,
                                 setTimeout, clearTimeout, setImmediate, structuredClone });
const modules = new Map();
function load(file) {
    if (!/[.]c?js$/.test(file)) return require(file);
    if (!modules.has(file)) {
        const module = modules.set(file, { exports: {} }).get(file);
        const inner = (name) => load(name.startsWith(".") ? path.resolve(path.dirname(file), name) : name);
        vm.compileFunction(fs.readFileSync(file, "utf8"), ["module", "exports", "require"], { parsingContext: realm, filename: file })(
            module, module.exports, inner);
    }
    return modules.get(file).exports;
}
const { exports: paths } = require("./node_modules/zmqnet/package.json");
[realm.zmqnet, realm.testing] = [".", "./testing"].map((name) => load(path.resolve("node_modules/zmqnet", paths[name].require)));
vm.runInContext(`(async () => {
    const Counter = zmqnet.service({ name: "Counter", state: () => structuredClone({ seen: new Map(), at: [new Date(0)] }),
                                     commands: { add({ n }) { return structuredClone([this.seen.set(n, structuredClone({})).size + n]); } } });
    const counter = await zmqnet.open(Counter, { timeout: 60000 });
    console.log(...testing.sandbox(Counter).add(structuredClone({ n: 1 })), ...(await counter.add(structuredClone({ n: 2 }))));
    await counter.client.backup("last.backup");
    await counter.close();
})()`, realm);
"""

# It uses the CommonJS copy, as require("zmqnet") does before Node.js 20.19. Its migration works only with the tools of that copy.
COMMONJS_APP = """
const { open, service, setTimer } = require("./node_modules/zmqnet/cjs/index.js");
exports.App = service({ name: "App", state: () => ({ n: 0 }), commands: { ring() {} }, migrations: { 2() { setTimer("k", 0, "ring"); } } });
open(exports.App).then(() => process.exit(9));
"""


def succeed(*argv, **more):
    done = proc.run(*argv, **more)
    assert done.code == 0, done
    return done.out


def check_portable(package, loaded):
    of_glibc = r"/lib(c|m|dl|pthread|rt)\.so"
    assert [
        path
        for path in loaded
        if not path.startswith(str(package)) and not re.search(of_glibc, path)
    ] == []
    libraries = list((package / "lib").iterdir())
    assert all(library.name.startswith("zmqnet-") for library in libraries)
    needed = re.findall(
        r"GLIBC_2\.(\d+)",
        succeed("objdump", "-T", package / "zmqnet.node", package / "bin/zmqnet", *libraries),
    )
    assert max(map(int, needed)) <= 28
    licensed = " ".join(
        path.name for path in (package / "licenses").iterdir() if any(path.iterdir())
    )
    for library in libraries:
        assert (
            re.search(r"-lib(.+?)\.so", library.name)[1]
            .replace("hogweed", "nettle")
            .replace("crypto", "openssl")
            in licensed
        )


@pytest.mark.limit(120)
@pytest.mark.slow
def test_package():
    with Mesh(2, run=0) as mesh:
        if not PORTABLE:
            needs.check("npm registry")
        file = (
            PORTABLE
            or succeed(
                env.ROOT / "scripts/package/npm-package", env.BUILD, mesh.dir, seconds=100
            ).strip()
        )
        (mesh.dir / "package.json").write_text('{"type": "module"}')
        succeed("npm", "install", "--offline", "--no-audit", "--no-fund", file, cwd=mesh.dir)
        package = mesh.dir.resolve() / "node_modules/zmqnet"
        assert (package / "LICENSE").read_text() == (env.ROOT / "LICENSE").read_text()
        assert (package / "index.d.ts").exists() and (package / "service/index.d.ts").exists()

        (mesh.dir / "program.js").write_text(PROGRAM)
        loaded = json.loads(
            succeed("node", "program.js", f"127.0.0.1:{ports.take(1)[0]}", cwd=mesh.dir)
        )
        assert str(package / "zmqnet.node") in loaded
        assert not [
            path for path in loaded if re.search(r"/[^/]*lib(crypto|ssl|zmqnet)[^/]*$", path)
        ]

        assert succeed("npx", "--no-install", "zmqnet", "check", cwd=mesh.dir) == succeed(
            env.ZMQNET, "check", cwd=mesh.dir
        )
        (mesh.dir / "like_jest.cjs").write_text(LIKE_JEST)
        assert succeed("node", "like_jest.cjs", cwd=mesh.dir, seconds=60) == "2 3\n"

        tool = "npx", "--no-install", "zmqnet-service"
        (mesh.dir / "app.cjs").write_text(COMMONJS_APP)
        (mesh.dir / "peers.json").unlink()
        old = b'{"type": "schema", "format": 1, "version": 1, "fields": {}}\n{"type": "end"}'
        done = proc.run(*tool, "import", "app.cjs:App", "-", stdin=old, cwd=mesh.dir)
        assert done.code == 0 and "timers and tasks: 1" in done.err, done
        assert '"name":"seen"' in succeed(
            package / "tools/main.mjs",
            "export",
            "Counter",
            "-",
            "--backup",
            "last.backup",
            cwd=mesh.dir,
        )
        if PORTABLE:
            check_portable(package, loaded)
