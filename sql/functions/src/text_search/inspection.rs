//! The functions that show the steps of text search: `ts_token_type`, `ts_parse`, `ts_lexize`, `ts_debug` and `ts_stat`.

use std::collections::BTreeMap;

use sql_error::{SqlError, checkpoint, code};
use sql_types::PgType::{self, Int4, Oid, Regconfig, Regdictionary, Text, TextArray};
use sql_types::text_search::{DEFAULT_PARSER, TokenType};
use sql_types::{Datum, row_bytes};

use super::dictionary::{Lexized, dictionary, lexize};
use super::parser::for_each_token;
use super::{configured, vector};
use crate::registry::{Arg, Call, Registry, Ret, Rows, fields_of, text};

type Columns = &'static [(&'static str, PgType)];

const TOKEN_TYPES: Columns = &[("tokid", Int4), ("alias", Text), ("description", Text)];
const TOKENS: Columns = &[("tokid", Int4), ("token", Text)];
const STATISTICS: Columns = &[("word", Text), ("ndoc", Int4), ("nentry", Int4)];
const STEPS: Columns = &[
    ("alias", Text),
    ("description", Text),
    ("token", Text),
    ("dictionaries", PgType::RegdictionaryArray),
    ("dictionary", Regdictionary),
    ("lexemes", TextArray),
];

pub(super) fn register(r: &mut Registry) {
    for parser in [Text, Oid] {
        r.set("ts_token_type", &[Arg::Is(parser)], Ret::Columns(TOKEN_TYPES), |_, a| {
            check_parser(&a[0])?;
            rows(
                TOKEN_TYPES,
                TokenType::ALL.map(|(kind, name, about)| vec![number(kind), name.into(), about.into()]).into(),
            )
        });
        r.set("ts_parse", &[Arg::Is(parser), Arg::Is(Text)], Ret::Columns(TOKENS), |call, a| {
            check_parser(&a[0])?;
            token_rows(call, TOKENS, text(&a[1]), |kind, token| vec![number(kind), token.into()])
        });
    }
    r.set("ts_debug", &[Arg::Is(Regconfig), Arg::Is(Text)], Ret::Columns(STEPS), debug).stable();
    r.set("ts_debug", &[Arg::Is(Text)], Ret::Columns(STEPS), debug).stable();
    r.strict("ts_lexize", &[Regdictionary, Text], TextArray, |call, a| {
        let id = a[0].as_i64().unwrap_or(0) as u32;
        let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("text search dictionary {id} does not exist"));
        let dictionary = dictionary(call.context.catalog, id).ok_or_else(missing)?;
        Ok(lexemes(lexize(dictionary, text(&a[1]), call.context.database_letters())))
    });

    // The binder replaces the text of the query by an array of its rows.
    let vectors = Arg::Is(PgType::TsVectorArray);
    r.set("ts_stat", &[vectors], Ret::Columns(STATISTICS), statistics);
    r.set("ts_stat", &[vectors, Arg::Is(Text)], Ret::Columns(STATISTICS), statistics);
}

/// As in PostgreSQL, a row shows the first dictionary that answers, even one that only filters.
fn debug(call: &Call<'_>, arguments: &[Datum]) -> Result<Rows, SqlError> {
    let (configuration, document) = configured(call, arguments)?;
    token_rows(call, STEPS, document, |kind, token| {
        let (_, name, about) = TokenType::ALL[kind as usize - 1];
        let ids = configuration.dictionaries(kind);
        let answer = |id: &u32| {
            Some((
                Datum::Oid(*id),
                lexemes(lexize(dictionary(call.context.catalog, *id)?, token, configuration.letters)),
            ))
        };
        let (used, found) = ids.iter().filter_map(answer).find(|(_, found)| !found.is_null()).unwrap_or_default();

        let all = Datum::array(Regdictionary, ids.iter().copied().map(Datum::Oid).collect());
        vec![name.into(), about.into(), token.into(), all, used, found]
    })
}

fn statistics(_: &Call<'_>, arguments: &[Datum]) -> Result<Rows, SqlError> {
    let letters = arguments.get(1).map_or("", text).to_ascii_uppercase();
    let weights = ['D', 'C', 'B', 'A'].map(|letter| letters.contains(letter));

    let mut counts = BTreeMap::<&str, (i32, i32)>::new();
    for document in arguments[0].elements().iter().filter(|document| !document.is_null()) {
        for (word, positions) in checkpoint::each(vector(document)?.lexemes().iter()) {
            let entries = match weights.contains(&true) {
                true => positions.iter().filter(|position| weights[usize::from(position.weight)]).count(),
                false => positions.len().max(1),
            };
            if entries > 0 {
                let count = counts.entry(word).or_default();
                *count = (count.0 + 1, count.1.saturating_add(entries as i32));
            }
        }
    }
    let row = |(word, (documents, entries)): (&str, _)| vec![word.into(), Datum::Int4(documents), Datum::Int4(entries)];
    rows(STATISTICS, counts.into_iter().rev().map(row).collect())
}

fn lexemes(answer: Lexized) -> Datum {
    match answer {
        Lexized::Unknown => Datum::Null,
        Lexized::StopWord => Datum::array(Text, Vec::new()),
        Lexized::Lexeme(word) | Lexized::Filtered(word) => Datum::array(Text, vec![Datum::Text(word)]),
    }
}

fn number(kind: TokenType) -> Datum {
    Datum::Int4(kind as i32)
}

fn check_parser(parser: &Datum) -> Result<(), SqlError> {
    let name = parser.as_i64().map_or_else(|| text(parser).replace('"', ""), |oid| oid.to_string());
    if *parser == Datum::Oid(DEFAULT_PARSER) || matches!(name.as_str(), "default" | "pg_catalog.default") {
        return Ok(());
    }
    Err(SqlError::new(code::UNDEFINED_OBJECT, format!("text search parser \"{name}\" does not exist")))
}

fn token_rows(
    call: &Call<'_>,
    columns: Columns,
    text: &str,
    row: impl Fn(TokenType, &str) -> Vec<Datum>,
) -> Result<Rows, SqlError> {
    let mut all = Vec::new();
    for_each_token(text, call.context.database_letters(), |kind, token| {
        let row = row(kind, token);
        checkpoint::allocate(row_bytes(&row));
        all.push(row);
    })?;
    rows(columns, all)
}

fn rows(columns: Columns, all: Vec<Vec<Datum>>) -> Result<Rows, SqlError> {
    let fields = fields_of(columns);
    Ok(Box::new(all.into_iter().map(move |row| Datum::record(fields.clone(), row))))
}
