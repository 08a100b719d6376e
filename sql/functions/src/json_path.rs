//! The SQL/JSON path language: `jsonb_path_query` and its kin, `@?` and `@@`.
//!
//! ```text
//!   'lax $.a[*] ? (@ > $min)' ─ parse ─▶ Path ─ evaluate ─▶ a sequence of items, or a truth of three values
//! ```
//!
//! Source: PostgreSQL 18 manual, 9.16.2.

mod datetime;
mod evaluate;
mod item;
mod methods;

use std::cell::RefCell;
use std::rc::Rc;

use PgType::{Bool, JsonPath, Jsonb};
use shortcuts::Shortcut;
use sql_error::{SqlError, code};
use sql_types::{Datum, JsonKind, JsonbBuilder, PgType, Special, json_path};

use super::jsonb::document;
use super::registry::{Arg, Body, Call, Overload, Registry, Ret, Rows, elements};
pub(super) use evaluate::{Evaluator, Goal, is_suppressible};
pub(super) use item::Item;

pub(super) fn register(r: &mut Registry) {
    r.strict("@?", &[Jsonb, JsonPath], Bool, |call, a| {
        exists(&Query::run(call, a, Caller::Operator, Goal::Existence)?)
    });
    r.strict("@@", &[Jsonb, JsonPath], Bool, |call, a| matches(&Query::run(call, a, Caller::Operator, Goal::Items)?));
    functions::<false>(
        r,
        [
            "jsonb_path_exists",
            "jsonb_path_match",
            "jsonb_path_query_first",
            "jsonb_path_query_array",
            "jsonb_path_query",
        ],
    );
    functions::<true>(
        r,
        [
            "jsonb_path_exists_tz",
            "jsonb_path_match_tz",
            "jsonb_path_query_first_tz",
            "jsonb_path_query_array_tz",
            "jsonb_path_query_tz",
        ],
    );
}

fn functions<const USES_ZONE: bool>(r: &mut Registry, names: [&'static str; 5]) {
    fn run<const USES_ZONE: bool>(call: &Call<'_>, a: &[Datum], goal: Goal) -> Result<Query, SqlError> {
        Query::run(call, a, if USES_ZONE { Caller::FunctionWithZone } else { Caller::Function }, goal)
    }

    let [exists_name, match_name, first_name, array_name, set_name] = names;
    let values: [(&str, PgType, Body); 4] = [
        (exists_name, Bool, |call, a| exists(&run::<USES_ZONE>(call, a, Goal::Existence)?)),
        (match_name, Bool, |call, a| matches(&run::<USES_ZONE>(call, a, Goal::Items)?)),
        (first_name, Jsonb, |call, a| {
            Ok(run::<USES_ZONE>(call, a, Goal::Items)?.items()?.first().cloned().map_or(Datum::Null, Datum::Jsonb))
        }),
        (array_name, Jsonb, |call, a| {
            let mut out = JsonbBuilder::default();
            out.begin_array();
            run::<USES_ZONE>(call, a, Goal::Items)?.items()?.iter().for_each(|item| out.value(item.root()));
            out.finish().map(Datum::Jsonb)
        }),
    ];
    let rows: Body<Rows> = |call, a| {
        let items = run::<USES_ZONE>(call, a, Goal::Items)?.items()?.iter().cloned().map(Datum::Jsonb).collect();
        Ok(elements(Datum::array(Jsonb, items)))
    };
    let set_volatility = |overload: &mut Overload| {
        if USES_ZONE {
            overload.stable();
        }
    };

    // The document, the path, the variables, and whether to be silent about errors.
    for count in 2..=4 {
        let args = &[Jsonb, JsonPath, Jsonb, Bool].map(Arg::Is)[..count];
        for (name, result, body) in values {
            set_volatility(r.polymorphic(name, args, Ret::Is(result), body));
        }
        set_volatility(r.set(set_name, args, Ret::Is(Jsonb), rows));
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Caller {
    /// It has no variables, and is silent.
    Operator,
    Function,
    /// It may use the session's time zone.
    FunctionWithZone,
}

/// What a path found, as jsonb, up to the error that ended it if one did.
struct Query {
    found: Vec<sql_types::Jsonb>,
    error: Option<SqlError>,
    is_lax: bool,
    is_silent: bool,
}

impl Query {
    fn run(call: &Call<'_>, a: &[Datum], caller: Caller, goal: Goal) -> Result<Query, SqlError> {
        let is_operator = caller == Caller::Operator;
        let Some(Special::JsonPath(path)) = a[1].as_special() else {
            return Err(SqlError::internal("a path is expected"));
        };
        let path = parsed(path)?;
        if a.get(2).is_some_and(|variables| document(variables).kind() != JsonKind::Object) {
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "\"vars\" argument is not an object"));
        }
        let variables = (!is_operator).then(|| document(a.get(2).unwrap_or(&Datum::Null)));
        let evaluator = Evaluator {
            root: document(&a[0]),
            variables,
            passed: &[],
            is_lax: path.is_lax,
            letters: call.context.database_letters(),
            zone: (caller == Caller::FunctionWithZone).then(|| call.settings()),
            objects: Default::default(),
        };
        let (items, error) = evaluator.run(&path.expression, goal);
        let found = items.iter().map(|item| item.value().into()).collect();
        let is_silent = is_operator || a.get(3) == Some(&Datum::Bool(true));
        Ok(Query { found, error, is_lax: path.is_lax, is_silent })
    }

    fn items(&self) -> Result<&[sql_types::Jsonb], SqlError> {
        match &self.error {
            Some(error) if !self.is_silent || !is_suppressible(error) => Err(error.clone()),
            _ => Ok(&self.found),
        }
    }
}

/// Parses a path. Each thread caches a few short ones, since a query applies the same paths to every row.
pub(super) fn parsed(text: &str) -> Result<Rc<json_path::Path>, SqlError> {
    const CACHED_PATHS: usize = 8;
    const CACHED_BYTES_MAX: usize = 512;
    thread_local! {
        static RECENT: RefCell<Vec<(String, Rc<json_path::Path>)>> = const { RefCell::new(Vec::new()) };
    }

    RECENT.with_borrow_mut(|recent| {
        if let Some((_, path)) = recent.iter().find(|(known, _)| known == text)
            && Shortcut::JsonPathCache.is_taken()
        {
            return Ok(path.clone());
        }
        let path = Rc::new(json_path::parse(text)?);
        if text.len() <= CACHED_BYTES_MAX {
            recent.truncate(CACHED_PATHS - 1);
            recent.insert(0, (text.to_owned(), path.clone()));
        }
        Ok(path)
    })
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
        [only] if let Some(truth) = only.root().as_bool() => Ok(Datum::Bool(truth)),
        [only] if only.root().kind() == JsonKind::Null => Ok(Datum::Null),
        _ if query.is_silent => Ok(Datum::Null),
        _ => Err(SqlError::new("22038", "single boolean result is expected")),
    }
}
