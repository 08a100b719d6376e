//! How full a node's disk is, as far as placement cares.
//!
//! Fullness only ranks nodes, after zones and localities. So a cluster whose disks are all nearly full still repairs its ranges.
//!
//! Source: CockroachDB's thresholds of 92.5 % and 95 %.

/// From the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskRoom {
    /// At least 7.5 % is free, or the disk's size is unknown.
    #[default]
    Ample,
    /// At least 5 % is free. Replicas stay, but only a fuller disk moves any here.
    Low,
    /// Replicas move away to disks with ample room.
    Scarce,
}

impl DiskRoom {
    /// `capacity_bytes` is 0 if it is unknown.
    pub fn of(free_bytes: u64, capacity_bytes: u64) -> Self {
        match free_bytes {
            free if free < capacity_bytes / 20 => DiskRoom::Scarce,
            free if free < capacity_bytes / 40 * 3 => DiskRoom::Low,
            _ => DiskRoom::Ample,
        }
    }

    /// 1 if a replica should move from this disk to the other, -1 if it should not, and 0 if room does not decide.
    pub(super) fn gain(self, to: DiskRoom, is_there: bool) -> isize {
        // A replica that is there may itself have taken the room. Giving it up for that would repeat forever.
        match (self, to) {
            (DiskRoom::Scarce, DiskRoom::Ample) => 1,
            (DiskRoom::Scarce, _) if is_there => 1,
            // It could fill the disk, which would then shed it.
            (DiskRoom::Low, DiskRoom::Low) if !is_there => -1,
            (from, to) if to > from && !is_there => -1,
            _ => 0,
        }
    }
}
