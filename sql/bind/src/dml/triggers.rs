//! Selects the triggers that a statement fires, and binds their WHEN conditions.

use std::sync::Arc;

use sql_catalog::{BuiltInTrigger, Command, Table, TriggerDescriptor};
use sql_error::SqlError;
use sql_functions::FunctionContext;

use super::row_exprs::RowExprs;
use crate::binder::Binder;
use crate::expressions::columns::Clause;

/// The triggers of one table that are enabled for one command.
pub struct BoundTriggers {
    /// The triggers' table.
    pub table: Arc<Table>,
    /// The command.
    pub event: Command,
    /// The positions of the columns that an UPDATE sets.
    pub assigned: Vec<usize>,
    /// Each trigger's index in the table, with its WHEN condition over the old row followed by the new row.
    pub firing: Vec<(usize, Option<RowExprs>)>,
}

impl BoundTriggers {
    /// `assigned` are the positions of the columns that an UPDATE sets.
    pub fn bind(
        table: &Arc<Table>,
        event: Command,
        assigned: &[usize],
        context: FunctionContext<'_>,
    ) -> Result<Self, SqlError> {
        let fires = |(_, trigger): &(usize, &TriggerDescriptor)| {
            let is_set = || assigned.iter().any(|at| trigger.columns.contains(&table.columns[*at].id));
            trigger.firing.fires_in(context.session)
                && trigger.events.contains(&event)
                && (event != Command::Update || trigger.columns.is_empty() || is_set())
        };

        let bind = |(place, trigger): (usize, &TriggerDescriptor)| {
            let Some(condition) = &trigger.condition else { return Ok((place, None)) };
            let mut binder = Binder::new(context, "", &[]);
            let (old, new) = (binder.row_of(table), binder.row_of(table));
            let holds =
                binder.kept_condition(table, condition, &[("old", &old), ("new", &new)], Clause::Plain("WHEN"))?;
            Ok((place, Some(RowExprs::new([old, new].concat(), vec![holds], &binder))))
        };

        let firing = table.triggers.iter().enumerate().filter(fires).map(bind).collect::<Result<_, SqlError>>()?;
        Ok(BoundTriggers { table: table.clone(), event, assigned: assigned.to_vec(), firing })
    }

    /// Whether user code runs between two rows, and so may see which of them have been written.
    pub(super) fn run_between_rows(&self) -> bool {
        self.firing.iter().any(|(index, condition)| {
            let trigger = &self.table.triggers[*index];
            condition.as_ref().is_some_and(RowExprs::has_side_effects)
                || (trigger.is_before && trigger.is_for_each_row && BuiltInTrigger::of_oid(trigger.function).is_none())
        })
    }
}
