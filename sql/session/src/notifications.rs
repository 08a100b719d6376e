//! LISTEN and NOTIFY over all nodes: one queue in the keyspace, which every node that has listeners reads.
//!
//! ```text
//!   NOTIFY ─▶ outbox ─ COMMIT ─▶ pending ─ moved in batches ─▶ queue:  … 41 │ 42 │ 43 │ head
//!                                               │                             ▲ cursor
//!                                               └─ nudge, or a slow poll ─▶ a node's reader ─▶ inboxes ─▶ clients
//! ```
//!
//! Before cluster version 5, or if its messages need several entries, a transaction appends to the queue itself. It first moves
//! the [`pending`] entries, so the order holds while nodes learn of the version at different moments.
//!
//! Invariants:
//! - An entry exists exactly if its transaction has committed, since it is one of its writes. If the notifier's node dies
//!   after the commit, a reader moves the entry at one of its next polls.
//! - Positions rise without gaps, since a transaction that appends holds the head until it ends. Without the lock: T1 takes
//!   42, T2 takes 43 and commits, a reader passes 43, T1 commits, and nobody hears of 42.
//! - A listener is given every entry from the position at which its LISTEN committed, once and in order, or its session ends with the
//!   reason: it fell too far behind, or its node did.
//!
//! A node without listeners reads nothing. Entries are deleted a while after their commit, by the node that wrote them or a later one.
//!
//! Source: PostgreSQL's `async.c`, for the one queue and the lock that orders notifiers.

mod listener;
mod pending;
mod queue;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use sql_context::activity::Activity;
use sql_error::SqlError;
use sql_execute::outbox::Message;
use sql_peers::{PeerHandler, Peers, Service};
use tokio::sync::watch;
use txn::{Database, Timestamp, Transaction};

pub(crate) use listener::Listener;
use listener::{Inbox, listens_for};
pub use queue::Notification;

/// How long a notifier waits to hear its own notifications.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long it waits for other listeners of its node. That is enough unless the queue is in another region.
const NEIGHBOR_TIMEOUT: Duration = Duration::from_millis(20);
/// How long a report of the backlog waits for notifications that are on their way.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Where a transaction has written its messages.
#[derive(Clone, Copy)]
pub(crate) enum Sent {
    /// To the queue, up to this position.
    Queued(u64),
    /// To a pending entry of this time.
    Pending(Timestamp),
}

/// Requests to move pending entries. A task runs while some are not completed.
#[derive(Clone, Copy, Default)]
struct Moves {
    requested: u64,
    completed: u64,
    /// The latest time that was requested.
    through: Timestamp,
}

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
    moves: watch::Sender<Moves>,
}

impl Notifications {
    /// Starts nothing. A reader looks at the queue every `poll_interval` unless it is nudged; entries stay for at least `retention`.
    pub fn new(database: Database, peers: Arc<Peers>, poll_interval: Duration, retention: Duration) -> Arc<Self> {
        let (inboxes, cursor, untrimmed) = (Mutex::default(), watch::Sender::new(None), Mutex::default());
        let node = Arc::new(Notifications {
            database,
            peers,
            poll_interval,
            retention,
            inboxes,
            cursor,
            untrimmed,
            moves: watch::Sender::default(),
        });

        let weak = Arc::downgrade(&node);
        let handler: PeerHandler = Box::new(move |_| {
            let node = weak.upgrade();
            Box::pin(async move {
                let Some(node) = node else { return Err("it has stopped".to_owned()) };
                let usage = node.usage().await;
                Ok(sql_catalog::peer_message::encode(&usage))
            })
        });
        node.peers.serve(Service::NotificationUsage, handler);
        node
    }

    /// The largest backlog of this node's listeners, as a fraction of its limit.
    async fn usage(self: &Arc<Self>) -> f64 {
        let catch_up = async {
            let Some(last) = self.listening_position().await?.checked_sub(1) else { return Ok(()) };
            self.delivered(Sent::Queued(last)).await
        };

        let has_listeners = !self.inboxes.lock().is_empty();
        if has_listeners {
            // The backlog is worth reporting even if the queue cannot be read.
            let _: Result<Result<(), SqlError>, _> = tokio::time::timeout(CATCH_UP_TIMEOUT, catch_up).await;
        }

        let inboxes = Vec::from_iter(self.inboxes.lock().values().cloned());
        inboxes.iter().map(|inbox| inbox.usage()).fold(0.0, f64::max)
    }

    /// Writes a transaction's messages, of which there must be some, just before its commit.
    pub async fn send(
        self: &Arc<Self>,
        transaction: &Transaction,
        sender: &Activity,
        messages: &[&Message],
        is_concurrent: bool,
    ) -> Result<Sent, SqlError> {
        let entries = queue::entries_of(sender.database_id, sender.backend_pid, messages);
        let now = self.database.now()?;
        if is_concurrent && let [entry] = &entries[..] {
            return pending::put(transaction, now, entry.clone()).await.map(|()| Sent::Pending(now));
        }

        self.move_pending(now).await?;
        queue::append(transaction, entries).await.map(Sent::Queued)
    }

    /// The position from which a new listener hears: above all notifications whose commit was acknowledged.
    pub async fn listening_position(self: &Arc<Self>) -> Result<u64, SqlError> {
        self.move_pending(self.database.now()?).await?;
        queue::head(&self.database).await
    }

    /// Starts to deliver committed messages. A sender that listens for them has them when this returns, as clients expect.
    pub async fn announce(self: &Arc<Self>, sent: Sent, sender: &Activity, messages: &[&Message]) {
        match sent {
            Sent::Queued(position) => self.appended(position),
            Sent::Pending(sent_at) => self.move_later(sent_at),
        }

        let patience = if listens_for(sender, messages) {
            DELIVERY_TIMEOUT
        } else if self.inboxes.lock().values().any(|inbox| listens_for(&inbox.session, messages)) {
            NEIGHBOR_TIMEOUT
        } else {
            return;
        };

        // It has committed whether or not the queue can be read just now.
        let _ = tokio::time::timeout(patience, self.delivered(sent)).await;
    }

    async fn delivered(&self, sent: Sent) -> Result<(), SqlError> {
        let head = match sent {
            Sent::Queued(position) => position + 1,
            Sent::Pending(_) => {
                let request = self.moves.borrow().requested;
                let _ = self.moves.subscribe().wait_for(|moves| moves.completed >= request).await;
                queue::head(&self.database).await?
            }
        };
        let _ = self.cursor.subscribe().wait_for(|next| next.is_none_or(|next| next >= head)).await;
        Ok(())
    }

    /// This node has appended entries up to `position`, inclusive.
    fn appended(self: &Arc<Self>, position: u64) {
        let peers = self.peers.clone();
        self.database.tasks().spawn("nudge listeners", async move { peers.nudge().await });
        self.trim_later(position);
    }

    /// Moves the committed entries that were sent up to a time to the queue.
    async fn move_pending(self: &Arc<Self>, through: Timestamp) -> Result<(), SqlError> {
        loop {
            let (head, has_more) = pending::move_batch(&self.database, through).await?;
            if let Some(position) = head.and_then(|head| head.checked_sub(1)) {
                self.appended(position);
            }
            if !has_more {
                return Ok(());
            }
        }
    }

    /// The same in the background. One task serves all requests that arrive while it is busy.
    fn move_later(self: &Arc<Self>, through: Timestamp) {
        let mut was_idle = false;
        self.moves.send_modify(|moves| {
            was_idle = moves.completed == moves.requested;
            moves.requested += 1;
            moves.through = moves.through.max(through);
        });
        if was_idle {
            traces::suspended()
                .in_scope(|| self.database.tasks().spawn("queue notifications", self.clone().serve_moves()));
        }
    }

    async fn serve_moves(self: Arc<Self>) {
        let mut is_idle = false;
        while !is_idle {
            let Moves { requested, through, .. } = *self.moves.borrow();
            if let Err(error) = self.move_pending(through).await {
                tracing::info!(%error, "failed to queue notifications; nodes with listeners will retry");
            }
            self.moves.send_modify(|moves| {
                moves.completed = requested;
                is_idle = moves.requested == requested;
            });
        }
    }

    /// Has an inbox filled from now on. A reader that is beyond `position` already has passed only what committed before this call.
    fn subscribe(self: &Arc<Self>, session: u64, inbox: Arc<Inbox>, position: u64) {
        let mut inboxes = self.inboxes.lock();
        inboxes.insert(session, inbox);
        if self.cursor.borrow().is_none() {
            self.cursor.send_replace(Some(position));
            traces::suspended()
                .in_scope(|| self.database.tasks().spawn("read notifications", self.clone().read_from(position)));
        }
    }

    /// The reader, which ends once nobody listens.
    async fn read_from(self: Arc<Self>, mut next: u64) {
        let listening = self.peers.listen().await;
        let mut polled_at = self.database.now().unwrap_or_default();
        while self.reads_on(next) {
            // An entry that has been pending since the last poll may have lost its node.
            if let Some(now) = self.database.now().ok().filter(|now| *now >= polled_at.plus(self.poll_interval)) {
                self.move_later(std::mem::replace(&mut polled_at, now));
            }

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
                Err(error) => tracing::info!(%error, "failed to read the notification queue; will retry"),
            }
            let _ = tokio::time::timeout(self.poll_interval, listening.nudged()).await;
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
            Err(error) => tracing::info!(%error, "failed to delete old notifications; will retry"),
        }
        below = untrimmed.unwrap_or(below);
    }
}
