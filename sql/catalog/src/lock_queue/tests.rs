use super::*;
use crate::LockMode::{AccessExclusive, AccessShare, RowExclusive, Share};

fn list(entries: &[(u64, u32, LockMode)]) -> Vec<ExplicitLock> {
    let entry = |&(number, table, mode): &(u64, u32, LockMode)| ExplicitLock {
        table,
        mode,
        holder: TableLock { node: 1, incarnation: 1, number },
        is_fair: true,
        upgrades_share: false,
    };
    entries.iter().map(entry).collect()
}

fn holding(lock: TableUse) -> Holdings {
    Holdings { locks: LockSet([lock].into()), requests: BTreeSet::new() }
}

#[test]
fn a_holder_passes_the_whole_request_that_waits_for_it() {
    let queue = list(&[(1, 7, AccessExclusive), (1, 8, AccessExclusive)]);
    let wanted = LockSet([(8, AccessShare)].into());

    assert!(holding((7, AccessShare)).blockers(&queue, &wanted).is_empty());
    assert_eq!(holding((9, AccessShare)).blockers(&queue, &wanted).len(), 1);
}

#[test]
fn a_holder_stays_behind_requests_that_may_be_granted() {
    let queue = list(&[(1, 7, Share), (1, 8, Share), (2, 8, Share), (3, 8, AccessExclusive)]);
    let queue = holding((7, RowExclusive)).insert(&queue, &list(&[(4, 8, AccessExclusive)]));

    assert_eq!(Vec::from_iter(queue.iter().map(|entry| entry.holder.number)), [2, 4, 1, 1, 3]);
}
