//! Order and containment of jsonb values.

use std::cmp::Ordering;

use sql_error::checkpoint;
use sql_error::stack::level;

use super::{JsonKind, JsonbRef};

impl JsonbRef<'_> {
    /// Orders by kind, then by size, then by content. As in PostgreSQL, an empty top-level array is below everything.
    pub fn compare(self, other: JsonbRef<'_>) -> Ordering {
        let is_empty = |value: JsonbRef<'_>| value.kind() == JsonKind::Array && value.count() == 0;
        is_empty(other).cmp(&is_empty(self)).then_with(|| compare_parts(self, other))
    }

    /// The operator `@>`.
    pub fn contains(self, inner: JsonbRef<'_>) -> bool {
        // Only a top-level array can contain a bare scalar.
        if self.kind() == JsonKind::Array && inner.is_scalar() {
            return self.elements().any(|element| contains(element, inner));
        }
        contains(self, inner)
    }
}

fn compare_parts(left: JsonbRef<'_>, right: JsonbRef<'_>) -> Ordering {
    checkpoint::work(left.0.len().min(right.0.len()));
    let kind = left.kind();
    kind.cmp(&right.kind()).then_with(|| match kind {
        JsonKind::Null | JsonKind::Bool | JsonKind::String => left.0.cmp(right.0),
        _ if left.0 == right.0 => Ordering::Equal,
        JsonKind::Number => compare_numbers(left.payload(), right.payload()),
        JsonKind::Array | JsonKind::Object => level(|| {
            let (left, right) = (left.parts(kind), right.parts(kind));
            let mut orders = left.iter().zip(right.iter()).map(|(left, right)| compare_parts(left, right));
            left.count.cmp(&right.count).then_with(|| orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal))
        }),
    })
}

fn compare_numbers(left: &[u8], right: &[u8]) -> Ordering {
    match (left, right) {
        ([b'-', left @ ..], [b'-', right @ ..]) => magnitude(right).cmp(&magnitude(left)),
        ([b'-', ..], _) => Ordering::Less,
        (_, [b'-', ..]) => Ordering::Greater,
        _ => magnitude(left).cmp(&magnitude(right)),
    }
}

/// A sort key for unsigned digits: the length of the integer part, and the digits up to the last that is not zero.
fn magnitude(digits: &[u8]) -> (usize, &[u8]) {
    checkpoint::work(digits.len());
    let whole = digits.iter().take_while(|digit| **digit != b'.').count();
    let significant = digits.iter().rposition(|digit| !matches!(digit, b'0' | b'.')).map_or(0, |last| last + 1);
    (whole, &digits[..significant])
}

fn contains(outer: JsonbRef<'_>, inner: JsonbRef<'_>) -> bool {
    match (outer.kind(), inner.kind()) {
        (JsonKind::Object, JsonKind::Object) => {
            level(|| inner.members().all(|(key, value)| outer.member(key).is_some_and(|found| contains(found, value))))
        }
        (JsonKind::Array, JsonKind::Array) => {
            level(|| inner.elements().all(|value| outer.elements().any(|found| contains(found, value))))
        }
        _ => compare_parts(outer, inner).is_eq(),
    }
}
