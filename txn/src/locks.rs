//! Where a transaction may hold locks, or have intents, by the savepoints that they were taken above.
//!
//! ```text
//!   a──d     k        savepoint     k   p──r      savepoint     q
//!   layer 0                         layer 1                     layer 2
//!
//!   rolled back to the first one: p──r is released; k stays, it was locked before
//! ```
//!
//! What was released stays known until the end: a request that was under way, or its copy, may have locked there since.

use std::collections::BTreeMap;

use bytes::Bytes;
use kv_types::api::{LockStrength, Request, RequestKind, Span};

use crate::spans::{SpanSet, subtract};

/// Spans of locks, or of intents; see the module.
#[derive(Debug, Default)]
pub(crate) struct LockSpans {
    /// What was asked for before any savepoint.
    first: SpanSet,
    /// What was asked for since each of those that stand.
    layers: Vec<SpanSet>,
    released: SpanSet,
}

impl LockSpans {
    /// Covers a span; each layer is condensed by itself.
    pub fn insert(&mut self, span: Span, cap_bytes: usize) {
        self.layers.last_mut().unwrap_or(&mut self.first).insert(span, cap_bytes);
    }

    /// A savepoint is set.
    pub fn set_savepoint(&mut self) {
        self.layers.push(SpanSet::default());
    }

    /// A savepoint is rolled back to, which stays: what was asked for since, and not before.
    pub fn roll_back_to(&mut self, savepoint: usize, cap_bytes: usize) -> Vec<Span> {
        let mut since = self.layers.split_off(savepoint);
        let before = SpanSet::to_sorted_together([&self.first].into_iter().chain(&self.layers));
        let gone = subtract(SpanSet::to_sorted_together(&since), &before);
        since.iter_mut().for_each(|layer| self.released.take_from(layer, cap_bytes));
        self.layers.push(SpanSet::default());
        gone
    }

    /// A savepoint is forgotten, and those above it.
    pub fn release(&mut self, savepoint: usize, cap_bytes: usize) {
        for mut layer in self.layers.split_off(savepoint) {
            self.layers.last_mut().unwrap_or(&mut self.first).take_from(&mut layer, cap_bytes);
        }
    }

    /// Whether none was ever asked for.
    pub fn is_empty(&self) -> bool {
        self.first.is_empty() && self.released.is_empty() && self.layers.iter().all(SpanSet::is_empty)
    }

    /// All of them in order, without overlaps.
    pub fn to_sorted(&self) -> Vec<Span> {
        SpanSet::to_sorted_together([&self.first, &self.released].into_iter().chain(&self.layers))
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        *self = LockSpans::default();
    }
}

/// Of how many locks it is remembered that they were granted. Should one of the others be lost, its write waits like any.
const GRANTED_MAX: usize = 256;

/// Keys whose locks were granted for certain, where [`LockSpans`] has all that may have been.
#[derive(Debug, Default)]
pub(crate) struct GrantedLocks(BTreeMap<Bytes, LockStrength>);

impl GrantedLocks {
    /// Locking reads of these keys were answered.
    pub fn extend<'a>(&mut self, keys: impl IntoIterator<Item = &'a Bytes>, strength: LockStrength) {
        for key in keys.into_iter().take(GRANTED_MAX - self.0.len()) {
            // Copied: a key of an answer would keep all of the answer.
            let granted = self.0.entry(Bytes::copy_from_slice(key)).or_default();
            *granted = strength.max(*granted);
        }
    }

    fn allow(&self, key: &Bytes, deletes: bool) -> bool {
        self.0.get(key).is_some_and(|granted| *granted >= LockStrength::of_write(deletes))
    }

    /// Says of each write whether it is to find its key locked by its own transaction.
    pub fn mark(&self, requests: &mut [Request]) {
        for request in requests {
            match &mut request.kind {
                Some(RequestKind::Put(put)) => put.expects_lock = self.allow(&put.key, false),
                Some(RequestKind::Delete(delete)) => delete.expects_lock = self.allow(&delete.key, true),
                _ => {}
            }
        }
    }

    /// Some are being released.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}
