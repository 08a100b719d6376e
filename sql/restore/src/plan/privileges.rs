//! Decides who may restore, and who owns the result.
//!
//! Roles are matched by name. An ordinary role restores only data that it owned. It may also have written the backup's
//! files, so it gets nothing from them that it could not have declared with DDL.

use std::collections::BTreeSet;

use sql_catalog::{
    Acl, AclItem, BuiltIn, BuiltInAcls, Catalog, DATABASE_OWNER_OID, Descriptor, Extension, PUBLIC, Privileges,
    RoleDescriptor, SUPERUSER_OID, Securable,
};
use sql_context::settings::{definition, names_user};
use sql_error::{SqlError, code};

use super::draft::{Draft, describe};
use crate::request::{SKIP_ROLES, Selection};

/// Checks the role attributes that this kind of restore needs.
pub(super) fn check_request(draft: &Draft<'_>) -> Result<(), SqlError> {
    let role = draft.target.role(draft.request.role);
    let role =
        role.ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, "the role that started the restore was dropped"))?;
    match draft.request.selection {
        Selection::Cluster => draft.roles(0).require_superuser("restore a cluster"),
        Selection::Databases(_) if !role.is_superuser && !role.creates_databases => {
            Err(SqlError::denied("permission denied to create database"))
        }
        _ => Ok(()),
    }
}

/// Checks the privileges on the restored objects, and on the existing ones that they use.
pub(super) fn check_objects(draft: &Draft<'_>, reused: &BTreeSet<u32>) -> Result<(), SqlError> {
    if draft.request.selection == Selection::Cluster {
        return Ok(());
    }

    for object in draft.objects.values() {
        let has_data = matches!(object, Descriptor::Database(_) | Descriptor::Table(_) | Descriptor::Sequence(_));
        if let Some(old) = object.securable().filter(|_| has_data && !stores_large_objects(draft.source, object)) {
            let owner = draft.ids.roles.get(&old.owner).copied().unwrap_or(draft.ids.unused);
            let owned = draft.roles(0).require_ownership(Securable { owner, ..old });
            owned.map_err(|error| error.detail("Only a superuser or its owner in the backup can restore it."))?;
        }

        let parent = match object {
            Descriptor::Extension(_) => draft.source.database_of(object.id()),
            _ => object.header().parent.id(),
        };
        parent.map_or(Ok(()), |parent| require(draft, parent, Privileges::CREATE))?;
        require_roles(draft, object)?;
    }

    for object in reused.iter().filter_map(|id| draft.source.descriptor(*id)) {
        object.schema_id().map_or(Ok(()), |schema| require(draft, schema, Privileges::USAGE))?;
        if matches!(object, Descriptor::Type(_) | Descriptor::Routine(_)) {
            require(draft, object.id(), Privileges::USAGE | Privileges::EXECUTE)?;
        }
    }
    Ok(())
}

/// Requires one of these privileges on the existing counterpart of an object, if it has one.
fn require(draft: &Draft<'_>, id: u32, any: Privileges) -> Result<(), SqlError> {
    let Some(existing) = draft.existing(id) else { return Ok(()) };
    let database_id = draft.target.database_of(existing.id()).unwrap_or(existing.id());
    let roles = draft.roles(database_id);

    if let Some(database) = draft.target.database_by_id(database_id) {
        roles.require(database.securable(), Privileges::CONNECT)?;
    }
    existing.securable().map_or(Ok(()), |object| roles.require(object, any))
}

fn require_roles(draft: &Draft<'_>, object: &Descriptor) -> Result<(), SqlError> {
    let missing = object.clone().named_roles().into_iter().find(|role| !draft.ids.roles.contains_key(role));
    let Some(role) = missing.filter(|_| !draft.request.has(SKIP_ROLES)) else { return Ok(()) };

    let message =
        format!("cannot restore {}: role \"{}\" does not exist", describe(object), draft.source.role_name(role));
    Err(SqlError::new(code::UNDEFINED_OBJECT, message)
        .hint(format!("Create the role, or use the option {SKIP_ROLES}.")))
}

/// Removes missing roles from a translated object, and whatever the restoring role may not declare.
pub(super) fn adjust(draft: &mut Draft<'_>, catalog: &Catalog, object: &mut Descriptor) -> Result<(), SqlError> {
    let roles = draft.roles(0);
    let missing = draft.ids.unused;
    let may_act_for = |role: u32| role != missing && roles.has(role);
    let is_complete = |item: &AclItem| item.grantee != missing && item.grantor != missing;

    if object.header().owner.is_some_and(|owner| !may_act_for(owner)) && !has_standard_owner(catalog, object) {
        take_over(draft, object);
    }
    object.acls_mut().into_iter().flat_map(|acl| &mut acl.0).for_each(|items| items.retain(is_complete));
    if let Some(built_in) = object.built_in_acls_mut() {
        built_in.0.iter_mut().flat_map(|(_, acl)| &mut acl.0).for_each(|items| items.retain(is_complete));
        if !roles.is_superuser && limit_to_initial_privileges(built_in) {
            draft.notices.push("skipping grants on built-in objects that only a superuser can restore".to_owned());
        }
        built_in.prune();
    }

    match object {
        Descriptor::Database(database) => {
            if database.default_privileges.extract_if(.., |entry| !may_act_for(entry.role)).count() > 0 {
                draft
                    .notices
                    .push(format!("skipping other roles' default privileges in database \"{}\"", database.name));
            }
            database.default_privileges.iter_mut().for_each(|entry| entry.items.retain(is_complete));
        }
        Descriptor::Table(table) => {
            table.row_security.policies.iter_mut().for_each(|policy| policy.roles.retain(|role| *role != missing));
            table.row_security.policies.retain(|policy| !policy.roles.is_empty());
            table.prune_comments();
        }
        Descriptor::Subscription(_) => {
            draft.notices.push(format!("{} will be disabled, and have no connection or slot", describe(object)));
        }
        Descriptor::Role(role) if role.id == roles.id => keep_access(draft, role),
        _ => {}
    }

    match superuser_feature(object) {
        Some(feature) => roles.require_superuser(&format!("restore {}, which {feature}", describe(object))),
        None => Ok(()),
    }
}

/// Removes the privileges that PUBLIC lacks in a new database, and keeps revocations. Returns whether there were any.
fn limit_to_initial_privileges(acls: &mut BuiltInAcls) -> bool {
    let mut is_changed = false;
    for (object, acl) in &mut acls.0 {
        let whole = if let BuiltIn::Column(table, _) = object { BuiltIn::Relation(*table) } else { object.clone() };
        let initial = whole.initial_acl();
        let initial_items = initial.items(whole.securable(&initial).kind, SUPERUSER_OID);
        let public = initial_items.iter().find(|item| item.grantee == PUBLIC);
        let allowed = public.map_or(Privileges::NONE, |item| item.privileges);

        // A default ACL would let PUBLIC execute a restricted function.
        let mut items = acl.items(object.securable(acl).kind, SUPERUSER_OID);
        for item in items.iter_mut().filter(|item| item.grantee != SUPERUSER_OID) {
            is_changed |= !(item.privileges - allowed).is_empty();
            item.privileges = item.privileges & allowed;
            item.grantable = item.grantable & allowed;
        }
        items.retain(|item| !item.privileges.is_empty());
        *acl = Acl(Some(items));
    }
    is_changed
}

/// The existing roles that get settings in the restored databases, as far as the restoring role could ALTER them.
pub(super) fn roles_with_settings(draft: &mut Draft<'_>) -> Vec<Descriptor> {
    let Draft { source, target, request, .. } = *draft;
    let (Selection::Databases(databases), Some(actor)) = (&request.selection, target.role(request.role)) else {
        return Vec::new();
    };

    let mut changed = Vec::new();
    for old in source.roles() {
        let existing = draft.ids.roles.get(&old.id).and_then(|id| target.role(*id));
        let mut added = Vec::new();
        for (database, name, value) in old.settings.iter().filter(|(database, ..)| databases.contains(database)) {
            let reason = match existing {
                None => "the role does not exist",
                Some(role) if !may_configure(target, actor, role, name) => "permission denied",
                Some(_) => {
                    added.push((draft.ids.object(*database), name.clone(), value.clone()));
                    continue;
                }
            };
            draft.notices.push(format!("skipping setting {name} of role \"{}\": {reason}", old.name));
        }

        if let Some(role) = existing.filter(|_| !added.is_empty()) {
            let mut role = RoleDescriptor::clone(role);
            role.settings.extend(added);
            changed.push(Descriptor::Role(role));
        }
    }
    changed
}

fn may_configure(catalog: &Catalog, actor: &RoleDescriptor, role: &RoleDescriptor, setting: &str) -> bool {
    let may_alter = actor.id == role.id || catalog.may_manage(actor, role);
    actor.is_superuser || (may_alter && !is_restricted(setting))
}

/// Whether only a superuser may restore a stored value of a setting.
fn is_restricted(name: &str) -> bool {
    names_user(name) || definition(name).is_some_and(|known| known.context.starts_with("superuser"))
}

/// Whether it is a hidden table of large objects, whose rows have owners of their own. The table stays the superuser's,
/// so it must have nothing that would run as its owner.
fn stores_large_objects(catalog: &Catalog, object: &Descriptor) -> bool {
    let Descriptor::Table(table) = object else { return false };
    catalog.schema_by_id(table.schema_id).is_some_and(|schema| schema.is_hidden())
        && object.clone().expressions_mut().is_empty()
        && table.columns.iter().all(|column| column.full_type().declared().user_oid().is_none())
        && table.types.is_empty()
        && table.indexes.is_empty()
        && table.triggers.is_empty()
        && table.foreign_keys.is_empty()
        && table.parents.is_empty()
        && table.partition_key.is_none()
        && table.view.is_none()
}

/// Whether CREATE DATABASE or the first large object would give the object the same owner.
fn has_standard_owner(catalog: &Catalog, object: &Descriptor) -> bool {
    match object {
        Descriptor::Schema(schema) if schema.is_hidden() => schema.owner == SUPERUSER_OID,
        Descriptor::Schema(schema) => schema.owner == DATABASE_OWNER_OID && schema.name == "public",
        Descriptor::Table(table) => table.owner == SUPERUSER_OID && stores_large_objects(catalog, object),
        Descriptor::Type(ty) => {
            let mut regions = catalog.databases().flat_map(|database| &database.regions);
            ty.owner == SUPERUSER_OID && regions.any(|regions| regions.type_id == ty.id)
        }
        _ => false,
    }
}

/// Gives an object to the restoring role. Views and SECURITY DEFINER routines would lend its privileges to their users.
fn take_over(draft: &mut Draft<'_>, object: &mut Descriptor) {
    object.set_owner(draft.request.role);
    let consequence = match object {
        Descriptor::Routine(routine) if routine.is_security_definer => {
            routine.is_security_definer = false;
            ", and be SECURITY INVOKER"
        }
        Descriptor::Table(view) if view.kind().has_query() => {
            object.acls_mut().into_iter().for_each(|acl| *acl = Acl::default());
            ", and have no grants"
        }
        _ => "",
    };

    let owner = draft.target.role_name(draft.request.role);
    draft.notices.push(format!("{} will be owned by \"{owner}\"{consequence}", describe(object)));
}

/// A cluster restore must not lock out the operator who runs it.
fn keep_access(draft: &Draft<'_>, role: &mut RoleDescriptor) {
    let Some(current) = draft.target.role(role.id) else { return };
    role.is_superuser = current.is_superuser;
    role.can_log_in = current.can_log_in;
    if current.password.is_some() {
        role.password.clone_from(&current.password);
        role.valid_until = current.valid_until;
    }
}

/// A property of the object that only a superuser can declare.
fn superuser_feature(object: &Descriptor) -> Option<String> {
    let restricted = |settings: &[(String, String)]| {
        settings.iter().find(|(name, _)| is_restricted(name)).map(|(name, _)| format!("sets {name}"))
    };
    match object {
        Descriptor::Database(database) => restricted(&database.settings),
        Descriptor::Extension(extension) if !Extension::named(&extension.name).is_some_and(Extension::is_trusted) => {
            Some("is not trusted".to_owned())
        }
        Descriptor::OperatorGroup(_) => Some("can be defined only by a superuser".to_owned()),
        Descriptor::Publication(own) => own.needs_superuser().then(|| "includes tables of all roles".to_owned()),
        Descriptor::Cast(_) => Some("applies to all roles".to_owned()),
        Descriptor::Routine(routine) if routine.hints.is_leakproof => Some("is LEAKPROOF".to_owned()),
        Descriptor::Routine(routine) => restricted(&routine.settings),
        Descriptor::Table(table) if table.skips_foreign_keys => Some("has its foreign keys disabled".to_owned()),
        Descriptor::Table(table) => table.columns.iter().find_map(|column| restricted(&column.function_settings)),
        other => other.header().kind.needs_superuser.then(|| "needs a superuser as its owner".to_owned()),
    }
}
