# SPDX-License-Identifier: MIT
"""docs/guarantees.md lists every maximum of src/base/limits.h with the right value, and docs/reference/wire.md has the right bytes."""

import re

from support import env

LIMITS = (env.ROOT / "src" / "base" / "limits.h").read_text()
HEADER = "".join((env.ROOT / "include" / name).read_text() for name in ("zmqnet.h", "zmqnet_raft.h"))
SECTION = re.search(r"^## 5\. .*?(?=^## 6\. )", (env.ROOT / "docs" / "guarantees.md").read_text(),
                    re.M | re.S)[0]

# The numbers of each row of the table, by its first cell.
ROWS = {
    "replicas in a peers file": "ZN_REPLICAS_MAX",
    "name of a replica; host; peers file": "ZN_NAME_MAX B, ZN_HOST_MAX B, ZN_PEERS_FILE_MAX B",
    "clients with a key in the peers file": "ZN_KEYED_CLIENTS_MAX",
    "body of a message, if the program does not set `message_max`": "ZMQNET_MESSAGE_MAX B",
    "`message_max` of a replica; of a client": "ZN_MESSAGE_MAX_MAX B, ZN_CLIENT_MESSAGE_MAX_MAX B",
    "entry of an ordered log; reply to it": "ZMQNET_ENTRY_MAX B",
    "replies of one receipt, together": "ZN_CLIENT_MESSAGE_MAX_MAX B",
    "ZeroMQ envelope, with routing id and delimiter": "ZN_ENVELOPE_FRAMES_MAX, ZN_ENVELOPE_BYTES_MAX B",
    "`size` of a struct that a program passes": "ZN_STRUCT_BYTES_MAX B",
    "fields in one incoming message": "ZN_MESSAGE_FIELDS_MAX",
    "request table: open calls, and receipts kept for repeats": "ZN_CALLS_MAX",
    "its bodies and replies": "ZN_CALL_BYTES_MAX B",
    "dedup table: requests served, and stored answers": "ZN_SERVED_MAX",
    "its answers": "ZN_SERVED_BYTES_MAX B",
    "callers remembered": "ZN_ORIGINS_MAX, ZN_ORIGIN_KEEP_US s",
    "steps that a replica keeps for `zmqnet trace`; steps that it reports for one message": "ZN_TRACE_MAX, ZN_STEPS_MAX",
    "unsent requests in the queue of a peer; their bodies": "ZN_QUEUE_MESSAGES_MAX, ZN_QUEUE_BYTES_MAX B",
    "in flight to a peer: sent, not answered": "ZN_INFLIGHT_MESSAGES_MAX",
    "calls and answers (`zmqnet_answer()`) that other threads have queued for the loop; their bytes":
        "ZN_COMMANDS_MAX, ZN_COMMAND_BYTES_MAX B",
    "connections of clients": "ZN_CLIENTS_MAX",
    "connections that have not sent a valid message": "ZN_UNAUTHENTICATED_MAX",
    "where keys are required: connections that have not proved a key": "ZN_UNAUTHENTICATED_CURVE_MAX",
    "slots reserved for connections of replicas, also those being set up": "ZN_REPLICA_CONNS_MAX",
    "memory of all clients together: unfinished messages, unread answers, envelopes":
        "ZN_CLIENT_BYTES_MAX B, ZN_CLIENT_QUOTA_BYTES B",
    "answers that a client has not read": "ZN_UNREAD_BYTES_MAX B",
    "bytes that wait to be sent to one replica": "ZN_UNSENT_BYTES_MAX B",
    "messages of an ordered log that wait to be sent to one replica": "ZN_QUEUE_BYTES_MAX B",
    "envelopes kept for the answers of one connection": "ZN_ENVELOPES_BYTES B",
    "bytes read at a time, from a replica; from anybody else":
        "ZN_READ_BYTES B, ZN_READ_CLIENT_BYTES B",
    "addresses that get smaller packets, since their route drops large ones": "ZN_SMALL_PATHS_MAX",
    "connections accepted in one turn": "ZN_ACCEPTS_MAX",
    "open channels of a node, beside channel 0": "ZN_CHANNELS_MAX",
    "bytes of the messages that wait until the program fetches them (`zmqnet_take()`); overhead charged for each":
        "ZN_QUEUED_BYTES_MAX B, ZN_QUEUED_MESSAGE_BYTES B",
    "diagnostic records that a program has not taken from its queue": "ZN_QUEUED_RECORDS_MAX",
    "replicas that keep an ordered log": "ZN_RAFT_MEMBERS_MAX",
    "ordered logs of a node (the next seven rows apply to each log)": "ZN_RAFT_LOGS_MAX",
    "entries of an ordered log in memory; their bytes":
        "ZN_RAFT_LOG_ENTRIES_MAX, ZN_RAFT_LOG_BYTES_MAX B",
    "entries in one message of the log; their bytes":
        "ZN_RAFT_MESSAGE_ENTRIES_MAX, ZN_RAFT_MESSAGE_BYTES_MAX B",
    "open appends plus open reads of a log, at one replica; the bodies of the appends":
        "ZN_RAFT_APPENDS_MAX, ZN_RAFT_APPEND_BYTES_MAX B",
    "commands that wait for room at the leader; their bodies":
        "ZN_ADMISSION_ITEMS_MAX, ZN_ADMISSION_BYTES_MAX B",
    "bytes of the open appends and reads of clients; minimum charged for each append or read":
        "ZN_RAFT_CLIENT_BYTES_MAX B, ZN_RAFT_CLIENT_APPEND_BYTES B",
    "answers of the log, kept for repeats; their bytes":
        "ZN_RAFT_ANSWERS_MAX, ZN_RAFT_ANSWER_BYTES_MAX B",
    "segments of the WAL": "ZN_WAL_SEGMENTS_MAX",
    "output of `serve` that nobody reads": "ZN_SPOOL_MAX B",
    "body in a line of `serve`; with `--json`": "ZN_PRINTED_MAX B, ZN_PRINTED_JSON_MAX B",
    "connections of `serve --http`": "ZN_HTTP_CONNECTIONS_MAX",
    "bodies of all open HTTP requests, together": "ZN_HTTP_BODIES_MAX B",
    "metrics that the program adds to HTTP": "ZN_HTTP_NUMBERS_MAX",
}

# Follow from other numbers, or bound no memory that others can make a replica use.
UNTOLD = {"ZN_ENDPOINT_MAX", "ZN_MESSAGE_HEAD_MAX", "ZN_DELIVERY_HEAD_MAX", "ZN_STATUS_COUNTERS_MAX",
          "ZN_SEARCH_MAX", "ZN_EXPECTED_MAX", "ZN_FILES_MAX", "ZN_FLUSH_BYTES_MAX", "ZN_HTTP_EVENTS_MAX",
          "ZN_HTTP_ARGUMENTS_MAX", "ZN_CHUNK_BYTES_MAX", "ZN_TIMEOUTS_MAX", "ZN_RAFT_PEERS_MAX",
          "ZN_NAME_LIST_MAX", "ZN_LOG_HINTS_MAX"}


def defined():
    """{name: text} of the numbers defined in the headers."""
    text = re.sub(r"/\*.*?\*/", "", HEADER + LIMITS.replace("\\\n", ""), flags=re.S)
    return dict(re.findall(r"^[ ]*#define (ZN_\w+|ZMQNET_\w+)[ ]+(\S.*?)[ ]*$", text, re.M))


def number(name, texts=defined()):
    text = re.sub(r"\b(\d+)u?l?l?\b", r"\1", texts[name])
    return eval(re.sub(r"ZN_\w+", lambda match: str(number(match[0])), text))  # noqa: S307


def as_documented(spec):
    """`NAME unit` in the form of the page."""
    name, _, unit = spec.partition(" ")
    value = number(name)
    if unit == "B" and value % (1 << 20) == 0:
        value, unit = value >> 20, "MiB"
    elif unit == "B" and value % (1 << 10) == 0:
        value, unit = value >> 10, "KiB"
    elif unit == "ms":
        value //= number("ZN_MS")
    elif unit == "s":
        value //= number("ZN_SECOND")
    return f"{value} {unit}".rstrip()


def test_the_table_has_the_numbers_of_the_code():
    table = dict(re.findall(r"^\| (.+?) \| (.*) \|$", SECTION, re.M))
    told = {what: re.findall(r"\b\d+\b(?: (?:B|KiB|MiB|ms|s)\b)?", rest)
            for what, rest in table.items() if what != "maximum"}
    assert told == {what: [as_documented(spec) for spec in specs.split(", ") if spec]
                    for what, specs in ROWS.items()}


def test_the_table_lists_every_maximum():
    """Without the maxima of `bench`."""
    known = set(re.findall(r"ZN_\w+_MAX\b", " ".join(ROWS.values()))) | UNTOLD
    assert {name for name in re.findall(r"^#define (ZN_\w+_MAX)\b", LIMITS, re.M)
            if not name.startswith("ZN_BENCH_")} == known


def test_the_page_states_the_memory_of_all_tables():
    once = ("CALL", "SERVED", "COMMAND", "CLIENT", "QUEUED", "RAFT_LOG", "RAFT_CLIENT", "RAFT_ANSWER",
            "RAFT_APPEND", "ADMISSION")
    for_each_other = ("QUEUE", "UNSENT", "QUEUE")  # messages, written bytes, messages of the log
    total = sum(number(f"ZN_{table}_BYTES_MAX") for table in once + 2 * for_each_other)
    assert f"all tables full would take {round(total / (1 << 30))} GiB" in SECTION


def test_the_examples_of_the_wire_are_golden_bytes():
    told = re.findall(r"^[0-9a-f]{40,}$", (env.ROOT / "docs" / "reference" / "wire.md").read_text(), re.M)
    golden = (env.ROOT / "tests" / "unit" / "wire" / "wire_driver.c").read_text().replace('"\n     "', "")
    assert told and [line for line in told if f'"{line}"' not in golden] == []
