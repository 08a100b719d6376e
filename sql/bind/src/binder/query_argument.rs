//! `ts_stat` and `ts_rewrite`, which take the text of a query. It is bound as a subquery of the calling statement.

use sql_error::SqlError;
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_parser::parse_expression;
use sql_types::Datum;

use super::{Binder, Result};
use crate::tree::Expr;

impl Binder<'_> {
    /// A call whose argument at `position` is replaced by an array of the query's rows.
    pub(super) fn call_with_query(&mut self, name: &str, mut args: Vec<Expr>, position: usize) -> Result<Expr> {
        let Some(text) = args[position].as_const().and_then(Datum::as_str) else {
            return Err(SqlError::unsupported(format!("{name} of a query that is not a constant")));
        };
        if self.recorder().is_some() {
            return Err(SqlError::unsupported(format!("{name} of a query in a stored definition")));
        }

        // The text must be complete by itself.
        sql_parser::parse(text)?;
        let text = text.trim_end().trim_end_matches(';');
        let rows = match name {
            "ts_rewrite" => {
                format!("ARRAY(SELECT ARRAY[target, substitute] FROM ({text}\n) AS rules (target, substitute))")
            }
            _ => format!("ARRAY({text}\n)"),
        };
        args[position] = with_room(KEPT_LEVELS_MAX, || self.bind(&parse_expression(&rows)?))?;
        self.call(name, args)
    }
}
