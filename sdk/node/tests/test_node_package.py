# SPDX-License-Identifier: MIT
"""The npm package, from its file, in an empty project. `make platforms` names the portable one in ZN_NPM_PACKAGE."""

import json
import os
import re

import pytest

from support import env, needs, nodejs, ports, proc
from support.mesh import Mesh

PORTABLE = os.environ.get("ZN_NPM_PACKAGE")
pytestmark = pytest.mark.skipif(
    env.sanitizers() != "", reason="Node.js cannot load a sanitized library"
)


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
        assert "libsqlite3" in library.name or (  # which is in the public domain
            re.search(r"-lib(.+?)\.so", library.name)[1]
            .replace("hogweed", "nettle")
            .replace("crypto", "openssl")
            in licensed
        )


@pytest.mark.limit(120)
@pytest.mark.slow
def test_the_npm_package_installs_and_works_in_an_empty_project():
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
        assert not [*package.rglob("tests")]
        assert not (package / "node_modules").exists()

        nodejs.copy("beside_tls.mjs", mesh.dir / "program.js")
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
        nodejs.copy("like_jest.cjs", mesh.dir)
        assert succeed("node", "like_jest.cjs", cwd=mesh.dir, seconds=60) == "2 3\n"

        tool = "npx", "--no-install", "zmqnet-service"
        nodejs.copy("commonjs_app.cjs", mesh.dir / "app.cjs")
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
