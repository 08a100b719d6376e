//! The binder's entry points for the SQL text and the expression indexes of releases 0.1 and 0.2.
//!
//! They stay for as long as [`crate::legacy`] does.

use std::sync::Arc;

use sql_catalog::{Table, ViewDefinition};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::Statement;
use sqlparser::ast;

use super::Binder;
use super::view::{SELECT, condition_of};
use crate::errors::{Result, missing};
use crate::expressions::columns::Clause;

impl Binder<'_> {
    /// Resolves the legacy text of a view as it was meant when it was written.
    pub fn resolve_legacy_view(
        context: FunctionContext<'_>,
        id: u32,
        legacy: &ViewDefinition,
    ) -> Result<ViewDefinition> {
        if legacy.query.resolved().is_some() {
            return Ok(legacy.clone());
        }

        let mut binder = Binder::new(context, "", &[]).unchecked();
        let (_, resolved) = binder.within_stored(id, legacy, "", binder.rights_within(id), |inner, statement| {
            let Some(ast::Statement::Query(query)) = statement.and_then(Statement::ast) else {
                return Err(SqlError::internal("the definition of a view is not a query"));
            };
            let levels = inner.begin_defining(None);
            inner.resolve_query(id, query, levels)
        })?;
        Ok(ViewDefinition { is_materialized: legacy.is_materialized, is_populated: legacy.is_populated, ..resolved })
    }

    /// Resolves the legacy text of a policy's or a trigger's condition as it was meant when it was written.
    pub fn resolve_legacy_condition(
        context: FunctionContext<'_>,
        table: &Arc<Table>,
        legacy: &ViewDefinition,
        names: &[&str],
        clause: Clause,
    ) -> Result<ViewDefinition> {
        if legacy.query.resolved().is_some() {
            return Ok(legacy.clone());
        }

        let mut binder = Binder::new(context, "", &[]).unchecked();
        binder.within_stored(table.id, legacy, SELECT, binder.exprs.rights.clone(), |inner, statement| {
            let condition = condition_of(statement.ok_or_else(|| missing("condition"))?)?;
            let levels = inner.begin_defining(None);
            inner.resolve_over_rows(table, condition, names, clause, levels)
        })
    }

    /// Binds expressions as an index from cluster version 4 computes them.
    pub fn as_legacy_index<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.exprs.applies_collations, false);
        let bound = bind(self);
        self.exprs.applies_collations = before;
        bound
    }
}
