//! Evaluates the SQL/JSON constructs, except for the aggregates.
//!
//! All are calls of one function. Its arguments are the encoded [`Construct`], a NULL of the result type, and the operands.

mod constructors;
mod query;
mod table;

use sql_error::SqlError;
use sql_types::sql_json::{Construct, Form, Operand};
use sql_types::{Datum, PgType, Type, json, to_text, utf8};

use super::registry::{Arg, Call, Registry, Ret, text};

type Result<T> = std::result::Result<T, SqlError>;

/// The function of a construct that is immutable.
pub const SQL_JSON: &str = "meridian.sql_json";
/// The same for one that may depend on the session.
pub const SQL_JSON_STABLE: &str = "meridian.sql_json_stable";
/// The function of `JSON_TABLE`. Its second argument is a row of NULLs.
pub const SQL_JSON_TABLE: &str = "meridian.sql_json_table";

pub(super) fn register(r: &mut Registry) {
    let args = [Arg::Is(PgType::Text), Arg::Any, Arg::Any];
    r.polymorphic(SQL_JSON, &args, Ret::Same(1), evaluate).variadic().called_on_null();
    r.polymorphic(SQL_JSON_STABLE, &args, Ret::Same(1), evaluate).variadic().called_on_null().stable();
    r.set(SQL_JSON_TABLE, &args, Ret::Same(1), |call, values| {
        table::rows(Operands { call, values }, &*call.prepare(text(&values[0]), table::Table::decode)?)
    })
    .variadic()
    .called_on_null()
    .stable();
}

fn evaluate(call: &Call<'_>, values: &[Datum]) -> Result<Datum> {
    let (construct, operands) = (call.prepare(text(&values[0]), Construct::decode)?, Operands { call, values });
    match construct.form {
        Form::Path(function) => query::value(operands, &construct, function, &Type::new(call.result, call.typmods[1])),
        _ => constructors::value(operands, &construct),
    }
}

/// The operands of one call.
#[derive(Clone, Copy)]
struct Operands<'a> {
    call: &'a Call<'a>,
    values: &'a [Datum],
}

impl<'a> Operands<'a> {
    fn get(self, index: usize) -> Result<(&'a Datum, PgType)> {
        let value = self.values[2..].get(index).ok_or_else(Construct::invalid)?;
        Ok((value, self.call.types[index + 2]))
    }

    /// The text of a string, a JSON value or a `bytea` in UTF-8. It is not validated.
    fn text(self, operand: Operand) -> Result<Option<String>> {
        Ok(match self.get(operand.index)? {
            (Datum::Null, _) => None,
            (Datum::Bytea(bytes), _) => Some(utf8(bytes)?.to_owned()),
            (value, ty) => Some(to_text(value, ty, -1, self.call.settings())),
        })
    }

    /// The same, if it is JSON.
    fn json(self, operand: Operand) -> Result<Option<String>> {
        self.text(operand)?.map(|text| json::validate(&text).map(|()| text)).transpose()
    }
}
