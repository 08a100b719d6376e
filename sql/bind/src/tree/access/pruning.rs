//! Decides whether a partition can hold rows that satisfy a scan's conditions.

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
            .any(|level| !level.may_pass(&level.tests, vec![ValueRange::ALL; level.map.columns().len()], value_of))
    }
}

impl PartitionLevel {
    /// Each disjunction is checked by itself, so the time is linear in the size of the condition.
    fn may_pass(
        &self,
        tests: &[KeyTest],
        mut ranges: Vec<ValueRange>,
        value_of: &dyn Fn(&Expr) -> Option<Datum>,
    ) -> bool {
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
                KeyTest::IsNull(key, is_null) => ranges[*key].require_null(*is_null),
                _ => {}
            }
        }

        let may_equal = |key: usize, value: &Datum| {
            let mut ranges = ranges.clone();
            ranges[key].require(&columns[key], value, |order| order.is_eq());
            self.map.may_hold(self.partition, &ranges)
        };
        self.map.may_hold(self.partition, &ranges)
            && tests.iter().all(|test| match test {
                KeyTest::In(key, array) => {
                    keyed(*key, array).is_none_or(|array| array.elements().iter().any(|value| may_equal(*key, value)))
                }
                KeyTest::Or(arms) => arms.iter().any(|arm| level(|| self.may_pass(arm, ranges.clone(), value_of))),
                KeyTest::Compare(..) | KeyTest::IsNull(..) => true,
            })
    }
}
