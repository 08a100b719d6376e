//! The checks that all regional workloads share, on top of their own.

use serde_json::Value;

use super::mixed_clients::{ALTER, MOVE};
use super::variant::{TABLES, Variant};
use crate::checker::Verdict;
use crate::history::{Event, History, Kind, Process};

/// The operation that runs CHECK TABLE at the end.
pub(super) const CHECK_TABLE: &str = "check-read";

/// The operations that a workload's own checker does not know.
const ADDED: [&str; 3] = [MOVE, ALTER, CHECK_TABLE];

/// A valid history has so many acknowledged operations of the workload itself.
const OPERATIONS_MIN: usize = 40;

/// Among them, it has so many reads, and so many writes in each table.
const EACH_KIND_MIN: usize = 3;

/// SQLSTATE classes that neither a fault nor contention explains.
const BUG_CLASSES: [&str; 6] = ["0A", "21", "22", "23", "42", "XX"];

pub(super) fn check(variant: &dyn Variant, history: &History) -> Verdict {
    let mut verdict = variant.check_history(&without_added_operations(history));
    verdict.counts = history.counts();
    if let Some(shortfall) = shortfall(variant, history) {
        verdict.cannot_tell(shortfall);
    }

    let mut checked_tables = 0;
    for event in history.events() {
        if let Some(error) = &event.error
            && BUG_CLASSES.iter().any(|class| error.starts_with(class))
            && !variant.expected_errors().iter().any(|code| error.starts_with(code))
        {
            verdict.found("unexpected error", format!("{} {}: {error}", event.f, event.value), vec![event.index]);
        }
        if event.f == MOVE && event.value["rows"].as_u64().is_some_and(|rows| rows != 1) {
            verdict.found("wrong row count", format!("a move must update one row: {}", event.value), vec![event.index]);
        }
        if event.f == CHECK_TABLE && event.kind == Kind::Ok {
            checked_tables += 1;
            if let Some(problem) = event.value.get(0) {
                verdict.found("corrupt table", format!("CHECK TABLE found {problem}"), vec![event.index]);
            }
        }
    }

    if checked_tables < TABLES {
        verdict.cannot_tell(format!("CHECK TABLE succeeded on {checked_tables} of {TABLES} tables"));
    }
    verdict
}

/// Says what a history has too little of to prove anything.
pub(super) fn shortfall(variant: &dyn Variant, history: &History) -> Option<String> {
    let acknowledged = || history.events().iter().filter(|event| event.kind == Kind::Ok);
    let own = acknowledged().filter(|event| !ADDED.contains(&event.f.as_str()));
    let written = Vec::from_iter(own.map(|event| variant.written_tables(&event.f, &event.value)));

    let mut counts = vec![
        ("operations".to_owned(), written.len(), OPERATIONS_MIN),
        ("reads".to_owned(), written.iter().filter(|tables| tables.is_empty()).count(), EACH_KIND_MIN),
        ("row moves".to_owned(), acknowledged().filter(|event| event.f == MOVE).count(), 1),
    ];
    for table in 0..TABLES {
        let writes = written.iter().filter(|tables| tables.contains(&table)).count();
        counts.push((format!("writes to {}", variant.table(table)), writes, EACH_KIND_MIN));
    }

    let (what, count, least) = counts.into_iter().find(|(_, count, least)| count < least)?;
    Some(format!("too few {what} succeeded: {count} of {least}"))
}

/// Attributes the added operations to the nemesis, which checkers ignore. All events keep their indexes.
fn without_added_operations(history: &History) -> History {
    let mask = |event: &Event| {
        if ADDED.contains(&event.f.as_str()) {
            Event { process: Process::Nemesis, kind: Kind::Info, value: Value::Null, ..event.clone() }
        } else {
            event.clone()
        }
    };
    History::new(history.events().iter().map(mask).collect())
}
