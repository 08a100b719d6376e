//! A sorted run of a bulk load, as one request.

use bytes::Bytes;
use clock::Timestamp;
use prost::encoding::{decode_varint, encode_varint};

use super::{Put, Span};

/// See [`RequestKind::Ingest`](super::RequestKind::Ingest).
#[derive(Clone, PartialEq, prost::Message)]
pub struct Ingest {
    /// Where its keys lie. All of it is latched.
    #[prost(message, required, tag = "1")]
    pub span: Span,
    /// Keys and values in turn, each behind its length as a varint.
    #[prost(bytes = "bytes", tag = "2")]
    packed: Bytes,
}

/// See [`RequestKind::PutRun`](super::RequestKind::PutRun).
#[derive(Clone, PartialEq, prost::Message)]
pub struct PutRun {
    /// The keys with their values.
    #[prost(message, required, tag = "1")]
    pub run: Ingest,
    /// [`Put::sequence`], the same for all.
    #[prost(uint32, tag = "2")]
    pub sequence: u32,
    /// [`Put::read_at`] of each.
    #[prost(message, optional, tag = "3")]
    pub read_at: Option<Timestamp>,
    /// [`Put::expects_absent`] of each.
    #[prost(bool, tag = "4")]
    pub expects_absent: bool,
}

impl PutRun {
    /// The requests that it stands for.
    pub fn puts(&self) -> impl Iterator<Item = Put> {
        let PutRun { ref run, sequence, read_at, expects_absent } = *self;
        run.entries().map(move |(key, value)| {
            let [key, value] = [key, value].map(|part| run.packed.slice_ref(part));
            Put { key, value, sequence, read_at, expects_absent, ..Put::default() }
        })
    }
}

impl Ingest {
    /// Of keys with their values; `None` if there are none. A range refuses it unless the keys are strictly ascending.
    pub fn of<'a>(entries: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Option<Ingest> {
        let (mut packed, mut first, mut last) = (Vec::new(), None, None);
        for (key, value) in entries {
            (first, last) = (first.or(Some(key)), Some(key));
            for part in [key, value] {
                encode_varint(part.len() as u64, &mut packed);
                packed.extend_from_slice(part);
            }
        }
        let span = Span { start: Bytes::copy_from_slice(first?), end: [last?, &[0]].concat().into() };
        Some(Ingest { span, packed: packed.into() })
    }

    /// Its keys with their values.
    pub fn entries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = &self.packed[..];
        std::iter::from_fn(move || take_entry(&mut rest))
    }

    /// Its keys, each of which holds on to all of it.
    pub fn keys(&self) -> impl Iterator<Item = Bytes> {
        self.entries().map(|(key, _)| self.packed.slice_ref(key))
    }

    /// Bytes of its keys and values, about.
    pub fn size_bytes(&self) -> usize {
        self.packed.len()
    }

    /// Whether it decodes to its end, and its keys are strictly ascending and lie in its span.
    pub fn is_well_formed(&self) -> bool {
        let (mut rest, mut last) = (&self.packed[..], None);
        while !rest.is_empty() {
            match take_entry(&mut rest) {
                Some((key, _)) if last.map_or_else(|| self.span.start <= key, |last| last < key) => last = Some(key),
                _ => return false,
            }
        }
        last.is_none_or(|last| last < self.span.end)
    }

    /// Drops the entries that lie outside of its span, once that was narrowed.
    pub fn trim(&mut self) {
        let mut rest = &self.packed[..];
        let [from, to] = [&self.span.start, &self.span.end].map(|bound| {
            let mut ahead = rest;
            while take_entry(&mut ahead).is_some_and(|(key, _)| key < &bound[..]) {
                rest = ahead;
            }
            self.packed.len() - rest.len()
        });
        self.packed = self.packed.slice(from..to);
    }
}

fn take_entry<'a>(input: &mut &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let mut take = || {
        let length = usize::try_from(decode_varint(input).ok()?).ok()?;
        input.split_off(..length)
    };
    Some((take()?, take()?))
}

#[cfg(test)]
mod formats;
