//! LISTEN, UNLISTEN and NOTIFY, which all take effect at the commit.
//!
//! ```text
//!   listen on the new channels ─▶ append the messages ─▶ commit ─┬─▶ drop the channels that were given up ─▶ announce
//!                                                                └─ failed ─▶ drop the new ones again
//! ```
//!
//! New channels come first, so that a transaction hears its own messages, and misses none of those who commit right behind it.

use std::collections::BTreeMap;
use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_error::SqlError;
use sql_error::stack::contained_async;
use sql_execute::outbox::{Message, Request};
use sql_parser::ChannelStatement;
use txn::CommitOutcome;

use super::conflict::of_whole_transaction;
use super::{Outcome, Session, done};
use crate::notifications::{Listener, Notification, Sent};

/// What the requests of a transaction come to.
#[derive(Default)]
struct Summary<'r> {
    messages: Vec<&'r Message>,
    /// Whether it listens afterwards, for each channel that was named since the last `UNLISTEN *`.
    named: BTreeMap<&'r str, bool>,
    gives_up_others: bool,
}

impl<'r> Summary<'r> {
    fn of(requests: impl Iterator<Item = &'r Request>) -> Self {
        let mut summary = Summary::default();
        for request in requests {
            match request {
                Request::Notify(message) => summary.messages.push(message),
                Request::Listen(channel) => summary.named.extend([(channel.as_str(), true)]),
                Request::Unlisten(Some(channel)) => summary.named.extend([(channel.as_str(), false)]),
                Request::Unlisten(None) => (summary.named, summary.gives_up_others) = (BTreeMap::new(), true),
            }
        }
        summary
    }
}

impl Session {
    /// Returns once [`Session::notifications_waiting`] is not 0. Cancel safe.
    pub async fn notification_arrived(&self) {
        match self.idle_listener() {
            Some(listener) => listener.arrival().await,
            None => std::future::pending().await,
        }
    }

    /// How many notifications there are for the client at most; none within a transaction.
    pub fn notifications_waiting(&self) -> usize {
        self.idle_listener().map_or(0, Listener::waiting)
    }

    /// The next of them.
    pub fn take_notification(&self) -> Option<Arc<Notification>> {
        self.idle_listener()?.take()
    }

    fn idle_listener(&self) -> Option<&Listener> {
        self.listener.as_ref().filter(|_| !self.open.explicit && self.open.handle.is_none())
    }

    pub(super) fn run_channel_statement(&mut self, statement: &ChannelStatement) -> Result<Outcome, SqlError> {
        let running = self.running(Arc::from([]));
        let (request, tag) = match statement {
            ChannelStatement::Listen(channel) => (Request::Listen(normalize(channel)), "LISTEN"),
            ChannelStatement::Unlisten(channel) => (Request::Unlisten(channel.as_ref().map(normalize)), "UNLISTEN"),
            ChannelStatement::Notify(channel, payload) => {
                return running.notify(&normalize(channel), payload).and_then(|()| done("NOTIFY"));
            }
        };
        running.outbox.push(request, &self.memory)?;
        done(tag)
    }

    /// The `UNLISTEN *` of DISCARD ALL, which begins no transaction.
    pub(super) fn discard_channels(&mut self) -> Result<(), SqlError> {
        match &self.open.handle {
            Some(handle) => handle.outbox.push(Request::Unlisten(None), &self.memory)?,
            None => self.listener = None,
        }
        Ok(())
    }

    /// [`Session::commit_checked`] of a transaction whose outbox is not empty.
    pub(super) async fn commit_with_outbox(&mut self) -> Result<Option<CommitOutcome>, SqlError> {
        let requests = self.open_handle().outbox.take();
        let summary = Summary::of(requests.iter().map(|(request, _)| request));
        let new: Vec<&str> = {
            let channels = self.activity.channels.lock();
            let is_new = |channel: &&str| summary.named[channel] && !channels.contains_key(*channel);
            summary.named.keys().copied().filter(is_new).collect()
        };
        let committed = match contained_async(0, Box::pin(self.listen_and_append(&new, &summary.messages))).await {
            Ok(sent) => self.commit_checked().await.map(|outcome| (outcome, sent)),
            Err(error) => {
                self.roll_back().await;
                Err(of_whole_transaction(error))
            }
        };
        let (outcome, sent) =
            committed.inspect_err(|_| self.retain_channels(|channel| new.binary_search(&channel).is_err()))?;
        if summary.gives_up_others || summary.named.values().any(|listens| !listens) {
            self.retain_channels(|channel| summary.named.get(channel).copied().unwrap_or(!summary.gives_up_others));
        }
        if let Some(sent) = sent {
            self.shared.notifications.announce(sent, &self.activity, &summary.messages).await;
        }
        Ok(outcome)
    }

    /// What precedes the commit. Tells where the messages are, if there are any.
    async fn listen_and_append(&mut self, channels: &[&str], messages: &[&Message]) -> Result<Option<Sent>, SqlError> {
        if !channels.is_empty() {
            let position = self.shared.notifications.listening_position().await?;
            let new = || Listener::new(&self.shared.notifications, &self.activity, &self.memory);
            self.listener.get_or_insert_with(new).add(channels, position)?;
        }
        if messages.is_empty() {
            return Ok(None);
        }
        let transaction = self.open_handle().transaction.clone();
        let is_concurrent = self.shared.cluster.require(Feature::CONCURRENT_NOTIFY).is_ok();
        let sent = self.shared.notifications.send(&transaction, &self.activity, messages, is_concurrent).await?;

        // Commit wait covers the entry's time, so that a later notifier takes a later one on any node.
        if let Sent::Pending(sent_at) = sent
            && !self.settings.frequent().is_relaxed
        {
            transaction.observe(sent_at);
        }
        Ok(Some(sent))
    }

    fn retain_channels(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.listener.take_if(|listener| !listener.retain(is_kept));
    }
}
