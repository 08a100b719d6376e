//! The contention queue: transaction blocks that keep failing each other take turns instead.
//!
//! A SERIALIZABLE block that has sent its client rows cannot be saved once another overwrites them: neither a refresh nor a retry by
//! the server takes back what the client has seen. The only moment at which waiting helps is before its snapshot. So while the blocks
//! that begin with a table often end with 40001 ([`contention`] says when), they queue there:
//!
//! ```text
//!   first statement ─▶ table contended? ─ no ──────────────────────────────────▶ snapshot … COMMIT ─▶ counted
//!                             └ yes ─▶ FIFO ─┬─ the one before has ended ────────▶ snapshot …
//!                                            ├─ the one before is overdue ───────▶ snapshot …   (it has lost its turn)
//!                                            └─ waited too long, or queue let go ▶ snapshot …   (optimistically)
//! ```
//!
//! A turn is advice, and no lock: every transaction is verified as ever, so isolation rests on nothing here. Every wait is bounded, so a
//! cycle through a queue needs no deadlock detection, and a block whose client has gone to sleep holds the others up once, briefly.
//!
//! Knows nothing of keys, nor of other nodes: each gateway queues its own sessions. Of a table without conflicts nothing is kept.
//!
//! Source: Mönkeberg and Weikum, "Conflict-driven load control for the avoidance of data-contention thrashing" (1991).

mod contention;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use contention::{Contention, Ended};

/// How long a block waits at most, however many stand before it.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(1);

/// The queues of a node, by the ID of their table.
#[derive(Default)]
pub(crate) struct ContentionQueues(Mutex<Queues>);

#[derive(Default)]
struct Queues {
    by_table: BTreeMap<u32, Queue>,
    last_number: u64,
}

struct Queue {
    contention: Contention,
    /// The number of the ticket whose turn it is, and since when. Nobody waits while there is none.
    turn: Option<(u64, Instant)>,
    /// In the order of arrival. Each is woken by dropping its sender.
    waiting: VecDeque<(u64, oneshot::Sender<()>)>,
}

/// A transaction block, from its first statement on. Dropping it gives up its turn, or its place in the queue.
pub(crate) struct Ticket {
    queues: Arc<ContentionQueues>,
    table: u32,
    /// What it is known by in the queue, if it has joined one.
    number: Option<u64>,
    arrived: Instant,
    admitted: Instant,
}

/// How a block that writes has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Committed,
    /// With 40001 or 40P01.
    Conflicted,
}

impl Ticket {
    /// For a block that begins with this table, now.
    pub fn new(queues: &Arc<ContentionQueues>, table: u32) -> Ticket {
        let now = Instant::now();
        Ticket { queues: queues.clone(), table, number: None, arrived: now, admitted: now }
    }

    /// Returns when the block should take its snapshot: at once unless its table is contended, and after `limit` at the latest.
    pub async fn wait(&mut self, limit: Duration) {
        let Some(mut woken) = self.join() else { return };
        let end = self.arrived + limit;
        while let Some(overdue) = self.next_look(end) {
            if tokio::time::timeout_at(overdue.min(end), &mut woken).await.is_ok() {
                break;
            }
        }
        self.admitted = Instant::now();
    }

    /// Counts the block, and gives up its turn.
    pub fn end(self, ending: Ending) {
        let now = Instant::now();
        let tables = &mut self.queues.0.lock().by_table;
        if tables.get(&self.table).is_none_or(|queue| queue.contention.is_stale(now)) {
            if ending == Ending::Committed {
                return;
            }
            tables.retain(|_, queue| !queue.contention.is_stale(now));
        }
        let new = || Queue { contention: Contention::since(self.arrived), turn: None, waiting: VecDeque::new() };
        let queue = tables.entry(self.table).or_insert_with(new);
        let was_queueing = queue.contention.is_queueing();
        queue.contention.count(Ended { ending, arrived: self.arrived, admitted: self.admitted, at: now });
        let is_queueing = queue.contention.is_queueing();
        if is_queueing != was_queueing {
            tracing::debug!(table = self.table, is_queueing, "the contention queue was switched");
            queue.turn = None;
            queue.waiting.clear();
        }
    }

    /// Joins the queue, if there is one. Gives what wakes it, unless it can go on at once.
    fn join(&mut self) -> Option<oneshot::Receiver<()>> {
        let Queues { by_table, last_number } = &mut *self.queues.0.lock();
        let queue = by_table.get_mut(&self.table)?;
        if !queue.contention.is_queueing() || queue.contention.is_stale(self.arrived) {
            return None;
        }
        *last_number += 1;
        self.number = Some(*last_number);
        if queue.turn.is_none() {
            queue.turn = Some((*last_number, self.arrived));
            return None;
        }
        let (wake, woken) = oneshot::channel();
        queue.waiting.push_back((*last_number, wake));
        Some(woken)
    }

    /// Passes on a turn that is overdue, and tells when the next will be; `None` when this block is to wait no longer.
    fn next_look(&self, end: Instant) -> Option<Instant> {
        let now = Instant::now();
        let tables = &mut self.queues.0.lock().by_table;
        let queue = tables.get_mut(&self.table)?;
        let place = queue.waiting.iter().position(|(number, _)| Some(*number) == self.number)?;
        if now >= end {
            queue.waiting.remove(place);
            return None;
        }
        if queue.overdue_at()? <= now {
            queue.pass_turn(now);
        }
        queue.overdue_at()
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let Some(own) = self.number else { return };
        let tables = &mut self.queues.0.lock().by_table;
        let Some(queue) = tables.get_mut(&self.table) else { return };
        if queue.turn.is_some_and(|(number, _)| number == own) {
            queue.pass_turn(Instant::now());
        } else {
            queue.waiting.retain(|(number, _)| *number != own);
        }
    }
}

impl Queue {
    fn pass_turn(&mut self, now: Instant) {
        self.turn = self.waiting.pop_front().map(|(number, _wake)| (number, now));
    }

    fn overdue_at(&self) -> Option<Instant> {
        self.turn.map(|(_, since)| since + self.contention.turn_length())
    }
}

#[cfg(test)]
mod tests;
