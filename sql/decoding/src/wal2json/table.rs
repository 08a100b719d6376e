//! The names, types and values of a table's columns in JSON, which both formats share.

use sql_catalog::pg_catalog::Context;
use sql_changes::{Column, Relation, RowChange, Tuple};
use sql_error::{SqlError, code};
use sql_types::{PgType, TypeSettings};

use super::options::{Action, Format, Options};
use crate::values;

/// A table, with the name and the type of each column as JSON strings.
pub(super) struct Table {
    pub relation: Relation,
    labels: Vec<(String, String)>,
}

/// The change of one row.
pub(super) struct Change<'a> {
    pub table: &'a Table,
    pub action: Action,
    old: Option<Vec<Option<&'a [u8]>>>,
    new: Option<Vec<Option<&'a [u8]>>>,
    settings: &'a TypeSettings,
}

/// A column of one row.
pub(super) struct Field<'a> {
    /// A JSON string.
    pub name: &'a str,
    /// A JSON string.
    pub type_name: &'a str,
    pub column: &'a Column,
    pub value: Option<&'a [u8]>,
}

impl Table {
    pub fn new(relation: Relation, options: &Options, context: &Context) -> Self {
        let label = |column: &Column| (quoted(&column.name), quoted(&type_name(column, options, context)));
        Table { labels: relation.columns.iter().map(label).collect(), relation }
    }

    pub fn has_identity(&self) -> bool {
        self.relation.replica_identity == u32::from('f')
            || self.relation.columns.iter().any(|column| column.is_identity)
    }

    fn fields<'a>(&'a self, row: &'a [Option<&'a [u8]>]) -> impl Iterator<Item = Field<'a>> {
        let columns = self.relation.columns.iter().zip(&self.labels).enumerate();
        columns.map(|(position, (column, (name, type_name)))| Field {
            name,
            type_name,
            column,
            value: row.get(position).copied().flatten(),
        })
    }
}

impl<'a> Change<'a> {
    pub fn new(table: &'a Table, row: &'a RowChange, settings: &'a TypeSettings) -> Result<Self, SqlError> {
        let (old, new) =
            (row.old.as_deref().map(Tuple::values).transpose()?, row.new.as_deref().map(Tuple::values).transpose()?);
        if old.iter().chain(&new).any(|values| values.len() != table.labels.len()) {
            return Err(SqlError::new(code::DATA_CORRUPTED, "a recorded row does not have the columns of its table"));
        }

        let action = match (&old, &new) {
            (None, _) => Action::Insert,
            (_, None) => Action::Delete,
            _ => Action::Update,
        };
        Ok(Change { table, action, old, new, settings })
    }

    /// The new row, unless it is a delete.
    pub fn columns(&self) -> Option<Vec<Field<'_>>> {
        Some(self.table.fields(self.new.as_ref()?).collect())
    }

    /// The old row's replica identity, unless it is an insert.
    pub fn identity(&self) -> Option<Vec<Field<'_>>> {
        let is_full = self.table.relation.replica_identity == u32::from('f');
        Some(self.table.fields(self.old.as_ref()?).filter(|field| is_full || field.column.is_identity).collect())
    }

    /// The columns of the primary key, without values.
    pub fn primary_key(&self) -> Vec<Field<'_>> {
        self.table.fields(&[]).filter(|field| field.column.is_primary_key).collect()
    }

    /// A value in JSON. A number that JSON cannot express is null.
    pub fn value(&self, field: &Field<'_>, options: &Options) -> Result<String, SqlError> {
        use PgType::{Bool, Bytea, Float4, Float8, Int2, Int4, Int8, Numeric, Oid};

        let Some(value) = field.value else { return Ok("null".to_owned()) };
        let text = || values::text(value, field.column, self.settings);
        Ok(match PgType::from_oid(field.column.type_id) {
            Some(Bool) => (value == b"t").to_string(),
            Some(Bytea) => quoted(String::from_utf8_lossy(value).trim_start_matches("\\x")),
            Some(Int2 | Int4 | Int8 | Oid | Float4 | Float8 | Numeric) if !options.quotes_numbers => match &*text()? {
                "NaN" | "Infinity" | "-Infinity" => "null".to_owned(),
                number => number.to_owned(),
            },
            _ => quoted(&text()?),
        })
    }
}

/// A JSON string.
pub(super) fn quoted(text: &str) -> String {
    let mut json = String::with_capacity(text.len() + 2);
    sql_types::json::write_string(text, &mut json);
    json
}

/// The name under the consumer's search path, or the recorded one if the type has been dropped.
fn type_name(column: &Column, options: &Options, context: &Context) -> String {
    let name = match context.catalog.user_types().by_oid(column.type_id) {
        Some(ty) if options.format == Format::Transactions && !options.includes_typmod => {
            return context.type_place(ty).1;
        }
        Some(ty) => context.type_declaration(ty, column.type_modifier),
        None => column.user_type.as_ref().map_or_else(|| "???".to_owned(), |ty| ty.formatted.clone()),
    };

    // A name that is one quoted identifier is not quoted twice.
    let inner = name.strip_prefix('"').and_then(|name| name.strip_suffix('"')).filter(|inner| !inner.contains('"'));
    inner.unwrap_or(&name).to_owned()
}
