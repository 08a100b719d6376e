//! OWNER TO, REASSIGN OWNED and DROP OWNED.
//!
//! No stored object references a missing role: writing an object locks its roles against DROP ROLE.

use std::sync::Arc;

use sql_bind::normalize;
use sql_catalog::{
    Acl, Catalog, Descriptor, Header, ObjectKind, PUBLIC, Parent, Privileges, PublicationDescriptor, RoleDescriptor,
    SUPERUSER_OID, Securable, revoke,
};
use sql_context::PostgresVersion;
use sql_error::{SqlError, code};
use sqlparser::ast::Owner;

use crate::context::{CommandTag, Ddl, done};
use crate::host::OwnedWork;
use crate::objects::dependents::drop_descriptors;
use crate::objects::large_object::{self, change_large_object, drop_large_objects, reassign_large_objects};

/// Resolves a role specification.
pub(crate) fn role_of(ddl: &Ddl<'_>, role: &Owner) -> Result<Arc<RoleDescriptor>, SqlError> {
    let (catalog, session) = (ddl.catalog(), ddl.host.settings());
    let user = match role {
        Owner::Ident(name) => return catalog.role_named(&normalize(name)).cloned(),
        Owner::SessionUser => &session.users.session,
        Owner::CurrentRole | Owner::CurrentUser => session.user(),
    };
    catalog.role(user.id).cloned().ok_or_else(|| dropped(user.id))
}

/// Whether a role specification means this role. OWNER TO the present owner changes nothing, and so needs no rights.
pub(crate) fn is_role(ddl: &Ddl<'_>, role: &Owner, id: u32) -> bool {
    role_of(ddl, role).is_ok_and(|role| role.id == id)
}

/// The OIDs of roles, which may include PUBLIC.
pub(crate) fn grantees(ddl: &Ddl<'_>, roles: &[Owner]) -> Result<Vec<u32>, SqlError> {
    let is_public = |role: &Owner| matches!(role, Owner::Ident(name) if normalize(name) == "public");
    roles.iter().map(|role| if is_public(role) { Ok(PUBLIC) } else { role_of(ddl, role).map(|role| role.id) }).collect()
}

/// The OID of a role, if the session may SET ROLE to it.
pub(crate) fn own_role(ddl: &Ddl<'_>, role: &Owner) -> Result<u32, SqlError> {
    let (role, session) = (role_of(ddl, role)?, ddl.host.settings());
    let catalog = ddl.catalog();
    match catalog.may_become(session.user().id, role.id, session.database_id) {
        true => Ok(role.id),
        false if catalog.memberships_of(session.user().id, session.database_id).contains(&role.id) => {
            Err(SqlError::denied(format!("must be able to SET ROLE \"{}\"", role.name)))
        }
        false => Err(SqlError::denied(format!("must be member of role \"{}\"", role.name))),
    }
}

/// The new owner for OWNER TO. It must be allowed to create objects in the schema.
pub(crate) fn new_owner(ddl: &Ddl<'_>, owner: &Owner, schema_id: u32) -> Result<u32, SqlError> {
    let id = own_role(ddl, owner)?;
    require_create_for(ddl, id, schema_id).map(|()| id)
}

/// Checks that an object may go to a new owner, who must have been able to create it.
pub(crate) fn require_may_own(ddl: &Ddl<'_>, object: Header<'_>, owner: u32) -> Result<(), SqlError> {
    if let Some(publication) = ddl.catalog().get::<PublicationDescriptor>(object.id) {
        return require_may_own_publication(ddl, publication, owner);
    }
    if object.kind.needs_superuser && !ddl.catalog().enabled_roles(owner, 0).is_superuser {
        let hint = format!("The owner of this {} must be a superuser.", object.kind.word);
        return Err(SqlError::denied(format!("permission denied to change owner of {object}")).hint(hint));
    }
    match object.parent {
        Parent::Cluster => Ok(()),
        Parent::Database(_) => require_on_database(ddl, Privileges::CREATE),
        Parent::Schema(id) => require_create_for(ddl, owner, id),
    }
}

/// A superuser may give any publication to any role.
fn require_may_own_publication(ddl: &Ddl<'_>, publication: &PublicationDescriptor, owner: u32) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let new = catalog.enabled_roles(owner, publication.database_id);
    let database = catalog.database_by_id(publication.database_id).filter(|_| !ddl.roles().is_superuser);
    let Some(database) = database else { return Ok(()) };

    new.require(database.securable(), Privileges::CREATE)?;
    if publication.needs_superuser() && !new.is_superuser {
        let scope = if publication.has_all_tables { "ALL TABLES" } else { "TABLES IN SCHEMA" };
        return Err(SqlError::denied(format!(
            "permission denied to change owner of publication \"{}\"",
            publication.name
        ))
        .hint(format!("The owner of a FOR {scope} publication must be a superuser.")));
    }
    Ok(())
}

fn require_create_for(ddl: &Ddl<'_>, id: u32, schema_id: u32) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    if let Some(schema) =
        catalog.schema_by_id(schema_id).filter(|_| !ddl.roles().is_superuser && !catalog.is_temporary(schema_id))
    {
        catalog.enabled_roles(id, schema.database_id).require(schema.securable(), Privileges::CREATE)?;
    }
    Ok(())
}

/// Requires ownership of an object or of its schema.
pub(crate) fn require_to_drop(ddl: &Ddl<'_>, object: Securable<'_>, schema_id: u32) -> Result<(), SqlError> {
    let roles = ddl.roles();
    if ddl.catalog().schema_by_id(schema_id).is_some_and(|schema| roles.has(schema.owner)) {
        Ok(())
    } else {
        roles.require_ownership(object)
    }
}

/// Requires a privilege on the current database.
pub(crate) fn require_on_database(ddl: &Ddl<'_>, privilege: Privileges) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    catalog
        .database_by_id(ddl.activity.database_id)
        .iter()
        .try_for_each(|database| ddl.roles().require(database.securable(), privilege))
}

pub(crate) async fn put_with_owner(ddl: &mut Ddl<'_>, mut object: Descriptor, owner: u32) -> Result<(), SqlError> {
    object.set_owner(owner);
    ddl.put_descriptor(object).await
}

pub(crate) async fn set_large_object_owner(ddl: &mut Ddl<'_>, id: u32, owner: &Owner) -> Result<CommandTag, SqlError> {
    role_of(ddl, owner)?;
    let changed = change_large_object(ddl, id, |ddl, object| {
        if !is_role(ddl, owner, object.owner) {
            ddl.roles().require_ownership(object.securable())?;
            large_object::set_owner(object, own_role(ddl, owner)?);
        }
        Ok(())
    });
    changed.await.and(done("ALTER LARGE OBJECT"))
}

/// The roles of REASSIGN OWNED or DROP OWNED, and the candidate objects: all databases and the current one's contents.
async fn owners_and_objects(
    ddl: &mut Ddl<'_>,
    roles: &[Owner],
    verb: &str,
) -> Result<(Vec<u32>, Vec<Descriptor>), SqlError> {
    ddl.begin_ddl().await?;
    let ids = roles.iter().map(|role| role_of(ddl, role).map(|role| role.id)).collect::<Result<Vec<_>, _>>()?;
    if !ids.iter().all(|id| ddl.roles().has(*id)) {
        return Err(SqlError::denied(format!("permission denied to {verb} objects")));
    }
    if ids.contains(&SUPERUSER_OID) {
        let message =
            format!("cannot {verb} objects owned by role postgres because they are required by the database system");
        return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message));
    }
    let catalog = ddl.catalog();
    // The bootstrap superuser stores the privileges on parameters.
    let shared = catalog.databases().map(|database| database.id).chain([SUPERUSER_OID]);
    let all = catalog.objects_in(ddl.activity.database_id).chain(shared).filter_map(|id| catalog.descriptor(id));
    let concerned = all
        .filter_map(|mut object| object.named_roles().iter().any(|role| ids.contains(role)).then_some(object))
        .collect();
    Ok((ids, concerned))
}

pub(crate) async fn reassign_owned(ddl: &mut Ddl<'_>, roles: &[Owner], to: &Owner) -> Result<CommandTag, SqlError> {
    let ((ids, objects), new) = (owners_and_objects(ddl, roles, "reassign").await?, role_of(ddl, to)?.id);
    if !ddl.roles().has(new) {
        return Err(SqlError::denied("permission denied to reassign objects"));
    }
    for id in objects.iter().filter(|object| is_owned(object, &ids)).map(Descriptor::id) {
        if let Some(object) = ddl.descriptor_to_change(id).await? {
            put_with_owner(ddl, object, new).await?;
        }
    }

    // Checked last, because the new owner may have got the schema too. PostgreSQL exempts relations and types.
    for object in objects.iter().filter(|object| is_owned(object, &ids) && !is_owned(object, &[new])) {
        use Descriptor::{Cast, Extension, Sequence, Table, Type};
        if !matches!(object, Cast(_) | Extension(_) | Sequence(_) | Table(_) | Type(_)) {
            require_may_own(ddl, object.header(), new)?;
        }
    }

    Box::pin(reassign_large_objects(ddl, &ids, new)).await?;

    let catalog = ddl.catalog();
    let reassigned = ddl.host.owned_work(&ids, OwnedWork::Reassign { to: new }).await?;
    for name in reassigned {
        ddl.notice(format!("{name} now runs with the privileges of role \"{}\"", catalog.role_name(new)));
    }
    done("REASSIGN OWNED")
}

pub(crate) async fn drop_owned(ddl: &mut Ddl<'_>, roles: &[Owner], cascade: bool) -> Result<CommandTag, SqlError> {
    let (ids, objects) = owners_and_objects(ddl, roles, "drop").await?;
    let is_shared = |object: &Descriptor| matches!(object, Descriptor::Database(_) | Descriptor::Subscription(_));
    let (owned, others): (Vec<_>, Vec<_>) =
        objects.iter().partition(|object| is_owned(object, &ids) && !is_shared(object));
    drop_descriptors(ddl, &Vec::from_iter(owned.iter().map(|object| object.id())), cascade).await?;
    for found in others {
        // An object that the user cannot change must not be locked.
        let mut trial = found.clone();
        ids.iter().try_for_each(|role| take_away(ddl, &mut trial, *role))?;
        if let Some(object) = trial.securable().filter(|object| !ddl.roles().has(object.owner))
            && object.acl.0.iter().flatten().any(|item| ids.contains(&item.grantee))
        {
            let message = format!("no privileges could be revoked for \"{}\"", object.name);
            ddl.warning(SqlError::new(code::PRIVILEGE_NOT_REVOKED, message));
        }

        if trial != *found
            && let Some(mut object) = ddl.descriptor_to_change(found.id()).await?
        {
            ids.iter().try_for_each(|role| take_away(ddl, &mut object, *role))?;
            ddl.put_descriptor(object).await?;
        }
    }

    if ddl.host.settings().settings.postgres_version() >= PostgresVersion::V18 {
        revoke_granted_memberships(ddl, &ids).await?;
    }

    let actor = ddl.roles();
    let revoke_all = |acl: &mut Acl, owner| ids.iter().try_for_each(|role| revoke_from(&actor, *role, acl, owner));
    Box::pin(drop_large_objects(ddl, &ids, revoke_all)).await?;

    let action = OwnedWork::Drop { database_id: ddl.activity.database_id };
    let stopped = ddl.host.owned_work(&ids, action).await?;
    for name in stopped {
        ddl.warning(SqlError::new(code::WARNING, format!("DROP OWNED ends {name}")));
    }
    done("DROP OWNED")
}

async fn revoke_granted_memberships(ddl: &mut Ddl<'_>, grantors: &[u32]) -> Result<(), SqlError> {
    let granted = ddl.catalog().memberships_granted_by(grantors);
    for (member, revoked) in granted {
        if let Some(Descriptor::Role(mut member)) = ddl.descriptor_to_change(member).await? {
            member.memberships.retain(|of| (of.role, of.grantor) != (revoked.role, revoked.grantor));
            ddl.put_descriptor(Descriptor::Role(member)).await?;
        }
    }
    Ok(())
}

/// Revokes a role's privileges on an object, if the current user granted them or owns the object.
fn take_away(ddl: &Ddl<'_>, object: &mut Descriptor, role: u32) -> Result<(), SqlError> {
    let roles = ddl.roles();
    let revoke_in = |acl: &mut Acl, owner: u32| revoke_from(&roles, role, acl, owner);

    if [ddl.activity.database_id, SUPERUSER_OID].contains(&object.id())
        && let Some(built_in) = object.built_in_acls_mut()
    {
        built_in.0.iter_mut().try_for_each(|(_, acl)| revoke_in(acl, SUPERUSER_OID))?;
        built_in.prune();
    }

    let Some(owner) = object.header().owner else { return Ok(()) };
    for (position, acl) in object.acls_mut().into_iter().enumerate() {
        let had_items = acl.0.as_ref().is_some_and(|items| !items.is_empty());
        revoke_in(acl, owner)?;
        // A column whose last privilege goes has no explicit ACL again.
        acl.0.take_if(|items| position > 0 && had_items && items.is_empty());
    }
    match object {
        Descriptor::Table(table) if roles.has(owner) => table.row_security.policies.retain_mut(|policy| {
            policy.roles.retain(|own| *own != role);
            !policy.roles.is_empty()
        }),
        Descriptor::Database(database) if database.id == ddl.activity.database_id => {
            database.default_privileges.retain_mut(|entry| {
                entry.items.retain(|item| item.grantee != role || !roles.has(entry.role));
                entry.role != role && entry.items != unsaid(entry.kind, entry.role, entry.schema_id)
            })
        }
        _ => {}
    }
    Ok(())
}

/// The same in one ACL.
fn revoke_from(roles: &sql_catalog::EnabledRoles, role: u32, acl: &mut Acl, owner: u32) -> Result<(), SqlError> {
    let Some(items) = acl.0.as_mut().filter(|_| role != owner) else { return Ok(()) };
    for item in items.clone() {
        if item.grantee == role && (roles.has(owner) || roles.has(item.grantor)) {
            revoke(items, item, owner, true)?;
        }
    }
    Ok(())
}

/// The built-in default privileges for a role's new objects in a schema. Schema 0 means any.
pub(crate) fn unsaid(kind: ObjectKind, role: u32, schema_id: u32) -> Vec<sql_catalog::AclItem> {
    if schema_id == 0 { kind.default_acl(role) } else { Vec::new() }
}

fn is_owned(object: &Descriptor, by: &[u32]) -> bool {
    object.header().owner.is_some_and(|owner| by.contains(&owner))
}

/// Refuses an object that references a dropped role.
pub(crate) fn check_roles_exist(object: &mut Descriptor, catalog: &Catalog) -> Result<(), SqlError> {
    object
        .named_roles()
        .into_iter()
        .find(|role| catalog.role(*role).is_none())
        .map_or(Ok(()), |role| Err(dropped(role)))
}

fn dropped(role: u32) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("role {role} was concurrently dropped"))
}
