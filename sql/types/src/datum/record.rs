//! Rows as values.

use std::sync::Arc;

use sql_error::SqlError;

use super::Datum;
use crate::Field;

/// A value of the type `record`, or of a composite type.
#[derive(Clone, Debug)]
pub struct RecordValue {
    /// What it consists of.
    pub fields: Arc<[Field]>,
    /// One for each field.
    pub values: Vec<Datum>,
    /// In a trigger's row and its copies: the hidden columns, which the row type lacks. They are not compared or stored.
    pub hidden: Option<Box<RecordValue>>,
}

impl PartialEq for RecordValue {
    fn eq(&self, other: &Self) -> bool {
        self.fields == other.fields && self.values == other.values
    }
}

impl RecordValue {
    /// The value of a hidden column, if the row carries it.
    pub fn hidden_value(&self, name: &str) -> Option<&Datum> {
        let hidden = self.hidden.as_ref()?;
        hidden.values.get(hidden.fields.iter().position(|field| field.name == name)?)
    }

    /// Whether rows within it are few enough levels deep to be written: each level doubles the quotes of those within.
    pub(super) fn check_depth(values: &[Datum], depth: usize) -> Result<(), SqlError> {
        const DEPTH_MAX: usize = 12;
        values.iter().try_for_each(|value| match value {
            Datum::Record(_) if depth >= DEPTH_MAX => {
                Err(SqlError::new("54000", format!("rows may be nested at most {DEPTH_MAX} levels deep")))
            }
            Datum::Record(record) => Self::check_depth(&record.values, depth + 1),
            Datum::Array(array) if array.element.is_row() => Self::check_depth(&array.values, depth + 1),
            _ => Ok(()),
        })
    }
}
