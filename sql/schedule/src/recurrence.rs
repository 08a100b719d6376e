//! Cron expressions, in UTC.

use chrono::DateTime;
use croner::Cron;
use serde::{Deserialize, Serialize};
use sql_error::{SqlError, code};

pub(crate) const SECOND_NS: u64 = 1_000_000_000;
pub(crate) const HOUR_NS: u64 = 3_600 * SECOND_NS;

const TEXT_BYTES_MAX: usize = 512;

/// A valid cron expression. Times are nanoseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Recurrence(String);

impl Recurrence {
    /// Checks an expression.
    ///
    /// # Errors
    /// 22023 if it is malformed, or matches no later time.
    pub fn parse(text: &str, now_ns: u64) -> Result<Self, SqlError> {
        let invalid = |detail: String| {
            SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid cron expression \"{text}\""))
                .detail(detail)
                .hint("Give minute, hour, day, month and weekday, as in '30 2 * * *', or a name such as '@daily'.")
        };
        if text.len() > TEXT_BYTES_MAX || !text.is_ascii() {
            return Err(invalid(format!("It must have at most {TEXT_BYTES_MAX} ASCII characters.")));
        }
        text.parse::<Cron>().map_err(|error| invalid(error.to_string()))?;

        let recurrence = Recurrence(text.to_owned());
        recurrence.after(now_ns).map(|_| recurrence).ok_or_else(|| invalid("It matches no future time.".to_owned()))
    }

    /// The expression.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The default recurrence of full backups; `None` if every backup should be one.
    pub fn default_full(&self, now_ns: u64) -> Option<Recurrence> {
        let first = self.after(now_ns)?;
        match self.after(first)? - first {
            gap if gap <= HOUR_NS => Some(Recurrence("@daily".to_owned())),
            gap if gap <= 24 * HOUR_NS => Some(Recurrence("@weekly".to_owned())),
            _ => None,
        }
    }

    /// The first match after a time.
    pub(crate) fn after(&self, time_ns: u64) -> Option<u64> {
        let time = DateTime::from_timestamp((time_ns / SECOND_NS).cast_signed(), 0)?;
        let next = self.0.parse::<Cron>().ok()?.find_next_occurrence(&time, false).ok()?;
        u64::try_from(next.timestamp()).ok()?.checked_mul(SECOND_NS)
    }
}
