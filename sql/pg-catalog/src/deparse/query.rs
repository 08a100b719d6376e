//! Prints queries. Clause keywords are right-aligned with SELECT, and a query's contents are indented below it.

use sql_catalog::definition::{
    Body, Constant, Cte, Grouping, Key, Lock, LockStrength, LockWait, NodeId, NodeKind, Query, QueryId, RangeId,
    RangeKind, Root, Select, SetOperator, Tree,
};
use sql_context::PostgresVersion;
use sql_context::names::quote_identifier;
use sql_error::stack::level;

use super::expression::{self, list_entry, sort_keys, uncast};
use super::from;
use super::layout::{QUERY_INDENT, append_wrapped, comma_separated, identifiers, is_multiline, parenthesize, when};
use super::normalize::is_same;
use super::precedence::without_implicit_casts;
use super::scope::Scope;

/// How a query's result columns are labelled.
#[derive(Clone, Copy)]
pub(super) struct ColumnNames<'a> {
    /// The view's current column names, which replace the query's own. Empty in a subquery.
    pub of_view: &'a [&'a str],
    /// Whether anything can refer to the names. If not, `AS "?column?"` is omitted.
    pub are_visible: bool,
}

pub(super) fn subquery(scope: Scope<'_>, id: QueryId, are_visible: bool) -> String {
    query(scope, id, ColumnNames { of_view: &[], are_visible })
}

pub(super) fn query(outer: Scope<'_>, id: QueryId, columns: ColumnNames<'_>) -> String {
    let this = &outer.tree[id];
    let from = if let Body::Select(select) = &this.body { &select.from[..] } else { &[] };
    let names = outer.names.nested(outer.tree, &outer.context.catalog, from);
    let scope = Scope { names: &names, omits_table: omits_table(outer, id, from), ..outer };

    level(|| {
        let body = match &this.body {
            Body::Select(body) => select(scope, body, columns),
            Body::Values(rows) => values(scope, rows, columns),
            Body::SetOperation { operator, is_all, left, right } => {
                set_operation(scope, (*operator, *is_all), [*left, *right], columns)
            }
            Body::Write(write) => super::write::statement(scope, write),
            Body::Nested(inner) => format!("({})", query(scope, *inner, columns)),
        };
        let locks = this.locks.iter().map(|clause| lock(scope, *clause, from));
        with(scope, this) + &body + &order_and_limit(scope, this, columns) + &String::from_iter(locks)
    })
}

/// PostgreSQL 18 does not qualify the columns in the outermost query of a view that reads a single table.
fn omits_table(scope: Scope<'_>, id: QueryId, from: &[RangeId]) -> bool {
    let is_join = |range: RangeId| matches!(scope.tree[range].kind, RangeKind::Join(_) | RangeKind::AliasedJoin { .. });
    scope.context.version() >= PostgresVersion::V18
        && !scope.is_source()
        && scope.routine.is_none()
        && scope.tree.root == Root::Query(id)
        && matches!(from, [only] if !is_join(*only))
}

fn with(scope: Scope<'_>, query: &Query) -> String {
    if query.with.is_empty() {
        return String::new();
    }
    let queries = comma_separated(query.with.iter().map(|cte| with_query(scope.indented(QUERY_INDENT), cte)));
    format!(" WITH {}{queries}{}", when(query.is_recursive, "RECURSIVE "), scope.line(0))
}

fn with_query(scope: Scope<'_>, cte: &Cte) -> String {
    let columns = parenthesize(!cte.column_aliases.is_empty(), identifiers(&cte.column_aliases));
    let mode = cte.is_materialized.map_or("", |is| if is { "MATERIALIZED " } else { "NOT MATERIALIZED " });
    let line = scope.line(0);
    let body = subquery(scope, cte.query, true);
    let mut text = format!("{}{columns} AS {mode}({line}{body}{line})", quote_identifier(&cte.name));

    if let Some(search) = &cte.search {
        let order = if search.is_depth_first { "DEPTH" } else { "BREADTH" };
        let sequence = quote_identifier(&search.sequence);
        text += &format!(" SEARCH {order} FIRST BY {} SET {sequence}", identifiers(&search.by));
    }

    if let Some(cycle) = &cte.cycle {
        text += &format!(" CYCLE {} SET {}", identifiers(&cycle.by), quote_identifier(&cycle.mark));
        let marks = cycle.values.map(|marks| marks.map(|id| uncast(scope, id)));
        if let Some([mark, default]) = marks.filter(|marks| *marks != ["true", "false"]) {
            text += &format!(" TO {mark} DEFAULT {default}");
        }
        text += &format!(" USING {}", quote_identifier(&cycle.path));
    }
    text
}

fn select(scope: Scope<'_>, select: &Select, columns: ColumnNames<'_>) -> String {
    let inner = scope.indented(QUERY_INDENT);
    let key = |entry: Key| key(inner, select, columns, entry);

    let mut text = format!(" SELECT{}", when(select.is_distinct, " DISTINCT"));
    if !select.distinct_on.is_empty() {
        text += &format!(" DISTINCT ON ({})", comma_separated(select.distinct_on.iter().copied().map(key)));
    }
    append_targets(scope, &mut text, (0..select.targets.len()).map(|index| target(inner, select, columns, index)));

    let mut items = select.from.iter().map(|id| from::item(scope, *id));
    if let Some(first) = items.next() {
        text += &format!("{}FROM {first}", scope.line(3));
        items.for_each(|item| append_wrapped(&mut text, &item, scope.indent, scope.wrap_column(), &scope.line(4)));
    }

    if let Some(filter) = select.filter {
        text += &format!("{}WHERE {}", scope.line(2), uncast(inner, filter));
    }
    if !select.group_by.is_empty() {
        let elements = select.group_by.iter().map(|element| grouping(element, false, &key));
        let distinct = when(select.has_distinct_sets, "DISTINCT ");
        text += &format!("{}GROUP BY {distinct}{}", scope.line(2), comma_separated(elements));
    }
    if let Some(having) = select.having {
        text += &format!("{}HAVING {}", scope.line(1), uncast(inner, having));
    }
    if !select.windows.is_empty() {
        let windows = select.windows.iter().map(|id| &scope.tree[*id]).filter_map(|window| {
            Some(format!("{} AS {}", quote_identifier(window.name.as_ref()?), expression::window(inner, window)))
        });
        text += &format!("{}WINDOW {}", scope.line(2), comma_separated(windows));
    }
    text
}

fn append_targets(scope: Scope<'_>, text: &mut String, mut targets: impl Iterator<Item = String>) {
    let Some(mut previous) = targets.next() else { return };
    *text += &format!(" {previous}");

    for target in targets {
        let column = scope.wrap_column().map(|column| if is_multiline(&previous) { 0 } else { column });
        append_wrapped(text, &target, scope.indent, column, &scope.line(4));
        previous = target;
    }
}

fn target(scope: Scope<'_>, select: &Select, columns: ColumnNames<'_>, index: usize) -> String {
    let value = select.targets[index].value;
    let implied_name = match &scope.tree[value].kind {
        NodeKind::Column(column) => scope.names.column(*column),
        NodeKind::SystemColumn(_, name) => Some(name.as_str()),
        _ => (!columns.are_visible).then_some("?column?"),
    };
    labelled(list_entry(scope, value), implied_name, target_name(select, columns, index))
}

fn target_name<'a>(select: &'a Select, columns: ColumnNames<'a>, index: usize) -> &'a str {
    columns.of_view.get(index).copied().unwrap_or(&select.targets[index].name)
}

fn labelled(value: String, implied_name: Option<&str>, name: &str) -> String {
    if implied_name == Some(name) { value } else { format!("{value} AS {}", quote_identifier(name)) }
}

fn key(scope: Scope<'_>, select: &Select, columns: ColumnNames<'_>, key: Key) -> String {
    let (value, position) = match key {
        Key::Output(index) if scope.is_source() => return (index + 1).to_string(),
        Key::Output(index) => (select.targets[index].value, Some(index + 1)),
        Key::Expression(value) => (value, None),
    };
    let text = expression::key(scope, value);

    // A result column would capture an unqualified name.
    let node = &scope.tree[value];
    let is_captured = select.targets.iter().enumerate().any(|(index, target)| {
        quote_identifier(target_name(select, columns, index)) == text && scope.tree[target.value] != *node
    });
    // Of two equal result columns, the expression would select the first.
    let repeats = |count: usize| select.targets[..count].iter().any(|other| is_same(scope.tree, other.value, value));
    match position {
        Some(position) if repeats(position - 1) => position.to_string(),
        _ if !is_captured => text,
        _ if scope.omits_table => self::key(Scope { omits_table: false, ..scope }, select, columns, key),
        Some(position) => position.to_string(),
        None => format!("({text})::{}", scope.type_name(&node.ty)),
    }
}

fn grouping(element: &Grouping, is_in_sets: bool, key: &dyn Fn(Key) -> String) -> String {
    let keys = |keys: &[Key], always_parenthesized: bool| {
        parenthesize(always_parenthesized || keys.len() != 1, comma_separated(keys.iter().copied().map(key)))
    };
    let lists = |lists: &[Vec<Key>]| comma_separated(lists.iter().map(|list| keys(list, false)));

    match element {
        Grouping::Keys(list) => keys(list, is_in_sets),
        Grouping::Rollup(entries) => format!("ROLLUP({})", lists(entries)),
        Grouping::Cube(entries) => format!("CUBE({})", lists(entries)),
        Grouping::Sets(sets) => {
            format!("GROUPING SETS ({})", comma_separated(sets.iter().map(|set| grouping(set, true, key))))
        }
    }
}

fn values(scope: Scope<'_>, rows: &[Vec<NodeId>], columns: ColumnNames<'_>) -> String {
    let value = |id: &NodeId| list_entry(scope.indented(QUERY_INDENT), without_implicit_casts(scope.tree, *id));
    let rows = comma_separated(rows.iter().map(|row| format!("({})", Vec::from_iter(row.iter().map(value)).join(","))));

    let names = || (1..).map(|number: usize| format!("column{number}")).zip(columns.of_view);
    if names().all(|(own, wanted)| own == *wanted) {
        return format!(" VALUES {rows}");
    }

    // VALUES has no syntax for naming its columns.
    let mut text = " SELECT".to_owned();
    let targets = names().map(|(own, wanted)| labelled(format!("\"*VALUES*\".{own}"), Some(&own), wanted));
    append_targets(scope, &mut text, targets);
    format!("{text}{}FROM (VALUES {rows}) \"*VALUES*\"", scope.line(3))
}

fn set_operation(
    scope: Scope<'_>,
    operation: (SetOperator, bool),
    [left, right]: [QueryId; 2],
    columns: ColumnNames<'_>,
) -> String {
    let nested_operation = |id: QueryId| match scope.tree[id].body {
        Body::SetOperation { operator, is_all, .. } if !has_clauses(&scope.tree[id]) => Some((operator, is_all)),
        _ => None,
    };
    let inner = scope.indented(QUERY_INDENT);
    let block = |id, columns| format!("({}{}{})", inner.line(0), query(inner, id, columns), scope.line(0));
    let inline = |id: QueryId, columns| parenthesize(has_clauses(&scope.tree[id]), query(scope, id, columns));

    let left = match nested_operation(left) {
        Some(nested) if nested != operation => block(left, columns) + " ",
        _ => inline(left, columns) + &scope.line(0),
    };
    let columns = ColumnNames { are_visible: false, ..columns };
    let right = match nested_operation(right) {
        Some(_) => block(right, columns),
        None => scope.line(0) + &inline(right, columns),
    };

    let word = match operation.0 {
        SetOperator::Union => "UNION",
        SetOperator::Intersect => "INTERSECT",
        SetOperator::Except => "EXCEPT",
    };
    format!("{left}{word} {}{right}", when(operation.1, "ALL "))
}

fn has_clauses(query: &Query) -> bool {
    !(query.with.is_empty() && query.order_by.is_empty() && query.locks.is_empty())
        || query.limit.or(query.offset).is_some()
}

fn order_and_limit(mut scope: Scope<'_>, query: &Query, columns: ColumnNames<'_>) -> String {
    if matches!(query.body, Body::SetOperation { .. }) {
        scope.indent = scope.indent.saturating_sub(QUERY_INDENT);
    }
    let inner = scope.indented(QUERY_INDENT);
    let mut text = String::new();

    if !query.order_by.is_empty() {
        let keys = sort_keys(&query.order_by, |entry| match (&query.body, entry) {
            (Body::Select(select), _) => key(inner, select, columns, entry),
            (_, Key::Output(index)) => (index + 1).to_string(),
            (_, Key::Expression(id)) => expression::key(inner, id),
        });
        text += &format!("{}ORDER BY {keys}", scope.line(2));
    }

    if let Some(offset) = query.offset {
        text += &format!("{}OFFSET {}", scope.line(1), uncast(inner, offset));
    }
    if let Some(limit) = query.limit {
        text += &scope.line(1);
        text += &match scope.tree[limit].kind {
            _ if query.with_ties => format!("FETCH FIRST ({}) ROWS WITH TIES", uncast(inner, limit)),
            NodeKind::Constant(Constant::Null) => "LIMIT ALL".to_owned(),
            _ => format!("LIMIT {}", uncast(inner, limit)),
        };
    }
    text
}

/// A locking clause, repeated for each table that it covers.
fn lock(scope: Scope<'_>, lock: Lock, from: &[RangeId]) -> String {
    let strength = match lock.strength {
        LockStrength::KeyShare => "KEY SHARE",
        LockStrength::Share => "SHARE",
        LockStrength::NoKeyUpdate => "NO KEY UPDATE",
        LockStrength::Update => "UPDATE",
    };
    let wait = match lock.wait {
        LockWait::Wait => "",
        LockWait::SkipLocked => " SKIP LOCKED",
        LockWait::NoWait => " NOWAIT",
    };
    let clause = |of: &str| format!("{}FOR {strength}{of}{wait}", scope.line(1));
    let of = |id: RangeId| clause(&format!(" OF {}", quote_identifier(&scope.names.entry(id).name)));

    match (lock.of, lockable(scope.tree, from)) {
        (Some(id), _) => of(id),
        (None, Some(all)) if !all.is_empty() && !scope.is_source() => all.into_iter().map(of).collect(),
        (None, _) => clause(""),
    }
}

/// The tables and subqueries of FROM, unless a join's alias hides some of them.
fn lockable(tree: &Tree, from: &[RangeId]) -> Option<Vec<RangeId>> {
    let mut found = Vec::new();
    for id in from {
        match &tree[*id].kind {
            RangeKind::Relation { .. } | RangeKind::Subquery { .. } => found.push(*id),
            RangeKind::Join(join) => found.extend(level(|| lockable(tree, &[join.left, join.right]))?),
            RangeKind::AliasedJoin { .. } => return None,
            _ => {}
        }
    }
    Some(found)
}
