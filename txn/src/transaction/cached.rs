//! Reads that need no request, because the statement has read their keys before: by a prefetch, or in a nested statement.
//!
//! The cache lies below the write buffer, and holds what the ranges show with all of the transaction's intents. A key
//! leaves it when it gets an intent. A hit is verified at the commit like the read that it replaces.

use bytes::Bytes;
use kv_types::api::LockStrength;
use shortcuts::Shortcut;

use super::{GetOptions, OwnWrites, ReadKind, State, Transaction};
use crate::Error;
use crate::checks::CheckKind;
use crate::read_cache::CachedRead;
use crate::spans::point;

/// How much one prefetch reads, about.
const PREFETCH_BYTES: usize = 2 << 20;

/// A nested statement caches reads of up to so many keys: the next row's trigger is likely to repeat them.
const REPEATED_KEYS_MAX: usize = 8;

impl Transaction {
    /// Reads keys that the current statement is about to read one by one. Returns the values of the first keys: all of
    /// them, unless they are large.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn prefetch(&self, keys: &[Bytes], how: impl Into<GetOptions>) -> Result<Vec<Option<Bytes>>, Error> {
        self.get_keys(keys, how.into(), PREFETCH_BYTES, true).await
    }
}

impl State {
    /// Whether a read of so many keys is cached without being a prefetch.
    pub(super) fn caches_reads_of(&self, keys: usize) -> bool {
        !self.enclosing.is_empty() && keys <= REPEATED_KEYS_MAX
    }

    /// Whether the answer to such a read is valid for others.
    pub(super) fn may_cache(&self, options: GetOptions) -> bool {
        options.kind.is_verified() && self.sees_all_intents(options)
    }

    fn sees_all_intents(&self, options: GetOptions) -> bool {
        options.own_writes == OwnWrites::All || self.statement_sequence >= self.spilled_through
    }

    /// Serves a read from the cache, if the ranges would answer the same and add no lock.
    pub(super) fn read_cached(&mut self, key: &Bytes, options: GetOptions, cap_bytes: usize) -> Option<Option<Bytes>> {
        let CachedRead { value, lock, read_at, is_claimed, .. } = self.cache.get(key)?.clone();
        let must_wait = options.is_claim && !is_claimed && lock < LockStrength::NoKeyUpdate;
        if must_wait
            || lock < options.lock_on(value.is_some())
            || !self.sees_all_intents(options)
            || self.check_active().is_err()
            || !Shortcut::ReadCache.is_enabled()
        {
            return None;
        }

        let is_at_snapshot = read_at == self.meta.read_timestamp;
        let checked = self.checked_at(read_at);
        match options.kind {
            // The cached read is among the statement's spans.
            _ if self.is_serializable() => return Shortcut::ReadCache.reached_if(is_at_snapshot).then_some(value),
            ReadKind::Unverified if is_at_snapshot => {}
            ReadKind::Snapshot if is_at_snapshot => self.statement_reads.insert(point(key.clone()), cap_bytes),
            // The lock has kept these current.
            ReadKind::Existence if value.is_some() => {
                self.checks.insert(point(key.clone()), checked, CheckKind::Existence, cap_bytes)
            }
            ReadKind::Constraint if lock >= LockStrength::NoKeyUpdate => {
                self.checks.insert(point(key.clone()), checked, CheckKind::Search, cap_bytes);
            }
            _ => return None,
        }
        Shortcut::ReadCache.reached_if(true);
        Some(value)
    }
}
