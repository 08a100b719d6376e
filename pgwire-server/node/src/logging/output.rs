//! Writes log lines on a separate thread, so that a hung disk or a full pipe does not block the threads that log.
//!
//! A caller normally waits until its line is written, so a crash loses nothing. After one such wait has timed out, lines
//! are only buffered until the output has caught up. Lines that overflow the buffer are dropped and counted.

#[cfg(test)]
mod tests;

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

const WRITE_TIMEOUT: Duration = Duration::from_millis(100);
const BUFFER_BYTES: usize = 4 << 20;

#[derive(Default)]
pub(super) struct Output {
    state: Mutex<State>,
    queued: Condvar,
    written: Condvar,
}

#[derive(Default)]
struct State {
    buffer: Vec<u8>,
    queued_lines: u64,
    written_lines: u64,
    dropped_lines: u64,
    is_behind: bool,
}

impl Output {
    /// Starts the thread, which runs until the process exits.
    #[allow(clippy::disallowed_methods, reason = "logging outlives the runtimes")]
    pub fn start(sink: impl Write + Send + 'static) -> Arc<Output> {
        let output = Arc::new(Output::default());
        let writer = Arc::clone(&output);
        std::thread::spawn(move || writer.run(sink));
        output
    }

    pub fn write(&self, line: &str) {
        let mut state = self.state.lock();
        if state.is_behind && state.buffer.len() >= BUFFER_BYTES {
            state.dropped_lines += 1;
            return;
        }
        state.buffer.extend_from_slice(line.as_bytes());
        state.queued_lines += 1;
        self.queued.notify_one();

        if !state.is_behind {
            drop(state);
            self.flush(WRITE_TIMEOUT);
        }
    }

    /// Waits until the lines queued so far are written, for at most `timeout`.
    pub fn flush(&self, timeout: Duration) {
        let mut state = self.state.lock();
        let wanted = state.queued_lines;
        self.written.wait_while_for(&mut state, |state| state.written_lines < wanted, timeout);
        if state.written_lines < wanted {
            state.is_behind = true;
        }
    }

    fn run(&self, mut sink: impl Write) {
        let mut batch = Vec::new();
        loop {
            let mut state = self.state.lock();
            self.queued.wait_while(&mut state, |state| state.written_lines == state.queued_lines);
            std::mem::swap(&mut batch, &mut state.buffer);
            let last_line = state.queued_lines;
            let dropped = std::mem::take(&mut state.dropped_lines);
            drop(state);

            if dropped > 0 {
                tracing::warn!(lines = dropped, "log lines were dropped because standard error was blocked");
            }
            // There is nowhere to report a failure.
            let _ = sink.write_all(&batch);
            batch.clear();
            batch.shrink_to(BUFFER_BYTES);

            let mut state = self.state.lock();
            state.written_lines = last_line;
            if state.buffer.is_empty() {
                state.is_behind = false;
            }
            self.written.notify_all();
        }
    }
}
