use super::*;

/// How long each block runs.
const RUN: Duration = Duration::from_millis(10);

/// Clients in a closed loop. Without a queue so many in a hundred of their blocks fail, evenly spread; with one, none.
struct Load {
    contention: Contention,
    now: Instant,
    owed_percent: u32,
}

#[derive(Debug, Default)]
struct Figures {
    queued: u32,
    conflicts: u32,
    commits_a_second: f64,
}

impl Load {
    fn new() -> Load {
        let now = Instant::now() + Duration::from_secs(60);
        Load { contention: Contention::since(now), now, owed_percent: 0 }
    }

    fn run(&mut self, blocks: u32, clients: u32, failing_percent: u32) -> Figures {
        let (mut figures, start) = (Figures::default(), self.now);
        for _ in 0..blocks {
            let is_queued = self.contention.is_queueing();
            self.now += if is_queued { RUN } else { RUN / clients };
            self.owed_percent += if is_queued { 0 } else { failing_percent };
            let ending = if self.owed_percent >= 100 { Ending::Conflicted } else { Ending::Committed };
            self.owed_percent %= 100;
            let arrived = self.now - if is_queued { RUN * clients } else { RUN };
            self.contention.count(Ended { ending, arrived, admitted: self.now - RUN, at: self.now });
            figures.queued += u32::from(is_queued);
            figures.conflicts += u32::from(ending == Ending::Conflicted);
        }
        figures.commits_a_second = f64::from(blocks - figures.conflicts) / (self.now - start).as_secs_f64();
        figures
    }
}

#[test]
fn rare_conflicts_start_no_queue() {
    assert_eq!(Load::new().run(10_000, 2, 20).queued, 0);
}

#[test]
fn a_few_conflicts_in_a_row_start_no_queue() {
    assert_eq!(Load::new().run(CONFLICTS, 2, 100).queued, 0);
}

#[test]
fn lasting_contention_fails_few_in_any_stretch() {
    let mut load = Load::new();
    for _ in 0..20 {
        let figures = load.run(500, 4, 70);
        assert!(figures.conflicts <= 20, "{figures:?}");
    }
}

#[test]
fn the_queue_goes_within_a_term_of_the_contention() {
    let mut load = Load::new();
    assert!(load.run(100, 4, 70).queued > 0);
    load.run(TERM, 4, 0);
    assert_eq!(load.run(10_000, 4, 0).queued, 0);
}

#[test]
fn many_who_succeed_side_by_side_are_never_queued() {
    assert_eq!(Load::new().run(10_000, 100, 40).queued, 0);
}

#[test]
fn a_queue_that_costs_throughput_is_tried_ever_more_rarely() {
    let figures = Load::new().run(50_000, 3, 35);
    let without_queue = 3.0 * 0.65 / RUN.as_secs_f64();
    assert!(figures.queued > 0 && figures.commits_a_second > 0.97 * without_queue, "{figures:?}");
}

#[test]
fn blocks_that_take_long_are_never_queued() {
    let mut now = Instant::now();
    let mut contention = Contention::since(now);
    for _ in 0..100 {
        let arrived = now;
        now += 2 * TURN_MAX;
        contention.count(Ended { ending: Ending::Conflicted, arrived, admitted: arrived, at: now });
        assert!(!contention.is_queueing());
    }
}
