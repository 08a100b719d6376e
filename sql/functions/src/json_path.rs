//! The SQL/JSON path language: `jsonb_path_query` and its kin, `@?` and `@@`.
//!
//! ```text
//!   'lax $.a[*] ? (@ > $min)' ─ parse ─▶ Path ─ evaluate ─▶ a sequence of items, or a truth of three values
//! ```
//!
//! The methods `datetime()` and `keyvalue()` are refused.
//!
//! Source: PostgreSQL 15 manual, 9.16.2.

mod evaluate;

use PgType::{Bool, JsonPath, Jsonb};
use serde_json::Value;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, Special, json, json_path};

use super::registry::{Arg, Registry, Ret, elements};
use evaluate::{Evaluator, is_suppressible};

pub(super) fn register(r: &mut Registry) {
    r.strict("@?", &[Jsonb, JsonPath], Bool, |_, a| exists(&Query::run(a, true)?));
    r.strict("@@", &[Jsonb, JsonPath], Bool, |_, a| matches(&Query::run(a, true)?));
    // The document, the path, the variables, and whether to be silent about errors.
    for count in 2..=4 {
        let args = &[Jsonb, JsonPath, Jsonb, Bool][..count];
        r.strict("jsonb_path_exists", args, Bool, |_, a| exists(&Query::run(a, false)?));
        r.strict("jsonb_path_match", args, Bool, |_, a| matches(&Query::run(a, false)?));
        r.strict("jsonb_path_query_first", args, Jsonb, |_, a| {
            Ok(Query::run(a, false)?.items()?.first().cloned().map_or(Datum::Null, Datum::Jsonb))
        });
        r.strict("jsonb_path_query_array", args, Jsonb, |_, a| {
            Ok(Datum::Jsonb(format!("[{}]", Query::run(a, false)?.items()?.join(", "))))
        });
        r.set("jsonb_path_query", &args.iter().copied().map(Arg::Is).collect::<Vec<_>>(), Ret::Is(Jsonb), |_, a| {
            Ok(elements(Datum::array(
                Jsonb,
                Query::run(a, false)?.items()?.iter().cloned().map(Datum::Jsonb).collect(),
            )))
        });
    }
}

/// What a path found, as jsonb, up to the error that ended it if one did.
struct Query {
    found: Vec<String>,
    error: Option<SqlError>,
    is_lax: bool,
    is_silent: bool,
}

impl Query {
    fn run(a: &[Datum], is_operator: bool) -> Result<Query, SqlError> {
        let text = |place: usize| a.get(place).and_then(Datum::as_str);
        let Some(Special::JsonPath(path)) = a[1].as_special() else {
            return Err(SqlError::internal("a path is expected"));
        };
        let path = json_path::parse(path)?;
        let Value::Object(variables) = json::parse(text(2).unwrap_or("{}"))? else {
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "\"vars\" argument is not an object"));
        };
        let root = json::parse(text(0).unwrap_or_default())?;
        let evaluator = Evaluator { root: &root, variables: (!is_operator).then_some(&variables), is_lax: path.is_lax };
        let (items, error) = evaluator.run(&path.expression);
        let found = items.iter().map(|item| sql_context::interrupt::check().and_then(|()| json::to_canonical(item)));
        let is_silent = is_operator || a.get(3) == Some(&Datum::Bool(true));
        Ok(Query { found: found.collect::<Result<_, _>>()?, error, is_lax: path.is_lax, is_silent })
    }

    fn items(&self) -> Result<&[String], SqlError> {
        match &self.error {
            Some(error) if !self.is_silent || !is_suppressible(error) => Err(error.clone()),
            _ => Ok(&self.found),
        }
    }
}

fn exists(query: &Query) -> Result<Datum, SqlError> {
    // A lax path is content with the first item, and never meets what is wrong behind it.
    if query.is_lax && !query.found.is_empty() {
        return Ok(Datum::Bool(true));
    }
    query.items().map(|items| if query.error.is_some() { Datum::Null } else { Datum::Bool(!items.is_empty()) })
}

fn matches(query: &Query) -> Result<Datum, SqlError> {
    match query.items()? {
        [only] if only == "true" || only == "false" => Ok(Datum::Bool(only == "true")),
        [only] if only == "null" => Ok(Datum::Null),
        _ if query.is_silent => Ok(Datum::Null),
        _ => Err(SqlError::new("22038", "single boolean result is expected")),
    }
}
