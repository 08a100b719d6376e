//! Checks the streams of the slots against the history of the writers.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::checker::Verdict;
use crate::history::{Event, History, Kind};
use crate::workload::clients::FINAL_READ;

/// A rule that is broken, and how.
type Fault = (&'static str, String);

/// What one slot has shown so far.
#[derive(Default)]
struct Slot {
    /// The transactions that had committed right after its creation.
    before: Option<BTreeSet<u64>>,
    /// The transactions that were acknowledged before the first attempt to create it.
    too_old: BTreeSet<u64>,
    /// The transactions of the reads that may have moved it, and of the last read. Any other read must be repeated.
    seen: BTreeSet<u64>,
    confirmed: u64,
    is_read_to_end: bool,
}

/// What all slots must agree on.
#[derive(Default)]
struct Log {
    /// The messages of each transaction.
    transactions: BTreeMap<u64, Vec<Value>>,
    /// For each counter, its values by LSN.
    counters: BTreeMap<u64, BTreeMap<u64, u64>>,
}

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let (mut slots, mut log) = (BTreeMap::<u64, Slot>::new(), Log::default());
    let mut acknowledged = BTreeSet::new();
    let mut tables = BTreeMap::new();

    for event in history.events() {
        let number = event.value["slot"].as_u64();
        let slot = number.map(|number| {
            slots.entry(number).or_insert_with(|| Slot { too_old: acknowledged.clone(), ..Slot::default() })
        });
        match (event.kind, event.f.as_str(), slot) {
            (Kind::Ok, "write", _) => acknowledged.extend(event.value["token"].as_u64()),
            (Kind::Ok, "create", Some(slot)) => slot.before = Some(numbers(&event.value["committed"])),
            (Kind::Ok, _, Some(slot)) => {
                if let Err((name, explanation)) = slot.read(event, &mut log) {
                    verdict.found(name, explanation, vec![event.index]);
                }
            }
            (Kind::Ok, f, None) => _ = tables.insert(f, numbers(&event.value)),
            _ => {}
        }
    }

    let (Some(committed), Some(later)) = (tables.get(FINAL_READ), tables.get("later-read")) else {
        return verdict.cannot_tell("the table was not read after the streams");
    };
    let faults = slots.iter().filter_map(|(number, slot)| slot.check_complete(*number, committed).err());
    for (name, explanation) in faults.chain(log.check(later).err()) {
        verdict.found(name, explanation, Vec::new());
    }
    if log.transactions.is_empty() {
        verdict.cannot_tell("no slot ever showed a change");
    }
    if slots.values().any(|slot| !slot.is_read_to_end) {
        verdict.cannot_tell("a slot could not be read in the end");
    }
}

impl Slot {
    fn read(&mut self, event: &Event, log: &mut Log) -> Result<(), Fault> {
        self.is_read_to_end |= event.f == "last-read";
        let messages = event.value["messages"].as_array().map_or(&[][..], Vec::as_slice);
        let positions = Vec::from_iter(messages.iter().filter(|message| message[1] != "B").map(lsn));
        if !positions.is_sorted_by(|earlier, later| earlier < later) {
            return Err(("lsn_is_stable", format!("the positions do not rise: {positions:?}")));
        }
        if positions.first().is_some_and(|first| *first < self.confirmed) {
            return Err(("slot_has_one_reader", format!("changes below {} were sent again", self.confirmed)));
        }

        for transaction in messages.split_inclusive(|message| message[1] == "C") {
            // Transactions with equal timestamps arrive as one.
            let changes = Vec::from_iter(transaction.iter().filter(|message| message[2].is_string()).cloned());
            for changes in changes.chunks(5) {
                let token = log.add(changes)?;
                if self.too_old.contains(&token) {
                    return Err(("slot_starts_at_snapshot", format!("{token} is older than its slot")));
                }
                if event.f != "read" {
                    self.seen.insert(token);
                }
            }
        }

        if event.value["is_confirmed"] == true {
            self.confirmed = positions.last().copied().unwrap_or(self.confirmed);
        }
        Ok(())
    }

    fn check_complete(&self, number: u64, committed: &BTreeSet<u64>) -> Result<(), Fault> {
        let Some(before) = self.before.as_ref().filter(|_| self.is_read_to_end) else { return Ok(()) };
        let missing = Vec::from_iter(committed.difference(before).filter(|token| !self.seen.contains(token)));
        if missing.is_empty() {
            return Ok(());
        }
        Err((
            "resolved_is_final",
            format!("{missing:?} committed after the creation of slot {number}, which lacks them"),
        ))
    }
}

impl Log {
    /// Checks the changes of one transaction, and returns its token.
    fn add(&mut self, changes: &[Value]) -> Result<u64, Fault> {
        let token = changes.get(1).and_then(|change| change[3][1].as_u64()).unwrap_or(u64::MAX);
        let shape = Value::from_iter(changes.iter().skip(1).map(|change| json!([change[1], change[3]])));
        let expected = json!([["I", [0, token]], ["I", [1, token]], ["I", [2, token]], ["D", [0, token]]]);
        if shape != expected || changes[0][2] != "change_counters" {
            return Err(("change_commits_with_row", format!("no transaction did this: {}", json!(changes))));
        }

        let known = self.transactions.entry(token).or_insert_with(|| changes.to_vec());
        if known != changes {
            return Err(("lsn_is_stable", format!("{token} was {}, and then {}", json!(known), json!(changes))));
        }
        let [id, value] = [0, 1].map(|column| changes[0][3][column].as_u64().unwrap_or(u64::MAX));
        self.counters.entry(id).or_default().insert(lsn(&changes[0]), value);
        Ok(token)
    }

    fn check(&self, committed: &BTreeSet<u64>) -> Result<(), Fault> {
        if let Some(token) = self.transactions.keys().find(|token| !committed.contains(token)) {
            return Err(("change_commits_with_row", format!("{token} was sent, but never committed")));
        }
        let is_ordered = |values: &BTreeMap<u64, u64>| values.values().is_sorted_by(|earlier, later| earlier < later);
        match self.counters.iter().find(|(_, values)| !is_ordered(values)) {
            Some((id, values)) => Err(("resolved_is_final", format!("counter {id} is out of order: {values:?}"))),
            None => Ok(()),
        }
    }
}

fn lsn(message: &Value) -> u64 {
    message[0].as_u64().unwrap_or(0)
}

fn numbers(values: &Value) -> BTreeSet<u64> {
    values.as_array().into_iter().flatten().filter_map(Value::as_u64).collect()
}
