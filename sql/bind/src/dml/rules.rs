//! The expressions that a table applies to written rows: generated columns, index expressions, checks, policies, triggers.

use std::sync::Arc;

use sql_catalog::{CheckDescriptor, Command, Hierarchy, ShadowState, Table};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;

use super::partition_key::BoundPartitionKey;
use super::row_exprs::RowExprs;
use super::triggers::BoundTriggers;
use crate::binder::{Binder, Written};
use crate::expressions::columns::{Clause, ColumnInfo};
use crate::tree::{Effect, Expr, Node, Op, Traits};

/// A table's rules for one statement. In its plain expressions, a column's ID is its position in the table.
pub struct BoundRules {
    /// The table.
    pub table: Arc<Table>,
    /// Stored generated columns, with their positions.
    pub generated: Vec<(usize, Expr)>,
    /// VIRTUAL generated columns, with their positions.
    computed_on_read: Vec<(usize, Expr)>,
    /// Values that must not be NULL, with the positions of their columns: VIRTUAL ones, and those under NOT VALID.
    pub required: Vec<(usize, Expr)>,
    /// Predicates of partial indexes, with the positions of their virtual columns.
    pub predicates: Vec<(usize, Expr)>,
    /// Index expressions, with the positions of their virtual columns.
    pub index_expressions: Vec<(usize, Expr)>,
    /// The columns that those three kinds of expressions use.
    pub columns: Vec<ColumnInfo>,
    /// CHECK constraints that can be evaluated synchronously, in name order.
    pub checks: Vec<(String, Expr)>,
    /// CHECK constraints that call routines, in name order.
    pub waiting_checks: Vec<(String, RowExprs)>,
    /// `None` if the statement fires no trigger.
    pub triggers: Option<BoundTriggers>,
    /// The rules of the indexes and constraints that a job is adding or dropping, if writers maintain them.
    pub shadow: Option<Box<BoundRules>>,
    /// Row-level security for new rows.
    pub policies: Option<BoundRowCheck>,
    /// Row-level security for the existing rows that MERGE changes.
    pub old_row_policies: Option<BoundRowCheck>,
    /// WITH CHECK OPTION of the views that the rows are written through.
    pub check_options: Vec<BoundRowCheck>,
    /// The positions of the statement's target columns.
    pub assigned: Vec<usize>,
    /// The positions of the columns that any UPDATE action of a MERGE sets, for UPDATE OF. Empty in other statements.
    pub merge_assigned: Vec<usize>,
    /// The positions of the columns that determine a generated region, if any do.
    pub region_inputs: Option<Vec<usize>>,
    /// The positions of the columns in which each inserted row has a new random UUID.
    pub random_columns: Vec<usize>,
    /// Set if the statement writes descendants of the table. Each has rules of its own for its rows.
    pub hierarchy: Option<Arc<Hierarchy>>,
    /// The keys of a partition's ancestors, each with the OID of the partition that it must select.
    pub partition_constraint: Vec<(BoundPartitionKey, u32)>,
    /// The error of an UPDATE or a DELETE whose rows a publication could not identify.
    pub identity_refusal: Option<SqlError>,
    command: Option<Command>,
}

/// A condition that a policy or a view imposes on a row.
pub struct BoundRowCheck {
    /// Must be true.
    pub condition: RowExprs,
    /// The error if it is not.
    pub refusal: SqlError,
}

impl BoundRules {
    /// Binds a table's generated columns, index expressions and the selected CHECK constraints.
    pub fn bind(
        table: &Arc<Table>,
        context: FunctionContext<'_>,
        is_wanted: impl Fn(&CheckDescriptor) -> bool,
    ) -> Result<Self, SqlError> {
        let mut rules = BoundRules {
            table: table.clone(),
            generated: Vec::new(),
            computed_on_read: Vec::new(),
            required: Vec::new(),
            predicates: Vec::new(),
            index_expressions: Vec::new(),
            columns: Vec::new(),
            checks: Vec::new(),
            waiting_checks: Vec::new(),
            triggers: None,
            shadow: Self::of_shadow(table, context)?,
            policies: None,
            old_row_policies: None,
            check_options: Vec::new(),
            assigned: Vec::new(),
            merge_assigned: Vec::new(),
            region_inputs: None,
            random_columns: Vec::new(),
            hierarchy: None,
            identity_refusal: None,
            command: None,
            partition_constraint: Vec::new(),
        };
        if table.checks.is_empty() && table.columns.iter().all(|column| column.generated.is_none()) {
            return Ok(rules);
        }

        let session = &*context.session.in_default_style();
        let mut binder =
            Binder::new(FunctionContext { session, ..context }, "", &[]).for_stored_text().without_function_checks();
        let Node::Scan(scan) = binder.add_table(table)?.node else { unreachable!("a table is scanned") };
        for (position, column) in table.columns.iter().enumerate().filter(|(_, own)| !table.is_of_invalid_index(own)) {
            let is_predicate = || table.indexes.iter().any(|index| index.predicate == Some(column.id));
            let indexed = match column.function_settings.is_empty() {
                true => scan.virtual_column(column.id).next().cloned(),
                false => Some(binder.function_index_column(table, column)?),
            };
            match (indexed, &column.generated) {
                (Some(value), _) if is_predicate() => rules.predicates.push((position, value)),
                (Some(value), _) => rules.index_expressions.push((position, value)),
                (_, Some(stored)) if column.is_computed_on_read => {
                    let value = binder.stored_assigned(stored, column)?;
                    rules.required.extend((!column.nullable).then(|| (position, value.clone())));
                    rules.computed_on_read.push((position, value));
                }
                (_, Some(stored)) => rules.generated.push((position, binder.stored_assigned(stored, column)?)),
                _ => {}
            }
        }
        rules.region_inputs = scan.generated_region.as_ref().map(|region| Vec::from_iter(region.columns()));
        rules.columns.clone_from(&binder.exprs.columns);
        binder.exprs.calls_routines = false;

        let mut checks = Vec::from_iter(table.checks.iter().filter(|check| !check.not_enforced && is_wanted(check)));
        checks.sort_by(|one, other| one.name.cmp(&other.name));
        for check in checks {
            rules.add_check(check, &mut binder)?;
        }
        Ok(rules)
    }

    /// Whether each row must be written before the next is processed, because a routine may read it.
    pub fn is_order_sensitive(&self) -> bool {
        // An UPDATE that moves a row fires DELETE and INSERT triggers.
        let may_fire = |event: &Command| self.command == Some(*event) || self.command == Some(Command::Update);
        let runs_between_rows = |table: &Arc<Table>| {
            let mut triggers =
                table.triggers.iter().filter(|trigger| trigger.is_for_each_row && trigger.events.iter().any(may_fire));
            table.names_routines || triggers.any(|trigger| trigger.is_before || trigger.condition.is_some())
        };
        self.table.names_routines
            || self.hierarchy.as_ref().is_some_and(|hierarchy| hierarchy.tables_with_code.iter().any(runs_between_rows))
            || self.triggers.as_ref().is_some_and(BoundTriggers::run_between_rows)
            || self
                .policies
                .iter()
                .chain(&self.old_row_policies)
                .chain(&self.check_options)
                .any(|check| check.condition.has_side_effects())
    }

    /// The positions of the generated columns whose inputs an UPDATE cannot change. As in PostgreSQL, they keep their values.
    pub fn unaffected_generated(&self) -> Vec<usize> {
        if self.command != Some(Command::Update) || self.may_set_all_columns() {
            return Vec::new();
        }

        let columns = &self.table.columns;
        let is_affected = |position: usize| {
            let is_input = |at: &usize| columns[position].generated.iter().any(|own| own.may_read(columns[*at].id));
            self.assigned.iter().any(is_input) || self.table.is_built_in_region(position)
        };
        self.generated.iter().map(|(position, _)| *position).filter(|position| !is_affected(*position)).collect()
    }

    /// Whether the table has a BEFORE UPDATE trigger for each row.
    fn may_set_all_columns(&self) -> bool {
        let mut row_triggers = self.table.triggers.iter().filter(|trigger| trigger.is_for_each_row);
        row_triggers.any(|trigger| trigger.is_before && trigger.events.contains(&Command::Update))
    }

    /// Records that inserted rows get one of `values` for the column at `position`.
    pub(super) fn note_inserted<'e>(&mut self, position: usize, values: impl IntoIterator<Item = &'e Expr>) {
        let is_random = |value: &Expr| matches!(&value.op, Op::Call(function) if matches!(function.name, "gen_random_uuid" | "uuid_generate_v4" | "uuidv4"));
        let mut row_triggers = self.table.triggers.iter().filter(|trigger| trigger.is_for_each_row);
        let may_be_replaced =
            row_triggers.any(|trigger| trigger.is_before && trigger.events.contains(&Command::Insert));
        if !may_be_replaced && values.into_iter().all(is_random) {
            self.random_columns.push(position);
        }
    }

    fn of_shadow(table: &Table, context: FunctionContext<'_>) -> Result<Option<Box<Self>>, SqlError> {
        let shadow = table.shadow().filter(|shadow| !matches!(shadow.state, ShadowState::Logged(_)));
        let Some(shadow) = shadow.map(|shadow| Arc::new(Table::new(*shadow.table.clone()))) else { return Ok(None) };
        Ok(Some(Box::new(Self::bind(&shadow, context, |_| true)?)))
    }

    /// Binds all rules, with the triggers for a command that sets the columns at `assigned`.
    pub(super) fn for_command(
        table: &Arc<Table>,
        command: Command,
        assigned: &[usize],
        context: FunctionContext<'_>,
    ) -> Result<Self, SqlError> {
        let mut rules =
            BoundRules { assigned: assigned.to_vec(), command: Some(command), ..Self::bind(table, context, |_| true)? };
        rules.bind_triggers(command, assigned, context)?;
        rules.identity_refusal = super::replica_identity::refusal(table, command, context);
        for (position, column) in table.columns.iter().enumerate().filter(|(_, column)| column.not_null.not_valid) {
            let computed = rules.computed_on_read.iter().find(|(own, _)| *own == position).cloned();
            rules.required.push(computed.unwrap_or_else(|| (position, Expr::column(position, column.full_type()))));
        }
        if table.is_partitioned() {
            rules.hierarchy = Hierarchy::of(context.catalog, context.session, table);
        }
        if command != Command::Delete {
            Binder::require_table_functions(context, table)?;
            rules.partition_constraint = BoundPartitionKey::of_ancestors(table, context)?;
        }
        Ok(rules)
    }

    /// Chooses the triggers of an UPDATE action again, by the columns that any action of its MERGE sets.
    ///
    /// # Errors
    /// Those of binding their conditions.
    pub fn bind_merge_triggers(&mut self, assigned: Vec<usize>, context: FunctionContext<'_>) -> Result<(), SqlError> {
        self.bind_triggers(Command::Update, &assigned, context)?;
        self.merge_assigned = assigned;
        Ok(())
    }

    /// Chooses the triggers for a command that sets these columns.
    fn bind_triggers(
        &mut self,
        command: Command,
        assigned: &[usize],
        context: FunctionContext<'_>,
    ) -> Result<(), SqlError> {
        // UPDATE OF counts a generated column whose inputs are set. A BEFORE trigger may set any of them.
        let may_set_all = self.may_set_all_columns();
        let generated = self.generated.iter().chain(&self.computed_on_read);
        let recomputed = generated.filter(|(_, value)| may_set_all || value.uses(|id| assigned.contains(&id)));
        let updated = Vec::from_iter(recomputed.map(|(position, _)| position).chain(assigned).copied());

        self.triggers = Some(BoundTriggers::bind(&self.table, command, &updated, context)?)
            .filter(|triggers| !triggers.firing.is_empty());
        Ok(())
    }

    /// Adds the policies and check options for rows that `command` writes. They must also be visible to `seen_by`.
    pub(super) fn bind_row_checks(
        &mut self,
        written: &Written,
        command: Command,
        seen_by: &[Command],
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        self.policies = BoundRowCheck::of_policies(written, Some(command), seen_by, binder)?;
        self.check_options = BoundRowCheck::of_views(written, binder)?;
        Ok(())
    }

    fn add_check(&mut self, check: &CheckDescriptor, binder: &mut Binder<'_>) -> Result<(), SqlError> {
        let condition = binder.in_clause(Clause::Plain("check constraint"), |binder| {
            binder.stored_condition(&check.expression, "CHECK")
        })?;

        let calls_session =
            std::mem::take(&mut binder.exprs.calls_routines) | std::mem::take(&mut binder.exprs.changes_settings);
        let mut needs_executor = false;
        condition.walk(&mut |part| {
            needs_executor |= match &part.op {
                Op::Call(function) => function.waits(),
                op => matches!(op, Op::Effect(Effect::Size(_) | Effect::Statistic(_))),
            }
        });

        if (calls_session || needs_executor) && binder.exprs.params.is_empty() {
            let columns = (0..self.table.columns.len()).collect();
            self.waiting_checks.push((check.name.clone(), RowExprs::new(columns, vec![condition], binder)));
        } else if condition.traits.has(Traits::WAITS) || !binder.exprs.params.is_empty() {
            return Err(SqlError::unsupported("a parameter, a sequence or a sleep in a check constraint"));
        } else {
            self.checks.push((check.name.clone(), condition));
        }
        Ok(())
    }
}

impl BoundRowCheck {
    /// See [`Binder::row_check`].
    pub(super) fn of_policies(
        written: &Written,
        written_by: Option<Command>,
        seen_by: &[Command],
        binder: &mut Binder<'_>,
    ) -> Result<Option<Self>, SqlError> {
        let (table, which) = (written.table(), if written_by.is_some() { "" } else { " (USING expression)" });
        let check = binder
            .as_writer(written, |binder| binder.row_check(table, written.hierarchy.as_deref(), written_by, seen_by))?;
        Ok(check.map(|(columns, condition)| BoundRowCheck {
            condition: RowExprs::new(columns, vec![condition], binder),
            refusal: SqlError::denied(format!(
                "new row violates row-level security policy{which} for table \"{}\"",
                table.name
            )),
        }))
    }

    /// One for each view that must show a new row.
    fn of_views(written: &Written, binder: &mut Binder<'_>) -> Result<Vec<Self>, SqlError> {
        let Some(row) = binder.checked_row(written)? else { return Ok(Vec::new()) };
        let checks = row.check_options().into_iter().map(|(view, condition)| {
            let (computed, message) =
                (row.computed_for(condition.columns()), format!("new row violates check option for view \"{view}\""));
            BoundRowCheck {
                condition: RowExprs { computed, ..RowExprs::new(row.columns.clone(), vec![condition], binder) },
                refusal: SqlError::new(code::WITH_CHECK_OPTION_VIOLATION, message),
            }
        });
        Ok(checks.collect())
    }
}
