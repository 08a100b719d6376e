//! Who may do what.
//!
//! Each function takes a role, unless it is about the current user; an object; and names of privileges, of which one is enough. Roles and
//! objects are given by name or by OID. A name that leads to nothing is an error, and such an OID gives NULL.

use sql_context::PostgresVersion;
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, PgType};

use super::{Compute, Definition, existing_relation, fallible, oid_argument, strict};
use crate::pg_catalog::{BuiltInFunction, Context, acl_text, builtin, layout};
use crate::{BuiltIn, EnabledRoles, ObjectKind, PUBLIC, Privileges, Securable};

type Answer = Result<Datum, SqlError>;

const fn asking(name: &'static str, own: usize, compute: fn(&Context, &[Datum]) -> Answer) -> Definition {
    Definition {
        name,
        result: PgType::Bool,
        arguments: (own, own + 1),
        takes_null: false,
        compute: Compute::Fallible(compute),
    }
}

pub(super) const FUNCTIONS: &[Definition] = &[
    asking("has_any_column_privilege", 2, |context, arguments| on_columns(context, arguments, 2)),
    asking("has_column_privilege", 3, |context, arguments| on_columns(context, arguments, 3)),
    asking("has_database_privilege", 2, |context, arguments| on_object(context, arguments, ObjectKind::Database)),
    asking("has_function_privilege", 2, |context, arguments| on_object(context, arguments, ObjectKind::Routine)),
    asking("has_schema_privilege", 2, |context, arguments| on_object(context, arguments, ObjectKind::Schema)),
    asking("has_sequence_privilege", 2, |context, arguments| on_object(context, arguments, ObjectKind::Sequence)),
    asking("has_table_privilege", 2, |context, arguments| on_object(context, arguments, ObjectKind::Table)),
    asking("has_type_privilege", 2, |context, arguments| on_object(context, arguments, ObjectKind::Type)),
    asking("has_language_privilege", 2, on_language),
    asking("has_parameter_privilege", 2, on_parameter),
    // Nothing is granted on these, so only superusers have privileges.
    asking("has_foreign_data_wrapper_privilege", 2, |context, arguments| {
        on_system_object(context, arguments, "pg_foreign_data_wrapper", "foreign-data wrapper")
    }),
    asking("has_server_privilege", 2, |context, arguments| {
        on_system_object(context, arguments, "pg_foreign_server", "server")
    }),
    asking("has_tablespace_privilege", 2, |context, arguments| {
        on_system_object(context, arguments, "pg_tablespace", "tablespace")
    }),
    asking("pg_has_role", 2, has_role),
    fallible("row_security_active", PgType::Bool, (1, 1), |context, arguments| {
        let table = existing_relation(context, arguments)?.and_then(|oid| context.catalog.table(oid));
        Ok(Datum::Bool(table.is_some_and(|table| context.roles().is_subject_to_policies(table))))
    }),
    fallible("makeaclitem", PgType::Text, (4, 4), |context, arguments| {
        let mut wanted = Vec::new();
        // The grant option is an argument of its own, and no part of a name.
        for name in arguments[2].as_str().unwrap_or_default().split(',').map(str::trim) {
            checkpoint::step();
            wanted.push(Privileges::named(&name.to_uppercase()).ok_or_else(|| unrecognized(name))?);
        }
        let star = if arguments[3] == Datum::Bool(true) { "*" } else { "" };
        let all = wanted.into_iter().fold(Privileges::of_letters(""), |all, one| all | one);
        let letters = String::from_iter(all.each().map(|(_, letter, _)| format!("{letter}{star}")));
        let [grantee, grantor] = [0, 1].map(|position| oid_argument(arguments, position).unwrap_or(PUBLIC));
        Ok(Datum::Text(acl_text(context, grantee, &letters, grantor)))
    }),
    strict("acldefault", PgType::TextArray, (2, 2), |context, arguments| {
        let kind = arguments[0].as_str().unwrap_or_default();
        let found = DEFAULT_PRIVILEGES.iter().find(|(known, ..)| *known == kind).zip(oid_argument(arguments, 1));
        found.map_or(Datum::Null, |(&(_, of_all, of_owner), owner)| {
            let of_owner = if kind == "r" && context.version() >= PostgresVersion::V18 { "arwdDxtm" } else { of_owner };
            let items = [(PUBLIC, of_all), (owner, of_owner)].into_iter().filter(|(_, granted)| !granted.is_empty());
            Datum::array(
                PgType::Text,
                items.map(|(to, granted)| Datum::Text(acl_text(context, to, granted, owner))).collect(),
            )
        })
    }),
];

/// For each kind of object, by `acldefault`'s letter: what everybody may do unless more is granted, and what the owner may.
const DEFAULT_PRIVILEGES: [(&str, &str, &str); 13] = [
    ("c", "", ""),
    ("r", "", "arwdDxt"),
    ("s", "", "rwU"),
    ("d", "Tc", "CTc"),
    ("f", "X", "X"),
    ("l", "U", "U"),
    ("L", "", "rw"),
    ("n", "", "UC"),
    ("p", "", "sA"),
    ("t", "", "C"),
    ("F", "", "U"),
    ("S", "", "U"),
    ("T", "U", "U"),
];

fn on_system_object(context: &Context, arguments: &[Datum], table: &str, kind: &str) -> Answer {
    let (roles, arguments) = asker(context, arguments, 2)?;
    let object = builtin::find_object(table, kind, &arguments[0])?;
    let only_privilege = if kind == "tablespace" { "CREATE" } else { "USAGE" };

    if let Some((name, _)) = names_in(&arguments[1]).find(|(name, _)| name != only_privilege) {
        return Err(unrecognized(&name));
    }
    Ok(object.map_or(Datum::Null, |_| Datum::Bool(roles.is_superuser)))
}

fn on_language(context: &Context, arguments: &[Datum]) -> Answer {
    let (roles, arguments) = asker(context, arguments, 2)?;
    let row = builtin::find_object("pg_language", "language", &arguments[0])?;
    let Some(id) = row.and_then(|row| row[0].as_i64()) else { return Ok(Datum::Null) };
    on_built_in(context, &roles, &[BuiltIn::Language(id as u32)], ObjectKind::Language, &arguments[1])
}

fn on_parameter(context: &Context, arguments: &[Datum]) -> Answer {
    let (roles, arguments) = asker(context, arguments, 2)?;
    let parameter = BuiltIn::parameter(arguments[0].as_str().unwrap_or_default());
    on_built_in(context, &roles, &[parameter], ObjectKind::Parameter, &arguments[1])
}

/// Answers a call such as `has_largeobject_privilege`, for an object that is not in the catalog.
///
/// # Errors
/// For an unknown role or privilege.
pub fn has_privilege_on(
    context: &Context,
    arguments: &[Datum],
    kind: ObjectKind,
    object: Option<Securable<'_>>,
) -> Answer {
    let (roles, arguments) = asker(context, arguments, 2)?;
    let answer = has_one(&roles, object.as_slice(), kind, &arguments[1])?;
    Ok(object.map_or(Datum::Null, |_| answer))
}

/// Whom a call is about, and the `own` other arguments.
fn asker<'a>(context: &Context, arguments: &'a [Datum], own: usize) -> Result<(EnabledRoles, &'a [Datum]), SqlError> {
    let (given, rest) = arguments.split_at(arguments.len() - own);
    let id = match given {
        [Datum::Text(name)] if name == "public" => PUBLIC,
        [role] => role_id(context, role)?,
        _ => context.session.user().id,
    };
    Ok((context.catalog.enabled_roles(id, context.session.database_id), rest))
}

fn role_id(context: &Context, role: &Datum) -> Result<u32, SqlError> {
    match role {
        Datum::Text(name) => Ok(context.catalog.role_named(name)?.id),
        oid => Ok(oid_argument(std::slice::from_ref(oid), 0).unwrap_or(PUBLIC)),
    }
}

/// The names in a list of privileges, in upper case, each with whether it asks for the right to pass it on.
fn names_in(list: &Datum) -> impl Iterator<Item = (String, bool)> {
    list.as_str().unwrap_or_default().split(',').map(|name| {
        checkpoint::step();
        let name = name.trim().to_uppercase();
        let plain = name.strip_suffix(" WITH GRANT OPTION").or_else(|| name.strip_suffix(" WITH ADMIN OPTION"));
        (plain.unwrap_or(&name).to_owned(), plain.is_some())
    })
}

fn unrecognized(name: &str) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, format!("unrecognized privilege type: \"{}\"", name.to_lowercase()))
}

/// Whether a role has one of the privileges of a list, all of this kind, on one of the objects.
fn has_one(roles: &EnabledRoles, objects: &[Securable<'_>], kind: ObjectKind, list: &Datum) -> Answer {
    let mut has = false;
    for (name, to_grant) in names_in(list) {
        let privilege = Privileges::named(&name).filter(|one| kind.grantable().has_any(*one));
        let privilege = privilege.ok_or_else(|| unrecognized(&name))?;
        let held =
            |object: &Securable<'_>| if to_grant { roles.grantable_on(*object) } else { roles.privileges_on(*object) };
        has |= objects.iter().any(|object| held(object).has_any(privilege));
    }
    Ok(Datum::Bool(has))
}

/// The OID of an object that is given by name or by OID.
fn object_id(context: &Context, object: &Datum, kind: ObjectKind) -> Result<u32, SqlError> {
    let Datum::Text(name) = object else { return Ok(oid_argument(std::slice::from_ref(object), 0).unwrap_or(0)) };
    let (found, sqlstate, word) = match kind {
        ObjectKind::Database => {
            (context.catalog.database(name).map(|found| found.id), code::INVALID_CATALOG_NAME, "database")
        }
        ObjectKind::Schema => (context.schema_id_of(name), code::INVALID_SCHEMA_NAME, "schema"),
        ObjectKind::Type => return context.object_oid(name, PgType::Regtype),
        ObjectKind::Routine => return context.object_oid(name, PgType::Regprocedure),
        _ => return context.object_oid(name, PgType::Regclass),
    };
    found.ok_or_else(|| SqlError::new(sqlstate, format!("{word} \"{name}\" does not exist")))
}

/// The object without a descriptor that has this OID, if it is of this kind.
fn built_in(context: &Context, id: u32, kind: ObjectKind) -> Option<BuiltIn> {
    match kind {
        ObjectKind::Schema => context.schema_name_of(id).map(|_| BuiltIn::Schema(id)),
        ObjectKind::Type => context.catalog.user_types().by_oid(id).map(|_| BuiltIn::Type(id)),
        ObjectKind::Routine => BuiltInFunction::by_oid(id).map(|_| BuiltIn::Function(id)),
        ObjectKind::Table => context.relation(id).map(|_| BuiltIn::Relation(id)),
        _ => None,
    }
}

fn on_built_in(context: &Context, roles: &EnabledRoles, objects: &[BuiltIn], kind: ObjectKind, list: &Datum) -> Answer {
    let acls =
        Vec::from_iter(objects.iter().map(|object| context.catalog.built_in_acl(context.session.database_id, object)));
    let objects = Vec::from_iter(objects.iter().zip(&acls).map(|(object, acl)| object.securable(acl)));
    has_one(roles, &objects, kind, list)
}

/// On the given column of a system table, or on any.
fn on_system_columns(context: &Context, roles: &EnabledRoles, id: u32, column: &[Datum], list: &Datum) -> Answer {
    let table = layout::table_by_oid(id).and_then(|table| table.in_version(context.version()));
    let Some(table) = table else { return Ok(Datum::Null) };
    let mut columns = Vec::from_iter(BuiltIn::columns_of(table).into_iter().enumerate());
    columns.retain(|(position, _)| match column {
        [Datum::Text(name)] => name.as_str() == table.columns[*position].name,
        [_] => oid_argument(column, 0).is_some_and(|number| number as usize == position + 1),
        _ => true,
    });

    match column {
        [Datum::Text(name)] if columns.is_empty() => Err(undefined_column(name, table.name)),
        _ if columns.is_empty() => Ok(Datum::Null),
        _ => {
            let objects = columns.into_iter().map(|(_, object)| object).chain([BuiltIn::Relation(id)]);
            on_built_in(context, roles, &Vec::from_iter(objects), ObjectKind::Column, list)
        }
    }
}

fn undefined_column(name: &str, relation: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_COLUMN, format!("column \"{name}\" of relation \"{relation}\" does not exist"))
}

fn on_object(context: &Context, arguments: &[Datum], kind: ObjectKind) -> Answer {
    let (roles, arguments) = asker(context, arguments, 2)?;
    let mut id = object_id(context, &arguments[0], kind)?;
    if kind == ObjectKind::Type {
        // An array type has the privileges of its element type.
        id = context.catalog.user_types().by_oid(id).and_then(PgType::element).map_or(id, PgType::oid);
    }

    let (found, constructor) = (context.catalog.descriptor(id), context.range_constructor(id));
    match found.as_ref().and_then(|found| found.securable()).or(constructor.as_ref().map(|own| own.securable())) {
        Some(object) if object.kind == kind || (kind, object.kind) == (ObjectKind::Table, ObjectKind::Sequence) => {
            has_one(&roles, &[object], kind, &arguments[1])
        }
        Some(object) if kind == ObjectKind::Sequence => {
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is not a sequence", object.name)))
        }
        _ => built_in(context, id, kind)
            .map_or(Ok(Datum::Null), |object| on_built_in(context, &roles, &[object], kind, &arguments[1])),
    }
}

/// On the column that is given, if `own` leaves room for one, or on any.
fn on_columns(context: &Context, arguments: &[Datum], own: usize) -> Answer {
    let ((roles, arguments), kind) = (asker(context, arguments, own)?, ObjectKind::Column);
    let (id, list) = (object_id(context, &arguments[0], ObjectKind::Table)?, &arguments[own - 1]);
    let Some(table) = context.catalog.table(id) else {
        return on_system_columns(context, &roles, id, &arguments[1..own - 1], list);
    };
    let columns = match &arguments[1..own - 1] {
        [Datum::Text(name)] => vec![table.column(name).ok_or_else(|| undefined_column(name, &table.name))?],
        [_] => match oid_argument(arguments, 1).and_then(|id| table.column_by_id(id)) {
            Some(column) => vec![column],
            None => return Ok(Datum::Null),
        },
        _ => table.columns.iter().collect(),
    };
    let objects = columns.into_iter().map(|column| table.securable_column(column)).chain([table.securable()]);
    has_one(&roles, &objects.collect::<Vec<_>>(), kind, list)
}

fn has_role(context: &Context, arguments: &[Datum]) -> Answer {
    let (roles, arguments) = asker(context, arguments, 2)?;
    let (other, mut has) = (role_id(context, &arguments[0])?, roles.is_superuser);
    for (name, to_grant) in names_in(&arguments[1]) {
        has |= match &*name {
            "USAGE" | "MEMBER" | "SET" if to_grant => context.catalog.is_admin_of(roles.id, other),
            "USAGE" => roles.has(other),
            "MEMBER" => context.catalog.memberships_of(roles.id, context.session.database_id).contains(&other),
            "SET" => context.catalog.may_become(roles.id, other, context.session.database_id),
            _ => return Err(unrecognized(&name)),
        };
    }
    Ok(Datum::Bool(has))
}
