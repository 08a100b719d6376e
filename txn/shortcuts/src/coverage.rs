//! Records which shortcuts a process has reached, so that a check can fail on those that no run has tested.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::list::Shortcut;

/// The environment variable that names a file. Each process appends the name of each shortcut that it reaches, once.
pub const REACHED_VARIABLE: &str = "MERIDIAN_SHORTCUTS_REACHED";

static REACHED: [AtomicBool; Shortcut::ALL.len()] = [const { AtomicBool::new(false) }; Shortcut::ALL.len()];

#[inline]
pub(crate) fn record(shortcut: Shortcut) {
    let flag = &REACHED[shortcut as usize];
    if cfg!(debug_assertions) && !flag.load(Ordering::Relaxed) && !flag.swap(true, Ordering::Relaxed) {
        append(shortcut);
    }
}

/// Writes at once, because tests kill their servers.
#[cold]
#[allow(clippy::disallowed_methods, reason = "the file is a test's report, and no node reads it")]
fn append(shortcut: Shortcut) {
    let Some(path) = std::env::var_os(REACHED_VARIABLE) else { return };
    let line = format!("{}\n", shortcut.name());

    let file = std::fs::OpenOptions::new().create(true).append(true).open(&path);
    if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
        eprintln!("failed to record a shortcut in {}: {error}", path.display());
    }
}
