//! Collects the comparisons with constants and parameters that all rows of an operator satisfy.
//!
//! Two of them on one column may contradict each other. That gives a *gate*: a condition without columns, which cannot fail,
//! and which must hold for there to be any row.
//!
//! ```text
//!   a = $1 AND a > $2     ─▶  $1 > $2
//!   a IS NULL AND a = 1   ─▶  false
//! ```

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Comparison, Expr, JoinKind, Op, SetKind, SetOperation};
use sql_types::{PgType, compare_sql};

use super::order::{are_alike, plain_column};
use crate::logical::LogicalNode;

/// Further tests and gates, and longer lists, are ignored, since each is compared with all others.
const FACTS_MAX: usize = 32;

#[derive(Clone, Default)]
pub(crate) struct Facts {
    tests: Vec<(ColumnId, Test)>,
    pub gates: Vec<Expr>,
}

#[derive(Clone, PartialEq)]
enum Test {
    Compare(Comparison, Expr),
    In(Expr),
    IsNull(bool),
}

impl Facts {
    /// The facts about an operator that is not volatile.
    pub fn of(node: &LogicalNode, inputs: &[&Facts]) -> Facts {
        use LogicalNode::{Aggregate, Barrier, Filter, Join, Limit, Map, Sort, Unique, Window};
        match node {
            Filter { conditions } => inputs[0].clone().with(conditions),
            Join { kind: JoinKind::Inner | JoinKind::Semi, on } => {
                let mut facts = inputs[0].clone();
                inputs[1].tests.iter().for_each(|(id, test)| facts.add(*id, test.clone()));
                inputs[1].gates.iter().for_each(|gate| facts.add_gate(gate.clone()));
                facts.with(on)
            }
            Map { values } => {
                let mut facts = inputs[0].clone();
                let aliases = values.iter().filter_map(|(id, value)| Some((exact_column(value)?, *id)));
                aliases.for_each(|(source, alias)| facts.copy(source, alias));
                facts
            }
            Join { kind: JoinKind::Left | JoinKind::Anti, .. } => inputs[0].clone(),
            Barrier | Sort { .. } | Limit { .. } | Unique { .. } | Window(_) => inputs[0].clone(),
            Aggregate(groups) if groups.sets.is_none() && !groups.keys.is_empty() => inputs[0].clone(),
            LogicalNode::SetOperation(set) if set.kind == SetKind::Union => Facts::of_union(set, inputs),
            LogicalNode::Values { rows, .. } if rows.is_empty() => Facts::default().with(&[Expr::boolean(false)]),
            _ => Facts::default(),
        }
    }

    /// The gates that follow from pairs of these conditions.
    pub fn gates_of(conditions: &[Expr]) -> Vec<Expr> {
        if conditions.len() < 2 {
            return Vec::new();
        }
        let mut gates = Facts::default().with(conditions).gates;
        gates.retain(|gate| !conditions.contains(gate));
        gates
    }

    /// The facts about the rows that also satisfy these conditions.
    pub fn with(mut self, conditions: &[Expr]) -> Facts {
        for condition in conditions.iter().filter(|_| Shortcut::Simplification.is_enabled()) {
            self.add_condition(condition);
        }
        self
    }

    /// The constant or parameter that a column equals.
    pub fn value_of(&self, column: ColumnId) -> Option<&Expr> {
        self.tests.iter().find_map(|(id, test)| match test {
            Test::Compare(Comparison::Equal, value) if *id == column => Some(value),
            _ => None,
        })
    }

    fn of_union(set: &SetOperation, inputs: &[&Facts]) -> Facts {
        let mut facts = Facts::default();
        for (id, test) in inputs.iter().take(1).flat_map(|first| &first.tests) {
            let Some(at) = set.sources[0].iter().position(|source| source == id) else { continue };
            if inputs.iter().zip(&set.sources).all(|(input, sources)| input.has(sources[at], test)) {
                facts.add(set.columns[at], test.clone());
            }
        }

        if inputs.iter().all(|input| !input.gates.is_empty()) {
            let mut arms = Vec::from_iter(inputs.iter().map(|input| Expr::connect(Op::And, input.gates.clone())));
            arms.dedup();
            let is_small = arms.len() == 1 || (arms.len() <= FACTS_MAX && arms.iter().all(|arm| arm.op != Op::Or));
            facts.gates.extend(is_small.then(|| Expr::connect(Op::Or, arms)));
        }
        facts
    }

    fn add_condition(&mut self, condition: &Expr) -> Option<()> {
        let is_fixed = |value: &Expr| matches!(value.op, Op::Const(_) | Op::Param(_));
        match (&condition.op, &condition.args[..]) {
            (Op::Const(value), _) if value.as_bool() != Some(true) => self.add_gate(Expr::boolean(false)),
            (Op::IsNull, [key]) => self.add(exact_column(key)?, Test::IsNull(true)),
            (Op::Not, [Expr { op: Op::IsNull, args, .. }]) => self.add(exact_column(&args[0])?, Test::IsNull(false)),
            (Op::In { .. }, [key, list])
                if list.as_const()?.elements().len() <= FACTS_MAX
                    && are_alike(key.ty.base, list.ty.base.element()?) =>
            {
                self.add(exact_column(key)?, Test::In(list.clone()));
            }
            (Op::Compare(by), [one, other]) if is_exact(one.ty.base) && are_alike(one.ty.base, other.ty.base) => {
                match (is_fixed(one), is_fixed(other)) {
                    (true, true) => self.add_gate(compared(one, *by, other)?),
                    (false, true) => self.add(exact_column(one)?, Test::Compare(*by, other.clone())),
                    (true, false) => self.add(exact_column(other)?, Test::Compare(by.swapped(), one.clone())),
                    (false, false) if *by == Comparison::Equal => self.equate(exact_column(one)?, exact_column(other)?),
                    (false, false) => {}
                }
            }
            _ => {}
        }
        Some(())
    }

    fn equate(&mut self, one: ColumnId, other: ColumnId) {
        self.copy(one, other);
        self.copy(other, one);
        if self.has(one, &Test::IsNull(true)) {
            self.add_gate(Expr::boolean(false));
        }
    }

    fn tests_of(&self, column: ColumnId) -> impl Iterator<Item = &Test> {
        self.tests.iter().filter(move |(id, _)| *id == column).map(|(_, test)| test)
    }

    fn has(&self, column: ColumnId, test: &Test) -> bool {
        self.tests_of(column).any(|known| known == test)
    }

    fn copy(&mut self, from: ColumnId, to: ColumnId) {
        for test in Vec::from_iter(self.tests_of(from).cloned()) {
            self.add(to, test);
        }
    }

    fn add(&mut self, column: ColumnId, test: Test) {
        if self.tests.len() >= FACTS_MAX || self.has(column, &test) {
            return;
        }
        for gate in Vec::from_iter(self.tests_of(column).filter_map(|known| gate(known, &test))) {
            self.add_gate(gate);
        }
        self.tests.push((column, test));
    }

    fn add_gate(&mut self, gate: Expr) {
        if self.gates.len() < FACTS_MAX && !self.gates.contains(&gate) {
            self.gates.push(gate);
        }
    }
}

/// A condition that is necessary for a value to pass two different tests. `None` if none is known.
fn gate(one: &Test, other: &Test) -> Option<Expr> {
    use Test::{Compare, In, IsNull};
    match [one, other] {
        [IsNull(true), _] | [_, IsNull(true)] => Some(Expr::boolean(false)),
        [Compare(Comparison::Equal, value), Compare(by, bound)]
        | [Compare(by, bound), Compare(Comparison::Equal, value)] => compared(value, *by, bound),
        [In(list), Compare(by, bound)] | [Compare(by, bound), In(list)] => {
            let bound = bound.as_const()?;
            let passes = |value| compare_sql(value, bound).is_some_and(|order| by.holds(order));
            (!list.as_const()?.elements().iter().any(passes)).then(|| Expr::boolean(false))
        }
        _ => None,
    }
}

/// A comparison of constants or parameters. `None` if it is known to hold.
fn compared(one: &Expr, by: Comparison, other: &Expr) -> Option<Expr> {
    match one.as_const().zip(other.as_const()) {
        Some((one, other)) => {
            compare_sql(one, other).is_none_or(|order| !by.holds(order)).then(|| Expr::boolean(false))
        }
        None => Some(Expr::test(Op::Compare(by), vec![one.clone(), other.clone()])),
    }
}

/// Whether equal values of a type are identical. Under a collation, sort keys are compared instead of columns.
fn is_exact(ty: PgType) -> bool {
    use PgType::{Date, Text, Timestamp, TimestampTz, Uuid, Varchar};
    ty.is_integer() || matches!(ty, Text | Varchar | Uuid | Date | Timestamp | TimestampTz)
}

fn exact_column(value: &Expr) -> Option<ColumnId> {
    plain_column(value).filter(|_| is_exact(value.ty.base))
}
