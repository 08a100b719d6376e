//! Interrupting a computation on values from any depth.
//!
//! ```text
//!   catch(check, || function ─▶ clone, parse, format, compare … ─▶ work(bytes), allocate(bytes))
//!     ▲                                                               │ every 64 KiB
//!     └──────────────── unwinds with the error ◀── check fails ◀──────┘
//! ```
//!
//! The operations that functions are built from report their cost here. Most of them cannot return an error (`Clone`,
//! `Ord`, `Display`, iterators), so a failed check unwinds the stack instead. This also means that no function can
//! mistake an interruption for invalid input. A checkpoint outside [`catch`] never unwinds.
//!
//! The allocator cannot do this job, because Rust does not allow it to unwind.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::SqlError;

/// The work between two checks, in bytes processed.
const INTERVAL_BYTES: usize = 64 << 10;
/// The cost of one [`step`].
const STEP_BYTES: usize = 64;

/// Decides whether a computation may continue, and allocate this many bytes.
pub type Check = fn(usize) -> Result<(), SqlError>;

thread_local! {
    static BYTES_LEFT: Cell<usize> = const { Cell::new(INTERVAL_BYTES) };
    static CHECK: Cell<Option<Check>> = const { Cell::new(None) };
}

/// Reports one iteration of a loop that does a small, fixed amount of work.
#[inline]
pub fn step() {
    charge(STEP_BYTES, 0);
}

/// Reports work that takes about as long as reading this many bytes.
#[inline]
pub fn work(bytes: usize) {
    charge(bytes, 0);
}

/// Reports an allocation before it is made.
#[inline]
pub fn allocate(bytes: usize) {
    charge(bytes.saturating_add(STEP_BYTES), bytes);
}

/// Reports a [`step`] for each item.
pub fn each<I: Iterator>(items: I) -> impl Iterator<Item = I::Item> {
    items.inspect(|_| step())
}

#[inline]
fn charge(cost: usize, wanted_bytes: usize) {
    match BYTES_LEFT.get().checked_sub(cost) {
        Some(left) => BYTES_LEFT.set(left),
        None => run_check(wanted_bytes),
    }
}

#[cold]
fn run_check(wanted_bytes: usize) {
    BYTES_LEFT.set(INTERVAL_BYTES);
    if let Some(check) = CHECK.get()
        && !std::thread::panicking()
        && let Err(error) = check(wanted_bytes)
    {
        // Unlike `panic!`, this does not call the panic hook.
        resume_unwind(Box::new(error));
    }
}

/// Resumes interruptions when dropped.
pub struct Suspended(Option<Check>);

impl Drop for Suspended {
    fn drop(&mut self) {
        CHECK.set(self.0);
    }
}

/// Prevents interruptions while the result lives. The initializer of a `LazyLock` needs this: unwinding would poison it.
#[must_use]
pub fn suspend() -> Suspended {
    Suspended(CHECK.take())
}

/// Whether the caller runs inside [`catch`].
#[inline]
pub fn is_active() -> bool {
    CHECK.get().is_some()
}

/// Runs a computation that ends at the first checkpoint where `check` fails.
///
/// REQUIRES: the computation updates shared state only between checkpoints, or under [`suspend`].
///
/// # Errors
/// Those of the computation and of `check`.
#[inline]
pub fn catch<T>(check: Check, compute: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
    let outer = CHECK.replace(Some(check));
    let result = catch_unwind(AssertUnwindSafe(compute));
    CHECK.set(outer);
    result.unwrap_or_else(|payload| match payload.downcast::<SqlError>() {
        Ok(error) => Err(*error),
        Err(panic) => resume_unwind(panic),
    })
}
