//! Full text search.
//!
//! ```text
//!   document ─ parser ─▶ tokens ─ dictionary ─▶ lexemes at places ─▶ tsvector ─┐
//!   search   ─ queries: the same for each of its words ─────────────▶ tsquery ──┴─▶ matching, rank
//! ```
//!
//! Source: PostgreSQL 15 manual, chapter 12 and 9.13.

mod dictionary;
mod documents;
mod headline;
mod inspection;
mod languages;
mod matching;
mod parser;
mod queries;
mod rank;
mod rewrite;
mod vectors;

pub use dictionary::{Configuration, concatenated_tsvector};

use sql_error::SqlError;
use sql_types::PgType::{self, Bool, Float4, Float4Array, Int4, Json, Jsonb, Regconfig, Text};
use sql_types::tsquery::{Node, Operator, Term, TsQuery};
use sql_types::{Datum, Special, TsVector};

use super::json_parts::json_text;
use super::registry::{Body, Call, Registry, text};

const VECTOR: PgType = PgType::TsVector;
const QUERY: PgType = PgType::TsQuery;

pub(super) fn register(r: &mut Registry) {
    vectors::register(r);
    headline::register(r);
    inspection::register(r);
    rewrite::register(r);
    from_text(r);
    operators(r);
    let ranks: [(&str, Body); 2] = [
        ("ts_rank", |_, a| rank::Ranking::of(a)?.by_frequency().map(Datum::Float4)),
        ("ts_rank_cd", |_, a| rank::Ranking::of(a)?.by_cover_density().map(Datum::Float4)),
    ];
    for (name, body) in ranks {
        for given in [1..3, 1..4, 0..3, 0..4] {
            r.strict(name, &[Float4Array, VECTOR, QUERY, Int4][given], Float4, body);
        }
    }
}

/// Each takes a configuration before its text, or else has the session's.
fn from_text(r: &mut Registry) {
    let of_json: Body = |call, a| json_to_vector(call, a, "\"string\"");
    let of_parts: Body = |call, a| {
        let (document, parts) = a.split_at(a.len() - 1);
        json_to_vector(call, document, &json_text(&parts[0]).unwrap_or_default())
    };
    for (name, from) in [("json_to_tsvector", Json), ("jsonb_to_tsvector", Jsonb)] {
        r.strict(name, &[Regconfig, from, Jsonb], VECTOR, of_parts);
        r.strict(name, &[from, Jsonb], VECTOR, of_parts).stable();
    }
    let all: [(&str, PgType, PgType, Body); 7] = [
        ("to_tsvector", Text, VECTOR, |call, a| to_vector(call, a).map(Datum::from)),
        ("to_tsvector", Json, VECTOR, of_json),
        ("to_tsvector", Jsonb, VECTOR, of_json),
        ("to_tsquery", Text, QUERY, |call, a| to_query(call, a, queries::of_operators).map(give)),
        ("plainto_tsquery", Text, QUERY, |call, a| to_query(call, a, queries::of_plain).map(give)),
        ("phraseto_tsquery", Text, QUERY, |call, a| to_query(call, a, queries::of_phrase).map(give)),
        ("websearch_to_tsquery", Text, QUERY, |call, a| to_query(call, a, queries::of_web_search).map(give)),
    ];
    for (name, from, to, body) in all {
        r.strict(name, &[Regconfig, from], to, body);
        r.strict(name, &[from], to, body).stable();
    }
    r.strict("get_current_ts_config", &[], Regconfig, |call, _| Ok(Datum::Oid(of_session(call)?.id))).stable();
}

fn operators(r: &mut Registry) {
    r.strict("@@", &[VECTOR, QUERY], Bool, |_, a| matches(vector(&a[0])?, query(&a[1])?));
    r.strict("@@", &[QUERY, VECTOR], Bool, |_, a| matches(vector(&a[1])?, query(&a[0])?));
    r.strict("@@", &[Text, QUERY], Bool, |call, a| matches(&to_vector(call, &a[..1])?, query(&a[1])?)).stable();
    r.strict("@@", &[Text, Text], Bool, |call, a| {
        matches(&to_vector(call, &a[..1])?, &to_query(call, &a[1..], queries::of_plain)?)
    })
    .stable();
    r.strict("&&", &[QUERY; 2], QUERY, |_, a| joined(a, Operator::And));
    r.strict("||", &[QUERY; 2], QUERY, |_, a| joined(a, Operator::Or));
    for name in ["<->", "tsquery_phrase"] {
        r.strict(name, &[QUERY; 2], QUERY, |_, a| joined(a, Operator::Phrase(1)));
    }
    r.strict("tsquery_phrase", &[QUERY, QUERY, Int4], QUERY, |_, a| {
        joined(a, Operator::phrase(a[2].as_i64().unwrap_or(0))?)
    });
    r.strict("!!", &[QUERY], QUERY, |_, a| Ok(give(TsQuery(query(&a[0])?.0.clone().map(Node::negated).transpose()?))));
    r.strict("@>", &[QUERY; 2], Bool, |_, a| Ok(has_words_of(query(&a[0])?, query(&a[1])?)));
    r.strict("<@", &[QUERY; 2], Bool, |_, a| Ok(has_words_of(query(&a[1])?, query(&a[0])?)));
    r.strict("querytree", &[QUERY], Text, |call, a| {
        let Some(root) = &query(&a[0])?.0 else { return Ok("".into()) };
        let shown = |part| sql_types::to_text(&give(TsQuery(Some(part))), QUERY, -1, call.settings());
        Ok(Datum::Text(indexable(root)?.map_or_else(|| "T".to_owned(), shown)))
    });
    r.strict("numnode", &[QUERY], Int4, |_, a| Ok(Datum::Int4(query(&a[0])?.parts().count() as i32)));
}

fn matches(vector: &TsVector, query: &TsQuery) -> Result<Datum, SqlError> {
    Ok(Datum::Bool(matching::matches(vector, query)))
}

fn joined(both: &[Datum], operator: Operator) -> Result<Datum, SqlError> {
    query(&both[0])?.clone().joined(operator, query(&both[1])?.clone()).map(give)
}

/// The part of a query that an index can search for, which is without its negations.
fn indexable(node: &Node) -> Result<Option<Node>, SqlError> {
    use sql_types::tsquery::Kind;
    match &node.kind {
        Kind::Term(_) => Ok(Some(node.clone())),
        Kind::Not(_) => Ok(None),
        Kind::Pair(operator, both) => match (indexable(&both[0])?, indexable(&both[1])?) {
            (Some(one), Some(other)) => one.joined(*operator, other).map(Some),
            (one, other) => Ok(one.or(other).filter(|_| *operator != Operator::Or)),
        },
    }
}

fn has_words_of(one: &TsQuery, other: &TsQuery) -> Datum {
    let words: std::collections::BTreeSet<&String> = one.terms().map(|term| &term.word).collect();
    Datum::Bool(other.terms().all(|Term { word, .. }| words.contains(word)))
}

fn of_session<'c>(call: &Call<'c>) -> Result<Configuration<'c>, SqlError> {
    Configuration::named(call.context, call.context.session.settings.show("default_text_search_config")?)
}

fn configured<'a, 'c>(call: &Call<'c>, arguments: &'a [Datum]) -> Result<(Configuration<'c>, &'a str), SqlError> {
    match arguments {
        [Datum::Oid(id), last] => Ok((Configuration::of_oid(call.context, *id)?, text(last))),
        _ => Ok((of_session(call)?, text(&arguments[0]))),
    }
}

fn to_vector(call: &Call<'_>, arguments: &[Datum]) -> Result<TsVector, SqlError> {
    configured(call, arguments)
        .and_then(|(configuration, document)| dictionary::to_vector(configuration, vec![document]))
}

fn json_to_vector(call: &Call<'_>, arguments: &[Datum], kinds: &str) -> Result<Datum, SqlError> {
    let document = arguments.last().and_then(json_text).unwrap_or_default();
    documents::to_vector((configured(call, arguments)?.0, &document), kinds).map(Datum::from)
}

fn to_query(
    call: &Call<'_>,
    arguments: &[Datum],
    read: fn(Configuration<'_>, &str) -> Result<TsQuery, SqlError>,
) -> Result<TsQuery, SqlError> {
    configured(call, arguments).and_then(|(configuration, search)| read(configuration, search))
}

fn vector(datum: &Datum) -> Result<&TsVector, SqlError> {
    if let Some(Special::TsVector(vector)) = datum.as_special() {
        Ok(vector)
    } else {
        Err(SqlError::internal("a tsvector is expected"))
    }
}

fn query(datum: &Datum) -> Result<&TsQuery, SqlError> {
    match datum {
        Datum::Special(special) if let Special::TsQuery(query) = &**special => Ok(query),
        _ => Err(SqlError::internal("a tsquery is expected")),
    }
}

fn give(query: TsQuery) -> Datum {
    Special::TsQuery(query).into()
}
