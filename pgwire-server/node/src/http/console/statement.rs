//! Runs one of the console's statements, and converts its rows to JSON.

use meridian_console::QueryResult;
use serde_json::Value;
use sql::types::{self, Datum, TypeSettings};
use sql::{Column, ExecuteOptions, Outcome, Session, SqlError};

const ROWS_MAX: usize = 10_000;
const TEXT_BYTES_MAX: usize = 16 << 10;

/// JavaScript rounds larger integers, so they are sent as strings.
const EXACT_INTEGER_MAX: u64 = (1 << 53) - 1;

pub(super) async fn run(session: &mut Session, text: &str) -> Result<QueryResult, SqlError> {
    let statement = session.parse(text)?.pop().ok_or_else(|| SqlError::internal("empty console statement"))?;
    let options =
        ExecuteOptions { end_of_implicit: true, cancel: session.begin_cancellable(), ..ExecuteOptions::default() };
    let prepared = session.prepare(&statement, &[], &options).await?;

    let mut result = QueryResult::default();
    if let Outcome::Rows { columns, rows, .. } = session.execute(&prepared, Vec::new(), options).await? {
        let rows = rows.collect().await?;
        if rows.len() > ROWS_MAX {
            result.warnings.push(format!("only the first {ROWS_MAX} of {} rows were loaded", rows.len()));
        }

        let view = session.timeless_view();
        let field = |(datum, column): (&Datum, &Column)| (column.name.clone(), to_json(datum, column, &view.types));
        result.rows =
            rows.iter().take(ROWS_MAX).map(|row| row.iter().zip(columns.iter()).map(field).collect()).collect();
    }
    session.sync().await?;

    result.warnings.extend(session.take_notices().iter().map(|notice| notice.error.message.clone()));
    Ok(result)
}

/// Times become seconds since the Unix epoch and intervals become seconds, whatever the role's `DateStyle`.
fn to_json(datum: &Datum, column: &Column, settings: &TypeSettings) -> Value {
    match datum {
        Datum::Null => Value::Null,
        Datum::Bool(value) => Value::from(*value),
        Datum::Int4(value) => Value::from(*value),
        Datum::Int8(value) if value.unsigned_abs() <= EXACT_INTEGER_MAX => Value::from(*value),
        Datum::Float8(value) => Value::from(*value),
        Datum::TimestampTz(micros) => Value::from(*micros as f64 / 1e6),
        Datum::Interval(interval) => {
            let days = 30.0 * f64::from(interval.months) + f64::from(interval.days);
            Value::from(86_400.0 * days + interval.micros as f64 / 1e6)
        }
        _ => {
            let mut text = String::new();
            types::format_text(datum, column.ty, column.typmod, settings, &mut text);
            if text.len() > TEXT_BYTES_MAX {
                text = format!("{}…", &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
            }
            Value::String(text)
        }
    }
}
