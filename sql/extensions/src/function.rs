//! The declaration of a function and its operators.

use sql_context::SessionView;
use sql_error::SqlError;
use sql_types::PgType::{self, Bool, Int4};
use sql_types::{Datum, compare};

pub(crate) type Result<T = Datum> = std::result::Result<T, SqlError>;

/// A function of an extension.
pub struct Function {
    /// Its name.
    pub name: &'static str,
    /// The operators that call it.
    pub operators: &'static [&'static str],
    /// Its argument types.
    pub args: &'static [PgType],
    /// Its result type. `anyelement` stands for the type of the first argument.
    pub result: PgType,
    /// The fields of a `record` result.
    pub columns: &'static [(&'static str, PgType)],
    /// It returns any number of values.
    pub returns_set: bool,
    /// A NULL argument gives NULL without a call.
    pub is_strict: bool,
    /// Its time and its result are proportional to its arguments, so it may run on a thread that serves clients.
    pub is_cheap: bool,
    /// Although it is cheap, a call with constant arguments, and any operation on its result, fails only if a row reaches it.
    pub defers_errors: bool,
    /// What its result depends on.
    pub volatility: Volatility,
    /// Its implementation.
    pub body: Body,
}

/// The implementation of a [`Function`].
#[derive(Clone, Copy)]
pub enum Body {
    /// Computes the result. A set is returned as an array.
    Own(fn(&Call<'_>, &[Datum]) -> Result),
    /// Computes the text arguments for the built-in pattern matching function of this name.
    Pattern(&'static str, fn(&[Datum]) -> Vec<String>),
}

/// The context of one call.
pub struct Call<'a> {
    /// The calling session.
    pub session: &'a SessionView,
    /// The resolved result type.
    pub result: PgType,
}

/// Whether a function gives the same for the same arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Volatility {
    /// Always, so that it may be computed when a statement is planned.
    Immutable,
    /// Within a statement.
    Stable,
    /// It may differ from call to call.
    Volatile,
    /// It changes something, too.
    Effects,
}

/// A strict, immutable function.
pub(crate) const fn function(
    name: &'static str,
    args: &'static [PgType],
    result: PgType,
    body: fn(&Call<'_>, &[Datum]) -> Result,
) -> Function {
    Function::new(name, args, result, Body::Own(body))
}

impl Function {
    pub(crate) const fn new(name: &'static str, args: &'static [PgType], result: PgType, body: Body) -> Function {
        Function {
            name,
            operators: &[],
            args,
            result,
            columns: &[],
            returns_set: false,
            is_strict: true,
            is_cheap: false,
            defers_errors: false,
            volatility: Volatility::Immutable,
            body,
        }
    }

    pub(crate) const fn operators(self, operators: &'static [&'static str]) -> Function {
        Function { operators, ..self }
    }

    pub(crate) const fn set(self) -> Function {
        Function { returns_set: true, ..self }
    }

    pub(crate) const fn called_on_null(self) -> Function {
        Function { is_strict: false, ..self }
    }

    pub(crate) const fn cheap(self) -> Function {
        Function { is_cheap: true, ..self }
    }

    /// Use this for a function that was released as costly: [`Function::cheap`] would make its errors fail statements
    /// that have worked.
    pub(crate) const fn now_cheap(self) -> Function {
        Function { is_cheap: true, defers_errors: true, ..self }
    }

    pub(crate) const fn stable(self) -> Function {
        Function { volatility: Volatility::Stable, ..self }
    }

    pub(crate) const fn volatile(self) -> Function {
        Function { volatility: Volatility::Volatile, ..self }
    }
}

/// The usual symbols for [`comparisons`].
pub(crate) const ORDERING: [&[&str]; 4] = [&["<"], &["<="], &[">"], &[">="]];

/// A type's comparison functions.
pub(crate) const fn comparisons(
    [eq, ne, lt, le, gt, ge, cmp]: [&'static str; 7],
    symbols: [&'static [&'static str]; 4],
    args: &'static [PgType],
) -> [Function; 7] {
    [
        function(eq, args, Bool, |_, a| boolean(compare(&a[0], &a[1]).is_eq())).operators(&["="]),
        function(ne, args, Bool, |_, a| boolean(compare(&a[0], &a[1]).is_ne())).operators(&["<>"]),
        function(lt, args, Bool, |_, a| boolean(compare(&a[0], &a[1]).is_lt())).operators(symbols[0]),
        function(le, args, Bool, |_, a| boolean(compare(&a[0], &a[1]).is_le())).operators(symbols[1]),
        function(gt, args, Bool, |_, a| boolean(compare(&a[0], &a[1]).is_gt())).operators(symbols[2]),
        function(ge, args, Bool, |_, a| boolean(compare(&a[0], &a[1]).is_ge())).operators(symbols[3]),
        function(cmp, args, Int4, |_, a| Ok(Datum::Int4(compare(&a[0], &a[1]) as i32))),
    ]
}

pub(crate) fn boolean(value: bool) -> Result {
    Ok(Datum::Bool(value))
}

/// An argument of type text, or of a type that is stored as text.
pub(crate) fn text(argument: &Datum) -> &str {
    argument.as_str().unwrap_or_else(|| argument.encoded_text())
}

/// An argument of type bytea or text.
pub(crate) fn bytes(argument: &Datum) -> &[u8] {
    if let Datum::Bytea(bytes) = argument { bytes } else { text(argument).as_bytes() }
}

/// 39000, which PostgreSQL's extensions raise for the failures of their libraries.
pub(crate) fn external_error(message: impl Into<String>) -> SqlError {
    SqlError::new("39000", message)
}

pub(crate) fn integer(argument: &Datum) -> i64 {
    argument.as_i64().unwrap_or(0)
}

pub(crate) fn double(value: &Datum) -> f64 {
    if let Datum::Float8(value) = value { *value } else { 0.0 }
}
