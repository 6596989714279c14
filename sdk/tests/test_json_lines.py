# SPDX-License-Identifier: MIT
"""Both packages import the usual variants of a file of JSON Lines, or name the line and the cause.
Both save a sandbox only over an export."""

import codecs
import dataclasses
import gzip
import json
import re

import pytest

from support import built, nodejs, proc, python

python.import_package()
pytestmark = nodejs.unsanitized

import zmqnet  # noqa: E402
from zmqnet.service import exchange  # noqa: E402
from zmqnet.testing import Sandbox  # noqa: E402
from zmqnet.tools import data  # noqa: E402

NAME = "Zoë\u2028\x85"


@dataclasses.dataclass
class Club:
    names: zmqnet.Table[int, str] = zmqnet.table()

    @zmqnet.command
    def clear(self) -> None:
        self.names.clear()


def in_python(action, paths):
    for path in paths:
        try:
            if action == "save":
                yield Sandbox(Club).save(path)
            elif action == "rehearse":
                yield zmqnet.rehearse(Club, path).problems
            else:
                lines = exchange.lines_of(data.load_file(str(path), Club))
                yield [json.loads(line) for line in lines][1:-1]
        except zmqnet.Error as error:
            yield str(error)


IN_NODE = """
import { rehearse, service, table } from "zmqnet";
import { sandbox } from "zmqnet/testing";
import { linesOfWorld } from "PACKAGE/service/exchange.js";
import { linesOfFile } from "PACKAGE/service/loading.js";
import { WorldLoader } from "PACKAGE/service/testing.js";

const Club = service({ name: "Club", state: () => ({ names: table() }), commands: {} });
const actions = {
    save: async (path) => sandbox(Club).save(path) ?? null,
    rehearse: async (path) => (await rehearse(Club, path)).problems,
    async load(path) {
        const loader = new WorldLoader(Club);
        for (const line of linesOfFile(path)) loader.add(line);
        return [...linesOfWorld(loader.end())].slice(1, -1).map((line) => JSON.parse(line));
    },
};
const [action, ...paths] = process.argv.slice(1);
const results = [];
for (const path of paths) results.push(await actions[action](path).catch((error) => error.message));
console.log(JSON.stringify(results));
"""


def in_node(action, paths):
    program = IN_NODE.replace("PACKAGE", str(built.package_node()))
    command = "node", "--input-type=module", "-e", program, action, *paths
    done = proc.run(*command, cwd=nodejs.tree(), seconds=60)
    assert done.code == 0, done
    return json.loads(done.out)


@pytest.fixture(name="run", params=[in_python, in_node])
def _run(request, tmp_path):
    def run(action, contents):
        """Writes each content to a file. Returns the action's result or error for each."""
        paths = [tmp_path / f"{i}.jsonl" for i in range(len(contents))]
        for path, content in zip(paths, contents, strict=True):
            path.write_bytes(content)
        return list(request.param(action, paths))

    return run


ROWS = [{"type": "row", "table": "names", "key": key, "value": NAME} for key in (1, 2)]
PLAIN = "".join(json.dumps(row, ensure_ascii=False) + "\n" for row in ROWS).encode()


@pytest.fixture(name="export")
def _export(run, tmp_path):
    assert run("save", [b""]) == [None]
    schema, end = (tmp_path / "0.jsonl").read_bytes().splitlines(True)
    return schema + PLAIN + end


def harmless_variants(text):
    return [
        text,
        text.rstrip(),
        text.replace(b"\n", b"\r\n"),
        b"\r\n" + text.replace(b"\n", b"\n \t\n"),
        b"".join(codecs.BOM_UTF8 + line for line in text.splitlines(True)),
    ]


def test_harmless_variants_give_the_same_data(run, export):
    variants = harmless_variants(export)
    assert run("rehearse", variants) == [[]] * len(variants)
    variants += harmless_variants(PLAIN)
    assert run("load", variants) == [ROWS] * len(variants)


def test_the_holds_of_tasks_survive_an_import(run):
    time = "2030-01-01T00:00:00Z"
    key = {"type": "idempotency_key", "key": "k", "time": time, "code": 0}
    key |= {"hashes": ["0" * 24], "reply": "null"}
    ours = {"type": "key_hold", "key": "k", "task": "ours"}
    theirs = ours | {"task": "theirs", "until": time}
    files = [key, ours], [key, theirs], [ours]
    *loaded, error = run("load", ["\n".join(map(json.dumps, lines)).encode() for lines in files])
    assert loaded == list(files[:2]) and "line 1: the hold on the key" in error


def test_other_variants_name_the_line_and_the_cause(run, export):
    cases = [
        (codecs.BOM_UTF8 + b"\r\n", "the input is empty"),
        (b"\n" + export.removesuffix(b'{"type":"end"}\n'), "incomplete.*must follow line 4"),
        (export.replace(b'"version":1', b'"version":"1"'), 'line 1: "version" must be an integer'),
        (export + export, "line 5 follows the line of the type end"),
    ]
    for text, first_row in (export, 2), (PLAIN, 1):
        objects, row = [json.loads(line) for line in text.splitlines()], f"line {first_row}"
        cases += [
            (text.decode().encode("utf-16"), "line 1 is in UTF-16"),
            (text.decode().encode("utf-16-le"), "line 1 is in UTF-16"),
            (text.decode().encode("utf-16-be"), "line 1 is in UTF-16"),
            (text.decode().encode("latin-1", "ignore"), f"{row} is not valid UTF-8. Convert"),
            (gzip.compress(text), "line 1 is not valid UTF-8.*unpack"),
            (json.dumps(objects).encode(), "line 1 .*JSON array"),
            (b"[\n" + b",\n".join(text.splitlines()) + b"\n]\n", "line 1 .*JSON array"),
            (json.dumps(objects[0], indent=2).encode(), "line 1 .*pretty-printed"),
            (text.replace(b"\n", b",\n"), "line 1 has a trailing comma"),
            (text.replace(b'\x85"}', b'\x85",}'), f"{row} has a trailing comma"),
            (text.replace(b"\n", b"\r"), "line 1 .*CR alone"),
            (b"\n// members\n" + text, "line 2 is a comment"),
            (b"```json\n" + text + b"```\n", "line 1 is a code fence"),
            (text[: text.index(b"Zo")], f"{row}: .*may be incomplete"),
            (text[: text.index(b"Zo") + 3], f"{row} is not valid UTF-8.*may be incomplete"),
            (b"\n" + text.replace(b'"row"', b'"Row"'), f"line {first_row + 1}: .*and not 'Row'"),
        ]
    for (_, pattern), result in zip(cases, run("load", [text for text, _ in cases]), strict=True):
        assert re.search(pattern, str(result)), (pattern, result)


def test_a_sandbox_replaces_only_an_export(run, export, tmp_path):
    *errors, saved = run("save", [PLAIN, b'{"name": "my-package"}', export])
    assert all("was not replaced, because it is not an export" in error for error in errors)
    assert (tmp_path / "0.jsonl").read_bytes() == PLAIN
    assert saved is None and PLAIN not in (tmp_path / "2.jsonl").read_bytes()
