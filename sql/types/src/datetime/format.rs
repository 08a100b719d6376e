//! Dates, times and timestamps as text, in each [`DateStyle`].

use super::{Civil, SECOND, civil, day_of_week, is_infinite, split, utc_to_local};
use crate::interval::Fraction;
use crate::time_zone::format_offset;
use crate::{DateOrder, DateStyle, TextStyle, TimeZone};

const WEEKDAYS: [&str; 7] = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];
const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// The day of a day count with its year counted from Christ's birth either way, and what follows a date that lies before that.
fn in_era(days: i64) -> (Civil, &'static str) {
    let date = civil(days);
    if date.year > 0 { (date, "") } else { (Civil { year: 1 - date.year, ..date }, " BC") }
}

fn in_digits(Civil { year, month, day }: Civil, style: TextStyle) -> String {
    let (first, second) = if style.order == DateOrder::Dmy { (day, month) } else { (month, day) };
    match style.dates {
        DateStyle::Iso => format!("{year:04}-{month:02}-{day:02}"),
        DateStyle::Sql => format!("{first:02}/{second:02}/{year:04}"),
        DateStyle::Postgres => format!("{first:02}-{second:02}-{year:04}"),
        DateStyle::German => format!("{day:02}.{month:02}.{year:04}"),
    }
}

fn infinity_name(positive: bool) -> String {
    if positive { "infinity" } else { "-infinity" }.to_owned()
}

/// A date.
pub fn format_date(days: i32, style: TextStyle) -> String {
    if days == i32::MAX || days == i32::MIN {
        return infinity_name(days > 0);
    }
    let (date, era) = in_era(days.into());
    in_digits(date, style) + era
}

/// A time of day.
pub fn format_time(micros: i64) -> String {
    let all = micros.unsigned_abs();
    let seconds = all / SECOND;
    format!("{:02}:{:02}:{:02}{}", seconds / 3600, seconds / 60 % 60, seconds % 60, Fraction(all % SECOND))
}

/// A timestamp: as it is, or an instant in a zone, with that.
pub fn format_timestamp(micros: i64, zone: Option<&TimeZone>, style: TextStyle) -> String {
    if is_infinite(micros) {
        return infinity_name(micros > 0);
    }
    let (days, time) = split(zone.map_or(micros, |zone| utc_to_local(micros, zone)));
    let ((date, era), time) = (in_era(days), format_time(time));
    let zone = match zone {
        Some(zone) if style.dates == DateStyle::Iso => format_offset(zone.offset_at_utc(micros)),
        Some(zone) => format!(" {}", zone.abbreviation_at_utc(micros)),
        None => String::new(),
    };
    if style.dates != DateStyle::Postgres {
        return format!("{} {time}{zone}{era}", in_digits(date, style));
    }
    let (weekday, month) = (WEEKDAYS[day_of_week(days) as usize], MONTHS[date.month as usize - 1]);
    match style.order {
        DateOrder::Dmy => format!("{weekday} {:02} {month} {time} {:04}{zone}{era}", date.day, date.year),
        _ => format!("{weekday} {month} {:02} {time} {:04}{zone}{era}", date.day, date.year),
    }
}
