//! The owners, privileges and comments of large objects. They are rows, so these statements leave the catalog unchanged.

use sql_catalog::large_objects::{LargeObjectTables, keep_roles};
use sql_catalog::{Acl, Securable};
use sql_error::SqlError;
use sql_execute::large_objects::{LargeObject, LargeObjectStore};

use crate::context::Ddl;

/// Changes the object of an OID. `change` is also tried before the object is locked, so it must only compute.
pub(crate) async fn change_large_object<T>(
    ddl: &mut Ddl<'_>,
    id: u32,
    change: impl Fn(&Ddl<'_>, &mut LargeObject) -> Result<T, SqlError>,
) -> Result<T, SqlError> {
    let store = store_of(ddl, ddl.activity.database_id).await?.ok_or_else(|| LargeObject::missing(id))?;
    let mut found = store.find(id).await?.ok_or_else(|| LargeObject::missing(id))?;
    let unchanged = found.clone();
    let result = change(ddl, &mut found)?;
    if found == unchanged {
        return Ok(result);
    }

    let mut object = store.lock(id).await?.ok_or_else(|| LargeObject::missing(id))?;
    let result = change(ddl, &mut object)?;
    let grantees = object.acl.0.iter().flatten().flat_map(|item| [item.grantee, item.grantor]);
    let named = Vec::from_iter(grantees.chain([object.owner]));
    keep_named_roles(ddl, named).await?;
    store.put(&object).await.and(Ok(result))
}

async fn keep_named_roles(ddl: &mut Ddl<'_>, mut roles: Vec<u32>) -> Result<(), SqlError> {
    roles.sort_unstable();
    roles.dedup();
    roles.retain(|role| ddl.host.locker().0.pin.committed().role(*role).is_some());
    let transaction = ddl.host.transaction();
    Box::pin(keep_roles(&ddl.node.manager, &transaction, &roles)).await
}

/// Gives an object and its owner's privileges to another role.
pub(crate) fn set_owner(object: &mut LargeObject, owner: u32) {
    object.acl.change_owner(object.owner, owner);
    object.owner = owner;
}

pub(crate) async fn comment_on_large_object(
    ddl: &mut Ddl<'_>,
    id: u32,
    comment: Option<String>,
) -> Result<(), SqlError> {
    let store = store_of(ddl, ddl.activity.database_id).await?.ok_or_else(|| LargeObject::missing(id))?;
    let roles = ddl.roles();
    let object = store.lock_if(id, |object| roles.require_ownership(object.securable())).await?;
    store.set_comment(&object, comment).await
}

/// REASSIGN OWNED, for the current database.
pub(crate) async fn reassign_large_objects(ddl: &mut Ddl<'_>, roles: &[u32], new: u32) -> Result<(), SqlError> {
    let Some(store) = store_of(ddl, ddl.activity.database_id).await? else { return Ok(()) };
    keep_named_roles(ddl, vec![new]).await?;
    let mut all = store.rows(&store.tables.metadata, None)?;
    while let Some(rows) = all.next().await? {
        for row in &rows {
            let found = LargeObject::of_row(row);
            if roles.contains(&found.owner)
                && let Some(mut object) = store.lock(found.id).await?
            {
                set_owner(&mut object, new);
                store.put(&object).await?;
            }
        }
    }
    Ok(())
}

/// DROP OWNED, for the current database. `revoke` removes the roles from the ACL of an object with that owner.
pub(crate) async fn drop_large_objects(
    ddl: &mut Ddl<'_>,
    roles: &[u32],
    revoke: impl Fn(&mut Acl, u32) -> Result<(), SqlError>,
) -> Result<(), SqlError> {
    let Some(store) = store_of(ddl, ddl.activity.database_id).await? else { return Ok(()) };
    let mut all = store.rows(&store.tables.metadata, None)?;
    while let Some(rows) = all.next().await? {
        for row in &rows {
            let found = LargeObject::of_row(row);
            let mut acl = found.acl.clone();
            revoke(&mut acl, found.owner)?;

            let is_owned = roles.contains(&found.owner);
            if !is_owned && acl == found.acl {
                continue;
            }
            let Some(mut object) = store.lock(found.id).await? else { continue };
            if is_owned {
                store.remove(&object).await?;
            } else {
                revoke(&mut object.acl, object.owner)?;
                store.put(&object).await?;
            }
        }
    }
    Ok(())
}

/// For DROP ROLE: describes up to `limit` large objects of a database that name a role.
/// REQUIRES: the role is [locked](sql_catalog::large_objects::lock_role).
pub(crate) async fn large_objects_naming(
    ddl: &mut Ddl<'_>,
    database_id: u32,
    role: u32,
    limit: usize,
) -> Result<Vec<String>, SqlError> {
    // The first object may be newer than the transaction's catalog.
    let Some(tables) = LargeObjectTables::of(&ddl.node.manager.current(), database_id) else { return Ok(Vec::new()) };
    let store = LargeObjectStore::new(tables, ddl.host.transaction());

    let mut lines = Vec::new();
    let mut all = store.rows(&store.tables.metadata, None)?;
    while lines.len() < limit
        && let Some(rows) = all.next().await?
    {
        for object in rows.iter().map(|row| LargeObject::of_row(row)) {
            let Securable { word, name, owner, acl, .. } = object.securable();
            if owner == role {
                lines.push(format!("owner of {word} {name}"));
            } else if acl.mentions(role) {
                lines.push(format!("privileges for {word} {name}"));
            }
        }
    }
    lines.truncate(limit);
    Ok(lines)
}

async fn store_of(ddl: &mut Ddl<'_>, database_id: u32) -> Result<Option<LargeObjectStore>, SqlError> {
    ddl.host.begin().await?;
    let tables = LargeObjectTables::find(&ddl.node.manager, &ddl.catalog(), database_id).await?;
    Ok(tables.map(|tables| LargeObjectStore::new(tables, ddl.host.transaction())))
}
