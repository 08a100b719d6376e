//! Restricts a system table to the relations that a query asks about.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::Table;
use sql_catalog::pg_catalog::context::shown_indexes;
use sql_catalog::pg_catalog::{Context, SystemTable, layout};
use sql_types::Datum;

/// The relations whose rows are needed. Other rows may be built too, so the caller still applies its filter.
#[derive(Debug)]
pub enum Selection {
    /// Every relation.
    All,
    /// The relations with these OIDs.
    Oids(BTreeSet<u32>),
    /// The relations with these names, in any schema.
    Names(BTreeSet<String>),
}

impl Selection {
    /// Selects the rows whose [lookup column](SystemTable::is_lookup_column) equals one of `values`.
    pub fn of(values: &[Datum]) -> Selection {
        let present = || values.iter().filter(|value| !value.is_null());
        let oid = |value: &Datum| if let Datum::Oid(oid) = value { Some(*oid) } else { None };
        let name = |value: &Datum| if let Datum::Text(name) = value { Some(name.clone()) } else { None };

        if let Some(oids) = present().map(oid).collect() {
            Selection::Oids(oids)
        } else if let Some(names) = present().map(name).collect() {
            Selection::Names(names)
        } else {
            Selection::All
        }
    }

    pub(crate) fn includes(&self, oid: u32, name: &str) -> bool {
        match self {
            Selection::All => true,
            Selection::Oids(oids) => oids.contains(&oid),
            Selection::Names(names) => names.contains(name),
        }
    }

    /// The tables and views that are selected, or have a selected index.
    pub(crate) fn tables<'c>(&self, context: &'c Context) -> impl Iterator<Item = &'c Arc<Table>> {
        context.tables().filter(|table| {
            self.includes(table.id, &table.name)
                || shown_indexes(table).any(|index| self.includes(index.id, &index.name))
        })
    }

    pub(crate) fn system_tables(&self, context: &Context) -> impl Iterator<Item = &'static SystemTable> {
        layout::tables().filter(|table| self.includes(table.oid, table.name) && context.has_system_table(table))
    }
}
