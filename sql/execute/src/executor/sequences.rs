//! Saves round trips to sequences: reserves the values of many rows together, and reads a sequence's row once.

use std::collections::BTreeMap;

use shortcuts::Shortcut;
use sql_bind::tree::{Effect, Expr, Traits};
use sql_catalog::{LockMode, Privileges};
use sql_context::Row;
use sql_plan::physical::PhysicalNode;
use sql_types::{Datum, row_bytes};

use super::cursor::Cursor;
use super::{Execution, Result, aside};

impl<'p> Execution<'p> {
    /// Whether the plan's only effects are outputs that call `nextval`, so that nothing can tell when they are evaluated.
    pub(super) fn may_draw_in_batches(&self) -> bool {
        let plan = self.plan;
        plan.traits.has(Traits::EFFECTS)
            && !matches!(plan.root.node, PhysicalNode::Unit)
            && !plan.root.traits().has(Traits::EFFECTS)
            && plan.outputs.iter().all(|output| !output.traits.has(Traits::WAITS) || output.drawn_sequence().is_some())
            && Shortcut::SequenceBatches.is_enabled()
    }

    /// Adds the next rows of such a plan, and evaluates their `nextval` calls once the number of rows is known.
    pub(super) async fn add_numbered_rows(
        &mut self,
        cursor: &mut Cursor<'p>,
        bytes_max: usize,
        rows: &mut Vec<Row>,
    ) -> Result<()> {
        let outputs = &self.plan.outputs;
        let mut batch = Vec::new();
        let computed = self.add_unnumbered_rows(cursor, bytes_max, &mut batch).await;
        self.reserve_draws(count_draws(outputs.iter(), batch.len())).await?;

        for mut row in batch {
            for (value, output) in row.iter_mut().zip(outputs) {
                if output.drawn_sequence().is_some() {
                    *value = self.eval(output).await?;
                }
            }
            aside(self.account.as_deref(), || rows.push(row.clone()));
        }
        computed
    }

    async fn add_unnumbered_rows(
        &mut self,
        cursor: &mut Cursor<'p>,
        bytes_max: usize,
        rows: &mut Vec<Row>,
    ) -> Result<()> {
        let mut bytes = 0;
        while bytes < bytes_max && self.rows_left > 0 && cursor.next(self).await? {
            self.rows_left -= 1;
            let mut row = Vec::with_capacity(self.plan.outputs.len());
            for output in &self.plan.outputs {
                row.push(if output.drawn_sequence().is_some() { Datum::Null } else { self.eval(output).await? });
            }
            bytes += row_bytes(&row);
            rows.push(row);
        }
        Ok(())
    }

    /// Before the first row of a plan that is one VALUES list: reserves the values that its rows will draw.
    pub(super) async fn reserve_for_values(&mut self) -> Result<()> {
        let PhysicalNode::Values { rows, .. } = &self.plan.root.node else { return Ok(()) };
        let is_plain =
            rows.iter().flatten().all(|value| !value.traits.has(Traits::WAITS) || value.drawn_sequence().is_some());
        if is_plain { self.reserve_draws(count_draws(rows.iter().flatten(), 1)).await } else { Ok(()) }
    }

    async fn reserve_draws(&mut self, draws: BTreeMap<u32, usize>) -> Result<()> {
        let running = self.running;
        for (id, count) in draws.into_iter().filter(|_| Shortcut::SequenceBatches.is_taken()) {
            let sequence = running.sequence_to_move(id, "nextval")?;

            // A call that will be refused must not use up values.
            let needed = Privileges::USAGE | Privileges::UPDATE;
            if running.catalog.enabled_in(&running.view).require(sequence.securable(), needed).is_ok() {
                running.lock_sequence(id, LockMode::RowExclusive).await?;
                running.sequences.prepare(&running.catalog, sequence, count).await?;
            }
        }
        Ok(())
    }

    /// `last_value` or `is_called` of a sequence that is read like a table. Both come from one read.
    pub(super) async fn sequence_column(&mut self, column: Effect, id: &Datum, is_authorized: bool) -> Result<Datum> {
        let running = self.running.with_current_settings();
        let sequence = running.sequence(id.as_i64().unwrap_or_default() as u32)?;
        if !is_authorized {
            running.catalog.enabled_in(&running.view).require(sequence.securable(), Privileges::SELECT)?;
        }
        running.transaction.require_sequential()?;
        running.lock_sequence(sequence.id, LockMode::AccessShare).await?;

        let state = match self.sequence_row.take() {
            Some((id, read_for, state)) if id == sequence.id && read_for != column => state,
            _ => {
                let state = running.sequences.read(&running.catalog, sequence).await?;
                self.sequence_row =
                    Some((sequence.id, column, state)).filter(|_| !self.plan.traits.has(Traits::EFFECTS));
                state
            }
        };
        Ok(if column == Effect::SequenceValue { Datum::Int8(state.last_value) } else { Datum::Bool(state.is_called) })
    }

    /// pg_dump calls this for every sequence, so it gives NULLs rather than an error for one that may not be read.
    pub(super) async fn sequence_data(&mut self, id: &Datum) -> Result<Datum> {
        let running = &self.running;
        let sequence = running.catalog.sequence(id.as_i64().unwrap_or_default() as u32);
        let roles = running.catalog.enabled_in(&running.view);
        let is_readable =
            sequence.is_some_and(|sequence| roles.require(sequence.securable(), Privileges::SELECT).is_ok());

        let mut values = vec![Datum::Null; 2];
        if is_readable {
            values[0] = self.sequence_column(Effect::SequenceValue, id, false).await?;
            values[1] = self.sequence_column(Effect::SequenceIsCalled, id, false).await?;
        }
        Datum::record(Effect::sequence_fields(), values)
    }
}

/// The values that evaluating the expressions so many times draws, for each sequence that gives several.
fn count_draws<'e>(exprs: impl Iterator<Item = &'e Expr>, times: usize) -> BTreeMap<u32, usize> {
    let mut draws = BTreeMap::new();
    exprs.filter_map(Expr::drawn_sequence).for_each(|id| *draws.entry(id).or_default() += times);
    draws.retain(|_, count| *count > 1);
    draws
}
