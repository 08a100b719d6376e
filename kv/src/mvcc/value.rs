//! What stands in the engine under versioned keys: committed values, and intents.
//!
//! A committed value is one byte of marks, then the value itself:
//!
//! ```text
//!   bit 0   tombstone: the key is deleted, nothing follows
//!   bit 1   relaxed: written by a transaction without commit wait, hence possibly uncertain to readers
//! ```

use bytes::Bytes;
use clock::Timestamp;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};

use crate::api::{SequenceSpan, TxnId, TxnMeta};
use crate::engine::EngineError;

const TOMBSTONE: u8 = 1;
const RELAXED: u8 = 2;

/// Bytes that a version has before its value.
pub(super) const MARKS_LEN: usize = 1;

/// The engine value of a committed version.
pub(super) fn encode_version(value: Option<&[u8]>, relaxed: bool) -> Bytes {
    let mut out = Vec::with_capacity(MARKS_LEN + value.map_or(0, <[u8]>::len));
    put_version(&mut out, value, relaxed);
    out.into()
}

/// Appends the same.
pub(super) fn put_version(out: &mut Vec<u8>, value: Option<&[u8]>, relaxed: bool) {
    out.push(marks(value, relaxed));
    out.extend_from_slice(value.unwrap_or_default());
}

/// The byte that a version has before its value.
pub(super) fn marks(value: Option<&[u8]>, relaxed: bool) -> u8 {
    (if value.is_none() { TOMBSTONE } else { 0 }) | if relaxed { RELAXED } else { 0 }
}

/// A committed version as it stands in the engine.
#[derive(Clone, Copy)]
pub(super) struct VersionRef<'a> {
    marks: u8,
    value: &'a [u8],
}

impl<'a> VersionRef<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, EngineError> {
        match bytes.split_first() {
            Some((&marks, value)) if marks & !(TOMBSTONE | RELAXED) == 0 => Ok(VersionRef { marks, value }),
            _ => Err(EngineError::Corrupt("a version bears unknown marks".into())),
        }
    }

    pub(super) fn is_relaxed(self) -> bool {
        self.marks & RELAXED != 0
    }

    pub(super) fn is_tombstone(self) -> bool {
        self.marks & TOMBSTONE != 0
    }

    /// `None` for a tombstone.
    pub(super) fn value(self) -> Option<&'a [u8]> {
        (!self.is_tombstone()).then_some(self.value)
    }
}

/// A replicated exclusive lock with a provisional value.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Intent {
    /// Whose it is. `write_timestamp` is where the intent stands, `sequence` the number of its newest write to this key.
    #[prost(message, required, tag = "1")]
    pub txn: TxnMeta,
    /// The provisional value; `None` deletes.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub value: Option<Bytes>,
    /// What the same epoch wrote to the key before, in rising sequence.
    #[prost(message, repeated, tag = "3")]
    pub history: Vec<PastValue>,
}

/// A provisional value that was replaced by a later write of its transaction.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PastValue {
    /// The number of the write.
    #[prost(uint32, tag = "1")]
    pub sequence: u32,
    /// The value; `None` deleted.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub value: Option<Bytes>,
}

/// An [`Intent`] of which only its transaction's identity is decoded.
#[derive(Clone, PartialEq, prost::Message)]
struct OnlyTxn {
    #[prost(message, required, tag = "1")]
    txn: OnlyId,
}

#[derive(Clone, PartialEq, prost::Message)]
struct OnlyId {
    #[prost(message, required, tag = "1")]
    id: TxnId,
}

/// Encodes the intents of one transaction on keys that had none, as [`Intent`] does, without encoding the transaction for each.
pub(super) struct IntentEncoder {
    /// The transaction's fields before and after its sequence number, and the key of that field.
    before: Vec<u8>,
    sequence_key: Vec<u8>,
    after: Vec<u8>,
}

impl IntentEncoder {
    /// The fields [`Intent::txn`] and [`Intent::value`].
    const TXN_TAG: u32 = 1;
    const VALUE_TAG: u32 = 2;

    pub(super) fn new(txn: &TxnMeta) -> Self {
        // A zero is not encoded, and a one takes its field's key and one byte.
        let [mut before, with_one] = [0, 1].map(|sequence| TxnMeta { sequence, ..txn.clone() }.encode_to_vec());
        let at = before.iter().zip(&with_one).take_while(|(one, other)| one == other).count();
        let sequence_key = with_one[at..at + with_one.len() - before.len() - 1].to_vec();
        let after = before.split_off(at);
        IntentEncoder { before, sequence_key, after }
    }

    fn txn_len(&self, sequence: u32) -> usize {
        let field = if sequence == 0 { 0 } else { self.sequence_key.len() + encoded_len_varint(sequence.into()) };
        self.before.len() + field + self.after.len()
    }

    pub(super) fn encoded_len(&self, sequence: u32, value: Option<&[u8]>) -> usize {
        let field = |tag, length: usize| key_len(tag) + encoded_len_varint(length as u64) + length;
        field(Self::TXN_TAG, self.txn_len(sequence)) + value.map_or(0, |value| field(Self::VALUE_TAG, value.len()))
    }

    pub(super) fn put(&self, out: &mut Vec<u8>, sequence: u32, value: Option<&[u8]>) {
        encode_key(Self::TXN_TAG, WireType::LengthDelimited, out);
        encode_varint(self.txn_len(sequence) as u64, out);
        out.extend_from_slice(&self.before);
        if sequence != 0 {
            out.extend_from_slice(&self.sequence_key);
            encode_varint(sequence.into(), out);
        }
        out.extend_from_slice(&self.after);

        if let Some(value) = value {
            encode_key(Self::VALUE_TAG, WireType::LengthDelimited, out);
            encode_varint(value.len() as u64, out);
            out.extend_from_slice(value);
        }
    }
}

fn corrupt_intent(error: prost::DecodeError) -> EngineError {
    EngineError::Corrupt(format!("an intent does not decode: {error}"))
}

impl Intent {
    pub(super) fn decode_from(bytes: &[u8]) -> Result<Self, EngineError> {
        Intent::decode(bytes).map_err(corrupt_intent)
    }

    /// Whose an encoded intent is.
    pub(super) fn owner_of(bytes: &[u8]) -> Result<TxnId, EngineError> {
        Ok(OnlyTxn::decode(bytes).map_err(corrupt_intent)?.txn.id)
    }

    pub(super) fn write_timestamp(&self) -> Timestamp {
        self.txn.write_timestamp
    }

    /// What a reader of the same transaction sees: the newest write at or below its sequence, of its epoch, that counts. `None`
    /// when there is none, so that it sees what is committed.
    pub(super) fn own_value(&self, reader: &TxnMeta) -> Option<Option<&Bytes>> {
        self.own_value_through(reader, reader.sequence)
    }

    /// The same for another sequence number than the reader's.
    pub(super) fn own_value_through(&self, reader: &TxnMeta, sequence: u32) -> Option<Option<&Bytes>> {
        if self.txn.epoch != reader.epoch {
            return None;
        }
        self.newest(sequence, &reader.ignored)
    }

    /// The newest write through a sequence number that is not ignored: `None` when none of them counts.
    pub(super) fn newest(&self, through: u32, ignored: &[SequenceSpan]) -> Option<Option<&Bytes>> {
        let counts = |sequence| sequence <= through && !ignored.iter().any(|span| span.contains(sequence));
        if counts(self.txn.sequence) {
            return Some(self.value.as_ref());
        }
        self.history.iter().rev().find(|past| counts(past.sequence)).map(|past| past.value.as_ref())
    }

    /// Adds a write of the same epoch, in its place by sequence. A repeated one replaces itself.
    pub(super) fn add(&mut self, sequence: u32, value: Option<Bytes>) {
        if sequence > self.txn.sequence {
            let before = self.value.take();
            self.history.push(PastValue { sequence: self.txn.sequence, value: before });
            self.txn.sequence = sequence;
            self.value = value;
        } else if sequence == self.txn.sequence {
            self.value = value;
        } else {
            match self.history.binary_search_by_key(&sequence, |past| past.sequence) {
                Ok(at) => self.history[at].value = value,
                Err(at) => self.history.insert(at, PastValue { sequence, value }),
            }
        }
    }
}

#[cfg(test)]
mod formats;
