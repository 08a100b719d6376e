//! A range's bound on the timestamps of its versions. `kv::replica` maintains it.

use clock::Timestamp;

/// An upper bound on the timestamps of a range's versions. It never falls. Requires cluster version 6.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct NewestWrite {
    /// Inclusive. It covers every version that was applied since the range has had the bound.
    #[prost(message, required, tag = "1")]
    pub timestamp: Timestamp,
    /// It also covers all earlier versions, and the range's intent count is known to be exact.
    #[prost(bool, tag = "2")]
    pub is_complete: bool,
}

impl NewestWrite {
    /// The bound of two ranges together.
    pub fn merged(self, other: NewestWrite) -> NewestWrite {
        NewestWrite {
            timestamp: self.timestamp.max(other.timestamp),
            is_complete: self.is_complete && other.is_complete,
        }
    }
}
