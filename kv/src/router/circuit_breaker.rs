//! A circuit breaker for each node: which nodes did not answer lately, so that not every request has to find out by itself.
//!
//! ```text
//!   unknown ─ did not answer ─▶ silent ─ once an interval: one request pings it first ─┬─ answers ─▶ unknown
//!                                 ▲                                                    └─ does not ─┐
//!                                 └──────────────── meanwhile nobody waits for it ◀─────────────────┘
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How often a silent node is asked whether it is back.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// For how long a failed attempt counts as evidence.
const SILENCE_LIFETIME: Duration = Duration::from_secs(3);

/// How to go about sending something to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Approach {
    /// Nothing speaks against it.
    Send,
    /// It was silent: ask first whether it is back.
    PingFirst,
    /// It was found silent a moment ago.
    Skip,
}

/// The nodes that did not answer.
#[derive(Debug, Default)]
pub(super) struct CircuitBreaker {
    silent: Mutex<BTreeMap<u64, Silence>>,
}

#[derive(Debug)]
struct Silence {
    /// The first and the latest of a series of failures without long gaps.
    since: Instant,
    failed: Instant,
    /// The latest attempt.
    tried: Instant,
}

impl Silence {
    fn is_recent(&self) -> bool {
        self.failed.elapsed() < SILENCE_LIFETIME
    }
}

#[allow(clippy::disallowed_methods, reason = "measures silence; virtual under simulation")]
impl CircuitBreaker {
    /// How to approach a node. Of many who ask at a time, one is told to ping.
    pub fn approach(&self, node: u64) -> Approach {
        let now = Instant::now();
        match self.silent.lock().get_mut(&node).map(|silence| &mut silence.tried) {
            None => Approach::Send,
            Some(tried) if now.duration_since(*tried) < RECHECK_INTERVAL => Approach::Skip,
            Some(tried) => {
                *tried = now;
                Approach::PingFirst
            }
        }
    }

    /// A node did not answer.
    pub fn trip(&self, node: u64) {
        let now = Instant::now();
        let mut silent = self.silent.lock();
        let since = silent.get(&node).filter(|silence| silence.is_recent()).map_or(now, |silence| silence.since);
        silent.insert(node, Silence { since, failed: now, tried: now });
    }

    /// A node answered, whatever it said.
    pub fn reset(&self, node: u64) {
        self.silent.lock().remove(&node);
    }

    /// The time from a node's first failure to answer to its latest. Zero if it has answered since, or has not been
    /// tried lately and so may be back.
    pub fn silence_of(&self, node: u64) -> Duration {
        let silent = self.silent.lock();
        let recent = silent.get(&node).filter(|silence| silence.is_recent());
        recent.map_or(Duration::ZERO, |silence| silence.failed - silence.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_those_who_want_a_silent_node_one_pings_it_each_interval() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.expect("a runtime").block_on(one_pings());
    }

    async fn one_pings() {
        let breaker = CircuitBreaker::default();
        assert_eq!(breaker.approach(2), Approach::Send);
        breaker.trip(2);
        assert_eq!(breaker.approach(2), Approach::Skip);
        assert_eq!(breaker.approach(3), Approach::Send);
        tokio::time::advance(RECHECK_INTERVAL).await;
        assert_eq!(breaker.approach(2), Approach::PingFirst);
        assert_eq!(breaker.approach(2), Approach::Skip);
        breaker.trip(2);
        assert_eq!(breaker.silence_of(2), RECHECK_INTERVAL);
        breaker.reset(2);
        assert_eq!(breaker.silence_of(2), Duration::ZERO);
        assert_eq!(breaker.approach(2), Approach::Send);
    }
}
