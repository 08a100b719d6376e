//! The lock table by itself. How requests wait in it is told by the scripts of the replica.

use super::*;

fn txn(id: u128, write: u64) -> TxnMeta {
    TxnMeta { id: TxnId::from_random(id), write_timestamp: Timestamp::new(write, 0), ..TxnMeta::default() }
}

const LOCK: Holding = Holding { intent: false, replicated: LockStrength::None, unreplicated: LockStrength::Exclusive };
const INTENT: Holding = Holding { intent: true, unreplicated: LockStrength::None, ..LOCK };

fn write_of(table: &LockTable, id: u128) -> LockRequest {
    lock_of(table, id, LockStrength::Exclusive)
}

fn lock_of(table: &LockTable, id: u128, strength: LockStrength) -> LockRequest {
    let spans = vec![LockSpan { start: "k".into(), end: None, access: LockAccess::Lock(strength) }];
    table.arrive(Some(txn(id, 5)), spans)
}

fn read_of(table: &LockTable, at: u64) -> LockRequest {
    let read = Timestamp::new(at, 0);
    let access = LockAccess::Read { read, uncertainty_limit: read };
    table.arrive(None, vec![LockSpan { start: "a".into(), end: Some("z".into()), access }])
}

#[test]
fn lock_fifo() {
    let table = LockTable::default();
    table.acquire(&"k".into(), &txn(1, 5), LOCK, Timestamp::MIN);
    let (mut second, mut third) = (write_of(&table, 2), write_of(&table, 3));
    assert!(table.check(&mut third).expect("it is held").pushes);
    assert!(table.check(&mut second).expect("it is held").pushes, "who arrived earlier stands before");
    table.update(b"k", TxnId::from_random(1), true, Timestamp::MIN);
    assert!(table.still_blocked(&second, &"k".into()).is_none());
    let behind = table.still_blocked(&third, &"k".into()).expect("the second goes first");
    assert_eq!(behind.ahead.expect("a transaction is ahead").id, TxnId::from_random(2));
    table.leave(&mut second);
    assert!(table.check(&mut third).is_none());
    table.leave(&mut third);
    assert!(table.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_sent_again_keeps_its_place_and_age() {
    let table = LockTable::default();
    table.acquire(&"k".into(), &txn(1, 5), LOCK, Timestamp::MIN);
    let (mut first, mut later) = (write_of(&table, 2), write_of(&table, 3));
    table.check(&mut first);
    table.check(&mut later);

    tokio::time::advance(Duration::from_secs(10)).await;
    table.leave(&mut first);
    let mut again = write_of(&table, 2);
    assert!(table.check(&mut again).expect("it is held").pushes);
    assert_eq!(table.list(Timestamp::MIN, 9)[1].since, Duration::from_secs(10));

    table.give_up(&again, &"k".into());
    table.leave(&mut again);
    assert!(!table.check(&mut write_of(&table, 2)).expect("it is held").pushes);
    assert_eq!(table.list(Timestamp::MIN, 9)[2].since, Duration::ZERO);
}

#[test]
fn lock_exclusive() {
    let table = LockTable::default();
    table.acquire(&"k".into(), &txn(1, 5), LOCK, Timestamp::MIN);
    let mut own = write_of(&table, 1);
    assert!(table.check(&mut own).is_none(), "the holder does not wait for itself");
    let mut reader = read_of(&table, 9);
    assert!(table.check(&mut reader).is_none(), "an unreplicated lock is nothing to a reader");
    table.discover(&"k".into(), &txn(1, 5), INTENT, Timestamp::MIN);
    assert!(table.check(&mut reader).is_some(), "an intent below the read is");
    assert!(table.check(&mut read_of(&table, 4)).is_none(), "one above is not");
    table.update(b"k", TxnId::from_random(1), false, Timestamp::new(20, 0));
    assert!(table.still_blocked(&reader, &"k".into()).is_none(), "it was moved above the read");
}

#[test]
fn releasing_locks_leaves_intents() {
    let table = LockTable::default();
    table.acquire(&"a".into(), &txn(1, 5), LOCK, Timestamp::MIN);
    table.acquire(&"b".into(), &txn(1, 5), LOCK, Timestamp::MIN);
    table.discover(&"b".into(), &txn(1, 5), INTENT, Timestamp::MIN);
    table.release_unreplicated(b"", b"", TxnId::from_random(1));
    assert_eq!(table.list(Timestamp::MIN, 10).iter().map(|lock| &lock.key).collect::<Vec<_>>(), ["b"]);
    assert_eq!(table.replicated_keys_of(TxnId::from_random(1)), vec![Bytes::from("b")]);
    table.clear_from(b"");
    assert!(table.is_empty());
}

#[test]
fn strengths_conflict_as_in_postgresql() {
    use LockStrength::{Exclusive, KeyShare, NoKeyUpdate, Share};
    let all = [KeyShare, Share, NoKeyUpdate, Exclusive];
    for (held, expected) in all.into_iter().zip(["...X", "..XX", ".XXX", "XXXX"]) {
        let table = LockTable::default();
        table.acquire(&"k".into(), &txn(1, 5), Holding { unreplicated: held, ..LOCK }, Timestamp::MIN);
        let waits = |wanted| {
            let mut request = lock_of(&table, 2, wanted);
            let is_blocked = table.check(&mut request).is_some();
            table.leave(&mut request);
            if is_blocked { 'X' } else { '.' }
        };
        assert_eq!(String::from_iter(all.map(waits)), expected, "beside {held:?}");
    }
}

#[test]
fn a_large_transaction_fills_the_table_only_so_far() {
    let (table, txn) = (LockTable::default(), TxnMeta::default());
    let key = |number: usize| Bytes::from(number.to_be_bytes().to_vec());
    let holding = Holding { unreplicated: LockStrength::Exclusive, ..Holding::default() };
    (0..UNREPLICATED_LOCKS_MAX + 10).for_each(|number| table.acquire(&key(number), &txn, holding, Timestamp::MIN));
    assert_eq!(table.inner.lock().locks.len(), UNREPLICATED_LOCKS_MAX);
    (0..UNREPLICATED_LOCKS_MAX).for_each(|number| table.note_intent(&key(number), txn.id));
    assert_eq!(table.inner.lock().locks.len(), KEPT_BESIDE_INTENTS);
}

#[test]
fn uncontended_locks_of_a_scan_need_no_entries() {
    let (table, holder) = (LockTable::default(), txn(1, 5));
    let locks = Vec::from_iter((0..10_000).map(|number| (Bytes::from(format!("{number:04}")), LOCK)));
    locks.chunks(100).for_each(|page| table.acquire_all(page, &holder, Timestamp::MIN));
    locks[..5_050].iter().for_each(|(key, _)| table.note_intent(key, holder.id));
    assert_eq!(table.inner.lock().count_held(holder.id), 4_950);
    assert_eq!(table.inner.lock().locks.len(), 0);

    let mut rival = write_of(&table, 2);
    rival.spans[0].start = "7777".into();
    assert!(table.check(&mut rival).is_some());
    assert_eq!(table.inner.lock().locks.len(), 100);

    table.leave(&mut rival);
    table.update_span(&[], &[], holder.id, true, Timestamp::MIN);
    assert!(table.is_empty());
}

#[test]
fn runs_behave_like_entries() {
    let key = |number: u64| Bytes::from(format!("{number:03}"));
    let now = Timestamp::MIN;
    for seed in 0..300 {
        let random = clock::Random::from_seed(seed);
        let tables = [LockTable::default(), LockTable::default()];
        for sequence in 0..30 {
            let txn = TxnMeta { sequence, ..txn(random.range(1, 4).into(), 5) };
            let strength = if random.chance(0.5) { LockStrength::Share } else { LockStrength::Exclusive };
            let from = random.range(0, 400);
            let to = from + random.range(1, 90);
            let holding = Holding { unreplicated: strength, ..LOCK };
            let locks = Vec::from_iter((from..to).step_by(2).map(|number| (key(number), holding)));
            let (start, end, action) = (key(from), key(to), random.range(0, 12));

            let outcomes = [0, 1].map(|which| {
                let table = &tables[which];
                let held = locks.iter().filter(|(key, _)| table.is_held_since(key, txn.id, strength, 15)).count();
                let span =
                    LockSpan { start: start.clone(), end: Some(end.clone()), access: LockAccess::Lock(strength) };
                let mut request = table.arrive(Some(txn.clone()), vec![span]);
                let blocked = if action > 4 { table.check(&mut request) } else { None };
                table.leave(&mut request);
                match action {
                    0 => table.release_unreplicated(&start, &end, txn.id),
                    1 => table.update_span(&start, &end, txn.id, sequence < 20, Timestamp::new(9, 0)),
                    2 => table.update(&start, txn.id, true, now),
                    3 => table.discover(&start, &txn, INTENT, now),
                    4 => table.clear_from(&end),
                    _ if blocked.is_some() => {}
                    _ if which == 0 => table.acquire_all(&locks, &txn, now),
                    _ => locks.iter().for_each(|(key, _)| table.acquire(key, &txn, holding, now)),
                }
                (held, blocked.map(|blocked| (blocked.key, blocked.holders)), table.is_empty())
            });
            assert_eq!(outcomes[0], outcomes[1], "seed {seed}, step {sequence}");
        }
        assert_eq!(tables[0].export(&[]), tables[1].export(&[]), "seed {seed}");
    }
}
