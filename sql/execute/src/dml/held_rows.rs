//! Lets an update swap or shift unique keys, in any row order.
//!
//! A batch that needs a key which another row still has is held back, and so are all later ones, which keeps their order.
//! At the end, all held rows give up their old keys, and only then take their new ones:
//!
//! ```text
//!   SET n = n + 1     1→2 is blocked ─▶ hold 1→2, 2→3, 3→4 ─▶ delete 1, 2, 3 ─▶ insert 2, 3, 4
//! ```
//!
//! Until then the held rows stay as they were, so a trigger never sees an index that disagrees with its table.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_catalog::Table;
use sql_context::Row;
use sql_context::memory::PIECE_BYTES;
use sql_error::{SqlError, code};
use sql_storage::out_of_line::{references, with_references};
use sql_storage::{pack, unpack};
use sql_types::Datum;
use txn::{LockStrength, Transaction};

use super::batching::is_row_error;
use super::pending::Pending;
use super::rules::Rules;
use super::writer::{Entries, Replacement, Writer};
use crate::Running;
use crate::codec::{row_key, row_value};
use crate::large_values::{Reference, decode_present};
use crate::spill::PagedBytes;

/// Held rows go to disk beyond this size.
const MEMORY_BYTES_MAX: usize = 4 << 20;

/// The rows that a statement has computed, but not written yet.
pub(super) struct HeldRows {
    /// Whether a later row of the statement could give a key up.
    may_hold: bool,
    batches: Vec<Batch>,
    packed: PagedBytes,
}

struct Batch {
    rules: Arc<Rules>,
    /// Its rows come from another partition. Otherwise each is an old row, a new one and the old one's references.
    is_insert: bool,
    bytes: Range<usize>,
}

impl HeldRows {
    /// Holds nothing unless the statement `has_several_rows`.
    pub fn new(has_several_rows: bool) -> Self {
        HeldRows { may_hold: has_several_rows, batches: Vec::new(), packed: PagedBytes::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Writes or holds updated rows, after making the locks on `upgraded` exclusive.
    pub async fn update(
        &mut self,
        running: &Running,
        rules: &Arc<Rules>,
        changes: &[Replacement],
        upgraded: Vec<Bytes>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let transaction = &*running.transaction;
        let mut entries = Entries::of_update(running, rules, changes)?;

        let mut is_blocked = !self.is_empty();
        if is_blocked {
            Box::pin(transaction.upgrade_locks(upgraded, &[])).await?;
        } else if !upgraded.is_empty() || (self.may_hold && entries.has_claims()) {
            is_blocked = Box::pin(lock_and_claim(transaction, upgraded, &mut entries)).await?;
        }
        if is_blocked && self.may_hold {
            let lists = changes.iter().map(|change| Ok(Datum::Bytea(with_references(&[], &change.large)?)));
            let lists = lists.collect::<Result<Vec<_>, SqlError>>()?;
            let values =
                changes.iter().zip(&lists).flat_map(|(row, list)| row.old.iter().chain(&row.new).chain([list]));
            return self.hold(running, rules, false, values);
        }

        let mut writer = Writer::new(running, rules, pending);
        writer.vacate(&entries).await?;
        writer.occupy(changes, entries).await
    }

    /// Writes or holds rows that have left another partition.
    pub async fn insert(
        &mut self,
        running: &Running,
        rules: &Arc<Rules>,
        rows: &[Row],
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        if self.may_hold
            && (!self.is_empty() || Entries::of_insert(running, rules, rows)?.is_blocked(&running.transaction).await?)
        {
            return self.hold(running, rules, true, rows.iter().flatten());
        }
        Writer::new(running, rules, pending).insert(rows).await
    }

    /// Writes the held rows when the statement has reached its last row, or failed. Their errors precede a later row's.
    pub async fn finish<T>(
        mut self,
        running: &Running,
        outcome: Result<T, SqlError>,
        pending: &mut Pending,
    ) -> Result<T, SqlError> {
        if outcome.as_ref().err().is_none_or(|error| is_row_error(error) || error.code.starts_with("P0")) {
            self.write(running, pending).await?;
        }
        outcome
    }

    /// Writes the held rows. Fails with 23505 if one of their keys is still taken.
    pub async fn write(&mut self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        if self.is_empty() { Ok(()) } else { Box::pin(self.write_batches(running, pending)).await }
    }

    async fn write_batches(&mut self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        let (batches, packed) = (std::mem::take(&mut self.batches), std::mem::take(&mut self.packed));
        pending.note_exchange();

        for batch in &batches {
            if !batch.is_insert {
                vacate(running, &batch.rules, &batch.replacements(&packed)?, pending).await?;
            }
        }
        for batch in &batches {
            tokio::task::coop::consume_budget().await;
            let mut writer = Writer::new(running, &batch.rules, pending);
            if batch.is_insert {
                writer.insert(&batch.rows(&packed, batch.rules.table.columns.len())?).await?;
            } else {
                let changes = batch.replacements(&packed)?;
                writer.occupy(&changes, Entries::of_vacated(running, &batch.rules, &changes)?).await?;
            }
        }
        Ok(())
    }

    fn hold<'r>(
        &mut self,
        running: &Running,
        rules: &Arc<Rules>,
        is_insert: bool,
        values: impl Iterator<Item = &'r Datum>,
    ) -> Result<(), SqlError> {
        let has_room = |last: &mut Batch| {
            Arc::ptr_eq(&last.rules, rules) && last.is_insert == is_insert && last.bytes.len() < PIECE_BYTES
        };
        let start = match self.batches.pop_if(has_room) {
            Some(last) => last.bytes.start,
            None => {
                // Only whole batches are spilled.
                let spills = !self.batches.is_empty()
                    && Shortcut::OperatorSpill.is_taken_if(self.packed.len() > MEMORY_BYTES_MAX);
                self.packed.spill(spills.then(|| running.spill_space()).as_ref())?;
                self.packed.len()
            }
        };

        values.for_each(|value| pack(&mut self.packed.tail, value));
        self.batches.push(Batch { rules: rules.clone(), is_insert, bytes: start..self.packed.len() });
        Ok(())
    }
}

impl Batch {
    fn rows(&self, packed: &PagedBytes, width: usize) -> Result<Vec<Row>, SqlError> {
        packed.read(self.bytes.clone(), |mut input| {
            let mut rows = Vec::new();
            while !input.is_empty() {
                rows.push((0..width).map(|_| unpack(&mut input)).collect::<Result<Row, _>>()?);
            }
            Ok(rows)
        })?
    }

    fn replacements(&self, packed: &PagedBytes) -> Result<Vec<Replacement>, SqlError> {
        let table = &self.rules.table;
        let mut changes = Vec::new();
        for mut old in self.rows(packed, 2 * table.columns.len() + 1)? {
            let Some(Datum::Bytea(list)) = old.pop() else { return Err(SqlError::internal("a held row is malformed")) };
            let new = old.split_off(table.columns.len());
            changes.push(Replacement { key: row_key(table, &old)?, old, large: references(&list)?, new });
        }
        Ok(changes)
    }
}

/// Upgrades the locks of rows, in the round trip of their unique check unless it must wait. Returns [`Entries::is_blocked`].
async fn lock_and_claim(
    transaction: &Transaction,
    rows: Vec<Bytes>,
    entries: &mut Entries<'_>,
) -> Result<bool, SqlError> {
    let upgrade = async { Ok::<bool, SqlError>(transaction.try_upgrade_locks(&rows).await?) };
    let (is_upgraded, is_blocked) = futures::future::try_join(upgrade, entries.is_blocked(transaction)).await?;
    if is_upgraded {
        return Ok(is_blocked);
    }
    transaction.upgrade_locks(rows, &entries.claimed_keys()).await?;
    entries.is_blocked(transaction).await
}

async fn vacate(
    running: &Running,
    rules: &Rules,
    changes: &[Replacement],
    pending: &mut Pending,
) -> Result<(), SqlError> {
    tokio::task::coop::consume_budget().await;
    if running.interleaves_steps() || running.routines.as_ref().is_some_and(|routines| routines.has_written()) {
        let keys = changes.iter().map(|change| change.key.clone()).collect();
        let stored = running.transaction.get_many(keys, LockStrength::None).await?;
        for (change, stored) in changes.iter().zip(stored) {
            check_unchanged(&rules.table, (&change.old, &change.large), stored, "updated")?;
        }
    }

    let mut writer = Writer::new(running, rules, pending);
    writer.vacate(&Entries::of_update(running, rules, changes)?).await?;
    writer.record_vacated(changes).await?;
    writer.maintain_shadow(changes.iter().map(|change| (Some(&change.old[..]), None)).collect()).await
}

/// Refuses to overwrite what a routine of the statement has made of a row since that was `found`.
pub(super) fn check_unchanged(
    table: &Table,
    (found, large): (&Row, &[Reference]),
    stored: Option<Bytes>,
    verb: &str,
) -> Result<(), SqlError> {
    if let Some(stored) = stored
        && references(&stored)? == large
    {
        let inline = |row: &[Datum]| with_references(&row_value(table, row), large);
        if inline(&decode_present(table, &stored, |_| true)?)? == inline(found)? {
            return Ok(());
        }
    }
    let message = format!("tuple to be {verb} was already modified by an operation triggered by the current command");
    Err(SqlError::new(code::TRIGGERED_DATA_CHANGE_VIOLATION, message)
        .hint("Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows."))
}
