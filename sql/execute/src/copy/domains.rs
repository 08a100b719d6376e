//! The domain constraints of COPY FROM that call routines, and so cannot run while lines are parsed.

use sql_bind::Binder;
use sql_catalog::Table;
use sql_context::Row;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_plan::Projection;
use sql_types::Datum;

use crate::Running;
use crate::actor::Actor;
use crate::executor::project;

/// Checks values for the columns at these positions. `None` if no constraint calls a routine.
pub(super) fn routine_checks(
    table: &Table,
    positions: &[usize],
    context: FunctionContext<'_>,
) -> Result<Option<Projection>, SqlError> {
    let mut binder = Binder::new(context, "", &[]);
    let mut outputs = Vec::new();
    for ty in positions.iter().map(|at| table.columns[*at].full_type()) {
        let input = binder.exprs.unchecked_input(&ty);
        outputs.push(binder.exprs.constrained(input, &ty)?);
    }
    Ok(binder
        .exprs
        .calls_routines
        .then(|| Projection::new((0..positions.len()).collect(), outputs, &binder.exprs.columns)))
}

/// The omitted columns that have such constraints and no default. PostgreSQL stores their nulls unchecked, so the checks
/// run as [`Actor::AtMostOwner`].
pub(super) struct OmittedDomains {
    pub positions: Vec<usize>,
    checks: Option<Projection>,
}

impl OmittedDomains {
    pub fn bind(table: &Table, targets: &[usize], context: FunctionContext<'_>) -> Result<Self, SqlError> {
        let mut positions = Vec::new();
        for (position, column) in table.columns.iter().enumerate().filter(|(at, _)| !targets.contains(at)) {
            let Some((_, domain)) = context.catalog.domains_of(column.full_type().declared()).next() else { continue };
            let is_null = domain.default.is_none()
                && column.default.is_none()
                && column.generated.is_none()
                && column.identity.is_none();
            if is_null
                && table.visible_positions.contains(&position)
                && routine_checks(table, &[position], context)?.is_some()
            {
                positions.push(position);
            }
        }
        Ok(OmittedDomains { checks: routine_checks(table, &positions, context)?, positions })
    }

    /// Appends the nulls to each row, and checks them once for each of the `kept` rows that are not skipped.
    pub async fn append_to(
        &self,
        rows: &mut [Row],
        kept: usize,
        table: &Table,
        running: &Running,
    ) -> Result<(), SqlError> {
        let Some(checks) = &self.checks else { return Ok(()) };
        let running = Actor::AtMostOwner(table).context(running)?;
        let nulls = vec![Datum::Null; self.positions.len()];
        project(checks, &running, vec![nulls.clone(); kept]).await?;
        for row in rows {
            row.extend_from_slice(&nulls);
        }
        Ok(())
    }
}
