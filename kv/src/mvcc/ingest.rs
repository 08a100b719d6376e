//! The versions or intents of many keys, made without a look-up for each, and replicated as they came.
//!
//! ```text
//!   leaseholder   one cursor goes along with the run to find the keys that exist; mostly it ends at its first step
//!   log           the other keys with their values, packed as in the request, and one timestamp or transaction for all
//!   each replica  makes a version or an intent of each, on the way into the engine's file
//! ```

use bytes::Bytes;
use clock::Timestamp;

use super::value::{IntentEncoder, MARKS_LEN, marks, put_version};
use super::{MvccStats, key};
use crate::api::{Done, Ingest, RunBuilder, RunWrite, Span, TxnMeta};
use crate::engine::{EngineError, Reader, Run, RunVisitor};
use crate::keys;
use crate::limits::ENGINE_KEY_BYTES_MAX;

/// Entries that are stepped over on the way to a key before it is sought.
const STEPS_BEFORE_SEEK: usize = 16;

type Entry<'a> = (&'a [u8], &'a [u8]);

/// Writes of many keys, all of one timestamp and one form.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Ingested {
    #[prost(message, required, tag = "1")]
    timestamp: Timestamp,
    /// Each lies above the one before it, and none is empty.
    #[prost(message, repeated, tag = "2")]
    runs: Vec<Ingest>,
    /// Without one, they are the first versions of their keys.
    #[prost(oneof = "Form", tags = "3, 4, 5, 6")]
    form: Option<Form>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum Form {
    /// The intents of this transaction, on keys that have none.
    #[prost(message, boxed, tag = "3")]
    Intents(Box<TxnMeta>),
    /// Versions, each in place of its key's intent.
    #[prost(message, tag = "4")]
    Committed(Done),
    /// As `Intents`, from the entries of a [mixed](crate::api::PutRun::MIXED) run.
    #[prost(message, boxed, tag = "5")]
    MixedIntents(Box<TxnMeta>),
    /// As `Committed`, but each value begins with its version's marks. Requires [`PutRun::MIXED`](crate::api::PutRun::MIXED).
    #[prost(message, tag = "6")]
    MixedCommitted(Done),
}

/// The versions that the intents of one transaction become, gathered in the order of their keys.
#[derive(Debug)]
pub struct CommittedRun {
    timestamp: Timestamp,
    is_mixed: bool,
    run: RunBuilder,
}

impl CommittedRun {
    /// Unless it [`is_mixed`](crate::api::PutRun::MIXED), it takes neither tombstones nor the versions of relaxed transactions.
    pub fn new(timestamp: Timestamp, is_mixed: bool) -> Self {
        CommittedRun { timestamp, is_mixed, run: RunBuilder::default() }
    }

    /// Adds a version in place of a key's intent. Returns whether it could. REQUIRES: the key lies above all so far.
    pub(super) fn add(&mut self, key: &[u8], value: Option<&[u8]>, relaxed: bool) -> bool {
        match value {
            _ if self.is_mixed => self.run.push(key, &[marks(value, relaxed)], value.unwrap_or_default()),
            Some(value) if !relaxed => self.run.push(key, &[], value),
            _ => return false,
        }
        true
    }

    /// Bytes of its keys and values, about.
    pub fn size_bytes(&self) -> usize {
        self.run.size_bytes()
    }

    /// What is replicated.
    pub fn finish(self) -> Ingested {
        let form = if self.is_mixed { Form::MixedCommitted(Done {}) } else { Form::Committed(Done {}) };
        Ingested { timestamp: self.timestamp, runs: Vec::from_iter(self.run.finish()), form: Some(form) }
    }
}

impl Ingested {
    /// For first versions; none so far.
    pub fn at(timestamp: Timestamp) -> Self {
        Ingested { timestamp, runs: Vec::new(), form: None }
    }

    /// Intents at a transaction's write timestamp. They are added to the statistics, but their keys are not.
    ///
    /// REQUIRES: the run is that of a well-formed [`PutRun`](crate::api::PutRun), is not empty, and none of its keys has an intent.
    pub fn intents(txn: TxnMeta, run: Ingest, is_mixed: bool, stats: &mut MvccStats) -> Self {
        // What counts is said by whoever reads or resolves.
        let txn = Box::new(TxnMeta { ignored: Vec::new(), held_since: None, ..txn });
        let (timestamp, encoder) = (txn.write_timestamp, IntentEncoder::new(&txn));
        let form = if is_mixed { Form::MixedIntents(txn) } else { Form::Intents(txn) };

        let ingested = Ingested { timestamp, runs: vec![run], form: Some(form) };
        for (sequence, value) in ingested.entries().filter_map(|entry| ingested.intent_of(entry)) {
            stats.intent(1, encoder.encoded_len(sequence, value));
        }
        ingested
    }

    /// Whose intents it writes, if it writes any.
    fn writer(&self) -> Option<&TxnMeta> {
        match &self.form {
            Some(Form::Intents(txn) | Form::MixedIntents(txn)) => Some(txn),
            _ => None,
        }
    }

    /// The sequence number and the value of an entry's intent.
    fn intent_of<'a>(&self, entry: Entry<'a>) -> Option<(u32, Option<&'a [u8]>)> {
        match &self.form {
            Some(Form::Intents(txn)) => Some((txn.sequence, Some(entry.1))),
            _ => RunWrite::decode(entry, None).map(|write| (write.sequence, write.value)),
        }
    }

    fn replaces_intents(&self) -> bool {
        matches!(self.form, Some(Form::Committed(_) | Form::MixedCommitted(_)))
    }

    /// Whether it writes nothing.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Whether a run of first versions is well formed, and lies above all so far.
    pub fn may_add(&self, run: &Ingest) -> bool {
        self.form.is_none()
            && run.is_well_formed()
            && self.runs.last().is_none_or(|last| last.span.end <= run.span.start)
    }

    /// Adds a version for each key of which the reader holds nothing. Answers the other entries, which are left to
    /// [`write`](super::write()). REQUIRES: [it may](Ingested::may_add).
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    pub fn add<'a>(
        &mut self,
        reader: &dyn Reader,
        run: &'a Ingest,
        stats: &mut MvccStats,
    ) -> Result<Vec<Entry<'a>>, EngineError> {
        let existing = find_existing(reader, run)?;
        let new = match existing.is_empty() {
            true => run.entries().next().map(|_| run.clone()),
            false => {
                let mut existing = existing.iter().peekable();
                Ingest::of(run.entries().filter(|(key, _)| existing.next_if(|(other, _)| other == key).is_none()))
            }
        };
        for (key, value) in new.iter().flat_map(Ingest::entries) {
            stats.key(1, key.len());
            stats.version(1, MARKS_LEN + value.len());
            stats.live(1, key.len(), MARKS_LEN + value.len());
        }
        self.runs.extend(new);
        Ok(existing)
    }

    /// The timestamp of its versions; `None` if it writes intents.
    pub(crate) fn version_timestamp(&self) -> Option<Timestamp> {
        self.writer().is_none().then_some(self.timestamp)
    }

    /// The keys with their values, in order.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.runs.iter().flat_map(Ingest::entries)
    }

    /// The engine key length of its first version that is too long to store, if any.
    pub(crate) fn oversized_key_bytes(&self) -> Option<usize> {
        self.entries().find_map(|(key, _)| oversized_version_bytes(key))
    }

    /// Removes the entries whose versions are too long to store, and returns their number.
    pub(crate) fn remove_oversized_keys(&mut self) -> usize {
        let fits = |(key, _): &Entry<'_>| oversized_version_bytes(key).is_none();
        let removed = self.entries().filter(|entry| !fits(entry)).count();
        if removed > 0 {
            let rest = Ingest::of(self.entries().filter(fits));
            self.runs = Vec::from_iter(rest);
        }
        removed
    }
}

/// The length of the engine keys of a key's versions, if it exceeds the engine's limit.
fn oversized_version_bytes(key: &[u8]) -> Option<usize> {
    // Escaping at most doubles a key, so ordinary ones need not be encoded.
    let is_long = key.len() > ENGINE_KEY_BYTES_MAX / 4;
    is_long.then(|| key::version(key, Timestamp::MIN).len()).filter(|bytes| *bytes > ENGINE_KEY_BYTES_MAX)
}

impl Run for Ingested {
    fn span(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        Some(key::span(&self.runs.first()?.span.start, &self.runs.last()?.span.end))
    }

    fn size_bytes_up_to(&self, most: usize) -> usize {
        let beside = match self.writer() {
            Some(txn) => IntentEncoder::new(txn).encoded_len(txn.sequence, Some(&[])),
            None => key::version(&[], self.timestamp).len() + MARKS_LEN,
        };
        let add = |sum, (key, value): Entry<'_>| Some(sum + key.len() + value.len() + beside).filter(|sum| *sum < most);
        self.entries().try_fold(0, add).unwrap_or(most)
    }

    fn write_count(&self) -> usize {
        self.entries().count() * if self.replaces_intents() { 2 } else { 1 }
    }

    fn try_for_each(&self, visit: &mut RunVisitor<'_>) -> Result<(), EngineError> {
        let intents = self.writer().map(IntentEncoder::new);
        let mut encoded = Vec::new();
        self.entries().try_for_each(|(key, value)| {
            encoded.clear();
            key::put_prefix(&mut encoded, key);
            if self.replaces_intents() {
                visit(&encoded, None)?;
            }
            if intents.is_none() {
                key::put_timestamp(&mut encoded, self.timestamp);
            }
            let key_len = encoded.len();
            match &intents {
                Some(intents) => {
                    let malformed = || EngineError::Corrupt("a write of a run has a malformed header".into());
                    let (sequence, value) = self.intent_of((key, value)).ok_or_else(malformed)?;
                    intents.put(&mut encoded, sequence, value);
                }
                None if matches!(self.form, Some(Form::MixedCommitted(_))) => encoded.extend_from_slice(value),
                None => put_version(&mut encoded, Some(value), false),
            }
            visit(&encoded[..key_len], Some(&encoded[key_len..]))
        })
    }
}

/// The first key in `[start, end)` that has a version or an intent; an empty `end` is the end of the keyspace.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn first_key(reader: &dyn Reader, start: &[u8], end: &[u8]) -> Result<Option<Bytes>, EngineError> {
    let (from, to) = key::span(start, end);
    let mut cursor = reader.cursor(&from, &to, false);
    cursor.advance()?.then(|| key::decode(cursor.key()).map(|(key, _)| key)).transpose()
}

/// Whether a span has no version, no intent, and nothing that is kept by key beside them, such as a replicated lock.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn is_vacant(reader: &dyn Reader, Span { start, end }: &Span) -> Result<bool, EngineError> {
    let (from, to) = keys::key_local_span(start, end);
    Ok(first_key(reader, start, end)?.is_none() && !reader.cursor(&from, &to, false).advance()?)
}

/// The entries of whose keys the reader holds anything.
fn find_existing<'a>(reader: &dyn Reader, run: &'a Ingest) -> Result<Vec<Entry<'a>>, EngineError> {
    let (from, to) = key::span(&run.span.start, &run.span.end);
    let mut cursor = reader.cursor(&from, &to, false);
    let (mut existing, mut prefix) = (Vec::new(), Vec::new());
    if !cursor.advance()? {
        return Ok(existing);
    }
    for (key, value) in run.entries() {
        prefix.clear();
        key::put_prefix(&mut prefix, key);
        let mut steps = 0;
        while cursor.key() < &prefix[..] {
            steps += 1;
            if steps == STEPS_BEFORE_SEEK {
                cursor = reader.cursor(&prefix, &to, false);
            }
            if !cursor.advance()? {
                return Ok(existing);
            }
        }
        if cursor.key().starts_with(&prefix) {
            existing.push((key, value));
        }
    }
    Ok(existing)
}

#[cfg(test)]
mod formats;
#[cfg(test)]
mod tests;
