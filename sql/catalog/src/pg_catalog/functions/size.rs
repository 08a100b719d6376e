//! How large things are, and what can be done with a relation. Sizes are not known here, and told as 0.

use sql_types::{Datum, PgType};

use super::{Definition, relation_argument, strict};
use crate::pg_catalog::Context;
use crate::pg_catalog::context::Relation;
use crate::{Command, WritePath};

/// The events that a relation may take, as `pg_relation_is_updatable` numbers them.
const EVENTS: [(Command, i32); 3] = [(Command::Update, 1 << 2), (Command::Insert, 1 << 3), (Command::Delete, 1 << 4)];

pub(super) const FUNCTIONS: &[Definition] = &[
    strict("pg_relation_size", PgType::Int8, (1, 2), relation_size),
    strict("pg_table_size", PgType::Int8, (1, 1), relation_size),
    strict("pg_indexes_size", PgType::Int8, (1, 1), relation_size),
    strict("pg_total_relation_size", PgType::Int8, (1, 1), relation_size),
    strict("pg_database_size", PgType::Int8, (1, 1), |_, _| Datum::Int8(0)),
    strict("pg_tablespace_size", PgType::Int8, (1, 1), |_, _| Datum::Int8(0)),
    strict("pg_size_pretty", PgType::Text, (1, 1), |_, arguments| {
        let bytes = match &arguments[0] {
            Datum::Numeric(bytes) => bytes.to_i64(),
            other => other.as_i64(),
        };
        bytes.map_or(Datum::Null, |bytes| Datum::Text(pretty(bytes)))
    }),
    strict("pg_relation_filenode", PgType::Oid, (1, 1), |context, arguments| {
        relation_argument(context, arguments, 0).map_or(Datum::Null, Datum::Oid)
    }),
    strict("pg_relation_is_publishable", PgType::Bool, (1, 1), |context, arguments| {
        user_table(context, arguments).map_or(Datum::Null, Datum::Bool)
    }),
    strict("pg_relation_is_updatable", PgType::Int4, (2, 2), |context, arguments| {
        let taken = EVENTS.iter().filter(|(command, _)| path(context, arguments, *command).is_some());
        Datum::Int4(taken.map(|(_, bit)| bit).sum())
    }),
    strict("pg_column_is_updatable", PgType::Bool, (3, 3), |context, arguments| {
        let has_column = |path: WritePath| {
            let id = arguments[1].as_i64().and_then(|id| u32::try_from(id).ok());
            id.and_then(|id| path.relations()[0].position_of_id(id)).is_some_and(|at| path.positions(at).is_ok())
        };
        let is_updated = path(context, arguments, Command::Update).is_some_and(has_column);
        Datum::Bool(is_updated && path(context, arguments, Command::Delete).is_some())
    }),
];

/// From the relation that is the first argument. The last one says whether triggers count.
fn path(context: &Context, arguments: &[Datum], command: Command) -> Option<WritePath> {
    let table = context.catalog.table(relation_argument(context, arguments, 0)?)?;
    let with_triggers = arguments.last().is_some_and(|last| last.as_bool() == Some(true) || last.as_str() == Some("t"));
    WritePath::of(&context.catalog, table, command, with_triggers).ok()
}

/// Whether the first argument is a user's table; none if it is no relation.
fn user_table(context: &Context, arguments: &[Datum]) -> Option<bool> {
    let relation = context.relation(relation_argument(context, arguments, 0)?)?;
    Some(matches!(relation, Relation::Table(_)))
}

fn relation_size(context: &Context, arguments: &[Datum]) -> Datum {
    let relation = relation_argument(context, arguments, 0).and_then(|oid| context.relation(oid));
    relation.map_or(Datum::Null, |_| Datum::Int8(0))
}

/// Bytes in the largest unit that leaves few digits, as PostgreSQL rounds them.
pub(super) fn pretty(bytes: i64) -> String {
    let mut size = i128::from(bytes);
    if size.abs() < 10 * 1024 {
        return format!("{size} bytes");
    }
    // Kept doubled from here on, so that the last step can round half up.
    size /= 512;
    for unit in ["kB", "MB", "GB", "TB"] {
        if size.abs() < 20 * 1024 - 1 {
            return format!("{} {unit}", round_half(size));
        }
        size /= 1024;
    }
    format!("{} PB", round_half(size))
}

fn round_half(doubled: i128) -> i128 {
    if doubled >= 0 { (doubled + 1) / 2 } else { (doubled - 1) / 2 }
}
