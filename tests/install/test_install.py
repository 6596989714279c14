# SPDX-License-Identifier: MIT
"""What `make install` leaves: files, exported names, a header that stands alone, pkg-config."""

import itertools
import json
import os
import re
import shutil
import subprocess

import pytest

from support import env, ports
from support.mesh import peers_text
from support.smoke import smoke

# tally.c is a test: test_guides.py shows that those build.
EXAMPLES = sorted(p.name for p in (env.ROOT / "examples").glob("*.c") if p.name != "tally.c")
CONSUMER = env.ROOT / "tests" / "install" / "consumer"
BROKEN_SERVICE = env.ROOT / "tests/programs/planted/service.c"

pytestmark = pytest.mark.skipif(
    env.option("b_coverage") or env.sanitizers() != "", reason="this build is not for installing"
)


class Installed:
    """A copy of the built tree below a DESTDIR."""

    def __init__(self, destdir, build=env.BUILD):
        subprocess.run(
            ["meson", "install", "-C", build, "--no-rebuild", "--quiet"],
            check=True,
            env={**os.environ, "DESTDIR": str(destdir)},
        )
        self.files = [p for p in destdir.rglob("*") if not p.is_dir()]
        self.pc = self.only("zmqnet.pc")
        self.lib = self.only("libzmqnet.so.4").parent
        self.prefix = self.only("zmqnet.h").parents[1]

    def only(self, name):
        found = [p for p in self.files if p.name == name]
        assert len(found) == 1, f"{name}: {found}"
        return found[0]

    def pkg_config(self, *args, package="zmqnet"):
        done = subprocess.run(
            ["pkg-config", f"--define-variable=prefix={self.prefix}", *args, package],
            check=True,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "PKG_CONFIG_PATH": str(self.pc.parent)},
        )
        return done.stdout.split()


@pytest.fixture(name="installed", scope="session")
def _installed(tmp_path_factory):
    return Installed(tmp_path_factory.mktemp("destdir"))


HEADERS = {
    "libzmqnet.so.4": (
        "zmqnet.h",
        "zmqnet_cluster.h",
        "zmqnet_health.h",
        "zmqnet_raft.h",
        "zmqnet_service.h",
        "zmqnet_txn.h",
    ),
    "libzmqnet-http.so.4": ("zmqnet_http.h",),
}


def header(library="libzmqnet.so.4"):
    text = "".join((env.ROOT / "include" / name).read_text() for name in HEADERS[library])
    return re.sub(r"/\*.*?\*/", "", text, flags=re.S)


def run(*argv, **kwargs):
    done = subprocess.run(
        [str(a) for a in argv],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        **kwargs,
    )
    assert done.returncode == 0, done.stdout
    return done.stdout


@pytest.mark.parametrize(
    "path",
    [
        "bin/zmqnet",
        "include/zmqnet.h",
        "share/man/man1/zmqnet.1",
        "share/man/man3/zmqnet.3",
        "share/bash-completion/completions/zmqnet",
        "share/zsh/site-functions/_zmqnet",
        "share/fish/vendor_completions.d/zmqnet.fish",
        "share/zmqnet/zmqnet.proto",
        "share/zmqnet/zmqnet_log.proto",
        "lib/systemd/system/zmqnet@.service",
    ],
)
def test_file_is_installed(installed, path):
    assert (installed.prefix / path).stat().st_size > 0


@pytest.mark.quick
def test_manual_has_every_command(installed):
    manual = (installed.prefix / "share/man/man1/zmqnet.1").read_text()
    verbs = run(installed.prefix / "bin/zmqnet", "completion", "words", "--", "").split()
    assert re.findall(r"^\.SS (.*)$", manual, re.M) == verbs
    assert "\\-\\-quorum" in manual and manual.count("do not use colour") == 1


@pytest.mark.needs("mounts")
def test_service_keeps_a_replicated_log(installed, tmp_path):
    """As under systemd, only the directory of the unit is writable. ZMQNET_DATA is the one that the unit recommends."""
    unit = installed.only("zmqnet@.service").read_text()
    (state,) = re.findall(r"^StateDirectory=(.*)$", unit, re.M)
    (data,) = re.findall(r"ZMQNET_DATA=(.*)", unit)
    peers = tmp_path / "peers.json"
    peers.write_text(peers_text({"alpha": ports.take(1)[0]}))
    said = run(
        "unshare",
        "-m",
        "sh",
        "-ec",
        """
        mount -t tmpfs tmpfs /var/lib
        mkdir -p "$1"
        mount --bind "$1" "$1"
        mount -o remount,bind,ro /var/lib
        ZMQNET_DATA=$2 "$3" -p "$4" serve -n alpha -u 1ms""",
        "sh",
        f"/var/lib/{state.replace('%i', 'alpha')}",
        data,
        env.ZMQNET,
        peers,
    )
    assert "ready alpha " in said, said


def test_libraries_are_installed(installed):
    assert installed.only("libzmqnet.a").stat().st_size > 0
    assert os.readlink(installed.lib / "libzmqnet.so") == "libzmqnet.so.4"


@pytest.mark.parametrize("library", HEADERS)
def test_exports_are_those_of_the_headers(installed, library):
    declared = re.findall(r"^ZMQNET_API\b[^;]*?\b(zmqnet_\w+)\(", header(library), re.M)
    listed = run("nm", "-D", "--defined-only", installed.lib / library)
    exported = [line.split()[2] for line in listed.splitlines()]
    assert len(declared) > 4
    assert sorted(exported) == sorted(declared)
    assert all(installed.only(f"{name}.3").stat().st_size > 0 for name in declared)


def _declarations():
    """The public headers and the messages without comments: each declaration on a line."""
    text = "".join(path.read_text() for path in sorted((env.ROOT / "include").glob("*.h")))
    plain = run(
        "cc",
        "-E",
        "-P",
        "-U__GNUC__",
        "-xc",
        "-",
        input=re.sub("^#include.*", "", text, flags=re.M),
    )
    lines = re.findall(r"^#define ZMQNET_\w+ +[-(\d].*?(?= */\*|$)", text, re.M)
    lines += re.findall(r"(?:[^;{]|\{[^}]*\})+;", plain)
    proto = re.sub(
        "//.*",
        "",
        "".join(path.read_text() for path in sorted((env.ROOT / "proto").glob("*.proto"))),
    )
    lines += re.findall(r"^(?:message|enum) .*?^\}", proto, re.M | re.S)
    return [" ".join(line.split()) for line in lines]


def test_released_declarations_are_kept():
    """Programs that were written for a release compile, and its replicas read the messages."""
    path = env.ROOT / "tests" / "recorded" / "api.txt"
    if "ZN_RECORD" in os.environ:
        path.write_text("\n".join(_declarations()) + "\n")
    now = {line: set(re.split("[{},;]", line)) for line in _declarations()}

    def is_kept(line):  # an enum or a message may have got more, and a struct at its end
        if struct := re.match(r"(?:typedef )?struct \w+ \{[^}]*", line):
            return any(later.startswith(struct[0]) for later in now)
        parts = set(re.split("[{},;]", line)) if line.startswith(("enum", "message")) else {line}
        return line in now or any(parts <= more for more in now.values())

    changed = [line for line in path.read_text().splitlines() if not is_kept(line)]
    assert not changed, "\n".join(
        ['CONTRIBUTING.md, "What a release promises", says what to do about', *changed]
    )


def test_bill_of_materials_has_every_library(installed):
    """Whoever watches for faults in libraries finds what the command loads, and what is compiled in."""
    parts = json.loads(installed.only("zmqnet.cdx.json").read_text())["components"]
    loaded = re.findall(
        r"NEEDED +lib(\w+)\.so", run("objdump", "-p", installed.prefix / "bin/zmqnet")
    )
    assert {part["name"].removeprefix("lib") for part in parts} == {"xxhash", *loaded} - {"c"}


@pytest.mark.parametrize("path", ["bin/zmqnet", "lib/libzmqnet.so.4"])
def test_programs_are_hardened(installed, path):
    """As Debian builds its packages: what a fault of ours lets somebody write does not run."""
    program = (
        installed.lib / "libzmqnet.so.4" if path.startswith("lib") else installed.prefix / path
    )
    read = run(
        "readelf",
        "--wide",
        "--file-header",
        "--program-headers",
        "--dynamic",
        "--dyn-syms",
        program,
    )
    assert "DYN (" in read, "position-independent"
    assert "GNU_RELRO" in read and re.search(r"FLAGS.*\bNOW\b", read), "full RELRO"
    assert re.search(r"GNU_STACK.* RW  ", read), "the stack is no program"
    assert "__stack_chk_fail" in read, "stack protector"
    assert re.search(r"__\w+_chk\b", read.replace("__stack_chk", "")), "checks of libc"


@pytest.mark.parametrize("name", [*itertools.chain(*HEADERS.values()), "zmqnet_test.h"])
@pytest.mark.parametrize(
    "compiler",
    [["cc", f"-std={std}", "-xc"] for std in ("c11", "c23")]
    + [["c++", f"-std={std}", "-xc++"] for std in ("c++17", "c++23")],
    ids=lambda compiler: compiler[1].removeprefix("-std="),
)
def test_header_is_self_contained(installed, compiler, name):
    run(
        *compiler,
        "-Wall",
        "-Wextra",
        "-Wpedantic",
        "-Werror",
        "-fsyntax-only",
        "-I",
        installed.prefix / "include",
        installed.prefix / "include" / name,
    )


def test_versions_agree(installed):
    of_header = re.search(r'#define ZMQNET_VERSION "([^"]+)"', header()).group(1)
    assert installed.pkg_config("--modversion") == [of_header]
    assert (
        installed.lib / "libzmqnet.so.4"
    ).resolve().name == f"libzmqnet.so.{of_header.split('-')[0]}"
    assert of_header in run(installed.prefix / "bin" / "zmqnet", "version")
    for path, line, dev in (
        ("pyproject.toml", 'version = "{}"', ".dev0"),
        ("sdk/node/package.json", '"version": "{}"', "-dev"),
        ("packaging/debian/changelog", "zmqnet ({})", "~dev"),
    ):
        assert line.format(of_header.replace("-dev", dev)) in (env.ROOT / path).read_text(), path


@pytest.mark.parametrize("example", EXAMPLES)
@pytest.mark.parametrize("static", [False, True], ids=["shared", "static"])
def test_example_builds_with_the_installed_library(installed, tmp_path, example, static):
    flags = installed.pkg_config("--cflags", *([] if static else ["--libs"]))
    if static:
        flags += [
            installed.only("libzmqnet.a"),
            "-pthread",
            *run("pkg-config", "--libs", *installed.pkg_config("--print-requires-private")).split(),
        ]
    run(
        "cc",
        "-std=gnu23",
        *env.warnings(),
        env.ROOT / "examples" / example,
        "-o",
        tmp_path / "example",
        *flags,
    )
    needed = run("objdump", "-p", tmp_path / "example")
    assert ("libzmqnet.so.4" in needed) == (not static)


def check_consumers(directory, **kwargs):
    for name in "shared", "static":
        run(directory / name, **kwargs)
        assert ("libzmqnet.so" in run("objdump", "-p", directory / name)) == (name == "shared")


def test_pkg_config_links_shared_and_static_programs(installed, tmp_path):
    shared = installed.pkg_config("--cflags", "--libs")
    static = [
        flag.replace("-lzmqnet", "-l:libzmqnet.a")
        for flag in installed.pkg_config("--cflags", "--libs", "--static")
    ]
    run("cc", CONSUMER / "main.c", "-o", tmp_path / "shared", *shared)
    run("cc", CONSUMER / "main.c", "-o", tmp_path / "static", *static)
    check_consumers(tmp_path, env={"LD_LIBRARY_PATH": str(installed.lib)})


def test_cmake_finds_the_package(installed, tmp_path):
    run("cmake", "-S", CONSUMER, "-B", tmp_path, f"-DCMAKE_PREFIX_PATH={installed.prefix}")
    run("cmake", "--build", tmp_path)
    check_consumers(tmp_path)


@pytest.mark.parametrize(
    "wish, found",
    [("", 1), ("0.5", 1), ("0.6", 1), ("0.1", 0), ("99", 0), ("COMPONENTS nothing", 0)],
)
def test_cmake_checks_version_and_components(installed, tmp_path, wish, found):
    (tmp_path / "CMakeLists.txt").write_text(f"""
        cmake_minimum_required(VERSION 4.4)
        project(consumer C)
        find_package(zmqnet {wish} PATHS "{installed.prefix}" NO_DEFAULT_PATH)
        message("found: ${{zmqnet_FOUND}}")""")
    assert f"found: {found}" in run("cmake", "-S", tmp_path, "-B", tmp_path / "build")


@pytest.mark.limit(300)
def test_the_library_builds_as_a_meson_subproject(tmp_path):
    """A build takes long, so this one also has LTO, NDEBUG and none of the optional libraries."""
    shutil.copytree(CONSUMER, tmp_path, dirs_exist_ok=True)
    shutil.copytree(
        env.ROOT,
        tmp_path / "subprojects/zmqnet",
        ignore=shutil.ignore_patterns(".*", "build*", "node_modules", "__pycache__"),
    )
    run(
        "meson",
        "setup",
        "build",
        "--force-fallback-for=zmqnet",
        "--buildtype=plain",
        "-Db_lto=true",
        "-Db_ndebug=true",
        "-Dauto_features=disabled",
        cwd=tmp_path,
    )
    build = tmp_path / "build"
    command, archive = "subprojects/zmqnet/zmqnet", "subprojects/zmqnet/src/libzmqnet.a"
    run("ninja", "-j2", cwd=build)
    check_consumers(build)
    # `make install` also uses LTO, which once bypassed the hooks of the test library.
    check_rejects_broken_service(Installed(tmp_path / "root", build), tmp_path)

    assert ".gnu.lto_" not in run("readelf", "--wide", "--sections", build / archive)
    assert "__assert_fail" in run("nm", build / archive)
    assert not re.search("liburing|libmicrohttpd|libsqlite", run("objdump", "-p", build / command))
    smoke(build / command)
    (tmp_path / "peers.json").write_text(peers_text({"alpha": ports.take(1)[0]}))
    done = subprocess.run(
        [build / command, "serve", "-n", "alpha", "--http", "localhost:1"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode != 0 and "built without libmicrohttpd" in done.stderr, done
    done = subprocess.run([build / command, "sql", "SELECT 1"], capture_output=True, text=True)
    assert done.returncode == 2 and "built without SQLite" in done.stderr, done


def test_program_of_the_docs_under_a_prefix_of_its_own(tmp_path):
    """The lines that `make install` prints are enough for the compile line; without a peers file the
    program names the file that is missing."""
    page = (env.ROOT / "docs" / "reference" / "platforms.md").read_text()
    (tmp_path / "replica.c").write_text(re.search(r"```c\n(.*?)```", page, re.S).group(1))
    compile_line = re.search(r"^    (cc replica\.c .*)$", page, re.M).group(1)
    installed = Installed(tmp_path / "root")
    text = installed.pc.read_text()
    installed.pc.write_text(re.sub("^prefix=.*", f"prefix={installed.prefix}", text, flags=re.M))
    hint = [env.ROOT / "scripts/package/install-hint", installed.prefix]
    lines = run(*hint)
    assert [line.split()[0] for line in lines.splitlines()] == ["#", "export", "export"], lines
    run("sh", "-ec", f"{lines}\n{compile_line}", cwd=tmp_path)
    done = subprocess.run(
        ["sh", "-c", f"{lines}\n./replica"],
        cwd=tmp_path,
        stderr=subprocess.PIPE,
        text=True,
        check=False,
    )
    assert done.returncode == 1
    assert done.stderr.startswith("peers.json: No such file or directory. Give "), done.stderr
    assert run("sh", "-ec", f'{lines}\n"$@"', "sh", *hint) == "", "nothing more is to be set"


def test_the_test_library_takes_the_place_of_the_real_one(installed, tmp_path):
    """It has the same functions, shows none of its own, and refuses to run behind the real one."""

    def exports(library):
        listed = run("nm", "-D", "--defined-only", installed.lib / library)
        return {line.split()[2].split("@")[0] for line in listed.splitlines()} - {"_init", "_fini"}

    assert exports("libzmqnet-test.so.4") == exports("libzmqnet.so.4") | {
        "zmqnet_test_main",
        "zmqnet_test_random",
        "zmqnet_test_now_us",
        "zmqnet_test_data_dir",
        "clock_gettime",
        "gettimeofday",
        "time",
        "getpid",
        "gethostname",
        "uname",
    }
    run(
        "cc",
        env.ROOT / "examples" / "tally.c",
        "-o",
        "test",
        "-Wl,--no-as-needed",
        *installed.pkg_config("--cflags", "--libs"),
        "-lzmqnet-test",
        cwd=tmp_path,
    )
    done = subprocess.run(
        ["./test"],
        cwd=tmp_path,
        env={"LD_LIBRARY_PATH": installed.lib},
        stderr=subprocess.PIPE,
        text=True,
        check=False,
    )
    assert done.returncode == 2 and "instead of zmqnet" in done.stderr, done


def check_rejects_broken_service(installed, directory):
    run(
        "cc",
        *env.warnings(),
        BROKEN_SERVICE,
        "-o",
        "broken",
        *installed.pkg_config("--cflags", "--libs", package="zmqnet-test"),
        cwd=directory,
    )
    done = subprocess.run(
        ["./broken", "random", "--seeds", "2"],
        cwd=directory,
        env={"LD_LIBRARY_PATH": installed.lib},
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )
    assert done.returncode == 1 and done.stdout.count("the seat is sold twice") == 2, done


def test_the_test_library_rejects_a_broken_service(installed, tmp_path):
    check_rejects_broken_service(installed, tmp_path)


def test_bootstrap_installs_nothing_twice(tmp_path):
    """Regression: `make demo` asks for root, although no package is missing."""
    (tmp_path / "apt-get").symlink_to("/bin/false")
    run("env", f"PATH={tmp_path}:{os.environ['PATH']}", env.ROOT / "scripts" / "bootstrap", "build")
