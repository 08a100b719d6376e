//! The functions that `pg_dump --statistics` calls. They decline, as PostgreSQL does with values that it cannot use, so
//! that the restore goes on. Loading the rows triggers an automatic ANALYZE anyway.

use sql_catalog::pg_catalog::existing_relation;
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::registry::{Arg, Call, Registry, Ret};

pub(super) fn register(r: &mut Registry) {
    for name in ["pg_restore_relation_stats", "pg_restore_attribute_stats"] {
        r.polymorphic(name, &[Arg::Any; 2], Ret::Is(PgType::Bool), decline).variadic().called_on_null().volatile();
    }
}

fn decline(call: &Call<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let invalid = |message: String| SqlError::new(code::INVALID_PARAMETER_VALUE, message);
    let (pairs, []) = arguments.as_chunks::<2>() else {
        return Err(invalid("variadic arguments must be name/value pairs".to_owned()));
    };
    let identifier = |name: &str| {
        let value = pairs.iter().find(|[own, _]| own.as_str() == Some(name)).and_then(|[_, value]| value.as_str());
        value.map(quote_identifier).ok_or_else(|| invalid(format!("argument \"{name}\" must not be null")))
    };

    let relation = format!("{}.{}", identifier("schemaname")?, identifier("relname")?);
    existing_relation(&call.context.to_owned(), &[Datum::from(relation.as_str())])?;
    let message = format!("statistics for {relation} are not imported: ANALYZE collects them");
    call.context.session.activity.warn(SqlError::new(code::WARNING, message));
    Ok(Datum::Bool(false))
}
