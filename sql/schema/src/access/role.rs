//! CREATE, ALTER and DROP ROLE, and default settings of roles and databases.
//!
//! Source: the PostgreSQL 15 and 18 manuals on these statements, also for who may use them.

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::{Catalog, CatalogPart, Descriptor, RoleDescriptor, SUPERUSER_OID};
use sql_context::settings::shown_name;
use sql_error::{SqlError, code};
use sql_parser::{GrantClauses, MembershipOptions, RoleOption, SettingChange};
use sql_types::{Datum, PgType, parse_text};
use sqlparser::ast::{Ident, Owner};

use crate::access::membership::{follows_18, grant_roles, grant_to_creator, has_attribute, needs_admin_option};
use crate::access::password::Verifier;
use crate::context::{CommandTag, Ddl, done};
use crate::host::OwnedWork;
use crate::objects::ownership::role_of;
use crate::objects::schema::{database_named, database_to_change};
use crate::setting_value::{change_settings, dotted_name, parse_connection_limit};

const ALL_ROLES: Feature = Feature::v6("ALTER ROLE ALL");

/// The maximum number of dependent objects that an error of DROP ROLE lists.
const LISTED_MAX: usize = 100;

/// Requires CREATEROLE, or SUPERUSER if the target role is a superuser. PostgreSQL 18's CREATEROLE needs ADMIN OPTION too.
pub(crate) fn require_to_manage(ddl: &Ddl<'_>, role: &RoleDescriptor, verb: &str) -> Result<(), SqlError> {
    if role.is_superuser {
        ddl.roles().require_superuser(&format!("{verb} superusers"))?;
    }
    require_createrole(ddl, verb)?;

    let catalog = ddl.catalog();
    if catalog.role(ddl.host.settings().user().id).is_some_and(|actor| catalog.may_manage(actor, role)) {
        return Ok(());
    }
    Err(SqlError::denied(format!("permission denied to {verb} role")).detail(format!(
        "Only roles with the CREATEROLE attribute and the ADMIN option on role \"{}\" may {verb} this role.",
        role.name
    )))
}

fn require_createrole(ddl: &Ddl<'_>, verb: &str) -> Result<(), SqlError> {
    if has_attribute(ddl, |own| own.creates_roles) {
        Ok(())
    } else {
        Err(SqlError::denied(format!("permission denied to {verb} role")))
    }
}

/// Requires the right to give or take an attribute. With PostgreSQL 18's CREATEROLE, a role needs the attribute itself.
fn require_to_set(ddl: &Ddl<'_>, name: &str) -> Result<(), SqlError> {
    let is_allowed = match (name, needs_admin_option(ddl)) {
        ("createdb", true) => has_attribute(ddl, |own| own.creates_databases),
        ("replication", true) => has_attribute(ddl, |own| own.replicates),
        ("bypassrls", true) => has_attribute(ddl, |own| own.bypasses_row_security),
        ("superuser" | "replication" | "bypassrls", _) => {
            return ddl.roles().require_superuser("give or take the SUPERUSER, REPLICATION and BYPASSRLS attributes");
        }
        _ => true,
    };
    if is_allowed {
        return Ok(());
    }
    let name = name.to_uppercase();
    Err(SqlError::denied(format!("permission denied to change the {name} attribute"))
        .detail(format!("Only roles with the {name} attribute may give or take it.")))
}

/// Locks a role and returns a copy.
pub(crate) async fn role_to_change(ddl: &mut Ddl<'_>, role: &Owner) -> Result<RoleDescriptor, SqlError> {
    ddl.begin_ddl_of(CatalogPart::Databases).await?;
    let role = RoleDescriptor::clone(&*role_of(ddl, role)?);
    check_role_name(&role.name).map(|()| role)
}

fn check_name_is_new(ddl: &Ddl<'_>, name: &str) -> Result<(), SqlError> {
    check_role_name(name)?;
    match ddl.catalog().role_named(name) {
        Ok(_) => Err(SqlError::new(code::DUPLICATE_OBJECT, format!("role \"{name}\" already exists"))),
        Err(_) => Ok(()),
    }
}

pub(crate) async fn create_role(
    ddl: &mut Ddl<'_>,
    name: String,
    is_user: bool,
    options: &[RoleOption],
) -> Result<CommandTag, SqlError> {
    let blank = RoleDescriptor { can_log_in: is_user, ..RoleDescriptor::new(0, &name) };
    let mut role = with_options(ddl, &blank, options)?;
    require_createrole(ddl, "create")?;
    ddl.begin_ddl_of(CatalogPart::Databases).await?;
    check_name_is_new(ddl, &name)?;
    role.id = ddl.node.manager.allocate_id().await?;
    let id = role.id;
    ddl.put_descriptor(Descriptor::Role(role)).await?;

    let own = [Owner::Ident(Ident::with_quote('"', name))];
    let to = |grantees: &[Owner]| GrantClauses {
        is_grant: true,
        grantees: grantees.to_vec(),
        has_option: false,
        grantor: None,
        cascade: false,
    };
    for option in options {
        if let RoleOption::InRoles(roles) = option {
            grant_roles(ddl, roles, &to(&own), MembershipOptions::default()).await?;
        }
    }

    // The creator may need its ADMIN OPTION to add members.
    grant_to_creator(ddl, id).await?;
    for option in options {
        if let RoleOption::Members(members, is_admin) = option {
            let options = MembershipOptions { admin: is_admin.then_some(true), ..MembershipOptions::default() };
            grant_roles(ddl, &own, &to(members), options).await?;
        }
    }
    done("CREATE ROLE")
}

pub(crate) async fn alter_role(
    ddl: &mut Ddl<'_>,
    role: &Owner,
    options: &[RoleOption],
) -> Result<CommandTag, SqlError> {
    let old = role_to_change(ddl, role).await?;
    let is_own_password = old.id == ddl.host.settings().user().id && matches!(options, [RoleOption::Password(_)]);
    if !is_own_password {
        require_to_manage(ddl, &old, "alter")?;
    }
    if old.replicates && !is_own_password && !needs_admin_option(ddl) {
        ddl.roles().require_superuser("alter replication roles")?;
    }
    if options.iter().any(|option| matches!(option, RoleOption::InRoles(_) | RoleOption::Members(..))) {
        return Err(SqlError::syntax("ALTER ROLE does not change memberships").hint("Use GRANT and REVOKE."));
    }
    // PostgreSQL checks an attribute even if it does not change.
    let is_strict = needs_admin_option(ddl) || ddl.host.settings().settings.has_strict_privileges();
    for option in options.iter().filter(|_| is_strict) {
        if let RoleOption::Attribute(name, _) = option {
            require_to_set(ddl, name)?;
        }
    }

    let new = with_options(ddl, &old, options)?;
    if new.id == SUPERUSER_OID && !new.is_superuser {
        return Err(SqlError::denied("permission denied to alter role")
            .detail("The bootstrap user must have the SUPERUSER attribute."));
    }
    ddl.put_descriptor(Descriptor::Role(new)).await.and(done("ALTER ROLE"))
}

/// Applies options to a role.
fn with_options(ddl: &mut Ddl<'_>, old: &RoleDescriptor, options: &[RoleOption]) -> Result<RoleDescriptor, SqlError> {
    let mut role = old.clone();
    for (at, option) in options.iter().enumerate() {
        if options[..at].iter().any(|earlier| are_alike(earlier, option)) {
            return Err(SqlError::syntax("conflicting or redundant options"));
        }
        match option {
            RoleOption::Attribute(name, is_on) => {
                if std::mem::replace(attribute(&mut role, name), *is_on) != *is_on {
                    require_to_set(ddl, name)?;
                }
            }
            RoleOption::ConnectionLimit(limit) => role.connection_limit = parse_connection_limit(limit)?,
            RoleOption::Password(Some(password)) if password.is_empty() => {
                ddl.notice("empty string is not a valid password, clearing password");
                role.password = None;
            }
            RoleOption::Password(password) => role.password = password.as_deref().map(verifier_of).transpose()?,
            RoleOption::ValidUntil(time) => {
                let until = parse_text(time, PgType::TimestampTz, -1, &ddl.view().types)?;
                role.valid_until = if let Datum::TimestampTz(micros) = until { Some(micros) } else { None };
            }
            RoleOption::InRoles(_) | RoleOption::Members(..) => {}
        }
    }

    // Only a superuser chooses the kind of CREATEROLE. Other roles pass on their own.
    if options.iter().any(|option| matches!(option, RoleOption::Attribute("createrole", _))) {
        role.needs_admin_option = role.creates_roles
            && match ddl.roles().is_superuser {
                true => follows_18(ddl),
                false if old.creates_roles => old.needs_admin_option,
                false => needs_admin_option(ddl),
            };
    }
    Ok(role)
}

pub(crate) async fn rename_role(ddl: &mut Ddl<'_>, role: &Owner, name: String) -> Result<CommandTag, SqlError> {
    let (role, session) = (role_to_change(ddl, role).await?, ddl.view());
    if role.id == session.users.session.id || role.id == session.user().id {
        let which = if role.id == session.users.session.id { "session" } else { "current" };
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("{which} user cannot be renamed")));
    }
    check_name_is_new(ddl, &name)?;
    require_to_manage(ddl, &role, "rename")?;
    ddl.put_descriptor(Descriptor::Role(RoleDescriptor { name, ..role })).await.and(done("ALTER ROLE"))
}

pub(crate) async fn drop_roles(ddl: &mut Ddl<'_>, roles: &[Owner], if_exists: bool) -> Result<CommandTag, SqlError> {
    require_createrole(ddl, "drop")?;
    ddl.begin_ddl_of(CatalogPart::Databases).await?;

    let (before, mut dropped) = (ddl.catalog(), Vec::new());
    for role in roles {
        let role = match role_of(ddl, role) {
            Err(missing) if if_exists => {
                ddl.notice(format!("{}, skipping", missing.message));
                continue;
            }
            found => found?,
        };
        check_role_can_go(ddl, &role).await?;
        for member in ddl.catalog().roles().filter(|member| member.memberships.iter().any(|of| of.role == role.id)) {
            let mut member = RoleDescriptor::clone(member);
            member.memberships.retain(|of| of.role != role.id);
            ddl.put_descriptor(Descriptor::Role(member)).await?;
        }
        ddl.delete_descriptor(role.id).await?;
        dropped.push(role.id);
    }

    if follows_18(ddl) {
        check_no_grant_remains(&before, &ddl.catalog(), &dropped)?;
    }
    done("DROP ROLE")
}

/// Fails if a membership that one of the dropped roles has granted outlives it.
fn check_no_grant_remains(before: &Catalog, after: &Catalog, dropped: &[u32]) -> Result<(), SqlError> {
    let mut granted = before.memberships_granted_by(dropped).into_iter();
    let Some((member, of)) = granted.find(|(member, of)| after.role(*member).and(after.role(of.role)).is_some()) else {
        return Ok(());
    };

    let [grantor, member, role] = [of.grantor, member, of.role].map(|id| before.role_name(id));
    let message = format!("role \"{grantor}\" cannot be dropped because some objects depend on it");
    Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .detail(format!("privileges for membership of role {member} in role {role}")))
}

/// Describes the references of a descriptor to a role.
fn uses_of_role(ddl: &Ddl<'_>, mut object: Descriptor, role: u32) -> Vec<String> {
    let built_in = object.built_in_acls_mut().map(std::mem::take).unwrap_or_default();
    let granted = built_in.0.iter().filter(|(_, acl)| acl.mentions(role)).take(LISTED_MAX);
    let mut lines = Vec::from_iter(granted.map(|(own, _)| format!("privileges for {}", own.describe(&ddl.context()))));

    if object.named_roles().contains(&role) {
        let header = object.header();
        let relation = if header.owner == Some(role) { "owner of" } else { "privileges for" };
        lines.push(format!("{relation} {} {}", header.kind.word, header.name).trim_end().to_owned());
    }
    lines
}

async fn check_role_can_go(ddl: &mut Ddl<'_>, role: &RoleDescriptor) -> Result<(), SqlError> {
    let session = ddl.view();
    if [&session.users.authenticated, &session.users.session, session.user()].iter().any(|user| user.id == role.id) {
        return Err(SqlError::new(code::OBJECT_IN_USE, "current user cannot be dropped"));
    }
    require_to_manage(ddl, role, "drop")?;
    let needed = |message: String| SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message);
    if role.is_built_in() {
        return Err(needed(format!("cannot drop role {} because it is required by the database system", role.name)));
    }
    let transaction = ddl.host.transaction();
    Box::pin(sql_catalog::large_objects::lock_role(&ddl.node.manager, &transaction, role.id)).await?;

    let mut lines = Vec::new();
    for database in ddl.catalog().databases() {
        ddl.begin_ddl_of(CatalogPart::Database(database.id)).await?;
        let catalog = ddl.catalog();
        let all = catalog.objects_in(database.id).chain([database.id]).filter_map(|id| catalog.descriptor(id));
        let place =
            if database.id == session.database_id { String::new() } else { format!(" in database {}", database.name) };
        lines.extend(all.flat_map(|object| uses_of_role(ddl, object, role.id)).map(|line| line + &place));
        let large =
            Box::pin(crate::objects::large_object::large_objects_naming(ddl, database.id, role.id, LISTED_MAX)).await?;
        lines.extend(large.into_iter().map(|line| line + &place));
    }
    lines.extend(ddl.catalog().descriptor(SUPERUSER_OID).into_iter().flat_map(|own| uses_of_role(ddl, own, role.id)));
    let work = ddl.host.owned_work(&[role.id], OwnedWork::List).await?;
    lines.extend(work);
    lines.truncate(LISTED_MAX);
    let message = format!("role \"{}\" cannot be dropped because some objects depend on it", role.name);
    if lines.is_empty() { Ok(()) } else { Err(needed(message).detail(lines.join("\n"))) }
}

/// ALTER ROLE or ALTER DATABASE, with SET or RESET.
pub(crate) async fn configure(
    ddl: &mut Ddl<'_>,
    role: Option<&Owner>,
    database: Option<&Ident>,
    change: &SettingChange,
) -> Result<CommandTag, SqlError> {
    if let SettingChange::Set(name, _) | SettingChange::FromCurrent(name) = change {
        let name = shown_name(&dotted_name(name));
        crate::access::role_limits::check_scope(ddl, &name, role.is_some(), database.is_some())?;
        crate::access::role_limits::warn_if_unknown(ddl, &name);
    }

    let Some(role) = role else {
        let mut database =
            database_to_change(ddl, database.ok_or_else(|| SqlError::internal("nothing is altered"))?).await?;
        change_settings(ddl, &mut database.settings, change)?;
        return ddl.put_descriptor(Descriptor::Database(database)).await.and(done("ALTER DATABASE"));
    };
    let mut role = role_to_change(ddl, role).await?;
    if role.id != ddl.host.settings().user().id {
        require_to_manage(ddl, &role, "alter")?;
    }
    let id = database.map_or(Ok(0), |name| database_named(ddl, &normalize(name)).map(|database| database.id))?;
    let mut own = role.settings.extract_if(.., |(own, ..)| *own == id).map(|(_, name, value)| (name, value)).collect();
    change_settings(ddl, &mut own, change)?;
    role.settings.extend(own.into_iter().map(|(name, value)| (id, name, value)));
    ddl.put_descriptor(Descriptor::Role(role)).await.and(done("ALTER ROLE"))
}

/// ALTER ROLE ALL. With IN DATABASE it is the same as ALTER DATABASE.
pub(crate) async fn configure_all_roles(
    ddl: &mut Ddl<'_>,
    database: Option<&Ident>,
    change: &SettingChange,
) -> Result<CommandTag, SqlError> {
    if database.is_some() {
        return configure(ddl, None, database, change).await.and(done("ALTER ROLE"));
    }
    ddl.roles().require_superuser("alter settings globally")?;
    ddl.node.cluster.require(ALL_ROLES)?;
    if let SettingChange::Set(name, _) | SettingChange::FromCurrent(name) = change {
        crate::access::role_limits::warn_if_unknown(ddl, &shown_name(&dotted_name(name)));
    }

    let Some(Descriptor::Role(mut holder)) = ddl.descriptor_to_change(SUPERUSER_OID).await? else {
        return Err(SqlError::internal("the bootstrap superuser is missing"));
    };
    change_settings(ddl, &mut holder.settings_of_all, change)?;
    ddl.put_descriptor(Descriptor::Role(holder)).await.and(done("ALTER ROLE"))
}

fn check_role_name(name: &str) -> Result<(), SqlError> {
    let reserved = SqlError::new(code::RESERVED_NAME, format!("role name \"{name}\" is reserved"));
    match name {
        "public" | "none" => Err(reserved),
        _ if name.starts_with("pg_") => Err(reserved.detail("Role names starting with \"pg_\" are reserved.")),
        _ => Ok(()),
    }
}

fn attribute<'r>(role: &'r mut RoleDescriptor, name: &str) -> &'r mut bool {
    match name {
        "superuser" => &mut role.is_superuser,
        "inherit" => &mut role.inherits,
        "createrole" => &mut role.creates_roles,
        "createdb" => &mut role.creates_databases,
        "replication" => &mut role.replicates,
        "bypassrls" => &mut role.bypasses_row_security,
        _ => &mut role.can_log_in,
    }
}

fn are_alike(one: &RoleOption, other: &RoleOption) -> bool {
    match (one, other) {
        (RoleOption::Attribute(one, _), RoleOption::Attribute(other, _)) => one == other,
        (RoleOption::Members(_, one), RoleOption::Members(_, other)) => one == other,
        _ => std::mem::discriminant(one) == std::mem::discriminant(other),
    }
}

/// The verifier to store for a password, which the client may have hashed already.
fn verifier_of(password: &str) -> Result<String, SqlError> {
    if password
        .strip_prefix("md5")
        .is_some_and(|hash| hash.len() == 32 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
    {
        return Err(SqlError::unsupported("a password that is hashed with MD5")
            .hint("Give the password itself, or its SCRAM-SHA-256 verifier."));
    }
    Ok(Verifier::parse(password).map_or_else(|| Verifier::new(password), Ok)?.to_string())
}
