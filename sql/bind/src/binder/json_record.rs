//! `json_to_record` and its kin in FROM, whose rows are as a column definition list says.
//!
//! ```text
//!   json_to_record(j) AS t(a int, b text)   ─▶   json_populate_record(ROW(NULL::int AS a, NULL::text AS b), j) AS t
//! ```

use std::sync::Arc;

use sql_error::code;
use sql_types::{CastContext, Datum, Field, PgType, Type};
use sqlparser::ast;

use super::coerce::can_cast;
use super::scope::Item;
use super::{Binder, Result, fail, normalize};
use crate::tree::{Expr, Rel};

/// Whether a function needs a column definition list.
pub(super) fn needs_definitions(function: &str) -> bool {
    matches!(function, "json_to_record" | "json_to_recordset" | "jsonb_to_record" | "jsonb_to_recordset")
}

impl Binder<'_> {
    /// Binds a call of such a function, and makes its columns known.
    pub(super) fn defined_records(
        &mut self,
        name: &str,
        args: &[ast::FunctionArg],
        is_numbered: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Rel> {
        let mut args = self.arguments(name, args)?;
        let document = if name.starts_with("jsonb") { PgType::Jsonb } else { PgType::Json };
        if !matches!(&args[..], [only] if can_cast(only, document, CastContext::Implicit)) {
            let types: Vec<String> = args.iter().map(|arg| arg.ty.base.to_string()).collect();
            return fail(code::UNDEFINED_FUNCTION, format!("function {name}({}) does not exist", types.join(", ")));
        }
        let fields = self.defined_fields(alias.map_or(&[], |alias| &alias.columns))?;
        if is_numbered {
            return fail(code::SYNTAX_ERROR, "WITH ORDINALITY cannot be used with a column definition list");
        }
        let nulls = Datum::record(fields.clone(), vec![Datum::Null; fields.len()])?;
        args.insert(0, Expr::constant(nulls, Type::record(fields)));
        let call = self.call(&name.replace("_to_", "_populate_"), args)?;
        let (rel, item) = self.functions(vec![(name.to_owned(), call)], false, None)?;
        self.add_item(Item { name: alias.map(|alias| normalize(&alias.name)), ..item }, None).map(|()| rel)
    }

    fn defined_fields(&self, columns: &[ast::TableAliasColumnDef]) -> Result<Arc<[Field]>> {
        if columns.is_empty() || columns.iter().any(|column| column.data_type.is_none()) {
            let message = "a column definition list is required for functions returning \"record\"";
            return fail(code::SYNTAX_ERROR, message);
        }
        let mut fields = Vec::<Field>::new();
        for (name, data_type) in columns.iter().filter_map(|column| Some((&column.name, column.data_type.as_ref()?))) {
            let name = normalize(name);
            if fields.iter().any(|field| field.name == name) {
                return fail(code::DUPLICATE_COLUMN, format!("column name \"{name}\" specified more than once"));
            }
            fields.push(Field { name, ty: self.named_type(data_type)? });
        }
        Ok(fields.into())
    }
}
