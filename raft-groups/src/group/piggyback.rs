//! The commit index travels with the next entries, where some follow soon.
//!
//! ```text
//!   openraft sends   [7]  [committed 7]  [8]  [committed 8]
//!   the wire sees    [7]                 [8, committed 7]      … a pause …   [committed 8]
//! ```
//!
//! That halves the messages of a busy group. No proposal waits for it: followers only apply a moment later. They must not do so for a
//! command that [is urgent](crate::StateMachine::is_urgent):
//!
//! ```text
//!   a split commits ─▶ the leader's right side asks for votes ─▶ no follower has that group yet ─▶ an election timeout passes
//! ```

#[cfg(test)]
mod tests;

use std::time::Duration;

use futures::stream::{self, Fuse, Stream, StreamExt};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout_at};

use super::types::{Entry, LogId, Types};

/// How long a commit index waits for entries at most.
const DELAY: Duration = Duration::from_millis(20);

type Append = AppendEntriesRequest<Types>;

/// The appends of one session, less those without entries that the next one makes needless.
pub(super) fn piggybacked(
    appends: impl Stream<Item = Append> + Unpin,
    is_urgent: impl Fn(&[u8]) -> bool,
) -> impl Stream<Item = Append> {
    let session = Piggyback { appends: appends.fuse(), is_urgent, sent: None };
    stream::unfold(session, |mut session| async { Some((session.next().await?, session)) })
}

struct Piggyback<S, F> {
    appends: Fuse<S>,
    is_urgent: F,
    sent: Option<Sent>,
}

/// What the follower was sent so far.
#[derive(Clone, Copy)]
struct Sent {
    committed: Option<LogId>,
    /// The last entry that may be urgent, as all from before the session may.
    urgent: Option<LogId>,
}

impl<S: Stream<Item = Append> + Unpin, F: Fn(&[u8]) -> bool> Piggyback<S, F> {
    async fn next(&mut self) -> Option<Append> {
        let mut append = self.appends.next().await?;
        if append.entries.is_empty() && self.sent.is_some_and(|sent| sent.committed >= sent.urgent) {
            let deadline = Instant::now() + DELAY;
            while append.entries.is_empty()
                && let Ok(Some(later)) = timeout_at(deadline, self.appends.next()).await
            {
                append = later;
            }
        }
        let is_urgent = |entry: &&Entry| match &entry.payload {
            EntryPayload::Normal(command) => (self.is_urgent)(&command.0),
            _ => true,
        };
        let former = self.sent.map_or(append.prev_log_id, |sent| sent.urgent);
        let urgent = append.entries.iter().rfind(is_urgent).map(|entry| entry.log_id).or(former);
        self.sent = Some(Sent { committed: append.leader_commit, urgent });
        Some(append)
    }
}
