//! Computes the arguments of EXECUTE.

use std::sync::Arc;

use sql_bind::Binder;
use sql_bind::tree::{self, Traits};
use sql_error::SqlError;
use sql_execute::executor::project;
use sql_parser::dml::Preparable;
use sql_parser::{Statement, select_value};
use sql_plan::Projection;
use sql_types::{Datum, Type};
use sqlparser::ast::Expr;

use crate::session::{Prepared, Session};

impl Session {
    pub(super) async fn execute_arguments(
        &mut self,
        statement: &Statement,
        prepared: &Prepared,
        arguments: &[Expr],
    ) -> Result<Vec<Datum>, SqlError> {
        if arguments.len() != prepared.params.len() {
            return Err(SqlError::syntax("wrong number of parameters for prepared statement").detail(format!(
                "Expected {} parameters but got {}.",
                prepared.params.len(),
                arguments.len()
            )));
        }
        let running = self.running(Arc::from([]));
        let mut values = Vec::with_capacity(arguments.len());
        for (argument, ty) in arguments.iter().zip(&prepared.params) {
            let mut queried = None;
            let projection = loop {
                let own_type: Type = {
                    let mut binder = Binder::of_statement(running.functions(), statement, &[]);
                    let value = queried.take().map_or_else(|| binder.bind(argument), Ok)?;
                    if !binder.exprs.calls_routines && !value.traits.has(Traits::SUBQUERY | Traits::SEES_WRITES) {
                        let ty = running.catalog.user_types().resolve(&(*ty).into())?;
                        let value =
                            binder.exprs.assign_to(value, &ty, || format!("parameter ${}", values.len() + 1))?;

                        // Sizes, sequences and the clock need the executor.
                        if !value.traits.has(Traits::WAITS) || binder.exprs.calls_routines {
                            values.push(value.eval(&running.eval_context())?);
                            break None;
                        }
                        break Some(Projection::new(Vec::new(), vec![value], &binder.exprs.columns));
                    }
                    value.ty
                };
                let value = Box::pin(self.query_value(statement, argument)).await?;
                queried = Some(tree::Expr::constant(value, own_type));
            };
            if let Some(projection) = projection {
                values.extend(project(&projection, &running, vec![Vec::new()]).await?.into_iter().flatten());
            }
        }
        Ok(values)
    }

    /// Computes an expression that calls routines or has subqueries, as a query of its own.
    async fn query_value(&mut self, statement: &Statement, value: &Expr) -> Result<Datum, SqlError> {
        let query = statement.inner(Preparable::Query(select_value(value.clone())));
        let (_, mut rows) = self.query_rows(&query).await?;

        let mut values = Vec::new();
        while let Some(batch) = rows.next().await? {
            values.extend(batch.into_iter().flatten());
        }
        values.pop().ok_or_else(|| SqlError::internal("an argument has no value"))
    }
}
