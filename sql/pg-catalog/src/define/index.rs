//! CREATE INDEX, and the clauses that key constraints share with it.

use std::sync::Arc;

use sql_catalog::definition::{NodeKind, Root, StoredDefinition, Tree};
use sql_catalog::pg_catalog::context::index_columns;
use sql_catalog::pg_catalog::{Context, OperatorClass};
use sql_catalog::{IndexColumn, IndexDescriptor, Table};
use sql_context::names::quote_identifier;

use super::{column_names, option_list, table_name, with_clause};
use crate::Printer;
use crate::deparse::{Style, sort_order};

/// The whole statement.
pub(crate) fn definition(context: &Context, table: &Arc<Table>, index: &IndexDescriptor, style: Style) -> String {
    let name = table_name(context, table, style);
    let only = if table.is_partitioned() { "ONLY " } else { "" };

    // ORMs parse the text after USING, so the comment must come before it.
    let bucket_count = index.bucket_count.filter(|_| style == Style::Plain);
    let sharding = bucket_count.map(|count| format!(" /* meridian: bucket_count = {count} */")).unwrap_or_default();
    format!(
        "{} {only}{name}{sharding} USING {} {}",
        head(index),
        index.declared_method().name(),
        body(context, table, index, style)
    )
}

/// The condition of a partial index.
pub(crate) fn predicate<'a>(table: &'a Table, index: &IndexDescriptor) -> Option<&'a StoredDefinition> {
    table.column_by_id(index.predicate?)?.generated.as_ref()
}

/// The list of the keys that are expressions, if there are any.
pub(crate) fn expressions(context: &Context, table: &Table, index: &IndexDescriptor, style: Style) -> Option<String> {
    let computed = index_columns(table, index).into_iter().filter(|column| column.is_virtual());
    let definitions = computed.filter_map(|column| column.generated.as_ref());
    let printed =
        Vec::from_iter(definitions.map(|key| Printer(context).styled(&without_collation(key), Some(table), style)));
    (!printed.is_empty()).then(|| printed.join(", "))
}

pub(super) fn head(index: &IndexDescriptor) -> String {
    format!(
        "CREATE {}INDEX {} ON",
        if index.is_declared_unique() { "UNIQUE " } else { "" },
        quote_identifier(&index.name)
    )
}

/// Everything after the access method.
pub(super) fn body(context: &Context, table: &Table, index: &IndexDescriptor, style: Style) -> String {
    let condition = predicate(table, index).map(|condition| Printer(context).styled(condition, Some(table), style));
    format!(
        "({}){}{}{}{}{}",
        keys(context, table, index, style).join(", "),
        include_clause(table, index),
        // pg_dump uses the plain style, and PostgreSQL must be able to restore its output.
        if style == Style::Plain { String::new() } else { index.sharding_clause() },
        nulls_clause(index),
        with_clause(&index.options),
        condition.map(|condition| format!(" WHERE {condition}")).unwrap_or_default(),
    )
}

/// Each key with its collation, operator class and order, unless those are the defaults.
pub(super) fn keys(context: &Context, table: &Table, index: &IndexDescriptor, style: Style) -> Vec<String> {
    let key = |(place, part): (usize, &IndexColumn)| {
        let column = table.column_by_id(part.column_id)?;
        let (key, collate) = Printer(context).index_key(table, column, style);
        let collate = part.collation.declared.map_or(collate, |declared| context.collate_clause(declared));

        let options = index.class_options.get(place).map(|options| option_list(options)).unwrap_or_default();
        let is_shown = index.operator_class(column.id).is_some() || !options.is_empty();
        let class = is_shown.then(|| OperatorClass::of_column(index, column).ok()).flatten();
        let class = class.map(|class| format!(" {}{options}", context.class_display_name(class)));
        Some(key + &collate + &class.unwrap_or_default() + sort_order(part.descending, part.nulls_first))
    };
    index.declared_columns().iter().enumerate().filter_map(key).collect()
}

pub(super) fn include_clause(table: &Table, index: &IndexDescriptor) -> String {
    match &index.included[..] {
        [] => String::new(),
        included => format!(" INCLUDE ({})", column_names(table, included)),
    }
}

pub(super) fn nulls_clause(index: &IndexDescriptor) -> &'static str {
    if index.nulls_not_distinct { " NULLS NOT DISTINCT" } else { "" }
}

/// `pg_index` has the collation of a key in `indcollation`.
fn without_collation(key: &StoredDefinition) -> StoredDefinition {
    let Some(mut tree) = key.resolved().map(|tree| Tree::clone(tree)) else { return key.clone() };
    if let Some(top) = tree.expression().filter(|top| matches!(top.kind, NodeKind::Collate(_))) {
        tree.root = Root::Expression(top.args[0]);
    }
    StoredDefinition::Resolved(tree.into())
}
