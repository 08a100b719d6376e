//! Finds the parameters of a bound query whose values may decide its plan.

use std::collections::BTreeMap;

use sql_catalog::IndexDescriptor;
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::classes::ValueUse;
use super::conditions::Above;
use super::{ValueDependence, has_parameter, is_fixed, is_parametric};
use crate::tree::{Comparison, Expr, Node, Op, Rel, Scan};

/// Reading a smaller table costs less than planning again.
const TABLE_ROWS_MIN: u64 = 1_000;

/// A value in so many rows may need another plan than a rare one.
const COMMON_ROWS_MIN: f64 = 100.0;

/// A comparison of a scan's column with a value, or with any element of an array.
struct ColumnTest<'e> {
    position: usize,
    by: Comparison,
    value: &'e Expr,
}

impl ValueDependence {
    /// Adds the uses of parameters in one query. A query that `is_nested` may become part of a join.
    pub(crate) fn analyze(&mut self, rel: &Rel, is_nested: bool) {
        let mut is_joined = is_nested;
        let mut has_large_table = false;
        rel.walk(&mut |part| {
            is_joined |= matches!(part.node, Node::Join(..) | Node::Cte(..));
            has_large_table |= matches!(&part.node, Node::Scan(scan) if is_large(scan));
        });

        let (mut searches, mut has_choice) = (false, false);
        Above::speculative().for_each_scan(rel, &mut |scan, above| {
            let conditions = above.conditions(scan);
            if scan.table.all_indexes().any(|index| finds_one_row(scan, index, &conditions)) {
                return;
            }
            searches = true;

            let parts = Vec::from_iter(conditions.iter().flat_map(atoms));
            self.add_partial_indexes(scan, &parts);
            self.add_patterns(&parts);
            if (has_large_table || is_large(scan)) && (is_joined || !scan.table.indexes.is_empty()) {
                has_choice = true;
                self.add_estimates(scan, &parts, is_joined);
            }
        });

        rel.walk(&mut |part| searches |= matches!(part.node, Node::Cte(..)));
        rel.walk(&mut |part| match &part.node {
            Node::Filter(conditions) | Node::Join(_, conditions) if searches => {
                conditions.iter().for_each(|condition| self.add_switches(condition, false));
            }
            Node::Limit(counts, _) if has_choice => counts.iter().for_each(|count| self.add_size(count)),
            Node::Functions(calls, _) if has_choice => {
                let arguments = calls.iter().flat_map(|(_, call)| &call.args);
                arguments.filter(|argument| argument.ty.base.is_array()).for_each(|array| self.add_size(array));
            }
            _ => {}
        });
    }

    fn add(&mut self, used: ValueUse) {
        let values = used.values();
        if !values.iter().any(|value| has_parameter(value)) || !values.iter().all(|value| is_fixed(value)) {
            return;
        }

        for value in values {
            value.walk(&mut |part| {
                if let Op::Param(number) = part.op {
                    self.deciding.insert(number);
                }
            });
        }
        self.uses.push(used);
    }

    fn add_size(&mut self, value: &Expr) {
        self.add(ValueUse::Size(value.clone()));
    }

    /// Finds the values that choose between the parts of a condition, as in `$1 IS NULL OR a = $1`.
    fn add_switches(&mut self, expr: &Expr, is_optional: bool) {
        sql_error::checkpoint::step();
        if is_optional && is_parametric(expr) {
            return self.add(ValueUse::Switch(expr.clone()));
        }

        let chooses = match expr.op {
            Op::Or | Op::Not | Op::Case | Op::Coalesce | Op::Distinct | Op::Let => expr.uses(|_| true),
            Op::And => is_optional,
            _ => false,
        };
        expr.args.iter().for_each(|arg| level(|| self.add_switches(arg, chooses)));
    }

    /// Finds the values on which it depends whether a partial index has all wanted rows.
    fn add_partial_indexes(&mut self, scan: &Scan, conditions: &[&Expr]) {
        let predicates = scan.table.indexes.iter().filter_map(|index| scan.virtual_column(index.predicate?).next());
        for required in predicates.flat_map(atoms).filter(|part| part.op != Op::IsNull) {
            let mut constants = Vec::new();
            required.walk(&mut |part| match part.as_const() {
                Some(Datum::Array(array)) => constants.extend(array.values.iter().cloned()),
                constant => constants.extend(constant.cloned()),
            });

            let columns = required.columns();
            let related = conditions.iter().filter(|condition| condition.uses(|id| columns.contains(&id)));
            for value in related.flat_map(|condition| &condition.args) {
                self.add(match value.ty.base {
                    PgType::Bool => ValueUse::Switch(value.clone()),
                    _ => ValueUse::Rank(value.clone(), constants.clone()),
                });
            }
        }
    }

    /// Finds the patterns whose prefix may bound an index.
    fn add_patterns(&mut self, conditions: &[&Expr]) {
        for condition in conditions {
            if let (Op::Call(function), [_, pattern]) = (&condition.op, &condition.args[..])
                && matches!(function.name, "~~" | "~~*" | "~" | "^@" | "starts_with")
            {
                self.add_size(pattern);
            }
        }
    }

    /// Finds the values on which the estimated rows of a scan depend.
    fn add_estimates(&mut self, scan: &Scan, conditions: &[&Expr], is_joined: bool) {
        let table = &scan.table;
        let mut by_column = BTreeMap::<usize, Vec<_>>::new();
        for condition in conditions {
            if let (Op::In { .. }, [_, array]) = (&condition.op, &condition.args[..])
                && array.op != Op::Array
            {
                self.add_size(array);
            }
            if let Some(ColumnTest { position, by, value }) =
                column_test(scan, condition).filter(|test| is_fixed(test.value))
            {
                by_column.entry(position).or_default().push((by, value.clone()));
            }
        }

        let Some(statistics) = &scan.statistics else {
            // Only its partitions may have statistics, so all ranges are in one class.
            let tests = by_column.into_values().flatten().filter(|_| table.is_partitioned());
            for (_, bound) in tests.filter(|(by, _)| !matches!(by, Comparison::Equal | Comparison::NotEqual)) {
                self.add(ValueUse::Switch(bound));
            }
            return;
        };
        for (position, tests) in by_column {
            let column = &table.columns[position];
            let is_indexed =
                table.all_indexes().flat_map(|index| &index.columns).any(|part| part.column_id == column.id);
            let most_common = statistics.column(column).and_then(|column| column.common_fractions.first());
            let varies = most_common.is_some_and(|fraction| fraction * statistics.rows as f64 >= COMMON_ROWS_MIN)
                || tests.iter().any(|(by, _)| !matches!(by, Comparison::Equal | Comparison::NotEqual));

            if varies && (is_indexed || is_joined) {
                self.add(ValueUse::Rows { table: table.clone(), statistics: statistics.clone(), position, tests });
            }
        }
    }
}

/// Whether a table is known to be large. A partitioned one is assumed to be.
fn is_large(scan: &Scan) -> bool {
    scan.statistics.as_ref().map_or(scan.table.is_partitioned(), |statistics| statistics.rows >= TABLE_ROWS_MIN)
}

/// Whether conditions fix all columns of a unique index.
fn finds_one_row(scan: &Scan, index: &IndexDescriptor, conditions: &[Expr]) -> bool {
    let is_given = |column_id: u32| {
        let equalities = conditions.iter().filter(|condition| condition.op == Op::Compare(Comparison::Equal));
        equalities
            .filter_map(|condition| column_test(scan, condition))
            .any(|test| scan.table.columns[test.position].id == column_id)
    };
    (index.index_id == scan.table.primary.index_id || index.has_unique_keys())
        && index.predicate.is_none()
        && index.declared_columns().iter().all(|part| is_given(part.column_id))
}

/// The operands of a condition's AND, OR and NOT.
fn atoms(condition: &Expr) -> Vec<&Expr> {
    let (mut found, mut pending) = (Vec::new(), vec![condition]);
    while let Some(next) = pending.pop() {
        if matches!(next.op, Op::And | Op::Or | Op::Not) { pending.extend(&next.args) } else { found.push(next) }
    }
    found
}

fn column_test<'e>(scan: &Scan, condition: &'e Expr) -> Option<ColumnTest<'e>> {
    let test = |operand: &Expr, by, value: &'e Expr| {
        let operand = operand.as_ordered().map_or(operand, |(inner, _)| inner);
        let value = value.as_ordered().map_or(value, |(inner, _)| inner);
        let is_it = |id| {
            scan.is_column(id, operand) || (matches!(operand.op, Op::Cast(_)) && scan.is_column(id, &operand.args[0]))
        };
        let position = scan.table.columns.iter().position(|column| is_it(column.id))?;

        let category = value.ty.base.element().unwrap_or(value.ty.base).category();
        (scan.table.columns[position].ty.category() == category && !value.uses(|_| true)).then_some(ColumnTest {
            position,
            by,
            value,
        })
    };

    match (&condition.op, &condition.args[..]) {
        (Op::Compare(by) | Op::CompareRows(by), [left, right, ..]) => {
            test(left, *by, right).or_else(|| test(right, by.swapped(), left))
        }
        (Op::In { .. }, [operand, array]) => test(operand, Comparison::Equal, array),
        _ => None,
    }
}
