//! LISTEN and NOTIFY over all nodes: one queue in the keyspace, which every node that has listeners reads.
//!
//! ```text
//!   NOTIFY ─▶ outbox ─ COMMIT ─▶ queue:  … 41 │ 42 │ 43 │ head        appended by the transaction itself, under a lock on the head
//!                        │                      ▲ cursor
//!                        └─ nudge, to all ─▶ a node's reader ─▶ inbox of each listener ─▶ its client, between transactions
//!                           or a slow poll
//! ```
//!
//! Invariants:
//! - An entry is in the queue exactly if its transaction has committed, since it is one of its writes. Nudges only hasten: a notifier
//!   that dies behind its commit delays its listeners by one poll.
//! - Positions rise in the order of commits, without gaps, since each notifier holds the head from taking one to its end. Without the
//!   lock: T1 takes 42, T2 takes 43 and commits, a reader passes 43, T1 commits, and nobody hears of 42.
//! - A listener is given every entry from the position at which its LISTEN committed, once and in order, or its session ends with the
//!   reason: it fell too far behind, or its node did.
//!
//! A node without listeners reads nothing. Entries are deleted a while after their commit, by the node that wrote them or a later one.
//!
//! Source: PostgreSQL's `async.c`, for the one queue and the lock that orders notifiers.

mod listener;
mod queue;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use sql_execute::peers::Peers;
use tokio::sync::watch;
use txn::Database;

use listener::Inbox;
pub(crate) use listener::Listener;
pub use queue::Notification;
pub(crate) use queue::{append, head};

/// How long a notifier waits for the listeners of its own node to be given what it has sent.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// A node's part in notifications.
pub(crate) struct Notifications {
    database: Database,
    peers: Arc<Peers>,
    poll_interval: Duration,
    retention: Duration,
    /// By the ID of their session.
    inboxes: Mutex<BTreeMap<u64, Arc<Inbox>>>,
    /// The position that the reader reads next; `None` while there is no reader. It begins and ends only under the lock of `inboxes`.
    cursor: watch::Sender<Option<u64>>,
    /// The highest position that this node has written, while a task sees to it that those below are deleted.
    untrimmed: Mutex<Option<u64>>,
}

impl Notifications {
    /// Starts nothing. A reader looks at the queue every `poll_interval` unless it is nudged; entries stay for at least `retention`.
    pub fn new(database: Database, peers: Arc<Peers>, poll_interval: Duration, retention: Duration) -> Arc<Self> {
        let (inboxes, cursor, untrimmed) = (Mutex::default(), watch::Sender::new(None), Mutex::default());
        Arc::new(Notifications { database, peers, poll_interval, retention, inboxes, cursor, untrimmed })
    }

    /// A transaction of this node has committed entries up to `position`, inclusive. Returns once the node's own listeners have them:
    /// clients count on hearing their own notifications before they are told that they may go on.
    pub async fn announce(self: &Arc<Self>, position: u64) {
        let peers = self.peers.clone();
        self.database.tasks().spawn("nudge listeners", async move { peers.nudge().await });
        self.trim_later(position);
        let mut cursor = self.cursor.subscribe();
        let delivered = cursor.wait_for(|next| next.is_none_or(|next| next > position));
        // It has committed whether or not the queue can be read just now.
        let _ = tokio::time::timeout(DELIVERY_TIMEOUT, delivered).await;
    }

    /// Has an inbox filled from now on. A reader that is beyond `position` already has passed only what committed before this call.
    fn subscribe(self: &Arc<Self>, session: u64, inbox: Arc<Inbox>, position: u64) {
        let mut inboxes = self.inboxes.lock();
        inboxes.insert(session, inbox);
        if self.cursor.borrow().is_none() {
            self.cursor.send_replace(Some(position));
            self.database.tasks().spawn("read notifications", self.clone().read_from(position));
        }
    }

    /// The reader, which ends once nobody listens.
    async fn read_from(self: Arc<Self>, mut next: u64) {
        while self.reads_on(next) {
            match queue::read(&self.database, next).await {
                Ok((entries, has_more)) => {
                    for (position, entry) in entries {
                        self.deliver(next, position, entry);
                        next = position + 1;
                    }
                    self.cursor.send_replace(Some(next));
                    if has_more {
                        continue;
                    }
                }
                Err(error) => tracing::info!(%error, "the queue of notifications is not read yet"),
            }
            let _ = tokio::time::timeout(self.poll_interval, self.peers.nudged()).await;
        }
    }

    fn reads_on(&self, next: u64) -> bool {
        let inboxes = self.inboxes.lock();
        let cursor = (!inboxes.is_empty()).then_some(next);
        self.cursor.send_replace(cursor);
        cursor.is_some()
    }

    /// Hands out the entry at `position`, where that at `expected` was due.
    fn deliver(&self, expected: u64, position: u64, entry: Bytes) {
        let entry = queue::decode(position, entry);
        let first_whole = position + u64::from(entry.is_none());
        let inboxes: Vec<_> = self.inboxes.lock().values().cloned().collect();
        for inbox in inboxes {
            if first_whole > expected {
                inbox.has_missed_before(first_whole);
            }
            entry.iter().for_each(|entry| inbox.offer(entry));
        }
    }

    fn trim_later(self: &Arc<Self>, position: u64) {
        let mut untrimmed = self.untrimmed.lock();
        if untrimmed.is_none() {
            self.database.tasks().spawn("trim notifications", trim(Arc::downgrade(self), position, self.retention));
        }
        *untrimmed = untrimmed.max(Some(position));
    }
}

/// Deletes what lies below a position once that is old enough, until the node has written no more.
async fn trim(node: Weak<Notifications>, mut below: u64, retention: Duration) {
    loop {
        tokio::time::sleep(retention).await;
        let Some(node) = node.upgrade() else { return };
        let trimmed = queue::trim(&node.database, below).await;
        let mut untrimmed = node.untrimmed.lock();
        match trimmed {
            Ok(()) if untrimmed.take_if(|highest| *highest == below).is_some() => return,
            Ok(()) => {}
            Err(error) => tracing::info!(%error, "old notifications are not deleted yet"),
        }
        below = untrimmed.unwrap_or(below);
    }
}
