use std::cell::Cell;

use super::*;

thread_local! {
    static HELD: Cell<i64> = const { Cell::new(0) };
}

const MIB: i64 = 1 << 20;

/// An account in a pool of 200 MiB, on a thread that holds what the test says.
fn account() -> (Arc<Pool>, Arc<Account>) {
    install_meter(|| HELD.get());
    let pool = Pool::new(200 << 20);
    let account = Account::open(&pool);
    (pool, account)
}

fn hold(mib: i64) {
    HELD.set(HELD.get() + mib * MIB);
}

#[test]
fn held_is_reserved() {
    hold(1_000);
    let (pool, account) = account();
    hold(50);
    account.reconcile().unwrap();
    assert_eq!(pool.reserved_bytes(), 46 << 20, "all but the slack; what the thread held before is not the query's");
    account.try_reserve(40 << 20).unwrap();
    hold(2);
    account.reconcile().unwrap();
    assert_eq!(pool.reserved_bytes(), 48 << 20, "what an operator has reserved is not reserved twice");
    hold(-30);
    account.reconcile().unwrap();
    assert_eq!(pool.reserved_bytes(), 40 << 20, "what an operator has reserved stays");
    drop(account);
    assert_eq!(pool.reserved_bytes(), 0);
}

#[test]
fn a_query_that_holds_too_much_is_refused() {
    let (pool, account) = account();
    hold(90);
    account.reconcile().unwrap();
    hold(90);
    assert!(account.reconcile().is_err());
    drop(account);
    assert_eq!(pool.reserved_bytes(), 0);
}

#[test]
fn what_is_freed_for_others_does_not_make_room() {
    let (_, account) = account();
    hold(-500);
    account.reconcile().unwrap();
    hold(220);
    assert!(account.reconcile().is_err(), "freeing pages that another thread has allocated is no credit");
}

#[test]
fn what_the_engine_allocates_is_not_the_querys() {
    let (pool, account) = account();
    account.aside(|| hold(150));
    account.reconcile().unwrap();
    assert_eq!(pool.reserved_bytes(), 0);
}

#[test]
fn what_a_scan_gives_is_the_querys() {
    let (pool, account) = account();
    // A page was read, which leaves 10 MiB in a cache, and a batch of 60 MiB was made of it.
    account.aside(|| hold(10));
    hold(60);
    account.reconcile().unwrap();
    assert_eq!(pool.reserved_bytes(), 56 << 20, "the batch, but for the slack");
    hold(-60);
    account.reconcile().unwrap();
    assert_eq!(pool.reserved_bytes(), 0, "the batch is gone");
}

#[test]
fn who_takes_what_it_can_get_leaves_room_for_others() {
    let (pool, hog) = account();
    while hog.try_reserve(1 << 20).is_ok() {}
    assert_eq!(pool.reserved_bytes(), 150 << 20, "three times as much as is left");
    let other = Account::open(&pool);
    other.try_reserve(30 << 20).expect("there is room for others");
    assert!(other.room_for(10 << 20).is_err(), "but it grows no further than its share of what is left");
    let client = ClientMemory::new(&pool);
    drop(client.hold(10 << 20).expect("nor do they take all"));
}
