//! Metrics of the storage engine, and the warning that a store is outgrowing it.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use clock::Tasks;
use kv::engine::{Engine, EngineStats};
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

const INTERVAL: Duration = Duration::from_secs(5);

/// The warning is repeated every hour.
const READINGS_PER_WARNING: u64 = 720;

/// Each gauge's name, help text and source.
const GAUGES: [(&str, &str, fn(&EngineStats) -> u64); 7] = [
    ("engine_disk_bytes", "Size of the storage engine's data files", |stats| stats.disk_bytes),
    ("engine_files", "Table files of the storage engine", |stats| stats.files),
    ("engine_files_limit", "Table files that fjall can hold without stalling reads; 0 for RocksDB", |stats| {
        stats.files_limit
    }),
    ("engine_level0_runs", "Sorted runs that wait for their first compaction", |stats| stats.level0_runs),
    ("engine_pending_compaction_bytes", "Estimated bytes that compactions have yet to rewrite; 0 for fjall", |stats| {
        stats.pending_compaction_bytes
    }),
    ("engine_memtable_bytes", "Memory held by the storage engine's memtables", |stats| stats.memtable_bytes),
    ("engine_cache_bytes", "Memory held by the block cache; 0 for fjall", |stats| stats.cache_bytes),
];

#[derive(Clone, Default)]
pub(crate) struct EngineMetrics([Gauge<u64, AtomicU64>; GAUGES.len()]);

impl EngineMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        for ((name, help, _), gauge) in GAUGES.into_iter().zip(&self.0) {
            registry.register(name, help, gauge.clone());
        }
    }

    /// Reads the engine's figures in the background, so that a hung disk cannot block a scrape.
    pub(crate) fn watch(&self, engine: &Arc<dyn Engine>, tasks: &Tasks) {
        let (metrics, engine, pool) = (self.clone(), Arc::downgrade(engine), tasks.clone());
        drop(tasks.spawn("engine metrics", async move {
            let mut readings_near_limit = 0_u64;
            while let Some(engine) = engine.upgrade() {
                let stats = pool.blocking(move || engine.stats()).await;
                GAUGES.iter().zip(&metrics.0).for_each(|((.., read), gauge)| _ = gauge.set(read(&stats)));

                if is_near_limit(&stats) {
                    if readings_near_limit.is_multiple_of(READINGS_PER_WARNING) {
                        warn(&stats);
                    }
                    readings_near_limit += 1;
                }
                tokio::time::sleep(INTERVAL).await;
            }
        }));
    }
}

fn is_near_limit(stats: &EngineStats) -> bool {
    stats.files_limit > 0 && stats.files > stats.files_limit / 4 * 3
}

fn warn(stats: &EngineStats) {
    tracing::warn!(
        files = stats.files,
        limit = stats.files_limit,
        "the store is outgrowing fjall, whose compactions stall reads: convert it to RocksDB with `meridian store convert`"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_engine_with_a_limit_gets_near_it() {
        let is_near = |(files, files_limit)| is_near_limit(&EngineStats { files, files_limit, ..Default::default() });
        assert_eq!([(3_072, 4_096), (3_073, 4_096), (65_000, 0)].map(is_near), [false, true, false]);
    }
}
