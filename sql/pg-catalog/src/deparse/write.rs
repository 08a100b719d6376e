//! Prints INSERT, UPDATE, DELETE and MERGE.

use sql_catalog::definition::{
    ConflictClause, Constant, Insertion, NodeId, NodeKind, RangeId, RangeKind, SetClause, WhenClause, Write,
    WriteAction,
};
use sql_context::names::quote_identifier;

use super::expression::{brackets, field_name, list_entry, uncast};
use super::from;
use super::layout::{QUERY_INDENT, comma_separated, parenthesize, when};
use super::names::{MISSING, default_name};
use super::scope::Scope;

pub(super) fn statement(outer: Scope<'_>, write: &Write) -> String {
    let names = outer.names.nested(outer.tree, &outer.context.catalog, &[write.target]);
    let names = names.nested(outer.tree, &outer.context.catalog, &write.from);
    let scope = Scope { names: &names, ..outer };

    let target = target(scope, write);
    let sources = |word: &str| match &write.from[..] {
        [] => String::new(),
        ranges => {
            format!("{}{word} {}", scope.line(3), comma_separated(ranges.iter().map(|id| from::item(scope, *id))))
        }
    };
    let text = match &write.action {
        WriteAction::Insert(rows) => {
            let conflict = rows.conflict.as_ref().map(|clause| conflict(scope, clause, write.target));
            format!(" INSERT INTO {target}{}{}", insertion(scope, rows), conflict.unwrap_or_default())
        }
        WriteAction::Update(set) => {
            format!(" UPDATE {target} SET {}{}{}", assignments(scope, set), sources("FROM"), selection(scope, write))
        }
        WriteAction::Delete => {
            format!(" DELETE FROM {target}{}{}", sources("USING"), selection(scope, write))
        }
        WriteAction::Merge(clauses) => {
            let clauses = String::from_iter(clauses.iter().map(|clause| when_clause(scope, clause)));
            format!(" MERGE INTO {target}{}{}{clauses}", sources("USING"), clause(scope, " ON", write.filter))
        }
    };

    text + &returning(scope, write)
}

fn returning(outer: Scope<'_>, write: &Write) -> String {
    let Some(items) = &write.returning else { return String::new() };
    let versions = Vec::from_iter(write.old.into_iter().chain(write.new));
    let names = outer.names.nested(outer.tree, &outer.context.catalog, &versions);
    let scope = Scope { names: &names, ..outer };

    let aliases = [(write.old, "OLD"), (write.new, "NEW")].into_iter().filter_map(|(range, word)| {
        let name = &names.entry(range?).name;
        (*name != word.to_lowercase()).then(|| format!("{word} AS {}", quote_identifier(name)))
    });
    let aliases = comma_separated(aliases);
    let with = if aliases.is_empty() { aliases } else { format!("WITH ({aliases}) ") };

    let items = Vec::from_iter(items.iter().map(|(name, value)| returned(scope, name, *value)));
    format!("{}RETURNING {with}{}", scope.line(2), items.join(&format!(",{}", scope.line(4))))
}

fn target(scope: Scope<'_>, write: &Write) -> String {
    let range = &scope.tree[write.target];
    let RangeKind::Relation { id, is_only, .. } = range.kind else { return MISSING.to_owned() };
    let relation = format!("{}{}", when(is_only, "ONLY "), from::relation(scope, scope.context.relation(id)));

    let alias = &scope.names.entry(write.target).name;
    if default_name(scope.tree, &scope.context.catalog, range) == Some(alias) {
        return relation;
    }
    format!("{relation} {}{}", when(matches!(write.action, WriteAction::Insert(_)), "AS "), quote_identifier(alias))
}

fn clause(scope: Scope<'_>, word: &str, condition: Option<NodeId>) -> String {
    condition.map_or_else(String::new, |_| format!("{}{word} {}", scope.line(2), value(scope, condition)))
}

/// The unqualified name of a node that is a column.
fn column(scope: Scope<'_>, id: NodeId) -> Option<String> {
    let NodeKind::Column(column) = scope.tree[id].kind else { return None };
    Some(scope.names.column(column).map_or_else(|| MISSING.to_owned(), quote_identifier))
}

fn selection(scope: Scope<'_>, write: &Write) -> String {
    match &write.cursor {
        Some(cursor) => format!("{}WHERE CURRENT OF {}", scope.line(2), quote_identifier(cursor)),
        None => clause(scope, "WHERE", write.filter),
    }
}

fn columns(scope: Scope<'_>, ids: &[NodeId]) -> String {
    comma_separated(ids.iter().map(|id| assigned(scope, *id)))
}

/// A target column, with its fields or subscripts.
fn assigned(scope: Scope<'_>, id: NodeId) -> String {
    let node = &scope.tree[id];
    match &node.kind {
        NodeKind::Field(field) => format!("{}.{}", assigned(scope, node.args[0]), field_name(scope, field)),
        NodeKind::Subscripts(list) => assigned(scope, node.args[0]) + &brackets(scope, list, &node.args[1..]),
        _ => column(scope, id).unwrap_or_else(|| MISSING.to_owned()),
    }
}

fn value(scope: Scope<'_>, id: Option<NodeId>) -> String {
    id.map_or_else(|| "DEFAULT".to_owned(), |id| list_entry(scope.indented(QUERY_INDENT), id))
}

fn returned(scope: Scope<'_>, name: &str, id: NodeId) -> String {
    let (text, label) = (value(scope, Some(id)), quote_identifier(name));
    if name == "?column?" || column(scope, id).as_ref() == Some(&label) { text } else { format!("{text} AS {label}") }
}

fn assignments(scope: Scope<'_>, clauses: &[SetClause]) -> String {
    comma_separated(clauses.iter().map(|clause| match clause {
        SetClause::Column(id, new) => format!("{} = {}", columns(scope, &[*id]), value(scope, *new)),
        SetClause::Row(ids, query) => format!(
            "({}) = ({})",
            columns(scope, ids),
            (scope.print_query)(scope.indented(QUERY_INDENT), *query, false)
        ),
    }))
}

fn insertion(scope: Scope<'_>, insertion: &Insertion) -> String {
    let row = |row: &Vec<Option<NodeId>>| format!("({})", comma_separated(row.iter().map(|id| value(scope, *id))));
    let source = match insertion.query {
        Some(query) => format!(" {}", (scope.print_query)(scope.indented(QUERY_INDENT), query, false)),
        None if insertion.rows.is_empty() => return " DEFAULT VALUES".to_owned(),
        None => format!("{}VALUES {}", scope.line(2), comma_separated(insertion.rows.iter().map(row))),
    };
    let names = parenthesize(!insertion.columns.is_empty(), columns(scope, &insertion.columns));
    let system = when(insertion.overrides_system_value, " OVERRIDING SYSTEM VALUE");
    format!(" {names}{system}{}{source}", when(insertion.overrides_user_value, " OVERRIDING USER VALUE"))
}

fn conflict(scope: Scope<'_>, conflict: &ConflictClause, target: RangeId) -> String {
    let mut text = " ON CONFLICT".to_owned();
    if let Some(NodeKind::Constant(Constant::Object(id))) = conflict.constraint.map(|id| &scope.tree[id].kind) {
        let name = scope.context.relation(*id).map(|index| quote_identifier(index.name()));
        text += &format!(" ON CONSTRAINT {}", name.as_deref().unwrap_or(MISSING));
    } else if !conflict.elements.is_empty() {
        let names = scope.names.only(target);
        let scope = Scope { names: &names, ..scope };
        let element = |id: &NodeId| column(scope, *id).unwrap_or_else(|| format!("({})", uncast(scope, *id)));
        text += &format!("({})", comma_separated(conflict.elements.iter().map(element)));
        text += &clause(scope, "WHERE", conflict.predicate);
    }
    if conflict.assignments.is_empty() {
        return text + " DO NOTHING";
    }

    let names = scope.names.nested(scope.tree, &scope.context.catalog, &[RangeId(target.0 + 1)]);
    let scope = Scope { names: &names, ..scope };
    format!(
        "{text} DO UPDATE SET {}{}",
        assignments(scope, &conflict.assignments),
        clause(scope, "WHERE", conflict.filter)
    )
}

fn when_clause(scope: Scope<'_>, own: &WhenClause) -> String {
    let action = match &own.action {
        Some(WriteAction::Insert(rows)) => format!("INSERT{}", insertion(scope.indented(3), rows)),
        Some(WriteAction::Update(set)) => format!("UPDATE SET {}", assignments(scope, set)),
        Some(WriteAction::Delete) => "DELETE".to_owned(),
        Some(WriteAction::Merge(_)) | None => "DO NOTHING".to_owned(),
    };
    let condition = clause(scope, "  AND", own.condition);
    let kind = match own {
        WhenClause { lacks_source: true, .. } => "NOT MATCHED BY SOURCE",
        WhenClause { has_target: true, .. } => "MATCHED",
        _ => "NOT MATCHED",
    };
    format!("{}WHEN {kind}{condition}{}THEN {action}", scope.line(3), scope.line(4))
}
