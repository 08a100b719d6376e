//! GRANT and REVOKE of privileges, and ALTER DEFAULT PRIVILEGES.
//!
//! Every statement that begins after a REVOKE was acknowledged sees it, also in an open transaction.
//!
//! Source: PostgreSQL 15 manual on these statements.

mod objects;

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{
    Acl, AclItem, BuiltIn, DefaultPrivileges, Descriptor, ObjectKind, PUBLIC, Privileges, SUPERUSER_OID, Securable,
    grant, revoke,
};
use sql_error::{SqlError, code};
use sql_parser::{GrantClauses, GrantObjects, NamedPrivilege, ObjectClass};
use sqlparser::ast::{Ident, Owner};

use self::objects::{Target, find_targets};
use crate::access::membership::follows_18;
use crate::context::{CommandTag, Ddl, done};
use crate::objects::ownership::{grantees, own_role, role_of, unsaid};
use crate::objects::schema::{own_database, schema_named};

const BUILT_IN_ACLS: Feature = Feature::v6("a privilege on a built-in object or a parameter");
const MAINTAIN: Feature = Feature::v6("the MAINTAIN privilege");
const LARGE_OBJECT_DEFAULTS: Feature = Feature::v6("a default privilege on large objects");

/// A changed descriptor, and the warnings for the client.
type Changed = (Descriptor, Vec<SqlError>);
type Change<'a> = dyn Fn(&Ddl<'_>, Descriptor) -> Result<Changed, SqlError> + Sync + 'a;

/// Privileges on an object or on the named column, and whether they were written as ALL.
type Wanted = (Option<String>, Privileges, bool);

pub(crate) async fn grant_privileges(
    ddl: &mut Ddl<'_>,
    named: &[NamedPrivilege],
    class: ObjectClass,
    objects: &GrantObjects,
    change: &GrantClauses,
) -> Result<(), SqlError> {
    if change
        .grantor
        .as_ref()
        .map(|role| role_of(ddl, role))
        .transpose()?
        .is_some_and(|role| role.id != ddl.host.settings().user().id)
    {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "grantor must be current user"));
    }

    let mut built_ins = Vec::new();
    for target in find_targets(ddl, class, objects, change.is_grant)? {
        match target {
            Target::Descriptor(id) => {
                let owner = ddl.catalog().descriptor(id).and_then(|old| Some(old.securable()?.owner));
                let is_owner = owner.is_some_and(|owner| ddl.roles().has(owner));
                change_descriptor(ddl, id, is_owner, &|ddl, old| with_privileges(ddl, old, named, change)).await?;
            }
            Target::BuiltIn(object) => built_ins.push(object),
            Target::LargeObject(id) => Box::pin(grant_on_large_object(ddl, id, named, change)).await?,
        }
    }
    if built_ins.is_empty() {
        return Ok(());
    }

    ddl.node.cluster.require(BUILT_IN_ACLS)?;
    let id = if class == ObjectClass::Parameter { SUPERUSER_OID } else { ddl.activity.database_id };
    let is_owner = ddl.roles().has(SUPERUSER_OID);
    change_descriptor(ddl, id, is_owner, &|ddl, old| with_built_in_privileges(ddl, old, &built_ins, named, change))
        .await
}

async fn grant_on_large_object(
    ddl: &mut Ddl<'_>,
    id: u32,
    named: &[NamedPrivilege],
    change: &GrantClauses,
) -> Result<(), SqlError> {
    if named.iter().any(|(_, columns)| !columns.is_empty()) {
        return Err(SqlError::new(code::INVALID_GRANT_OPERATION, "column privileges are only valid for relations"));
    }

    let changed = crate::objects::large_object::change_large_object(ddl, id, |ddl, object| {
        let mut warnings = Vec::new();
        object.acl = changed_acls(ddl, object.securable(), &[], named, change, &mut warnings)?.swap_remove(0);
        Ok(warnings)
    });
    changed.await?.into_iter().for_each(|warning| ddl.warning(warning));
    Ok(())
}

async fn change_descriptor(ddl: &mut Ddl<'_>, id: u32, is_owner: bool, change: &Change<'_>) -> Result<(), SqlError> {
    // A dry run first: a role that may grant nothing must not take a lock.
    let Some(old) = ddl.catalog().descriptor(id) else { return Ok(()) };
    let (new, mut warnings) = change(ddl, old.clone())?;

    if (is_owner || new != old)
        && let Some(object) = ddl.descriptor_to_change(id).await?
    {
        let new;
        (new, warnings) = change(ddl, object)?;
        ddl.put_descriptor(new).await?;
    }
    warnings.into_iter().for_each(|warning| ddl.warning(warning));
    Ok(())
}

fn with_privileges(
    ddl: &Ddl<'_>,
    mut object: Descriptor,
    named: &[NamedPrivilege],
    change: &GrantClauses,
) -> Result<Changed, SqlError> {
    let mut warnings = Vec::new();
    let Some(whole) = object.securable() else { return Ok((object, warnings)) };
    let mut columns = Vec::new();
    if let Descriptor::Table(table) = &object {
        columns.extend(table.columns.iter().map(|own| (own.is_nameable().then_some(&*own.name), own.acl.clone())));
    }

    let acls = changed_acls(ddl, whole, &columns, named, change, &mut warnings)?;
    object.acls_mut().into_iter().zip(acls).for_each(|(old, new)| *old = new);
    Ok((object, warnings))
}

/// `holder` is the descriptor that stores the ACLs of these objects.
fn with_built_in_privileges(
    ddl: &Ddl<'_>,
    mut holder: Descriptor,
    objects: &[BuiltIn],
    named: &[NamedPrivilege],
    change: &GrantClauses,
) -> Result<Changed, SqlError> {
    let stored = holder.built_in_acls_mut().ok_or_else(|| SqlError::internal("expected a database or a role"))?;
    let mut warnings = Vec::new();

    for object in objects {
        let acl_of = |part: &BuiltIn| stored.get(part).cloned().unwrap_or_else(|| part.initial_acl());
        let columns = object.columns();
        let column_acls = Vec::from_iter(columns.iter().map(|(name, column)| (Some(*name), acl_of(column))));
        let acls = changed_acls(ddl, object.securable(&acl_of(object)), &column_acls, named, change, &mut warnings)?;

        let parts = std::iter::once(object.clone()).chain(columns.into_iter().map(|(_, column)| column));
        parts.zip(acls).for_each(|(part, acl)| stored.set(part, acl));
    }
    Ok((holder, warnings))
}

/// The new ACLs of an object and then of its columns. A column has no name here if statements cannot name it.
fn changed_acls(
    ddl: &Ddl<'_>,
    whole: Securable<'_>,
    columns: &[(Option<&str>, Acl)],
    named: &[NamedPrivilege],
    change: &GrantClauses,
    warnings: &mut Vec<SqlError>,
) -> Result<Vec<Acl>, SqlError> {
    let grantees = grantees_of(ddl, change)?;
    let roles = ddl.roles();
    let mut acls = Vec::from_iter(std::iter::once(whole.acl).chain(columns.iter().map(|(_, acl)| acl)).cloned());

    for (column, privileges, is_all) in wanted(ddl, named, whole.kind, change)? {
        let position = column.map(|name| {
            columns.iter().position(|(own, _)| *own == Some(name.as_str())).ok_or_else(|| {
                let message = format!("column \"{name}\" of relation \"{}\" does not exist", whole.name);
                SqlError::new(code::UNDEFINED_COLUMN, message)
            })
        });
        let position = position.transpose()?;
        let of_column = position.map(|at| Securable { kind: ObjectKind::Column, acl: &columns[at].1, ..whole });
        let lists = Vec::from_iter(of_column.into_iter().chain([whole]));
        if !roles.has(whole.owner) && lists.iter().all(|list| roles.privileges_on(*list).is_empty()) {
            return Err(whole.denied());
        }

        let (grantor, allowed) = best_grantor(ddl, &lists, privileges);
        if let Some(column) = of_column.filter(|_| change.is_grant && change.has_option)
            && !(allowed - ddl.strict_roles().grantable_on(column)).is_empty()
        {
            let message = "a grant option on a column can be passed on only from one on that column";
            return Err(SqlError::new(code::INVALID_GRANT_OPERATION, message));
        }
        warnings.extend(shortfall(change.is_grant, whole.name, allowed.is_empty(), allowed != privileges && !is_all));
        let skips_columns =
            !columns.is_empty() && !allowed.is_empty() && !allowed.has_any(ObjectKind::Column.privileges());
        warnings.extend(shortfall(false, whole.name, is_all && !change.is_grant && skips_columns, false));

        if !change.is_grant && !is_all && allowed.has_any(Privileges::MAINTAIN) && grantees.contains(&whole.owner) {
            let message = format!("the owner of \"{}\" keeps the MAINTAIN privilege", whole.name);
            warnings.push(SqlError::new(code::PRIVILEGE_NOT_REVOKED, message));
        }

        // Spelling out a default ACL would let any role lock the object.
        if allowed.is_empty() {
            continue;
        }
        for (at, acl) in acls.iter_mut().enumerate() {
            // Revoking on a table also revokes on its columns.
            if at == position.map_or(0, |position| position + 1) || (position.is_none() && !change.is_grant) {
                let kind = if at == 0 { whole.kind } else { ObjectKind::Column };
                let mut items = acl.items(kind, whole.owner);
                apply(&mut items, (grantor, whole.owner), &grantees, allowed, change)?;
                *acl = Acl(Some(items).filter(|items| at == 0 || !items.is_empty()));
            }
        }
    }
    Ok(acls)
}

fn grantees_of(ddl: &Ddl<'_>, change: &GrantClauses) -> Result<Vec<u32>, SqlError> {
    let grantees = grantees(ddl, &change.grantees)?;
    if change.is_grant && change.has_option && grantees.contains(&PUBLIC) {
        return Err(SqlError::new(code::INVALID_GRANT_OPERATION, "grant options can only be granted to roles"));
    }
    Ok(grantees)
}

/// The enabled role with the most grant options for these privileges, and the privileges that it may grant.
fn best_grantor(ddl: &Ddl<'_>, lists: &[Securable<'_>], wanted: Privileges) -> (u32, Privileges) {
    let roles = ddl.roles();
    if roles.has(lists[0].owner) {
        return (lists[0].owner, wanted);
    }
    let items: Vec<AclItem> = lists
        .iter()
        .flat_map(|list| list.acl.items(list.kind, list.owner))
        .filter(|item| roles.has(item.grantee))
        .collect();
    let of = |role: u32| {
        items.iter().filter(|item| item.grantee == role).fold(Privileges::NONE, |all, item| all | item.grantable)
            & wanted
    };
    let candidates = items.iter().map(|item| item.grantee).chain([roles.id]).map(|role| (role, of(role)));
    candidates.max_by_key(|(_, allowed)| allowed.each().count()).unwrap_or((roles.id, Privileges::NONE))
}

pub(crate) async fn alter_default_privileges(
    ddl: &mut Ddl<'_>,
    (roles, schemas): (&[Owner], &[Ident]),
    named: &[NamedPrivilege],
    class: ObjectClass,
    change: &GrantClauses,
) -> Result<CommandTag, SqlError> {
    let invalid = |message: &str| Err(SqlError::new(code::INVALID_GRANT_OPERATION, message));
    let kind = match class {
        ObjectClass::Table => ObjectKind::Table,
        ObjectClass::Sequence => ObjectKind::Sequence,
        ObjectClass::Type => ObjectKind::Type,
        ObjectClass::LargeObject if schemas.is_empty() => {
            ddl.node.cluster.require(LARGE_OBJECT_DEFAULTS).map(|()| ObjectKind::LargeObject)?
        }
        ObjectClass::LargeObject => {
            return invalid("cannot use IN SCHEMA clause when using GRANT/REVOKE ON LARGE OBJECTS");
        }
        ObjectClass::Schema if schemas.is_empty() => ObjectKind::Schema,
        ObjectClass::Schema | ObjectClass::Database | ObjectClass::Language | ObjectClass::Parameter => {
            return invalid("cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS");
        }
        ObjectClass::Function
        | ObjectClass::Procedure
        | ObjectClass::Routine
        | ObjectClass::Aggregate
        | ObjectClass::Operator => ObjectKind::Routine,
    };
    let [(None, privileges, _)] = wanted(ddl, named, kind, change)?[..] else {
        return invalid("default privileges cannot be set for columns");
    };
    ddl.begin_ddl().await?;
    let roles = if roles.is_empty() { &[Owner::CurrentUser] } else { roles };
    let has_privileges_of =
        |role: &Owner| role_of(ddl, role).ok().map(|role| role.id).filter(|id| ddl.roles().has(*id));
    let roles = roles
        .iter()
        .map(|role| has_privileges_of(role).map_or_else(|| own_role(ddl, role), Ok))
        .collect::<Result<Vec<_>, _>>()?;
    let mut schemas = schemas
        .iter()
        .map(|name| schema_named(ddl, &normalize(name)).map(|schema| schema.id))
        .collect::<Result<Vec<_>, _>>()?;
    schemas.extend(schemas.is_empty().then_some(0));
    let mut database = own_database(ddl)?;
    for (role, schema_id) in
        roles.iter().flat_map(|role| schemas.iter().map(|schema| (*role, *schema))).collect::<Vec<_>>()
    {
        let known = database
            .default_privileges
            .extract_if(.., |entry| (entry.role, entry.schema_id, entry.kind) == (role, schema_id, kind))
            .next();
        let mut entry = match known {
            Some(entry) => entry,
            None => DefaultPrivileges {
                id: ddl.node.manager.allocate_id().await?,
                role,
                schema_id,
                kind,
                items: unsaid(kind, role, schema_id),
            },
        };
        apply(&mut entry.items, (role, role), &grantees_of(ddl, change)?, privileges, change)?;
        entry.items.sort_by_key(|item| item.grantee);
        database.default_privileges.extend(Some(entry).filter(|entry| entry.items != unsaid(kind, role, schema_id)));
    }
    ddl.put_descriptor(Descriptor::Database(database)).await.and(done("ALTER DEFAULT PRIVILEGES"))
}

/// The requested privileges for this kind of object. Those on the whole object come first.
fn wanted(
    ddl: &Ddl<'_>,
    named: &[NamedPrivilege],
    kind: ObjectKind,
    change: &GrantClauses,
) -> Result<Vec<Wanted>, SqlError> {
    // Under PostgreSQL 15, GRANT ALL gives no privilege that the ACL would not show.
    let all_of = if change.is_grant && !follows_18(ddl) { ObjectKind::privileges } else { ObjectKind::grantable };
    let mut all: Vec<Wanted> = Vec::new();
    for (name, columns) in named {
        let (name, kind) = (normalize(name), if columns.is_empty() { kind } else { ObjectKind::Column });
        let unknown = || SqlError::syntax(format!("unrecognized privilege type \"{name}\""));
        let privileges = if name == "all" { all_of(kind) } else { Privileges::named(&name).ok_or_else(unknown)? };
        if privileges == Privileges::MAINTAIN {
            ddl.node.cluster.require(MAINTAIN)?;
        }
        if !kind.grantable().has_any(privileges) {
            let word = format!("{kind:?}").to_lowercase().replace("large", "large ");
            let message = format!("invalid privilege type {} for {word}", name.to_uppercase());
            return Err(SqlError::new(code::INVALID_GRANT_OPERATION, message));
        }
        for column in columns.iter().map(|column| Some(normalize(column))).chain(columns.is_empty().then_some(None)) {
            match all.iter_mut().find(|(own, ..)| *own == column) {
                Some((_, earlier, _)) => *earlier = *earlier | privileges,
                None => all.push((column, privileges, name == "all")),
            }
        }
    }
    all.sort_by_key(|(column, ..)| column.is_some());
    Ok(all)
}

/// Grants or revokes privileges in an object's ACL.
fn apply(
    items: &mut Vec<AclItem>,
    (grantor, owner): (u32, u32),
    grantees: &[u32],
    privileges: Privileges,
    change: &GrantClauses,
) -> Result<(), SqlError> {
    for grantee in grantees {
        // The owner's MAINTAIN is implicit, so that its default ACL stays that of earlier releases.
        let privileges = if *grantee == owner { privileges - Privileges::MAINTAIN } else { privileges };
        let item = AclItem::new(*grantee, grantor, privileges);
        match (change.is_grant, change.has_option) {
            (true, false) => grant(items, item),
            (true, true) => {
                check_no_circle(items, item, owner)?;
                grant(items, AclItem { grantable: privileges, ..item });
            }
            (false, false) => revoke(items, item, owner, change.cascade)?,
            (false, true) => revoke(
                items,
                AclItem { privileges: Privileges::NONE, grantable: privileges, ..item },
                owner,
                change.cascade,
            )?,
        }
    }
    Ok(())
}

/// Refuses circular grant options, which would survive a REVOKE.
fn check_no_circle(items: &[AclItem], new: AclItem, owner: u32) -> Result<(), SqlError> {
    let options = |items: &[AclItem]| {
        items.iter().filter(|item| item.grantee == new.grantor).fold(Privileges::NONE, |all, item| all | item.grantable)
    };
    let mut without = items.to_vec();
    items
        .iter()
        .filter(|item| item.grantee == new.grantee)
        .try_for_each(|item| revoke(&mut without, *item, owner, true))?;
    if new.grantor != owner && (options(items) - options(&without)).has_any(new.privileges) {
        return Err(SqlError::new(
            code::INVALID_GRANT_OPERATION,
            "grant options cannot be granted back to your own grantor",
        ));
    }
    Ok(())
}

fn shortfall(is_grant: bool, name: &str, is_nothing: bool, is_partial: bool) -> Option<SqlError> {
    let (code, verb) = if is_grant {
        (code::PRIVILEGE_NOT_GRANTED, "were granted")
    } else {
        (code::PRIVILEGE_NOT_REVOKED, "could be revoked")
    };
    (is_nothing || is_partial).then(|| {
        SqlError::new(code, format!("{} privileges {verb} for \"{name}\"", if is_nothing { "no" } else { "not all" }))
    })
}

/// Applies the owner's default privileges to a new object.
pub(crate) fn apply_default_privileges(object: &mut Descriptor, Context { catalog, session }: &Context) {
    let (Some(Securable { kind, owner, .. }), Some(database)) =
        (object.securable(), catalog.database_by_id(session.database_id))
    else {
        return;
    };
    if matches!(object, Descriptor::Schema(schema) if schema.database_id != database.id)
        || matches!(object, Descriptor::Routine(routine) if routine.operator.is_some())
    {
        return;
    }
    let said = |schema_id| {
        database
            .default_privileges
            .iter()
            .find(|entry| (entry.role, entry.schema_id, entry.kind) == (owner, schema_id, kind))
    };
    let mut items = said(0).map_or_else(|| kind.default_acl(owner), |entry| entry.items.clone());
    object
        .schema_id()
        .and_then(said)
        .into_iter()
        .flat_map(|entry| &entry.items)
        .for_each(|item| grant(&mut items, *item));
    items.sort_by_key(|item| item.grantee);
    if let Some(acl) = object.acls_mut().into_iter().next().filter(|_| items != kind.default_acl(owner)) {
        acl.0 = Some(items);
    }
}
