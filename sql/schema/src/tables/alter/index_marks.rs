//! REPLICA IDENTITY, CLUSTER ON and CLUSTER USING. The clustered index is only recorded, so that dumps keep it.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::{find_table, name_parts, normalize};
use sql_catalog::{IndexDescriptor, LockMode, RelationRef, Table};
use sql_error::{SqlError, code};
use sqlparser::ast::{Ident, ObjectName, ReplicaIdentity};

use crate::context::{AllowedUse, Ddl};

/// Older nodes would drop them from the descriptor.
const INDEX_MARKS: Feature = Feature::catalog_v5("REPLICA IDENTITY or CLUSTER ON");

pub(super) async fn set_replica_identity(
    ddl: &mut Ddl<'_>,
    table: &Table,
    identity: &ReplicaIdentity,
) -> Result<Arc<Table>, SqlError> {
    let (letter, marked) = match identity {
        ReplicaIdentity::Default => (None, None),
        ReplicaIdentity::Full => (Some('f'), None),
        ReplicaIdentity::Nothing => (Some('n'), None),
        ReplicaIdentity::Index(name) => {
            let index = own_index(ddl, table, name)?;
            check_identifies_rows(table, index)?;
            (Some('i'), Some(index.id))
        }
    };
    if letter.is_some() {
        ddl.node.cluster.require(INDEX_MARKS)?;
    }

    let mut changed = table.descriptor().clone();
    changed.replica_identity = letter;
    changed.all_indexes_mut().for_each(|index| index.is_replica_identity = marked == Some(index.id));
    ddl.put_table(changed).await
}

/// CLUSTER ON an index, or SET WITHOUT CLUSTER.
pub(super) async fn set_clustered(
    ddl: &mut Ddl<'_>,
    table: &Table,
    name: Option<&Ident>,
) -> Result<Arc<Table>, SqlError> {
    let index = name.map(|name| own_index(ddl, table, name)).transpose()?;
    if table.is_partitioned() {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot mark index clustered in partitioned table"));
    }
    index.map_or(Ok(()), |index| check_clusterable(ddl, index))?;
    put_clustered(ddl, table, index.map(|index| index.id)).await
}

impl Ddl<'_> {
    /// `CLUSTER table USING index`: marks the index, or for a partitioned table those of the partitions that the role may
    /// maintain. Released versions accept any index, so one that cannot be marked only causes a warning.
    ///
    /// # Errors
    /// 42P01 or 42704 if the table or the index does not exist; the errors of waiting for a lock.
    pub async fn cluster_using(&mut self, table: &ObjectName, index: &Ident) -> Result<(), SqlError> {
        (self.lock_mode, self.allowed_use) = (LockMode::ShareUpdateExclusive, AllowedUse::PendingEventsAndQueries);
        let parts = name_parts(table)?;
        let table = self.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await?;
        let index = own_index(self, &table, index)?;
        if let Err(error) = check_clusterable(self, index) {
            self.activity.warn(error.detail("The index was not marked as clustered."));
            return Ok(());
        }

        let (catalog, roles) = (self.catalog(), self.roles());
        for (part, index_id) in catalog.part_tree(table.id, index.id) {
            let is_marked = part.all_indexes().any(|own| own.id == index_id && own.is_clustered);
            if !is_marked && !part.is_partitioned() && roles.require_maintenance(part).is_ok() {
                let part = self.locked_table(part.id).await?;
                put_clustered(self, &part, Some(index_id)).await?;
            }
        }
        Ok(())
    }
}

fn check_clusterable(ddl: &Ddl<'_>, index: &IndexDescriptor) -> Result<(), SqlError> {
    let message = if index.predicate.is_some() {
        format!("cannot cluster on partial index \"{}\"", index.name)
    } else if !matches!(index.declared_method().name(), "btree" | "gist") {
        format!("cannot cluster on index \"{}\" because access method does not support clustering", index.name)
    } else {
        return ddl.node.cluster.require(INDEX_MARKS);
    };
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message))
}

/// Marks the index with this OID, and no other.
async fn put_clustered(ddl: &mut Ddl<'_>, table: &Table, marked: Option<u32>) -> Result<Arc<Table>, SqlError> {
    let mut changed = table.descriptor().clone();
    changed.all_indexes_mut().for_each(|index| index.is_clustered = marked == Some(index.id));
    ddl.put_table(changed).await
}

fn own_index<'t>(ddl: &Ddl<'_>, table: &'t Table, name: &Ident) -> Result<&'t IndexDescriptor, SqlError> {
    let name = normalize(name);
    let Some(found) = ddl.catalog().relation(table.schema_id, &name) else {
        let message = format!("index \"{name}\" for table \"{}\" does not exist", table.name);
        return Err(SqlError::new(code::UNDEFINED_OBJECT, message));
    };

    table.all_indexes().find(|own| found == RelationRef::Index { table: table.id, index: own.id }).ok_or_else(|| {
        SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not an index for table \"{}\"", table.name))
    })
}

fn check_identifies_rows(table: &Table, index: &IndexDescriptor) -> Result<(), SqlError> {
    let columns = || index.columns.iter().filter_map(|key| table.column_by_id(key.column_id));
    let (code, kind) = if !index.is_declared_unique() {
        (code::WRONG_OBJECT_TYPE, "non-unique")
    } else if !index.deferrability.is_immediate() {
        (code::FEATURE_NOT_SUPPORTED, "non-immediate")
    } else if columns().any(|column| column.is_virtual()) {
        (code::FEATURE_NOT_SUPPORTED, "expression")
    } else if index.predicate.is_some() {
        (code::FEATURE_NOT_SUPPORTED, "partial")
    } else if let Some(column) = columns().find(|column| column.nullable) {
        let (index, column) = (&index.name, &column.name);
        let message =
            format!("index \"{index}\" cannot be used as replica identity because column \"{column}\" is nullable");
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
    } else {
        return Ok(());
    };
    Err(SqlError::new(code, format!("cannot use {kind} index \"{}\" as replica identity", index.name)))
}
