//! Announcements show uncommitted values to the writers that may conflict with them.
//!
//! A search cannot see the buffered writes of other transactions. So a writer locks a key that spells out its value, and
//! lists the other locks of its group in the same request. Of two writers, the later one sees the earlier and can wait for it.

use std::collections::BTreeSet;

use bytes::Bytes;
use kv_types::api::{Get, LockStrength, Request, RequestKind, ResponseKind, Scan};
use kv_types::keys::prefix_end;

use crate::spans::point;
use crate::{Error, ReadKind, Transaction};

/// The most values that a transaction announces, and the size of the largest. Conflicts with others fail the commit.
const ANNOUNCEMENTS_MAX: usize = 4_096;
const ANNOUNCED_BYTES_MAX: usize = 2_048;

/// The result of [`Transaction::announce`].
#[derive(Debug, Default)]
pub struct Announcement {
    /// The keys that it has locked.
    own: Vec<Bytes>,
    /// The groups and keys of other transactions' announcements. A key is its group, its value and a suffix.
    pub others: Vec<(Bytes, Bytes)>,
}

impl Transaction {
    /// Announces pairs of a group and a value until the transaction ends. A group is a key prefix without stored keys.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn announce(&self, values: &[(Bytes, Vec<u8>)]) -> Result<Announcement, Error> {
        let (mut own, mut groups) = (Vec::new(), BTreeSet::new());
        for (group, value) in values.iter().filter(|(group, _)| self.local_table_of(group).is_none()) {
            let mut state = self.state.lock();
            state.anchor_for_check();
            groups.insert(group.clone());
            if state.has_claims()
                && state.granted.announcements < ANNOUNCEMENTS_MAX
                && value.len() <= ANNOUNCED_BYTES_MAX
            {
                state.granted.announcements += 1;
                let sequence = state.next_sequence();
                let suffix = format!("{}{sequence}", state.meta.id);
                own.push(Bytes::from([&group[..], &value[..], suffix.as_bytes()].concat()));
            }
        }
        if own.is_empty() {
            return Ok(Announcement::default());
        }

        let lock = LockStrength::NoKeyUpdate;
        let build = || {
            let lists =
                groups.iter().map(|group| Scan { start: group.clone(), end: prefix_end(group), ..Scan::default() });
            let locks = own.iter().map(|key| RequestKind::Get(Get { key: key.clone(), lock: lock as i32 }));
            lists.map(RequestKind::Scan).chain(locks).map(Request::from).collect()
        };
        let spans = || own.iter().cloned().map(point).collect();
        let how = (lock, ReadKind::Unverified);
        let response = self.read(how, spans, build, |header| header.lists_locks = true, |_| None).await?;

        let mut others = Vec::new();
        for (group, answer) in groups.iter().zip(response.responses) {
            if let Some(ResponseKind::Rows(listed)) = answer.kind {
                others.extend(listed.rows.into_iter().map(|lock| (group.clone(), lock.key)));
            }
        }
        Ok(Announcement { own, others })
    }

    /// Takes an announcement back, so that nobody waits for it.
    pub async fn retract(&self, announcement: Announcement) {
        self.state.lock().granted.announcements -= announcement.own.len();
        self.release_unwritten(announcement.own).await;
    }
}
