//! Functions that take the text of a query. It is bound as a subquery of the calling statement.

use std::ops::Range;

use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};
use sqlparser::ast;

use super::Binder;
use super::query::Query;
use crate::errors::{Result, fail, refuse_any};
use crate::expressions::columns::Output;
use crate::expressions::composite::row;
use crate::tree::Expr;

impl Binder<'_> {
    /// A call whose arguments at these positions are replaced by arrays of their queries' rows, of type `ty`.
    pub(super) fn call_with_queries(
        &mut self,
        name: &str,
        mut args: Vec<Expr>,
        queries: Range<usize>,
        ty: PgType,
    ) -> Result<Expr> {
        self.exprs.require_execute(name, &args)?;
        for query in &mut args[queries] {
            *query = self.query_rows(name, query, ty)?;
        }
        self.exprs.call_with_rows(name, args)
    }

    fn query_rows(&mut self, name: &str, query: &Expr, ty: PgType) -> Result<Expr> {
        let Some(text) = query.as_const().and_then(Datum::as_str) else {
            return Err(SqlError::unsupported(format!("{name} of a query that is not a constant")));
        };

        // As in PostgreSQL, the text in a view is resolved only when the view is read, with the reader's privileges.
        if self.is_unchecked() && (self.exprs.views.is_defining || self.exprs.views.is_within()) {
            return Ok(Expr::constant(Datum::Null, ty));
        }
        if self.exprs.is_defining {
            return Err(SqlError::unsupported(format!("{name} of a query in a stored expression")));
        }

        let statements = sql_parser::parse(text).map_err(SqlError::without_position)?;
        let statement = match &statements[..] {
            [only] if matches!(only.ast(), Some(ast::Statement::Query(_))) => only,
            _ => return Err(SqlError::unsupported(format!("{name} of a text that is not exactly one query"))),
        };
        refuse_any(&[(statement.as_of.is_some(), &format!("AS OF SYSTEM TIME in the query of {name}"))])?;

        self.separate_query(statement, |inner, id, Query { rel, outputs }| {
            let mut values = Vec::from_iter(outputs.into_iter().map(|output| output.expr));
            match name {
                "crosstab" => values = vec![row(values)],
                "ts_rewrite" if values.len() < 2 => {
                    return fail(code::INVALID_PARAMETER_VALUE, "ts_rewrite query must return two tsquery columns");
                }
                "ts_rewrite" => values = vec![inner.exprs.array(values.drain(..2).collect(), None)?],
                _ => {}
            }

            let outputs = values.into_iter().map(|expr| Output { name: String::new(), expr }).collect();
            inner.value_of(id, Query { rel, outputs }, true)
        })
    }
}
