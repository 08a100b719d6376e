//! Which transaction IDs are in use at the nodes. A node claims an ID from its draw until its transaction ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sql_catalog::peer_message::{decode, encode};
use sql_error::SqlError;
use sql_peers::{Peers, Service};
use txn::Transaction;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The numbers that one node claims, or all of them.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Claims {
    #[serde(rename = "running")]
    pub running: BTreeSet<u64>,
    /// A draw is under way, and may return any number above this.
    #[serde(rename = "drawing_above")]
    pub drawing_above: Option<u64>,
}

impl Claims {
    /// Asks the nodes that have a catalog lease; `None` if one does not answer.
    pub async fn of_cluster(peers: &Peers) -> Result<Option<Claims>, SqlError> {
        let nodes = peers.manager.leased_nodes().await?;
        let ask = |node| peers.call(node, Service::TransactionIds, bytes::Bytes::new(), ANSWER_TIMEOUT);

        let mut all = Claims::default();
        for answer in join_all(nodes.into_iter().map(ask)).await {
            let Ok(claims) = answer.and_then(|answer| decode::<Claims>(&answer)) else { return Ok(None) };
            all.running.extend(claims.running);
            all.drawing_above = all.drawing_above.into_iter().chain(claims.drawing_above).min();
        }
        Ok(Some(all))
    }

    pub fn may_include(&self, number: u64) -> bool {
        self.running.contains(&number) || self.drawing_above.is_some_and(|floor| number > floor)
    }
}

/// The claims of this node.
#[derive(Default)]
pub(super) struct OwnClaims(Mutex<State>);

#[derive(Default)]
struct State {
    /// May include transactions that have ended.
    transactions: BTreeMap<u64, Weak<Transaction>>,
    /// The number of entries at which those are removed.
    prune_at: usize,
    /// The highest number that this node has drawn.
    last: u64,
    /// For each draw that is under way, `last` when it began.
    draws: Vec<Weak<u64>>,
}

impl OwnClaims {
    /// Creates the claims of a node, and reports them to whoever asks.
    pub fn serve(peers: &Peers) -> Arc<Self> {
        let claims = Arc::new(OwnClaims::default());
        let served = claims.clone();
        peers.serve(
            Service::TransactionIds,
            Box::new(move |_| Box::pin(std::future::ready(Ok(encode(&served.report()))))),
        );
        claims
    }

    /// Claims all numbers that a draw may return, until the result is dropped.
    pub fn begin_draw(&self) -> Arc<u64> {
        let mut state = self.0.lock();
        let draw = Arc::new(state.last);
        state.draws.retain(|other| other.strong_count() > 0);
        state.draws.push(Arc::downgrade(&draw));
        draw
    }

    pub fn add(&self, number: u64, transaction: Weak<Transaction>) {
        let mut state = self.0.lock();
        state.last = state.last.max(number);
        state.transactions.insert(number, transaction);
        if state.transactions.len() >= state.prune_at {
            state.prune();
        }
    }

    fn report(&self) -> Claims {
        let mut state = self.0.lock();
        state.prune();
        let drawing_above = state.draws.iter().filter_map(Weak::upgrade).map(|floor| *floor).min();
        Claims { running: state.transactions.keys().copied().collect(), drawing_above }
    }
}

impl State {
    fn prune(&mut self) {
        self.transactions.retain(|_, owner| owner.upgrade().is_some_and(|owner| owner.may_commit()));
        self.prune_at = 2 * self.transactions.len() + 16;
    }
}
