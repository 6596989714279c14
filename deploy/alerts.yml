# Alert rules for Prometheus. docs/guides/runbook.md has an entry for each, by its name.
#
# critical: requests fail, or acknowledged data is at risk. warning: the mesh works, and needs care.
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
          summary: "{{ $labels.instance }} is down, cannot be reached, or refuses the token"

      # A normal restart takes less than a minute.
      - alert: ZmqnetReplicaDown
        expr: zmqnet_peer_up == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not reach {{ $labels.peer }}"

      - alert: ZmqnetNoMajority
        expr: zmqnet_replicas_reached * 2 <= zmqnet_replicas
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} reaches no majority of the replicas"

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
          summary: "{{ $labels.peer }} does not answer {{ $labels.instance }} in time"

      - alert: ZmqnetOverloaded
        expr: >-
          rate(zmqnet_queue_full_total[5m]) + rate(zmqnet_calls_full_total[5m])
          + rate(zmqnet_dedup_full_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses requests because a queue or a table is full"

      - alert: ZmqnetUnauthorized
        expr: rate(zmqnet_unknown_key_total[5m]) + rate(zmqnet_no_right_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses an unknown key, or a key that lacks a right"

  - name: zmqnet-log
    rules:
      # A witness, or a replica that keeps no log, may be ready without knowing the leader.
      - alert: ZmqnetNoLeader
        expr: zmqnet_log_has_leader == 0 and zmqnet_log_ready == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} knows no leader"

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
          summary: "{{ $labels.instance }} is not ready; the log may not survive another failure"

      - alert: ZmqnetDiskFailed
        expr: zmqnet_log_disk_failed == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, fails or hangs"

      - alert: ZmqnetDiskNearlyFull
        expr: zmqnet_log_short_of_space == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} has no room for entries, so appends may be refused"

      - alert: ZmqnetMoveWaitsForSpace
        expr: zmqnet_log_shards_awaiting_space > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} shards cannot move because a disk is too small, says {{ $labels.instance }}"

      - alert: ZmqnetStateDiverged
        expr: zmqnet_log_diverged_index > 0
        labels:
          severity: critical
        annotations:
          summary: 'The state of {{ $labels.instance }} diverged at entry {{ printf "%.0f" $value }}'

      - alert: ZmqnetCannotApply
        expr: zmqnet_log_stopped_index > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} cannot apply entry {{ printf "%.0f" $value }}'

      - alert: ZmqnetCallbackStuck
        expr: zmqnet_log_stuck_seconds > 60
        labels:
          severity: warning
        annotations:
          summary: "A callback of {{ $labels.instance }} has not returned for {{ $value }} s"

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
          summary: "The record store of {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its size limit"

      - alert: ZmqnetProgramReportsProblem
        expr: zmqnet_log_problem == 1
        labels:
          severity: warning
        annotations:
          summary: "The program at {{ $labels.instance }} reports a problem"

      - alert: ZmqnetWorkSuspended
        expr: zmqnet_service_work_suspended > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.call }} of {{ $labels.log }} keeps failing, and is no longer retried"

      - alert: ZmqnetWorkLate
        expr: zmqnet_service_work_late_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.call }} of {{ $labels.log }} has been due for more than five minutes"

      - alert: ZmqnetShardsDown
        expr: zmqnet_log_shards_unavailable > 0 or zmqnet_log_shards_impaired > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} shards are unavailable or impaired, says {{ $labels.instance }}"

      # This is expected while a member beside a witness restarts.
      - alert: ZmqnetOneDisk
        expr: zmqnet_log_one_disk == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The latest acknowledged entries are only on the disk of {{ $labels.instance }}"

      # Throttling that does not help pauses for a minute, which would reset a plain `for`.
      - alert: ZmqnetWritersThrottled
        expr: max_over_time(zmqnet_log_throttled[5m]) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps slowing the writers for a lagging follower"
