//! When triggers fire, and with which rows. The session executes their functions.
//!
//! Source: PostgreSQL 15 manual, 39.1 (overview of trigger behavior).

use std::sync::Arc;

use sql_bind::dml::BoundTriggers;
use sql_catalog::{BuiltInTrigger, Command, RoutineType, Table};
use sql_context::PostgresVersion;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_plan::physical::{Projection, TriggersPlan};
use sql_types::{Datum, Field, RecordValue};

use super::built_in_trigger;
use super::pending::Pending;
use super::search::values_at;
use crate::Running;
use crate::executor::project;
use crate::routines::{Invocation, TriggerCall};

/// PostgreSQL enforces foreign keys by AFTER triggers whose names start with this, and fires triggers in name order.
const FOREIGN_KEY_TRIGGER_PREFIX: &str = "RI_ConstraintTrigger_";

/// Where an AFTER trigger stands among the events of its row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    BeforeForeignKeys,
    AfterForeignKeys,
}

/// The triggers of a table that fire when a session's statement does one thing to it.
#[derive(Clone, Debug)]
pub struct Triggers {
    table: Arc<Table>,
    event: Command,
    /// The positions of the columns that an UPDATE sets.
    assigned: Vec<usize>,
    /// Their places in the table, each with its WHEN over the old row and the new.
    firing: Vec<(usize, Option<Projection>)>,
    /// See [`TriggerCall::hidden`].
    hidden: Option<Arc<[Field]>>,
}

impl Triggers {
    /// `assigned` are the positions of the columns that an UPDATE sets.
    pub fn bind(
        table: &Arc<Table>,
        event: Command,
        assigned: &[usize],
        context: FunctionContext<'_>,
    ) -> Result<Self, SqlError> {
        BoundTriggers::bind(table, event, assigned, context).map(TriggersPlan::new).map(Self::new)
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.firing.is_empty()
    }

    pub(super) fn new(TriggersPlan { table, event, assigned, firing }: TriggersPlan) -> Self {
        let hidden = Vec::from_iter(
            table.invisible_columns().map(|(_, column)| Field { name: column.name.clone(), ty: column.full_type() }),
        );
        Triggers { table, event, assigned, firing, hidden: (!hidden.is_empty()).then(|| hidden.into()) }
    }

    /// Whether one fires before each row.
    pub(super) fn has_before_row(&self) -> bool {
        self.of_kind(true, true).next().is_some()
    }

    fn built_in(&self, place: usize) -> Option<BuiltInTrigger> {
        BuiltInTrigger::of_oid(self.table.triggers[place].function)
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
                fire(running, call).await?;
            }
        }
        Ok(())
    }

    /// Fires the BEFORE STATEMENT triggers, unless another part of the statement has.
    pub(super) async fn begin(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        let fires = pending.begin((self.table.id, self.event)) && !stands_for_rows(running);
        if fires { self.fire_for_statement(running, true).await } else { Ok(()) }
    }

    /// Queues the AFTER STATEMENT triggers.
    pub(super) async fn end(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        let mut calls = Vec::new();
        for trigger in self.of_kind(false, false).filter(|_| !stands_for_rows(running)) {
            calls.extend(self.call(running, trigger, None, None).await?.map(|call| with_transition(call, pending)));
        }
        if calls.is_empty() { Ok(()) } else { pending.fire_after_statement((self.table.id, self.event), calls) }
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
            if let Some((function, new)) = self.built_in(call.place).zip(new.as_deref_mut()) {
                match built_in_trigger::before_row(function, running.functions(), &call, &self.assigned, old, new)? {
                    true => continue,
                    false => return Ok(false),
                }
            }

            let Some(Datum::Record(record)) = fire(running, call).await? else { return Ok(false) };
            if let Some(new) = &mut new {
                for (at, column) in self.table.invisible_columns() {
                    if let Some(value) = record.hidden_value(&column.name) {
                        new[at] = value.clone();
                    }
                }
                self.table.visible_positions.iter().zip(record.values).for_each(|(at, value)| new[*at] = value);
            }
        }
        Ok(true)
    }

    /// Whether one of them has a transition table.
    pub(super) fn captures(&self) -> bool {
        self.firing.iter().any(|(place, _)| self.table.triggers[*place].has_transition_tables())
    }

    /// Adds a changed row to the transition tables that they declare.
    pub(super) fn capture(
        &self,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        if !self.captures() {
            return Ok(());
        }

        let triggers = || self.firing.iter().map(|(place, _)| &self.table.triggers[*place]);
        let visible = |row: &[Datum]| values_at(row, &self.table.visible_positions);
        let old = old.filter(|_| triggers().any(|trigger| trigger.old_table.is_some()));
        let new = new.filter(|_| triggers().any(|trigger| trigger.new_table.is_some()));
        pending.transition_rows((self.table.id, self.event)).push(old.map(visible), new.map(visible))
    }

    /// Leaves those AFTER a row to the end of the statement.
    pub(super) async fn after_row(
        &self,
        running: &Running,
        turn: Turn,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        if turn == Turn::BeforeForeignKeys {
            self.capture(old, new, pending)?;
        }
        for trigger in self.of_kind(false, true) {
            let is_early = self.table.triggers[trigger.0].name.as_str() < FOREIGN_KEY_TRIGGER_PREFIX;
            if is_early == (turn == Turn::BeforeForeignKeys)
                && let Some(call) = self.call(running, trigger, old, new).await?
            {
                let call = with_transition(call, pending);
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
            let mut both =
                [old, new].map(|row| row.map_or_else(|| vec![Datum::Null; table.columns.len()], <[Datum]>::to_vec));
            if table.triggers[*place].is_before {
                // Earlier releases let the condition use generated columns of NEW, which still had their old values.
                for at in (0..table.columns.len()).filter(|at| table.columns[*at].generated.is_some()) {
                    both[1][at] = both[0][at].clone();
                }
            }
            if project(condition, running, vec![both.concat()]).await?[0] != [Datum::Bool(true)] {
                return Ok(None);
            }
        }
        let fields = running.catalog.type_of(RoutineType::Row(table.id))?.fields.unwrap_or_default();
        let record = |row: Option<&[Datum]>| row.map_or(Ok(Datum::Null), |row| self.record(fields.clone(), row));
        // Since PostgreSQL 18, an AFTER trigger runs as the role that queued it.
        let keeps_role =
            !table.triggers[*place].is_before && running.view.settings.postgres_version() >= PostgresVersion::V18;
        Ok(Some(TriggerCall {
            table: table.clone(),
            place: *place,
            event: self.event,
            hidden: self.hidden.clone(),
            old: record(old)?,
            new: record(new)?,
            transition: None,
            role: keeps_role.then(|| running.view.user().clone()),
        }))
    }

    /// A row as a value of the table's row type.
    fn record(&self, fields: Arc<[Field]>, row: &[Datum]) -> Result<Datum, SqlError> {
        let hidden = self.hidden.clone().map(|fields| {
            let values = self.table.invisible_columns().map(|(at, _)| row[at].clone()).collect();
            Box::new(RecordValue { fields, values, hidden: None })
        });
        Datum::record_with_hidden(fields, values_at(row, &self.table.visible_positions), hidden)
    }
}

/// Gives the call of an AFTER trigger its transition tables, which keep growing until it fires.
fn with_transition(call: TriggerCall, pending: &mut Pending) -> TriggerCall {
    let is_declared = call.table.triggers[call.place].has_transition_tables();
    TriggerCall { transition: is_declared.then(|| pending.transition_rows((call.table.id, call.event))), ..call }
}

/// Has the session execute a trigger's function, and returns its result.
pub(super) async fn fire(running: &Running, mut call: TriggerCall) -> Result<Option<Datum>, SqlError> {
    if let Some(function) = BuiltInTrigger::of_oid(call.table.triggers[call.place].function) {
        return Err(built_in_trigger::wrong_event(function));
    }

    // Without a change of role, the function may still use SET ROLE.
    call.role.take_if(|role| role.id == running.view.user().id);
    Ok(running.invoke(Invocation::Trigger(call)).await?.into_parts().0.into_iter().flatten().next())
}

/// Whether a subscription has made the statement of replicated rows, for which only row triggers fire.
fn stands_for_rows(running: &Running) -> bool {
    running.view.users.is_applying && running.is_outermost
}
