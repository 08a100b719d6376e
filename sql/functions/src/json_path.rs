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

use std::cell::RefCell;
use std::rc::Rc;

use PgType::{Bool, JsonPath, Jsonb};
use shortcuts::Shortcut;
use sql_error::{SqlError, code};
use sql_types::{Datum, JsonKind, JsonbBuilder, PgType, Special, json_path};

use super::jsonb::document;
use super::registry::{Arg, Call, Registry, Ret, elements};
use evaluate::{Evaluator, is_suppressible};

pub(super) fn register(r: &mut Registry) {
    r.strict("@?", &[Jsonb, JsonPath], Bool, |call, a| exists(&Query::run(call, a, true)?));
    r.strict("@@", &[Jsonb, JsonPath], Bool, |call, a| matches(&Query::run(call, a, true)?));
    // The document, the path, the variables, and whether to be silent about errors.
    for count in 2..=4 {
        let args = &[Jsonb, JsonPath, Jsonb, Bool][..count];
        r.strict("jsonb_path_exists", args, Bool, |call, a| exists(&Query::run(call, a, false)?));
        r.strict("jsonb_path_match", args, Bool, |call, a| matches(&Query::run(call, a, false)?));
        r.strict("jsonb_path_query_first", args, Jsonb, |call, a| {
            Ok(Query::run(call, a, false)?.items()?.first().cloned().map_or(Datum::Null, Datum::Jsonb))
        });
        r.strict("jsonb_path_query_array", args, Jsonb, |call, a| {
            let mut out = JsonbBuilder::default();
            out.begin_array();
            Query::run(call, a, false)?.items()?.iter().for_each(|item| out.value(item.root()));
            out.finish().map(Datum::Jsonb)
        });
        r.set("jsonb_path_query", &args.iter().copied().map(Arg::Is).collect::<Vec<_>>(), Ret::Is(Jsonb), |call, a| {
            Ok(elements(Datum::array(
                Jsonb,
                Query::run(call, a, false)?.items()?.iter().cloned().map(Datum::Jsonb).collect(),
            )))
        });
    }
}

/// What a path found, as jsonb, up to the error that ended it if one did.
struct Query {
    found: Vec<sql_types::Jsonb>,
    error: Option<SqlError>,
    is_lax: bool,
    is_silent: bool,
}

impl Query {
    fn run(call: &Call<'_>, a: &[Datum], is_operator: bool) -> Result<Query, SqlError> {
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
            is_lax: path.is_lax,
            letters: call.context.database_letters(),
        };
        let (items, error) = evaluator.run(&path.expression);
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
fn parsed(text: &str) -> Result<Rc<json_path::Path>, SqlError> {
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
