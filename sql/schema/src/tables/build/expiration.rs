//! The column that the table option `ttl_expire_after` implies.

use std::sync::Arc;

use sql_bind::dml::default_of;
use sql_bind::tree::EvalContext;
use sql_bind::{Binder, Site};
use sql_catalog::EXPIRATION_COLUMN;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, TypeSettings, parse_text, to_text};
use txn::Timestamp;

use super::TableBuilder;
use crate::definitions::functions;

impl TableBuilder<'_> {
    /// Adds the column, if the table has the option. The lives of existing rows begin `now`, which may be long after the
    /// transaction began.
    pub fn add_expiration(&mut self, now: Timestamp) -> Result<(), SqlError> {
        if self.table.expire_after().is_none() {
            return Ok(());
        }
        self.add_plain_column(EXPIRATION_COLUMN, &PgType::TimestampTz.into())?;
        self.follow_expire_after()?;

        let mut context = self.context.clone();
        Arc::make_mut(&mut context.session).types.transaction_micros = (now.wall_ns / 1_000).cast_signed();
        let column = self.column_mut(EXPIRATION_COLUMN)?;
        let default = default_of(column, &context.catalog, &context.session)?;
        let expiry = default.eval(&EvalContext::new(functions(&context)))?;
        column.missing = Some(to_text(&expiry, column.ty, column.typmod, &TypeSettings::default()));
        Ok(())
    }

    /// Makes the column invisible, and gives it the option's lifetime. A dump declares it as an ordinary column.
    pub fn follow_expire_after(&mut self) -> Result<(), SqlError> {
        let Some(lifetime) = self.table.expire_after() else { return Ok(()) };
        let text = format!("pg_catalog.now() OPERATOR(pg_catalog.+) INTERVAL '{}'", normalized(lifetime)?);
        if self.table.column(EXPIRATION_COLUMN).is_none() {
            self.add_plain_column(EXPIRATION_COLUMN, &PgType::TimestampTz.into())?;
        }

        let column = self.column_mut(EXPIRATION_COLUMN)?.clone();
        if column.full_type().declared() != PgType::TimestampTz {
            let message = format!("column \"{EXPIRATION_COLUMN}\" must be of type timestamp with time zone");
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }
        let mut binder = Binder::new(functions(&self.context), &text, &[]);
        let (default, _) = binder.resolve_expression(&sql_parser::parse_expression(&text)?, Site::Default(&column))?;

        let column = self.column_mut(EXPIRATION_COLUMN)?;
        (column.hidden, column.nullable, column.default) = (true, false, Some(default.into()));
        Ok(())
    }
}

/// Prints a lifetime so that every IntervalStyle reads it alike.
fn normalized(lifetime: &str) -> Result<String, SqlError> {
    let settings = TypeSettings::default();
    match parse_text(lifetime, PgType::Interval, -1, &settings)? {
        value @ Datum::Interval(parts) if parts.months >= 0 && parts.days >= 0 && parts.micros >= 0 => {
            Ok(to_text(&value, PgType::Interval, -1, &settings))
        }
        _ => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "ttl_expire_after must not have a negative part")),
    }
}
