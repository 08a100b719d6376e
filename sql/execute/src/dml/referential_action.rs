//! What a foreign key does to the rows that refer to keys which went. All of them are found before the first is changed, so that a row
//! whose new key is another's old one is not moved twice.

use parking_lot::Mutex;
use sql_bind::Binder;
use sql_bind::tree::Expr;
use sql_catalog::ReferentialAction;
use sql_context::Row;
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::clauses::Assignments;
use super::foreign_key::{ForeignKey, by_key};
use super::pending::{Pending, Removal};
use super::row_change::{BATCH_ROWS, RowChange};
use super::rules::default_of;
use crate::Running;
use crate::deferred::{Check, Subject};
use crate::executor::Projection;

/// What a found row takes besides its key's bytes.
const FOUND_BYTES: usize = 64;

/// Acts on keys that went, each with the one that it became behind it. What that changes may leave more to be done.
pub(super) async fn act(
    running: &Running,
    removal: Removal,
    keys: Vec<Row>,
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let Some(table) = running.catalog.table(removal.table) else { return Ok(()) };
    let Some(descriptor) = table.foreign_keys.iter().find(|key| key.id == removal.constraint) else { return Ok(()) };
    let (foreign_key, width) = (ForeignKey::new(&running.catalog, table, descriptor)?, descriptor.columns.len());
    let action = if removal.is_update { descriptor.on_update } else { descriptor.on_delete };
    let keys = by_key(keys.iter().map(Vec::as_slice), width);
    if !action.writes() {
        return foreign_key.refuse_references(running, Check::Removal, &keys).await;
    }
    let found = Mutex::new((Vec::new(), running.memory.nothing()));
    let keep = |row_key: bytes::Bytes, key| {
        let (rows, held) = &mut *found.lock();
        // Copied: it may be a piece of a whole page.
        rows.push((bytes::Bytes::copy_from_slice(&row_key), key));
        held.grow(FOUND_BYTES + row_key.len()).map(|()| None::<()>)
    };
    foreign_key.referring_rows(running, &keys, keep).await?;
    let (found, _held) = found.into_inner();
    if found.is_empty() {
        return Ok(());
    }
    let deletes = action == ReferentialAction::Cascade && !removal.is_update;
    let named = if removal.is_update { &[][..] } else { &descriptor.set_on_delete };
    let mut set = foreign_key.positions.clone();
    set.retain(|position| named.is_empty() || named.contains(&table.columns[*position].id));
    let new_values = new_values(running, &foreign_key, action, &set)?;
    let assignments = (!deletes).then(|| Assignments::of_columns(&set));
    let change = RowChange::bind(table, assignments, running.functions())?;
    change.rules.begin(running, pending).await?;
    for rows in found.chunks(BATCH_ROWS) {
        let mut values: Vec<Row> = rows.iter().map(|(_, key)| key[width..].to_vec()).collect();
        if !deletes {
            values = new_values.apply(running, values).await?;
        }
        let wanted = rows.iter().map(|(row_key, _)| row_key.clone()).zip(values).collect();
        change.apply(running, change.lock(running, wanted).await?, false, pending).await?;
    }
    if action == ReferentialAction::SetDefault {
        // The default may be the very key that went.
        let subject = Subject { table: table.id, constraint: descriptor.id, check: Check::Removal };
        keys.values().try_for_each(|key| pending.check_later(subject, key[..width].to_vec()))?;
    }
    Ok(())
}

/// Makes the values of the referencing columns at the positions in `set`, of the new key.
fn new_values(
    running: &Running,
    key: &ForeignKey<'_>,
    action: ReferentialAction,
    set: &[usize],
) -> Result<Projection, SqlError> {
    let mut binder = Binder::new(running.functions(), "", &[]);
    binder.add_table(key.referenced)?;
    let value = |(position, referenced): (&usize, &usize)| {
        let column = &key.table.columns[*position];
        match action {
            ReferentialAction::SetDefault => default_of(column, &running.catalog, &running.view),
            ReferentialAction::SetNull => binder.assign(Expr::constant(Datum::Null, PgType::Unknown), column),
            _ => binder.assign(binder.column(*referenced), column),
        }
    };
    let values = key
        .positions
        .iter()
        .zip(&key.referenced_positions)
        .filter(|(own, _)| set.contains(own))
        .map(value)
        .collect::<Result<_, _>>()?;
    Ok(Projection::new(key.referenced_positions.clone(), values, &binder.columns))
}
