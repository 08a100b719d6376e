//! What an entry of `pg_depend` stands for, in words.

use std::sync::Arc;

use sql_catalog::Table;
use sql_catalog::pg_catalog::context::Relation;
use sql_catalog::pg_catalog::{Context, layout};
use sql_context::names::quote_identifier;
use sql_error::SqlError;
use sql_types::{Datum, Names};

use super::{oid_argument, optional};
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
        "pg_ts_config" => ("text search configuration", name("cfgname")),
        "pg_opclass" => ("operator class", of_method("opcname", "opcmethod")),
        "pg_opfamily" => ("operator family", of_method("opfname", "opfmethod")),
        "pg_constraint" => ("constraint", part().or_else(|| name("conname"))),
        "pg_attrdef" => ("default value for", part()),
        "pg_trigger" => ("trigger", part()),
        "pg_policy" => ("policy", part()),
        "pg_statistic_ext" => ("statistics object", context.statistics_name(id)),
        "pg_rewrite" => ("rule", part()),
        _ if field(context, class, id, "oid").is_none() => return Ok(Datum::Null),
        _ => return Err(SqlError::unsupported(format!("pg_describe_object of an object in {class}"))),
    };
    Ok(optional(rest.map(|rest| format!("{kind} {rest}"))))
}

/// A column of the row of this OID in a system table.
fn field(context: &Context, table: &str, id: u32, column: &str) -> Option<Datum> {
    let table = layout::table("pg_catalog", table)?;
    let place = table.columns.iter().position(|own| own.name == column)?;
    rows(table, context).into_iter().find(|row| row[0] == Datum::Oid(id))?.into_iter().nth(place)
}

fn relation(context: &Context, relation: &Relation, column: u32) -> Option<String> {
    let kind = match relation {
        Relation::System(table) if table.kind == 'v' => "view",
        Relation::System(_) => "table",
        Relation::Table(table) => table.kind(),
        Relation::Index(..) => "index",
        Relation::Sequence(_) => "sequence",
        Relation::Composite(_) => "composite type",
    };
    let whole = format!("{kind} {}", context.display_name(relation));
    let name = match relation {
        _ if column == 0 => return Some(whole),
        Relation::System(table) => table.columns.get(column as usize - 1)?.name,
        Relation::Table(table) => &table.column_by_id(column)?.name,
        _ => return None,
    };
    Some(format!("column {name} of {whole}"))
}

/// An object that belongs to a table, if it belongs to this one.
fn part_of(context: &Context, table: &Arc<Table>, class: &str, id: u32) -> Option<String> {
    let whole = |column| relation(context, &Relation::Table(table.clone()), column);
    let name: &str = match class {
        "pg_attrdef" => return whole(table.columns.iter().find(|column| default_id(table.id, column.id) == id)?.id),
        "pg_constraint" => table.constraints().find(|(own, ..)| *own == id)?.1,
        "pg_trigger" => &table.triggers.iter().find(|trigger| trigger.id == id)?.name,
        "pg_policy" => &table.row_security.policies.iter().find(|policy| policy.id == id)?.name,
        _ => (table.id == id && table.view.is_some()).then_some("_RETURN")?,
    };
    Some(format!("{name} on {}", whole(0)?))
}
