//! `format`: text by template.

use sql_context::names::quote_identifier;
use sql_error::SqlError;
use sql_types::{Datum, PgType, parse_text};

use super::registry::{Arg, Call, Registry, Ret};
use super::strings::{bounded, quote_literal};

fn wrong(message: impl Into<std::borrow::Cow<'static, str>>) -> SqlError {
    SqlError::new("22023", message.into().into_owned())
}

pub(super) fn register(r: &mut Registry) {
    r.polymorphic("format", &[Arg::Is(PgType::Text), Arg::Any], Ret::Is(PgType::Text), format)
        .variadic()
        .called_on_null()
        .stable();
}

/// `format('%s %I %L %2$s %-10s %*s %%')`.
fn format(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let Some(template) = a[0].as_str() else { return Ok(Datum::Null) };
    let mut out = String::new();
    let mut next = 1;
    let mut rest = template.chars().peekable();
    while let Some(c) = rest.next() {
        if c != '%' {
            out.push(c);
            continue;
        }
        if rest.next_if_eq(&'%').is_some() {
            out.push('%');
            continue;
        }
        let (place, is_left, width) = specifier(&mut rest)?;
        let kind = rest
            .next()
            .ok_or_else(|| wrong("unterminated format() type specifier").hint("For a single \"%\" use \"%%\"."))?;
        if !matches!(kind, 's' | 'I' | 'L') {
            let message = format!("unrecognized format() type specifier \"{kind}\"");
            return Err(wrong(message).hint("For a single \"%\" use \"%%\"."));
        }
        let width = match width {
            Width::Fixed(width) => width as i64,
            Width::Argument(at) => {
                let at = at.unwrap_or(next);
                next = at + 1;
                match a.get(at).ok_or_else(|| wrong("too few arguments for format()"))? {
                    Datum::Null => 0,
                    _ => parse_text(&call.text(a, at), PgType::Int4, -1, call.settings())?.as_i64().unwrap_or(0),
                }
            }
        };
        let place = place.unwrap_or(next);
        next = place + 1;
        let value = a.get(place).ok_or_else(|| wrong("too few arguments for format()"))?;
        let text = match (kind, value.is_null()) {
            ('I', true) => return Err(SqlError::new("22004", "null values cannot be formatted as an SQL identifier")),
            ('L', true) => "NULL".to_owned(),
            (_, true) => String::new(),
            ('I', _) => quote_identifier(&call.text(a, place)),
            ('L', _) => quote_literal(&call.text(a, place)),
            _ => call.text(a, place),
        };
        let missing = (width.unsigned_abs() as usize).saturating_sub(text.chars().count());
        bounded(out.len() + text.len() + missing)?;
        let padding = " ".repeat(missing);
        out.extend(if is_left || width < 0 { [text, padding] } else { [padding, text] });
    }
    Ok(Datum::Text(out))
}

type Characters<'a> = std::iter::Peekable<std::str::Chars<'a>>;

enum Width {
    Fixed(usize),
    /// `*` for the next argument, `*n$` for that one.
    Argument(Option<usize>),
}

/// What stands between the percent sign and the type: the argument's place, whether it is set flush left, and the width.
fn specifier(rest: &mut Characters<'_>) -> Result<(Option<usize>, bool, Width), SqlError> {
    let place = match number(rest)? {
        Some(width) if rest.peek() != Some(&'$') => return Ok((None, false, Width::Fixed(width))),
        number => position(number, rest)?,
    };
    let is_left = std::iter::from_fn(|| rest.next_if_eq(&'-')).count() > 0;
    let width = match rest.next_if_eq(&'*') {
        Some(_) => Width::Argument(position(number(rest)?, rest)?),
        None => Width::Fixed(number(rest)?.unwrap_or(0)),
    };
    Ok((place, is_left, width))
}

fn number(rest: &mut Characters<'_>) -> Result<Option<usize>, SqlError> {
    let digits: String = std::iter::from_fn(|| rest.next_if(char::is_ascii_digit)).collect();
    let number = (!digits.is_empty()).then(|| digits.parse::<i32>().map(|number| number as usize));
    number.transpose().map_err(|_| SqlError::new("22003", "number is out of range"))
}

/// A number as the place of an argument, with the dollar sign that must follow it.
fn position(number: Option<usize>, rest: &mut Characters<'_>) -> Result<Option<usize>, SqlError> {
    match number {
        Some(_) if rest.next_if_eq(&'$').is_none() => Err(wrong("width argument position must be ended by \"$\"")),
        Some(0) => Err(wrong("format specifies argument 0, but arguments are numbered from 1")),
        _ => Ok(number),
    }
}
