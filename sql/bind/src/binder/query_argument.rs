//! Functions that take the text of a query. It is bound as a subquery of the calling statement.

use std::sync::Arc;

use sql_error::SqlError;
use sql_parser::parse_view;
use sql_types::{Datum, Field, PgType, Type};

use super::{Binder, Result};
use crate::tree::Expr;

impl Binder<'_> {
    /// A call whose argument at `position` is replaced by an array of the query's rows.
    pub(super) fn call_with_query(&mut self, name: &str, mut args: Vec<Expr>, position: usize) -> Result<Expr> {
        args[position] = self.query_rows(name, &args[position])?;
        self.call(name, args)
    }

    /// A call of `crosstab`, which has no result type until [`Binder::define_crosstab`].
    pub(super) fn crosstab(&mut self, queries: &[Expr]) -> Result<Expr> {
        let mut args = vec![Expr::constant(Datum::Null, PgType::Record)];
        for query in queries {
            args.push(self.query_rows("crosstab", query)?);
        }
        self.call("crosstab", args)
    }

    /// The same call with a column definition list.
    pub(super) fn define_crosstab(&mut self, mut args: Vec<Expr>, fields: &Arc<[Field]>) -> Result<Expr> {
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

    fn query_rows(&mut self, name: &str, query: &Expr) -> Result<Expr> {
        let Some(text) = query.as_const().and_then(Datum::as_str) else {
            return Err(SqlError::unsupported(format!("{name} of a query that is not a constant")));
        };
        // As in PostgreSQL, the text in a view is resolved only when the view is read, with the reader's privileges.
        if name == "crosstab" && self.is_unchecked() && (self.is_defining_view() || self.is_within_view()) {
            return Ok(Expr::constant(Datum::Null, PgType::RecordArray));
        }
        if self.recorder().is_some() {
            return Err(SqlError::unsupported(format!("{name} of a query in a stored definition")));
        }

        // The text must be complete by itself.
        let statements = sql_parser::parse(text).map_err(SqlError::without_position)?;
        let [statement] = &statements[..] else {
            return Err(SqlError::unsupported(format!("{name} of a text that is not exactly one query")));
        };
        if statement.as_of.is_some() {
            return Err(SqlError::unsupported(format!("AS OF SYSTEM TIME in the query of {name}")));
        }
        let text = statement.sql();
        let rows = match name {
            "ts_rewrite" => {
                format!("ARRAY(SELECT ARRAY[target, substitute] FROM ({text}\n) AS rules (target, substitute))")
            }
            "crosstab" => format!("ARRAY(SELECT ROW(source.*) FROM ({text}\n) AS source)"),
            _ => format!("ARRAY({text}\n)"),
        };
        self.separate_expression(&parse_view(&format!("SELECT {rows}")).map_err(SqlError::without_position)?)
    }
}
