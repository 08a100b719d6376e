//! Room on the stack for statements that nest deeply, and a hold on panics.
//!
//! ```text
//!   text ─ parse ─▶ tree ─ levels ─▶ more than LEVELS_MAX: 54001
//!                    │
//!                    └─ bound, planned, executed, dropped: each with room for its levels
//!                         stack at hand suffices ─▶ there        else ─▶ on a mapped one, unmapped at the end
//! ```
//!
//! Trees of expressions and plans are walked by recursion: by us, by sqlparser, by DataFusion, and by whatever clones,
//! compares and drops them. None of that can be told to use less stack, so it is given enough: so many bytes for each level that the
//! statement has. Mapped memory that is not touched costs nothing. The part in use counts toward the memory budget:
//! see [`mapped_bytes`].
//!
//! Invariants:
//! - `depth_is_bounded`: no tree of a statement has more levels than were measured when it was parsed, and none more than [`LEVELS_MAX`].
//! - `panic_ends_statement`: a panic while a statement is parsed, planned or executed is an error of that statement (XX000), and is logged; so
//!   is one at COMMIT, but whether that has happened is not known (40003).
//!
//! Knows nothing of what the levels are of: the parser measures them.

use std::any::Any;
use std::cell::Cell;
use std::future::Future;
use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::Stream;

use crate::{SqlError, checkpoint, code};

/// The most levels that a statement may have: some more than PostgreSQL follows with the stack it has by default.
pub const LEVELS_MAX: usize = 5_000;
/// The most levels of an expression that a table keeps: it is evaluated and dropped beside statements that were measured without it.
pub const KEPT_LEVELS_MAX: usize = 500;
/// What a level is given. The largest frames are the binder's and the planner's, of a subquery in FROM, which counts as several levels.
const LEVEL_BYTES: usize = if cfg!(debug_assertions) { 40 << 10 } else { 20 << 10 };
/// What a statement takes besides: the frames below the ones that recur.
const BASE_BYTES: usize = 384 << 10;

thread_local! {
    /// The size of the current mapped segment, plus the bytes in use on those below it. Zero on the thread's own stack.
    static MAPPED_CAPACITY: Cell<usize> = const { Cell::new(0) };
}

/// The stack that the caller uses in addition to its thread's own.
#[inline]
pub fn mapped_bytes() -> usize {
    match MAPPED_CAPACITY.get() {
        0 => 0,
        capacity => capacity.saturating_sub(stacker::remaining_stack().unwrap_or(capacity)),
    }
}

/// Restores [`MAPPED_CAPACITY`] when a segment is left, also by unwinding.
struct OuterCapacity(usize);

impl Drop for OuterCapacity {
    fn drop(&mut self) {
        MAPPED_CAPACITY.set(self.0);
    }
}

/// Runs `work` on a new segment unless the current stack has `needed_bytes` left.
#[inline(always)]
fn ensure_room<T>(needed_bytes: usize, segment_bytes: usize, work: impl FnOnce() -> T) -> T {
    if stacker::remaining_stack().is_some_and(|remaining| remaining >= needed_bytes) {
        return work();
    }
    let _restore = OuterCapacity(MAPPED_CAPACITY.replace(mapped_bytes() + segment_bytes));
    stacker::grow(segment_bytes, work)
}

/// 54001: there are too many levels.
pub fn too_deep() -> SqlError {
    SqlError::new(code::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
        .hint(format!("A statement may nest {LEVELS_MAX} levels deep. Write it with fewer."))
}

/// Does work on trees of so many levels where there is room for it.
pub fn with_room<T>(levels: usize, work: impl FnOnce() -> T) -> T {
    let bytes = BASE_BYTES + levels * LEVEL_BYTES;
    ensure_room(bytes, bytes + BASE_BYTES, work)
}

/// Does the work for one level of what recurs, wherever it was begun. In a deep recursion, this is a [`checkpoint`].
pub fn level<T>(work: impl FnOnce() -> T) -> T {
    const RED_ZONE_BYTES: usize = 128 << 10;
    const SEGMENT_BYTES: usize = 2 << 20;
    /// Gives one check in 16 levels.
    const LEVEL_COST_BYTES: usize = 4 << 10;
    if mapped_bytes() > SEGMENT_BYTES {
        checkpoint::work(LEVEL_COST_BYTES);
    }
    ensure_room(RED_ZONE_BYTES, SEGMENT_BYTES, work)
}

/// The same for work that waits.
pub fn level_async<F: Future + Unpin>(mut work: F) -> impl Future<Output = F::Output> {
    std::future::poll_fn(move |context| level(|| Pin::new(&mut work).poll(context)))
}

/// Does work on trees of so many levels where there is room for it; a panic is an error.
pub fn contained<T>(levels: usize, work: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
    let done = catch_unwind(AssertUnwindSafe(|| with_room(levels, work)));
    done.unwrap_or_else(|panic| Err(panicked(code::INTERNAL_ERROR, &*panic)))
}

/// The same for work that waits, which its caller has pinned: a future that is moved here would be kept twice. After a panic it leaves
/// behind what a cancelled statement does.
pub fn contained_async<T>(
    levels: usize,
    work: impl Future<Output = Result<T, SqlError>> + Unpin,
) -> impl Future<Output = Result<T, SqlError>> + Unpin {
    contained_as(code::INTERNAL_ERROR, levels, work)
}

/// The same, where a panic is an error of this SQLSTATE.
pub fn contained_as<T>(
    code: &'static str,
    levels: usize,
    mut work: impl Future<Output = Result<T, SqlError>> + Unpin,
) -> impl Future<Output = Result<T, SqlError>> + Unpin {
    std::future::poll_fn(move |context| {
        let polled = catch_unwind(AssertUnwindSafe(|| with_room(levels, || Pin::new(&mut work).poll(context))));
        polled.unwrap_or_else(|panic| Poll::Ready(Err(panicked(code, &*panic))))
    })
}

/// The error for a panic, which is logged. The panic's hook has said where it was.
fn panicked(code: &'static str, panic: &(dyn Any + Send)) -> SqlError {
    // An interruption at a checkpoint is an ordinary error.
    if let Some(error) = panic.downcast_ref::<SqlError>() {
        return error.clone();
    }

    let said = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    let said = said.unwrap_or("no message");
    tracing::error!(panic = said, "a statement panicked");
    SqlError::new(code, "internal error").detail(said.to_owned())
}

/// A tree that is dropped where there is room for it.
#[derive(Debug)]
pub struct Deep<T> {
    levels: usize,
    /// There until it is dropped.
    tree: Option<T>,
}

impl<T> Deep<T> {
    /// A tree of so many levels.
    pub fn new(levels: usize, tree: T) -> Self {
        Deep { levels, tree: Some(tree) }
    }

    /// How many levels it has.
    pub fn levels(&self) -> usize {
        self.levels
    }
}

impl<T> Deref for Deep<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.tree.as_ref().expect("it is taken only when this is dropped")
    }
}

impl<T> Drop for Deep<T> {
    fn drop(&mut self) {
        let tree = self.tree.take();
        with_room(self.levels, || drop(tree));
    }
}

/// A stream that computes with trees of so many levels: polled and dropped where there is room; ended by an error when it panics.
pub struct DeepStream<S> {
    levels: usize,
    /// There until it has panicked, or is dropped.
    inner: Option<S>,
}

impl<S> DeepStream<S> {
    /// Computes with trees of so many levels.
    pub fn new(levels: usize, stream: S) -> Self {
        DeepStream { levels, inner: Some(stream) }
    }
}

impl<S, T> Stream for DeepStream<S>
where
    S: Stream<Item = Result<T, SqlError>> + Unpin,
{
    type Item = Result<T, SqlError>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        let levels = this.levels;
        let Some(inner) = &mut this.inner else { return Poll::Ready(None) };
        let polled = catch_unwind(AssertUnwindSafe(|| with_room(levels, || Pin::new(inner).poll_next(context))));
        polled.unwrap_or_else(|panic| {
            let inner = this.inner.take();
            with_room(levels, || drop(inner));
            Poll::Ready(Some(Err(panicked(code::INTERNAL_ERROR, &*panic))))
        })
    }
}

impl<S> Drop for DeepStream<S> {
    fn drop(&mut self) {
        let inner = self.inner.take();
        with_room(self.levels, || drop(inner));
    }
}
