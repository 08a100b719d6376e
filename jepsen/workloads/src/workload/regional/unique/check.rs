//! The checker of the uniqueness workload.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::writers::{MEMBERS, POSTS, TEAMS};
use crate::checker::Verdict;
use crate::history::{History, Kind, Operation};
use crate::workload::clients;

// The columns of a row that was read.
const TABLE: usize = 0;
const ID: usize = 1;
const TOKEN: usize = 2;
const PARENT: usize = 3;
const EMAIL: usize = 4;
const BADGE: usize = 5;

pub(super) fn check(history: &History) -> Verdict {
    let mut verdict = Verdict::on(history);
    clients::require_final_read(history, &mut verdict);

    let operations = history.operations();
    let writes = Writes::of(&operations);
    for read in operations.iter().filter(|operation| operation.outcome() == Kind::Ok && operation.invoked.is_read()) {
        for (name, explanation) in writes.anomalies(read) {
            verdict.found(name, explanation, vec![read.last_event().index]);
        }
    }
    verdict
}

/// What the writes of a history imply for its reads. Times are event indexes.
#[derive(Default)]
struct Writes {
    failed_tokens: BTreeSet<u64>,
    /// By member: when its creation was first acknowledged.
    created: BTreeMap<u64, u64>,
    /// By member: when the first removal began that may have succeeded.
    removed: BTreeMap<u64, u64>,
    index_built: Option<u64>,
}

impl Writes {
    fn of(operations: &[Operation<'_>]) -> Writes {
        let mut writes = Writes::default();
        for operation in operations {
            let value = &operation.invoked.value;
            if operation.outcome() == Kind::Fail {
                writes.failed_tokens.extend(value["token"].as_u64());
            } else if let Some(id) = value["removes"].as_u64() {
                writes.removed.entry(id).or_insert(operation.invoked.index);
            } else if let (Some(id), Some(at)) = (value["creates"].as_u64(), operation.acknowledged()) {
                writes.created.entry(id).and_modify(|first| *first = at.min(*first)).or_insert(at);
            } else if operation.invoked.f == "build" {
                writes.index_built = writes.index_built.or(operation.acknowledged());
            }
        }
        writes
    }

    fn anomalies(&self, read: &Operation<'_>) -> Vec<(&'static str, String)> {
        let (begun, answer) = (read.invoked.index, read.last_event());
        let values = |table, column| column_values(&answer.value, table, column);
        let mut found = Vec::new();

        let badge = self.index_built.is_some_and(|built| built < begun).then_some(("badge", BADGE));
        for (name, column) in [("id", ID), ("email", EMAIL)].into_iter().chain(badge) {
            let mut seen = BTreeSet::new();
            for value in values(MEMBERS, column).filter(|value| !seen.insert(*value)) {
                found.push(("unique value twice", format!("two members have the {name} {value}")));
            }
        }

        for (name, parent, child) in [("team", TEAMS, MEMBERS), ("member", MEMBERS, POSTS)] {
            let parents = BTreeSet::from_iter(values(parent, ID));
            for id in values(child, PARENT).filter(|id| !parents.contains(id)) {
                found.push(("orphan", format!("{name} {id} is referenced but missing")));
            }
        }

        let tokens = [TEAMS, MEMBERS, POSTS].into_iter().flat_map(|table| values(table, TOKEN));
        for token in tokens.filter(|token| self.failed_tokens.contains(token)) {
            found.push(("aborted read", format!("write {token} failed but is visible")));
        }

        let members = BTreeSet::from_iter(values(MEMBERS, ID));
        for (id, created) in &self.created {
            let is_asked = read.invoked.value.as_u64().is_none_or(|key| key == *id);
            let must_exist = *created < begun && self.removed.get(id).is_none_or(|removed| *removed > answer.index);
            if is_asked && must_exist && !members.contains(id) {
                found.push(("missing row", format!("member {id} was written at event {created} but is not found")));
            }
        }
        found
    }
}

/// The values of one column of one table, without NULLs.
fn column_values(rows: &Value, table: u64, column: usize) -> impl Iterator<Item = u64> {
    rows.as_array()
        .into_iter()
        .flatten()
        .filter(move |row| row[TABLE] == table)
        .filter_map(move |row| row[column].as_u64())
}
