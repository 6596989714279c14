# SPDX-License-Identifier: MIT
"""A running machine writes its files again after they were deleted."""

import shutil

import pytest

from support.cluster import Cluster
from support.wait import wait_until

pytestmark = pytest.mark.limit(150)


def delete(path):
    """The machine may write a file meanwhile."""

    def is_deleted():
        try:
            shutil.rmtree(path)
        except OSError:
            return False
        return True

    wait_until(is_deleted, 30, f"{path} is deleted")


def wait_restored(cluster, name):
    def has_files():
        patterns = "cluster.json", "log/wal-*", "cluster/wal-*"
        return all(any((cluster.dir / name).glob(pattern)) for pattern in patterns)

    wait_until(has_files, 60, f"{name} has its files")
    wait_until(lambda: cluster.at(name, "wait", "--log").code == 0, 60, f"{name} answers")
    wait_until(lambda: cluster.health()["verdict"] == "healthy", 60, "the cluster is healthy")


def check_it_votes_and_restarts(cluster):
    cluster.kill("bravo")
    cluster.operate("remove", "bravo")
    cluster.kill("charlie")
    cluster.begin("charlie")
    cluster.append("two", at="charlie")
    cluster.wait_members("alpha", "charlie")
    assert not cluster.set_aside("charlie")


@pytest.mark.parametrize("created", ["charlie", "charlie/log"])
def test_the_remedy_for_a_deleted_directory_works(created):
    with Cluster() as cluster:
        cluster.form()
        cluster.append("one")
        delete(cluster.dir / "charlie")
        cluster.reports("disk_failed", "charlie", "Its directory was removed")
        (cluster.dir / created).mkdir(parents=True, mode=0o700)
        wait_restored(cluster, "charlie")
        second = cluster.at("charlie", "serve", "--listen", cluster.listen("charlie"))
        assert "charlie is in use by another process" in second.err, second
        check_it_votes_and_restarts(cluster)


@pytest.mark.parametrize("subdirectory", ["log", "cluster"])
def test_a_machine_restores_a_deleted_subdirectory_by_itself(subdirectory):
    with Cluster() as cluster:
        cluster.form()
        cluster.append("one")
        delete(cluster.dir / "charlie" / subdirectory)
        wait_restored(cluster, "charlie")
        check_it_votes_and_restarts(cluster)
