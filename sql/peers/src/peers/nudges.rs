//! Tells the nodes that have listeners about new notifications.
//!
//! A node without listeners says so when it is nudged, and is then left alone for a while. If it gets a listener meanwhile,
//! it tells all nodes before it reads the queue. A lost message only delays notifications until the reader's next poll.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use kv_types::version::Feature;
use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_catalog::peer_message::{Answer, Question};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{Peers, SHORT_TIMEOUT};

/// How long a node without listeners is left alone, from when it was asked.
const QUIET_TIME: Duration = Duration::from_secs(10);

const DECLINED_NUDGES: Feature = Feature::v6("declining to hear of notifications");

/// One node's state, as a notifier and as a listener.
pub(super) struct Nudges {
    nudged: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The number of [`Listening`] values.
    readers: usize,
    /// Until when other nodes may leave this one alone.
    declined_until: Option<Instant>,
    /// Until when this node leaves each of those alone.
    quiet_until: BTreeMap<u64, Instant>,
    /// Counts the nodes' announcements, so that a refusal that was overtaken by one is ignored.
    announcements: u64,
}

impl Nudges {
    /// The node may have declined just before it restarted.
    pub fn new() -> Self {
        let state = State { declined_until: Some(Instant::now() + QUIET_TIME), ..State::default() };
        Nudges { nudged: Notify::new(), state: Mutex::new(state) }
    }
}

/// This node is nudged while it exists.
pub struct Listening(Arc<Peers>);

impl Listening {
    /// Returns once this node was nudged since it last returned. For one caller at a time.
    pub async fn nudged(&self) {
        self.0.nudges.nudged.notified().await;
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.0.nudges.state.lock().readers -= 1;
    }
}

impl Peers {
    /// Has this node nudged for all notifications that are queued after this returns.
    pub async fn listen(self: &Arc<Self>) -> Listening {
        let has_declined = {
            let mut state = self.nudges.state.lock();
            state.readers += 1;
            state.declined_until.take().is_some_and(|until| Instant::now() < until)
        };
        let listening = Listening(self.clone());
        if has_declined && self.network.require(DECLINED_NUDGES).is_ok() {
            self.tell(self.all().into_iter(), &Question::Listening).await;
        }
        listening
    }

    /// Tells the live nodes that may have listeners that there are new notifications.
    pub async fn nudge(&self) {
        let (now, mut peers) = (Instant::now(), self.all());
        let announcements = {
            let mut state = self.nudges.state.lock();
            state.quiet_until.retain(|_, until| now < *until);
            let is_quiet = |node_id| state.quiet_until.contains_key(&node_id) && Shortcut::QuietNodes.is_taken();
            peers.retain(|peer| peer.is_live && !is_quiet(peer.node_id));
            state.announcements
        };

        let nudges = peers.iter().map(|peer| async move {
            let answer = self.ask_within(peer.node_id, &Question::Nudge, SHORT_TIMEOUT).await;
            let mut state = self.nudges.state.lock();
            if answer == Ok(Answer::Told(false)) && state.announcements == announcements {
                state.quiet_until.insert(peer.node_id, now + QUIET_TIME);
            }
        });
        join_all(nudges).await;
    }

    /// Says whether this node wants further nudges.
    pub(super) fn answer_nudge(&self) -> Answer {
        self.nudges.nudged.notify_one();
        let may_decline = self.network.require(DECLINED_NUDGES).is_ok();
        let mut state = self.nudges.state.lock();
        let declines = may_decline && state.readers == 0;
        if declines {
            state.declined_until = Some(Instant::now() + QUIET_TIME);
        }
        Answer::Told(!declines)
    }

    pub(super) fn answer_listening(&self) -> Answer {
        let mut state = self.nudges.state.lock();
        state.announcements += 1;
        state.quiet_until.clear();
        Answer::Told(true)
    }
}
