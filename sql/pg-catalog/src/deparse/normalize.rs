//! Rewrites a tree into the shape in which PostgreSQL stores it: BETWEEN, IN and row equality are expanded, redundant casts
//! are gone, and every operand has exactly the type that its operator declares.

use sql_catalog::definition::{Callee, ColumnRef, Constant, Node, NodeId, NodeKind, RangeId, SubqueryKind, Test, Tree};
use sql_catalog::{Catalog, ParameterMode};
use sql_error::stack::level;
use sql_types::sql_json::Form;
use sql_types::{PgType, Type, common_type};

use super::column_types::output_type;
use super::overloads::{Parameter, choose};
use super::precedence::{compares_rows, without_implicit_casts};

pub(super) fn normalize(tree: &mut Tree, catalog: &Catalog) {
    for pass in [restore_in_list, simplify_cast, absorb_negation, expand, cast_operands] {
        rewrite(tree, pass);
    }
    rewrite(tree, |tree, node| cast_routine_arguments(tree, node, catalog));
    rewrite(tree, |tree, node| cast_sort_keys(tree, node));
}

/// Replaces each node for which `pass` returns another. Also visits the nodes that the pass adds.
pub(super) fn rewrite(tree: &mut Tree, pass: impl Fn(&mut Tree, Node) -> Option<Node>) {
    let mut next = 0;
    while let Some(node) = tree.nodes.get(next).cloned() {
        if let Some(replacement) = pass(tree, node) {
            tree.nodes[next] = replacement;
        }
        next += 1;
    }
}

/// Whether an expression refers to a column of one of the range entries that `counts` selects, outside subqueries.
pub(super) fn has_columns(tree: &Tree, id: NodeId, counts: &dyn Fn(RangeId) -> bool) -> bool {
    match tree[id].kind {
        NodeKind::Column(ColumnRef { range, .. }) | NodeKind::WholeRow(range) | NodeKind::SystemColumn(range, _) => {
            counts(range)
        }
        _ => level(|| tree[id].args.iter().any(|arg| has_columns(tree, *arg, counts))),
    }
}

/// Recognizes the printed form of `varchar IN (…)`, so that it prints the same after a dump and restore. PostgreSQL moves
/// the cast to the elements instead.
fn restore_in_list(tree: &mut Tree, mut node: Node) -> Option<Node> {
    let (NodeKind::Any(_) | NodeKind::All(_)) = node.kind else { return None };
    let cast = &tree[node.args[1]];
    if cast.kind != NodeKind::Cast || cast.ty.declared() != PgType::TextArray {
        return None;
    }

    let array = &tree[cast.args[0]];
    let elements = uncast_all(tree, &array.args);
    let is_varchar = !elements.is_empty() && elements.iter().all(|id| tree[*id].ty.base == PgType::Varchar);
    if array.kind != NodeKind::Array || !is_varchar {
        return None;
    }

    let array = tree.add(NodeKind::Array, elements, PgType::VarcharArray);
    node.args[1] = tree.add(NodeKind::ImplicitCast, vec![array], PgType::TextArray);
    Some(node)
}

fn simplify_cast(tree: &mut Tree, node: Node) -> Option<Node> {
    let NodeKind::Cast = node.kind else { return None };
    let mut operand = tree[without_implicit_casts(tree, node.args[0])].clone();

    if operand.kind == NodeKind::Array
        && node.ty.domain.is_none()
        && let Some(element) = node.ty.base.element()
    {
        for arg in &mut operand.args {
            let base = if tree[*arg].ty.is_nested_in_arrays() { node.ty.base } else { element };
            *arg = tree.add(NodeKind::Cast, vec![*arg], Type::new(base, node.ty.typmod));
        }
        return Some(Node { ty: node.ty, ..operand });
    }

    // A constant is stored before its type modifier is applied.
    let applies_modifier = matches!(operand.kind, NodeKind::Constant(_)) && node.ty.typmod >= 0;
    (operand.ty == node.ty && !applies_modifier && operand.kind != NodeKind::Row).then_some(operand)
}

/// `NOT BETWEEN SYMMETRIC` and `IS NOT DISTINCT FROM NULL` are stored as a NOT of the positive form.
fn absorb_negation(tree: &mut Tree, node: Node) -> Option<Node> {
    let NodeKind::Not = node.kind else { return None };
    let operand = &tree[node.args[0]];

    let (kind, args) = match operand.kind {
        NodeKind::Between { is_negated, is_symmetric: true } => {
            (NodeKind::Between { is_negated: !is_negated, is_symmetric: true }, operand.args.clone())
        }
        NodeKind::Distinct if is_null_test(tree, operand) => (NodeKind::Is(Test::Null), vec![operand.args[0]]),
        _ => return None,
    };
    Some(Node { kind, args, ..node })
}

/// Whether IS DISTINCT FROM compares a scalar with a bare NULL.
fn is_null_test(tree: &Tree, distinct: &Node) -> bool {
    let [value, other] = [0, 1].map(|side| &tree[distinct.args[side]]);
    other.kind == NodeKind::Constant(Constant::Null) && other.ty.base == PgType::Unknown && !value.ty.base.is_row()
}

fn expand(tree: &mut Tree, mut node: Node) -> Option<Node> {
    let expanded = match &node.kind {
        NodeKind::Between { is_negated, is_symmetric } => between(tree, &node.args, *is_negated, *is_symmetric),
        NodeKind::InList { is_negated } => in_list(tree, &node.args, *is_negated)?,
        NodeKind::Operator { symbol, .. } if compares_rows(tree, &node) => {
            row_equality(tree, symbol, node.args[0], node.args[1])?
        }
        NodeKind::Distinct if is_null_test(tree, &node) => {
            tree.add(NodeKind::IsNot(Test::Null), vec![node.args[0]], PgType::Bool)
        }
        NodeKind::Distinct if compares_rows(tree, &node) => {
            let tests = field_tests(tree, &NodeKind::Distinct, node.args[0], node.args[1]);
            chain(tree, &NodeKind::Or, tests)?
        }
        &NodeKind::Case { has_operand, has_else: false } => {
            node.args.push(tree.add(NodeKind::Constant(Constant::Null), Vec::new(), node.ty.base));
            return Some(Node { kind: NodeKind::Case { has_operand, has_else: true }, ..node });
        }
        _ => return None,
    };
    Some(tree[expanded].clone())
}

fn between(tree: &mut Tree, args: &[NodeId], is_negated: bool, is_symmetric: bool) -> NodeId {
    let (symbols, inner, outer) = match is_negated {
        true => (["<", ">"], NodeKind::Or, NodeKind::And),
        false => ([">=", "<="], NodeKind::And, NodeKind::Or),
    };
    let mut within = |bounds: [NodeId; 2]| {
        let tests = [0, 1].map(|end| tree.add(operator(symbols[end]), vec![args[0], bounds[end]], PgType::Bool));
        tree.add(inner.clone(), tests.into(), PgType::Bool)
    };

    let ascending = within([args[1], args[2]]);
    if !is_symmetric {
        return ascending;
    }
    let descending = within([args[2], args[1]]);
    tree.add(outer, vec![ascending, descending], PgType::Bool)
}

/// Two or more entries without columns become an array. The others are compared one by one.
fn in_list(tree: &mut Tree, args: &[NodeId], is_negated: bool) -> Option<NodeId> {
    let (symbol, connective) = if is_negated { ("<>", NodeKind::And) } else { ("=", NodeKind::Or) };
    let args = uncast_all(tree, args);
    let (value, mut entries) = (args[0], args[1..].to_vec());
    let mut tests = Vec::new();

    let (variable, fixed): (Vec<NodeId>, Vec<NodeId>) =
        entries.iter().partition(|id| has_columns(tree, **id, &|_| true));
    if fixed.len() > 1
        && let Ok(element) = common_type([&value].into_iter().chain(&fixed).map(|id| tree[*id].ty.base))
        && let Some(array) = element.array().filter(|_| element != PgType::Record && !element.is_geometric())
    {
        let elements = fixed.into_iter().map(|id| cast_to(tree, id, element)).collect();
        let array = tree.add(NodeKind::Array, elements, array);
        let kind = if is_negated { NodeKind::All(symbol.to_owned()) } else { NodeKind::Any(symbol.to_owned()) };
        tests.push(tree.add(kind, vec![value, array], PgType::Bool));
        entries = variable;
    }

    for entry in entries {
        let by_field = row_equality(tree, symbol, value, entry);
        tests.push(by_field.unwrap_or_else(|| tree.add(operator(symbol), vec![value, entry], PgType::Bool)));
    }
    chain(tree, &connective, tests)
}

/// Expands `=` or `<>` of two row constructors.
fn row_equality(tree: &mut Tree, symbol: &str, left: NodeId, right: NodeId) -> Option<NodeId> {
    // Nested rows compare as values, where NULLs are equal. On their own they would compare field by field.
    let is_row = |id: &NodeId| tree[*id].kind == NodeKind::Row;
    if ![left, right].iter().all(|id| is_row(id) && !tree[*id].args.iter().any(is_row)) {
        return None;
    }
    let connective = match symbol {
        "=" => NodeKind::And,
        "<>" => NodeKind::Or,
        _ => return None,
    };

    let tests = field_tests(tree, &operator(symbol), left, right);
    if tests.len() < 2 { tests.first().copied() } else { Some(tree.add(connective, tests, PgType::Bool)) }
}

fn field_tests(tree: &mut Tree, test: &NodeKind, left: NodeId, right: NodeId) -> Vec<NodeId> {
    let pairs = tree[left].args.clone().into_iter().zip(tree[right].args.clone());
    pairs.map(|(left, right)| tree.add(test.clone(), vec![left, right], PgType::Bool)).collect()
}

/// Connects tests pairwise from the left. A long list stays flat, or it would nest too deeply to be restored.
fn chain(tree: &mut Tree, connective: &NodeKind, tests: Vec<NodeId>) -> Option<NodeId> {
    const NESTED_MAX: usize = 32;

    if tests.len() > NESTED_MAX {
        return Some(tree.add(connective.clone(), tests, PgType::Bool));
    }
    tests.into_iter().reduce(|left, right| tree.add(connective.clone(), vec![left, right], PgType::Bool))
}

pub(super) fn operator(symbol: &str) -> NodeKind {
    NodeKind::Operator { symbol: symbol.to_owned(), extension: None }
}

fn cast_operands(tree: &mut Tree, mut node: Node) -> Option<Node> {
    let is_row_comparison = compares_rows(tree, &node);

    node.args = match &mut node.kind {
        NodeKind::Operator { symbol, .. } if is_row_comparison => cast_fields(tree, symbol, &node.args)?,
        NodeKind::Operator { symbol, extension: None } => cast_arguments(tree, symbol, &node.args)?,
        NodeKind::Distinct => cast_arguments(tree, "=", &node.args)?,
        NodeKind::SqlJson(construct) if matches!(construct.form, Form::Is(_)) => {
            (tree[node.args[0]].ty.base == PgType::Varchar).then(|| vec![cast_to(tree, node.args[0], PgType::Text)])?
        }
        NodeKind::Any(symbol) | NodeKind::All(symbol) => {
            let args = uncast_all(tree, &node.args);
            let [left, right] = operand_types(symbol, tree[args[0]].ty.base, tree[args[1]].ty.base.element()?)?;
            vec![cast_to(tree, args[0], left), cast_to(tree, args[1], right.array()?)]
        }
        NodeKind::Subquery(SubqueryKind::Any(symbol) | SubqueryKind::All(symbol), query) => {
            let value = without_implicit_casts(tree, node.args[0]);
            let [left, _] = operand_types(symbol, tree[value].ty.base, output_type(tree, *query, 0)?.base)?;
            vec![cast_to(tree, value, left)]
        }
        NodeKind::Call(call) if !call.is_variadic && call.argument_names.is_empty() => match &call.callee {
            Callee::BuiltIn(name) if name == "nullif" => cast_arguments(tree, "=", &node.args)?,
            Callee::BuiltIn(name) if matches!(name.as_str(), "coalesce" | "greatest" | "least") => {
                let has_one_type = node.args.iter().all(|arg| tree[*arg].ty.domain == tree[node.args[0]].ty.domain);
                (!has_one_type).then(|| node.args.iter().map(|arg| cast_to(tree, *arg, node.ty.base)).collect())?
            }
            Callee::BuiltIn(name) => {
                let sorted = call.within_group.iter().map(|sort| sort.key);
                let mut args = cast_arguments(tree, name, &Vec::from_iter(node.args.iter().copied().chain(sorted)))?;
                for (sort, key) in call.within_group.iter_mut().zip(args.split_off(node.args.len())) {
                    sort.key = key;
                }
                call.is_variadic = pack_variadic(tree, name, &mut args).is_some();
                args
            }
            _ => return None,
        },
        _ => return None,
    };
    Some(node)
}

/// Shows the casts from domains to parameter types, and the array that a variadic parameter receives.
fn cast_routine_arguments(tree: &mut Tree, mut node: Node, catalog: &Catalog) -> Option<Node> {
    let NodeKind::Call(call) = &mut node.kind else { return None };
    let Callee::Routine(id) = call.callee else { return None };
    let routine = catalog.routine(id).filter(|_| call.argument_names.is_empty() && !call.is_variadic)?;

    for (position, parameter) in routine.inputs().enumerate().take(node.args.len()) {
        let given = tree[node.args[position]].ty.base;
        if parameter.mode == ParameterMode::Variadic && given.array() == Some(parameter.ty.pg_type()) {
            let elements = node.args.split_off(position);
            node.args.push(tree.add(NodeKind::Array, elements, parameter.ty.pg_type()));
            call.is_variadic = true;
        } else if given == parameter.ty.pg_type() {
            node.args[position] = cast_to(tree, node.args[position], given);
        }
    }
    Some(node)
}

/// An aggregate's sort key that repeats an argument sorts by that argument after its implicit cast.
fn cast_sort_keys(tree: &Tree, mut node: Node) -> Option<Node> {
    let NodeKind::Call(call) = &mut node.kind else { return None };
    for sort in &mut call.order_by {
        let repeated = node.args.iter().find(|arg| is_same(tree, without_implicit_casts(tree, **arg), sort.key));
        sort.key = repeated.copied().unwrap_or(sort.key);
    }
    Some(node)
}

pub(super) fn is_same(tree: &Tree, one: NodeId, other: NodeId) -> bool {
    let (one, other) = (&tree[one], &tree[other]);
    (&one.kind, &one.ty, one.args.len()) == (&other.kind, &other.ty, other.args.len())
        && level(|| one.args.iter().zip(&other.args).all(|(one, other)| is_same(tree, *one, *other)))
}

fn cast_arguments(tree: &mut Tree, name: &str, args: &[NodeId]) -> Option<Vec<NodeId>> {
    let given = Vec::from_iter(uncast_all(tree, args).into_iter().map(|arg| tree[arg].ty.base));
    let parameters = choose(name, &given)?.parameters();

    let cast = |(&arg, parameter): (&NodeId, Parameter)| match parameter {
        Parameter::Exact(ty) => cast_to(tree, arg, ty),
        Parameter::Array | Parameter::Range | Parameter::Multirange => cast_to(tree, arg, tree[arg].ty.base),
        Parameter::NonArray | Parameter::Row => without_implicit_casts(tree, arg),
        Parameter::Any | Parameter::Enum => arg,
    };
    Some(args.iter().zip(parameters).map(cast).collect())
}

fn cast_fields(tree: &mut Tree, symbol: &str, rows: &[NodeId]) -> Option<Vec<NodeId>> {
    let [mut left, mut right] = [0, 1].map(|side| tree[rows[side]].args.clone());
    for (left, right) in left.iter_mut().zip(&mut right) {
        let cast = cast_arguments(tree, symbol, &[*left, *right])?;
        (*left, *right) = (cast[0], cast[1]);
    }
    Some([left, right].map(|fields| tree.add(NodeKind::Row, fields, PgType::Record)).into())
}

/// Collects the arguments of a typed variadic parameter in an array.
fn pack_variadic(tree: &mut Tree, name: &str, args: &mut Vec<NodeId>) -> Option<()> {
    let overload = choose(name, &Vec::from_iter(args.iter().map(|arg| tree[*arg].ty.base)))?;
    let Parameter::Exact(element) = overload.variadic? else { return None };

    let array = element.array()?;
    let elements = args.split_off(overload.fixed.len());
    args.push(tree.add(NodeKind::Array, elements, array));
    Some(())
}

fn operand_types(symbol: &str, left: PgType, right: PgType) -> Option<[PgType; 2]> {
    match choose(symbol, &[left, right])?.fixed[..] {
        [Parameter::Exact(left), Parameter::Exact(right)] => Some([left, right]),
        _ => None,
    }
}

pub(super) fn cast_to(tree: &mut Tree, id: NodeId, ty: PgType) -> NodeId {
    let id = without_implicit_casts(tree, id);
    match &tree[id].kind {
        _ if tree[id].ty.declared() == ty => id,
        constant @ NodeKind::Constant(_) if tree[id].ty.base == PgType::Unknown => {
            tree.add(constant.clone(), Vec::new(), ty)
        }
        _ => tree.add(NodeKind::ImplicitCast, vec![id], ty),
    }
}

fn uncast_all(tree: &Tree, ids: &[NodeId]) -> Vec<NodeId> {
    ids.iter().map(|id| without_implicit_casts(tree, *id)).collect()
}
