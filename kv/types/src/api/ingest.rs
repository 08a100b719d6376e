//! A sorted run of a bulk load, as one request.

use std::ops::Range;

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};

use super::Span;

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

/// Packs a run entry by entry.
#[derive(Debug, Default)]
pub struct RunBuilder {
    packed: Vec<u8>,
    /// Where the last key lies in `packed`.
    last_key: Range<usize>,
}

impl RunBuilder {
    /// Appends a key, whose value is `header` followed by `value`.
    pub fn push(&mut self, key: &[u8], header: &[u8], value: &[u8]) {
        let packed = &mut self.packed;
        encode_varint(key.len() as u64, packed);
        self.last_key = packed.len()..packed.len() + key.len();
        packed.extend_from_slice(key);

        encode_varint((header.len() + value.len()) as u64, packed);
        packed.extend_from_slice(header);
        packed.extend_from_slice(value);
    }

    /// Bytes of its keys and values, about.
    pub fn size_bytes(&self) -> usize {
        self.packed.len()
    }

    /// `None` if it has no entries.
    pub fn finish(self) -> Option<Ingest> {
        let (first, _) = take_entry(&mut &self.packed[..])?;
        let span =
            Span { start: Bytes::copy_from_slice(first), end: [&self.packed[self.last_key], &[0]].concat().into() };
        Some(Ingest { span, packed: self.packed.into() })
    }
}

impl Ingest {
    /// Of keys with their values; `None` if there are none. A range refuses it unless the keys are strictly ascending.
    pub fn of<'a>(entries: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Option<Ingest> {
        let mut run = RunBuilder::default();
        entries.for_each(|(key, value)| run.push(key, &[], value));
        run.finish()
    }

    /// The run of the entries whose flag is set; `None` if there are none. REQUIRES: there is a flag for each.
    pub fn retained(&self, flags: &[bool]) -> Option<Ingest> {
        if !flags.is_empty() && flags.iter().all(|is_kept| *is_kept) {
            return Some(self.clone());
        }
        Ingest::of(self.entries().zip(flags).filter_map(|(entry, is_kept)| is_kept.then_some(entry)))
    }

    /// A key or value of its own, without a copy. It holds on to the whole run.
    pub fn share(&self, part: &[u8]) -> Bytes {
        self.packed.slice_ref(part)
    }

    /// Its keys with their values.
    pub fn entries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = &self.packed[..];
        std::iter::from_fn(move || take_entry(&mut rest))
    }

    /// Its keys, each of which holds on to all of it.
    pub fn keys(&self) -> impl Iterator<Item = Bytes> {
        self.entries().map(|(key, _)| self.share(key))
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
