//! Builds rows in the layout of a system table.

use sql_context::Row;
use sql_types::{Datum, PgType};

use super::SystemTable;

/// Builds rows from `N` named columns. The other columns are NULL, or zero in the fixed-width columns of a catalog.
pub struct Rows<const N: usize> {
    positions: [usize; N],
    blank: Row,
    rows: Vec<Row>,
}

impl<const N: usize> Rows<N> {
    /// No rows yet; `names` are the columns that will be given.
    pub fn new(table: &SystemTable, names: [&str; N]) -> Self {
        let positions = names.map(|name| {
            let found = table.columns.iter().position(|column| column.name == name);
            found.expect("the makers of rows name columns of their table")
        });
        let catalog = table.kind == 'r' && table.schema == "pg_catalog";
        let blank = table.columns.iter().map(|column| if catalog { blank(column.ty) } else { Datum::Null }).collect();
        Rows { positions, blank, rows: Vec::new() }
    }

    /// Sets further columns, which have one value in all rows.
    pub fn with_fixed<const M: usize>(mut self, table: &SystemTable, values: [(&str, Datum); M]) -> Self {
        for (name, value) in values {
            let position = table.columns.iter().position(|column| column.name == name);
            self.blank[position.expect("the makers of rows name columns of their table")] = value;
        }
        self
    }

    /// Adds a row.
    pub fn push(&mut self, values: [Datum; N]) {
        let mut row = self.blank.clone();
        for (position, value) in self.positions.iter().zip(values) {
            row[*position] = value;
        }
        self.rows.push(row);
    }

    /// The rows added so far.
    pub fn finish(self) -> Vec<Row> {
        self.rows
    }
}

/// What a fixed column of a catalog holds where there is nothing to say.
fn blank(ty: PgType) -> Datum {
    match ty {
        PgType::Bool => Datum::Bool(false),
        PgType::Int2 => Datum::Int2(0),
        PgType::Int4 => Datum::Int4(0),
        PgType::Int8 => Datum::Int8(0),
        PgType::Float4 => Datum::Float4(0.0),
        PgType::Name | PgType::QChar => text(""),
        ty if ty.is_oid() => Datum::Oid(0),
        _ => Datum::Null,
    }
}

/// A text value.
pub fn text(value: impl Into<String>) -> Datum {
    Datum::Text(value.into())
}

/// A text value, or NULL.
pub fn optional(value: Option<impl Into<String>>) -> Datum {
    value.map_or(Datum::Null, text)
}
