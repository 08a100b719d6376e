//! Hears what nodes tell their auditors, and the panics of their tasks.
//!
//! A layer of the run's own subscriber hands the monitor each audit event. A panic in a task of a node is an assertion that failed: an
//! invariant that the code itself watches.

use std::cell::RefCell;
use std::sync::Once;

use tracing::{Event, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::Monitor;
use crate::audit::Audited;

struct AuditLayer(Monitor);

impl<S: Subscriber> Layer<S> for AuditLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if let Some(audited) = Audited::of(event) {
            self.0.audited(&audited);
        }
    }
}

thread_local! {
    /// The monitor of the run on this thread.
    static MONITOR: RefCell<Option<Monitor>> = const { RefCell::new(None) };
}

/// Runs something with a monitor that hears audit events and panics of this thread.
pub fn audited<T>(monitor: &Monitor, log: &str, run: impl FnOnce() -> T) -> T {
    hear_panics();
    MONITOR.set(Some(monitor.clone()));
    let layer = AuditLayer(monitor.clone()).with_filter(filter_fn(|metadata| metadata.target() == "audit"));
    let filter = tracing_subscriber::EnvFilter::try_new(log).unwrap_or_default();
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_filter(filter);
    let result = tracing::subscriber::with_default(tracing_subscriber::registry().with(layer).with(lines), run);
    MONITOR.set(None);
    result
}

fn hear_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let former = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            match MONITOR.try_with(|monitor| monitor.borrow().clone()).ok().flatten() {
                Some(monitor) => {
                    let words = panic.payload_as_str().unwrap_or("a panic");
                    let place =
                        panic.location().map_or_else(String::new, |at| format!(" ({}:{})", at.file(), at.line()));
                    // An assertion begins with the name of what it asserts.
                    let (name, witness) = match words.split_once(": ") {
                        Some((name, rest)) if !name.contains(' ') => (name, rest),
                        _ => ("panic", words),
                    };
                    monitor.report_later(name, &format!("{witness}{place}"));
                }
                None => former(panic),
            }
        }));
    });
}
