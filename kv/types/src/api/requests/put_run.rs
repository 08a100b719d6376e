//! A sorted run of a transaction's writes, as one request.
//!
//! In a mixed run, a header precedes each value:
//!
//! ```text
//!   flags (1) · sequence (varint) · locked_at (varint, if flagged) · value (unless it deletes)
//! ```

use bytes::Bytes;
use clock::Timestamp;
use prost::encoding::{decode_varint, encode_varint};

use super::{Delete, Put, Request, RequestKind};
use crate::api::{Ingest, RunBuilder};
use crate::version::Feature;

const DELETES: u8 = 1;
const IS_LOCKED: u8 = 2;
const HAS_READ_AT: u8 = 4;
const EXPECTS_ABSENT: u8 = 8;

/// See [`RequestKind::PutRun`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct PutRun {
    /// The keys with their values.
    #[prost(message, required, tag = "1")]
    pub run: Ingest,
    /// [`Put::sequence`] of each write, unless the run is mixed.
    #[prost(uint32, tag = "2")]
    pub sequence: u32,
    /// [`Put::read_at`] of each write. In a mixed run, of those that are flagged.
    #[prost(message, optional, tag = "3")]
    pub read_at: Option<Timestamp>,
    /// [`Put::expects_absent`] of each write, unless the run is mixed.
    #[prost(bool, tag = "4")]
    pub expects_absent: bool,
    /// Each value has a header. Requires [`PutRun::MIXED`].
    #[prost(bool, tag = "5")]
    pub is_mixed: bool,
}

/// One write of a run. The fields are those of a [`Put`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunWrite<'a> {
    /// The key.
    pub key: &'a [u8],
    /// `None` deletes it.
    pub value: Option<&'a [u8]>,
    /// See [`Put::sequence`].
    pub sequence: u32,
    /// See [`Put::read_at`].
    pub read_at: Option<Timestamp>,
    /// See [`Put::expects_absent`].
    pub expects_absent: bool,
    /// See [`Put::locked_at`]. It implies [`Put::expects_lock`].
    pub locked_at: Option<u32>,
}

impl<'a> RunWrite<'a> {
    /// The write of a put or a delete; `None` for other requests.
    pub fn of(request: &'a Request) -> Option<Self> {
        Some(match *request.kind.as_ref()? {
            RequestKind::Put(Put { ref key, ref value, sequence, read_at, expects_absent, locked_at, .. }) => {
                RunWrite { key, value: Some(value), sequence, read_at, expects_absent, locked_at }
            }
            RequestKind::Delete(Delete { ref key, sequence, read_at, locked_at, .. }) => {
                RunWrite { key, value: None, sequence, read_at, expects_absent: false, locked_at }
            }
            _ => return None,
        })
    }

    /// Decodes an entry of a mixed run; `None` if its header is malformed.
    pub fn decode((key, packed): (&'a [u8], &'a [u8]), read_at: Option<Timestamp>) -> Option<Self> {
        let (&flags, mut rest) = packed.split_first()?;
        let mut number = || u32::try_from(decode_varint(&mut rest).ok()?).ok();
        let sequence = number()?;
        let locked_at = if flags & IS_LOCKED == 0 { None } else { Some(number()?) };

        let is_known = flags & !(DELETES | IS_LOCKED | HAS_READ_AT | EXPECTS_ABSENT) == 0;
        is_known.then_some(RunWrite {
            key,
            value: (flags & DELETES == 0).then_some(rest),
            sequence,
            read_at: read_at.filter(|_| flags & HAS_READ_AT != 0),
            expects_absent: flags & EXPECTS_ABSENT != 0,
            locked_at,
        })
    }

    fn put_header(&self, out: &mut Vec<u8>) {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        out.push(
            flag(self.value.is_none(), DELETES)
                | flag(self.locked_at.is_some(), IS_LOCKED)
                | flag(self.read_at.is_some(), HAS_READ_AT)
                | flag(self.expects_absent, EXPECTS_ABSENT),
        );
        encode_varint(self.sequence.into(), out);
        self.locked_at.into_iter().for_each(|locked_at| encode_varint(locked_at.into(), out));
    }
}

impl PutRun {
    /// Older nodes would store the headers as part of the values, and could not apply the commands of such runs.
    pub const MIXED: Feature = Feature::v6("updates and deletes in sorted runs");

    /// A mixed run; `None` if there are no writes. REQUIRES: their keys are strictly ascending, and those that have a `read_at`
    /// have the same.
    pub fn mixed<'a>(writes: impl Iterator<Item = RunWrite<'a>>) -> Option<PutRun> {
        let (mut run, mut header, mut read_at) = (RunBuilder::default(), Vec::new(), None);
        for write in writes {
            read_at = read_at.or(write.read_at);
            assert!(write.read_at.is_none() || write.read_at == read_at, "the writes of a run share one snapshot");
            header.clear();
            write.put_header(&mut header);
            run.push(write.key, &header, write.value.unwrap_or_default());
        }
        Some(PutRun { run: run.finish()?, sequence: 0, read_at, expects_absent: false, is_mixed: true })
    }

    /// Its writes, up to the first that is malformed.
    pub fn writes(&self) -> impl Iterator<Item = RunWrite<'_>> {
        let PutRun { ref run, sequence, read_at, expects_absent, is_mixed } = *self;
        run.entries().map_while(move |(key, value)| match is_mixed {
            true => RunWrite::decode((key, value), read_at),
            false => Some(RunWrite { key, value: Some(value), sequence, read_at, expects_absent, locked_at: None }),
        })
    }

    /// Whether it [is well formed](Ingest::is_well_formed), headers included.
    pub fn is_well_formed(&self) -> bool {
        self.run.is_well_formed()
            && (!self.is_mixed || self.run.entries().all(|entry| RunWrite::decode(entry, None).is_some()))
    }

    /// The request that one of its writes stands for.
    pub fn request(&self, write: &RunWrite<'_>) -> RequestKind {
        let RunWrite { sequence, read_at, expects_absent, locked_at, .. } = *write;
        let (key, expects_lock) = (self.run.share(write.key), locked_at.is_some());
        match write.value.map(|value| self.run.share(value)) {
            Some(value) => {
                RequestKind::Put(Put { key, value, sequence, expects_lock, read_at, expects_absent, locked_at })
            }
            None => RequestKind::Delete(Delete { key, sequence, expects_lock, read_at, locked_at }),
        }
    }

    /// Two runs with half of its writes each; `None` if it has fewer than two.
    pub fn halves(&self) -> Option<[PutRun; 2]> {
        let middle = Some(self.run.entries().count() / 2).filter(|middle| *middle > 0)?;
        let boundary: Bytes = self.run.keys().nth(middle)?;

        let mut halves = [self.clone(), self.clone()];
        halves[0].run.span.end = boundary.clone();
        halves[1].run.span.start = boundary;
        halves.iter_mut().for_each(|half| half.run.trim());
        Some(halves)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Span;

    fn requests() -> Vec<Request> {
        let read_at = Some(Timestamp::new(7, 1));
        let put = |key: &'static str| Put { key: key.into(), sequence: 300, ..Put::default() };
        let kinds = [
            RequestKind::Put(put("a")),
            RequestKind::Put(Put { value: "v".into(), expects_absent: true, ..put("b") }),
            RequestKind::Put(Put { read_at, expects_lock: true, locked_at: Some(0), ..put("c") }),
            RequestKind::Delete(Delete { key: "d".into(), sequence: u32::MAX, read_at, ..Delete::default() }),
            RequestKind::Delete(Delete {
                key: "e".into(),
                expects_lock: true,
                locked_at: Some(9),
                ..Delete::default()
            }),
        ];
        kinds.into_iter().map(Request::from).collect()
    }

    fn unpacked(run: &PutRun) -> Vec<Request> {
        run.writes().map(|write| run.request(&write).into()).collect()
    }

    #[test]
    fn a_mixed_run_and_its_halves_stand_for_their_requests() {
        let requests = requests();
        let run = PutRun::mixed(requests.iter().filter_map(RunWrite::of)).unwrap();
        assert_eq!(unpacked(&run), requests);

        let halves = run.halves().unwrap();
        assert!(halves.iter().all(PutRun::is_well_formed));
        assert_eq!(halves.map(|half| unpacked(&half)), [&requests[..2], &requests[2..]]);
        assert_eq!(PutRun::mixed(requests[..1].iter().filter_map(RunWrite::of)).unwrap().halves(), None);
    }

    #[test]
    fn a_truncated_or_unknown_header_is_malformed() {
        for packed in [&[][..], &[0], &[IS_LOCKED, 1], &[16, 1], &[0, 0xff, 0xff, 0xff, 0xff, 0x7f]] {
            let run = Ingest::of([(&b"k"[..], packed)].into_iter()).unwrap();
            assert_eq!(run.span, Span { start: "k".into(), end: "k\0".into() });
            assert!(!PutRun { run, is_mixed: true, ..PutRun::default() }.is_well_formed(), "{packed:?}");
        }
    }
}
