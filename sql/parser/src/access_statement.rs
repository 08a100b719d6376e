//! The statements about who may do what: roles, privileges and policies.

use sqlparser::ast::{Ident, ObjectName, Owner};

use crate::routine_statement::{ObjectClass, RoutineName, SettingChange};

/// One of them. Where a role may be PUBLIC, that is its name.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum AccessStatement {
    /// `CREATE {ROLE | USER | GROUP} name option …`.
    CreateRole { name: Ident, is_user: bool, options: Vec<RoleOption> },
    /// `ALTER GROUP role {ADD | DROP} USER role, …`.
    AlterGroup { role: Owner, change: GrantClauses },
    /// `ALTER ROLE role option …`.
    AlterRole { role: Owner, options: Vec<RoleOption> },
    /// `ALTER ROLE role RENAME TO name`.
    RenameRole { role: Owner, name: Ident },
    /// `DROP ROLE [IF EXISTS] role, …`.
    DropRoles { roles: Vec<Owner>, if_exists: bool },
    /// `ALTER ROLE role [IN DATABASE database] change`, `ALTER DATABASE database change`.
    Configure { role: Option<Owner>, database: Option<Ident>, change: SettingChange },
    /// `ALTER ROLE ALL [IN DATABASE database] change`.
    ConfigureAllRoles { database: Option<Ident>, change: SettingChange },
    /// `GRANT role, … TO member, … [WITH option value, …]`, `REVOKE [option OPTION FOR] role, … FROM member, …`.
    Membership { roles: Vec<Owner>, change: GrantClauses, options: MembershipOptions },
    /// `GRANT … ON objects TO …`, `REVOKE … ON objects FROM …`.
    Privileges { privileges: Vec<NamedPrivilege>, class: ObjectClass, objects: GrantObjects, change: GrantClauses },
    /// `ALTER DEFAULT PRIVILEGES [FOR ROLE role, …] [IN SCHEMA schema, …]` and the same without objects.
    DefaultPrivileges {
        roles: Vec<Owner>,
        schemas: Vec<Ident>,
        privileges: Vec<NamedPrivilege>,
        class: ObjectClass,
        change: GrantClauses,
    },
    /// `REASSIGN OWNED BY role, … TO role`.
    ReassignOwned { roles: Vec<Owner>, to: Owner },
    /// `DROP OWNED BY role, … [CASCADE]`.
    DropOwned { roles: Vec<Owner>, cascade: bool },
    /// CREATE POLICY, or ALTER POLICY.
    Policy(PolicyClauses),
}

/// What may be said of a role.
#[derive(Clone, Debug)]
pub enum RoleOption {
    /// LOGIN, SUPERUSER or their like, in lower case, and that it is without NO.
    Attribute(&'static str, bool),
    /// `CONNECTION LIMIT n`, as it is written.
    ConnectionLimit(String),
    /// `PASSWORD {'text' | NULL}`.
    Password(Option<String>),
    /// `VALID UNTIL 'time'`.
    ValidUntil(String),
    /// `IN ROLE role, …`.
    InRoles(Vec<Owner>),
    /// `ROLE role, …`, or with `true` `ADMIN role, …`.
    Members(Vec<Owner>, bool),
}

/// The options of a membership that a statement names. `REVOKE … OPTION FOR` makes one false.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MembershipOptions {
    /// ADMIN.
    pub admin: Option<bool>,
    /// INHERIT.
    pub inherit: Option<bool>,
    /// SET.
    pub set: Option<bool>,
}

/// A privilege's name, which may be `all`, and the columns that it is about.
pub type NamedPrivilege = (Ident, Vec<Ident>);

/// What GRANT and REVOKE have in common.
#[derive(Clone, Debug)]
pub struct GrantClauses {
    /// GRANT, not REVOKE.
    pub is_grant: bool,
    /// To whom, or from whom.
    pub grantees: Vec<Owner>,
    /// The right to pass a privilege on is granted too, or is all that is revoked.
    pub has_option: bool,
    /// `GRANTED BY role`.
    pub grantor: Option<Owner>,
    /// CASCADE.
    pub cascade: bool,
}

/// What privileges are granted on.
#[derive(Clone, Debug)]
pub enum GrantObjects {
    /// Those of these names.
    Named(Vec<ObjectName>),
    /// The same of routines.
    Routines(Vec<RoutineName>),
    /// `ALL … IN SCHEMA schema, …`.
    InSchemas(Vec<Ident>),
    /// `LARGE OBJECT oid, …`.
    LargeObjects(Vec<u32>),
}

/// `POLICY name ON table [AS kind] [FOR command] [TO role, …] [USING (using)] [WITH CHECK (check)]`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct PolicyClauses {
    /// CREATE, not ALTER.
    pub is_new: bool,
    pub name: Ident,
    pub table: ObjectName,
    pub is_permissive: bool,
    /// None for ALL.
    pub command: Option<&'static str>,
    pub roles: Option<Vec<Owner>>,
    /// The conditions are texts, as they are written.
    pub using: Option<String>,
    pub check: Option<String>,
}
