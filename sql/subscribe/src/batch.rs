//! Combines the changes of one table into few statements.
//!
//! ```text
//!   insert 1, update 2, update 1, delete 2, update 3, insert 2
//!
//!   round 0    UPDATE 2, 3    INSERT 1, with the values of its update
//!   round 1    DELETE 2
//!   round 2    INSERT 2
//! ```
//!
//! A change goes into the round after the last one that touched its key, so no statement meets a row twice.
//!
//! Knows nothing of types: two keys are the same if the publisher has printed them alike.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_upstream::pgoutput::{Tuple, Value};

use crate::change::{Command, RowChange};

/// How a table's changes may be combined. Columns are positions in its tuples.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// The columns that identify at most one row. Without them, each update and delete is a statement.
    pub key: Option<Vec<usize>>,
    /// The columns that other unique indexes depend on. An update that changes one is not merged.
    pub guarded: Vec<usize>,
    /// Changes of different rows must not overtake each other either.
    pub keeps_order: bool,
    /// An update may be merged into the row's previous change.
    pub may_merge: bool,
}

/// What the changes of one statement have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shape {
    pub command: Command,
    /// For an update, the columns that it leaves alone.
    pub unchanged: Vec<usize>,
}

/// The pending changes of one table.
pub(crate) struct Batch {
    rules: Rules,
    /// Each with its round.
    changes: Vec<(usize, RowChange)>,
    /// The last change of each key, and whether a row has that key afterwards.
    latest: BTreeMap<Key, (usize, bool)>,
}

type Key = Vec<Option<Bytes>>;

impl Batch {
    pub fn new(rules: Rules) -> Self {
        Batch { rules, changes: Vec::new(), latest: BTreeMap::new() }
    }

    pub fn push(&mut self, change: RowChange) {
        let Some(columns) = &self.rules.key else {
            let round = match self.changes.last() {
                Some((round, last)) if (last.command, change.command) == (Command::Insert, Command::Insert) => *round,
                Some((round, _)) => round + 1,
                None => 0,
            };
            return self.changes.push((round, change));
        };

        let before = key_of(columns, change.before(), change.before());
        let after = (change.command != Command::Delete).then(|| key_of(columns, &change.new, change.before()));
        if change.command == Command::Update
            && after.as_ref() == Some(&before)
            && let Some(&(earlier, true)) = self.latest.get(&before)
            && self.may_merge(&self.changes[earlier].1, &change)
        {
            let values = self.changes[earlier].1.new.iter_mut().zip(change.new);
            return values.filter(|(_, new)| *new != Value::Unchanged).for_each(|(value, new)| *value = new);
        }

        let touched = [&before].into_iter().chain(&after).filter_map(|key| self.latest.get(key));
        let mut round = touched.map(|(earlier, _)| self.changes[*earlier].0 + 1).max().unwrap_or(0);
        if let Some((last_round, last)) = self.changes.last().filter(|_| self.rules.keeps_order) {
            round = round.max(last_round + usize::from(self.shape(last) != self.shape(&change)));
        }

        self.latest.insert(before, (self.changes.len(), false));
        self.latest.extend(after.map(|key| (key, (self.changes.len(), true))));
        self.changes.push((round, change));
    }

    /// The changes of each statement, in order.
    pub fn into_statements(mut self) -> Vec<(Shape, Vec<RowChange>)> {
        let mut statements: BTreeMap<(usize, Shape), Vec<RowChange>> = BTreeMap::new();
        for (round, change) in std::mem::take(&mut self.changes) {
            statements.entry((round, self.shape(&change))).or_default().push(change);
        }
        statements.into_iter().map(|((_, shape), changes)| (shape, changes)).collect()
    }

    /// Merging must not change the earlier change's shape if that has fixed its place in the order.
    fn may_merge(&self, earlier: &RowChange, update: &RowChange) -> bool {
        let keeps = |column: usize| update.new[column] == Value::Unchanged || update.new[column] == earlier.new[column];
        let keeps_shape =
            || (0..update.new.len()).all(|column| earlier.new[column] != Value::Unchanged || keeps(column));
        self.rules.may_merge
            && self.rules.guarded.iter().all(|column| keeps(*column))
            && (!self.rules.keeps_order || keeps_shape())
    }

    fn shape(&self, change: &RowChange) -> Shape {
        let is_kept_key = |column: usize| {
            self.rules.key.as_ref().is_some_and(|key| key.contains(&column))
                && change.before()[column] == change.new[column]
        };
        let is_unchanged = |column: &usize| change.new[*column] == Value::Unchanged || is_kept_key(*column);
        let updated = if change.command == Command::Update { change.new.len() } else { 0 };
        Shape { command: change.command, unchanged: (0..updated).filter(is_unchanged).collect() }
    }
}

/// The key of a tuple, whose unchanged values are in `before`.
fn key_of(columns: &[usize], tuple: &Tuple, before: &Tuple) -> Key {
    let value = |column: &usize| match (&tuple[*column], &before[*column]) {
        (Value::Text(text), _) | (Value::Unchanged, Value::Text(text)) => Some(text.clone()),
        _ => None,
    };
    columns.iter().map(value).collect()
}
