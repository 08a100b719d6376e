//! Marks, histories and stamps, as they are stored and sent. Earlier releases ignore all of them.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use prost::{DecodeError, Message};
use raft_groups::Wal;

/// The log cell that holds the [`History`].
pub(super) const HISTORY_CELL: u8 = 0;
/// The log cell that holds the [`PeerMarks`].
pub(super) const PEERS_CELL: u8 = 1;
/// The engine key that holds a [`Mark`] of the store's own log.
pub(super) const ENGINE_MARK_KEY: &[u8] = b"\x01sl";

/// The protobuf key of the length-delimited field 2047, which no message between nodes may use.
const STAMP_KEY: [u8; 2] = [0xfa, 0x7f];

/// Number of runs that a history keeps.
const RUNS_MAX: usize = 256;

/// A point in a store's life. The marks of one store are ordered in time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(super) struct Mark {
    /// The run, named by its start time in nanoseconds, so that two copies of a store start different runs.
    #[prost(fixed64, tag = "1")]
    pub run: u64,
    #[prost(uint64, tag = "2")]
    pub segment: u64,
    #[prost(uint64, tag = "3")]
    pub offset: u64,
}

/// The runs of a store.
#[derive(Clone, PartialEq, Message)]
pub(super) struct History {
    /// The newest run, which extends to the end of the log; 0 before the first.
    #[prost(fixed64, tag = "1")]
    pub run: u64,
    /// The ends of earlier runs, oldest first.
    #[prost(message, repeated, tag = "2")]
    pub ends: Vec<Mark>,
    /// The newest run that was dropped from `ends`.
    #[prost(fixed64, tag = "3")]
    pub dropped_run: u64,
    #[prost(uint64, tag = "4")]
    pub node_id: u64,
    #[prost(fixed64, tag = "5")]
    pub cluster_id_low: u64,
    /// The node that has shown this store to be stale.
    #[prost(uint64, optional, tag = "6")]
    pub refused_by: Option<u64>,
}

impl History {
    pub fn load(wal: &Wal) -> Result<Self, DecodeError> {
        History::decode(wal.cell(HISTORY_CELL).read())
    }

    /// The store's newest durable mark.
    pub fn head(&self, wal: &Wal) -> Mark {
        let (segment, offset) = wal.synced_end();
        Mark { run: self.run, segment, offset }
    }

    /// Whether the store has passed through `mark`, in a run that it still lists.
    pub fn contains(&self, mark: Mark, wal: &Wal) -> bool {
        let covers = |end: &Mark| end.run == mark.run && mark <= *end;
        covers(&self.head(wal)) || self.ends.iter().any(covers)
    }

    /// Ends the newest run and begins another. Keeps the run of `engine_mark`, however old it is.
    pub fn begin_run(&mut self, now_ns: u64, engine_mark: Option<Mark>, wal: &Wal) {
        if self.run != 0 {
            self.ends.push(self.head(wal));
        }
        self.run = now_ns.max(self.run + 1);

        if self.ends.len() > RUNS_MAX {
            let is_needed = engine_mark.is_some_and(|mark| mark.run == self.ends[0].run);
            self.dropped_run = self.dropped_run.max(self.ends.remove(usize::from(is_needed)).run);
        }
    }
}

/// The newest mark seen of each other node.
#[derive(Clone, PartialEq, Message)]
pub(super) struct PeerMarks {
    #[prost(btree_map = "uint64, message", tag = "1")]
    pub by_node: BTreeMap<u64, Mark>,
}

/// The header of a request or an answer.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Stamp {
    /// The sender.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// The sender's newest mark. A starting node omits it, to ask for a challenge without being recorded.
    #[prost(message, optional, tag = "2")]
    pub head: Option<Mark>,
    /// The newest mark that the sender has seen of the receiver.
    #[prost(message, optional, tag = "3")]
    pub seen: Option<Mark>,
    /// In a repeated request: the challenge's `seen`, which the sender has found in its history.
    #[prost(message, optional, tag = "4")]
    pub confirmed: Option<Mark>,
    /// In an answer: the request was not handled, because its sender must first confirm `seen`.
    #[prost(bool, tag = "5")]
    pub is_challenge: bool,
    /// The node that `seen` describes. Another one may have taken over its address.
    #[prost(uint64, tag = "6")]
    pub receiver: u64,
}

impl Stamp {
    /// Puts the stamp before a protobuf message, as a field that its decoder would skip.
    pub fn attach(&self, body: &[u8]) -> Bytes {
        [&STAMP_KEY[..], &self.encode_length_delimited_to_vec()[..], body].concat().into()
    }

    /// Removes the stamp from a message, if it has one.
    pub fn detach(body: &mut Bytes) -> Result<Option<Stamp>, DecodeError> {
        if !body.starts_with(&STAMP_KEY) {
            return Ok(None);
        }
        body.advance(STAMP_KEY.len());
        Stamp::decode_length_delimited(body).map(Some)
    }
}
