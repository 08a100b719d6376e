//! The evaluated options of a statement about backups.

use std::collections::BTreeMap;

use sql_error::{SqlError, code};

/// Names and values. A statement takes the options that it supports, and [refuses](Options::finish) the rest.
#[derive(Clone, Default)]
pub struct Options(pub BTreeMap<String, Option<String>>);

impl Options {
    /// Takes a Boolean option. Its name alone means true.
    ///
    /// # Errors
    /// 22023 for another value.
    pub fn flag(&mut self, name: &str) -> Result<bool, SqlError> {
        match self.0.remove(name) {
            Some(Some(value)) => sql_context::settings::boolean(name, &value),
            given => Ok(given.is_some()),
        }
    }

    /// Takes an option that has a value.
    ///
    /// # Errors
    /// 22023 if the value is missing or empty.
    pub fn text(&mut self, name: &str) -> Result<Option<String>, SqlError> {
        let missing = || SqlError::new(code::INVALID_PARAMETER_VALUE, format!("option \"{name}\" requires a value"));
        self.0.remove(name).map(|value| value.filter(|value| !value.is_empty()).ok_or_else(missing)).transpose()
    }

    /// Checks that every option was taken.
    ///
    /// # Errors
    /// 0A000, naming one that was not.
    pub fn finish(self) -> Result<(), SqlError> {
        self.0.keys().next().map_or(Ok(()), |name| Err(SqlError::unsupported(format!("option \"{name}\""))))
    }
}
