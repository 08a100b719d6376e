//! pg_cron: the tables and functions that schedule commands, and the syntax of their schedules. `sql-housekeeping` runs them.

use chrono::DateTime;
use croner::Cron;
use sql_error::{SqlError, code};
use sql_types::Datum;
use sql_types::PgType::{Bool, Text};

use crate::Extension;
use crate::function::{function, text};

/// The schema of its objects.
pub const SCHEMA: &str = "cron";

const SCHEDULE_BYTES_MAX: usize = 512;

pub(crate) const EXTENSION: Extension = Extension {
    script: Some(include_str!("pg_cron.sql")),
    function_groups: &[&[function("pg_cron_check_schedule", &[Text], Bool, |_, a| {
        check_schedule(text(&a[0])).map(|()| Datum::Bool(true))
    })]],
    first_oid: 15_615,
    ..Extension::new(Extension::PG_CRON, "1.6", "Job scheduler for PostgreSQL")
};

/// The first time of a schedule after another, in seconds since the Unix epoch. `None` if it is invalid or has no such time.
///
/// A schedule is five fields in UTC, where `$` is a month's last day, a name such as `@daily`, or `N seconds` for N below 60.
pub fn next_run(schedule: &str, after_seconds: i64) -> Option<i64> {
    if let Some(seconds) = interval(schedule) {
        return after_seconds.checked_add(seconds);
    }
    let after = DateTime::from_timestamp(after_seconds, 0)?;
    Some(fields(schedule)?.find_next_occurrence(&after, false).ok()?.timestamp())
}

/// Checks the syntax of a schedule. It may match no time, like 30 February.
///
/// # Errors
/// 22023 if it is malformed; 0A000 for `@reboot`.
pub fn check_schedule(schedule: &str) -> Result<(), SqlError> {
    if matches!(schedule.trim(), "@reboot" | "@restart") {
        return Err(SqlError::unsupported(format!("the schedule {}", schedule.trim())));
    }
    if interval(schedule).is_some() || fields(schedule).is_some() {
        return Ok(());
    }
    Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid schedule: {schedule}"))
        .hint("Give minute, hour, day, month and weekday, as in '30 2 * * *', or 1 to 59 seconds, as in '10 seconds'."))
}

fn interval(schedule: &str) -> Option<i64> {
    let lower = schedule.trim().to_ascii_lowercase();
    let number = lower.strip_suffix('s').unwrap_or(&lower).strip_suffix("second")?;
    number.trim_end().parse().ok().filter(|seconds| (1..60).contains(seconds))
}

fn fields(schedule: &str) -> Option<Cron> {
    if schedule.len() > SCHEDULE_BYTES_MAX || !schedule.is_ascii() {
        return None;
    }
    match Vec::from_iter(schedule.split_whitespace())[..] {
        ["@midnight"] => "@daily".parse().ok(),
        [name] if name.starts_with('@') => name.parse().ok(),
        [minute, hour, day, month, weekday] => {
            format!("{minute} {hour} {} {month} {weekday}", day.replace('$', "L")).parse().ok()
        }
        _ => None,
    }
}
