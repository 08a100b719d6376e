//! Dates and times in JSON paths: `datetime()`, `date()`, `timestamp_tz()` and the like, and their comparison.
//!
//! Converting between a type with a time zone and one without needs the session's zone, which only the `_tz` functions
//! may use.

use std::cmp::Ordering;
use std::rc::Rc;

use PgType::{Date, Time, TimeTz, Timestamp, TimestampTz};
use sql_error::{SqlError, code};
use sql_types::{CastContext, Datum, Jsonb, PgType, TimeZone, TypeSettings, cast, compare};

use super::item::Item;
use crate::json_build::scalar_text;
use crate::template::read_standard;

type Result<T> = std::result::Result<T, SqlError>;

/// The formats that are recognized without a template.
const ISO_TEMPLATES: [&str; 13] = [
    "yyyy-mm-dd",
    "HH24:MI:SS.USTZ",
    "HH24:MI:SSTZ",
    "HH24:MI:SS.US",
    "HH24:MI:SS",
    "yyyy-mm-dd HH24:MI:SS.USTZ",
    "yyyy-mm-dd HH24:MI:SSTZ",
    "yyyy-mm-dd\"T\"HH24:MI:SS.USTZ",
    "yyyy-mm-dd\"T\"HH24:MI:SSTZ",
    "yyyy-mm-dd HH24:MI:SS.US",
    "yyyy-mm-dd HH24:MI:SS",
    "yyyy-mm-dd\"T\"HH24:MI:SS.US",
    "yyyy-mm-dd\"T\"HH24:MI:SS",
];

/// The result type of a method that converts to one type of date or time.
pub fn result_type(method: &str) -> Option<PgType> {
    Some(match method {
        "date" => Date,
        "time" => Time,
        "time_tz" => TimeTz,
        "timestamp" => Timestamp,
        "timestamp_tz" => TimestampTz,
        _ => return None,
    })
}

/// Applies one of those methods, or `datetime`. `zone` is the session's, if it may be used.
pub fn apply(
    method: &str,
    template: Option<&str>,
    precision: Option<i64>,
    item: &Item<'_>,
    zone: Option<&TypeSettings>,
) -> Result<Item<'static>> {
    let invalid = |message: String| SqlError::new("22031", message);
    let text = item.as_str();
    let text =
        text.ok_or_else(|| invalid(format!("jsonpath item method .{method}() can only be applied to a string")))?;
    let unrecognized = || invalid(format!("{method} format is not recognized: \"{text}\""));

    let (mut value, mut east_seconds) = match template {
        Some(template) => read_standard(text, template)?,
        None => {
            ISO_TEMPLATES.iter().find_map(|template| read_standard(text, template).ok()).ok_or_else(unrecognized)?
        }
    };

    if let Some(to) = result_type(method) {
        let from = type_of(&value);
        if matches!(
            (from, to),
            (Date, Time | TimeTz) | (Timestamp, TimeTz) | (Time | TimeTz, Date | Timestamp | TimestampTz)
        ) {
            return Err(unrecognized());
        }
        let digits = precision.map(|digits| {
            let message =
                format!("time precision of jsonpath item method .{method}() is out of range for type integer");
            i32::try_from(digits).map_err(|_| invalid(message))
        });
        value = convert(value, to, zone)?;
        if let Some(digits) = digits.transpose()? {
            value = cast(value, to, to, digits.min(6), CastContext::Explicit, &TypeSettings::default())?;
        }
        if let (Datum::TimestampTz(instant), Some(settings), Date | Timestamp) = (&value, zone, from) {
            east_seconds = settings.timezone.offset_at_utc(*instant);
        }
    }

    // A timestamp keeps the offset that it was written with.
    let settings = TypeSettings { timezone: TimeZone::fixed(east_seconds), ..TypeSettings::default() };
    let mut shown = scalar_text(&value, type_of(&value), &settings).into_owned();
    if type_of(&value) == TimeTz && matches!(shown.as_bytes(), [.., b'+' | b'-', _, _]) {
        shown.push_str(":00");
    }
    Ok(Item::DateTime(Rc::new((value, Jsonb::string(&shown)))))
}

/// The order of two values; none if only one of them has a date.
pub fn order(left: &Datum, right: &Datum, zone: Option<&TypeSettings>) -> Result<Option<Ordering>> {
    let types = [type_of(left), type_of(right)];
    let common = match types {
        [Time, Time] => Time,
        [Time | TimeTz, Time | TimeTz] => TimeTz,
        [Time | TimeTz, _] | [_, Time | TimeTz] => return Ok(None),
        _ if types.contains(&TimestampTz) => TimestampTz,
        _ => return Ok(Some(compare(left, right))),
    };
    Ok(Some(compare(&convert(left.clone(), common, zone)?, &convert(right.clone(), common, zone)?)))
}

fn type_of(value: &Datum) -> PgType {
    value.natural_type().unwrap_or(PgType::Unknown)
}

fn convert(value: Datum, to: PgType, zone: Option<&TypeSettings>) -> Result<Datum> {
    let (from, is_zoned) = (type_of(&value), |ty| matches!(ty, TimeTz | TimestampTz));
    if zone.is_none() && is_zoned(from) != is_zoned(to) {
        let message =
            format!("cannot convert value from {} to {} without time zone usage", from.typname(), to.typname());
        return Err(
            SqlError::new(code::FEATURE_NOT_SUPPORTED, message).hint("Use *_tz() function for time zone support.")
        );
    }
    // Without a session's zone, the result must not depend on it.
    cast(value, from, to, -1, CastContext::Explicit, zone.unwrap_or(&TypeSettings::default()))
}

impl Item<'_> {
    /// Its date or time, with the type.
    pub fn typed_datetime(&self) -> Option<(&Datum, PgType)> {
        self.as_datetime().map(|value| (value, type_of(value)))
    }
}
