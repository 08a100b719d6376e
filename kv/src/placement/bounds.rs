//! Where a range should begin and end.

use super::{Action, Decision, Look};
use crate::directory::FIRST_RANGE_ID;

/// A range that lies in two zones: until it is split, nothing else can be decided for all of it.
pub(super) fn split_between_zones(look: &Look<'_>) -> Option<Decision> {
    let key = look.range.zone_boundary.clone()?;
    Some(Decision::new(Action::SplitAt { key }, "another zone begins inside the range"))
}

/// A range that is too large.
pub(super) fn split(look: &Look<'_>) -> Option<Decision> {
    let range = look.range;
    if range.descriptor.range_id == FIRST_RANGE_ID {
        return None;
    }
    let (bytes, limit) = (range.bytes, range.zone.range_max_bytes);
    (bytes > limit).then(|| Decision::new(Action::Split, format!("{bytes} bytes are more than {limit}")))
}
