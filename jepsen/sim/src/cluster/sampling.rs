//! Samples of all stores, which the monitor is shown at intervals.

use std::time::Duration;

use kv::engine::{Engine, MemoryEngine};
use kv::keys;
use kv::replica::RangeState;

use super::{SimCluster, Standing};
use crate::invariants::{NodeSample, Sample};

/// How often the stores are looked at, in virtual time.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

/// How long replicas may take to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

impl SimCluster {
    /// Looks at the stores of all nodes that run.
    pub fn sample(&self) -> Sample {
        let engines = self.engines();
        let is_complete = engines.iter().all(|(_, standing, _)| *standing == Standing::Up);
        let up = engines.into_iter().filter(|(_, standing, _)| *standing == Standing::Up);
        let nodes = up.map(|(index, _, engine)| {
            let ranges = ranges_of(&engine);
            let node_id = self.node(index).map(|node| node.node_id());
            NodeSample { index, node_id, engine, ranges }
        });
        let checksums_before_runs = self.shared.checksums_before_runs.clone();
        Sample { nodes: nodes.collect(), is_complete, checksums_before_runs }
    }

    /// Waits until every replica has applied what its range has now.
    pub(crate) async fn wait_for_replicas(&self) -> Result<(), String> {
        let deadline = tokio::time::Instant::now() + CATCH_UP_TIMEOUT;
        let target = self.sample();
        while let Some(lagging) = self.sample().replica_behind(&target) {
            if tokio::time::Instant::now() > deadline {
                return Err(format!("replicas do not catch up: {lagging}"));
            }
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
        Ok(())
    }

    /// Shows the monitor the stores from now on.
    pub(super) fn begin_sampling(&self) {
        let cluster = self.clone();
        self.spawn("sampling", async move {
            loop {
                tokio::time::sleep(SAMPLE_INTERVAL).await;
                cluster.monitor().look_at(&cluster.sample());
                cluster.check_versions();
            }
        });
    }
}

pub(super) fn ranges_of(engine: &MemoryEngine) -> Vec<RangeState> {
    let reader = engine.snapshot();
    let mut ids = Vec::new();
    let mut cursor = reader.cursor(&[keys::LOCAL, b'i'], &[keys::LOCAL, b'i' + 1], false);
    while cursor.advance().unwrap_or(false) {
        if let Some((id, [what])) = keys::decode_range_local(cursor.key())
            && *what == keys::RangeLocal::Replica as u8
        {
            ids.push(id);
        }
    }
    drop(cursor);
    // Half-way between two states, it is neither: nothing reads it but who completes it.
    ids.retain(|id| !kv::store::is_half_installed(&*reader, *id).unwrap_or(false));
    let states = ids.into_iter().filter_map(|id| RangeState::load(&*reader, id).ok().flatten());
    states.map(|(_, state)| state).filter(|state| state.descriptor.is_initialized()).collect()
}
