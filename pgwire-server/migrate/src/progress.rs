//! Progress on standard error: bars on a terminal, and otherwise a line every few seconds.

use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressFinish, ProgressStyle};
use tokio::time::Instant;

use crate::output::{remark, report};

const TICK: Duration = Duration::from_millis(200);
const LINE_INTERVAL: Duration = Duration::from_secs(5);
/// Lists in messages are cut off after this many items.
const LISTED_MAX: usize = 5;

/// One bar. Without a total it is a spinner.
pub(crate) struct Bar {
    pub message: String,
    pub done: u64,
    pub total: Option<u64>,
}

/// The bars of a step, which disappear when it is dropped.
pub(crate) struct Progress {
    display: MultiProgress,
    bars: Vec<ProgressBar>,
    last_line: Instant,
}

impl Progress {
    pub fn new() -> Progress {
        Progress { display: MultiProgress::new(), bars: Vec::new(), last_line: Instant::now() }
    }

    /// Replaces the bars.
    pub fn show(&mut self, bars: Vec<Bar>) {
        if !std::io::stderr().is_terminal() {
            if self.last_line.elapsed() >= LINE_INTERVAL {
                self.last_line = Instant::now();
                remark!("{}", Vec::from_iter(bars.into_iter().map(|bar| bar.message)).join("; "));
            }
            return;
        }

        self.bars.truncate(bars.len());
        while self.bars.len() < bars.len() {
            let bar = self.display.add(ProgressBar::no_length().with_finish(ProgressFinish::AndClear));
            bar.enable_steady_tick(TICK);
            self.bars.push(bar);
        }
        for (shown, bar) in self.bars.iter().zip(bars) {
            let template =
                if bar.total.is_some() { "{bar:30} {percent:>3}% {wide_msg}" } else { "{spinner} {wide_msg}" };
            shown.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
            // Totals are estimates.
            shown.set_length(bar.total.unwrap_or(0).max(bar.done).max(1));
            shown.set_position(bar.done);
            shown.set_message(bar.message);
        }
    }

    /// Prints a result without disturbing the bars.
    pub fn print(&self, text: &str) {
        self.display.suspend(|| report!("{text}"));
    }
}

/// "1 row", "2 rows".
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The first few items, with commas.
pub(crate) fn listed(items: &[String]) -> String {
    match items.len().saturating_sub(LISTED_MAX) {
        0 => items.join(", "),
        more => format!("{} and {more} more", items[..LISTED_MAX].join(", ")),
    }
}
