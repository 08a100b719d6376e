//! INSERT … ON CONFLICT.

mod partitions;
mod regions;

use std::sync::Arc;

use bytes::Bytes;
use futures::future::{OptionFuture, join};
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_plan::physical::{ConflictPlan, ConflictUpdate, Projection, QueryPlan, RowCheck};
use sql_types::Datum;
use txn::{GetOptions, KeyValue, LockStrength, ReadKind, Transaction};

use super::exclusion::ExclusionCheck;
use super::held_rows::HeldRows;
use super::member::PerTable;
use super::pending::Pending;
use super::row_change::{Found, RowChange};
use super::rules::Rules;
use super::writer::Writer;
use crate::Running;
use crate::codec::{index_entry, row_key, row_key_of_entry};
use crate::large_values::ValueLoader;
use regions::RegionalConflicts;

pub(super) struct OnConflict {
    table: Arc<Table>,
    /// The OIDs of the unique indexes and exclusion constraints that decide.
    arbiters: Vec<u32>,
    /// None for DO NOTHING.
    update: Option<Update>,
    /// See [`ConflictPlan::uses_all_indexes`].
    uses_all_indexes: bool,
    /// The clause for each partition, if the table is partitioned.
    partitions: PerTable<OnConflict>,
}

/// What to do with the row that is there. The expressions see that one, then the proposed one.
struct Update {
    conditions: Projection,
    values: Projection,
    change: RowChange,
    /// What the policies demand of the row that is there.
    policies: Option<RowCheck>,
}

impl OnConflict {
    /// `statement` has the RETURNING list.
    pub fn new(table: Arc<Table>, plan: &ConflictPlan, statement: &QueryPlan) -> Self {
        let is_read = |update: &ConflictUpdate, position| {
            let policies = update.policies.iter().map(|policies| &policies.condition);
            statement.reads_input(position)
                || policies.chain([&update.conditions, &update.values]).any(|exprs| exprs.reads_input(position))
        };
        let update = plan.update.as_ref().map(|update| Update {
            conditions: update.conditions.clone(),
            values: update.values.clone(),
            change: RowChange::new(&update.change, |position| is_read(update, position)).locking_assigned_keys(),
            policies: update.policies.clone(),
        });
        OnConflict {
            table,
            arbiters: plan.arbiters.clone(),
            update,
            uses_all_indexes: plan.uses_all_indexes,
            partitions: PerTable::default(),
        }
    }

    pub fn rules_of_update(&self) -> Option<&Rules> {
        self.update.as_ref().map(|update| &*update.change.rules)
    }

    /// Inserts each row, or does what the clause says. Returns those that were written. An updated one is followed by
    /// the other inputs of RETURNING.
    pub async fn upsert_all(
        &self,
        running: &Running,
        rules: &Rules,
        rows: Vec<Row>,
        pending: &mut Pending,
    ) -> Result<Vec<Row>, SqlError> {
        self.prefetch(&running.transaction, rules, &rows).await?;
        let mut written = Vec::with_capacity(rows.len());
        for row in rows {
            written.extend(self.upsert(running, rules, row, pending).await?);
        }
        Ok(written)
    }

    async fn upsert(
        &self,
        running: &Running,
        rules: &Rules,
        row: Row,
        pending: &mut Pending,
    ) -> Result<Option<Row>, SqlError> {
        let Some(mut stored) = self.find_conflict(running, rules, &row).await? else {
            let exclusions = Vec::from_iter(
                self.table
                    .indexes
                    .iter()
                    .filter(|index| index.exclusion.is_some() && !index.is_invalid && self.is_arbiter(index)),
            );
            for index in &exclusions {
                let check = ExclusionCheck::bind(rules, index, running.functions())?;
                if Box::pin(check.rejects(running, row.clone())).await? {
                    return Ok(None);
                }
            }

            exclusions.iter().for_each(|index| pending.note_arbitrated(index.id));
            pending.touch(&row_key(&self.table, &row)?)?;
            self.insert(running, rules, &row, pending).await?;
            return Ok(Some(row));
        };
        let Some(Update { conditions, values, change, policies }) = &self.update else { return Ok(None) };
        refuse_second_change(&stored.key, pending)?;
        change
            .load(running, ValueLoader::after(&running.transaction, self.row_read()), std::slice::from_mut(&mut stored))
            .await?;
        let Found { key: old_key, old, large, .. } = change.decode(stored)?;
        if let Some(policies) = policies {
            rules.enforce(policies, running, &old, &mut pending.init_plans).await?;
        }
        let both: Row = rules.to_named(old.clone()).into_iter().chain(rules.to_named(row)).collect();
        let tested = if conditions.outputs.is_empty() { Vec::new() } else { vec![both.clone()] };
        let verdicts = pending.init_plans.project(conditions, running, tested).await?;
        if verdicts.iter().flatten().any(|holds| *holds != Datum::Bool(true)) {
            if running.is_one_of_several {
                pending.skip(&old_key, change.strength())?;
            }
            return Ok(None);
        }
        let values = pending.init_plans.project(values, running, vec![both]).await?.concat();
        let found = Found { key: old_key, old, large, values };
        // A WITH query that the expressions read may have changed the row meanwhile.
        refuse_second_change(&found.key, pending)?;
        let mut applied = change.apply_in_table(running, vec![found], true, &mut HeldRows::new(false), pending).await?;
        if !applied.leaving.is_empty() {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "invalid ON UPDATE specification")
                .detail("The updated row would belong in a different partition."));
        }
        let Some(new) = applied.returned.pop() else { return Ok(None) };
        pending.touch(&row_key(&self.table, &new)?).map(|_| Some(new))
    }

    /// Inserts a row that conflicts in no public index. Whether it conflicts in another depends on how their job ends.
    async fn insert(&self, running: &Running, rules: &Rules, row: &Row, pending: &mut Pending) -> Result<(), SqlError> {
        if self.uses_all_indexes {
            let is_public = |id: u32| self.table.indexes.iter().any(|index| index.id == id);
            let exclusions =
                self.table.shadow_indexes().filter(|index| index.exclusion.is_some() && !is_public(index.id));
            exclusions.for_each(|index| pending.note_arbitrated(index.id));
        }

        match Writer::new(running, rules, pending).insert(std::slice::from_ref(row)).await {
            Err(error) if self.uses_all_indexes && error.code == code::UNIQUE_VIOLATION => {
                Err(error.retry_after_change().unwrap_or(error))
            }
            inserted => inserted,
        }
    }

    /// How the row that is there is read.
    fn row_read(&self) -> GetOptions {
        self.update.as_ref().map_or_else(GetOptions::after_writers, |update| update.change.strength().into())
    }

    /// How an arbiter's key is read. The entries of a regional table are [searched](regions) without locks.
    fn key_read(&self, index: &IndexDescriptor) -> GetOptions {
        match &self.update {
            _ if index.id == self.table.primary.id => self.row_read(),
            _ if self.table.is_regional() => GetOptions::default(),
            Some(_) => GetOptions::claim(LockStrength::NoKeyUpdate),
            None => GetOptions::after_writers(),
        }
    }

    /// The key that no other row may have in an index.
    fn unique_key(&self, index: &IndexDescriptor, row: &[Datum]) -> Result<Option<Bytes>, SqlError> {
        match index.id == self.table.primary.id {
            // A row that is read ahead may lack its key.
            true if self.table.primary_positions.iter().any(|at| row[*at].is_null()) => Ok(None),
            true => row_key(&self.table, row).map(Some),
            false => {
                Ok(index_entry(&self.table, index, row)?.filter(|entry| entry.is_exclusive).map(|entry| entry.key))
            }
        }
    }

    fn unique_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        self.table.primary_key().into_iter().chain(&self.table.indexes).filter(|index| index.unique)
    }

    fn is_arbiter(&self, index: &IndexDescriptor) -> bool {
        self.arbiters.contains(&index.id)
    }

    fn regions<'a>(&'a self, transaction: &'a Transaction, rules: &'a Rules) -> Option<RegionalConflicts<'a>> {
        self.table.is_regional().then_some(RegionalConflicts { clause: self, rules, transaction })
    }

    /// Reads what the rows will ask for unless they conflict with each other. One that has no valid key fails in its turn.
    pub async fn prefetch(&self, transaction: &Transaction, rules: &Rules, rows: &[Row]) -> Result<(), SqlError> {
        let regions = self.regions(transaction, rules);
        let mut has_searched = false;
        let key_in = |index: &IndexDescriptor, at: usize| self.unique_key(index, &rows[at]).ok().flatten();
        let mut is_new = vec![true; rows.len()];
        for index in self.unique_indexes().filter(|index| self.is_arbiter(index)) {
            let (places, mut keys): (Vec<_>, Vec<_>) =
                (0..rows.len()).filter(|at| is_new[*at]).filter_map(|at| Some((at, key_in(index, at)?))).unzip();
            let mut needless_locks = Vec::new();
            if let Some(regions) = regions.as_ref().filter(|_| rules.checks_other_regions(index)) {
                if !std::mem::replace(&mut has_searched, true) {
                    needless_locks = Box::pin(regions.prefetch(selected(rows, &is_new))).await?;
                }
                for key in &mut keys {
                    *key = Box::pin(regions.locate(index, key.clone())).await?;
                }
            }

            let release = (!needless_locks.is_empty()).then(|| Box::pin(transaction.release_unwritten(needless_locks)));
            let (_, entries) =
                join(OptionFuture::from(release), self.prefetch_conflicts(transaction, index, &keys)).await;
            for (at, entry) in places.into_iter().zip(entries?) {
                is_new[at] = entry.is_none();
            }
        }

        let mut claimed = Vec::new();
        for index in self.unique_indexes() {
            let is_arbiter = self.is_arbiter(index);
            if is_arbiter && self.key_read(index).lock >= transaction.lock_for_insert() {
                continue;
            }
            // An update that assigns to a unique column mostly takes the proposed value.
            let changes = |rules: &Rules| self.table.index_positions(index).iter().any(|at| rules.changes(*at));
            let is_updated = rows.len() > 1 && !is_arbiter && self.rules_of_update().is_some_and(changes);
            claimed.extend((0..rows.len()).filter(|at| is_new[*at] || is_updated).filter_map(|at| key_in(index, at)));
        }
        transaction.prefetch(&claimed, GetOptions::claim(transaction.lock_for_insert())).await?;

        if let Some(regions) = &regions {
            if !has_searched && rows.len() > 1 {
                let needless_locks = Box::pin(regions.prefetch(selected(rows, &is_new))).await?;
                Box::pin(transaction.release_unwritten(needless_locks)).await;
            }
            if has_searched || rows.len() > 1 {
                Box::pin(regions.reserve(selected(rows, &is_new))).await?;
            }
        }
        Ok(())
    }

    /// Reads keys of an arbiter, and the rows that have them. Returns the values of the first keys.
    async fn prefetch_conflicts(
        &self,
        transaction: &Transaction,
        index: &IndexDescriptor,
        keys: &[Bytes],
    ) -> Result<Vec<Option<Bytes>>, SqlError> {
        let entries = transaction.prefetch(keys, self.key_read(index)).await?;
        if index.id == self.table.primary.id {
            return Ok(entries);
        }

        let rows = Vec::from_iter(entries.iter().flatten().map(|entry| row_key_of_entry(&self.table, entry)));
        transaction.prefetch(&rows, self.row_read()).await?;
        if self.update.is_none() && !rows.is_empty() && transaction.has_observed_after(transaction.read_timestamp()) {
            // One of those rows may have given its key up.
            Box::pin(transaction.wait_for_writers(keys, ReadKind::Snapshot)).await?;
        }
        Ok(entries)
    }

    /// The row that stands in the way of a new one, as far as ON CONFLICT cares.
    async fn find_conflict(
        &self,
        running: &Running,
        rules: &Rules,
        row: &[Datum],
    ) -> Result<Option<KeyValue>, SqlError> {
        for index in self.unique_indexes().filter(|index| self.is_arbiter(index)) {
            let Some(mut key) = self.unique_key(index, row)? else { continue };
            if let Some(regions) = self.regions(&running.transaction, rules) {
                key = Box::pin(regions.locate(index, key)).await?;
            }
            let Some(mut value) = get(running, &key, self.key_read(index)).await? else { continue };
            if index.id != self.table.primary.id {
                key = row_key_of_entry(&self.table, &value);
                value = get(running, &key, self.row_read()).await?.ok_or_else(|| {
                    SqlError::internal(format!("index \"{}\" has an entry without a row", index.name))
                })?;
            }
            return Ok(Some(KeyValue { key, value }));
        }
        Ok(None)
    }
}

async fn get(running: &Running, key: &Bytes, options: GetOptions) -> Result<Option<Bytes>, SqlError> {
    Ok(running.transaction.get_within(std::slice::from_ref(key), options, usize::MAX).await?.pop().flatten())
}

fn selected<'r>(rows: &'r [Row], is_selected: &[bool]) -> Vec<&'r Row> {
    rows.iter().zip(is_selected).filter_map(|(row, is_selected)| is_selected.then_some(row)).collect()
}

fn refuse_second_change(key: &Bytes, pending: &Pending) -> Result<(), SqlError> {
    if !pending.is_touched(key) {
        return Ok(());
    }
    Err(SqlError::new(code::CARDINALITY_VIOLATION, "ON CONFLICT DO UPDATE command cannot affect row a second time")
        .hint("Ensure that no rows proposed for insertion within the same command have duplicate constrained values."))
}
