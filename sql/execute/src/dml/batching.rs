//! Errors within a batch of rows.

use sql_error::{SqlError, code};

/// Whether an error is about the values of one row. The earlier rows of its batch are written before it is reported,
/// because their errors take precedence.
pub(super) fn is_row_error(error: &SqlError) -> bool {
    error.code.starts_with("22") || error.code.starts_with("23") || error.code == code::INSUFFICIENT_PRIVILEGE
}
