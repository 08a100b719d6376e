//! Finds the indexes in which an earlier release put jsonb that is too deep to index, so that plans can avoid them.
//!
//! No node indexes such a value once version 5 is finalized, so one scan at a snapshot is enough.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::Table;
use sql_error::SqlError;
use sql_execute::Running;
use sql_execute::codec::check_indexable;

use crate::change::scan::{IndexedRows, Pages};

/// Scans a table, and returns the `index_id`s of those indexes.
pub(super) async fn affected_indexes(running: &Running, table: &Arc<Table>) -> Result<Vec<u32>, SqlError> {
    let indexes =
        Vec::from_iter(table.all_indexes().filter(|index| table.first_jsonb_column(index).is_some()).cloned());
    let mut rows = IndexedRows::new(running, table, &indexes)?;
    let mut pages = Pages::new(running, table, &table.primary);

    let mut affected = BTreeSet::new();
    while let Some(page) = pages.next_for(&rows.codec).await? {
        for stored in page {
            let row = rows.decode(&stored.value).await?;
            for index in &indexes {
                if check_indexable(table, index, row).is_err() && affected.insert(index.index_id) {
                    tracing::warn!(
                        table = ?table.name,
                        index = ?index.name,
                        "an index has jsonb deeper than 127 levels; queries avoid it until it is rebuilt without those values"
                    );
                }
            }
        }
    }
    Ok(Vec::from_iter(affected))
}
