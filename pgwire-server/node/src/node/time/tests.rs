//! The bound that a node finds out by itself, the kernel's answers given by the test.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kv::node::error_bound;

use super::*;

const KEPT: KernelReading =
    KernelReading { max_error: Duration::from_millis(2), offset: Duration::ZERO, synchronised: true };

/// A kernel whose daemon can be stopped, and a wall clock on which a second passes with each reading.
struct Host {
    is_kept: AtomicBool,
    seconds: AtomicU64,
}

impl KernelClock for Host {
    fn read(&self) -> io::Result<KernelReading> {
        Ok(KernelReading { synchronised: self.is_kept.load(Ordering::SeqCst), ..KEPT })
    }
}

impl TimeSource for Host {
    fn now(&self) -> Interval {
        Interval::around(self.seconds.fetch_add(1, Ordering::SeqCst) * 1_000_000_000, Duration::ZERO)
    }
}

fn host(is_kept: bool) -> Arc<Host> {
    Arc::new(Host { is_kept: is_kept.into(), seconds: 1_000.into() })
}

fn automatic(clock_bound_runs: bool, is_kept: bool) -> NodeTime {
    NodeTime::first_of([(host(clock_bound_runs), "ClockBound"), (host(is_kept), "kernel")])
}

fn told(time: &NodeTime) -> (&'static str, u128, bool) {
    (time.source(), error_bound(time.now()).as_micros(), time.fault().is_some())
}

#[test]
fn the_bound_is_the_kernels_where_a_daemon_keeps_the_clock() {
    assert_eq!(told(&automatic(false, true)), ("kernel", 2_050, false));
    assert_eq!(told(&automatic(false, false)), ("configured", 250_000, false));
    assert_eq!(told(&automatic(true, true)), ("ClockBound", 2_050, false));
}

#[test]
fn a_daemon_that_stops_costs_time_and_not_the_node() {
    let host = host(true);
    let kernel = KernelTime::over(host.clone(), host.clone(), UNKEPT_CLOCK_ERROR).expect("it is kept");
    let time = NodeTime { kernel: Kernel::Offered(kernel, "kernel"), ..NodeTime::configured(UNKEPT_CLOCK_ERROR) };
    host.is_kept.store(false, Ordering::SeqCst);
    assert_eq!(told(&time), ("configured", 250_000, false));
    host.is_kept.store(true, Ordering::SeqCst);
    assert_eq!(told(&time), ("kernel", 2_050, false));
}

#[test]
fn a_daemon_that_measures_no_error_gives_no_bound() {
    let counts = |estimate_us| if_measured(KEPT, Duration::from_micros(estimate_us)).synchronised;
    assert_eq!([0, 40, 16_000_000].map(counts), [false, true, false]);
}

#[test]
fn a_single_node_has_its_bound_until_it_knows_that_it_is_alone() {
    let time = automatic(false, false).exact_while_alone();
    assert_eq!(told(&time), ("configured", 250_000, false));
    time.solitude.set(Solitude::default()).expect("it is set once");
    assert_eq!(told(&time), ("single node", 0, false));
}
