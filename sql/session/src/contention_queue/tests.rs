//! In virtual time, with each wait polled by hand.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use tokio::time::advance;

use super::*;

const TABLE: u32 = 100;
/// The shortest turn, which is what blocks get that take no time.
const TURN: Duration = Duration::from_millis(20);

struct Waiter(Pin<Box<dyn Future<Output = Ticket>>>);

impl Waiter {
    fn admitted(&mut self) -> Option<Ticket> {
        match self.0.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(ticket) => Some(ticket),
            Poll::Pending => None,
        }
    }
}

fn arrive(queues: &Arc<ContentionQueues>, table: u32, limit: Duration) -> Waiter {
    let mut ticket = Ticket::new(queues, table);
    Waiter(Box::pin(async move {
        ticket.wait(limit).await;
        ticket
    }))
}

fn waiting(queues: &Arc<ContentionQueues>, limit: Duration) -> Waiter {
    let mut waiter = arrive(queues, TABLE, limit);
    assert!(waiter.admitted().is_none(), "it has to wait");
    waiter
}

/// A table with a queue, and the block whose turn it is.
fn contended() -> (Arc<ContentionQueues>, Ticket) {
    let queues = Arc::default();
    (0..16).for_each(|_| Ticket::new(&queues, TABLE).end(Ending::Conflicted));
    let first = arrive(&queues, TABLE, WAIT_MAX).admitted().expect("nobody is before it");
    (queues, first)
}

#[tokio::test(start_paused = true)]
async fn of_a_table_without_conflicts_nothing_is_kept() {
    let (queues, _first) = contended();
    let tickets = [(); 3].map(|()| arrive(&queues, TABLE + 1, WAIT_MAX).admitted().expect("it does not wait"));
    tickets.into_iter().for_each(|ticket| ticket.end(Ending::Committed));
    assert!(!queues.0.lock().by_table.contains_key(&(TABLE + 1)));
}

#[tokio::test(start_paused = true)]
async fn turns_go_in_the_order_of_arrival_past_those_who_left() {
    let (queues, first) = contended();
    let [mut second, cancelled, mut third] = [(); 3].map(|()| waiting(&queues, WAIT_MAX));
    drop(cancelled);
    first.end(Ending::Committed);
    assert!(third.admitted().is_none());
    let rolled_back = second.admitted().expect("its turn has come");
    assert!(third.admitted().is_none());
    drop(rolled_back);
    assert!(third.admitted().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_turn_that_is_given_to_one_who_is_cancelled_goes_on() {
    let (queues, first) = contended();
    let [cancelled, mut next] = [(); 2].map(|()| waiting(&queues, WAIT_MAX));
    drop(first);
    drop(cancelled);
    assert!(next.admitted().is_some());
}

#[tokio::test(start_paused = true)]
async fn an_idle_block_loses_its_turn_and_cannot_pass_on_that_of_another() {
    let (queues, idle) = contended();
    let [mut second, mut third] = [(); 2].map(|()| waiting(&queues, WAIT_MAX));
    advance(2 * TURN).await;
    assert!(third.admitted().is_none());
    let second = second.admitted().expect("the turn was overdue");
    drop(idle);
    assert!(third.admitted().is_none());
    drop(second);
    assert!(third.admitted().is_some());
}

#[tokio::test(start_paused = true)]
async fn who_has_waited_long_enough_goes_on_without_a_turn() {
    let (queues, first) = contended();
    let [mut hasty, mut patient] = [TURN / 4, WAIT_MAX].map(|limit| waiting(&queues, limit));
    advance(TURN / 2).await;
    let _running = hasty.admitted().expect("its wait is bounded");
    assert!(patient.admitted().is_none());
    drop(first);
    assert!(patient.admitted().is_some());
}

#[tokio::test(start_paused = true)]
async fn all_go_on_when_the_queue_is_let_go() {
    let (queues, _first) = contended();
    let mut waiters = [(); 3].map(|()| waiting(&queues, WAIT_MAX));
    (0..512).for_each(|_| Ticket::new(&queues, TABLE).end(Ending::Committed));
    let admitted = waiters.each_mut().map(Waiter::admitted);
    assert!(admitted.iter().all(Option::is_some));
}

#[tokio::test(start_paused = true)]
async fn contention_of_long_ago_is_forgotten() {
    let (queues, _first) = contended();
    advance(Duration::from_secs(60)).await;
    let admitted = [(); 2].map(|()| arrive(&queues, TABLE, WAIT_MAX).admitted());
    assert!(admitted.iter().all(Option::is_some));
    Ticket::new(&queues, TABLE + 1).end(Ending::Conflicted);
    assert!(!queues.0.lock().by_table.contains_key(&TABLE));
}
