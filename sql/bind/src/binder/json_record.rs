//! Column definition lists in FROM: for users' functions that return `record`, and for `json_to_record` and its kin.
//!
//! ```text
//!   json_to_record(j) AS t(a int, b text)   ─▶   json_populate_record(ROW(NULL::int AS a, NULL::text AS b), j) AS t
//! ```

use std::sync::Arc;

use sql_error::{SqlError, code};
use sql_types::{CastContext, Datum, Field, PgType, Type};
use sqlparser::ast;

use super::call::function_name;
use super::scope::Item;
use super::{Binder, Result, fail, normalize};
use crate::tree::{Expr, Op, Rel, RoutineCall};

/// Whether a call takes its row type from a column definition list.
pub(super) fn needs_definitions(function: &str, alias: Option<&ast::TableAlias>) -> bool {
    match function.strip_prefix("json_").or_else(|| function.strip_prefix("jsonb_")) {
        Some("to_record" | "to_recordset") => true,
        Some("populate_record" | "populate_recordset") => {
            alias.is_some_and(|alias| alias.columns.iter().any(|column| column.data_type.is_some()))
        }
        _ => false,
    }
}

impl Binder<'_> {
    /// Binds a call of such a function.
    pub(super) fn defined_records(
        &mut self,
        function: &ast::ObjectName,
        written: &[ast::FunctionArg],
        is_numbered: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<(Rel, Item)> {
        let name = &*function_name(function)?;
        let mut args = self.arguments(name, written)?;
        self.require_execute(name, &args)?;
        let base = (name.contains("_populate_") && !args.is_empty()).then(|| args.remove(0));
        let document = if name.starts_with("jsonb") { PgType::Jsonb } else { PgType::Json };
        if !matches!(&args[..], [only] if self.can_cast(only, document, CastContext::Implicit)) {
            let types: Vec<String> = args.iter().map(|arg| arg.ty.base.to_string()).collect();
            return fail(code::UNDEFINED_FUNCTION, format!("function {name}({}) does not exist", types.join(", ")));
        }
        let fields = self.alias_fields(alias.map_or(&[], |alias| &alias.columns), is_numbered)?;
        args.insert(0, base_row(base, fields)?);
        let call = self.call(&name.replace("_to_", "_populate_"), args)?;
        let call = self.record_call(function, written, call);
        let (rel, item) = self.functions(vec![(name.to_owned(), call)], false, None)?;
        Ok((rel, Item { name: alias.map(|alias| normalize(&alias.name)), ..item }))
    }

    /// Gives the only one of these calls, to a user's function that returns `record`, the type of a definition list.
    pub(super) fn define_result(&mut self, calls: &mut [(String, Expr)], fields: Arc<[Field]>) -> Result<()> {
        let [(_, call)] = calls else {
            return fail(code::SYNTAX_ERROR, "several functions cannot share a column definition list");
        };
        if call.ty != PgType::Record.into() {
            let message =
                "a column definition list is only allowed for functions returning \"record\" without OUT parameters";
            return fail(code::SYNTAX_ERROR, message);
        }
        if matches!(&call.op, Op::Call(function) if function.name == "crosstab") {
            let tag = call.tag;
            *call = self.define_crosstab(call.args.to_vec(), &fields)?;
            call.tag = tag;
        } else if let Op::Routine(callee) = &mut call.op {
            call.ty = Type::record(fields);
            *callee = Arc::new(RoutineCall { result: call.ty.clone(), ..RoutineCall::clone(callee) });
        } else {
            return Err(SqlError::unsupported("a column definition list for this built-in function"));
        }

        if let (Some(mut recording), Some(index)) = (self.recorder(), call.tag.index()) {
            recording.values[index].ty = call.ty.clone();
            recording.values[index].is_defined = true;
        }
        Ok(())
    }

    /// The column definition list after an alias.
    pub(super) fn alias_fields(&self, columns: &[ast::TableAliasColumnDef], is_numbered: bool) -> Result<Arc<[Field]>> {
        if columns.is_empty() || columns.iter().any(|column| column.data_type.is_none()) {
            return Err(missing_definitions());
        }
        if is_numbered {
            return fail(code::SYNTAX_ERROR, "WITH ORDINALITY cannot be used with a column definition list");
        }
        self.defined_fields(columns.iter().filter_map(|column| Some((&column.name, column.data_type.as_ref()?))))
    }

    pub(super) fn defined_fields<'s>(
        &self,
        columns: impl Iterator<Item = (&'s ast::Ident, &'s ast::DataType)>,
    ) -> Result<Arc<[Field]>> {
        let mut fields = Vec::<Field>::new();
        for (name, data_type) in columns {
            let name = normalize(name);
            if fields.iter().any(|field| field.name == name) {
                return fail(code::DUPLICATE_COLUMN, format!("column name \"{name}\" specified more than once"));
            }
            fields.push(Field { name, ty: self.named_type(data_type)? });
        }
        Ok(fields.into())
    }
}

/// The row whose fields the JSON object overrides: the given one, or a row of NULLs.
fn base_row(given: Option<Expr>, fields: Arc<[Field]>) -> Result<Expr> {
    let ty = Type::record(fields.clone());
    match given {
        Some(row) if row.ty.base != PgType::Record => {
            fail(code::SYNTAX_ERROR, "a column definition list is only allowed for functions returning \"record\"")
        }
        Some(row) if row.as_const() != Some(&Datum::Null) => {
            if row.ty.fields.is_none() || !row.ty.has_fields_like(&ty) {
                return fail(
                    code::DATATYPE_MISMATCH,
                    "function return row and query-specified return row do not match",
                );
            }
            // Members are matched by the names in the value. The list only names the result's columns.
            Ok(Expr::new(Op::Coalesce, vec![row, base_row(None, fields)?], ty))
        }
        _ => Ok(Expr::constant(Datum::record(fields.clone(), vec![Datum::Null; fields.len()])?, ty)),
    }
}

pub(super) fn missing_definitions() -> SqlError {
    SqlError::syntax("a column definition list is required for functions returning \"record\"")
}
