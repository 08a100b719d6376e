//! No write applies at or below a closed timestamp: what a follower has answered is read again once all is over, and is the same.

use super::read_protected::check_again;
use super::{Invariant, Sample};
use crate::audit::{Audited, Read};

/// See the module.
#[derive(Debug)]
pub struct ClosedTsFinal {
    reads: Vec<Read>,
    has_backfills: bool,
}

impl ClosedTsFinal {
    /// With online backfills, reads of GLOBAL ranges are not checked: see [`super::read_protected::ReadProtected::new`].
    pub fn new(has_backfills: bool) -> Self {
        ClosedTsFinal { reads: Vec::new(), has_backfills }
    }
}

impl Invariant for ClosedTsFinal {
    fn name(&self) -> &'static str {
        "closed_ts_final"
    }

    fn audited(&mut self, audited: &Audited, _true_ns: u64) -> Result<(), String> {
        match audited {
            Audited::FollowerRead(read) => self.reads.push(read.clone()),
            Audited::GlobalRead(read) if !self.has_backfills => self.reads.push(read.clone()),
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self, sample: &Sample) -> Result<(), String> {
        self.reads.drain(..).try_for_each(|read| check_again(sample, &read))
    }
}
