//! COPY: which table or query it is about, and where its rows go.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use sql_bind::dml::{copy_condition, find_column, load_target, lock_referenced};
use sql_bind::{Binder, find_table, name_parts, normalize};
use sql_catalog::{Command, Privileges, RelationRef, Table};
use sql_context::{CancelToken, Column, Deadline};
use sql_error::stack::{KEPT_LEVELS_MAX, contained_async, with_room};
use sql_error::{SqlError, code};
use sql_execute::copy::{CopyIn, CopyOptions, CopyStream};
use sql_execute::dml::bulk_load::BulkLoad;
use sql_execute::routines::Routines;
use sql_execute::{RowStream, Running};
use sql_parser::dml::Preparable;
use sql_parser::{CopySource, CopyStatement, Statement, select_from};
use sql_routine::Host;
use sqlparser::ast::{self, CopyTarget};

use super::{Outcome, Session};

impl Session {
    /// Begins a COPY.
    pub(super) async fn copy(&mut self, statement: &Statement, copy: &CopyStatement) -> Result<Outcome, SqlError> {
        let CopyStatement { source, is_output: to, target, options: written, condition } = copy;
        if !matches!(target, CopyTarget::Stdin | CopyTarget::Stdout) {
            return Err(SqlError::unsupported("COPY from and to files of the server"));
        }
        let options = CopyOptions::read(written, *to)?;
        if let CopySource::Table { name, .. } = source {
            self.check_copied(name, *to)?;
        }
        if *to {
            let (columns, rows) = self.copied_rows(statement, source).await?;
            let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
            let options = options.for_columns(&names, written)?;
            return Ok(Outcome::CopyOut {
                columns: columns.len(),
                data: CopyStream::new(rows, columns, self.view(), options),
            });
        }
        let CopySource::Table { name, columns } = source else {
            return Err(SqlError::syntax("COPY FROM needs a table"));
        };
        let running = self.running(Arc::from([]));
        let (table, used, key_locks) = {
            let mut binder = Binder::new(running.functions(), "", &[]);
            let table = load_target(name, columns.len(), &mut binder)?.table().clone();
            lock_referenced(&table, &mut binder);
            (table, Vec::from_iter(binder.tables), Vec::from_iter(binder.key_locks))
        };
        self.use_tables(&used, &key_locks).await?;
        let targets = targets(&table, columns)?;
        let names: Vec<&str> = targets.iter().map(|at| &*table.columns[*at].name).collect();
        let options = options.for_columns(&names, written)?;
        check_may_copy(&running, &table, &targets)?;

        let mut calls_routines =
            used.iter().filter_map(|id| running.catalog.table(*id)).any(|table| table.calls_routines());
        let condition = with_room(KEPT_LEVELS_MAX, || {
            let mut binder = Binder::of_statement(running.functions(), statement, &[]);
            let condition = condition.as_ref().map(|condition| copy_condition(&table, condition, &mut binder));
            calls_routines |= binder.exprs.calls_routines;
            condition.transpose()
        })?;

        let may_load = !calls_routines && self.may_load(&table);
        let load = if may_load { BulkLoad::begin(&table, &running).await? } else { None };
        let running = Running { routines: calls_routines.then(Arc::default), ..self.running(Arc::from([])) };
        Ok(Outcome::CopyIn(Box::new(CopyIn::new(running, table, targets, options, load)?.only_where(condition))))
    }

    /// Gives COPY FROM more data, cut anywhere.
    ///
    /// # Errors
    /// What parsing or writing the rows meets, or the routines that it calls.
    pub async fn write_copy(&mut self, copy: &mut CopyIn, data: Bytes, cancel: &CancelToken) -> Result<(), SqlError> {
        let written = self.write_copy_data(copy, data, cancel).await;
        self.report_skipped(copy).and(written)
    }

    /// Queues the notices about skipped rows. They count against the session's memory until they are sent.
    fn report_skipped(&mut self, copy: &mut CopyIn) -> Result<(), SqlError> {
        copy.take_notices().into_iter().try_for_each(|notice| self.send_notice("NOTICE", notice))
    }

    async fn write_copy_data(&mut self, copy: &mut CopyIn, data: Bytes, cancel: &CancelToken) -> Result<(), SqlError> {
        let (table, mut deadline) = (copy.table().clone(), copy.deadline());
        self.serve_copy((copy.routines(), table.id), &mut deadline, cancel, copy.write(data)).await?;
        if !copy.has_grown_large() {
            return Ok(());
        }
        let go_on = Box::pin(async {
            let staged = sql_schema::stage(&mut self.ddl(), &table).await?;
            copy.go_on(staged).await
        });
        deadline.hold(cancel, contained_async(0, go_on)).await
    }

    /// It has all its data. Returns the command tag; the statement is then ended by [`Session::sync`].
    ///
    /// # Errors
    /// As [`Session::write_copy`].
    pub async fn finish_copy(&mut self, mut copy: CopyIn, cancel: &CancelToken) -> Result<String, SqlError> {
        let (table, is_staged, mut deadline) = (copy.table().clone(), copy.is_staged(), copy.deadline());
        let tag = self.serve_copy((copy.routines(), table.id), &mut deadline, cancel, copy.finish()).await;
        let tag = self.report_skipped(&mut copy).and(tag)?;
        drop(copy);
        if is_staged {
            self.adopt_catalog()?;
            let mut ddl = self.ddl();
            deadline.hold(cancel, contained_async(0, Box::pin(sql_schema::end_staging(&mut ddl, &table)))).await?;
        }
        Ok(tag)
    }

    /// Does a part of COPY FROM, and executes the routines that it calls as it writes to a table.
    async fn serve_copy<T>(
        &mut self,
        (routines, table): (Option<Arc<Routines>>, u32),
        deadline: &mut Deadline,
        cancel: &CancelToken,
        work: impl Future<Output = Result<T, SqlError>>,
    ) -> Result<T, SqlError> {
        if routines.is_none() {
            return deadline.hold(cancel, pin!(work)).await;
        }
        deadline
            .hold(cancel, contained_async(0, Box::pin(sql_routine::serve(self, routines, &[table], Box::pin(work)))))
            .await
    }

    /// Refuses a relation that is no table. One that is not there is left to whoever looks for it next.
    fn check_copied(&self, name: &ast::ObjectName, is_source: bool) -> Result<(), SqlError> {
        let (running, parts) = (self.running(Arc::from([])), name_parts(name)?);
        let (catalog, view, parts) =
            (&running.catalog, &running.view, Vec::from_iter(parts.iter().map(String::as_str)));
        let kind = match catalog.resolve_for(view, &parts) {
            Err(error) if !is_source && error.code == code::INVALID_SCHEMA_NAME => return Err(error),
            Ok(Some(RelationRef::Sequence(_))) => "sequence",
            Ok(Some(RelationRef::Table(id)))
                if !is_source
                    && catalog
                        .table(id)
                        .is_some_and(|view| view.is_plain_view() && view.has_instead_of(Command::Insert)) =>
            {
                return Ok(());
            }
            Ok(Some(RelationRef::Table(id)))
                if is_source && catalog.table(id).is_some_and(|table| table.is_partitioned()) =>
            {
                "partitioned table"
            }
            Ok(Some(RelationRef::Table(id)))
                if let Some(table) = catalog.table(id)
                    && let Some(query) = &table.view =>
            {
                match is_source && !table.is_plain_view() {
                    true if query.is_populated => return Ok(()),
                    true => return Err(unpopulated(table)),
                    false => table.kind().name(),
                }
            }
            _ => return Ok(()),
        };
        let (way, name) = (if is_source { "from" } else { "to" }, parts.last().copied().unwrap_or_default());
        let error = SqlError::new(code::WRONG_OBJECT_TYPE, format!("cannot copy {way} {kind} \"{name}\""));
        Err(if is_source && kind != "sequence" { error.hint("Try the COPY (SELECT ...) TO variant.") } else { error })
    }

    /// The columns of a table that COPY FROM would take back; none, for all, of anything else.
    fn copied_columns(&self, name: &ast::ObjectName) -> Result<Vec<ast::Ident>, SqlError> {
        let running = self.running(Arc::from([]));
        let Ok(table) = find_table(&running.catalog, &running.view, &name_parts(name)?) else { return Ok(Vec::new()) };
        let stored = table.columns.iter().filter(|column| !column.hidden && column.generated.is_none());
        Ok(stored.map(|column| ast::Ident::with_quote('"', &column.name)).collect())
    }

    async fn copied_rows(
        &mut self,
        statement: &Statement,
        source: &CopySource,
    ) -> Result<(Arc<[Column]>, RowStream), SqlError> {
        let query = match source {
            CopySource::Query(query) => query.clone(),
            CopySource::Table { name, columns } if columns.is_empty() => {
                Preparable::Query(select_from(name.clone(), true, &self.copied_columns(name)?))
            }
            CopySource::Table { name, columns } => Preparable::Query(select_from(name.clone(), true, columns)),
        };
        Box::pin(self.query_rows(&statement.inner(query))).await
    }
}

fn unpopulated(view: &Table) -> SqlError {
    let message = format!("cannot copy from unpopulated materialized view \"{}\"", view.name);
    SqlError::new(code::FEATURE_NOT_SUPPORTED, message).hint("Use the REFRESH MATERIALIZED VIEW command.")
}

/// The positions of the columns that COPY FROM names; of all that it can fill, if it names none.
fn targets(table: &Table, columns: &[ast::Ident]) -> Result<Vec<usize>, SqlError> {
    let mut targets = Vec::new();
    for column in columns {
        let position = find_column(table, &normalize(column))?;
        if targets.contains(&position) {
            return Err(SqlError::new(
                code::DUPLICATE_COLUMN,
                format!("column \"{}\" specified more than once", normalize(column)),
            ));
        }
        if table.columns[position].generated.is_some() {
            let message = format!("column \"{}\" is a generated column", normalize(column));
            return Err(SqlError::new(code::INVALID_COLUMN_REFERENCE, message)
                .detail("Generated columns cannot be used in COPY."));
        }
        targets.push(position);
    }
    if targets.is_empty() {
        targets.extend(table.visible_positions.iter().filter(|at| table.columns[**at].generated.is_none()));
    }
    Ok(targets)
}

/// Refuses COPY FROM to whoever may not insert into the columns in these positions, or only such rows as policies allow.
fn check_may_copy(running: &Running, table: &Table, targets: &[usize]) -> Result<(), SqlError> {
    let binder = Binder::new(running.functions(), "", &[]);
    binder.roles().require_on_columns(table, targets, Privileges::INSERT)?;
    if binder.is_subject_to_policies(table)? {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "COPY FROM not supported with row-level security")
            .hint("Use INSERT statements instead."));
    }
    Ok(())
}
