//! What statements and sessions hold in memory, counted whole.
//!
//! ```text
//!   operators ── reserve ──────────▶ Account ──▶ the node's pool, which refuses what is too much: spilled, or 53200
//!   the thread's allocations ── reconcile() ▶ Account: what is held and nobody has reserved, reserved as well      ▲
//!   sessions, connections ── hold(bytes) ──▶ ClientMemory: all of its holds, beyond what every client may ────────┘
//! ```
//!
//! DataFusion's sorts, joins and groups reserve what they hold; our own operators do not, nor does what
//! a function makes of one row. A query has a thread of its own, so what that thread has allocated and not freed is what the query
//! holds, whoever holds it. It is looked at wherever a query looks whether to go on ([`crate::interrupt`]). What passes from thread to
//! thread is counted by those who keep it: a [`Hold`] says how much, and gives it back when it is dropped.
//!
//! What can grow with a statement or a session, and how it is kept in bounds:
//!
//! | what | how |
//! |---|---|
//! | operators, functions, plans of queries; EXPLAIN ANALYZE | the query's [`Account`] |
//! | a message that is not there whole yet | a hold of the connection for its length; refused, it is passed over |
//! | a text's statements: tokens, trees, plans; prepared statements, in a portal too | a hold for as many bytes as its text and tokens take, as long as any of them is kept |
//! | literals and parameters | with their text; a hold of each portal |
//! | rows on their way to the client, a suspended portal's among them | pieces of [`PIECE_BYTES`]; larger rows by a hold of the stream, with what encoding them takes |
//! | rows that RETURNING gives, rows found before the first is changed, keys that ON CONFLICT has touched | holds of the statement |
//! | rows of VALUES, of COPY in and out | built, cut and written by pieces; a line of COPY by a hold |
//! | writes of a transaction | at most its buffer, a hold of the session between statements; without room it is spilled |
//! | settings, savepoints, names of prepared statements and portals | holds of the session |
//! | what a client has not read | sent once there is a buffer of it, after every message |
//! | the statement that others are told of | its beginning only |
//!
//! Nobody takes all of the pool: a query, or a client, may hold so much more only as long as it holds at most three times what is left
//! then. One that takes what it can get leaves a quarter; the next, three quarters of that at most; and what needs little finds it.
//!
//! Invariants:
//! - `held_is_reserved`: what a query holds on its thread is reserved, but for [`SLACK_BYTES`] and what it allocates between two looks.
//! - What a client has holds for is reserved, but for [`FREE_BYTES`].
//! - `some_is_left`: who grows holds at most three times what is left, or stays within its role's [reserve](crate::share::reserve_left).
//!
//! Source: Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches" (1998).
//!
//! Deliberately not counted: what the storage engine allocates on a query's thread while it reads, most of which is its block cache's;
//! the catalog, which all sessions share and which grows with what is in it; what the layers below have under way for a request, which
//! they bound by its bytes; the few pages or batches of each worker of a parallel query, of which a node has a bounded number.

mod hold;
mod pool;

use std::fmt;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::ThreadId;

use parking_lot::Mutex;
use sql_error::{SqlError, stack};

pub use hold::{ClientMemory, Hold};
pub use pool::{Pool, Reservation};

use crate::share::{Charge, Limit};

/// Rows are handed on, and written, in pieces of about so much.
pub const PIECE_BYTES: usize = 256 << 10;
/// What a client may hold without having reserved it, so that what is small is never refused.
const FREE_BYTES: usize = 1 << 20;
/// What a query may hold without having reserved it: its plan, and batches between operators.
const SLACK_BYTES: usize = 4 << 20;
/// A change of less than this is not worth a look.
const STEP_BYTES: i64 = 128 << 10;
/// A smaller value is allocated without asking for room.
const LARGE_VALUE_BYTES: usize = 1 << 20;

/// Bytes that the calling thread has allocated and not freed; less than zero where it has freed what others allocated.
pub type Meter = fn() -> i64;

static METER: OnceLock<Meter> = OnceLock::new();

/// Says how to find out what a thread holds; the first one stays. Without one, only what operators reserve is counted.
pub fn install_meter(meter: Meter) {
    let _ = METER.set(meter);
}

/// The thread's allocations and its mapped stack.
pub(crate) fn held_by_thread() -> Option<i64> {
    METER.get().map(|meter| meter() + stack::mapped_bytes() as i64)
}

/// What one query holds.
pub struct Account {
    /// What its operators have reserved.
    operators: Mutex<Reservation>,
    /// What the thread held at the last look.
    seen: AtomicI64,
    rest: Mutex<Rest>,
}

/// What is held beyond what is reserved.
struct Rest {
    /// Whose allocations are the query's.
    thread: ThreadId,
    /// What the thread held before the query, or less.
    before: i64,
    reservation: Reservation,
    /// The part within [`SLACK_BYTES`], which only the role's limit counts.
    slack: Charge,
}

/// Lock order: `rest`, then `operators`.
impl Account {
    /// Of a query that runs on the calling thread.
    pub fn open(pool: &Arc<Pool>) -> Arc<Account> {
        Account::above(pool, held_by_thread().unwrap_or(0))
    }

    /// Counts the calling thread's allocations above an earlier reading of the [`Meter`].
    pub(crate) fn above(pool: &Arc<Pool>, before: i64) -> Arc<Account> {
        let rest = Mutex::new(Rest {
            thread: std::thread::current().id(),
            before,
            reservation: Reservation::new(pool),
            slack: Charge::new(pool.share(), Limit::Memory),
        });
        Arc::new(Account { operators: Mutex::new(Reservation::new(pool)), seen: AtomicI64::new(before), rest })
    }

    /// Reserves bytes for an operator.
    ///
    /// # Errors
    /// 53200 when the pool refuses.
    pub fn try_reserve(&self, bytes: usize) -> Result<(), SqlError> {
        let rest = self.rest.lock();
        let mut operators = self.operators.lock();
        let wanted = operators.bytes().saturating_add(bytes);
        operators.try_resize(wanted, rest.reservation.bytes())
    }

    /// Counts bytes that an operator holds already, whether or not there is room for them.
    pub fn reserve(&self, bytes: usize) {
        let mut operators = self.operators.lock();
        let wanted = operators.bytes().saturating_add(bytes);
        operators.resize(wanted);
    }

    /// Gives back bytes of an operator.
    pub fn release(&self, bytes: usize) {
        let mut operators = self.operators.lock();
        let wanted = operators.bytes().saturating_sub(bytes);
        operators.resize(wanted);
    }

    /// Reserves what is held and not reserved yet, and gives back what is no longer held.
    ///
    /// # Errors
    /// 53200 when the pool refuses.
    pub fn reconcile(&self) -> Result<(), SqlError> {
        let Some(held) = held_by_thread() else { return Ok(()) };
        if (held - self.seen.load(Ordering::Relaxed)).abs() < STEP_BYTES {
            return Ok(());
        }
        let mut rest = self.rest.lock();
        if rest.thread != std::thread::current().id() {
            return Ok(());
        }

        rest.before = rest.before.min(held);
        let reserved = self.operators.lock().bytes();
        let unreserved = usize::try_from(held - rest.before).unwrap_or(0).saturating_sub(reserved);
        rest.slack.try_resize(unreserved.min(SLACK_BYTES))?;
        rest.reservation.try_resize(unreserved.saturating_sub(SLACK_BYTES), reserved)?;
        self.seen.store(held, Ordering::Relaxed);
        Ok(())
    }

    /// Whether so much more could be reserved.
    ///
    /// # Errors
    /// 53200 when the pool would refuse.
    pub fn room_for(&self, bytes: usize) -> Result<(), SqlError> {
        if bytes < LARGE_VALUE_BYTES {
            return Ok(());
        }
        self.try_reserve(bytes).map(|()| self.release(bytes))
    }

    /// Does some work whose allocations are somebody else's.
    pub fn aside<T>(&self, work: impl FnOnce() -> T) -> T {
        let before = held_by_thread();
        let value = work();
        if let (Some(before), Some(after)) = (before, held_by_thread()) {
            let mut rest = self.rest.lock();
            if rest.thread == std::thread::current().id() {
                let others = after - before;
                rest.before += others;
                self.seen.fetch_add(others, Ordering::Relaxed);
            }
        }
        value
    }
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Account").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
