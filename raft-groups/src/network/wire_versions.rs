//! The range of wire versions that a node speaks. Two nodes can talk if their ranges overlap.

use std::fmt;

/// A range of wire versions, inclusive at both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WireVersions {
    /// The oldest version that the node accepts.
    pub oldest: u32,
    /// The newest version that the node understands.
    pub newest: u32,
}

impl WireVersions {
    /// Every version that this binary speaks. Version 7 adds the fields of the cluster version protocol, and
    /// the frames for pieces and progress. Version 8 adds no frames: it identifies the binaries of cluster version 6.
    pub const SUPPORTED: WireVersions = WireVersions { oldest: 6, newest: 8 };

    /// The newest version that both sides speak.
    ///
    /// # Errors
    /// A message for the operator, if the ranges do not overlap.
    pub fn negotiate(self, other: WireVersions) -> Result<u32, String> {
        let version = self.newest.min(other.newest);
        if version < self.oldest.max(other.oldest) {
            return Err(format!("no common wire version ({self} and {other}): upgrade the older binary"));
        }
        Ok(version)
    }
}

impl fmt::Display for WireVersions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.oldest == self.newest {
            true => write!(f, "{}", self.newest),
            false => write!(f, "{} to {}", self.oldest, self.newest),
        }
    }
}
