//! `ON_ERROR ignore`: skips the rows with a value that its column's type rejects, counts them, and reports them.

use sql_error::{SqlError, code};
use sql_parser::CopyOption;

/// The options of a COPY that skips rows.
#[derive(Clone, Copy, Debug)]
pub(super) struct SkipOptions {
    /// REJECT_LIMIT: how many rows may be skipped.
    limit: Option<u64>,
    verbosity: Verbosity,
}

/// LOG_VERBOSITY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verbosity {
    Silent,
    /// One notice with the count.
    Default,
    /// Also a notice for each row.
    Verbose,
}

impl SkipOptions {
    /// Reads ON_ERROR, REJECT_LIMIT and LOG_VERBOSITY. Returns `None` if an error stops the COPY.
    pub fn read(options: &[CopyOption], is_output: bool) -> Result<Option<Self>, SqlError> {
        let invalid = |message: String| Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        let (mut skips, mut limit, mut verbosity) = (false, None, Verbosity::Default);
        for option in options {
            match option {
                CopyOption::OnError(_) if is_output => {
                    return invalid("COPY ON_ERROR cannot be used with COPY TO".to_owned());
                }
                CopyOption::OnError(action) => match &*action.to_ascii_lowercase() {
                    "stop" => {}
                    "ignore" => skips = true,
                    _ => return invalid(format!("COPY ON_ERROR \"{action}\" not recognized")),
                },
                CopyOption::LogVerbosity(level) => match &*level.to_ascii_lowercase() {
                    "silent" => verbosity = Verbosity::Silent,
                    "default" => {}
                    "verbose" => verbosity = Verbosity::Verbose,
                    _ => return invalid(format!("COPY LOG_VERBOSITY \"{level}\" not recognized")),
                },
                CopyOption::RejectLimit(text) => match text.trim().parse::<i64>() {
                    Ok(count) if count > 0 => limit = Some(count.unsigned_abs()),
                    Ok(count) => return invalid(format!("REJECT_LIMIT ({count}) must be greater than zero")),
                    Err(_) => {
                        let message = format!("invalid input syntax for type bigint: \"{text}\"");
                        return Err(SqlError::new(code::INVALID_TEXT_REPRESENTATION, message));
                    }
                },
                _ => {}
            }
        }

        if limit.is_some() && !skips {
            return invalid("COPY REJECT_LIMIT requires ON_ERROR to be set to IGNORE".to_owned());
        }
        Ok(skips.then_some(SkipOptions { limit, verbosity }))
    }
}

/// Why a line is not a row.
pub(super) struct LineError {
    pub error: SqlError,
    /// The place of the field, if its type or domain has rejected it. Only such a line can be skipped.
    pub rejected: Option<usize>,
}

impl LineError {
    /// An error of a type's input function. A cancellation, or a lack of memory or privileges, says nothing of the value.
    pub fn of_input(error: SqlError, place: usize) -> Self {
        let is_about_value = ["22", "3F", "42"].iter().any(|class| error.code.starts_with(class))
            && error.code != code::INSUFFICIENT_PRIVILEGE;
        LineError { error, rejected: is_about_value.then_some(place) }
    }

    /// An error of a domain's constraints. A constraint that cannot be evaluated stops the COPY.
    pub fn of_domain(error: SqlError, place: usize) -> Self {
        let is_violation = error.code.starts_with("23");
        LineError { error, rejected: is_violation.then_some(place) }
    }
}

impl From<SqlError> for LineError {
    fn from(error: SqlError) -> Self {
        LineError { error, rejected: None }
    }
}

/// The skipped rows of a COPY.
pub(super) struct Skipped {
    options: SkipOptions,
    count: u64,
    /// The notices that the session has not taken yet.
    pub notices: Vec<SqlError>,
}

impl Skipped {
    pub fn new(options: SkipOptions) -> Self {
        Skipped { options, count: 0, notices: Vec::new() }
    }

    /// Counts a row, whose notice is made only if it is wanted.
    ///
    /// # Errors
    /// 22P02 beyond REJECT_LIMIT.
    pub fn add(&mut self, notice: impl FnOnce() -> SqlError) -> Result<(), SqlError> {
        self.count += 1;
        if self.options.verbosity == Verbosity::Verbose {
            self.notices.push(notice());
        }

        let Some(limit) = self.options.limit.filter(|limit| self.count > *limit) else { return Ok(()) };
        let message = format!("skipped more than REJECT_LIMIT ({limit}) rows due to data type incompatibility");
        Err(SqlError::new(code::INVALID_TEXT_REPRESENTATION, message))
    }

    /// Adds the notice with the count.
    pub fn finish(&mut self) {
        if self.count > 0 && self.options.verbosity != Verbosity::Silent {
            let rows = if self.count == 1 { "row was" } else { "rows were" };
            let message = format!("{} {rows} skipped due to data type incompatibility", self.count);
            self.notices.push(SqlError::new("00000", message));
        }
    }
}
