//! The statements of a routine: parsed once, planned when they are first reached, and executed within the statement that calls it.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sql_catalog::{Catalog, Language};
use sql_context::Row;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::stack::contained_async;
use sql_error::{RetryScope, SqlError, code};
use sql_execute::{KeptRows, RowStream, SuspendedQuery};
use sql_parser::plpgsql::{NameConflict, Program, Sql};
use sql_parser::{Statement, StatementKind, parse, parse_plpgsql};
use sql_types::{Datum, Field, Type};
use sqlparser::ast;

use super::frame::Frame;
use super::values::fields_of;
use crate::session::plan::{Plan, Planned};
use crate::session::row_limit::RowLimit;
use crate::session::settings::RoutineSettings;
use crate::session::{Outcome, Session};

/// What the trees and plans of a body take for each byte of its text, roughly.
const BYTES_PER_BYTE: usize = 100;

/// How often a statement with its own snapshot is tried before its transaction fails.
const ATTEMPTS_MAX: u32 = 64;

/// A parsed body.
pub(super) struct Body {
    /// None in SQL.
    pub program: Option<Program>,
    pub statements: Vec<Statement>,
    /// What it last ran with, if it has settings of its own.
    pub settings: Mutex<Option<RoutineSettings>>,
    /// One place for each statement.
    plans: Mutex<Vec<Option<KnownPlan>>>,
    _hold: Hold,
}

/// A plan, the catalog that it is good for, and the types that its variables had.
type KnownPlan = (Arc<Planned>, Weak<Catalog>, Vec<Type>);

/// Which rows of a statement are needed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    /// None: only how many there are.
    Count,
    /// The first, and how many there are.
    FirstAndCount,
    /// So many. A query stops there.
    First(usize),
    /// So many for now, if computing more has effects; otherwise all.
    Batch(usize),
    All,
}

/// What a statement has come to.
#[derive(Default)]
pub(super) struct Answer {
    /// What its rows consist of; none if it gives none.
    pub fields: Option<Arc<[Field]>>,
    pub rows: Vec<Row>,
    /// How many rows it has given or changed, if it is one that does.
    pub count: Option<u64>,
    /// Of CALL: the variable that each output goes to.
    pub targets: Option<Vec<Option<usize>>>,
    /// The variables that a statement used, where one row was expected and it gave another number.
    pub parameters: Vec<(String, Datum, Type)>,
    /// The rest of a query after [`Wanted::Batch`].
    pub suspended: Option<Box<SuspendedQuery>>,
    _hold: Option<Hold>,
}

impl Body {
    pub fn parse(language: Language, text: &str, memory: &ClientMemory) -> Result<Body, SqlError> {
        let hold = memory.hold(text.len() * BYTES_PER_BYTE)?;
        let (program, statements) = match language {
            Language::Sql => (None, statements_of(text)?),
            Language::Plpgsql => parse_plpgsql(text).map(|(program, statements)| (Some(program), statements))?,
        };
        Ok(Body {
            program,
            plans: Mutex::new(vec![None; statements.len()]),
            statements,
            settings: Mutex::default(),
            _hold: hold,
        })
    }
}

fn statements_of(text: &str) -> Result<Vec<Statement>, SqlError> {
    Ok(parse(text).map_err(SqlError::without_position)?.into_iter().filter(|statement| !statement.is_empty()).collect())
}

impl Session {
    /// The plan of a statement of a body.
    pub(super) async fn plan_written(
        &mut self,
        body: &Body,
        place: Sql,
        frame: &Frame,
    ) -> Result<Arc<Planned>, SqlError> {
        let types_of = |planned: &Planned| {
            planned.used_variables.iter().map(|at| frame.variables.types[*at].clone()).collect::<Vec<_>>()
        };
        self.follow_access();
        let (catalog, statement) = (Arc::downgrade(self.handle().await?.catalog()), &body.statements[place]);
        if let Some((planned, known, types)) = &body.plans.lock()[place]
            && known.ptr_eq(&catalog)
            && planned.settings_version == self.settings.version()
            && planned.statistics_version == self.shared.manager.current().statistics.version()
            && types.iter().zip(types_of(planned)).all(|(old, new)| *old == new && old.collation == new.collation)
            // Such a statement plans its query as it runs, for which it needs the variables.
            && !matches!(planned.plan, Plan::Utility)
        {
            return Ok(planned.clone());
        }
        let planned = self.plan_in(statement, frame).await?;
        body.plans.lock()[place] = Some((planned.clone(), catalog, types_of(&planned)));
        Ok(planned)
    }

    async fn plan_in(&mut self, statement: &Statement, frame: &Frame) -> Result<Arc<Planned>, SqlError> {
        self.calls.variables = Some((statement.text.clone(), Arc::new(frame.variables.clone())));
        Box::pin(self.plan(statement, &[])).await.map_err(SqlError::without_position)
    }

    /// Executes a statement of a body.
    pub(super) async fn run_written(
        &mut self,
        body: &Body,
        place: Sql,
        frame: &Frame,
        is_volatile: bool,
        wanted: Wanted,
    ) -> Result<Answer, SqlError> {
        let planned = self.plan_written(body, place, frame).await?;
        self.run_within(&planned, &body.statements[place], frame, is_volatile, wanted).await
    }

    /// Executes the statements of a text, with these parameters. Answers for the last.
    pub(super) async fn run_text(
        &mut self,
        text: &str,
        params: Vec<(Datum, Type)>,
        is_volatile: bool,
        wanted: Wanted,
    ) -> Result<Answer, SqlError> {
        let (_hold, mut frame) = (self.memory.hold(text.len() * BYTES_PER_BYTE)?, Frame::new(NameConflict::UseColumn));
        for (number, (value, ty)) in (1..).zip(params) {
            frame.declare(None, &format!("${number}"), ty, value);
        }
        let mut answer = Answer::default();
        for statement in statements_of(text)? {
            self.follow_access();
            let planned = self.plan_in(&statement, &frame).await?;
            answer = self.run_within(&planned, &statement, &frame, is_volatile, wanted).await?;
        }
        Ok(answer)
    }

    async fn run_within(
        &mut self,
        planned: &Planned,
        statement: &Statement,
        frame: &Frame,
        is_volatile: bool,
        wanted: Wanted,
    ) -> Result<Answer, SqlError> {
        self.settings.check_restrictions(statement)?;
        check_nestable(statement)?;
        if planned.tables.iter().any(|table| self.calls.altered.contains(table)) {
            return Err(SqlError::new(
                code::OBJECT_IN_USE,
                "a routine cannot use a table for whose alteration it is called",
            ));
        }
        let writes = planned.writes(statement);
        if let Some(what) = writes.as_ref().filter(|_| !is_volatile) {
            return Err(SqlError::new(
                code::FEATURE_NOT_SUPPORTED,
                format!("{what} is not allowed in a non-volatile function"),
            ));
        }
        self.calls.writes += u64::from(
            writes.is_some() || (matches!(planned.plan, Plan::Utility) && planned.may_change_rows(statement)),
        );
        self.handle().await?;
        self.use_planned(planned).await?;
        let params = planned.used_variables.iter().map(|at| frame.value(*at).clone()).collect();
        let mut answer = match is_volatile {
            true => self.run_volatile(planned, statement, &params, wanted).await?,
            false => self.run_for_answer(planned, statement, &params, wanted).await?,
        };
        if matches!(wanted, Wanted::First(2) | Wanted::FirstAndCount) && answer.count != Some(1) {
            answer.parameters = frame.named_values(&planned.used_variables);
        }
        let variable = |target: &Option<usize>| planned.used_variables.get((*target)?).copied();
        answer.targets = planned.call_targets.as_ref().map(|targets| targets.iter().map(variable).collect());
        self.report = None;
        self.take_asked_settings()?;
        if writes.is_some() {
            self.hold_writes().await?;
        }
        Ok(answer)
    }

    /// Executes a statement of a volatile routine. At READ COMMITTED it has its own snapshot, and is retried after a conflict.
    async fn run_volatile(
        &mut self,
        planned: &Planned,
        statement: &Statement,
        params: &Arc<[Datum]>,
        wanted: Wanted,
    ) -> Result<Answer, SqlError> {
        let transaction = self.open_handle().transaction.clone();
        let is_expression =
            matches!(planned.plan, Plan::Rows(_)) && planned.tables.is_empty() && !planned.calls_routines;
        if is_expression || transaction.isolation() != txn::Isolation::ReadCommitted {
            let _nested = transaction.nest();
            return self.run_for_answer(planned, statement, params, wanted).await;
        }

        let mark = self.mark();
        let advisory_mark = self.advisory_locks.mark();
        let notices = self.notices.len();
        let mut attempts = 0;
        loop {
            let nested = transaction.nest_with_snapshot();
            let error = match self.run_for_answer(planned, statement, params, wanted).await {
                Err(error) if error.retry == RetryScope::Statement && nested.can_rewind() => error,
                answer => return answer,
            };

            attempts += 1;
            if attempts == ATTEMPTS_MAX || !Box::pin(self.advisory_locks.undo(advisory_mark)).await {
                return Err(error.retrying(RetryScope::Transaction));
            }
            nested.rewind()?;
            self.notices.truncate(notices);
            Box::pin(self.go_back(&mark)).await;
        }
    }

    async fn run_for_answer(
        &mut self,
        planned: &Planned,
        statement: &Statement,
        params: &Arc<[Datum]>,
        wanted: Wanted,
    ) -> Result<Answer, SqlError> {
        let limit = match wanted {
            Wanted::First(rows) => RowLimit::Final(rows),
            Wanted::Batch(rows) if planned.is_eager => RowLimit::Resumable(rows),
            _ => RowLimit::None,
        };
        let run = Box::pin(self.run_limited(planned, statement, params, limit));
        Ok(match contained_async(planned.levels, run).await.map_err(SqlError::without_position)? {
            Outcome::Rows { columns, rows, .. } => {
                let answer = Answer::of_rows(rows, wanted, &self.memory).await?;
                Answer { fields: Some(fields_of(&self.names(), &columns)?), ..answer }
            }
            Outcome::Command { tag } => {
                Answer { count: tag.rsplit(' ').next().and_then(|last| last.parse().ok()), ..Answer::default() }
            }
            _ => Answer::default(),
        })
    }
}

impl Answer {
    /// Counts rows, and keeps those that are wanted.
    pub async fn of_rows(mut stream: RowStream, wanted: Wanted, memory: &ClientMemory) -> Result<Answer, SqlError> {
        let kept_max = match wanted {
            Wanted::Count => 0,
            Wanted::FirstAndCount => 1,
            Wanted::First(rows) => rows,
            Wanted::Batch(_) | Wanted::All => usize::MAX,
        };
        let mut kept = KeptRows::new(memory);
        let mut count = 0;
        while let Some(batch) = stream.next().await? {
            count += batch.len() as u64;
            batch.into_iter().take(kept_max - kept.rows().len()).try_for_each(|row| kept.push(row))?;
        }

        let (rows, hold) = kept.into_parts();
        Ok(Answer { rows, count: Some(count), suspended: stream.suspended, _hold: Some(hold), ..Answer::default() })
    }
}

/// Refuses what only a client can ask for.
fn check_nestable(statement: &Statement) -> Result<(), SqlError> {
    let controls = statement.begins_transaction() || statement.ends_transaction() || statement.sets_transaction();
    let what = match &**statement.kind {
        StatementKind::Sql(ast::Statement::Savepoint { .. } | ast::Statement::ReleaseSavepoint { .. }) => "a savepoint",
        StatementKind::Sql(ast::Statement::Copy { .. }) => "COPY",
        StatementKind::Sql(ast::Statement::Discard { .. }) => "DISCARD",
        StatementKind::Cursor(_) => "a cursor",
        _ if controls => "controlling the transaction",
        _ if statement.as_of.is_some() => "AS OF SYSTEM TIME",
        _ => return Ok(()),
    };
    Err(SqlError::unsupported(format!("{what} within a routine")))
}
