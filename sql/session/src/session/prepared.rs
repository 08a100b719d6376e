//! A statement bound to the catalog: its parameters, its result, its plan.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use sql_context::activity::PlanCounts;
use sql_context::{Column, SessionView};
use sql_error::SqlError;
use sql_parser::{CursorStatement, Statement, StatementKind};
use sql_types::{Datum, PgType, decode_binary, encode_binary};

use super::plan::{Plan, Planned};

/// A prepared statement. It can be executed any number of times, in any transaction of its session; when the catalog has
/// moved since, it is planned anew on the way.
#[derive(Debug)]
pub struct Prepared {
    /// The parameters' types, `$1` first.
    pub params: Vec<PgType>,
    /// What its rows consist of; `None` when it returns none.
    pub columns: Option<Arc<[Column]>>,
    /// The statement.
    pub statement: Statement,
    /// The parameters' types as later plans are given them: values come as these, whatever a plan would infer by then.
    pub(crate) given: Vec<Option<PgType>>,
    /// The newest plan, or the outline of its plans.
    pub(crate) planned: ArcSwap<Planned>,
    pub(crate) plans: Arc<PlanCounts>,
    /// Whether PREPARE made it, rather than the protocol.
    pub(crate) is_from_sql: bool,
    /// Whether the client may rely on `columns`.
    is_described: AtomicBool,
}

impl Prepared {
    pub(crate) fn new(statement: Statement, planned: Arc<Planned>) -> Self {
        Prepared {
            params: planned.params.clone(),
            columns: planned.columns.clone(),
            statement,
            given: planned.params.iter().copied().map(Some).collect(),
            planned: ArcSwap::new(planned),
            plans: Arc::default(),
            is_from_sql: false,
            is_described: AtomicBool::new(true),
        }
    }

    /// Counts an execution for `pg_prepared_statements`.
    pub(crate) fn count_execution(&self, planned: &Planned) {
        let counter = if planned.substituted.is_some() { &self.plans.custom } else { &self.plans.generic };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// Lets a new plan have other columns. For the simple protocol, which describes the rows of the result.
    pub fn allow_other_columns(&self) {
        self.is_described.store(false, Ordering::Relaxed);
    }

    /// Whether it was prepared on its own, rather than as part of a simple Query message.
    pub(crate) fn is_extended(&self) -> bool {
        self.is_described.load(Ordering::Relaxed)
    }

    /// The parameters by the types as they are now, if any is of a type that a user has made. They were read before the statement
    /// took its catalog: a label may have been rolled back since, and a row that had it could never be read again.
    pub(crate) fn reread(
        &self,
        params: &[Datum],
        view: impl FnOnce() -> Arc<SessionView>,
    ) -> Result<Option<Arc<[Datum]>>, SqlError> {
        if self.params.iter().all(|ty| ty.user_oid().is_none()) {
            return Ok(None);
        }
        let view = view();
        let reread = |(value, ty): (&Datum, &PgType)| {
            if value.is_null() || ty.user_oid().is_none() {
                return Ok(value.clone());
            }
            let (ty, mut bytes) = (view.types.user_types.resolve(&(*ty).into())?.base, Vec::new());
            encode_binary(value, ty, -1, view.types.style.encoding, &mut bytes)?;
            decode_binary(&bytes, ty, -1, &view.types)
        };
        params.iter().zip(&self.params).map(reread).collect::<Result<_, _>>().map(Some)
    }

    /// Rejects a new plan whose rows the client would misread. The tables that the columns come from may differ.
    pub(crate) fn check_result(&self, planned: &Planned) -> Result<(), SqlError> {
        fn shape(columns: Option<&[Column]>) -> Option<Vec<(&str, PgType, i32)>> {
            Some(columns?.iter().map(|column| (column.name.as_str(), column.ty, column.typmod)).collect())
        }
        let is_same = shape(self.columns.as_deref()) == shape(planned.columns.as_deref());
        if is_same || !self.is_described.load(Ordering::Relaxed) { Ok(()) } else { Err(SqlError::changed_result()) }
    }

    /// The cursor that it names, if it is FETCH or MOVE.
    pub fn moved_cursor(&self) -> Option<String> {
        match &**self.statement.kind {
            StatementKind::Cursor(CursorStatement::Fetch { name, .. }) => Some(sql_bind::normalize(name)),
            _ => None,
        }
    }

    /// Whether it is a query without side effects, which can safely start before its rows are requested.
    pub fn is_pure_query(&self) -> bool {
        let planned = self.planned.load();
        matches!(planned.plan, Plan::Rows(_)) && !planned.is_eager && planned.query_writes.is_none()
    }

    /// Whether executing it may change rows that other statements of its transaction are still reading, or need a newer snapshot than theirs.
    pub fn may_change_rows(&self) -> bool {
        let planned = self.planned.load();
        planned.may_change_rows(&self.statement) || planned.locks_or_calls()
    }
}

impl Planned {
    /// See [`Prepared::may_change_rows`].
    pub(super) fn may_change_rows(&self, statement: &Statement) -> bool {
        match &self.plan {
            _ if self.calls_routines => true,
            Plan::Empty | Plan::Rows(_) | Plan::Cursor(_) => self.program.is_some(),
            Plan::Modify(_) => true,
            Plan::Utility => statement.properties().may_change_rows,
        }
    }
}
