//! Group commit over the ranges of a node: while many proposals are in flight, new ones gather, and go to their logs together.
//!
//! ```text
//!   few in flight   a ─▶      b ─▶         each at once
//!   many            [a b c] ──────▶        one wake-up, one message and one sync carry them all
//!                      d  e f  g   [d e f g] ──────▶
//! ```
//!
//! One Raft group batches by itself under load. The same load over many groups gives each too little for that. The commands that gather
//! for one range [share a log entry](super::propose).
//!
//! A proposal counts as in flight for a moment only, so that a range that is far away or has lost its quorum holds up no other for longer.
//! It waits under its latches, as it would on a slow way to its log: no rule depends on when it arrives there.
//!
//! Source: PostgreSQL's `commit_siblings`; Nagle's algorithm.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use clock::Tasks;
use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// For how long a proposal counts as in flight at most.
const PATIENCE: Duration = Duration::from_millis(3);

/// Called when its turn has come; `None` if there is nothing to propose any more.
type Proposal = Box<dyn FnOnce() -> Option<Flight> + Send>;

/// A log entry on its way.
pub(super) struct Flight {
    /// How many commands share it.
    pub commands: usize,
    /// Hands it to its log when it is first polled, and ends with its outcome.
    pub replicated: BoxFuture<'static, ()>,
}

/// Entries that went together, while they count as in flight.
struct Counted {
    number: u64,
    commands: usize,
    until: Instant,
}

/// See the module. Clones share it.
#[derive(Clone)]
pub struct GroupCommit(mpsc::UnboundedSender<Proposal>);

impl GroupCommit {
    /// Proposals gather while `siblings` commands are in flight, at least one. They run among these tasks, and end with them.
    ///
    /// `panicked` is called if one of them panics: no range of the node can write after that.
    pub fn start(tasks: &Tasks, siblings: usize, panicked: impl FnOnce() + Send + 'static) -> Self {
        let (submit, submitted) = mpsc::unbounded_channel();
        let running = AssertUnwindSafe(run(submitted, siblings.max(1))).catch_unwind();
        tasks.spawn("group commit", running.map(|ended| ended.unwrap_or_else(|_| panicked())));
        GroupCommit(submit)
    }

    pub(super) fn submit(&self, proposal: impl FnOnce() -> Option<Flight> + Send + 'static) {
        // Only a node that stops takes none.
        let _ = self.0.send(Box::new(proposal));
    }
}

async fn run(mut submitted: mpsc::UnboundedReceiver<Proposal>, siblings: usize) {
    let (mut groups, mut counted, mut gathered) = (FuturesUnordered::new(), VecDeque::<Counted>::new(), Vec::new());
    for number in 0.. {
        let are_many = counted.iter().map(|group| group.commands).sum::<usize>() >= siblings;
        tokio::select! {
            biased;
            Some(ended) = groups.next() => counted.retain(|group| group.number != ended),
            () = async { sleep_until(counted[0].until).await }, if are_many => drop(counted.pop_front()),
            count = submitted.recv_many(&mut gathered, usize::MAX), if !are_many => {
                if count == 0 {
                    return;
                }
                let flights = Vec::from_iter(gathered.drain(..).filter_map(|proposal| proposal()));
                let commands = flights.iter().map(|flight| flight.commands).sum();
                counted.push_back(Counted { number, commands, until: Instant::now() + PATIENCE });
                groups.push(join_all(flights.into_iter().map(|flight| flight.replicated)).map(move |_| number));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;
    use tokio::time::sleep;

    use super::*;

    /// Submits proposals a millisecond apart that take so long. Answers when each began, once all have ended.
    async fn starts(siblings: usize, takes_ms: [u64; 4]) -> Vec<u128> {
        let group_commit =
            GroupCommit::start(&Tasks::deterministic(tokio::runtime::Handle::current()), siblings, || ());
        let (begun, mut all) = (Instant::now(), Vec::new());
        for takes in takes_ms.map(Duration::from_millis) {
            let (end, ended) = oneshot::channel();
            let replicated = Box::pin(async move {
                let start = begun.elapsed().as_millis();
                sleep(takes).await;
                end.send(start).expect("it is waited for");
            });
            group_commit.submit(|| Some(Flight { commands: 1, replicated }));
            all.push(ended);
            sleep(Duration::from_millis(1)).await;
        }
        futures::future::try_join_all(all).await.expect("none is dropped")
    }

    #[tokio::test(start_paused = true)]
    async fn a_panic_is_told_and_a_stop_is_not() {
        for panics in [true, false] {
            let tasks = Tasks::deterministic(tokio::runtime::Handle::current()).scope();
            let (tell, told) = oneshot::channel();
            let group_commit = GroupCommit::start(&tasks, 1, || tell.send(()).expect("it is waited for"));
            group_commit.submit(move || panics.then(|| panic!("a broken proposal")));
            sleep(PATIENCE).await;
            tasks.stop().await;
            assert_eq!(told.await.is_ok(), panics);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn few_go_at_once() {
        assert_eq!(starts(3, [2; 4]).await, [0, 1, 2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn others_gather_until_those_in_flight_end_or_take_too_long() {
        assert_eq!(starts(1, [2, 0, 0, 0]).await, [0, 2, 2, 3]);
        assert_eq!(starts(1, [60_000, 0, 0, 0]).await, [0, 3, 3, 3]);
    }
}
