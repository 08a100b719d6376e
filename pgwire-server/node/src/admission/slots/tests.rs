use tokio::sync::oneshot::error::TryRecvError;

use super::*;

const DELAY: Duration = Duration::from_millis(5);
const APP: Claimant = Claimant { role: 1, weight: 64 };

/// One slot, which transaction 1 holds, and the turns of transactions 2, 3 and so on.
fn full<const N: usize>(max_waits: [Option<Duration>; N]) -> (Slots, Instant, [oneshot::Receiver<()>; N]) {
    let (mut slots, now) = (Slots::new(1), Instant::now());
    assert!(slots.arrive(APP, now, Patience::default()).1.is_none());
    let turns =
        max_waits.map(|max_wait| slots.arrive(APP, now, Patience { max_wait, ..Patience::default() }).1.unwrap());
    (slots, now, turns)
}

#[test]
fn a_slot_passes_to_the_oldest_waiter_that_is_left() {
    let (mut slots, now, [_cancelled, mut overdue, mut next, mut last]) = full([None, Some(DELAY), None, None]);
    slots.leave(APP.role, 2, now);
    slots.tick(now + QUICK_AGE + DELAY, true, DELAY);
    assert_eq!((overdue.try_recv(), next.try_recv()), (Err(TryRecvError::Closed), Err(TryRecvError::Empty)));

    slots.leave(APP.role, 1, now + QUICK_AGE + DELAY);
    assert_eq!((next.try_recv(), last.try_recv()), (Ok(()), Err(TryRecvError::Empty)));
}

#[test]
fn the_newest_waiter_goes_first_while_the_oldest_is_about_to_be_refused() {
    let (mut slots, now, [mut oldest, mut newest]) = full([Some(DELAY * 3); 2]);
    slots.leave(APP.role, 1, now + DELAY * 2);
    assert_eq!((oldest.try_recv(), newest.try_recv()), (Err(TryRecvError::Empty), Ok(())));
}

#[test]
fn a_long_queue_is_served_newest_first_until_a_waiter_is_due() {
    let (mut slots, now, []) = full([]);
    let patience = |statement| Patience::of(&Timeouts { statement, ..Timeouts::default() }, None);
    let mut turns =
        [None, None, Some(LONG_WAIT * 6), None, None].map(|limit| slots.arrive(APP, now, patience(limit)).1.unwrap());

    // Each step ends the holder's transaction, and names the waiter that gets its slot.
    let mut holder = 1;
    for (waited, next) in [(DELAY, 0), (LONG_WAIT * 2, 4), (LONG_WAIT * 3, 2), (patience(None).max_bypass, 1)] {
        slots.queues.values_mut().for_each(|queue| queue.expire(now + waited));
        slots.leave(APP.role, holder, now + waited);
        assert_eq!(turns[next].try_recv(), Ok(()), "after {waited:?}");
        holder = next as u64 + 2;
    }
    assert_eq!(slots.waiting(), 1);
    assert_eq!(Patience::of(&Timeouts::default(), Some(LONG_WAIT * 2)).max_bypass, LONG_WAIT);
}

#[test]
fn waiters_with_and_without_max_wait_take_turns_in_a_long_queue() {
    let (mut slots, now, []) = full([]);
    let refusable = Some(LONG_WAIT * 3);
    let patience = |max_wait| Patience { max_wait, ..Patience::of(&Timeouts::default(), None) };
    let mut turns = [None, None, refusable, refusable, refusable, refusable]
        .map(|max_wait| slots.arrive(APP, now, patience(max_wait)).1.unwrap());

    let mut holder = 1;
    for next in [5, 1, 4, 0, 3, 2] {
        slots.leave(APP.role, holder, now + LONG_WAIT * 2);
        assert_eq!(turns[next].try_recv(), Ok(()), "after {holder}");
        holder = next as u64 + 2;
    }
}

#[test]
fn without_bypass_a_long_queue_keeps_its_order() {
    let (mut slots, now, [mut oldest, mut newest]) = full([Some(HOLD_MAX + DELAY), None]);
    slots.tick(now + HOLD_MAX, true, DELAY);
    assert_eq!((oldest.try_recv(), newest.try_recv()), (Ok(()), Err(TryRecvError::Empty)));
}

#[test]
fn a_blocked_holder_gives_its_slot_back_once() {
    let (mut slots, now, [mut next, mut last]) = full([None; 2]);
    slots.tick(now + HOLD_MAX / 2, true, DELAY);
    assert_eq!(next.try_recv(), Ok(()));

    slots.leave(APP.role, 1, now + HOLD_MAX / 2);
    assert_eq!(last.try_recv(), Err(TryRecvError::Empty));
}

#[test]
fn a_busy_holder_keeps_its_slot_for_a_bounded_time() {
    let (mut slots, now, [mut next]) = full([None]);
    for (held, turn) in [(HOLD_MAX / 2, Err(TryRecvError::Empty)), (HOLD_MAX, Ok(()))] {
        slots.renew(1, now + held);
        slots.tick(now + held, true, DELAY);
        assert_eq!(next.try_recv(), turn);
    }
}

#[test]
fn the_limit_follows_congestion() {
    let (mut slots, now, _turns) = full([None; 500]);
    (0..400).for_each(|_| slots.tick(now, false, Duration::ZERO));
    assert_eq!(slots.waiting(), 0);
    assert!(slots.limit < 600.0, "it grows only while transactions wait");

    (0..400).for_each(|_| slots.tick(now, true, SEVERE_DELAY * 2));
    assert!(slots.limit > 500.0, "quick transactions are not limited");

    let now = now + QUICK_AGE + DELAY;
    (0..400).for_each(|_| slots.tick(now, true, DELAY));
    assert_eq!(slots.limit, 1.0);

    (0..400).for_each(|_| slots.tick(now + SLOW_AGE, true, SEVERE_DELAY * 2));
    assert_eq!(slots.limit, SEVERE_SHARE);
}

#[test]
fn a_role_gets_its_part_of_the_slots_at_once_and_keeps_it() {
    let (mut slots, now) = (Slots::new(4), Instant::now());
    let _flood = [(); 20].map(|()| slots.arrive(APP, now, Patience::default()));
    let mut others =
        [(); 4].map(|()| slots.arrive(Claimant { role: 2, weight: 3 * APP.weight }, now, Patience::default()));
    assert_eq!(others.each_ref().map(|(_, turn)| turn.is_some()), [false, false, false, true]);

    slots.leave(2, others[0].0, now);
    assert_eq!(others[3].1.as_mut().unwrap().try_recv(), Ok(()));

    (1..=4).for_each(|number| slots.leave(APP.role, number, now));
    assert_eq!([1, 2].map(|role| slots.queues[&role].held), [1, 3]);
}
