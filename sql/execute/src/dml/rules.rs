//! Applies a table's rules to a row: BEFORE triggers, generated columns, policies, NOT NULL and CHECK.

mod hierarchy;
mod unread;

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use sql_bind::dml::BoundRules;
use sql_bind::tree::EvalContext;
use sql_catalog::{CheckDescriptor, IndexDescriptor, Table};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_plan::physical::{Computed, Projection, RowCheck, RulesPlan};
use sql_types::Datum;
use txn::Rival;

use super::computed::{check_enforceable, fill, indexes_run_as_owner, inputs_differ, verify_entries};
use super::partition_key::PartitionConstraint;
use super::pending::Pending;
use super::triggers::Triggers;
use crate::codec::is_indexed;
use crate::executor::{InitPlans, project};
use crate::mutation::{self, Mutant};
use crate::regional::{is_unique_over_regions, rivals_of};
use crate::{Actor, Running};

/// Executes a [`RulesPlan`].
#[derive(Debug)]
pub struct Rules {
    plan: Arc<RulesPlan>,
    /// The OID of a writer, and the result of [`indexes_run_as_owner`] for it.
    index_role: OnceLock<(u32, bool)>,
    /// Fires the plan's triggers.
    pub(crate) triggers: Option<Triggers>,
    /// Executes the plan's shadow rules.
    pub(super) shadow: Option<Box<Rules>>,
    partition_constraint: PartitionConstraint,
    /// Set if the statement names an ancestor of the table.
    named: Option<Box<hierarchy::NamedTable>>,
    /// The positions of the columns that the statement neither reads nor changes. Their out-of-line values are NULL in its rows.
    pub(super) unread: Vec<usize>,
}

impl Deref for Rules {
    type Target = RulesPlan;

    fn deref(&self) -> &RulesPlan {
        &self.plan
    }
}

/// The outcome of applying the rules to a new row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    Admitted,
    /// A trigger has cancelled the write.
    Skipped,
    /// The row violates the partition constraint. If it was updated, the other constraints have not been checked.
    OutsidePartition,
}

impl Rules {
    /// Binds the expressions of a table's generated columns, indexes and CHECK constraints.
    pub fn bind(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Rules, SqlError> {
        Self::with_checks(table, context, |_| true)
    }

    /// Like [`Rules::bind`], without the NOT VALID checks.
    pub fn of_valid(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Rules, SqlError> {
        Self::with_checks(table, context, |check| !check.not_valid)
    }

    /// Like [`Rules::bind`], with only the selected checks.
    pub fn with_checks(
        table: &Arc<Table>,
        context: FunctionContext<'_>,
        is_wanted: impl Fn(&CheckDescriptor) -> bool,
    ) -> Result<Rules, SqlError> {
        BoundRules::bind(table, context, is_wanted).map(RulesPlan::new).map(Self::new)
    }

    pub(super) fn new(plan: Arc<RulesPlan>) -> Rules {
        Rules {
            index_role: OnceLock::new(),
            triggers: plan.triggers.clone().map(Triggers::new),
            shadow: plan.shadow.clone().map(|shadow| Box::new(Rules::new(shadow))),
            partition_constraint: PartitionConstraint(plan.ancestor_keys.clone()),
            plan,
            named: None,
            unread: Vec::new(),
        }
    }

    /// Whether the statement sets the column in this position, or an input of it if it is generated.
    pub(super) fn changes(&self, position: usize) -> bool {
        let is_assigned = |position: usize| self.assigned.contains(&position);
        is_assigned(position)
            || self.generated.iter().any(|column| column.position == position && column.value.uses(is_assigned))
    }

    /// Whether a new value of a unique index could exist in another region than its row's.
    pub(super) fn checks_other_regions(&self, index: &IndexDescriptor) -> bool {
        if !is_unique_over_regions(&self.table, index) || mutation::is(Mutant::UniqueCheckedLocally) {
            return false;
        }

        // Strings that are equal under a nondeterministic collation may still give different regions.
        let has = |position: &usize| {
            index.declared_columns().iter().any(|part| {
                part.column_id == self.table.columns[*position].id
                    && (part.collation.equality().is_none() || mutation::is(Mutant::RegionalUniqueness))
            })
        };
        let determines_region = self.table.region_position().as_ref().is_some_and(has)
            || self.region_inputs.as_ref().is_some_and(|inputs| inputs.iter().all(has));
        !determines_region && !self.random_columns.iter().any(has)
    }

    /// The keys in other regions that must be checked when a row takes a unique key.
    pub(super) fn rivals(&self, index: &IndexDescriptor, key: &[u8]) -> Result<Vec<Rival>, SqlError> {
        if self.checks_other_regions(index) { rivals_of(&self.table, index, key) } else { Ok(Vec::new()) }
    }

    /// See [`BoundRules::is_order_sensitive`].
    pub(crate) fn go_row_by_row(&self) -> bool {
        self.is_order_sensitive
    }

    /// The statement that they are for begins.
    pub(crate) async fn begin(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        self.check_replica_identity()?;
        crate::row_lock::share_row_keys(running);
        match &self.triggers {
            Some(triggers) => Box::pin(triggers.begin(running, pending)).await,
            None => Ok(()),
        }
    }

    /// Fails if a publication forbids the command on this table.
    pub(super) fn check_replica_identity(&self) -> Result<(), SqlError> {
        self.plan.identity_refusal.clone().map_or(Ok(()), Err)
    }

    /// The statement has written its last row.
    pub(crate) async fn end(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        match &self.triggers {
            Some(triggers) => Box::pin(triggers.end(running, pending)).await,
            None => Ok(()),
        }
    }

    /// Makes a new row, which may replace an old one, ready to be written: fires triggers, computes what is generated, and verifies it.
    /// Answers whether it is to be written.
    ///
    /// # Errors
    /// As [`Rules::verify`]; 42501; 44000; what computing meets.
    pub async fn admit(&self, running: &Running, old: Option<&[Datum]>, row: &mut [Datum]) -> Result<bool, SqlError> {
        let admission = self.try_admit(running, old, row, &mut InitPlans::default()).await?;
        self.is_admitted(admission, running, row)
    }

    /// Whether an inserted row is to be written. Fails if it does not belong in the partition.
    pub(super) fn is_admitted(&self, admission: Admission, running: &Running, row: &[Datum]) -> Result<bool, SqlError> {
        match admission {
            Admission::OutsidePartition => Err(self.misplaced_insertion(running, row)),
            admission => Ok(admission == Admission::Admitted),
        }
    }

    /// Like [`Rules::admit`], for a statement, which may have policies and may move the row to another partition.
    pub(super) async fn try_admit(
        &self,
        running: &Running,
        old: Option<&[Datum]>,
        row: &mut [Datum],
        init_plans: &mut InitPlans,
    ) -> Result<Admission, SqlError> {
        if let Some(triggers) = &self.triggers {
            self.generated.iter().for_each(|column| row[column.position] = Datum::Null);
            if !Box::pin(triggers.before_row(running, old, Some(row))).await? {
                return Ok(Admission::Skipped);
            }
            for (value, _) in row.iter_mut().zip(&self.table.columns).filter(|(_, column)| column.is_computed_on_read) {
                *value = Datum::Null;
            }
        }
        self.generate(running, old, row).await?;
        let is_outside = self.table.is_partition() && !Box::pin(self.is_in_partition(running, row)).await?;
        if is_outside && old.is_some() {
            return Ok(Admission::OutsidePartition);
        }
        if let Some(policies) = &self.policies {
            Box::pin(self.enforce(policies, running, row, init_plans)).await?;
        }
        self.verify(running, row).await?;
        check_enforceable(&self.table, old, row)?;
        if self.table.is_plain_view() {
            // Its INSTEAD OF triggers have written the row.
            self.verify_check_options(running, row, init_plans).await?;
        }

        // PostgreSQL computes no index entries for an update that leaves them alone.
        if self.indexes_call_routines()
            && old.is_some_and(|old| !self.virtual_columns().any(|column| inputs_differ(column, old, row)))
        {
            Box::pin(self.compute_virtual_as_owner(running, row)).await?;
        } else {
            self.fill_virtual(running, row, true).await?;
        }
        Ok(if is_outside { Admission::OutsidePartition } else { Admission::Admitted })
    }

    /// Computes the generated columns of a row, which may replace an old one.
    pub async fn generate(&self, running: &Running, old: Option<&[Datum]>, row: &mut [Datum]) -> Result<(), SqlError> {
        for column in &self.generated {
            let is_kept = |old: &&[Datum]| {
                self.is_generated_from_unread(column, old)
                    || (self.unaffected.contains(&column.position) && !inputs_differ(column, old, row))
            };
            match old.filter(is_kept) {
                Some(old) => row[column.position] = old[column.position].clone(),
                None => fill(column, running, row).await?,
            }
        }
        crate::legacy::blanks::drop_if_gated(running, &self.table, row);
        crate::legacy::newer_values::check_storable(running, &self.table, row)
    }

    /// Fails with 42501 if a row violates row-level security policies.
    pub(super) async fn enforce(
        &self,
        policies: &RowCheck,
        running: &Running,
        row: &[Datum],
        init_plans: &mut InitPlans,
    ) -> Result<(), SqlError> {
        if self.satisfies(policies, running, row, init_plans).await? { Ok(()) } else { Err(policies.refusal.clone()) }
    }

    async fn satisfies(
        &self,
        check: &RowCheck,
        running: &Running,
        row: &[Datum],
        init_plans: &mut InitPlans,
    ) -> Result<bool, SqlError> {
        let rows = vec![self.to_named(row.to_vec())];
        Ok(init_plans.project(&check.condition, running, rows).await?[0] == [Datum::Bool(true)])
    }

    /// Fails with 44000 if a row that has been written is not visible through a view WITH CHECK OPTION.
    pub(super) async fn verify_check_options(
        &self,
        running: &Running,
        row: &[Datum],
        init_plans: &mut InitPlans,
    ) -> Result<(), SqlError> {
        for check in &self.check_options {
            if !Box::pin(self.satisfies(check, running, row, init_plans)).await? {
                return Err(self.with_failing_row(check.refusal.clone(), row, running.functions()));
            }
        }
        Ok(())
    }

    /// Computes the index predicates and expressions of a stored row, as the table's owner where that is safe.
    pub async fn compute_virtual(&self, running: &Running, row: &mut [Datum]) -> Result<(), SqlError> {
        if self.indexes_call_routines() && self.virtual_columns().any(Computed::checks_domain) {
            // A domain's functions have no stored path or scope, so the user could redirect their names.
            let context = Box::new(Actor::AtMostOwner(&self.table).context(running)?);
            return Box::pin(self.fill_virtual(&context, row, true)).await;
        }
        self.recompute_virtual(running, row).await
    }

    /// The same for a row that the indexes have already accepted. It calls no function of a domain.
    pub(super) async fn recompute_virtual(&self, running: &Running, row: &mut [Datum]) -> Result<(), SqlError> {
        if self.indexes_call_routines() {
            return Box::pin(self.compute_virtual_as_owner(running, row)).await;
        }
        self.fill_virtual(running, row, true).await
    }

    async fn compute_virtual_as_owner(&self, running: &Running, row: &mut [Datum]) -> Result<(), SqlError> {
        let user = running.view.user().id;
        let decide = || indexes_run_as_owner(running, &self.table);
        let switches = user != self.table.owner
            && match *self.index_role.get_or_init(|| (user, decide())) {
                (known, switches) if known == user => switches,
                _ => decide(),
            };

        let actor = if switches { Actor::Owner(&self.table) } else { Actor::CurrentUser };
        let context = actor.context(running)?;
        self.fill_virtual(&context, row, false).await
    }

    /// The expressions and predicates of the table's indexes that call user functions, but use no column.
    pub fn constant_index_calls(&self) -> impl Iterator<Item = &Computed> {
        self.virtual_columns().filter(|column| {
            let is_used = self.table.indexes.iter().any(|index| self.is_part_of(column, index));
            is_used && column.calls_routines() && !column.value.uses(|_| true)
        })
    }

    /// Evaluates [`Rules::constant_index_calls`] as the current user, and discards their values.
    pub async fn try_constant_index_calls(&self, running: &Running) -> Result<(), SqlError> {
        let mut row = vec![Datum::Null; self.table.columns.len()];
        for column in self.constant_index_calls() {
            fill(column.form(false), running, &mut row).await?;
        }
        Ok(())
    }

    fn virtual_columns(&self) -> impl Iterator<Item = &Computed> {
        self.predicates.iter().chain(&self.index_expressions)
    }

    fn indexes_call_routines(&self) -> bool {
        self.virtual_columns().any(Computed::calls_routines)
    }

    /// An expression stays NULL if the row is not in its index, because the predicate may exist to exclude rows for which
    /// the expression fails.
    async fn fill_virtual(&self, running: &Running, row: &mut [Datum], checks_domains: bool) -> Result<(), SqlError> {
        for column in &self.predicates {
            fill(column.form(checks_domains), running, row).await?;
        }

        for column in &self.index_expressions {
            if self
                .table
                .indexes
                .iter()
                .any(|index| self.is_part_of(column, index) && is_indexed(&self.table, index, row))
            {
                fill(column.form(checks_domains), running, row).await?;
            } else {
                row[column.position] = Datum::Null;
            }
        }
        Ok(())
    }

    /// Computes the virtual columns of rows that are being replaced or deleted. Fails with 55000 if an index that calls
    /// user functions has other entries for them.
    pub(super) async fn recompute_old(&self, running: &Running, mut rows: Vec<&mut [Datum]>) -> Result<(), SqlError> {
        for row in &mut rows {
            self.recompute_virtual(running, row).await?;
        }

        let calls_functions =
            |id: u32| self.table.column_by_id(id).is_some_and(|column| !column.function_settings.is_empty());
        for index in &self.table.indexes {
            if !rows.is_empty() && index.column_ids().any(calls_functions) {
                Box::pin(verify_entries(running, &self.table, index, &rows)).await?;
            }
        }
        Ok(())
    }

    /// Whether a new entry of an index can conflict with entries that have other keys.
    pub(super) fn searches_for_conflicts(&self, index: &IndexDescriptor) -> bool {
        !index.is_invalid && (index.is_checked_afterwards() || self.checks_other_regions(index))
    }

    /// Whether an index has an expression or a predicate.
    pub(super) fn has_virtual_columns(&self) -> bool {
        !(self.predicates.is_empty() && self.index_expressions.is_empty())
    }

    /// Makes [`Rules::admit`] keep the given values of the generated columns at the selected positions.
    pub fn keep_generated(&mut self, is_kept: impl Fn(usize) -> bool) {
        Arc::make_mut(&mut self.plan).generated.retain(|column| !is_kept(column.position));
    }

    fn is_part_of(&self, column: &Computed, index: &IndexDescriptor) -> bool {
        index.column_ids().any(|id| id == self.table.columns[column.position].id)
    }

    /// Verifies a row.
    ///
    /// # Errors
    /// 23502, 23514.
    pub async fn verify(&self, running: &Running, row: &[Datum]) -> Result<(), SqlError> {
        self.verify_selected(running, row, |_| true).await
    }

    /// Verifies a stored row. Skips the checks that call mutable routines, which need not give the same result twice.
    pub(crate) async fn verify_stored(&self, running: &Running, row: &[Datum]) -> Result<(), SqlError> {
        self.verify_selected(running, row, Projection::calls_only_immutable).await
    }

    async fn verify_selected(
        &self,
        running: &Running,
        row: &[Datum],
        is_selected: fn(&Projection) -> bool,
    ) -> Result<(), SqlError> {
        self.verify_without_routines(row, running.with_current_settings().functions())?;

        for (name, check) in &self.waiting_checks {
            if !is_selected(check) {
                continue;
            }
            if Box::pin(project(check, running, vec![row.to_vec()])).await?[0] == [Datum::Bool(false)] {
                return Err(self.check_violation(name, row, running.functions()));
            }
        }
        Ok(())
    }

    /// Verifies NOT NULL, and the checks that call no routine.
    pub(crate) fn verify_without_routines(&self, row: &[Datum], context: FunctionContext<'_>) -> Result<(), SqlError> {
        let (table, context) = (&self.table, &EvalContext { row, ..EvalContext::new(context) });
        for (position, (column, value)) in table.columns.iter().zip(context.row).enumerate() {
            if value.is_null() && !column.nullable && !column.is_computed_on_read && !self.unread.contains(&position) {
                return Err(self.null_violation(position, row, context.functions));
            }
        }
        for (position, value) in &self.required {
            if value.eval_ref(context)?.is_null() {
                return Err(self.null_violation(*position, row, context.functions));
            }
        }
        for (name, check) in &self.checks {
            // A check that is NULL holds.
            if *check.eval_ref(context)? == Datum::Bool(false) {
                return Err(self.check_violation(name, row, context.functions));
            }
        }
        Ok(())
    }

    fn null_violation(&self, position: usize, row: &[Datum], context: FunctionContext<'_>) -> SqlError {
        let (table, column) = (&self.table.name, &self.table.columns[position].name);
        let message = format!("null value in column \"{column}\" of relation \"{table}\" violates not-null constraint");
        self.with_failing_row(SqlError::new(code::NOT_NULL_VIOLATION, message).column(column), row, context)
    }

    fn check_violation(&self, name: &str, row: &[Datum], context: FunctionContext<'_>) -> SqlError {
        let message = format!("new row for relation \"{}\" violates check constraint \"{name}\"", self.table.name);
        let error = SqlError::new(code::CHECK_VIOLATION, message).constraint(name);
        self.with_failing_row(error, row, context)
    }
}
