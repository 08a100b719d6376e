//! User-defined types, collations and text search objects.

pub(crate) mod array_dimensions;
pub(crate) mod collation;
pub(crate) mod reshape;
pub(crate) mod schema_object;
pub(crate) mod user_type;
