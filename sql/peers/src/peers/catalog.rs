//! Carries the catalog's messages between nodes.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use kv_types::version::Feature;
use sql_catalog::CatalogPeers;
use sql_catalog::locks::LockReport;
use sql_catalog::peer_message::{Answer, Question, SessionReport, SyncRequest, Synced};
use txn::TxnId;

use super::Peers;

const LOCK_QUEUE: Feature = Feature::v6("a queue for table locks");
const SHARED_STATISTICS: Feature = Feature::v6("counts of changed rows across nodes");
/// An older node would fail its own change of the same database or role with 40001, instead of waiting.
const ENTRY_LOCKS: Feature = Feature::v6("locks on single settings and default privileges");

impl CatalogPeers for Peers {
    fn cut_off_from(&self, key: &[u8]) -> Option<(Vec<String>, Duration)> {
        self.network.cut_off_from(key)
    }

    fn has_object_locks(&self) -> bool {
        self.network.require(Feature::OBJECT_LOCKS).is_ok()
    }

    fn has_entry_locks(&self) -> bool {
        self.network.require(ENTRY_LOCKS).is_ok()
    }

    fn has_shared_statistics(&self) -> bool {
        self.network.require(SHARED_STATISTICS).is_ok()
    }

    fn has_lock_queue(&self) -> bool {
        self.network.require(LOCK_QUEUE).is_ok()
    }

    fn live_nodes(&self) -> Vec<u64> {
        self.others().filter(|peer| peer.is_live).map(|peer| peer.node_id).collect()
    }

    fn announce(self: Arc<Self>, is_awaited: bool) {
        self.tasks.clone().spawn("announce a catalog", async move {
            self.tell(self.others(), &Question::Refresh { is_awaited }).await
        });
    }

    fn sync_node(&self, node: u64, request: SyncRequest, timeout: Duration) -> BoxFuture<'_, Option<Synced>> {
        Box::pin(async move {
            match self.ask_within(node, &Question::SyncCatalog(request), timeout).await {
                Ok(Answer::Synced(synced)) => synced,
                _ => None,
            }
        })
    }

    fn contended_locks(&self) -> BoxFuture<'_, Vec<LockReport>> {
        Box::pin(self.locks(None, true))
    }

    fn let_pass(&self, waiter: &LockReport) -> BoxFuture<'_, bool> {
        let question = Question::LetPass(waiter.key.clone(), waiter.transaction);
        Box::pin(async move { self.ask_all(&question, "", None).await.contains(&Answer::Told(true)) })
    }

    fn session_of(&self, transaction: TxnId) -> BoxFuture<'_, Option<SessionReport>> {
        Box::pin(self.who_runs(transaction))
    }
}
