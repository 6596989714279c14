# SPDX-License-Identifier: MIT
"""`top`: one object for each sample in a pipe, and one page that is redrawn on a terminal."""

import json
import os
import pty
import signal
import termios

import pytest

from support.mesh import Mesh
from support.wait import wait_until


def samples(top):
    return [json.loads(line) for line in top.out.all()]


def end(top, number):
    top.signal(number)
    assert top.wait() == 128 + number


@pytest.mark.quick
def test_top_shows_the_rates_of_all_replicas():
    with Mesh() as mesh:
        top = mesh.spawn_zmqnet("top")
        wait_until(lambda: samples(top), 5, "the first sample")
        first = samples(top)[0]
        assert [row["name"] for row in first["replicas"]] == list(mesh.names)
        assert {row["calls_per_s"] for row in first["replicas"]} == {None}

        def is_busy():
            mesh.send("hello", via="bravo")
            return any(sample["replicas"][1]["calls_per_s"] for sample in samples(top))

        wait_until(is_busy, 10, "bravo has calls")
        assert all(not sample["replicas"][0]["calls_per_s"] for sample in samples(top))

        mesh.lose("charlie")

        def knows():
            alpha, _, charlie = samples(top)[-1]["replicas"]
            return (charlie["state"], charlie.get("cause"), alpha["sees"]) == (
                "down",
                "connection refused",
                2,
            )

        wait_until(knows, 10, "charlie is down")
        end(top, signal.SIGINT)


def test_top_of_one_replica_shows_the_rates_of_its_peers():
    with Mesh() as mesh:
        top = mesh.spawn_zmqnet("top", "-n", "alpha")

        def is_busy():
            mesh.send("hello", via="alpha")
            return any(
                row["answers_per_s"] for sample in samples(top) for row in sample["peers"][:1]
            )

        wait_until(is_busy, 10, "bravo answers alpha")
        rows = [
            sample["peers"] for sample in samples(top) if sample["peers"]
        ]  # none: a late answer
        assert all([row["name"] for row in peers] == ["bravo", "charlie"] for peers in rows)
        end(top, signal.SIGTERM)


def test_the_page_fits_the_terminal():
    with Mesh() as mesh:
        ours, theirs = pty.openpty()
        termios.tcsetwinsize(theirs, (4, 80))
        top = mesh.spawn_zmqnet("top", stdout=theirs)
        os.close(theirs)
        shown = ""

        def page_with_rates():
            nonlocal shown
            shown += os.read(ours, 65536).decode()
            last = (
                shown.rpartition("\033[J")[0]
                .rpartition("\033[H")[2]
                .replace("\033[K", "")
                .split("\r\n")
            )
            return last if last[1:] and last[1].split()[:4] == ["alpha", "up", "3/3", "0"] else None

        page = wait_until(page_with_rates, 10, "alpha has rates")
        assert page[0].split() == [
            "name",
            "state",
            "sees",
            "calls/s",
            "answers/s",
            "failed/s",
            "waiting",
            "rtt",
        ]
        assert page[2:] == [
            "2 more, less busy, not shown",
            "",
        ]  # and the cursor stands in the fourth line
        end(top, signal.SIGINT)
        os.close(ours)
