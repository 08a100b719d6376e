//! A walk over the keys of a span whose cost follows the live keys rather than their history.
//!
//! ```text
//!   span ─▶ segments of the live-key index ─┬─ indexed:   look up the listed keys; unlist the dead ones
//!                                           └─ otherwise: a cursor; index the windows that were mostly history
//! ```
//!
//! In both directions the visitor gets a key's intent first, and then as many of its versions as it asks for, newest first.

#[cfg(test)]
mod tests;
mod window;

use bytes::Bytes;
use clock::Timestamp;

use self::window::Window;
use super::cache::live_index;
use super::key;
use super::value::VersionRef;
use crate::engine::{EngineError, Head, Reader};
use crate::keys;
use crate::live_index::{Listing, LiveView, Liveness, Prefix, Segment, Tombstones};

/// Entries of one key that are stepped over before the rest are skipped by a seek.
const STEPS_BEFORE_SEEK: usize = 16;

/// After a probe that found a span worth indexing, the next one waits this many times as long as it took.
const PROBE_REST_FACTOR: u32 = 1_000;

/// What a visitor wants next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// The key's next older version, or the next key if it has none.
    Version,
    Key,
    Stop,
}

/// Receives a key's prefix, a version's timestamp or `None` for the intent, and the engine value.
pub(super) type Visitor<'a> = dyn FnMut(&[u8], Option<Timestamp>, &[u8]) -> Result<Next, EngineError> + 'a;

/// Visits the keys in `[start, end)`; an empty `end` is the end of the keyspace. It may skip keys that have no intent and whose newest
/// version is a tombstone at or below `horizon`. Returns bounds of the skipped tombstones, which do not exceed `horizon`.
pub(super) fn walk_keys(
    reader: &dyn Reader,
    (start, end): (&[u8], &[u8]),
    reverse: bool,
    horizon: Timestamp,
    visit: &mut Visitor<'_>,
) -> Result<Tombstones, EngineError> {
    let (mut from, mut to) = key::span(start, end);
    let index = live_index(reader).filter(|_| keys::MIN <= start && start < end && end <= keys::MAX);
    let mut walk = KeyWalk { reader, reverse, visit, is_stopped: false, skipped: Tombstones::default() };
    let mut follows_index = false;
    loop {
        let Segment { boundary, listing } = match index {
            Some(index) => index.segment(&from, &to, reverse, horizon),
            None => Segment { boundary: None, listing: None },
        };
        let (start, end) = match boundary.as_deref() {
            Some(boundary) if reverse => (boundary, &to[..]),
            boundary => (&from[..], boundary.unwrap_or(&to)),
        };

        if let Some((index, listing)) = index.zip(listing) {
            walk.look_up(index, start, end, listing)?;
        } else {
            let mut window = Window::new(reader, index, if reverse { end } else { start }, follows_index);
            let stopped_at =
                if reverse { walk.step_back(start, end, &mut window)? } else { walk.step(start, end, &mut window)? };
            match stopped_at {
                Some(edge) => window.close(&edge, false)?,
                None => window.close(if reverse { start } else { end }, boundary.is_some())?,
            }
        }

        let Some(boundary) = boundary.filter(|_| !walk.is_stopped) else { return Ok(walk.skipped) };
        boundary[..].clone_into(if reverse { &mut to } else { &mut from });
        follows_index = true;
    }
}

/// Walks `[start, end)` only to bring the live-key index up to date. Returns where to go on if it stopped after `max_keys`.
pub(crate) fn index_history(
    reader: &dyn Reader,
    span: (&[u8], &[u8]),
    max_keys: usize,
) -> Result<Option<Bytes>, EngineError> {
    let mut visited = 0;
    let mut resume = None;
    walk_keys(reader, span, false, Timestamp::MAX, &mut |prefix, _, _| {
        visited += 1;
        if visited < max_keys {
            return Ok(Next::Key);
        }
        resume = Some(keys::next(&key::unescaped(prefix)));
        Ok(Next::Stop)
    })?;
    Ok(resume)
}

struct KeyWalk<'a, 'v> {
    reader: &'a dyn Reader,
    reverse: bool,
    visit: &'a mut Visitor<'v>,
    is_stopped: bool,
    skipped: Tombstones,
}

impl KeyWalk<'_, '_> {
    /// Visits an entry. Returns whether the visitor wants the next older one.
    fn offer(&mut self, prefix: &[u8], timestamp: Option<Timestamp>, value: &[u8]) -> Result<bool, EngineError> {
        let next = (self.visit)(prefix, timestamp, value)?;
        self.is_stopped = next == Next::Stop;
        Ok(next == Next::Version)
    }

    /// Reads a segment with a forward cursor. Returns the edge of what it has read, if it stopped early.
    fn step(&mut self, start: &[u8], end: &[u8], window: &mut Window<'_>) -> Result<Option<Vec<u8>>, EngineError> {
        let mut cursor = self.reader.cursor(start, end, false);
        let mut prefix: Vec<u8> = Vec::new();
        let mut wants_older = false;
        let mut steps = 0;
        while cursor.advance()? {
            let (engine_key, value) = (cursor.key(), cursor.value());
            window.count(1, value.len());

            let is_new_key = prefix.is_empty() || !engine_key.starts_with(&prefix);
            if is_new_key {
                engine_key[..key::prefix_len(engine_key)?].clone_into(&mut prefix);
                steps = 0;
            } else if !wants_older {
                steps += 1;
                if steps == STEPS_BEFORE_SEEK {
                    window.count(STEPS_BEFORE_SEEK, 0);
                    cursor = self.reader.cursor(&key::span_end_of_prefix(&prefix), end, false);
                }
                continue;
            }

            let timestamp = key::suffix_timestamp(engine_key, prefix.len())?;
            if is_new_key {
                if window.is_full() {
                    window.advance_to(&prefix)?;
                }
                window.add_key(&prefix, liveness(timestamp, value)?);
            }
            wants_older = self.offer(&prefix, timestamp, value)?;
            if self.is_stopped {
                return Ok(Some(key::next_prefix(&prefix)));
            }
        }
        Ok(None)
    }

    /// The same with a reverse cursor, which meets a key's oldest version first.
    fn step_back(&mut self, start: &[u8], end: &[u8], window: &mut Window<'_>) -> Result<Option<Vec<u8>>, EngineError> {
        let mut cursor = self.reader.cursor(start, end, true);
        let (mut prefix, mut values, mut entries) = (Vec::new(), Vec::new(), Vec::new());
        let mut has_entry = cursor.advance()?;
        while has_entry {
            cursor.key()[..key::prefix_len(cursor.key())?].clone_into(&mut prefix);
            if self.is_stopped {
                // The window includes the gap that the cursor crossed to get here.
                return Ok(Some(key::next_prefix(&prefix)));
            }

            values.clear();
            entries.clear();
            while has_entry && entries.len() < STEPS_BEFORE_SEEK && cursor.key().starts_with(&prefix) {
                let at = values.len();
                values.extend_from_slice(cursor.value());
                entries.push((key::suffix_timestamp(cursor.key(), prefix.len())?, at..values.len()));
                has_entry = cursor.advance()?;
            }
            window.count(entries.len(), values.len());

            if entries.len() == STEPS_BEFORE_SEEK {
                window.count(STEPS_BEFORE_SEEK, 0);
                window.add_key(&prefix, self.look_up_key(&prefix)?);
                cursor = self.reader.cursor(start, &prefix, true);
                has_entry = cursor.advance()?;
            } else if let Some((newest, at)) = entries.last() {
                window.add_key(&prefix, liveness(*newest, &values[at.clone()])?);
                while let Some((timestamp, at)) = entries.pop()
                    && self.offer(&prefix, timestamp, &values[at])?
                {}
            }

            if has_entry && window.is_full() {
                window.advance_to(&key::next_prefix(&cursor.key()[..key::prefix_len(cursor.key())?]))?;
            }
        }
        Ok(None)
    }

    /// Reads an indexed segment.
    fn look_up(&mut self, index: LiveView<'_>, start: &[u8], end: &[u8], listing: Listing) -> Result<(), EngineError> {
        let Listing { keys: mut prefixes, skipped, probe_after } = listing;
        let tuning = index.tuning();
        let pending = pending_prefixes(self.reader, start, end)?;
        prefixes.extend(pending.iter().cloned());
        prefixes.sort();
        prefixes.dedup();
        if tuning.is_checked {
            check_skipped(self.reader, start, end, &prefixes, skipped)?;
        }
        if self.reverse {
            prefixes.reverse();
        }
        self.skipped.include(skipped);

        let mut live_keys = 0;
        let mut dead = Vec::new();
        let mut stopped_at = None;
        for prefix in &prefixes {
            match self.look_up_key(prefix)? {
                Liveness::Live => live_keys += 1,
                Liveness::Dead(_) if pending.binary_search(prefix).is_ok() => {}
                Liveness::Dead(tombstone) => dead.push((prefix.clone(), tombstone)),
            }
            if self.is_stopped {
                stopped_at = Some(&prefix[..]);
                break;
            }
        }
        if !dead.is_empty() {
            index.unlist(start, end, dead);
        }

        // New rows or garbage collection may have made a cursor the cheaper way.
        let (start, end) =
            if self.reverse { (stopped_at.unwrap_or(start), end) } else { (start, stopped_at.unwrap_or(end)) };
        if live_keys >= tuning.window_keys && start < end && probe_after.is_none_or(|after| after <= (tuning.now)()) {
            let begun = (tuning.now)();
            if window::is_mostly_history(self.reader, &tuning, start, end, live_keys)? {
                index.delay_probe(start, end, begun + ((tuning.now)() - begun) * PROBE_REST_FACTOR);
            } else {
                index.remove_span(start, end);
            }
        }
        Ok(())
    }

    /// Visits one key. The row cache usually has all that the visitor needs.
    fn look_up_key(&mut self, prefix: &[u8]) -> Result<Liveness, EngineError> {
        let Head { own: intent, first: newest } = self.reader.head(prefix)?;
        let wants_newest = intent.as_ref().map_or(Ok(true), |intent| self.offer(prefix, None, intent))?;
        let Some((suffix, value)) = newest else {
            return Ok(if intent.is_some() { Liveness::Live } else { Liveness::Dead(Tombstones::default()) });
        };

        let timestamp = Some(key::timestamp_of(&suffix)?);
        if wants_newest && self.offer(prefix, timestamp, &value)? {
            let older = [prefix, &suffix, &[0]].concat();
            let mut cursor = self.reader.cursor(&older, &key::span_end_of_prefix(prefix), false);
            while cursor.advance()?
                && self.offer(prefix, key::suffix_timestamp(cursor.key(), prefix.len())?, cursor.value())?
            {}
        }
        if intent.is_some() { Ok(Liveness::Live) } else { liveness(timestamp, &value) }
    }
}

/// The liveness of a key, given its first entry.
fn liveness(timestamp: Option<Timestamp>, value: &[u8]) -> Result<Liveness, EngineError> {
    let Some(newest) = timestamp else { return Ok(Liveness::Live) };
    let version = VersionRef::decode(value)?;
    let newest_strict = if version.is_relaxed() { Timestamp::MIN } else { newest };
    Ok(if version.is_tombstone() { Liveness::Dead(Tombstones { newest, newest_strict }) } else { Liveness::Live })
}

/// The keys on which the reader differs from the engine, sorted. They must be read, and what is found there must not enter the index.
fn pending_prefixes(reader: &dyn Reader, start: &[u8], end: &[u8]) -> Result<Vec<Prefix>, EngineError> {
    let mut pending = reader.pending_keys(start, end);
    pending.sort();
    pending.iter().map(|engine_key| Ok(engine_key[..key::prefix_len(engine_key)?].into())).collect()
}

fn check_skipped(
    reader: &dyn Reader,
    start: &[u8],
    end: &[u8],
    listed: &[Prefix],
    skipped: Tombstones,
) -> Result<(), EngineError> {
    let visit = &mut |prefix: &[u8], timestamp, value: &[u8]| {
        let may_skip = matches!(liveness(timestamp, value)?, Liveness::Dead(found)
            if found.newest <= skipped.newest && found.newest_strict <= skipped.newest_strict);
        let is_listed = listed.binary_search_by(|other| other[..].cmp(prefix)).is_ok();
        assert!(may_skip || is_listed, "skipped_is_dead: a read would skip {}", prefix.escape_ascii());
        Ok(Next::Key)
    };
    let mut walk = KeyWalk { reader, reverse: false, visit, is_stopped: false, skipped };
    walk.step(start, end, &mut Window::new(reader, None, start, false)).map(drop)
}
