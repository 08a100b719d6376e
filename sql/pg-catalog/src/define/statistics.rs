//! Statistics objects.

use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::context::Relation;
use sql_catalog::{StatisticsDescriptor, StatisticsKind, Table};
use sql_context::names::quote_identifier;

use crate::Printer;
use crate::deparse::{self, Style};

/// The CREATE STATISTICS statement of the object with this OID.
pub(crate) fn definition(context: &Context, id: u32) -> Option<String> {
    let (table, object) = context.statistics_by_id(id)?;
    let kinds = match object.kinds.is_empty() || object.kinds == StatisticsKind::ALL {
        true => String::new(),
        false => format!(" ({})", Vec::from_iter(object.kinds.iter().map(|kind| kind.name())).join(", ")),
    };

    let name = context.name_in_schema(table.schema_id, &object.name);
    let relation = context.display_name(&Relation::Table(table.clone()));
    Some(format!("CREATE STATISTICS {name}{kinds} ON {} FROM {relation}", keys(context, id)?))
}

/// Its columns, followed by its expressions.
pub(crate) fn keys(context: &Context, id: u32) -> Option<String> {
    let (table, object) = context.statistics_by_id(id)?;
    let columns = object.columns.iter().filter_map(|id| table.column_by_id(*id)).map(|own| quote_identifier(&own.name));

    let trees = object.expressions.iter().filter_map(StoredDefinition::resolved);
    let expressions = trees.map(|tree| match deparse::index_key(context, tree, table, Style::Pretty(0)) {
        (key, collate) if collate.is_empty() => key,
        (key, collate) => format!("({key}{collate})"),
    });
    Some(Vec::from_iter(columns.chain(expressions)).join(", "))
}

/// Its expressions in the plain style.
pub(crate) fn expressions(context: &Context, table: &Table, object: &StatisticsDescriptor) -> Vec<String> {
    object.expressions.iter().map(|expression| Printer(context).expression(expression, Some(table))).collect()
}
