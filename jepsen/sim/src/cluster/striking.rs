//! How a [`Strike`] is carried out: the steps of a node's life are counted, and one of them is hit.

use std::sync::Arc;
use std::time::Duration;

use clock::Gate;
use kv::engine::{CallOutcome, EngineCall, MemoryEngine};
use parking_lot::Mutex;

use super::{SimCluster, Standing};
use crate::strike::{Blow, Death, Strike};

/// How soon a process that died of a strike which hits again is started again.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

impl SimCluster {
    /// Arms a life of a node: its engine's calls, or its tasks' polls, are counted from now on.
    pub(super) fn arm(&self, index: usize, life: u64, engine: &MemoryEngine, gate: &Gate, strike: Strike) {
        if let Blow::DiesBetweenPolls(death) = strike.blow {
            gate.end_after(Some(strike.after));
            let (cluster, gate) = (self.clone(), gate.clone());
            self.spawn("strike", async move {
                gate.ended().await;
                // Whatever else ended it has put it down before.
                if cluster.life(index).0 == life && cluster.standing(index) != Standing::Down {
                    cluster.monitor().note(&format!("node {} dies after {} polls", index + 1, strike.after));
                    cluster.landed(index, life, death);
                }
            });
            return;
        }
        // The engine belongs to the cluster, so it must not keep it.
        let (cluster, left) = (self.downgrade(), Mutex::new(Some(strike.after)));
        engine.interfere(Some(Arc::new(move |call: EngineCall| {
            if call.is_done != strike.blow.is_after() {
                return CallOutcome::Succeeds;
            }
            let is_hit = {
                let mut left = left.lock();
                let is_hit = *left == Some(0);
                *left = if is_hit { None } else { left.map(|left| left - 1) };
                is_hit
            };
            match cluster.upgrade() {
                Some(cluster) if is_hit => cluster.hit(index, life, strike.blow, call),
                _ => CallOutcome::Succeeds,
            }
        })));
    }

    /// A call of the engine is hit.
    fn hit(&self, index: usize, life: u64, blow: Blow, call: EngineCall) -> CallOutcome {
        let what = if call.is_sync { "sync" } else { "write" };
        self.monitor().note(&format!("node {}: a {what} of its engine is hit: {blow:?}", index + 1));
        match blow {
            Blow::Fails { error, survives } => {
                self.use_up_strike(index);
                return CallOutcome::Fails { error, survives };
            }
            Blow::DiesBefore(death) | Blow::DiesAfter(death) => self.landed(index, life, death),
            Blow::Stalls(time) => {
                self.use_up_strike(index);
                self.pause(index);
                let cluster = self.clone();
                self.spawn("stall", async move {
                    tokio::time::sleep(time).await;
                    cluster.resume(index);
                });
            }
            Blow::DiesBetweenPolls(_) => {}
        }
        CallOutcome::Succeeds
    }

    /// The process ends by a strike; if that hits again, it is started again at once.
    fn landed(&self, index: usize, life: u64, death: Death) {
        self.die(index, Some(life), death);
        if self.use_up_strike(index) {
            let cluster = self.clone();
            self.spawn("restart", async move {
                tokio::time::sleep(AGAIN_AFTER).await;
                let _ = cluster.start_node(index).await;
            });
        }
    }
}
