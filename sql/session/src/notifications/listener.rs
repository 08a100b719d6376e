//! A session that listens: its channels, and the notifications that its client has not been sent yet.
//!
//! Lock order: the session's channels, then what waits.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_context::activity::Activity;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::{SqlError, code};
use sql_execute::outbox::{Message, OUTBOX_BYTES_MAX};
use tokio::sync::Notify;

use super::Notifications;
use super::queue::{Entry, Notification};

/// What may wait for one client.
const WAITING_BYTES_MAX: usize = 2 * OUTBOX_BYTES_MAX;
/// What a channel takes, its name included.
const CHANNEL_BYTES: usize = 160;

/// A session's end of its inbox, which is filled until this is dropped.
pub(crate) struct Listener {
    node: Arc<Notifications>,
    inbox: Arc<Inbox>,
    /// What its channels take.
    hold: Hold,
}

/// The reader's end of it.
pub(super) struct Inbox {
    pub session: Arc<Activity>,
    /// In order, with what they take.
    waiting: Mutex<(VecDeque<Arc<Notification>>, Hold)>,
    arrival: Notify,
}

impl Listener {
    /// One without channels.
    pub fn new(node: &Arc<Notifications>, session: &Arc<Activity>, memory: &ClientMemory) -> Self {
        let waiting = Mutex::new((VecDeque::new(), memory.nothing()));
        let inbox = Arc::new(Inbox { session: session.clone(), waiting, arrival: Notify::new() });
        Listener { node: node.clone(), inbox, hold: memory.nothing() }
    }

    /// Listens on more channels, from a position of the queue on.
    ///
    /// # Errors
    /// 53200.
    pub fn add(&mut self, channels: &[&str], position: u64) -> Result<(), SqlError> {
        self.hold.grow(channels.len() * CHANNEL_BYTES)?;
        let session = &self.inbox.session;
        session.channels.lock().extend(channels.iter().map(|channel| ((*channel).to_owned(), position)));
        self.node.subscribe(session.id, self.inbox.clone(), position);
        Ok(())
    }

    /// Listens only on some of its channels; tells whether any is left.
    pub fn retain(&mut self, is_kept: impl Fn(&str) -> bool) -> bool {
        let mut channels = self.inbox.session.channels.lock();
        channels.retain(|channel, _| is_kept(channel));
        // To hold less never fails.
        let _ = self.hold.resize(channels.len() * CHANNEL_BYTES);
        !channels.is_empty()
    }

    /// Returns once something waits. Cancel safe.
    pub async fn arrival(&self) {
        while self.waiting() == 0 {
            self.inbox.arrival.notified().await;
        }
    }

    /// How many notifications wait at most.
    pub fn waiting(&self) -> usize {
        self.inbox.waiting.lock().0.len()
    }

    /// The next one of a channel that it still listens on.
    pub fn take(&self) -> Option<Arc<Notification>> {
        let channels = self.inbox.session.channels.lock();
        let (waiting, hold) = &mut *self.inbox.waiting.lock();
        while let Some(notification) = waiting.pop_front() {
            let _ = hold.resize(hold.bytes() - notification.message.held_bytes());
            if is_wanted(channels.get(&notification.message.channel), &notification) {
                return Some(notification);
            }
        }
        None
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.node.inboxes.lock().remove(&self.inbox.session.id);
        self.inbox.session.channels.lock().clear();
    }
}

impl Inbox {
    /// Takes what the session listens for. Where there is no room for it, the session ends.
    pub fn offer(&self, entry: &Entry) {
        // Nothing may follow what was left out.
        if entry.database_id != self.session.database_id || self.session.termination.is_cancelled() {
            return;
        }
        let channels = self.session.channels.lock();
        let (waiting, hold) = &mut *self.waiting.lock();
        for notification in entry.notifications.iter().filter(|one| is_wanted(channels.get(&one.message.channel), one))
        {
            let bytes = hold.bytes() + notification.message.held_bytes();
            if bytes > WAITING_BYTES_MAX || hold.resize(bytes).is_err() {
                return self.session.terminate(fell_behind(waiting.len()));
            }
            waiting.push_back(notification.clone());
        }
        if !waiting.is_empty() {
            self.arrival.notify_one();
        }
    }

    /// The fraction of its limit that the undelivered notifications take.
    pub fn usage(&self) -> f64 {
        self.waiting.lock().1.bytes() as f64 / WAITING_BYTES_MAX as f64
    }

    /// Ends the session if it listens from below a position, up to which the reader has missed entries.
    pub fn has_missed_before(&self, position: u64) {
        if self.session.channels.lock().values().any(|from| *from < position) {
            let error = SqlError::new(code::SYSTEM_ERROR, "terminating connection because notifications were lost")
                .detail("This node could not read them for longer than they are kept.")
                .hint(START_OVER);
            self.session.terminate(error);
        }
    }
}

/// Whether a session listens on the channel of one of the messages.
pub(super) fn listens_for(session: &Activity, messages: &[&Message]) -> bool {
    let channels = session.channels.lock();
    messages.iter().any(|message| channels.contains_key(&message.channel))
}

const START_OVER: &str = "Connect and LISTEN again, then read what has changed meanwhile.";

/// Whether a notification is for a session that listens on its channel `from` a position, if at all.
fn is_wanted(from: Option<&u64>, notification: &Notification) -> bool {
    from.is_some_and(|from| *from <= notification.position)
}

fn fell_behind(waiting: usize) -> SqlError {
    SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, "terminating connection because too many notifications wait for it")
        .detail(format!("There is no room beyond {waiting}. They are sent between transactions, as the client reads."))
        .hint(START_OVER)
}
