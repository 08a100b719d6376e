//! Records the `tracing` spans of one statement, across tasks and nodes.
//!
//! ```text
//!   gateway       Trace::start ─▶ span! ─▶ span! ─ request ─▶ ┐            ┌─▶ attach ─▶ Trace::finish ─▶ spans
//!   other node                                Trace::start ◀─ ┘ … finish ─ ┘
//! ```
//!
//! A span lasts until it is dropped, and is the parent of the spans that are made while it is entered. Outside a trace,
//! [`span!`] reads one thread-local counter and evaluates none of its fields.
//!
//! Spans go to this crate's own subscriber, so traces do not depend on the log filter and leave log lines unchanged.
//! **Fields must not hold users' values**, which includes keys and error messages.

mod record;
mod recorder;
mod recording;
#[cfg(test)]
mod tests;
mod trace;

pub use record::{Attribute, SpanRecord};
pub use recorder::is_recording;
#[doc(hidden)]
pub use recorder::{TARGET, with_recorder};
pub use recording::Finished;
pub use trace::{Trace, attach, inherited, suspended};
#[doc(hidden)]
pub use tracing::info_span;
pub use tracing::{Instrument, Span, field};

/// A child of the current span, or a disabled span outside a trace. Takes a name and fields, like [`tracing::info_span!`].
#[macro_export]
macro_rules! span {
    ($($name_and_fields:tt)+) => {
        match $crate::is_recording() {
            true => $crate::with_recorder(|| $crate::info_span!(target: $crate::TARGET, $($name_and_fields)+)),
            false => $crate::Span::none(),
        }
    };
}
