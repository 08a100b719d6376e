# promtool test rules scripts/deploy/alerts.test.yaml
# Each alert must fire for the instance "bad" and stay silent for "good".
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{instance="good",job="meridian"}', values: 1+0x60}
      - {series: 'up{instance="bad",job="meridian"}', values: 0+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianNodeDown",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_ready{instance="good"}', values: 1+0x60}
      - {series: 'meridian_ready{instance="bad"}', values: 0+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianNodeNotReady",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_ranges_unavailable{instance="good"}', values: 0+0x60}
      - {series: 'meridian_ranges_unavailable{instance="bad"}', values: 2+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianRangesUnavailable",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_ranges_underreplicated{instance="good"}', values: 0+0x60}
      - {series: 'meridian_ranges_underreplicated{instance="bad"}', values: 2+0x60}
      - {series: 'meridian_ranges_underreplicated{instance="single"}', values: 2+0x60}
      - {series: 'meridian_nodes{instance="good"}', values: 3+0x60}
      - {series: 'meridian_nodes{instance="bad"}', values: 3+0x60}
      - {series: 'meridian_nodes{instance="single"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianRangesUnderreplicated",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_replica_checks{instance="good",result="inconsistent"}', values: 0+0x60}
      - {series: 'meridian_replica_checks{instance="bad",result="inconsistent"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianReplicasInconsistent",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_link_relayed{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianLinkDown",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_disk_free_bytes{instance="good"}', values: 16+0x60}
      - {series: 'meridian_disk_free_bytes{instance="bad"}', values: 14+0x60}
      - {series: 'meridian_disk_capacity_bytes{instance="good"}', values: 100+0x60}
      - {series: 'meridian_disk_capacity_bytes{instance="bad"}', values: 100+0x60}
      - {series: 'meridian_nodes{instance="good"}', values: 3+0x60}
      - {series: 'meridian_nodes{instance="bad"}', values: 3+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianDiskLow",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_disk_full{instance="good"}', values: 0+0x60}
      - {series: 'meridian_disk_full{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianDiskFull",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_disk_stalled{instance="good"}', values: 0+0x60}
      - {series: 'meridian_disk_stalled{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianDiskStalled",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_engine_files{instance="good"}', values: 3072+0x60}
      - {series: 'meridian_engine_files{instance="bad"}', values: 3073+0x60}
      - {series: 'meridian_engine_files{instance="unlimited"}', values: 20000+0x60}
      - {series: 'meridian_engine_files_limit{instance="good"}', values: 4096+0x60}
      - {series: 'meridian_engine_files_limit{instance="bad"}', values: 4096+0x60}
      - {series: 'meridian_engine_files_limit{instance="unlimited"}', values: 0+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianEngineFilesNearLimit",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_raft_log_sync_seconds_bucket{instance="good",le="0.0512"}', values: 0+100x60}
      - {series: 'meridian_raft_log_sync_seconds_bucket{instance="bad",le="0.0512"}', values: 0+90x60}
      - {series: 'meridian_raft_log_sync_seconds_bucket{instance="good",le="0.2048"}', values: 0+100x60}
      - {series: 'meridian_raft_log_sync_seconds_bucket{instance="bad",le="0.2048"}', values: 0+100x60}
      - {series: 'meridian_raft_log_sync_seconds_bucket{instance="good",le="+Inf"}', values: 0+100x60}
      - {series: 'meridian_raft_log_sync_seconds_bucket{instance="bad",le="+Inf"}', values: 0+100x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianSlowLogSync",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_memory_resident_bytes{instance="good"}', values: 89+0x60}
      - {series: 'meridian_memory_resident_bytes{instance="bad"}', values: 91+0x60}
      - {series: 'meridian_memory_limit_bytes{instance="good"}', values: 100+0x60}
      - {series: 'meridian_memory_limit_bytes{instance="bad"}', values: 100+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianMemoryHigh",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_clock_fenced{instance="good"}', values: 0+0x60}
      - {series: 'meridian_clock_fenced{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianClockFenced",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_clock_error_seconds{instance="good"}', values: 0.002+0x60}
      - {series: 'meridian_clock_error_seconds{instance="bad"}', values: 0.25+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianClockErrorHigh",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_certificate_expiry_timestamp_seconds{instance="good"}', values: 2678400+0x60}
      - {series: 'meridian_certificate_expiry_timestamp_seconds{instance="bad"}', values: 2505600+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianCertificateExpiring",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_config_reload_failed{instance="good"}', values: 0+0x60}
      - {series: 'meridian_config_reload_failed{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianReloadFailed",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_sql_connections{instance="good"}', values: 89+0x60}
      - {series: 'meridian_sql_connections{instance="bad"}', values: 91+0x60}
      - {series: 'meridian_sql_connections_max{instance="good"}', values: 100+0x60}
      - {series: 'meridian_sql_connections_max{instance="bad"}', values: 100+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianConnectionsNearLimit",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_open_files{instance="good"}', values: 89+0x60}
      - {series: 'meridian_open_files{instance="bad"}', values: 91+0x60}
      - {series: 'meridian_open_files_max{instance="good"}', values: 100+0x60}
      - {series: 'meridian_open_files_max{instance="bad"}', values: 100+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianOpenFilesNearLimit",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_admission_sql_wait_seconds_total{instance="good"}', values: 0+30x60}
      - {series: 'meridian_admission_sql_wait_seconds_total{instance="bad"}', values: 0+120x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianOverloaded",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_sql_errors_total{instance="good",code="XX000"}', values: 1+0x60}
      - {series: 'meridian_sql_errors_total{instance="bad",code="XX000"}', values: _x50 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianInternalErrors",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_jobs_failed_total{instance="good"}', values: 1+0x60}
      - {series: 'meridian_jobs_failed_total{instance="bad"}', values: 0+0x50 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianJobFailed",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_backup_age_seconds{instance="good"}', values: 90000+0x60}
      - {series: 'meridian_backup_age_seconds{instance="bad"}', values: 97000+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianBackupTooOld",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_ready{instance="good"}', values: 1+0x60}
      - {series: 'meridian_ready{instance="bad"}', values: 1+0x60}
      - {series: 'meridian_backup_age_seconds{instance="good"}', values: 60+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianNoBackup",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 5m
    input_series:
      - {series: 'meridian_backup_proven_age_seconds{database="recent"}', values: 90000+0x12}
      - {series: 'meridian_backup_proven_age_seconds{database="old"}', values: 97000+0x12}
      - {series: 'meridian_backup_proven_age_seconds{database="never"}', values: Inf+0x12}
    promql_expr_test:
      - expr: count by (database) (ALERTS{alertname="MeridianProvenBackupTooOld",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{database="old"}', value: 1}]
      - expr: count by (database) (ALERTS{alertname="MeridianNoProvenBackup",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{database="never"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_backup_schedules_failing{instance="good"}', values: 0+0x60}
      - {series: 'meridian_backup_schedules_failing{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianBackupScheduleFailing",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_time_zone_rules_mismatches{instance="good"}', values: 0+0x60}
      - {series: 'meridian_time_zone_rules_mismatches{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianTimeZoneRulesDiffer",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_replication_slot_limit_bytes{instance="good"}', values: 1000+0x60}
      - {series: 'meridian_replication_slot_limit_bytes{instance="bad"}', values: 1000+0x60}
      - {series: 'meridian_replication_slot_retained_bytes{instance="good",slot="a"}', values: 400+0x60}
      - {series: 'meridian_replication_slot_retained_bytes{instance="bad",slot="a"}', values: 400+0x60}
      - {series: 'meridian_replication_slot_retained_bytes{instance="bad",slot="b"}', values: 600+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianSlotNearLimit",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_replication_slot_active{instance="good",slot="a"}', values: 1+0x60}
      - {series: 'meridian_replication_slot_retained_bytes{instance="good",slot="a"}', values: 9000000+0x60}
      - {series: 'meridian_replication_slot_active{instance="good",slot="b"}', values: 0+0x60}
      - {series: 'meridian_replication_slot_retained_bytes{instance="good",slot="b"}', values: 100+0x60}
      - {series: 'meridian_replication_slot_active{instance="bad",slot="a"}', values: 0+0x60}
      - {series: 'meridian_replication_slot_retained_bytes{instance="bad",slot="a"}', values: 9000000+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianSlotInactive",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_replication_slot_lost{instance="good"}', values: 0+0x60}
      - {series: 'meridian_replication_slot_lost{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianSlotLost",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_replication_sequencer_blocked{instance="good"}', values: 0+0x60}
      - {series: 'meridian_replication_sequencer_blocked{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianSequencerBlocked",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_replication_sequencer_lag_seconds{instance="good"}', values: 1+0x60}
      - {series: 'meridian_replication_sequencer_lag_seconds{instance="bad"}', values: 90+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianSequencerLagging",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_subscription_failing{instance="good"}', values: 0+0x60}
      - {series: 'meridian_subscription_failing{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianSubscriptionFailing",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_subscription_lag_seconds{instance="good"}', values: 5+0x60}
      - {series: 'meridian_subscription_lag_seconds{instance="bad"}', values: 400+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianSubscriptionLagging",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_changefeed_failing{instance="good"}', values: 0+0x60}
      - {series: 'meridian_changefeed_failing{instance="bad"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianChangefeedFailing",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'meridian_changefeed_lag_seconds{instance="good"}', values: 5+0x60}
      - {series: 'meridian_changefeed_lag_seconds{instance="bad"}', values: 400+0x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MeridianChangefeedLagging",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]
