//! Finds every OID in a descriptor, so that it can be replaced.
//!
//! Each struct is destructured without `..`, and each enum is matched without a wildcard. A new field or variant does not
//! compile until it is classified here.

mod definitions;
mod descriptors;
mod entries;
mod map;
mod objects;
mod visit;

pub(crate) use entries::{entries_depend_on_ids, routing_warning};
pub(crate) use map::{IdMap, holds_object_ids};
pub(crate) use visit::defined_ids;
