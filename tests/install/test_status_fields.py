# SPDX-License-Identifier: MIT
"""Every declaration of a log's status agrees with src/mesh/wire/status_fields.h.

scripts/check/tidy compares docs/reference/metrics.md with the same tables."""

import re
import subprocess

import pytest

from support import public
from support.env import ROOT

LOG, MEMBER, FUNCTION = "zmqnet_raft_status", "zmqnet_raft_member", "zmqnet_function_status"
C, PROTO, PYTHON, TYPESCRIPT = range(4)
TYPES = {
    "NUMBER": ("uint(32|64)_t", "uint(32|64)", "int", "number"),
    "BOOL": ("bool", "bool", "bool", "boolean"),
    "ERRNO": ("uint32_t", "uint32", "int", "number"),
    "CHANGE": ("enum zmqnet_change", "uint32", "str", "string"),
    "CONDITION": ("uint64_t", "uint64", "str", "string"),
    "ROLE": ("enum zmqnet_role", "uint32", "str", "Role"),
    "NAME": ("const char", "string", "str", "string"),
    "NAMES": ("const char", "string", "str", "string"),
    "LONG_TEXT": ("const char", "string", "str", "string"),
    "MEMBERS": ("const struct zmqnet_raft_member", "repeated LogMember", "dict", "LogMember"),
    "FUNCTIONS": (
        "const struct zmqnet_function_status",
        "repeated LogFunction",
        "list",
        "FunctionStatus",
    ),
}


def block(path, begin, end="\n}"):
    return (ROOT / path).read_text().split(begin)[1].split(end)[0]


def assert_agrees(struct, language, declared):
    """`declared` is {member: its type in that language}."""
    table = public.status_fields()[struct]
    assert sorted(declared) == sorted(table)
    for member, (kind, _) in table.items():
        assert re.fullmatch(TYPES[kind][language], declared[member]), member


def c_members(struct):
    """Return {member: its C type}."""
    rows = re.findall(
        r"^    (\w.*?) \*?(?:ZMQNET_PRIVATE\()?(\w+(?:, \w+)*)\)?;",
        block("include/zmqnet.h", f"struct {struct} {{"),
        re.M,
    )
    declared = {member: kind for kind, members in rows for member in members.split(", ")}
    return {m: kind for m, kind in declared.items() if m not in ("members_n", "functions_n")}


def test_generated_declarations_are_current():
    done = subprocess.run(
        [ROOT / "scripts/generate/status-fields", "--check"], capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("struct", [LOG, MEMBER, FUNCTION])
def test_the_header_has_the_status_fields(struct):
    declared = c_members(struct)
    if struct == LOG:
        assert declared.pop("shards") == "struct zmqnet_raft_shards"
        for member, kind in c_members("zmqnet_raft_shards").items():
            declared[public.shard_keys()[member]] = kind
    assert_agrees(struct, C, declared)


@pytest.mark.parametrize(
    "struct, message", [(LOG, "LogView"), (MEMBER, "LogMember"), (FUNCTION, "LogFunction")]
)
def test_the_proto_file_has_the_status_fields(struct, message):
    rows = re.findall(
        r"^  (\w.*?) (\w+) = (\d+);", block("proto/zmqnet.proto", f"message {message} {{"), re.M
    )
    assert_agrees(struct, PROTO, {member: kind for kind, member, _ in rows})
    for _, member, number in rows:
        assert int(number) == public.status_fields()[struct][member][1], member


@pytest.mark.parametrize(
    "struct, name", [(LOG, "LogStatus"), (MEMBER, "Member"), (FUNCTION, "FunctionStatus")]
)
def test_the_python_classes_have_the_status_fields(struct, name):
    text = block("sdk/python/zmqnet/status.py", f"class {name}:", "\n\n\n")
    assert_agrees(struct, PYTHON, dict(re.findall(r"^    (\w+): (\w+)", text, re.M)))


@pytest.mark.parametrize(
    "struct, name", [(LOG, "LogStatus"), (MEMBER, "LogMember"), (FUNCTION, "FunctionStatus")]
)
def test_the_typescript_types_have_the_status_fields(struct, name):
    rows = re.findall(
        r"^    (\w+): (\w+)", block("sdk/node/index.d.ts", f"interface {name} {{"), re.M
    )
    assert_agrees(
        struct,
        TYPESCRIPT,
        {re.sub("([A-Z])", r"_\1", key).lower(): kind for key, kind in rows if key != "changeText"},
    )
