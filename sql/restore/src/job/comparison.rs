//! Compares a trial restore with the original, as of the backup's timestamp.
//!
//! Both are read by ordinary scans, so a fault in the export or in the backup's files cannot cancel itself out.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use sql_catalog::{Catalog, IndexKeys, Table};
use sql_error::{SqlError, code};
use sql_execute::codec::decode_row;
use sql_types::{Datum, TypeSettings, to_text};
use tokio::time::Instant;
use txn::{Timestamp, TxnOptions};

use super::attempt::Attempt;
use super::rebuild::is_rebuilt;
use super::scan::IndexScan;
use crate::ids::IdMap;
use crate::plan::RestoredTable;

/// Checkpoints save no work here, but they renew the protected timestamps.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);

/// Checks that every object of the whole `databases` was restored, and that each table has the original's entries.
pub(super) async fn compare(attempt: &Attempt<'_>, databases: &BTreeSet<u32>) -> Result<(), SqlError> {
    let Attempt { node, snapshot, plan, .. } = attempt;
    let mut comparison = Comparison { attempt, checkpoint_due: Instant::now() };

    let original = sql_backup::catalog_at(&node.database, snapshot.timestamp).await?;
    check_objects(attempt, &original, databases)?;
    for table in plan.tables.iter().filter(|table| !(snapshot.lacks_large_objects && plan.stores_large_objects(table)))
    {
        comparison.compare_table(table).await?;
    }
    Ok(())
}

fn check_objects(attempt: &Attempt<'_>, original: &Catalog, databases: &BTreeSet<u32>) -> Result<(), SqlError> {
    let is_temporary = |id: u32| original.table(id).is_none_or(|table| original.is_temporary(table.schema_id));
    let all = databases.iter().flat_map(|id| original.objects_in(*id)).filter_map(|id| original.descriptor(id));

    for object in all.filter(|object| !original.is_temporary(object.schema_id().unwrap_or(object.id()))) {
        let is_left_out = object.row_relations().any(is_temporary);
        if !is_left_out && attempt.plan.catalog.descriptor(attempt.plan.ids.object(object.id())).is_none() {
            let name = object.header().name;
            return Err(SqlError::new(code::DATA_CORRUPTED, format!("the restored backup lacks \"{name}\"")));
        }
    }
    Ok(())
}

struct Comparison<'a> {
    attempt: &'a Attempt<'a>,
    checkpoint_due: Instant,
}

/// A digest of an index that does not depend on the order of its entries.
#[derive(Default, PartialEq, Eq)]
struct Fingerprint {
    entries: u64,
    sum: u64,
}

/// The part of an entry that must be equal.
#[derive(Clone, Copy)]
enum Content<'a> {
    /// Its key after the index's prefix, and its value.
    Bytes,
    /// The row's values in the stored columns of `restored`, with their OIDs translated.
    Values { restored: &'a Table, ids: &'a IdMap },
}

impl Comparison<'_> {
    async fn compare_table(&mut self, table: &RestoredTable) -> Result<(), SqlError> {
        let Attempt { node, snapshot, plan, .. } = self.attempt;
        let restored: &Table = &table.new;
        let unchanged = IdMap::default();

        let indexes = Vec::from_iter(table.old.all_indexes().zip(restored.all_indexes()));
        for (old, new) in indexes {
            let (old_content, new_content) = match is_rebuilt(&plan.catalog, table, new) {
                false => (Content::Bytes, Content::Bytes),
                true if new.index_id == restored.primary.index_id => {
                    (Content::Values { restored, ids: &plan.ids }, Content::Values { restored, ids: &unchanged })
                }
                // It was derived from the rows, which are compared.
                true => continue,
            };

            let mut expected = Fingerprint::default();
            let mut found = Fingerprint::default();
            // Rows that are compared by their values include the large ones.
            let spans = if matches!(old_content, Content::Bytes) { usize::MAX } else { 1 };
            for (old, new) in Vec::from_iter(table.keys_of(old, new).take(spans)) {
                self.add_to(&mut expected, &table.old, old, snapshot.timestamp, old_content).await?;
                self.add_to(&mut found, restored, new, node.database.now()?, new_content).await?;
            }
            if found != expected {
                let message = format!("restored table \"{}\" differs from the original", restored.name);
                return Err(SqlError::new(code::DATA_CORRUPTED, message).detail(format!(
                    "Index \"{}\" has another fingerprint. It has {} entries, and the original {}.",
                    new.name, found.entries, expected.entries
                )));
            }
        }
        Ok(())
    }

    async fn add_to(
        &mut self,
        fingerprint: &mut Fingerprint,
        table: &Table,
        keys: IndexKeys,
        timestamp: Timestamp,
        content: Content<'_>,
    ) -> Result<(), SqlError> {
        let Attempt { node, job, .. } = self.attempt;
        let transaction = node.database.begin(TxnOptions { as_of: Some(timestamp), ..TxnOptions::default() })?;
        transaction.set_non_blocking(true);

        let prefix_bytes = keys.prefix().len();
        let mut scan = IndexScan::within(transaction, keys);
        while let Some(page) = match content {
            Content::Bytes => scan.next_page().await?,
            Content::Values { .. } => scan.next_rows(&|_| true).await?,
        } {
            if self.checkpoint_due <= Instant::now() {
                job.checkpoint(|progress| "comparing".clone_into(&mut progress.phase)).await?;
                self.checkpoint_due = Instant::now() + CHECKPOINT_INTERVAL;
            }

            for entry in &page {
                let digest = content.digest(table, &entry.key[prefix_bytes..], &entry.value)?;
                fingerprint.sum = fingerprint.sum.wrapping_add(digest);
                fingerprint.entries += 1;
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

impl Content<'_> {
    fn digest(self, table: &Table, key: &[u8], value: &[u8]) -> Result<u64, SqlError> {
        let mut hasher = DefaultHasher::new();
        let Content::Values { restored, ids } = self else {
            (key, value).hash(&mut hasher);
            return Ok(hasher.finish());
        };

        let settings = TypeSettings::default();
        for (column, mut datum) in table.columns.iter().zip(decode_row(table, value)?) {
            if restored.column_by_id(column.id).is_some_and(|column| !column.is_virtual())
                && !matches!(datum, Datum::Null)
            {
                ids.translate(&mut datum, column.ty);
                (column.id, to_text(&datum, column.ty, column.typmod, &settings)).hash(&mut hasher);
            }
        }
        Ok(hasher.finish())
    }
}
