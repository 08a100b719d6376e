//! REPLICA IDENTITY and CLUSTER ON. The latter is only validated and stored, so that dumps keep it.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::{IndexDescriptor, RelationRef, Table};
use sql_error::{SqlError, code};
use sqlparser::ast::{Ident, ReplicaIdentity};

use crate::context::Ddl;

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
    let refuse = |message: String| Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    let marked = match name.map(|name| own_index(ddl, table, name)).transpose()? {
        _ if table.is_partitioned() => return refuse("cannot mark index clustered in partitioned table".to_owned()),
        Some(index) if index.predicate.is_some() => {
            return refuse(format!("cannot cluster on partial index \"{}\"", index.name));
        }
        Some(index) if !matches!(index.declared_method().name(), "btree" | "gist") => {
            return refuse(format!(
                "cannot cluster on index \"{}\" because access method does not support clustering",
                index.name
            ));
        }
        Some(index) => ddl.node.cluster.require(INDEX_MARKS).map(|()| Some(index.id))?,
        None => None,
    };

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
