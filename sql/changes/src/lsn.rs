//! Positions in the change log.

use std::fmt;

use crate::mutation::{self, Mutant};

/// A position in the change log, which counts the bytes of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lsn(pub u64);

impl Lsn {
    /// The distance between rows. No encoded row change is shorter, and some consumers confirm a position plus one.
    const ROW_STEP: u64 = 4;

    /// The position of a row of the entry that starts here.
    #[must_use]
    pub fn of_row(self, index: usize) -> Lsn {
        if mutation::is(Mutant::RowsShareLsn) { self } else { Lsn(self.0 + index as u64 * Self::ROW_STEP) }
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}
