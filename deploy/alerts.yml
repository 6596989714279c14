# Alert rules for Prometheus. docs/guides/runbook.md explains what to do about each alert.
#
# critical: requests fail, or acknowledged data is at risk. warning: the mesh works, but needs attention.
# The rules assume a scrape job named zmqnet, with an interval of at most 30 s.
groups:
  - name: zmqnet-mesh
    rules:
      # If all replicas are dead, no other rule has a sample.
      - alert: ZmqnetScrapeFailed
        expr: up{job="zmqnet"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            Prometheus cannot scrape {{ $labels.instance }}. It is down, is unreachable, or refuses
            the token

      # A normal restart takes less than a minute.
      - alert: ZmqnetReplicaDown
        expr: zmqnet_peer_up == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"

      - alert: ZmqnetNoMajority
        expr: zmqnet_replicas_reached * 2 <= zmqnet_replicas
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the replicas"

      # An upgrade restarts a replica twice.
      - alert: ZmqnetRestarting
        expr: resets(zmqnet_uptime_seconds[30m]) > 2
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes"

      - alert: ZmqnetPeersFileDiffers
        expr: zmqnet_peer_config_differs == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} and {{ $labels.peer }} have different peers files"

      - alert: ZmqnetUnknownOutcomes
        expr: rate(zmqnet_peer_deliveries_total{outcome="unknown"}[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.peer }} is not answering messages from {{ $labels.instance }} in time

      - alert: ZmqnetOverloaded
        expr: >-
          rate(zmqnet_queue_full_total[5m]) + rate(zmqnet_calls_full_total[5m])
          + rate(zmqnet_dedup_full_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is refusing requests because a queue or a table is full"

      - alert: ZmqnetUnauthorized
        expr: rate(zmqnet_unknown_key_total[5m]) + rate(zmqnet_no_right_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has refused an unknown key, or a key without the necessary right

  - name: zmqnet-log
    rules:
      # A witness, or a replica that keeps no log, may be ready without knowing the leader.
      - alert: ZmqnetNoLeader
        expr: zmqnet_log_has_leader == 0 and zmqnet_log_ready == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not know of a leader for the replicated log"

      - alert: ZmqnetLogStalled
        expr: >-
          zmqnet_log_last_index > zmqnet_log_commit_index
          and changes(zmqnet_log_commit_index[1m]) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has entries that are not being committed"

      - alert: ZmqnetReplicaNotReady
        expr: zmqnet_log_ready == 0 or zmqnet_log_shards_working < zmqnet_log_shards_held
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is not ready, so the log may not survive another failure"

      - alert: ZmqnetDiskFailed
        expr: zmqnet_log_disk_failed == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, failing or unresponsive"

      - alert: ZmqnetDiskNearlyFull
        expr: zmqnet_log_short_of_space == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: >-
            The disk of {{ $labels.instance }} has no room for new entries, so writes may be refused

      - alert: ZmqnetMoveWaitsForSpace
        expr: zmqnet_log_shards_awaiting_space > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} reports that {{ $value }} shards cannot move because the target
            disk has no room

      - alert: ZmqnetStateDiverged
        expr: zmqnet_log_diverged_index > 0
        labels:
          severity: critical
        annotations:
          summary: >-
            The state of {{ $labels.instance }} diverged at entry {{ printf "%.0f" $value }}

      - alert: ZmqnetUnrelatedLogs
        expr: zmqnet_log_unrelated == 1
        labels:
          severity: critical
        annotations:
          summary: >-
            The log of {{ $labels.instance }} is unrelated to the log of another replica

      - alert: ZmqnetCannotApply
        expr: zmqnet_log_stopped_index > 0
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has stopped serving because it cannot apply entry
            {{ printf "%.0f" $value }}

      - alert: ZmqnetCallbackStuck
        expr: zmqnet_log_stuck_seconds > 60
        labels:
          severity: warning
        annotations:
          summary: "A callback at {{ $labels.instance }} has not returned for {{ $value }} s"

      - alert: ZmqnetSnapshotsFail
        expr: zmqnet_log_snapshot_failures > 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} snapshots in a row have failed at {{ $labels.instance }}"

      - alert: ZmqnetRecordStoreFull
        expr: zmqnet_log_records_bytes / (zmqnet_log_records_max_bytes > 0) >= 0.8
        labels:
          severity: warning
        annotations:
          summary: >-
            The record store of {{ $labels.instance }} is at {{ $value | humanizePercentage }} of
            its size limit

      - alert: ZmqnetProgramReportsProblem
        expr: zmqnet_log_problem == 1
        labels:
          severity: warning
        annotations:
          summary: >-
            The program at {{ $labels.instance }} reports a problem. For details, run zmqnet status

      # A failed migration is retried. The alert must not end at the start of each attempt.
      - alert: ZmqnetReleaseFailed
        expr: max_over_time(zmqnet_service_standing{standing=~"failed|refused"}[5m]) == 1
        labels:
          severity: critical
        annotations:
          summary: >-
            The release of the service {{ $labels.log }} at {{ $labels.instance }} cannot run on the
            data. For the reason, run zmqnet status

      # This is expected during a rolling deploy.
      - alert: ZmqnetReleaseOutdated
        expr: zmqnet_service_standing{standing="outdated"} == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: >-
            The release of the service {{ $labels.log }} at {{ $labels.instance }} is older than the
            data, so it cannot take over the writes

      - alert: ZmqnetWorkFailing
        expr: zmqnet_service_work_failing > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            The timer or task {{ $labels.call }} of the service {{ $labels.log }} keeps failing, and
            is still being retried

      - alert: ZmqnetWorkSuspended
        expr: zmqnet_service_work_suspended > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            The timer or task {{ $labels.call }} of the service {{ $labels.log }} keeps failing, and
            is no longer retried

      - alert: ZmqnetWorkLate
        expr: zmqnet_service_work_late_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: >-
            The timer or task {{ $labels.call }} of the service {{ $labels.log }} has been due for
            more than five minutes

      - alert: ZmqnetTaskOverdue
        expr: zmqnet_service_work_overdue > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The task {{ $labels.call }} of the service {{ $labels.log }} hangs at
            {{ $labels.instance }}, although its timeout has expired

      - alert: ZmqnetShardsDown
        expr: zmqnet_log_shards_unavailable > 0 or zmqnet_log_shards_impaired > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} reports that {{ $value }} shards are unavailable or impaired

      # This is expected while a member restarts in a log with a witness.
      - alert: ZmqnetOneDisk
        expr: zmqnet_log_one_disk == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The latest acknowledged entries are only on the disk of {{ $labels.instance }}"

      # The leader suspends ineffective throttling for a minute, which would reset a plain `for`.
      - alert: ZmqnetWritersThrottled
        expr: max_over_time(zmqnet_log_throttled[5m]) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} is slowing down writes so that a lagging follower can catch up

      # The replica has already waited for retries, or for a backup that is late.
      - alert: ZmqnetBackupOverdue
        expr: zmqnet_log_backup_overdue == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The scheduled backups of {{ $labels.instance }} fail or are stuck. For the reason, run
            zmqnet status

  # These rules cover every problem of the health report, including those without a rule above.
  # Each replica reports on the whole installation, so one alert stands for all of them.
  - name: zmqnet-health
    rules:
      # An election or a migration also stops writes, but needs nobody.
      - alert: ZmqnetUnavailable
        expr: >-
          max without (instance, verdict)
          (zmqnet_health{verdict="unavailable"} == 1 and ignoring (verdict) zmqnet_health_needs_person == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Writes fail, and will not resume until somebody acts. Run zmqnet status"

      - alert: ZmqnetNeedsPerson
        expr: max without (instance) (zmqnet_health_needs_person) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The health report has a problem that needs a person. Run zmqnet status"
