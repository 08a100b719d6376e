//! `AS OF SYSTEM TIME`: the past, by statement or by transaction.
//!
//! ```text
//!   SELECT … AS OF SYSTEM TIME '-10s'              the implicit transaction of the statement reads there
//!   BEGIN AS OF SYSTEM TIME '2026-01-01 12:00'     so does every statement up to COMMIT
//!   SET TRANSACTION AS OF SYSTEM TIME …            likewise, before the first statement
//!   … AS OF SYSTEM TIME follower_read_timestamp()  far enough back for the nearest replica to serve it
//!   … AS OF SYSTEM TIME with_max_staleness('10s')  as new as the nearest replicas have it, and no older than that; or with_min_timestamp(…)
//! ```
//!
//! The time is an expression without columns: a time, an interval counted from now, or nanoseconds since 1970, perhaps with a
//! logical part (`1580361670629466905.0000000001`). The tables are those of that time, too. Nothing is locked, and nothing can be
//! written. The syntax is CockroachDB's; PostgreSQL has none.
//!
//! A statement of bounded staleness begins at the present. A follower that is not that far says how far it is, and the statement begins
//! anew there, as long as no row has left. So only the ranges that it reads have a say, and all are read at one timestamp.

use std::ops::RangeInclusive;
use std::sync::Arc;

use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Expr};
use sql_catalog::{CutOff, Pin};
use sql_context::SessionBase;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::{Statement, StatementKind};
use sql_types::{CastContext, Datum, PgType, add_interval, cast, interval, parse_text};
use sqlparser::ast;
use txn::{RetryReason, Timestamp};

use super::Session;

/// The past that a transaction reads.
pub(super) struct AsOf {
    /// What was asked for.
    asked: String,
    /// What that came to.
    pub timestamp: Timestamp,
    /// With bounded staleness, how old it may get.
    bound: Option<Timestamp>,
    /// How often it has gone back for that.
    steps: u32,
    /// A range has no quorum, so bounded staleness may go back beyond the last schema change.
    may_predate_catalog: bool,
    /// False for the source of a write, which would otherwise wait for its own transaction's DDL.
    pub locks_tables: bool,
}

/// The snapshot that a transaction has imported.
pub(super) struct ImportedSnapshot {
    /// Its time, as the operand of `AS OF SYSTEM TIME`.
    pub time: Arc<ast::Expr>,
    /// The client has not declared the transaction READ ONLY.
    pub may_write: bool,
    /// Holds back garbage collection, also before the first query and between two `CREATE TABLE AS`.
    _pin: Box<Pin>,
}

/// Where one attempt at a historical transaction reads.
#[derive(Clone, Copy)]
pub(super) struct Snapshot {
    pub timestamp: Timestamp,
    /// How far a follower may still send it back.
    pub min_timestamp: Option<Timestamp>,
    /// The node's catalog may not be that of `timestamp`.
    pub needs_catalog: bool,
}

/// How often a statement of bounded staleness begins anew. Ranges that are further behind still are read at their leaseholders.
const STEPS_MAX: u32 = 8;

/// What the expression of the clause tells.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The time to read at.
    Exact,
    /// The oldest that will do.
    MinTimestamp,
    /// How long ago that is.
    MaxStaleness,
}

impl AsOf {
    /// For the source query of a write.
    pub fn of_source(timestamp: Timestamp) -> Self {
        AsOf { asked: String::new(), timestamp, bound: None, steps: 0, may_predate_catalog: false, locks_tables: false }
    }

    /// Whether any timestamp within a bound will do.
    pub fn is_bounded(&self) -> bool {
        self.bound.is_some()
    }

    /// Whether the client left the choice of the time to the node.
    pub fn is_follower_read(&self) -> bool {
        self.asked.eq_ignore_ascii_case("follower_read_timestamp()")
    }

    /// The snapshot of the next attempt, given the times at which the node's catalog is `known` to have been current.
    ///
    /// # Errors
    /// 58000 if the node was cut off before any acceptable time.
    pub fn snapshot(&self, known: &RangeInclusive<Timestamp>, cut_off: Option<&CutOff>) -> Result<Snapshot, SqlError> {
        if let Some(cut_off) = cut_off.filter(|cut_off| cut_off.since < self.bound.unwrap_or(self.timestamp)) {
            return Err(cut_off.error());
        }
        let Some(bound) = self.bound else {
            let needs_catalog = !known.contains(&self.timestamp);
            return Ok(Snapshot { timestamp: self.timestamp, min_timestamp: None, needs_catalog });
        };

        // Bounded staleness goes by the tables as they are, and so no further back than they have been so.
        let oldest = if self.may_predate_catalog { bound } else { bound.max(*known.start()) };
        let timestamp = cut_off.map_or(self.timestamp, |cut_off| self.timestamp.min(cut_off.since)).max(oldest);
        let min_timestamp = (self.steps < STEPS_MAX).then_some(oldest);
        Ok(Snapshot { timestamp, min_timestamp, needs_catalog: timestamp < *known.start() })
    }

    /// Makes the first error about an unreachable region retryable, if an older snapshot would do.
    pub fn retry_further_back(&mut self, error: SqlError) -> SqlError {
        if error.unavailable_key.is_none() || !self.is_bounded() || self.may_predate_catalog {
            return error;
        }
        self.may_predate_catalog = true;
        self.steps = 0;
        error.retrying(sql_error::RetryScope::Transaction)
    }
}

/// Binds the expression of the clause; of a function of bounded staleness, its argument.
pub(super) fn bind(asked: &ast::Expr, binder: &mut Binder<'_>) -> Result<(Form, Expr), SqlError> {
    if let ast::Expr::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. }) = asked
        && let [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(argument))] = &list.args[..]
    {
        let form = match name.to_string().to_lowercase().as_str() {
            "with_min_timestamp" => Some((Form::MinTimestamp, PgType::TimestampTz)),
            "with_max_staleness" => Some((Form::MaxStaleness, PgType::Interval)),
            _ => None,
        };
        if let Some((form, ty)) = form {
            let argument = binder.bind(argument)?;
            return Ok((form, binder.exprs.assign_to(argument, &ty.into(), || format!("argument of {name}"))?));
        }
    }
    Ok((Form::Exact, binder.bind_resolved(asked)?))
}

impl Session {
    /// Takes in when the statement wants to read, before it is planned or executed. The types and values of its parameters are there
    /// when it is executed; a time that depends on them waits until then, and the statement is described by the tables of the present.
    ///
    /// # Errors
    /// 22023 for what is no time, or lies ahead; 25001 when the transaction has begun already.
    pub(super) async fn adopt_as_of(
        &mut self,
        statement: &Statement,
        params: Option<(&[PgType], &[Datum])>,
    ) -> Result<(), SqlError> {
        let Some(asked) = &statement.as_of else { return Ok(()) };
        let mut text = asked.to_string();
        let numbers = parameters_of(&**asked);
        self.source_time = None;
        if params.is_none() && !numbers.is_empty() {
            return Ok(());
        }
        let ((types, values), view) = (params.unwrap_or_default(), self.view());
        for (number, (ty, value)) in (1..).zip(types.iter().zip(values)).filter(|(number, _)| numbers.contains(number))
        {
            let value =
                if value.is_null() { "NULL".to_owned() } else { sql_types::to_text(value, *ty, -1, &view.types) };
            text = format!("{text}, with ${number} = {value},");
        }
        if statement.historical_source().is_some() {
            self.source_time = Some(self.exact_timestamp(statement, asked, values)?);
            return Ok(());
        }
        if self.open.as_of.as_ref().is_some_and(|known| known.asked == text) {
            return Ok(());
        }
        let of_transaction = statement.begins_transaction() || statement.sets_transaction();
        if self.open.as_of.is_some() || self.open.statements > 0 || (self.open.explicit && !of_transaction) {
            return Err(SqlError::new(
                code::ACTIVE_SQL_TRANSACTION,
                "AS OF SYSTEM TIME must come before any query of its transaction, and once",
            )
            .hint("In a transaction block, use BEGIN AS OF SYSTEM TIME."));
        }
        let (form, timestamp) = self.past_timestamp(statement, asked, &text, (types, values))?;
        if form != Form::Exact && of_transaction {
            let error = SqlError::unsupported("bounded staleness for a transaction block");
            return Err(error.hint("Give it to a single statement, or use follower_read_timestamp()."));
        }
        let now = self.shared.database.now()?;
        if timestamp > now {
            return Err(invalid(&text).detail("It lies in the future."));
        }
        let handle = self.open.handle.take();
        self.discard(handle).await;
        let (timestamp, bound) = if form == Form::Exact { (timestamp, None) } else { (now, Some(timestamp)) };
        self.open.as_of =
            Some(AsOf { asked: text, timestamp, bound, steps: 0, may_predate_catalog: false, locks_tables: true });
        if matches!(**statement.kind, StatementKind::SetTransactionTime { is_snapshot: true }) {
            let may_write = !self.modes().is_read_only;
            let pin = Box::new(Pin::new(&self.shared.manager, &self.activity));
            pin.reads_from(timestamp);
            self.open.imported_snapshot = Some(ImportedSnapshot { time: asked.clone(), may_write, _pin: pin });
        }
        self.force_read_only(true);
        Ok(())
    }

    /// Opens a read-only session with these roles and settings, at a time or else at the present.
    pub(super) async fn open_reader(
        &mut self,
        settings: Arc<SessionBase>,
        time: Option<Timestamp>,
    ) -> Result<Box<Session>, SqlError> {
        let catalog = self.catalog();
        let database = catalog.database_by_id(self.activity.database_id).ok_or_else(SqlError::terminated)?;
        let mut reader = Box::new(Session::new(self.shared.clone(), self.activity.user.clone(), database)?);
        reader.settings.inherit(settings);
        reader.memory = self.memory.clone();
        reader.open.as_of = time.map(AsOf::of_source);
        reader.force_read_only(true);

        // It must not wait for the client's own writes.
        reader.handle().await?.transaction.set_non_blocking(true);
        Ok(reader)
    }

    /// Goes back to the snapshot that a follower has offered, if that is what the error is about. REQUIRES: no transaction proper is open.
    pub(super) fn take_older_snapshot(&mut self, error: &SqlError) -> bool {
        let offer = error.conflict.as_ref().filter(|conflict| conflict.reason == RetryReason::NotClosed);
        let Some((as_of, offer)) = self.open.as_of.as_mut().zip(offer) else { return false };
        (as_of.timestamp, as_of.steps) = (offer.timestamp, as_of.steps + 1);
        true
    }

    /// Before a statement's first rows leave: its snapshot is what it is.
    ///
    /// # Errors
    /// When a follower has offered an older one just before.
    pub(super) fn keep_snapshot(&self) -> Result<(), SqlError> {
        match (&self.open.as_of, &self.open.handle) {
            (Some(as_of), Some(handle)) if as_of.is_bounded() => Ok(handle.transaction.keep_snapshot()?),
            _ => Ok(()),
        }
    }

    /// Evaluates a clause that does not apply to the transaction, as in BACKUP and RESTORE.
    pub(super) fn exact_timestamp(
        &self,
        statement: &Statement,
        asked: &ast::Expr,
        params: &[Datum],
    ) -> Result<Timestamp, SqlError> {
        let text = asked.to_string();
        let types = Vec::from_iter(params.iter().map(|param| param.natural_type().unwrap_or(PgType::Text)));
        let (form, timestamp) = self.past_timestamp(statement, asked, &text, (&types, params))?;

        if form != Form::Exact {
            return Err(SqlError::unsupported(format!("bounded staleness for {}", statement.kind.command())));
        }
        if timestamp.is_min() || timestamp > self.shared.database.now()? {
            return Err(invalid(&text));
        }
        Ok(timestamp)
    }

    fn past_timestamp(
        &self,
        statement: &Statement,
        asked: &ast::Expr,
        text: &str,
        (types, params): (&[PgType], &[Datum]),
    ) -> Result<(Form, Timestamp), SqlError> {
        let (catalog, view) = (self.shared.manager.current(), self.view());
        let now_micros = i64::try_from(self.shared.database.now()?.wall_ns / 1_000).unwrap_or(i64::MAX);
        let mut view = (*view).clone();
        view.types.transaction_micros = now_micros;
        let view = Arc::new(view);
        let context = FunctionContext { catalog: &catalog, session: &view };
        let given: Vec<_> = types.iter().copied().map(Some).collect();
        let (form, bound) = bind(asked, &mut Binder::of_statement(context, statement, &given))?;
        let value = bound.eval(&EvalContext { params, ..EvalContext::new(context) })?;
        let wrong = || invalid(text);
        let of_micros = |micros: i64| {
            let wall_ns = u64::try_from(micros).ok().and_then(|micros| micros.checked_mul(1_000));
            wall_ns.map(|wall_ns| Timestamp::new(wall_ns, 0)).ok_or_else(wrong)
        };
        let timestamp = match value {
            Datum::Interval(age) if form == Form::MaxStaleness => {
                // Older than the epoch is as good as any age.
                let age_micros = add_interval(now_micros, age)?.saturating_sub(now_micros);
                of_micros(now_micros.saturating_sub(age_micros).max(0))
            }
            Datum::Text(text) => {
                if let Ok(Datum::TimestampTz(micros)) = parse_text(&text, PgType::TimestampTz, -1, &view.types) {
                    return Ok((form, of_micros(micros)?));
                }
                match (of_decimal(&text), interval::parse(&text, -1, view.types.style.intervals)) {
                    (Some(timestamp), _) => Ok(timestamp),
                    (None, Ok(back)) => of_micros(add_interval(now_micros, back)?),
                    (None, Err(_)) => Err(wrong()),
                }
            }
            Datum::Interval(back) => of_micros(add_interval(now_micros, back)?),
            Datum::Int4(_) | Datum::Int8(_) | Datum::Numeric(_) => {
                let text = sql_types::to_text(&value, bound.ty.base, -1, &view.types);
                of_decimal(&text).ok_or_else(wrong)
            }
            Datum::Null => Err(wrong()),
            other => match cast(other, bound.ty.base, PgType::TimestampTz, -1, CastContext::Explicit, &view.types)? {
                Datum::TimestampTz(micros) => of_micros(micros),
                _ => Err(wrong()),
            },
        };
        Ok((form, timestamp?))
    }
}

/// The numbers of the parameters that an expression names.
pub(super) fn parameters_of(asked: &impl ast::Visit) -> Vec<usize> {
    let mut numbers = Vec::new();
    sql_parser::for_each_expression(asked, |expr| {
        if let ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Placeholder(name), .. }) = expr {
            numbers.extend(name.trim_start_matches('$').parse::<usize>());
        }
    });
    numbers
}

/// Nanoseconds since 1970, the logical part as ten decimals.
fn of_decimal(text: &str) -> Option<Timestamp> {
    let (whole, logical) = text.split_once('.').unwrap_or((text, ""));
    let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if whole.is_empty() || !digits(whole) || !digits(logical) || logical.len() > 10 {
        return None;
    }
    Some(Timestamp::new(whole.parse().ok()?, format!("{logical:0<10}").parse().ok()?))
}

fn invalid(asked: &str) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, format!("AS OF SYSTEM TIME: {asked} is no time to read at"))
        .hint("Give a time of the past, or an interval back from now: '-10s'.")
}
