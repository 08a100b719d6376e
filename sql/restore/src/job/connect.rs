//! Changes existing tables in the transaction that publishes a restore.
//!
//! They are locked as ADD FOREIGN KEY … NOT VALID and CREATE POLICY lock them, and get new versions. So every write that
//! commits after the publication enforces the new keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sql_backup::Node;
use sql_catalog::{
    Catalog, Descriptor, ForeignKeyDescriptor, JobLocks, JobStep, LockMode, PolicyDescriptor, TableDescriptor,
    TablePart,
};
use sql_error::{SqlError, code};

use crate::mutation::{self, Mutant};
use crate::plan::links::{Addition, Links};

/// For how long clients may queue behind a lock that the job does not have yet. After that it tries again later.
const LOCK_PATIENCE: Duration = Duration::from_millis(500);

/// The existing tables that a restore changes, and the mode in which it locks them.
#[derive(PartialEq)]
pub(super) struct LockedTables {
    ids: Vec<u32>,
    mode: LockMode,
}

impl LockedTables {
    pub async fn acquire(node: &Node, locks: &mut JobLocks, links: &Links) -> Result<Self, SqlError> {
        let catalog = node.manager.current();
        let tables = LockedTables::of(&catalog, links);
        if !tables.ids.is_empty() && !mutation::is(Mutant::ConnectedUnlocked) {
            require_unreserved(&catalog, &tables.ids)?;
            let names = Vec::from_iter(tables.ids.iter().filter_map(|id| catalog.relation_name(*id)));
            let _wait = sql_jobs::waiting_for(format!("a lock on \"{}\"", names.join("\", \"")));
            locks.lock(&tables.ids, tables.mode, Some(LOCK_PATIENCE)).await?;
        }
        Ok(tables)
    }

    /// Writes the existing tables. Returns the table and the OID of each foreign key that awaits validation.
    pub async fn write(&self, node: &Node, step: &mut JobStep, links: &Links) -> Result<Vec<(u32, u32)>, SqlError> {
        let catalog = step.catalog().clone();
        if *self != LockedTables::of(&catalog, links) {
            return Err(SqlError::new(code::SERIALIZATION_FAILURE, "the tables to connect to have changed"));
        }
        require_unreserved(&catalog, &self.ids)?;

        let mut tables =
            BTreeMap::from_iter(self.ids.iter().filter_map(|id| Some((*id, catalog.table(*id)?.descriptor().clone()))));
        for (table, id) in &links.unvalidated {
            let is_unproven = catalog
                .table(*table)
                .is_some_and(|table| table.foreign_keys.iter().any(|key| key.id == *id && key.not_valid));
            assert!(is_unproven, "restored_key_holds: a foreign key to an existing table is published as valid");
        }

        let mut unvalidated = links.unvalidated.clone();
        for key in &links.keys {
            let first_id = node.manager.allocate_ids(catalog.with_partitions(key.table_id).len() as u32).await?;
            add_key(&catalog, &mut tables, key, first_id);
            unvalidated.extend((!key.part.not_valid).then_some((key.table_id, first_id)));
        }
        for policy in &links.policies {
            let id = node.manager.allocate_id().await?;
            let table = tables.get_mut(&policy.table_id).expect("the plan found the table in this catalog");
            table.row_security.policies.push(PolicyDescriptor { id, ..policy.part.clone() });
            table.row_security.policies.sort_by(|one, other| one.name.cmp(&other.name));
            table.set_comment(TablePart::Policy(id), policy.comment.as_deref());
        }

        for table in tables.into_values() {
            let mut table = Descriptor::Table(Box::new(table));
            sql_schema::summarize(&mut table, &catalog);
            step.put(table).await?;
        }
        Ok(unvalidated)
    }

    fn of(catalog: &Catalog, links: &Links) -> Self {
        let ends = links.referenced.iter().copied().chain(links.keys.iter().map(|key| key.table_id));
        let mut ids = BTreeSet::from_iter(ends.flat_map(|id| catalog.ids_with_partitions(id)));
        ids.extend(links.policies.iter().map(|policy| policy.table_id));

        let mode = if links.policies.is_empty() { LockMode::ShareRowExclusive } else { LockMode::AccessExclusive };
        LockedTables { ids: Vec::from_iter(ids), mode }
    }
}

/// Adds a NOT VALID key to a table and to its partitions, with consecutive OIDs.
fn add_key(
    catalog: &Catalog,
    tables: &mut BTreeMap<u32, TableDescriptor>,
    key: &Addition<ForeignKeyDescriptor>,
    first_id: u32,
) {
    let tree = catalog.with_partitions(key.table_id);
    let key_ids = BTreeMap::from_iter(tree.iter().map(|table| table.id).zip(first_id..));
    for (table_id, &id) in &key_ids {
        let table = tables.get_mut(table_id).expect("the partitions are locked too");
        let copy = ForeignKeyDescriptor {
            id,
            parent: table.parents.first().and_then(|parent| key_ids.get(parent)).copied(),
            columns: table.matching_ids(tree[0], &key.part.columns),
            set_on_delete: table.matching_ids(tree[0], &key.part.set_on_delete),
            not_valid: true,
            ..key.part.clone()
        };
        table.foreign_keys.push(copy);
        table.set_comment(TablePart::Constraint(id), key.comment.as_deref().filter(|_| id == first_id));
    }
}

/// Has the job retried while a schema change owns one of the tables, since that would overwrite the descriptor.
pub(super) fn require_unreserved(catalog: &Catalog, ids: &[u32]) -> Result<(), SqlError> {
    for table in ids.iter().filter_map(|id| catalog.table(*id)) {
        if let Some(pending) = &table.pending {
            let message = format!("table \"{}\" is being changed by job {}", table.name, pending.job);
            return Err(SqlError::new(code::LOCK_NOT_AVAILABLE, message));
        }
    }
    Ok(())
}
