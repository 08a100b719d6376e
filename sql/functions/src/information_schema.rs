//! The helper functions of `information_schema`. Tools that adapt its view definitions call them.

use sql_error::{SqlError, code};
use sql_types::PgType::{Int4, Oid, Text};
use sql_types::interval::Qualifier;
use sql_types::numeric::precision_and_scale;
use sql_types::{Datum, PgType, format_type};

use super::registry::{Arg, Body, Registry, Ret};

/// How large values of a column can be.
pub struct Sizes {
    characters: Datum,
    octets: Datum,
    precision: Datum,
    radix: Datum,
    scale: Datum,
    datetime: Datum,
}

impl Sizes {
    /// In the order in which all views have them.
    pub fn listed(ty: PgType, typmod: i32) -> [Datum; 6] {
        let Sizes { characters, octets, precision, radix, scale, datetime } = Sizes::of(ty, typmod);
        [characters, octets, precision, radix, scale, datetime]
    }

    fn of(ty: PgType, typmod: i32) -> Self {
        let null = || Datum::Null;
        let mut sizes = Sizes {
            characters: null(),
            octets: null(),
            precision: null(),
            radix: null(),
            scale: null(),
            datetime: null(),
        };
        let int = Datum::Int4;
        match ty {
            PgType::Varchar | PgType::Bpchar if typmod > 4 => {
                sizes.characters = int(typmod - 4);
                sizes.octets = int((typmod - 4).saturating_mul(4));
            }
            PgType::Bit | PgType::Varbit if typmod > 0 => sizes.characters = int(typmod),
            PgType::Text | PgType::Varchar | PgType::Bpchar => sizes.octets = int(1 << 30),
            PgType::Int2 | PgType::Int4 | PgType::Int8 => {
                (sizes.precision, sizes.radix, sizes.scale) = (int(i32::from(ty.typlen()) * 8), int(2), int(0));
            }
            PgType::Float4 => (sizes.precision, sizes.radix) = (int(24), int(2)),
            PgType::Float8 => (sizes.precision, sizes.radix) = (int(53), int(2)),
            PgType::Numeric => {
                sizes.radix = int(10);
                if let Some((precision, scale)) = precision_and_scale(typmod) {
                    (sizes.precision, sizes.scale) = (int(precision), int(scale));
                }
            }
            PgType::Date => sizes.datetime = int(0),
            PgType::Interval => sizes.datetime = int(Qualifier::of_typmod(typmod).digits().unwrap_or(6)),
            PgType::Time | PgType::TimeTz | PgType::Timestamp | PgType::TimestampTz => {
                sizes.datetime = int(if (0..=6).contains(&typmod) { typmod } else { 6 });
            }
            _ => {}
        }
        sizes
    }
}

/// The fields that a column of intervals names: `DAY TO SECOND(3)`.
pub fn interval_fields(ty: PgType, typmod: i32) -> Option<String> {
    format_type(ty, typmod).strip_prefix("interval ").filter(|_| !ty.is_array()).map(str::to_ascii_uppercase)
}

pub(super) fn register(r: &mut Registry) {
    let functions: [(&str, Body); 6] = [
        ("information_schema._pg_char_max_length", |_, a| Ok(of_type(a, Sizes::of).characters)),
        ("information_schema._pg_char_octet_length", |_, a| Ok(of_type(a, Sizes::of).octets)),
        ("information_schema._pg_numeric_precision", |_, a| Ok(of_type(a, Sizes::of).precision)),
        ("information_schema._pg_numeric_precision_radix", |_, a| Ok(of_type(a, Sizes::of).radix)),
        ("information_schema._pg_numeric_scale", |_, a| Ok(of_type(a, Sizes::of).scale)),
        ("information_schema._pg_datetime_precision", |_, a| Ok(of_type(a, Sizes::of).datetime)),
    ];
    for (name, body) in functions {
        r.strict(name, &[Oid, Int4], Int4, body);
    }
    r.strict("information_schema._pg_interval_type", &[Oid, Int4], Text, |_, a| {
        Ok(of_type(a, interval_fields).map_or(Datum::Null, Datum::Text))
    });

    r.polymorphic("information_schema._pg_truetypid", &[Arg::Any; 2], Ret::Is(Oid), |_, a| {
        through_domain(a, "atttypid", "typbasetype", Oid)
    });
    r.polymorphic("information_schema._pg_truetypmod", &[Arg::Any; 2], Ret::Is(Int4), |_, a| {
        through_domain(a, "atttypmod", "typtypmod", Int4)
    });
}

/// Applies a function to arguments that are a type's OID and modifier.
fn of_type<T>(args: &[Datum], describe: fn(PgType, i32) -> T) -> T {
    match args {
        [Datum::Oid(oid), Datum::Int4(typmod)] if let Some(ty) = PgType::from_oid(*oid) => describe(ty, *typmod),
        _ => describe(PgType::Unknown, -1),
    }
}

/// Given rows of `pg_attribute` and `pg_type`, returns a field of the type if it is a domain, or else of the attribute.
fn through_domain(rows: &[Datum], of_attribute: &str, of_domain: &str, ty: PgType) -> Result<Datum, SqlError> {
    let field = |row: &Datum, name: &str, ty: PgType| {
        let Datum::Record(row) = row else { return None };
        row.values.get(row.fields.iter().position(|field| field.name == name && field.ty.base == ty)?).cloned()
    };
    let value = field(&rows[1], "typtype", PgType::QChar).and_then(|kind| match kind.as_str() {
        Some("d") => field(&rows[1], of_domain, ty),
        _ => field(&rows[0], of_attribute, ty),
    });
    value.ok_or_else(|| SqlError::new(code::DATATYPE_MISMATCH, "arguments must be rows of pg_attribute and pg_type"))
}
