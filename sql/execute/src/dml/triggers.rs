//! When triggers fire, and with which rows. The session executes their functions.
//!
//! Source: PostgreSQL 15 manual, 39.1 (overview of trigger behavior).

use std::sync::Arc;

use sql_bind::{Binder, Clause};
use sql_catalog::{Command, Firing, RoutineType, Table, TriggerDescriptor};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_types::Datum;

use super::pending::Pending;
use super::search::values_at;
use crate::Running;
use crate::executor::Projection;
use crate::routines::{Invocation, TriggerCall};

/// The triggers of a table that fire when a session's statement does one thing to it.
#[derive(Debug)]
pub struct Triggers {
    table: Arc<Table>,
    event: Command,
    /// Their places in the table, each with its WHEN over the old row and the new.
    firing: Vec<(usize, Option<Projection>)>,
}

impl Triggers {
    /// `assigned` are the positions of the columns that an UPDATE sets.
    pub fn bind(
        table: &Arc<Table>,
        event: Command,
        assigned: &[usize],
        context: FunctionContext<'_>,
    ) -> Result<Self, SqlError> {
        let fires = |(_, trigger): &(usize, &TriggerDescriptor)| {
            let is_set = || assigned.iter().any(|at| trigger.columns.contains(&table.columns[*at].id));
            let is_enabled = match trigger.firing {
                Firing::Origin => !context.session.is_replica(),
                Firing::Replica => context.session.is_replica(),
                other => other == Firing::Always,
            };
            is_enabled
                && trigger.events.contains(&event)
                && (event != Command::Update || trigger.columns.is_empty() || is_set())
        };
        let bind = |(place, trigger): (usize, &TriggerDescriptor)| {
            let Some(condition) = &trigger.condition else { return Ok((place, None)) };
            let mut binder = Binder::new(context, "", &[]);
            let (old, new) = (binder.row_of(table), binder.row_of(table));
            let holds =
                binder.kept_condition(table, condition, &[("old", &old), ("new", &new)], Clause::Plain("WHEN"))?;
            Ok((place, Some(Projection::new([old, new].concat(), vec![holds], &binder.columns))))
        };
        let firing = table.triggers.iter().enumerate().filter(fires).map(bind).collect::<Result<_, SqlError>>()?;
        Ok(Triggers { table: table.clone(), event, firing })
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.firing.is_empty()
    }

    /// Whether one is of this kind.
    pub(super) fn has(&self, is_before: bool, is_for_each_row: bool) -> bool {
        self.of_kind(is_before, is_for_each_row).next().is_some()
    }

    fn of_kind(&self, is_before: bool, is_for_each_row: bool) -> impl Iterator<Item = &(usize, Option<Projection>)> {
        self.firing.iter().filter(move |(place, _)| {
            let trigger = &self.table.triggers[*place];
            (trigger.is_before, trigger.is_for_each_row) == (is_before, is_for_each_row)
        })
    }

    /// Fires those for a statement, BEFORE or AFTER it.
    pub async fn fire_for_statement(&self, running: &Running, is_before: bool) -> Result<(), SqlError> {
        for trigger in self.of_kind(is_before, false) {
            if let Some(call) = self.call(running, trigger, None, None).await? {
                running.invoke(Invocation::Trigger(call)).await?;
            }
        }
        Ok(())
    }

    /// A statement begins to do this, unless it has before: fires those BEFORE it, and leaves the others to its end.
    pub(crate) async fn begin(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        if !pending.begun.insert((self.table.id, self.event)) {
            return Ok(());
        }
        self.fire_for_statement(running, true).await?;
        // Those for what it has begun last fire first.
        for trigger in self.of_kind(false, false).collect::<Vec<_>>().into_iter().rev() {
            pending.after_statement.splice(..0, self.call(running, trigger, None, None).await?);
        }
        Ok(())
    }

    /// Fires those BEFORE a row, which may change the new one. Answers whether it is still to be written, or deleted.
    pub(super) async fn before_row(
        &self,
        running: &Running,
        old: Option<&[Datum]>,
        mut new: Option<&mut [Datum]>,
    ) -> Result<bool, SqlError> {
        for trigger in self.of_kind(true, true) {
            let Some(call) = self.call(running, trigger, old, new.as_deref()).await? else { continue };
            let returned = running.invoke(Invocation::Trigger(call)).await?.into_parts().0.concat().pop();
            let Some(Datum::Record(record)) = returned else { return Ok(false) };
            if let Some(new) = &mut new {
                self.table.visible_positions.iter().zip(record.values).for_each(|(at, value)| new[*at] = value);
            }
        }
        Ok(true)
    }

    /// Leaves those AFTER a row to the end of the statement.
    pub(super) async fn after_row(
        &self,
        running: &Running,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        for trigger in self.of_kind(false, true) {
            if let Some(call) = self.call(running, trigger, old, new).await? {
                pending.fire_later(call)?;
            }
        }
        Ok(())
    }

    /// The call of a trigger for a row or a statement, unless its condition rules that out.
    async fn call(
        &self,
        running: &Running,
        (place, condition): &(usize, Option<Projection>),
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
    ) -> Result<Option<TriggerCall>, SqlError> {
        let table = &self.table;
        if let Some(condition) = condition {
            let both =
                [old, new].map(|row| row.map_or_else(|| vec![Datum::Null; table.columns.len()], <[Datum]>::to_vec));
            if condition.apply(running, vec![both.concat()]).await?[0] != [Datum::Bool(true)] {
                return Ok(None);
            }
        }
        let fields = running.catalog.type_of(RoutineType::Row(table.id))?.fields.unwrap_or_default();
        let record = |row: Option<&[Datum]>| {
            row.map_or(Ok(Datum::Null), |row| Datum::record(fields.clone(), values_at(row, &table.visible_positions)))
        };
        Ok(Some(TriggerCall {
            table: table.clone(),
            place: *place,
            event: self.event,
            old: record(old)?,
            new: record(new)?,
        }))
    }
}
