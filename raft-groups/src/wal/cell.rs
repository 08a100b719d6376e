//! Small values that the log stores for its owner.
//!
//! A cell is stored as the vote of a reserved group. It therefore shares the log's syncs and is lost or rolled back only
//! together with the log, and releases that know nothing of cells preserve it.

use bytes::Bytes;

use super::{GroupLog, WalError};
use crate::GroupId;

/// The group of cell 0. No Raft group has this ID or a higher one.
pub(super) const FIRST_CELL_GROUP: GroupId = GroupId(u64::MAX - u8::MAX as u64);

/// A value in the log that is replaced as a whole.
#[derive(Debug)]
pub struct LogCell(pub(super) GroupLog);

impl LogCell {
    /// The value; empty if none was written.
    pub fn read(&self) -> Bytes {
        self.0.state().vote.unwrap_or_default()
    }

    /// Replaces the value, and returns when it is synced.
    ///
    /// # Errors
    /// As [`GroupLog::save_vote`].
    pub async fn write(&self, value: Vec<u8>) -> Result<(), WalError> {
        self.0.save_vote(value.into()).await
    }
}
