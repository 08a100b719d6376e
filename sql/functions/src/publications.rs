//! `pg_get_publication_tables`, in the forms of PostgreSQL 15 and of later versions.

use PgType::{Text, TextArray};
use sql_catalog::pg_catalog::PrintFunction;
use sql_types::PgType;

use super::registry::Registry;

/// The function's name. Under `postgresql_version` 18 the resolver gathers its arguments into an array.
pub const PUBLICATION_TABLES: &str = "pg_get_publication_tables";

pub(super) fn register(r: &mut Registry) {
    r.printed_set(PUBLICATION_TABLES, Text, PrintFunction::PublicationTables);
    r.printed_set(PUBLICATION_TABLES, TextArray, PrintFunction::TablesOfPublications);
}
