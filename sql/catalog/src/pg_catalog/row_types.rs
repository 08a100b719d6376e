//! The row types of system tables, as in `RETURNS SETOF pg_stat_activity`.
//!
//! Each layout has its own type, whose OID derives from a relation number like that of any row type. Routines store
//! that number. Columns cannot have these types.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_context::SessionBase;
use sql_types::{Field, PgType};

use super::layout::{self, SystemTable};
use crate::{Catalog, INFORMATION_SCHEMA_OID, PG_CATALOG_OID, SUPERUSER_OID, TypeDescriptor};

/// No system table has an OID in this range, so it numbers the second layouts.
const SECOND_LAYOUTS: std::ops::Range<u32> = 7000..12_000;

static BY_NUMBER: LazyLock<BTreeMap<u32, &'static SystemTable>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let all = BTreeMap::from_iter(layout::tables().map(|table| (table.relation_number(), table)));
    assert_eq!(all.len(), layout::tables().count(), "two layouts have the same relation number");
    all
});

impl SystemTable {
    /// The layout whose row type, or whose row type's array type, has this OID.
    pub fn of_row_type(oid: u32) -> Option<&'static SystemTable> {
        BY_NUMBER.get(&PgType::relation_of_oid(oid)?).copied()
    }

    fn relation_number(&self) -> u32 {
        if self.since == self.layouts()[0].since {
            return self.oid;
        }
        SECOND_LAYOUTS.start + self.oid % (SECOND_LAYOUTS.end - SECOND_LAYOUTS.start)
    }

    fn row_type(&self) -> TypeDescriptor {
        let schema_id = if self.schema == "pg_catalog" { PG_CATALOG_OID } else { INFORMATION_SCHEMA_OID };
        let fields = self.columns.iter().map(|column| Field { name: column.name.to_owned(), ty: column.ty.into() });
        TypeDescriptor::of_relation(self.relation_number(), schema_id, self.name, SUPERUSER_OID, fields.collect())
    }
}

impl Catalog {
    pub(crate) fn with_system_row_types(mut self) -> Self {
        layout::tables().for_each(|table| self.insert_row_type(table.row_type()));
        self
    }

    /// The row type of the system table with a possibly qualified name, in the session's version. Callers look for a
    /// user's type first, since earlier releases found that.
    pub fn system_row_type(&self, session: &SessionBase, parts: &[impl AsRef<str>]) -> Option<PgType> {
        let (name, qualifiers) = parts.split_last()?;
        let is_searched = |schema: &str| match qualifiers.last() {
            Some(written) => written.as_ref() == schema,
            None => schema == "pg_catalog" || session.search_path.iter().any(|own| own == schema),
        };
        let is_found = |table: &&SystemTable| match table.extension() {
            Some(extension) => {
                let installed = self.extension(session.database_id, extension);
                installed.and_then(|own| self.schema_by_id(own.schema_id)).is_some_and(|own| is_searched(&own.name))
            }
            None => is_searched(table.schema),
        };

        let version = session.settings.postgres_version();
        let namesakes =
            ["pg_catalog", "information_schema"].map(|schema| layout::table_in(version, schema, name.as_ref()));
        namesakes.into_iter().flatten().find(is_found).map(|table| PgType::row_of(table.relation_number()))
    }
}
