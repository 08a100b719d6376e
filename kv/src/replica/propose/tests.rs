//! Which commands share a log entry.

use super::*;
use crate::command::Trigger;

fn keep(proposals: &mut Proposals, command: Command, bytes: usize, term: u64) -> u64 {
    let waiter = Waiter { latches: None, lock_updates: Vec::new(), done: None };
    proposals.keep(command, bytes, term, waiter)
}

fn write(proposal: u64) -> Command {
    Command { proposal, lease_sequence: 7, ..Command::default() }
}

#[test]
fn only_small_writes_of_one_lease_and_term_share_an_entry() {
    let shares = |first, second, bytes, term| {
        let mut proposals = Proposals::default();
        keep(&mut proposals, first, 100, 1) == keep(&mut proposals, second, bytes, term)
    };
    let clear = |proposal| Command { trigger: Some(Trigger::Clear(Default::default())), ..write(proposal) };
    assert!(shares(write(1), write(2), 100, 1));
    assert!(!shares(write(1), Command { lease_sequence: 6, ..write(2) }, 100, 1), "lease_sequence");
    assert!(!shares(write(1), write(2), 100, 2));
    assert!(!shares(write(1), write(2), KEPT_COMMAND_BYTES, 1));
    assert!(!shares(clear(1), write(2), 100, 1));
    assert!(!shares(write(1), clear(2), 100, 1));
    let load = |proposal| Command { ingested: Some(Box::default()), ..write(proposal) };
    assert!(!shares(load(1), write(2), 100, 1) && !shares(write(1), load(2), 100, 1));
}

#[test]
fn nothing_joins_a_proposal_that_is_sealed_or_has_its_outcome() {
    let mut proposals = Proposals::default();
    assert_eq!([1, 2].map(|id| keep(&mut proposals, write(id), 100, 1)), [1, 1]);
    assert_eq!(proposals.seal(1).map(|(_, commands)| commands), Some(2));
    assert_eq!(keep(&mut proposals, write(3), 100, 1), 3);
    proposals.open.remove(&3);
    assert_eq!(keep(&mut proposals, write(4), 100, 1), 4);
    assert_eq!(proposals.seal(3), None);
}
