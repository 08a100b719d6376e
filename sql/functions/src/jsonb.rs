//! Functions and operators of jsonb. They read the binary form in place, and copy only their results.

pub(super) mod build;
mod edit;
mod read;

use sql_types::{Datum, JsonbRef};

use crate::registry::Registry;

pub(super) fn register(r: &mut Registry) {
    read::register(r);
    edit::register(r);
    build::register(r);
}

/// The value of a jsonb argument; JSON's null for SQL's.
pub(super) fn document(argument: &Datum) -> JsonbRef<'_> {
    if let Datum::Jsonb(value) = argument { value.root() } else { JsonbRef::NULL }
}
