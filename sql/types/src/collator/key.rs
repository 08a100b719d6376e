//! The collation of a stored key column.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use sql_error::{SqlError, code};

use super::Collator;
use crate::unicode::VERSION as UNICODE_VERSION;
use crate::{Collation, Datum};

/// How a column of an index or of a partition key orders strings. The default is byte order.
///
/// It has its own copy of the rules, so keys keep their meaning in a database with another locale.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyCollation {
    /// The key's COLLATE clause, if that differs from the column's collation.
    #[serde(rename = "declared", default, skip_serializing_if = "Option::is_none")]
    pub declared: Option<Collation>,
    /// `None` for byte order.
    #[serde(rename = "collator", default, skip_serializing_if = "Option::is_none")]
    pub collator: Option<Collator>,
    /// The [`Collator::VERSION`] that made the stored keys; 0 if they do not depend on it.
    #[serde(rename = "version")]
    pub version: u32,
    /// The Unicode version that made the stored keys, if they depend on it.
    #[serde(rename = "unicode_version", default, skip_serializing_if = "Option::is_none")]
    pub unicode_version: Option<u16>,
}

impl KeyCollation {
    /// For keys that this release is going to write.
    pub fn new(declared: Option<Collation>, collator: Option<Collator>) -> Self {
        KeyCollation { declared, collator, version: collator.map_or(0, |_| Collator::VERSION), unicode_version: None }
    }

    /// For keys that also depend on Unicode's case tables or character classes.
    #[must_use]
    pub fn with_unicode_version(self) -> Self {
        KeyCollation { unicode_version: Some(UNICODE_VERSION), ..self }
    }

    /// For keys of an expression that may use those, and any collation.
    #[must_use]
    pub fn with_all_versions(self) -> Self {
        KeyCollation { version: Collator::VERSION, ..self.with_unicode_version() }
    }

    /// Whether there is nothing to store.
    pub fn is_default(&self) -> bool {
        *self == KeyCollation::default()
    }

    /// Whether this release would compute other keys than the stored ones.
    #[inline]
    pub fn is_outdated(&self) -> bool {
        ![0, Collator::VERSION].contains(&self.version)
            || self.unicode_version.is_some_and(|own| own != UNICODE_VERSION)
    }

    /// Fails with 55000 if the stored keys are outdated.
    #[inline]
    pub fn check_version(&self) -> Result<(), SqlError> {
        if self.is_outdated() { Err(self.version_mismatch()) } else { Ok(()) }
    }

    /// The collator, if it makes different strings equal.
    pub fn equality(&self) -> Option<Collator> {
        self.collator.filter(|collator| !collator.is_deterministic())
    }

    /// The value to encode in place of this one: see [`Collator::key`].
    ///
    /// # Errors
    /// 55000 if the stored keys are outdated.
    #[inline]
    pub fn key<'v>(&self, value: &'v Datum) -> Result<Cow<'v, Datum>, SqlError> {
        self.check_version()?;
        match self.collator {
            None => Ok(Cow::Borrowed(value)),
            Some(collator) => Ok(Cow::Owned(collator.key(value))),
        }
    }

    fn version_mismatch(&self) -> SqlError {
        let (rules, stored, own) = match self.unicode_version {
            Some(stored) if stored != UNICODE_VERSION => ("Unicode", stored.into(), UNICODE_VERSION.into()),
            _ => ("collation", self.version, Collator::VERSION),
        };
        let message = format!("the table's keys have {rules} version {stored}, but this node provides version {own}");
        SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint("Rebuild its indexes with REINDEX TABLE.")
    }
}
