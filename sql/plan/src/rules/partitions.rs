//! `prune_partitions`: removes the partitions that cannot have rows for a query's conditions.
//!
//! Comparisons with constants remove a partition from the plan. Comparisons with parameters, stable functions and the
//! keys of index lookups stay with its scan, which tests them each time it starts.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{Comparison, Expr, KeyTest, Node, Op, PartitionLevel, Rel, Scan, SetKind, Traits};
use sql_error::stack::level;
use sql_types::{CastContext, PgType};

use super::Query;
use crate::logical::Context;
use crate::logical::conditions::rename;

pub(crate) fn rewrite(query: &mut Query<'_>) {
    visit(&mut query.rel, &[], query.context);
}

/// Whether an operator unites the tables of a hierarchy.
pub(super) fn is_hierarchy(rel: &Rel) -> bool {
    matches!(&rel.node, Node::SetOperation(set) if set.kind == SetKind::Union)
        && rel.inputs.iter().all(|input| member_scan(input, &mut Vec::new()).is_some())
}

/// Gives the scan of a partition the tests that follow from its conditions. REQUIRES: its access path is chosen.
pub(super) fn add_tests(scan: &mut Scan, conditions: &[Expr]) {
    let Some(membership) = &mut scan.membership else { return };
    if !Shortcut::PartitionPruning.is_enabled() {
        return;
    }

    // The executor knows that a scan depends on outer columns only through its index keys.
    let mut index_keys = Vec::new();
    scan.access.for_each_expr(&mut |key| index_keys.push(key));

    for level in &mut Arc::make_mut(membership).levels {
        let extractor = Extractor { level, index_keys: &index_keys };
        level.tests = conditions.iter().flat_map(|condition| extractor.tests(condition, true)).collect();
    }
}

/// `above` are the conditions of the filters directly above `rel`.
fn visit(rel: &mut Rel, above: &[&Expr], context: &Context) {
    let passed = match &rel.node {
        Node::Filter(own) => own.iter().chain(above.iter().copied()).collect(),
        Node::Barrier => above.to_vec(),
        _ => Vec::new(),
    };
    rel.inputs.iter_mut().for_each(|input| level(|| visit(input, &passed, context)));

    let Node::SetOperation(set) = &mut rel.node else { return };
    if set.kind != SetKind::Union {
        return;
    }
    for (input, sources) in std::mem::take(&mut rel.inputs).into_iter().zip(std::mem::take(&mut set.sources)) {
        let mut own = Vec::new();
        let is_pruned = member_scan(&input, &mut own).is_some_and(|scan| {
            let mut conditions = Vec::from_iter(above.iter().chain(&own).map(|condition| Expr::clone(condition)));
            rename(&mut conditions, |id| Some(sources[set.columns.iter().position(|own| *own == id)?]));
            is_pruned(scan.clone(), &conditions)
        });
        if !Shortcut::PartitionPruning.reached_if(is_pruned) {
            rel.inputs.push(input);
            set.sources.push(sources);
        }
    }

    match &set.sources[..] {
        [] => *rel = Rel::leaf(Node::Values(set.columns.clone(), Vec::new())),
        [sources] => {
            let renamed = set.columns.iter().zip(sources).filter(|(id, source)| id != source);
            let columns = renamed.map(|(id, source)| (*id, Expr::column(*source, context.ty(*source)))).collect();
            *rel = rel.inputs.remove(0).map(columns);
        }
        _ => {}
    }
}

/// The scan of a hierarchy's member that an input of a union consists of. Adds the conditions on its rows.
fn member_scan<'r>(mut rel: &'r Rel, conditions: &mut Vec<&'r Expr>) -> Option<&'r Scan> {
    loop {
        match &rel.node {
            Node::Scan(scan) => return scan.membership.is_some().then_some(scan),
            Node::Filter(own) => conditions.extend(own),
            Node::Map(_) | Node::Limit(..) => {}
            _ => return None,
        }
        rel = &rel.inputs[0];
    }
}

fn is_pruned(mut scan: Scan, conditions: &[Expr]) -> bool {
    sql_error::checkpoint::step();
    add_tests(&mut scan, conditions);
    scan.membership.is_some_and(|membership| membership.is_pruned(&|value| value.as_const().cloned()))
}

/// Derives tests of one partition key from conditions.
struct Extractor<'a> {
    level: &'a PartitionLevel,
    index_keys: &'a [&'a Expr],
}

impl Extractor<'_> {
    /// Tests that a row passes if the condition has this value for it.
    fn tests(&self, condition: &Expr, value: bool) -> Vec<KeyTest> {
        let of_part = |part: &Expr, value: bool| level(|| self.tests(part, value));
        match (&condition.op, &condition.args[..], value) {
            _ if let Some(key) = self.key(condition) => {
                vec![KeyTest::Compare(key, Comparison::Equal, Expr::boolean(value))]
            }
            (Op::And, parts, true) | (Op::Or, parts, false) => {
                parts.iter().flat_map(|part| of_part(part, value)).collect()
            }
            (Op::And | Op::Or, parts, _) => {
                let arms = Vec::from_iter(parts.iter().map(|part| of_part(part, value)));
                if arms.iter().any(Vec::is_empty) { Vec::new() } else { vec![KeyTest::Or(arms)] }
            }
            (Op::Not, [inner], _) => of_part(inner, !value),
            (Op::Is(wanted), [inner], true) => of_part(inner, *wanted),
            (Op::IsNull, [operand], _) => Vec::from_iter(self.key(operand).map(|key| KeyTest::IsNull(key, value))),
            (Op::In { .. }, [operand, array], true)
                if array.ty.base.element().is_some_and(|element| are_alike(operand.ty.base, element))
                    && self.is_known(array) =>
            {
                Vec::from_iter(self.key(operand).map(|key| KeyTest::In(key, array.clone())))
            }
            (Op::Compare(by), [left, right], _) if are_alike(left.ty.base, right.ty.base) => {
                let by = if value { *by } else { negated(*by) };
                Vec::from_iter(self.comparison(left, by, right).or_else(|| self.comparison(right, by.swapped(), left)))
            }
            _ => Vec::new(),
        }
    }

    fn comparison(&self, operand: &Expr, by: Comparison, value: &Expr) -> Option<KeyTest> {
        use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
        use PgType::{Date, Int2, Int4, Int8, Numeric, Timestamp, TimestampTz};
        if !self.is_known(value) {
            return None;
        }
        if let Some(key) = self.key(operand) {
            // Only equality of bytes says anything about the order of a collation.
            if by != Equal && self.level.map.order(key).is_some() && operand.as_ordered().is_none() {
                return None;
            }
            let test = |by| KeyTest::Compare(key, by, value.clone());
            return Some(if by == NotEqual {
                KeyTest::Or(vec![vec![test(Less)], vec![test(Greater)]])
            } else {
                test(by)
            });
        }

        // The key was cast to a finer type. The value is rounded to the key's type instead, and may then equal the key.
        let inner = cast_operand(operand)?;
        let keeps_order =
            matches!((inner.ty.base, operand.ty.base), (Int2 | Int4 | Int8, Numeric) | (Date, Timestamp | TimestampTz));
        let by = match by {
            Less | LessOrEqual => LessOrEqual,
            Greater | GreaterOrEqual => GreaterOrEqual,
            Equal => Equal,
            NotEqual => return None,
        };
        let rounded = Expr::new(Op::Cast(CastContext::Explicit), vec![value.clone()], inner.ty.base);
        self.key(inner).filter(|_| keeps_order).map(|key| KeyTest::Compare(key, by, rounded))
    }

    /// The key column that has the same value as an expression.
    fn key(&self, expr: &Expr) -> Option<usize> {
        if let Some((value, order)) = expr.as_ordered() {
            return self.key(value).filter(|key| self.level.map.order(*key) == Some(order));
        }
        let is_same = |form: &Expr| form == expr || (form.as_column().is_some() && form.op == expr.op);
        let found = self.level.keys.iter().find(|(_, form)| is_same(form)).map(|(key, _)| *key);
        found.or_else(|| {
            let inner = cast_operand(expr).filter(|inner| are_alike(inner.ty.base, expr.ty.base))?;
            level(|| self.key(inner))
        })
    }

    /// Whether a value can be computed when the scan starts.
    fn is_known(&self, value: &Expr) -> bool {
        !value.traits.has(Traits::VOLATILE | Traits::WAITS)
            && (!value.uses(|_| true) || self.index_keys.contains(&value))
    }
}

/// The operand of a cast that neither truncates nor rounds to a precision.
fn cast_operand(expr: &Expr) -> Option<&Expr> {
    expr.args.first().filter(|_| matches!(expr.op, Op::Cast(_)) && expr.ty.typmod < 0)
}

/// Whether values of two types compare and hash as if they had one type.
fn are_alike(left: PgType, right: PgType) -> bool {
    left == right
        || (left.is_integer() && right.is_integer())
        || [left, right].iter().all(|ty| matches!(ty, PgType::Text | PgType::Varchar))
}

fn negated(by: Comparison) -> Comparison {
    match by {
        Comparison::Equal => Comparison::NotEqual,
        Comparison::NotEqual => Comparison::Equal,
        Comparison::Less => Comparison::GreaterOrEqual,
        Comparison::LessOrEqual => Comparison::Greater,
        Comparison::Greater => Comparison::LessOrEqual,
        Comparison::GreaterOrEqual => Comparison::Less,
    }
}
