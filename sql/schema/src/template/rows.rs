//! Copies the rows of one table of a template.

use std::sync::Arc;

use sql_catalog::{IndexDescriptor, Table};
use sql_error::{SqlError, code};
use sql_execute::codec::{Entry, decode_row, index_entries_as};
use sql_execute::dml::rules::Rules;
use sql_execute::{IndexLoad, Running};
use sql_types::JsonbForm;

use crate::host::IdTranslation;
use crate::scan::Pages;

/// Fills the indexes of `new`, which correspond by position to those of `old`.
pub(super) async fn copy_table(
    running: &Running,
    ids: &dyn IdTranslation,
    old: &Table,
    new: &Arc<Table>,
) -> Result<(), SqlError> {
    for (from, to) in Vec::from_iter(old.all_indexes().zip(new.all_indexes())) {
        let entries = match ids.changes_entries(&running.catalog, new, to) {
            true => Box::pin(rebuild_index(running, ids, old, new, to)).await?,
            false => copy_index(running, (old, from), (new, to)).await?,
        };

        // Statistics are not copied. This makes the table due for automatic ANALYZE.
        if to.index_id == new.primary.index_id && entries > 0 {
            running.catalog.statistics.count_modified(new.id, entries);
        }
    }
    Ok(())
}

/// Gives the entries a new key prefix. Returns their number.
async fn copy_index(
    running: &Running,
    (old, from): (&Table, &IndexDescriptor),
    (new, to): (&Table, &IndexDescriptor),
) -> Result<usize, SqlError> {
    let old_prefix_len = old.keys(from).prefix().len();
    let new_prefix = new.keys(to).prefix();
    let mut pages = Pages::new(running, old, from);
    let mut load = IndexLoad::new(running, new.id, to, 1, &[]);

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
                return Err(collision(to));
            }
        }
    }
    load.flush(running).await?.map_or(Ok(count), |_| Err(collision(to)))
}

/// Computes the entries from rows whose `regclass` and similar values are translated. Returns the number of rows.
async fn rebuild_index(
    running: &Running,
    ids: &dyn IdTranslation,
    old: &Table,
    new: &Arc<Table>,
    index: &IndexDescriptor,
) -> Result<usize, SqlError> {
    let has_expressions = new.columns.iter().any(|column| column.is_virtual() && index.needs_column(column.id));
    if has_expressions && new.function_index_columns().next().is_some() {
        let what = format!(
            "copying table \"{}\", whose indexes use both object identifiers and user-defined functions,",
            new.name
        );
        return Err(SqlError::unsupported(what).hint("Use BACKUP and RESTORE."));
    }
    let rules = has_expressions.then(|| Rules::bind(new, running.functions())).transpose()?;

    // Rows that lack an added column must read its value from before the translation.
    let mut stored = new.descriptor().clone();
    stored.columns.iter_mut().zip(&old.columns).for_each(|(column, old)| column.missing.clone_from(&old.missing));
    let stored = Table::new(stored);

    let mut pages = Pages::new(running, old, &old.primary);
    let mut load = IndexLoad::new(running, new.id, index, 1, &[]);
    let mut count = 0;
    while let Some(page) = pages.next().await? {
        count += page.len();
        for found in page {
            let mut row = decode_row(&stored, &found.value)?;
            row.iter_mut().zip(&new.columns).for_each(|(value, column)| ids.translate_value(value, column.ty));
            if let Some(rules) = &rules {
                rules.compute_virtual(running, &mut row).await?;
            }
            for entry in index_entries_as(new, index, &row, JsonbForm::Binary)? {
                load.put(running, &entry).await?.map_or(Ok(()), |_| Err(collision(index)))?;
            }
        }
    }
    load.flush(running).await?.map_or(Ok(count), |_| Err(collision(index)))
}

fn collision(index: &IndexDescriptor) -> SqlError {
    SqlError::new(
        code::UNIQUE_VIOLATION,
        format!("cannot copy index \"{}\": its keys collide under the new OIDs", index.name),
    )
}
