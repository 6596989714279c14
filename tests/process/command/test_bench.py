# SPDX-License-Identifier: MIT
"""`bench`: what the command writes and counts, and that a stall of the mesh shows in the figures.

Nothing here judges how fast anything is.
"""

import json
import re
import signal

import pytest

from support import env
from support.mesh import Mesh
from support.proc import zmqnet
from support.wait import holds_for, wait_until

KEYS = [
    "name",
    "n_clients",
    "messages",
    "latency (nsec)",
    "throughput (msg/sec)",
    "size",
    "inflight",
    "duration_us",
    "ok",
    "failed",
    "p50_us",
    "p90_us",
    "p99_us",
    "p999_us",
    "max_us",
    "first_ack_us",
    "majority_us",
    "all_us",
    "cpu_us_per_op",
    "rate",
    "quorum",
    "replicas",
]

STALL_SECONDS = 0.3


def lines_of(mesh, name="results.json"):
    """The lines of a results file, none if there is none."""
    path = mesh.dir / name
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def sent(bench_err):
    return int(re.search(r"^  sent +(\d+) in ", bench_err, re.M)[1])


def wait_for_load(mesh):
    """Return after 20 more messages at a replica."""
    before = {name: len(mesh.deliveries(name)) for name in mesh.names}
    wait_until(
        lambda: any(len(mesh.deliveries(name)) >= before[name] + 20 for name in mesh.running()),
        10,
        "messages of the load",
    )


def start_bench(mesh, *args):
    """Start `bench`; return when messages are answered."""
    bench = mesh.spawn_zmqnet("bench", "--json", "--warmup", "0s", *args)
    wait_for_load(mesh)
    return bench


def result(bench):
    """The results line, after `bench` has exited."""
    code = bench.wait(15)
    assert len(bench.out.all()) == 1, (code, bench.out.all(), bench.err.all())
    return code, json.loads(bench.out.all()[0])


# ---- the results ----


@pytest.mark.quick
def test_a_run_appends_a_line():
    """The keys and their order are a contract; the first five are those of the legacy program."""
    with Mesh() as mesh:

        def ran():
            """A stall of the machine can outlast the run, which then has measured nothing."""
            done = mesh.zmqnet(
                "bench",
                "-n",
                "alpha",
                "-c",
                "3",
                "-d",
                "300ms",
                "--warmup",
                "50ms",
                "--json",
                "-s",
                "1K",
                "-q",
                "majority",
            )
            assert done.code == 0, done
            return sent(done.err) and done

        done = wait_until(ran, 10, "a run with messages")
        assert list(done.json) == KEYS
        line = done.json
        assert (line["name"], line["n_clients"], line["size"]) == ("alpha", 3, 1024)
        assert (line["inflight"], line["rate"], line["quorum"], line["replicas"]) == (
            1,
            None,
            "majority",
            3,
        )
        assert line["messages"] == line["ok"] == sent(done.err) > 0 and line["failed"] == 0
        assert 300_000 <= line["duration_us"] < 10_000_000
        assert line["throughput (msg/sec)"] == pytest.approx(
            line["ok"] / line["duration_us"] * 1e6, rel=1e-3
        )
        quantiles = [line[f"{key}_us"] for key in ("p50", "p90", "p99", "p999", "max")]
        assert quantiles == sorted(quantiles) and quantiles[0] > 0
        assert 0 < line["latency (nsec)"] <= line["max_us"] * 1000
        for key in ("first_ack_us", "majority_us", "all_us"):
            assert list(line[key]) == ["p50", "p99"]
        assert line["first_ack_us"]["p50"] <= line["p50_us"]
        assert line["cpu_us_per_op"] > 0
        assert lines_of(mesh) == [line]

        done = mesh.zmqnet("bench", "-d", "100ms", "--warmup", "0s")
        assert done.code == 0 and done.out == "", done
        assert len(lines_of(mesh)) == 2 and lines_of(mesh)[0] == line
        assert lines_of(mesh)[1]["name"] == "alpha"


def test_clients_are_spread_and_x_writes_nothing():
    with Mesh() as mesh:
        done = mesh.zmqnet(
            "bench", "-c", "5", "--inflight", "4", "-d", "200ms", "--warmup", "0s", "-X", "--json"
        )
        assert done.code == 0, done
        assert done.json["name"] == "alpha,bravo,charlie" and done.json["inflight"] == 4
        for name in mesh.names:
            wait_until(
                lambda name=name: {d.origin for d in mesh.deliveries(name)} == set(mesh.names),
                5,
                f"{name} has messages of all",
            )
        done = mesh.zmqnet(
            "bench",
            "-n",
            "charlie",
            "-n",
            "bravo",
            "-c",
            "2",
            "-d",
            "50ms",
            "-o",
            "other.json",
            "--warmup",
            "0s",
            "--quiet",
            "--json",
        )
        assert done.code == 0 and done.err == "", done
        assert lines_of(mesh) == []
        assert [line["name"] for line in lines_of(mesh, "other.json")] == ["charlie,bravo"]


def test_progress_is_printed_once_a_second():
    with Mesh() as mesh:
        done = mesh.zmqnet("bench", "-X", "-d", "1100ms", "--warmup", "100ms", "--rate", "100")
        assert done.code == 0 and done.out == "", done
        assert re.search(r"^ +\d+ s +\d+ ok +0 failed  p50 \d+ us", done.err, re.M), done
        assert sent(done.err) == 110, done


# ---- counting ----


def test_open_loop_sends_by_the_clock():
    with Mesh() as mesh:
        done = mesh.zmqnet(
            "bench", "-X", "--json", "-c", "3", "--rate", "1000", "-d", "500ms", "--warmup", "100ms"
        )
        assert done.code == 0, done
        assert done.json["ok"] + done.json["failed"] == sent(done.err) == 500
        assert done.json["rate"] == 1000


def stall(mesh, *args):
    """The line of a run against alpha, which is stopped for a while in the middle."""
    bench = start_bench(mesh, "-X", "-n", "alpha", "-d", "1200ms", *args)
    mesh.pause("alpha")
    holds_for(lambda: bench.code is None, STALL_SECONDS, "the load goes on")
    mesh.resume("alpha")
    code, line = result(bench)
    assert code == 0 and line["failed"] == 0, line
    return line


def test_a_stall_shows_in_an_open_loop():
    """Every message due during the stall had to wait; in a closed loop only the open message."""
    stall_us = STALL_SECONDS * 1e6 * 0.9
    with Mesh() as mesh:
        line = stall(mesh, "--rate", "400")
        assert line["ok"] == 480
        assert min(line["p99_us"], line["p999_us"], line["max_us"]) > stall_us * 0.7, line
        assert line["max_us"] > stall_us, line
        line = stall(mesh)
        # A closed loop counts from the sending, and a busy machine may hold up the client before that.
        assert line["max_us"] > stall_us / 3, line


def test_a_stall_of_bench_itself_shows():
    """Messages due while `bench` was stopped are sent late, and their time counts from when they
    were due."""
    with Mesh() as mesh:
        bench = start_bench(mesh, "-X", "-n", "alpha", "-d", "1s", "--rate", "400")
        bench.pause()
        holds_for(lambda: bench.code is None, STALL_SECONDS, "it is stopped")
        bench.signal(signal.SIGCONT)
        code, line = result(bench)
        assert code == 0 and line["ok"] + line["failed"] == 400, line
        assert line["p99_us"] > STALL_SECONDS * 1e6 * 0.7, line


def test_broadcasts_fail_after_a_replica_is_killed():
    """Closed loop: every later broadcast lacks the ack of the dead replica, and fails; the mesh
    goes on."""
    with Mesh() as mesh:
        bench = start_bench(mesh, "-n", "alpha", "-c", "2", "-d", "1m")
        mesh.lose("charlie")
        wait_for_load(mesh)
        bench.signal(signal.SIGINT)
        code, line = result(bench)
        assert code == 130 and line["ok"] > 0 and line["failed"] > 0, line
        assert line["ok"] + line["failed"] == sent(bench.err.text())
        assert re.search(r"^  failed +\d+: .*\d+ no_quorum", bench.err.text(), re.M)


def test_all_messages_are_counted_after_a_target_is_killed():
    """Open loop: messages go on being due, and all are counted."""
    with Mesh() as mesh:
        bench = start_bench(
            mesh,
            "-n",
            "alpha",
            "-n",
            "bravo",
            "-c",
            "2",
            "--rate",
            "500",
            "-d",
            "1s",
            "-t",
            "200ms",
            "-r",
            "1",
            "--inflight",
            "10",
            "-q",
            "majority",
        )
        mesh.kill("alpha")
        code, line = result(bench)
        assert code == 0 and line["failed"] > 0, line
        assert line["ok"] + line["failed"] == sent(bench.err.text()) == 500
        assert re.search(r"^  failed +\d+: .*\d+ full", bench.err.text(), re.M), bench.err.text()


def test_a_run_without_a_quorum_exits_with_4():
    with Mesh() as mesh:
        mesh.lose("charlie")
        done = mesh.zmqnet("bench", "-n", "alpha", "-d", "100ms", "--warmup", "0s", "--json")
        assert done.code == 4, done
        assert list(done.json) == KEYS
        assert done.json["messages"] == done.json["ok"] == 0 < done.json["failed"]
        assert done.json["throughput (msg/sec)"] == 0
        for key in ("latency (nsec)", "p50_us", "max_us", "cpu_us_per_op"):
            assert done.json[key] is None
        assert done.json["all_us"] == {"p50": None, "p99": None}
        assert lines_of(mesh) == [done.json]
        assert re.search(r"^zmqnet: alpha: no quorum", done.err, re.M), done

        done = mesh.zmqnet(
            "bench",
            "-c",
            "3",
            "-d",
            "300ms",
            "--warmup",
            "0s",
            "-q",
            "majority",
            "-t",
            "500ms",
            "-r",
            "1",
            "-X",
            "--json",
        )
        assert done.code == 0 and done.json["ok"] > 0 and done.json["failed"] > 0, done
        assert mesh.zmqnet("bench", "-n", "charlie", "--json").code == 6
        assert len(lines_of(mesh)) == 1


@pytest.mark.parametrize("number, code", [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
def test_a_signal_gives_partial_results(number, code):
    with Mesh() as mesh:
        bench = start_bench(mesh, "-d", "1m", "-c", "3")
        bench.signal(number)
        got, line = result(bench)
        assert got == code
        assert line["ok"] > 0 and line["duration_us"] < 60_000_000
        assert line["ok"] + line["failed"] == sent(bench.err.text())
        assert lines_of(mesh) == [line]


def test_the_warm_up_is_marked():
    with Mesh() as mesh:

        def marks():
            """Of the seconds, of which a stall of the machine hides some."""
            done = mesh.zmqnet("bench", "-n", "alpha", "-d", "1500ms", "-X")
            return {
                int(line.split()[0]): line.endswith("(warm-up)")
                for line in done.err.splitlines()
                if " ok " in line
            }

        marked = wait_until(lambda: len(seen := marks()) > 1 and seen, 20, "two seconds")
        assert marked == {second: second == 1 for second in marked}


def test_a_signal_during_the_warm_up_records_nothing():
    with Mesh() as mesh:
        bench = start_bench(mesh, "-d", "1m", "--warmup", "1m")
        bench.signal(signal.SIGINT)
        code, line = result(bench)
        assert code == 130 and line["ok"] == line["failed"] == 0
        assert lines_of(mesh) == []


# ---- errors before the run ----


@pytest.mark.parametrize(
    "args, texts",
    [
        (["-c", "0"], ["-c/--clients", "1 to 1000"]),
        (["-s", "17M"], ["-s/--size", "17M", "16777216"]),
        (["-s", "1x"], ["-s/--size", "64K"]),
        (["--rate", "0"], ["--rate", "from 1"]),
        (["-d", "0"], ["-d/--duration", "above 0"]),
        (["-d"], ["-d/--duration", "needs a value"]),
        (["--inflight", "1025"], ["--inflight", "1024"]),
        (
            ["-c", "100", "-s", "16M"],
            ["--clients (100) times --inflight (1) times --size (16777216)"],
        ),
        (["-c", "2", "-n", "alpha", "-n", "alpha"], ["alpha is given twice"]),
        (["-n", "alpha", "-n", "bravo"], ["2 replicas", "--clients"]),
        (["-n", "delta"], ["no replica named delta"]),
        (["-q", "4"], ["--quorum", "number of replicas is only 3"]),
        (["-t", "200s"], ["--timeout (3 m 20 s) times --retries (3)"]),
        (["results.json"], ["results.json", "unexpected argument"]),
    ],
    ids=" ".join,
)
def test_bad_input_is_a_usage_error(args, texts):
    done = zmqnet("bench", "-p", env.ROOT / "peers.json", "-X", *args)
    assert done.code == 2 and done.out == "", done
    assert len(done.err.splitlines()) == 1, done
    for text in texts:
        assert text in done.err, done


def test_unwritable_results_fail_before_the_run():
    with Mesh() as mesh:
        for path in ("nowhere/results.json", "."):
            done = mesh.zmqnet("bench", "-d", "1m", "-o", path)
            assert done.code == 2 and path in done.err and "-X" in done.err, done


def test_a_run_without_replicas_exits_with_6():
    with Mesh(run=0) as mesh:
        done = mesh.zmqnet("bench", "-d", "1m", "--json")
        assert done.code == 6 and done.json["error"]["code"] == "never_sent", done
        assert "start alpha with its usual program" in done.json["error"]["hint"], done
        assert lines_of(mesh) == []
