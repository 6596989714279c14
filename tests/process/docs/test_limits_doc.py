# SPDX-License-Identifier: MIT
"""docs/reference/limits.md lists every maximum of the limits.h files with the right value, and wire.md has the right bytes."""

import re
import time

import pytest

from support import env

SOURCES = [
    *env.ROOT.glob("src/**/limits.h"),
    env.ROOT / "src/base/units.h",
    env.ROOT / "src/disk/files/bootstrap_record.h",
    env.ROOT / "src/mesh/curve/pair.h",
    env.ROOT / "src/mesh/wire/exposure.h",
]
LIMITS = "".join(path.read_text() for path in SOURCES)
HEADER = "".join(
    (env.ROOT / "include" / name).read_text()
    for name in (
        "zmqnet.h",
        "zmqnet_raft.h",
        "zmqnet_txn.h",
        "zmqnet_service.h",
        "zmqnet_cluster.h",
    )
)
PAGE = (env.ROOT / "docs" / "reference" / "limits.md").read_text()
PROSE = " ".join(PAGE.split())
TABLES = PAGE.partition("\n## Quotas")[0]

# The numbers of each row of the table, by its first cell.
ROWS = {
    "replicas in a peers file": "ZN_REPLICAS_MAX",
    "clients with a key in a peers file": "ZN_KEYED_CLIENTS_MAX",
    "name of a replica": "ZN_NAME_MAX B",
    "host name": "ZN_HOST_MAX B",
    "size of a peers file": "ZN_PEERS_FILE_MAX B",
    "body of a message, unless the program sets `message_max`": "ZMQNET_MESSAGE_MAX B",
    "`message_max` of a replica": "ZN_MESSAGE_MAX_MAX B",
    "`message_max` of a client": "ZN_CLIENT_MESSAGE_MAX_MAX B",
    "all replies in one receipt": "ZN_CLIENT_MESSAGE_MAX_MAX B",
    "ZeroMQ envelope, with routing id and delimiter": "ZN_ENVELOPE_FRAMES_MAX, ZN_ENVELOPE_BYTES_MAX B",
    "fields in one incoming message": "ZN_MESSAGE_FIELDS_MAX",
    "rows about the functions of services in one status": "ZN_STATUS_FUNCTIONS_MAX",
    "open channels of a node, excluding channel 0": "ZN_CHANNELS_MAX",
    "logs of a node": "ZN_RAFT_LOGS_MAX",
    "problems in a health report": "ZN_HEALTH_PROBLEMS_MAX",
    "logs in a data directory, open or not": "ZN_DATADIR_LOGS_MAX",
    "name of a function": "ZN_FUNCTION_NAME_MAX B",
    "functions of a service": "ZMQNET_FUNCTIONS_MAX",
    "key of a timer, or an idempotency key": "ZN_WORK_KEY_MAX B",
    "running tasks that hold a key which contains no task id, in C": "ZN_KEY_CANDIDATES_MAX",
    "body of a timer or a task": "ZN_WORK_BODY_MAX B",
    "characters in the error of an attempt": "ZN_WORK_ERROR_MAX",
    "failed attempts of an item": "ZN_WORK_ATTEMPTS, ZN_WORK_ATTEMPTS_MAX",
    "lost attempts of an item in a row": "ZN_LOSSES_OF_CULPRIT",
    "running attempts of one task": "ZN_TASK_CONCURRENCY, ZN_TASK_CONCURRENCY_MAX",
    "running attempts of all tasks": "ZN_TASKS_RUNNING_MAX",
    "services in one process that note their running function": "ZN_MAPPINGS_MAX",
    "errors of attempts beyond the size limit of the store": "ZN_CORE_RESERVE_BYTES B",
    "number of a migration": "ZN_DATA_VERSION_MAX",
    "name of a release": "ZN_RELEASE_ID_MAX B",
    "indexes of a release": "ZN_RELEASE_INDEXES_MAX",
    "indexes of all running releases": "ZN_INDEXES_MAX",
    "releases whose failed migrations are remembered": "ZN_FAILED_RELEASES_MAX",
    "replicas that store a log": "ZN_RAFT_MEMBERS_MAX",
    "size of an entry": "ZMQNET_ENTRY_MAX B",
    "size of the reply to an entry": "ZMQNET_ENTRY_MAX B",
    "entries in memory": "ZN_RAFT_LOG_ENTRIES_MAX, ZN_RAFT_LOG_BYTES_MAX B",
    "entries in memory, including one for each successive leader that has committed nothing": "ZN_RAFT_LOG_CELLS_MAX",
    "events of a log waiting for `on_event`": "ZN_RAFT_EVENTS_MAX",
    "pending appends and reads at one replica": "ZN_RAFT_APPENDS_MAX, ZN_RAFT_APPEND_BYTES_MAX B",
    "pending appends and reads of clients": "ZN_RAFT_CLIENT_BYTES_MAX B, ZN_RAFT_CLIENT_APPEND_BYTES B",
    "pending queries of clients": "ZN_QUERY_BYTES_MAX B, ZN_RAFT_CLIENT_APPEND_BYTES B",
    "appends waiting for admission at the leader": "ZN_ADMISSION_ITEMS_MAX, ZN_ADMISSION_BYTES_MAX B",
    "appends of a client in one batch": "ZN_BATCH_APPENDS_MAX, ZN_BATCH_BYTES_MAX B",
    "blocking queries held by a log, or pending at a calling node": "ZN_HELD_QUERIES_MAX, ZN_HELD_BYTES_MAX B",
    "calls in flight from a stateless replica to the members": "ZN_FORWARDED_MAX, ZN_FORWARDED_BYTES_MAX B",
    "owners that take turns in one queue": "ZN_FAIR_OWNERS_MAX",
    "revoked keys that a replica remembers": "ZN_REVOKED_KEYS_MAX",
    "results in client sessions": "ZN_RAFT_ANSWERS_MAX, ZN_RAFT_ANSWER_BYTES_MAX B",
    "ranges of confirmed appends in a client session": "ZN_RANGES_MAX",
    "processes that crash while they have one call": "ZN_CRASHES_MAX",
    "crashed processes that a node remembers": "ZN_CRASHED_PROCESSES_MAX",
    "failed calls whose crashes count for a repeat": "ZN_REMEMBERED_EXPOSURES_MAX, ZN_EXPOSURE_KEEP_US s",
    "calls that a client sends one at a time after a crash": "ZN_ISOLATED_CALLS_MAX",
    "backups that a replica sends at a time": "ZN_RAFT_BACKUPS_MAX",
    "interval of scheduled backups": "ZN_BACKUPS_INTERVAL_S_MAX days",
    "scheduled backups that a replica keeps": "ZN_BACKUPS_KEEP_MAX",
    "failed attempts of a scheduled backup": "ZN_BACKUP_FAILURES_MAX, ZN_BACKUP_RETRY_US s, ZN_BACKUP_RETRY_US_MAX s",
    "delay of a scheduled backup": "ZN_BACKUP_LATE_US_MIN s, ZN_BACKUP_LATE_US_MAX s",
    "silence of the directory of scheduled backups": "ZN_BACKUP_SILENCE_US s",
    "search of the directory of scheduled backups, at a start without data": "ZN_BACKUP_SEARCH_US s",
    "wait for a scheduled backup when its log is closed": "ZN_BACKUP_CLEANUP_US s",
    "unapplied entries in a backup taken without a leader": "ZN_RAFT_BACKUP_TAIL_BYTES_MAX B",
    "ancestors that a restored log records": "ZN_ANCESTORS_MAX",
    "chunks of backups waiting for the disk": "ZN_RAFT_BACKUP_CHUNKS_MAX",
    "entries in one AppendEntries message": "ZN_RAFT_MESSAGE_ENTRIES_MAX, ZN_RAFT_MESSAGE_BYTES_MAX B",
    "Raft messages queued for one replica": "ZN_QUEUE_BYTES_MAX B",
    "memory block shared by small entries": "ZN_RAFT_BLOCK_BYTES_MAX B, ZN_RAFT_SHARED_BODY_BYTES_MAX B",
    "received snapshot chunks waiting for the disk, per log": "ZN_RAFT_UNWRITTEN_CHUNKS_MAX",
    "received snapshot chunks waiting for the disk, per node": "ZN_UNWRITTEN_BYTES_MAX B",
    "WAL segments": "ZN_WAL_SEGMENTS_MAX",
    "files of entries moved out of the WAL, per log": "ZN_WAL_SEGMENTS_MAX",
    "recorded checksums in one WAL record": "ZN_RECORD_CHECKSUMS_MAX",
    "recorded checksums in memory during a replay": "ZN_REPLAY_CHECKSUMS_MAX",
    "entries read from the WAL at a time, for a replay or a follower": "ZN_WAL_READ_ENTRIES_MAX",
    "key of a record": "ZMQNET_RECORD_KEY_MAX B",
    "value of a record": "ZMQNET_RECORD_VALUE_MAX B",
    "all writes of one transaction": "ZMQNET_TXN_MAX B",
    "reply of `execute`": "ZMQNET_ENTRY_MAX B",
    "requests in one round": "ZN_ROUND_REQUESTS_MAX",
    "uncommitted entries of a large transaction": "ZN_STAGED_IN_FLIGHT_MAX",
    "key ranges that a blocking query remembers": "ZN_READ_SET_RANGES_MAX",
    "series of queries, or of the entries of a hand-written state machine": "ZN_APPLIER_SLICE_US ms",
    "series of commands": "ZN_APPLIER_SLICE_US ms, ZN_ROUND_SLICE_MAX_US ms",
    "series of watches": "ZN_WATCH_SLICE_US ms",
    "shards of all logs": "ZN_SHARDS_MAX",
    "members of a shard": "ZN_SHARD_REPLICAS_MAX",
    "name of a sharded log": "ZN_SHARDED_NAME_MAX B",
    "shards of a log that a replica receives at a time": "ZN_SHARD_JOINS_MAX",
    "threads or child processes that save shards at a time": "ZN_SHARD_SNAPSHOTS_MAX",
    "shards that load a snapshot at a time": "ZN_SHARD_LOADS_MAX",
    "shards waiting for a `fork()`, or being saved by a child process": "ZN_FORK_SHARDS_MAX",
    "results in the client sessions of one shard": "ZN_SHARD_ANSWERS_MAX, ZN_SHARD_ANSWER_BYTES_MAX B",
    "results in the client sessions of all shards of a log": "ZN_SHARDS_ANSWERS_MAX, ZN_SHARDS_ANSWER_BYTES_MAX B",
    "blocking queries held by one shard": "ZN_SHARD_HELD_QUERIES_MAX",
    "slots for blocking queries in all shards of a log": "ZN_SHARDS_HELD_QUERIES_MAX",
    "machines removed from the peers file that a sharded log still needs": "ZN_SHARD_UNLISTED_MAX",
    "threads for the file operations of shards": "ZN_FILE_THREADS_MAX",
    "machines of a managed cluster": "ZN_MACHINES_MAX",
    "machines that vote, unless their invitations name a role": "ZN_DEFAULT_VOTERS",
    "logs of which a machine knows, including closed ones": "ZN_CATALOG_MAX",
    "epochs of clones that a machine has rejected": "ZN_REJECTED_EPOCHS_MAX",
    "open invitations": "ZN_INVITATIONS_MAX",
    "buffer for a token": "ZMQNET_TOKEN_MAX B",
    "addresses in a token": "ZN_TOKEN_CONTACTS_MAX",
    "addresses in one `meet`": "ZN_MEET_ADDRESSES_MAX",
    "addresses of machines waiting to be tried": "ZN_CANDIDATES_MAX",
    "retired keys that a cluster remembers": "ZN_RETIRED_KEYS_MAX",
    "former keys to which a machine answers": "ZN_FORMER_KEYS_MAX",
    "epochs that a cluster remembers": "ZN_EPOCHS_MAX",
    "requests waiting for the thread of a machine": "ZN_CLUSTER_QUEUE_MAX",
    "size of a request to a machine": "ZN_CLUSTER_REQUEST_MAX B",
    "calls in the request table": "ZN_CALLS_MAX",
    "bodies and replies in the request table": "ZN_CALL_BYTES_MAX B",
    "requests in the dedup table": "ZN_SERVED_MAX",
    "replies in the dedup table": "ZN_SERVED_BYTES_MAX B",
    "callers in the dedup table": "ZN_ORIGINS_MAX, ZN_ORIGIN_KEEP_US s",
    "requests queued for a peer": "ZN_QUEUE_MESSAGES_MAX",
    "bytes of requests queued for a peer": "ZN_QUEUE_BYTES_MAX B",
    "requests in flight to a peer, excluding queries of a log": "ZN_INFLIGHT_MESSAGES_MAX, ZN_FAR_US ms",
    "calls that other threads have queued for the event loop": "ZN_COMMANDS_MAX",
    "bytes of calls and answers queued for the event loop": "ZN_COMMAND_BYTES_MAX B",
    "messages waiting for `zmqnet_take()`": "ZN_QUEUED_BYTES_MAX B, ZN_QUEUED_MESSAGE_BYTES B",
    "log lines waiting for `zmqnet_take()`": "ZN_QUEUED_LOG_LINES_MAX",
    "steps kept for `zmqnet trace`": "ZN_TRACE_MAX, ZN_STEPS_MAX",
    "client connections": "ZN_CLIENTS_MAX",
    "unauthenticated connections": "ZN_UNAUTHENTICATED_MAX",
    "unauthenticated connections, if keys are required": "ZN_UNAUTHENTICATED_CURVE_MAX",
    "connection slots reserved for replicas": "ZN_REPLICA_CONNS_MAX",
    "buffers of all clients": "ZN_CLIENT_BYTES_MAX B, ZN_CLIENT_QUOTA_BYTES B",
    "replies that a client has not read": "ZN_UNREAD_BYTES_MAX B",
    "unsent bytes for one replica, excluding long bodies": "ZN_UNSENT_BYTES_MAX B",
    "envelopes of the unanswered messages of one connection": "ZN_ENVELOPES_BYTES B",
    "bytes read from a replica in one turn": "ZN_READ_BYTES B",
    "bytes read from any other connection in one turn": "ZN_READ_CLIENT_BYTES B",
    "connections that a replica relays for tools": "ZN_RELAYS_MAX",
    "addresses of one host name": "ZN_ADDRESSES_MAX",
    "connections accepted in one turn": "ZN_ACCEPTS_MAX",
    "remembered path MTU black holes": "ZN_SMALL_PATHS_MAX",
    "messages that wait for `serve` to print them": "ZN_UNPRINTED_MAX B",
    "unread log lines of `serve`": "ZN_SPOOL_MAX B",
    "levels of JSON in an exported record": "ZN_EXPORT_DEPTH_MAX",
    "columns for the keys and fields of a table in SQL": "ZN_EXPORT_COLUMNS_MAX",
    "name of a field that gets a column": "ZN_EXPORT_NAME_MAX B",
    "nested value in a column, with its defaults": "ZN_EXPORT_NESTED_MAX B",
    "a SQL query and its values, on standard input or from a package": "ZN_SQL_INPUT_MAX B",
    "warnings of an export or a SQL query": "ZN_EXPORT_WARNINGS_MAX",
    "digits on each side of the point in a sum": "ZN_SUM_DIGITS_MAX",
    "HTTP connections": "ZN_HTTP_CONNECTIONS_MAX",
    "a token for HTTP": "ZN_HTTP_TOKEN_MIN, ZN_HTTP_TOKEN_MAX",
    "bodies of all pending HTTP requests": "ZN_HTTP_BODIES_MAX B",
    "metrics that the program adds": "ZN_HTTP_NUMBERS_MAX",
    "text of the program's metrics with labels": "ZN_HTTP_METRICS_BYTES_MAX B",
}

# Follow from other numbers, or bound no memory that others can make a replica use.
UNTOLD = {
    "ZN_GENERATION_MAX",
    "ZN_RAFT_INDEX_MAX",
    "ZN_RAFT_START_INDEX_MAX",
    "ZN_RAFT_TERM_MAX",
    "ZN_RAFT_MEMBER_ID_MAX",
    "ZN_ENDPOINT_MAX",
    "ZN_MESSAGE_HEAD_MAX",
    "ZN_DELIVERY_HEAD_MAX",
    "ZN_STATUS_COUNTERS_MAX",
    "ZN_FDS_MAX",
    "ZN_SEARCH_MAX",
    "ZN_JOIN_SEARCH_MAX",
    "ZN_BUNDLED_BYTES_MAX",
    "ZN_RING_WRITES_MAX",
    "ZN_APPLIER_BATCH_ENTRY_NS_MAX",
    "ZN_EXPECTED_MAX",
    "ZN_FILES_MAX",
    "ZN_BACKUPS_LISTED_MAX",
    "ZN_FLUSH_BYTES_MAX",
    "ZN_HTTP_EVENTS_MAX",
    "ZN_HTTP_ARGUMENTS_MAX",
    "ZN_CHUNK_BYTES_MAX",
    "ZN_TIMEOUTS_MAX",
    "ZN_RAFT_PEERS_MAX",
    "ZN_NAME_LIST_MAX",
    "ZN_LOG_HINTS_MAX",
    "ZN_RAFT_CALLS_MAX",
    "ZN_ADMISSION_PROPOSERS_MAX",
    "ZN_SNAPSHOTS_IN_USE_MAX",
    "ZN_LOGSTORE_COMPLETIONS_MAX",
    "ZN_GROUPS_MAX",
    "ZN_RAFT_ENTRY_BYTES_MAX",
    "ZN_DOCUMENT_VERSION_MAX",
}


def defined():
    """{name: text} of the numbers defined in the headers."""
    text = re.sub(r"/\*.*?\*/", "", HEADER + LIMITS.replace("\\\n", ""), flags=re.S)
    text = re.sub(r"^constexpr \w+ (\w+) = (.*);", r"#define \1 \2", text, flags=re.M)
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
    elif unit == "days":
        value //= 24 * 3600
    return f"{value} {unit}".rstrip()


@pytest.mark.quick
def test_the_table_has_the_numbers_of_the_code():
    table = dict(re.findall(r"^\| (.+?) \| (.*) \|$", TABLES, re.M))
    told = {
        what: re.findall(r"\b\d+\b(?: (?:B|KiB|MiB|ms|s|days)\b)?", rest)
        for what, rest in table.items()
        if what != "maximum"
    }
    assert told == {
        what: [as_documented(spec) for spec in specs.split(", ") if spec]
        for what, specs in ROWS.items()
    }


def test_the_table_lists_every_maximum():
    """Without the maxima of `bench`."""
    known = set(re.findall(r"ZN_\w+_MAX\b", " ".join(ROWS.values()))) | UNTOLD
    assert {
        name
        for name in re.findall(r"^(?:#define|constexpr \w+) (ZN_\w+_MAX)\b", LIMITS, re.M)
        if not name.startswith("ZN_BENCH_")
    } == known


def test_the_page_states_the_memory_of_all_tables():
    once = (
        "CALL",
        "SERVED",
        "COMMAND",
        "CLIENT",
        "QUEUED",
        "RAFT_LOG",
        "RAFT_CLIENT",
        "RAFT_ANSWER",
        "RAFT_APPEND",
        "ADMISSION",
        "HELD",
        "HELD",
    )
    for_each_other = ("QUEUE", "UNSENT", "QUEUE")  # messages, written bytes, messages of the log
    total = sum(number(f"ZN_{table}_BYTES_MAX") for table in once + 2 * for_each_other)
    assert f"all tables full would take {round(total / (1 << 30))} GiB" in PROSE


def test_the_page_states_the_totals_for_many_shards():
    section = PAGE.partition("\n## Totals for many shards")[2].partition("\n## ")[0]
    totals = dict(re.findall(r"^\| (.+?) \|.*?\| [^|]*?(\d+) MiB", section, re.M))
    shards, chunk = number("ZN_SHARDS_MAX"), number("ZN_RAFT_MESSAGE_BYTES_MAX")
    table_mib = int(re.search(r"Excluding the replies, the table uses at most (\d+) MiB", PROSE)[1])
    assert {table: int(mib) << 20 for table, mib in totals.items()} == {
        "results in client sessions": (table_mib << 20)
        * number("ZN_SHARDS_ANSWERS_MAX")
        // number("ZN_RAFT_ANSWERS_MAX"),
        "replies in client sessions": number("ZN_SHARDS_ANSWER_BYTES_MAX"),
        "oversized replies": shards * number("ZMQNET_ENTRY_MAX"),
        "blocking queries": number("ZN_HELD_BYTES_MAX"),
        "pending appends and reads of clients": number("ZN_RAFT_CLIENT_BYTES_MAX") * 5 // 4,
        "all pending appends and reads": (
            number("ZN_RAFT_APPEND_BYTES_MAX") + number("ZN_RAFT_CLIENT_BYTES_MAX")
        )
        * 5
        // 4,
        "entries in memory": 3 * number("ZN_RAFT_LOG_BYTES_MAX"),
        "checksums of recent entries": shards * 8 * number("ZN_SHARD_CHECKSUMS_KEPT"),
        "snapshot chunks waiting for the disk": number("ZN_UNWRITTEN_BYTES_MAX") + shards * chunk,
        "snapshot chunks that a leader reads": shards * chunk,
    }


def test_the_page_states_the_limits_of_timers_and_idempotency_keys():
    limits = dict(re.findall(r"\.(\w+) = ([^,]+),", LIMITS))
    assert limits["backoff_max_us"] == "ZN_HOUR" and "ZN_KEY_LIFETIME_US = 24 * ZN_HOUR;" in LIMITS
    assert "is at most an hour. An idempotency key is kept for 24 hours" in PROSE
    assert defined()["ZN_WORK_TIME_MAX_US"] == "((UINT64_C(1) << 53) - 1)"
    assert f"due before the year {time.gmtime(2**53 // 10**6).tm_year}" in PROSE


def test_the_limits_of_services_are_those_of_both_packages():
    def constant(module, name, languages=("python", "node")):
        paths = {
            "python": f"python/zmqnet/service/{module}.py",
            "node": f"node/service/{module}.js",
        }
        sources = [(env.ROOT / "sdk" / paths[language]).read_text() for language in languages]
        (value,) = {
            eval(re.search(rf"\b{name} = ([\d_.< ]+)", source)[1]) for source in sources
        }  # noqa: S307
        return value

    def seconds(module, name):
        value = constant(module, f"{name}_SECONDS", ["python"])
        assert constant(module, f"{name}_MS", ["node"]) == 1000 * value
        return value

    run_seconds = seconds("opening", "RUN_TIMEOUT")
    (timer_seconds,) = {
        constant("executor", "TIMER_SECONDS", ["python"]),
        constant("deadline", "BLOCKING_MS_MAX", ["node"]) / 1000,
    }
    section = PAGE.partition("\n## A service in Python or Node.js")[2].partition("\n## ")[0]
    assert re.findall(r"^\| .+? \| (.*\d.*) \| .* \|$", section, re.M) == [
        as_documented("ZMQNET_RECORD_VALUE_MAX B"),
        f"about {as_documented('ZMQNET_RECORD_KEY_MAX B')}",
        f"about {constant('values', 'DEPTH_MAX', ['node'])}",
        f"`run_timeout`: {run_seconds:g} s by default, at most "
        f"{number('ZMQNET_TIMEOUT_MAX_MS') // 1000} s. A command also has its caller's timeout",
        f"`run_timeout` and another {seconds('deadline', 'GRACE'):g} s",
        f"{constant('deadline', 'QUARANTINE_QUERIES_MAX'):,}",
        f"{constant('values', 'COLLISION_SECONDS_MAX', ['python']):g} s",
        f"{timer_seconds:g} s",
        f"{constant('methods', 'KEY_MAX', ['python'])} characters",
        f"{constant('catalog', 'BATCH_RECORDS_MAX'):,}, or {1000 * seconds('catalog', 'BATCH'):g} ms of work",
        f"{constant('definition', 'SCHEMA_BYTES_MAX') >> 10} KiB",
    ]
    assert (
        f"a warning once it reaches {constant('state', 'LARGE_FIELD_BYTES') >> 10} KiB" in section
    )


def test_the_examples_of_the_wire_are_golden_bytes():
    told = re.findall(
        r"^[0-9a-f]{40,}$", (env.ROOT / "docs" / "reference" / "wire.md").read_text(), re.M
    )
    golden = (env.ROOT / "tests/unit/mesh/wire/wire_driver.c").read_text().replace('"\n     "', "")
    assert told and [line for line in told if f'"{line}"' not in golden] == []


def test_the_page_states_the_sizes_for_small_machines():
    in_page_order = """ENTRIES APPENDS ADMISSION CLIENT_CALLS CLIENT_QUERIES HELD_QUERIES
        FORWARDED UNWRITTEN_CHUNKS WAL_RECORD REQUEST_TABLE DEDUP_TABLE PEER_QUEUE
        UNSENT CLIENT_BUFFERS CLIENT_ALLOWANCES COMMANDS QUEUED_MESSAGES
        HTTP_BODIES""".split()
    rows = re.findall(r"^#define ZN_SIZE_(\w+) ZN_SCALED\((.+), (\d)\)", LIMITS, re.M)
    scaled = {
        name: (number("size", {"size": size}) >> 20, int(halvings))
        for name, size, halvings in rows
        if not name.endswith("_CHARGE")
    }
    assert scaled.keys() == set(in_page_order)
    sizes = [scaled[name] for name in in_page_order]
    section = (env.ROOT / "docs/reference/limits.md").read_text().partition("### Small machines")[2]
    assert re.findall(r"\| (\d+) MiB \| (\d+) MiB \|", section) == [
        (str(mib), str(mib >> n)) for mib, n in sizes
    ]
