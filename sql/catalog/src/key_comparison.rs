//! How a foreign key compares a referencing column with a referenced column of another type.
//!
//! Both values are converted to one type, whose index keys are then compared. As in PostgreSQL, the types must share a
//! B-tree operator family, or the referencing one must have an implicit cast to the referenced one.

use sql_error::SqlError;
use sql_types::PgType::{self, Date, Float4, Float8, Int2, Int4, Name, Text, Timestamp, TimestampTz, Varchar};
use sql_types::{CastContext, Datum, TypeSettings, cast, cast_context, compare};

/// The comparison of one pair of columns.
#[derive(Clone, Copy, Debug)]
pub struct KeyComparison {
    referencing: PgType,
    referenced: PgType,
    /// The type in which they are compared; `None` if equal values have equal index keys as they are.
    common: Option<PgType>,
}

/// One end of a foreign key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySide {
    /// The table that has the constraint.
    Referencing,
    /// The table with the unique key.
    Referenced,
}

impl KeyComparison {
    /// `None` if a foreign key cannot join these types.
    pub fn new(referencing: PgType, referenced: PgType) -> Option<Self> {
        let common = match (referencing, referenced) {
            (Text | Varchar, Text | Varchar) => None,
            (one, other) if one == other || (one.is_integer() && other.is_integer()) => None,
            (one, other) if one.is_array() || other.is_array() => return None,
            (Float8, Float4) | (Text, Name) | (Timestamp | TimestampTz, Date) | (TimestampTz, Timestamp) => {
                Some(referencing)
            }
            (_, Varchar) => Some(Text),
            (_, PgType::Cidr) => Some(PgType::Inet),
            _ => Some(referenced),
        };

        let is_implicit = |common| cast_context(referencing, common) == Some(CastContext::Implicit);
        common.is_none_or(is_implicit).then_some(KeyComparison { referencing, referenced, common })
    }

    /// Whether values must be converted.
    pub fn converts(&self) -> bool {
        self.common.is_some()
    }

    /// The type to which both values are converted, if they must be.
    pub fn common_type(&self) -> Option<PgType> {
        self.common
    }

    /// Whether at most one referencing value matches a key, so that an index can find its rows. Many `bigint`s round to
    /// one `real`, for example.
    pub fn is_searchable(&self) -> bool {
        self.common.is_none_or(|common| match (self.referencing, common) {
            (Int2, Float4) | (Int2 | Int4 | Float4, Float8) | (Date, Timestamp) | (PgType::Bpchar | Name, Text) => true,
            (own, PgType::Numeric) => own.is_integer(),
            (own, _) => own == common,
        })
    }

    /// Converts a column's value for comparison.
    ///
    /// # Errors
    /// Those of the cast, such as 22003.
    pub fn compared(&self, side: KeySide, value: Datum, settings: &TypeSettings) -> Result<Datum, SqlError> {
        match self.common {
            Some(common) => cast(value, self.type_of(side), common, -1, CastContext::Explicit, settings),
            None => Ok(value),
        }
    }

    /// The inverse of [`Self::compared`]. `None` if no value of the column equals this one.
    pub fn stored(&self, side: KeySide, value: &Datum, settings: &TypeSettings) -> Option<Datum> {
        let Some(common) = self.common else { return Some(value.clone()) };
        let nearest = cast(value.clone(), common, self.type_of(side), -1, CastContext::Explicit, settings).ok()?;
        compare(&self.compared(side, nearest.clone(), settings).ok()?, value).is_eq().then_some(nearest)
    }

    fn type_of(&self, side: KeySide) -> PgType {
        match side {
            KeySide::Referencing => self.referencing,
            KeySide::Referenced => self.referenced,
        }
    }
}
