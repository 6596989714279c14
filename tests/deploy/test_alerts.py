# SPDX-License-Identifier: MIT
"""deploy/alerts.yml, evaluated by promtool: on made-up series, and on the metrics of real replicas."""

import re
import shutil

import pytest
import yaml
from engines import DEPLOY

from support import env, proc, python
from support.log import Log, texts
from support.services import WORKSHOP, Services
from support.shards import LOG, ShardedMesh
from support.wait import wait_until
from support.web import Web

RULES = {
    rule["alert"]: rule
    for group in yaml.safe_load((DEPLOY / "alerts.yml").read_text())["groups"]
    for rule in group["rules"]
}

# For each alert: series with a sample each minute, in promtool's notation ("0+1x3" is 0 1 2 3), and the minutes at which
# it is still silent, and at which it fires. Each begins with something that is no cause for alarm.
CASES = {
    "ZmqnetScrapeFailed": (
        {'up{job="zmqnet"}': "1 0 1 0 0 0", 'up{job="other"}': "0x5"},
        [1, 2, 4],
        5,
    ),
    "ZmqnetReplicaDown": ({"zmqnet_peer_up": "1 0 1 0 0"}, [1, 2, 3], 4),
    "ZmqnetNoMajority": (
        {"zmqnet_replicas": "4x3", "zmqnet_replicas_reached": "3 3 2 2"},
        [1, 2],
        3,
    ),
    "ZmqnetRestarting": ({"zmqnet_uptime_seconds": "900 5 65 5 65 5"}, [4], 5),
    "ZmqnetPeersFileDiffers": ({"zmqnet_peer_config_differs": "0 1x10"}, [10], 11),
    "ZmqnetUnknownOutcomes": (
        {
            'zmqnet_peer_deliveries_total{outcome="unknown"}': "7 7 8",
            'zmqnet_peer_deliveries_total{outcome="acked"}': "0+9x2",
        },
        [1],
        2,
    ),
    "ZmqnetOverloaded": (
        {
            "zmqnet_queue_full_total": "7 7 7",
            "zmqnet_calls_full_total": "0 0 0",
            "zmqnet_dedup_full_total": "0 0 1",
        },
        [1],
        2,
    ),
    "ZmqnetUnauthorized": (
        {"zmqnet_unknown_key_total": "7 7 7", "zmqnet_no_right_total": "0 0 1"},
        [1],
        2,
    ),
    "ZmqnetNoLeader": (
        {"zmqnet_log_has_leader": "0 0 1 1 0 0", "zmqnet_log_ready": "1 1 0 0 0 0"},
        [1, 3, 4],
        5,
    ),
    "ZmqnetLogStalled": (
        {"zmqnet_log_last_index": "5 5 5 6 8 9 9 9", "zmqnet_log_commit_index": "5 5 5 5 7 8 8 8"},
        [2, 3, 5, 6],
        7,
    ),
    "ZmqnetReplicaNotReady": ({"zmqnet_log_ready": "1 0x5"}, [5], 6),
    "ZmqnetDiskFailed": ({"zmqnet_log_disk_failed": "0 1 0 1 1"}, [1, 3], 4),
    "ZmqnetDiskNearlyFull": ({"zmqnet_log_short_of_space": "0 1 0 1 1"}, [1, 3], 4),
    "ZmqnetMoveWaitsForSpace": ({"zmqnet_log_shards_awaiting_space": "0 3 0 2 2"}, [1, 3], 4),
    "ZmqnetStateDiverged": ({"zmqnet_log_diverged_index": "0 17"}, [0], 1),
    "ZmqnetUnrelatedLogs": ({"zmqnet_log_unrelated": "0 1"}, [0], 1),
    "ZmqnetCannotApply": ({"zmqnet_log_stopped_index": "0 17"}, [0], 1),
    "ZmqnetCallbackStuck": ({"zmqnet_log_stuck_seconds": "0 25 85"}, [1], 2),
    "ZmqnetSnapshotsFail": ({"zmqnet_log_snapshot_failures": "1 1 1 2 3"}, [2, 3], 4),
    "ZmqnetRecordStoreFull": (
        {"zmqnet_log_records_bytes": "0 79 80", "zmqnet_log_records_max_bytes": "0 100 100"},
        [0, 1],
        2,
    ),
    "ZmqnetReleaseFailed": (
        {
            'zmqnet_service_standing{standing="migrating"}': "1 1 stale",
            'zmqnet_service_standing{standing="failed"}': "_ _ 1",
        },
        [0, 1],
        2,
    ),
    "ZmqnetReleaseOutdated": ({'zmqnet_service_standing{standing="outdated"}': "_ 1x30"}, [30], 31),
    "ZmqnetWorkFailing": ({"zmqnet_service_work_failing": "0 1 0 1x15"}, [1, 17], 18),
    "ZmqnetTaskOverdue": ({"zmqnet_service_work_overdue": "0 1 0 1x5"}, [1, 7], 8),
    "ZmqnetWorkSuspended": ({"zmqnet_service_work_suspended": "0 1"}, [0], 1),
    "ZmqnetWorkLate": ({"zmqnet_service_work_late_seconds": "0 300 360"}, [0, 1], 2),
    "ZmqnetProgramReportsProblem": ({"zmqnet_log_problem": "0 1"}, [0], 1),
    "ZmqnetShardsDown": ({"zmqnet_log_shards_unavailable": "0 3 0 2 2"}, [1, 3], 4),
    "ZmqnetOneDisk": ({"zmqnet_log_one_disk": "0 1 0 1 1"}, [1, 3], 4),
    "ZmqnetWritersThrottled": (
        {"zmqnet_log_throttled": "1 1 0x17 1 1 0 1 1 0 1 1 0 1 1"},
        [11, 29],
        30,
    ),
    "ZmqnetBackupOverdue": ({"zmqnet_log_backup_overdue": "0 1 0 1x5"}, [1, 7], 8),
    "ZmqnetUnavailable": (
        {
            'zmqnet_health{instance="a",verdict="degraded"}': "0 0 0 1 1 0 0",
            'zmqnet_health{instance="a",verdict="unavailable"}': "1 1 1 0 0 1 1",
            'zmqnet_health_needs_person{instance="a"}': "0 0 0 1 1 1 1",
        },
        [2, 4, 5],
        6,
    ),
    "ZmqnetNeedsPerson": (
        {
            'zmqnet_health_needs_person{instance="a"}': "0 1 0 1x5",
            'zmqnet_health_needs_person{instance="b"}': "0x8",
        },
        [1, 7],
        8,
    ),
}


def promtool(*args, **kwargs):
    done = proc.run(
        env.ROOT / "scripts/check/promtool",
        *args,
        extra_env={"ZN_BUILD": str(env.BUILD)},
        seconds=60,
        **kwargs,
    )
    assert done.code == 0, done


def expect(folder, series, firing):
    """firing: for some minutes, the names of all alerts that fire then."""
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {
                "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
                "eval_time": f"{minute}m",
                "exp_samples": [
                    {"labels": f'{{alertname="{name}"}}', "value": 1} for name in names
                ],
            }
            for minute, names in firing.items()
        ],
    }
    (folder / "test.yml").write_text(
        yaml.safe_dump({"rule_files": [str(DEPLOY / "alerts.yml")], "tests": [test]})
    )
    promtool("test", "rules", folder / "test.yml")


@pytest.mark.limit(90)
@pytest.mark.parametrize("name", RULES)
def test_an_alert_fires_in_time_and_no_sooner(name, tmp_path):
    series, silent, fires = CASES[name]
    expect(tmp_path, series, {**dict.fromkeys(silent, []), fires: [name]})


@pytest.mark.limit(90)
def test_prometheus_accepts_the_guide_and_the_rules(tmp_path):
    [config] = re.findall(
        r"```yaml\n(.*?)```", (env.ROOT / "docs/guides/monitoring.md").read_text(), re.S
    )
    (tmp_path / "prometheus.yml").write_text(config)
    (tmp_path / "http.token").touch()
    shutil.copy(DEPLOY / "alerts.yml", tmp_path)
    promtool("check", "config", tmp_path / "prometheus.yml")


@pytest.mark.limit(90)
def test_real_replicas_raise_alerts_only_after_failures(tmp_path):
    """Each metric of a rule exists. No role raises an alert while all is well; failures raise the right ones.
    The test of a real service covers the metrics of services."""

    def scrape(name):
        lines = [
            line for line in web.get(name, "/metrics").text.splitlines() if not line.startswith("#")
        ]
        return dict(line.rsplit(" ", 1) for line in lines)

    def expect_once(name, firing, **wanted):
        """Wait for a scrape with these values and with no entry in flight. If it stays so, these alerts fire."""

        def settled():
            metrics = scrape(name)
            return (
                metrics["zmqnet_log_last_index"] == metrics["zmqnet_log_commit_index"]
                and all(metrics[f"zmqnet_{key}"] == str(value) for key, value in wanted.items())
                and metrics
            )

        metrics = wait_until(settled, 20, f"{name} has {wanted}")
        expect(tmp_path, {metric: f"{value}x20" for metric, value in metrics.items()}, {20: firing})

    with Log(5) as log:
        roles = "member", "member", "witness", "observer", "none"
        log.edit_peers(
            lambda file: [entry.update(log=role) for entry, role in zip(file["replicas"], roles)]
        )
        web = Web(log)
        for name in log.names:
            log.begin(name, args=("--http", f"localhost:{web.port[name]}"))
        log.wait_complete()
        assert log.append("one").code == 0

        exported = {metric.partition("{")[0] for metric in scrape("alpha")}
        for rule in RULES.values():
            assert set(re.findall(r"\bzmqnet_(?!service_)\w+", rule["expr"])) <= exported, rule

        for name in log.names:
            expect_once(
                name, [], log_ready=1, log_one_disk=0, replicas_reached=5, health_needs_person=0
            )

        log.lose("bravo")
        wait_until(lambda: log.append("two").code == 0, 30, "alpha goes on with the witness")
        expect_once(
            "alpha",
            ["ZmqnetReplicaDown", "ZmqnetOneDisk", "ZmqnetNeedsPerson"],
            health_needs_person=1,
            log_ready=1,
            log_one_disk=1,
            replicas_reached=4,
        )
        wait_until(lambda: "two" in texts(log.applied("delta")), 20, "the observer has it")

        log.lose("alpha")
        log.lose("charlie")
        expect_once(
            "delta",
            ["ZmqnetReplicaDown", "ZmqnetNoMajority", "ZmqnetNoLeader", "ZmqnetReplicaNotReady"]
            + ["ZmqnetUnavailable", "ZmqnetNeedsPerson"],
            health_needs_person=1,
            log_ready=0,
            log_has_leader=0,
            replicas_reached=2,
        )


SHARDED = f"""
import signal, sys, zmqnet
class Empty:
    def __init__(self, shard): pass
    def apply(self, entry): pass
    def save(self): return b""
    def load(self, file): pass
with zmqnet.Replica("peers.json", "alpha", log="{LOG}", state=zmqnet.Shards(Empty), http=sys.argv[1]):
    signal.pause()
"""


@pytest.mark.limit(90)
def test_healthy_shards_raise_no_alert(tmp_path):
    """A healthy sharded log has the metrics of its alert, and raises none."""
    with ShardedMesh(1, listed=1, shards=2, replicas=1) as mesh:
        web = Web(mesh)
        python.start(mesh, SHARDED, f"localhost:{web.port['alpha']}")
        mesh.settle()

        def settled():
            lines = [
                line
                for line in web.get("alpha", "/metrics").text.splitlines()
                if not line.startswith("#")
            ]
            metrics = dict(line.rsplit(" ", 1) for line in lines)
            plain = {metric.partition("{")[0]: value for metric, value in metrics.items()}
            return plain["zmqnet_log_last_index"] == plain["zmqnet_log_commit_index"] and (
                metrics,
                plain,
            )

        metrics, plain = wait_until(settled, 20, "no entry is in flight")
        assert set(re.findall(r"\bzmqnet_\w+", RULES["ZmqnetShardsDown"]["expr"])) <= plain.keys()
        expect(tmp_path, {metric: f"{value}x20" for metric, value in metrics.items()}, {20: []})


@python.unsanitized
@pytest.mark.limit(90)
def test_a_real_service_raises_both_of_its_alerts(tmp_path):
    """Prometheus accepts the metrics of a service, and they raise both of its alerts."""
    with Services(1, keyed=False) as mesh:
        mesh.write("app", WORKSHOP)
        web = Web(mesh)
        mesh.serve("app:Workshop", "--paused", "--http", f"localhost:{web.port['alpha']}")
        line = '{"type": "timer", "call": "ring", "args": {"name": "a"}, "due": "2001-01-01T00:00:00Z", "suspended": %s}\n'
        assert (
            mesh.tool("import", "app:Workshop", "-", stdin=line % "true" + line % "false").code == 0
        )
        wait_until(
            lambda: re.search(
                r'zmqnet_service_work_due{.*kind="timer".*} 1', web.get("alpha", "/metrics").text
            ),
            20,
            "the backlog is published",
        )
        text = "".join(
            line
            for line in web.get("alpha", "/metrics").text.splitlines(True)
            if "zmqnet_service_" in line
        )
        promtool("check", "metrics", stdin=text.encode())
        samples = (line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))
        expect(
            tmp_path,
            {metric: f"{value}x2" for metric, value in samples},
            {2: ["ZmqnetWorkSuspended", "ZmqnetWorkLate"]},
        )
