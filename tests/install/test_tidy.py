# SPDX-License-Identifier: MIT
"""The checks of scripts/check/tidy refuse what they should, and nothing that only looks like it.

Each runs on a small tree of its own. No formatter is needed.
"""

import subprocess
import types

import pytest

from support import env


@pytest.fixture
def tidy(tmp_path, monkeypatch):
    """Returns a function that writes files, runs one check, and returns its breaches."""
    monkeypatch.syspath_prepend(env.ROOT / "scripts/check")
    script = types.ModuleType("tidy")
    script.__file__ = str(tmp_path / "scripts/check/tidy")
    exec((env.ROOT / "scripts/check/tidy").read_text(), vars(script))

    def run(check, files, *arguments):
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        script.read.cache_clear()
        script.breaches.clear()
        getattr(script, check)(*arguments)
        return "\n".join(script.breaches)

    return run


@pytest.mark.parametrize(
    "name, complaint, samples",
    [
        (
            "a.c",
            "inside another",
            [
                "x = a ? b : c ? d : e;",
                "x = a ? f(b ? c : d) : e;",
                "x = (a ? b : c) ? d : e;",
                "#define F(a) \\\n (a ? 1 : b ? 2 : 3)\n",
            ],
        ),
        (
            "a.c",
            "an assignment to",
            [
                "*(a ? &b : &c) = 1;",
                "if (x) (a ? b : c)->n += 1;",
                "(*(a ? b : c))++;",
                "++*(a ? b : c);",
                "(a ? b : c)[0] = 1;",
            ],
        ),
        (
            "a.c",
            "comma operator",
            [
                "a = 1, b = 2;",
                "return f(), 1;",
                "(void)a, (void)b;",
                "x = (a, b);",
                "x = (int)(a, b);",
                "while (a, b) f();",
                "if (a) f(); else b++, c++;",
                "case 1: a++, b++;",
                "f((a, b));",
                "void f(void) { int a; } void g(void) { a++, b++; }",
                "#define F(a) (f(a), 0)\n",
            ],
        ),
        ("a.js", "inside another", ["x = a ? b : c ? d : e;"]),
        ("a.js", "comma operator", ["f(() => (a(), b()));"]),
        ("a.py", "inside another", ["x = a if b else c if d else e"]),
        ("a.py", "an assignment to", ["(a if b else c).n = 1"]),
    ],
)
def test_dense_expressions_are_refused(tidy, name, complaint, samples):
    for code in samples:
        assert complaint in tidy("check_expressions", {f"examples/{name}": code}), code


def test_plain_expressions_pass(tidy):
    c = """
        f(a ? b : c, d ? e : g);  if (a ? b : c) x = d ? e : g;  t[a ? 0 : 1] = b ? c : d;
        for (i = 0, j = 1; i < j; i++, j--) { size_t *a, b[] = {1, 2}, c; }
        struct { unsigned a : 1, b : 1; } c, d;  void (*f)(int, int);  x = (struct s){1, 2};
        void g(void) __attribute__((cold, unused));  puts("a ? b ? c, d;"); /* a, b; ? ? */
    """
    js = r"f((a, b) => a?.c ?? (b ? [/\(?x?/, 2] : { a, b })); const [c, d] = e, g = 1;"
    assert tidy("check_expressions", {"src/a.c": c, "sdk/a.js": js}) == ""


def test_comments_count_towards_the_columns(tidy):
    text = f"/* {'x' * 94} */\n/* {'x' * 95} */\n"
    assert tidy("check_columns", {"src/a.h": text}) == "src/a.h:2: 101 columns, more than 100"


def test_a_package_needs_its_reason(tidy):
    files = {
        "packaging/debian-deps-a.txt": "# a b\nclang\nclang-tidy\n",
        "docs/reference/dependencies.md": "| clang-tidy 14 | |",
    }
    assert (
        tidy("check_dependencies", files)
        == "packaging/debian-deps-a.txt: clang is not in docs/reference/dependencies.md"
    )


def test_a_circle_of_calls_is_refused_in_any_layer(tidy):
    chain = {
        "src/new/a.c": "void a(void) { b(); }",
        "src/new/b.c": "int *b(void)\n{ c(); }",
        "src/new/c.c": "void a(void);\nvoid c(void) { x->a(); /* a() */ }",
    }
    assert tidy("check_call_circles", chain) == ""
    assert (
        tidy("check_call_circles", {"src/new/c.c": "void c(void) { later(a); }"})
        == "src/new/a.c: call circle: b() in b.c -> c() in c.c -> a() in a.c"
    )


def test_a_pure_layer_may_not_use_os(tidy, tmp_path):
    user = "int zn_now(void); int f(void) { return zn_now(); }"
    objects = {
        "os_a.c.o": "int zn_now(void) { return 0; }",
        "mesh_loop_a.c.o": user,
        "raft_a.c.o": user,
    }
    for name, code in objects.items():
        subprocess.run(
            ["cc", "-xc", "-c", "-o", tmp_path / name, "-"], input=code.encode(), check=True
        )
    build = f"rule ar\n  command = ar rc $out $in\nbuild src/libzmqnet.a: ar {' '.join(objects)}\n"
    sources = {"src/os/a.c": "", "src/mesh/loop/a.c": "", "src/raft/a.c": ""}
    assert (
        tidy("check_symbols", {"build.ninja": build, **sources}, ".")
        == "src/raft/a.c: zn_now belongs to src/os, and this layer is pure"
    )


def test_a_formatter_that_is_missing_or_fails_is_a_breach(tidy, tmp_path, monkeypatch):
    (tmp_path / "npx").write_text("#!/bin/sh\necho no network; exit 1\n")
    (tmp_path / "npx").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    said = tidy("run_formatters", {"src/a.c": "", "sdk/a.py": "", "sdk/a.js": ""}, False)
    assert "clang-format is missing" in said
    assert "black is missing" in said
    assert "fails: no network" in said
