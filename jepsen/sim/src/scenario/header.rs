//! The first lines of a script, which describe its cluster.

use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::script::{Step, duration, first_word};
use crate::settings::SimSettings;
use crate::topology::Topology;

const KEYWORDS: [&str; 4] = ["nodes", "rtt", "clock-error", "setting"];

/// Removes the header from the steps and returns the settings that it gives.
pub(super) fn take(steps: &mut Vec<Step>) -> Result<SimSettings> {
    let mut topology = Topology::parse("us-east us-west eu-west")?;
    let kv = kv::Settings { disk_floor_bytes: 0, disk_ballast_bytes: 0, ..kv::Settings::default() };
    let mut settings = SimSettings { kv, rate: None, ..SimSettings::default() };

    let length = steps.iter().take_while(|step| KEYWORDS.contains(&first_word(&step.text).0)).count();
    for step in steps.drain(..length) {
        apply(&step.text, &mut topology, &mut settings).with_context(|| format!("line {}", step.line))?;
    }
    Ok(SimSettings { nodes: topology.node_count(), topology: Some(topology), ..settings })
}

fn apply(line: &str, topology: &mut Topology, settings: &mut SimSettings) -> Result<()> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["nodes", ..] => *topology = Topology::parse(first_word(line).1)?,
        ["rtt", one, other, time] => topology.set_round_trip(one, other, duration(time)?)?,
        ["clock-error", time] => settings.clock_error = duration(time)?,
        ["setting", name, value] => set(settings, name, value.parse()?)?,
        _ => bail!("wrong number of arguments: {line}"),
    }
    Ok(())
}

fn set(settings: &mut SimSettings, name: &str, value: u64) -> Result<()> {
    match name {
        "closed_timestamp_interval_ms" => settings.kv.closed_timestamp_interval_ms = value,
        "follower_reads_idle_ms" => settings.kv.follower_reads_idle_ms = value,
        "gc_garbage_bytes_min" => settings.kv.gc_garbage_bytes_min = value,
        "gc_interval_ms" => settings.kv.gc_interval_ms = value,
        "gc_ttl_ms" => settings.kv.gc_ttl_ms = value,
        "hibernate_after_ms" => settings.kv.hibernate_after_ms = value,
        "lease_duration_ms" => settings.kv.lease_duration_ms = value,
        "lease_transfers_max" => settings.kv.lease_transfers_max = value.try_into()?,
        "merge_after_ms" => settings.kv.merge_after_ms = value,
        "node_dead_after_ms" => settings.kv.node_dead_after_ms = value,
        "placement_interval_ms" => settings.kv.placement_interval_ms = value,
        "range_split_bytes" => settings.kv.range_split_bytes = value,
        "record_retention_ms" => settings.kv.record_retention_ms = value,
        "catalog_lease_ms" => settings.sql.catalog_lease_ms = value,
        "dropped_poll_ms" => settings.sql.dropped_poll_ms = value,
        "bulk_batch_bytes" => settings.transactions.bulk_batch_bytes = value.try_into()?,
        "run_keys_min" => settings.transactions.run_keys_min = value.try_into()?,
        "write_buffer_bytes" => settings.transactions.write_buffer_bytes = value.try_into()?,
        "quiesce_above_leaders" => settings.groups.quiesce_above_leaders = value.try_into()?,
        "lease_rebalancing" => settings.kv.lease_rebalancing = value != 0,
        "has_backfills" => settings.has_backfills = value != 0,
        "closed_timestamp_lag_ms" => {
            settings.kv.closed_timestamp_lag_ms = value;
            settings.transactions.closed_timestamp_lag = Duration::from_millis(value);
        }
        _ => bail!("unknown setting {name}"),
    }
    Ok(())
}
