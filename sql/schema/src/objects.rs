//! Rules that hold for all kinds of objects: schemas, owners, dependents and extensions.

pub(crate) mod dependents;
pub(crate) mod drop;
pub(crate) mod extension;
pub(crate) mod large_object;
pub(crate) mod ownership;
pub(crate) mod region_type;
pub(crate) mod row_id;
pub(crate) mod schema;
pub(crate) mod temporary;
