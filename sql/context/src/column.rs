//! What a result consists of.

use sql_types::{Collation, Datum, PgType};

/// One row: a datum for each column.
pub type Row = Vec<Datum>;

/// A column of a result.
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: PgType,
    /// PostgreSQL's type modifier; -1 for none.
    pub typmod: i32,
    /// Its collation, which the fields of a routine's record variable keep.
    pub collation: Collation,
    /// The table it comes from; 0 for none.
    pub table_oid: u32,
    /// The column's number in that table, from 1; 0 for none.
    pub column_number: i16,
}

impl Column {
    /// A column that comes from no table.
    pub fn computed(name: impl Into<String>, ty: PgType) -> Self {
        Column { name: name.into(), ty, typmod: -1, collation: Collation::Default, table_oid: 0, column_number: 0 }
    }
}
