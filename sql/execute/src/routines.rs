//! How a statement has its session execute the routines that it calls.
//!
//! ```text
//!   the statement, on whatever thread ── invocation ──▶ its session ─▶ the routine's own statements
//!                        it waits     ◀──── values ────┘
//! ```
//!
//! Invariant: nothing of a statement reads or writes while a routine runs that it has called. So a query that runs apart computes its
//! next rows only when they are asked for.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use sql_bind::tree::RoutineCall;
use sql_catalog::pg_catalog::SessionFunction;
use sql_catalog::{Command, Table};
use sql_context::{PostgresVersion, RunAs, User, Users};
use sql_error::{SqlError, code};
use sql_types::{Datum, Field, PgType, UserTypes};
use tokio::sync::{Notify, oneshot};

use crate::{ChangedRows, KeptRows, TransitionRows};

/// What is to be executed.
#[derive(Debug)]
pub enum Invocation {
    /// A function or a procedure, with the values of its inputs.
    Routine(Arc<RoutineCall>, Vec<Datum>),
    /// A set-returning SQL function, for its next rows.
    NextRows(Arc<RoutineCall>, Vec<Datum>, Continuation),
    /// The function of a trigger.
    Trigger(TriggerCall),
    /// The function of an event trigger, by its OID.
    EventTrigger(u32, Arc<sql_context::TriggerEvent>),
    /// The changes that `set_config` has requested.
    Settings,
    /// See [`sql_bind::tree::Effect::CurrentPolicy`], whose arguments these are. Gives a row if the policies hold.
    CurrentPolicy(Vec<Datum>),
    /// The text of a query that may not write. Gives each of its rows as one record.
    Query(String),
    /// A built-in function. Unless it returns a set, no argument is NULL.
    Session(SessionFunction, Vec<Datum>),
    /// The rows of a system table that the session serves, by the table's OID and the version of its layout.
    SystemRows(u32, PostgresVersion),
}

/// The state of a function between two of its rows, whose type only the session knows. It is empty before the first row and after
/// the last.
pub type Continuation = Arc<Mutex<Option<Box<dyn Any + Send>>>>;

/// Why a trigger fires.
#[derive(Clone, Debug)]
pub struct TriggerCall {
    /// Its table.
    pub table: Arc<Table>,
    /// Its place among the triggers of that.
    pub place: usize,
    /// What is done to the table.
    pub event: Command,
    /// The table's hidden region columns, if it has any. Both rows carry their values.
    pub hidden: Option<Arc<[Field]>>,
    /// The row as it was; NULL if there is none.
    pub old: Datum,
    /// The same as it becomes.
    pub new: Datum,
    /// The rows of its transition tables, if it declares any.
    pub transition: Option<Arc<TransitionRows>>,
    /// The role that it runs as. `None` is the current user when it fires.
    pub role: Option<User>,
}

/// Where the values go, each as a row of one column.
pub type Reply = oneshot::Sender<Result<KeptRows, SqlError>>;

/// An invocation, the role and restriction of the expression that makes it, and the receiver of its values.
type Request = (Invocation, Option<RunAs<'static>>, Reply);

/// Executes functions on the caller's thread, as long as they only compute.
pub trait LocalCalls: Send {
    /// The users that its calls run as.
    fn users(&self) -> &Users;

    /// The values of a call; `None`, without any effect, if it needs the session.
    fn try_call<'a>(
        &'a mut self,
        call: &'a Arc<RoutineCall>,
        args: &'a [Datum],
    ) -> BoxFuture<'a, Result<Option<KeptRows>, SqlError>>;
}

/// Between one statement and its session.
#[derive(Default)]
pub struct Routines {
    waiting: Mutex<VecDeque<Request>>,
    arrived: Notify,
    local: Mutex<Option<Box<dyn LocalCalls>>>,
    /// The settings, once an invocation has changed them.
    pub changed_view: sql_context::ChangedView,
    /// Set if the statement locks rows, and its transaction may change them before it returns them.
    pub(crate) changed_rows: Option<Arc<ChangedRows>>,
    /// For a query that locks rows on demand: how many more rows the current fetch asks for.
    pub(crate) rows_requested: Mutex<Option<usize>>,
    has_written: AtomicBool,
    session_calls: AtomicUsize,
    effects: AtomicUsize,
}

impl Routines {
    /// For a statement that skips these rows when it locks.
    pub fn skipping(changed_rows: Option<Arc<ChangedRows>>) -> Arc<Self> {
        Arc::new(Routines { changed_rows, ..Routines::default() })
    }

    /// Tells a query that locks rows on demand how many it may lock at once.
    pub fn request_rows(&self, count: usize) {
        if let Some(requested) = &mut *self.rows_requested.lock() {
            *requested = count;
        }
    }

    /// The next invocation. Cancel safe.
    pub async fn next(&self) -> Request {
        loop {
            if let Some(next) = self.waiting.lock().pop_front() {
                return next;
            }
            self.arrived.notified().await;
        }
    }

    /// Replaces the executor of calls that need no session. REQUIRES: the statement is waiting or suspended.
    pub fn set_local(&self, local: Option<Box<dyn LocalCalls>>) {
        *self.local.lock() = local;
    }

    /// The values of a routine: one, unless it returns a set.
    pub(crate) async fn invoke(&self, invocation: Invocation, users: &Users) -> Result<KeptRows, SqlError> {
        let run_as = match &invocation {
            Invocation::Trigger(TriggerCall { role: Some(role), .. }) => {
                Some(RunAs { role: Some(role.clone()), settings: &[], restriction: users.innermost_restriction })
            }
            _ => RunAs::required_by(users),
        };
        if let Invocation::Routine(call, args) = &invocation
            && !call.is_for_index
        {
            let local = self.local.lock().take_if(|local| run_as.iter().all(|own| own.is_in_effect(local.users())));
            if let Some(mut local) = local {
                let values = local.try_call(call, args).await?;
                self.set_local(Some(local));
                if let Some(values) = values {
                    return Ok(values);
                }
            }
        }

        self.session_calls.fetch_add(1, Ordering::Relaxed);
        let (reply, values) = oneshot::channel();
        self.waiting.lock().push_back((invocation, run_as, reply));
        self.arrived.notify_one();
        values.await.unwrap_or_else(|_| Err(SqlError::cancelled()))
    }

    /// The number of invocations that have needed the session.
    pub(crate) fn session_calls(&self) -> usize {
        self.session_calls.load(Ordering::Relaxed)
    }

    /// Whether one of them may have changed rows.
    pub(crate) fn has_written(&self) -> bool {
        self.has_written.load(Ordering::Relaxed)
    }

    /// Changes whenever a call with the same arguments as before might do something else.
    pub(crate) fn effects(&self) -> usize {
        self.effects.load(Ordering::Relaxed)
    }

    /// Ends the reuse of the results of all calls so far.
    pub fn note_effects(&self) {
        self.effects.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes that an invocation may have changed rows.
    pub fn note_writes(&self) {
        self.has_written.store(true, Ordering::Relaxed);
    }
}

/// Rejects a returned row whose fields are not where the calling statement expects them. A routine sees DDL that
/// committed after its caller was planned with `types`.
pub(crate) fn check_fields(value: &Datum, ty: PgType, types: &UserTypes) -> Result<(), SqlError> {
    let row = match value {
        Datum::Record(row) => row,
        Datum::Array(array) if array.element.is_row() => {
            return array.values.iter().try_for_each(|element| check_fields(element, array.element, types));
        }
        _ => return Ok(()),
    };

    if let Some(expected) = types.fields(ty).filter(|expected| !Arc::ptr_eq(expected, &row.fields)) {
        let is_in_place = |(planned, actual): (&Field, &Field)| {
            planned.ty.base == actual.ty.base
                && (planned.name == actual.name || expected.iter().all(|other| other.name != actual.name))
        };
        if row.fields.len() < expected.len() || !expected.iter().zip(row.fields.iter()).all(is_in_place) {
            let message = format!("type {ty} was changed while a function that returns it was running");
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }
    }
    row.fields.iter().zip(&row.values).try_for_each(|(field, value)| check_fields(value, field.ty.base, types))
}
