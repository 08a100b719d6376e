//! Flow control for large messages, shared by the real and the simulated network.
//!
//! ```text
//!   large A ─▶ ┐ in turns, while the window has room
//!   large B ─▶ ┴───────────────▶ A B s A B s ═══▶ the receiver acknowledges each piece
//!   small s ─▶ at once ────────▶
//! ```
//!
//! TCP alone fills every buffer on the path, and a small message then waits for seconds, even on another connection.
//! The window admits only as many bytes as keep the queueing delay near [`TARGET_DELAY`]. It measures that delay as
//! the round trip of a piece minus the shortest round trip, so it assumes no bandwidth.
//!
//! Source: delay-based congestion control, as in TCP Vegas and LEDBAT; CoDel, for telling a queue from a burst.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::mutation::{self, Mutant};
use crate::progress;

/// Messages up to this size bypass the window.
const SMALL_BYTES_MAX: usize = 16 << 10;

const PIECE_BYTES_MIN: usize = 8 << 10;
const PIECE_BYTES_MAX: usize = 128 << 10;

const WINDOW_BYTES_MIN: usize = 2 * PIECE_BYTES_MIN;
const WINDOW_BYTES_INITIAL: usize = 64 << 10;
const WINDOW_BYTES_MAX: usize = 4 << 20;

/// The window grows below this queueing delay, and shrinks above it.
const TARGET_DELAY: Duration = Duration::from_millis(125);

/// It shrinks only once every piece has been late for this long. A queue delays all pieces, a busy CPU only some.
const SHRINK_AFTER: Duration = Duration::from_millis(500);

/// A delay that lasts this long, even at the smallest window, has another cause: a longer route, or foreign traffic.
const REBASE_AFTER: Duration = Duration::from_secs(2);

/// The longest round trip that is then accepted as the shortest. Otherwise two streams could raise it in turns.
const REBASE_MAX: Duration = Duration::from_millis(200);

/// An idle window halves after this many round trips, because the link may have changed.
const IDLE_ROUND_TRIPS: u32 = 100;
const IDLE_MIN: Duration = Duration::from_millis(200);

/// The first wire version with pieces and progress reports.
const PIECES_WIRE_VERSION: u32 = 7;

/// The extra time for a large request to a peer that cannot report progress.
const UNREPORTED_ALLOWANCE: Duration = Duration::from_secs(15);

/// Whether a message of this size travels in pieces, so that later messages may overtake it.
pub(crate) fn is_large(bytes: usize) -> bool {
    bytes > SMALL_BYTES_MAX && !mutation::is(Mutant::HeartbeatsBehindBulk)
}

/// Whether a peer of this wire version understands pieces and progress reports.
pub(super) fn has_pieces(wire_version: u32) -> bool {
    wire_version >= PIECES_WIRE_VERSION
}

/// The timeout for a request of `bytes` to a peer that may be too old to report progress.
pub(super) fn request_timeout(timeout: Duration, bytes: usize, has_pieces: impl FnOnce() -> bool) -> Duration {
    if is_large(bytes) && !has_pieces() { timeout.saturating_add(UNREPORTED_ALLOWANCE) } else { timeout }
}

/// Limits the unacknowledged pieces in one direction of a stream.
#[derive(Default)]
pub(super) struct Window {
    /// Fair, so that messages take turns.
    turn: tokio::sync::Mutex<()>,
    state: Mutex<State>,
    changed: Notify,
}

/// The right to send one piece.
pub(super) struct Turn<'a> {
    window: &'a Window,
    _guard: tokio::sync::MutexGuard<'a, ()>,
}

struct State {
    limit_bytes: usize,
    in_flight: VecDeque<SentPiece>,
    in_flight_bytes: usize,
    shortest_round_trip: Duration,
    last_acknowledged: Option<Instant>,
    /// Since when the delay has been above the target.
    late_since: Option<Instant>,
    is_closed: bool,
}

struct SentPiece {
    bytes: usize,
    at: Instant,
    /// Unacknowledged bytes when it was sent, including its own.
    in_flight_bytes: usize,
}

impl Window {
    /// Waits for room; `None` once the stream has closed. Acknowledgements of other messages count as progress.
    pub async fn turn(&self) -> Option<Turn<'_>> {
        let waiting = async {
            let guard = self.turn.lock().await;
            let ready = || {
                let state = self.state.lock();
                (state.is_closed || state.in_flight_bytes < state.limit_bytes).then_some(!state.is_closed)
            };
            let is_open = clock::wait_for(&self.changed, ready).await;
            is_open.then_some(Turn { window: self, _guard: guard })
        };

        let mut seen = self.state.lock().last_acknowledged;
        let is_moving = move || {
            let newest = self.state.lock().last_acknowledged;
            std::mem::replace(&mut seen, newest) != newest
        };
        progress::sample(waiting, is_moving).await
    }

    /// The receiver has acknowledged the oldest piece.
    pub fn acknowledge(&self) {
        self.state.lock().acknowledge(Instant::now());
        self.changed.notify_waiters();
    }

    /// Ends all waits for a turn.
    pub fn close(&self) {
        self.state.lock().is_closed = true;
        self.changed.notify_waiters();
    }
}

impl Turn<'_> {
    /// Returns how many of a message's remaining bytes make the next piece. The caller must send it without waiting.
    pub fn take(&self, remaining_bytes: usize) -> usize {
        self.window.state.lock().send(remaining_bytes, Instant::now())
    }
}

impl Default for State {
    fn default() -> Self {
        State {
            limit_bytes: WINDOW_BYTES_INITIAL,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            shortest_round_trip: Duration::MAX,
            last_acknowledged: None,
            late_since: None,
            is_closed: false,
        }
    }
}

impl State {
    fn send(&mut self, remaining_bytes: usize, now: Instant) -> usize {
        assert!(self.in_flight_bytes < WINDOW_BYTES_MAX, "bulk_yields: a piece was sent beyond the largest window");

        if let Some(idle_since) = self.last_acknowledged.filter(|_| self.in_flight.is_empty()) {
            let half_life = self.shortest_round_trip.saturating_mul(IDLE_ROUND_TRIPS).max(IDLE_MIN);
            let halvings = ((now - idle_since).as_millis() / half_life.as_millis()).min(16);
            self.limit_bytes = (self.limit_bytes >> halvings).max(self.limit_bytes.min(WINDOW_BYTES_INITIAL));
        }

        let bytes = (self.limit_bytes / 4).clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX).min(remaining_bytes);
        self.in_flight_bytes += bytes;
        self.in_flight.push_back(SentPiece { bytes, at: now, in_flight_bytes: self.in_flight_bytes });
        bytes
    }

    fn acknowledge(&mut self, now: Instant) {
        let Some(piece) = self.in_flight.pop_front() else { return };
        let round_trip = now - piece.at;
        self.in_flight_bytes -= piece.bytes;
        self.last_acknowledged = Some(now);
        self.shortest_round_trip = self.shortest_round_trip.min(round_trip);

        let target = self.shortest_round_trip + TARGET_DELAY;
        if round_trip <= target {
            let growth = target.div_duration_f64(round_trip).min(2.0);
            let sustainable_bytes = (piece.in_flight_bytes as f64 * growth) as usize;
            self.limit_bytes = sustainable_bytes.clamp(self.limit_bytes, WINDOW_BYTES_MAX);
            self.late_since = None;
            return;
        }

        let late_for = now - *self.late_since.get_or_insert(now);
        if late_for >= SHRINK_AFTER {
            // Over one round trip this removes the share of the window that caused the excess delay.
            let excess_bytes = piece.bytes as f64 * (1.0 - target.div_duration_f64(round_trip));
            self.limit_bytes = self.limit_bytes.saturating_sub(excess_bytes as usize).max(WINDOW_BYTES_MIN);
        }
        if late_for >= REBASE_AFTER && piece.in_flight_bytes <= WINDOW_BYTES_MIN {
            self.shortest_round_trip = self.shortest_round_trip.max(round_trip.min(REBASE_MAX));
        }
    }
}

#[cfg(test)]
mod tests;
