//! The extra writes that an online schema change needs from a table's writers. See [`ShadowState`].
//!
//! An update leaves unchanged entries alone even if they are not backfilled yet: the backfill's snapshot has them too.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use sql_catalog::{IndexDescriptor, ShadowState, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_types::Datum;

use super::exclusion::{note_new_entry, unique_violation};
use super::pending::Pending;
use super::rules::Rules;
use crate::Running;
use crate::codec::{check_indexable, decode_row, index_entries, moved_key, row_key, row_value};
use crate::index_kind::MovableEntries;
use crate::row_lock::changes_index;

/// A row before and after a write; `None` where it does not exist.
pub(super) type Write<'r> = (Option<&'r [Datum]>, Option<&'r [Datum]>);

/// Applies writes to the table's shadow, if it has one.
pub(super) async fn maintain(
    running: &Running,
    rules: &Rules,
    writes: &[Write<'_>],
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let table = &*rules.table;
    match (table.shadow().map(|shadow| shadow.state), &rules.shadow) {
        (Some(ShadowState::Logged(change_log)), _) => {
            for (old, new) in writes {
                for row in old.iter().chain(new) {
                    running.transaction.put(moved_key(&row_key(table, row)?, change_log), Bytes::new()).await?;
                }
            }
            Ok(())
        }
        (Some(state), Some(rules)) => {
            let writer = ShadowWriter { running, public: table, rules };
            let written = async {
                match state {
                    ShadowState::WriteOnly => writer.write(writes, pending).await?,
                    _ => writer.delete_only(writes).await?,
                }
                Box::pin(writer.write_movable(writes, state == ShadowState::WriteOnly)).await
            };
            written.await.map_err(|error| error.of_unfinished_change(table.id))
        }
        (Some(_), None) => Err(SqlError::internal("the rules of a table's shadow are not bound")),
        (None, _) => Ok(()),
    }
}

struct ShadowWriter<'a> {
    running: &'a Running,
    public: &'a Table,
    /// The shadow's rules.
    rules: &'a Rules,
}

impl ShadowWriter<'_> {
    async fn delete_only(&self, writes: &[Write<'_>]) -> Result<(), SqlError> {
        for (old, new) in writes {
            let kept = self.possible_entries(old.and(*new)).await?;
            for (key, value) in self.possible_entries(*old).await? {
                if kept.get(&key) != Some(&value) {
                    self.running.transaction.delete(key).await?;
                }
            }
        }
        Ok(())
    }

    async fn write(&self, writes: &[Write<'_>], pending: &mut Pending) -> Result<(), SqlError> {
        let (table, transaction) = (&*self.rules.table, &self.running.transaction);
        let (mut unique, mut puts) = (Vec::new(), Vec::new());
        let mut claimed = BTreeSet::new();
        let mut rows = Vec::new();
        // Each with the key that it rivals.
        let mut rivals = Vec::new();

        for (old, new) in writes {
            let mut stale = self.possible_entries(*old).await?;
            if let Some(new) = new {
                let row = self.admit(new, pending).await?;
                for index in fixed_indexes(table) {
                    check_indexable(table, index, &row)?;
                    for entry in index_entries(table, index, &row)? {
                        match stale.remove(&entry.key) {
                            Some(value) if value == entry.value => {}
                            None if entry.is_exclusive && !claimed.insert(entry.key.clone()) => {
                                return Err(unique_violation(table, index, &row, self.running.functions()));
                            }
                            None if entry.is_exclusive => {
                                let own = self.rules.rivals(index, &entry.key)?;
                                rivals.extend(own.into_iter().map(|rival| (rival, entry.key.clone())));
                                unique.push((entry.key, entry.value));
                            }
                            _ => puts.push((entry.key, entry.value)),
                        }
                    }
                }
                rows.push(row);
            }

            for key in stale.into_keys() {
                transaction.delete(key).await?;
            }
        }

        match transaction.insert(unique, puts).await {
            Err(txn::Error::KeyExists(key)) => return Err(self.violation(&rows, key)?),
            inserted => inserted?,
        }

        let probed = Vec::from_iter(rivals.iter().map(|(rival, _)| rival));
        match transaction.find_rivals(&probed).await?.iter().position(|exists| *exists) {
            Some(at) => Err(self.violation(&rows, rivals[at].1.clone())?),
            None => Ok(()),
        }
    }

    /// Checks a new row against the shadow's constraints, and returns it in the shadow's layout.
    async fn admit(&self, row: &[Datum], pending: &mut Pending) -> Result<Row, SqlError> {
        let table = &*self.rules.table;
        let mut row = self.convert(row)?;
        self.rules.verify(self.running, &row).await?;
        self.rules.compute_virtual(self.running, &mut row).await?;

        for index in table.indexes.iter().filter(|index| self.rules.searches_for_conflicts(index)) {
            note_new_entry(self.running, table, index, &row_key(table, &row)?, pending)?;
        }
        Ok(row)
    }

    /// The entries that a row may have. A row that cannot be indexed has none, and must remain deletable.
    async fn possible_entries(&self, row: Option<&[Datum]>) -> Result<BTreeMap<Bytes, Bytes>, SqlError> {
        let table = &*self.rules.table;
        let Some(row) = row.filter(|_| !table.indexes.is_empty()) else { return Ok(BTreeMap::new()) };

        let mut row = self.convert(row)?;
        let mut entries = BTreeMap::new();
        let computed = self.rules.compute_virtual(self.running, &mut row).await.and_then(|()| {
            fixed_indexes(table).try_for_each(|index| {
                entries.extend(index_entries(table, index, &row)?.map(|entry| (entry.key, entry.value)));
                Ok(())
            })
        });
        unless_unindexable(computed).map(|_| entries)
    }

    /// Maintains the indexes that move their entries. Upkeep may begin before they are published, and ends after they are dropped.
    async fn write_movable(&self, writes: &[Write<'_>], adds: bool) -> Result<(), SqlError> {
        let table = &*self.rules.table;
        let indexes = Vec::from_iter(table.indexes.iter().filter(|index| index.kind().moves_entries()));
        if indexes.is_empty() {
            return Ok(());
        }

        let mut rows = Vec::new();
        for (old, new) in writes {
            rows.push((self.indexable(*old).await?, self.indexable(*new).await?));
        }

        let mut movable = MovableEntries::default();
        for ((old, new), index) in rows.iter().flat_map(|rows| indexes.iter().map(move |index| (rows, *index))) {
            let changes = |old, new| [index, &table.primary].iter().any(|own| changes_index(table, own, old, new));
            if old.as_deref().zip(new.as_deref()).is_none_or(|(old, new)| changes(old, new)) {
                movable.removed.extend(old.as_deref().map(|old| (index, old)));
                movable.added.extend(new.as_deref().filter(|_| adds).map(|new| (index, new)));
            }
        }
        movable.remove(self.running, table).await?;
        movable.add(self.running, table).await
    }

    /// A row in the shadow's layout and with its virtual columns, unless those cannot be computed.
    async fn indexable(&self, row: Option<&[Datum]>) -> Result<Option<Row>, SqlError> {
        let Some(row) = row else { return Ok(None) };
        let mut row = self.convert(row)?;
        Ok(unless_unindexable(self.rules.compute_virtual(self.running, &mut row).await)?.map(|()| row))
    }

    /// Reads a row as the shadow would read it from storage, with added and widened columns.
    fn convert(&self, row: &[Datum]) -> Result<Row, SqlError> {
        decode_row(&self.rules.table, &row_value(self.public, row))
    }

    fn violation(&self, rows: &[Row], key: Bytes) -> Result<SqlError, SqlError> {
        let table = &*self.rules.table;
        for row in rows {
            for index in &table.indexes {
                if index_entries(table, index, row)?.any(|entry| entry.key == key) {
                    return Ok(unique_violation(table, index, row, self.running.functions()));
                }
            }
        }
        Ok(txn::Error::KeyExists(key).into())
    }
}

/// The indexes whose entries follow from the rows alone.
fn fixed_indexes(table: &Table) -> impl Iterator<Item = &IndexDescriptor> {
    table.indexes.iter().filter(|index| !index.kind().moves_entries())
}

/// `None` for the errors that only say that a row cannot be indexed.
fn unless_unindexable<T>(result: Result<T, SqlError>) -> Result<Option<T>, SqlError> {
    match result {
        Err(error) if error.code.starts_with("22") || error.code == code::PROGRAM_LIMIT_EXCEEDED => Ok(None),
        result => result.map(Some),
    }
}
