//! What UPDATE, DELETE, MERGE and the actions of foreign keys do to the rows that they have found.

use bytes::Bytes;
use sql_context::Row;
use sql_error::SqlError;
use txn::LockStrength;

use super::clauses::Assignments;
use super::pending::Pending;
use super::rules::Rules;
use super::writer::{Replacement, Writer};
use crate::Running;
use crate::codec::decode_row;

/// Rows that are locked and written at a time.
pub(super) const BATCH_ROWS: usize = 1024;

pub(super) struct RowChange {
    pub rules: Rules,
    /// None where rows are deleted.
    pub assignments: Option<Assignments>,
}

/// A row that is locked.
pub(super) struct Found {
    pub key: Bytes,
    pub old: Row,
    /// The new values, then what else RETURNING uses.
    pub values: Row,
}

impl RowChange {
    /// The lock that it needs on a row: as in PostgreSQL, the strongest where a key may go that others can refer to.
    pub fn strength(&self) -> LockStrength {
        let table = &self.rules.table;
        let keeps_keys = self.assignments.as_ref().is_some_and(|set| {
            let mut unique = table.indexes.iter().filter(|index| index.unique);
            !set.touches(&table.primary_positions) && !unique.any(|index| set.touches(&table.index_positions(index)))
        });
        LockStrength::of_write(!keeps_keys)
    }

    /// Locks the rows of these keys, each of which is to get these values. Those that are gone are left out.
    pub async fn lock(&self, running: &Running, wanted: Vec<(Bytes, Row)>) -> Result<Vec<Found>, SqlError> {
        let keys = wanted.iter().map(|(key, _)| key.clone()).collect();
        let stored = running.transaction.get_many(keys, self.strength()).await?;
        let found = wanted.into_iter().zip(stored).filter_map(|((key, values), stored)| {
            Some(decode_row(&self.rules.table, &stored?).map(|old| Found { key, old, values }))
        });
        found.collect()
    }

    /// Changes rows. Where it `returns` them, each is as it became, or as it was if it is deleted, with the values that were left over.
    pub async fn apply(
        &self,
        running: &Running,
        found: Vec<Found>,
        returns: bool,
        pending: &mut Pending,
    ) -> Result<Vec<Row>, SqlError> {
        let (mut writer, mut changes, mut returned) =
            (Writer::new(running, &self.rules, pending), Vec::new(), Vec::new());
        for Found { key, mut old, values } in found {
            let mut values = values.into_iter();
            let Some(assignments) = &self.assignments else {
                writer.delete(&key, &mut old).await?;
                returned.extend(returns.then(|| old.into_iter().chain(values).collect()));
                continue;
            };
            let mut new = assignments.apply(old.clone(), &mut values);
            self.rules.admit(&mut new, running.functions())?;
            returned.extend(returns.then(|| new.iter().cloned().chain(values).collect()));
            changes.push(Replacement { key, old, new });
        }
        writer.update(&mut changes).await.map(|()| returned)
    }
}
