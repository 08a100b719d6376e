//! COPY. Its options have an old syntax and a new one, which make the same tree.
//!
//! ```text
//!   COPY {t [(column, …)] | (query)} {FROM | TO} {STDIN | STDOUT | [PROGRAM] '…'} [WITH] {(option [value], …) | old option …}
//!        [WHERE condition]
//! ```

use sql_error::{SqlError, code};
use sqlparser::ast::{CopyTarget, Ident};

use super::{Grammar, Result};
use crate::copy_statement::{CopyHeader, CopyOption, CopySource, CopyStatement};
use crate::levels::check_kept;

impl Grammar<'_, '_> {
    /// The whole statement.
    pub(super) fn copy(&mut self) -> Result<CopyStatement> {
        self.advance();
        let mut options = Vec::from_iter(self.take("binary").then(|| format("binary")));
        let source = match self.at("(") && options.is_empty() {
            true => CopySource::Query(self.parenthesized(Self::preparable)?),
            false => CopySource::Table { name: self.qualified_name()?, columns: self.optional_tuple(Self::name)? },
        };
        let to = matches!(source, CopySource::Query(_)) || !self.at("from");
        self.expect(if to { "to" } else { "from" })?;
        let target = match self.choose([("stdin", CopyTarget::Stdin), ("stdout", CopyTarget::Stdout)]) {
            Some(client) => client,
            None if self.take("program") => CopyTarget::Program { command: self.string()? },
            None => CopyTarget::File { filename: self.string()? },
        };
        if self.take("using delimiters") || self.take("delimiters") {
            options.push(CopyOption::Delimiter(one_character("delimiter", &self.string()?)?));
        }
        self.take("with");
        if self.at("(") {
            options.extend(self.tuple(Self::copy_option)?);
        } else {
            while let Some(option) = self.old_copy_option()? {
                options.push(option);
            }
        }

        let condition = if to { None } else { self.behind("where", Self::expression)? };
        condition.iter().try_for_each(check_kept)?;
        Ok(CopyStatement { source, is_output: to, target, options, condition })
    }

    fn copy_option(&mut self) -> Result<CopyOption> {
        let first = self.parser.index();
        let name = self.label()?.value.to_ascii_lowercase();
        Ok(match &*name {
            "format" => format(&self.option_text()?),
            "freeze" => CopyOption::Freeze(switch(&name, &self.switch_value()?)?),
            "header" => CopyOption::Header(match &*self.switch_value()? {
                "match" => CopyHeader::Match,
                value if switch(&name, value)? => CopyHeader::On,
                _ => CopyHeader::Off,
            }),
            "force_quote" => CopyOption::ForceQuote(self.forced_columns(Self::tuple)?),
            "force_not_null" => CopyOption::ForceNotNull(self.forced_columns(Self::tuple)?),
            "force_null" => CopyOption::ForceNull(self.forced_columns(Self::tuple)?),
            "default" | "on_error" | "log_verbosity" | "reject_limit" if matches!(self.peek(), "," | ")") => {
                return Err(SqlError::syntax(format!("{name} requires a parameter")));
            }
            "default" => CopyOption::Default(self.option_text()?),
            "on_error" => CopyOption::OnError(self.option_text()?),
            "log_verbosity" if self.take("default") => CopyOption::LogVerbosity("default".to_owned()),
            "log_verbosity" => CopyOption::LogVerbosity(self.option_text()?),
            "reject_limit" => CopyOption::RejectLimit(self.option_text()?),
            "delimiter" | "null" | "quote" | "escape" | "encoding" => text_option(&name, self.option_text()?)?,
            _ => return Err(self.at_token(SqlError::syntax(format!("option \"{name}\" not recognized")), first)),
        })
    }

    fn old_copy_option(&mut self) -> Result<Option<CopyOption>> {
        Ok(Some(match self.peek() {
            "binary" | "csv" => format(self.advance()),
            "delimiter" | "null" | "quote" | "escape" | "encoding" => {
                let name = self.advance();
                self.take("as");
                text_option(name, self.string()?)?
            }
            _ if self.take("freeze") => CopyOption::Freeze(true),
            _ if self.take("header") => CopyOption::Header(CopyHeader::On),
            _ if self.take("force quote") => CopyOption::ForceQuote(self.forced_columns(Self::list)?),
            _ if self.take("force not null") => CopyOption::ForceNotNull(self.forced_columns(Self::list)?),
            _ if self.take("force null") => CopyOption::ForceNull(self.forced_columns(Self::list)?),
            _ => return Ok(None),
        }))
    }

    fn forced_columns(
        &mut self,
        list: impl FnOnce(&mut Self, fn(&mut Self) -> Result<Ident>) -> Result<Vec<Ident>>,
    ) -> Result<Option<Vec<Ident>>> {
        if self.take("*") { Ok(None) } else { list(self, Self::name).map(Some) }
    }

    /// The value of an option that is on unless it says otherwise.
    fn switch_value(&mut self) -> Result<String> {
        if matches!(self.peek(), "," | ")") {
            Ok("on".to_owned())
        } else {
            Ok(self.option_text()?.to_ascii_lowercase())
        }
    }
}

fn switch(name: &str, value: &str) -> Result<bool> {
    match value {
        "true" | "on" | "1" => Ok(true),
        "false" | "off" | "0" => Ok(false),
        _ => Err(SqlError::syntax(format!("{name} requires a Boolean value"))),
    }
}

fn format(name: &str) -> CopyOption {
    CopyOption::Format(name.to_owned())
}

fn text_option(name: &str, value: String) -> Result<CopyOption> {
    Ok(match name {
        "delimiter" => CopyOption::Delimiter(one_character(name, &value)?),
        "quote" => CopyOption::Quote(one_character(name, &value)?),
        "escape" => CopyOption::Escape(one_character(name, &value)?),
        "null" => CopyOption::Null(value),
        _ => CopyOption::Encoding(value),
    })
}

fn one_character(name: &str, value: &str) -> Result<char> {
    value.parse().map_err(|_| {
        SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("COPY {name} must be a single one-byte character"))
    })
}
