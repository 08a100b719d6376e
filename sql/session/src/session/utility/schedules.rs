//! CREATE, SHOW, PAUSE, RESUME and DROP SCHEDULE. They are part of the session's transaction.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_backup::{Options, Scope};
use sql_catalog::Catalog;
use sql_context::{Column, Row, SessionView};
use sql_destination::Patience;
use sql_error::{SqlError, code};
use sql_execute::RowStream;
use sql_parser::{CreateSchedule, ScheduleStatement, Statement};
use sql_schedule::{Definition, OnFailure, Recurrence, Schedule};
use sql_types::{Datum, Interval, PgType, interval, parse_text};

use super::backup::{evaluate_options, evaluate_text, node_of};
use crate::session::owned_work::require_role;
use crate::session::{Outcome, RowsTag, Session};

const COLUMNS: [(&str, PgType); 13] = [
    ("id", PgType::Int8),
    ("label", PgType::Text),
    ("schedule_status", PgType::Text),
    ("next_run", PgType::TimestampTz),
    ("state", PgType::Text),
    ("recurrence", PgType::Text),
    ("jobsrunning", PgType::Int8),
    ("owner", PgType::Text),
    ("created", PgType::TimestampTz),
    ("command", PgType::Text),
    ("full_backup", PgType::Text),
    ("retention", PgType::Interval),
    ("last_success", PgType::TimestampTz),
];

/// CREATE SCHEDULE returns only the first columns.
const CREATED_COLUMNS: usize = 4;
const LABEL_BYTES_MAX: usize = 256;
const DAY_MICROS: i64 = 86_400_000_000;

pub(super) fn columns(syntax: &ScheduleStatement) -> Option<Arc<[Column]>> {
    let shown = match syntax {
        ScheduleStatement::Create(_) => &COLUMNS[..CREATED_COLUMNS],
        ScheduleStatement::Show(_) => &COLUMNS[..],
        _ => return None,
    };
    Some(shown.iter().map(|(name, ty)| Column::computed(*name, *ty)).collect())
}

pub(super) async fn run(
    session: &mut Session,
    statement: &Statement,
    syntax: &ScheduleStatement,
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    let transaction = session.handle().await?.transaction.clone();
    let mut schedules = sql_schedule::list(&transaction).await?;
    let roles = session.roles();

    let (name, tag) = match syntax {
        ScheduleStatement::Create(clauses) => {
            let created = create(session, statement, clauses, params, &schedules).await?;
            return Ok(show(session, syntax, created.as_slice(), "CREATE SCHEDULE"));
        }
        ScheduleStatement::Show(None) => {
            schedules.retain(|schedule| roles.has(schedule.definition.owner));
            return Ok(show(session, syntax, &schedules, "SHOW"));
        }
        ScheduleStatement::Show(Some(name)) => (name, "SHOW"),
        ScheduleStatement::Pause(name) => (name, "PAUSE SCHEDULES 1"),
        ScheduleStatement::Resume(name) => (name, "RESUME SCHEDULES 1"),
        ScheduleStatement::Drop(name) => (name, "DROP SCHEDULES 1"),
    };

    let name = evaluate_text(session, statement, name, params)?;
    let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("schedule \"{name}\" does not exist"));
    schedules.retain(|schedule| schedule.definition.label == name || name.parse() == Ok(schedule.id));
    let found = schedules.first().ok_or_else(missing)?;
    if !roles.has(found.definition.owner) {
        return Err(SqlError::denied(format!("must be owner of schedule \"{name}\"")));
    }
    if matches!(syntax, ScheduleStatement::Show(_)) {
        return Ok(show(session, syntax, &schedules, tag));
    }

    let mut schedule = sql_schedule::lock(&transaction, found.id).await?.ok_or_else(missing)?;
    if matches!(syntax, ScheduleStatement::Drop(_)) {
        sql_schedule::remove(&transaction, schedule.id).await?;
    } else {
        schedule.is_paused = matches!(syntax, ScheduleStatement::Pause(_));
        sql_schedule::write(&transaction, &schedule).await?;
    }
    super::done(tag)
}

async fn create(
    session: &mut Session,
    statement: &Statement,
    syntax: &CreateSchedule,
    params: &Arc<[Datum]>,
    existing: &[Schedule],
) -> Result<Option<Schedule>, SqlError> {
    session.shared.cluster.require(Feature::BACKUP)?;
    let now_ns = session.shared.database.now()?.wall_ns;
    let mut options = evaluate_options(session, statement, &syntax.options, params)?;
    let first_run_ns = options.text("first_run")?.map_or(Ok(now_ns), |text| time_ns(&text, &session.view()))?;
    let ignores_existing = options.flag("ignore_existing_backups")?;
    let definition = define(session, statement, syntax, params, options)?;

    let duplicate = format!("schedule \"{}\" already exists", definition.label);
    match existing.iter().find(|other| other.definition.label == definition.label) {
        None => Patience::Statement.scope(check_backup(session, &definition, ignores_existing)).await?,
        // Labels are shared by all roles, so another role's schedule must not pass for this one unnoticed.
        Some(other) if syntax.if_not_exists && other.definition.owner != definition.owner => {
            let owner = session.catalog().role_name(other.definition.owner);
            session.warning(SqlError::new(code::WARNING, format!("{duplicate}, and belongs to role \"{owner}\"")));
        }
        Some(_) => {}
    }
    let transaction = session.open_handle().transaction.clone();
    let created = sql_schedule::create(&transaction, definition, now_ns, first_run_ns).await?;
    match &created {
        None if syntax.if_not_exists => session.notice(format!("{duplicate}, skipping")),
        None => return Err(SqlError::new(code::DUPLICATE_OBJECT, duplicate)),
        Some(schedule) => require_role(&session.shared.backups, schedule.definition.owner).await?,
    }
    Ok(created)
}

fn define(
    session: &Session,
    statement: &Statement,
    syntax: &CreateSchedule,
    params: &Arc<[Datum]>,
    mut options: Options,
) -> Result<Definition, SqlError> {
    let text = |expr: &sqlparser::ast::Expr| evaluate_text(session, statement, expr, params);
    let view = session.view();
    let label = syntax.label.as_ref().map(text).transpose()?;
    if label
        .as_ref()
        .is_some_and(|label| label.is_empty() || label.len() > LABEL_BYTES_MAX || label.parse::<u64>().is_ok())
    {
        return Err(invalid("label", &format!("a name of 1 to {LABEL_BYTES_MAX} bytes that is not a number")));
    }

    let now_ns = session.shared.database.now()?.wall_ns;
    let recurrence = Recurrence::parse(&text(&syntax.recurrence)?, now_ns)?;
    let full_recurrence = match &syntax.full_recurrence {
        Some(cron) => Some(Recurrence::parse(&text(cron)?, now_ns)?),
        None => recurrence.default_full(now_ns).filter(|_| !syntax.is_always_full),
    };

    let mut backup_options = evaluate_options(session, statement, &syntax.backup_options, params)?;
    // Scheduled backups are always detached.
    backup_options.flag("detached")?;
    let definition = Definition {
        label: label.unwrap_or_default(),
        owner: view.user().id,
        command: sql_parser::redact_secrets(&statement.sql).into_owned(),
        scope: Scope::resolve(&syntax.targets, &session.catalog(), &view)?,
        collection: text(&syntax.collection)?,
        passphrase: backup_options.text("encryption_passphrase")?,
        has_history: backup_options.flag("revision_history")?,
        verifies_restore: backup_options.flag("verify_restore")?,
        recurrence,
        full_recurrence,
        retention_ns: options.text("retention")?.map(|period| retention_ns(&period, &view)).transpose()?,
        on_failure: match options.text("on_execution_failure")?.as_deref() {
            None | Some("reschedule") => OnFailure::Reschedule,
            Some("retry") => OnFailure::Retry,
            Some("pause") => OnFailure::Pause,
            Some(_) => return Err(invalid("on_execution_failure", "'reschedule', 'retry' or 'pause'")),
        },
        skips_missed: match options.text("on_previous_running")?.as_deref() {
            None | Some("wait") => false,
            Some("skip") => true,
            Some(_) => return Err(invalid("on_previous_running", "'wait' or 'skip'")),
        },
    };
    backup_options.finish().and(options.finish()).map(|()| definition)
}

/// Checks the privileges, the targets and the destination, so that mistakes show before the first run.
async fn check_backup(session: &mut Session, definition: &Definition, ignores_existing: bool) -> Result<(), SqlError> {
    let node = node_of(session);
    node.require_url_support(&definition.collection)?;
    for table in sql_backup::prepare(&node, definition.request()).await?.confined_tables {
        session.notice(format!("the placement constraints of table \"{table}\" do not apply to its backups"));
    }

    if ignores_existing || sql_backup::list(&node, &definition.collection).await?.is_empty() {
        return Ok(());
    }
    Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, "the collection already contains backups")
        .hint("Use another URL, or add WITH SCHEDULE OPTIONS ignore_existing_backups."))
}

fn time_ns(text: &str, view: &SessionView) -> Result<u64, SqlError> {
    let time = match parse_text(text, PgType::TimestampTz, -1, &view.types)? {
        Datum::TimestampTz(micros) => u64::try_from(micros).ok().and_then(|micros| micros.checked_mul(1_000)),
        _ => None,
    };
    time.ok_or_else(|| invalid("first_run", "a time between 1970 and 2500"))
}

/// A month counts as 31 days, so that no backup is deleted early.
fn retention_ns(text: &str, view: &SessionView) -> Result<u64, SqlError> {
    let Interval { months, days, micros } = interval::parse(text, -1, view.types.style.intervals)?;
    let micros = (i128::from(months) * 31 + i128::from(days)) * i128::from(DAY_MICROS) + i128::from(micros);

    // A bare number would be seconds, where days may be meant.
    let period = u64::try_from(micros * 1_000).ok().filter(|period| *period > 0 && text.trim().parse::<f64>().is_err());
    period.ok_or_else(|| invalid("retention", "a positive interval with a unit, such as '30 days'"))
}

fn invalid(name: &str, expected: &str) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, format!("a schedule's {name} must be {expected}"))
}

fn show(session: &Session, syntax: &ScheduleStatement, schedules: &[Schedule], tag: &'static str) -> Outcome {
    let columns = columns(syntax).unwrap_or_default();
    let catalog = session.catalog();
    let rows = schedules.iter().map(|schedule| row(schedule, &catalog)[..columns.len()].to_vec()).collect();
    Outcome::Rows { columns, rows: RowStream::few(rows), tag: RowsTag::Fixed(tag) }
}

fn row(schedule: &Schedule, catalog: &Catalog) -> Row {
    let definition = &schedule.definition;
    let micros = |ns: u64| (ns / 1_000).cast_signed();
    let time = |ns: Option<u64>| ns.map(micros).map_or(Datum::Null, Datum::TimestampTz);
    let period = |micros: i64| {
        Datum::Interval(Interval { months: 0, days: (micros / DAY_MICROS) as i32, micros: micros % DAY_MICROS })
    };

    vec![
        Datum::Int8(schedule.id.cast_signed()),
        definition.label.as_str().into(),
        if schedule.is_paused { "PAUSED" } else { "ACTIVE" }.into(),
        time(schedule.next_run_ns.filter(|_| !schedule.is_paused)),
        schedule.error.as_deref().map_or(Datum::Null, Datum::from),
        definition.recurrence.as_str().into(),
        Datum::Int8(schedule.is_running().into()),
        catalog.role(definition.owner).map_or(Datum::Null, |role| role.name.as_str().into()),
        time(Some(schedule.created_ns)),
        definition.command.as_str().into(),
        definition.full_recurrence.as_ref().map_or("ALWAYS", Recurrence::as_str).into(),
        definition.retention_ns.map(micros).map_or(Datum::Null, period),
        time(schedule.last_success_ns),
    ]
}
