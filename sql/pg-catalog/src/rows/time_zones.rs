//! The time zones and their abbreviations, as they are at the transaction's time.

use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;
use sql_types::{Datum, Interval, TimeZone};

use super::{Rows, text};

pub(super) fn pg_timezone_names(table: &SystemTable, context: &Context) -> Vec<Row> {
    let (mut rows, now) =
        (Rows::new(table, ["name", "abbrev", "utc_offset", "is_dst"]), context.session.types.transaction_micros);
    for (name, zone) in TimeZone::all_named() {
        rows.push([
            text(name),
            text(zone.abbreviation_at_utc(now)),
            offset(zone, now),
            Datum::Bool(zone.is_dst_at_utc(now)),
        ]);
    }
    rows.finish()
}

/// Which of them stand for a daylight saving time is not known.
pub(super) fn pg_timezone_abbrevs(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["abbrev", "utc_offset"]);
    for (name, zone) in TimeZone::all_abbreviated() {
        rows.push([text(name.to_uppercase()), offset(zone, context.session.types.transaction_micros)]);
    }
    rows.finish()
}

fn offset(zone: TimeZone, now: i64) -> Datum {
    Datum::Interval(Interval { months: 0, days: 0, micros: i64::from(zone.offset_at_utc(now)) * 1_000_000 })
}
