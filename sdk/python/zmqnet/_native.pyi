# SPDX-License-Identifier: MIT
"""The extension module, whose source is in sdk/python/native. The headers in include/ describe the
functions behind it. An `int` result is the library's status, unless a comment says otherwise."""

import array
from collections.abc import Callable
from typing import Any, final

type Name = str | bytes | None
type Fields = dict[str, Any]  # the fields of one of the package's dataclasses
type Outcome = tuple[int, str]  # a status, and the text of a failure
# The kind, the status or log level, the number of the call or channel, and the value. The value is
# None if memory was short.
type Item = tuple[int, int, int, Any]
# The fields of zmqnet.service.release.Report.
type Report = tuple[int, bool, bool, bool, bool, bool, str]

VERSION: str

# The constants of the headers, without "ZMQNET_", and further kinds of items.
ATTEMPTS_MAX: int
AUTHORITY_OPERATOR: int
AUTHORITY_ORDINARY: int
AUTHORITY_TASK: int
AUTHORITY_TIMER: int
CANNOT_APPLY: int
CAUSE_CRASHED: int
CAUSE_LEGACY: int
CAUSE_MESH: int
CAUSE_NO_RIGHT: int
CAUSE_REMOVED: int
CAUSE_STRANGER: int
CAUSE_TOO_OLD: int
CHANNEL_MAX: int
CHANNEL_REPLICAS: int
CLUSTER_TIMEOUT_MS: int
CODE_MAYBE_DONE: int
CODE_TRY_ANOTHER: int
EABORTED: int
EADDR: int
EADDRINUSE: int
EAPPLY: int
ECLASH: int
ECLOSED: int
ECLUSTER: int
ECONFIG: int
ECONFLICT: int
EDEADLK: int
EDIVERGED: int
EFULL: int
EHASDATA: int
EHELLO: int
EINCARNATION: int
EINVAL: int
ENEVERSENT: int
ENOFILE: int
ENOLEADER: int
ENOLOG: int
ENOMEM: int
ENOPEER: int
ENOQUORUM: int
ENOSPACE: int
ENTRY_MAX: int
EPROTO: int
EREFUSED: int
EREOPEN: int
EREPLY: int
ESECURITY: int
ESTATE: int
ESYSTEM: int
ETOOBIG: int
ETOOOLD: int
EUNCHANGED: int
EUNKNOWN: int
ITEM_DELIVERY: int
ITEM_EVENT: int
FUNCTION_COMMAND: int
FUNCTION_QUERY: int
FUNCTION_TASK: int
ITEM_LOG_LINE: int
ITEM_MESSAGE: int
ITEM_NO_STATUS: int
ITEM_RECEIPT: int
ITEM_RESULT: int
ITEM_STATUS: int
LATER: int
LEVEL_DEBUG: int
LEVEL_ERROR: int
LEVEL_INFO: int
MESSAGE_MAX: int
NO_SNAPSHOT: int
CONDITION_IMPORTING: int
CONDITION_QUERY_SUSPENDED: int
QUEUE_MESSAGES: int
QUEUE_RESULTS: int
QUORUM_ALL: int
QUORUM_MAJORITY: int
RECORD_KEY_MAX: int
RECORD_VALUE_MAX: int
TIMEOUT_MAX_MS: int
TIMEOUT_MS: int

def error_name(code: int, /) -> str: ...
def error_text(code: int, /) -> str: ...
def cause_text(cause: int, /) -> str: ...
def is_outage(status: int, why: str, /) -> bool: ...
def counter_text(name: str, /) -> str: ...
def in_callback() -> bool: ...
def save_version() -> int: ...

# ---- threads.c ----

def raise_in_thread(thread: int, exception: type[BaseException] | None, /) -> None:
    """None withdraws an exception that has not been raised yet."""

def abort_overdue() -> None: ...
def set_flag(flag: array.array[int], /) -> None: ...
def await_flag(flag: array.array[int], seconds: float, /) -> None:
    """Waits until the flag is set, and clears it. May also return early."""

@final
class CpuFuse:
    def __new__(cls, seconds: int, /) -> CpuFuse: ...
    def arm(self, now: float, /) -> None:
        """Counts the time of the calling thread. `now` is time.monotonic()."""
    def disarm(self) -> None: ...
    def close(self) -> None: ...

# ---- peers.c ----

@final
class PeersFile:
    def fields(self) -> Fields: ...
    def role(self, log: str, name: str, /) -> str: ...
    def shards(self, log: str, /) -> int: ...

def peers_load(path: Name, /) -> tuple[int, PeersFile | None, list[str]]: ...
def peers_parse(text: bytes, /) -> tuple[int, PeersFile | None, list[str]]: ...
def shard_of(key: bytes, shards: int, /) -> int: ...
def keys_init(peers: Name, directory: Name, /) -> Outcome: ...
def key_new(path: Name, /) -> Outcome:
    """On success, the text is the public key."""

# ---- stream.c and txn.c ----

@final
class Stream:
    def readinto(self, buffer: Any, /) -> int: ...
    def write(self, buffer: Any, /) -> int: ...
    def seek(self, offset: int, whence: int, /) -> int: ...
    def tell(self) -> int: ...

class WriteFailed(Exception):
    status: int

@final
class Scan:
    def __iter__(self) -> Scan: ...
    def __next__(self) -> tuple[bytes, bytes]: ...

@final
class Txn:
    """A Store, as service/store.py describes it."""

    def lend(self) -> None:
        """Offers the transaction to the first thread that calls borrow()."""
    def borrow(self) -> None: ...
    def take_back(self) -> None:
        """Afterwards the borrower can no longer use the transaction."""
    def get(self, key: bytes, /) -> bytes | None: ...
    def scan(self, low: bytes, high: bytes, reverse: bool = False, /) -> Scan: ...
    def count(self, low: bytes, high: bytes, /) -> int: ...
    def size(self) -> int:
        """The bytes of all records, as the size limit counts them."""
    def put(self, key: bytes, value: bytes, /) -> None: ...
    def delete(self, key: bytes, /) -> None: ...
    def authority(self) -> int: ...
    def enter(self, name: str, version: int, since: int, /) -> int:
        """Counts the call under this function. Returns 0, or the code of a refusal."""
    def is_repeat(self, key: str, task: str, spelling: bytes, is_final: bool, /) -> bool:
        """zn_core_is_repeat() of src/service/core/core.h."""
    def set_timer(
        self, key: str | None, delay_us: int, time_us: int, command: str, body: bytes, /
    ) -> None: ...
    def cancel_timer(self, key: str, /) -> bool: ...
    def enqueue(self, task: str, body: bytes, /) -> str: ...
    def request(self, body: bytes, /) -> tuple[int, bytes]:
        """A request of src/service/core/requests.h. Returns its code and its reply."""
    def is_cancelled(self) -> bool:
        """Whether the core has given up the job that uses the transaction. Any thread may ask."""
    def release_replaced(self) -> None:
        """Frees the records that a migration has replaced. No Scan may continue afterwards."""
    def read_work(self, function: str, /) -> dict[bytes, bytes]:
        """In a migration: the bodies of the function's timers and tasks, by their ids."""
    def write_work(self, function: str, new_name: str, bodies: dict[bytes, bytes], converts: bool, /) -> None:
        """Replaces those bodies, and discards the work whose id is not in `bodies`."""

# ---- core.c ----

ATTEMPT_CANCELLED: int
ATTEMPT_DONE: int
ATTEMPT_FAILED: int
ATTEMPT_FAILED_FOR_GOOD: int
ATTEMPT_POSTPONED: int
ORDER_START: int
ORDER_TIME_OUT: int
WORK_ATTEMPTS: int
WORK_ATTEMPTS_MAX: int

@final
class Driver:
    """src/service/driver.h. A function is a struct zmqnet_function, as a tuple. `release` is a
    Release of service/release.py."""

    def __new__(cls, functions: list[Any], release: object, /) -> Driver: ...
    def attach(self, log: Raft, is_paused: bool, sibling: Driver = ..., /) -> Outcome: ...
    def report(self) -> Report: ...
    def start_work(self) -> None: ...
    def take_order(self) -> tuple[int, int, int, int, str, bytes] | None:
        """Blocks. Returns None once the driver is detached."""
    def finish(
        self, number: int, result: int, error: bytes, retry_delay_us: int, retry_at_us: int, /
    ) -> None: ...
    def begin_stop(self) -> None: ...
    def await_stop(self) -> None: ...
    def close(self) -> None:
        """Blocks. The log must be closed. Afterwards only report(), finish() and begin_stop() may
        be called."""
    def detach(self) -> None: ...

@final
class World:
    """The records and the clock of a sandbox. It starts with a copy of `records`."""

    def __new__(cls, time_us: int, records: Txn = ..., /) -> World: ...
    def time_us(self) -> int: ...
    def read(self) -> Txn:
        """A read-only copy of the records, which takes constant time."""
    def set_limit(self, records_bytes_max: int, /) -> None: ...

@final
class Release:
    """One release in a sandbox."""

    def __new__(
        cls, world: World, functions: list[Any], callbacks: dict[str, object], release: object = ..., /
    ) -> Release: ...
    def deploy(self) -> Report: ...
    def call(self, body: bytes, is_command: bool, authority: int, /) -> tuple[int, bytes]: ...
    def advance(self, end_us: int, /) -> Any:
        """Returns None at the end, an order, or (is_of_timer, text) after a failure."""
    def finish(
        self, number: int, result: int, error: bytes, retry_delay_us: int, retry_at_us: int, /
    ) -> None: ...

# ---- items.c, node.c and calls.c ----

def read_receipt(unread: object, /) -> Fields: ...

@final
class Node:
    def open(
        self,
        peers: PeersFile | None,
        *,
        name: Name = None,
        via: Name = None,
        key: Name = None,
        listen: Name = None,
        data_dir: Name = None,
        message_max: int = 0,
        log_level: int = 0,
        stop_snapshot_ms: int = 0,
        has_events: bool = False,
        reload: Callable[[bool], Outcome] | Name = None,
        reload_key: Name = None,
        local_replica: Name = None,
        machine: tuple[bytes, bool, str | None, bool, str | None, bool] = ...,
        beside: bytes = ...,
    ) -> Outcome:
        """`reload` is a function that gets `force`, or the path of the peers file. `machine` opens
        a machine of a managed cluster: (dir, create, join, set_aside, advertise, await_set_up).
        `beside` opens a client of the machine in that directory."""
    def close(self) -> None: ...
    def __bool__(self) -> bool:
        """Whether the node is open."""
    def open_channel(self, channel: int, /) -> int:
        """The channel's messages go to QUEUE_RESULTS."""
    def start(self) -> int: ...
    def fd(self) -> int: ...
    def process(self) -> int: ...
    def stop(self, grace_ms: int, /) -> None: ...
    def take(self, queue: int, waits: bool, /) -> list[Item] | None:
        """Returns None if the node has stopped and the queue is empty."""
    def answer(self, token: int, code: int, reply: bytes, /) -> int: ...
    def name(self) -> str: ...
    def check_cluster(self) -> tuple[int, str, str]:
        """Returns the status, the text of a failure, and the name of the machine's state."""
    def peers(self) -> PeersFile: ...
    def update_peers(self, peers: PeersFile, key: Name, force: bool, /) -> Outcome: ...
    def reload(
        self, peer: Name, force: bool, timeout_ms: int, /
    ) -> tuple[int, str, str, Fields | None]:
        """Returns the status, the text and the cause of a failure, and the replica's Status."""
    def backup(
        self, log: Name, path: Name, timeout_ms: int, is_wanted: Callable[[], bool], /
    ) -> tuple[int, str, int]:
        """Returns the status, the text of a failure, and the index."""
    def health(self, log: Name, timeout_ms: int, /) -> tuple[int, Fields]: ...
    def timings(self, log: str, /) -> tuple[int, Fields]: ...

def broadcast(
    node: Node, body: bytes, options: tuple[int, ...], has_progress: bool, timeout_ms: int, number: int, /
) -> int: ...
def request(
    node: Node, peer: Name, body: bytes, options: tuple[int, ...], timeout_ms: int, number: int, /
) -> int: ...
def submit(
    node: Node, log: Name, body: bytes, key: bytes | None, retry_token: bytes, authority: int, timeout_ms: int, number: int, /
) -> int: ...
def query(
    node: Node, log: Name, body: bytes, key: bytes | None, known_hash: int, authority: int, timeout_ms: int, number: int, /
) -> int: ...
def cancel_query(node: Node, number: int, /) -> int: ...
def status(
    node: Node, peer: Name, is_trace: bool, origin: int, seq: int, timeout_ms: int, number: int, /
) -> int: ...

# ---- log.c and http.c ----

@final
class Raft:
    def open(
        self, node: Node, callbacks: dict[str, object], has_digest: bool, **options: Any
    ) -> Outcome: ...
    def close(self) -> None: ...
    def __bool__(self) -> bool:
        """Whether the log is open, or the shard is still at this replica."""
    def append(self, body: bytes, retry_token: bytes, timeout_ms: int, number: int, /) -> int: ...
    def read(self, reader: Callable[[int, int], None], timeout_ms: int, number: int, /) -> int:
        """The reader gets a status and the number."""
    def answer(self, token: int, code: int, reply: bytes, /) -> int: ...
    def status(self) -> Fields: ...
    def snapshot(self) -> None: ...
    def set_problem(self, text: bytes, cause: int = ..., /) -> None: ...
    def transfer_leadership(self) -> None: ...

@final
class Http:
    def open(self, node: Node, log: Raft | None, address: str, token_file: Name, write_token_file: Name, /) -> Outcome: ...
    def close(self) -> None: ...
    def set_ready(self, is_ready: bool, /) -> None: ...
    def set_number(self, name: str, help: bytes, value: float, /) -> int: ...
    def set_metrics(self, text: bytes, /) -> int: ...
    def log_line(self, level: int, id: bytes, text: bytes, /) -> None: ...

# ---- keys.c and plan.c ----

KEY_NULL: int
KEY_FALSE: int
KEY_TRUE: int
KEY_NUMBER: int
KEY_BYTES: int
KEY_STRING: int
KEY_INSTANT: int
KEY_LOCAL_TIME: int

def key_part(kind: int, value: object, is_descending: bool, /) -> bytes:
    """The data of the part is the value if that is bytes, and otherwise str(value). Raises
    OverflowError for a number that is out of range or malformed."""

def cron_check(
    expression: str, zone: str, offset_at: Callable[[int], int] | None, now_us: int, /
) -> str:
    """Returns why the schedule is refused, or "". `offset_at` is None if the zone is unknown."""

def cron_next_us(expression: str, offset_at: Callable[[int], int], after_us: int, /) -> int: ...

PLAN_OTHER: int
PLAN_PLAIN: int
PLAN_CHOICE: int
PLAN_UUID: int
PLAN_LIST: int
PLAN_DICT: int
PLAN_NULLABLE: int
PLAN_CHECKED: int
PLAN_RECORD: int

@final
class Plan:
    def __new__(cls, kind: int, codec: object, details: tuple[object, ...], /) -> Plan: ...
    def read(self, text: bytes, scope: object, /) -> Any: ...
    def write(self, value: object, scope: object, /) -> bytes: ...

# ---- cluster.c ----

def cluster_create(dir: bytes, timeout_ms: int, /) -> Outcome: ...
def cluster_invite(dir: bytes, timeout_ms: int, role: str | None, /) -> tuple[int, str, str]: ...
def cluster_join(
    dir: bytes, timeout_ms: int, token: str, name: str | None, set_aside: bool, /
) -> Outcome: ...
def cluster_wait(dir: bytes, timeout_ms: int, /) -> Outcome: ...
def cluster_remove(dir: bytes, timeout_ms: int, name: str, is_stolen: bool, /) -> Outcome: ...
def cluster_meet(dir: bytes, timeout_ms: int, addresses: tuple[str, ...], /) -> Outcome: ...
def cluster_rotate(dir: bytes, timeout_ms: int, /) -> Outcome: ...
def cluster_grant(dir: bytes, timeout_ms: int, name: str, right: str, path: bytes, /) -> Outcome: ...
def cluster_revoke(dir: bytes, timeout_ms: int, name: str, /) -> Outcome: ...
def cluster_recover(
    dir: bytes, timeout_ms: int, backup: Name, set_aside: bool, /
) -> tuple[int, str, tuple[bool, int, str, str]]: ...
def cluster_old_copies(
    dir: bytes, timeout_ms: int, to_delete: Name, /
) -> tuple[int, str, list[tuple[str, int, int]]]: ...

# ---- election.c ----

@final
class Election:
    def __new__(cls, is_dedicated: bool, waits: bool, has_token: bool, /) -> Election: ...
    def stand(
        self, directory: bytes, replica: str, services: list[str], code: str, loaded_ns: int, /
    ) -> tuple[int, str]: ...
    def after_fork(self) -> tuple[int, str]: ...
    def has_predecessor(self) -> bool: ...
    def step(
        self,
        status: int,
        program: bytes,
        is_superseded: bool,
        supersedes: bool,
        is_served: bool,
        replica: tuple[bool, bool, bool, str, str, str] = ...,
        /,
    ) -> tuple[str, tuple[int, str], str, bool, bool, bool, bool, bool]: ...
    def withdraw(self) -> None: ...
    def leave(self) -> None: ...

# ---- service.c ----

def find_settings(
    services: list[str],
    is_client: bool,
    peers: bytes | None,
    name: str | None,
    data_dir: bytes | None,
    key_file: bytes | None,
    listen: str | None,
    http: str | None,
    http_token: bytes | None,
    http_write_token: bytes | None,
    join: str | None,
    advertise: str | None,
    set_aside: bool,
    is_dedicated: bool,
) -> tuple[int, str, Any]: ...
def find_log_defaults() -> tuple[int, str, Any]: ...
def dissolve_machine(directory: bytes, /) -> None: ...
def parse_size(text: str, /) -> int: ...
def parse_duration_us(text: str, /) -> int: ...
def check_directory(directory: bytes, services: list[str], /) -> tuple[int, str]: ...
def check_export_path(path: bytes, /) -> tuple[int, str]: ...
def stored_services(directory: bytes, /) -> list[str]: ...
def list_backups(
    directory: bytes, log: str, service_directory: bytes, /
) -> tuple[int, str, list[tuple[str, int, int, int, bool]]]: ...
def default_records_limit() -> int: ...
def read_backup(
    path: bytes, function: Callable[[Txn], object], /
) -> tuple[int, str, str]: ...
