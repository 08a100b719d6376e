//! What an entry of `pg_depend` stands for, in words.

use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::context::Relation;
use sql_catalog::pg_catalog::{Context, layout};
use sql_catalog::{ObjectKind, Table};
use sql_context::names::quote_identifier;
use sql_error::SqlError;
use sql_types::{Datum, Names};

use super::{oid_argument, optional};
use crate::object_description::describe_object;
use crate::rows::{default_id, rows};

/// Of the OID of a system table, that of an object in it, and the number of a column or 0. NULL if there is no such object.
pub(super) fn describe(context: &Context, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let [class, id, column] = [0, 1, 2].map(|place| oid_argument(arguments, place).unwrap_or(0));
    let Some(class) = layout::table_by_oid(class).map(|table| table.name) else { return Ok(Datum::Null) };
    let name = |column: &str| field(context, class, id, column)?.as_str().map(str::to_owned);
    let of_method = |own: &str, method: &str| {
        let method = field(context, "pg_am", oid_argument(&[field(context, class, id, method)?], 0)?, "amname")?;
        Some(format!("{} for access method {}", quote_identifier(&name(own)?), method.as_str()?))
    };
    let part = || context.tables().find_map(|table| part_of(context, table, class, id));
    let (kind, rest) = match class {
        "pg_class" => return Ok(optional(context.relation(id).and_then(|found| relation(context, &found, column)))),
        "pg_type" => ("type", context.catalog.user_types().by_oid(id).map(|ty| context.type_name(ty, -1))),
        "pg_proc" => ("function", context.signature(id)),
        "pg_operator" => ("operator", context.operator_signature(id)),
        "pg_namespace" => ("schema", name("nspname")),
        "pg_database" => ("database", name("datname")),
        "pg_authid" => ("role", name("rolname")),
        "pg_extension" => ("extension", name("extname")),
        "pg_language" => ("language", name("lanname")),
        "pg_am" => ("access method", name("amname")),
        _ if let Some(object) = context.catalog.object(id).filter(|one| one.class().system_table() == class) => {
            (object.class().name(), context.object_name(id))
        }
        "pg_opclass" => ("operator class", of_method("opcname", "opcmethod")),
        "pg_opfamily" => ("operator family", of_method("opfname", "opfmethod")),
        "pg_constraint" if let Some(description) = part() => return Ok(Datum::Text(description)),
        "pg_constraint" => ("constraint", name("conname")),
        "pg_attrdef" | "pg_trigger" | "pg_policy" | "pg_rewrite" => return Ok(optional(part())),
        "pg_default_acl" => ("default privileges", default_privileges(context, id)),
        "pg_statistic_ext" => ("statistics object", context.statistics_name(id)),
        _ if context.catalog.header(id).is_some_and(|object| object.kind.system_table == class) => {
            return Ok(optional(describe_object(context, ObjectAddress::whole(id))));
        }
        _ if class != "pg_largeobject" && field(context, class, id, "oid").is_none() => return Ok(Datum::Null),
        _ => return Err(SqlError::unsupported(format!("pg_describe_object of an object in {class}"))),
    };
    Ok(optional(rest.map(|rest| format!("{kind} {rest}"))))
}

fn default_privileges(context: &Context, id: u32) -> Option<String> {
    let database = context.catalog.database_by_id(context.session.database_id)?;
    let defaults = database.default_privileges.iter().find(|defaults| defaults.id == id)?;
    let kind = match defaults.kind {
        ObjectKind::Sequence => "sequences",
        ObjectKind::Routine => "functions",
        ObjectKind::Type => "types",
        ObjectKind::Schema => "schemas",
        _ => "relations",
    };
    let place = context.schema_name_of(defaults.schema_id).map(|name| format!(" in schema {name}")).unwrap_or_default();
    Some(format!("on new {kind} belonging to role {}{place}", context.catalog.role_name(defaults.role)))
}

/// A column of the row of this OID in a system table.
fn field(context: &Context, table: &str, id: u32, column: &str) -> Option<Datum> {
    let table = layout::table("pg_catalog", table)?;
    let place = table.columns.iter().position(|own| own.name == column)?;
    rows(table, context, &crate::Selection::All).into_iter().find(|row| row[0] == Datum::Oid(id))?.get(place).cloned()
}

fn relation(context: &Context, relation: &Relation, column: u32) -> Option<String> {
    let kind = match relation {
        Relation::System(table) if table.kind == 'v' => "view",
        Relation::System(_) => "table",
        Relation::Table(table) => table.kind().name(),
        Relation::Index(..) => "index",
        Relation::Sequence(_) => "sequence",
        Relation::Composite(_) => "composite type",
    };
    let whole = format!("{kind} {}", context.display_name(relation));
    let name = match relation {
        _ if column == 0 => return Some(whole),
        Relation::System(table) => table.columns.get(column as usize - 1)?.name,
        Relation::Table(table) => &table.column_by_id(column)?.name,
        Relation::Composite(ty) => return describe_object(context, ObjectAddress::new(ty.id, Part::Column(column))),
        _ => return None,
    };
    Some(format!("column {name} of {whole}"))
}

/// The description of a constraint, default, trigger, policy or rule, if it belongs to this table.
fn part_of(context: &Context, table: &Table, class: &str, id: u32) -> Option<String> {
    let part = match class {
        "pg_attrdef" => Part::Default(table.columns.iter().find(|column| default_id(table.id, column.id) == id)?.id),
        "pg_constraint" => Part::Constraint(id),
        "pg_trigger" => Part::Trigger(id),
        "pg_policy" => Part::Policy(id),
        _ => (table.id == id).then_some(Part::Rule)?,
    };
    describe_object(context, ObjectAddress::new(table.id, part))
}
