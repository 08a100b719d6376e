//! Roles, what is granted to them, and the policies that are about them.

use sql_catalog::pg_catalog::{Context, SystemTable, acl_text};
use sql_catalog::{
    Acl, AclItem, BuiltIn, Command, ObjectKind, PUBLIC, Privileges, RoleDescriptor, Securable, ViewDefinition,
};
use sql_context::{PostgresVersion, Row};
use sql_types::{Datum, PgType};

use super::{Rows, char, oid, optional, text, texts};
use crate::Printer;
use crate::deparse::Style;

/// What the views show for a password, whether there is one or not.
const HIDDEN_PASSWORD: &str = "********";

/// Prints the items of an ACL. PostgreSQL 15 lacks MAINTAIN, and 18 lists it for a table's owner.
fn acl_items(context: &Context, items: &[AclItem], table_owner: Option<u32>) -> Datum {
    let written = items.iter().filter_map(|item| {
        let is_own = table_owner == Some(item.grantee) && item.grantor == item.grantee;
        let shown = match context.version() {
            PostgresVersion::V15 => item.privileges - Privileges::MAINTAIN,
            _ if is_own => item.privileges | Privileges::MAINTAIN,
            _ => item.privileges,
        };
        let letter = |(one, letter, _)| format!("{letter}{}", if item.grantable.has_any(one) { "*" } else { "" });
        let letters: String = shown.each().map(letter).collect();
        (!shown.is_empty()).then(|| text(acl_text(context, item.grantee, &letters, item.grantor)))
    });
    Datum::array(PgType::Text, written.collect())
}

/// A column such as `nspacl`.
pub fn acl(context: &Context, acl: &Acl) -> Datum {
    acl.0.as_ref().map_or(Datum::Null, |items| acl_items(context, items, None))
}

/// The same for an object that may be a table.
pub(super) fn acl_of(context: &Context, object: Securable<'_>) -> Datum {
    let table_owner = (object.kind == ObjectKind::Table).then_some(object.owner);
    object.acl.0.as_ref().map_or(Datum::Null, |items| acl_items(context, items, table_owner))
}

/// What a role's sessions begin with in the database of this OID, or in all for 0.
fn configuration(role: &RoleDescriptor, database_id: u32) -> Datum {
    texts(role.settings.iter().filter(|(id, ..)| *id == database_id).map(|(_, name, value)| format!("{name}={value}")))
}

/// The current user needs SELECT on the column itself, so that no view passes verifiers on by accident.
fn password(table: &SystemTable, context: &Context, role: &RoleDescriptor) -> Datum {
    let may_read = |object: &BuiltIn| context.catalog.may_on_built_in(&context.roles(), object, Privileges::SELECT);
    let relation = BuiltIn::Relation(table.oid);
    let is_granted = || {
        may_read(&relation)
            || relation
                .columns()
                .iter()
                .any(|(name, column)| matches!(*name, "rolpassword" | "passwd") && may_read(column))
    };

    if table.is_public() || !is_granted() { text(HIDDEN_PASSWORD) } else { optional(role.password.as_deref()) }
}

pub(super) fn pg_authid(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "oid",
            "rolname",
            "rolsuper",
            "rolinherit",
            "rolcreaterole",
            "rolcreatedb",
            "rolcanlogin",
            "rolreplication",
            "rolbypassrls",
            "rolconnlimit",
            "rolpassword",
            "rolvaliduntil",
        ],
    );
    for role in context.catalog.roles() {
        rows.push([
            oid(role.id),
            text(&*role.name),
            Datum::Bool(role.is_superuser),
            Datum::Bool(role.inherits),
            Datum::Bool(role.creates_roles),
            Datum::Bool(role.creates_databases),
            Datum::Bool(role.can_log_in),
            Datum::Bool(role.replicates),
            Datum::Bool(role.bypasses_row_security),
            Datum::Int4(role.connection_limit.map_or(-1, u32::cast_signed)),
            password(table, context, role),
            role.valid_until.map_or(Datum::Null, Datum::TimestampTz),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_roles(table: &SystemTable, context: &Context) -> Vec<Row> {
    let (mut rows, place) =
        (pg_authid(table, context), table.columns.iter().position(|column| column.name == "rolconfig"));
    for (row, role) in rows.iter_mut().zip(context.catalog.roles()) {
        place.into_iter().for_each(|place| row[place] = configuration(role, 0));
    }
    rows
}

/// `pg_user` and `pg_shadow`.
pub(super) fn users(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "usename",
        "usesysid",
        "usecreatedb",
        "usesuper",
        "userepl",
        "usebypassrls",
        "passwd",
        "valuntil",
        "useconfig",
    ];
    let mut rows = Rows::new(table, names);
    for role in context.catalog.roles().filter(|role| role.can_log_in) {
        rows.push([
            text(&*role.name),
            oid(role.id),
            Datum::Bool(role.creates_databases),
            Datum::Bool(role.is_superuser),
            Datum::Bool(role.replicates),
            Datum::Bool(role.bypasses_row_security),
            password(table, context, role),
            role.valid_until.map_or(Datum::Null, Datum::TimestampTz),
            configuration(role, 0),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_group(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["groname", "grosysid", "grolist"]);
    for group in context.catalog.roles().filter(|role| !role.can_log_in) {
        let members = context.catalog.roles().filter(|role| role.memberships.iter().any(|of| of.role == group.id));
        rows.push([
            text(&*group.name),
            oid(group.id),
            Datum::array(PgType::Oid, members.map(|role| oid(role.id)).collect()),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_auth_members(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["oid", "roleid", "member", "grantor", "admin_option", "inherit_option", "set_option"]);
    for member in context.catalog.roles() {
        for of in &member.memberships {
            let of_record = context.catalog.grantor_of_record(of);
            let grantor = if context.version() >= PostgresVersion::V18 { of_record } else { of.grantor };
            // Nothing stores a membership's OID, so it is derived from the three roles.
            let id = 0x8000_0000 | ((member.id << 15) ^ of.role ^ (of.grantor << 8));
            let [admin, inherit, set] = [of.is_admin, member.inherits_by(of), !of.forbids_set].map(Datum::Bool);
            rows.push([oid(id), oid(of.role), oid(member.id), oid(grantor), admin, inherit, set]);
        }
    }
    rows.finish()
}

pub(super) fn pg_db_role_setting(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["setdatabase", "setrole", "setconfig"]);
    let mut push = |database_id, role_id, settings: Datum| {
        if !settings.is_null() {
            rows.push([oid(database_id), oid(role_id), settings]);
        }
    };
    push(0, 0, texts(context.catalog.settings_of_all_roles().iter().map(|(name, value)| format!("{name}={value}"))));
    for database in context.catalog.databases() {
        push(database.id, 0, texts(database.settings.iter().map(|(name, value)| format!("{name}={value}"))));
    }
    for role in context.catalog.roles() {
        for database_id in context.catalog.databases().map(|database| database.id).chain([0]) {
            push(database_id, role.id, configuration(role, database_id));
        }
    }
    rows.finish()
}

pub(super) fn pg_default_acl(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "defaclrole", "defaclnamespace", "defaclobjtype", "defaclacl"]);
    let database = context.catalog.database_by_id(context.session.database_id);
    for default in database.into_iter().flat_map(|database| &database.default_privileges) {
        let kind = match default.kind {
            ObjectKind::Sequence => 'S',
            ObjectKind::Routine => 'f',
            ObjectKind::Type => 'T',
            ObjectKind::Schema => 'n',
            ObjectKind::LargeObject => 'L',
            _ => 'r',
        };
        rows.push([
            oid(default.id),
            oid(default.role),
            oid(default.schema_id),
            char(kind),
            acl_items(context, &default.items, (default.kind == ObjectKind::Table).then_some(default.role)),
        ]);
    }
    rows.finish()
}

fn condition(context: &Context, user: &sql_catalog::Table, condition: Option<&ViewDefinition>) -> Datum {
    optional(condition.map(|condition| Printer(context).query(condition, user, Style::Plain)))
}

pub(super) fn pg_policy(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        ["oid", "polname", "polrelid", "polcmd", "polpermissive", "polroles", "polqual", "polwithcheck"],
    );
    for user in context.tables() {
        for policy in &user.row_security.policies {
            rows.push([
                oid(policy.id),
                text(&*policy.name),
                oid(user.id),
                char(policy.command.map_or('*', |command| ['r', 'a', 'd', 'w', 'D'][command as usize])),
                Datum::Bool(policy.is_permissive),
                Datum::array(PgType::Oid, policy.roles.iter().copied().map(oid).collect()),
                condition(context, user, policy.using.as_ref()),
                condition(context, user, policy.check.as_ref()),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn pg_policies(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["schemaname", "tablename", "policyname", "permissive", "roles", "cmd", "qual", "with_check"]);
    for user in context.tables() {
        for policy in &user.row_security.policies {
            let name = |id: &u32| if *id == PUBLIC { "public".to_owned() } else { context.catalog.role_name(*id) };
            let mut roles: Vec<String> = policy.roles.iter().map(name).collect();
            roles.sort();
            rows.push([
                optional(context.schema_name_of(user.schema_id)),
                text(&*user.name),
                text(&*policy.name),
                text(if policy.is_permissive { "PERMISSIVE" } else { "RESTRICTIVE" }),
                Datum::array(PgType::Name, roles.into_iter().map(text).collect()),
                text(policy.command.map_or("ALL", Command::word)),
                condition(context, user, policy.using.as_ref()),
                condition(context, user, policy.check.as_ref()),
            ]);
        }
    }
    rows.finish()
}
