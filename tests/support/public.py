# SPDX-License-Identifier: MIT
"""What the public headers declare, by name, so that a binding can be held against it."""

import pathlib
import re

INCLUDE = pathlib.Path(__file__).resolve().parents[2] / "include"
HEADERS = (
    "zmqnet.h",
    "zmqnet_raft.h",
    "zmqnet_service.h",
    "zmqnet_cluster.h",
    "zmqnet_health.h",
    "zmqnet_http.h",
)


def _source():
    text = "".join((INCLUDE / name).read_text() for name in HEADERS)
    return re.sub(r"/\*.*?\*/", "", text, flags=re.S).replace("\\\n", "")


def calls():
    """["zmqnet_error_name", ...]"""
    declarations = re.findall(r"^ZMQNET_API [^;(]*\(", _source(), re.M)
    return [re.search(r"(\w+)\($", declaration)[1] for declaration in declarations]


def structs():
    """{"zmqnet_id": ["origin", "seq"], ...}: all members, in the order of the header."""
    found = {}
    for name, body in re.findall(r"struct (zmqnet_\w+) \{(.*?)\n\}", _source(), re.S):
        body = re.sub(r"ZMQNET_PRIVATE\((\w+)\)", r"private_\1", body)
        body = re.sub(r"\(\*(\w+)\)\(.*?\);", r"\1;", body, flags=re.S)  # function pointers
        found[name] = re.findall(r"(\w+)(?:\[\w+\])*[,;]", body)
    return found


def options():
    """["zmqnet_options.name", ...]: the members of the structs that a program fills in, without
    `size` and the arguments of callbacks."""
    return [
        f"{name}.{member}"
        for name, members in structs().items()
        if members[0] == "size"
        for member in members[1:]
        if not re.fullmatch(r"(\w+_)?arg", member)
    ]


def vocabulary(name):
    """The X-macro list ZMQNET_<name>: "STATES" gives {"UP": (2, "up"), ...}."""
    rows = re.search(rf"#define ZMQNET_{name}\(X\)(.*)", _source())[1]
    found = re.findall(r'X\((\w+),\s+(-?\d+),\s+"(.*?)"(?:,\s+\w+)?\)', re.sub(r'"\s+"', "", rows))
    assert len(found) == rows.count("X("), f"a row of ZMQNET_{name} was not understood"
    return {row: (int(value), text) for row, value, text in found}


def events():
    """["ZMQNET_STATE_UP", ..., "ZMQNET_RAFT_EVENT_JOINING", ...]: what `on_event` of a node and of
    a log can report."""
    states = [f"ZMQNET_STATE_{name}" for name in vocabulary("STATES")]
    return states + [f"ZMQNET_RAFT_EVENT_{name}" for name in vocabulary("RAFT_EVENTS")]


def _status_rows():
    """{struct: [(type, number, member, key), ...]} from src/mesh/wire/status_fields.h."""
    text = (INCLUDE.parent / "src/mesh/wire/status_fields.h").read_text().replace("\\\n", "")
    return {
        struct: re.findall(r'X\((\w+), (\d+), ([\w.]+),\s+"(\w+)",', rows)
        for struct, rows in re.findall(r"/\* struct (\w+) \*/\n#define (.*)", text)
    }


def status_fields():
    """The fields of a status by key: {"zmqnet_raft_status": {"leader": ("NAME", 1), ...}, ...}."""
    return {
        struct: {key: (kind, int(number)) for kind, number, _, key in rows}
        for struct, rows in _status_rows().items()
    }


def shard_keys():
    """The key of each member of struct zmqnet_raft_shards: {"held_n": "shards_held", ...}."""
    return {
        member.removeprefix("shards."): key
        for _, _, member, key in _status_rows()["zmqnet_raft_status"]
        if member.startswith("shards.")
    }
