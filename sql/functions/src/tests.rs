use std::sync::Arc;

use sql_types::{CastContext, Datum, PgType, TimeZone, Type, TypeSettings, cast, from_sqlparser, parse_text};

use super::*;
use golden::{check, lines, outcome, same, settings, type_named};

#[path = "../../types/src/golden.rs"]
mod golden;

#[test]
fn functions_give_what_postgres_gives() {
    let catalog = Arc::new(sql_catalog::Catalog::default());
    let base = sql_context::SessionBase {
        users: Default::default(),
        database: "postgres".into(),
        database_id: 5,
        search_path: Vec::new(),
        temporary_schema: String::new(),
        activity: Arc::default(),
        settings: Default::default(),
        random: clock::Random::from_seed(1),
        row_ids: Arc::new(sql_context::RowIds::new(1, 0)),
        uuid_clock: Arc::new(sql_context::AscendingClock::new(|| Ok(0))),
        follower_read_delay: std::time::Duration::ZERO,
        gateway_region: None,
        asked_settings: sql_context::AskedSettings::default(),
    };
    let session = Arc::new(sql_context::SessionView { base: Arc::new(base), types: settings() });
    let context = FunctionContext { catalog: &catalog, session: &session };
    let mut differences = Vec::new();
    for line in lines(include_str!("tests/golden.tsv")) {
        let arguments: Vec<(PgType, Datum)> = line[2..]
            .chunks(2)
            .map(|pair| {
                let (ty, typmod) = type_named(&pair[0]);
                (ty, parse_text(&pair[1], ty, typmod, &session.types).expect("an argument"))
            })
            .collect();
        let types: Vec<Type> = arguments.iter().map(|(ty, _)| (*ty).into()).collect();
        let result = resolve(&line[0], &types).and_then(|function| {
            let casts = arguments.into_iter().zip(function.argument_types());
            let values =
                casts.map(|((from, value), to)| cast(value, from, *to, -1, CastContext::Implicit, &session.types));
            let value = function.call(context, &values.collect::<Result<Vec<_>, _>>()?)?;
            cast(value, function.result.base, PgType::Text, -1, CastContext::Explicit, &session.types)
        });
        let actual = outcome(result.map(|datum| datum.as_str().unwrap_or("NULL").to_owned()));
        if !same(&line[1], &actual) {
            differences.push(format!("{} {:?}: expected {:?}, found {actual:?}", line[0], &line[2..], line[1]));
        }
    }
    check(differences);
}

#[test]
fn literals_of_no_type_take_the_type_that_is_wanted() {
    let result = |name: &str, types: &[PgType]| {
        resolve(name, &types.iter().copied().map(Type::from).collect::<Vec<_>>()).map(|function| function.result.base)
    };
    assert_eq!(result("length", &[PgType::Unknown]), Ok(PgType::Int4));
    assert_eq!(result("date_trunc", &[PgType::Unknown, PgType::Unknown]).expect_err("which one?").code, "42725");
    assert_eq!(result("round", &[PgType::Int4]), Ok(PgType::Float8));
    assert_eq!(result("array_append", &[PgType::Int4Array, PgType::Unknown]), Ok(PgType::Int4Array));
    assert_eq!(result("nothing", &[]).expect_err("no such function").code, "42883");
}
