//! SET CONSTRAINTS, and the checks that a transaction has put off until its commit.

use std::sync::Arc;

use futures::future::BoxFuture;
use shortcuts::Shortcut;
use sql_bind::name_parts;
use sql_context::names::unaliased_schema;
use sql_context::{CancelToken, Deadline};
use sql_error::{RetryScope, SqlError, code};
use sql_execute::Running;
use sql_execute::dml::constraints::{check_deferred, fire_deferred};
use sql_execute::dml::recheck::CommitChecks;
use sql_execute::postponed::CheckScope;
use sql_parser::Statement;
use sqlparser::ast::ObjectName;

use super::conflict::of_whole_transaction;
use super::plan::Planned;
use super::undo::AttemptMark;
use super::{Outcome, Session, done};
use crate::shared::Shared;

/// How often the checks before a commit are begun anew because what they have read has changed meanwhile.
const CHECK_ATTEMPTS: u32 = 16;

impl Session {
    pub(super) async fn set_constraints(
        &mut self,
        names: &[ObjectName],
        are_deferred: bool,
    ) -> Result<Outcome, SqlError> {
        if !self.is_in_block() && !self.is_in_implicit_block {
            let message = "SET CONSTRAINTS can only be used in transaction blocks";
            self.warning(SqlError::new(code::NO_ACTIVE_SQL_TRANSACTION, message));
        }
        let (running, mut constraints) = (self.running(Arc::from([])), Vec::new());
        for name in names {
            constraints.append(&mut constraints_named(&running, name, are_deferred)?);
        }
        self.deferred.set_mode(&constraints, are_deferred);
        if !are_deferred {
            self.cover_deferred_checks().await?;
            self.check_deferred(false).await?;
        }
        done("SET CONSTRAINTS")
    }

    /// Lets a transaction's only statement leave its uniqueness checks to the commit, unless it has a deadline. A commit cannot
    /// be abandoned, so an insert whose range had stopped answering would outlast that.
    pub(super) fn postpone_checks(
        &self,
        planned: &Planned,
        statement: &Statement,
        deadline: &Deadline,
    ) -> Option<CheckScope> {
        // These two decide when they know their plan, by `Session::check_at_once_unless_plain`.
        let runs_another = statement.as_explain().is_some() || statement.executed_name().is_some();
        let may_postpone = (planned.is_plain_write() || runs_another)
            && !deadline.is_set()
            && Shortcut::ConditionalCommit.is_enabled();
        may_postpone.then(|| self.deferred.postponed.open_until_commit())
    }

    /// Suspends [`Session::postpone_checks`] while EXPLAIN or EXECUTE runs a plan that it does not apply to.
    pub(super) fn check_at_once_unless_plain(&self, planned: &Planned) -> Option<CheckScope> {
        let postponed = &self.deferred.postponed;
        (postponed.lasts_until_commit() && !planned.is_plain_write()).then(|| postponed.pause())
    }

    /// Runs the postponed checks of a statement, unless its commit follows directly.
    pub(super) async fn settle_checks(
        &mut self,
        checks: CheckScope,
        result: Result<Outcome, SqlError>,
        cancel: &CancelToken,
        deadline: &mut Deadline,
    ) -> Result<Outcome, SqlError> {
        let has_checks = self.open.handle.as_ref().is_some_and(|own| own.transaction.oldest_assumption().is_some());
        if !has_checks || (result.as_ref().is_ok_and(Outcome::is_complete) && self.commits_directly()) {
            return result;
        }
        deadline.hold(cancel, Box::pin(checks.close(result))).await
    }

    /// Deferred checks use the last statement's catalog, which may have newer indexes than their own statements had.
    async fn cover_deferred_checks(&mut self) -> Result<(), SqlError> {
        let Some(handle) = self.open.handle.as_mut().filter(|_| !self.deferred.is_empty()) else { return Ok(()) };
        let used = Vec::from_iter(handle.pin.noted().iter().map(|(table, _)| *table));
        handle.pin.cover_tables(&handle.transaction, &used, false).await
    }

    /// The token that stops [`Session::before_commit`]. Deferred work may run user code, or wait for a lock.
    pub(super) fn commit_cancel_token(&self) -> CancelToken {
        let running = self.activity.state.lock().running.clone();
        running.filter(|_| !self.deferred.is_empty()).unwrap_or_default()
    }

    /// Fires the due triggers, and then checks the due constraints. An exclusion constraint may call user functions.
    async fn check_deferred(&mut self, is_commit: bool) -> Result<(), SqlError> {
        if self.deferred.has_pending_triggers(|_| true) {
            // The triggers would run with the privileges of the operation's role.
            self.settings.refuse_if_restricted("fire deferred trigger")?;
            self.read_cursors_ahead(|_| true).await?;
            let running = Running { routines: Some(Arc::default()), ..self.running(Arc::from([])) };
            running.transaction.set_non_blocking(false);
            sql_routine::serve(self, running.routines.clone(), &[], Box::pin(fire_deferred(&running, is_commit)))
                .await?;
            self.cover_deferred_checks().await?;
        }

        let running = Running { routines: Some(Arc::default()), ..self.running(Arc::from([])) };
        sql_routine::serve(self, running.routines.clone(), &[], Box::pin(check_deferred(&running, is_commit))).await
    }

    /// What is left to do before the open transaction commits, as one more statement of it.
    pub(super) fn before_commit(&mut self) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(self.finish_deferred_work())
    }

    async fn finish_deferred_work(&mut self) -> Result<(), SqlError> {
        self.advisory_locks.check_still_held()?;
        let running = self.running(Arc::from([]));
        if self.may_have_lost_table_locks() {
            // A commit beyond the lease verifies the locks.
            running.transaction.refresh_to_now().await.map_err(|error| of_whole_transaction(error.into()))?;
        }

        running.transaction.statement();
        self.cover_deferred_checks().await.map_err(of_whole_transaction)?;

        let session_mark = AttemptMark::of(self);
        let mut attempt = 0;
        loop {
            attempt += 1;
            let mark = running.transaction.statement();
            match self.check_deferred(true).await {
                Err(error) if error.retry == RetryScope::Statement && attempt < CHECK_ATTEMPTS => {
                    if !Box::pin(session_mark.undo(self)).await {
                        return Err(of_whole_transaction(error));
                    }
                    super::conflict_counts::count_retried(self, &error);
                    running.transaction.rewind(mark)?;
                }
                Err(error) => return Err(of_whole_transaction(error)),
                Ok(()) => break,
            }
        }

        if self.has_commit_actions {
            sql_schema::act_on_commit(&mut self.ddl()).await.map_err(of_whole_transaction)?;
        }
        if self.origin.is_some() {
            Box::pin(super::origins::before_commit(self)).await.map_err(of_whole_transaction)?;
        }
        sql_schema::prepare_temporary_commit(&mut self.ddl()).await.map_err(of_whole_transaction)
    }
}

/// Lets the open transaction's commit repeat its checks, for as long as the result lives.
pub(super) fn commit_checks(session: &Session) -> Option<Arc<CommitChecks>> {
    (session.open.handle.is_some() && session.deferred.has_logged_checks()).then(|| {
        let sessions = Shared::detached_sessions(Arc::downgrade(&session.shared));
        CommitChecks::attach(session.running(Arc::from([])), sessions)
    })
}

/// The OIDs of all constraints of a name in the first schema that has one.
fn constraints_named(running: &Running, name: &ObjectName, are_deferred: bool) -> Result<Vec<u32>, SqlError> {
    let (Running { catalog, view, .. }, mut parts) = (running, name_parts(name)?);
    catalog.check_database_qualifier(view.database_id, &parts)?;
    catalog.require_qualifier_usage(view, &parts)?;
    let name = parts.pop().unwrap_or_default();
    let path = parts.pop().map_or_else(|| catalog.usable_path(view), |schema| vec![schema]);
    for schema in
        path.iter().filter_map(|name| catalog.schema(view.database_id, unaliased_schema(name, &view.search_path)))
    {
        let tables = catalog.contents_of(schema.id).filter_map(|id| catalog.table(id));
        let found = Vec::from_iter(tables.filter_map(|table| {
            table.constraints().find(|(_, own, _)| *own == name).map(|(id, _, when)| (table, id, when))
        }));
        if are_deferred && found.iter().any(|(.., when)| when.is_immediate()) {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("constraint \"{name}\" is not deferrable")));
        }
        if !found.is_empty() {
            return Ok(found
                .into_iter()
                .flat_map(|(table, id, _)| catalog.constraint_with_copies(table, id))
                .collect());
        }
    }
    Err(SqlError::new(code::UNDEFINED_OBJECT, format!("constraint \"{name}\" does not exist")))
}
