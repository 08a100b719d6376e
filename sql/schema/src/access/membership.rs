//! GRANT and REVOKE of roles.
//!
//! In PostgreSQL 15 a role is a member of another at most once. In 18 it is so once for each grantor, and each grant
//! has its own options. A statement follows 18's rules if the session reports 18, if it grants with an option that
//! 15 lacks, or if the current role has 18's CREATEROLE.
//!
//! Source: the PostgreSQL 15 and 18 manuals on these statements.

use std::collections::BTreeSet;

use kv_types::version::Feature;
use sql_catalog::{CatalogPart, DATABASE_OWNER_OID, Descriptor, Membership, RoleDescriptor, SUPERUSER_OID};
use sql_context::PostgresVersion;
use sql_error::{SqlError, code};
use sql_parser::{GrantClauses, MembershipOptions};
use sqlparser::ast::Owner;

use crate::context::Ddl;
use crate::objects::ownership::role_of;

const OPTIONS: Feature = Feature::v6("the INHERIT or SET option of a role membership");

/// Whether the current role is a superuser or has the attribute. Attributes are not inherited.
pub(crate) fn has_attribute(ddl: &Ddl<'_>, attribute: fn(&RoleDescriptor) -> bool) -> bool {
    ddl.catalog().role(ddl.host.settings().user().id).is_some_and(|role| role.is_superuser || attribute(role))
}

/// Whether the session reports PostgreSQL 18, and the cluster can store that version's grants.
pub(super) fn follows_18(ddl: &Ddl<'_>) -> bool {
    ddl.host.settings().settings.postgres_version() >= PostgresVersion::V18 && ddl.node.cluster.require(OPTIONS).is_ok()
}

/// Whether the current role is no superuser, and has the CREATEROLE of PostgreSQL 18.
pub(super) fn needs_admin_option(ddl: &Ddl<'_>) -> bool {
    !has_attribute(ddl, |own| !own.needs_admin_option)
}

/// GRANT or REVOKE of roles.
pub(crate) async fn grant_roles(
    ddl: &mut Ddl<'_>,
    roles: &[Owner],
    change: &GrantClauses,
    options: MembershipOptions,
) -> Result<(), SqlError> {
    let has_new_option = options.inherit.or(options.set).is_some() || (change.is_grant && options.admin == Some(false));
    if has_new_option {
        ddl.node.cluster.require(OPTIONS)?;
    }
    let is_per_grantor = follows_18(ddl) || needs_admin_option(ddl) || (change.is_grant && has_new_option);

    ddl.begin_ddl_of(CatalogPart::Databases).await?;
    let named_grantor = change.grantor.as_ref().map(|role| role_of(ddl, role).map(|role| role.id)).transpose()?;
    change.grantees.iter().try_for_each(|member| role_of(ddl, member).map(drop))?;
    for role in roles {
        let role = role_of(ddl, role)?;
        require_to_administer(ddl, &role)?;
        let grantor = match named_grantor {
            Some(grantor) if change.is_grant || is_per_grantor => require_grantor(ddl, grantor, role.id)?,
            _ if is_per_grantor => best_grantor(ddl, role.id),
            _ => ddl.host.settings().user().id,
        };

        let grant = Grant { role: &role, grantor, options, is_per_grantor };
        for member in &change.grantees {
            let member = RoleDescriptor::clone(&*role_of(ddl, member)?);
            match change.is_grant {
                true => grant.give(ddl, member).await?,
                false => grant.take(ddl, member, change.cascade).await?,
            }
        }
    }
    Ok(())
}

/// Grants a new role to the CREATEROLE user that has created it: with ADMIN OPTION as PostgreSQL 18 does, and with the
/// options of `createrole_self_grant`.
pub(super) async fn grant_to_creator(ddl: &mut Ddl<'_>, role: u32) -> Result<(), SqlError> {
    let setting = ddl.host.settings().settings.changed("createrole_self_grant");
    let wanted = setting.and_then(sql_types::identifiers::name_list).unwrap_or_default();
    if ddl.roles().is_superuser || (wanted.is_empty() && !follows_18(ddl) && !needs_admin_option(ddl)) {
        return Ok(());
    }
    ddl.node.cluster.require(OPTIONS)?;

    let creator = ddl.host.settings().user().id;
    let has = |option: &str| wanted.iter().any(|name| name == option);
    let admin = MembershipOptions { admin: Some(true), inherit: Some(false), set: Some(false) };
    let own = MembershipOptions { admin: None, inherit: Some(has("inherit")), set: Some(has("set")) };
    let Some(role) = ddl.catalog().role(role).cloned() else { return Ok(()) };

    for (grantor, options) in [(SUPERUSER_OID, admin), (creator, own)] {
        if options.admin.is_some() || !wanted.is_empty() {
            let member = RoleDescriptor::clone(&*role_of(ddl, &Owner::CurrentUser)?);
            Grant { role: &role, grantor, options, is_per_grantor: true }.give(ddl, member).await?;
        }
    }
    Ok(())
}

fn require_to_administer(ddl: &Ddl<'_>, role: &RoleDescriptor) -> Result<(), SqlError> {
    if role.is_superuser {
        return ddl.roles().require_superuser("alter superusers");
    }
    if has_attribute(ddl, |own| own.creates_roles && !own.needs_admin_option) || usable_admin(ddl, role.id).is_some() {
        return Ok(());
    }
    Err(SqlError::denied(format!("must have admin option on role \"{}\"", role.name)))
}

/// Checks GRANTED BY. An ordinary role can name itself, or a role with ADMIN OPTION whose privileges it has.
fn require_grantor(ddl: &Ddl<'_>, grantor: u32, role: u32) -> Result<u32, SqlError> {
    let roles = ddl.roles();
    let is_admin = ddl.catalog().role(grantor).is_some_and(|grantor| grantor.administers(role));
    if grantor != roles.id && !(is_admin && roles.has(grantor)) {
        roles.require_superuser("set grantor")?;
    }
    Ok(grantor)
}

/// The role whose ADMIN OPTION the current one uses, preferably its own. It must inherit from that role, or be able to
/// become it.
fn usable_admin(ddl: &Ddl<'_>, role: u32) -> Option<u32> {
    let (catalog, roles) = (ddl.catalog(), ddl.roles());
    let mut candidates = std::iter::once(roles.id).chain(catalog.memberships_of(roles.id, 0));
    candidates.find(|id| {
        catalog.role(*id).is_some_and(|admin| admin.administers(role))
            && (roles.has(*id) || catalog.may_become(roles.id, *id, 0))
    })
}

/// The grantor of a statement without GRANTED BY.
fn best_grantor(ddl: &Ddl<'_>, role: u32) -> u32 {
    let roles = ddl.roles();
    if roles.is_superuser { SUPERUSER_OID } else { usable_admin(ddl, role).unwrap_or(roles.id) }
}

/// What a statement says about the memberships in one role.
struct Grant<'a> {
    role: &'a RoleDescriptor,
    grantor: u32,
    options: MembershipOptions,
    /// It follows PostgreSQL 18's rules, and so concerns only its grantor's grant.
    is_per_grantor: bool,
}

impl Grant<'_> {
    fn is_own(&self, ddl: &Ddl<'_>, membership: &Membership) -> bool {
        let (catalog, own) = (ddl.catalog(), Membership::new(self.role.id, self.grantor));
        membership.role == own.role && catalog.grantor_of_record(membership) == catalog.grantor_of_record(&own)
    }

    fn with_options(&self, membership: Membership) -> Membership {
        Membership {
            is_admin: self.options.admin.unwrap_or(membership.is_admin),
            inherits: self.options.inherit.or(membership.inherits),
            forbids_set: self.options.set.map_or(membership.forbids_set, |may_set| !may_set),
            ..membership
        }
    }

    /// The message that the member has, or does not have, this membership.
    fn describe(&self, ddl: &Ddl<'_>, member: &RoleDescriptor, state: &str) -> String {
        let (member, role) = (&member.name, &self.role.name);
        if !self.is_per_grantor {
            return format!("role \"{member}\" is {state} a member of role \"{role}\"");
        }
        let grantor = ddl.catalog().role_name(self.grantor);
        format!("role \"{member}\" has {state} been granted membership in role \"{role}\" by role \"{grantor}\"")
    }

    async fn give(&self, ddl: &mut Ddl<'_>, mut member: RoleDescriptor) -> Result<(), SqlError> {
        let is_plain = |of: &Membership| of.role == self.role.id && of.inherits != Some(false) && !of.forbids_set;
        let own = member.memberships.iter().position(|of| self.is_own(ddl, of));
        let known = own.or_else(|| member.memberships.iter().position(is_plain).filter(|_| !self.is_per_grantor));

        // REVOKE could not remove a cycle of grants, because each would justify the next.
        let records_grantor = self.is_per_grantor || known.is_none();
        if records_grantor && self.options.admin == Some(true) && self.grantor_depends_on(ddl, member.id) {
            let message = "ADMIN option cannot be granted back to your own grantor";
            return Err(SqlError::new(code::INVALID_GRANT_OPERATION, message));
        }

        if let Some(at) = known {
            let (old, mut new) = (member.memberships[at], self.with_options(member.memberships[at]));
            let effect = |of: &Membership| (of.is_admin, member.inherits_by(of), of.forbids_set);
            if effect(&old) == effect(&new) {
                let notice = self.describe(ddl, &member, "already");
                ddl.notice(notice);
            } else if !self.is_per_grantor {
                new.grantor = self.grantor;
            }
            member.memberships[at] = new;
        } else {
            self.check_is_possible(ddl, &member)?;
            // In PostgreSQL 18 a later change of the member's attribute does not affect it.
            let inherits = self.is_per_grantor.then_some(member.inherits);
            let plain = Membership { inherits, ..Membership::new(self.role.id, self.grantor) };
            member.memberships.push(self.with_options(plain));
        }
        ddl.put_descriptor(Descriptor::Role(member)).await
    }

    /// Whether the grantor has ADMIN OPTION only through a role, however indirectly.
    fn grantor_depends_on(&self, ddl: &Ddl<'_>, role: u32) -> bool {
        let catalog = ddl.catalog();
        let first = catalog.grantor_of_record(&Membership::new(self.role.id, self.grantor));
        let (mut found, mut todo) = (BTreeSet::new(), vec![first]);
        while let Some(id) = todo.pop() {
            if found.insert(id)
                && id != role
                && let Some(admin) = catalog.role(id)
            {
                let grants = admin.memberships.iter().filter(|of| of.role == self.role.id && of.is_admin);
                todo.extend(grants.map(|of| catalog.grantor_of_record(of)));
            }
        }
        found.contains(&role) && !found.contains(&SUPERUSER_OID)
    }

    fn check_is_possible(&self, ddl: &Ddl<'_>, member: &RoleDescriptor) -> Result<(), SqlError> {
        let message = if self.role.id == DATABASE_OWNER_OID || member.id == DATABASE_OWNER_OID {
            "role \"pg_database_owner\" cannot have explicit members, nor be a member of any role".to_owned()
        } else if ddl.catalog().memberships_of(self.role.id, 0).contains(&member.id) {
            format!("role \"{}\" is a member of role \"{}\"", self.role.name, member.name)
        } else {
            return Ok(());
        };
        Err(SqlError::new(code::INVALID_GRANT_OPERATION, message))
    }

    async fn take(&self, ddl: &mut Ddl<'_>, mut member: RoleDescriptor, cascade: bool) -> Result<(), SqlError> {
        let is_meant =
            |of: &Membership| if self.is_per_grantor { self.is_own(ddl, of) } else { of.role == self.role.id };
        if !member.memberships.iter().any(is_meant) {
            let warning = SqlError::new(code::WARNING, self.describe(ddl, &member, "not"));
            ddl.warning(warning);
            return Ok(());
        }

        let (id, was_admin) = (member.id, member.administers(self.role.id));
        if self.options == MembershipOptions::default() {
            member.memberships.retain(|of| !is_meant(of));
        } else {
            member.memberships.iter_mut().filter(|of| is_meant(of)).for_each(|of| *of = self.with_options(*of));
        }
        let loses_admin = was_admin && !member.administers(self.role.id);
        ddl.put_descriptor(Descriptor::Role(member)).await?;

        if loses_admin && self.is_per_grantor { self.take_dependent(ddl, id, cascade).await } else { Ok(()) }
    }

    /// Revokes what a role has granted by the ADMIN OPTION that it has lost, however indirectly.
    async fn take_dependent(&self, ddl: &mut Ddl<'_>, former_admin: u32, cascade: bool) -> Result<(), SqlError> {
        let mut grantors = vec![former_admin];
        while let Some(grantor) = grantors.pop() {
            let is_dependent = move |of: &Membership| of.role == self.role.id && of.grantor == grantor;
            let catalog = ddl.catalog();
            let members = Vec::from_iter(catalog.roles().filter(|member| member.memberships.iter().any(is_dependent)));
            if !members.is_empty() && !cascade {
                return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, "dependent privileges exist")
                    .hint("Use CASCADE to revoke them too."));
            }

            for old in members {
                let mut member = RoleDescriptor::clone(old);
                member.memberships.retain(|of| !is_dependent(of));
                if old.administers(self.role.id) && !member.administers(self.role.id) {
                    grantors.push(member.id);
                }
                ddl.put_descriptor(Descriptor::Role(member)).await?;
            }
        }
        Ok(())
    }
}
