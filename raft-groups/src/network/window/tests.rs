use super::*;

/// Saturates a link with an unbounded buffer for 30 s. Returns the share of its capacity that was used, and the longest
/// queueing delay, both in the last 10 s.
fn saturate(state: &mut State, bytes_per_second: f64, round_trip_ms: u64) -> (f64, Duration) {
    let start = state.last_acknowledged.unwrap_or_else(Instant::now);
    let measured = start + Duration::from_secs(20)..start + Duration::from_secs(30);
    let (mut now, mut free_at) = (start, start);
    let (mut sent, mut longest) = (0, Duration::ZERO);
    let mut acknowledgements = VecDeque::new();

    loop {
        while now < measured.end && state.in_flight_bytes < state.limit_bytes {
            let bytes = state.send(usize::MAX, now);
            free_at = free_at.max(now) + Duration::from_secs_f64(bytes as f64 / bytes_per_second);
            acknowledgements.push_back(free_at + Duration::from_millis(round_trip_ms));
            if measured.contains(&now) {
                sent += bytes;
                longest = longest.max(free_at - now);
            }
        }
        let Some(next) = acknowledgements.pop_front() else { return (sent as f64 / bytes_per_second / 10.0, longest) };
        now = next;
        state.acknowledge(now);
    }
}

#[test]
fn the_window_fills_a_changing_link_and_keeps_its_queue_short() {
    let mut state = State::default();
    for (bytes_per_second, round_trip_ms) in [(1e8, 1), (6e5, 1), (2.5e6, 20), (2e7, 150), (6e5, 150), (1e8, 1)] {
        let (used, delay) = saturate(&mut state, bytes_per_second, round_trip_ms);
        assert!(
            used > 0.9 && delay < 2 * TARGET_DELAY,
            "{bytes_per_second} B/s, {round_trip_ms} ms: {used}, {delay:?}"
        );
    }
}

#[test]
fn an_idle_window_forgets_that_the_link_was_fast() {
    let mut state = State::default();
    saturate(&mut state, 1e8, 1);
    assert_eq!(state.limit_bytes, WINDOW_BYTES_MAX);

    state.send(1, state.last_acknowledged.unwrap() + Duration::from_secs(2));
    assert_eq!(state.limit_bytes, WINDOW_BYTES_INITIAL);
}

#[test]
fn scheduling_delays_do_not_keep_the_window_small() {
    let mut state = State::default();
    let mut now = Instant::now();

    for round_trip_ms in [1, 200, 90, 300, 150, 60].repeat(10) {
        while state.in_flight_bytes < state.limit_bytes {
            state.send(usize::MAX, now);
        }
        now += Duration::from_millis(round_trip_ms);
        while !state.in_flight.is_empty() {
            state.acknowledge(now);
        }
    }
    assert_eq!(state.limit_bytes, WINDOW_BYTES_MAX);
}
