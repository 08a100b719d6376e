//! Roles, GRANT and REVOKE. Each rule for CREATE, ALTER or DROP begins behind that word.

use sql_error::SqlError;
use sqlparser::ast::{DropBehavior, Ident, Owner};

use super::{Grammar, Result};
use crate::{AccessStatement, GrantClauses, GrantObjects, MembershipOptions, NamedPrivilege, ObjectClass, RoleOption};

const ROLE_ATTRIBUTES: [&str; 7] =
    ["superuser", "createdb", "createrole", "inherit", "login", "replication", "bypassrls"];

/// What all objects of a kind are called.
const PLURALS: [(&str, ObjectClass); 7] = [
    ("tables", ObjectClass::Table),
    ("sequences", ObjectClass::Sequence),
    ("functions", ObjectClass::Function),
    ("procedures", ObjectClass::Procedure),
    ("routines", ObjectClass::Routine),
    ("types", ObjectClass::Type),
    ("schemas", ObjectClass::Schema),
];

impl Grammar<'_, '_> {
    /// A role by its name, or one of those that the session acts as.
    pub(super) fn role_name(&mut self) -> Result<Owner> {
        let own = [
            ("current_role", Owner::CurrentRole),
            ("current_user", Owner::CurrentUser),
            ("session_user", Owner::SessionUser),
        ];
        self.choose(own).map_or_else(|| self.unreserved_word().map(Owner::Ident), Ok)
    }

    pub(super) fn role_names(&mut self) -> Result<Vec<Owner>> {
        self.list(Self::role_name)
    }

    /// `{ROLE | USER | GROUP} name [WITH] option …`.
    pub(super) fn create_role(&mut self) -> Result<AccessStatement> {
        let is_user = self.advance() == "user";
        Ok(AccessStatement::CreateRole { name: self.unreserved_word()?, is_user, options: self.role_options(true)? })
    }

    fn role_options(&mut self, is_new: bool) -> Result<Vec<RoleOption>> {
        self.take("with");
        let mut options = Vec::new();
        while !self.at_end() {
            let word = self.peek();
            let attribute = ROLE_ATTRIBUTES.into_iter().find(|known| *known == word.strip_prefix("no").unwrap_or(word));
            options.push(match attribute {
                Some(attribute) => RoleOption::Attribute(attribute, self.advance() == attribute),
                None if self.take("connection limit") => RoleOption::ConnectionLimit(self.signed_number()?),
                None if self.take("password null") => RoleOption::Password(None),
                None if self.take("password") || self.take("encrypted password") => {
                    RoleOption::Password(Some(self.string()?))
                }
                None if self.take("valid until") => RoleOption::ValidUntil(self.string()?),
                None if self.take("user") || (is_new && self.take("role")) => {
                    RoleOption::Members(self.role_names()?, false)
                }
                None if is_new && self.take("admin") => RoleOption::Members(self.role_names()?, true),
                None if is_new && (self.take("in role") || self.take("in group")) => {
                    RoleOption::InRoles(self.role_names()?)
                }
                // PostgreSQL has ignored it since 8.1.
                None if is_new && self.behind("sysid", Self::integer)?.is_some() => continue,
                None => {
                    return self.refuse_any("", &["unencrypted password"]).and_then(|()| self.unexpected());
                }
            });
        }
        Ok(options)
    }

    /// `{ROLE | USER | GROUP} role …`.
    pub(super) fn alter_role(&mut self) -> Result<AccessStatement> {
        self.advance();
        if self.take("all") {
            let database = self.behind("in database", Self::name)?;
            return Ok(AccessStatement::ConfigureAllRoles { database, change: self.setting_change()? });
        }
        let role = self.role_name()?;
        if self.take("rename to") {
            return Ok(AccessStatement::RenameRole { role, name: self.unreserved_word()? });
        }
        if let Some(is_grant) = self.choose([("add user", true), ("drop user", false)]) {
            let change = GrantClauses {
                is_grant,
                grantees: self.role_names()?,
                has_option: false,
                grantor: None,
                cascade: false,
            };
            return Ok(AccessStatement::AlterGroup { role, change });
        }
        let database = self.behind("in database", Self::name)?;
        if database.is_some() || matches!(self.peek(), "set" | "reset") {
            return Ok(AccessStatement::Configure { role: Some(role), database, change: self.setting_change()? });
        }
        Ok(AccessStatement::AlterRole { role, options: self.role_options(false)? })
    }

    /// `DATABASE name {SET | RESET} …`.
    pub(super) fn configure_database(&mut self) -> Result<AccessStatement> {
        self.advance();
        let database = Some(self.name()?);
        self.refuse("set tablespace", "SET TABLESPACE")?;
        Ok(AccessStatement::Configure { role: None, database, change: self.setting_change()? })
    }

    /// `{ROLE | USER | GROUP} [IF EXISTS] role, …`, or `OWNED BY role, … [CASCADE | RESTRICT]`.
    pub(super) fn drop_roles(&mut self) -> Result<AccessStatement> {
        if self.advance() != "owned" {
            return Ok(AccessStatement::DropRoles { if_exists: self.if_exists(), roles: self.role_names()? });
        }
        self.expect("by")?;
        Ok(AccessStatement::DropOwned { roles: self.role_names()?, cascade: self.cascades() })
    }

    /// `[CASCADE | RESTRICT]`; whether it is the former.
    pub(super) fn cascades(&mut self) -> bool {
        self.drop_behavior() == Some(DropBehavior::Cascade)
    }

    /// `REASSIGN OWNED BY role, … TO role`.
    pub(super) fn reassign_owned(&mut self) -> Result<AccessStatement> {
        self.expect("reassign owned by")?;
        let roles = self.role_names()?;
        self.expect("to")?;
        Ok(AccessStatement::ReassignOwned { roles, to: self.role_name()? })
    }

    /// GRANT or REVOKE, of privileges or of roles.
    pub(super) fn grant(&mut self) -> Result<AccessStatement> {
        let (is_grant, revoked_option, privileges) = self.granted()?;
        if !self.take("on") {
            if privileges.iter().any(|(_, columns)| !columns.is_empty()) {
                return Err(SqlError::syntax("column names cannot be included in GRANT/REVOKE ROLE"));
            }
            let roles = privileges.into_iter().map(|(name, _)| Owner::Ident(name)).collect();
            return self.membership(roles, is_grant, revoked_option);
        }
        let (class, objects) = self.grant_objects()?;
        Ok(AccessStatement::Privileges {
            privileges,
            class,
            objects,
            change: self.privilege_clauses(is_grant, revoked_option)?,
        })
    }

    /// `{GRANT | REVOKE [… OPTION FOR]} name [(column, …)], …`: whether it is GRANT, and which option is revoked.
    fn granted(&mut self) -> Result<(bool, Option<&'static str>, Vec<NamedPrivilege>)> {
        let is_grant = self.one_of([("grant", true), ("revoke", false)])?;
        let mut options = ["grant", "admin", "inherit", "set"].into_iter();
        let revoked_option = options.find(|option| !is_grant && self.take(&format!("{option} option for")));
        let privileges = self.list(|grammar| {
            let name = match grammar.peek() {
                _ if grammar.take("all privileges") => Ident::new("all"),
                _ if grammar.take("alter system") => Ident::new("alter system"),
                "all" | "select" | "references" | "create" => grammar.label()?,
                _ => grammar.unreserved_word()?,
            };
            Ok((name, grammar.optional_tuple(Self::name)?))
        })?;
        Ok((is_grant, revoked_option, privileges))
    }

    fn grant_objects(&mut self) -> Result<(ObjectClass, GrantObjects)> {
        if self.take("all") {
            let class = self.one_of(PLURALS)?;
            self.expect("in schema")?;
            return Ok((class, GrantObjects::InSchemas(self.list(Self::name)?)));
        }
        // None of these words is reserved, so each may be the name of a table.
        let has_class = !matches!(self.peek_nth(1), "to" | "from" | "," | ".");
        if has_class {
            self.refuse_any("a privilege on a ", &["foreign data wrapper", "foreign server", "tablespace"])?;
            if self.take("large object") {
                return Ok((ObjectClass::LargeObject, GrantObjects::LargeObjects(self.list(Self::large_object_id)?)));
            }
            if let Some(class) = self.routine_class() {
                return Ok((class, GrantObjects::Routines(self.list(|grammar| grammar.routine_name(class))?)));
            }
        }
        let classes = [
            ("table", ObjectClass::Table),
            ("sequence", ObjectClass::Sequence),
            ("database", ObjectClass::Database),
            ("schema", ObjectClass::Schema),
            ("type", ObjectClass::Type),
            ("domain", ObjectClass::Type),
            ("language", ObjectClass::Language),
            ("parameter", ObjectClass::Parameter),
        ];
        let class = has_class.then(|| self.choose(classes)).flatten().unwrap_or(ObjectClass::Table);
        Ok((class, GrantObjects::Named(self.list(Self::qualified_name)?)))
    }

    /// `grantees [WITH GRANT OPTION] [GRANTED BY role] [CASCADE | RESTRICT]`.
    fn privilege_clauses(&mut self, is_grant: bool, revoked_option: Option<&str>) -> Result<GrantClauses> {
        if let Some(option @ ("inherit" | "set")) = revoked_option {
            return Err(SqlError::syntax(format!("{} OPTION FOR applies only to roles", option.to_uppercase())));
        }
        let grantees = self.grantees(is_grant)?;
        let has_option = revoked_option.is_some() || (is_grant && self.take("with grant option"));
        let grantor = self.behind("granted by", Self::role_name)?;
        Ok(GrantClauses { is_grant, grantees, has_option, grantor, cascade: !is_grant && self.cascades() })
    }

    /// `grantees [WITH option {OPTION | TRUE | FALSE}, …] [GRANTED BY role] [CASCADE | RESTRICT]`.
    fn membership(&mut self, roles: Vec<Owner>, is_grant: bool, revoked: Option<&str>) -> Result<AccessStatement> {
        let grantees = self.grantees(is_grant)?;
        let mut named = Vec::from_iter(revoked.map(|option| (option.to_owned(), false)));
        if is_grant && self.take("with") {
            let values = [("option", true), ("true", true), ("false", false)];
            named = self.list(|grammar| Ok((grammar.folded()?, grammar.one_of(values)?)))?;
        }

        let mut options = MembershipOptions::default();
        for (name, value) in named {
            match &*name {
                "admin" => options.admin = Some(value),
                // Earlier releases took GRANT OPTION FOR too.
                "grant" if !is_grant => options.admin = Some(value),
                "inherit" => options.inherit = Some(value),
                "set" => options.set = Some(value),
                _ => return Err(SqlError::syntax(format!("unrecognized role option \"{name}\""))),
            }
        }

        let grantor = self.behind("granted by", Self::role_name)?;
        let cascade = !is_grant && self.cascades();
        let change = GrantClauses { is_grant, grantees, has_option: false, grantor, cascade };
        Ok(AccessStatement::Membership { roles, change, options })
    }

    /// `{TO | FROM} [GROUP] role, …`.
    fn grantees(&mut self, is_grant: bool) -> Result<Vec<Owner>> {
        self.expect(if is_grant { "to" } else { "from" })?;
        self.list(|grammar| {
            grammar.take("group");
            grammar.role_name()
        })
    }

    /// `DEFAULT PRIVILEGES [FOR ROLE role, …] [IN SCHEMA schema, …] {GRANT | REVOKE} … ON objects …`.
    pub(super) fn default_privileges(&mut self) -> Result<AccessStatement> {
        self.expect("default privileges")?;
        let (mut roles, mut schemas) = (Vec::new(), Vec::new());
        loop {
            if roles.is_empty() && (self.take("for role") || self.take("for user")) {
                roles = self.role_names()?;
            } else if schemas.is_empty() && self.take("in schema") {
                schemas = self.list(Self::name)?;
            } else {
                break;
            }
        }
        let (is_grant, revoked_option, privileges) = self.granted()?;
        self.expect("on")?;
        let class = if self.take("large objects") { ObjectClass::LargeObject } else { self.one_of(PLURALS)? };
        let change = self.privilege_clauses(is_grant, revoked_option)?;
        Ok(AccessStatement::DefaultPrivileges { roles, schemas, privileges, class, change })
    }
}
