//! Ranges and multiranges, both held as spans between cuts.
//!
//! ```text
//!   a cut lies beside a value, never on it      Start   Below(1) 1 Above(1)   Below(2) 2 Above(2)   End
//!
//!   [1,2)  Below(1)…Below(2)      (1,2]  Above(1)…Above(2)      (,)  Start…End      empty  no span
//! ```
//!
//! So whether a bound is inclusive, and whether it is a lower or an upper one, plays no part in comparing it.

use super::Datum;
use crate::PgType;

/// A range, which has one span or none; or a multirange, which has any number.
#[derive(Clone, Debug, PartialEq)]
pub struct RangeValue {
    /// The range type or multirange type.
    pub ty: PgType,
    /// In ascending order. None touches the next.
    pub spans: Vec<Span>,
}

/// The values between two cuts.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    /// Less than `upper`.
    pub lower: Cut,
    /// Greater than `lower`.
    pub upper: Cut,
}

/// A place that parts the values of a type into lesser and greater ones.
#[derive(Clone, Debug, PartialEq)]
pub enum Cut {
    /// Before all values, `-infinity` included: no lower bound.
    Start,
    /// Just before a value: an inclusive lower bound, or an exclusive upper one.
    Below(Datum),
    /// Just behind a value: an exclusive lower bound, or an inclusive upper one.
    Above(Datum),
    /// Behind all values: no upper bound.
    End,
}

impl Cut {
    /// The cut of a lower bound; NULL stands for none.
    pub fn lower(value: Datum, is_inclusive: bool) -> Cut {
        match value {
            Datum::Null => Cut::Start,
            value if is_inclusive => Cut::Below(value),
            value => Cut::Above(value),
        }
    }

    /// The cut of an upper bound; NULL stands for none.
    pub fn upper(value: Datum, is_inclusive: bool) -> Cut {
        if value.is_null() { Cut::End } else { Cut::lower(value, !is_inclusive) }
    }

    /// The value that it lies beside.
    pub const fn value(&self) -> Option<&Datum> {
        match self {
            Cut::Below(value) | Cut::Above(value) => Some(value),
            Cut::Start | Cut::End => None,
        }
    }
}

impl Span {
    /// Whether it has a lower bound, and holds that.
    pub const fn includes_lower(&self) -> bool {
        matches!(self.lower, Cut::Below(_))
    }

    /// Whether it has an upper bound, and holds that.
    pub const fn includes_upper(&self) -> bool {
        matches!(self.upper, Cut::Above(_))
    }
}

impl RangeValue {
    /// The cuts of its spans, in ascending order.
    pub fn cuts(&self) -> impl Iterator<Item = &Cut> {
        self.spans.iter().flat_map(|span| [&span.lower, &span.upper])
    }
}

impl Datum {
    /// A range or a multirange. REQUIRES: the spans are as [`RangeValue::spans`] says.
    pub fn range(ty: PgType, spans: Vec<Span>) -> Datum {
        Datum::Range(Box::new(RangeValue { ty, spans }))
    }

    /// The spans of a range or a multirange; none of anything else.
    pub fn spans(&self) -> &[Span] {
        if let Datum::Range(range) = self { &range.spans } else { &[] }
    }
}
