# SPDX-License-Identifier: MIT
"""The commands of docs/guides/deploy.md and the files of deploy/, with real replicas."""

import dataclasses
import json
import os
import re
import shutil

import pytest
from engines import IMAGE_USER, Compose, Kubernetes

from support import env
from support.wait import wait_until

pytestmark = [
    pytest.mark.needs("network namespaces"),
    pytest.mark.needs("mounts"),
    pytest.mark.limit(90),
]

RESTART_PODS = "kubectl rollout restart statefulset/zmqnet"
GUIDE = (env.ROOT / "docs/guides/deploy.md").read_text()


def commands(title):
    """The blocks of commands below this title."""
    section = re.search(rf"^## {title}\n(.*?)^## ", GUIDE, re.M | re.S)[1]
    return re.findall(r"^```sh\n(.*?)^```", section, re.M | re.S)


def token(engine):
    return "--user", ":" + (engine.files / "keys/http.token").read_text().strip()


def wait_not_set_up(engine):
    for name in engine.replicas:
        errors = engine.procs[name].err
        wait_until(lambda: errors.matching("log.waiting.*cluster create"), 20, f"{name} waits")
        assert not errors.matching("log.bootstrapped")


def restart_keeps_the_log(engine, restart, start):
    """A clean stop takes a snapshot, so "hello" is not printed again: the next entry has to follow it."""

    def index_of(name, text):
        engine.wait_applied(name, text)
        return int(engine.procs[name].out.matching(f"^apply .* {text}$")[0].split()[1])

    before = {name: index_of(name, "hello") for name in engine.replicas}
    engine.follow(restart)
    [zmqnet] = re.findall(r"^(.*) send --ordered hello", start, re.M)
    engine.follow(f"{zmqnet} wait --log -t 60s\n{zmqnet} send --ordered next")
    for name in engine.replicas:
        assert index_of(name, "next") > before[name]
        assert not engine.procs[name].err.matching("log.bootstrapped")


def test_the_log_survives_a_restart_under_compose():
    [start] = commands("Compose")
    with Compose() as compose:
        compose.follow(start)
        for name in compose.replicas:
            compose.wait_applied(name, "hello")
            [published] = compose.file["services"][name]["ports"]
            assert compose.get(name, published.rpartition(":")[2], "/", *token(compose)) == 200

        restart_keeps_the_log(compose, "docker compose restart", start)

        for name in compose.replicas:
            compose.stop_container(name)
            shutil.rmtree(compose.volumes / name)
        compose.follow("docker compose up -d")
        wait_not_set_up(compose)


def test_compose_needs_the_chown():
    [start] = commands("Compose")
    with Compose() as compose:
        compose.follow(start.partition("sudo chown")[0])
        done = compose.run_in(compose.container("client"), "zmqnet", "status")
        assert done.code == 2 and "peers.json" in done.err, done


def test_the_log_survives_a_restart_under_kubernetes():
    start, reload = commands("Kubernetes")
    with Kubernetes() as cluster:
        cluster.follow(start)
        for name in cluster.replicas:
            cluster.wait_applied(name, "hello")

        restart_keeps_the_log(cluster, RESTART_PODS, start)

        peers = json.loads((cluster.files / "peers.json").read_text())
        made = cluster.zmqnet("keys", "new", "monitor", "--json", "--dir", cluster.dir)
        peers["clients"].append({"name": "monitor", "key": made.json["key"], "may": "status"})
        (cluster.files / "peers.json").write_text(json.dumps(peers))
        cluster.follow(reload)
        os.chown(cluster.dir / "monitor.key", IMAGE_USER, IMAGE_USER)
        monitor = cluster.containers["zmqnet-0"]
        monitor = dataclasses.replace(
            monitor, mounts=[*monitor.mounts, (cluster.dir / "monitor.key", "/key", "ro")]
        )
        done = cluster.run_in(monitor, "zmqnet", "wait", "--key", "/key", "-t", "30s")
        assert done.code == 0, done

        cluster.stop_container("zmqnet-1")
        shutil.rmtree(cluster.claim("zmqnet-1"))
        cluster.start_pod("zmqnet-1")
        cluster.wait_probe("zmqnet-1", "readinessProbe")
        cluster.follow("kubectl exec zmqnet-1 -- zmqnet send --ordered again")
        cluster.wait_applied("zmqnet-1", "again")

        for name in cluster.replicas:
            cluster.stop_container(name)
            shutil.rmtree(cluster.claim(name))
        cluster.follow("kubectl apply -f zmqnet.yml")
        wait_not_set_up(cluster)


@pytest.mark.parametrize("policy", ["OnRootMismatch", "Always"])
def test_kubernetes_starts_and_restores_as_another_user(policy):
    start, _ = commands("Kubernetes")
    [back_up] = commands("Back up on Kubernetes")
    copy, restore, clean_up = commands("Restore on Kubernetes")
    with Kubernetes() as cluster:
        security = cluster.pod["securityContext"]
        security["fsGroupChangePolicy"] = policy
        cluster.follow(start)
        security["runAsUser"] += 1
        cluster.follow(RESTART_PODS)
        cluster.follow(back_up)
        shells = cluster.files / "restore.yml"
        shells.write_text(
            re.sub(r"runAsUser: \d+", f"runAsUser: {security['runAsUser']}", shells.read_text())
        )
        cluster.follow(copy)
        cluster.follow(restore)
        for name in cluster.replicas:
            assert list(
                cluster.claim(name).glob("log/raft/snapshot-*")
            ), "it has begun without the backup"
        security["runAsUser"] += 1
        cluster.follow(clean_up)
        cluster.follow("kubectl exec zmqnet-0 -- zmqnet send --ordered restored")
        for name in cluster.replicas:
            cluster.wait_applied(name, "restored")
        cluster.finish()
        for name in cluster.replicas:
            claim = cluster.claim(name)
            for path in claim / "last.backup", claim / "log", *claim.glob("log/**/*"):
                assert (
                    path.stat().st_gid == security["fsGroup"] and not path.stat().st_mode & 0o007
                ), path


def test_a_pod_is_alive_and_unready_until_the_others_start_and_the_log_is_created():
    """So the pods have to start together, and have to find each other while they are unready."""
    with Kubernetes() as cluster:
        assert cluster.set["podManagementPolicy"] == "Parallel"
        assert cluster.objects["Service"]["spec"]["publishNotReadyAddresses"]
        cluster.follow(commands("Kubernetes")[0].partition("kubectl apply")[0])
        first, *others = cluster.replicas
        cluster.start_pod(first)
        cluster.wait_probe(first, "startupProbe")
        assert cluster.probe(first, "livenessProbe") == 200
        assert cluster.probe(first, "readinessProbe") == 503
        for name in others:
            cluster.start_pod(name)
        wait_not_set_up(cluster)
        for name in cluster.replicas:
            assert cluster.probe(name, "startupProbe") == 200
            assert cluster.probe(name, "livenessProbe") == 200
            assert cluster.probe(name, "readinessProbe") == 503
        cluster.follow(re.search(r".* cluster create .*", commands("Kubernetes")[0])[0])
        cluster.wait_probe(first, "readinessProbe")


def test_prometheus_can_scrape_the_pods():
    targets = json.loads(re.search(r"targets: (.*)", GUIDE)[1])
    with Kubernetes() as cluster:
        cluster.follow(commands("Kubernetes")[0])
        for name, target in zip(cluster.replicas, targets, strict=True):
            request = name, target.rpartition(":")[2], "/metrics", "--header", f"Host: {target}"
            assert cluster.get(*request) == 401
            assert cluster.get(*request, *token(cluster)) == 200
