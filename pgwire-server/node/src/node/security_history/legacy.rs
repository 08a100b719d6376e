//! Mirrors the clock ceiling, which shows that release 0.2 has run the store after a rollback: it keeps no security history.
//!
//! This can be deleted when the oldest supported cluster version is 5. The comparison in the parent module must stay.

use std::io;

use clock::{CeilingStore, Timestamp};
use raft_groups::disk::CeilingCell;

use super::warn_on_failure;

/// Writes each ceiling to the marker first, so that a crash never leaves the marker behind the ceiling.
pub(super) struct MirroredCeiling {
    pub marker: CeilingCell,
    pub ceiling: CeilingCell,
}

impl CeilingStore for MirroredCeiling {
    fn persist(&self, ceiling: Timestamp) -> io::Result<()> {
        warn_on_failure(self.marker.persist(ceiling));
        self.ceiling.persist(ceiling)
    }
}
