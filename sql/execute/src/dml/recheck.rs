//! Repeats a transaction's constraint checks at its commit timestamp, after others have written to what they read.
//!
//! Unrelated writes then cost only time, and a violation that no lock has prevented is reported as such. The commit keeps
//! its 40001 where the violation is not the true outcome: a referential action or ON CONFLICT would have handled the row.
//!
//! If the logged keys were lost, or DDL has made them meaningless, every row of their table is checked instead.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_catalog::{Catalog, Table};
use sql_context::Row;
use sql_context::memory::PIECE_BYTES;
use sql_error::{RetryScope, SqlError, code};
use sql_storage::unpack;
use sql_types::{Datum, PgType};
use txn::{KeyValue, Recheck, ScanRequest, Transaction};

use super::constraints::first_conflict;
use super::foreign_key::ForeignKey;
use super::row_change::BATCH_ROWS;
use super::rules::Rules;
use crate::Running;
use crate::codec::decode_row;
use crate::deferred::{Check, CheckLog, Subject};
use crate::detached::{DetachedOptions, DetachedSessions};

/// The checks of a transaction that is about to commit. They can be repeated until this is dropped.
pub struct CommitChecks {
    running: Running,
    log: CheckLog,
    /// For the functions of indexes. The transaction's own session is busy with the commit.
    sessions: Arc<dyn DetachedSessions>,
    /// The error to report in place of the commit's 40001.
    failure: Mutex<Option<SqlError>>,
}

impl CommitChecks {
    /// Hands the logged checks to their transaction. REQUIRES: it writes no more rows.
    pub fn attach(running: Running, sessions: Arc<dyn DetachedSessions>) -> Arc<Self> {
        let log = std::mem::take(&mut *running.deferred.log.lock());
        let checks = Arc::new(CommitChecks { running, log, sessions, failure: Mutex::new(None) });

        let recheck: Arc<dyn Recheck> = checks.clone();
        checks.running.transaction.set_recheck(Arc::downgrade(&recheck));
        checks
    }

    /// The client's error for a failed commit.
    pub fn explain(checks: Option<&Self>, error: SqlError) -> SqlError {
        let failure = checks.and_then(|checks| checks.failure.lock().take());
        failure.filter(|_| error.code == code::SERIALIZATION_FAILURE).unwrap_or(error)
    }

    /// Fails with the first violation. Returns `false` if only another attempt can tell the outcome.
    async fn repeat(&self, reader: Arc<Transaction>) -> Result<bool, SqlError> {
        let running = Running { transaction: reader, deferred: Arc::default(), ..self.running.clone() };
        let mut without_keys = BTreeSet::from_iter((0..self.log.subjects.len()).filter(|_| self.log.is_lost));

        let mut offset = 0;
        while offset < self.log.mark() {
            for (position, packed) in self.log.page(&mut offset)? {
                let keys = packed.into_iter().map(unpack_key).collect::<Result<Vec<Row>, SqlError>>()?;
                let keys = Vec::from_iter(&keys);

                let (subject, logged_under) = &self.log.subjects[position];
                let holds = match subject.check {
                    Check::Exclusion => self.index_holds(&running, *subject, &keys).boxed().await?,
                    _ => {
                        let Some(key) = unchanged_key(*subject, logged_under, &running.catalog) else {
                            without_keys.insert(position);
                            continue;
                        };
                        foreign_key_holds(&running, &key, subject.check, &keys).boxed().await?
                    }
                };
                if !holds {
                    return Ok(false);
                }
            }
        }

        self.tables_hold(&running, without_keys).boxed().await
    }

    /// Checks all rows for the subjects at these positions of the log.
    async fn tables_hold(&self, running: &Running, positions: BTreeSet<usize>) -> Result<bool, SqlError> {
        let mut subjects = BTreeSet::new();
        for position in positions {
            let (subject, logged_under) = &self.log.subjects[position];
            if subject.check == Check::Exclusion {
                subjects.insert(*subject);
            } else {
                subjects.extend(successors(*subject, logged_under, &running.catalog)?);
            }
        }

        for subject in subjects {
            let Some(table) = running.catalog.table(subject.table) else { continue };
            let mut rest = Some(scan_of(table, subject));
            while let Some(request) = rest {
                let page = running.transaction.scan(&request).await?;
                let holds = match self.rows_hold(running, subject, &page.rows).boxed().await {
                    Err(error) if is_violation(&error) && !is_conclusive(&running.catalog, table, subject) => false,
                    outcome => outcome?,
                };
                if !holds {
                    return Ok(false);
                }
                rest = page.resume.map(|span| request.resumed(span));
            }
        }
        Ok(true)
    }

    async fn rows_hold(&self, running: &Running, subject: Subject, rows: &[KeyValue]) -> Result<bool, SqlError> {
        if subject.check == Check::Exclusion {
            let keys: Vec<Row> = rows.iter().map(|row| vec![Datum::Bytea(row.key.to_vec())]).collect();
            return self.index_holds(running, subject, &Vec::from_iter(&keys)).await;
        }

        let Some(key) = ForeignKey::of(&running.catalog, subject.table, subject.constraint) else { return Ok(false) };
        let mut keys = Vec::<Row>::new();
        for row in rows {
            keys.extend(key.key_of(running, &decode_row(key.table, &row.value)?)?);
        }
        foreign_key_holds(running, &key, subject.check, &Vec::from_iter(&keys)).await
    }

    async fn index_holds(&self, running: &Running, subject: Subject, keys: &[&Row]) -> Result<bool, SqlError> {
        let Some(table) = running.catalog.table(subject.table) else { return Ok(true) };
        let has_expressions = Rules::bind(table, running.functions())?.has_virtual_columns();
        let outcome = if has_expressions || table.shadow().is_some() {
            let options = DetachedOptions {
                transaction: running.transaction.clone(),
                catalog: running.catalog.clone(),
                database_id: running.view.database_id,
                role: table.owner,
                settings: Vec::new(),
            };
            let mut session = self.sessions.open(options).await?;

            // The client's privileges decide whether the error shows the keys.
            let running = Running { view: running.view.clone(), ..session.running() };
            session.serve(table.id, check_index(&running, subject, keys).boxed()).await
        } else {
            check_index(running, subject, keys).await
        };

        let ancestors = running.catalog.partition_ancestors(table);
        let is_upserted = ancestors.into_iter().chain([table]).any(|named| self.log.upserted.contains(&named.id));
        match outcome {
            Err(error) if is_violation(&error) && (is_upserted || error.retry_after_change().is_some()) => Ok(false),
            outcome => outcome.map(|()| true),
        }
    }
}

impl Recheck for CommitChecks {
    fn passes(&self, reader: Arc<Transaction>) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let error = match self.repeat(reader).await {
                Ok(passes) => return passes,
                Err(error) => error,
            };

            *self.failure.lock() = match error.code {
                // A single statement is executed again, since it may have an exception handler.
                _ if is_violation(&error) => Some(error.retrying(RetryScope::Transaction)),
                code::DEADLOCK_DETECTED | code::LOCK_NOT_AVAILABLE => Some(error),
                _ => None,
            };
            false
        })
    }
}

async fn check_index(running: &Running, subject: Subject, keys: &[&Row]) -> Result<(), SqlError> {
    first_conflict(running, subject, keys, false).await?.map_or(Ok(()), |(_, error)| Err(error))
}

/// Whether a violation in any row is the transaction's outcome. It is not if the row may be older than the constraint, or
/// if an action would have changed it.
fn is_conclusive(catalog: &Catalog, table: &Table, subject: Subject) -> bool {
    if subject.check == Check::Exclusion {
        return table.all_indexes().any(|index| index.id == subject.constraint && !index.is_invalid);
    }
    let key = ForeignKey::of(catalog, subject.table, subject.constraint);
    key.is_some_and(|key| !key.descriptor.not_valid && !key.has_actions())
}

/// The rows that a constraint applies to. During a rewrite, it may belong to the table's new form.
fn scan_of(table: &Table, subject: Subject) -> ScanRequest {
    let is_unfinished =
        subject.check == Check::Exclusion && table.all_indexes().all(|index| index.id != subject.constraint);
    let primary = table.shadow().filter(|_| is_unfinished).map_or(&table.primary, |shadow| &shadow.table.primary);
    let (start, end) = table.index_span(primary);

    let max_rows = Shortcut::CheckBatches.batch_rows(BATCH_ROWS) as u64;
    ScanRequest { max_rows, max_bytes: PIECE_BYTES as u64, ..ScanRequest::over(start, end) }
}

/// A logged foreign key, unless DDL has dropped it or changed the types of its columns.
fn unchanged_key<'c>(subject: Subject, logged_under: &Catalog, catalog: &'c Catalog) -> Option<ForeignKey<'c>> {
    let former = ForeignKey::of(logged_under, subject.table, subject.constraint)?;
    ForeignKey::of(catalog, subject.table, subject.constraint).filter(|key| types_of(key) == types_of(&former))
}

/// The foreign keys of stored rows that may rely on the checks of a logged one: itself, its clones and its replacements.
fn successors(subject: Subject, logged_under: &Catalog, catalog: &Catalog) -> Result<Vec<Subject>, SqlError> {
    let former = ForeignKey::of(logged_under, subject.table, subject.constraint);
    let former = former.ok_or_else(|| SqlError::internal("a check was logged for an unknown foreign key"))?;

    let mut found = Vec::new();
    for table in logged_under.ids_with_partitions(subject.table).into_iter().filter_map(|id| catalog.table(id)) {
        for key in table.foreign_keys.iter().filter(|key| key.referenced_table == former.referenced.id) {
            let relies = match ForeignKey::of(logged_under, table.id, key.id) {
                Some(known) => key.id == subject.constraint || known.descriptor.parent.is_some(),
                None => !key.not_valid,
            };
            if relies {
                for leaf in ForeignKey::new(catalog, table, key)?.leaves(catalog)? {
                    found.push(Subject {
                        table: leaf.table.id,
                        constraint: leaf.descriptor.id,
                        check: Check::Reference,
                    });
                }
            }
        }
    }
    Ok(found)
}

async fn foreign_key_holds(
    running: &Running,
    key: &ForeignKey<'_>,
    check: Check,
    keys: &[&Row],
) -> Result<bool, SqlError> {
    // On either side, a violation is a child without a parent.
    let Some(at) = key.first_violated(running, Check::Reference, keys).await? else { return Ok(true) };
    let error = key.violation(running.functions(), check, keys[at]);
    if (check == Check::Removal && key.has_actions()) || error.retry_after_change().is_some() {
        return Ok(false);
    }
    Err(error)
}

fn types_of(key: &ForeignKey<'_>) -> Vec<(PgType, PgType)> {
    let positions = key.positions.iter().zip(&key.referenced_positions);
    positions.map(|(own, other)| (key.table.columns[*own].ty, key.referenced.columns[*other].ty)).collect()
}

fn is_violation(error: &SqlError) -> bool {
    error.code.starts_with("23")
}

fn unpack_key(packed: impl AsRef<[u8]>) -> Result<Row, SqlError> {
    let (mut input, mut key) = (packed.as_ref(), Row::new());
    while !input.is_empty() {
        key.push(unpack(&mut input)?);
    }
    Ok(key)
}
