//! Builds rows in the layout of a system table.

use sql_context::Row;
use sql_types::{Datum, PgType};

use super::SystemTable;

/// Builds rows from `N` named columns. The other columns are NULL, or zero in the fixed-width columns of a catalog.
///
/// One builder serves all layouts of a table. It drops the values of columns that only another layout has, and narrows an
/// `int4` where this layout has an `int2`.
pub struct Rows<const N: usize> {
    columns: [Option<(usize, PgType)>; N],
    blank: Row,
    rows: Vec<Row>,
}

impl<const N: usize> Rows<N> {
    /// No rows yet; `names` are the columns that will be given.
    pub fn new(table: &SystemTable, names: [&str; N]) -> Self {
        let columns = names.map(|name| locate(table, name));
        let catalog = table.kind == 'r' && table.schema == "pg_catalog";
        let blank = table.columns.iter().map(|column| if catalog { blank(column.ty) } else { Datum::Null }).collect();
        Rows { columns, blank, rows: Vec::new() }
    }

    /// Sets further columns, which have one value in all rows.
    pub fn with_fixed<const M: usize>(mut self, table: &SystemTable, values: [(&str, Datum); M]) -> Self {
        for (name, value) in values {
            put(&mut self.blank, locate(table, name), value);
        }
        self
    }

    /// Adds a row.
    pub fn push(&mut self, values: [Datum; N]) {
        let mut row = self.blank.clone();
        for (column, value) in self.columns.into_iter().zip(values) {
            put(&mut row, column, value);
        }
        self.rows.push(row);
    }

    /// The rows added so far.
    pub fn finish(self) -> Vec<Row> {
        self.rows
    }
}

/// The position and type of a column, unless only another layout has it.
fn locate(table: &SystemTable, name: &str) -> Option<(usize, PgType)> {
    let position = table.position(name);
    assert!(
        position.is_some() || table.layouts().iter().any(|other| other.position(name).is_some()),
        "{} has no column {name}",
        table.name
    );
    position.map(|position| (position, table.columns[position].ty))
}

fn put(row: &mut Row, column: Option<(usize, PgType)>, value: Datum) {
    let Some((position, ty)) = column else { return };
    row[position] = match value {
        Datum::Int4(wide) if ty == PgType::Int2 => Datum::Int2(i16::try_from(wide).unwrap_or(i16::MAX)),
        value => value,
    };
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
