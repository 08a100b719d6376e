//! Batches against a model that applies one change at a time.

use std::collections::{BTreeMap, BTreeSet};

use sql_upstream::pgoutput::{Tuple, Value};

use super::{Batch, Rules};
use crate::change::{Command, RowChange, text_of};

/// Rows of a key, a value and a large value, by key.
type Rows = BTreeMap<Vec<u8>, Tuple>;

fn number(value: u64) -> Value {
    Value::Text(value.to_string().into())
}

fn key(tuple: &Tuple) -> Vec<u8> {
    text_of(&tuple[0]).unwrap().to_vec()
}

/// Applies a change unless it would violate a key. The second column is one if `is_unique`.
fn apply(rows: &mut Rows, change: &RowChange, is_unique: bool) -> bool {
    let mut changed = rows.clone();
    let old = if change.command == Command::Insert { Some(Vec::new()) } else { changed.remove(&key(change.before())) };
    let Some(old) = old else { return false };

    if change.command != Command::Delete {
        let value =
            |(column, new): (usize, &Value)| if *new == Value::Unchanged { old[column].clone() } else { new.clone() };
        let new: Tuple = change.new.iter().enumerate().map(value).collect();
        if (is_unique && changed.values().any(|other| other[1] == new[1])) || changed.insert(key(&new), new).is_some() {
            return false;
        }
    }
    *rows = changed;
    true
}

fn random_change(draw: &mut impl FnMut(u64) -> u64) -> RowChange {
    let old = vec![number(draw(5)), Value::Null, Value::Null];
    let mut new = vec![number(draw(5)), number(draw(6)), number(draw(100))];
    let command = [Command::Insert, Command::Delete, Command::Update, Command::Update][draw(4) as usize];
    if command == Command::Update && draw(2) == 0 {
        new[2] = Value::Unchanged;
    }
    match command {
        Command::Delete => RowChange { command, old: Some(old), new: Vec::new() },
        Command::Update if draw(4) == 0 => RowChange { command, old: Some(old), new },
        _ => RowChange { command, old: None, new },
    }
}

#[test]
fn statements_give_the_rows_of_single_changes() {
    let mut state = 1_u64;
    let mut draw = |bound: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % bound
    };

    for is_unique in [false, true] {
        let guarded = if is_unique { vec![1] } else { Vec::new() };
        let rules = Rules { key: Some(vec![0]), guarded, keeps_order: is_unique, may_merge: true };
        let (mut expected, mut actual) = (Rows::new(), Rows::new());
        for _ in 0..500 {
            let mut batch = Batch::new(rules.clone());
            for _ in 0..30 {
                let change = random_change(&mut draw);
                if apply(&mut expected, &change, is_unique) {
                    batch.push(change);
                }
            }

            for (_, changes) in batch.into_statements() {
                let keys = BTreeSet::from_iter(changes.iter().map(|change| key(change.before())));
                assert_eq!(keys.len(), changes.len(), "a statement meets a row twice");
                assert!(changes.iter().all(|change| apply(&mut actual, change, is_unique)), "{changes:?} conflict");
            }
            assert_eq!(actual, expected);
        }
    }
}

#[test]
fn updates_of_hot_rows_become_one_statement() {
    let mut batch = Batch::new(Rules { key: Some(vec![0]), guarded: Vec::new(), keeps_order: false, may_merge: true });
    for step in 0..100 {
        batch.push(RowChange { command: Command::Update, old: None, new: vec![number(step % 3), number(step)] });
    }
    assert_eq!(Vec::from_iter(batch.into_statements().iter().map(|(_, changes)| changes.len())), [3]);
}
