//! pg_snapshot and txid_snapshot: `xmin:xmax:id,…`.
//!
//! The binary and stored form is the number of running IDs in 32 bits, then `xmin`, `xmax` and those IDs in 64 bits each.

use sql_error::checkpoint;

use super::base_type::{BaseType, Result};
use crate::input::{invalid, invalid_syntax};
use crate::{Datum, PgType, Special, TextStyle, TypeSettings};

/// The transactions that had finished at some moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// All lower IDs had finished.
    pub xmin: u64,
    /// No ID from this one on had finished.
    pub xmax: u64,
    /// The unfinished IDs in between, in ascending order.
    pub running: Vec<u64>,
}

impl Snapshot {
    /// Decodes a value of either type.
    pub fn of(datum: &Datum) -> Snapshot {
        Snapshot::decode(datum.encoded_bytes())
    }

    /// The value of either type.
    pub fn datum(&self, ty: PgType) -> Datum {
        self.encode(ty).into()
    }

    fn decode(bytes: &[u8]) -> Snapshot {
        let words = bytes.get(4..).unwrap_or_default().as_chunks::<8>().0;
        let mut ids = checkpoint::each(words.iter()).map(|word| u64::from_be_bytes(*word));
        Snapshot { xmin: ids.next().unwrap_or(0), xmax: ids.next().unwrap_or(0), running: ids.collect() }
    }

    fn encode(&self, ty: PgType) -> Special {
        let ids = [&self.xmin, &self.xmax].into_iter().chain(&self.running).flat_map(|id| id.to_be_bytes());
        Special::Encoded(ty, (self.running.len() as u32).to_be_bytes().into_iter().chain(ids).collect())
    }

    fn parse(text: &str) -> Option<Snapshot> {
        let (xmin, rest) = text.split_once(':')?;
        let (xmax, running) = rest.split_once(':')?;
        let running =
            checkpoint::each(running.split_terminator(',')).map(|id| id.parse().ok()).collect::<Option<_>>()?;
        Some(Snapshot { xmin: xmin.parse().ok()?, xmax: xmax.parse().ok()?, running })
    }

    fn validated(mut self, ty: PgType) -> Option<Special> {
        self.running.dedup();
        let is_valid = (1..=self.xmax).contains(&self.xmin)
            && self.running.is_sorted()
            && self.running.iter().all(|id| (self.xmin..self.xmax).contains(id));
        is_valid.then(|| self.encode(ty))
    }
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        Snapshot::parse(text)
            .and_then(|snapshot| snapshot.validated(ty))
            .ok_or_else(|| invalid_syntax("pg_snapshot", text))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Snapshot { xmin, xmax, running } = Snapshot::decode(value.encoded_bytes());
        format!("{xmin}:{xmax}:{}", Vec::from_iter(checkpoint::each(running.iter()).map(u64::to_string)).join(","))
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        let whole = Some(Snapshot::decode(bytes)).filter(|snapshot| snapshot.encode(ty).encoded_bytes() == bytes);
        whole.and_then(|snapshot| snapshot.validated(ty)).ok_or_else(|| invalid("invalid external pg_snapshot data"))
    }

    fn is_ordered(&self) -> bool {
        false
    }
}
