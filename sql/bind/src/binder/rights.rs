//! What the statement's user may read, and which rows are there for it.
//!
//! ```text
//!   scan ─▶ the conditions of its policies ─▶ barrier ─▶ the statement's own
//! ```
//!
//! What a view reads is read by its owner, unless the view is a `security_invoker`.
//!
//! Source: PostgreSQL 15 manual, 5.8 (row security policies) and CREATE POLICY, table 287.

use std::sync::Arc;

use sql_catalog::{BuiltIn, Command, EnabledRoles, Hierarchy, Privileges, Table, pg_catalog};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;

use super::Binder;
use super::item::Item;
use crate::errors::{Result, fail};
use crate::expressions::built_in_rights::has_changed_acls;
use crate::expressions::columns::Clause;
use crate::expressions::rights::Rights;
use crate::tree::{ColumnId, Expr, Node, Op, Rel};

impl Binder<'_> {
    /// For what is bound only to be defined or looked at: no relation is refused, and no policy applied.
    #[must_use]
    pub fn unchecked(mut self) -> Self {
        self.exprs.rights.is_checked = false;
        self
    }

    /// As [`Binder::unchecked`], for a part of the statement that is discarded. Its tables are not locked.
    pub fn without_checks<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let was_checked = std::mem::replace(&mut self.exprs.rights.is_checked, false);
        let tables = self.tables.clone();
        let bound = bind(self);
        self.exprs.rights.is_checked = was_checked;
        self.tables = tables;
        bound
    }

    /// Whether the statement is bound only to be defined or looked at.
    pub(crate) fn is_unchecked(&self) -> bool {
        !self.exprs.rights.is_checked
    }

    /// For an expression that a client has just written: its names need USAGE on their schemas.
    #[must_use]
    pub fn checking_names(mut self) -> Self {
        self.exprs.rights.checks_names = true;
        self
    }

    /// Whose privileges count.
    pub fn roles(&self) -> EnabledRoles {
        self.exprs.rights.counted()
    }

    /// The roles for the checks that only `strict_privileges` turns on.
    pub fn strict_roles(&self) -> EnabledRoles {
        if self.context.session.settings.has_strict_privileges() { self.roles() } else { EnabledRoles::unchecked() }
    }

    /// The rights with which the query of a view is bound.
    pub(super) fn rights_within(&self, view_id: u32) -> Rights {
        let FunctionContext { catalog, session } = self.context;
        let owner = catalog.table(view_id).filter(|view| !view.has_option("security_invoker")).map(|view| view.owner);
        let roles = catalog.enabled_roles(owner.unwrap_or(session.user().id), session.database_id);
        Rights { roles, checks_names: false, ..self.exprs.rights }
    }

    /// Refuses to read a relation of which no column may be read, or to lock one of which none may be changed. The columns of its item
    /// that may not be read are refused when they are named.
    pub(super) fn restrict(&mut self, table: &Table, item: &Item, is_locked: bool) -> Result<()> {
        let roles = self.roles();
        if is_locked {
            roles.require_on_columns(table, &[], Privileges::UPDATE)?;
        }
        if roles.may(table.securable(), Privileges::SELECT) {
            return Ok(());
        }
        roles.require_on_columns(table, &[], Privileges::SELECT)?;
        for id in item.columns.iter().chain(&item.hidden).filter_map(|column| column.expr.as_column()) {
            let column = &mut self.exprs.columns[id];
            let position = column.origin.as_ref().map(|(_, position)| *position);
            let is_forbidden =
                position.is_none_or(|at| !roles.may_on_column(table, &table.columns[at], Privileges::SELECT));
            column.refusal =
                column.origin.as_ref().filter(|_| is_forbidden).map(|(table, _)| Arc::new(table.securable().denied()));
        }
        Ok(())
    }

    /// Requires SELECT on the whole table for a system column, which no column privilege covers. A table's constraints,
    /// policies and triggers need none for its own row, which has no range entry.
    pub(super) fn use_system_column(&self, item: &Item, name: &str) -> Result<()> {
        let Some(id) = item.relation.filter(|_| item.range.is_some()) else { return Ok(()) };

        let catalog = self.context.catalog;
        match catalog.table(id) {
            None if pg_catalog::table_by_oid(id).is_some_and(|table| table.kind != 'v') => {
                catalog.require_on_built_in(&self.roles(), &BuiltIn::Relation(id), Privileges::SELECT)
            }
            Some(table) if !table.is_plain_view() && table.column(name).is_none() => {
                // A locator reveals a row's partition and key. Other values come from columns, which are checked.
                let reads_locator = !item.locator.is_empty() && name != "xmin";
                let roles = if reads_locator { self.roles() } else { self.strict_roles() };
                roles.require(table.securable(), Privileges::SELECT)
            }
            _ => Ok(()),
        }
    }

    /// The columns of an expression are named.
    pub(super) fn use_columns(&self, expr: &Expr) -> Result<()> {
        let mut refusal: Option<&SqlError> = None;
        expr.for_each_column(|id| {
            let column = &self.exprs.columns[id];
            refusal = refusal.or(column.refusal.as_deref());
            if let (Some(read), Some((_, position))) = (&column.past_read, &column.origin) {
                read.use_column(*position);
            }
        });
        refusal.cloned().map_or(Ok(()), Err)
    }

    /// The rows of a table that are there for all of these commands. `columns` are those of its scan.
    pub fn behind_policies(
        &mut self,
        rel: Rel,
        table: &Arc<Table>,
        columns: &[ColumnId],
        commands: &[Command],
    ) -> Result<Rel> {
        if !self.is_subject_to_policies(table)? {
            return Ok(rel);
        }
        if self.context.catalog.rechecks_policies && commands == [Command::Select] {
            return self.behind_rechecked_policies(rel, table, columns);
        }
        let conditions = commands.iter().map(|command| self.policies(table, columns, *command, false));
        Ok(rel.filter(conditions.collect::<Result<_>>()?).then(Node::Barrier))
    }

    /// What the policies of a table demand of a row that a command writes, or that it comes upon if that is `None`, and that must be
    /// there for the commands `seen_by`. Answers the columns of the row and the condition, unless there is no such demand.
    pub fn row_check(
        &mut self,
        table: &Arc<Table>,
        hierarchy: Option<&Hierarchy>,
        written_by: Option<Command>,
        seen_by: &[Command],
    ) -> Result<Option<(Vec<ColumnId>, Expr)>> {
        if !self.is_subject_to_policies(table)? {
            return Ok(None);
        }
        let columns = self.row_with_locator(table, hierarchy);
        let commands = written_by
            .map(|command| (command, true))
            .into_iter()
            .chain(seen_by.iter().map(|command| (*command, false)));
        let conditions = commands.map(|(command, is_written)| self.policies(table, &columns, command, is_written));
        let condition = Expr::connect(Op::And, conditions.collect::<Result<_>>()?);
        Ok(Some((columns, condition)))
    }

    /// New columns for a row of a table.
    pub fn row_of(&mut self, table: &Arc<Table>) -> Vec<ColumnId> {
        let column = |(position, column): (usize, &sql_catalog::ColumnDescriptor)| {
            let id = self.new_column(column.full_type());
            self.exprs.columns[id].origin = Some((table.clone(), position));
            id
        };
        table.columns.iter().enumerate().map(column).collect()
    }

    /// Whether policies decide which rows of a table are there.
    ///
    /// # Errors
    /// 42501 if they do, and the session has said that they must not.
    pub fn is_subject_to_policies(&self, table: &Table) -> Result<bool> {
        let is_subject = self.exprs.rights.is_checked && self.exprs.rights.roles.is_subject_to_policies(table);
        if is_subject && self.context.session.settings.changed("row_security") == Some("off") {
            return Err(SqlError::denied(format!(
                "query would be affected by row-level security policy for table \"{}\"",
                table.name
            )));
        }
        Ok(is_subject)
    }

    /// One of the permissive policies for a command, and all the restrictive ones.
    pub(super) fn policies(
        &mut self,
        table: &Arc<Table>,
        columns: &[ColumnId],
        command: Command,
        is_written: bool,
    ) -> Result<Expr> {
        // A policy for writing may read its own table, under a policy that does not.
        if self.exprs.views.times_within(table.id) > 1 {
            let message = format!("infinite recursion detected in policy for relation \"{}\"", table.name);
            return fail(code::INVALID_OBJECT_DEFINITION, message);
        }
        let (mut permissive, mut all) = (Vec::new(), Vec::new());
        for policy in
            table.row_security.policies.iter().filter(|policy| policy.command.is_none_or(|own| own == command))
        {
            let condition = policy.check.as_ref().filter(|_| is_written).or(policy.using.as_ref());
            if let Some(condition) =
                condition.filter(|_| policy.roles.iter().any(|role| self.exprs.rights.roles.is_among(*role)))
            {
                let bound = self.kept_condition(table, condition, &[(&table.name, columns)], Clause::Row("POLICY"));
                let bound = bound.map_err(|error| self.deny_newer_policy(table, condition).unwrap_or(error))?;
                if policy.is_permissive { permissive.push(bound) } else { all.push(bound) }
            }
        }
        all.insert(0, Expr::connect(Op::Or, permissive));
        Ok(Expr::connect(Op::And, all))
    }

    /// For a table's stored expressions, which are also bound by statements that do not evaluate them.
    /// `require_table_functions` checks them for those that do.
    #[must_use]
    pub fn without_function_checks(mut self) -> Self {
        self.exprs.rights.checks_functions = false;
        self
    }

    /// Requires EXECUTE on the built-in functions in a table's generated columns, indexes and checks.
    pub(crate) fn require_table_functions(context: FunctionContext<'_>, table: &Arc<Table>) -> Result<()> {
        if !has_changed_acls(context) {
            return Ok(());
        }

        let session = &*context.session.in_default_style();
        let mut binder = Binder::new(FunctionContext { session, ..context }, "", &[]).for_stored_text();
        binder.add_table(table)?;

        // An index that calls user functions is computed as its owner.
        let columns = table.columns.iter().filter(|column| column.function_settings.is_empty());
        let computed = columns.filter(|column| !table.is_of_invalid_index(column)).flat_map(|column| &column.generated);
        for expression in computed.chain(table.checks.iter().map(|check| &check.expression)) {
            binder.stored(expression)?;
        }
        Ok(())
    }
}
