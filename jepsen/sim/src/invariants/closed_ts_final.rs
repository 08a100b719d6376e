//! No write applies at or below a closed timestamp: what a follower has answered is read again once all is over, and is the same.

use super::read_protected::check_again;
use super::{Invariant, Sample};
use crate::audit::{Audited, Read};

/// See the module.
#[derive(Debug, Default)]
pub struct ClosedTsFinal {
    reads: Vec<Read>,
}

impl Invariant for ClosedTsFinal {
    fn name(&self) -> &'static str {
        "closed_ts_final"
    }

    fn audited(&mut self, audited: &Audited, _true_ns: u64) -> Result<(), String> {
        if let Audited::FollowerRead(read) = audited {
            self.reads.push(read.clone());
        }
        Ok(())
    }

    fn end(&mut self, sample: &Sample) -> Result<(), String> {
        self.reads.drain(..).try_for_each(|read| check_again(sample, &read))
    }
}
