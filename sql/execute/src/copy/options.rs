//! What COPY's WITH clause says.

use std::mem::discriminant;

use sql_bind::normalize;
use sql_error::{SqlError, code};
use sql_parser::{CopyHeader, CopyOption};
use sql_types::Encoding;

use super::skipped::SkipOptions;

/// How COPY data is laid out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyFormat {
    /// Tab-separated with backslash escapes.
    Text,
    /// Comma-separated with quotes.
    Csv,
    /// Each value in its binary form, behind its length.
    Binary,
}

/// The options of a COPY, with their defaults filled in.
#[derive(Clone, Debug)]
pub struct CopyOptions {
    /// How the data is laid out.
    pub format: CopyFormat,
    /// That of text and CSV, if it is not the client's.
    pub encoding: Option<Encoding>,
    /// What stands between two fields.
    pub delimiter: u8,
    /// What stands for NULL.
    pub null: String,
    /// What stands for a column's default.
    pub default: Option<String>,
    /// Set by `ON_ERROR ignore`.
    pub(super) skipping: Option<SkipOptions>,
    /// The first line names the columns.
    pub header: bool,
    /// What encloses a field of CSV.
    pub quote: u8,
    /// What stands before a quote within a field of CSV.
    pub escape: u8,
    /// That line must have the names of the columns that are copied.
    pub matches_header: bool,
    /// What holds for single fields of CSV, by their places. See [`CopyOptions::for_columns`].
    pub forced: Vec<Forced>,
}

/// What is forced on a field of CSV.
#[derive(Clone, Copy, Debug, Default)]
pub struct Forced {
    /// It is written in quotes unless it is NULL.
    pub quote: bool,
    /// What stands for NULL is read as that text.
    pub not_null: bool,
    /// What stands for NULL is NULL within quotes too.
    pub null: bool,
}

impl CopyOptions {
    /// Reads the options of a COPY that is TO the client, or from it.
    pub fn read(options: &[CopyOption], is_output: bool) -> Result<CopyOptions, SqlError> {
        let (mut format, mut encoding) = (CopyFormat::Text, None);
        let (mut delimiter, mut null, mut quote, mut escape, mut header) = (None, None, None, None, CopyHeader::Off);
        let mut default = None;
        for (at, option) in options.iter().enumerate() {
            if options[..at].iter().any(|earlier| discriminant(earlier) == discriminant(option)) {
                return Err(SqlError::syntax("conflicting or redundant options"));
            }
            match option {
                CopyOption::Format(name) => match name.to_lowercase().as_str() {
                    "text" => format = CopyFormat::Text,
                    "csv" => format = CopyFormat::Csv,
                    "binary" => format = CopyFormat::Binary,
                    other => {
                        let message = format!("COPY format \"{other}\" not recognized");
                        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
                    }
                },
                CopyOption::Delimiter(value) => delimiter = Some(*value),
                CopyOption::Null(value) => null = Some(value.clone()),
                CopyOption::Default(value) => default = Some(value.clone()),
                CopyOption::OnError(_) | CopyOption::LogVerbosity(_) | CopyOption::RejectLimit(_) => {}
                CopyOption::Header(value) => header = *value,
                CopyOption::Quote(value) => quote = Some(*value),
                CopyOption::Escape(value) => escape = Some(*value),
                // A tuning hint: there are no transaction IDs to freeze.
                CopyOption::Freeze(_) => {}
                // Applied by `for_columns`.
                CopyOption::ForceQuote(_) | CopyOption::ForceNotNull(_) | CopyOption::ForceNull(_) => {}
                CopyOption::Encoding(name) => encoding = Some(Encoding::supported(name)?),
            }
        }
        let for_text =
            [("DELIMITER", delimiter.is_some()), ("NULL", null.is_some()), ("HEADER", header != CopyHeader::Off)];
        if let Some((name, _)) = for_text.iter().find(|(_, is_given)| *is_given && format == CopyFormat::Binary) {
            let code = if *name == "HEADER" { code::FEATURE_NOT_SUPPORTED } else { code::SYNTAX_ERROR };
            return Err(SqlError::new(code, format!("cannot specify {name} in BINARY mode")));
        }
        let csv = format == CopyFormat::Csv;
        check_use(options, csv, is_output)?;
        let quote = one_byte(quote, '"', "quote")?;
        let options = CopyOptions {
            format,
            encoding,
            delimiter: one_byte(delimiter, if csv { ',' } else { '\t' }, "delimiter")?,
            null: null.unwrap_or_else(|| if csv { String::new() } else { "\\N".to_owned() }),
            default,
            skipping: SkipOptions::read(options, is_output)?,
            header: header != CopyHeader::Off,
            quote,
            escape: one_byte(escape, char::from(quote), "escape")?,
            matches_header: header == CopyHeader::Match,
            forced: Vec::new(),
        };
        if options.skipping.is_some() && format == CopyFormat::Binary {
            return Err(SqlError::syntax("only ON_ERROR STOP is allowed in BINARY mode"));
        }
        options.check_unambiguous()?;
        options.check_default(is_output)?;
        Ok(options)
    }

    /// Rejects a delimiter, quote or NULL string with which the data could not be read back.
    fn check_unambiguous(&self) -> Result<(), SqlError> {
        let csv = self.format == CopyFormat::Csv;
        let delimiter = char::from(self.delimiter);
        let invalid = |message: &str| Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        let in_null = |what: &str| {
            Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("{what} must not appear in the NULL specification")))
        };

        if matches!(delimiter, '\r' | '\n') {
            invalid("COPY delimiter cannot be newline or carriage return")
        } else if self.null.contains(['\r', '\n']) {
            invalid("COPY null representation cannot use newline or carriage return")
        } else if !csv && matches!(delimiter, '\\' | '.' | 'a'..='z' | '0'..='9') {
            invalid(&format!("COPY delimiter cannot be \"{delimiter}\""))
        } else if csv && self.delimiter == self.quote {
            invalid("COPY delimiter and quote must be different")
        } else if self.null.contains(delimiter) {
            in_null("COPY delimiter")
        } else if csv && self.null.contains(char::from(self.quote)) {
            in_null("CSV quote character")
        } else {
            Ok(())
        }
    }

    /// Rejects a DEFAULT string that could not be told from other data.
    fn check_default(&self, is_output: bool) -> Result<(), SqlError> {
        let Some(default) = &self.default else { return Ok(()) };
        let (code, message) = if self.format == CopyFormat::Binary {
            (code::SYNTAX_ERROR, "cannot specify DEFAULT in BINARY mode")
        } else if default.contains(['\r', '\n']) {
            (code::INVALID_PARAMETER_VALUE, "COPY default representation cannot use newline or carriage return")
        } else if is_output {
            (code::FEATURE_NOT_SUPPORTED, "COPY DEFAULT cannot be used with COPY TO")
        } else if default.contains(char::from(self.delimiter)) {
            (code::FEATURE_NOT_SUPPORTED, "COPY delimiter character must not appear in the DEFAULT specification")
        } else if self.format == CopyFormat::Csv && default.contains(char::from(self.quote)) {
            (code::FEATURE_NOT_SUPPORTED, "CSV quote character must not appear in the DEFAULT specification")
        } else if *default == self.null {
            (code::FEATURE_NOT_SUPPORTED, "NULL specification and DEFAULT specification cannot be the same")
        } else {
            return Ok(());
        };
        Err(SqlError::new(code, message))
    }

    /// The same with what these options force on the columns of these names.
    ///
    /// # Errors
    /// 42P10 where they name another.
    pub fn for_columns(self, names: &[&str], options: &[CopyOption]) -> Result<Self, SqlError> {
        let mut forced = vec![Forced::default(); names.len()];
        for option in options {
            let (word, columns, set): (_, _, fn(&mut Forced)) = match option {
                CopyOption::ForceQuote(columns) => ("FORCE_QUOTE", columns, |field| field.quote = true),
                CopyOption::ForceNotNull(columns) => ("FORCE_NOT_NULL", columns, |field| field.not_null = true),
                CopyOption::ForceNull(columns) => ("FORCE_NULL", columns, |field| field.null = true),
                _ => continue,
            };
            let Some(columns) = columns else {
                forced.iter_mut().for_each(set);
                continue;
            };
            for column in columns.iter().map(normalize) {
                let message = format!("{word} column \"{column}\" not referenced by COPY");
                let place = names.iter().position(|name| *name == column);
                set(&mut forced[place.ok_or_else(|| SqlError::new(code::INVALID_COLUMN_REFERENCE, message))?]);
            }
        }
        Ok(CopyOptions { forced, ..self })
    }

    /// What is forced on the field at this place.
    pub(super) fn forced_on(&self, place: usize) -> Forced {
        self.forced.get(place).copied().unwrap_or_default()
    }
}

/// Refuses the options that are for another format or the other direction.
fn check_use(options: &[CopyOption], csv: bool, is_output: bool) -> Result<(), SqlError> {
    for option in options {
        let (name, needs_output) = match option {
            CopyOption::Quote(_) | CopyOption::Escape(_) if !csv => {
                let name = if matches!(option, CopyOption::Quote(_)) { "quote" } else { "escape" };
                let message = format!("COPY {name} available only in CSV mode");
                return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
            }
            CopyOption::ForceNotNull(None) | CopyOption::ForceNull(None) if csv && is_output => {
                let name = if matches!(option, CopyOption::ForceNull(_)) { "FORCE_NULL" } else { "FORCE_NOT_NULL" };
                let message = format!("COPY {name} cannot be used with COPY TO");
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
            }
            CopyOption::ForceQuote(_) => ("force quote", true),
            CopyOption::ForceNotNull(_) => ("force not null", false),
            CopyOption::ForceNull(_) => ("force null", false),
            _ => continue,
        };
        if !csv || needs_output != is_output {
            let message = format!(
                "COPY {name} is available only in CSV mode, using COPY {}",
                if needs_output { "TO" } else { "FROM" }
            );
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
    }
    if is_output && options.iter().any(|option| matches!(option, CopyOption::Header(CopyHeader::Match))) {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot use \"match\" with HEADER in COPY TO"));
    }
    Ok(())
}

fn one_byte(given: Option<char>, default: char, what: &str) -> Result<u8, SqlError> {
    u8::try_from(given.unwrap_or(default)).ok().filter(u8::is_ascii).ok_or_else(|| {
        SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("COPY {what} must be a single one-byte character"))
    })
}
