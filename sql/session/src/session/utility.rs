//! Statements that are executed as they are read: SET and SHOW, PREPARE and EXECUTE, DDL, EXPLAIN.

pub(super) mod backup;
pub(super) mod batch;
mod bottlenecks;
mod changefeeds;
mod cluster;
mod connections;
mod create_as;
mod execute_arguments;
pub(super) mod explain;
mod explain_logical;
mod jobs;
mod maintenance;
mod rights;
mod schedules;
mod sessions;
mod show;
mod show_traces;
mod unavailable;

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::{find_type, normalize};
use sql_context::Column;
use sql_error::{RetryScope, SqlError, code};
use sql_parser::{Execute, Set, Statement, StatementKind};
use sql_schema::{dotted_name, setting_text, setting_value};
use sql_types::{Datum, PgType};
use sqlparser::ast;

use super::conflict::of_whole_transaction;
use super::plan::{Purpose, is_missing};
use super::row_limit::RowLimit;
use super::{Outcome, Prepared, Session};

/// What the rows of a utility statement consist of; `None` when it has none.
pub(super) fn columns(statement: &Statement) -> Option<Arc<[Column]>> {
    match &**statement.kind {
        StatementKind::ShowSetting { .. }
        | StatementKind::ShowObjects { .. }
        | StatementKind::ShowRanges { .. }
        | StatementKind::ShowNodes => show::columns(&statement.kind),
        StatementKind::Backup(about_backups) => Some(backup::columns(about_backups)),
        StatementKind::Batch(syntax) => Some(backup::job_columns(syntax.is_detached)),
        StatementKind::Changefeed(syntax) => Some(changefeeds::columns(syntax)),
        StatementKind::Explain(explain) => explain::options(explain).ok().map(explain::columns),
        StatementKind::Sessions(about_sessions) => sessions::columns(*about_sessions),
        StatementKind::Jobs(about_jobs) => jobs::columns(about_jobs.action),
        StatementKind::Schedule(syntax) => schedules::columns(syntax),
        StatementKind::Connection(syntax) => connections::columns(syntax),
        kind => cluster::columns(kind),
    }
}

impl Session {
    /// Executes a statement that has no plan.
    pub(super) fn run_utility<'a>(
        &'a mut self,
        statement: &'a Statement,
        types: &'a [PgType],
        params: &'a Arc<[Datum]>,
    ) -> BoxFuture<'a, Result<Outcome, SqlError>> {
        // With its type erased, DDL is checked and compiled once, instead of in each calling crate.
        Box::pin(self.dispatch_utility(statement, types, params))
    }

    async fn dispatch_utility(
        &mut self,
        statement: &Statement,
        types: &[PgType],
        params: &Arc<[Datum]>,
    ) -> Result<Outcome, SqlError> {
        let properties = statement.properties();
        if properties.is_audited && !sql_schema::is_private_ddl(&statement.kind, &self.catalog(), &self.view()) {
            self.audit.log_statement(self.settings.base(), statement);
        }
        properties.right.map_or(Ok(()), |right| rights::require(self, right))?;
        match &**statement.kind {
            StatementKind::Empty => Ok(Outcome::Empty),
            StatementKind::Do { body } => sql_routine::run_do(self, body).await.and(done("DO")),
            StatementKind::Login => Box::pin(super::event_triggers::run_login(self)).await.and(Ok(Outcome::Empty)),
            StatementKind::SetTransactionTime { .. } => done("SET"),
            StatementKind::Analyze { is_vacuum, is_analyze, tables, skips_locked } => {
                Box::pin(self.analyze(tables, (*is_vacuum, *is_analyze), *skips_locked)).await
            }
            StatementKind::Maintenance { tag, why, objects } => {
                Box::pin(self.maintain(tag, why, objects)).await.and(done(*tag))
            }
            StatementKind::SetConstraints { names, are_deferred } => self.set_constraints(names, *are_deferred).await,
            StatementKind::Table(_)
            | StatementKind::Type(_)
            | StatementKind::CreateSchema { .. }
            | StatementKind::Object(_) => self.run_ddl(statement, types, params).await,
            StatementKind::Backup(about_backups) => Box::pin(backup::run(self, statement, about_backups, params)).await,
            StatementKind::Batch(syntax) => Box::pin(batch::run(self, statement, syntax, types, params)).await,
            StatementKind::Changefeed(syntax) => Box::pin(changefeeds::run(self, statement, syntax, params)).await,
            StatementKind::Cursor(about_cursor) => self.use_cursor(about_cursor).await,
            StatementKind::Jobs(about_jobs) => Box::pin(jobs::run(self, statement, about_jobs, params)).await,
            StatementKind::Schedule(syntax) => Box::pin(schedules::run(self, statement, syntax, params)).await,
            StatementKind::Connection(syntax) => Box::pin(connections::run(self, statement, syntax, params)).await,
            StatementKind::Channel(about_channel) => self.run_channel_statement(about_channel),
            StatementKind::Sessions(about_sessions) => Box::pin(self.run_sessions_statement(*about_sessions)).await,
            StatementKind::Set { set, is_local } => self.set(set, *is_local),
            StatementKind::Prepare { name, data_types, statement: inner } => {
                self.run_prepare(name, data_types, statement.inner(inner.clone())).await
            }
            StatementKind::Execute(Execute { name, arguments, into }) => {
                let prepared = self.prepared(&normalize(name))?;
                let params = Box::pin(self.execute_arguments(statement, &prepared, arguments)).await?;
                match into {
                    Some(into) => {
                        let creation = create_as::of_prepared(&prepared.statement, into)?;
                        Box::pin(create_as::run(
                            self,
                            statement,
                            &prepared.statement,
                            creation,
                            &prepared.given,
                            &params.into(),
                        ))
                        .await
                    }
                    None => Box::pin(self.run_nested(&prepared, params)).await,
                }
            }
            StatementKind::Deallocate { name } => self.deallocate(name.as_ref()),
            StatementKind::Explain(explain) => Box::pin(self.explain(statement, explain, params)).await,
            StatementKind::Copy(copy) => Box::pin(self.copy(statement, copy)).await,
            StatementKind::Sql(sql) => self.run_sql_utility(statement, sql, params).await,
            kind @ (StatementKind::ShowSetting { .. }
            | StatementKind::ShowObjects { .. }
            | StatementKind::ShowRanges { .. }
            | StatementKind::ShowNodes) => self.show(kind).await,
            _ => Box::pin(self.run_cluster_statement(statement, params)).await,
        }
    }

    async fn run_discard(&mut self, what: &ast::DiscardObject) -> Result<Outcome, SqlError> {
        if matches!(what, ast::DiscardObject::ALL) {
            if self.open.explicit {
                let message = "DISCARD ALL cannot run inside a transaction block";
                return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message));
            }
            self.set_setting("session_authorization", None, false)?;
            self.set_setting("role", None, false)?;
            self.settings.reset_all(&mut self.parameter_changes)?;
            self.close_all_prepared();
            self.discard_channels()?;
            self.advisory_locks.unlock_all().await?;
            self.close_all_cursors();
        }
        if matches!(what, ast::DiscardObject::ALL | ast::DiscardObject::SEQUENCES) {
            self.sequences.discard();
        }
        if self.temporary.is_some() && matches!(what, ast::DiscardObject::ALL | ast::DiscardObject::TEMP) {
            let schema = self.view().temporary_schema.clone();
            Box::pin(sql_schema::drop_temporary_schema(&mut self.ddl(), &schema))
                .await
                .map_err(of_whole_transaction)?;
            // From here on the transaction cannot be begun anew behind the client's back.
            self.open.statements += 1;
        }
        done(format!("DISCARD {what}"))
    }

    async fn run_sql_utility(
        &mut self,
        statement: &Statement,
        sql: &ast::Statement,
        params: &Arc<[Datum]>,
    ) -> Result<Outcome, SqlError> {
        match sql {
            ast::Statement::Reset(reset) => {
                match &reset.reset {
                    ast::Reset::ALL => self.settings.reset_all(&mut self.parameter_changes)?,
                    ast::Reset::ConfigurationParameter(name) => self.set_setting(&dotted_name(name), None, false)?,
                }
                done("RESET")
            }
            ast::Statement::Discard { object_type } => self.run_discard(object_type).await,
            ast::Statement::Lock(lock) => {
                if !self.is_in_implicit_block {
                    self.require_block("LOCK TABLE")?;
                }
                done(Box::pin(sql_schema::lock_tables(&mut self.ddl(), lock)).await?)
            }
            _ => self.run_ddl(statement, &[], params).await,
        }
    }

    async fn run_ddl(
        &mut self,
        statement: &Statement,
        types: &[PgType],
        params: &Arc<[Datum]>,
    ) -> Result<Outcome, SqlError> {
        let catalog = self.catalog();
        let result = {
            let mut ddl = self.ddl_with_params(types);
            Box::pin(sql_schema::execute(&mut ddl, statement, params)).await
        };
        let error = match result {
            Ok(tag) => return done(tag),
            Err(error) => error,
        };

        // DDL on temporary objects runs without first looking for a newer catalog.
        if is_missing(&error)
            && !self.calls.is_within()
            && sql_schema::is_private_ddl(&statement.kind, &catalog, &self.view())
        {
            self.shared.manager.refresh().await?;
            if self.shared.manager.version() > catalog.version {
                return Err(error.retrying(RetryScope::Statement));
            }
        }
        Err(error)
    }

    async fn run_prepare(
        &mut self,
        name: &ast::Ident,
        types: &[ast::DataType],
        inner: Statement,
    ) -> Result<Outcome, SqlError> {
        let sql_execute::Running { catalog, view, .. } = self.running(Arc::from([]));
        let given = types
            .iter()
            .map(|ty| find_type(&catalog, &view, ty).map(|ty| Some(ty.declared())))
            .collect::<Result<Vec<_>, _>>()?;

        let planned = self.plan_to_prepare(&inner, &given, Purpose::Prepared).await?;
        if self.open.explicit && self.open.as_of.is_none() {
            self.locker().0.use_tables(&planned.tables, &planned.row_modes).await?;
        }
        let mut prepared = Prepared::new(inner, planned);
        prepared.is_from_sql = true;
        self.store_prepared(&normalize(name), Arc::new(prepared))?;
        done("PREPARE")
    }

    fn deallocate(&mut self, name: Option<&ast::Ident>) -> Result<Outcome, SqlError> {
        let Some(name) = name.map(normalize) else {
            self.close_all_prepared();
            return done("DEALLOCATE ALL");
        };

        self.prepared(&name)?;
        self.close_prepared(&name);
        done("DEALLOCATE")
    }

    fn set(&mut self, set: &Set, is_local: bool) -> Result<Outcome, SqlError> {
        match set {
            Set::Setting { name, values } => {
                let name = dotted_name(name);
                let value = values.as_ref().map(|values| setting_value(&name, values)).transpose()?;
                if !self.set_mode(&name, value.as_deref())? {
                    self.set_setting(&name, value.as_deref(), is_local)?;
                }
            }
            Set::TimeZone(value) => {
                let value = value.as_ref().map(|value| setting_text(value, "timezone"));
                let value = value.filter(|value| !matches!(&*value.to_ascii_lowercase(), "local" | "default"));
                self.settings.set("TimeZone", value.as_deref(), is_local, &mut self.parameter_changes)?;
            }
            Set::Transaction(modes) => self.set_modes(modes)?,
            Set::SessionCharacteristics(modes) => self.set_default_modes(modes)?,
            Set::Role(role) => {
                let role = role.as_ref().map_or_else(|| "none".to_owned(), normalize);
                self.set_setting("role", Some(&role), is_local)?;
            }
            Set::SessionAuthorization(user) => {
                self.set_setting("session_authorization", user.as_ref().map(normalize).as_deref(), is_local)?;
            }
        }

        self.hold_settings()?;
        done("SET")
    }

    /// The rows of a query that is part of the statement in hand.
    pub(crate) async fn query_rows(
        &mut self,
        statement: &Statement,
    ) -> Result<(Arc<[Column]>, sql_execute::RowStream), SqlError> {
        self.handle().await?;
        let planned = self.plan_to_run(statement, &[]).await?;
        self.use_planned(&planned).await?;
        match self.run(&planned, statement, &Arc::from([])).await? {
            Outcome::Rows { columns, rows, .. } => Ok((columns, rows)),
            _ => Err(SqlError::unsupported("a statement that returns no rows in this place")),
        }
    }

    /// Executes a prepared statement as part of the one in hand.
    async fn run_nested(&mut self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Result<Outcome, SqlError> {
        let planned = self.plan_to_execute(prepared, &params).await?;
        self.use_planned(&planned).await?;

        // The rows may stream from a portal while later statements run.
        let may_stream = self.open.explicit && !self.calls.is_within() && planned.only_reads();
        let limit = if may_stream { RowLimit::Resumable(usize::MAX) } else { RowLimit::None };
        let _immediate_checks = self.check_at_once_unless_plain(&planned);
        self.run_limited(&planned, &prepared.statement, &params.into(), limit).await
    }
}

/// A statement that has nothing to return.
pub(crate) fn done(tag: impl Into<String>) -> Result<Outcome, SqlError> {
    Ok(Outcome::Command { tag: tag.into() })
}
