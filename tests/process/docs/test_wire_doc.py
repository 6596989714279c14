# SPDX-License-Identifier: MIT
"""docs/reference/wire.md has every message between the replicas of a log, as the code has it."""

import re

import pytest

from support import env

SECTION = (env.ROOT / "docs/reference/wire.md").read_text().partition("\n## 13. ")[2]
CLUSTER, _, RAFT = SECTION.partition("\n### Raft\n")


def source(path):
    return (env.ROOT / "src" / path).read_text()


def rows(text):
    """[(type, NAME_AS_IN_C, [(field, mark)])]"""
    return [
        (
            int(number),
            re.sub(r"\B([A-Z])", r"_\1", name).upper(),
            re.findall(r"`(\w+)`(?: \((\w+)\))?", fields),
        )
        for number, name, fields in re.findall(r"^\| (\d+) \| (\w+) \|([^|]*)\|", text, re.M)
    ]


@pytest.mark.quick
def test_every_raft_message_is_there_with_its_fields():
    def fields(name):
        listed = re.search(rf"\[ZN_RAFT_MSG_{name}\] = {{([^}}]*)}}", source("raft/fields.c"))[1]
        return [
            (member.split(".")[-1], "flag" if kind == "FLAG" else "")
            for kind, member in re.findall(r"(\w+)\((.*)\)", listed)
        ]

    names = re.findall(r"^ +X\((\w+),", source("raft/message.h"), re.M)
    assert names and rows(RAFT) == [
        (number, name, fields(name)) for number, name in enumerate(names)
    ]


def test_every_cluster_message_is_there():
    types = re.findall(
        r"^ +ZN_PROTOCOL_MSG_(\w+)(?: = (\d+))?,", source("log/protocols/message.h"), re.M
    )
    expected = [
        (int(given or number), name) for number, (name, given) in enumerate(types, int(types[0][1]))
    ]
    assert [row[:2] for row in rows(CLUSTER)] == expected


def test_cluster_messages_have_the_length_that_the_decoder_needs():
    sizes = {"": 8, "flag": 8, "name": 64, "set": 128, "ids": 128}
    report = re.findall(
        r"^\| `(\w+)`(?: \((\w+)\))? \|",
        CLUSTER.partition("\n### The bootstrap report\n")[2].partition("\n#")[0],
        re.M,
    )
    sizes["report"] = sum(sizes[mark] for _, mark in report)
    report_bytes = eval(
        re.search(r"#define REPORT_BYTES (.*)", source("log/protocols/message.c"))[1],
        {"WORD_BYTES": 8, "ZN_NAME_MAX": 64, "ZN_ANCESTORS_MAX": 16},
    )
    constants = {
        "WORD_BYTES": 8,
        "ZN_NAME_MAX": 64,
        "SET_WORDS": 16,
        "REPORT_BYTES": report_bytes,
        "ZN_SHARD_SETS": len(
            re.findall(r"^ +ZN_SHARDS_\w+,", source("log/protocols/message.h"), re.M)
        ),
    }
    cases = re.search(r"size_t fixed_bytes\(.*?\n}", source("log/protocols/message.c"), re.S)[0]
    assert rows(CLUSTER)
    for _, name, fields in rows(CLUSTER):
        length = re.search(rf"(?:_MSG_{name}|default):.*?return (.*?);", cases, re.S)[1]
        assert sum(sizes[mark] for _, mark in fields) == eval(length, constants), name
