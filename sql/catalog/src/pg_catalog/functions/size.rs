//! Sizes in readable units, and what can be done with a relation.

use sql_types::numeric::BigInt;
use sql_types::{Datum, Numeric, PgType};

use super::{Definition, oid_argument, relation_argument, strict};
use crate::pg_catalog::Context;
use crate::pg_catalog::context::Relation;
use crate::{Command, FIRST_INDEX_ID, IndexDescriptor, Table, WritePath};

const DEFAULT_TABLESPACE_OID: u32 = 1663;

/// Tells the file node of a primary index from that of its table, whose key span it shares. No index ID has this bit.
const PRIMARY_INDEX_BIT: u32 = 1 << 31;

/// The events that a relation may take, as `pg_relation_is_updatable` numbers them.
const EVENTS: [(Command, i32); 3] = [(Command::Update, 1 << 2), (Command::Insert, 1 << 3), (Command::Delete, 1 << 4)];

pub(super) const FUNCTIONS: &[Definition] = &[
    strict("pg_size_pretty", PgType::Text, (1, 1), |_, arguments| {
        let bytes = match &arguments[0] {
            Datum::Numeric(bytes) => Some(bytes.clone()),
            Datum::Float8(bytes) => Some(Numeric::from_f64(*bytes)),
            other => other.as_i64().map(Numeric::from),
        };
        bytes.map_or(Datum::Null, |bytes| Datum::Text(pretty(&bytes)))
    }),
    strict("pg_relation_filenode", PgType::Oid, (1, 1), |context, arguments| {
        relation_argument(context, arguments, 0)
            .and_then(|oid| file_node_of(context, oid))
            .map_or(Datum::Null, Datum::Oid)
    }),
    strict("pg_filenode_relation", PgType::Regclass, (2, 2), |context, arguments| {
        let is_default = matches!(oid_argument(arguments, 0), Some(0 | DEFAULT_TABLESPACE_OID));
        let node = oid_argument(arguments, 1).filter(|_| is_default);
        node.and_then(|node| relation_of_file_node(context, node)).map_or(Datum::Null, Datum::Oid)
    }),
    strict("pg_relation_is_publishable", PgType::Bool, (1, 1), |context, arguments| {
        is_permanent_table(context, arguments).map_or(Datum::Null, Datum::Bool)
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

/// The `relfilenode` of a table or an index with this OID. It changes whenever the entries of `index` are rebuilt.
pub fn file_node(table: &Table, index: &IndexDescriptor, oid: u32) -> Option<u32> {
    let has_rows = table.kind().has_storage() && !table.is_partitioned();
    has_rows.then_some(match index.index_id {
        FIRST_INDEX_ID => oid,
        id if id == table.primary.index_id && oid != table.id => id | PRIMARY_INDEX_BIT,
        id => id,
    })
}

fn file_node_of(context: &Context, oid: u32) -> Option<u32> {
    match context.relation(oid)? {
        Relation::Table(table) => file_node(&table, &table.primary, oid),
        Relation::Index(table, index) => file_node(&table, &index, oid),
        Relation::Sequence(_) => Some(oid),
        Relation::System(table) => (table.kind == 'r').then_some(oid),
        Relation::Composite(_) => None,
    }
}

fn relation_of_file_node(context: &Context, node: u32) -> Option<u32> {
    let rebuilt = context.tables().find_map(|table| {
        let index = table.all_indexes().find(|index| index.index_id == node & !PRIMARY_INDEX_BIT)?;
        Some(if node == table.primary.index_id { table.id } else { index.id })
    });
    Some(rebuilt.unwrap_or(node)).filter(|oid| file_node_of(context, *oid) == Some(node))
}

/// From the relation that is the first argument. The last one says whether triggers count.
fn path(context: &Context, arguments: &[Datum], command: Command) -> Option<WritePath> {
    let table = context.catalog.table(relation_argument(context, arguments, 0)?)?;
    let with_triggers = arguments.last().is_some_and(|last| last.as_bool() == Some(true) || last.as_str() == Some("t"));
    WritePath::of(&context.catalog, table, command, with_triggers).ok().filter(WritePath::is_usable)
}

/// Whether the first argument is a user's permanent table; none if it is no relation.
fn is_permanent_table(context: &Context, arguments: &[Datum]) -> Option<bool> {
    let Relation::Table(table) = context.relation(relation_argument(context, arguments, 0)?)? else {
        return Some(false);
    };
    Some(context.catalog.is_publishable(&table))
}

/// Bytes in the largest unit that leaves few digits, as PostgreSQL rounds them.
fn pretty(bytes: &Numeric) -> String {
    let Some(whole) = bytes.abs().trunc(0).unscaled_at(0) else { return format!("{bytes} PB") };
    if whole < BigInt::from(10 * 1024) {
        return format!("{bytes} bytes");
    }

    // Counted in half units, so that the last step can round half up.
    let (mut halves, mut unit) = (whole / 512_u32, "kB");
    for larger in ["MB", "GB", "TB", "PB"] {
        if halves >= BigInt::from(20 * 1024 - 1) {
            (halves, unit) = (halves / 1024_u32, larger);
        }
    }
    format!("{}{} {unit}", if bytes.is_negative() { "-" } else { "" }, (halves + 1_u32) / 2_u32)
}
