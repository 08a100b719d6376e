//! Functions that read one row of a system table.

use sql_catalog::pg_catalog::{Context, SystemTable, layout, oid_argument};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_types::Datum;

use crate::Selection;
use crate::rows::rows;

/// A row whose values are found by name.
pub(super) struct Entry {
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
    fn all(context: &Context, table: &str, column: &str, id: u32) -> impl Iterator<Item = Entry> + use<> {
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

/// The name of the system table in the first argument.
pub(super) fn class(arguments: &[Datum]) -> Result<&'static str, SqlError> {
    let id = oid_argument(arguments, 0).unwrap_or(0);
    let table = layout::table_by_oid(id).filter(|table| table.position("oid").is_some());
    table
        .map(|table| table.name)
        .ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, format!("unrecognized object class: {id}")))
}

/// `pg_get_acl`.
pub(super) fn acl(context: &Context, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let [class_id, id, column] = [0, 1, 2].map(|position| oid_argument(arguments, position).unwrap_or(0));
    if (class_id, id) == (0, 0) {
        return Ok(Datum::Null);
    }

    let entry = match class(arguments)? {
        "pg_class" if column != 0 => Entry::of_column(context, id, column.into()),
        class => Entry::of(context, class, id),
    };
    Ok(entry.map_or(Datum::Null, |entry| entry.get("acl").clone()))
}

/// `pg_get_replica_identity_index`.
pub(super) fn replica_identity_index(context: &Context, table: u32) -> Datum {
    let flag = match Entry::of(context, "pg_class", table).as_ref().map(|entry| entry.text("relreplident")) {
        Some("d") => "indisprimary",
        Some("i") => "indisreplident",
        _ => return Datum::Null,
    };
    let mut indexes = Entry::all(context, "pg_index", "indrelid", table);
    let found = indexes.find(|index| [flag, "indimmediate"].iter().all(|flag| *index.get(flag) == Datum::Bool(true)));
    found.map_or(Datum::Null, |index| index.get("indexrelid").clone())
}
