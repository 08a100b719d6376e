//! REINDEX. Each secondary index is filled again from the table's rows, in a new key span; the old span is cleared after
//! the commit. A primary index holds the rows themselves, so it is rebuilt only if its collation version is outdated.

use sql_bind::{find_table, name_parts};
use sql_catalog::{Catalog, LockMode, MAINTAIN_OID, RelationRef, Securable, pg_catalog};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sqlparser::ast::{ObjectName, ObjectType};

use crate::change::plan::RowMapping;
use crate::change::{Change, Online};
use crate::context::{CommandTag, Ddl, done};
use crate::names::resolve;
use crate::objects::schema::{own_database, schema_named};

pub(crate) async fn reindex(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    (kind, name): (ObjectType, &ObjectName),
    concurrently: bool,
) -> Result<CommandTag, SqlError> {
    let parts = name_parts(name)?;
    let online = Online::of_index_statement(concurrently);

    match kind {
        ObjectType::Index => {
            let (table_id, index_id) = ddl.find_to_change(|catalog, view| find_index(catalog, view, name)).await?;
            ddl.table_by_id(table_id).iter().try_for_each(|table| ddl.roles().require_maintenance(table))?;
            let change = Change::begin(ddl, table_id, online).await?;
            if change.source.primary.id == index_id && !change.source.primary.has_outdated_keys() {
                ddl.notice("REINDEX does nothing: the primary index is the table itself");
            }
            rebuild(ddl, statement, change, Some(&[index_id])).await?;

            let catalog = ddl.catalog();
            for (partition, index_id) in catalog.part_tree(table_id, index_id).into_iter().skip(1) {
                let change = Change::begin(ddl, partition.id, online).await?;
                rebuild(ddl, statement, change, Some(&[index_id])).await?;
            }
        }
        ObjectType::Table => match ddl.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await {
            Err(_) if is_system_table(&parts) => {
                ddl.roles().require_superuser("reindex a system catalog")?;
                ddl.notice("REINDEX does nothing: system catalogs have no indexes")
            }
            found => {
                let table = found?;
                ddl.roles().require_maintenance(&table)?;
                for id in ddl.catalog().ids_with_partitions(table.id) {
                    let change = Change::begin(ddl, id, online).await?;
                    rebuild(ddl, statement, change, None).await?;
                }
            }
        },
        _ => {
            let (indexed, others) = tables_in(ddl, kind, &parts.concat())?;
            // An uncommitted change may be adding their first index. This mode blocks neither reads nor writes.
            ddl.lock_tables(&others, LockMode::ShareUpdateExclusive).await?;

            for id in indexed {
                let change = Change::begin(ddl, id, online).await?;
                rebuild(ddl, statement, change, None).await?;
            }
        }
    }
    done("REINDEX")
}

/// Rebuilds a table's secondary indexes, or only those with these OIDs.
pub(crate) async fn rebuild(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    change: Change,
    only: Option<&[u32]>,
) -> Result<(), SqlError> {
    if change.source.primary.has_outdated_keys() {
        // Every index entry contains the primary key.
        ddl.put_emptied(change.source.descriptor().clone()).await?;
        return change.finish(ddl, statement, RowMapping::default()).await;
    }

    let mut table = change.source.descriptor().clone();
    for index in &mut table.indexes {
        if !change.source.is_partitioned() && only.is_none_or(|ids| ids.contains(&index.id)) {
            ddl.mark_stale(table.id, index.index_id);
            index.move_to(ddl.node.manager.allocate_id().await?, &table.columns);
            ddl.begin_index(table.id, index).await?;
        }
    }

    if table.indexes != change.source.indexes {
        ddl.put_table(table).await?;
    }
    change.finish(ddl, statement, RowMapping::default()).await
}

/// The OIDs of an index's table and of the index.
pub(crate) fn find_index(catalog: &Catalog, view: &SessionView, name: &ObjectName) -> Result<(u32, u32), SqlError> {
    match resolve(catalog, view, name)? {
        (Some(RelationRef::Index { table, index }), _) => Ok((table, index)),
        (Some(_), name) => Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not an index"))),
        (None, name) => Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))),
    }
}

fn is_system_table(parts: &[String]) -> bool {
    match parts {
        [.., schema, name] => pg_catalog::table(schema, name).is_some(),
        _ => pg_catalog::table("pg_catalog", &parts.concat()).is_some(),
    }
}

/// The tables with and without indexes to rebuild in a schema or a database, for its owner or `pg_maintain`.
fn tables_in(ddl: &Ddl<'_>, kind: ObjectType, name: &str) -> Result<(Vec<u32>, Vec<u32>), SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let roles = ddl.roles();
    let require_owner =
        |object: Securable<'_>| if roles.has(MAINTAIN_OID) { Ok(()) } else { roles.require_ownership(object) };
    let schema_ids: Vec<u32> = if kind == ObjectType::Database {
        let database = own_database(ddl)?;
        if !name.is_empty() && database.name != name {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "can only reindex the currently open database"));
        }
        require_owner(database.securable())?;
        catalog
            .schemas()
            .filter(|schema| schema.database_id == database.id)
            .filter(|schema| !catalog.is_temporary(schema.id) || schema.name == view.temporary_schema)
            .map(|schema| schema.id)
            .collect()
    } else if matches!(name, "pg_catalog" | "information_schema") {
        Vec::new()
    } else {
        let schema = schema_named(ddl, name)?;
        require_owner(schema.securable())?;
        vec![schema.id]
    };

    let (mut indexed, mut others) = (Vec::new(), Vec::new());
    for table in catalog.tables().filter(|table| schema_ids.contains(&table.schema_id)) {
        if !table.indexes.is_empty() || table.primary.has_outdated_keys() {
            indexed.push(table.id);
        } else if table.kind().has_storage() && ddl.host.check_not_in_use(table).is_ok() {
            others.push(table.id);
        }
    }
    Ok((indexed, others))
}
