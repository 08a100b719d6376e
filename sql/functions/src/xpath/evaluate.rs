//! Evaluates operators and location paths.

use std::collections::BTreeSet;

use sql_error::checkpoint;
use sql_error::stack::level;
use sql_types::special::xml::{Document, NodeKind};

use super::syntax::{Axis, Expr, NodeTest, Step};
use super::value::{Focus, Value};
use super::{Result, library};

pub(super) fn evaluate(expr: &Expr<'_>, focus: Focus<'_>) -> Result<Value> {
    checkpoint::step();
    level(|| match expr {
        Expr::Root => Ok(Value::Nodes(vec![0])),
        Expr::Current => Ok(Value::Nodes(vec![focus.node])),
        Expr::Number(number) => Ok(Value::Number(*number)),
        Expr::Text(text) => {
            checkpoint::allocate(text.len());
            Ok(Value::Text((*text).to_owned()))
        }
        Expr::Call(name, args) => {
            let args = args.iter().map(|arg| evaluate(arg, focus)).collect::<Result<Vec<_>>>()?;
            library::call(name, &args, focus)
        }
        Expr::Chain(first, others) => {
            others.iter().try_fold(evaluate(first, focus)?, |left, (symbol, right)| apply(&left, symbol, right, focus))
        }
        Expr::Path(start, predicates, steps) => {
            let nodes = filter(evaluate(start, focus)?.nodes()?.to_vec(), predicates, focus.document)?;
            steps.iter().try_fold(nodes, |nodes, step| follow(&nodes, step, focus.document)).map(Value::Nodes)
        }
    })
}

fn apply(left: &Value, symbol: &str, right: &Expr<'_>, focus: Focus<'_>) -> Result<Value> {
    let right = || evaluate(right, focus);
    let number = |value: &Value| value.number(focus.document);
    Ok(match symbol {
        "or" => Value::Boolean(left.boolean() || right()?.boolean()),
        "and" => Value::Boolean(left.boolean() && right()?.boolean()),
        "+" => Value::Number(number(left) + number(&right()?)),
        "-" => Value::Number(number(left) - number(&right()?)),
        "*" => Value::Number(number(left) * number(&right()?)),
        "div" => Value::Number(number(left) / number(&right()?)),
        "mod" => Value::Number(number(left) % number(&right()?)),
        "|" => {
            let both = [left.nodes()?, right()?.nodes()?].concat();
            Value::Nodes(BTreeSet::from_iter(checkpoint::each(both.into_iter())).into_iter().collect())
        }
        _ => Value::Boolean(left.compare(symbol, &right()?, focus.document)),
    })
}

fn follow(nodes: &[usize], step: &Step<'_>, document: &Document<'_>) -> Result<Vec<usize>> {
    let mut reached = BTreeSet::new();
    for &id in checkpoint::each(nodes.iter()) {
        let mut candidates = along(step.axis, id, document);
        candidates.retain(|id| passes(&step.test, *id, document));
        reached.extend(checkpoint::each(filter(candidates, &step.predicates, document)?.into_iter()));
    }
    Ok(reached.into_iter().collect())
}

fn filter(mut nodes: Vec<usize>, predicates: &[Expr<'_>], document: &Document<'_>) -> Result<Vec<usize>> {
    for predicate in checkpoint::each(predicates.iter()) {
        let size = nodes.len();
        for (position, node) in (1..).zip(std::mem::take(&mut nodes)) {
            let holds = match evaluate(predicate, Focus { document, node, position, size })? {
                Value::Number(wanted) => wanted == position as f64,
                other => other.boolean(),
            };
            nodes.extend(holds.then_some(node));
        }
    }
    Ok(nodes)
}

/// The nodes on an axis, nearest first.
fn along(axis: Axis, id: usize, document: &Document<'_>) -> Vec<usize> {
    let nodes = &document.nodes;
    let node = &nodes[id];
    let siblings = node.parent.filter(|_| !node.is_in_tag()).into_iter().flat_map(|parent| document.contents(parent));

    let mut found: Vec<usize> = match axis {
        Axis::Attribute => return document.contents(id).filter(|at| nodes[*at].kind == NodeKind::Attribute).collect(),
        Axis::Ancestor { or_self } => document.lineage(id).skip(usize::from(!or_self)).collect(),
        Axis::Child => document.contents(id).collect(),
        Axis::Descendant { or_self } => (id + usize::from(!or_self)..node.end).collect(),
        Axis::Following => (node.end..nodes.len()).collect(),
        Axis::FollowingSibling => siblings.filter(|at| *at > id).collect(),
        Axis::Itself => vec![id],
        Axis::Parent => node.parent.into_iter().collect(),
        Axis::Preceding => (0..id).filter(|at| nodes[*at].end <= id).collect(),
        Axis::PrecedingSibling => siblings.take_while(|at| *at < id).collect(),
    };
    checkpoint::allocate(size_of_val(found.as_slice()));
    found.retain(|at| *at == id || !nodes[*at].is_in_tag());
    if matches!(axis, Axis::Preceding | Axis::PrecedingSibling) {
        found.reverse();
    }
    found
}

fn passes(test: &NodeTest<'_>, id: usize, document: &Document<'_>) -> bool {
    let node = &document.nodes[id];
    test.kind.is_none_or(|kind| kind == node.kind || (kind, node.kind) == (NodeKind::Text, NodeKind::Cdata))
        && test.local.is_none_or(|local| local == node.local)
        && test.namespace.is_none_or(|namespace| namespace == document.namespace(id))
}
