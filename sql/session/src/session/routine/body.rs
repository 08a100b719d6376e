//! The statements of a routine: parsed once, planned when they are first reached, and executed within the statement that calls it.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sql_catalog::{Catalog, Language};
use sql_context::Row;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::stack::contained_async;
use sql_error::{SqlError, code};
use sql_execute::KeptRows;
use sql_parser::plpgsql::{NameConflict, Program, Sql};
use sql_parser::{Statement, StatementKind, parse, parse_plpgsql};
use sql_types::{Datum, Field, Type};
use sqlparser::ast;

use super::frame::Frame;
use super::values::fields_of;
use crate::session::plan::{Plan, Planned};
use crate::session::settings::RoutineSettings;
use crate::session::{Outcome, Session};

/// What the trees and plans of a body take for each byte of its text, roughly.
const BYTES_PER_BYTE: usize = 100;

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
    /// The first, and whether there is another.
    FirstTwo,
    All,
}

/// What a statement has come to.
pub(super) struct Answer {
    /// What its rows consist of; none if it gives none.
    pub fields: Option<Arc<[Field]>>,
    pub rows: Vec<Row>,
    /// How many rows it has given or changed, if it is one that does.
    pub count: Option<u64>,
    /// Of CALL: the variable that each output goes to.
    pub targets: Option<Vec<Option<usize>>>,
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
            && *types == types_of(planned)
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
        let mut answer = Answer { fields: None, rows: Vec::new(), count: None, targets: None, _hold: None };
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
        let nested = is_volatile.then(|| self.open_handle().transaction.nest());
        let outcome = contained_async(planned.levels, Box::pin(self.run(planned, statement, &params))).await;
        let mut answer = self.answer_of(outcome.map_err(SqlError::without_position)?, wanted).await?;
        drop(nested);
        let variable = |target: &Option<usize>| planned.used_variables.get((*target)?).copied();
        answer.targets = planned.call_targets.as_ref().map(|targets| targets.iter().map(variable).collect());
        self.report = None;
        self.take_asked_settings()?;
        if writes.is_some() {
            self.hold_writes().await?;
        }
        Ok(answer)
    }

    async fn answer_of(&self, outcome: Outcome, wanted: Wanted) -> Result<Answer, SqlError> {
        let Outcome::Rows { columns, mut rows, .. } = outcome else {
            let count = if let Outcome::Command { tag } = outcome {
                tag.rsplit(' ').next().and_then(|last| last.parse().ok())
            } else {
                None
            };
            return Ok(Answer { fields: None, rows: Vec::new(), count, targets: None, _hold: None });
        };
        let (mut kept, mut count) = (KeptRows::new(&self.memory), 0);
        while (wanted != Wanted::FirstTwo || count < 2)
            && let Some(batch) = rows.next().await?
        {
            count += batch.len() as u64;
            let room = match wanted {
                Wanted::Count => 0,
                Wanted::FirstTwo => 2,
                Wanted::All => usize::MAX,
            };
            batch.into_iter().take(room).try_for_each(|row| kept.push(row))?;
        }
        let (rows, hold) = kept.into_parts();
        Ok(Answer {
            fields: Some(fields_of(&self.names(), &columns)?),
            rows,
            count: Some(count),
            targets: None,
            _hold: Some(hold),
        })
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
