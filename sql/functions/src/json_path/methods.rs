//! The item methods that convert or measure one value.

use sql_error::{SqlError, code};
use sql_types::numeric::numeric_typmod;
use sql_types::{Datum, Jsonb, JsonbRef, Numeric, PgType, TypeSettings, parse_text};

use super::item::Item;

type Result<T> = std::result::Result<T, SqlError>;

/// Applies a method other than `keyvalue` and those of dates and times.
pub fn apply(name: &str, arguments: &[i64], item: &Item<'_>) -> Result<Item<'static>> {
    let number = || item.value().as_number().ok_or_else(|| only_for(name, "numeric"));
    Ok(match name {
        "type" => Item::Computed(Jsonb::string(&match item.as_datetime().and_then(Datum::natural_type) {
            Some(ty) => ty.to_string(),
            None => item.value().kind().name().to_owned(),
        })),
        "size" => Item::number(&Numeric::from(if item.is_array() { item.value().count() as i64 } else { 1 })),
        "abs" => Item::number(&number()?.abs()),
        "floor" => Item::number(&number()?.floor()),
        "ceiling" => Item::number(&number()?.ceil()),
        "boolean" => Item::Part(JsonbRef::boolean(boolean(item)?)),
        "string" => Item::Computed(match item.value() {
            value if value.as_str().is_some() => value.into(),
            value if value.as_bool().is_some() || value.as_number().is_some() => Jsonb::string(&value.to_text()),
            _ => return Err(only_for(name, "boolean, string, numeric, or datetime")),
        }),
        "bigint" => Item::number(&converted(name, item, PgType::Int8)?),
        "integer" => Item::number(&converted(name, item, PgType::Int4)?),
        "double" => Item::number(&converted(name, item, PgType::Float8)?),
        _ => Item::number(&decimal(name, arguments, item)?),
    })
}

fn only_for(method: &str, kinds: &str) -> SqlError {
    SqlError::new("22036", format!("jsonpath item method .{method}() can only be applied to a {kinds} value"))
}

fn invalid_for(method: &str, item: &Item<'_>, ty: PgType) -> SqlError {
    let text = item.as_str().map_or_else(|| item.value().to_text(), str::to_owned);
    SqlError::new("22036", format!("argument \"{text}\" of jsonpath item method .{method}() is invalid for type {ty}"))
}

fn boolean(item: &Item<'_>) -> Result<bool> {
    let settings = TypeSettings::default();
    let truth = match item.value() {
        value if let Some(truth) = value.as_bool() => Some(truth),
        value if value.as_number().is_some() => value.to_text().parse::<i32>().ok().map(|number| number != 0),
        _ if let Some(text) = item.as_str() => {
            parse_text(text, PgType::Bool, -1, &settings).ok().and_then(|truth| truth.as_bool())
        }
        _ => return Err(only_for("boolean", "boolean, string, or numeric")),
    };
    truth.ok_or_else(|| invalid_for("boolean", item, PgType::Bool))
}

/// A string or a number as a finite value of a numeric type.
fn converted(method: &str, item: &Item<'_>, ty: PgType) -> Result<Numeric> {
    let parse = |text: &str| parse_text(text, ty, -1, &TypeSettings::default()).ok();
    let value = match (item.as_str(), item.value().as_number()) {
        (Some(text), _) => parse(text),
        (_, Some(number)) if ty.is_integer() => parse(&number.round(0).to_string()),
        (_, Some(number)) if ty == PgType::Float8 => parse(&number.to_string()).map(|_| Datum::Numeric(number)),
        (_, Some(number)) => Some(Datum::Numeric(number)),
        _ => return Err(only_for(method, "string or numeric")),
    };

    let number = match value.ok_or_else(|| invalid_for(method, item, ty))? {
        Datum::Numeric(number) => number,
        Datum::Float8(double) => Numeric::from_f64(double),
        whole => Numeric::from(whole.as_i64().unwrap_or_default()),
    };
    if !number.is_finite() {
        return Err(SqlError::new(
            "22036",
            format!("NaN or Infinity is not allowed for jsonpath item method .{method}()"),
        ));
    }
    Ok(number)
}

/// `number()` and `decimal(precision, scale)`.
fn decimal(method: &str, arguments: &[i64], item: &Item<'_>) -> Result<Numeric> {
    let number = converted(method, item, PgType::Numeric)?;
    let Some(&precision) = arguments.first() else { return Ok(number) };
    let scale = arguments.get(1).copied().unwrap_or(0);

    for (name, value, least) in [("precision", precision, 1), ("scale", scale, -1000)] {
        if i32::try_from(value).is_err() {
            let message = format!("{name} of jsonpath item method .decimal() is out of range for type integer");
            return Err(SqlError::new("22036", message));
        }
        if !(least..=1000).contains(&value) {
            let message = format!("NUMERIC {name} {value} must be between {least} and 1000");
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }
    }
    let typmod = numeric_typmod(precision as i32, scale as i32);
    number.with_typmod(typmod).map_err(|_| invalid_for(method, item, PgType::Numeric))
}
