//! Decides whether a partition can hold rows that satisfy a scan's conditions.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::Hierarchy;
use sql_catalog::partition_map::{PartitionMap, ValueRange};
use sql_error::stack::level;
use sql_types::Datum;

use crate::tree::{Comparison, Expr};

/// The place of a scanned table in the hierarchy that a statement names.
#[derive(Clone, Debug)]
pub struct Membership {
    /// The hierarchy.
    pub hierarchy: Arc<Hierarchy>,
    /// One for each partitioned table from the root down. Empty for inheritance.
    pub levels: Vec<PartitionLevel>,
}

/// The step from a partitioned table to the partition that contains the scanned table.
#[derive(Clone, Debug)]
pub struct PartitionLevel {
    /// The bounds of all partitions at this level.
    pub map: Arc<PartitionMap>,
    /// The partition's index in the map.
    pub partition: usize,
    /// The index of a key column, and its value over the scan's columns. An expression may have several forms.
    pub keys: Vec<(usize, Expr)>,
    /// Tests that every wanted row passes. The planner adds them.
    pub tests: Vec<KeyTest>,
}

/// A condition on the columns of a partition key, which are named by their indexes.
#[derive(Clone, Debug)]
pub enum KeyTest {
    /// A comparison with a value.
    Compare(usize, Comparison, Expr),
    /// IS NOT DISTINCT FROM a value.
    NotDistinct(usize, Expr),
    /// Equality with an element of an array.
    In(usize, Expr),
    /// IS NULL (`true`), or IS NOT NULL.
    IsNull(usize, bool),
    /// All tests in one of the lists hold.
    Or(Vec<Vec<KeyTest>>),
}

impl Membership {
    /// Whether the table cannot have a wanted row. Tests whose value is unknown are ignored.
    pub fn is_pruned(&self, value_of: &dyn Fn(&Expr) -> Option<Datum>) -> bool {
        self.levels
            .iter()
            .filter(|level| !level.tests.is_empty())
            .any(|level| level.passing(&level.tests, level.all_keys(), Some(level.partition), value_of).is_empty())
    }
}

impl PartitionLevel {
    /// The ascending indexes of all partitions at this level that may have a wanted row.
    pub(crate) fn select(&self, value_of: &dyn Fn(&Expr) -> Option<Datum>) -> Vec<usize> {
        self.passing(&self.tests, self.all_keys(), None, value_of)
    }

    fn all_keys(&self) -> Vec<ValueRange> {
        vec![ValueRange::ALL; self.map.columns().len()]
    }

    /// The partitions that pass some tests, among all or `only` one. Each disjunction is checked by itself, so the time
    /// is linear in the size of the condition.
    fn passing(
        &self,
        tests: &[KeyTest],
        mut ranges: Vec<ValueRange>,
        only: Option<usize>,
        value_of: &dyn Fn(&Expr) -> Option<Datum>,
    ) -> Vec<usize> {
        let columns = self.map.columns();
        let keyed = |key: usize, value: &Expr| match self.map.order(key) {
            Some(order) => order.key(&value_of(value)?, None).ok(),
            None => value_of(value),
        };
        for test in tests {
            match test {
                KeyTest::Compare(key, by, value) if let Some(value) = keyed(*key, value) => {
                    ranges[*key].require(&columns[*key], &value, |order| by.holds(order));
                }
                KeyTest::NotDistinct(key, value) => match keyed(*key, value) {
                    Some(Datum::Null) => ranges[*key].require_null(true),
                    Some(value) => ranges[*key].require(&columns[*key], &value, |order| order.is_eq()),
                    None => {}
                },
                KeyTest::IsNull(key, is_null) => ranges[*key].require_null(*is_null),
                _ => {}
            }
        }

        let holding = |ranges: &[ValueRange]| match only {
            Some(partition) => Vec::from_iter(self.map.may_hold(partition, ranges).then_some(partition)),
            None => self.map.select(ranges),
        };
        let equal_to = |key: usize, value: &Datum| {
            let mut ranges = ranges.clone();
            ranges[key].require(&columns[key], value, |order| order.is_eq());
            holding(&ranges)
        };
        let count = only.map_or(self.map.partitions().len(), |_| 1);

        let disjunctions = tests.iter().filter_map(|test| match test {
            KeyTest::In(key, array) => {
                Some(union(keyed(*key, array)?.elements().iter().map(|value| equal_to(*key, value)), count))
            }
            KeyTest::Or(arms) => {
                Some(union(arms.iter().map(|arm| level(|| self.passing(arm, ranges.clone(), only, value_of))), count))
            }
            KeyTest::Compare(..) | KeyTest::NotDistinct(..) | KeyTest::IsNull(..) => None,
        });
        disjunctions.reduce(|one, other| &one & &other).map_or_else(|| holding(&ranges), Vec::from_iter)
    }
}

impl KeyTest {
    /// Whether a predicate holds for any of its values.
    pub(crate) fn any_value(&self, holds: &impl Fn(&Expr) -> bool) -> bool {
        match self {
            KeyTest::Compare(.., value) | KeyTest::NotDistinct(_, value) | KeyTest::In(_, value) => holds(value),
            KeyTest::Or(arms) => arms.iter().flatten().any(|test| level(|| test.any_value(holds))),
            KeyTest::IsNull(..) => false,
        }
    }
}

/// Unites lists of partitions, until all `count` of them are found.
fn union(mut lists: impl Iterator<Item = Vec<usize>>, count: usize) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    while found.len() < count
        && let Some(list) = lists.next()
    {
        sql_error::checkpoint::step();
        found.extend(list);
    }
    found
}
