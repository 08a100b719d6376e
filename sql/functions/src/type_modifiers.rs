//! The `typmodin` functions, which encode a list such as the `(8, 2)` of `numeric(8, 2)`.

use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, custom_type};

use super::registry::{Body, Registry};

pub(super) fn register(r: &mut Registry) {
    let functions: [(&str, Body); 9] = [
        ("bittypmodin", |_, a| encode(PgType::Bit, &a[0])),
        ("bpchartypmodin", |_, a| encode(PgType::Bpchar, &a[0])),
        ("numerictypmodin", |_, a| encode(PgType::Numeric, &a[0])),
        ("timetypmodin", |_, a| encode(PgType::Time, &a[0])),
        ("timestamptypmodin", |_, a| encode(PgType::Timestamp, &a[0])),
        ("timestamptztypmodin", |_, a| encode(PgType::TimestampTz, &a[0])),
        ("timetztypmodin", |_, a| encode(PgType::TimeTz, &a[0])),
        ("varbittypmodin", |_, a| encode(PgType::Varbit, &a[0])),
        ("varchartypmodin", |_, a| encode(PgType::Varchar, &a[0])),
    ];
    for (name, body) in functions {
        r.strict(name, &[PgType::CstringArray], PgType::Int4, body);
    }
}

fn encode(ty: PgType, list: &Datum) -> Result<Datum, SqlError> {
    let invalid = || SqlError::new(code::INVALID_PARAMETER_VALUE, "invalid type modifier");
    let mut modifiers = Vec::new();
    for element in list.elements() {
        if element.is_null() {
            return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "typmod array must not contain nulls"));
        }
        let number: i32 = element.encoded_text().trim().parse().map_err(|_| invalid())?;
        if modifiers.len() == 2 || (modifiers.is_empty() && number < 0) {
            return Err(invalid());
        }
        modifiers.push(number.to_string());
    }

    let (_, typmod) = custom_type(ty.typname(), &modifiers)?;
    if typmod < 0 { Err(invalid()) } else { Ok(Datum::Int4(typmod)) }
}
