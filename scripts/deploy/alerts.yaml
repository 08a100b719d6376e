# Prometheus alert rules, for a scrape job named "meridian". Each has an entry in docs/operations/runbook.md.
groups:
  - name: meridian
    rules:
      - alert: MeridianNodeDown
        expr: up{job="meridian"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: The node does not answer scrapes"
          runbook: docs/operations/runbook.md#nodedown

      - alert: MeridianNodeNotReady
        expr: meridian_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: The node runs but cannot serve clients"
          runbook: docs/operations/runbook.md#nodenotready

      - alert: MeridianRangesUnavailable
        expr: meridian_ranges_unavailable > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: Ranges have no quorum"
          runbook: docs/operations/runbook.md#rangesunavailable

      - alert: MeridianRangesUnderreplicated
        expr: meridian_ranges_underreplicated > 0 and meridian_nodes > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Ranges have too few live voters"
          runbook: docs/operations/runbook.md#rangesunderreplicated

      - alert: MeridianReplicasInconsistent
        expr: meridian_replica_checks{result="inconsistent"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: A consistency check found replicas that differ"
          runbook: docs/operations/runbook.md#replicasinconsistent

      - alert: MeridianLinkDown
        expr: meridian_link_relayed == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The node reaches a peer only through a relay"
          runbook: docs/operations/runbook.md#linkdown

      - alert: MeridianDiskLow
        expr: meridian_disk_free_bytes / meridian_disk_capacity_bytes < 0.15 and meridian_nodes > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Less than 15% of the disk is free"
          runbook: docs/operations/runbook.md#disklow

      - alert: MeridianDiskFull
        expr: meridian_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: The node refuses writes for lack of disk space"
          runbook: docs/operations/runbook.md#diskfull

      - alert: MeridianDiskStalled
        expr: max_over_time(meridian_disk_stalled[5m]) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: A storage call hung in the last five minutes"
          runbook: docs/operations/runbook.md#diskstalled

      # An engine without a limit reports 0.
      - alert: MeridianEngineFilesNearLimit
        expr: meridian_engine_files / (meridian_engine_files_limit > 0) > 0.75
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The store has over 75% of the files that its engine can handle"
          runbook: docs/operations/runbook.md#enginefilesnearlimit

      - alert: MeridianSlowLogSync
        expr: histogram_quantile(0.99, rate(meridian_raft_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: More than 1% of log syncs take over 100 ms"
          runbook: docs/operations/runbook.md#slowlogsync

      - alert: MeridianMemoryHigh
        expr: meridian_memory_resident_bytes / meridian_memory_limit_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The process uses over 90% of its memory"
          runbook: docs/operations/runbook.md#memoryhigh

      - alert: MeridianClockFenced
        expr: meridian_clock_fenced == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: The node does not serve because it cannot trust its clock"
          runbook: docs/operations/runbook.md#clockfenced

      - alert: MeridianClockErrorHigh
        expr: meridian_clock_error_seconds > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The clock error bound is above 50 ms"
          runbook: docs/operations/runbook.md#clockerrorhigh

      - alert: MeridianCertificateExpiring
        expr: meridian_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: A certificate expires within 30 days"
          runbook: docs/operations/runbook.md#certificateexpiring

      - alert: MeridianReloadFailed
        expr: meridian_config_reload_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The node rejected new certificates or access rules"
          runbook: docs/operations/runbook.md#reloadfailed

      - alert: MeridianConnectionsNearLimit
        expr: meridian_sql_connections / meridian_sql_connections_max > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Over 90% of max_connections are in use"
          runbook: docs/operations/runbook.md#connectionsnearlimit

      - alert: MeridianOpenFilesNearLimit
        expr: meridian_open_files / meridian_open_files_max > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Over 90% of the file descriptors are in use"
          runbook: docs/operations/runbook.md#openfilesnearlimit

      - alert: MeridianOverloaded
        expr: rate(meridian_admission_sql_wait_seconds_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Transactions keep waiting for admission"
          runbook: docs/operations/runbook.md#overloaded

      - alert: MeridianInternalErrors
        expr: meridian_sql_errors_total{code=~"XX..."} > 0
          unless meridian_sql_errors_total == meridian_sql_errors_total offset 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Statements failed with internal errors"
          runbook: docs/operations/runbook.md#internalerrors

      - alert: MeridianJobFailed
        expr: increase(meridian_jobs_failed_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: A job failed"
          runbook: docs/operations/runbook.md#jobfailed

      - alert: MeridianBackupTooOld
        expr: meridian_backup_age_seconds > 26 * 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: The newest successful backup is over 26 hours old"
          runbook: docs/operations/runbook.md#backuptooold

      - alert: MeridianNoBackup
        expr: meridian_ready == 1 unless meridian_backup_age_seconds
        for: 45m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The cluster has no successful backup"
          runbook: docs/operations/runbook.md#nobackup

      - alert: MeridianBackupScheduleFailing
        expr: meridian_backup_schedules_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The last run of a backup schedule failed"
          runbook: docs/operations/runbook.md#backupschedulefailing

      - alert: MeridianProvenBackupTooOld
        expr: meridian_backup_proven_age_seconds > 26 * 3600 < +Inf
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The newest proven backup of {{ $labels.database }} is over 26 hours old"
          runbook: docs/operations/runbook.md#provenbackuptooold

      - alert: MeridianNoProvenBackup
        expr: meridian_backup_proven_age_seconds == +Inf
        for: 45m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Database {{ $labels.database }} has no proven backup"
          runbook: docs/operations/runbook.md#noprovenbackup

      - alert: MeridianSlotNearLimit
        expr: meridian_replication_slot_retained_bytes > ignoring (slot) group_left 0.5 * meridian_replication_slot_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Replication slot {{ $labels.slot }} retains over half of its limit"
          runbook: docs/operations/runbook.md#slotnearlimit

      - alert: MeridianSlotInactive
        expr: meridian_replication_slot_active == 0 unless meridian_replication_slot_retained_bytes < 2^20
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Replication slot {{ $labels.slot }} has no consumer"
          runbook: docs/operations/runbook.md#slotinactive

      - alert: MeridianSlotLost
        expr: meridian_replication_slot_lost == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: Replication slot {{ $labels.slot }} has lost changes"
          runbook: docs/operations/runbook.md#slotlost

      - alert: MeridianSequencerBlocked
        expr: meridian_replication_sequencer_blocked == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: A prepared transaction or a paused job blocks all replication slots"
          runbook: docs/operations/runbook.md#sequencerblocked

      - alert: MeridianSequencerLagging
        expr: meridian_replication_sequencer_lag_seconds > 60 unless meridian_replication_sequencer_blocked == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: The change log is over a minute behind"
          runbook: docs/operations/runbook.md#sequencerlagging

      - alert: MeridianSubscriptionFailing
        expr: meridian_subscription_failing == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: Subscription {{ $labels.subscription }} cannot apply changes"
          runbook: docs/operations/runbook.md#subscriptionfailing

      - alert: MeridianSubscriptionLagging
        expr: meridian_subscription_lag_seconds > 300 unless meridian_subscription_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Subscription {{ $labels.subscription }} is over five minutes behind"
          runbook: docs/operations/runbook.md#subscriptionlagging

      - alert: MeridianChangefeedFailing
        expr: meridian_changefeed_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Changefeed {{ $labels.job_id }} cannot deliver changes"
          runbook: docs/operations/runbook.md#changefeedfailing

      - alert: MeridianChangefeedLagging
        expr: meridian_changefeed_lag_seconds > 300 unless meridian_changefeed_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Changefeed {{ $labels.job_id }} is over five minutes behind"
          runbook: docs/operations/runbook.md#changefeedlagging

      - alert: MeridianTimeZoneRulesDiffer
        expr: meridian_time_zone_rules_mismatches > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Nodes use different time zone rules"
          runbook: docs/operations/runbook.md#timezonerulesdiffer
