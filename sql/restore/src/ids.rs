//! Finds every OID in a descriptor, so that it can be replaced.
//!
//! Each struct is destructured without `..`, and each enum is matched without a wildcard. A new field or variant does not
//! compile until it is classified here.

mod definitions;
mod descriptors;
mod map;
mod objects;
mod visit;

pub(crate) use map::IdMap;
pub(crate) use visit::defined_ids;
