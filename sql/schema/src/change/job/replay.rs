//! Brings a rewritten copy up to date, by converting the rows named in the change logs again.
//!
//! Only the job writes the copy, so replaying never conflicts with a client, and can be repeated.
//!
//! A row may collide in a unique or exclusion constraint with an outdated row that a later batch replaces. The first
//! pass therefore only deletes the rows of a batch that collides. No outdated row is left after it, so a collision in
//! the second pass is a real violation.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::IndexDescriptor;
use sql_context::Row;
use sql_error::{RetryScope, SqlError, code};
use sql_execute::Running;
use sql_execute::codec::{Entry, decode_row, index_entries_as, moved_key, row_key};
use sql_execute::large_values::{ValueLoader, rows_within};
use sql_execute::regional::rivals_of;
use txn::{GetOptions, KeyValue, LockStrength, Transaction, TxnOptions};

use super::context::{JSONB_FORM, JobContext};
use crate::change::plan::RowMapper;
use crate::change::scan::Pages;
use crate::change::verify::{duplicate_error, verify_exclusions_of};

/// Limits of the rows that one transaction replaces.
pub(super) const BATCH_ROWS: u64 = 1024;
const BATCH_BYTES: usize = 1 << 20;

/// Makes the copy equal to the source as of now. Returns the number of logged rows.
///
/// REQUIRES: the logs name every row in which the two differ.
pub(super) async fn replay(context: &JobContext<'_>, change_logs: &[u32]) -> Result<u64, SqlError> {
    let (mut session, snapshot) = context.snapshot(context.job.owner()).await?;
    let mapper = context.payload.plan.mapping.bind(&snapshot, &context.source, &context.additions)?;
    let replay = Replay { context, snapshot, mapper, base: context.base_snapshot().await? };

    let mut first = Pass::default();
    let replayed = async {
        first = replay.pass(change_logs).await?;
        match first.collision {
            Some(_) => replay.pass(change_logs).await?.collision.map_or(Ok(()), Err),
            None => Ok(()),
        }
    };
    session.serve(context.source.id, Box::pin(replayed)).await?;
    Ok(first.rows)
}

/// Whether a change log names more than `rows` rows.
pub(super) async fn exceeds(context: &JobContext<'_>, change_log: u32, rows: u64) -> Result<bool, SqlError> {
    let (_session, snapshot) = context.snapshot(context.job.owner()).await?;
    Ok(Pages::over(&snapshot, &context.source, context.span(change_log)).count_up_to(rows + 1).await? > rows)
}

struct Replay<'a> {
    context: &'a JobContext<'a>,
    snapshot: Running,
    mapper: RowMapper,
    /// The snapshot that has the rows which the row index lacks. An empty value in the row index hides such a row.
    base: Option<Arc<Transaction>>,
}

/// The result of one pass over the logs.
#[derive(Default)]
struct Pass {
    rows: u64,
    collision: Option<SqlError>,
}

impl Replay<'_> {
    async fn pass(&self, change_logs: &[u32]) -> Result<Pass, SqlError> {
        let source = &self.context.source;
        let mut pass = Pass::default();

        for change_log in change_logs {
            let mut pages = Pages::over(&self.snapshot, source, self.context.span(*change_log));
            while let Some(page) = pages.next_up_to(BATCH_ROWS).await? {
                let keys = Vec::from_iter(page.iter().map(|logged| moved_key(&logged.key, source.primary.index_id)));
                let mut rest = &keys[..];
                while !rest.is_empty() {
                    let mut values =
                        self.snapshot.transaction.get_within(rest, GetOptions::default(), BATCH_BYTES).await?;
                    values.truncate(rows_within(values.iter().map(|value| value.as_deref().unwrap_or_default()))?);
                    let collision = self.batch(&rest[..values.len()], &values).await?;
                    pass.collision = pass.collision.or(collision);
                    rest = &rest[values.len()..];
                }
                pass.rows += keys.len() as u64;
            }
        }
        Ok(pass)
    }

    /// Replaces the copies of source rows. If they collide with others, deletes them and returns the violation.
    async fn batch(&self, source_keys: &[Bytes], values: &[Option<Bytes>]) -> Result<Option<SqlError>, SqlError> {
        let keys = Vec::from_iter(source_keys.iter().map(|key| self.context.row_index_key(key)));
        let (mut live_keys, mut rows) = (Vec::new(), Vec::new());
        let loader = ValueLoader::new(&self.snapshot.transaction);
        for ((key, source_key), value) in keys.iter().zip(source_keys).zip(values) {
            let Some(value) = value.clone() else { continue };
            live_keys.push(key.clone());
            rows.push(loader.decode_all(&self.context.source, KeyValue { key: source_key.clone(), value }).await?);
        }
        let rows = Vec::from_iter(live_keys.into_iter().zip(self.mapper.map(&self.snapshot, rows).await?));

        match self.replace(&keys, &rows).await {
            Err(error) if matches!(error.code, code::UNIQUE_VIOLATION | code::EXCLUSION_VIOLATION) => {
                self.replace(&keys, &[]).await.map(|()| Some(error))
            }
            replaced => replaced.map(|()| None),
        }
    }

    /// Replaces the rows at some keys of the row index with `rows`, in all indexes.
    async fn replace(&self, keys: &[Bytes], rows: &[(Bytes, Row)]) -> Result<(), SqlError> {
        loop {
            // No client sees these writes before the publication, which has its own commit wait.
            let transaction =
                self.context.node.database.begin(TxnOptions { relaxed: true, ..TxnOptions::default() })?;
            let Err(error) = self.try_replace(transaction.clone(), keys, rows).await else { return Ok(()) };

            transaction.rollback().await;
            if error.retry == RetryScope::None {
                return Err(error);
            }
        }
    }

    async fn try_replace(
        &self,
        transaction: Arc<Transaction>,
        keys: &[Bytes],
        rows: &[(Bytes, Row)],
    ) -> Result<(), SqlError> {
        let table = &self.context.additions;
        let mut outdated = Vec::new();
        for (key, value) in keys.iter().zip(self.copied_rows(&transaction, keys).await?) {
            let Some(value) = value else { continue };
            let mut row = decode_row(table, &value)?;
            self.mapper.rules.compute_virtual(&self.mapper.owner, &mut row).await?;
            outdated.push((key.clone(), row));
        }

        let mut stale = self.entries(&outdated)?;
        let (mut unique, mut puts) = (Vec::new(), Vec::new());
        for (key, entry) in self.entries(rows)? {
            match stale.remove(&key) {
                Some(old) if old.value == entry.value => {}
                None if entry.is_exclusive => unique.push((key, entry.value)),
                _ => puts.push((key, entry.value)),
            }
        }

        let row_index = self.context.span(self.context.payload.row_index_id).start;
        let mut rivals = Vec::new();
        for (key, _) in &unique {
            rivals.extend(rivals_of(table, self.index_of(key), key)?);
        }

        for key in stale.into_keys() {
            match self.base.is_some() && key.starts_with(&row_index) {
                true => puts.push((key, Bytes::new())),
                false => transaction.delete(key).await?,
            }
        }
        match transaction.insert(unique, puts).await {
            Err(txn::Error::KeyExists(key)) => return Err(duplicate_error(self.index_of(&key))),
            inserted => inserted?,
        }
        if let Some(at) = transaction.find_rivals(&Vec::from_iter(&rivals)).await?.iter().position(|exists| *exists) {
            return Err(duplicate_error(self.index_of(&rivals[at].key)));
        }

        let written = rows.iter().map(|(_, row)| Ok((row_key(table, row)?, row.clone())));
        let written = written.collect::<Result<Vec<_>, SqlError>>()?;
        let running = Running { transaction, ..self.mapper.owner.clone() };
        verify_exclusions_of(&running, &self.mapper.rules, &written).await?;
        self.context.job.verify(&running.transaction).await?;
        Ok(running.transaction.commit().await.map(drop)?)
    }

    /// The stored rows from which the copy's present entries were derived, by their keys in the row index.
    async fn copied_rows(&self, transaction: &Transaction, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, SqlError> {
        let replayed = transaction.get_many(keys.to_vec(), LockStrength::None).await?;
        let Some(base) = &self.base else { return Ok(replayed) };

        let source_keys = Vec::from_iter(keys.iter().map(|key| moved_key(key, self.context.source.primary.index_id)));
        let original = base.get_many(source_keys.clone(), LockStrength::None).await?;

        let mut rows = Vec::new();
        for ((replayed, original), key) in replayed.into_iter().zip(original).zip(source_keys) {
            rows.push(match (replayed, original) {
                (Some(value), _) => (!value.is_empty()).then_some(value),
                (None, Some(value)) => {
                    let mut row = [KeyValue { key, value }];
                    ValueLoader::new(base).load(&mut row, &|_| true).await?;
                    row.into_iter().next().map(|row| row.value)
                }
                (None, None) => None,
            });
        }
        Ok(rows)
    }

    /// The entries of rows in the row index and in the derived indexes.
    fn entries(&self, rows: &[(Bytes, Row)]) -> Result<BTreeMap<Bytes, Entry>, SqlError> {
        let (table, indexes) = (&self.context.additions, self.context.derived_indexes());
        let mut entries = BTreeMap::new();

        for (key, row) in rows {
            let value = table.codec.encode_as(row, JSONB_FORM).into();
            entries.insert(key.clone(), Entry { key: key.clone(), value, is_exclusive: false });
            for index in &indexes {
                if index_entries_as(table, index, row, JSONB_FORM)?
                    .any(|entry| entries.insert(entry.key.clone(), entry).is_some())
                {
                    return Err(duplicate_error(index));
                }
            }
        }
        Ok(entries)
    }

    fn index_of(&self, key: &[u8]) -> &IndexDescriptor {
        let table = &self.context.additions;
        let index = table.indexes.iter().find(|index| key.starts_with(&table.keys(index).prefix()));
        index.unwrap_or(&table.primary)
    }
}
