//! Roles, and what each may do.
//!
//! ```text
//!   a role ─ is a member of ─▶ roles ─ … ─▶
//!          ─ as far as each has SET ─▶           it may SET ROLE to any of them
//!          ─ as far as each INHERITs ─▶          its enabled roles: it has what was granted to these, or to PUBLIC, and owns what they own
//! ```
//!
//! Source: PostgreSQL 15 manual, chapter 22 (database roles), 5.7 (privileges) and 5.8 (row security policies).

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_context::settings::{definition, names_user};
use sql_context::{SessionBase, User};
use sql_error::{SqlError, code};

use super::{Catalog, RelationRef};
use crate::descriptor::{READ_ALL_DATA_OID, SIGNAL_BACKEND_OID, WRITE_ALL_DATA_OID};
use crate::{
    AclItem, BuiltIn, ColumnDescriptor, DATABASE_OWNER_OID, MAINTAIN_OID, Membership, ObjectKind, PUBLIC, Privileges,
    READ_ALL_STATS_OID, RoleDescriptor, RowSecurity, SUPERUSER_OID, Securable, TableDescriptor,
};

/// Whether a chain of roles continues through a role's membership.
type Passes = fn(&RoleDescriptor, &Membership) -> bool;

/// A role with those whose privileges it has.
#[derive(Clone, Debug)]
pub struct EnabledRoles {
    /// The role itself.
    pub id: u32,
    /// It may do anything.
    pub is_superuser: bool,
    /// The database whose ACLs of built-in objects apply.
    pub(super) database_id: u32,
    bypasses_row_security: bool,
    /// FORCE ROW LEVEL SECURITY does not apply within the action of a foreign key.
    ignores_force: bool,
    /// The others; left empty for a superuser.
    inherited: BTreeSet<u32>,
}

impl Catalog {
    /// The roles, by OID.
    pub fn roles(&self) -> impl Iterator<Item = &Arc<RoleDescriptor>> {
        self.roles.values()
    }

    /// The role with that OID.
    pub fn role(&self, id: u32) -> Option<&Arc<RoleDescriptor>> {
        self.roles.get(&id)
    }

    /// The role of that name.
    ///
    /// # Errors
    /// 42704 when there is none.
    pub fn role_named(&self, name: &str) -> Result<&Arc<RoleDescriptor>, SqlError> {
        let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"));
        self.roles().find(|role| role.name == name).ok_or_else(missing)
    }

    /// The role with this OID, for a session to act as.
    ///
    /// # Errors
    /// 42704.
    pub fn user_of(&self, id: u32) -> Result<User, SqlError> {
        let user = self.role(id).map(|role| role.user());
        user.ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, format!("role with OID {id} does not exist")))
    }

    /// The name of a role, or what stands for that of one which is gone.
    pub fn role_name(&self, id: u32) -> String {
        self.role(id).map_or_else(|| format!("unknown (OID={id})"), |role| role.name.clone())
    }

    /// Whose privileges the current user of a session has.
    pub fn enabled_in(&self, session: &SessionBase) -> EnabledRoles {
        let ignores_force = session.users.is_in_referential_action;
        EnabledRoles { ignores_force, ..self.enabled_roles(session.user().id, session.database_id) }
    }

    /// Whose privileges a role has in a database.
    pub fn enabled_roles(&self, id: u32, database_id: u32) -> EnabledRoles {
        let has = |attribute: fn(&RoleDescriptor) -> bool| self.role(id).is_some_and(|role| attribute(role));
        let (is_superuser, bypasses_row_security) =
            (has(|role| role.is_superuser), has(|role| role.bypasses_row_security));
        let inherited =
            if is_superuser { BTreeSet::new() } else { self.reached(id, database_id, RoleDescriptor::inherits_by) };
        EnabledRoles { id, is_superuser, database_id, bypasses_row_security, ignores_force: false, inherited }
    }

    /// A role and all that it is a member of, however indirectly.
    pub fn memberships_of(&self, id: u32, database_id: u32) -> BTreeSet<u32> {
        self.reached(id, database_id, |_, _| true)
    }

    /// Whether a role may SET ROLE to another.
    pub fn may_become(&self, id: u32, other: u32, database_id: u32) -> bool {
        self.role(id).is_some_and(|role| role.is_superuser)
            || self.reached(id, database_id, |_, membership| !membership.forbids_set).contains(&other)
    }

    /// Whether a role is a member of the same roles in another catalog, with the same explicit INHERIT and SET options.
    pub fn has_same_memberships(&self, other: &Catalog, id: u32, database_id: u32) -> bool {
        let chains: [Passes; 3] =
            [|_, _| true, |_, membership| !membership.forbids_set, |_, membership| membership.inherits != Some(false)];
        chains.into_iter().all(|passes| self.reached(id, database_id, passes) == other.reached(id, database_id, passes))
    }

    /// The grantor of a membership as PostgreSQL 18 records it. One without ADMIN OPTION has used a superuser's or
    /// CREATEROLE's authority, which the bootstrap superuser stands for.
    pub fn grantor_of_record(&self, membership: &Membership) -> u32 {
        let grantor = self.role(membership.grantor).filter(|grantor| grantor.administers(membership.role));
        grantor.map_or(SUPERUSER_OID, |grantor| grantor.id)
    }

    /// The memberships that these roles have granted by their ADMIN OPTION, each with its member's OID.
    pub fn memberships_granted_by(&self, grantors: &[u32]) -> Vec<(u32, Membership)> {
        let all = self.roles().flat_map(|member| member.memberships.iter().map(move |of| (member.id, *of)));
        all.filter(|(_, of)| grantors.contains(&self.grantor_of_record(of))).collect()
    }

    /// Whether a role may grant membership in another by the ADMIN OPTION.
    pub fn is_admin_of(&self, id: u32, other: u32) -> bool {
        self.memberships_of(id, 0).into_iter().filter_map(|id| self.role(id)).any(|role| role.administers(other))
    }

    /// Whether a role may alter and drop another.
    pub fn may_manage(&self, actor: &RoleDescriptor, role: &RoleDescriptor) -> bool {
        let is_covered = || !actor.needs_admin_option || self.is_admin_of(actor.id, role.id);
        actor.is_superuser || (actor.creates_roles && !role.is_superuser && is_covered())
    }

    fn reached(&self, id: u32, database_id: u32, passes: Passes) -> BTreeSet<u32> {
        let database_owner = self.database_by_id(database_id).map(|database| database.owner);
        let (mut found, mut todo) = (BTreeSet::new(), vec![id]);
        while let Some(id) = todo.pop() {
            if let Some(role) = self.role(id).filter(|_| found.insert(id)) {
                let implicit = (database_owner == Some(id)).then(|| Membership::new(DATABASE_OWNER_OID, SUPERUSER_OID));
                let memberships = role.memberships.iter().chain(&implicit);
                todo.extend(
                    memberships.filter(|membership| passes(role, membership)).map(|membership| membership.role),
                );
            }
        }
        found
    }

    /// Refuses to give a setting a value unless the session may. For a setting that names a user, answers that one; none for `none`.
    ///
    /// # Errors
    /// 42501; 22023 for a role that is not there.
    pub fn check_setting(&self, session: &SessionBase, name: &str, value: &str) -> Result<Option<User>, SqlError> {
        if !names_user(name) {
            let known = definition(name).filter(|known| {
                known.context.starts_with("superuser")
                    || (known.name == "plpgsql.variable_conflict" && session.settings.has_strict_privileges())
            });
            let may_set =
                || self.may_on_built_in(&self.enabled_in(session), &BuiltIn::parameter(name), Privileges::SET);
            return match known.filter(|_| !may_set()) {
                Some(known) => Err(SqlError::denied(format!("permission denied to set parameter \"{}\"", known.name))),
                None => Ok(None),
            };
        }
        let (users, is_role) = (&session.users, name.eq_ignore_ascii_case("role"));
        if users.definer.is_some() {
            return Err(SqlError::denied(format!("cannot set parameter \"{name}\" within security-definer function")));
        }
        if is_role && value == "none" {
            return Ok(None);
        }
        let role = self.role_named(value);
        let role = role.map_err(|error| SqlError::new(code::INVALID_PARAMETER_VALUE, error.message.clone()))?;
        let (what, may) = if is_role {
            ("role", self.may_become(users.session.id, role.id, session.database_id))
        } else {
            let own = users.authenticated.id;
            ("session authorization", own == role.id || self.role(own).is_some_and(|own| own.is_superuser))
        };
        if may {
            Ok(Some(role.user()))
        } else {
            Err(SqlError::denied(format!("permission denied to set {what} \"{value}\"")))
        }
    }

    /// Whether a role may use what is in a schema. Nobody is kept from the built-in ones, nor from a temporary one.
    pub fn may_use_schema(&self, roles: &EnabledRoles, schema_id: u32) -> bool {
        roles.is_superuser
            || self.is_temporary(schema_id)
            || self.schema_by_id(schema_id).is_none_or(|schema| roles.may(schema.securable(), Privileges::USAGE))
    }

    /// The same as an error.
    ///
    /// # Errors
    /// 42501.
    pub fn require_schema_usage(&self, roles: &EnabledRoles, schema_id: u32) -> Result<(), SqlError> {
        let closed = self.schema_by_id(schema_id).filter(|_| !self.may_use_schema(roles, schema_id));
        closed.map_or(Ok(()), |schema| Err(schema.securable().denied()))
    }

    /// Requires USAGE on the schema of a qualified name, if that schema exists.
    ///
    /// # Errors
    /// 42501.
    pub fn require_qualifier_usage(&self, session: &SessionBase, parts: &[impl AsRef<str>]) -> Result<(), SqlError> {
        let [.., schema, _] = parts else { return Ok(()) };
        if let Some(system) = BuiltIn::schema(schema.as_ref()) {
            return self.require_on_built_in(&self.enabled_in(session), &system, Privileges::USAGE);
        }
        let schema = self.schema(session.database_id, schema.as_ref());
        schema.map_or(Ok(()), |schema| self.require_schema_usage(&self.enabled_in(session), schema.id))
    }

    /// The search path of a session without the schemas that its user may not use.
    pub fn usable_path(&self, session: &SessionBase) -> Vec<String> {
        let roles = self.enabled_in(session);
        let is_usable = |name: &&String| {
            self.schema(session.database_id, name).is_none_or(|schema| self.may_use_schema(&roles, schema.id))
        };
        session.search_path.iter().filter(is_usable).cloned().collect()
    }

    /// The usable schemas that `search_path` names and that exist. `pg_temp` need not exist yet if it comes first.
    pub fn explicit_path(&self, view: &SessionBase) -> Vec<String> {
        let written = view.settings.show("search_path").ok().and_then(sql_types::identifiers::name_list);
        let names_pg_temp = written.is_some_and(|names| names.iter().any(|name| name == "pg_temp"));

        let mut path = Vec::new();
        for name in self.usable_path(view) {
            let exists = matches!(name.as_str(), "pg_catalog" | "information_schema")
                || self.schema(view.database_id, &name).is_some();
            let is_listed =
                if name == view.temporary_schema { names_pg_temp && (exists || path.is_empty()) } else { exists };
            if is_listed && !path.contains(&name) {
                path.push(name);
            }
        }
        path
    }

    /// As [`Catalog::resolve`], for a name that a session's client has written.
    ///
    /// # Errors
    /// 42501 for a schema that it may not use; those of [`Catalog::resolve`].
    pub fn resolve_for(&self, session: &SessionBase, parts: &[&str]) -> Result<Option<RelationRef>, SqlError> {
        self.require_qualifier_usage(session, parts)?;

        // Statements about sequences and indexes cannot mean a system table.
        let yields = |schema: &String| {
            let ([name], Some(schema)) = (parts, self.schema(session.database_id, schema)) else { return false };
            matches!(self.relation(schema.id, name), Some(RelationRef::Table(_)))
                && self.yields_to_system_table(session, None, schema.id, name)
        };
        self.find_on_path(session, |path| {
            let path = Vec::from_iter(path.iter().filter(|schema| !yields(schema)).cloned());
            self.resolve(session.database_id, &path, parts)
        })
    }
}

impl EnabledRoles {
    /// What is done by the system itself, and not checked.
    pub fn unchecked() -> Self {
        EnabledRoles {
            id: SUPERUSER_OID,
            is_superuser: true,
            database_id: 0,
            bypasses_row_security: true,
            ignores_force: false,
            inherited: BTreeSet::new(),
        }
    }

    /// Whether it has the privileges of a role.
    pub fn has(&self, role: u32) -> bool {
        self.is_superuser || role == self.id || self.inherited.contains(&role)
    }

    /// Whether what is said of this grantee is said of it.
    pub fn is_among(&self, grantee: u32) -> bool {
        grantee == PUBLIC || self.has(grantee)
    }

    /// The privileges that it has on an object.
    pub fn privileges_on(&self, object: Securable<'_>) -> Privileges {
        if self.is_superuser {
            return object.kind.grantable();
        }
        let of_role = |role, of_relations: &str| match object.kind {
            ObjectKind::Table | ObjectKind::Sequence if self.has(role) => Privileges::of_letters(of_relations),
            ObjectKind::Schema if self.has(role) => Privileges::USAGE,
            _ => Privileges::NONE,
        };
        let implied = of_role(READ_ALL_DATA_OID, "r") | of_role(WRITE_ALL_DATA_OID, "awd");
        let maintains = self.has(object.owner) || self.has(MAINTAIN_OID);
        let implied = if maintains { implied | Privileges::MAINTAIN } else { implied };
        (self.granted(object, |item| item.privileges) | implied) & object.kind.grantable()
    }

    /// Whether it has MAINTAIN on a table other than by owning it.
    pub fn is_granted_maintain(&self, table: Securable<'_>) -> bool {
        self.has(MAINTAIN_OID) || self.granted(table, |item| item.privileges).has_any(Privileges::MAINTAIN)
    }

    /// Those that it may grant.
    pub fn grantable_on(&self, object: Securable<'_>) -> Privileges {
        if self.has(object.owner) { object.kind.grantable() } else { self.granted(object, |item| item.grantable) }
    }

    fn granted(&self, object: Securable<'_>, of: fn(&AclItem) -> Privileges) -> Privileges {
        let items = object.acl.items(object.kind, object.owner);
        items.iter().filter(|item| self.is_among(item.grantee)).fold(Privileges::NONE, |all, item| all | of(item))
    }

    /// Whether it has one of these privileges on an object.
    pub fn may(&self, object: Securable<'_>, any: Privileges) -> bool {
        self.is_superuser || self.privileges_on(object).has_any(any)
    }

    /// Whether it has one on a column: on the table, or on the column itself.
    pub fn may_on_column(&self, table: &TableDescriptor, column: &ColumnDescriptor, any: Privileges) -> bool {
        self.may(table.securable(), any) || self.may(table.securable_column(column), any)
    }

    /// Whether it has one on a table, or on any of its columns.
    pub fn may_on_any_column(&self, table: &TableDescriptor, any: Privileges) -> bool {
        self.may(table.securable(), any)
            || table.columns.iter().any(|column| self.may(table.securable_column(column), any))
    }

    /// Refuses unless it has one of these privileges on an object.
    ///
    /// # Errors
    /// 42501.
    pub fn require(&self, object: Securable<'_>, any: Privileges) -> Result<(), SqlError> {
        if self.may(object, any) { Ok(()) } else { Err(object.denied()) }
    }

    /// Refuses unless it has a privilege on each of the columns in these positions, or on any if there are none.
    ///
    /// # Errors
    /// 42501.
    pub fn require_on_columns(
        &self,
        table: &TableDescriptor,
        positions: &[usize],
        privilege: Privileges,
    ) -> Result<(), SqlError> {
        let may = self.may_on_any_column(table, privilege)
            && positions.iter().all(|position| self.may_on_column(table, &table.columns[*position], privilege));
        if may { Ok(()) } else { Err(table.securable().denied()) }
    }

    /// Refuses unless it owns an object.
    ///
    /// # Errors
    /// 42501.
    pub fn require_ownership(&self, object: Securable<'_>) -> Result<(), SqlError> {
        match self.has(object.owner) {
            true => Ok(()),
            false => Err(SqlError::denied(format!("must be owner of {} {}", object.word, object.name))),
        }
    }

    /// Refuses unless it may analyze, reindex, cluster and refresh a table.
    ///
    /// # Errors
    /// 42501.
    pub fn require_maintenance(&self, table: &TableDescriptor) -> Result<(), SqlError> {
        if self.may(table.securable(), Privileges::MAINTAIN) {
            Ok(())
        } else {
            self.require_ownership(table.securable())
        }
    }

    /// [`Self::require_ownership`] for an object of any kind.
    ///
    /// # Errors
    /// 42501.
    pub fn require_owner(&self, object: crate::Header<'_>) -> Result<(), SqlError> {
        match self.is_superuser || object.owner.is_some_and(|owner| self.has(owner)) {
            true => Ok(()),
            false => Err(SqlError::denied(format!("must be owner of {} {}", object.kind.word, object.name))),
        }
    }

    /// Refuses unless it is a superuser; `what` is what it wants to do.
    ///
    /// # Errors
    /// 42501.
    pub fn require_superuser(&self, what: &str) -> Result<(), SqlError> {
        if self.is_superuser { Ok(()) } else { Err(SqlError::denied(format!("must be superuser to {what}"))) }
    }

    /// Whether the policies of a table decide which of its rows are there for it.
    pub fn is_subject_to_policies(&self, table: &TableDescriptor) -> bool {
        let RowSecurity { is_enabled, is_forced, .. } = table.row_security;
        let is_forced = is_forced && !self.ignores_force;
        is_enabled && !self.is_superuser && !self.bypasses_row_security && (is_forced || !self.has(table.owner))
    }

    /// Whether it may be shown any value that a table has.
    pub fn sees_all_of(&self, table: &TableDescriptor) -> bool {
        self.may(table.securable(), Privileges::SELECT) && !self.is_subject_to_policies(table)
    }

    /// Whether it may see what the sessions of a role run.
    pub fn sees_sessions_of(&self, role: u32) -> bool {
        self.has(role) || self.has(READ_ALL_STATS_OID)
    }

    /// Refuses unless it may cancel and end the sessions of a role.
    ///
    /// # Errors
    /// 42501.
    pub fn require_to_signal(&self, role: Option<&RoleDescriptor>, verb: &str, what: &str) -> Result<(), SqlError> {
        match role {
            _ if self.is_superuser => Ok(()),
            Some(role) if role.is_superuser => {
                Err(SqlError::denied(format!("must be a superuser to {verb} superuser {what}")))
            }
            _ if self.has(SIGNAL_BACKEND_OID) || role.is_some_and(|role| self.has(role.id)) => Ok(()),
            _ => Err(SqlError::denied(format!(
                "must be a member of the role whose {what} it is or member of pg_signal_backend to {verb} it"
            ))),
        }
    }
}
