//! Copies the rows of one table of a template.

use sql_bind::oid_dependence::entries_depend_on_ids;
use sql_catalog::{Descriptor, IndexDescriptor, IndexKeys, Table};
use sql_error::{SqlError, code};
use sql_execute::codec::{Entry, decode_row, index_entries_as};
use sql_execute::{IndexLoad, Running};
use sql_types::JsonbForm;

use crate::change::scan::{Pages, span_of};
use crate::context::Ddl;
use crate::host::IdTranslation;
use crate::indexes::copied_index::{IndexBuilder, excuse_failure, invalid_index_warning, open_as_owner};
use crate::tables::copied_partition::{routing_warning, verify_routing};

/// Fills the indexes of `new`, which correspond by position to those of `old`.
pub(super) async fn copy_table(
    ddl: &mut Ddl<'_>,
    ids: &dyn IdTranslation,
    old: &Table,
    new: &Table,
) -> Result<(), SqlError> {
    let running = &ddl.running([].into());
    if let Some(warning) = routing_warning(&running.catalog, new) {
        ddl.warning(SqlError::new(code::WARNING, warning));
    }

    for (from, to) in Vec::from_iter(old.all_indexes().zip(new.all_indexes())) {
        if to.is_invalid {
            ddl.warning(SqlError::new(code::WARNING, invalid_index_warning(new, to, "it is invalid in the template")));
            continue;
        }

        let entries = match entries_depend_on_ids(&running.catalog, new, to) {
            true if new.has_expressions(to) => {
                if let Err(error) = Box::pin(compute_index(ddl, running, new, to)).await {
                    let warning = excuse_failure(&*ddl.node.cluster, new, to, error)?;
                    invalidate(ddl, new.id, to).await?;
                    ddl.warning(SqlError::new(code::WARNING, warning));
                }
                continue;
            }
            true => Box::pin(rebuild_index(running, ids, old, new, to)).await?,
            false => {
                copy_large_values(running, (old, from), (new, to)).await?;
                let load = IndexLoad::new(running, new.id, to, 1, &[]);
                copy_keys(running, old, (old.keys(from), new.keys(to)), load).await?.ok_or_else(|| collision(to))?
            }
        };

        // Statistics are not copied. This makes the table due for automatic ANALYZE.
        if to.index_id == new.primary.index_id && entries > 0 {
            running.catalog.statistics.count_modified(new.id, entries);
        }
    }
    Box::pin(verify_routing(running, new)).await
}

async fn copy_large_values(
    running: &Running,
    (old, from): (&Table, &IndexDescriptor),
    (new, to): (&Table, &IndexDescriptor),
) -> Result<(), SqlError> {
    let Some(source) = IndexKeys::of_large_values(old.id, from) else { return Ok(()) };
    let target = IndexKeys::of_large_values(new.id, to)
        .ok_or_else(|| SqlError::internal("the copy of a table has no span for its large values"))?;
    copy_keys(running, old, (source, target), IndexLoad::of_large_values(running, new)).await.map(drop)
}

/// Gives the entries a new key prefix. Returns their number; `None` if two collide.
async fn copy_keys(
    running: &Running,
    old: &Table,
    (from, to): (IndexKeys, IndexKeys),
    mut load: IndexLoad,
) -> Result<Option<usize>, SqlError> {
    let old_prefix_len = from.prefix().len();
    let new_prefix = to.prefix();
    let mut pages = Pages::over(running, old, span_of(old.id, from.id()));

    let mut count = 0;
    while let Some(page) = pages.next().await? {
        // A bulk load costs several round trips, which a small index saves.
        let is_small = count == 0 && pages.position().is_none();
        count += page.len();
        for entry in page {
            let key = [&new_prefix[..], &entry.key[old_prefix_len..]].concat().into();
            if is_small {
                running.transaction.put(key, entry.value).await?;
            } else if load.put(running, &Entry { key, value: entry.value, is_exclusive: false }).await?.is_some() {
                return Ok(None);
            }
        }
    }
    Ok(load.flush(running).await?.is_none().then_some(count))
}

/// Computes the entries from rows whose `regclass` and similar values are translated. Returns the number of rows.
async fn rebuild_index(
    running: &Running,
    ids: &dyn IdTranslation,
    old: &Table,
    new: &Table,
    index: &IndexDescriptor,
) -> Result<usize, SqlError> {
    // Rows that lack an added column must read its value from before the translation.
    let mut stored = new.descriptor().clone();
    stored.columns.iter_mut().zip(&old.columns).for_each(|(column, old)| column.missing.clone_from(&old.missing));
    let stored = Table::new(stored);

    let mut pages = Pages::new(running, old, &old.primary);
    let mut load = IndexLoad::new(running, new.id, index, 1, &[]);
    let mut count = 0;
    while let Some(page) = pages.next_for(&stored.codec).await? {
        count += page.len();
        for found in page {
            let mut row = decode_row(&stored, &found.value)?;
            row.iter_mut().zip(&new.columns).for_each(|(value, column)| ids.translate_value(value, column.ty));
            for entry in index_entries_as(new, index, &row, JsonbForm::Binary)? {
                load.put(running, &entry).await?.map_or(Ok(()), |_| Err(collision(index)))?;
            }
        }
    }
    load.flush(running).await?.map_or(Ok(count), |_| Err(collision(index)))
}

/// Builds an index that has expressions. REQUIRES: the rows are copied.
async fn compute_index(
    ddl: &Ddl<'_>,
    running: &Running,
    table: &Table,
    index: &IndexDescriptor,
) -> Result<(), SqlError> {
    let sessions = ddl.host.detached_sessions();
    let session = open_as_owner(&*sessions, &ddl.node.database, &running.catalog, table).await?;
    let mut builder = IndexBuilder::new(session, running.transaction.clone(), table, index);

    let mut load = IndexLoad::new(running, table.id, index, 1, &[]);
    while let Some(entries) = builder.next_entries().await? {
        for entry in entries {
            load.put(running, &entry).await?.map_or(Ok(()), |_| Err(collision(index)))?;
        }
    }
    load.flush(running).await?.map_or(Ok(()), |_| Err(collision(index)))?;
    builder.verify(running.transaction.clone()).await
}

/// Marks an index invalid, and abandons the span with the entries that were loaded.
async fn invalidate(ddl: &mut Ddl<'_>, table_id: u32, index: &IndexDescriptor) -> Result<(), SqlError> {
    let mut table = ddl.table_by_id(table_id).expect("the statement has created it").descriptor().clone();
    let index_id = ddl.node.manager.allocate_id().await?;
    for own in table.indexes.iter_mut().filter(|own| own.id == index.id) {
        own.index_id = index_id;
        own.is_invalid = true;
    }

    ddl.mark_stale(table_id, index.index_id);
    let transaction = ddl.host.transaction();
    ddl.state()?.writer.put(&transaction, Descriptor::Table(Box::new(table))).await
}

fn collision(index: &IndexDescriptor) -> SqlError {
    SqlError::new(
        code::UNIQUE_VIOLATION,
        format!("cannot copy index \"{}\": its keys collide under the new OIDs", index.name),
    )
}
