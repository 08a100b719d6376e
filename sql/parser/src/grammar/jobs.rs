//! Statements about jobs, in CockroachDB's syntax.
//!
//! ```text
//!   SHOW JOBS      SHOW JOB [WHEN COMPLETE] id      SHOW JOBS [WHEN COMPLETE] query
//!   {PAUSE | RESUME | CANCEL} {JOB id | JOBS query}
//! ```

use sqlparser::ast::{CastKind, DataType, Expr, Parens, Query, SetExpr, Value, Values};

use super::query::query_of;
use super::{Grammar, Result};
use crate::job_statement::{JobAction, JobStatement};

impl Grammar<'_, '_> {
    /// REQUIRES: the next words are one of the verbs, and JOB or JOBS.
    pub(super) fn job_statement(&mut self) -> Result<JobStatement> {
        let mut action = match self.advance() {
            "pause" => JobAction::Pause,
            "resume" => JobAction::Resume,
            "cancel" => JobAction::Cancel,
            _ => JobAction::Show,
        };
        let is_single = self.advance() == "job";
        if action == JobAction::Show && self.take("when complete") {
            action = JobAction::ShowWhenComplete;
        }

        let ids = if is_single {
            Some(single_id(self.expression()?))
        } else if action != JobAction::Show || matches!(self.peek(), "(" | "select" | "values" | "with" | "table") {
            Some(self.query()?)
        } else {
            None
        };
        Ok(JobStatement { action, ids })
    }
}

/// `VALUES (id)`. A parameter or string literal is typed as `bigint`.
fn single_id(mut id: Expr) -> Box<Query> {
    if matches!(&id, Expr::Value(value) if matches!(value.value, Value::Placeholder(_) | Value::SingleQuotedString(_)))
    {
        let data_type = DataType::BigInt(None);
        id = Expr::Cast { kind: CastKind::Cast, expr: Box::new(id), data_type, array: false, format: None };
    }

    let values = Values { explicit_row: false, value_keyword: false, rows: vec![Parens::with_empty_span(vec![id])] };
    query_of(None, Box::new(SetExpr::Values(values)))
}
