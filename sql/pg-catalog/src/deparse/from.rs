//! Prints the items of FROM.

use sql_catalog::definition::{Callee, Join, JoinKind, Node, NodeId, NodeKind, RangeId, RangeKind, Sample};
use sql_catalog::pg_catalog::context::Relation;
use sql_catalog::pg_catalog::{stored_table, table};
use sql_context::names::quote_identifier;
use sql_error::stack::level;
use sql_types::sql_json::Form;

use super::expression::{expression, list, uncast};
use super::layout::{QUERY_INDENT, comma_separated, parenthesize, when};
use super::names::{MISSING, default_name};
use super::normalize::has_columns;
use super::scope::Scope;
use super::sql_json::form_of;

/// One item. `scope` has the indentation of its SELECT.
pub(super) fn item(scope: Scope<'_>, id: RangeId) -> String {
    let inner = scope.indented(QUERY_INDENT);
    let source = match &scope.tree[id].kind {
        RangeKind::Join(clause) => return scope.group(level(|| join(scope, id, clause))),
        RangeKind::AliasedJoin { join, .. } => parenthesize(scope.is_pretty(), item(scope, *join)),
        RangeKind::Relation { id, is_only, .. } => {
            format!("{}{}", when(*is_only, "ONLY "), relation(scope, scope.context.relation(*id)))
        }
        RangeKind::Sequence(id) => relation(scope, scope.context.relation(*id)),
        // PostgreSQL has an extension's view only in the extension's schema.
        RangeKind::System { schema, name }
            if let Some(home) = table(schema, name).and_then(|view| scope.context.extension_schema(view)) =>
        {
            format!("{}.{name}", quote_identifier(scope.context.schema_name_of(home).unwrap_or_default()))
        }
        RangeKind::System { schema, name } => {
            relation(scope, stored_table(schema, name, &scope.tree[id].columns).map(Relation::System))
        }
        RangeKind::Cte(name) => quote_identifier(name),
        RangeKind::Subquery { query, is_lateral } => {
            format!("{}({})", when(*is_lateral, "LATERAL "), (scope.print_query)(inner, *query, true))
        }
        RangeKind::Functions { calls, with_ordinality, is_lateral, .. } => {
            let is_lateral = *is_lateral
                || calls.iter().any(|call| has_columns(scope.tree, *call, &|range| scope.names.is_local(range)));
            let ordinality = when(*with_ordinality, " WITH ORDINALITY");
            format!(
                "{}{}{ordinality}",
                when(is_lateral, "LATERAL "),
                defined_functions(inner, id).unwrap_or_else(|| functions(inner, calls))
            )
        }
        RangeKind::Owner => MISSING.to_owned(),
    };

    match scope.tree[id].kind {
        RangeKind::Relation { sample: Some(clause), .. } => source + &alias(scope, id) + &sample(inner, clause),
        _ => source + &alias(scope, id),
    }
}

/// A relation's name, qualified if the search path does not find it or a WITH query could hide it.
pub(super) fn relation(scope: Scope<'_>, relation: Option<Relation>) -> String {
    let Some(relation) = relation else { return MISSING.to_owned() };
    let is_hidden = scope.tree.queries.iter().flat_map(|query| &query.with).any(|cte| cte.name == relation.name());
    if is_hidden { scope.context.qualified_name(&relation) } else { scope.context.display_name(&relation) }
}

fn alias(scope: Scope<'_>, id: RangeId) -> String {
    let range = &scope.tree[id];
    let entry = scope.names.entry(id);
    let name = quote_identifier(&entry.name);

    let (has_column_list, types) = match &range.kind {
        kind if lists_definitions(kind) => (true, &[][..]),
        RangeKind::Functions { calls, .. } if names_its_columns(&scope.tree[calls[0]]) => {
            (entry.needs_column_aliases(), &[][..])
        }
        RangeKind::Functions { column_types, .. } => (true, &column_types[..]),
        RangeKind::Subquery { .. } | RangeKind::Cte(_) if !range.column_aliases.is_empty() => (true, &[][..]),
        _ => (entry.needs_column_aliases(), &[][..]),
    };
    if has_column_list && !entry.columns.is_empty() {
        let columns = entry.columns.iter().enumerate().map(|(position, column)| match types.get(position) {
            Some(ty) => format!("{} {}", quote_identifier(&column.name), scope.type_name(ty)),
            None => quote_identifier(&column.name),
        });
        return format!(" {name}({})", comma_separated(columns));
    }

    let is_implied = range.alias.is_none()
        && !matches!(range.kind, RangeKind::Subquery { .. })
        && default_name(scope.tree, &scope.context.catalog, range) == Some(&entry.name);
    if is_implied { String::new() } else { format!(" {name}") }
}

/// Whether a function is `JSON_TABLE` or `XMLTABLE`.
fn names_its_columns(function: &Node) -> bool {
    matches!(form_of(function), Some(Form::Table(_))) || super::sql_xml::function_of(function) == Some("xmltable")
}

fn join(scope: Scope<'_>, id: RangeId, join: &Join) -> String {
    let entry = scope.names.entry(id);
    let (words, mut condition) = match join.kind {
        JoinKind::Inner if join.on.is_none() && join.using.is_empty() => ("CROSS JOIN", String::new()),
        JoinKind::Inner => ("JOIN", String::new()),
        JoinKind::Left => ("LEFT JOIN", " ON TRUE".to_owned()),
        JoinKind::Right => ("RIGHT JOIN", " ON TRUE".to_owned()),
        JoinKind::Full => ("FULL JOIN", " ON TRUE".to_owned()),
    };

    if !join.using.is_empty() {
        let columns = comma_separated(entry.columns.iter().map(|column| quote_identifier(&column.name)));
        condition = format!(" USING ({columns})");
        if scope.tree[id].alias.is_some() {
            condition += &format!(" AS {}", quote_identifier(&entry.name));
        }
    } else if let Some(on) = join.on {
        condition = format!(" ON {}", scope.group(uncast(scope.indented(QUERY_INDENT), on)));
    }

    let is_nested = matches!(scope.tree[join.right].kind, RangeKind::Join(_));
    let right = parenthesize(scope.is_pretty() && is_nested, item(scope, join.right));
    format!("{}{}{words} {right}{condition}", item(scope, join.left), scope.line(5))
}

/// Whether column definition lists must be printed within ROWS FROM, rather than after the alias.
fn lists_definitions(kind: &RangeKind) -> bool {
    let RangeKind::Functions { calls, outputs, with_ordinality, .. } = kind else { return false };
    (calls.len() > 1 || *with_ordinality) && outputs.iter().any(|output| output.is_defined)
}

fn defined_functions(scope: Scope<'_>, id: RangeId) -> Option<String> {
    let range = Some(&scope.tree[id]).filter(|range| lists_definitions(&range.kind))?;
    let RangeKind::Functions { calls, column_types, .. } = &range.kind else { return None };
    let entry = |(index, call): (usize, &NodeId)| {
        let column =
            |(name, ty): (&str, usize)| format!("{} {}", quote_identifier(name), scope.type_name(&column_types[ty]));
        match comma_separated(range.defined_columns(index).into_iter().map(column)) {
            list if list.is_empty() => functions(scope, &[*call]),
            list => format!("{} AS ({list})", functions(scope, &[*call])),
        }
    };
    Some(format!("ROWS FROM({})", comma_separated(calls.iter().enumerate().map(entry))))
}

fn functions(scope: Scope<'_>, calls: &[NodeId]) -> String {
    // FROM takes only what looks like a call.
    let function = |id: &NodeId| match &scope.tree[*id].kind {
        NodeKind::Call(_) | NodeKind::SqlJson(_)
            if !matches!(form_of(&scope.tree[*id]), Some(Form::Is(_)))
                && let text = expression(scope, *id)
                && !text.starts_with('(') =>
        {
            text
        }
        _ => format!("CAST({} AS {})", uncast(scope, *id), scope.type_name(&scope.tree[*id].ty)),
    };
    let unnested_array = |id: &NodeId| match &scope.tree[*id].kind {
        NodeKind::Call(call) if matches!(&call.callee, Callee::BuiltIn(name) if name == "unnest") => {
            scope.tree[*id].args.first().copied()
        }
        _ => None,
    };

    match (calls, calls.iter().map(unnested_array).collect::<Option<Vec<_>>>()) {
        ([only], _) => function(only),
        (_, Some(arrays)) => format!("UNNEST({})", list(scope, &arrays)),
        (_, None) => format!("ROWS FROM({})", comma_separated(calls.iter().map(function))),
    }
}

fn sample(scope: Scope<'_>, sample: Sample) -> String {
    let method = if sample.is_bernoulli { "bernoulli" } else { "system" };
    let seed = sample.seed.map(|seed| format!(" REPEATABLE ({})", uncast(scope, seed)));
    format!(" TABLESAMPLE {method} ({}){}", uncast(scope, sample.percentage), seed.unwrap_or_default())
}
