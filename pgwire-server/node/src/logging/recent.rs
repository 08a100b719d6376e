//! The end of the process's log, kept in memory because the node does not know where standard error goes.

use std::collections::VecDeque;

use parking_lot::Mutex;

const CAPACITY_BYTES: usize = 1 << 20;
/// Longer lines are cut, so that one large statement cannot displace the rest.
const LINE_BYTES_MAX: usize = 16 << 10;

static LINES: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());

/// Appends a line, and drops the oldest ones to make room.
pub(super) fn record(line: &str) {
    let line = line[..line.floor_char_boundary(LINE_BYTES_MAX)].trim_end_matches('\n');
    let mut lines = LINES.lock();
    while lines.len() + line.len() >= CAPACITY_BYTES {
        while lines.pop_front().is_some_and(|byte| byte != b'\n') {}
    }
    lines.extend(line.as_bytes());
    lines.push_back(b'\n');
}

/// The lines, oldest first.
pub(crate) fn text() -> Vec<u8> {
    LINES.lock().clone().into()
}
