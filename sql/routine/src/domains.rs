//! Conversion to domains whose constraints call routines, which takes a statement.

use sql_error::SqlError;
use sql_parser::plpgsql::NameConflict;
use sql_types::{Datum, Type};

use crate::frame::Frame;
use crate::host::Host;
use crate::result::Fetch;
use crate::statements::run_dynamic;
use crate::values::convert;

/// Converts a value to a domain, unless it already has that type.
pub(crate) async fn cast<H: Host>(host: &mut H, value: Datum, from: &Type, to: &Type) -> Result<Datum, SqlError> {
    // Assigning a field does not check its row.
    if from.domain == to.domain && !to.base.is_row() {
        return Ok(value);
    }

    let context = host.context();
    let base = Type { domain: None, ..to.clone() };
    let value = convert(&context, value, from, &base)?;

    let query = format!("SELECT $1::{}", context.type_name(to.declared(), -1));
    let frame = Frame::new(NameConflict::UseColumn);
    run_dynamic(host, &query, vec![(value.clone(), base)], &frame, false, Fetch::All).await?;
    Ok(value)
}
