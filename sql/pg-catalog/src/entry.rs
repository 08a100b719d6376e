//! Finds single rows of system tables, for catalog functions.

use sql_catalog::pg_catalog::{Context, SystemTable, layout};
use sql_context::Row;
use sql_types::Datum;

use crate::Selection;
use crate::rows::rows;

/// A row whose values are found by name.
pub(crate) struct Entry {
    table: &'static SystemTable,
    row: Row,
}

impl Entry {
    /// The row of a system table that has this OID.
    pub fn of(context: &Context, table: &str, id: u32) -> Option<Entry> {
        Entry::all(context, table, "oid", id).next()
    }

    /// The row of `pg_attribute` for a column.
    pub fn of_column(context: &Context, relation: u32, number: i64) -> Option<Entry> {
        Entry::all(context, "pg_attribute", "attrelid", relation)
            .find(|entry| entry.get("attnum").as_i64() == Some(number))
    }

    /// The rows that have an OID in a column.
    pub fn all(context: &Context, table: &str, column: &str, id: u32) -> impl Iterator<Item = Entry> + use<> {
        let table = layout::table_in(context.version(), "pg_catalog", table);
        let found = table.and_then(|table| Some((table, table.position(column)?))).map(|(table, position)| {
            let selection =
                if table.is_lookup_column(position) { Selection::Oids([id].into()) } else { Selection::All };
            let matching =
                rows(table, context, &selection).into_iter().filter(move |row| row[position] == Datum::Oid(id));
            matching.map(move |row| Entry { table, row: row.into_owned() })
        });
        found.into_iter().flatten()
    }

    /// All rows of a system table.
    pub fn every(context: &Context, table: &str) -> impl Iterator<Item = Entry> + use<> {
        let found = layout::table_in(context.version(), "pg_catalog", table).map(|table| {
            rows(table, context, &Selection::All).into_iter().map(move |row| Entry { table, row: row.into_owned() })
        });
        found.into_iter().flatten()
    }

    /// The value in the column whose name ends so; NULL if there is none.
    pub fn get(&self, suffix: &str) -> &Datum {
        let position = self.table.columns.iter().position(|column| column.name.ends_with(suffix));
        position.map_or(&Datum::Null, |position| &self.row[position])
    }

    pub fn text(&self, suffix: &str) -> &str {
        self.get(suffix).as_str().unwrap_or_default()
    }

    pub fn oid(&self, suffix: &str) -> u32 {
        self.get(suffix).as_i64().unwrap_or_default() as u32
    }
}
