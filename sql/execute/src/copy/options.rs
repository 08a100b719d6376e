//! What COPY's WITH clause says.

use sql_error::{SqlError, code};
use sqlparser::ast::CopyOption;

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
    /// What stands between two fields.
    pub delimiter: u8,
    /// What stands for NULL.
    pub null: String,
    /// The first line names the columns.
    pub header: bool,
    /// What encloses a field of CSV.
    pub quote: u8,
    /// What stands before a quote within a field of CSV.
    pub escape: u8,
}

impl CopyOptions {
    /// Reads the options.
    pub fn read(options: &[CopyOption]) -> Result<CopyOptions, SqlError> {
        let mut format = CopyFormat::Text;
        let (mut delimiter, mut null, mut quote, mut escape, mut header) = (None, None, None, None, false);
        for option in options {
            match option {
                CopyOption::Format(name) => match name.value.to_lowercase().as_str() {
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
                CopyOption::Header(value) => header = *value,
                CopyOption::Quote(value) => quote = Some(*value),
                CopyOption::Escape(value) => escape = Some(*value),
                CopyOption::Freeze(_) => {}
                CopyOption::Encoding(name) if matches!(&*name.to_uppercase(), "UTF8" | "UTF-8" | "UNICODE") => {}
                other => return Err(SqlError::unsupported(format!("COPY … {other}"))),
            }
        }
        let for_text = [("DELIMITER", delimiter.is_some()), ("NULL", null.is_some()), ("HEADER", header)];
        if let Some((name, _)) = for_text.iter().find(|(_, is_given)| *is_given && format == CopyFormat::Binary) {
            let code = if *name == "HEADER" { code::FEATURE_NOT_SUPPORTED } else { code::SYNTAX_ERROR };
            return Err(SqlError::new(code, format!("cannot specify {name} in BINARY mode")));
        }
        let csv = format == CopyFormat::Csv;
        let quote = one_byte(quote, '"', "quote")?;
        Ok(CopyOptions {
            format,
            delimiter: one_byte(delimiter, if csv { ',' } else { '\t' }, "delimiter")?,
            null: null.unwrap_or_else(|| if csv { String::new() } else { "\\N".to_owned() }),
            header,
            quote,
            escape: one_byte(escape, char::from(quote), "escape")?,
        })
    }
}

fn one_byte(given: Option<char>, default: char, what: &str) -> Result<u8, SqlError> {
    u8::try_from(given.unwrap_or(default)).ok().filter(u8::is_ascii).ok_or_else(|| {
        SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("COPY {what} must be a single one-byte character"))
    })
}
