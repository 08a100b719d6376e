//! Prints expressions.

use sql_catalog::definition::{
    Call, CallSyntax, Callee, FieldRef, Frame, FrameBound, FrameExclusion, FrameUnits, Node, NodeId, NodeKind, QueryId,
    RangeId, SortKey, SubqueryKind, Subscript, Test, Window,
};
use sql_context::names::quote_identifier;
use sql_error::stack::level;

use super::call::{invocation, is_keyword, user_operator_name};
use super::column_types::output_base;
use super::constant;
use super::layout::{comma_separated, parenthesize, when};
use super::names::MISSING;
use super::precedence::{compares_rows, is_function_cast, left_chain, needs_parentheses, without_implicit_casts};
use super::qualifier::operator_name;
use super::scope::Scope;
use super::sql_json;

/// A longer chain such as `a + b + c` gets no inner parentheses. They count towards the depth limit when it is restored.
const NESTED_CHAIN_MAX: usize = 100;

/// An expression, including an implicit cast at its top.
pub(super) fn expression(scope: Scope<'_>, id: NodeId) -> String {
    let id = if scope.is_source() { without_implicit_casts(scope.tree, id) } else { id };
    let text = level(|| operation(scope, &scope.tree[id]));

    // BETWEEN repeats its operand, so nesting it makes the text grow exponentially.
    sql_error::checkpoint::allocate(text.len());
    text
}

/// An expression whose context implies the implicit cast at its top.
pub(super) fn uncast(scope: Scope<'_>, id: NodeId) -> String {
    let node = &scope.tree[id];
    if node.kind == NodeKind::ImplicitCast { operand(scope, node, 0) } else { expression(scope, id) }
}

/// An entry of a select list, ROW or VALUES, where a bare `t.*` would be expanded into columns.
pub(super) fn list_entry(scope: Scope<'_>, id: NodeId) -> String {
    let node = &scope.tree[id];
    match node.kind {
        NodeKind::WholeRow(_) if !scope.is_source() => {
            format!("{}::{}", expression(scope, id), scope.type_name(&node.ty))
        }
        _ => expression(scope, id),
    }
}

/// A key of ORDER BY, GROUP BY and the like. It must not be read as a column number, or as `cube(…)`.
pub(super) fn key(scope: Scope<'_>, id: NodeId) -> String {
    let node = &scope.tree[id];
    let is_function = match &node.kind {
        NodeKind::Constant(value) => {
            let ty = scope.context.type_declaration(node.ty.base.or_text(), -1);
            return format!("{}::{ty}", constant::literal(scope, value, node.ty.base));
        }
        NodeKind::Column(_) | NodeKind::WholeRow(_) | NodeKind::SystemColumn(..) => return expression(scope, id),
        NodeKind::Call(call) => !is_keyword(call),
        NodeKind::Cast | NodeKind::ImplicitCast => is_function_cast(scope.tree, node),
        _ => false,
    };
    parenthesize(is_function || scope.is_pretty(), expression(scope, id))
}

pub(super) fn sort_keys<T: Copy>(keys: &[SortKey<T>], print: impl Fn(T) -> String) -> String {
    comma_separated(keys.iter().map(|sort| match sort.family {
        Some(family) => {
            let nulls = if sort.nulls_first { "FIRST" } else { "LAST" };
            format!("{} USING {} NULLS {nulls}", print(sort.key), family.operator(sort.is_descending))
        }
        None => print(sort.key) + sort_order(sort.is_descending, sort.nulls_first),
    }))
}

/// The direction and the position of NULLs, without the defaults.
pub(crate) fn sort_order(is_descending: bool, nulls_first: bool) -> &'static str {
    match (is_descending, nulls_first) {
        (false, false) => "",
        (false, true) => " NULLS FIRST",
        (true, true) => " DESC",
        (true, false) => " DESC NULLS LAST",
    }
}

/// A window specification, in parentheses.
pub(super) fn window(scope: Scope<'_>, window: &Window) -> String {
    let mut clauses = Vec::new();
    if !window.partition_by.is_empty() {
        clauses.push(format!("PARTITION BY {}", comma_separated(window.partition_by.iter().map(|id| key(scope, *id)))));
    }
    if !window.order_by.is_empty() {
        clauses.push(format!("ORDER BY {}", sort_keys(&window.order_by, |id| key(scope, id))));
    }
    clauses.extend(window.frame.map(|clause| frame(scope, clause)));

    format!("({})", clauses.join(" "))
}

pub(super) fn list(scope: Scope<'_>, ids: &[NodeId]) -> String {
    comma_separated(ids.iter().map(|id| expression(scope, *id)))
}

fn operation(scope: Scope<'_>, node: &Node) -> String {
    let args = &node.args[..];
    let operand = |position| operand(scope, node, position);
    let joined = |separator| scope.group(Vec::from_iter((0..args.len()).map(operand)).join(separator));

    match &node.kind {
        NodeKind::Constant(value) => constant::typed(scope, value, &node.ty),
        NodeKind::Column(reference) => match scope.names.column(*reference) {
            Some(name) => column(scope, reference.range, name),
            None => MISSING.to_owned(),
        },
        NodeKind::SystemColumn(range, name) => column(scope, *range, name),
        NodeKind::WholeRow(range) => whole_row(scope, *range),
        NodeKind::OutputColumn(name) => quote_identifier(name),
        NodeKind::Parameter(input) => parameter(scope, *input),
        NodeKind::DomainValue => "VALUE".to_owned(),
        NodeKind::Cast | NodeKind::ImplicitCast => cast(scope, node),
        NodeKind::Collate(collation) => scope.group(operand(0) + &scope.context.collate_clause(*collation)),
        NodeKind::Operator { symbol, .. } => operator(scope, node, symbol),
        NodeKind::And => joined(" AND "),
        NodeKind::Or => joined(" OR "),
        NodeKind::Distinct => joined(" IS DISTINCT FROM "),
        NodeKind::Not => scope.group(format!("NOT {}", operand(0))),
        NodeKind::Is(test) => scope.group(format!("{} IS {}", operand(0), test_name(*test))),
        NodeKind::IsNot(test) => scope.group(format!("{} IS NOT {}", operand(0), test_name(*test))),
        NodeKind::Overlaps => format!("({} OVERLAPS {})", tuple(scope, args[0]), tuple(scope, args[1])),
        NodeKind::Between { is_negated, is_symmetric } => {
            let words = format!("{}BETWEEN{}", when(*is_negated, "NOT "), when(*is_symmetric, " SYMMETRIC"));
            format!("({} {words} {} AND {})", operand(0), operand(1), operand(2))
        }
        NodeKind::InList { is_negated } => {
            format!("({} {}IN ({}))", operand(0), when(*is_negated, "NOT "), list(scope, &args[1..]))
        }
        NodeKind::Any(symbol) => quantified(scope, node, symbol, "ANY"),
        NodeKind::All(symbol) => quantified(scope, node, symbol, "ALL"),
        NodeKind::Subquery(kind, query) => subquery(scope, args, kind, *query),
        NodeKind::Case { has_operand, .. } => case(scope, args, *has_operand),
        NodeKind::Call(function) => call(scope, node, function, &node.ty),
        NodeKind::Array if args.is_empty() => format!("ARRAY[]::{}", scope.type_name(&node.ty)),
        NodeKind::Array => format!("ARRAY[{}]", list(scope, args)),
        NodeKind::Row => format!("ROW({})", comma_separated(args.iter().map(|id| list_entry(scope, *id)))),
        NodeKind::SqlJson(construct) => match sql_json::serialized_aggregate(scope.tree, node) {
            Some((aggregate, function)) => call(scope, aggregate, function, &node.ty),
            None => sql_json::construct(scope, node, construct, expression),
        },
        NodeKind::Field(reference) => field(scope, args[0], reference),
        NodeKind::Subscripts(brackets) => subscripts(scope, args, brackets),
    }
}

fn operand(scope: Scope<'_>, parent: &Node, position: usize) -> String {
    let text = match parent.kind {
        NodeKind::And | NodeKind::Or | NodeKind::Not | NodeKind::Cast | NodeKind::ImplicitCast => {
            uncast(scope, parent.args[position])
        }
        _ => expression(scope, parent.args[position]),
    };
    parenthesize(scope.is_pretty() && needs_parentheses(scope.tree, parent, position), text)
}

fn column(scope: Scope<'_>, range: RangeId, name: &str) -> String {
    let table = &scope.names.entry(range).name;
    if table.is_empty() || scope.omits_table || (scope.names.is_single_row() && scope.tree[range].alias.is_none()) {
        return quote_identifier(name);
    }
    format!("{}.{}", quote_identifier(table), quote_identifier(name))
}

fn whole_row(scope: Scope<'_>, range: RangeId) -> String {
    let name = &scope.names.entry(range).name;
    match quote_identifier(name) {
        table if !scope.is_source() => format!("{table}.*"),
        // Cluster version 4 has no row types to cast `t.*` to.
        table if scope.names.has_column(name) => format!("({table}.*)"),
        table => table,
    }
}

fn cast(scope: Scope<'_>, node: &Node) -> String {
    let input = &scope.tree[without_implicit_casts(scope.tree, node.args[0])];
    let value = match &input.kind {
        NodeKind::Constant(value)
            if input.ty.base == node.ty.base && (node.ty.domain.is_none() || node.ty.declared().is_array()) =>
        {
            constant::literal(scope, value, input.ty.base)
        }
        NodeKind::Array if input.args.is_empty() && scope.is_source() => "ARRAY[]".to_owned(),
        NodeKind::Row if node.ty.base.is_row() && node.ty.domain.is_none() => operand(scope, node, 0),
        _ => scope.group(operand(scope, node, 0)),
    };
    format!("{value}::{}", scope.type_name(&node.ty))
}

fn operator(scope: Scope<'_>, node: &Node, symbol: &str) -> String {
    let chain = left_chain(scope.tree, node);
    if let [_, .., (first, _)] = chain[..]
        && (scope.is_source() || chain.len() > NESTED_CHAIN_MAX)
    {
        let steps = chain.iter().rev().map(|(step, symbol)| format!(" {symbol} {}", operand(scope, step, 1)));
        return scope.group(operand(scope, first, 0) + &String::from_iter(steps));
    }

    let symbol = operator_name(scope.context, symbol, &scope.base_types(&node.args));
    let [left, right] = node.args[..] else { return scope.group(format!("{symbol} {}", operand(scope, node, 0))) };

    if let (NodeKind::Row, NodeKind::Subquery(..)) = (&scope.tree[left].kind, &scope.tree[right].kind) {
        return format!("({} {symbol} {})", tuple(scope, left), expression(scope, right));
    }
    let text = format!("{} {symbol} {}", operand(scope, node, 0), operand(scope, node, 1));
    parenthesize(!scope.is_pretty() || compares_rows(scope.tree, node), text)
}

fn quantified(scope: Scope<'_>, node: &Node, symbol: &str, quantifier: &str) -> String {
    let mut array = operand(scope, node, 1);

    // Without a cast, this would compare with the subquery's rows.
    let right = &scope.tree[node.args[1]];
    if matches!(right.kind, NodeKind::Subquery(SubqueryKind::Scalar, _)) {
        array += &format!("::{}", scope.type_name(&right.ty));
    }
    let symbol = match &node.kind {
        NodeKind::Call(_) => symbol.to_owned(),
        _ => {
            let element = right.ty.base.element().unwrap_or(right.ty.base);
            operator_name(scope.context, symbol, &[scope.tree[node.args[0]].ty.base, element])
        }
    };
    scope.group(format!("{} {symbol} {quantifier} ({array})", operand(scope, node, 0)))
}

/// An expression, without the word ROW if it is a row of several fields.
fn tuple(scope: Scope<'_>, id: NodeId) -> String {
    match &scope.tree[id] {
        Node { kind: NodeKind::Row, args, .. } if args.len() > 1 => format!("({})", list(scope, args)),
        _ => expression(scope, id),
    }
}

fn subquery(scope: Scope<'_>, args: &[NodeId], kind: &SubqueryKind, query: QueryId) -> String {
    let name = |symbol: &str| match output_base(scope.tree, query, 0) {
        Some(output) => operator_name(scope.context, symbol, &[scope.tree[args[0]].ty.base, output]),
        None => symbol.to_owned(),
    };
    let query = (scope.print_query)(scope, query, false);
    let comparison = match kind {
        SubqueryKind::Exists => return format!("(EXISTS ({query}))"),
        SubqueryKind::Scalar => return format!("({query})"),
        SubqueryKind::Array => return format!("ARRAY({query})"),
        SubqueryKind::Any(symbol) if name(symbol) == "=" => "IN".to_owned(),
        SubqueryKind::Any(symbol) => format!("{} ANY", name(symbol)),
        SubqueryKind::All(symbol) => format!("{} ALL", name(symbol)),
    };

    // PostgreSQL's pretty style omits these parentheses, which changes the meaning of `(a OR b) IN (…)`.
    let left = &scope.tree[args[0]];
    let is_condition = left.ty.base == sql_types::PgType::Bool
        && !left.args.is_empty()
        && !matches!(left.kind, NodeKind::Call(_) | NodeKind::Cast);
    format!("({} {comparison} ({query}))", parenthesize(scope.is_pretty() && is_condition, tuple(scope, args[0])))
}

fn case(scope: Scope<'_>, args: &[NodeId], has_operand: bool) -> String {
    let inner = scope.indented(4);
    let mut text = scope.line(0) + "CASE";
    if has_operand {
        text += &format!(" {}", uncast(inner, args[0]));
    }

    for branch in args[usize::from(has_operand)..].chunks(2) {
        text += &inner.line(0);
        text += &match *branch {
            [condition, result] => format!("WHEN {} THEN {}", uncast(inner, condition), expression(inner, result)),
            _ => format!("ELSE {}", expression(inner, branch[0])),
        };
    }
    text + &scope.line(0) + "END"
}

/// `returning` is the result type of an SQL/JSON aggregate.
fn call(scope: Scope<'_>, node: &Node, call: &Call, returning: &sql_types::Type) -> String {
    if let CallSyntax::Any | CallSyntax::All = call.syntax {
        let symbol = user_operator_name(scope.context, call).unwrap_or_else(|| MISSING.to_owned());
        let quantifier = if call.syntax == CallSyntax::All { "ALL" } else { "ANY" };
        return parenthesize(scope.is_pretty(), quantified(scope, node, &symbol, quantifier));
    }

    // Casts select the overload of a user's function, so every style prints them. Version 4 cannot name row types, though.
    let argument = |id: &NodeId| match (&call.callee, &scope.tree[*id]) {
        (Callee::Routine(_), value) if value.kind == NodeKind::ImplicitCast && !value.ty.base.is_row() => {
            cast(scope, value)
        }
        _ => expression(scope, *id),
    };
    let order_by = match &call.order_by[..] {
        [] => String::new(),
        keys => format!(" ORDER BY {}", sort_keys(keys, |id| key(scope, id))),
    };
    let mut text = match sql_json::aggregate_name(call) {
        Some(name) => sql_json::aggregate(scope, node, name, &order_by, returning, expression),
        None => invocation(scope, node, call, &Vec::from_iter(node.args.iter().map(argument)), &order_by),
    };

    if !call.within_group.is_empty() {
        text += &format!(" WITHIN GROUP (ORDER BY {})", sort_keys(&call.within_group, |id| key(scope, id)));
    }
    if let Some(filter) = call.filter {
        text += &format!(" FILTER (WHERE {})", uncast(scope, filter));
    }
    if let Some(over) = call.over.map(|id| &scope.tree[id]) {
        text += &format!(" OVER {}", over.name.as_deref().map_or_else(|| window(scope, over), quote_identifier));
    }
    text
}

fn frame(scope: Scope<'_>, frame: Frame) -> String {
    let offset = |offset: Option<NodeId>| offset.map_or_else(|| "UNBOUNDED".to_owned(), |id| uncast(scope, id));
    let bound = |bound| match bound {
        FrameBound::Preceding(id) => offset(id) + " PRECEDING",
        FrameBound::CurrentRow => "CURRENT ROW".to_owned(),
        FrameBound::Following(id) => offset(id) + " FOLLOWING",
    };
    let units = match frame.units {
        FrameUnits::Rows => "ROWS",
        FrameUnits::Range => "RANGE",
        FrameUnits::Groups => "GROUPS",
    };
    let exclusion = match frame.exclusion {
        None => "",
        Some(FrameExclusion::CurrentRow) => " EXCLUDE CURRENT ROW",
        Some(FrameExclusion::Group) => " EXCLUDE GROUP",
        Some(FrameExclusion::Ties) => " EXCLUDE TIES",
    };

    match frame.end {
        Some(end) => format!("{units} BETWEEN {} AND {}{exclusion}", bound(frame.start), bound(end)),
        None => format!("{units} {}{exclusion}", bound(frame.start)),
    }
}

pub(super) fn field_name(scope: Scope<'_>, field: &FieldRef) -> String {
    match field {
        FieldRef::Anonymous(_, name) => quote_identifier(name),
        FieldRef::Declared(owner, id) => {
            let found = scope.context.catalog.declared_fields(*owner).into_iter().find(|(own, _)| own == id);
            found.map_or_else(|| MISSING.to_owned(), |(_, name)| quote_identifier(name))
        }
    }
}

fn field(scope: Scope<'_>, row: NodeId, field: &FieldRef) -> String {
    let name = field_name(scope, field);
    let is_chained = matches!(scope.tree[row].kind, NodeKind::Field(_) | NodeKind::Subscripts(_));
    format!("{}.{name}", parenthesize(!is_chained, expression(scope, row)))
}

fn subscripts(scope: Scope<'_>, args: &[NodeId], list: &[Subscript]) -> String {
    let container = without_implicit_casts(scope.tree, args[0]);
    let is_chained = matches!(scope.tree[container].kind, NodeKind::Column(_) | NodeKind::Field(_));
    parenthesize(!is_chained, expression(scope, container)) + &brackets(scope, list, &args[1..])
}

pub(super) fn brackets(scope: Scope<'_>, brackets: &[Subscript], bounds: &[NodeId]) -> String {
    let mut text = String::new();

    let has_slice = brackets.iter().any(|bracket| *bracket != Subscript::Index);
    let mut bounds = bounds.iter().map(|id| uncast(scope, *id));
    let mut next = |is_present: bool| if is_present { bounds.next().unwrap_or_default() } else { String::new() };
    for bracket in brackets {
        text += &match *bracket {
            Subscript::Index => format!("[{}{}]", when(has_slice, "1:"), next(true)),
            Subscript::Slice { has_lower, has_upper } => format!("[{}:{}]", next(has_lower), next(has_upper)),
        };
    }
    text
}

fn test_name(test: Test) -> &'static str {
    match test {
        Test::Null => "NULL",
        Test::True => "TRUE",
        Test::False => "FALSE",
        Test::Unknown => "UNKNOWN",
    }
}

/// An input of a routine. Its name is qualified wherever a column could hide it.
fn parameter(scope: Scope<'_>, input: usize) -> String {
    let named = scope.routine.and_then(|routine| Some((&routine.name, &routine.inputs().nth(input)?.name)));
    match named.filter(|(routine, name)| !name.is_empty() && scope.names.all_entries().all(|own| own.name != **routine))
    {
        None => format!("${}", input + 1),
        Some((_, name)) if scope.names.all_entries().next().is_none() => quote_identifier(name),
        Some((routine, name)) => format!("{}.{}", quote_identifier(routine), quote_identifier(name)),
    }
}
