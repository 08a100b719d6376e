//! DECLARE, FETCH, MOVE and CLOSE.

use sqlparser::ast::{Ident, Query};

/// A statement about a cursor.
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
#[derive(Clone, Debug)]
pub enum CursorStatement {
    /// `DECLARE name … CURSOR … FOR query`.
    Declare { name: Ident, options: CursorOptions, query: Box<Query> },
    /// `{FETCH | MOVE} direction FROM name`.
    Fetch { name: Ident, direction: Direction, is_move: bool },
    /// `CLOSE name`; no name for ALL.
    Close { name: Option<Ident> },
}

/// What DECLARE says of a cursor beside its query.
#[derive(Clone, Copy, Debug, Default)]
pub struct CursorOptions {
    /// BINARY.
    pub is_binary: bool,
    /// INSENSITIVE, which every cursor is: it counts only in that it rules out FOR UPDATE.
    pub is_insensitive: bool,
    /// SCROLL or NO SCROLL, if either is said.
    pub scrolls: Option<bool>,
    /// WITH HOLD.
    pub is_holdable: bool,
}

/// Where a cursor is to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Over so many rows, at least one; [`u64::MAX`] for ALL.
    Forward(u64),
    /// Likewise.
    Backward(u64),
    /// To the row of this number, counted from the end if it is negative.
    Absolute(i64),
    /// To the row that lies so far from the one at hand.
    Relative(i64),
}

impl Direction {
    /// `FORWARD count`, which goes backward if the count is negative.
    pub(crate) fn by(count: i64) -> Direction {
        match count {
            0 => Direction::Relative(0),
            1.. => Direction::Forward(count.unsigned_abs()),
            _ => Direction::Backward(count.unsigned_abs()),
        }
    }
}
