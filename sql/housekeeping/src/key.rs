//! A table's primary key, as SQL that selects a span of it and as values in a checkpoint.

use serde::{Deserialize, Serialize};
use sql_catalog::{Catalog, ColumnDescriptor, Table};
use sql_context::SessionView;
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_types::{Datum, Encoding, PgType, decode_binary, encode_binary};

/// A value in PostgreSQL's binary format, which no setting affects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredValue {
    #[serde(rename = "type")]
    pub type_oid: u32,
    /// `None` for NULL.
    #[serde(rename = "bytes")]
    pub bytes: Option<Vec<u8>>,
}

impl StoredValue {
    pub fn new(ty: PgType, value: &Datum) -> Result<Self, SqlError> {
        let encode = || {
            let mut bytes = Vec::new();
            encode_binary(value, ty, -1, Encoding::UTF8, &mut bytes).map(|()| bytes)
        };
        Ok(StoredValue { type_oid: ty.oid(), bytes: (!value.is_null()).then(encode).transpose()? })
    }

    /// The value as a statement's parameter.
    pub fn load(&self, view: &SessionView) -> Result<(PgType, Datum), SqlError> {
        let dropped =
            || SqlError::new(code::UNDEFINED_OBJECT, format!("type with OID {} does not exist", self.type_oid));
        let ty = PgType::from_oid(self.type_oid)
            .or_else(|| view.types.user_types.by_oid(self.type_oid))
            .ok_or_else(dropped)?;
        let decode = |bytes: &Vec<u8>| decode_binary(bytes, ty, -1, &view.types);
        Ok((ty, self.bytes.as_ref().map_or(Ok(Datum::Null), decode)?))
    }
}

/// The columns of a primary key.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Key {
    columns: Vec<KeyColumn>,
    /// What decides the order of the rows. A checkpoint is valid only for the same.
    pub identity: serde_json::Value,
}

#[derive(Clone, Debug, PartialEq)]
struct KeyColumn {
    /// Qualified and quoted.
    name: String,
    ty: PgType,
    is_descending: bool,
}

impl Key {
    /// `qualifier` is the table's name or alias in the statement.
    pub fn of(table: &Table, qualifier: &str) -> Key {
        let declared = Vec::from_iter(declared_columns(table));
        let column = |own: &&ColumnDescriptor| KeyColumn {
            name: format!("{}.{}", quote_identifier(qualifier), quote_identifier(&own.name)),
            ty: own.ty,
            is_descending: table.primary.columns.iter().any(|part| part.column_id == own.id && part.descending),
        };
        let columns = Vec::from_iter(declared.iter().map(column));

        let parts = declared.iter().zip(&columns);
        let identity =
            parts.map(|(own, key)| serde_json::json!([own.id, own.ty.oid(), own.collation, key.is_descending]));
        Key { identity: identity.collect(), columns }
    }

    pub fn width(&self) -> usize {
        self.columns.len()
    }

    /// The select list.
    pub fn list(&self) -> String {
        Vec::from_iter(self.columns.iter().map(|column| column.name.as_str())).join(", ")
    }

    /// The ORDER BY list of the index's order, or of its reverse.
    pub fn order(&self, is_reversed: bool) -> String {
        let direction = |column: &KeyColumn| if column.is_descending == is_reversed { "ASC" } else { "DESC" };
        Vec::from_iter(self.columns.iter().map(|column| format!("{} {}", column.name, direction(column)))).join(", ")
    }

    /// The condition that a row follows the key whose parameters begin after `$offset`.
    pub fn follows(&self, offset: usize) -> String {
        self.compared(offset, |column| if column.is_descending { "<" } else { ">" }, "")
    }

    /// The negation of [`Key::follows`].
    pub fn is_up_to(&self, offset: usize) -> String {
        self.compared(offset, |column| if column.is_descending { ">" } else { "<" }, "=")
    }

    fn compared(&self, offset: usize, operator: fn(&KeyColumn) -> &'static str, or_equal: &str) -> String {
        let parameters = Vec::from_iter((1..=self.width()).map(|number| format!("${}", offset + number)));
        let first = &self.columns[0];
        if self.columns.iter().all(|column| column.is_descending == first.is_descending) {
            return format!("({}) {}{or_equal} ({})", self.list(), operator(first), parameters.join(", "));
        }

        // A row comparison has one direction for all columns.
        let alternative = |last: usize| {
            let own =
                format!("{}{}", operator(&self.columns[last]), if last + 1 == self.width() { or_equal } else { "" });
            let term = |at: usize| {
                format!("{} {} {}", self.columns[at].name, if at == last { &own } else { "=" }, parameters[at])
            };
            Vec::from_iter((0..=last).map(term)).join(" AND ")
        };
        format!("({})", Vec::from_iter((0..self.width()).map(alternative)).join(" OR "))
    }

    pub fn store(&self, row: &[Datum]) -> Result<Vec<StoredValue>, SqlError> {
        self.columns.iter().zip(row).map(|(column, value)| StoredValue::new(column.ty, value)).collect()
    }
}

/// The columns that identify a row. The region of a regional table is not among them, because an UPDATE may change it.
pub(crate) fn declared_columns(table: &Table) -> impl Iterator<Item = &ColumnDescriptor> {
    table.declared_positions(&table.primary).into_iter().map(|position| &table.columns[position])
}

/// A table's name with its schema, quoted.
pub(crate) fn qualified_name(catalog: &Catalog, table: &Table) -> Option<String> {
    let schema = catalog.schema_by_id(table.schema_id)?;
    Some(format!("{}.{}", quote_identifier(&schema.name), quote_identifier(&table.name)))
}
