//! Finds the conditions that hold for all rows which a bound query needs from a scan.

use std::collections::BTreeMap;

use sql_error::stack::level;
use sql_types::PgType;

use crate::tree::{ColumnId, Comparison, Expr, JoinKind, Node, Op, Rel, Scan, SetKind};

/// A WITH query is visited once for each reader, which would take exponential time in a long chain.
const CTE_LEVELS_MAX: usize = 2;

/// The facts that the operators above some operator establish.
#[derive(Clone, Default)]
pub(crate) struct Above<'r> {
    conjuncts: Vec<&'r Expr>,
    /// Pairs of columns with identical values, the outermost first.
    aliases: Vec<(ColumnId, ColumnId)>,
    /// Conditions pass all operators, whether or not they hold below them.
    is_speculative: bool,
    /// How many more levels of WITH queries they enter.
    cte_levels: usize,
}

impl<'r> Above<'r> {
    /// For finding the conditions that the planner might move to a scan.
    pub fn speculative() -> Self {
        Above { is_speculative: true, cte_levels: CTE_LEVELS_MAX, ..Above::default() }
    }

    /// Visits the scans of a query, but not those of its subqueries. Only a speculative visit enters WITH queries.
    pub fn for_each_scan(mut self, rel: &'r Rel, visit: &mut impl FnMut(&'r Scan, &Above<'r>)) {
        sql_error::checkpoint::step();
        match &rel.node {
            Node::Scan(scan) => return visit(scan, &self),
            Node::Cte(cte, columns) if let Some(query) = cte.query().filter(|_| self.cte_levels > 0) => {
                self.cte_levels -= 1;
                self.aliases.extend(columns.iter().copied().zip(cte.columns.iter().copied()));
                return level(|| self.for_each_scan(query, visit));
            }
            Node::Filter(conditions) | Node::Join(JoinKind::Inner, conditions) => self.add(conditions),
            Node::Map(values) if !values.iter().any(|(_, value)| value.is_volatile()) => {
                self.aliases.extend(values.iter().filter_map(|(id, value)| Some((*id, value.as_column()?))));
            }
            Node::Barrier | Node::Sort(..) | Node::Join(JoinKind::Left, _) => {}
            Node::SetOperation(set) if set.kind == SetKind::Union => {}
            Node::Aggregate(groups) if !groups.keys.is_empty() && groups.sets.is_none() => self.keep_comparisons(),
            _ if self.is_speculative => {}
            _ => self = Above::default(),
        }

        for (position, input) in rel.inputs.iter().enumerate() {
            let mut above = self.clone();
            match &rel.node {
                Node::Join(JoinKind::Left, on) if position == 1 => {
                    above.keep_comparisons();
                    above.add(on);
                }
                Node::SetOperation(set) => {
                    above.aliases.extend(set.columns.iter().copied().zip(set.sources[position].iter().copied()));
                }
                _ => {}
            }
            level(|| above.for_each_scan(input, visit));
        }
    }

    /// The conjuncts that use a scan's columns, in terms of those columns. Subqueries are not rewritten.
    pub fn conditions(&self, scan: &Scan) -> Vec<Expr> {
        let mut names = BTreeMap::new();
        let own = |names: &BTreeMap<_, _>, id| scan.position(id).map(|_| id).or_else(|| names.get(&id).copied());
        for (alias, source) in self.aliases.iter().rev() {
            if let (None, Some(id)) = (own(&names, *alias), own(&names, *source)) {
                names.insert(*alias, id);
            }
        }

        let relevant = self.conjuncts.iter().filter(|conjunct| conjunct.uses(|id| own(&names, id).is_some()));
        let mut conditions = Vec::from_iter(relevant.copied().cloned());
        rename(&mut conditions, |id| own(&names, id));
        conditions
    }

    /// Keeps the comparisons of a column with a value. They reject padded rows, and treat all rows of a group alike.
    fn keep_comparisons(&mut self) {
        let compares = |column: &Expr, value: &Expr| column.as_column().is_some() && !value.uses(|_| true);
        self.conjuncts.retain(|conjunct| match (&conjunct.op, &conjunct.args[..]) {
            _ if self.is_speculative => true,
            (Op::Compare(_), [left, right]) => compares(left, right) || compares(right, left),
            (Op::In { .. }, [operand, array]) => compares(operand, array),
            _ => false,
        });
    }

    fn add(&mut self, conditions: &'r [Expr]) {
        for condition in conditions {
            match (&condition.op, &condition.args[..]) {
                (Op::And, parts) => level(|| self.add(parts)),
                (Op::Compare(Comparison::Equal), [left, right])
                    if left.ty.base == right.ty.base
                        && has_exact_equality(left.ty.base)
                        && let Some((left, right)) = left.as_column().zip(right.as_column()) =>
                {
                    self.aliases.extend([(left, right), (right, left)]);
                }
                _ if condition.is_volatile() => {}
                _ => self.conjuncts.push(condition),
            }
        }
    }
}

/// Replaces the columns that have a new name, outside subqueries.
pub(crate) fn rename(exprs: &mut [Expr], new_name: impl Fn(ColumnId) -> Option<ColumnId>) {
    for expr in exprs {
        expr.walk_mut(&mut |part| {
            if let Some(id) = part.as_column().and_then(&new_name) {
                part.op = Op::Column(id);
            }
        });
    }
}

/// Whether no expression can tell equal values apart, as some can `1.0` and `1.00`.
fn has_exact_equality(ty: PgType) -> bool {
    ty.is_integer()
        || matches!(ty, PgType::Uuid | PgType::Text | PgType::Date | PgType::Timestamp | PgType::TimestampTz)
}
