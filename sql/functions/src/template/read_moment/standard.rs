//! Reads a date or time as the SQL standard says, for JSON paths: the text must match the template exactly, and the
//! template's fields decide the type.

use sql_error::{SqlError, checkpoint};
use sql_types::datetime::{MAX_DATE, MIN_DATE, local_to_utc, timestamp};
use sql_types::{Datum, Special, TimeTz};

use super::{Reader, invalid, out_of_range};
use crate::template::moment::{Item, parse};

const SEPARATORS: &str = "-./,':; ";

/// The value, and the offset of its zone in seconds east of UTC.
pub fn read(text: &str, template: &str) -> Result<(Datum, i32), SqlError> {
    check_separators(template)?;
    let items = parse(template);

    let mut reader = Reader { rest: text, is_exact: true, ..Reader::default() };
    for (position, item) in checkpoint::each(items.iter().enumerate()) {
        match item {
            _ if reader.rest.is_empty() => return Err(invalid("input string is too short for datetime format")),
            Item::Field(field) => reader.field(field, items.get(position + 1))?,
            Item::Separator(c) | Item::Literal(c) if reader.rest.starts_with(*c) => drop(reader.take(1)),
            Item::Separator(c) => return Err(invalid(format!("unmatched format separator \"{c}\""))),
            Item::Literal(c) => return Err(invalid(format!("unmatched format character \"{c}\""))),
        }
    }
    if !reader.rest.trim_ascii().is_empty() {
        return Err(invalid("trailing characters remain in input string after datetime format"));
    }

    let patterns =
        || items.iter().filter_map(|item| if let Item::Field(field) = item { Some(field.pattern) } else { None });
    let is_dated =
        patterns().any(|pattern| !is_of_time(pattern) && !pattern.starts_with("TZ") && !matches!(pattern, "OF" | "FX"));
    let (fields, is_timed) = (reader.fields, patterns().any(is_of_time));
    let (days, micros) = (fields.days(text)?, fields.time(text)?);

    Ok(match (is_dated, is_timed, fields.zone(text)?) {
        (false, false, _) => return Err(invalid("datetime format is not dated and not timed")),
        (true, false, Some(_)) => return Err(invalid("datetime format is zoned but not timed")),
        (true, false, None) => {
            let days = i32::try_from(days).ok().filter(|days| (MIN_DATE..=MAX_DATE).contains(days));
            (Datum::Date(days.ok_or_else(|| out_of_range(text))?), 0)
        }
        (false, true, None) => (Datum::Time(micros), 0),
        (false, true, Some(zone)) => {
            let east_seconds = zone.offset_at_local(timestamp(days, micros)?);
            (Special::TimeTz(TimeTz { micros, east_seconds }).into(), east_seconds)
        }
        (true, true, None) => (Datum::Timestamp(timestamp(days, micros)?), 0),
        (true, true, Some(zone)) => {
            let instant = timestamp(0, local_to_utc(timestamp(days, micros)?, &zone))?;
            (Datum::TimestampTz(instant), zone.offset_at_utc(instant))
        }
    })
}

/// Outside quotes, only patterns and a few separators are allowed.
fn check_separators(template: &str) -> Result<(), SqlError> {
    for item in template.split('"').step_by(2).flat_map(parse) {
        if let Item::Separator(c) | Item::Literal(c) = item
            && !SEPARATORS.contains(c)
        {
            return Err(invalid(format!("invalid datetime format separator: \"{c}\"")));
        }
    }
    Ok(())
}

fn is_of_time(pattern: &str) -> bool {
    ["HH", "MI", "SS", "MS", "US", "FF", "AM", "PM", "A.M.", "P.M."].iter().any(|start| pattern.starts_with(start))
}
