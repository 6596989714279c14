# SPDX-License-Identifier: MIT
"""Starts the replicated logs that `make bench` compares, and ends leaders to measure the pause of writes."""

import collections
import contextlib
import functools
import importlib.util
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request

from bench.services import postgresql
from bench.systems import Failed, cpu_us, optimised_package, resident_bytes

from support import env, kv, ports
from support.mesh import Mesh, peers_text
from support.proc import Proc
from support.wait import wait_until

IN_LOOP, IN_THREAD, CLIENT = "zmqnet, `apply` in the loop", "zmqnet, `apply` in a thread", "zmqnet"
NATS, NATS_UNSYNCED, PYSYNCOBJ = (
    "NATS, `sync_interval: always`",
    "NATS, no sync",
    "PySyncObj, no sync",
)
OURS = (IN_LOOP, IN_THREAD, CLIENT)
# The logs that are compared, by the number of open appends.
EMBEDDED = {
    1: (IN_LOOP, IN_THREAD, "dragonboat", "libraft", PYSYNCOBJ),
    64: (IN_LOOP, IN_THREAD, "dragonboat", "libraft", PYSYNCOBJ),
    4000: (IN_LOOP, IN_THREAD, "dragonboat", "libraft"),
}
CLIENTS = {
    1: (CLIENT, "etcd", NATS, NATS_UNSYNCED),
    64: (CLIENT, "etcd", NATS, NATS_UNSYNCED),
    1000: (CLIENT, "etcd", NATS, NATS_UNSYNCED, IN_LOOP),
}
OFFERED = (
    200,
    500,
    1000,
    2000,
    5000,
    10_000,
    20_000,
    50_000,
    100_000,
    200_000,
    500_000,
    1_000_000,
)  # appends a second
KEEPS_UP = 0.9  # the share of an offered load that a log completes, unless it is saturated
OTHERS = env.ROOT / "bench/log/others"
ENTRY_BYTES = 32  # bench/log/log.h
ENTRY_SIZES = (ENTRY_BYTES, 12_000, 40_000, 300_000, 1_000_000)  # in chunks from 16 KiB on
# Appends a second. Each append finds an idle connection, on which TCP delays acknowledgements.
SPARSE_RATE = 10

Bottleneck = collections.namedtuple("Bottleneck", "apply_us disk_bytes_per_s entry_bytes")
BOTTLENECKS = {
    "slow `apply`": Bottleneck(1000, None, ENTRY_BYTES),
    "slow disk": Bottleneck(0, 16 << 20, 8192),
}
OVERLOAD = 10  # times the best rate
BEST_OPEN = 128  # appends: they keep either bottleneck busy, and none is refused
SAMPLE_SECONDS = 0.5  # of memory

SERVICES = {
    "Python": env.ROOT / "bench/services/log_service.py",
    "Node.js": env.ROOT / "bench/services/log_service.mjs",
}
NODE_ADDON = env.BUILD / "sdk/node/zmqnet.node"
SERVICE_LOADS = ((1, 1), (1, 64), (3, 1), (3, 64))  # replicas, open calls
SERVICE_RECORDS = 200_000
BUSY_OPEN = 64  # open calls beside a busy web server
JOB_SYNCS_MS = (0, 1)  # added to each sync
JOB_QUEUES, JOB_WORKERS = ("zmqnet", "PostgreSQL"), (1, 8, 64)
TRANSACTIONS_IN_FLIGHT = (1, 64, 4000)
RECORDS = 1_000_000
SHARD_COUNTS, SHARDS_IN_FLIGHT = (0, 16, 256), (64, 4000)  # 0: a plain log
NAMES = ("alpha", "bravo", "charlie")
START_SECONDS = 20
GOPATH = pathlib.Path("/usr/share/gocode")  # of Debian's packages
COUNTERS = 6  # of the key-value store, for the pauses
WRITES = 5000  # a second, with a large state
LARGE_SECONDS = 120  # at most until all replicas have saved a large state
SHARDS_SETTLE_SECONDS = 20  # until each shard has its preferred leader, and has quiesced
WAYS = {"kill -9": Mesh.kill, "SIGTERM": Mesh.end}


def missing(log):
    """Why this log cannot be measured here; None: it can. Builds those that are Go modules."""
    if log == "libraft" and not _program("log_raft").exists():
        return "not measured: apt-get install libraft-dev libuv1-dev"
    if log == "etcd" and not shutil.which("etcd"):
        return "not measured: apt-get install etcd-server"
    if log == "etcd" and not (
        shutil.which("go") and (GOPATH / "src/go.etcd.io/etcd/clientv3").exists()
    ):
        return "not measured: install Go, and the package golang-etcd-server-dev"
    if log == "dragonboat" and not _build_go("log_dragonboat", "."):
        return "not measured: bench/log/others/log_dragonboat did not build; it needs Go, and fetches modules"
    if log in (NATS, NATS_UNSYNCED) and not _build_go("log_nats", ".", "tool"):
        return "not measured: bench/log/others/log_nats did not build; it needs Go 1.26, and fetches modules"
    if log == PYSYNCOBJ and not importlib.util.find_spec("pysyncobj"):
        return "not measured: scripts/bootstrap bench"
    if log == "PostgreSQL":
        return postgresql.missing()
    if log == "Node.js" and not NODE_ADDON.exists():
        return f"not measured: scripts/bootstrap, and meson setup --reconfigure {env.BUILD.name}"
    return None


@functools.cache
def _build_go(module, *packages):
    """Whether it has worked. Go's own messages go to the terminal."""
    command = ["go", "build", "-buildvcs=false", "-o", f"{env.BUILD}/bench/", *packages]
    return (
        shutil.which("go")
        and subprocess.run(command, cwd=OTHERS / module, check=False).returncode == 0
    )


def rate(log, open_, seconds, directory):
    """Commits per second with this many entries open. The replicas keep their files below `directory`."""
    with _scratch(directory) as (procs, scratch):
        return {"rate": START[log](procs, scratch, open_, round(1000 * seconds))["rate"]}


def latencies(log, seconds, directory):
    """The results of rising offered loads, up to the first that saturates the log. `log` is CLIENT or "etcd"."""
    with _scratch(directory) as (procs, scratch):
        if log == CLIENT:
            command = [_program("log_offered"), "rate", _start_several(procs, scratch)]
        else:
            command = [_etcd_client(), "rate", _start_etcd(procs, scratch)]
        steps = []
        for offered in OFFERED:
            steps.append(
                {
                    "offered": offered,
                    **_client(
                        procs, seconds, *command, offered, round(1000 * seconds), ENTRY_BYTES
                    ),
                }
            )
            if steps[-1]["rate"] < KEEPS_UP * offered:
                break
        return {"steps": steps}


def slow_appends(offered, slow_us, seconds, directory):
    """The latency at a new log under one offered load. "slow" lists when each append that took longer
    than slow_us was due and when it ended, in seconds of the monotonic clock."""
    with _scratch(directory) as (procs, scratch):
        command = [_program("log_offered"), "rate", _start_several(procs, scratch)]
        client = Proc(
            [*command, offered, round(1000 * seconds), ENTRY_BYTES],
            extra_env=_library() | {"SLOW_US": str(slow_us)},
        )
        procs.append(client)
        result = _result([client], seconds)
    lines = client.out.matching("^slow ")
    return {**result, "slow": [[int(us) / 1e6 for us in line.split()[1:]] for line in lines]}


def sparse_latency(entry_bytes, keyed, seconds, directory):
    """The latency of a client's appends of this size at an otherwise idle log."""
    with _scratch(directory) as (procs, scratch):
        path, program = _peers(scratch), _program("log_offered")

        def start(name, *arguments):
            key = {"KEY_FILE": str(scratch / "keys" / f"{name}.key")} if keyed else {}
            procs.append(Proc([program, *arguments], extra_env=_library() | key))

        if keyed:
            subprocess.run(
                [env.ZMQNET, "-p", path, "keys", "init"], check=True, capture_output=True
            )
        for name in NAMES:
            start(name, "serve", path, name, scratch / name, 0)
        start("client", "rate", path, SPARSE_RATE, round(1000 * seconds), entry_bytes)
        result = _result(procs, seconds)
    if result["refused"] or result["failed"] or not result["rate"]:
        raise Failed(f"not all appends of {entry_bytes} bytes succeeded: {result}")
    return result


def overload(bottleneck, seconds, directory):
    """The best rate of a log with this bottleneck, from a closed loop; and then a new log under OVERLOAD times as much. The same
    log would be faster by then, since it recycles its WAL segments."""
    apply_us, disk_bytes_per_s, entry_bytes = BOTTLENECKS[bottleneck]
    disk = (
        {"LD_PRELOAD": str(_program("libslow_disk.so")), "DISK_BYTES_PER_S": str(disk_bytes_per_s)}
        if disk_bytes_per_s
        else {}
    )
    program = _program("log_offered")

    def start(procs, scratch):
        path = _peers(scratch)
        procs += [
            Proc(
                [program, "serve", path, name, scratch / name, apply_us],
                extra_env=_library() | disk,
            )
            for name in NAMES
        ]
        return path

    with _scratch(directory) as (procs, scratch):
        best = _client(
            procs,
            seconds,
            program,
            "open",
            start(procs, scratch),
            BEST_OPEN,
            round(1000 * seconds),
            entry_bytes,
        )["rate"]
    with _scratch(directory) as (procs, scratch):
        path = start(procs, scratch)
        replicas = list(procs)
        client = Proc(
            [program, "rate", path, round(OVERLOAD * best), round(1000 * seconds), entry_bytes],
            extra_env=_library(),
        )
        procs.append(client)
        wait_until(lambda: client.out.matching("^loading$"), START_SECONDS, "the load")
        end, peak_bytes = time.monotonic() + seconds, 0
        while time.monotonic() < end:
            peak_bytes = max(peak_bytes, *(resident_bytes(proc.pid) for proc in replicas))
            time.sleep(SAMPLE_SECONDS)
        return {"best": best, "peak_bytes": peak_bytes, **_result([client], seconds)}


@contextlib.contextmanager
def _scratch(directory):
    """A list for processes, and a directory for their files: both are removed after the measurement."""
    procs, scratch = [], pathlib.Path(tempfile.mkdtemp(dir=directory))
    try:
        yield procs, scratch
    finally:
        for proc in procs:
            proc.kill()
        # A child that writes a snapshot may write for a moment more.
        wait_until(
            lambda: shutil.rmtree(scratch, ignore_errors=True) or not scratch.exists(),
            START_SECONDS,
            "no files",
        )


def _result(procs, seconds):
    """What the process with the load prints."""
    wait_until(
        lambda: any(proc.code is not None for proc in procs), START_SECONDS + seconds, "a result"
    )
    ended = next(proc for proc in procs if proc.code is not None)
    ended.wait()
    if ended.code != 0:
        raise Failed(ended.err.text())
    return json.loads(ended.out.all()[-1])


def _client(procs, seconds, *command):
    procs.append(Proc(command, extra_env=_library()))
    return _result(procs[-1:], seconds)


def _program(name):
    return env.BUILD / "bench" / name


def transactions(load, apply, open_, seconds, directory):
    """Commits per second. `load` is "transactions", or "load" for plain appends."""
    with _scratch(directory) as (procs, scratch):
        return {"rate": _zmqnet(procs, scratch, open_, round(1000 * seconds), apply, load)["rate"]}


def records(directory):
    """The import of RECORDS records, and the longest call during their snapshot."""
    with _scratch(directory) as (procs, scratch):
        path = _peers(scratch)
        procs += [
            Proc(
                [_program("log_records"), path, name, scratch / name, RECORDS], extra_env=_library()
            )
            for name in NAMES
        ]
        return _result(procs, LARGE_SECONDS)


def _sharded_peers(scratch, count):
    path = _peers(scratch)
    if count > 0:
        path.write_text(
            json.dumps(
                {**json.loads(path.read_text()), "logs": [{"name": "bench", "shards": count}]}
            )
        )
    return path


def sharded_rate(count, open_, seconds, directory):
    """Commits per second from one client, with evenly spread keys, at three replicas with so many shards."""
    with _scratch(directory) as (procs, scratch):
        path, program = _sharded_peers(scratch, count), _program("log_shards")
        procs += [
            Proc([program, path, name, scratch / name], extra_env=_library()) for name in NAMES
        ]
        return {
            "rate": _client(procs, seconds, program, path, "load", open_, round(1000 * seconds))[
                "rate"
            ]
        }


def shards(count, idle_seconds, directory):
    """Three replicas with so many small shards: what they take while idle, after a kill, and for a start of all."""
    with _scratch(directory) as (procs, scratch):
        path = _sharded_peers(scratch, count)

        def start(*args):
            procs.append(Proc([_program("log_shards"), path, *args], extra_env=_library()))
            return procs[-1]

        def commit_all(victim=0):
            lines = len(client.out.all())
            client.write(f"{victim}\n")
            wait_until(lambda: len(client.out.all()) > lines, LARGE_SECONDS, "all shards commit")
            return json.loads(client.out.all()[-1])["seconds"]

        replicas = [start(name, scratch / name) for name in NAMES]
        client = start()
        founding = commit_all()
        for _ in range(10):
            commit_all()
        time.sleep(SHARDS_SETTLE_SECONDS)
        before = [cpu_us(replica.pid) for replica in replicas]
        time.sleep(idle_seconds)
        cores = (
            max(cpu_us(replica.pid) - us for replica, us in zip(replicas, before))
            / 1e6
            / idle_seconds
        )
        resident = max(resident_bytes(replica.pid) for replica in replicas)
        failover = commit_all(replicas[0].pid)
        for replica in replicas:
            replica.kill()
        for name in NAMES:
            start(name, scratch / name)
        return {
            "founding": founding,
            "idle_cores": cores,
            "bytes": resident,
            "failover": failover,
            "start": commit_all(),
        }


def large(mib, directory):
    """Pauses of writes while the replicas snapshot a state of this size, and the time in which one of them recovers from the loss of its data directory."""
    with _scratch(directory) as (procs, scratch):
        path = _peers(scratch)

        def start(name):
            procs.append(
                Proc(
                    [
                        _program("log_large"),
                        path,
                        name,
                        scratch / name,
                        mib,
                        WRITES if name == writer else 0,
                    ],
                    extra_env=_library(),
                )
            )
            return procs[-1]

        def wait_for(line, *some, times=1):
            wait_until(
                lambda: all(len(proc.out.matching(f"^{line}$")) >= times for proc in some),
                LARGE_SECONDS,
                f"all {line}",
            )

        def seconds():
            return [json.loads(line) for line in replicas[writer].out.matching("^{")[1:]]

        writer = NAMES[0]
        replicas = {name: start(name) for name in NAMES}
        wait_for("saved", *replicas.values(), times=2)  # the second one replaces the first
        saving = seconds()
        lost = next(name for name in NAMES if name not in (writer, saving[-1]["leader"]))
        replicas[lost].kill()
        (scratch / lost).rename(scratch / "lost")  # the disk would take its time to free a GiB
        begin = time.monotonic()
        wait_for("ready", start(lost))
        return {
            "pause_ms": _longest(saving),
            "late": _sum(saving, "late") / _sum(saving, "writes"),
            "back_seconds": time.monotonic() - begin,
        }


def service(language, kind, replicas, open_, seconds, directory):
    """Calls a second. A sole replica is in the caller's process; three are in others."""
    with _scratch(directory) as (procs, scratch):
        path, start = _peers(scratch, NAMES[:replicas]), _service_starter(language, scratch)
        if replicas > 1:
            procs += [start(kind, path, scratch / name, name) for name in NAMES]
        procs.append(
            start(kind, path, scratch / "own", "" if replicas > 1 else NAMES[0], open_, seconds)
        )
        return _result(procs, START_SECONDS + seconds)


def service_beside_server(language, seconds, directory):
    """Calls a second to a sole replica, whose process is also a busy web server."""
    with _scratch(directory) as (procs, scratch):
        path, start = _peers(scratch, NAMES[:1]), _service_starter(language, scratch)
        procs.append(start("busy", path, scratch / NAMES[0], NAMES[0]))
        procs.append(start("typed", path, scratch / "own", "", BUSY_OPEN, seconds))
        return _result(procs, START_SECONDS + seconds)


def service_snapshot(language, directory):
    with _scratch(directory) as (procs, scratch):
        start = _service_starter(language, scratch)
        procs.append(
            start(
                "snapshot", _peers(scratch, NAMES[:1]), scratch / "own", NAMES[0], SERVICE_RECORDS
            )
        )
        return _result(procs, LARGE_SECONDS)


def examples(directory):
    """For each example, the time of its calls with SERVICE_RECORDS records, relative to few records."""
    with _scratch(directory) as (procs, scratch):
        start = _service_starter("Python", scratch)
        procs.append(start("examples", scratch / "own", SERVICE_RECORDS))
        return _result(procs, LARGE_SECONDS)


def job_queue(system, workers, sync_ms, seconds, directory):
    """Jobs a second and the median duration of a job, with three servers and one client process."""

    def start(*arguments, **more):
        variables = {"PYTHONPATH": f"{optimised_package()}:{env.ROOT}/examples/jobs", **more}
        procs.append(Proc([sys.executable, "-B", *arguments], extra_env=variables))

    def load(address):
        start(env.ROOT / "bench/services/job_queue.py", system, address, workers, seconds)
        return _result(procs, LARGE_SECONDS)

    with _scratch(directory) as (procs, scratch):
        disk = {}
        if sync_ms:  # with a copy, because PostgreSQL runs as another user
            preloaded = shutil.copy(_program("libslow_disk.so"), scratch)
            disk = {"LD_PRELOAD": str(preloaded), "DISK_SYNC_US": str(1000 * sync_ms)}
        if system == "PostgreSQL":
            with postgresql.cluster(scratch, disk) as url:
                return {**load(url), "version": postgresql.version()}
        path, serve = _peers(scratch), ("-m", "zmqnet", "serve", "jobs:Jobs")
        for name in NAMES:
            start(*serve, "-p", path, "-n", name, "--data", scratch / name, **disk)
        return load(path)


def _service_starter(language, scratch):
    """A function that starts the program of this language with its arguments."""
    if language == "Python":
        command = [sys.executable, "-B", SERVICES[language]]
        variables = {"PYTHONPATH": optimised_package()}
    else:  # Node.js looks for a package beside the program, and the package for the addon in itself
        package = shutil.copytree(
            env.ROOT / "sdk/node",
            scratch / "node_modules/zmqnet",
            ignore=shutil.ignore_patterns("node_modules"),
        )
        (package / NODE_ADDON.name).symlink_to(NODE_ADDON)
        command, variables = ["node", shutil.copy(SERVICES[language], scratch)], {}
    return lambda *arguments: Proc([*command, *arguments], extra_env=variables)


def _longest(seconds):
    return max(second["pause_us"] for second in seconds) / 1000


def _sum(seconds, what):
    return sum(second[what] for second in seconds)


def _library():
    return {"LD_LIBRARY_PATH": str(env.ZMQNET.parent / "src")}  # the optimised one


def _peers(scratch, names=NAMES):
    path = scratch / "peers.json"
    path.write_text(peers_text(dict(zip(names, ports.take(len(names))))))
    return path


def _zmqnet(procs, scratch, open_, ms, apply="loop", load="load"):
    path = _peers(scratch)
    procs += [
        Proc(
            [_program("log_zmqnet"), path, name, scratch / name, open_, ms, apply, load],
            extra_env=_library(),
        )
        for name in NAMES
    ]
    return _result(procs, ms / 1000)


def _start_several(procs, scratch):
    """Returns the peers file."""
    path = _peers(scratch)
    procs += [
        Proc([_program("log_several"), path, name, scratch / name, 1], extra_env=_library())
        for name in NAMES
    ]
    return path


def _submit(procs, scratch, open_, ms):
    path = _start_several(procs, scratch)
    return _client(procs, ms / 1000, _program("log_several"), path, open_, ms, 1)


def _raft_library(program, procs, scratch, open_, ms):
    addresses = [f"127.0.0.1:{port}" for port in ports.take(3)]
    for i, name in enumerate(NAMES):
        (scratch / name).mkdir()
        procs.append(Proc([_program(program), i, scratch / name, open_, ms, *addresses]))
    return _result(procs, ms / 1000)


@functools.cache
def _etcd_client():
    subprocess.run(
        ["go", "build", "-o", _program("log_etcd"), OTHERS / "log_etcd.go"],
        check=True,
        env=os.environ | {"GO111MODULE": "off", "GOPATH": str(GOPATH)},
    )
    return _program("log_etcd")


def _etcd(procs, scratch, open_, ms):
    return _client(
        procs,
        ms / 1000,
        _etcd_client(),
        "open",
        _start_etcd(procs, scratch),
        open_,
        ms,
        ENTRY_BYTES,
    )


def _start_etcd(procs, scratch):
    """Returns the address of the leader."""
    clients, peers = ([f"127.0.0.1:{port}" for port in ports.take(3)] for _ in range(2))
    cluster = ",".join(f"{name}=http://{peer}" for name, peer in zip(NAMES, peers))
    for name, client, peer in zip(NAMES, clients, peers):
        procs.append(
            Proc(
                [
                    "etcd",
                    "--name",
                    name,
                    "--data-dir",
                    scratch / name,
                    "--initial-cluster",
                    cluster,
                    "--listen-client-urls",
                    f"http://{client}",
                    "--advertise-client-urls",
                    f"http://{client}",
                    "--listen-peer-urls",
                    f"http://{peer}",
                    "--initial-advertise-peer-urls",
                    f"http://{peer}",
                ]
            )
        )
    return wait_until(
        lambda: next(filter(_leads_etcd, clients), None), START_SECONDS, "a leader of etcd"
    )


def _leads_etcd(address):
    try:
        with urllib.request.urlopen(
            f"http://{address}/v3/maintenance/status", b"{}", timeout=1
        ) as answer:
            status = json.load(answer)
    except OSError:
        return False
    return status.get("leader") == status["header"]["member_id"]


def _nats(procs, scratch, open_, ms, settings=""):
    """A stream on the disks of three servers. The client asks its leader."""
    clients, peers = ([f"127.0.0.1:{port}" for port in ports.take(3)] for _ in range(2))
    for name, client, peer in zip(NAMES, clients, peers):
        config = scratch / f"{name}.conf"
        config.write_text(
            f"""server_name: {name}
listen: {client}
jetstream {{
  store_dir: "{scratch / name}"
  {settings}
}}
cluster {{ name: logs, listen: {peer}, routes: [{", ".join(f"nats://{route}" for route in peers)}] }}"""
        )
        procs.append(Proc([_program("nats-server"), "-c", config]))
    stream = wait_until(lambda: _make_stream(clients[0]), START_SECONDS, "a stream of NATS")
    return _client(
        procs,
        ms / 1000,
        _program("log_nats"),
        open_,
        ms,
        clients[NAMES.index(stream["cluster"]["leader"])],
    )


def _make_stream(address):
    stream = json.dumps({"name": "log", "subjects": ["log"], "num_replicas": 3, "storage": "file"})
    request = f"SUB made 1\r\nPUB $JS.API.STREAM.CREATE.log made {len(stream)}\r\n{stream}\r\n"
    try:
        with (
            socket.create_connection(address.split(":"), timeout=1) as connection,
            connection.makefile("r") as lines,
        ):
            connection.sendall(("CONNECT {}\r\n" + request).encode())
            made = next(json.loads(line) for line in lines if line.startswith('{"type"'))
    except OSError:
        return None
    return made if made.get("cluster", {}).get("leader") else None


def _pysyncobj(procs, scratch, open_, ms):
    addresses = [f"127.0.0.1:{port}" for port in ports.take(3)]
    for i, name in enumerate(NAMES):
        procs.append(
            Proc(
                [
                    sys.executable,
                    OTHERS / "log_pysyncobj.py",
                    open_,
                    ms,
                    scratch / name,
                    *addresses[i:],
                    *addresses[:i],
                ]
            )
        )
    return _result(procs, ms / 1000)


START = {
    IN_LOOP: _zmqnet,
    IN_THREAD: functools.partial(_zmqnet, apply="thread"),
    CLIENT: _submit,
    "dragonboat": functools.partial(_raft_library, "log_dragonboat"),
    "libraft": functools.partial(_raft_library, "log_raft"),
    NATS: functools.partial(_nats, settings="sync_interval: always"),
    NATS_UNSYNCED: _nats,
    "etcd": _etcd,
    PYSYNCOBJ: _pysyncobj,
}


@contextlib.contextmanager
def _counters(mesh):
    """The key-value store under load."""
    kv.start(mesh, *mesh.names)
    counters = [kv.Counter(mesh, f"client{i}") for i in range(COUNTERS)]
    kv.wait_for_writes(counters)
    yield counters
    for counter in counters:
        counter.stop()
        assert not counter.lost, counter.lost


@contextlib.contextmanager
def store():
    """The key-value store. Yields a function that ends the leader and measures the pause of writes."""

    def fail_leader(way):
        _, pause = kv.fail_leader(mesh, counters, lambda name: WAYS[way](mesh, name))
        return {"pause_ms": 1000 * pause}

    with Mesh(run=0) as mesh, _counters(mesh) as counters:
        yield fail_leader
