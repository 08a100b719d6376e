//! What nodes tell their auditors: trace events of the target `audit`, read as [`Audited`].

use bytes::Bytes;
use clock::Timestamp;
use tracing::Event;
use tracing::field::{Field, Visit};

/// What a node told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Audited {
    /// A leaseholder serves a batch up to a timestamp under a lease.
    Served {
        /// The node.
        node: u64,
        /// The range.
        range: u64,
        /// The lease.
        sequence: u64,
        /// The newest timestamp at which it read or wrote.
        at: Timestamp,
    },
    /// A leaseholder answers a read.
    Read(Read),
    /// A follower does.
    FollowerRead(Read),
    /// A replica of a GLOBAL range does, below its closed timestamp.
    GlobalRead(Read),
    /// A strict transaction has its snapshot.
    Began {
        /// Its gateway.
        node: u64,
        /// Its snapshot.
        read: Timestamp,
    },
    /// A leaseholder answers a push.
    Pushed {
        /// The node.
        node: u64,
        /// The key of the pushee's record, whether there is one or not.
        record: Bytes,
        /// What it is told.
        told: Told,
        /// Where the pushee's writes stand; for one that is presumed aborted, from when on ends are remembered.
        at: Timestamp,
    },
    /// Entries are about to be applied.
    Applies {
        /// The range.
        range: u64,
        /// The replica.
        replica: u64,
        /// The last of them.
        index: u64,
        /// The last one that the replica's log has synced.
        synced: u64,
    },
    /// A command takes effect on a replica.
    Applied {
        /// The node.
        node: u64,
        /// The range.
        range: u64,
        /// The lease sequence it was evaluated under.
        sequence: u64,
        /// The one in force where it is in the log.
        in_force: u64,
    },
    /// A node has found that the replicas of a range differ.
    Differs {
        /// The node.
        node: u64,
        /// The range.
        range: u64,
    },
    /// A batch enters a leaseholder's admission queue.
    Queued {
        /// The range.
        range: u64,
        /// How many of its requests keep locks alive or release them.
        releases: u64,
    },
    /// A bulk write is admitted before its longest wait is over.
    BulkAdmitted {
        /// The node, range and replica that admit it.
        by: [u64; 3],
        /// The last entry that the slowest live replica has synced.
        synced: u64,
        /// How far that replica may be behind.
        window_bytes: u64,
    },
    /// A bulk write has reached a quorum.
    BulkWritten {
        /// The node, range and replica that proposed it.
        by: [u64; 3],
        /// The end of the log.
        index: u64,
        /// Its size.
        bytes: u64,
    },
    /// A caller is told that its request did not reach the peer.
    Unreachable {
        /// The caller's node.
        node: u64,
        /// The node that it called.
        peer: u64,
        /// The size of the request.
        bytes: u64,
        /// The time since the call began.
        waited_ns: u64,
    },
    /// A node's clock is fenced.
    Fenced {
        /// The node.
        node: u64,
    },
    /// A strict transaction is acknowledged.
    Acknowledged {
        /// Its gateway.
        node: u64,
        /// From when on it is visible.
        effect: Timestamp,
    },
}

/// What a pusher is told of its pushee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Told {
    /// It goes on, above the push.
    Moved,
    /// It does not go on.
    Aborted,
    /// It does not go on, or was forgotten: for want of a record, after longer than records are kept.
    Presumed,
    /// It is over, and its writes count.
    Committed,
}

/// What a read answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// The node.
    pub node: u64,
    /// The range.
    pub range: u64,
    /// First key, inclusive.
    pub start: Bytes,
    /// End, exclusive; empty for the end of the keyspace.
    pub end: Bytes,
    /// As of when.
    pub at: Timestamp,
    /// Rows that were answered.
    pub rows: u64,
    /// Sum of the checksums of their values.
    pub checksum: u64,
}

impl Audited {
    /// What an event tells; `None` for one that no invariant looks at.
    pub(super) fn of(event: &Event<'_>) -> Option<Audited> {
        let mut fields = Fields::default();
        event.record(&mut fields);
        fields.audited()
    }
}

#[derive(Default)]
struct Fields {
    event: String,
    numbers: [u64; NUMBERS.len()],
    start: Bytes,
    end: Bytes,
}

const NUMBERS: [&str; 15] = [
    "node",
    "range",
    "sequence",
    "wall_ns",
    "logical",
    "rows",
    "checksum",
    "in_force",
    "replica",
    "index",
    "synced",
    "releases",
    "peer",
    "bytes",
    "waited_ns",
];

impl Fields {
    fn number(&self, name: &str) -> u64 {
        NUMBERS.iter().position(|known| *known == name).map_or(0, |at| self.numbers[at])
    }

    fn audited(&self) -> Option<Audited> {
        let node = self.number("node");
        let at = Timestamp::new(self.number("wall_ns"), u32::try_from(self.number("logical")).ok()?);
        let range = self.number("range");
        let by = [node, range, self.number("replica")];
        let pushed = |told| Audited::Pushed { node, record: self.start.clone(), told, at };
        let read = || {
            let (start, end) = (self.start.clone(), self.end.clone());
            Read { node, range, start, end, at, rows: self.number("rows"), checksum: self.number("checksum") }
        };
        Some(match self.event.as_str() {
            "served" => Audited::Served { node, range, sequence: self.number("sequence"), at },
            "read" => Audited::Read(read()),
            "follower_read" => Audited::FollowerRead(read()),
            "global_read" => Audited::GlobalRead(read()),
            "applies" => {
                let (replica, index) = (self.number("replica"), self.number("index"));
                Audited::Applies { range, replica, index, synced: self.number("synced") }
            }
            "applied" => {
                Audited::Applied { node, range, sequence: self.number("sequence"), in_force: self.number("in_force") }
            }
            "moved" => pushed(Told::Moved),
            "aborted" => pushed(Told::Aborted),
            "presumed" => pushed(Told::Presumed),
            "committed" => pushed(Told::Committed),
            "differs" => Audited::Differs { node, range },
            "queued" => Audited::Queued { range, releases: self.number("releases") },
            "bulk_admitted" => {
                Audited::BulkAdmitted { by, synced: self.number("synced"), window_bytes: self.number("bytes") }
            }
            "bulk_written" => Audited::BulkWritten { by, index: self.number("index"), bytes: self.number("bytes") },
            "unreachable" => Audited::Unreachable {
                node,
                peer: self.number("peer"),
                bytes: self.number("bytes"),
                waited_ns: self.number("waited_ns"),
            },
            "fenced" => Audited::Fenced { node },
            "began" => Audited::Began { node, read: at },
            "acknowledged" => Audited::Acknowledged { node, effect: at },
            _ => return None,
        })
    }
}

impl Visit for Fields {
    fn record_u64(&mut self, field: &Field, value: u64) {
        if let Some(at) = NUMBERS.iter().position(|known| *known == field.name()) {
            self.numbers[at] = value;
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "event" {
            self.event = value.to_owned();
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let bytes = || from_hex(&format!("{value:?}"));
        match field.name() {
            "start" => self.start = bytes(),
            "end" => self.end = bytes(),
            _ => {}
        }
    }
}

fn from_hex(text: &str) -> Bytes {
    let digit = |at: usize| text.get(at..at + 2).and_then(|pair| u8::from_str_radix(pair, 16).ok());
    (0..text.len()).step_by(2).filter_map(digit).collect()
}
