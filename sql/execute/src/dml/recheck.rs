//! Repeats a transaction's constraint checks at its commit timestamp, after others have written to what they read.
//!
//! Unrelated writes then cost only time, and a violation that no lock has prevented is reported as such. If another
//! attempt might [avoid it](Failure::Avoidable), the commit keeps its 40001.
//!
//! If the logged keys were lost, or DDL has made them meaningless, every row of their table is checked instead.

use std::collections::{BTreeMap, BTreeSet};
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
use crate::deferred::{Check, CheckLog, Subject};
use crate::detached::{DetachedOptions, DetachedSessions};
use crate::large_values::ValueLoader;

/// The checks of a transaction that is about to commit. They can be repeated until this is dropped.
pub struct CommitChecks {
    running: Running,
    log: CheckLog,
    /// For the functions of indexes. The transaction's own session is busy with the commit.
    sessions: Arc<dyn DetachedSessions>,
    /// The error to report in place of the commit's 40001.
    failure: Mutex<Option<SqlError>>,
}

/// Why the repeated checks did not pass.
enum Failure {
    /// A violation that is the transaction's outcome, or an error of the check itself.
    Error(SqlError),
    /// A violation that a referential action or ON CONFLICT would have handled, or whose constraint is not final.
    Avoidable,
}

impl From<SqlError> for Failure {
    fn from(error: SqlError) -> Self {
        if error.unfinished_change.is_some() { Failure::Avoidable } else { Failure::Error(error) }
    }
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

    /// Fails with the first violation.
    async fn repeat(&self, reader: Arc<Transaction>) -> Result<(), Failure> {
        let running = Running { transaction: reader, deferred: Arc::default(), ..self.running.clone() };
        let mut without_keys = BTreeSet::from_iter((0..self.log.subjects.len()).filter(|_| self.log.is_lost));

        let mut offset = 0;
        while offset < self.log.mark() {
            for (position, packed) in self.log.page(&mut offset)? {
                let keys = packed.into_iter().map(unpack_key).collect::<Result<Vec<Row>, SqlError>>()?;
                let keys = Vec::from_iter(&keys);

                let (subject, logged_under) = &self.log.subjects[position];
                if subject.check == Check::Exclusion {
                    self.check_entries(&running, *subject, &keys).boxed().await?;
                } else if let Some(key) = unchanged_key(*subject, logged_under, &running.catalog) {
                    // On either side, a violation is a child without a parent.
                    if let Some(at) = key.first_violated(&running, Check::Reference, &keys).boxed().await? {
                        let may_act = subject.check == Check::Removal;
                        return Err(orphan(&key, may_act, key.violation(running.functions(), subject.check, keys[at])));
                    }
                } else {
                    without_keys.insert(position);
                }
            }
        }

        self.check_tables(&running, without_keys).boxed().await
    }

    /// Checks all rows for the subjects at these positions of the log.
    async fn check_tables(&self, running: &Running, positions: BTreeSet<usize>) -> Result<(), Failure> {
        let mut subjects = BTreeMap::new();
        for position in positions {
            let (subject, logged_under) = &self.log.subjects[position];
            let current = match subject.check {
                Check::Exclusion => vec![*subject],
                _ => successors(*subject, logged_under, &running.catalog)?,
            };
            for subject in current {
                subjects.entry(subject).or_insert_with(|| logged_under.clone());
            }
        }

        for (subject, logged_under) in subjects {
            let Some(table) = running.catalog.table(subject.table) else { continue };
            let mut rest = Some(scan_of(table, subject));
            while let Some(request) = rest {
                let page = running.transaction.scan(&request).await.map_err(SqlError::from)?;
                if subject.check == Check::Exclusion {
                    let keys: Vec<Row> = page.rows.iter().map(|row| vec![Datum::Bytea(row.key.to_vec())]).collect();
                    self.check_entries(running, subject, &Vec::from_iter(&keys)).boxed().await?;
                } else {
                    check_children(running, subject, &logged_under, &page.rows).boxed().await?;
                }
                rest = page.resume.map(|span| request.resumed(span));
            }
        }
        Ok(())
    }

    /// Checks the rows with these keys against a unique index or an exclusion constraint.
    async fn check_entries(&self, running: &Running, subject: Subject, keys: &[&Row]) -> Result<(), Failure> {
        let Some(table) = running.catalog.table(subject.table) else { return Ok(()) };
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
            Err(error) if is_violation(&error) && is_upserted => Err(Failure::Avoidable),
            outcome => Ok(outcome?),
        }
    }
}

impl Recheck for CommitChecks {
    fn passes(&self, reader: Arc<Transaction>) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let error = match self.repeat(reader).await {
                Ok(()) => return true,
                Err(Failure::Error(error)) => error,
                Err(Failure::Avoidable) => return false,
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

/// Checks stored rows against a foreign key. Under NOT VALID, a key that is violated without the transaction's writes too
/// does not count.
async fn check_children(
    running: &Running,
    subject: Subject,
    logged_under: &Arc<Catalog>,
    rows: &[KeyValue],
) -> Result<(), Failure> {
    let Some(key) = ForeignKey::of(&running.catalog, subject.table, subject.constraint) else { return Ok(()) };
    let is_referring = |id| key.descriptor.columns.contains(&id);
    let mut keys = Vec::<Row>::new();
    for row in rows {
        let row = ValueLoader::new(&running.transaction).decode(key.table, row.clone(), &is_referring).await?;
        // A key that is malformed by itself cannot be the result of a race.
        keys.extend(key.key_of(running, &row).unwrap_or_default());
    }

    let mut orphans = key.without_parents(running, &Vec::from_iter(&keys)).await?;
    if key.descriptor.not_valid
        && let Some(former) = ForeignKey::of(logged_under, subject.table, subject.constraint)
    {
        let transaction = running.transaction.without_own_writes();
        let before = Running { transaction, catalog: logged_under.clone(), ..running.clone() };
        let missing = former.by_key(&former.without_parents(&before, &orphans).await?);

        let mut violated = BTreeSet::new();
        let note = |_, (_, values): (usize, &[Datum])| {
            violated.insert(former.comparable(values));
            Ok(None::<()>)
        };
        former.referring_rows(&before, &missing, note).await?;
        orphans.retain(|values| !violated.contains(&former.comparable(values)));
    }

    let Some(first) = orphans.first() else { return Ok(()) };
    Err(orphan(&key, true, key.violation(running.functions(), Check::Reference, first)))
}

/// Classifies a foreign key's violation. The transaction `may_act` if it may have removed the parent.
fn orphan(key: &ForeignKey<'_>, may_act: bool, error: SqlError) -> Failure {
    if may_act && key.has_actions() { Failure::Avoidable } else { error.into() }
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
                // A change of type adds the key anew, and its table lock has excluded races since.
                Some(_) if key.not_valid && unchanged_key(subject, logged_under, catalog).is_none() => false,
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
