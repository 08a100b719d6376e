//! Announcements show uncommitted values to the writers that may conflict with them.
//!
//! A search cannot see the buffered writes of other transactions. So a writer locks a key that spells out its value, and
//! lists the other locks of its group in the same request. Of two writers, the later one sees the earlier and can wait for it.
//!
//! If the values are too many or too large, their statement ends by writing intents. A lock in an *overflow group*
//! then tells other writers to wait for the intents that their searches meet.

use std::collections::BTreeSet;

use bytes::Bytes;
use kv_types::api::{Get, LockStrength, Request, RequestKind, ResponseKind, Scan};
use kv_types::keys::prefix_end;
use shortcuts::Shortcut;

use crate::spans::point;
use crate::{Error, ReadKind, Transaction};

/// The most values that a transaction announces at a time, and the size of the largest.
const ANNOUNCEMENTS_MAX: usize = 4_096;
const ANNOUNCED_BYTES_MAX: usize = 2_048;

/// The result of [`Transaction::announce`].
#[derive(Debug, Default)]
pub struct Announcement {
    /// The keys that it has locked.
    own: Vec<Bytes>,
    /// The groups and keys of other transactions' announcements. A key is its group, its value and a suffix.
    pub others: Vec<(Bytes, Bytes)>,
    /// Another transaction has values that only its intents show.
    pub is_incomplete: bool,
}

impl Transaction {
    /// Announces pairs of a group and a value until the transaction ends. A group is a key prefix without stored keys.
    /// `overflow_of` gives its overflow group, which many groups share.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn announce(
        &self,
        values: &[(Bytes, Vec<u8>)],
        overflow_of: fn(&[u8]) -> Bytes,
    ) -> Result<Announcement, Error> {
        let (mut own, mut groups) = (Vec::new(), BTreeSet::new());
        let mut overflowed = BTreeSet::new();
        for (group, value) in values.iter().filter(|(group, _)| self.local_table_of(group).is_none()) {
            let mut state = self.state.lock();
            state.anchor_for_check();
            if !state.has_claims() {
                continue;
            }

            let overflow = overflow_of(group);
            groups.extend([group.clone(), overflow.clone()]);
            let count = state.granted.announced.len();
            if Shortcut::UnannouncedValues.is_taken_at(count, ANNOUNCEMENTS_MAX)
                || count >= ANNOUNCEMENTS_MAX
                || value.len() > ANNOUNCED_BYTES_MAX
            {
                state.granted.has_unannounced = true;
                overflowed.insert(Bytes::from([&overflow[..], state.meta.id.to_string().as_bytes()].concat()));
            } else {
                let sequence = state.next_sequence();
                let suffix = format!("{}{sequence}", state.meta.id);
                let key = Bytes::from([&group[..], &value[..], suffix.as_bytes()].concat());
                state.granted.announced.insert(key.clone());
                own.push(key);
            }
        }
        if groups.is_empty() {
            return Ok(Announcement::default());
        }

        let lock = LockStrength::NoKeyUpdate;
        let build = || {
            let lists =
                groups.iter().map(|group| Scan { start: group.clone(), end: prefix_end(group), ..Scan::default() });
            let locks =
                own.iter().chain(&overflowed).map(|key| RequestKind::Get(Get { key: key.clone(), lock: lock as i32 }));
            lists.map(RequestKind::Scan).chain(locks).map(Request::from).collect()
        };
        let spans = || own.iter().chain(&overflowed).cloned().map(point).collect();
        let how = (lock, ReadKind::Unverified);
        let response = self.read(how, spans, build, |header| header.lists_locks = true, |_| None).await?;

        let mut others = Vec::<(Bytes, Bytes)>::new();
        for (group, answer) in groups.iter().zip(response.responses) {
            if let Some(ResponseKind::Rows(listed)) = answer.kind {
                others.extend(listed.rows.into_iter().map(|lock| (group.clone(), lock.key)));
            }
        }
        let is_incomplete = others.extract_if(.., |(group, _)| overflow_of(group) == *group).count() > 0;
        Ok(Announcement { own, others, is_incomplete })
    }

    /// Takes an announcement back, so that nobody waits for it.
    pub async fn retract(&self, announcement: Announcement) {
        for key in &announcement.own {
            self.state.lock().granted.announced.remove(key);
        }
        self.release_unwritten(announcement.own).await;
    }

    /// Makes room for new announcements if that is needed. REQUIRES: all writes are intents.
    pub(in crate::transaction) async fn retract_spilled(&self) {
        let announced = {
            let granted = &mut self.state.lock().granted;
            if !std::mem::take(&mut granted.has_unannounced) {
                return;
            }
            std::mem::take(&mut granted.announced)
        };
        self.release_unwritten(Vec::from_iter(announced)).await;
    }
}
