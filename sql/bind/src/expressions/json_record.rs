//! Column definition lists in FROM: for users' functions that return `record`, and for `json_to_record` and its kin.
//!
//! ```text
//!   json_to_record(j) AS t(a int, b text)   ─▶   json_populate_record(ROW(NULL::int AS a, NULL::text AS b), j) AS t
//! ```

use std::sync::Arc;

use sql_error::{SqlError, code};
use sql_types::{CastContext, Datum, Field, PgType, Type};

use super::ExprBuilder;
use crate::errors::{Result, fail};
use crate::tree::{Expr, Op, RoutineCall};

/// Whether a built-in function turns JSON into rows of a column definition list.
pub(crate) fn reads_json_records(function: &str, has_definitions: bool) -> bool {
    match function.strip_prefix("json_").or_else(|| function.strip_prefix("jsonb_")) {
        Some("to_record" | "to_recordset") => true,
        Some("populate_record" | "populate_recordset") => has_definitions,
        _ => false,
    }
}

/// The arguments of a built-in function that are the text of a query, and the type of the array of its rows.
pub(crate) fn query_arguments(function: &str, args: &[Expr]) -> Option<(std::ops::Range<usize>, PgType)> {
    match (function, args) {
        ("ts_stat", [_, ..]) => Some((0..1, PgType::TsVectorArray)),
        ("ts_rewrite", [_, _]) => Some((1..2, PgType::TsQueryArray)),
        ("crosstab", [_, obsolete]) if obsolete.ty.base.is_integer() => Some((0..1, PgType::RecordArray)),
        ("crosstab", _) => Some((0..args.len(), PgType::RecordArray)),
        _ => None,
    }
}

impl ExprBuilder<'_> {
    /// A call of such a function.
    pub(crate) fn json_records(
        &mut self,
        name: &str,
        mut args: Vec<Expr>,
        fields: Option<Arc<[Field]>>,
    ) -> Result<Expr> {
        self.require_execute(name, &args)?;
        let base = (name.contains("_populate_") && !args.is_empty()).then(|| args.remove(0));
        let document = if name.starts_with("jsonb") { PgType::Jsonb } else { PgType::Json };
        if !matches!(&args[..], [only] if self.can_cast(only, document, CastContext::Implicit)) {
            let types: Vec<String> = args.iter().map(|arg| arg.ty.base.to_string()).collect();
            return fail(code::UNDEFINED_FUNCTION, format!("function {name}({}) does not exist", types.join(", ")));
        }
        args.insert(0, base_row(base, fields.ok_or_else(missing_definitions)?)?);
        self.call(&name.replace("_to_", "_populate_"), args)
    }

    /// A call with the arrays of rows in the place of its [`query_arguments`]. `crosstab` has no result type until
    /// [`ExprBuilder::define_result`].
    pub(crate) fn call_with_rows(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        if name == "crosstab" {
            args.retain(|arg| arg.ty.base.is_array());
            args.insert(0, Expr::constant(Datum::Null, PgType::Record));
        }
        self.call(name, args)
    }

    /// A call of `crosstab` with a column definition list.
    fn define_crosstab(&mut self, mut args: Vec<Expr>, fields: &Arc<[Field]>) -> Result<Expr> {
        // Reading a value from text checks no domain constraints.
        if let Some(field) = fields.iter().find(|field| {
            field.ty.domain.is_some() || (field.ty.base.user_oid().is_some() && field.ty.base.category() != 'E')
        }) {
            return Err(SqlError::unsupported(format!("a crosstab column of type {}", field.ty.declared())));
        }

        let row = Datum::record(fields.clone(), vec![Datum::Null; fields.len()])?;
        args[0] = Expr::constant(row, Type::record(fields.clone()));

        // Resolution keeps the fields of a result only if all its arguments have them.
        let mut function = sql_functions::resolve("crosstab", &Vec::from_iter(args.iter().map(|arg| arg.ty.clone())))?;
        function.result = args[0].ty.clone();
        self.call_of(function, args)
    }

    /// Gives a call that returns `record` the type of a column definition list.
    pub(crate) fn define_result(&mut self, mut call: Expr, fields: Arc<[Field]>) -> Result<Expr> {
        // A function such as `unnest` returns the anonymous rows that it is given.
        let is_record = |ty: &Type| ty.base.element().unwrap_or(ty.base) == PgType::Record;
        let passes_rows = matches!(call.op, Op::Const(_) | Op::Row) || call.args.iter().any(|arg| is_record(&arg.ty));
        if call.ty.base == PgType::Record
            && call.ty.fields.is_some()
            && passes_rows
            && !matches!(call.op, Op::Routine(_))
        {
            let given = call.ty.fields.clone().unwrap_or_default();
            let has_domains = given
                .iter()
                .zip(fields.iter())
                .all(|(own, listed)| listed.ty.domain.is_none() || listed.ty.domain == own.ty.domain);
            let ty = Type::record(fields);
            return if has_domains && call.ty.has_fields_like(&ty) {
                Ok(Expr { ty, ..call })
            } else {
                Err(mismatched_row())
            };
        }

        if call.ty != PgType::Record.into() {
            let message =
                "a column definition list is only allowed for functions returning \"record\" without OUT parameters";
            return fail(code::SYNTAX_ERROR, message);
        }

        match &mut call.op {
            Op::Call(function) if function.name == "crosstab" => self.define_crosstab(call.args, &fields),
            Op::Routine(callee) => {
                call.ty = Type::record(fields);
                *callee = Arc::new(RoutineCall { result: call.ty.clone(), ..RoutineCall::clone(callee) });
                Ok(call)
            }
            _ => Err(SqlError::unsupported("a column definition list for this built-in function")),
        }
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
                return Err(mismatched_row());
            }
            // Members are matched by the names in the value. The list only names the result's columns.
            Ok(Expr::new(Op::Coalesce, vec![row, base_row(None, fields)?], ty))
        }
        _ => Ok(Expr::constant(Datum::record(fields.clone(), vec![Datum::Null; fields.len()])?, ty)),
    }
}

fn mismatched_row() -> SqlError {
    SqlError::new(code::DATATYPE_MISMATCH, "function return row and query-specified return row do not match")
}

pub(crate) fn missing_definitions() -> SqlError {
    SqlError::syntax("a column definition list is required for functions returning \"record\"")
}
