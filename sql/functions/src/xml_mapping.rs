//! Maps the rows of a table or a query to XML.
//!
//! Source: PostgreSQL 15 manual, 9.15.4.

use sql_error::{SqlError, checkpoint};
use sql_types::special::xml::escape_name;
use sql_types::{Datum, TypeSettings};

use crate::sql_xml::{map_value, of_markup};
use crate::strings::bounded;
use crate::xpath::serialize::attribute_value;

/// The options of `query_to_xml` and `table_to_xml`.
pub struct XmlMapping<'a> {
    /// The name of the table, if the rows are not those of a query.
    pub table: Option<&'a str>,
    /// A NULL becomes an element with `xsi:nil`, instead of being left out.
    pub shows_nulls: bool,
    /// Each row is a document of its own.
    pub is_forest: bool,
    /// The default namespace; empty for none.
    pub namespace: &'a str,
}

impl XmlMapping<'_> {
    /// The XML of these records.
    ///
    /// # Errors
    /// 22008 for an infinite date or timestamp; those of a result that is too long.
    pub fn apply(&self, rows: &[Datum], settings: &TypeSettings) -> Result<Datum, SqlError> {
        let default_name = if self.is_forest { "row" } else { "table" };
        let name = self.table.map_or_else(|| default_name.to_owned(), |name| escape_name(name, true));
        let namespace = match self.namespace {
            "" => String::new(),
            namespace => format!(" xmlns=\"{}\"", attribute_value(namespace)),
        };
        let start = format!("<{name} xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"{namespace}>\n");
        let end = format!("</{name}>\n");

        let (row_start, row_end) = if self.is_forest { (&*start, &*end) } else { ("<row>\n", "</row>\n") };
        let mut out = String::new();
        for row in checkpoint::each(rows.iter()) {
            out += &format!("{row_start}{}{row_end}\n", self.columns(row, settings)?);
            bounded(out.len())?;
        }
        of_markup(if self.is_forest { out } else { format!("{start}\n{out}{end}") })
    }

    fn columns(&self, row: &Datum, settings: &TypeSettings) -> Result<String, SqlError> {
        let Datum::Record(row) = row else { return Err(SqlError::internal("a row to map is not a record")) };

        let mut out = String::new();
        for (field, value) in row.fields.iter().zip(&row.values) {
            let name = escape_name(&field.name, true);
            if !value.is_null() {
                out += &format!("  <{name}>{}</{name}>\n", map_value(value, field.ty.base, true, settings)?);
            } else if self.shows_nulls {
                out += &format!("  <{name} xsi:nil=\"true\"/>\n");
            }
        }
        Ok(out)
    }
}
